"""The steps of first_week.py, in order. Each one starts and ends with a healthy cluster."""

import contextlib
import json
import pathlib
import re
from typing import Any, Iterator, NamedTuple

from debian_host import Failure
from systemd_hosts import Host, wait_for

EXAMPLE_PACKAGES = ("haproxy", "polkitd", "procps", "python3", "logrotate", "nginx", "curl")

CONFIG = "/etc/sotto/sottod.toml"
EVENTS = "/var/lib/sotto/test-events"
RECORDER = f"""\
[[handler]]
on  = ["member_died", "member_left", "user_event:*"]
run = ["/bin/sh", "-c", "echo $SOTTO_EVENT $SOTTO_MEMBER$SOTTO_USER_EVENT >>{EVENTS}"]
"""


class Week(NamedTuple):
    """gw-1 creates the cluster. gw-2 runs sotto-web and HAProxy. gw-3 moves and leaves."""
    first: Host
    second: Host
    third: Host


def expect(what: str, condition: object) -> None:
    if not condition:
        raise Failure(f"expected: {what}")


def expect_failure(host: Host, script: str, text: str = "") -> None:
    status, output = host.attempt(script)
    expect(f"`{script}` fails with {text!r}, but it exited with {status}:\n{output}",
           status != 0 and text in output)


def members(host: Host) -> dict[str, Any]:
    answer = json.loads(host.run("sotto members -o json 2>/dev/null"))
    return {member["name"]: member for member in answer["data"]}


def wait_for_state(observer: Host, member: Host, state: str) -> None:
    wait_for(f"{observer.name} sees {member.name} as {state}",
             lambda: members(observer).get(member.name, {}).get("state") == state)


def wait_for_cluster(*hosts: Host) -> None:
    command = f"sotto wait --members {len(hosts)} --healthy --views-agree --key-agreed"
    for host in hosts:
        wait_for(f"{host.name} is healthy", lambda: host.attempt(command)[0] == 0
                 or host.run("sotto status; false"))


def unit(host: Host, name: str) -> str:
    """A property of sottod.service."""
    return host.run(f"systemctl show --value --property={name} sottod").strip()


def wait_for_error(host: Host, text: str) -> None:
    wait_for(f"the journal has {text!r} with the priority err",
             lambda: text in host.run("journalctl --priority=err --unit=sottod"))


def join(issuer: Host, host: Host, invite: str = "") -> None:
    token = re.search(r"sotto1-\S+", issuer.run(f"sotto invite {invite}"))
    if token is None:
        raise Failure("sotto invite printed no token")
    host.run(f"sotto join {token[0]}")


@contextlib.contextmanager
def configured(host: Host, text: str) -> Iterator[None]:
    """Adds a drop-in file for the duration of the block."""
    host.write("/etc/sotto/conf.d/test.toml", text)
    yield
    host.run("rm /etc/sotto/conf.d/test.toml")


def install(week: Week) -> None:
    """gw-1 gets the previous release, so the cluster has both releases until the upgrade."""
    for host, package in zip(week, ("old", "sotto", "sotto")):
        output = host.run(f"apt-get -qq -y install /share/{package}.deb")
        expect(f"the installation names the next command:\n{output}", "sotto init" in output)
        expect("sottod waits for its configuration", unit(host, "ActiveState") == "inactive")


def init_and_join(week: Week) -> None:
    week.first.run("sotto init edge")
    for host in week[1:]:
        join(week.first, host)
    wait_for_cluster(*week)
    for host in week:
        expect("sottod is enabled", unit(host, "UnitFileState") == "enabled")


def upgrade(week: Week) -> None:
    old, observer = week.first, week.second
    observer.write("/etc/sotto/conf.d/recorder.toml", RECORDER)
    observer.run(f"install -o sotto /dev/null {EVENTS}; systemctl reload sottod")
    before = members(observer)[old.name]
    old.run("apt-get -qq -y install /share/sotto.deb")
    wait_for("gw-1 runs the new release",
             lambda: members(observer)[old.name]["version"] not in (None, before["version"]))
    wait_for_cluster(*week)
    expect("gw-1 keeps its certificate",
           members(observer)[old.name]["certificate_sha256"] == before["certificate_sha256"])
    expect("gw-1 did not leave", "member_left" not in observer.read(EVENTS))
    old.run("systemctl reload sottod; sotto keys rotate --yes")
    wait_for_cluster(*week)


