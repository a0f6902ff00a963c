"""The links of a SiteNetwork have the delay, the loss and the MTU that a test asks for."""

import contextlib
import socket
import time
import unittest

from local_cluster import skip_without_root
from site_network import Link, SiteNetwork
from waiting import LIMIT_S

PORT = 9000


class SiteNetworkTest(unittest.TestCase):
    def setUp(self):
        skip_without_root()
        self.network = self.enterContext(SiteNetwork("aab"))
        self.sockets = [self.bind(host, socket.SOCK_DGRAM) for host in range(3)]

    def bind(self, host, kind):
        bound = self.enterContext(self.network.call_at(host, lambda: socket.socket(type=kind)))
        bound.bind((self.network.ip(host), PORT))
        bound.settimeout(LIMIT_S)
        return bound

    def send(self, sender, receiver, data):
        self.sockets[sender].sendto(data, (self.network.ip(receiver), PORT))

    def test_the_delay_applies_between_sites_and_can_change(self):
        self.network.set_all_links(Link(200))
        start = time.monotonic()
        self.send(0, 2, b"ping")
        self.send(2, 0, self.sockets[2].recv(9))
        self.sockets[0].recv(9)
        self.assertGreaterEqual(time.monotonic() - start, 0.2)
        self.network.set_all_links(Link(600_000))
        self.send(2, 0, b"far")
        self.send(1, 0, b"near")
        self.assertEqual(self.sockets[0].recv(9), b"near")

    def test_a_link_loses_its_share(self):
        self.network.set_all_links(Link(loss_percent=50))
        for _ in range(150):
            self.send(0, 2, b"x")
        received = self.sockets[2].recv(1)
        self.sockets[2].settimeout(1)
        with contextlib.suppress(TimeoutError):
            while True:
                received += self.sockets[2].recv(1)
        self.assertAlmostEqual(len(received), 75, delta=40)

    def test_the_mtu_applies_to_each_packet(self):
        self.network.set_all_links(Link(mtu=1280))
        for size in 1253, 1252:
            self.send(0, 2, bytes(size))
        self.assertEqual(len(self.sockets[2].recv(2000)), 1252)
        client, server = (self.bind(host, socket.SOCK_STREAM) for host in (0, 2))
        server.listen()
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1240)
        client.connect(server.getsockname())
        client.sendall(bytes(10_000))
        with server.accept()[0] as stream:
            self.assertEqual(len(stream.recv(10_000, socket.MSG_WAITALL)), 10_000)

    def test_the_faults_of_the_switch_apply(self):
        self.network.cut_one_way(0, 2)
        self.network.apply()
        self.send(0, 2, b"cut")
        self.send(1, 2, b"open")
        self.assertEqual(self.sockets[2].recv(9), b"open")
