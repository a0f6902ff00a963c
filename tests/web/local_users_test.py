"""Which local users get data from a sotto-web without accounts, and from `sotto dashboard`."""

import contextlib
import http.client
import os
import pathlib
import re
import signal
import socket
import subprocess
import sys
import unittest

from fake_node import FakeNode
from local_cluster import Processes, enter_private_network, skip_without_root, temporary_directory
from source_tree import program
from waiting import LIMIT_S, wait_for

ROOT, SOTTO, ALICE, BOB, NO_ACCOUNT = 0, 61000, 61001, 61002, 61003
VIEW_GROUP = 61100
DATA_PATHS = ("/api/state", "/api/events", "/api/member?member=gw-1", "/api/history",
              "/api/timeline", "/api/stream")
# Runs its arguments as systemd does if RestrictAddressFamilies lacks AF_NETLINK.
WITHOUT_NETLINK = """
import ctypes, errno, os, socket, struct, sys
LOAD, IF_EQUAL, RETURN, ERROR, ALLOW = 0x20, 0x15, 0x06, 0x50000, 0x7fff0000
NUMBER, FIRST_ARGUMENT, SECCOMP = 0, 16, 22
SOCKET = {"x86_64": 41, "aarch64": 198}[os.uname().machine]
steps = [(LOAD, 0, 0, NUMBER), (IF_EQUAL, 0, 3, SOCKET),
         (LOAD, 0, 0, FIRST_ARGUMENT), (IF_EQUAL, 0, 1, socket.AF_NETLINK),
         (RETURN, 0, 0, ERROR | errno.EAFNOSUPPORT), (RETURN, 0, 0, ALLOW)]
rules = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
header = struct.pack("HP", len(steps), ctypes.addressof(rules))
assert ctypes.CDLL(None).prctl(SECCOMP, 2, header, 0, 0) == 0
os.execv(sys.argv[1], sys.argv[1:])
"""


class LocalUsersCase(unittest.TestCase):
    """A node with the package's permissions. Of the users, only alice is in sotto-view."""

    def setUp(self):
        skip_without_root()
        enter_private_network()
        self.folder = pathlib.Path(self.enterContext(temporary_directory()))
        self.folder.chmod(0o755)
        self.processes = self.enterContext(Processes(str(self.folder)))
        self.address = ("127.0.0.1", 7980)
        self.socket = self.folder / "view.sock"
        node = FakeNode(str(self.socket), ["gw-1"])
        self.addCleanup(node.close)
        node.responses["/v1/version"] = {}
        os.chown(self.socket, SOTTO, VIEW_GROUP)
        self.socket.chmod(0o660)
        (self.folder / "passwd").write_text("".join(
            f"{name}:x:{uid}:{uid}::/:/bin/false\n" for name, uid in
            (("root", ROOT), ("sotto", SOTTO), ("alice", ALICE), ("bob", BOB))))
        self.set_view_group("alice")

    def set_view_group(self, members):
        (self.folder / "group").write_text(f"sotto-view:x:{VIEW_GROUP}:{members}\n")

    def spawn(self, *argv, **environment):
        """Runs the program with the test's user database."""
        script = 'for f in passwd group; do mount --bind "$0/$f" /etc/$f || exit; done; exec "$@"'
        self.processes.spawn("web", ["unshare", "--mount", "sh", "-c", script, str(self.folder),
                                     *argv], environment)

    def wait_for_log(self, pattern):
        return wait_for(pattern, lambda: re.search(pattern, self.processes.log("web")),
                        details=self.processes.log_tails)

    def send(self, user, path, headers=None):
        connection = http.client.HTTPConnection(*self.address, timeout=LIMIT_S)
        self.addCleanup(connection.close)
        os.seteuid(user)  # a socket belongs to the user who creates it
        try:
            connection.sock = socket.socket(
                socket.AF_INET6 if ":" in self.address[0] else socket.AF_INET)
        finally:
            os.seteuid(ROOT)
        connection.sock.settimeout(LIMIT_S)
        connection.sock.connect(self.address)
        connection.request("GET", path, headers={"Host": "localhost", **(headers or {})})
        return connection

    def get(self, user, path, headers=None):
        return self.enterContext(self.send(user, path, headers).getresponse())

    def served_users(self):
        return {user for user in (ROOT, SOTTO, ALICE, BOB, NO_ACCOUNT)
                if self.get(user, "/api/state").status == 200}


