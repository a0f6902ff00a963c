"""Sends and receives user events through the APIs of sottod and serf."""

# mypy: allow-untyped-calls

import json
import socket
from collections.abc import Callable, Iterator
from typing import Any

import msgpack  # type: ignore[import]

from comparing.common import Trouble


class Api:
    """`connect` opens a connection to the API of the node with the given index."""

    def __init__(self, connect: Callable[[int], socket.socket]) -> None:
        self._connect = connect

    def send(self, node: int, name: str) -> None:
        raise NotImplementedError

    def listen(self, node: int) -> socket.socket:
        """Returns once the daemon has accepted the subscription."""
        raise NotImplementedError

    @staticmethod
    def events(buffer: bytearray) -> Iterator[str]:
        """Removes the complete messages from `buffer`, and yields the names of the user events."""
        raise NotImplementedError


class SottoApi(Api):
    def _request(self, node: int, request: str, body: str = "") -> socket.socket:
        connection = self._connect(node)
        connection.sendall(f"{request} HTTP/1.1\r\nHost: sotto\r\nContent-Type: application/json"
                           f"\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        if not (response := connection.recv(65536)).startswith(b"HTTP/1.1 2"):
            connection.close()
            raise Trouble(f"sottod refused {request}: {response.decode(errors='replace')}")
        return connection

    def send(self, node: int, name: str) -> None:
        body = json.dumps({"name": name, "payload": "", "coalesce": False})
        self._request(node, "POST /v1/event", body).close()

    def listen(self, node: int) -> socket.socket:
        return self._request(node, "GET /v1/stream")

    @staticmethod
    def events(buffer: bytearray) -> Iterator[str]:
        while (end := buffer.find(b"\n")) >= 0:
            line = bytes(buffer[:end])
            del buffer[:end + 1]
            if line.startswith(b"data:") and b'"user_event"' in line:
                if (event := json.loads(line[5:])).get("event") == "user_event":
                    yield event["name"]


def pack(value: object) -> bytes:
    """Uses the old form of MessagePack, which serf's RPC requires."""
    return bytes(msgpack.packb(value, use_bin_type=False))


def unpacker(data: bytes = b"") -> Any:
    reader = msgpack.Unpacker(unicode_errors="replace")
    reader.feed(data)
    return reader


class SerfApi(Api):
    def _request(self, node: int, command: str, body: dict[str, Any]) -> socket.socket:
        connection = self._connect(node)
        replies = unpacker()
        for number, (name, fields) in enumerate((("handshake", {"Version": 1}), (command, body))):
            connection.sendall(pack({"Command": name, "Seq": number}) + pack(fields))
            while (reply := next(replies, None)) is None:
                if not (data := connection.recv(1)):  # what follows the reply is for the caller
                    raise Trouble("serf closed its RPC connection")
                replies.feed(data)
            if error := reply.get("Error"):
                raise Trouble(f"serf refused {name}: {error}")
        return connection

    def send(self, node: int, name: str) -> None:
        self._request(node, "event", {"Name": name, "Payload": "", "Coalesce": False}).close()

    def listen(self, node: int) -> socket.socket:
        return self._request(node, "stream", {"Type": "user"})

    @staticmethod
    def events(buffer: bytearray) -> Iterator[str]:
        messages, taken = unpacker(bytes(buffer)), 0
        for _header, event in zip(messages, messages):
            del buffer[:messages.tell() - taken]
            taken = messages.tell()
            yield event["Name"]
