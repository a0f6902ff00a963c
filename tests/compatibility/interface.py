#!/usr/bin/python3
"""Records what scripts can depend on: options, variables, output layouts, exit and error codes.

  tests/compatibility/interface.py VERSION DIRECTORY

runs the sotto and sottod in DIRECTORY, and writes released/VERSION.txt. That file has only the
facts that no earlier file has. Each line is "SUBJECT: FACT FACT ...".
"""

import json
import os
import pathlib
import re
import subprocess
import sys
import textwrap
from collections.abc import Iterator

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from local_cluster import Cluster, Programs, temporary_directory  # noqa: E402
from waiting import Failure, wait_for  # noqa: E402

HERE = pathlib.Path(__file__).parent
EXIT_USAGE = 2
Fact = tuple[str, str]

# Each runs once, in this order. A release that lacks a command or an option skips the step.
CHANGES = (
    "tags set role=db spare=1", "tags unset spare", "event deploy v1", "state set color blue",
    "state set spare 1", "state unset spare", "services add web 80 --label zone=a",
    "services add job 81 --ttl 1h", "services pass job", "services fail job", "services drain job",
    "services undrain job", "services rm job", "lock voters set a", "issuer add --ca-dir ca",
    "issuer add b", "invite c", "invite --group web --valid 1d --ephemeral 10m", "reload",
    "keys generate --cluster edge --to new.key", "kek generate --to new.kek",
    "certs issue c --dir ca", "backup node.tar", "keys rotate",
    "wait --members 2 --key-agreed", "tags set zone=a --persist", "tags unset zone --persist",
    "invite --group api --valid 1d --allow service:api",
    "invite --group api --allow service:api,lock:api --no-token", "topic publish news hello",
    "lock cron --every 1m -- true", "store take-over", "invite d --host-group api",
    "invite d --no-group")
# Each runs with JSON and with TSV.
READS = (
    "status", "members", "members show b", "tags", "events", "reach", "ping b --count 1",
    "query load", "keys ls", "keys status", "keys history", "keys verify", "keys rotate --dry-run",
    "kek ls", "certs", "certs ls --dir ca", "certs show ca/ca.crt", "ca status", "invite --list",
    "state ls", "state get color", "services", "services local", "owner key --service web",
    "lock ls", "lock voters", "config show", "config check", "explain", "explain CERT_EXPIRED",
    "version", "invite --rules", "state set color blue", "vip ls", "state ls sotto/last-run/")
# These can fail for a moment on a busy machine, so they repeat until they succeed.
PROBES = ("status", "reach", "ping b --count 1", "query load", "keys status")
FAILURES = (
    "members show nobody", "ping nobody", "forget nobody", "forget a", "event _sotto/x",
    "state get nothing", "state set color red --if-version 1", "services rm nothing",
    "services pass web", "owner key --service nothing", "lock job --no-wait -- true",
    "lock other -- false", "keys import --from missing", "certs show ./missing.crt",
    "wait --members 9 --timeout 2s", "check --members-min 9",
    "invite d --host-group nothing", "store take-over --compromised")
USAGE_ERRORS = ("no-such-command", "members --no-such-option", "forget")
LAST_CHANGES = (
    "forget b", "invite --end", "evict b --keep-key", "invite --group api --unlimited",
    "issuer remove", "issuer remove --yes-last-issuer")
WITHOUT_DAEMON = ("status", "members", "check", "services", "lock job --no-wait -- true")

# Whether these have content depends on timing. Only a release build has `bundled`.
VOLATILE = re.compile(r"\b(notes|cases|refusals|findings|by)(\[\]|\.)|bundled|\.awaited=")
TRACE_GETENV = r"""
#include <dlfcn.h>
#include <stdio.h>
extern "C" char* getenv(const char* name) {
  dprintf(2, "getenv %s\n", name);
  return reinterpret_cast<char* (*)(const char*)>(dlsym(RTLD_NEXT, "getenv"))(name);
}
"""


def read_facts(path: pathlib.Path) -> set[Fact]:
    lines = [line.partition(": ") for line in path.read_text().splitlines()
             if not line.startswith("#")]
    return {(subject, fact) for subject, _, facts in lines for fact in facts.split()}


