"""Tests that lint fails if the protocol page lacks a derivation label."""

import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(os.path.abspath(__file__)).parents[2]
sys.path.insert(0, str(ROOT / "tools"))
from house import derivation_labels, source_files  # noqa: E402

PAGE = derivation_labels.PAGE


def findings(code, page, path="crypto/a.cc"):
    return list(derivation_labels.check([path], {path: code, PAGE: page}.__getitem__))


class Labels(unittest.TestCase):
    def test_each_form_of_label_must_be_on_the_page(self):
        for code, label in (('return "sotto/1 new";', "sotto/1 new"),
                            (r'StrCat("sotto/1 new\n", name);', "sotto/1 new"),
                            (r'kLabel = "sotto/2 new\0"sv;', "sotto/2 new"),
                            ('c = \'"\'; x = "EXPERIMENTAL sotto/1 a";', "EXPERIMENTAL sotto/1 a"),
                            ('HkdfSha256(key, {},\n  BytesOf("cookie"), out);', "cookie"),
                            ('kInfo[] = "cookie";\nHkdfSha256(key, {}, kInfo, out);', "cookie")):
            with self.subTest(code):
                (_, _, message), = findings(code, "")
                self.assertIn(f'lacks the label "{label}"', message)
                self.assertEqual(findings(code, f"`{label}`"), [])
                self.assertEqual(findings(code, f'info = "{label}"'), [])
                self.assertTrue(findings(code, f"`{label}-key`"))

    def test_comments_messages_and_tests_have_no_labels(self):
        self.assertEqual(findings('// "sotto/1 old"\nreturn "_sotto/keys";', ""), [])
        self.assertEqual(findings('if (!HkdfSha256(a, {}, b, c).ok()) {\n  Log("no");', ""), [])
        self.assertEqual(findings('x = "sotto/1 wrong";', "", "tests/a_test.cc"), [])


class Lint(unittest.TestCase):
    def test_lint_of_the_page_or_the_source_fails_without_the_label(self):
        copy = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for path in source_files.list_files(str(ROOT)):
            (copy / path).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / path, copy / path)

        def lint(path):
            return subprocess.run(["tools/lint", "--only=coding-rules", path], cwd=copy, text=True,
                                  stdout=subprocess.PIPE, check=False)

        done = lint(PAGE)
        self.assertEqual(done.returncode, 0, done.stdout)
        label, source = "sotto/1 secret under the CA", "crypto/pki/ca_secret.cc"
        (copy / PAGE).write_text((ROOT / PAGE).read_text("utf-8").replace(label, ""), "utf-8")
        for path in PAGE, source:
            done = lint(path)
            self.assertEqual(done.returncode, 1)
            self.assertRegex(done.stdout, rf'{source}:\d+: .* lacks the label "{label}"')


if __name__ == "__main__":
    unittest.main()
