"""Helpers for the embedding checks: commands, a cluster, and programs that join it."""

import os
import pathlib
import re
import select
import shlex
import shutil
import subprocess
import sys
import time
from typing import Mapping, Optional

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
import source_tree  # noqa: E402
from local_cluster import Cluster as ManualCluster, Programs  # noqa: E402
from waiting import LIMIT_S, Failure as Failure, wait_for  # noqa: E402

ROOT = str(source_tree.ROOT)
EXAMPLES = os.path.join(ROOT, "docs/examples")

# A .bazelrc line that keeps a test from contacting other hosts.
NO_DOWNLOADS = "build --experimental_repository_disable_download\n"


def run(*command: str, cwd: Optional[str] = None, env: Optional[Mapping[str, str]] = None,
        limit: float = LIMIT_S * 5) -> str:
    done = subprocess.run(command, cwd=cwd, env={**os.environ, **(env or {})}, check=False,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, timeout=limit)
    if done.returncode != 0:
        raise Failure(f"{shlex.join(command)} ended with {done.returncode}:\n{done.stdout}")
    return done.stdout


def write(path: str, text: str) -> None:
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)


def fill_in(text: str, places: Mapping[str, str]) -> str:
    """Replaces each <place>."""
    for place, value in places.items():
        text = text.replace(f"<{place}>", value)
    return text


def from_the_page(language: str, word: str, **places: str) -> str:
    """Returns the block of the library guide that contains `word`, with each <place> filled in."""
    guide = "".join(page.read_text("utf-8") for page in source_tree.ROOT.glob("docs/library*.md"))
    blocks: list[tuple[str, str]] = re.findall(r"^```(\w*)\n(.*?)^```$", guide, re.M | re.S)
    found = [block for of, block in blocks if of == language and word in block]
    if len(found) != 1:
        raise Failure(f"docs/library*.md have {len(found)} blocks with {word}, not one")
    return fill_in(found[0], places)


def monorepo_lines(**places: str) -> tuple[str, str]:
    """What a monorepo adds to its MODULE.bazel and to its .bazelrc."""
    return from_the_page("python", "sotto_registry", **places), from_the_page("bazelrc", "c++20")


def copy_example_daemon(folder: str, **places: str) -> None:
    """Copies the example's workspace, with each <place> filled in."""
    for path in pathlib.Path(EXAMPLES, "daemon").iterdir():
        write(f"{folder}/{path.name}", fill_in(path.read_text("utf-8"), places))


def expect_tests_pass(*command: str) -> None:
    """Runs a GoogleTest program, which must have at least one test."""
    output = run(*command, limit=LIMIT_S * 20)
    if not re.search(r"\[  PASSED  \] [1-9]", output):
        raise Failure(f"{shlex.join(command)} ran no test:\n{output}")


def make_repository(folder: str) -> tuple[str, str]:
    """Creates a repository from the current tree, and returns its URL and commit."""
    os.mkdir(folder)
    files = run("git", "ls-files", "-co", "--exclude-standard", "-z", cwd=ROOT).split("\0")
    for path in filter(None, [*files, ".user.bazelrc"]):  # includes this machine's settings
        if os.path.isfile(os.path.join(ROOT, path)):
            os.makedirs(os.path.dirname(os.path.join(folder, path)), exist_ok=True)
            shutil.copy(os.path.join(ROOT, path), os.path.join(folder, path))
    with open(f"{folder}/.user.bazelrc", "a", encoding="utf-8") as file:
        file.write("\n" + NO_DOWNLOADS)
    run("git", "init", "--quiet", cwd=folder)
    run("git", "add", "--all", "--force", cwd=folder)
    run("git", "-c", "user.name=check", "-c", "user.email=check@localhost", "commit", "--quiet",
        "--message", "The tree as it is", cwd=folder)
    return f"file://{folder}", run("git", "rev-parse", "HEAD", cwd=folder).strip()


