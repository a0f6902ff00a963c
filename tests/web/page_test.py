#!/usr/bin/python3
"""Tests sotto-web's page in a real Chromium, with real daemons, and behind a real nginx.

  tests/web/page_test.py       needs bazel-bin/cmd/sotto/sotto and the other built programs
"""

import concurrent.futures
import contextlib
import functools
import hashlib
import http.client
import itertools
import json
import os
import pathlib
import pty
import re
import signal
import socket
import ssl
import subprocess
import sys
import termios
import textwrap
import threading
import time
import unittest
import urllib.parse
import urllib.request

from page_support import HOSTILE, WEB, Browser, listens, relay, shared_browser
from selenium.webdriver.common.by import By

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from local_cluster import Cluster, free_port, temporary_directory  # noqa: E402
from source_tree import ROOT, program  # noqa: E402
from waiting import wait_for  # noqa: E402

SOTTO, SOTTOD = program("sotto"), program("sottod")
PASSWORD = "correct horse"
VIEWS = ["", "members", "members/gw-2", "services", "services/web", "keys", "network", "events",
         "locks"]


class WebCluster(Cluster):
    """Three nodes on loopback, and a sotto-web that reads from the first."""

    def __init__(self, folder):
        super().__init__(folder)
        self.init("gw-1")
        self.host("gw-1").environment["SOTTO_CONFIG"] = self.config("gw-1")
        token = self.invite("gw-1", "--hosts", "2")
        for name in ("gw-2", "gw-3"):
            self.join(name, token)
        self.wait_for_members()
        self.port = free_port()
        user = self.sotto("mkpasswd", "alice", stdin=PASSWORD)
        token = json.loads(self.sotto("mkpasswd", "--token", "grafana", "-o", "json"))["data"]
        self.token = token["token"]
        with open(f"{folder}/web.toml", "w", encoding="utf-8") as file:
            file.write(f"""[web]
bind = "127.0.0.1:{self.port}"
nodes = ["{folder}/gw-1/admin.sock"]
cookie_secret = "{folder}/cookie.secret"
[users]
{user}[tokens]
grafana = "{token["hash"]}"
""")
        self.url = f"http://127.0.0.1:{self.port}"
        self.spawn("web", [WEB, "--config", f"{folder}/web.toml"])
        wait_for("the page is served", self.answers)

    def answers(self):
        try:
            return urllib.request.urlopen(self.url + "/livez", timeout=1).status == 200
        except OSError:
            return False

    def sotto(self, *words, stdin=""):
        return self.local("gw-1", *words, stdin=stdin)


