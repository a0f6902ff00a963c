"""The tarball and the packages on two Debian 13 hosts with systemd as PID 1."""

import os
import re

from debian_host import run
from debian_root import DebianRoot
from fresh_debian import expect
from portable_release import Release
from systemd_hosts import Host, booted_hosts, wait_for

_AGREE = "sotto wait --members 2 --views-agree --key-agreed --timeout 100s"


def _main_pid(host: Host) -> str:
    return host.run("systemctl show --value --property=MainPID sottod").strip()


def _check_service(host: Host, program: str) -> None:
    host.run(f"PATH=/usr/local/bin:$PATH; {_AGREE}")
    host.run("systemctl is-enabled sottod && systemctl reload sottod")
    found = host.run(f"cd /proc/{_main_pid(host)} && readlink exe && stat -c %U .").split()
    expect(f"{host.name} runs {program} as sotto, not {found}", found == [program, "sotto"])


def _check_tarball_upgrade(host: Host) -> None:
    before = _main_pid(host)
    host.run("unpacked/share/sotto/install")
    expect("an upgrade restarts sottod", _main_pid(host) != before)
    _check_service(host, "/usr/local/bin/sottod")


def _check_switch_to_package(host: Host, package: str) -> None:
    advice = re.search(r"^  (/usr/local/share/sotto/install .*)$", host.run(f"dpkg -i {package}"),
                       re.M)
    expect("the package says how to remove the tarball's files", advice)
    assert advice
    host.run(advice[1])
    _check_service(host, "/usr/bin/sottod")
    left = host.run("find /usr/local /etc/logrotate.d -path '*sotto*' ! -path /etc/*/sotto")
    expect(f"the tarball's files are gone:\n{left}", not left)


def _check_switch_to_tarball(host: Host) -> None:
    host.run("apt-get -y remove sotto && unpacked/share/sotto/install")
    for script in ("true", "apt-get -y purge sotto && systemctl restart sottod"):
        host.run(script)
        _check_service(host, "/usr/local/bin/sottod")
        found = host.run("grep -rl /var/log/sotto /etc/logrotate.d").split()
        expect(f"one file rotates the logs, not {found}", len(found) == 1)


def check_hosts(release: Release) -> None:
    def shared(pattern: str) -> str:
        return f"/share/{os.path.basename(release.file(pattern))}"

    tool, web, library = (shared(f"{name}_*_amd64.deb")
                          for name in ("sotto", "sotto-web", "libsotto-dev"))
    with DebianRoot("trixie", mounts={release.directory: "/share"}) as image:
        image.apt("update")
        refusal = image.run(f"! apt-get --simulate install {library} 2>&1")
        expect(f"apt refuses libsotto-dev for its Abseil:\n{refusal}", "libabsl-dev" in refusal)
        image.apt("install systemd systemd-sysv dbus iproute2")
        run("systemctl", "--root", image.root, "enable", "systemd-networkd")
        run("systemctl", "--root", image.root, "mask", "console-getty.service")
        with booted_hosts(2, image.root, release.work, release.directory) as (first, second):
            wait_for("the hosts have a route",
                     lambda: all(host.run("ip route show default") for host in (first, second)))
            first.run(f"mkdir unpacked && tar -C unpacked --strip-components=1"
                      f" -xf {shared('sotto-*-linux-amd64.tar.gz')}")
            token = re.findall(r"sotto1-\S+", first.run("unpacked/bin/sotto init edge"))[0]
            second.run(f"apt-get -y install {tool} {web} && sotto join {token}")
            _check_service(first, "/usr/local/bin/sottod")
            _check_service(second, "/usr/bin/sottod")
            second.run("systemctl is-active sotto-web && sotto keys rotate")
            _check_tarball_upgrade(first)
            _check_switch_to_package(first, tool)
            _check_switch_to_tarball(first)
