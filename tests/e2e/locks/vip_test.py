#!/usr/bin/env python3
"""Tests `sotto vip` on two hosts and a witness. The kernels' address logs reveal any overlap."""

import json
import re
import signal
import unittest

from namespace_case import NamespaceCase, systems
from local_cluster import call_api

PAIR = (systems.ADDRESS, "fd77::100")
GROUP = (f"{PAIR[0]}/24@eth0", f"{PAIR[1]}/64@eth0")
LAN_PAIR = ("192.168.1.100", "fd78::100")
LAN_GROUP = (f"{LAN_PAIR[0]}/24@lan", f"{LAN_PAIR[1]}/64@lan")


class VipCase(NamespaceCase):
    def setUp(self):
        self.start_system(systems.SottoVip)

    def tearDown(self):
        for spans in map(self.system.spans, PAIR):
            for earlier, later in zip(spans, spans[1:]):
                self.assertLessEqual(earlier.end, later.start)

    def sotto(self, host, *words, code=0):
        return self.on(host, *self.system.sotto(host, *words), code=code)

    def compete(self, host, *words):
        argv = self.system.sotto(host, "vip", "vip", *GROUP, *words, "--notify",
                                 'echo "<$SOTTO_LOCK_STATE>"')
        return self.system.spawn(host, argv, "contender")

    def expect_holders(self, *hosts, of=PAIR):
        self.expect(lambda: all(tuple(span.host for span in spans if span.is_open) == hosts
                                for spans in map(self.system.spans, of)))

    def expect_log(self, host, text):
        self.expect(lambda: text in (self.folder / f"contender-{host}.log").read_text())

    def findings(self, host):
        status = json.loads(self.system.cluster.attempt(host, "-o", "json", "status").stdout)
        return "\n".join(f"{note['level']} {note['code']} {note['text']}"
                         for note in status["data"]["notes"])

    def expect_finding(self, host, pattern):
        self.expect(lambda: re.search(pattern, self.findings(host)))


