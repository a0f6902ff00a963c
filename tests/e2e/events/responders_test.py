"""Applications that answer queries through the API, with the Python client."""

import concurrent.futures
import grp
import json
import os
import signal
import subprocess
import sys
import time
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from local_cluster import Cluster, temporary_directory  # noqa: E402
from source_tree import ROOT  # noqa: E402
from waiting import LIMIT_S, wait_for  # noqa: E402
sys.path.append(f"{ROOT}/cmd/python")
from sotto_client import Client, Query, SottoError  # noqa: E402

LONG_S = min(LIMIT_S, 60)  # the longest timeout of a query


class Responders(unittest.TestCase):
    """The node "a" asks. The responders are on "b", a limited host that may do nothing else."""

    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(temporary_directory())
        cls.cluster = cls.enterClassContext(Cluster(folder, profile="local"))
        cls.pool = cls.enterClassContext(concurrent.futures.ThreadPoolExecutor())
        cls.app_path, cls.view_path = f"{folder}/app/app.sock", f"{folder}/view/view.sock"
        group = grp.getgrgid(os.getegid()).gr_name
        cls.cluster.host("b").settings = {
            "admin.app_socket": cls.app_path, "admin.app_group": group,
            "admin.view_socket": cls.view_path, "admin.view_group": group}
        cls.cluster.init("a")
        cls.cluster.join("b", cls.cluster.invite(
            "a", "--group", "workers", "--valid", "1d", "--allow", "none"))
        cls.cluster.wait_for_members()
        cls.asker = Client(cls.cluster.socket_path("a"), LIMIT_S)
        cls.operator = Client(cls.cluster.socket_path("b"), LIMIT_S)
        cls.app = Client(cls.app_path, LIMIT_S)

    def setUp(self):
        signal.signal(signal.SIGALRM, lambda *_: self.fail("the test timed out"))
        signal.alarm(2 * LIMIT_S)
        self.addCleanup(signal.alarm, 0)

    def ask(self, name, payload="", timeout=LONG_S):
        return self.pool.submit(self.asker.query, name, payload, names="b", timeout=timeout)

    def expect_no_answer(self, result):
        self.assertEqual((result.result().answers, result.result().unanswered), ({}, ("b",)))

    def wait_for_answer(self, name, answer):
        wait_for(f"the answer {answer}",
                 lambda: self.ask(name, timeout=3).result().answers == {"b": answer},
                 interval_s=0.3)  # below the rate limit for queries

    def test_it_gets_only_its_names(self):
        queries = self.app.queries(["load", "os"])
        self.assertEqual(self.ask("load2").result().answers, {"b": b""})
        result = self.ask("load", b"\xff")
        query = next(queries)
        self.assertEqual(query[:3], ("a", "load", b"\xff"))
        self.assertTrue(time.time() < query.expires_at <= time.time() + LONG_S)
        self.assertTrue(self.app.answer(query, b"\x000.3"))
        self.assertEqual(result.result(), ({"b": b"\x000.3"}, []))
        queries.close()
        self.wait_for_answer("load", b"")

    def test_only_the_cli_treats_an_unhandled_reply_as_no_answer(self):
        def ask(*words):
            return self.cluster.attempt("a", "query", *words, "--timeout", f"{LONG_S}s")

        queries = self.app.queries("kind")
        asked = self.pool.submit(ask, "kind")
        self.app.answer(next(queries), "")
        some = asked.result()
        self.assertEqual((some.returncode, some.stdout), (3, "b (empty answer)\n"))
        self.assertRegex(some.stderr, "1 of 2 members answered.*; no handler on: a")

        asked = self.pool.submit(ask, "kind", "--node", "b")
        self.app.answer(next(queries), "")
        self.assertEqual(asked.result().returncode, 0)

        none = ask("knid", "-o", "json")
        self.assertEqual(none.returncode, 6)
        whole = json.JSONDecoder().raw_decode(none.stdout)[0]
        data = whole["data"]
        self.assertEqual((whole["complete"], data["answered"], data["unhandled"]),
                         (True, 2, ["a", "b"]))
        self.assertEqual({(reply["ack"], reply["unhandled"]) for reply in data["replies"]},
                         {(True, False), (False, True)})
        self.assertIn("b\tunhandled\t\n", ask("knid", "-o", "tsv").stdout)
        result = self.ask("knid").result()
        self.assertEqual((result.answers, result.unhandled), ({"b": b""}, ("b",)))

    def test_bad_names_and_the_view_socket_are_refused(self):
        for names, code in (("_sotto/keys", "SAID_NAME_RESERVED"), ("_sotto/new", "SAID_NAME"),
                            (["load", "*"], "QUERY_INVALID"), ("", "QUERY_INVALID"),
                            ([], "API_BAD_REQUEST"), (["x"] * 65, "API_BAD_REQUEST")):
            for client in (self.app, self.operator):
                self.assertRaisesRegex(SottoError, code, client.queries, names)
        viewer = Client(self.view_path)
        self.assertRaisesRegex(SottoError, "NOT_PERMITTED", viewer.queries, "load")
        self.assertRaisesRegex(SottoError, "NOT_PERMITTED", viewer.answer,
                               Query("a", "load", b"", 0, "0"), "x")

    def test_only_the_first_valid_answer_counts(self):
        hung, first, second = (self.app.queries("once") for _ in range(3))
        result = self.ask("once")
        query, copy = next(first), next(second)
        self.assertFalse(self.app.answer(query._replace(id="0" * 16), "not received"))
        self.assertRaisesRegex(SottoError, "ANSWER_TOO_LARGE", self.app.answer, query, "x" * 1025)
        self.assertTrue(self.app.answer(query, "first"))
        self.assertFalse(self.app.answer(query, "again"))
        self.assertFalse(self.app.answer(copy, "second"))
        self.assertEqual(result.result().answers, {"b": b"first"})
        hung.close()

    def test_a_hung_responder_gives_no_answer_and_cannot_answer_late(self):
        queries = self.app.queries("slow")
        result = self.ask("slow", "read", timeout=3)
        late, witness = next(queries), self.app.queries("slow")
        unread = self.ask("slow", "unread", timeout=3)
        expires_at = next(witness).expires_at
        self.expect_no_answer(result)
        self.expect_no_answer(unread)
        wait_for("the expiry", lambda: time.time() > expires_at + 0.1)
        self.assertFalse(self.app.answer(late, "late"))
        result = self.ask("slow", "new")
        query = next(queries)
        self.assertEqual(query.payload, b"new")
        queries.close()
        self.assertTrue(self.app.answer(query, "after the close"))
        self.assertEqual(result.result().answers, {"b": b"after the close"})

    def test_a_responder_that_dies_gives_no_answer_and_is_forgotten(self):
        program = ("import os, sys, sotto_client\n"
                   "queries = sotto_client.Client(sys.argv[1]).queries('fatal')\n"
                   "print(flush=True); next(queries); os._exit(7)")
        with subprocess.Popen([sys.executable, "-c", program, self.app_path],
                              cwd=f"{ROOT}/cmd/python", stdout=subprocess.PIPE) as process:
            self.addCleanup(process.kill)
            process.stdout.readline()
            self.expect_no_answer(self.ask("fatal", timeout=3))
            self.assertEqual(process.wait(LIMIT_S), 7)
        self.wait_for_answer("fatal", b"")

    def test_a_forked_child_neither_ends_a_responder_nor_hides_its_death(self):
        program = ("import os, sys, sotto_client\n"
                   "client = sotto_client.Client(sys.argv[1])\n"
                   "queries = client.queries('forked')\n"
                   "if not os.fork(): print(flush=True); sys.stdin.read(); os._exit(0)\n"
                   "for query in queries: client.answer(query, 'parent')")
        with subprocess.Popen([sys.executable, "-c", program, self.app_path],
                              cwd=f"{ROOT}/cmd/python", stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE) as parent:
            try:
                parent.stdout.readline()
                self.assertEqual(self.ask("forked").result().answers, {"b": b"parent"})
            finally:
                parent.kill()
            self.wait_for_answer("forked", b"")

    def expect_only_marker(self, queries, marker):
        """Checks that the next item of `queries` is a new query with the name `marker`."""
        result = self.ask(marker)
        query = next(queries)
        self.app.answer(query, "")
        self.assertEqual((query.name, result.result().answers), (marker, {"b": b""}))

    def test_the_operators_responder_precedes_an_application(self):
        of_app, of_operator = self.app.queries(["both", "mark1"]), self.operator.queries("both")
        result = self.ask("both")
        query = next(of_operator)
        self.expect_only_marker(of_app, "mark1")
        self.operator.answer(query, "operator")
        self.assertEqual(result.result().answers, {"b": b"operator"})

    def test_a_handler_precedes_every_responder(self):
        queries = self.operator.queries(["taken", "mark2"])
        with open(self.cluster.config("b"), "a", encoding="utf-8") as config:
            config.write('\n[[handler]]\non = ["query:tak*"]\nrun = ["/bin/echo", "handler"]\n')
        self.cluster.run("b", "reload")
        self.assertEqual(self.ask("taken").result().answers["b"].strip(), b"handler")
        self.expect_only_marker(queries, "mark2")
        queries.close()

        # A responder that connects later, as after a restart, still gets its other names.
        later = self.app.queries(["taken", "mark3"])
        self.assertEqual(self.ask("taken").result().answers["b"].strip(), b"handler")
        self.expect_only_marker(later, "mark3")

    def test_it_outlives_a_restart(self):
        queries = self.app.queries("again", patience=LIMIT_S)
        self.ask("again", timeout=3)
        before = next(queries)
        self.cluster.stop_for_restart("b")
        self.assertFalse(self.app.answer(before, "while down"))
        self.cluster.start("b")
        self.assertFalse(self.app.answer(before, "to the new process"))
        answered = self.pool.submit(lambda: self.app.answer(next(queries), "back"))
        self.wait_for_answer("again", b"back")
        self.assertTrue(answered.result())


if __name__ == "__main__":
    unittest.main()
