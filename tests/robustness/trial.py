"""Runs one schedule from setup to verdict, in private network, mount and process namespaces."""

import collections
import contextlib
import dataclasses
import json
import mmap
import os
import pathlib
import pickle
import re
import shutil
import subprocess
import sys
import time
import traceback

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
import checker  # noqa: E402
from clients import probe_address  # noqa: E402
from deployment import Deployment  # noqa: E402
from faults import Faults  # noqa: E402
from history import (  # noqa: E402
    EVERY_MACHINE, History, Lease, ManualStep, Played, Published, SanitizerReport, Usage)
from local_cluster import Cluster, Programs  # noqa: E402
from missed_keys import unreadable_links  # noqa: E402
from operators import Operators  # noqa: E402
from progress import Progress  # noqa: E402
from recovery import Recovery  # noqa: E402
from schedule import FAULTS, Schedule  # noqa: E402
from waiting import Failure  # noqa: E402

_SANITIZER_REPORT = re.compile(r"^.*(?:\wSanitizer\b|: runtime error: ).*", re.MULTILINE)
_IN_NAMESPACES = ("setpriv", "--pdeathsig=KILL", "unshare", "--net", "--mount", "--pid",
                  "--kill-child", "--mount-proc")


def has_sanitizer(programs: Programs) -> bool:
    with open(programs.sottod, "rb") as file, \
            mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as code:
        return any(code.find(symbol) >= 0 for symbol in (b"__asan_init", b"__tsan_init"))


@dataclasses.dataclass
class Verdict:
    failures: dict[str, list[str]]  # by invariant; "error" means that the run did not finish
    manual_steps: dict[str, int] = dataclasses.field(default_factory=dict)
    summary: str = ""
    checked: dict[str, tuple[int, int]] = dataclasses.field(default_factory=dict)


@dataclasses.dataclass
class Trial:
    schedule: Schedule
    programs: Programs
    logs: pathlib.Path  # a new directory
    patience: float = 1
    old_release: Programs | None = None
    is_embedded: bool = False  # programs.sottod is embedder.cc

    def run(self) -> Verdict:
        self.logs.mkdir(0o700)
        try:
            # The scheduler shares the CPU between sessions, so one run cannot starve another.
            done = subprocess.run([*_IN_NAMESPACES, sys.executable, "-B", __file__],
                                  input=pickle.dumps(self), stdout=subprocess.PIPE, check=True,
                                  timeout=900 * self.patience, start_new_session=True)
        except subprocess.SubprocessError as error:
            return Verdict({"error": [str(error)]})
        return Verdict(**json.loads(done.stdout))


def _play(trial: Trial, deployment: Deployment) -> None:
    history, members = deployment.history, deployment.members
    faults = Faults(deployment)
    operators = Operators(deployment, faults)
    if "vip" in deployment.features:
        deployment.repeat(lambda: probe_address(deployment), 0.1)
    operators.create_cluster()
    views = Recovery(deployment, operators).converge(with_person=False)
    if problems := list(map(str, checker.divergences(views))):
        raise Failure(f"the new cluster is not healthy: {problems}")
    usages = [member.usage() for member in members]
    baseline = {resource: max(usage[resource] for usage in usages) for resource in usages[0]}
    if has_sanitizer(trial.programs):
        del baseline["memory_mb"]  # sanitizers retain freed memory

    start = history.now()
    for step in trial.schedule.steps:
        machine, other = members[step.host], members[step.other]
        history.log(f"step {step} ({machine.id}, {other.id})")
        (faults.inject if step.action in FAULTS else operators.perform)(step.action, machine, other)
        time.sleep(step.pause_s)
    operators.finish()
    faults.heal_all()
    history.log("all faults are healed")
    history.add(Played(EVERY_MACHINE, start, history.now()))

    views = Recovery(deployment, operators).converge()
    for member, view in zip(members, views):
        history.add(view)
        if view.answers:
            for resource, amount in baseline.items():
                history.add(Usage(member.id, view.at, resource, amount, member.usage()[resource]))
    if not any(checker.divergences(views)):
        has_sql = any(step.action == "rotate_sql" for step in trial.schedule.steps)
        Progress(deployment, operators).demand(has_sql and "kek" not in deployment.features)


def _shut_down(deployment: Deployment, logs: pathlib.Path) -> None:
    """Saves each node's state. The daemons then exit normally, so that LeakSanitizer runs."""
    deployment.is_over = True
    for machine in deployment.machines:
        with contextlib.suppress(OSError):  # sockets cannot be copied
            shutil.copytree(machine.home, logs / machine.id)
        routes = ("status", "members", "keys/status", "ca", "leases")
        (logs / f"{machine.id}.json").write_text(
            json.dumps({route: machine.api(route) for route in routes}, indent=1))
    for thread in [deployment.in_background(machine.retire) for machine in deployment.machines]:
        thread.join()


def _judge(history: History, logs: pathlib.Path) -> Verdict:
    for log in logs.glob("*.log"):
        for line in _SANITIZER_REPORT.findall(log.read_text(errors="replace")):
            history.add(SanitizerReport(log.name, history.now(), line))
    history.records += unreadable_links(history)
    (logs / "history.txt").write_text("".join(f"{record}\n" for record in history.records))
    return Verdict(
        {name: [f"at {violation.at:.1f} s: {violation}" for violation in violations]
         for name, violations in checker.check(history).items()},
        dict(collections.Counter(step.kind for step in history.all(ManualStep))),
        f"{history.now():.0f} s, {sum(os.times()[:4]):.0f} CPU s, "
        f"{len(history.all(Lease))} leases, {len(history.all(Published))} messages",
        checker.checked_shares(history))


def _main(trial: Trial) -> None:
    os.umask(0o022)
    with contextlib.suppress(OSError):  # a new session does not inherit the effect of `nice`
        pathlib.Path("/proc/self/autogroup").write_text(str(os.nice(0)))
    history = History(trial.patience, open(trial.logs / "steps.log", "w", 1, encoding="utf-8"),
                      round_trip_s=max(trial.schedule.round_trips_ms, default=0) / 1000,
                      has_shared_database="postgres" in trial.schedule.features,
                      has_http_checks="http_check" in trial.schedule.features)
    history.log(trial.schedule)
    cluster = Cluster(str(trial.logs), trial.programs, limit_s=100 * trial.patience)
    for sanitizer in ("ASAN", "UBSAN", "TSAN"):
        cluster.environment[f"{sanitizer}_OPTIONS"] = "log_path=stderr"
    cluster.environment["ASAN_OPTIONS"] += ":verify_asan_link_order=0"  # for clock_offset.c
    deployment = Deployment(cluster, history, trial.schedule, trial.old_release, trial.is_embedded)
    try:
        _play(trial, deployment)
    except Exception:
        deployment.errors.append(traceback.format_exc())
    _shut_down(deployment, trial.logs)
    verdict = _judge(history, trial.logs)
    if deployment.errors:
        verdict.failures["error"] = deployment.errors
    print(json.dumps(dataclasses.asdict(verdict)), flush=True)
    os._exit(0)  # the kernel ends all other processes of the namespace


if __name__ == "__main__":
    _main(pickle.load(sys.stdin.buffer))
