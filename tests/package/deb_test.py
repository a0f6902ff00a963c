"""Checks the packages without installing them. fresh_debian.py tests the installation."""

import glob
import os
import re
import subprocess
import sys
import tempfile
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from source_tree import ROOT  # noqa: E402
sys.path.insert(0, os.path.join(ROOT, "tools"))
from package.machine import is_debian_12  # noqa: E402

MB = 1_000_000
# debhelper puts the units below /usr from Debian 13 on.
UNITS = "lib/systemd/system" if is_debian_12() else "usr/lib/systemd/system"


def run(*command: str) -> str:
    return subprocess.run(command, cwd=ROOT, check=True, text=True, stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, env={**os.environ, "LC_ALL": "C.UTF-8"}).stdout


def with_one_object_each(package: str, folder: str) -> str:
    """Repacks the package with one object per archive. lintian would take minutes on them all."""
    run("dpkg-deb", "--raw-extract", package, folder)
    os.unlink(f"{folder}/DEBIAN/md5sums")
    for archive in glob.glob(f"{folder}/usr/lib/*.a"):
        members = sorted((int(line.split()[2]), line.split()[-1])
                         for line in run("ar", "tv", archive).splitlines())
        run("ar", "d", archive, *(name for _, name in members[1:]))
    run("dpkg-deb", "--root-owner-group", "--build", folder, f"{folder}.deb")
    return f"{folder}.deb"


