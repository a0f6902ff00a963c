#!/usr/bin/python3
"""What 0.10.0 needs from its peers, and from the files that it finds after a rollback.

This tree may no longer read some of these values, so no other test of it would miss them.
The numbers are literal, because they are those of 0.10.0.
"""

import base64
import hashlib
import hmac
import os
import pathlib
import re
import socket
import ssl
import struct
import subprocess
import sys
import time
import unittest

sys.path += [os.path.join(os.path.dirname(__file__), path) for path in ("../support", "../vectors")]
import postgres  # noqa: E402
from local_cluster import (  # noqa: E402
    BUILT, Cluster, free_port, skip_without_root, temporary_directory)
from make_frame_vectors import Process, frame, key_id, short  # noqa: E402
from make_protocol_vectors import blob, fixed32, fixed64, number  # noqa: E402
from waiting import LIMIT_S, wait_for  # noqa: E402

# State, leases, the bus, stream queries, hang-ups, topic prefixes, group rules, ended processes,
# clock tokens and direct events.
CAPABILITIES = 1 | 2 | 4 | 8 | 16 | 32 | 64 | 256 | 512 | 1024
DATABASE_LOCKS = 128


def parse(message):
    """Maps each protobuf field number to its values."""
    fields, rest = {}, iter(message)

    def varint(first):
        return first if first < 0x80 else first & 0x7F | varint(next(rest)) << 7

    def take(count):
        return bytes(next(rest) for _ in range(count))

    for first in rest:
        field, kind = divmod(varint(first), 8)
        if kind == 0:
            value = varint(next(rest))
        elif kind == 2:
            value = take(varint(next(rest)))
        else:
            value = int.from_bytes(take({1: 8, 5: 4}[kind]), "little")
        fields.setdefault(field, []).append(value)
    return fields


def with_length(message, size=4):
    return len(message).to_bytes(size, "big") + message


def read_sized(reader, size=4):
    length = reader.read(size)
    if len(length) < size:
        raise EOFError("the peer closed the connection")
    return reader.read(int.from_bytes(length, "big"))


def client_context():
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


class Stream:
    """A stream from the member `peer` to the node `a`, as in docs/internals/protocol.md."""

    def __init__(self, cluster, connection):
        context = client_context()
        context.set_alpn_protocols(["sotto-sync/1"])
        context.load_cert_chain(f"{cluster.folder}/ca/peer.crt", f"{cluster.folder}/ca/peer.key")
        self.tls = context.wrap_socket(connection)
        self._reader = self.tls.makefile("rb")
        self.preamble = parse(read_sized(self._reader))
        self._key = base64.b64decode(pathlib.Path(cluster.folder, "cluster.key").read_text())
        self._own, self._node = Process(b"edge", b"peer", b"peer"), Process(b"edge", b"a", b"a")
        self._node.boot = hashlib.sha256(
            b"sotto/1 boot" + short(b"edge") + short(b"a") + self.preamble[6][0]).digest()[:8]

    def ask(self, message):
        """Answers the preamble, sends one message, and returns the first answer."""
        key = int.from_bytes(key_id(self._key, b"edge"), "big")
        self.tls.sendall(with_length(
            fixed32(1, 0x534F5431) + number(2, 1) + number(3, 1) + blob(4, b"edge")
            + blob(5, b"peer") + blob(6, self._own.nonce) + fixed32(7, key) + number(8, 1)
            + fixed32(9, key) + fixed64(15, self.preamble[15][0])
            + fixed64(19, self.preamble[19][0])))
        self.tls.sendall(with_length(frame("stream", self._key, self._own, self._node, 1 << 31 | 1,
                                           1, with_length(message))["frame"], 2))
        text = b""
        while len(text) < 4 + int.from_bytes(text[:4], "big"):
            text += self._decrypt(read_sized(self._reader, 2))
        return parse(text[4:4 + int.from_bytes(text[:4], "big")])

    def _decrypt(self, sealed):
        """GCM encrypts and decrypts alike. The tag is not checked."""
        sequence, counter = struct.unpack(">II", sealed[13:21])
        return frame("stream", self._key, self._node, self._own, sequence, counter,
                     sealed[21:-16])["frame"][21:-16]


def export_challenge(key_log):
    """The exporter of RFC 8446, section 7.5, which Python's ssl module lacks."""
    [secret] = [bytes.fromhex(line.split()[2]) for line in key_log.splitlines()
                if line.startswith("EXPORTER_SECRET")]
    digest = {32: "sha256", 48: "sha384"}[len(secret)]
    for label, size in (b"EXPERIMENTAL sotto/1 join", len(secret)), (b"exporter", 32):
        info = struct.pack(">H", size) + short(b"tls13 " + label) + short(
            hashlib.new(digest).digest())
        secret = hmac.digest(secret, info + b"\1", digest)[:size]
    return secret.hex()


