#!/usr/bin/python3
"""Kills a daemon at random moments during bursts of events, reloads and edits of its handlers.

  SIM_SEED=7 SIM_SEEDS=20 tests/e2e/events/handler_crashes_test.py

It needs bazel-bin/cmd/{sotto/sotto,sottod/sottod}. A seed fixes the steps, but not their timing.
"""

import collections
import os
import random
import signal
import sys
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from handler_case import HandlerCase  # noqa: E402
from local_cluster import call_api  # noqa: E402
from waiting import wait_for  # noqa: E402

ROUNDS = 6
NOTICE = "node_events_missed"
# These handlers exist all the time, with these settings. Only the last one may drop events.
STEADY = {"quick": "", "slow": "", "history": "history = true", "small": "queue = 2"}


def repeated(runs):
    return [payload for payload, count in collections.Counter(runs).items() if count > 1]


def unexcused(sent, runs, interruptions, has_notice):
    """An interruption can end one run before the script has logged it."""
    missing = [payload for payload in sent if payload not in runs]
    return [] if has_notice else missing[interruptions:]


class Checker(unittest.TestCase):
    def test_it_finds_a_repeated_run_and_a_silent_loss(self):
        self.assertEqual(repeated(["a", "b", "a"]), ["a"])
        self.assertEqual(unexcused(["a", "b", "c"], ["b"], 1, False), ["c"])
        self.assertEqual(unexcused(["a", "b", "c"], ["b"], 1, True), [])


class Crashes(HandlerCase):
    seed = 0

    def __str__(self):
        return f"SIM_SEED={self.seed}"

    def write_handlers(self):
        """Each edit keeps the handler's program and one trigger, and so its queue."""
        handlers = [self.handler("late", on=["user_event:other"])] if self.has_late else []
        for name, settings in STEADY.items():
            on = ["user_event:dep*" if self.edits[name] % 2 else "user_event:deploy"]
            on += ["member_reaped"] * (self.edits[name] % 3) + [NOTICE] * (name == "small")
            handlers.append(self.handler(name, settings, on=on))
        self.random.shuffle(handlers)
        self.configure(1, *handlers)

    def edit(self):
        name = self.random.choice(list(STEADY))
        self.edits[name] += 1
        self.write_handlers()
        return name

    def disturb(self):
        """Returns how often each handler may have been interrupted."""
        interruptions = collections.Counter()
        for _ in range(self.random.randint(1, 3)):
            time.sleep(self.random.uniform(0, 0.6))
            if self.random.random() < 0.6:
                interruptions[self.edit()] += 1
                self.cluster.send_signal(1, signal.SIGHUP)
                time.sleep(self.random.choice((0.002, 0.02, 0.3)))
            self.cluster.kill(1)
            interruptions.update(list(STEADY))
            if self.random.random() < 0.4:
                self.edit()
            self.cluster.start(1)
        return interruptions

    def runs(self, name):
        return [word for word in self.lines(name) if word.startswith("event-")]

    def count_notices(self):
        """A kill can interrupt the notice's run too, so the daemon's own report also counts."""
        return "".join(self.lines("small")).count(NOTICE) + self.cluster.log(1).count(NOTICE)

    def play_round(self, number):
        """Returns the payloads of its events with the name `other`."""
        events = [(self.random.choice(("deploy", "deploy", "other")), f"event-{number}-{i}",
                   self.random.uniform(0, 0.15)) for i in range(18)]
        holds = [self.folder / f"{name}.hold" for name in ("slow", "small")
                 if self.random.random() < 0.7]
        notices = self.count_notices()

        def send():
            for name, payload, pause in events:
                time.sleep(pause)
                self.send_paced(name, payload)

        for hold in holds:
            hold.touch()
        with ThreadPoolExecutor(1) as pool:
            sending = pool.submit(send)
            interruptions = self.disturb()
            sending.result()
        for hold in holds:
            hold.unlink()
        for _, payload, _ in events:
            self.await_arrival(1, payload)
        sent = [payload for name, payload, _ in events if name == "deploy"]
        for name in STEADY:
            def lost():
                has_notice = name == "small" and self.count_notices() > notices
                return unexcused(sent, self.runs(name), interruptions[name], has_notice)

            wait_for(f"{name} runs all events", lambda: not lost(),
                     details=lambda: f"{lost()}\n{self.cluster.log_tails()}")
        wait_for("the queues drain", lambda: not any(
            handler["waiting"] for handler in call_api(self.cluster.socket_path(1),
                                                       "status")["handlers"]))
        return [payload for name, payload, _ in events if name == "other"]

    def runTest(self):
        self.random, self.edits = random.Random(self.seed), collections.Counter()
        self.has_late = False
        self.cluster.init(0)
        self.enroll(1)
        self.write_handlers()
        self.cluster.start(1)
        self.cluster.wait_for_members()
        too_old = set()  # they arrived while the handler `late` did not exist
        for number in range(ROUNDS):
            had_late, self.has_late = self.has_late, self.random.random() < 0.4
            self.write_handlers()
            others = self.play_round(number)
            if not had_late and not self.has_late:
                too_old.update(others)
            for name in *STEADY, "late":
                self.assertEqual(repeated(self.runs(name)), [], name)
            self.assertEqual(too_old & set(self.runs("late")), set())


def load_tests(loader, *_):
    suite = loader.loadTestsFromTestCase(Checker)
    first = int(os.environ.get("SIM_SEED") or 1)
    for seed in range(first, first + int(os.environ.get("SIM_SEEDS") or 1)):
        suite.addTest(case := Crashes())
        case.seed = seed
    return suite


if __name__ == "__main__":
    unittest.main()
