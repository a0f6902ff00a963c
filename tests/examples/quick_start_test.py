#!/usr/bin/python3
"""Runs the commands in the code blocks of README.md and docs/getting-started.md.

  tests/examples/quick_start_test.py     needs bazel-bin/cmd/{sotto/sotto,sottod/sottod}

Each page runs in one shell with a temporary home directory. Every command must exit 0, and a member
table shown after a command must match the real one. The commands are changed only as follows:

- `sotto1-…` becomes the token that was printed last, and loopback ports become free ones.
- A prompt such as `gw-2#` means root on that host. Here the host is a node on loopback: `init` and
  `join` get --dir, --name and --bind, and other commands get that node's configuration.
  tests/package/fresh_debian.py runs `init` as root, with the package installed.
"""

import os
import re
import sys
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from doc_commands import Command, Reader, commands_of, member_states  # noqa: E402
from local_cluster import temporary_directory  # noqa: E402
from source_tree import ROOT  # noqa: E402
from waiting import wait_for  # noqa: E402

LIMIT_S = 90
# These two build the tree. tools/check runs this test.
BUILD_COMMANDS = ("tools/check", "tools/demo")
# tutorial_test.py and daemon_test.py run it.
EMBEDDING_SECTION = re.compile(r"^## In your own daemon$.*?(?=^## )", re.M | re.S)


class QuickStart(unittest.TestCase):
    def follow(self, page: str) -> None:
        with open(f"{ROOT}/{page}", encoding="utf-8") as file:
            commands = commands_of(EMBEDDING_SECTION.sub("", file.read()))
        home = temporary_directory()
        self.addCleanup(home.cleanup)
        reader = Reader(home.name)
        self.addCleanup(reader.close)
        for command in commands:
            if command.text in BUILD_COMMANDS:
                self.assertTrue(os.access(f"{ROOT}/{command.text}", os.X_OK), command.text)
            elif command.output:
                self.expect_members(reader, command)
            else:
                reader.run(command)
        self.assertTrue(any(command.output for command in commands), "no member table was checked")

    def expect_members(self, reader: Reader, command: Command) -> None:
        shown = member_states(command.output)
        self.assertTrue(shown, f"only member tables can be checked:\n{command.output}")
        wait_for(f"the members are {shown}", lambda: member_states(reader.run(command)) == shown,
                 LIMIT_S, 0.2, details=lambda: reader.run(command))

    def test_readme(self) -> None:
        self.follow("README.md")

    def test_getting_started(self) -> None:
        self.follow("docs/getting-started.md")


if __name__ == "__main__":
    unittest.main()