def admin_group(week: Week) -> None:
    host = week.second
    host.run("groupadd ops; useradd --groups ops alice")
    host.write("/etc/sotto/conf.d/group.toml", '[admin]\ngroup = "ops"\n')
    expect_failure(host, "sotto config check", "usermod -aG ops sotto")
    expect_failure(host, "systemctl restart sottod")
    wait_for_error(host, "usermod -aG ops sotto")
    host.run("usermod -aG ops sotto; sotto config check; systemctl restart sottod")
    host.run("runuser -u alice -- sotto members")
    wait_for_cluster(*week)


def application(week: Week) -> None:
    host = week.second
    host.run("useradd --groups sotto-app shop; systemctl reload sottod")
    host.run("runuser -u shop -- sotto services add shop 80;"
             " runuser -u shop -- sotto services rm shop")
    expect_failure(host, "runuser -u shop -- sotto leave --yes", "NOT_PERMITTED")


def reload(week: Week) -> None:
    host = week.second
    host.run("apt-get -qq -y install /share/sotto-web.deb")
    expect_failure(host, "test -e /bin/kill")  # no reload may depend on procps
    process = unit(host, "MainPID")
    access = ("runuser -u alice -- sotto members;"
              " runuser -u sotto-web -- sotto members --target /run/sotto-view/view.sock")
    with configured(host, '[node]\ntags = { zone = "a" }\n'):
        host.run(f"systemctl reload sottod; {access}")
        expect("the reload has applied the tag", members(host)[host.name]["tags"] == {"zone": "a"})
    with configured(host, "[node]\nmisspelled = 1\n"):
        expect_failure(host, "systemctl reload sottod")
        host.run(access)
        wait_for_error(host, "misspelled")
    with configured(host, '[admin]\nsocket = "/run/sotto/other.sock"\n'):
        host.run("systemctl reload sottod")
        status = host.attempt("sotto status --target /run/sotto/admin.sock")[1]
        expect(f"status names the setting:\n{status}", re.search("restart.*admin.socket", status))
    host.run("systemctl reload sottod")
    expect("sottod was not restarted", unit(host, "MainPID") == process)
    wait_for_cluster(*week)


def web_service(week: Week) -> None:
    host = week.second
    request = r'exec 3<>/dev/tcp/127.0.0.1/7980; printf "GET /api/state HTTP/1.0\r\n\r\n" >&3'
    host.run("systemctl reload sotto-web")
    wait_for("the web UI lists gw-3", lambda: "gw-3" in host.run(f"bash -c '{request}; cat <&3'"))
    as_alice = f"runuser -u alice -- bash -c '{request}; cat <&3'"
    expect("the web UI refuses alice", "usermod -aG sotto-view alice" in host.run(as_alice))
    host.run("usermod -aG sotto-view alice")
    wait_for("the web UI serves alice", lambda: "gw-3" in host.run(as_alice))
    host.write("/etc/sotto-web/web.toml", "[web]\nmisspelled = 1\n")
    expect_failure(host, "systemctl reload sotto-web")
    wait_for("the journal has the rejected reload",
             lambda: "misspelled" in host.run("journalctl --priority=err --unit=sotto-web"))
    host.run("systemctl is-active sotto-web")
    expect_failure(host, "systemctl restart sotto-web")
    host.run("systemctl is-failed sotto-web")
    host.run("rm /etc/sotto-web/web.toml; systemctl restart sotto-web")


def log_file(week: Week) -> None:
    host, log = week.third, "/var/log/sotto/sottod.log"
    host.run("apt-get -qq -y install logrotate; install -d -o sotto /var/log/other")
    with configured(host, '[log]\nfile = "/var/log/other/sottod.log"\n'):
        expect_failure(host, "sotto config check", "ReadWritePaths=/var/log/other")
        expect_failure(host, "systemctl restart sottod")
        wait_for_error(host, "LOG_UNWRITABLE")
    host.run("rmdir /var/log/other")
    with configured(host, f'[log]\nfile = "{log}"\n'):
        host.run("sotto config check; systemctl restart sottod")
        wait_for("the log file has the start", lambda: '"ready"' in host.read(log))
        host.run("logrotate --force /etc/logrotate.d/sotto")
        wait_for("sottod writes a new file", lambda: '"reloaded"' in host.run(f"cat {log}"))
        expect("the old file is kept", '"ready"' in host.read(f"{log}.1"))
    host.run("systemctl restart sottod")
    wait_for_cluster(*week)