def format_facts(facts: set[Fact]) -> str:
    by_subject: dict[str, str] = {}
    for subject, fact in sorted(facts):
        by_subject[subject] = by_subject.get(subject, "") + f"{fact} "
    return "".join(f"{subject}: {line}\n" for subject, text in by_subject.items() for line in
                   textwrap.wrap(text, 120, break_long_words=False, break_on_hyphens=False))


def json_layout(value: object, path: str = "") -> Iterator[str]:
    """The path and type of each value. The type of null is empty."""
    if isinstance(value, dict):
        yield f"{path}=object"
        for key, inner in value.items():
            yield from json_layout(inner, f"{path}.{key}")
    elif isinstance(value, list):
        yield f"{path}=array"
        for inner in value:
            yield from json_layout(inner, f"{path}[]")
    elif path == ".schema":
        yield f"{path}={value}"
    else:
        types: dict[type, str] = {str: "string", bool: "boolean", int: "number", float: "number"}
        yield f"{path}={types.get(type(value), '')}"


def json_documents(text: str) -> Iterator[object]:
    while (text := text.lstrip()).startswith(("{", "[")):
        value, end = json.JSONDecoder().raw_decode(text)
        yield value
        text = text[end:]


def tsv_layout(text: str, has_header: bool = True) -> Iterator[str]:
    """A table's whole header is one fact, so a new column is a difference."""
    rows = [line.replace(" ", "_").split("\t") for line in text.splitlines()]
    if has_header:
        yield ",".join(rows[0])
    elif {len(row) for row in rows} == {2}:  # the fields of one object
        yield from (row[0] for row in rows)
    elif rows:
        yield f"{len(rows[0])}-columns"


def missing_facts(recorded: set[Fact], current: set[Fact]) -> set[Fact]:
    """A JSON null matches any type, because timing decides whether some values are known."""
    def as_null(fact: Fact) -> Fact:
        return fact[0], re.sub("=.*", "=", fact[1])

    fields = set(map(as_null, current))
    return {fact for fact in recorded - current
            if fact not in fields and as_null(fact) not in current}


def captured_variables(recorded: set[Fact], current: set[Fact]) -> set[Fact]:
    """The released variables that another released command has begun to read."""
    subjects, names = {subject for subject, _ in recorded}, {name for _, name in recorded}
    return {(subject, name) for subject, name in current - recorded
            if subject.startswith("options") and subject in subjects
            and name.startswith("SOTTO_") and name in names}


