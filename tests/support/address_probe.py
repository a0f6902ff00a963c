"""Shows which host answers at an address. The arguments are `serve NAME` or `ask ADDRESS`."""

import contextlib
import socket
import sys
import time

PORT = 9000
INTERVAL_S = 0.01


def serve(name: str) -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind(("", PORT))
        while True:
            with contextlib.suppress(OSError):
                server.sendto(name.encode(), server.recvfrom(1)[1])


def ask(address: str) -> None:
    """Prints the time and the name whenever another host answers."""
    last = b""
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.setblocking(False)
        while True:
            with contextlib.suppress(OSError):
                client.sendto(b"?", (address, PORT))
                while name := client.recv(64):
                    if name != last:
                        print(time.time(), name.decode(), flush=True)
                    last = name
            time.sleep(INTERVAL_S)


if __name__ == "__main__":
    {"serve": serve, "ask": ask}[sys.argv[1]](sys.argv[2])
