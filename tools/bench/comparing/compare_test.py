"""Tests of the comparison's own parts: parsers, time limits, saved results, and the page."""

import contextlib
import io
import json
import os
import pathlib
import sys
import tempfile
import time
import unittest
import unittest.mock

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from comparing import cells, common, daemons, inprocess, page, peers  # noqa: E402
from comparing import session  # noqa: E402
from comparing.plan import Plan  # noqa: E402
from comparing.programs import Program  # noqa: E402
from comparing.results import Results, Series  # noqa: E402
from faulting import clusters  # noqa: E402


class Messages(unittest.TestCase):
    def unpack(self, data):
        reader = peers.unpacker(data)
        return reader.unpack(), reader.tell()

    def test_what_is_packed_comes_back(self):
        for value in (None, True, False, 0, 127, 70000, 2**40, "", "name", ["a", 1, None],
                      {"Command": "stream", "Seq": 7, "Body": {"Type": "user"}}):
            data = peers.pack(value)
            self.assertEqual(self.unpack(data), (value, len(data)))

    def test_short_forms_and_negative_numbers_are_read(self):
        self.assertEqual(self.unpack(b"\x82\xa1a\x05\xa1b\x93\xff\xd0\x80\xcd\x01\x00")[0],
                         {"a": 5, "b": [-1, -128, 256]})


class Streams(unittest.TestCase):
    def test_a_partial_serf_event_stays_in_the_buffer(self):
        whole = b"".join(peers.pack({"Seq": 1, "Error": ""})
                         + peers.pack({"Event": "user", "Name": name}) for name in "ab")
        buffer = bytearray(whole[:-4])
        self.assertEqual(list(peers.SerfApi.events(buffer)), ["a"])
        buffer += whole[-4:]
        self.assertEqual(list(peers.SerfApi.events(buffer)), ["b"])
        self.assertEqual(buffer, b"")

    def test_only_complete_user_events_of_sotto_count(self):
        lines = b"".join(b"event: event\nid: 4\ndata: " + json.dumps(event).encode() + b"\n\n"
                         for event in ({"event": "died", "member": "user_event"},
                                       {"event": "user_event", "name": "a"}))
        buffer = bytearray(lines + b'data: {"seq":')
        self.assertEqual(list(peers.SottoApi.events(buffer)), ["a"])
        self.assertEqual(buffer, b'data: {"seq":')