class Bazel:
    """A separate Bazel workspace. Its server stops when the `with` block ends."""

    def __init__(self, folder: str, *command: str, limit: float = LIMIT_S * 20) -> None:
        """`command` runs another Bazel than the system's. `limit` applies to each call."""
        self.folder, self.base, self.limit = folder, f"{folder}.base", limit
        self.command = command or ("bazel", *shlex.split(os.environ.get("SOTTO_BAZEL_STARTUP", "")))
        # Imports this machine's settings, including its caches.
        write(f"{folder}/.bazelrc", f"try-import {ROOT}/.user.bazelrc\n{NO_DOWNLOADS}")

    def __enter__(self) -> "Bazel":
        return self

    def __exit__(self, *_: object) -> None:
        self("shutdown")
        run("chmod", "-R", "u+w", self.base)  # Bazel's directories are read-only

    def set(self, settings: str) -> None:
        with open(f"{self.folder}/.bazelrc", "a", encoding="utf-8") as file:
            file.write(settings)

    def __call__(self, *arguments: str) -> str:
        return run(*self.command, f"--output_base={self.base}", *arguments, cwd=self.folder,
                   limit=self.limit)

    def build(self, target: str) -> str:
        """Builds :target and returns the path of its output."""
        self("build", "--spawn_strategy=local", "--experimental_convenience_symlinks=ignore",
             f":{target}")
        return os.path.join(self("info", "bazel-bin").split()[-1], target)


class Cluster(ManualCluster):
    """A cluster that uses the programs installed under `prefix`."""

    def __init__(self, prefix: str, folder: str) -> None:
        os.mkdir(folder, 0o700)
        super().__init__(folder, Programs.at(f"{prefix}/bin"), profile="local")

    def members(self) -> dict[str, tuple[str, str]]:
        """{name: (state, address)} as the node `daemon` sees them."""
        return {row["name"]: (row["state"], row["addresses"][0])
                for row in self.data("daemon", "members")}


class Member:
    """A running program that embeds a node. Its arguments are FOLDER BIND CONTACT."""

    def __init__(self, cluster: Cluster, name: str, program: str, contact: str) -> None:
        self.name, self.text = name, ""
        self.process = subprocess.Popen([program, cluster.create(name), "127.0.0.1:0", contact],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        stderr=subprocess.STDOUT)

    def __enter__(self) -> "Member":
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.communicate()

    def say(self, line: str) -> None:
        assert self.process.stdin
        self.process.stdin.write(line.encode() + b"\n")
        self.process.stdin.flush()

    def expect(self, *lines: str) -> None:
        """Waits until one of these lines has been printed."""
        assert self.process.stdout
        end = time.monotonic() + LIMIT_S
        while not any(f"\n{line}\n" in "\n" + self.text for line in lines):
            ready, _, _ = select.select([self.process.stdout], [], [],
                                        max(0, end - time.monotonic()))
            data = os.read(self.process.stdout.fileno(), 65536) if ready else b""
            if not data:
                raise Failure(f"{self.name} printed none of {lines}, but:\n{self.text}")
            self.text += data.decode()

    def finish(self) -> None:
        """Closes the program's input, which makes it leave the cluster and exit."""
        assert self.process.stdin
        self.process.stdin.close()
        self.process.stdin = None  # communicate() would flush it
        code = self.process.wait(LIMIT_S)
        if code != 0:
            raise Failure(f"{self.name} ended with {code}:\n{self.text}")


def join_and_leave(cluster: Cluster, name: str, watcher: str) -> None:
    """Checks that the watcher and the daemon see each other, and that the watcher then leaves."""
    _, contact = cluster.members()["daemon"]
    with Member(cluster, name, watcher, contact) as member:
        member.expect("daemon joined", "daemon is alive")
        wait_for(f"the daemon sees {name} alive",
                 lambda: cluster.members().get(name, ("",))[0] == "alive")
        member.finish()
    wait_for(f"the daemon sees that {name} left", lambda: cluster.members()[name][0] == "left")
