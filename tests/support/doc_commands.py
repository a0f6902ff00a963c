"""Extracts the commands from a page's code blocks, and runs them in a shell on loopback."""

import dataclasses
import glob
import json
import os
import re
import signal
import subprocess

from local_cluster import free_port
from source_tree import BIN, ROOT


@dataclasses.dataclass
class Command:
    host: str  # empty for the reader's own machine
    text: str
    output: str = ""


def code_blocks(page: str, language: str) -> list[str]:
    """`page` is a path in the source tree."""
    text = (ROOT / page).read_text("utf-8")
    return re.findall(rf"^```{language}\n(.*?)^```$", text, re.M | re.S)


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