def watchdog(week: Week) -> None:
    host = week.third
    process = unit(host, "MainPID")
    host.run(f"kill -s STOP {process}")
    wait_for("systemd replaces the frozen daemon",
             lambda: unit(host, "MainPID") not in ("0", process))
    wait_for_cluster(*week)
    expect("the watchdog has left the other daemons alone",
           [unit(other, "NRestarts") for other in week[:2]] == ["0", "0"])


def haproxy_servers(host: Host) -> set[str]:
    """The servers of the running HAProxy, as "NAME ADDRESS"."""
    program = ("import socket; s = socket.socket(socket.AF_UNIX);"
               " s.connect('/run/haproxy/admin.sock'); s.send(b'show servers state sotto_web\\n');"
               " print(s.makefile().read())")
    rows = [line.split() for line in host.run(f'python3 -c "{program}"').splitlines()]
    return {f"{row[3]} {row[4]}" for row in rows if len(row) > 4 and row[1] == "sotto_web"}


def wait_for_servers(week: Week, *hosts: Host) -> None:
    wanted = {f"{host.name} {host.address}" for host in hosts}
    wait_for(f"HAProxy has the servers {wanted}", lambda: haproxy_servers(week.second) == wanted)


def haproxy_handler(week: Week) -> None:
    host = week.second
    host.run("apt-get -qq -y install haproxy polkitd procps python3")
    host.run("sh /usr/share/doc/sotto/examples/haproxy/install")
    for server in (week.first, week.third):
        server.write("/etc/sotto/conf.d/role.toml", '[node]\ntags = { role = "web" }\n')
        server.run("systemctl reload sottod")
    wait_for_servers(week, week.first, week.third)
    week.third.run("systemctl stop sottod")
    wait_for_servers(week, week.first)
    week.third.run("systemctl start sottod")
    wait_for_servers(week, week.first, week.third)
    expect_failure(host, "runuser -u sotto -- systemctl stop haproxy")
    wait_for_cluster(*week)


def documented_commands(page: str, language: str) -> list[str]:
    """The lines of the last code block in that language, or of all blocks with prompts."""
    text = (pathlib.Path(__file__).parents[2] / "docs" / page).read_text(encoding="utf-8")
    blocks = re.findall(rf"^```{language}\n(.*?)^```", text, re.M | re.S)
    return "".join(blocks if language == "console" else blocks[-1:]).splitlines()


def wait_for_backends(balancer: Host, *backends: Host) -> None:
    script = "for i in 1 2 3 4 5 6 7 8 9; do curl -fsS http://localhost:8000/; done"
    wanted = {host.name for host in backends}
    wait_for(f"{balancer.name} uses {wanted}", lambda: set(balancer.run(script).split()) == wanted)


def load_balancing(week: Week) -> None:
    """The guide with nginx on gw-1, and then HAProxy on gw-3."""
    hosts = {host.name: host for host in week}
    for host in week:
        host.run(f"apt-get -qq -y install python3 curl; echo {host.name} >/srv/index.html;"
                 " systemd-run --unit=web python3 -m http.server -d /srv 8080")
    for line in documented_commands("load-balancing.md", "console"):
        name, _, command = line.partition("# ")
        if command.startswith("curl "):
            wait_for_backends(hosts[name], *week)
        if not command.startswith(("sotto init", "sotto join")):
            hosts[name].run(command.replace("apt install", "apt-get -qq -y install"))
    for command in documented_commands("render.md", "sh"):
        week.third.run(command.replace("apt install", "apt-get -qq -y install"))
    wait_for_backends(week.third, *week)
    week.first.run("systemctl restart sottod")
    week.second.run("sotto services drain web")
    for host in (week.first, week.third):
        wait_for_backends(host, week.first, week.third)
    week.first.run("systemctl disable --now sotto-render@nginx nginx")
    week.third.run("systemctl disable --now sotto-render@haproxy haproxy")
    for host in week:
        host.run("sotto services rm web && systemctl stop web")
    wait_for_cluster(*week)