class InFolder(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.page = self.folder / "benchmarks.md"
        self.results = Results(self.folder / "performance/results.json")

    def series(self, part, name="sotto", content="one"):
        path = self.folder / f"{name}-{content}"
        path.write_text(content)
        return Series(part, Program(name, str(path), f"{name} {content}"))

    def add(self, part, name, field, figures, is_busy=False):
        for figure in figures:
            self.results.add(self.series(part, name), {field: figure}, is_busy)

    def text(self):
        page.write(str(self.page), self.results, Plan())
        return self.page.read_text()


class Logs(InFolder):
    def test_membership_follows_the_complete_lines(self):
        log = daemons.Log(self.folder / "n1.log", "n1", clusters.Sotto("", []).parse)
        log.path.write_text("info member_joined member=n2\ninfo member_joined member=n3")
        self.assertEqual(log.alive(), {"n1", "n2"})
        self.assertEqual(daemons.time_until([log], [{"n1"}], time.monotonic(), 0), ">0")
        with log.path.open("a") as file:
            file.write("0\ninfo member_died member=n2\n")
        self.assertEqual(log.alive(), {"n1", "n30"})
        self.assertIsInstance(daemons.time_until([log], [{"n1", "n30"}], 0, 0), float)


class Limits(unittest.TestCase):
    def test_a_join_is_abandoned_at_its_limit(self):
        self.assertIsNone(inprocess.run_until_steady(["sleep", "600"], 0.05))

    def test_a_finished_program_returns_its_output(self):
        command = ["sh", "-c", "echo steady >&2; echo done"]
        self.assertEqual(inprocess.run_until_steady(command, 600), "done\n")

    def test_a_crash_is_an_error_and_not_a_timeout(self):
        with self.assertRaisesRegex(common.Trouble, "exit -9: why"):
            inprocess.run_until_steady(["sh", "-c", "echo why >&2; kill -9 $$"], 600)

    def test_an_unfinished_step_is_a_lower_bound(self):
        output = {"peer": "memberlist", "crash_all_dead_median_s": -1}
        self.assertEqual(inprocess.figures(output, ("crash_all_dead_median_s", "return_all_s")),
                         {"crash_all_dead_median_s": ">60"})


class Page(InFolder):
    def test_a_row_has_medians_ranges_and_ratio(self):
        self.add("daemons", "sotto", "join_s", [0.3, 0.9, 0.4])
        self.add("daemons", "serf", "join_s", [1.0, 1.0, 1.0])
        self.add("nodes", "sotto", "rss_bytes_per_node", [300e3] * 3)
        self.add("nodes", "memberlist", "rss_bytes_per_node", [400e3] * 3)
        text = self.text()
        self.assertIn("| 0.40 s (0.30–0.90) | 1.00 s | 0.40 × |", text)
        self.assertIn("| 300 KB | 400 KB | 0.75 × |", text)
        self.assertIn("| Threads | – | – | – |", text)
        self.assertIn("memberlist one; serf one; sotto one.", text)

    def test_a_timeout_is_never_shown_as_a_time(self):
        self.add("daemons", "sotto", "join_s", [3.0, ">120", 3.0])
        self.add("daemons", "serf", "join_s", [">30"] * 3)
        self.add("nodes", "sotto", "join_converge_s", [">120"] * 3)
        self.add("nodes", "memberlist", "join_converge_s", [">120"] * 3)
        text = self.text()
        self.assertIn("| 3.00 s (3.00–over 120) | over 30 s | – |", text)
        self.assertEqual(cells.ratio_cell([3.0], [">30"]), cells.NONE)
        self.assertIn("| over 120 s | over 120 s | – |", text)
        found = page.problems(self.results, Plan())
        self.assertEqual(found["daemons", "sotto"], "reached the time limit in join_s")
        self.assertNotIn(("daemons", "serf"), found)

    def test_stalled_joins_of_memberlist_are_reported(self):
        self.add("nodes", "sotto", "join_converge_s", [3.0] * 3)
        self.add("nodes", "memberlist", "join_converge_s", [70.0, 80.0])
        text = self.text()
        self.assertIn("| 0.04 × |", text)
        self.assertIn("The ratios therefore favour sotto", text)
        self.add("nodes", "memberlist", "join_converge_s", [2.0])
        text = self.text()
        self.assertIn("| 2.00 s | 1.50 × |", text)
        self.assertIn("stalled in 2 of 3 runs (70.0 s, 80.0 s)", text)

    def test_the_readme_quotes_only_complete_runs_from_an_idle_machine(self):
        self.add("mass/ten_lost", "sotto", "detected_s", [4.0, 9.0, 5.0])
        self.add("mass/ten_lost", "serf", "detected_s", [30.0] * 3, is_busy=True)
        self.add("mass/ten_lost", "memberlist-tuned", "detected_s", [">60"] * 3)
        self.add("daemons", "sotto", "anonymous", [2e6] * 2)
        page.write_readme(str(self.page), self.results, Plan())
        self.assertIn("of 16 | 5.00 s | – | over 60 s |", self.page.read_text())
        self.assertNotIn("memory", self.page.read_text())

    def test_missing_failed_and_disturbed_runs_are_marked(self):
        self.add("daemons", "sotto", "join_s", [1.0, 1.0])
        self.add("nodes", "sotto", "join_cpu_s", [1.0] * 3, is_busy=True)
        self.results.add_failure(self.series("daemons", "serf"))
        text = self.text()
        self.assertIn("2 of 3 runs:** daemons/sotto.", text)
        self.assertIn("a busy machine:** nodes/sotto.", text)
        self.assertIn("a run failed and is left out:** daemons/serf.", text)

    def test_the_output_of_the_frame_benchmark_reaches_the_page(self):
        rows = [{"session": "pooled", "key_bits": bits, "size": 64, "seal_ns": bits, "open_ns": 44,
                 "openssl_seal_ns": 120, "openssl_open_ns": 80, "allocations": 0.0}
                for bits in (256, 128)]
        with unittest.mock.patch.object(inprocess, "run", return_value=json.dumps(rows)):
            run = inprocess.measure_frames(Program("sotto", "frame", ""))
        self.results.add(self.series("frames"), run, False)
        self.assertIn("| pooled | 64 | 300 ns | 200 ns | 1.50 × | 0 |", self.text())

    def test_text_outside_the_markers_is_kept(self):
        self.page.write_text("before\n<!-- compare: begin -->\nstale\n<!-- compare: end -->\nafter")
        text = self.text()
        self.assertTrue(text.startswith("before\n<!-- compare: begin -->"))
        self.assertIn("<!-- compare: end -->\nafter", text)
        self.assertNotIn("stale", text)
        self.assertEqual(self.text(), text)

    def test_numbers_are_short(self):
        self.assertEqual([cells.number(x, "s") for x in (0, 0.1234, 9.999, 12.34, 1207.3)],
                         ["0", "0.12", "10.0", "12.3", "1,207"])


class Sessions(InFolder):
    def main(self, measure, *arguments):
        argv = ["compare", "--page", str(self.page), *arguments]
        with (unittest.mock.patch("sys.argv", argv), unittest.mock.patch("os.geteuid", lambda: 0),
              unittest.mock.patch.object(common, "install"),
              contextlib.redirect_stdout(io.StringIO()), contextlib.redirect_stderr(io.StringIO())):
            return session.main("", ["frames", "many/deaf", "many/mute"], measure)

    def frames(self, outcomes, *arguments, content="one"):
        """Each measurement takes the next outcome."""
        measure_one = unittest.mock.Mock(side_effect=outcomes)

        def measure(current):
            for _, series in current.missing([self.series("frames", content=content)]):
                current.record(series, measure_one)
        return self.main(measure, "--only", "frames", *arguments), measure_one.call_count

    def test_a_failed_run_exits_1_and_only_that_run_is_repeated(self):
        self.assertEqual(self.frames([{}, common.Trouble("broken"), {}]), (1, 3))
        self.assertEqual(self.frames([], "--render"), (1, 0))
        self.assertEqual(self.frames([{}]), (0, 1))
        self.assertEqual(self.frames([], "--render"), (0, 0))

    def test_a_changed_program_and_fresh_start_again(self):
        self.assertEqual(self.frames([{}] * 3), (0, 3))
        self.assertEqual(self.frames([]), (0, 0))
        self.assertEqual(self.frames([{}] * 3, "--fresh"), (0, 3))
        self.assertEqual(self.frames([{}] * 3, content="two"), (0, 3))
        self.assertEqual(len(Results(self.results.path).runs("frames", "sotto")), 3)

    def test_without_results_there_is_no_page(self):
        self.assertEqual(self.main(self.fail, "--render"), 1)
        self.assertFalse(self.page.exists())

    def test_a_damaged_results_file_is_kept(self):
        self.results.path.parent.mkdir()
        self.results.path.write_text("{")
        self.assertEqual(self.main(self.fail), 1)
        self.assertEqual(self.results.path.read_text(), "{")

    def test_a_group_selects_its_parts(self):
        parts = ["large", "largest", "many/deaf", "many/mute"]
        self.assertEqual(session.parse("", parts, []).only, parts)
        self.assertEqual(session.parse("", parts, ["--only", "many", "large"]).only,
                         ["large", "many/deaf", "many/mute"])


if __name__ == "__main__":
    unittest.main()
