"""What the tests and the benchmark of the web UI share: a browser, and sotto-web on a fake node."""

import atexit
import contextlib
import functools
import os
import pathlib
import select
import shutil
import socket
import socketserver
import sys
import threading
from collections.abc import Callable, Iterator
from typing import Any

from fake_node import FakeNode
from selenium.webdriver.chrome.options import Options
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.chrome.webdriver import WebDriver

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from local_cluster import Processes, free_port  # noqa: E402
from source_tree import program  # noqa: E402
from waiting import wait_for  # noqa: E402

WEB = program("sotto-web")
HOSTILE = "<img src=x onerror=document.title='hacked'>"


def listens(port: int) -> bool:
    with socket.socket() as one:
        return one.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def relay(port: int, before_answer: Callable[[bytes], None]) -> Iterator[int]:
    """A TCP relay to `port`; yields its own port. Before it passes on a part of an answer, it
    calls `before_answer` with the connection's latest request line."""
    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            line = b""
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)) as web:
                while True:
                    source = select.select([self.request, web], [], [])[0][0]
                    data = source.recv(65536)
                    if not data:
                        return
                    if source is web:
                        before_answer(line)
                    elif data.startswith((b"GET ", b"POST ")):
                        line = data.partition(b" HTTP/")[0]
                    (self.request if source is web else web).sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()


class Browser:
    """Headless Chromium. `driver` is Selenium's interface to it."""

    def __init__(self, keep_logs: bool = False) -> None:
        options: Any = Options()
        options.binary_location = shutil.which("chromium")
        for flag in ("--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage",
                     "--window-size=1280,1400", "--ignore-certificate-errors",
                     "--disable-background-networking", "--disable-component-update"):
            options.add_argument(flag)
        if keep_logs:
            options.set_capability("goog:loggingPrefs", {"browser": "ALL", "performance": "ALL"})
        service = Service(shutil.which("chromedriver") or "chromedriver")
        self.driver: Any = WebDriver(service=service, options=options)
        self.log_requests(False)

    def log_requests(self, is_on: bool) -> None:
        """Controls the "performance" log. It copies every streamed message, which is slow."""
        self.driver.execute_cdp_cmd("Network.enable" if is_on else "Network.disable", {})

    def run(self, script: str, *arguments: Any) -> Any:
        return self.driver.execute_script(script, *arguments)

    def texts(self, selector: str) -> list[str]:
        """The visible text of each match, with its white space collapsed."""
        found = self.run("return [...document.querySelectorAll(arguments[0])]"
                         ".map((one) => one.innerText ?? one.textContent)", selector)
        return [" ".join(text.split()) for text in found]

    def text(self, selector: str) -> str:
        return "\n".join(self.texts(selector))

    def expect(self, selector: str, *texts: str) -> None:
        """Waits until the matches of `selector` contain all of `texts`."""
        def has_all() -> bool:
            found = self.text(selector)
            return all(text in found for text in texts)
        wait_for(f"{selector} has {texts}", has_all, details=lambda: self.text(selector))

    def click(self, selector: str, text: str = "") -> None:
        wait_for(f"a {selector} with {text!r}", lambda: bool(self.run(
            "const found = [...document.querySelectorAll(arguments[0])]"
            "  .find((one) => one.textContent.includes(arguments[1]));"
            "found?.click(); return Boolean(found)", selector, text)))

    def go(self, view: str) -> None:
        """Changes the view without loading the page again."""
        self.driver.get(f"{self.driver.current_url.partition('#')[0]}#/{view}")

    def set_width(self, width: int) -> None:
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {
            "width": width, "height": 900, "deviceScaleFactor": 1, "mobile": False})


@functools.cache
def shared_browser() -> Browser:
    """One browser for all test classes, because starting one takes seconds."""
    browser = Browser(keep_logs=True)
    atexit.register(browser.driver.quit)
    return browser


class FakeSite(contextlib.ExitStack):
    """sotto-web without authentication, on a fake node that `prepare` has set up."""

    def __init__(self, stem: pathlib.Path, names: list[str],
                 prepare: Callable[[FakeNode], None]) -> None:
        super().__init__()
        self.node = FakeNode(f"{stem}.sock", names)
        self.callback(self.node.close)
        prepare(self.node)
        self.port = free_port()
        self.url = f"http://127.0.0.1:{self.port}/"
        config = stem.with_suffix(".toml")
        config.write_text(f'[web]\nbind = "127.0.0.1:{self.port}"\nnodes = ["{stem}.sock"]\n')
        self.processes = self.enter_context(Processes(str(stem.parent)))
        self.web = self.processes.spawn(stem.name, [WEB, "--config", str(config)])
        wait_for("sotto-web listens", lambda: listens(self.port))


def large_site(stem: pathlib.Path) -> FakeSite:
    """1,000 members and 10,000 events. The newest 2,000 events have 1 KB each."""
    names = [f"web-{number}" for number in range(1, 1001)]

    def prepare(node: FakeNode) -> None:
        for number in range(8000):
            node.add_event(("suspected", "refuted")[number // 1000 % 2], names[number % 1000],
                           3000 - number / 4)
        for number in range(1, 2001):
            node.add_user_event("web-1", "deploy", f"number {number}. " + "lorem ipsum " * 80)
    return FakeSite(stem, names, prepare)
