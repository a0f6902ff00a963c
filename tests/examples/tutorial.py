"""Pastes the blocks of docs/tutorial.md into a shell, and checks them.

Only the blocks that install packages are skipped, and the gossip port becomes a free one.
"""

import contextlib
import json
import os
import pathlib
import re
import shlex
import signal
import subprocess
import sys
import threading

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from doc_commands import code_blocks  # noqa: E402
from local_cluster import free_port  # noqa: E402
from waiting import Failure, wait_for  # noqa: E402

PAGE = "docs/tutorial.md"
BLOCK_LIMIT_S = 120
_DONE = "the block is done"
_KEY = "psql -Atc \"SELECT Value FROM Systems WHERE Name = 'ClusterEncryptionKey'\""


def _expect(what: str, holds: object, details: object = "") -> None:
    if not holds:
        raise Failure(f"expected that {what}:\n{details}")


class _Shell:
    """A shell that reads from a pipe, as do the shells that it opens. Any failure ends it."""

    def __init__(self, directory: str, variables: dict[str, str]) -> None:
        self.process = subprocess.Popen(
            ["bash"], cwd=directory, env=variables, text=True, start_new_session=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def paste(self, block: str, limit_s: float = BLOCK_LIMIT_S) -> str:
        assert self.process.stdin and self.process.stdout
        # After a block that opens or exits a shell, the other shell reads the last line.
        self.process.stdin.write(f"set -e\n{block}\necho {_DONE}\n")
        self.process.stdin.flush()
        timer = threading.Timer(limit_s, self._terminate)
        timer.start()
        output = ""
        try:
            for line in self.process.stdout:
                if line == f"{_DONE}\n":
                    return output
                output += line
        finally:
            timer.cancel()
        raise Failure(f"this block failed, or took over {limit_s} s:\n{block}\n{output}")

    def _terminate(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGTERM)  # pg_virtualenv then stops its server

    def close(self) -> None:
        self._terminate()
        self.process.communicate(timeout=BLOCK_LIMIT_S)


class _Walk:
    """Pastes the blocks in their order."""

    def __init__(self, shell: _Shell, home: pathlib.Path) -> None:
        self.shell, self.home = shell, home
        port = free_port()
        self.blocks = [block.replace(":7960", f":{port}") for block in code_blocks(PAGE, "sh")]

    def take(self, words: str) -> str:
        block = self.blocks.pop(0)
        _expect(f"the next block has {words!r}", words in block, block)
        return block

    def paste(self, words: str) -> str:
        return self.shell.paste(self.take(words))

    def read(self, name: str) -> str:
        return (self.home / "replicas" / name).read_text("utf-8")

    def members(self, node: str) -> dict[str, str]:
        command = f"SOTTO_NODE__STATE_DIR={node} sotto members -o json"
        rows = json.loads(self.shell.paste(command))["data"]
        return {row["name"]: row["state"] for row in rows}

    def build(self, limit_s: float) -> None:
        self.take("apt-get install")
        self.take("tools/setup")
        self.paste("WORKSPACE")
        self.paste("BUILD.bazel")
        workspace = self.home / "workspace"
        program, = code_blocks("README.md", "cpp")
        (workspace / "shop/app.cc").write_text(program, "utf-8")
        self.shell.paste(self.take("bazel build"), limit_s)
        self.shell.paste(f"[[ $(command -v sotto) = {shlex.quote(str(workspace))}/* ]]")
        self.shell.paste(self.take("bazel test"), limit_s)

    def start(self) -> None:
        self.paste("pg_virtualenv")
        self.paste("SOTTO_LOCKS__GRANTED_BY=database")
        output = self.paste("sotto lock ls")
        holder, token = self.read("job.log").split()[:2]
        _expect("the job's node holds the lock",
                re.search(rf"^report +{holder} +{token} ", output, re.M), output)
        wait_for("r3 prints the messages of r1 and r2",
                 lambda: {"r1", "r2"} <= set(self.read("r3.out").split()))

    def deploy(self) -> None:
        self.paste("stop()")
        # r4 may have met the others only after the first ones had left.
        states = {"r3": "left", "r4": "alive", "r5": "alive", "r6": "alive"}
        wait_for(f"r4 sees {states}", lambda: states.items() <= self.members("r4").items(),
                 details=lambda: self.members("r4"))

    def rotate(self) -> None:
        keys = [self.shell.paste(_KEY)]
        for words in "sotto keys rotate", "UPDATE Systems":
            self.paste(words)
            keys.append(self.shell.paste(_KEY))
            active = json.loads(self.shell.paste("sotto keys status -o json"))["data"]["active"]
            _expect("the key is new and active",
                    len(set(keys)) == len(keys) == active["generation"], active)

    def stop(self) -> None:
        self.paste("exit")  # `stop` fails unless the daemon exits with 0
        _expect("every block has run", not self.blocks, self.blocks)
        runs = [(int(token), name)
                for name, token in map(str.split, self.read("job.log").splitlines())]
        _expect("the tokens never fall", runs == sorted(runs), runs)
        _expect("each token has one holder", len(set(runs)) == len(dict(runs)) > 1, runs)


def follow(clone: str, home: str, path: str, build_limit_s: float = BLOCK_LIMIT_S) -> None:
    """`clone` is a git repository. `path` is the shell's PATH, which must have `bazel`."""
    shell = _Shell(clone, {"HOME": home, "PATH": path, "LANG": "C.UTF-8",
                           "PGPORT": str(free_port())})
    try:
        walk = _Walk(shell, pathlib.Path(home))
        walk.build(build_limit_s)
        walk.start()
        walk.deploy()
        walk.rotate()
        walk.stop()
    except Failure as error:
        logs = "".join(f"\n{log.name}:\n{log.read_text('utf-8')[-1500:]}"
                       for log in sorted(pathlib.Path(home).glob("replicas/*.log")))
        raise Failure(f"{error}{logs}") from None
    finally:
        shell.close()
