"""How the HTTPS ports of sottod and sotto-web treat plain HTTP, and how they close."""

import pathlib
import socket
import ssl
import unittest

from local_cluster import Cluster, free_port, temporary_directory
from mysql_token_cases import create_certificate
from source_tree import program
from waiting import LIMIT_S, wait_for

REQUEST = b"GET /livez HTTP/1.1\r\nHost: localhost\r\n"


def read_to_end(connection):
    return b"".join(iter(lambda: connection.recv(65536), b""))


class HttpsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = pathlib.Path(cls.enterClassContext(temporary_directory()))
        cluster = cls.enterClassContext(Cluster(str(folder)))
        create_certificate(folder / "web")
        cls.tls = ssl.create_default_context(cafile=folder / "web.crt")
        cls.tls.options &= ~ssl.OP_IGNORE_UNEXPECTED_EOF
        cls.ports = free_port(), free_port()
        cluster.host("a").settings = {"http.bind": str(cls.ports[0]),
                                      "http.tls.cert": f"{folder}/web.crt",
                                      "http.tls.key": f"{folder}/web.key"}
        cluster.init("a")
        (folder / "web.toml").write_text(
            f'[web]\nbind = "127.0.0.1:{cls.ports[1]}"\nnodes = ["{cluster.socket_path("a")}"]\n'
            'certificate = "web.crt"\nkey = "web.key"\n')
        cluster.spawn("web", [program("sotto-web"), "--config", f"{folder}/web.toml"])
        wait_for("the start", lambda: "is listening" in cluster.log("web"),
                 details=cluster.log_tails)

    def send(self, port, data, tls=False):
        connection = self.enterContext(socket.create_connection(("127.0.0.1", port), LIMIT_S))
        if tls:  # reading it fails at an end without close_notify
            connection = self.enterContext(self.tls.wrap_socket(
                connection, server_hostname="localhost", suppress_ragged_eofs=False))
        connection.sendall(data)
        return connection

    def test_plain_http_gets_a_400_that_names_https(self):
        for port in self.ports:
            for request in REQUEST + b"\r\n", b"DELETE / HTTP/1.0\r\n\r\n" + b"x" * 50_000:
                self.assertRegex(read_to_end(self.send(port, request)),
                                 rb"(?s)^HTTP/1.1 400 .*https://")

    def test_a_last_response_ends_with_close_notify(self):
        for port in self.ports:
            closing = self.send(port, REQUEST + b"Connection: close\r\n\r\n", tls=True)
            self.assertIn(b"Connection: close", read_to_end(closing))
            refused = self.send(port, REQUEST + b"Large: " + b"x" * 50_000, tls=True)
            self.assertIn(b"HTTP/1.1 431", read_to_end(refused))

    def test_a_silent_client_is_disconnected(self):
        waiting = [self.send(port, data, tls) for port in self.ports
                   for data, tls in ((b"", False), (b"\x16\x03", False), (b"", True),
                                     (REQUEST, True), (REQUEST + b"\r\n", True))]
        for connection in waiting:
            read_to_end(connection)
