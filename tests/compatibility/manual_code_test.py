"""Compiles the C++ of each release's manual with today's headers.

tests/examples/out_of_tree.py and from_git.py also link it.
"""

import concurrent.futures
import os
import pathlib
import subprocess
import tempfile
import unittest

import manual_code
from source_tree import ROOT

FLAGS = ["-std=c++20", "-fsyntax-only", f"-I{ROOT}/gossip/include"]


def errors_of(source):
    done = subprocess.run(["clang++-16", *FLAGS, source], check=False, text=True,
                          capture_output=True)
    return done.stderr if done.returncode != 0 else ""


class ManualCodeTest(unittest.TestCase):
    def test_the_code_of_the_releases_compiles(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        sources = []
        for program in manual_code.frozen_programs():
            program.write(folder / program.name)
            sources += [folder / program.name / name for name in program.sources]
        self.assertIn(folder / "v0_9_0_readme_1/main.cc", sources)
        with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
            errors = "".join(pool.map(errors_of, sources))
        self.assertFalse(errors, errors)
