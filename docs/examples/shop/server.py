"""A highly available server. docs/high-availability.md describes its routes and settings."""

import atexit
import contextlib
import logging
import os
import pathlib
import re
import threading
import time
from collections.abc import Callable
from wsgiref.types import StartResponse, WSGIEnvironment

from sotto_client import Client, SottoError

SOCKET = os.environ.get("SHOP_SOCKET", "/run/sotto-app/app.sock")
STORE = pathlib.Path(os.environ.get("SHOP_STORE", "/srv/shop"))  # simulates a shared database
PORT = int(os.environ.get("SHOP_PORT", 8080))
TTL_S = float(os.environ.get("SHOP_TTL", 10))
MAX_AGE_S = 120


class Shop:
    """A WSGI application. Each worker process has its own cache, and competes for the lease."""

    def __init__(self) -> None:
        self.sotto = Client(SOCKET)
        self.stopping = threading.Event()
        self.lock = threading.Lock()
        self.cache: dict[str, tuple[bytes, float]] = {}  # with the time of expiry
        self.is_subscribed = False
        # The keys that are not yet published. The previous process may have crashed before it
        # could publish, so the first message invalidates all keys.
        self.changed = {"*"}

    def start(self) -> None:
        """Call it in each worker, because threads do not survive a fork."""
        self.repeat(self.connect)
        atexit.register(self.stop, [self.repeat(self.lead), self.repeat(self.publish)])

    def stop(self, threads: list[threading.Thread]) -> None:
        self.stopping.set()
        for thread in threads:
            thread.join()
        self.publish()

    def repeat(self, step: Callable[[], None]) -> threading.Thread:
        """Runs step until the server stops. It logs errors, except that another server leads."""
        def run() -> None:
            while not self.stopping.wait(0.05):
                try:
                    step()
                except Exception as error:
                    if not isinstance(error, SottoError) or error.code != "LOCK_HELD":
                        logging.warning("%s", error)
                        self.stopping.wait(0.5)

        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        return thread

    def lead(self) -> None:
        """Runs the job for as long as this process has the lease. The client renews it."""
        with self.sotto.lock("shop-leader", ttl=TTL_S, wait=1) as lease:
            while not self.stopping.is_set() and lease.remaining() > 1:  # a job may take 1 s
                print(f"job ran with token {lease.token}", flush=True)
                self.stopping.wait(0.25)

    def connect(self) -> None:
        """Registers the service, and then applies invalidations until the connection ends."""
        self.sotto.add_service("shop", PORT, check={"http": "/healthz"})
        try:
            with self.sotto.subscribe("shop-cache") as items:
                for item in items:
                    if item.reason == "disconnected":
                        return
                    with self.lock:
                        if item.kind in ("ready", "gap") or item.payload == b"*":
                            self.cache.clear()
                        self.cache.pop(item.payload.decode(errors="replace"), None)
                        self.is_subscribed |= item.kind == "ready"
        finally:
            self.is_subscribed = False

    def publish(self) -> None:
        """Sends the changed keys. After a failure, the next call sends them again."""
        with self.lock:
            keys, self.changed = self.changed, set()
        try:
            self.sotto.publish_all("shop-cache", keys)
        except SottoError:
            with self.lock:
                self.changed |= keys
            raise

    def get(self, key: str) -> bytes:
        with self.lock:  # no invalidation can come between the read and the insert
            value, expiry = self.cache.get(key, (b"", 0.0))
            if self.is_subscribed and time.monotonic() < expiry:
                return value + b" (from the cache)\n"
            value = (STORE / key).read_bytes()
            self.cache[key] = value, time.monotonic() + MAX_AGE_S
            return value + b" (from the store)\n"

    def put(self, key: str, value: bytes) -> None:
        staged = STORE / f".staged-{os.urandom(8).hex()}"  # no reader may see a partial value
        staged.write_bytes(value)
        with self.lock:
            staged.replace(STORE / key)
            self.cache.pop(key, None)
            self.changed.add(key)  # after the write, so that other servers reload the new value

    def serve(self, request: WSGIEnvironment) -> tuple[str, bytes]:
        path = request["PATH_INFO"]
        if path == "/healthz":
            return "200 OK", b""
        if path == "/peers":
            return "200 OK", "".join(f"{peer['member']} {peer['address']} {peer['port']}\n"
                                     for peer in self.sotto.services("shop")).encode()
        if item := re.fullmatch(r"/items/([\w-]{1,64})", path, re.ASCII):
            if request["REQUEST_METHOD"] == "PUT":
                self.put(item[1], request["wsgi.input"].read())
                return "200 OK", b""
            with contextlib.suppress(FileNotFoundError):
                return "200 OK", self.get(item[1])
        return "404 Not Found", b"not found\n"

    def __call__(self, request: WSGIEnvironment, start_response: StartResponse) -> list[bytes]:
        try:
            status, body = self.serve(request)
        except (SottoError, OSError) as error:
            status, body = "503 Service Unavailable", f"{error}\n".encode()
        start_response(status, [("Content-Type", "text/plain")])
        return [body]


app = Shop()
