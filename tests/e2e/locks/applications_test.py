#!/usr/bin/env python3
"""Tests the limits of applications, and the authors of changes, on two real daemons."""

import grp
import os
import pwd
import socket
import sys
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from local_cluster import Cluster, call_api, temporary_directory  # noqa: E402
from waiting import LIMIT_S, wait_for  # noqa: E402

USER = f"user {os.geteuid()}"


class ApplicationsTest(unittest.TestCase):
    def setUp(self):
        self.cluster = cluster = self.enterContext(
            Cluster(self.enterContext(temporary_directory())))
        for node in "ab":
            cluster.host(node).settings = {"admin.app_socket": self.app_socket(node),
                                           "admin.app_group": grp.getgrgid(os.getegid()).gr_name}
        cluster.init("a")
        cluster.join("b", cluster.invite("a"))
        cluster.wait_for_members()

    def app_socket(self, node):
        return f"{self.cluster.folder}/app-{node}/app.sock"

    def app(self, route, node="a", **body):
        return call_api(self.app_socket(node), route, body)

    def operator(self, route, node="a", **body):
        return call_api(self.cluster.socket_path(node), route, body)

    def refused(self, code):
        return self.assertRaisesRegex(AssertionError, code)

    def expect(self, node, text, *words):
        def read():
            return self.cluster.attempt(node, "-o", "json", *words).stdout

        wait_for(text, lambda: text in read(), interval_s=0.2, details=read)

    def test_the_voters_count_the_locks_of_an_application(self):
        self.cluster.run("a", "lock", "voters", "set", "a")
        handles = []
        for number in range(256):
            handles.append(self.app("leases/acquire", "b", name=f"order-{number}", ttl_s=60,
                                    wait_s=10)["handle"])
            if number % 64 == 63:
                handles = [self.app("leases/renew", "b", handle=old)["handle"] for old in handles]
        with self.refused("LOCK_LIMIT"):
            self.app("leases/acquire", name="more")
        self.operator("leases/acquire", "b", name="backup", wait_s=10)
        for node in "ab":
            self.expect(node, f"256 of them by {USER} on b", "status")
        waiter = self.cluster.spawn("waiter", [
            self.cluster.programs.sotto, "--target", f"unix:{self.app_socket('a')}",
            "lock", "more", "--wait", "2m", "--", "true"])
        wait_for("the refusal", lambda: "Waiting" in self.cluster.log("waiter"))
        self.app("leases/release", "b", handle=handles[0])
        self.assertEqual(waiter.wait(LIMIT_S), 0)

    def test_an_application_yields_the_lock_of_an_address(self):
        self.cluster.run("a", "lock", "voters", "set", "a")
        handle = self.app("leases/acquire", name="vip-web", ttl_s=60, wait_s=10)["handle"]
        self.operator("vips/report", "b", lock="vip-web", state="standby", ttl_s=60)
        wait_for("the standby", lambda: self.operator(
            "vips/report", lock="vip-web", state="fault", ttl_s=60)
            and call_api(self.cluster.socket_path("b"), "vips")
            and call_api(self.cluster.socket_path("a"), "vips")[0]["standbys"])
        with self.refused("LOCK_NOT_ELIGIBLE"):
            self.app("leases/renew", handle=handle)
        self.app("leases/release", handle=handle)
        for node in "ab":
            with self.refused("LOCK_NOT_ELIGIBLE"):
                self.app("leases/acquire", node, name="vip-web")
        self.operator("leases/acquire", "b", name="vip-web", wait_s=10)

    def test_while_service_prefers_the_operators_instances(self):
        self.cluster.run("a", "lock", "voters", "set", "a")
        self.app("services", name="web", id="shop", port=3000)
        self.assertIn(USER, self.cluster.run("a", "services", "local"))
        lock = ("lock", "job", "--while-service", "web")
        self.cluster.run("a", *lock, "--wait", "20s", "--", "true")
        self.operator("services", name="web", port=80, check={"ttl_s": 60})
        with self.refused("service web is failing"):
            self.cluster.run("a", *lock, "--no-wait", "--", "true")

    def test_the_state_keeps_room_for_the_operator(self):
        for number in range(60):
            self.app("services", name=f"s{number}", port=80)
        with self.refused("64 service instances, but the last 4"):
            self.app("services", name="more", port=80)
        self.app("state", set={f"k{number}": "" for number in range(440)})
        with self.refused("512 entries, but the last 12"):
            self.app("state", set={"more": ""})
        with self.refused("65536 bytes, but the last 4096"):
            for number in range(32):
                self.app("state", set={f"k{number}": "x" * 2048})
        self.operator("services", name="web", port=80)
        self.operator("state", set={"own": "x" * 3000})
        self.expect("a", f"61 of 64 service instances; {USER} has 60", "status")
        self.expect("a", f"65536 bytes; {USER} has", "status")
        # These changes add nothing.
        self.app("services", name="s0", port=81)
        self.app("state", set={"k0": "y" * 2048})

    def test_the_operators_keys_stay_protected_after_a_restart(self):
        self.app("state", set={"mode": "app", "own": "1"})
        self.operator("state", set={"mode": "operator"})
        self.cluster.stop_for_restart("a")
        self.cluster.start("a")
        for change in ({"set": {"mode": "operator"}}, {"set": {"mode": "x"}}, {"unset": ["mode"]}):
            with self.refused("NOT_PERMITTED"):
                self.app("state", **change)
        self.operator("state", unset=["mode"])
        self.app("state", set={"mode": "app", "own": "2"})

    def test_taking_over_an_applications_key_warns_once(self):
        self.app("state", set={"mode": "app"})
        first, second = (self.cluster.attempt("a", "-o", "tsv", "state", "set", "mode", value)
                         for value in "12")
        self.assertRegex(first.stderr, "^warning: .*`sotto state unset mode`")
        self.assertEqual(len(first.stdout.splitlines()), 2)
        self.assertEqual(second.stderr, "")

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_a_drain_that_outlasts_the_application_warns(self):
        remedy = "warning: web .*`sotto services undrain web`"
        self.app("services", name="web", port=80)
        self.assertRegex(self.cluster.attempt("a", "services", "drain", "web").stderr, remedy)
        add = [self.cluster.programs.sotto, "--target", f"unix:{self.app_socket('a')}",
               "services", "add", "web", "80"]
        self.assertRegex(self.cluster.execute(add).stderr, remedy)
        self.cluster.run("a", "services", "undrain", "web")
        self.assertNotIn("drain", self.cluster.execute(add).stderr)

    def open_stream(self, route, uid=0):
        """Returns the connection, or None if the daemon refuses the stream."""
        stream = self.enterContext(socket.socket(socket.AF_UNIX))
        stream.settimeout(LIMIT_S)
        directory = os.open(os.path.dirname(self.app_socket("a")), os.O_PATH)
        os.seteuid(uid)
        try:  # the other user cannot enter the parent directories
            stream.connect(f"/proc/self/fd/{directory}/app.sock")
        finally:
            os.seteuid(0)
            os.close(directory)
        stream.sendall(f"GET /v1/{route} HTTP/1.1\r\nHost: s\r\n\r\n".encode())
        if stream.recv(4096).startswith(b"HTTP/1.1 200"):
            return stream
        stream.close()
        return None

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_each_user_has_its_own_streams(self):
        wait_for("the state", lambda: self.cluster.attempt("a", "state", "ls").returncode == 0)
        streams = [self.open_stream(route) for route in ("stream", "state/stream") * 16]
        self.assertNotIn(None, streams)
        self.assertIsNone(self.open_stream("services/stream"))
        self.assertIsNotNone(self.open_stream("services/stream", uid=4001))
        self.expect("a", "user 0 has opened 32 of its 32 streams", "status")
        for stream in streams[:2]:
            stream.close()
            wait_for("a free stream", lambda: self.open_stream("stream"))

    def test_members_see_who_made_a_change(self):
        cluster = self.cluster
        cluster.join("c", cluster.invite("a"))
        cluster.wait_for_members()
        for _ in range(2000):  # as many as the log takes in a minute
            self.app("state", "b", set={"busy": "1"})
        for _ in range(2):
            cluster.run("b", "lock", "voters", "set", "a")
        cluster.run("b", "keys", "rotate", "--yes")
        cluster.stop("c")
        cluster.wait_for_members("a", "b")
        self.operator("forget", "b", name="c")
        for node in "ab":
            for action in ("changed the lock voters to a", "started a key rotation", "forgot c"):
                self.expect(node, action, "events")
            events = call_api(cluster.socket_path(node), "events")
            authors = [event["member"] for event in events if event["event"] == "cluster_changed"]
            self.assertEqual(authors, ["b"] * 3)
            self.assertNotIn(("b", "user_event"), [(one["member"], one["event"]) for one in events])
        user = pwd.getpwuid(os.geteuid()).pw_name
        for route in ("leases/voters", "keys/prepare", "forget"):
            wait_for(route, lambda: any(route in line and f'"user":"{user}"' in line
                                        for line in cluster.log("b").splitlines()))

    def test_token_commands_fail_on_a_member_that_is_no_issuer(self):
        token = self.cluster.invite("a", "--group", "web", "--valid", "1d")
        for words in ((), ("c",), ("--group", "web", "--valid", "1d"), ("--list",),
                      ("--revoke", token), ("--revoke-all",), ("--end",)):
            with self.subTest(words[:1]), self.refused("NO_ISSUER"):
                self.cluster.run("b", "invite", *words)


if __name__ == "__main__":
    unittest.main()
