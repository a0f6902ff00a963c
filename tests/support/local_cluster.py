"""Real daemons on loopback for the Python tests, with a wait loop and a port finder.

SOTTO_BIN names a directory with the layout of bazel-bin/cmd. A failure is an AssertionError.
"""

import os
import pathlib
import shutil
import socket
import subprocess
import threading
import time
from collections.abc import Callable
from typing import TypeVar

ROOT = str(pathlib.Path(__file__).resolve().parents[2])
BIN = os.path.abspath(os.environ.get("SOTTO_BIN", f"{ROOT}/bazel-bin/cmd"))
LIMIT_S = 60

Value = TypeVar("Value")


def program(name: str) -> str:
    return f"{BIN}/{name.removeprefix('sotto-')}/{name}"


def wait_for(what: str, condition: Callable[[], Value], seconds: float = LIMIT_S) -> Value:
    """Returns the first true value of `condition`."""
    end = time.monotonic() + seconds
    while not (value := condition()):
        if time.monotonic() > end:
            raise AssertionError(f"not within {seconds} s: {what}")
        time.sleep(0.03)
    return value


def free_port(address: str = "127.0.0.1") -> int:
    with socket.socket() as probe:
        probe.bind((address, 0))
        return int(probe.getsockname()[1])


class Daemons:
    """Commands and named processes in one directory. `find` returns the path of a program."""

    def __init__(self, folder: str, find: Callable[[str], str] = program) -> None:
        self.folder, self.find = folder, find
        self.daemons: dict[str, subprocess.Popen[bytes]] = {}
        self.clean = {name: value for name, value in os.environ.items()
                      if not name.startswith("SOTTO_")}

    def run(self, *words: str, stdin: str = "", with_stderr: bool = True) -> str:
        """Runs sotto, which must exit 0, and returns its output."""
        done = subprocess.run([self.find("sotto"), *words], cwd=self.folder, env=self.clean,
                              check=False, input=stdin, capture_output=True, text=True,
                              timeout=2 * LIMIT_S)
        output = done.stdout + done.stderr
        if done.returncode != 0:
            raise AssertionError(f"sotto {' '.join(words)}: exit {done.returncode}\n{output}")
        return output if with_stderr else done.stdout

    def spawn(self, name: str, *command: str) -> None:
        """Starts a process that logs to NAME/log."""
        os.makedirs(f"{self.folder}/{name}", 0o700, exist_ok=True)
        with open(f"{self.folder}/{name}/log", "ab") as log:
            self.daemons[name] = subprocess.Popen(command, env=self.clean, stdout=log, stderr=log,
                                                  stdin=subprocess.DEVNULL)

    def start(self, name: str) -> None:
        """Starts sottod with NAME/sottod.toml, and waits for its API."""
        config = ("--config", f"{self.folder}/{name}/sottod.toml")
        self.spawn(name, self.find("sottod"), *config)
        self.run(*config, "wait", "--members", "1", "--timeout", f"{LIMIT_S}s")

    def kill(self, name: str) -> None:
        self.daemons[name].kill()
        self.daemons[name].wait(LIMIT_S)

    def stop(self) -> None:
        """Kills all processes."""
        for name in self.daemons:
            self.kill(name)

    def terminate(self) -> None:
        """Sends SIGTERM to all processes, and waits until they exit."""
        for process in self.daemons.values():
            process.terminate()
        for process in self.daemons.values():
            process.wait(LIMIT_S)


class Cluster(Daemons):
    """The cluster `edge`, set up as in docs/manual-setup.md."""

    def __init__(self, folder: str, find: Callable[[str], str] = program) -> None:
        super().__init__(folder, find)
        self._ca_lock = threading.Lock()
        self.run("certs", "ca", "create", "--cluster", "edge", "--dir", "ca")
        self.run("keys", "generate", "--cluster", "edge", "--to", "cluster.key")

    def path(self, name: str) -> str:
        """The node's admin socket."""
        return f"{self.folder}/{name}/run/admin.sock"

    def create(self, name: str, *flags: str) -> str:
        """Creates and returns a node's directory. `flags` go to `sotto config init`."""
        node = f"{self.folder}/{name}"
        os.makedirs(f"{node}/pki", 0o700)
        with self._ca_lock:
            self.run("certs", "issue", name, "--dir", "ca")
        for source, target in (("ca.crt", "ca.crt"), (f"{name}.crt", "node.crt"),
                               (f"{name}.key", "node.key")):
            shutil.copy(f"{self.folder}/ca/{source}", f"{node}/pki/{target}")
        config = f"{node}/sottod.toml"
        self.run("--config", config, "config", "init", "--cluster", "edge", "--name", name,
                 "--bind", "127.0.0.1:0", "--profile", "local", "--state-dir", f"{node}/state",
                 "--socket", self.path(name), "--create-store", *flags)
        self.run("--config", config, "keys", "import", "--from", "cluster.key")
        return node

    def add(self, name: str, *flags: str) -> None:
        self.create(name, *flags)
        self.start(name)
