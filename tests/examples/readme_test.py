"""Checks that the README stays short, and that its recipes are those that other tests run."""

import ast
import re
import unittest

import tutorial
from doc_commands import code_blocks
from embedding import monorepo_lines
from source_tree import ROOT

README = (ROOT / "README.md").read_text("utf-8")


def calls(starlark):
    """The calls without their layout, comments and order of arguments."""
    return [(line.value.func.id, line.value.args,
             {word.arg: ast.literal_eval(word.value) for word in line.value.keywords})
            for line in ast.parse(starlark).body]


class ReadmeTest(unittest.TestCase):
    def test_the_page_and_its_daemon_are_short(self):
        self.assertLessEqual(len(README.splitlines()), 160)
        program, = code_blocks("README.md", "cpp")
        self.assertLessEqual(len(program.splitlines()), 30)

    def test_the_bazel_lines_are_those_of_the_tested_monorepo(self):
        module, bazelrc = monorepo_lines()
        shown, = code_blocks("README.md", "python")
        self.assertEqual(calls(shown), calls(module))
        self.assertEqual(re.findall(r"`(build --.*?)`", README), bazelrc.splitlines())

    def test_the_tutorial_runs_the_rotation_commands(self):
        section = README.partition("\n## Rotate the key\n")[2].partition("\n## ")[0]
        shown = set(re.findall(r"^    (.*)", section, re.M))
        self.assertTrue(shown)
        self.assertLessEqual(shown, set("".join(code_blocks(tutorial.PAGE, "sh")).splitlines()))