class VipTest(VipCase):
    def test_the_group_follows_health_priority_and_drains(self):
        for host in (0, 1):
            self.sotto(host, "services", "add", "web", "80", "--ttl", "1h")
            self.compete(host, "--while-service", "web", "--priority", str(101 - host),
                         "--unhealthy-priority", str(99 - host), "--preempt-after", "0.5s")
        self.expect_holders(0)  # although all checks fail
        for host, verb, holders in ((1, "pass", [1]), (0, "pass", [0]), (0, "drain", [1]),
                                    (1, "drain", []), (0, "undrain", [0])):
            self.sotto(host, "services", verb, "web")
            self.expect_holders(*holders)
        for state in ("<holder>", "<standby>", "<fault>"):
            self.expect_log(1, state)

    def test_any_member_lists_the_addresses(self):
        def row():
            return self.sotto(2, "vip", "ls", "-o", "tsv", "--no-headers").split()
        # A starting node refuses reads until it has fetched the members' state.
        self.expect(lambda: self.system.cluster.attempt(2, "state", "ls").returncode == 0)
        first = self.compete(0)
        self.expect_holders(0)
        self.compete(1)
        self.expect(lambda: len(row()) == 4)
        lock, addresses, holder, standby = row()
        self.assertEqual(addresses.split(","), list(PAIR))
        first.kill()
        self.expect(lambda: row() == [lock, addresses, standby])
        self.expect(lambda: f"{holder}: `sotto vip` was killed" in self.sotto(2, "vip", "ls"))

    def test_the_group_leaves_a_failed_host(self):
        first = self.compete(0)
        self.expect_holders(0)
        second = self.compete(1)
        first.send_signal(signal.SIGSTOP)
        self.expect_holders(1)
        first.send_signal(signal.SIGCONT)
        self.system.network.partition({1}, {0, 2, systems.CLIENT})
        self.system.network.apply()
        self.expect_holders(0)
        self.system.network.heal()
        first.kill()
        self.expect_holders(1)
        second.terminate()
        self.assertEqual(second.wait(60), 0)
        self.assertNotIn("100/", self.on(1, "ip", "address"))
        self.expect_log(1, "<stopped>")

    def test_an_address_under_two_lock_names_has_one_holder(self):
        first = self.compete(0)
        self.expect_holders(0)
        attempt = self.system.cluster.attempt  # the state may not be ready yet
        self.expect(lambda: "_sotto/vip/vip" in attempt(1, "state", "ls", "_sotto/vip/").stdout)
        argv = self.system.sotto(1, "vip", "renamed", "FD77:0::100/64@eth0", GROUP[0])
        self.system.spawn(1, argv, "contender")
        self.expect_finding(1, "uses fd77::100 under the lock vip")
        self.expect_holders(0)
        first.terminate()
        self.expect_holders(1)

    def test_one_lost_carrier_removes_the_whole_group(self):
        self.on(0, "ip", "link", "add", "eth1", "up", "type", "veth", "peer", "name", "cable")
        self.compete(0, "10.78.0.100@eth1")
        self.expect_log(0, "eth1 has no carrier")
        for state, holders in (("up", [0]), ("down", []), ("up", [0])):
            self.on(0, "ip", "link", "set", "cable", state)
            self.expect_holders(*holders)

    def test_announcements_repeat_and_a_deleted_address_returns(self):
        self.compete(0)
        self.expect_holders(0)
        witness, wrong = 2, "02:00:00:00:00:01"  # it sends nothing to the addresses
        for _ in range(2):
            for address in PAIR:
                self.on(witness, "ip", "neighbour", "replace", address, "lladdr", wrong, "dev",
                        "eth0", "nud", "stale")
            self.expect(lambda: wrong not in self.on(witness, "ip", "neighbour"))
        self.on(0, "ip", "address", "delete", f"{PAIR[0]}/24", "dev", "eth0")
        self.expect(lambda: PAIR[0] in self.on(0, "ip", "address"))

    def test_a_failing_holder_yields_without_the_failback_delay(self):
        for host in (0, 1):
            self.sotto(host, "services", "add", "web", "80", "--ttl", "1h")
            self.sotto(host, "services", "pass", "web")
            self.compete(host, "--while-service", "web", "--priority", "9",
                         "--unhealthy-priority", "1", "--preempt-after", "1h")
            self.expect_holders(0)
        self.sotto(0, "services", "fail", "web")
        self.expect_holders(1)

    def test_an_address_that_the_host_adds_later_survives_and_is_the_source(self):
        self.on(0, "sh", "-c", "echo 0 | tee /proc/sys/net/ipv4/conf/*/promote_secondaries")
        holder = self.compete(0, "10.78.0.100/24@eth0", "10.78.0.101/24@eth0")
        self.expect_log(0, "<holder>")
        self.on(0, "ip", "address", "add", "10.78.0.7/24", "dev", "eth0")
        self.expect(lambda: "src 10.78.0.7 " in self.on(0, "ip", "route", "get", "10.78.0.9"))
        holder.terminate()
        self.assertEqual(holder.wait(60), 0)
        self.assertIn("10.78.0.7/", self.on(0, "ip", "address"))

    def leases(self):
        listing = json.loads(self.system.cluster.attempt(2, "-o", "json", "lock", "ls").stdout)
        return [(lease["member"], lease["ttl_s"]) for lease in listing["data"]["leases"]]

    def test_health_and_a_drain_show_that_no_host_can_take_over(self):
        self.sotto(0, "services", "add", "web", "80")
        self.compete(0, "--while-service", "web")
        self.expect_holders(0)
        standby = self.compete(1, "--while-service", "web")
        self.expect_finding(0, "yellow VIP_NO_STANDBY .*web is not registered")
        self.assertRegex(self.sotto(0, "services", "drain", "--all"),
                         "ready to take over vip(.|\n)*web is not registered")
        self.expect_finding(1, "yellow VIP_NO_HOLDER .*web is draining")
        self.sotto(0, "services", "undrain", "--all")
        self.expect_holders(0)
        self.sotto(1, "services", "add", "web", "80")
        self.expect(lambda: "VIP_" not in self.findings(0))
        self.assertNotIn("take over", self.sotto(0, "services", "drain", "web"))
        self.expect_holders(1)
        standby.kill()
        self.expect_finding(0, "yellow VIP_NO_HOLDER .*was killed")

    def test_a_missing_standby_is_a_warning_only_once_there_has_been_one(self):
        self.compete(0)
        self.expect_finding(0, "note VIP_NO_STANDBY")
        self.sotto(0, "wait", "--healthy", "--timeout", "60s")
        standby = self.compete(1)
        self.expect(lambda: "VIP_" not in self.findings(0))
        standby.terminate()
        self.expect_finding(0, "yellow VIP_NO_STANDBY")
        self.system.cluster.stop_for_restart(0)
        self.system.cluster.start(0)
        self.expect_finding(0, "yellow VIP_NO_STANDBY")

    def test_sottod_hands_the_group_over_before_it_exits(self):
        self.compete(0, "--ttl", "9s")
        self.expect_holders(0)
        self.compete(1, "--ttl", "9s")
        for host, how in ((0, signal.SIGUSR1), (1, signal.SIGTERM)):
            socket = self.system.cluster.socket_path(host)
            other = self.system.cluster.name(1 - host)
            self.expect(lambda: [vip["standbys"] for vip in call_api(socket, "vips")] == [[other]])
            self.expect(lambda: "LOCK_VOTER_DOWN" not in self.findings(host))
            self.system.cluster.stop(host, how)
            self.expect_holders(1 - host)
            self.expect_log(host, "Handing the addresses over")
            self.system.cluster.start(host)
        self.assertNotIn("lock_expired", self.system.cluster.log(2))

    def test_a_holder_without_a_standby_covers_a_restart_with_a_longer_lease(self):
        self.compete(0)
        self.expect_finding(0, "VIP_NO_STANDBY")
        self.system.cluster.stop_for_restart(0)
        name = self.system.cluster.name(0)
        self.assertEqual(self.leases(), [(name, 15)])
        self.system.cluster.start(0)
        self.expect(lambda: self.leases() == [(name, 3)])
        self.expect_holders(0)
        self.assertNotIn("lock_expired", self.system.cluster.log(2))

    def test_the_group_stays_while_all_hosts_restart(self):
        cluster = self.system.cluster
        self.compete(0)
        self.expect_finding(0, "VIP_NO_STANDBY")
        self.expect(lambda: "_sotto/vip/vip" in cluster.attempt(2, "state", "ls", "_sotto/").stdout)
        for host in systems.HOSTS:
            cluster.send_signal(host, signal.SIGUSR1)
        self.expect(lambda: all(cluster.exit_code(host) == 0 for host in systems.HOSTS))
        log = self.folder / "contender-0.log"
        self.expect(lambda: len(set(re.findall(r"with token (\d+)", log.read_text()))) > 1)
        self.expect_holders(0)

    def test_a_link_local_address_belongs_to_its_device(self):
        self.on(0, "ip", "link", "add", "eth1", "up", "type", "veth", "peer", "name", "eth2")
        self.on(0, "ip", "link", "set", "eth2", "up")
        self.on(0, "ip", "address", "add", "fe80::1/64", "dev", "eth0")
        holder = self.compete(0, "fe80::1/64@eth1", "fe80::1/64@eth2")
        self.expect(lambda: self.on(0, "ip", "address").count("fe80::1/") == 3)
        holder.terminate()
        self.assertEqual(holder.wait(60), 0)
        self.assertEqual(self.on(0, "ip", "address").count("fe80::1/"), 1)

    def test_bad_setups_leave_the_addresses_alone(self):
        for words in (["10.77.0.9"], ["10.77.0.9/33@eth0"], ["ff02::1@eth0"], ["@"], GROUP * 2,
                      [*GROUP, "--ttl", "2s"], [*GROUP, "--unhealthy-priority", "1"]):
            self.sotto(0, "vip", "vip", *words, code=2)
        for capability in ("-net_admin", "-net_raw"):
            self.assertIn("VIP_FAILED", self.on(
                0, "setpriv", f"--bounding-set={capability}", f"--inh-caps={capability}",
                *self.system.sotto(0, "vip", "vip", *GROUP), code=7))
        self.compete(0, f"{self.system.network.ip(0)}/24@eth0")
        self.expect_log(0, "is already configured")
        self.on(1, "sh", "-c", "echo 1 >/proc/sys/net/ipv6/conf/eth0/disable_ipv6")
        self.compete(2)
        self.expect_holders(2)  # the broken host must fail without waiting for the lock
        self.assertIn(f"cannot add {PAIR[1]}", self.sotto(1, "vip", "vip", *GROUP, code=1))
        self.assertNotIn(PAIR[0], self.on(1, "ip", "address"))