class PageTest(unittest.TestCase):
    """These tests share one cluster and run in the order of their names."""

    @classmethod
    def setUpClass(cls):
        cls.folder = cls.enterClassContext(temporary_directory())
        cls.cluster = cls.enterClassContext(WebCluster(cls.folder))
        cls.page = shared_browser()
        cls.driver = cls.page.driver
        cls.page.log_requests(True)
        cls.addClassCleanup(cls.page.log_requests, False)
        for log in ("browser", "performance"):
            cls.driver.get_log(log)  # discards the messages of earlier tests

    @classmethod
    def tearDownClass(cls):
        cls.driver.get("about:blank")
        cls.cluster.terminate()

    def log_in(self, url, password=PASSWORD):
        self.driver.get(url + "/#/members")
        self.driver.find_element(By.NAME, "user").send_keys("alice")
        self.driver.find_element(By.NAME, "password").send_keys(password + "\n")

    def state_of(self, name):
        return self.driver.execute_script(
            "const row = document.querySelector(`#members tr[data-name='${arguments[0]}']`);"
            "return row && row.dataset.state", name)

    def test_1_access_requires_a_login(self):
        self.driver.get(self.cluster.url + "/")
        self.assertIn("/login", self.driver.current_url)
        for path in ("/api/state", "/api/stream", "/app.js", "/api/events", "/api/timeline",
                     "/api/history", "/api/member?member=gw-1", "/api/session"):
            with self.assertRaises(urllib.error.HTTPError) as refused:
                urllib.request.urlopen(self.cluster.url + path, timeout=5)
            self.assertEqual(refused.exception.code, 401)
        self.log_in(self.cluster.url, "wrong")
        wait_for("the page says that it was wrong",
                 lambda: "Incorrect user name or password" in self.driver.page_source)
        self.assertEqual(self.driver.find_element(By.NAME, "user").get_property("value"), "alice")
        wait_for("the password has the focus",
                 lambda: self.page.run("return document.activeElement.name") == "password")

    def test_1_back_does_not_repeat_a_wrong_login(self):
        self.addCleanup(self.driver.get, "about:blank")
        self.addCleanup(self.driver.delete_all_cookies)
        self.log_in(self.cluster.url, "wrong")
        wait_for("the password has the focus",
                 lambda: self.page.run("return document.activeElement.name") == "password"
                 and "Incorrect" in self.driver.page_source)
        self.driver.find_element(By.NAME, "password").send_keys(PASSWORD + "\n")
        self.page.expect("#members", "gw-1")
        self.driver.back()
        self.page.expect("#members", "gw-1")

    def test_2_the_page_shows_the_cluster(self):
        self.log_in(self.cluster.url)
        wait_for("all are alive", lambda: all(
            self.state_of(f"gw-{number}") == "alive" for number in (1, 2, 3)))
        self.page.expect("#health", "Healthy")
        self.page.go("network")
        wait_for("all paths work", lambda: self.page.text(".matrix").count("●") == 6, 45)
        self.page.go("keys")
        wait_for("keys", lambda: self.page.text("#keys").count("gw-") == 3)
        self.page.expect("#certificates tr", "gw-1 alive issuer")

    def test_2_the_page_then_shows_services_and_state(self):
        for host, *words in (("gw-2", "services", "add", "web", "8080", "--label", "zone=a"),
                             ("gw-3", "services", "add", "web", "8081", "--tag", "rule=<b>a</b>"),
                             ("gw-1", "services", "add", "web", "8082", "--ttl", "1h"),
                             ("gw-1", "services", "fail", "web"),
                             ("gw-2", "state", "set", "note", HOSTILE)):
            self.cluster.sotto(*words, "--target", f"{self.folder}/{host}/admin.sock")
        self.page.go("services/web")
        self.page.expect("#instances tr", "gw-2 web passing 127.0.0.1:8080", "zone=a",
                         "gw-3 web passing", "rule=<b>a</b>", "gw-1 web failing reported as failed")
        self.page.expect("#health", "Needs attention")
        self.page.go("events?type=service")
        self.page.expect("main", "has a failing instance", "service web, instance web: reported")
        self.page.go("members/gw-2")
        self.page.expect("#state", "note " + HOSTILE)
        self.cluster.sotto("services", "rm", "web")

    def test_2_the_page_then_shows_who_holds_a_lock(self):
        self.page.go("locks")
        self.page.expect("#locks", "Locks are not set up")
        self.cluster.sotto("lock", "voters", "set", "gw-1", "gw-2", "gw-3")
        self.page.expect("#voters", "3 of 3 voting")
        self.page.expect("#locks", "No lock is held")
        # The command prints its token, and holds the lock until its input is closed.
        command = [SOTTO, "lock", "--target", f"{self.folder}/gw-2/admin.sock", "--wait", "20s",
                   "vip", "--", "sh", "-c", "echo $SOTTO_LOCK_TOKEN; cat"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              text=True) as holder:
            token = int(holder.stdout.readline())
            self.page.expect("#locks tr", "vip gw-2 held ", f" s {token} ", "s of 10 s")
        self.assertEqual(holder.returncode, 0)
        self.page.expect("#locks", "No lock is held")

    def test_3_the_cli_accepts_every_command_on_the_page(self):
        commands, headings = set(), set()
        for view in VIEWS:
            self.page.go(view)
            own = wait_for(f"#/{view} shows its own command",
                           lambda: set(self.page.texts(".heading code.command")) - headings)
            headings.update(own)
            commands.update(self.page.texts("code.command"))
        self.assertGreaterEqual(len(commands), 8)
        for command in commands:
            # -f would follow events until it is stopped.
            words = [word for word in command.split()[1:] if word != "-f"]
            done = self.cluster.execute([SOTTO, *words], self.cluster.host("gw-1").environment)
            self.assertIn(done.returncode, (0, 1), f"{command}: {done.stderr}")  # 2: usage error

    def test_3_untrusted_text_from_members_is_escaped(self):
        self.cluster.sotto("tags", "set", f"note={HOSTILE}",
                           "--target", f"{self.folder}/gw-2/admin.sock")
        self.cluster.sotto("event", "deploy", HOSTILE)
        for view, selector in (("members", "#members"), ("events", "#events")):
            self.page.go(view)
            self.page.expect(selector, HOSTILE)
        self.page.expect("#events", f"was updated tags: note={HOSTILE}")
        self.assertNotIn("hacked", self.driver.title)
        self.assertEqual(self.driver.find_elements(By.CSS_SELECTOR, "main img"), [])

    def test_3_a_daemon_event_is_shown_as_a_sentence(self):
        self.page.go("events")
        self.page.expect("#events", "gw-1 reports that it admitted gw-2 with certificate ")
        self.cluster.sotto("event", "--no-coalesce", "sotto:evicted", "gw-2")
        self.page.expect("#events", "gw-1 sent user event sotto:evicted gw-2")
        self.assertNotIn("reports that it evicted", self.page.text("#events"))

    def test_4_a_killed_member_is_shown_dead_as_soon_as_the_node_knows(self):
        self.page.go("members")
        self.cluster.processes["gw-3"].send_signal(signal.SIGKILL)

        def node_knows():
            told = json.loads(self.cluster.sotto("members", "--all", "-o", "json"))
            return {"gw-3": "dead"}.items() <= {row["name"]: row["state"]
                                                for row in told["data"]}.items()
        wait_for("gw-1 knows", node_knows, 30)
        wait_for("the page knows", lambda: self.state_of("gw-3") == "dead", 2)
        # gw-3 is a lock voter, so gw-1 warns too.
        wait_for("the tab shows it",
                 lambda: self.driver.title.endswith("degraded, 1 dead, node warning"))
        self.page.go("members/gw-3")
        self.page.expect("#suspicions", "Declared dead", "reported suspect")
        self.page.expect("#instances", "web member dead")
        self.page.go("locks")
        self.page.expect("main", "LOCK_VOTER_DOWN", "2 of 3 voting", "gw-3 unreachable")

    def test_5_a_node_restart_duplicates_no_event(self):
        def told():
            return self.page.text("#events").count("user event deploy")
        self.page.go("events")
        wait_for("the events are shown", told)
        self.assertEqual(told(), 1)
        self.cluster.processes["gw-1"].send_signal(signal.SIGUSR1)
        wait_for("gw-1 has ended", lambda: self.cluster.processes["gw-1"].poll() is not None)
        self.page.expect("#banner", "No updates")
        self.page.expect("#health", "Unknown")
        self.cluster.start("gw-1")
        # The voter gw-3 is dead, so gw-1 is healthy only until it notices that.
        wait_for("the page gets updates", lambda: "Unknown" not in self.page.text("#health"))
        self.cluster.sotto("event", "again", "v8")
        self.page.expect("#events", "again v8")
        self.assertEqual(told(), 1)

    def test_5_dark_mode_and_small_screens(self):
        def back():
            return self.driver.execute_script(
                "return getComputedStyle(document.querySelector('.card')).backgroundColor")
        light = back()
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {
            "features": [{"name": "prefers-color-scheme", "value": "dark"}]})
        self.assertNotEqual(back(), light)
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {
            "width": 390, "height": 844, "deviceScaleFactor": 1, "mobile": True})
        width = wait_for("the page is laid out anew", lambda: self.driver.execute_script(
            "return document.documentElement.scrollWidth <= 390 && 390"))
        self.assertEqual(width, 390)
        if "SOTTO_SHOTS" in os.environ:
            self.driver.save_screenshot(os.environ["SOTTO_SHOTS"] + "/small.png")
        self.driver.execute_cdp_cmd("Emulation.clearDeviceMetricsOverride", {})

    def test_6_no_external_request_and_no_console_error(self):
        asked = set()
        for line in self.driver.get_log("performance"):
            message = json.loads(line["message"])["message"]
            if message["method"] == "Network.requestWillBeSent":
                asked.add(message["params"]["request"]["url"])
        self.assertTrue(asked)
        strange = [url for url in asked if not url.startswith((self.cluster.url, "data:"))]
        self.assertEqual(strange, [])
        errors = [line for line in self.driver.get_log("browser")
                  if line["level"] == "SEVERE" and "401" not in line["message"]]
        self.assertEqual(errors, [])

    def follow_link_from_another_site(self, url):
        self.driver.get(f"data:text/html,<a href='{urllib.parse.quote(url)}'>wiki</a>")
        self.driver.find_element(By.LINK_TEXT, "wiki").click()

    def test_7_a_link_from_another_site_keeps_the_login(self):
        self.assertEqual([cookie["sameSite"] for cookie in self.driver.get_cookies()], ["Strict"])
        self.follow_link_from_another_site(self.cluster.url + "/#/members/gw-2")
        self.page.expect("h1", "gw-2")
        self.follow_link_from_another_site(self.cluster.url + "/api/state")
        self.page.expect("body", "Authentication required")

    def test_7_programs_read_with_a_token(self):
        request = urllib.request.Request(self.cluster.url + "/api/state",
                                         headers={"Authorization": f"Bearer {self.cluster.token}"})
        state = json.load(urllib.request.urlopen(request, timeout=5))
        self.assertEqual(state["nodes"][0]["status"]["data"]["cluster"], "edge")

    def test_7_a_stream_ends_with_its_session(self):
        form = urllib.parse.urlencode({"user": "alice", "password": PASSWORD})
        web = http.client.HTTPConnection("127.0.0.1", self.cluster.port, timeout=20)
        web.request("POST", "/login", form)
        headers = {"Cookie": web.getresponse().headers["Set-Cookie"].split(";")[0]}
        stream = http.client.HTTPConnection("127.0.0.1", self.cluster.port, timeout=20)
        stream.request("GET", "/api/stream", headers=headers)
        answer = stream.getresponse()
        self.assertEqual((answer.status, answer.readline()), (200, b"event: part\n"))
        other = http.client.HTTPConnection("127.0.0.1", self.cluster.port, timeout=20)
        other.request("POST", "/logout", headers=headers)
        self.assertEqual(other.getresponse().status, 303)
        answer.read()  # reads to the end; a stream that stayed open would time out
        for one in (web, stream, other):
            one.close()

    def test_7_a_slow_logout_is_not_cancelled(self):
        """The session ends before the answer to the logout, which waits for the disk."""
        logging_out, noticed = threading.Event(), threading.Event()
        later = []

        def hold_logout(line):
            if line == b"POST /logout":
                logging_out.set()
                noticed.wait(60)
            elif logging_out.is_set():
                later.append(line)
                # After the session's 401, the page either reloads or opens its stream again.
                reacts = line.startswith((b"GET /api/stream", b"GET /login"))
                if reacts and b"GET /api/session" in later:
                    noticed.set()

        with relay(self.cluster.port, hold_logout) as port:
            self.driver.execute_cdp_cmd("Network.clearBrowserCookies", {})
            self.log_in(f"http://127.0.0.1:{port}")
            wait_for("the page is shown", lambda: self.state_of("gw-1") == "alive")
            self.page.click("form button")
            wait_for("the login form is shown", lambda: "/login" in self.driver.current_url, 60)
            self.assertTrue(noticed.is_set())
            self.assertEqual(self.driver.get_cookies(), [])

    def test_8_the_dashboard_gives_advice_about_itself(self):
        self.cluster.spawn("dashboard", self.cluster.cli("gw-1", "dashboard", "--no-open"))
        link = wait_for("the link", lambda: re.search(
            r"(http://\S+/)open\S+\n", self.cluster.log("dashboard")))
        self.driver.get(link[1])
        self.page.expect("main", "needs a new link", "sotto dashboard")
        self.assertEqual(self.page.texts("form"), [])
        for _ in range(2):  # the second time, the link is used up, but the session exists
            self.follow_link_from_another_site(link[0].strip())
            self.page.expect("#node", "gw-1")
        self.cluster.stop("dashboard", signal.SIGINT)
        self.page.expect("#banner", "No connection to sotto dashboard")
        self.assertEqual(self.page.texts("#banner .command"), ["sotto dashboard"])
        self.driver.execute_cdp_cmd("Network.clearBrowserCookies", {})

    def test_8_behind_nginx(self):
        with open(f"{ROOT}/docs/web-ui.md", encoding="utf-8") as file:
            server = re.search(r"```nginx\n(.*?)```", file.read(), re.S)[1]
        port = free_port()
        self.make_certificate("tls")
        for old, new in (("443", f"127.0.0.1:{port}"), ("7980", str(self.cluster.port)),
                         ("/etc/ssl/page.crt", f"{self.folder}/tls.crt"),
                         ("/etc/ssl/page.key", f"{self.folder}/tls.key")):
            self.assertIn(old, server)
            server = server.replace(old, new)
        location = re.search(r"  location / \{.*?\}\n", server, re.S)[0]
        under_path = location.replace("location /", "location /sotto/").replace(
            f":{self.cluster.port};", f":{self.cluster.port}/;")
        server += server.replace(location, under_path).replace(
            "server {", "server { server_name 127.0.0.1;")
        with open(f"{self.folder}/nginx.conf", "w", encoding="utf-8") as file:
            file.write(f"daemon off; pid {self.folder}/nginx.pid; error_log stderr;\nevents {{}}\n"
                       f"http {{ access_log off; {server} }}\n")
        self.cluster.spawn("nginx", ["nginx", "-c", f"{self.folder}/nginx.conf"])
        wait_for("nginx listens", lambda: listens(port))
        self.log_in(f"https://localhost:{port}")
        wait_for("events come through", lambda: self.state_of("gw-1") == "alive")
        self.driver.execute_cdp_cmd("Network.clearBrowserCookies", {})
        url = f"https://127.0.0.1:{port}/sotto"
        self.log_in(url)
        wait_for("it works under a path", lambda: self.state_of("gw-1") == "alive")
        self.assertEqual([cookie["path"] for cookie in self.driver.get_cookies()], ["/sotto"])
        self.page.click("form button")
        wait_for("the logout stays under the path",
                 lambda: self.driver.current_url == url + "/login")

    def make_certificate(self, name):
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                        "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=localhost", "-keyout",
                        f"{self.folder}/{name}.key", "-out", f"{self.folder}/{name}.crt"],
                       check=True, stderr=subprocess.DEVNULL)
        with open(f"{self.folder}/{name}.crt", encoding="ascii") as file:
            return file.read()

    def test_9_https_with_a_certificate_that_is_renewed(self):
        first = self.make_certificate("own")
        port = free_port()
        with open(f"{self.folder}/own.toml", "w", encoding="utf-8") as file:
            file.write(f"""[web]
bind = "127.0.0.1:{port}"
nodes = ["{self.folder}/gw-1/admin.sock"]
certificate = "{self.folder}/own.crt"
key = "{self.folder}/own.key"
""")
        self.cluster.spawn("own", [WEB, "--config", f"{self.folder}/own.toml"])
        wait_for("HTTPS listens", lambda: listens(port))

        def shown():
            return ssl.get_server_certificate(("127.0.0.1", port))
        self.assertEqual(shown(), first)
        second = self.make_certificate("own")
        self.assertNotEqual(first, second)
        self.cluster.processes["own"].send_signal(signal.SIGHUP)
        wait_for("the new one is shown", lambda: shown() == second)
        self.driver.get(f"https://127.0.0.1:{port}/#/members")  # no login is required
        wait_for("the page works", lambda: self.state_of("gw-1") == "alive")