def background_jobs(week: Week) -> None:
    """A job in the handler's process group dies with the handler; one outside it, with sottod."""
    host = week.second
    script = "sleep 7001 & setsid sleep 7002 & until pgrep -fx 'sleep 7002'; do sleep 1; done"
    with configured(host, f'[[handler]]\non = ["user_event:jobs"]\ntimeout = "2m"\n'
                          f'run = ["/bin/sh", "-c", "{script}"]\n'):
        host.run("systemctl reload sottod; sotto event jobs")
        wait_for("only the job in its own session is left",
                 lambda: host.run("pgrep -afx 'sleep 700.'").split()[1:] == ["sleep", "7002"])
    host.run("systemctl restart sottod")
    expect_failure(host, "pgrep -fx 'sleep 7002'")
    wait_for_cluster(*week)


def reboot(week: Week) -> None:
    for host in week:
        host.reboot()
        wait_for_cluster(*week)
    wait_for_servers(week, week.first, week.third)
    week.second.run("systemctl is-active sotto-web; runuser -u alice -- sotto members")


def power_loss(week: Week) -> None:
    week.third.power_off()
    wait_for_state(week.first, week.third, "dead")
    wait_for_servers(week, week.first)
    for host in week:
        host.power_off()
    for host in week:
        host.power_on()
    for host in week:
        host.wait_until_booted()
    wait_for_cluster(*week)
    wait_for_servers(week, week.first, week.third)


def address_change(week: Week) -> None:
    """First while sottod runs, as with a new DHCP lease, and then across a reboot."""
    host = week.third

    def wait_for_new_address() -> None:
        wait_for(f"gw-1 sees gw-3 at {host.address}",
                 lambda: members(week.first)[host.name]["addresses"] == [f"{host.address}:7950"])
        wait_for_cluster(*week)
        wait_for_servers(week, week.first, host)

    host.configure_address("10.77.0.23")
    host.run("networkctl reload; networkctl reconfigure eth0")
    wait_for_new_address()
    host.run("systemctl reload sottod")  # the new address is no setting that needs a restart
    wait_for_cluster(*week)
    host.configure_address("10.77.0.33")
    host.reboot()
    wait_for_new_address()


def leave(week: Week) -> None:
    host = week.third
    host.run("sotto leave --yes")
    wait_for_state(week.first, host, "left")
    wait_for_servers(week, week.first)
    host.reboot()
    expect(f"sottod stays stopped after a reboot: {unit(host, 'ActiveState')}",
           unit(host, "ActiveState") == "inactive")
    expect("gw-3 has not returned", members(week.first)[host.name]["state"] == "left")
    wait_for_cluster(week.first, week.second)


def reset(week: Week) -> None:
    """A host that was reset can join again, and a running member can be reset too."""
    host = week.third
    for _ in range(2):
        expect_failure(host, "sotto reset", "--yes")
        host.run(f"test -e {CONFIG}; sotto reset --yes; test ! -e {CONFIG}")
        expect("sottod is stopped", unit(host, "ActiveState") == "inactive")
        expect("no key is left", not host.run("find /etc/sotto /var/lib/sotto -name '*.key'"
                                              " -o -name '*.db'"))
        wait_for_state(week.first, host, "left")
        join(week.first, host, invite=host.name)
        wait_for_cluster(*week)


def purge(week: Week) -> None:
    """Only the CA key of gw-1 remains."""
    for host in reversed(week):
        host.run("apt-get -qq -y purge sotto" + (" sotto-web" if host is week.second else ""))
        expect("sottod is stopped", unit(host, "ActiveState") == "inactive")
        left = host.run("find /etc /var/lib /var/log /run -xdev -type f '(' -path '*/sotto/*'"
                        " -o -path '*/sotto-*/*' -o -name sotto ')' ! -path '/etc/haproxy/*'"
                        " ! -path '/var/lib/sotto/authority/*'")
        expect(f"no file is left on {host.name}:\n{left}", not left)
    week.first.run("test -e /var/lib/sotto/authority/ca.key")
    expect("the users are removed", "sotto" not in week.second.run("getent passwd"))


STEPS = (install, init_and_join, upgrade, admin_group, application, reload, web_service,
         log_file, watchdog, haproxy_handler, load_balancing, background_jobs, reboot, power_loss,
         address_change, leave, reset, purge)