class TwoLocksTest(VipCase):
    """Two locks name the same addresses. The hosts gossip on eth0."""

    def hold(self, host, lock, *addresses):
        argv = self.system.sotto(host, "vip", lock, *addresses, "--ttl", "10s")
        return self.system.spawn(host, argv, "contender")

    def expect_listed(self, host, pattern):
        cluster = self.system.cluster
        self.expect(lambda: re.search(pattern, cluster.attempt(host, "vip", "ls").stdout))

    def connect(self, *switches):
        """Gives each host the device `lan`. The switches are in the client's namespace."""
        for switch in set(switches):
            self.on(systems.CLIENT, "ip", "link", "add", switch, "up", "type", "bridge")
        for host, switch in enumerate(switches):
            self.on(systems.CLIENT, "ip", "link", "add", f"port{host}", "up", "master", switch,
                    "type", "veth", "peer", "name", "lan",
                    "netns", str(self.system.daemon_pid(host)))
            self.on(host, "ip", "link", "set", "lan", "up")
            self.on(host, "ip", "address", "add", f"192.168.1.{host + 1}/24", "dev", "lan")
            self.on(host, "ip", "address", "add", f"fd78::{host + 1}/64", "dev", "lan", "nodad")

    def history(self, addresses):
        """For each address, the hosts that have added it so far."""
        return [[span.host for span in self.system.spans(address)] for address in addresses]

    def test_only_the_shared_addresses_wait(self):
        own = ["10.77.0.101", "fe80::2"]
        merged = [*GROUP, "fe80::1/64@eth0", "10.77.0.101/24@eth0", "fe80::2/64@eth0"]
        old = self.hold(0, "old", *GROUP, "fe80::1/64@eth0")
        self.expect_listed(1, "old .* n1")
        same_host = self.hold(0, "merged", *merged)
        self.expect_holders(0, of=own)
        self.hold(1, "merged", *merged)
        same_host.terminate()
        self.assertEqual(same_host.wait(60), 0)
        self.expect_holders(1, of=own)
        self.system.cluster.stop_for_restart(1)
        self.system.cluster.start(1)
        self.expect_finding(1, "note LOCK_NOT_ELIGIBLE .*n1 uses 10.77.0.100 under the lock old")
        self.expect_listed(2, r"merged +10.77.0.101 +n2")
        old.terminate()
        self.expect_holders(1, of=[*PAIR, "fe80::1"])
        self.assertEqual(self.history([*PAIR, "fe80::1", *own]), [[0, 1]] * 5)

    def test_a_conflict_does_not_excuse_the_hosts_own_address(self):
        self.connect("east", "west")
        self.hold(0, "east", "192.168.1.2/24@lan")
        self.expect_listed(1, "east .* n1")
        self.hold(1, "west", "192.168.1.2/24@lan", *GROUP)
        self.expect_log(1, "Waiting: 192.168.1.2 is already configured")

    def test_each_link_has_its_own_holder_until_the_links_are_joined(self):
        self.connect("west", "east", "east")
        self.hold(0, "west", *LAN_GROUP)
        self.expect_listed(1, "west .* n1")
        first = self.hold(1, "east", *LAN_GROUP)
        self.expect_holders(0, 1, of=LAN_PAIR)
        self.hold(2, "east", *LAN_GROUP)
        self.expect_listed(1, "east .* n2 +n3")
        self.sotto(1, "wait", "--healthy", "--timeout", "60s")
        first.terminate()
        self.expect_holders(0, 2, of=LAN_PAIR)
        self.assertEqual(self.history(LAN_PAIR), [[0, 1, 2]] * 2)
        self.on(systems.CLIENT, "ip", "link", "set", "port0", "master", "east")
        self.expect_holders(2, of=LAN_PAIR)
        self.on(systems.CLIENT, "ip", "link", "set", "port0", "master", "west")
        self.expect_holders(2, 0, of=LAN_PAIR)

    def test_a_shared_link_without_gossip_has_one_holder(self):
        self.connect("east", "east", "east")
        first = self.hold(0, "old", *LAN_GROUP)
        self.expect_holders(0, of=LAN_PAIR)
        second = self.hold(1, "old", *LAN_GROUP)
        self.expect_listed(2, "old .* n1 +n2")
        self.hold(2, "new", *LAN_GROUP)
        self.expect_finding(2, "yellow VIP_NO_HOLDER .*another host answers .* the lock old")
        first.kill()  # the link is silent until the lease expires
        self.expect_holders(1, of=LAN_PAIR)
        second.terminate()
        self.expect_holders(2, of=LAN_PAIR)
        self.assertEqual(self.history(LAN_PAIR), [[0, 1, 2]] * 2)

    def test_holders_that_start_together_agree_on_one(self):
        self.connect("east", "east")
        for host in (0, 1):
            self.hold(host, f"lock{host}", *LAN_GROUP, "10.77.0.99/24@eth0",
                      f"10.77.0.5{host}@eth0")
        self.expect(lambda: "only some addresses" in self.findings(0) + self.findings(1))
        self.expect(lambda: all(sum(span.is_open for span in self.system.spans(address)) == 1
                                for address in (*LAN_PAIR, "10.77.0.99")))
        self.assertEqual(self.history(["10.77.0.50", "10.77.0.51"]), [[0], [1]])

    def test_a_holder_whose_probes_fail_yields_to_a_standby(self):
        self.connect("west", "east", "east")
        self.hold(0, "west", LAN_GROUP[1])
        self.expect_listed(1, "west .* n1")
        self.on(1, "nft", "add table ip6 t; "
                "add chain ip6 t c { type filter hook output priority 0; policy drop; }")
        self.hold(1, "east", LAN_GROUP[1])
        self.expect_finding(1, "VIP_NO_HOLDER .*cannot probe for fd78::100")
        self.hold(2, "east", LAN_GROUP[1])
        self.expect(lambda: self.history(LAN_PAIR) == [[], [0, 2]])

    def test_an_address_waits_if_either_side_cannot_probe(self):
        self.connect("east", "west", "west")
        call_api(self.system.cluster.socket_path(0), "vips/report",  # as from 0.5.0
                 {"lock": "older", "state": "standby", "ttl_s": 60, "addresses": LAN_PAIR})
        self.expect_listed(1, "older")
        self.hold(1, "newer", *LAN_GROUP, "192.168.1.101/24@lan")
        self.expect_finding(1, "yellow VIP_NO_HOLDER .*holding 192.168.1.100, fd78::100, which")
        self.expect_listed(2, "newer .* n2")
        self.on(2, "ip", "link", "set", "lan", "arp", "off")
        self.hold(2, "no-arp", "192.168.1.101/24@lan")
        self.expect_log(2, "Waiting: n2 uses 192.168.1.101")
        self.assertEqual(self.history([*LAN_PAIR, "192.168.1.101"]), [[], [], [1]])


class FullDiskTest(NamespaceCase):
    class SmallDisks(systems.SottoLock):
        def start(self):
            self.use_small_disks()
            super().start()

    def test_a_holder_is_not_asked_to_yield_while_no_grant_can_be_stored(self):
        self.start_system(self.SmallDisks)
        socket = self.system.cluster.socket_path(0)
        lease = call_api(socket, "leases/acquire", {"name": "vip", "ttl_s": 60})

        def waiting_priority():
            lease.update(call_api(socket, "leases/renew", {"handle": lease["handle"]}))
            return lease["waiting_priority"]
        self.system.spawn(1, self.system.sotto(1, "vip", "vip", *GROUP, "--priority", "9"),
                          "contender")
        self.expect(lambda: waiting_priority() == 9)
        for host in (1, 2):
            self.on(host, "cp", "/dev/zero", f"{self.system.state_dir(host)}/filler", code=1)
        self.expect(lambda: waiting_priority() == 0)
        (self.system.state_dir(1) / "filler").unlink()
        self.expect(lambda: waiting_priority() == 9)


if __name__ == "__main__":
    unittest.main()