class ServerTest(unittest.TestCase):
    """sotto-web alone, without a browser or a node."""

    USERS = ('[users]\nalice = "$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW"\n'
             f'[tokens]\nbot = "sha256:{hashlib.sha256(b"token").hexdigest()}"\n')
    RIGHT, WRONG = "user=alice&password=U*U", "user=alice&password=no"
    TLS = 'certificate = "web.crt"\nkey = "web.key"\n'

    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(temporary_directory()))
        self.port, self.log = free_port(), self.folder / "log"
        self.command = [WEB, "--config", self.folder / "web.toml"]
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                        "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=localhost", "-keyout",
                        "web.key", "-out", "web.crt"],
                       cwd=self.folder, check=True, stderr=subprocess.DEVNULL)

    def configure(self, more="", users=USERS, encoding="utf-8"):
        (self.folder / "web.toml").write_text(
            f'[web]\nbind = "127.0.0.1:{self.port}"\nnodes = ["none.sock"]\n'
            f'cookie_secret = "secret"\n{more}{users}', encoding=encoding)

    def start(self, **env):
        with open(self.log, "wb") as log:
            self.web = subprocess.Popen(self.command, stderr=log, env=env)
        self.addCleanup(self.web.wait)
        self.addCleanup(self.web.kill)
        self.expect_log("is listening")

    def expect_log(self, text, start=0):
        wait_for(f"the log has {text}", lambda: text in self.log.read_text()[start:], 60)

    def reload(self, expected):
        start = len(self.log.read_text())
        self.web.send_signal(signal.SIGHUP)
        self.expect_log(expected, start)

    def ask(self, method, path, body=None, headers=None, tls=False):
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        web = (http.client.HTTPSConnection("127.0.0.1", self.port, timeout=60, context=context)
               if tls else http.client.HTTPConnection("127.0.0.1", self.port, timeout=60))
        with contextlib.closing(web):
            web.request(method, path, body, headers or {})
            with web.getresponse() as answer:
                is_page = answer.headers.get_content_type() == "text/html"
                answer.page = answer.read().decode() if is_page else ""
                return answer

    def log_in(self):
        answer = self.ask("POST", "/login", self.RIGHT)
        return {"Cookie": answer.headers["Set-Cookie"].split(";")[0]}

    def test_files_from_windows_and_yaml(self):
        self.configure(self.TLS, encoding="utf-16")
        for name, encoding in (("web.crt", "utf-16"), ("web.key", "utf-8-sig")):
            text = textwrap.indent((self.folder / name).read_text(), "    ")
            (self.folder / name).write_text(text, encoding=encoding, newline="\r\n")
        (self.folder / "secret").touch(0o600)
        (self.folder / "secret").write_text("q83vEjRWeJCrze8SNFZ4kKvN7xI0VniQq83vEjRWeJA= \n")
        self.start()
        self.assertEqual(self.ask("POST", "/login", self.RIGHT, tls=True).status, 303)

    def test_a_configuration_error_exits_78(self):
        subprocess.run(["openssl", "pkey", "-in", "web.key", "-aes128", "-passout", "pass:abcd",
                        "-out", "locked.key"], cwd=self.folder, check=True)
        for more, cause in ((self.TLS.replace("web.crt", "none.crt"), "FILE_MISSING"),
                            (self.TLS.replace("web.key", "locked.key"), "passphrase"),
                            (self.TLS.replace("web.crt", "web.key"), "expected a certificate"),
                            (self.TLS.replace("web.key", "-----BEGIN"), "SECRET_SOURCE_INVALID"),
                            ("a." * 60000 + "a = 1\n", "dot-separated parts")):
            self.configure(more)
            done = subprocess.run(self.command, capture_output=True, text=True, timeout=60,
                                  check=False)
            self.assertEqual(done.returncode, 78, done.stderr)
            self.assertIn(cause, done.stderr)

    def test_a_port_in_use_may_be_retried(self):
        self.configure()
        self.start()
        self.assertEqual(subprocess.run(self.command, capture_output=True, timeout=60,
                                        check=False).returncode, 1)

    def test_a_reload_adds_protection_and_never_removes_it(self):
        self.configure(users="")
        self.start()
        self.configure("behind_proxy = true\n")
        self.reload("reloaded")
        self.assertIn("; Secure", self.ask("POST", "/login", self.RIGHT).headers["Set-Cookie"])
        self.configure(self.TLS)
        self.reload("https://")
        for more, users in (("", self.USERS), (self.TLS, "")):
            self.configure(more, users)
            self.reload("WEB_NEEDS_RESTART")
            self.assertEqual(self.ask("GET", "/api/state", tls=True).status, 401)
        self.port = free_port()
        self.configure(self.TLS)
        self.reload("restart sotto-web to apply the change to bind")

    def test_the_reload_option_reports_the_result(self):
        self.configure()
        self.start()
        for more, users, status in (("", self.USERS, 0), ("misspelled = 1\n", self.USERS, 78),
                                    ("", "", 78), (self.TLS, self.USERS, 0)):
            self.configure(more, users)
            done = subprocess.run([WEB, "--reload", str(self.web.pid)], capture_output=True,
                                  text=True, timeout=90, check=False)
            self.assertEqual(done.returncode, status, done.stderr)
        self.assertEqual(self.ask("GET", "/api/state", tls=True).status, 401)

    def test_systemd_is_notified_when_it_listens(self):
        manager = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        manager.bind(f"\0sotto-web-test-{self.port}")
        manager.settimeout(60)
        self.configure()
        self.start(NOTIFY_SOCKET=f"@sotto-web-test-{self.port}")
        self.assertEqual(manager.recv(100), b"READY=1")

    def test_the_journal_gets_priorities(self):
        self.configure()
        self.log.touch()
        self.start(JOURNAL_STREAM=f"{self.log.stat().st_dev}:{self.log.stat().st_ino}")
        self.configure("misspelled = 1\n")
        self.reload("<3>  do ")
        self.assertRegex(self.log.read_text(), r"\A<6>sotto-web is listening.*\n(<3>.*\n)+\Z")

    def test_only_wrong_passwords_count(self):
        self.configure("behind_proxy = true\n")
        self.start()

        def statuses(form):
            def ask(number):
                return self.ask("POST", "/login", form,
                                {"X-Forwarded-For": f"[2001:db8::{number}]:{number}"}).status
            with concurrent.futures.ThreadPoolExecutor(12) as pool:
                return sorted(pool.map(ask, range(1, 13)))
        self.assertEqual(statuses(self.RIGHT), [303] * 12)
        begin = time.monotonic()
        checked = statuses(self.WRONG).count(401)
        self.assertIn(checked, range(5, 6 + int((time.monotonic() - begin) / 10)))
        self.assertEqual(self.ask("POST", "/login", self.RIGHT).status, 303, "another address")

    def test_a_refused_login_keeps_the_form_and_the_name(self):
        self.configure()
        self.start()
        form = urllib.parse.urlencode({"user": 'a"<b>&', "password": "no"})
        field = 'value="a&quot;&lt;b>&amp;"'
        self.assertIn(field, self.ask("POST", "/login", form).page)

        def limited():
            answer = self.ask("POST", "/login", form)
            return answer.status == 429 and [answer.page]
        [page] = wait_for("the limit applies", limited)
        self.assertIn("Too many login attempts", page)
        self.assertIn(field, page)

    def test_the_form_says_if_no_user_exists(self):
        self.configure(users=self.USERS[self.USERS.index("[tokens]"):])
        self.start()
        self.assertIn("sotto mkpasswd", self.ask("GET", "/login").page)

    def test_a_logout_survives_a_restart(self):
        self.configure()
        self.start()
        ended, kept = self.log_in(), self.log_in()
        self.assertEqual(self.ask("POST", "/logout", headers=ended).status, 303)
        self.web.kill()
        self.web.wait()
        self.start()
        self.assertEqual(self.ask("GET", "/api/state", headers=ended).status, 401)
        self.assertEqual(self.ask("GET", "/api/state", headers=kept).status, 200)

    def test_a_logout_that_cannot_be_stored_is_logged(self):
        self.configure('logout_file = "none/logouts"\n')
        self.start()
        cookie = self.log_in()
        self.ask("POST", "/logout", headers=cookie)
        self.expect_log("a logout lasts only until sotto-web restarts")
        self.assertEqual(self.ask("GET", "/api/state", headers=cookie).status, 401)

    def test_http_conventions(self):
        self.configure()
        self.start()
        token = {"Authorization": "bearer  token"}
        self.assertIn("Bearer", self.ask("GET", "/api/state").headers["WWW-Authenticate"])
        self.assertEqual(self.ask("HEAD", "/api/stream", headers=token).status, 200)
        self.assertEqual(self.ask("GET", "/api/stream", headers=token)
                         .headers["X-Accel-Buffering"], "no")
        own = f"http://127.0.0.1:{self.port}"
        self.assertEqual(self.ask("GET", own + "/api/state", headers=token).status, 200)
        for headers, status in (({"Origin": own}, 303), ({"Origin": "http://other.test"}, 403),
                                ({"Origin": "null"}, 403), ({"Sec-Fetch-Site": "cross-site"}, 403)):
            self.assertEqual(self.ask("POST", "/login", self.RIGHT, headers).status, status)


