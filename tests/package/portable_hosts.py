"""The tarball and the packages on two Debian 13 hosts with systemd as PID 1."""

import contextlib
import os
import re
import tempfile
from typing import Iterator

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


def _check_application_restart(host: Host) -> None:
    """An application waits while sottod is stopped, and while it starts slowly."""
    # Like a container's mount, the working directory does not follow a replaced directory.
    host.run("cd /run/sotto-app && systemctl restart sottod && test -S app.sock")
    host.run("useradd --groups sotto-app shop; systemctl stop sottod")
    shop = "runuser -u shop -- env PYTHONPATH=/usr/share/sotto/python"
    python = "python3 -c 'import sotto_client; sotto_client.Client().members()'"
    for state in ("true", "rm -rf /run/sotto /run/sotto-app",
                  "install -d -m 750 -o sotto -g sotto /run/sotto /run/sotto-app"):
        for command in ("sotto members", python):
            output = host.run(f"{state}; ! {shop} {command} 2>&1")
            expect(f"the error is temporary:\n{output}", "DAEMON_UNREACHABLE" in output)
    host.run(f"{shop} sotto wait --members 2 --timeout 100s & systemctl start sottod; wait $!")
    host.run("rm /run/sotto-app/app.sock")
    expect("health reports the deleted socket",
           "APP_SOCKET_CLOSED" in host.attempt("sotto status")[1])
    host.run(f"systemctl restart sottod; {shop} {python}")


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


def shared_path(release: Release, pattern: str) -> str:
    """The path of a release file on the hosts."""
    return f"/share/{os.path.basename(release.file(pattern))}"


@contextlib.contextmanager
def debian13_hosts(release: Release, count: int, packages: str = "") -> Iterator[list[Host]]:
    with DebianRoot("trixie") as image, tempfile.TemporaryDirectory(dir=release.work) as disks:
        image.apt("update")
        image.apt(f"install systemd systemd-sysv dbus iproute2 {packages}")
        run("systemctl", "--root", image.root, "enable", "systemd-networkd")
        run("systemctl", "--root", image.root, "mask", "console-getty.service")
        with booted_hosts(count, image.root, disks, release.directory) as hosts:
            wait_for("the hosts have a route",
                     lambda: all(host.run("ip route show default") for host in hosts))
            yield hosts


def check_hosts(release: Release) -> None:
    tool, web, library = (shared_path(release, f"{name}_*_amd64.deb")
                          for name in ("sotto", "sotto-web", "libsotto-dev"))
    with debian13_hosts(release, 2, "python3") as (first, second):
        refusal = second.run(f"! apt-get --simulate install {library} 2>&1")
        expect(f"apt refuses libsotto-dev for its Abseil:\n{refusal}", "libabsl-dev" in refusal)
        first.run(f"mkdir unpacked && tar -C unpacked --strip-components=1"
                  f" -xf {shared_path(release, 'sotto-*-linux-amd64.tar.gz')}")
        token = re.findall(r"sotto1-\S+", first.run("unpacked/bin/sotto init edge"))[0]
        second.run(f"apt-get -y install {tool} {web} && sotto join {token}")
        _check_service(first, "/usr/local/bin/sottod")
        _check_service(second, "/usr/bin/sottod")
        second.run("systemctl is-active sotto-web && sotto keys rotate")
        _check_application_restart(second)
        _check_tarball_upgrade(first)
        _check_switch_to_package(first, tool)
        _check_switch_to_tarball(first)
