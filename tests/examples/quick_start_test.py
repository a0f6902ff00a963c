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

import dataclasses
import glob
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from local_cluster import BIN, ROOT, free_port  # noqa: E402

LIMIT_S = 90
# These two build the tree. tools/check runs this test, and tests/demo runs the demo.
BUILD_COMMANDS = ("tools/check", "tools/demo")


@dataclasses.dataclass
class Command:
    host: str  # empty for the reader's own machine
    text: str
    output: str = ""


def commands_of(page: str) -> list[Command]:
    commands = []
    for language, block in re.findall(r"^ *```(\w*)\n(.*?)^ *```$", page, re.M | re.S):
        if language not in ("sh", "console"):
            raise ValueError(f"a code block must be marked sh or console:\n{block}")
        for line in block.splitlines():
            prompt = re.match(r"(?:\$|([\w-]+)#) (.*)", line)
            if language == "sh":
                commands.append(Command("", re.sub(r"\s+#.*", "", line)))
            elif prompt:
                commands.append(Command(prompt[1] or "", prompt[2]))
            else:
                commands[-1].output += line + "\n"
    return commands


def member_states(table: str) -> list[tuple[str, str, str]]:
    """The name, state and tags in each row of `sotto members`."""
    return re.findall(r"^(\S+) +[\d.]+:\d+ +(\w+) .* (\S+) *$", table, re.M)


class Reader:
    """Types commands into one shell."""

    def __init__(self, home: str) -> None:
        self.home = home
        self.token = ""
        self.addresses: dict[str, str] = {}
        self.environment = {"HOME": home, "LANG": "C.UTF-8",
                            "PATH": f"{BIN}/sotto:{BIN}/sottod:/usr/bin:/bin"}
        self.shell = subprocess.Popen(["bash"], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                      stderr=subprocess.DEVNULL, text=True, cwd=home,
                                      env=self.environment, start_new_session=True)

    def address(self, shown: str) -> str:
        while shown not in self.addresses:
            address = f"127.0.0.1:{free_port()}"
            if address not in self.addresses.values():
                self.addresses[shown] = address
        return self.addresses[shown]

    def adapt(self, command: Command) -> str:
        text = command.text.replace("sotto1-…", self.token)
        text = re.sub(r"127\.0\.0\.1:\d+", lambda match: self.address(match[0]), text)
        if not command.host:
            return text
        if not text.startswith("sotto "):
            raise ValueError(f"only sotto can run on a simulated host: {command.text}")
        directory = f"{self.home}/hosts/{command.host}"
        if text.split()[1] in ("init", "join"):
            return (f"{text} --dir {directory} --name {command.host}"
                    f" --bind {self.address(command.host)}")
        return f"SOTTO_CONFIG={directory}/sottod.toml {text}"

    def run(self, command: Command) -> str:
        assert self.shell.stdin and self.shell.stdout
        path = f"{self.home}/output"
        self.shell.stdin.write(f"{{ {self.adapt(command)}\n}} >{path} 2>&1 </dev/null; echo $?\n")
        self.shell.stdin.flush()
        code = self.shell.stdout.readline().strip()
        with open(path, encoding="utf-8") as file:
            output = file.read()
        if code != "0":
            raise AssertionError(f"`{command.text}` exited with {code or '?'}:\n{output}")
        if token := re.search(r"sotto join (sotto1-\w+)", output):
            self.token = token[1]
        return output

    def close(self) -> None:
        """Stops the shell, its jobs, and the daemons that `init` and `join` detached."""
        for config in glob.glob(f"{self.home}/*/*/sottod.toml"):
            status = subprocess.run([f"{BIN}/sotto/sotto", "--config", config, "status", "-o",
                                     "json"], capture_output=True, env=self.environment,
                                    check=False)
            if pid := json.loads(status.stdout).get("data", {}).get("pid"):
                os.kill(pid, signal.SIGKILL)
        os.killpg(self.shell.pid, signal.SIGKILL)
        self.shell.communicate()


class QuickStart(unittest.TestCase):
    def follow(self, page: str) -> None:
        with open(f"{ROOT}/{page}", encoding="utf-8") as file:
            commands = commands_of(file.read())
        home = tempfile.TemporaryDirectory(prefix="sotto-docs-")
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
        deadline = time.monotonic() + LIMIT_S
        while (seen := member_states(reader.run(command))) != shown and time.monotonic() < deadline:
            time.sleep(0.2)
        self.assertEqual(seen, shown)

    def test_readme(self) -> None:
        self.follow("README.md")

    def test_getting_started(self) -> None:
        self.follow("docs/getting-started.md")


if __name__ == "__main__":
    unittest.main()