class PeerNeedsTest(unittest.TestCase):
    def setUp(self):
        self.folder = self.enterContext(temporary_directory())
        self.cluster = self.enterContext(Cluster(self.folder))

    def connect(self):
        address = ("127.0.0.1", self.cluster.host("a").port)
        return self.enterContext(socket.create_connection(address, LIMIT_S))

    def openssl(self, line):
        return subprocess.run(["openssl", *line.split()], cwd=self.folder, check=True,
                              capture_output=True).stdout

    def open_stream(self, *flags):
        self.cluster.host("a").port = free_port()
        self.cluster.add("a", *flags)
        self.cluster.local("a", "certs", "issue", "peer", "--dir", f"{self.folder}/ca")
        self.cluster.run("a", "wait", "--ready")
        stream = Stream(self.cluster, self.connect())
        self.enterContext(stream.tls)
        return stream

    def capabilities(self, stream):
        [rows] = stream.ask(blob(1, fixed64(1, 1)))[3]  # SyncRequest and SyncRows
        [alive] = parse(rows)[1]
        return parse(alive[:-64])[22][0]

    def test_capability_bits(self):
        """0.10.0 withholds a feature from a member without its bit, or reports gaps."""
        bits = self.capabilities(self.open_stream())
        self.assertEqual(bits & (CAPABILITIES | DATABASE_LOCKS), CAPABILITIES)

    def test_capability_bits_with_database_locks(self):
        skip_without_root()
        server = self.enterContext(postgres.on_loopback())
        self.cluster.host("a").settings["locks.granted_by"] = "database"
        bits = self.capabilities(self.open_stream(*server.store_flags()))
        self.assertEqual(bits & (CAPABILITIES | DATABASE_LOCKS), CAPABILITIES | DATABASE_LOCKS)

    def test_the_preamble_has_version_1_and_all_digests(self):
        """0.10.0 takes a missing digest for an old release, even if the record is empty."""
        preamble = self.open_stream().preamble
        self.assertEqual(preamble[2], [1], "version_min")
        for name, field in ("evicted_digest", 15), ("record_digest", 19), ("history_digest", 20):
            self.assertNotEqual(preamble.get(field, [0]), [0], name)

    def test_a_stream_ack_is_complete(self):
        [ack] = self.open_stream().ask(blob(8, fixed64(1, 7)))[9]  # Ping and StreamAck
        self.assertIn(3, parse(ack), "complete")

    def test_an_issuer_sends_keeps_limits(self):
        """Without it, a limited host of 0.10.0 refuses to rejoin."""
        self.cluster.init("a")
        token = self.cluster.invite("a").removeprefix("sotto1-").upper()
        secret = base64.b32decode(token[:32])[:16]
        connection, context = self.connect(), client_context()
        context.keylog_filename = key_log = pathlib.Path(self.folder, "tls.keys")
        connection.sendall(b"J")
        tls = self.enterContext(context.wrap_socket(connection))
        pathlib.Path(self.folder, "request.cnf").write_text(
            "[req]\nprompt=no\nstring_mask=utf8only\ndistinguished_name=name\nattributes=proof\n"
            f"[name]\nCN=b\n[proof]\nchallengePassword={export_challenge(key_log.read_text())}\n")
        request = self.openssl("req -new -config request.cnf -newkey ed25519 -nodes -keyout b.key"
                               " -outform DER")
        tls.sendall(with_length(number(1, 1) + blob(2, secret) + blob(3, b"b") + blob(4, request)
                                + number(5, int(time.time())) + number(50, 1)))
        answer = parse(read_sized(tls.makefile("rb")))
        self.assertIn(5, answer, answer.get(2))  # the certificate, or else the refusal
        self.assertEqual(answer.get(60), [1])

    def test_a_joining_host_sends_takes_withheld_key(self):
        """Without it, an issuer of 0.10.0 refuses the host after a restore of the database."""
        self.openssl("req -x509 -newkey ed25519 -nodes -subj /CN=a -keyout a.key -out a.crt")
        pin = hashlib.sha256(self.openssl("pkey -in a.key -pubout -outform DER")).digest()[:16]
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        listener.settimeout(LIMIT_S)
        token = (os.urandom(16) + pin + short(socket.inet_aton("127.0.0.1"))
                 + struct.pack(">H", listener.getsockname()[1]))
        text = base64.b32encode(token + hashlib.sha256(token).digest()[:4]).decode()
        self.cluster.spawn("join", [
            BUILT.sotto, "join", f"sotto1-{text.rstrip('=').lower()}", "--name", "b", "--no-start",
            "--dir", f"{self.folder}/b", "--bind", f"127.0.0.1:{free_port()}"])
        connection = self.enterContext(listener.accept()[0])
        connection.settimeout(LIMIT_S)
        self.assertEqual(connection.recv(1), b"J")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(f"{self.folder}/a.crt", f"{self.folder}/a.key")
        tls = self.enterContext(context.wrap_socket(connection, server_side=True))
        self.assertEqual(parse(read_sized(tls.makefile("rb"))).get(50), [1])

    def test_the_roster_keeps_its_columns(self):
        """0.10.0 reads them by their positions."""
        cluster = self.cluster
        cluster.init("a")
        cluster.join("b", cluster.invite("a"))
        cluster.wait_for_members()
        roster = cluster.home("a") / "state/roster"

        def expect_row(state, boot):
            """NAME STATE KEYS ABSENT READMITTED BOOT. A later word boot=N replaces BOOT."""
            row = rf"(?m)^b {state} 1 0 \d+ ({boot}\b(?!.* boot=)|\d+ .*\bboot={boot}\b)"
            wait_for(row, lambda: re.search(row, roster.read_text()), retry_on=(OSError,),
                     details=roster.read_text)

        expect_row(state=0, boot=1)  # a live host is stored as dead
        cluster.kill("b")
        cluster.start("b")
        expect_row(state=0, boot=2)
        cluster.stop("b")
        expect_row(state=1, boot=2)


if __name__ == "__main__":
    unittest.main()