class Packages(unittest.TestCase):
    folder: tempfile.TemporaryDirectory[str]
    tool: str
    development: str
    web: str

    @classmethod
    def setUpClass(cls) -> None:
        cls.folder = tempfile.TemporaryDirectory(prefix="sotto-packages-")
        cls.addClassCleanup(cls.folder.cleanup)
        packages = os.environ.get("SOTTO_DEBS", cls.folder.name)  # tools/check builds them once
        if packages == cls.folder.name:
            # The build would wait for the Bazel command that runs this test.
            assert "TEST_SRCDIR" not in os.environ, "set SOTTO_DEBS, or run tools/check packaging"
            run("tools/package/deb", "--out", packages, "--config", "fastbuild")
        cls.tool, = glob.glob(f"{packages}/sotto_*.deb")
        cls.development, = glob.glob(f"{packages}/libsotto-dev_*.deb")
        cls.web, = glob.glob(f"{packages}/sotto-web_*.deb")
        run("dpkg-deb", "--extract", cls.tool, f"{cls.folder.name}/tool")
        run("dpkg-deb", "--extract", cls.web, f"{cls.folder.name}/web")

    def test_lintian_finds_no_error(self) -> None:
        library = with_one_object_each(self.development, f"{self.folder.name}/library")
        done = subprocess.run(["lintian", "--allow-root", "--fail-on=error", self.tool, self.web,
                               library],
                              check=False, stdout=subprocess.PIPE, text=True,
                              env={**os.environ, "TMPDIR": self.folder.name})  # it leaves files
        errors = [line for line in done.stdout.splitlines() if line.startswith("E:")]
        self.assertEqual((done.returncode, errors), (0, []))

    def test_each_program_reports_the_version_and_commit_of_its_package(self) -> None:
        release, _, build = run("dpkg-deb", "--field", self.tool, "Version").strip().partition("+")
        commit = build.split(".", 2)[2]
        for place, name in (("tool", "sotto"), ("tool", "sottod"), ("web", "sotto-web")):
            lines = run(f"{self.folder.name}/{place}/usr/bin/{name}", "--version").splitlines()
            self.assertEqual(lines[0], f"{name} {release}+{commit}")

    def test_it_is_small(self) -> None:
        # The shipped, optimised build is smaller. See tests/examples/out_of_tree.py --config opt.
        self.assertLess(os.path.getsize(self.tool), 10 * MB)

    def test_dependencies_are_those_of_the_programs(self) -> None:
        needs = run("dpkg-deb", "--field", self.tool, "Depends")
        if is_debian_12():  # linked statically
            self.assertEqual(re.findall(r"\blib[^,\n]+", needs), ["libc6 (>= 2.34)", "libgcc-s1"])
            notices = run("zcat", f"{self.folder.name}/tool/usr/share/doc/sotto/"
                                  "THIRD-PARTY-NOTICES.gz")
            for text in ("OpenSSL (Debian 12 package libssl-dev 3.", "Boost Software License",
                         "GNU LESSER GENERAL PUBLIC LICENSE"):
                self.assertIn(text, notices)
        else:
            for package in ("libc6 (>=", "libssl3", "libsqlite3-0", "libprotobuf32"):
                self.assertIn(package, needs)
        for package in ("libpq5", "libmariadb3"):
            self.assertNotIn(package, needs)
        for package in ("libssl-dev", "libabsl-dev (<< ", "libprotobuf-dev (<< "):
            self.assertIn(package, run("dpkg-deb", "--field", self.development, "Depends"))

    def test_apt_would_install_both(self) -> None:
        told = run("apt-get", "--simulate", "install", self.tool, self.development)
        self.assertRegex(told, r"(?m)^Inst sotto ")
        self.assertRegex(told, r"(?m)^Inst libsotto-dev ")

    def test_the_man_pages_render_without_warnings(self) -> None:
        pages = glob.glob(f"{self.folder.name}/tool/usr/share/man/man*/*.gz")
        self.assertEqual(len(pages), 3)
        for page in pages:
            done = subprocess.run(["man", "--warnings", "-l", page], check=True, text=True,
                                  stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                                  env={**os.environ, "LC_ALL": "C.UTF-8", "MANWIDTH": "80"})
            self.assertEqual(done.stderr, "", page)
            self.assertIn("SEE ALSO", done.stdout)

    def test_the_alerts_come_with_their_tests(self) -> None:
        self.assertIn("SUCCESS", run("promtool", "test", "rules", f"{self.folder.name}/tool/usr/"
                                     "share/sotto/monitoring/alerts_test.yml"))

    def test_the_render_unit_comes_with_the_files_that_it_names(self) -> None:
        place = f"{self.folder.name}/tool"
        self.assertTrue(os.path.isfile(f"{place}/{UNITS}/sotto-render@.service"))
        self.assertTrue(os.path.isfile(f"{place}/{UNITS}/sotto-vip@.service"))
        for instance in ("haproxy", "nginx"):
            with open(f"{place}/usr/share/sotto/render/{instance}.env", encoding="utf-8") as file:
                paths = re.findall(r"/usr/share/[\w./-]+", file.read())
            self.assertTrue(paths and all(os.path.isfile(place + path) for path in paths), paths)

    def test_the_examples_are_not_compressed(self) -> None:
        self.assertIn("server.go",
                      os.listdir(f"{self.folder.name}/tool/usr/share/doc/sotto/docs/examples/shop"))

    def test_the_units_are_hardened(self) -> None:
        for folder, unit in (("tool", "sottod"), ("web", "sotto-web")):
            told = run("systemd-analyze", "security", "--offline=true", "--no-pager",
                       f"{self.folder.name}/{folder}/{UNITS}/{unit}.service")
            score = re.search(rf"exposure level for {unit}.service: ([0-9.]+)", told)
            assert score is not None
            self.assertLess(float(score[1]), 1.5, unit)

    def test_the_web_ui_has_its_own_user_and_a_view_socket(self) -> None:
        place = f"{self.folder.name}/web"
        with open(f"{place}/usr/lib/sysusers.d/sotto-web.conf", encoding="utf-8") as file:
            self.assertIn("u sotto-web", file.read())
        with open(f"{place}/usr/lib/systemd/system/sottod.service.d/sotto-web.conf",
                  encoding="utf-8") as file:
            self.assertIn("SOTTO_ADMIN__VIEW_SOCKET", file.read())


if __name__ == "__main__":
    unittest.main()
