"""The tarball's install script and the package's scripts, in a minimal Debian. Needs root.

sottod and systemctl are mocks. portable_hosts.py tests the same scripts with the real ones.
"""

import os
import shutil
import unittest

from debian_root import DebianRoot
from source_tree import ROOT

SOURCE = ROOT / "tools/package"
POSTRM = "/var/lib/dpkg/info/sotto.postrm"

SET_UP = f"""set -e
rm -rf /unpacked /usr/local/* /usr/bin/sottod /etc/sotto /etc/logrotate.d /enabled {POSTRM}
mkdir -p /unpacked/bin /unpacked/share/sotto /etc/logrotate.d /run/systemd/system
cd /unpacked
cp /source/tarball_install share/sotto/install
echo tarball >share/sotto/logrotate
printf '755 bin/sottod\\n755 share/sotto/install\\n644 share/sotto/logrotate\\n' >share/sotto/files
printf '#!/bin/sh\\necho "$*" >>/calls; [ $1 != is-enabled ] || [ -e /enabled ]\\n' >/bin/systemctl
chmod 755 /bin/systemctl
: >/calls
"""
INSTALL = "sh /unpacked/share/sotto/install"
INSTANCES = " ".join(sorted(unit.name.replace("@", "@*")
                            for unit in ROOT.glob("cmd/sotto/*/*@.service")))


