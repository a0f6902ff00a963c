#!/usr/bin/env python3
"""Checks the ProVerif models, and compares each result with the expected one.

It needs `proverif` and `cpp` on the PATH. README.md has the assumptions.
"""

import argparse
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
from typing import NamedTuple

HERE = pathlib.Path(__file__).absolute().parent


class Scenario(NamedTuple):
    model: str
    name: str
    flags: str = ""  # for cpp: what the attacker has, or which check is removed
    broken: str = ""  # the claims that must fail; all others must be proved


KEYS_AND_TABLE = "key_secret table_secret no_planted_key"
SCENARIOS = (
    Scenario("frames", "outsider"),
    Scenario("frames", "cluster key", "KEY", "hello_secret"),
    Scenario("frames", "certificate", "CERT"),
    Scenario("frames", "hostile member", "KEY CERT", "hello_secret"),
    Scenario("frames", "all stored keys stolen later", "LATER", "hello_secret"),
    Scenario("frames", "gap: process memory stolen later", "LATER LATER_MEMORY",
             "hello_secret datagram_secret"),
    Scenario("frames", "gap: the sender's row expires", "ROW_EXPIRES", "once"),
    Scenario("frames", "mutation: no X25519", "KEY NO_X25519",
             "hello_secret datagram_secret sender once"),
    Scenario("frames", "mutation: no receiver id", "KEY CERT NO_RECEIVER", "hello_secret sender"),
    Scenario("statements", "hostile member"),
    Scenario("statements", "Bob's vouched key", "VOUCHED_KEY", "from_bob"),
    Scenario("statements", "mutation: any signer", "NO_SIGNER_NAME", "from_alice from_bob"),
    Scenario("statements", "mutation: any voucher", "NO_VOUCHER_NAME", "from_alice from_bob"),
    Scenario("streams", "outsider"),
    Scenario("streams", "certificate", "CERT"),
    Scenario("streams", "old key", "OLD_KEY"),
    Scenario("streams", "certificate and old key", "CERT OLD_KEY", KEYS_AND_TABLE),
    Scenario("streams", "certificate and old key, KEK in use", "USES_KEK CERT OLD_KEY"),
    Scenario("streams", "certificate and KEK", "USES_KEK CERT KEK", KEYS_AND_TABLE),
    Scenario("streams", "evicted host", "EVICTED CERT OLD_KEY"),
    Scenario("streams", "evicted host with the KEK", "USES_KEK EVICTED CERT OLD_KEY KEK"),
    Scenario("streams", "certificate and old key after --now", "NOW OLD_KEY LATER_CERT"),
    Scenario("streams", "gap: certificate and old key during --now", "NOW OLD_KEY CERT",
             KEYS_AND_TABLE),
    Scenario("streams", "older keys stolen later", "LATER"),
    Scenario("streams", "gap: shared identity", "SHARED_IDENTITY", "once"),
    Scenario("streams", "shared identity, with a TLS exporter", "SHARED_IDENTITY WITH_EXPORTER"),
    Scenario("streams", "mutation: no wrapping", "CERT NO_WRAP", KEYS_AND_TABLE),
    Scenario("enrolment", "outsider"),
    Scenario("enrolment", "token", "HAS_TOKEN", "key_secret"),
    Scenario("enrolment", "join secret", "JOIN_SECRET HAS_TOKEN", "key_secret real_issuer"),
    Scenario("enrolment", "token and host keys stolen later", "LATER"),
    Scenario("enrolment", "mutation: no pin", "NO_PIN", "key_secret real_issuer"),
    Scenario("enrolment", "mutation: no challenge", "JOIN_SECRET HAS_TOKEN NO_CHALLENGE",
             "key_secret real_issuer real_rejoin"),
    Scenario("enrolment", "mutation: unchecked offer", "NO_OFFER_CHECK", "ca_secret"),
    Scenario("enrolment", "mutation: unchecked CA key", "NO_CA_CHECK", "real_ca"),
)


def differences(scenario: Scenario, show: bool) -> list[str]:
    """The claims whose result is not the expected one."""
    source = HERE / f"{scenario.model}.pv"
    claims = re.findall(r"/\* check: (\w+) \*/", source.read_text())
    with tempfile.TemporaryDirectory(prefix="sotto-model-") as work:
        subprocess.run(["cpp", "-P", "-undef", "-x", "c", str(source), "-o", f"{work}/model.pv",
                        *(f"-D{flag}" for flag in scenario.flags.split())], check=True)
        output = subprocess.run(["proverif", f"{work}/model.pv"], check=False, text=True,
                                stdout=subprocess.PIPE).stdout
    if show:
        print(output)
    results = re.findall(r"^(?: - )?Query .* (is true|is false|cannot be proved)\.$", output,
                         re.MULTILINE)
    if len(results) != len(claims):
        return [f"{len(results)} results for {len(claims)} claims; see --show"]
    found = []
    for claim, result in zip(claims, results):
        # A model that cannot run proves everything. So a claim `runs` says that the end of an
        # honest run is unreachable, and must fail. Any other counterexample shows as much.
        is_run = claim.startswith("runs")
        if is_run and scenario.broken:
            continue
        if result != ("is false" if is_run or claim in scenario.broken.split() else "is true"):
            found.append(f"{claim} {result}")
    return found


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("text", nargs="?", default="", help="run only scenarios with this text")
    parser.add_argument("--show", action="store_true", help="print ProVerif's output")
    arguments = parser.parse_args()
    if not shutil.which("proverif"):
        sys.exit("proverif is not on the PATH, and Debian has no package of it. "
                 "See tests/models/README.md.")
    passed = failed = 0
    for scenario in SCENARIOS:
        name = f"{scenario.model}: {scenario.name}"
        if arguments.text in name:
            found = differences(scenario, arguments.show)
            print(f"FAIL {name}: {', '.join(found)}" if found else f"ok   {name}", flush=True)
            passed, failed = passed + (not found), failed + bool(found)
    print(f"{passed} passed, {failed} failed")
    return 0 if passed and not failed else 1


if __name__ == "__main__":
    sys.exit(main())
