"""The systems that sotto is compared with: etcd and keepalived."""

# mypy: allow-untyped-calls

import pathlib
import subprocess

from lock_systems import ADDRESS, HOSTS, AddressSystem, System


class EtcdLock(System):
    """`etcdctl lock` with a TTL of 2 s, against the etcd member on the same host."""

    def __init__(self, folder: pathlib.Path) -> None:
        super().__init__(folder)
        self._daemons: dict[int, subprocess.Popen[bytes]] = {}

    def start(self) -> None:
        for host in HOSTS:
            self.restart_daemon(host)
        for host in HOSTS:
            subprocess.run(self.network.command(host, ["etcdctl", "--command-timeout=60s",
                                                       "--dial-timeout=60s", "get", "job"]),
                           check=True, stderr=subprocess.DEVNULL)

    def restart_daemon(self, host: int) -> None:
        if host in self._daemons:
            self._daemons[host].kill()
            self._daemons[host].wait()
        members = ",".join(f"n{i}=http://{self.network.ip(i)}:2380" for i in HOSTS)
        peer = f"http://{self.network.ip(host)}:2380"
        self._daemons[host] = self.spawn(host, [
            "etcd", f"--name=n{host}", f"--data-dir={self.folder}/etcd{host}",
            f"--initial-cluster={members}", f"--listen-peer-urls={peer}",
            f"--initial-advertise-peer-urls={peer}"], "etcd")

    def daemon_pid(self, host: int) -> int:
        return self._daemons[host].pid

    def contender(self, host: int) -> list[str]:
        return ["etcdctl", "lock", "--ttl=2", "job", "--", *self.job(host)]


class Keepalived(AddressSystem):
    """VRRP with the default interval of 1 s, and without preemption."""

    def contender(self, host: int) -> list[str]:
        config = self.folder / f"keepalived-{host}.conf"
        config.write_text(f"vrrp_instance vip {{\nstate BACKUP\nnopreempt\ninterface eth0\n"
                          f"virtual_router_id 7\npriority {200 - 10 * host}\n"
                          f"virtual_ipaddress {{\n{ADDRESS}/24\n}}\n}}\n")
        return ["keepalived", "--dont-fork", "--log-console", "--no-syslog", "--vrrp",
                f"--use-file={config}", f"--pid={config}.pid", f"--vrrp_pid={config}.vrrp.pid"]

    def is_reachable_from(self, host: int) -> bool:
        """After a partition with two holders, the client can keep the loser's MAC address."""
        subprocess.run(self.network.command(host, ["ip", "neighbour", "flush", "all"]), check=True)
        self.wait(lambda: False, 0.2)  # the probe notices the change before the next fault
        return super().is_reachable_from(host)
