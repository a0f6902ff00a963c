"""Lists, in one message, the programs and Python modules that the extended suite cannot find."""

import importlib.util
import unittest

from find_program import find_program, postgres_directory

PROGRAMS = """chromedriver chromium cmake dig faketime go gunicorn haproxy ip ld.lld make mariadbd
nft nginx node openssl prometheus prometheus-alertmanager promtool ps setfacl spin sqlite3 strace
systemd-analyze tcpdump valgrind""".split()
MODULES = ["msgpack", "selenium", "yaml"]


class RequiredPrograms(unittest.TestCase):
    def test_all_are_installed(self):
        missing = [name for name in PROGRAMS if find_program(name) == name]
        try:
            postgres_directory()
        except FileNotFoundError:
            missing.append("postgres")
        missing += [f"Python's {name}" for name in MODULES if not importlib.util.find_spec(name)]
        if missing:
            self.fail(f"the extended suite needs: {', '.join(missing)}. Install them; on Debian, "
                      "run `tools/setup ci`. docs/building.md says how to set the tests' PATH.")