@unittest.skipUnless(os.geteuid() == 0, "needs root")
class Installer(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.host = cls.enterClassContext(DebianRoot("trixie"))
        os.mkdir(f"{cls.host.root}/source")
        for name in ("tarball_install", "debian/sotto.postinst", "debian/sotto.postrm"):
            shutil.copy(f"{SOURCE}/{name}", f"{cls.host.root}/source")

    def setUp(self) -> None:
        self.host.run(SET_UP)
        self.write_sottod("unpacked", "0.2.0")

    def write_sottod(self, prefix: str, version: str) -> None:
        self.host.write(f"{prefix}/bin/sottod", f"#!/bin/sh\necho sottod {version}\n", 0o755)

    def leave_removed_package(self) -> None:
        self.host.run(f"mkdir /etc/sotto && touch /etc/sotto/sottod.toml /etc/logrotate.d/sotto"
                      f" && cp /source/sotto.postrm {POSTRM}")

    def test_it_starts_the_enabled_node_of_a_removed_package(self) -> None:
        self.leave_removed_package()
        self.host.run(f"touch /enabled && {INSTALL}")
        self.assertIn("start sottod.service", self.host.read("calls").splitlines())
        self.host.run(f": >/calls && {INSTALL}")  # an upgrade leaves a stopped node stopped
        self.assertEqual(self.host.read("calls").splitlines(), [
            "daemon-reload", f"try-restart {INSTANCES}", "is-active --quiet sotto-vip@*.service",
            "try-restart sottod.service"])

    def calls_of(self, command: str) -> list[str]:
        self.host.run(f": >/calls && {command}")
        return self.host.read("calls").splitlines()

    def test_both_installers_handle_every_unit(self) -> None:
        units = "/etc/systemd/system"
        instances = [name.replace("*", "web") for name in INSTANCES.split()]
        self.addCleanup(self.host.run, f"rm -r {units}/sotto-web.service {units}/test.target.wants")
        self.leave_removed_package()
        self.host.run(f"mkdir -p /mocks {units}/test.target.wants && cd {units} &&"
                      f" touch sotto-web.service && ln -s {' '.join(instances)} test.target.wants"
                      " && cp /bin/systemctl /mocks/deb-systemd-invoke")
        postinst = "PATH=/mocks:$PATH sh /source/sotto.postinst configure 0.3.0"
        starts = {f"start {name}" for name in instances}
        for reinstall in (INSTALL, f"touch /run/sotto-installed-again && {postinst}"):
            self.assertLessEqual(starts, set(self.calls_of(reinstall)))
        for upgrade in (INSTALL, postinst):
            calls = self.calls_of(upgrade)
            self.assertIn(f"try-restart {INSTANCES}", calls)
            self.assertFalse(starts.intersection(calls))
        self.assertIn("try-restart sotto-web.service", self.calls_of(INSTALL))
        self.host.run("mkdir -p /usr/local/share/doc/sotto /usr/local/share/doc/sotto-web")
        self.assertLessEqual({f"stop {INSTANCES}", "disable --now --quiet sotto-web.service"},
                             set(self.calls_of(f"{INSTALL} --uninstall")))

    def test_it_does_not_start_a_disabled_node(self) -> None:
        self.leave_removed_package()
        self.assertIn("systemctl enable --now sottod", self.host.run(INSTALL))
        self.assertNotIn("start sottod.service", self.host.read("calls").splitlines())

    def test_it_reports_an_overriding_unit_without_the_application_socket(self) -> None:
        unit = "/etc/systemd/system/sottod.service"
        self.addCleanup(self.host.run, f"rm -r {unit} {unit}.d")
        self.host.run(f"mkdir -p {unit}.d && echo RuntimeDirectory=sotto >{unit}")
        self.assertRegex(self.host.run(INSTALL), f"(?s)lacks the application socket.*mv {unit} ")
        output = self.host.run(f"echo RuntimeDirectory=sotto-app >{unit}.d/app.conf && {INSTALL}")
        self.assertIn("overrides", output)
        self.assertNotIn("application socket", output)

    def test_it_names_the_step_for_a_web_unit_without_netlink(self) -> None:
        unit = "/etc/systemd/system/sotto-web.service"
        self.addCleanup(self.host.run, f"rm {unit}")
        output = self.host.run(f"mkdir -p /etc/systemd/system &&"
                               f" echo RestrictAddressFamilies=AF_UNIX >{unit} && {INSTALL}")
        step = output[output.index("sed -i"):output.index("Installed sotto")].strip()
        self.assertIn("restart sotto-web", self.calls_of(step))
        self.assertEqual(self.host.read(unit[1:]), "RestrictAddressFamilies=AF_UNIX AF_NETLINK\n")
        self.assertNotIn("AF_NETLINK", self.host.run(INSTALL))

    def test_a_purge_keeps_the_node_and_its_log_rotation(self) -> None:
        self.leave_removed_package()
        self.host.run(INSTALL)
        self.host.run("test ! -e /etc/logrotate.d/sotto-local")
        self.host.run(f"rm /etc/logrotate.d/sotto && sh {POSTRM} purge")
        self.host.run("test -e /etc/sotto/sottod.toml && getent passwd sotto")
        self.assertEqual(self.host.read("etc/logrotate.d/sotto-local"), "tarball\n")
        self.host.run(f"rm -r /usr/local/* && sh {POSTRM} purge && test ! -e /etc/sotto")

    def test_it_refuses_if_an_older_package_could_purge_the_node(self) -> None:
        self.host.write(POSTRM[1:], "#!/bin/sh\n")
        self.assertIn("INSTALL_PACKAGE_PRESENT", self.host.run(f"! {INSTALL}"))
        self.host.run("test ! -e /usr/local/bin/sottod")

    def test_it_refuses_below_a_directory_that_another_user_can_change(self) -> None:
        self.host.run("useradd --user-group ann && mkdir -p /top/sub && mv /unpacked /top/sub")
        install = "sh /top/sub/unpacked/share/sotto/install"
        for change in ("chmod 757 /top", "chmod 775 /top", "chmod 1777 /top && chown ann /top"):
            self.assertRegex(self.host.run(f"{change} && ! {install}"), "NOT_INSTALLED: /top ")
        self.host.run("test ! -e /usr/local/bin/sottod")
        self.host.run(f"SUDO_UID=$(id -u ann) {install}")
        self.host.run(f"chown root /top && chown -R ann: /top/sub && {install}")
        self.host.run(f"chmod 775 /top/sub && {install}")  # ann's private group
        self.assertIn("/top/sub is writable",
                      self.host.run(f"usermod -aG ann nobody && ! {install}"))

    def test_if_missing_replaces_only_another_version(self) -> None:
        self.host.run(INSTALL)
        self.assertEqual(self.host.run(f"{INSTALL} --if-missing"), "")
        self.write_sottod("unpacked", "0.3.0")
        self.host.run(f"{INSTALL} --if-missing")
        self.assertEqual(self.host.run("/usr/local/bin/sottod"), "sottod 0.3.0\n")

    def test_if_missing_restores_a_deleted_file(self) -> None:
        self.host.run(f"{INSTALL} && rm /usr/local/share/sotto/logrotate && {INSTALL} --if-missing")
        self.assertEqual(self.host.read("usr/local/share/sotto/logrotate"), "tarball\n")

    def test_simultaneous_runs_all_succeed(self) -> None:
        self.host.run(f'for i in 1 2 3 4; do {INSTALL} & runs="${{runs:-}} $!"; done;'
                      " for run in $runs; do wait $run || exit 1; done")
        self.assertEqual(self.host.run("find /usr/local -name '*.new'"), "")

    def test_if_missing_refuses_a_package_of_another_version(self) -> None:
        self.host.run(f"{INSTALL} && rm -r /usr/local/*")
        self.write_sottod("usr", "0.2.0")
        self.assertEqual(self.host.run(f"{INSTALL} --if-missing"), "")
        self.write_sottod("usr", "0.1.0")
        self.assertIn("sottod 0.1.0", self.host.run(f"! {INSTALL} --if-missing"))


if __name__ == "__main__":
    unittest.main()
