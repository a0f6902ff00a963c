"""Tests of the checks for dead links, long reading paths and commands that do not exist."""

import os
import sys
import unittest

TOOLS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(0, TOOLS)
from house import doc_commands, doc_links, tidy_rules  # noqa: E402

PAGES = {"docs/b.md": "# B\n## 2. Add `a.b`, now\n## Same\n## Same\n```\n# Comment\n```\n",
         "docs/b.png": ""}


def links(text: str, path: str = "docs/a.md") -> list[tuple[int, str]]:
    return list(doc_links.check(path, text, PAGES.__contains__, PAGES.__getitem__))


class Links(unittest.TestCase):
    def test_live_links_pass(self) -> None:
        for target in ("b.md", "b.md#2-add-ab-now", "b.md#same-1", "../docs/b.md#b", "#own",
                       "b.png", "https://example.org/x.md#y"):
            self.assertEqual(links(f"# Own\n[`x`]({target})"), [], target)

    def test_a_missing_file_or_heading_is_reported_with_its_line(self) -> None:
        for target, what in (("c.md", "file"), ("c.md#b", "file"), ("b.md#gone", "heading"),
                             ("b.md#same-2", "heading"), ("b.md#comment", "heading"),
                             ("#gone", "heading")):
            for form in ("[x]({})", "[x]: {}", '<img src="{}">'):
                self.assertEqual(links("```\n```\n" + form.format(target)),
                                 [(3, f"dead link to {target}: no such {what}")])

    def test_code_is_no_link(self) -> None:
        self.assertEqual(links("`f[0](x)`\n```\n[&](auto)\n```\n"), [])

    def test_a_page_named_in_the_source_must_exist(self) -> None:
        self.assertEqual(links('"See docs/b.md#same."', "cmd/a.cc"), [])
        self.assertEqual(len(links('"See docs/c.md."', "cmd/a.cc")), 1)


class ReadingPaths(unittest.TestCase):
    INDEX = ("## Hosts\n[Optional](long.md)\n1. [A](../A.md#a)\n2. [End](production.md)\n"
             "## Embedded replicas\n1. [End](production.md)\n"
             "## All guides\n1. [Long](long.md)\n")

    def faults(self, index: str, checklist_words: int = 1000) -> list[tuple[int, str]]:
        pages = {"A.md": "# A\n" + "a " * 10998, "docs/long.md": "a " * 20000,
                 "docs/production.md": "a " * checklist_words}
        found: list[tuple[int, str]] = tidy_rules.check(
            "docs/README.md", index, exists=pages.__contains__, read=pages.__getitem__)
        return [(line, message.partition(";")[0]) for line, message in found]

    def test_only_the_listed_pages_count_and_may_reach_the_limit(self) -> None:
        self.assertEqual(self.faults(self.INDEX), [])

    def test_one_more_word_in_the_checklist_is_reported(self) -> None:
        self.assertEqual(self.faults(self.INDEX, 1001),
                         [(1, 'the reading path "Hosts" has 12001 words')])

    def test_a_path_must_exist_and_end_with_the_checklist(self) -> None:
        self.assertEqual(self.faults(self.INDEX.replace("## Hosts", "## Machines")),
                         [(1, 'the reading path "Hosts" is missing')])
        self.assertEqual(
            self.faults(self.INDEX.replace("1. [End]", "[End]")),
            [(5, 'the reading path "Embedded replicas" must end with docs/production.md')])

    def test_a_missing_page_is_only_a_dead_link(self) -> None:
        self.assertEqual(self.faults(self.INDEX.replace("../A.md#a", "gone.md")),
                         [(3, "dead link to gone.md: no such file")])


class Commands(unittest.TestCase):
    """Against the real reference, so that a change of its form cannot disable the check."""

    def faults(self, path: str, text: str) -> list[str]:
        with open(os.path.join(TOOLS, "..", doc_commands.REFERENCE), encoding="utf-8") as file:
            root = doc_commands.parse_reference(file.read())
        return [fault for _, fault in doc_commands.check(path, text, root)]

    def everywhere(self, command: str) -> list[list[str]]:
        return [self.faults("a.md", f"Run `{command}` now."),
                self.faults("a.md", f"```console\n$ sudo {command} | head\n```"),
                self.faults("a.md", f"```\n{command}  # why\n```"),
                self.faults("cmd/a.cc", f'Fail("It failed. Run {command}.");'),
                self.faults("cmd/web/page/a.html", f'<code class="command">{command}</code>')]

    def test_valid_commands_pass(self) -> None:
        for command in ("sotto members -o wide", "sotto --config FILE keys rotate --now",
                        "sotto members -ojson --timeout=5s", "sotto certs ca create --help",
                        "sotto ping gw-2", "sotto help keys", "sotto COMMAND --any",
                        "sotto query load --tag 'a=b --c'", "sottod --set a.b=c --check"):
            self.assertEqual(self.everywhere(command), [[]] * 5, command)

    def test_invalid_commands_are_reported(self) -> None:
        for command, fault in (("sotto members --wyde", '"sotto members" has no option --wyde'),
                               ("sotto keys melt", '"sotto keys" has no command melt'),
                               ("sotto frobnicate", '"sotto" has no command frobnicate'),
                               ("sotto ping gw-2 --now", '"sotto ping" has no option --now'),
                               ("sotto -q keys ls -Z", '"sotto keys ls" has no option -Z'),
                               ("sottod --now", '"sottod" has no option --now')):
            self.assertEqual(self.everywhere(command), [[fault]] * 5, command)

    def test_a_value_outside_the_choices_is_reported(self) -> None:
        self.assertIn("not never", self.faults("a.md", "`sotto members --progress never`")[0])

    def test_commands_are_followed_across_lines_and_literals(self) -> None:
        self.assertTrue(self.faults("a.md", "```sh\nsotto members \\\n  --wyde\n```"))
        self.assertTrue(self.faults("cmd/a.cc", 'F("use sotto keys "\n  "melt first");'))
        self.assertTrue(self.faults("a.md", "`keys rotate --wyde`"))

    def test_prose_and_other_programs_pass(self) -> None:
        for text in ("sotto reads the file", "a sotto cluster", "sotto certs shows it",
                     "sotto status or ss --all", "journalctl -u sottod -n 50",
                     "sudo -u sotto sotto status", "sotto leave; ls --all"):
            self.assertEqual(self.faults("cmd/a.cc", f'F("{text}");'), [], text)
        self.assertEqual(self.faults("cmd/a.cc", "// sotto keys melt"), [])
        self.assertEqual(self.faults("tests/a.cc", '"sotto keys melt"'), [])


if __name__ == "__main__":
    unittest.main()