class Service(LocalUsersCase):
    def configure(self, more="", bind="127.0.0.1"):
        (self.folder / "web.toml").write_text(
            f'[web]\nbind = "{bind}:7980"\nnodes = ["{self.socket}"]\n'
            f'cookie_secret = "{self.folder}/secret"\n{more}\n')

    def start(self, more="", bind="127.0.0.1", wrapper=(), **environment):
        self.configure(more, bind)
        self.spawn(*wrapper, program("sotto-web"), f"--config={self.folder}/web.toml",
                   **environment)
        self.wait_for_log("is listening")

    def assert_ends(self, stream):
        with contextlib.suppress(ConnectionResetError):
            wait_for("the stream ends", lambda: not stream.read1())

    def test_only_the_sockets_readers_get_data(self):
        self.start()
        self.assertEqual(self.served_users(), {ROOT, SOTTO, ALICE})
        for path in DATA_PATHS:
            self.assertEqual(self.get(ALICE, path).status, 200, path)
            self.assertEqual(self.get(BOB, path).status, 403, path)
        self.assertEqual(self.get(BOB, "/livez").status, 200)
        self.assertEqual(self.get(ALICE, "/api/state", {"Host": "other.test"}).status, 403)

    def test_a_unit_without_netlink_is_named_with_its_repair(self):
        self.start(wrapper=(sys.executable, "-c", WITHOUT_NETLINK))
        step = "sed -i .*AF_NETLINK.*systemctl restart sotto-web"
        page = self.get(ROOT, "/")
        self.assertEqual(page.status, 403)
        self.assertRegex(page.read().decode(), step)
        self.wait_for_log(step)

    def test_ipv6_clients_are_identified(self):
        for bind, client in (("[::1]", "::1"), ("127.0.0.1", "::ffff:127.0.0.1")):
            self.address = (client, 7980)
            (self.folder / "web.log").unlink(missing_ok=True)
            self.start(bind=bind)
            self.assertEqual(self.served_users(), {ROOT, SOTTO, ALICE})
            self.processes.stop("web")

    def test_a_refused_user_is_told_the_one_step_that_gives_access(self):
        self.start()
        for path in "/", "/api/state":
            self.assertIn(b"sudo usermod -aG sotto-view bob", self.get(BOB, path).read())
        self.set_view_group("alice,bob")
        wait_for("bob is served", lambda: self.get(BOB, "/").status == 200)

    def test_the_mode_of_the_socket_and_its_directories_counts(self):
        self.start()
        self.socket.chmod(0o600)
        self.assertEqual(self.served_users(), {ROOT, SOTTO})
        self.assertIn(b"sudo sotto dashboard", self.get(BOB, "/").read())
        self.socket.chmod(0o660)
        self.folder.chmod(0o700)
        self.assertEqual(self.served_users(), {ROOT})

    def test_a_stopped_nodes_permissions_stay_in_force(self):
        self.start()
        wait_for("the node's data", lambda: b'"members"' in self.get(ROOT, "/api/state").read())
        self.socket.unlink()
        self.assertEqual(self.served_users(), {ROOT, SOTTO, ALICE})

    def test_a_socket_that_never_existed_has_no_readers(self):
        self.socket.unlink()
        self.start()
        self.assertEqual(self.served_users(), {ROOT})
        self.assertIn(b"systemctl status sottod", self.get(ALICE, "/").read())

    def test_a_stream_ends_when_its_user_leaves_the_group(self):
        self.start()
        stream = self.get(ALICE, "/api/stream")
        self.assertEqual(stream.status, 200)
        self.set_view_group("")
        self.assert_ends(stream)

    def test_open_serves_everybody_until_a_reload_removes_it(self):
        self.start("open = true")
        self.assertEqual(self.served_users(), {ROOT, SOTTO, ALICE, BOB, NO_ACCOUNT})
        stream = self.get(BOB, "/api/stream")
        self.configure()
        subprocess.run([program("sotto-web"), f"--reload={self.processes.pid('web')}"], check=True)
        self.assertEqual(self.served_users(), {ROOT, SOTTO, ALICE})
        self.assert_ends(stream)

    def test_with_accounts_everybody_needs_a_login(self):
        self.start(f'[tokens]\nbot = "sha256:{"0" * 64}"', SOTTO_WEB_OPEN="true")
        self.assertEqual(self.served_users(), set())

    def test_users_outside_a_user_namespace_are_not_taken_for_the_sockets_owner(self):
        self.start(wrapper=("unshare", "--map-root-user"))
        self.assertEqual(self.served_users(), {ROOT})
        self.assertIn(b"user namespace", self.get(BOB, "/").read())


class Dashboard(LocalUsersCase):
    def start(self, **environment):
        """Returns the paths of the printed link and of the link on the browser's command line."""
        browser = self.folder / "xdg-open"
        browser.write_text('#!/bin/sh\necho "browser $1"\n')
        browser.chmod(0o755)
        self.spawn(program("sotto"), "dashboard", str(self.socket), DISPLAY=":0",
                   PATH=f"{self.folder}:{os.environ['PATH']}", **environment)
        port, for_browser = self.wait_for_log(r"browser http://127.0.0.1:(\d+)(\S+)\n").groups()
        self.address = ("127.0.0.1", int(port))
        return self.wait_for_log(r"(?m)^http://[^/]+(\S+)")[1], for_browser

    def test_another_user_cannot_use_the_link_from_the_process_list(self):
        printed, for_browser = self.start(SUDO_UID=str(NO_ACCOUNT))
        self.assertEqual(self.get(BOB, for_browser).status, 403)
        self.assertEqual(self.get(NO_ACCOUNT, for_browser).status, 303)
        for link in printed, for_browser:
            self.assertEqual(self.get(ROOT, link).status, 403)

    def test_a_closed_connection_is_not_taken_for_roots(self):
        _, for_browser = self.start()
        self.processes.send_signal("web", signal.SIGSTOP)
        self.send(BOB, for_browser).close()
        wait_for("the kernel has detached the socket", lambda: subprocess.check_output(
            ["ss", "--no-header", "--tcp", "state", "fin-wait-2"]))
        self.processes.send_signal("web", signal.SIGCONT)
        self.assertEqual(self.get(ROOT, "/livez").status, 200)
        self.assertEqual(self.get(ROOT, for_browser).status, 303)

    def test_the_printed_link_logs_in_any_one_user(self):
        printed, _ = self.start()
        self.assertEqual(self.served_users(), set())
        cookie = {"Cookie": self.get(BOB, printed).headers["Set-Cookie"].split(";")[0]}
        self.assertEqual(self.get(BOB, "/api/state", cookie).status, 200)
        self.assertEqual(self.get(NO_ACCOUNT, "/api/state", cookie).status, 401)


if __name__ == "__main__":
    unittest.main()