def watch_demo():
    """Returns the overview's verdict once it shows both sides of the demo's partition."""
    page = Browser()
    # On a terminal, the demo keeps a partition until a key heals it.
    ours, theirs = pty.openpty()
    demo = subprocess.Popen([SOTTO, "demo", "--sottod", SOTTOD], stdin=theirs, stdout=theirs,
                            stderr=theirs)
    with open(ours, encoding="utf-8") as screen, demo:
        os.close(theirs)
        try:
            shown = "".join(itertools.takewhile(lambda line: "[q]" not in line, screen))
            page.driver.get(re.search(r"http://[\w.:/?=#-]+", shown)[0])
            wait_for("the demo reads keys", lambda: not termios.tcgetattr(ours)[3] & termios.ICANON)
            os.write(ours, b"p")

            def verdict():
                title, *sides = page.texts("#cluster h2, .split .group") or [""]
                return sorted(sides) == ["n1, n2 see n1 n2", "n3, n4, n5 see n3 n4 n5"] and title
            return wait_for("two sides", verdict, 60)
        finally:
            page.driver.quit()
            demo.send_signal(signal.SIGINT)
            with contextlib.suppress(OSError):  # how Linux reports the end of a terminal
                screen.read()


@functools.cache
def demo_verdict():
    """The demo mostly waits, so it runs beside the other tests."""
    return concurrent.futures.ThreadPoolExecutor(1).submit(watch_demo)


def setUpModule():
    demo_verdict()


class WithDemoTest(unittest.TestCase):
    def test_a_partition_is_shown_as_two_views(self):
        self.assertEqual(demo_verdict().result(), "Partitioned")


if __name__ == "__main__":
    unittest.main()
