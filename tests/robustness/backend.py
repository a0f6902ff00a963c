"""A machine's application port. It stays open while the daemon is dead or frozen.

It answers every request with an HTTP status.
"""

import contextlib
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

from host_network import HostNetwork

BACKEND_PORT = 8080


class Backend:
    def __init__(self, network: HostNetwork, host: int) -> None:
        with ThreadPoolExecutor(1) as thread:  # only this thread enters the host's namespace
            thread.submit(network.enter, host).result()
            self._listener = thread.submit(socket.socket).result()
        self.status = 200
        self._listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self._listener.bind(("", BACKEND_PORT))
        self.open()

    def open(self) -> None:
        self._listener.listen()
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self) -> None:
        self._listener.shutdown(socket.SHUT_RDWR)

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client = self._listener.accept()[0]
                threading.Thread(target=self._answer, args=(client,), daemon=True).start()

    def _answer(self, client: socket.socket) -> None:
        with client, contextlib.suppress(OSError):
            client.settimeout(10)
            if client.recv(4096):
                client.sendall(f"HTTP/1.1 {self.status} Status\r\n\r\n".encode())