class Recorder:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.facts: set[Fact] = set()

    def argv(self, line: str) -> list[str]:
        return self.cluster.cli("a", "--config", self.cluster.config("a"), *line.split())

    def options(self) -> None:
        cluster = self.cluster
        tracer = f"{cluster.folder}/trace.so"
        subprocess.run(["g++", "-shared", "-fPIC", "-xc++", "-", "-o", tracer], input=TRACE_GETENV,
                       text=True, check=True)
        completion = cluster.local("a", "completion", "bash")
        for command in {"", *re.findall(r"'sotto ([a-z -]+)'[|)]", completion)}:
            text = cluster.local("a", *command.split(), "--help")
            names = re.findall(r"(?m)^ {2,6}(-[\w-]+(?:, -[\w-]+)*)", text)
            options = {name for aliases in names for name in aliases.split(", ")}
            # The invalid option stops the command after it has read its variables.
            done = cluster.execute(self.argv(f"--progress invalid {command or 'version'}"),
                                   {"LD_PRELOAD": tracer})
            read = {name for name in re.findall(r"getenv (SOTTO_\w+)", done.stderr)
                    if "--" + name[6:].lower().replace("_", "-") in options}
            self.facts |= {(f"options {command}".strip(), fact)
                           for fact in {"--help", *options, *read}}

    def step(self, line: str, output: str = "json", situation: str = "") -> None:
        timeout = "" if "--timeout" in line or situation == "stopped" else "--timeout 30s"
        argv = self.argv(f"--yes {timeout} -o {output} {line}")

        def attempt() -> subprocess.CompletedProcess[str] | None:
            result = self.cluster.execute(argv)
            return None if line in PROBES and result.returncode != 0 and not situation else result

        done = wait_for(f"sotto {line} succeeds", attempt, details=self.cluster.log_tails)
        assert done is not None
        if done.returncode == EXIT_USAGE and "USAGE" in done.stdout + done.stderr \
                and line not in USAGE_ERRORS:
            return
        facts = {f"exit={done.returncode}"}
        if done.returncode != 0:
            codes = re.findall(r"(?m)^\w+ ([A-Z_]+):", done.stderr)
            facts |= {f"code={code}" for code in codes[:1]}
        if output == "tsv":
            bare = self.cluster.execute([*argv, "--no-headers"]).stdout
            has_header = bare.partition("\t")[0] != done.stdout.partition("\t")[0]
            facts.update(tsv_layout(done.stdout, has_header))
        else:
            for document in json_documents(done.stdout):
                facts.update(json_layout(document))
        subject = f"{output} {line}" + (f" ({situation})" if situation else "")
        self.facts |= {(subject, fact) for fact in facts if not VOLATILE.search(fact)}

    def child_variables(self, name: str) -> None:
        path = pathlib.Path(self.cluster.folder, f"{name}.env")
        wait_for(f"the variables of {name}", path.exists, details=self.cluster.log_tails)
        self.facts |= {(f"environment of {name}", variable)
                       for variable in re.findall(r"(?m)^SOTTO_\w+", path.read_text())}

    def save_variables(self, name: str) -> str:
        """A shell command that writes the file for child_variables."""
        path = f"{self.cluster.folder}/{name}.env"
        return f"env >{path}.$$; mv {path}.$$ {path}"

    def run(self) -> None:
        cluster = self.cluster
        cluster.create("a")
        self.options()
        handlers = {"member": "member_joined", "event": "user_event:deploy", "query": "query:load"}
        with open(cluster.config("a"), "a") as config:
            for name, trigger in handlers.items():
                config.write(f'\n[[handler]]\non = ["{trigger}"]\n'
                             f'run = ["/bin/sh", "-c", "{self.save_variables(name)}"]\n')
        cluster.start("a")
        cluster.create("b", "--join", cluster.data("a", "members")[0]["addresses"][0])
        with open(cluster.config("b"), "a") as config:
            config.write('\n[[handler]]\non = ["query:load"]\nrun = ["/bin/true"]\n')
        cluster.start("b")
        cluster.wait_for_members()
        for line in CHANGES:
            self.step(line)
        if ("options lock", "--help") in self.facts:
            cluster.spawn("holder", [*self.argv("lock job --ttl 60s -- sh -c"),
                                     self.save_variables("lock") + "; exec sleep 900"])
            self.child_variables("lock")
        for line in READS:
            self.step(line)
            self.step(line, "tsv")
        for name in handlers:
            self.child_variables(name)
        for line in (*FAILURES, *USAGE_ERRORS):
            self.step(line)
        self.facts |= {("error codes", row["code"]) for row in cluster.data("a", "explain")}
        self.facts.add(("--version", f"{len(cluster.local('a', '--version').split())}-words"))
        if "holder" in cluster.processes:
            cluster.stop("holder")
        cluster.stop("b")
        cluster.wait_for_members("a")
        for line in LAST_CHANGES:
            self.step(line, situation="alone")
        cluster.stop("a")
        for line in WITHOUT_DAEMON:
            self.step(line, situation="stopped")


def record(programs: Programs) -> set[Fact]:
    with temporary_directory() as directory, Cluster(directory, programs) as cluster:
        # Recorder.options names commands that change a host. They must not run.
        probe = cluster.execute([programs.sotto, "--progress", "invalid", "explain"])
        if probe.returncode != EXIT_USAGE:
            raise Failure("an invalid --progress no longer stops a command")
        recorder = Recorder(cluster)
        recorder.run()
        return recorder.facts


def main(version: str, directory: str) -> None:
    facts = record(Programs.at(os.path.abspath(directory)))
    earlier: set[Fact] = set()
    for path in HERE.glob("released/*.txt"):
        if list(map(int, path.stem.split("."))) < list(map(int, version.split("."))):
            earlier |= read_facts(path)
    # A command must ignore a captured variable. interface_test.py checks only unrecorded ones.
    facts -= earlier | captured_variables(earlier, facts)
    (HERE / f"released/{version}.txt").write_text(format_facts(facts))


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
