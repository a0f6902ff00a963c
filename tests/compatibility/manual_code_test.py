"""Compiles the C++ of today's manual and of the releases' manuals, as a strict user would.

tests/examples/out_of_tree.py and from_git.py also link the code of the releases. The former
checks it for clang's warnings, so only GCC reads it here.
"""

import concurrent.futures
import itertools
import os
import pathlib
import subprocess
import tempfile
import unittest

import manual_code
from source_tree import ROOT, clang

# With -isystem, the compiler would hide the warnings in sotto's headers.
FLAGS = ["-std=c++20", "-fsyntax-only", "-Wall", "-Wextra", "-Werror", f"-I{ROOT}/gossip/include"]

# The structs that a program fills, each with two members, so that every member is omitted once.
OPTIONS = {
    "AgentConfig": "node gossip",
    "AgentConfig::Discovery": "enabled interval",
    "AgentConfig::Encryption": "kek kek_active",
    "AgentConfig::Gossip": "bind join",
    "AgentConfig::Node": "cluster name",
    "AgentConfig::Rotation": "interval retire_after",
    "AgentConfig::Store": "url password",
    "AgentConfig::Tls": "ca cert",
    "CostGuard": "strict warnings",
    "InviteParams": "uses name",
    "LeaseOptions": "ttl on_lost",
    "LifeguardOptions": "nacks buddy",
    "MemberGroup": "name requires_rule",
    "NodeFiles": "ca cert",
    "NodeOptions": "cluster name",
    "ProtocolOptions": "probe_interval probe_timeout",
    "QueryFilter": "names tags",
    "QueryParams": "name payload",
    "ServerOptions": "config_file log",
    "Service": "name port",
    "StateUpdate": "set unset",
    "SubscribeOptions": "include_own prefix",
    "Tag": "key value",
    "TlsMaterial": "ca_pem cert_pem",
    "VoterChange": "voters gone",
    "WatchOptions": "queue_max answers_queries",
    "bus::Limits": "queue_bytes batch_bytes",
    "testing::ChaosOptions": "loss pauses",
    "testing::SimOptions": "nodes seed",
}


def errors_of(compiler, source):
    # docs/building.md asks for this flag if a source includes Abseil itself.
    own_flags = ["-Wno-cpp"] if '#include "absl/' in source.read_text() else []
    done = subprocess.run([compiler, *FLAGS, *own_flags, source], check=False, text=True,
                          capture_output=True)
    return f"{compiler}:\n{done.stderr}" if done.returncode != 0 else ""


class ManualCodeTest(unittest.TestCase):
    def expect_no_warning(self, programs, compilers=None):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        sources = []
        for program in programs:
            program.write(folder / program.name)
            sources += [folder / program.name / name for name in program.sources]
        with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
            errors = "".join(pool.map(lambda job: errors_of(*job),
                                      itertools.product(compilers or ("g++", clang()), sources)))
        if errors:
            self.fail(errors)

    def test_the_code_of_the_releases_compiles(self):
        programs = manual_code.frozen_programs()
        self.assertLessEqual({"v0_9_0_readme_1", "v0_9_0_names"},
                             {program.name for program in programs})
        self.expect_no_warning(programs, ["g++"])

    def test_the_code_of_todays_manual_compiles(self):
        programs = manual_code.programs(manual_code.read_tree())
        self.assertIn("readme_1", [program.name for program in programs])
        frozen = [program.files for program in manual_code.frozen_programs()]
        self.expect_no_warning([program for program in programs if program.files not in frozen])

    def test_an_initializer_may_omit_any_option(self):
        lines = [f"#include <sotto/{name}.h>" for name in ("server", "store", "testing")]
        lines += ["int main() {",
                  *(f"(void)sotto::{struct}{{.{member} = {{}}}};"
                    for struct, members in OPTIONS.items() for member in members.split()),
                  "}"]
        self.expect_no_warning([manual_code.Program("options", {"main.cc": "\n".join(lines)})])
