"""Database servers on loopback that perform only the start of a login."""

import contextlib
import socket
import socketserver
import ssl
import struct
import threading
from collections.abc import Callable, Iterator

CLEAR_TEXT = b"mysql_clear_password"
_CLIENT_SSL = 0x800
# Protocol 4.1 with a database name, authentication plugins, and long authentication data.
_CAPABILITIES = 0x1 | 0x8 | 0x200 | 0x8000 | 0x80000 | 0x200000


@contextlib.contextmanager
def serving(serve: Callable[[socket.socket], None], address: str = "127.0.0.1") -> Iterator[int]:
    """Calls `serve` for each connection, and yields the port. On exit, all calls have ended."""
    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            self.request.settimeout(30)
            with contextlib.suppress(OSError, EOFError):
                serve(self.request)

    with socketserver.ThreadingTCPServer((address, 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()


def _read(connection: socket.socket, size: int) -> bytes:
    data = b""
    while len(data) < size:
        if not (more := connection.recv(size - len(data))):
            raise EOFError
        data += more
    return data


def _read_packet(connection: socket.socket) -> tuple[int, bytes]:
    header = _read(connection, 4)
    return header[3], _read(connection, int.from_bytes(header[:3], "little"))


def _write_packet(connection: socket.socket, number: int, body: bytes) -> None:
    connection.sendall(len(body).to_bytes(3, "little") + bytes([number]) + body)


def _greet(connection: socket.socket, offers_tls: bool, plugin: bytes) -> None:
    flags = _CAPABILITIES | (_CLIENT_SSL if offers_tls else 0)
    _write_packet(connection, 0, b"\x0a8.0.36\0" + struct.pack(
        "<I9sHBHHB10x13s", 1, b"s" * 8, flags & 0xffff, 45, 2, flags >> 16, 21, b"s" * 12
    ) + plugin + b"\0")


def cut_postgres_handshake(connection: socket.socket) -> None:
    """Agrees to TLS, and closes the connection after the client's first TLS message."""
    _read(connection, 8)
    connection.sendall(b"S")
    connection.recv(65536)


def cut_mysql_handshake(connection: socket.socket) -> None:
    _greet(connection, True, b"mysql_native_password")
    _read_packet(connection)
    connection.recv(65536)


def refusing_tls_version(cut: Callable[[socket.socket], None]) -> Callable[[socket.socket], None]:
    """Like `cut`, but answers the client's first TLS message with the alert protocol_version."""
    def serve(connection: socket.socket) -> None:
        cut(connection)
        connection.sendall(b"\x15\x03\x03\x00\x02\x02\x46")
        connection.recv(1)

    return serve


def answering(data: bytes) -> Callable[[socket.socket], None]:
    """Sends `data` at once, and waits until the client closes the connection."""
    def serve(connection: socket.socket) -> None:
        connection.sendall(data)
        while connection.recv(65536):
            pass

    return serve


def require_mysql_tls(connection: socket.socket) -> None:
    """Rejects a login without TLS with error 3159, as require_secure_transport does."""
    _greet(connection, True, b"mysql_native_password")
    number, _ = _read_packet(connection)
    _write_packet(connection, number + 1, b"\xff\x57\x0c#HY000The mock requires TLS")


class MysqlTokenLogin:
    """Asks for the password in clear text, as a managed MySQL server does, and then rejects it."""

    def __init__(self, certificate: str | None, plugin: bytes = b"mysql_native_password") -> None:
        """`certificate` is the path without .crt and .key. `plugin` is named in the greeting."""
        self.received: list[bytes] = []
        self._plugin, self._tls = plugin, None
        if certificate:
            self._tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            self._tls.load_cert_chain(f"{certificate}.crt", f"{certificate}.key")

    def __call__(self, connection: socket.socket) -> None:
        _greet(connection, self._tls is not None, self._plugin)
        number, packet = self._receive(connection)
        if self._tls and int.from_bytes(packet[:4], "little") & _CLIENT_SSL:
            with self._tls.wrap_socket(connection, server_side=True) as encrypted:
                self._ask(encrypted, self._receive(encrypted)[0])
        else:
            self._ask(connection, number)

    def _receive(self, connection: socket.socket) -> tuple[int, bytes]:
        number, packet = _read_packet(connection)
        self.received.append(packet)
        return number, packet

    def _ask(self, connection: socket.socket, number: int) -> None:
        _write_packet(connection, number + 1, b"\xfe" + CLEAR_TEXT + b"\0")
        number, _ = self._receive(connection)
        _write_packet(connection, number + 1, b"\xff\x15\x04#28000Access denied by the mock")
