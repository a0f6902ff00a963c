"""Web servers, and clients that send them requests without a pause."""

import collections
import http.client
import http.server
import socketserver
import threading
from typing import Any


class WebServer:
    """Answers every GET with its name. The virtual host busy.test has the status 429.

    `statuses` overrides the status of a path. The status 0 gets no response.
    """

    def __init__(self, name: str, address: str, port: int = 0) -> None:
        statuses: dict[str, int] = {}
        paths: set[str] = set()
        requests: list[str] = []
        self.statuses, self.requested_paths, self.requests = statuses, paths, requests

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                paths.add(self.path)
                requests.append(self.path)
                is_busy = self.headers.get_all("Host") == ["busy.test"]
                if not (status := statuses.get(self.path, 429 if is_busy else 200)):
                    self.rfile.read()  # until the client gives up
                    return
                self.send_response(status)
                if status == 302:
                    self.send_header("Location", "/redirected")
                self.send_header("Content-Length", str(len(name)))
                self.end_headers()
                self.wfile.write(name.encode())

            def log_message(self, *_: Any) -> None:
                pass

        class Server(socketserver.ThreadingTCPServer):  # HTTPServer would look its address up
            allow_reuse_address = daemon_threads = True
            request_queue_size = 128

            def handle_error(self, *_: Any) -> None:
                pass  # a health check can close its connection early

        self._server = Server((address, port), Handler)
        self.port = self._server.server_address[1]
        threading.Thread(target=self._server.serve_forever, args=(0.02,), daemon=True).start()

    def close(self) -> None:
        self._server.shutdown()
        self._server.server_close()


class Client:
    """Sends a request every 20 ms, each on a new connection. It never retries one."""

    def __init__(self, address: str, port: int) -> None:
        self._target = (address, port)
        self.recent: collections.deque[str] = collections.deque(maxlen=30)  # the servers' names
        self.count = 0
        self.failures: list[str] = []
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def _run(self) -> None:
        while not self._stop.wait(0.02):
            connection = http.client.HTTPConnection(*self._target, timeout=20)
            try:
                connection.request("GET", "/")
                response = connection.getresponse()
                if response.status != 200:
                    raise OSError(f"status {response.status}")
                self.recent.append(response.read().decode())
            except (OSError, http.client.HTTPException) as error:
                self.failures.append(repr(error))
            finally:
                connection.close()
            self.count += 1

    def servers(self) -> set[str]:
        """The servers of the last 30 successful requests."""
        return set(self.recent.copy())

    def close(self) -> None:
        self._stop.set()
        self._thread.join()
