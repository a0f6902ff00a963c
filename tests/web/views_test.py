#!/usr/bin/python3
"""Each view of the web UI in Chromium, on fake nodes, under a path prefix of nginx.

  tests/web/views_test.py      needs bazel-bin/cmd/web/sotto-web
"""

import http.client
import json
import os
import pathlib
import re
import signal
import socket
import sys
import unittest
import urllib.error
import urllib.parse
import urllib.request

from fake_node import DAY_S, KEY, NEW_KEY, instance, utc
from page_support import HOSTILE, FakeSite, large_site, listens, shared_browser
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from local_cluster import Processes, free_port, temporary_directory  # noqa: E402
from waiting import wait_for  # noqa: E402

NAMES = ["gw-1", "gw-2", "web-1", "web-2", "web-10"]
LONG_NAME = "ip-10-0-143-27.eu-central-1.compute.internal"
VIEWS = ["", "members", "members/web-2", "services", "services/web", "keys", "network", "events",
         "locks"]


def leases(state, name, holder, confirmed, voter_state):
    return {"state": state, "voters": [
        {"name": "gw-1", "state": "voting", "wait_s": 0},
        {"name": holder, "state": voter_state, "wait_s": 30 if voter_state == "waiting" else 0}],
        "leases": [{"name": name, "member": holder, "token": 7, "ttl_s": 10, "remaining_s": 8.6,
                    "confirmed": confirmed}]}


def with_a_lock(node):
    node.responses["/v1/leases"] = leases("ok", "vip", "gw-2", True, "voting")


def troubled(node):
    """A dead host, a failing check, a blocked path and a blocked rotation. gw-1 is healthy."""
    data = node.responses
    node.add_user_event("gw-2", "deploy", "v7", age_s=900)
    node.add_user_event("gw-1", "sotto:evicted", "old-1", detail="reports that it evicted old-1")
    node.kill("web-2", 600)
    data["/v1/services"][4].update(status="failing", reason="refused", served=False)
    data["/v1/state"] = [{"member": "web-1", "values": {"deploy/version": "v7"},
                          "values_base64": {"blob": "/w=="}}]
    # The fresh short-lived certificate expires first, but it is no problem.
    for number, days, expiry in ((0, 5, "ok"), (1, 10.5, "soon")):
        end = data["/v1/members"][number]["certificate_not_after"] = utc(days * DAY_S)
        data["/v1/certs/members"][number].update(not_after=end, expiry=expiry)
    data["/v1/reach"]["rows"]["gw-2"]["web-1"] = "tcp"
    data["/v1/reach"]["findings"] = [{"from": "gw-2", "to": "web-1", "what": "tcp_only",
                                      "text": "UDP gets no reply", "fix": "allow UDP port 7950"}]
    data["/v1/leases"] = leases("ok", "vip", "gw-2", True, "waiting")
    data["/v1/certs/members"][0]["issuer"] = r"CN=M\C3\BCller\E2\80\AE"
    keys = data["/v1/keys/status"]
    keys["next"] = {"generation": 5, "id": NEW_KEY}
    keys["security"]["unmet"] = [{"code": "KEY_EXPOSED", "message": "old-1 has the active key"}]
    node.add_finding("KEY_EXPOSED", "red", "keys", "old-1 has the active key")
    node.add_finding("SERVICE_FAILING", "yellow", "services", "web fails on web-10",
                     subject="web", command="sotto services web")
    for holder in keys["members"][:3]:
        holder.update(held=5, held_id=NEW_KEY)


def minority(node):
    for name in NAMES[2:]:
        node.kill(name, 60)
    node.responses["/v1/status"]["standing"]["minority"] = True
    node.responses["/v1/leases"] = leases("no_majority", "vip", "web-1", False, "unreachable")
    node.add_finding("LOCK_NO_MAJORITY", "red", "locks", "no lock can be acquired")
    node.errors["/v1/services"] = (503, "STATE_NOT_READY", "the node has not synchronized yet")
    node.errors["/v1/keys/status"] = (500, "DB_UNAVAILABLE", "the database does not answer")


def earlier_release(node):
    without_services(node)
    node.responses["/v1/status"]["version"] = "0.1.0"
    del node.responses["/v1/status"]["findings"], node.responses["/v1/leases"]
    del node.responses["/v1/keys/status"]["security"]


def without_services(node):
    """Like the read-only socket, which refuses an unknown route as not permitted."""
    for path in ("/v1/services", "/v1/state"):
        node.errors[path] = (403, "NOT_PERMITTED", "admin.view_socket is read-only")


def hostile(node):
    """HTML in every field that a user, a member or a database controls."""
    def html(field):
        return field + HOSTILE
    data, name = node.responses, html("name")
    data["/v1/members"][1].update(tags={html("tag"): html("value")}, version=html("version"),
                                  addresses=[html("address")])
    data["/v1/status"]["cluster"] = html("cluster")
    node.add_finding("HANDLER_TROUBLE", "yellow", "handlers", html("note"))
    node.add_finding("KEY_PLAIN", "yellow", "keys", html("blocked"))
    node.add_finding("SERVICE_FAILING", "yellow", "services", html("service"),
                     subject=html("service"))
    data["/v1/services"] = [{**instance(html("service"), data["/v1/members"][1], "failing",
                                        html("reason")),
                             "id": html("id"), "labels": {html("label"): html("text")}}]
    data["/v1/state"] = [{"member": name, "values": {html("key"): html("state")},
                          "values_base64": {}}]
    data["/v1/keys/status"]["blocked"] = {"code": "KEY_PLAIN", "message": html("blocked")}
    data["/v1/keys/status"]["members"][1]["trouble"] = html("trouble")
    data["/v1/keys/history"][0]["actor"] = html("actor")
    data["/v1/certs/members"][1]["issuer"] = html("issuer")
    data["/v1/reach"]["findings"] = [{"from": name, "to": "gw-1", "what": "nothing",
                                      "text": html("finding"), "fix": html("fix")}]
    data["/v1/leases"] = leases("ok", html("lock"), name, True, "voting")
    node.cases[name] = [{"began": utc(), "ended": None, "end": "open", "accusers": [
        {"name": html("accuser"), "said": "suspect", "text": html("evidence")}]}]
    node.add_event("suspected", name, by=[html("by")], detail=html("detail"))
    node.add_user_event(name, html("event"), html("payload"))


def long_texts(node):
    """For a cluster whose second member is LONG_NAME."""
    data = node.responses
    data["/v1/members"][1]["tags"] = {"image": "registry.example/" + "a" * 90, "owner": "b" * 90}
    data["/v1/services"][1]["service"] = "gw"
    data["/v1/leases"] = leases("ok", "vip", LONG_NAME, True, "voting")
    node.add_user_event("gw-1", "deploy", "first line\nsecond line")
    node.add_event("suspected", LONG_NAME, by=["gw-1"])


class SiteTest(unittest.TestCase):
    """Serves each site of make_sites() under /ui/NAME/."""

    @classmethod
    def setUpClass(cls):
        folder = pathlib.Path(cls.enterClassContext(temporary_directory()))
        cls.sites = {name: cls.enterClassContext(site) for name, site in cls.make_sites(folder)}
        cls.port = free_port()
        locations = "".join(f"location /ui/{name}/ {{ proxy_pass {site.url}; }}"
                            for name, site in cls.sites.items())
        # Under root, the workers would otherwise run as a user whom sotto-web refuses.
        (folder / "nginx.conf").write_text(
            f"user root; daemon off; pid {folder}/nginx.pid; error_log stderr; events {{}} http {{"
            "access_log off; proxy_http_version 1.1; proxy_buffering off;"
            f"server {{ listen 127.0.0.1:{cls.port}; {locations} }} }}")
        processes = cls.enterClassContext(Processes(str(folder)))
        processes.spawn("nginx", ["nginx", "-c", f"{folder}/nginx.conf"])
        cls.browser = shared_browser()
        cls.browser.driver.get_log("browser")  # discards the messages of earlier tests
        cls.addClassCleanup(cls.browser.driver.get, "about:blank")
        wait_for("nginx listens", lambda: listens(cls.port))
        for name in cls.sites:
            cls.fetch(name, "api/state")  # starts the requests that are made only for a reader

    def tearDown(self):
        self.assertEqual([line for line in self.browser.driver.get_log("browser")
                          if line["level"] == "SEVERE"], [])

    @classmethod
    def fetch(cls, site, path):
        with urllib.request.urlopen(cls.sites[site].url + path, timeout=20) as response:
            return json.load(response)

    def open(self, site, view=""):
        self.browser.driver.get(f"http://127.0.0.1:{self.port}/ui/{site}/#/{view}")
        return self.browser

    def expect_names(self, names):
        wait_for(f"the rows are {names}", lambda: self.browser.texts("tbody a.name") == names)

    def wait_until_loaded(self):
        wait_for("the view has loaded", lambda: self.browser.text("h1") and not re.search(
            "Loading…|Connecting…", self.browser.text("body")))


class ViewsTest(SiteTest):
    @staticmethod
    def make_sites(folder):
        for prepare in (troubled, minority, earlier_release, without_services, hostile):
            names = ["gw-1", "name" + HOSTILE] if prepare is hostile else NAMES
            yield prepare.__name__, FakeSite(folder / prepare.__name__, names, prepare)
        yield "long", FakeSite(folder / "long", ["gw-1", LONG_NAME], long_texts)

    def test_the_overview_separates_the_cluster_from_this_node(self):
        page = self.open("troubled")
        page.expect("#cluster", "Degraded", "gw-1 sees 4 of 5 members as alive", "Dead · 1 web-2")
        page.expect("#node .badge", "healthy")
        page.expect(".tile", "4 / 5", "1 / 2", "12 days", "10 days")
        page.expect("#attention .command", "sotto members show web-2", "sotto services web",
                    "sotto reach", "sotto certs", "sotto explain KEY_EXPOSED")
        self.assertEqual(page.driver.title, "edge: degraded, 1 dead")
        page.expect("#health .critical", "Degraded")  # KEY_EXPOSED is critical
        self.assertEqual(page.texts(".split"), [])
        page.expect("#node", "Members that agree on the list 4 of 4")

    def test_a_minority_shows_both_sides(self):
        page = self.open("minority")
        page.expect("#cluster h2", "Partition or outage")
        self.assertEqual(page.texts(".split .group"),
                         ["Alive · 2 gw-1 gw-2", "Dead · 3 web-1 web-2 web-10"])

    def test_members_sort_filter_and_search(self):
        page = self.open("troubled", "members")
        self.expect_names(["web-2", "gw-1", "gw-2", "web-1", "web-10"])
        page.expect("tr[data-name=gw-1]", "issuer, voter")
        page.expect("tr[data-name=web-10]", "1 failing")
        page.click("th a", "Name")
        self.expect_names(NAMES)
        page.click("th a", "Name")
        self.expect_names(NAMES[::-1])
        page.click("a.chip", "role=web")
        self.expect_names(["web-10", "web-2", "web-1"])
        page.click(".choice a", "Alive")
        self.expect_names(["web-10", "web-1"])
        page.driver.find_element(By.CSS_SELECTOR, ".search").send_keys("FRA-3 web")
        self.expect_names(["web-1"])
        page.driver.refresh()
        self.expect_names(["web-1"])
        page.driver.back()
        self.expect_names(["web-10", "web-2", "web-1"])

    def test_the_page_of_a_member(self):
        page = self.open("troubled", "members/web-2")
        page.expect("#details", "dead for 10 min", "10.0.0.14:7950", "zone=fra-1", "0.9.0")
        page.expect("#certificate", "CN=edge CA")
        page.expect("#suspicions", "Declared dead after 4 s", "no UDP or TCP reply")
        page.expect("#instances", "member dead")
        page.go("members/web-1")
        page.expect("#state", "deploy/version v7", "blob base64: /w==")
        page.expect("#suspicions", "No recent suspicions")
        page.go("members/%zz")
        page.expect("main", "No such member")

    def test_services_and_their_instances(self):
        page = self.open("troubled", "services")
        page.expect("#services tr", "web degraded 1 of 3", "gw healthy 2 of 2")
        page.click("a.name", "web")
        page.expect("#instances tr", "web-10 web failing connection refused 10.0.0.15:8080",
                    "web-2 web member dead", "web-1 web passing")

    def test_a_failed_request_is_not_shown_as_an_empty_list(self):
        page = self.open("minority", "services")
        page.expect("#services", "Waiting for the cluster's state")
        page.go("keys")
        page.expect("#keys", "The database does not answer", "sotto explain DB_UNAVAILABLE")

    def test_an_unsupported_release_is_not_called_healthy(self):
        page = self.open("earlier_release", "services")
        page.expect("#services", "Not supported by this node", "version 0.1.0")
        page.go("members/gw-2")
        page.expect("#state", "Not supported by this node")
        page.expect("#suspicions", "No recent suspicions")
        self.assertNotIn("Locks", page.text("nav"))
        page.go("locks")
        page.expect("#locks", "Not supported by this node")
        page.go("keys")
        page.expect("#evictions", "No evictions")
        page.go("")
        page.expect("#cluster", "Unknown", "This node is too old")

    def test_an_unknown_route_is_requested_once_for_each_run_of_the_daemon(self):
        node = self.sites["without_services"].node
        wait_for("the status was polled again", lambda: node.requests["/v1/status"] > 2)
        self.assertEqual(node.requests["/v1/services"], 1)
        parts = self.fetch("without_services", "api/state")["nodes"][0]
        self.assertTrue(parts["errors"]["services"]["unsupported"])
        node.errors.clear()
        node.responses["/v1/status"]["boot_id"] = "02"
        node.add_event("announced", "gw-1")
        wait_for("the upgraded daemon is asked", lambda: node.requests["/v1/services"] > 1)

    def test_locks_and_their_voters(self):
        page = self.open("troubled")
        page.click("nav a", "Locks")
        page.expect("#locks tr", "vip gw-2 held 7")
        self.assertRegex(page.text("#locks td:last-child"), r"\A[0-8] s of 10 s\Z")
        page.expect("#voters", "1 of 2 voting")
        self.assertRegex(page.text("#voters"), r"gw-2 waiting grants no new lock for (2\d|30) s")
        page = self.open("minority", "locks")
        page.expect("main", "No lock can be acquired", "vip web-1 may be held", "web-1 unreachable")

    def test_keys_and_certificates(self):
        page = self.open("troubled", "keys")
        page.expect(".steps", "Installed 3 of 4", "Active 0 of 4", "removed on this node")
        page.expect("#keys tr", "web-10 not installed", f"gw-2 installed {NEW_KEY}", "web-2 dead")
        page.expect("#unmet", "old-1 has the active key")
        page.expect("#certificates tr", r"gw-1 alive issuer CN=Müller\E2\80\AE")
        page.expect("#evictions", "gw-1 reports that it evicted old-1")
        page.expect("#key-history", "activate")

    def test_the_network_view_has_history_when_it_loads(self):
        wait_for("two samples", lambda: len(self.fetch("troubled", "api/history")["t"]) > 1)
        page = self.open("troubled", "network")
        page.expect("#trips .legend", "median 0.5 ms", "maximum 0.7 ms")
        page.expect("#trips .scale", "0 ms")
        page.expect("#reach", "gw-2 to web-1", "allow UDP port 7950")
        page.expect(".matrix tr", "gw-2 ● ◐ ● ✕")
        # The member died 10 minutes ago: a sixth of an hour, and all of 5 minutes.
        width = "return document.querySelector('.lane .bar.dead')?.getBBox().width ?? 0"
        wait_for("the bar fits the hour", lambda: 165 < page.run(width) < 250)
        self.assertRegex(page.text(".timeline .axis text"), r"\A(\d\d:\d\d\n){2,}\d\d:\d\d\Z")
        page.click(".choice a", "5 min")
        wait_for("the bar fills the lane", lambda: page.run(width) == 1000)

    def test_events_filter_and_pause(self):
        page = self.open("troubled", "events?severity=critical")
        wait_for("one event", lambda: len(page.texts("#events li")) == 1)
        page.expect("#events", "web-2 was declared dead (reported by gw-1)")
        page.go("events?type=user")
        page.expect("#events", "gw-2 sent user event deploy v7", "1–1 of 1")
        page.click("#pause")
        self.sites["troubled"].node.add_user_event("gw-2", "deploy", "v8")
        page.expect(".toolbar", "Paused, 1 newer")
        self.assertNotIn("v8", page.text("#events"))
        page.click("#pause")
        page.expect("#events", "deploy v8")

    def test_html_stays_text_in_every_view(self):
        name, service = (urllib.parse.quote(word + HOSTILE, "") for word in ("name", "service"))
        for view, fields in {
                "": "cluster name note service finding blocked event payload",
                "members": "name tag value version address",
                f"members/{name}": "name tag address issuer accuser evidence key state id label",
                "services": "service name", f"services/{service}": "id reason label text",
                "locks": "lock name",
                "keys": "name blocked trouble actor issuer", "network": "name finding fix",
                "events": "name by detail event payload", f"events?member={name}&q=%3Cimg": "name",
                f"members?tag={name}": "name", f"members/x{name}": "xname"}.items():
            page = self.open("hostile", view)
            page.expect("body", *(field + HOSTILE for field in fields.split()))
            self.assertEqual(page.run("return [...document.images].map((one) => one.src)"),
                             [f"http://127.0.0.1:{self.port}/ui/hostile/logo.svg"])
        page.go(f"members/{name}")
        page.expect(".command", r"show 'name<img src=x onerror=document.title='\''hacked'\''>'")

    def test_every_view_fits_a_phone(self):
        self.addCleanup(self.browser.set_width, 1280)
        self.browser.set_width(390)
        for site, view in [*(("troubled", view) for view in VIEWS), ("hostile", "")]:
            page = self.open(site, view)
            self.wait_until_loaded()
            self.assertLessEqual(page.run("return document.documentElement.scrollWidth"), 390, view)

    def cut_off(self, selector):
        """The matches that are clipped, or that end outside their card."""
        return self.browser.run("""
            return [...document.querySelectorAll(arguments[0])].filter((one) =>
              one.scrollWidth > one.clientWidth + 1 || one.getBoundingClientRect().right >
                one.closest(".card").getBoundingClientRect().right).map((one) => one.innerText)""",
                                selector)

    def test_a_long_name_hides_no_state_on_a_phone(self):
        self.addCleanup(self.browser.set_width, 1280)
        self.browser.set_width(390)
        for view, card, parts in (
                ("members", "#members", ".badge"), ("keys", "#keys", ".badge"),
                ("services/gw", "#instances", ":is(.badge, .port)"), ("locks", "#locks", ".badge"),
                ("network", "#timeline", ".lane a"), ("", "#recent", ".text > div")):
            with self.subTest(view):
                self.open("long", view).expect(card, LONG_NAME)
                self.assertTrue(self.browser.texts(f"{card} {parts}"))
                self.assertEqual(self.cut_off(f"{card} {parts}"), [])

    def test_a_small_phone_shows_the_clusters_name(self):
        self.addCleanup(self.browser.set_width, 1280)
        self.browser.set_width(320)
        page = self.open("troubled", "")
        self.wait_until_loaded()
        self.assertTrue(page.run("document.querySelector('#health .badge').lastChild"
                                 "  .textContent = 'Needs attention';"
                                 "const name = document.querySelector('.brand strong');"
                                 "return name.scrollWidth <= name.clientWidth"))

    def test_long_tags_hide_nothing(self):
        page = self.open("long", "members")
        page.expect("#members", "owner=", "issuer, voter")
        self.assertEqual(self.cut_off("#members th"), [])
        page.go(f"members/{LONG_NAME}")
        page.expect("#details", "owner=")
        self.assertEqual(self.cut_off("#details .chip"), [])

    def test_a_payload_keeps_its_lines(self):
        page = self.open("long", "events?q=second")
        page.expect("#events", "1–1 of 1")
        self.assertEqual(page.run("return document.querySelector('#events p').innerText"),
                         "first line\nsecond line")

    def test_the_search_finds_the_words_on_the_screen(self):
        page = self.open("troubled", "events?q=Dead+web-2")
        page.expect("#events", "web-2 was declared dead", "1–1 of 1")

    def test_the_keyboard_and_the_theme_switch(self):
        page = self.open("troubled", "members?q=web-10")
        self.expect_names(["web-10"])
        page.run("document.querySelector('tbody a').focus();"
                 "dispatchEvent(new Event('hashchange'))")
        page.driver.switch_to.active_element.send_keys(Keys.ENTER)  # the redraw kept the focus
        page.expect("h1", "web-10")
        self.assertEqual(page.run("return document.activeElement.id"), "view")
        colour = "return getComputedStyle(document.body).color"
        before = page.run(colour)
        page.driver.find_element(By.ID, "theme").send_keys(Keys.ENTER)
        page.driver.refresh()
        self.assertNotEqual(page.run(colour), before)
        page.click("#theme")
        self.assertEqual(page.run(colour), before)

    def test_the_keyboard_scrolls_a_table(self):
        self.addCleanup(self.browser.set_width, 1280)
        self.browser.set_width(320)
        page = self.open("long", "services/gw")
        page.expect("#instances", "gw-1")
        region = page.driver.find_element(By.CSS_SELECTOR, "#instances .scroll")
        self.assertEqual(region.get_dom_attribute("tabindex"), "0")
        region.send_keys(Keys.ARROW_RIGHT)
        wait_for("the table scrolls", lambda: region.get_property("scrollLeft"))

    def test_invalid_parameters_are_refused(self):
        for path in ("events?before=x", "events?limit=-1", "events?severity=red", "events?type=x",
                     "member", "member?member=" + "x" * 256):
            with self.assertRaises(urllib.error.HTTPError) as refused:
                self.fetch("troubled", "api/" + path)
            self.assertEqual(refused.exception.code, http.client.BAD_REQUEST, path)
            if path == "events?type=x":
                self.assertIn(b"service", refused.exception.read())
            refused.exception.close()


class LiveUpdatesTest(unittest.TestCase):
    """Each test changes a healthy cluster of its own."""

    def start(self, prepare=lambda node: None):
        folder = pathlib.Path(self.enterContext(temporary_directory()))
        self.site = self.enterContext(FakeSite(folder / "node", NAMES, prepare))
        return self.site.node

    def open(self, view=""):
        page = shared_browser()
        self.addCleanup(page.driver.get, "about:blank")
        page.driver.get(f"{self.site.url}#/{view}")
        return page

    def test_unreadable_data_is_not_healthy(self):
        node, page = self.start(), self.open()
        page.expect("#health", "Healthy")
        for path, verdict, subject in (("leases", "Needs attention", "the locks"),
                                       ("services", "Needs attention", "the services"),
                                       ("members", "Unknown", "the member list")):
            node.errors[f"/v1/{path}"] = (500, "INTERNAL", "db-2 did not answer")
            node.add_event("announced", "gw-1")  # makes sotto-web poll at once
            page.expect("#cluster", verdict, f"Cannot read {subject}")
            page.expect("#attention", f"Cannot read {subject} db-2 did not answer")
        page.expect("main .banner", "This data is out of date")
        self.assertNotIn("Alive", page.text("#cluster"))
        node.errors.clear()
        node.add_event("announced", "gw-1")
        page.expect("#health", "Healthy")

    def test_the_verdict_has_the_level_of_the_worst_problem(self):
        node, page = self.start(), self.open()
        for level, shown in (("yellow", "warning"), ("red", "critical")):
            node.add_finding("SERVICE_FAILING", level, "services", f"gw is {level}", subject="gw")
            node.add_event("announced", "gw-1")
            page.expect(f"#health .{shown}", "Needs attention")
        page.expect("#cluster.critical", "is red")
        for one in node.responses["/v1/services"][2:]:
            one.update(status="draining", served=False)
        node.add_event("announced", "gw-1")
        page.go("services")
        page.expect("#services tr", "web no healthy instances")

    def test_an_old_reachability_result_is_ignored(self):
        def prepare(node):
            node.ages_s["/v1/reach"] = 3600
            node.responses["/v1/reach"]["findings"] = [
                {"from": "gw-2", "to": "web-1", "what": "nothing", "text": "no reply", "fix": ""}]
        self.start(prepare)
        page = self.open()
        wait_for("the page has the result", lambda: page.run(
            "return import('./store.js').then((store) => 'reach_summary' in store.nodes[0])"))
        page.go("network")
        page.expect("#reach", "Loading…")
        self.assertEqual(page.texts("nav .count"), [])
        page.go("")
        page.expect("#cluster", "Healthy", "The network paths are not tested yet")

    def test_the_verdict_includes_the_lock_voters(self):
        node, page = self.start(), self.open("locks")
        page.expect("#locks", "Locks are not set up")
        page.go("")
        page.expect("#cluster.ok", "Healthy")
        self.assertNotIn("Locks", page.text("nav"))
        node.responses["/v1/leases"] = leases("ok", "vip", "gw-2", False, "disk_failed")
        node.add_finding("LOCK_VOTER_DOWN", "yellow", "locks", "Lock voter gw-2 is down")
        page.expect("#attention", "sotto explain LOCK_VOTER_DOWN")
        page.expect("#cluster.warning", "Needs attention", "Lock voter gw-2 is down")
        page.expect("nav a", "Locks 1")

    def test_a_cut_off_node_without_voters_has_no_lock_problem(self):
        node, page = self.start(with_a_lock), self.open("locks")
        page.expect("#locks tr", "vip gw-2 held")
        node.responses["/v1/leases"] = {"state": "no_majority", "voters": [], "leases": []}
        page.expect("#locks", "Locks are not set up")
        page.go("")
        page.expect("#cluster.ok", "Healthy")
        self.assertNotIn("Locks", page.text("nav"))

    def test_a_lock_shows_the_age_of_its_holder(self):
        node, page = self.start(with_a_lock), self.open("locks")
        node.responses["/v1/leases"]["leases"][0]["age_s"] = 3 * 3600
        page.expect("#locks tr", "vip gw-2 held 3 h")

    def test_an_address_stays_listed_without_a_holder(self):
        vip = {"lock": "vip", "addresses": ["10.0.3.100/24"], "holder": "gw-2",
               "standbys": ["gw-1", "web-1"], "faults": [], "complete": True}

        def prepare(node):
            with_a_lock(node)
            node.responses["/v1/vips"] = [vip]
        node, page = self.start(prepare), self.open("locks")
        page.expect("#vips tr", "10.0.3.100/24 vip gw-2 gw-1, web-1")
        vip.update(holder=None, standbys=[], faults=["gw-2: <b>eth0</b> has no carrier"])
        page.expect("#vips tr", "10.0.3.100/24 vip none none gw-2: <b>eth0</b> has no carrier")
        node.errors["/v1/vips"] = (503, "STATE_NOT_READY", "not fetched yet")
        page.expect("#vips", "Cannot read virtual IP addresses")

    def test_old_lock_holders_are_not_shown(self):
        node, page = self.start(with_a_lock), self.open("locks")
        page.expect("#locks tr", "vip gw-2 held")
        node.responses["/v1/leases"]["leases"][0]["remaining_s"] = 4
        node.ages_s["/v1/leases"] = 5
        page.expect("#locks tr", "vip gw-2 may be held 7 0 s of 10 s")
        node.responses["/v1/leases"]["state"] = "no_majority"
        node.ages_s["/v1/leases"] = 11
        page.expect("#locks", "Loading…")
        self.assertNotIn("gw-2", page.text("main"))
        self.assertEqual(page.texts("nav .count"), [])

    def test_lock_holders_are_not_shown_while_a_request_fails(self):
        node, page = self.start(with_a_lock), self.open("locks")
        for path, selector, text in (("leases", "#locks", "Cannot read locks"),
                                     ("status", "#banner", "No updates from the node")):
            node.errors.clear()
            page.expect("#locks tr", "vip gw-2 held")
            node.errors[f"/v1/{path}"] = (500, "INTERNAL", "it failed")
            node.add_event("announced", "gw-1")
            page.expect(selector, text)
            self.assertNotIn("gw-2", page.text("main"))

    def test_a_stalled_database_does_not_delay_the_locks(self):
        node = self.start(lambda node: node.stalled.update(
            ("/v1/keys/status", "/v1/keys/history", "/v1/certs/members")))
        self.addCleanup(node.close)  # releases the stalled requests before sotto-web stops
        with urllib.request.urlopen(self.site.url + "api/stream", timeout=20):
            wait_for("the locks are polled twice", lambda: node.requests["/v1/leases"] > 1)
            self.assertEqual(node.requests["/v1/certs/members"], 0)

    def test_the_focus_stays_on_its_row(self):
        node = self.start(lambda node: node.add_event("joined", "web-1"))
        page = self.open()
        # The first two deaths add rows above the focus. The last one moves its row to the top.
        for view, selector, name, victim, row in (
                ("events", "#events li a", "web-1", "web-2", "web-2 was declared dead"),
                ("", "#attention li a", "web-2 is dead", "gw-2", "gw-2 is dead"),
                ("members", "#members tbody a.name", "web-10", "web-10", "web-10 dead")):
            page.go(view)
            page.expect(selector, name)
            page.run("[...document.querySelectorAll(arguments[0])]"
                     ".find((one) => one.textContent === arguments[1]).focus()", selector, name)
            node.kill(victim)
            page.expect(selector.split()[0], row)
            self.assertEqual(page.texts(":focus"), [name])
        self.assertEqual(page.texts("tbody a.name"), ["gw-2", "web-2", "web-10", "gw-1", "web-1"])

    def test_events_that_cannot_be_refreshed_have_a_warning(self):
        node = self.start(lambda node: node.add_event("joined", "web-1"))
        page = self.open("events")
        page.expect("#events", "web-1 joined")
        page.run("window.fetch = async () => new Response('Bad gateway', {status: 502})")
        node.add_event("left", "web-1")
        page.expect("#events", "This data is out of date. Bad gateway", "web-1 joined")

    def test_the_events_of_a_restarted_daemon_are_shown_once(self):
        node = self.start(lambda node: node.add_event("joined", "web-1", 60))
        page = self.open("events")
        page.expect("#events", "web-1 joined")
        wait_for("the stream is open", lambda: node.requests["/v1/stream"] == 1)
        with node.changed:  # the restarted daemon numbers its events from 1
            node.close_streams()
            node.events.clear()
            node.add_event("joined", "web-2")
            node.add_event("joined", "web-10")
        page.expect("#events", "web-1 joined", "web-2 joined", "web-10 joined")
        wait_for("the stream is open again", lambda: node.requests["/v1/stream"] == 2)
        node.close_streams()  # without a restart
        node.add_event("left", "gw-2")
        page.expect("#events", "gw-2 left", "1–4 of 4")

    def test_a_frozen_sotto_web_is_not_blamed_on_sottod(self):
        self.start()
        page = self.open()
        page.expect("#health", "Healthy")
        self.site.web.send_signal(signal.SIGSTOP)
        self.addCleanup(self.site.web.send_signal, signal.SIGCONT)
        # Moves the browser's clock past the time that the page waits for data.
        page.run("const real = Date.now; Date.now = () => real() + 11000")
        page.expect("#banner", "No connection to sotto-web", "systemctl status sotto-web")
        self.site.web.send_signal(signal.SIGCONT)
        page.expect("#health", "Healthy")

    def test_an_outage_is_reported_once(self):
        node, page = self.start(), self.open()
        for path, selector, text in (("leases", "#attention", "Cannot read the locks"),
                                     ("status", "#banner", "No updates from the node")):
            node.errors[f"/v1/{path}"] = (500, "INTERNAL", "it failed")
            node.add_event("announced", "gw-1")
            page.expect(selector, text)
        self.assertEqual(page.texts("#attention"), [])

    def test_a_service_whose_members_left_has_a_note(self):
        def prepare(node):
            for one in node.responses["/v1/services"][2:]:
                one.update(member_state="left", served=False)
        self.start(prepare)
        page = self.open()
        page.expect("#attention", "Notes", "Service web has no healthy instances",
                    "sotto services web")
        page.expect("#health", "Healthy")

    def test_unreported_keys_are_not_shown_as_missing(self):
        def prepare(node):
            keys = node.responses["/v1/keys/status"]
            keys["key_agreed"] = False
            for one in keys["members"][1:]:
                one.update(held=None, sealing=None, held_id=None, sealing_id=None, seen_s=None)
        self.start(prepare)
        page = self.open("keys")
        page.expect(".tile", "Used by all live members")
        page.expect("#keys", "Installed 5 of 5", "Active 5 of 5")
        self.assertNotIn("not reported", page.text("#keys"))
        page.go("members/gw-2")
        page.expect("#certificate", f"Active key {KEY}")

    def test_the_filters_add_up_after_an_eviction(self):
        self.start(lambda node: node.responses["/v1/members"][1].update(state="forgotten"))
        self.open("members").expect(".choice", "All 5 Alive 4", "Left 0 Forgotten 1")

    def test_a_list_without_matches_can_be_paused(self):
        node = self.start(lambda node: node.add_event("joined", "web-1"))
        page = self.open("events?q=left")
        page.expect("#events", "No event matches")
        wait_for("the page knows the last event", lambda: page.run(
            "return import('./store.js').then((store) => store.nodes[0].last_event)"))
        page.go("events?q=left&type=membership")  # redraws at once
        page.click("#pause")
        node.add_event("left", "web-1")
        page.expect(".toolbar", "Paused, 1 newer")

    def test_the_pager_shows_the_top_and_keeps_the_focus(self):
        def prepare(node):
            for _ in range(100):
                node.add_event("joined", "web-1")
        self.start(prepare)
        page = self.open("events")
        page.expect(".pager", "1–50 of 100")
        page.driver.find_element(By.LINK_TEXT, "Older").send_keys(Keys.ENTER)
        page.expect(".pager", "51–100 of 100")
        self.assertEqual(page.texts(":focus"), ["Older"])
        top = page.run("return document.querySelector('#events li').getBoundingClientRect().top")
        self.assertGreaterEqual(top, 0)

    def test_the_observers_lane_keeps_its_past_after_a_restart(self):
        def prepare(node):
            node.add_event("joined", "web-2", 1200)
            node.responses["/v1/members"][0]["since_s"] = node.responses["/v1/status"]["up_s"] = 1
        self.start(prepare)
        page = self.open("network")
        page.expect(".lane", "gw-1")
        width = "return document.querySelector('.lane').querySelector('.alive')?.getBBox().width"
        wait_for("the bar fills the lane", lambda: (page.run(width) or 0) > 990)

    def test_a_stream_does_not_repeat_unchanged_services_and_keys(self):
        node = self.start()
        with urllib.request.urlopen(self.site.url + "api/stream?parts=services,keys",
                                    timeout=20) as stream:
            parts = (json.loads(line[6:]) for line in stream if line.startswith(b"data: "))
            self.assertEqual({next(parts)["part"], next(parts)["part"]}, {"services", "keys"})
            node.add_event("announced", "gw-1")
            wait_for("both are polled again", lambda: node.requests["/v1/keys/status"] > 1 and
                     node.requests["/v1/services"] > 2)
            node.responses["/v1/services"] = []
            self.assertEqual(next(parts)["value"]["data"], [])

    def test_the_page_adds_no_verdict_to_the_daemons_findings(self):
        def prepare(node):
            node.responses["/v1/keys/status"]["blocked"] = {"code": "SYSTEMS_SHARED", "message": ""}
            node.responses["/v1/status"]["findings"] = [
                {"code": "SYSTEMS_SHARED", "level": "note", "text": HOSTILE, "members": [],
                 "local": True, "layer": "keys"}]
        self.start(prepare)
        page = self.open()
        page.expect(".tile", "Used by all live members")
        page.expect("#attention", "Notes", "SYSTEMS_SHARED", HOSTILE)
        page.expect("#health", "Healthy")

    def test_a_findings_headline_is_its_first_sentence(self):
        def prepare(node):
            node.responses["/v1/status"]["findings"] = [
                {"code": "KEY_NOT_DESTROYED", "level": "warning", "members": [], "layer": "keys",
                 "text": "Leaked keys are still accepted. Run `sotto keys rotate --now`."}]
        self.start(prepare)
        page = self.open()
        page.expect("#attention li p", "KEY_NOT_DESTROYED. Run sotto keys rotate --now")
        self.assertIn("Leaked keys are still accepted", page.texts("#attention li a"))
        self.assertEqual(page.texts("#attention li p code"), ["sotto keys rotate --now"])

    def test_an_expiry_that_no_finding_reports_is_shown(self):
        def prepare(node):
            end = node.responses["/v1/members"][1]["certificate_not_after"] = utc(10.5 * DAY_S)
            node.responses["/v1/certs/members"][1].update(not_after=end, expiry="soon")
        self.start(prepare)
        self.open().expect("#attention", "The certificate of gw-2 expires in")

    def test_the_matrix_hides_old_results_of_a_dead_member(self):
        self.start(lambda node: node.responses["/v1/members"][1].update(state="dead"))
        self.open("network").expect(".matrix tr", "gw-1 ✕ ● ● ●", "gw-2 ? ? ? ?")

    def test_the_timeline_keeps_a_death_whose_return_has_no_event(self):
        def prepare(node):
            node.add_event("died", "web-2", 1200)
            node.responses["/v1/members"][3]["since_s"] = 600
        self.start(prepare)
        page = self.open("network")
        # The member was dead for a sixth of the hour.
        width = "return document.querySelector('.lane .bar.dead')?.getBBox().width ?? 0"
        wait_for("the bar shows 10 minutes", lambda: 160 < page.run(width) < 175)

    def test_a_hidden_tab_uses_a_background_stream(self):
        self.start()
        page = self.open()
        page.expect("#health", "Healthy")
        streams = page.run("""
            const urls = [];
            window.EventSource = class extends EventSource {
              constructor(url) { super(url); urls.push(url); }
            };
            const setHidden = (value) => {
              Object.defineProperty(document, "hidden", {value, configurable: true});
              document.dispatchEvent(new Event("visibilitychange"));
            };
            const close = EventSource.prototype.__proto__.close;
            return new Promise((resolve) => {
              // The hidden tab closes its stream. The next event makes it connect again.
              EventSource.prototype.__proto__.close = function () {
                close.call(this);
                if (document.hidden) queueMicrotask(() => {
                  [true, false].forEach(setHidden);
                  resolve(urls);
                });
              };
              setHidden(true);
            });""")
        self.assertEqual([url.endswith("&background=1") for url in streams], [True, False])

    def test_a_background_stream_does_not_start_the_reachability_test(self):
        node = self.start()
        with urllib.request.urlopen(self.site.url + "api/stream?background=1", timeout=20):
            wait_for("the status was polled again", lambda: node.requests["/v1/status"] > 1)
            self.assertEqual((node.requests["/v1/reach"], node.requests["/v1/leases"]), (0, 0))
        with urllib.request.urlopen(self.site.url + "api/stream", timeout=20):
            wait_for("the test starts", lambda: node.requests["/v1/reach"])


class ViewsAtScaleTest(SiteTest):
    @staticmethod
    def make_sites(folder):
        yield "large", large_site(folder / "large")

    def test_a_large_cluster_needs_few_elements_and_bytes(self):
        page = self.open("large")
        page.expect("#recent", "number 2000.")
        page.expect("#cluster", "All 1,000 members are alive")
        for view in VIEWS:
            page.go(view)
            self.wait_until_loaded()
            self.assertLess(page.run("return document.querySelectorAll('*').length"), 1500, view)
        page.go("events")
        page.expect(".pager", "1–50 of 10,000")
        page.click(".pager a", "Older")
        page.expect("#events", "51–100 of 10,000", "number 1950.")
        page.go("events?q=1997.+NUMBER")
        page.expect("#events", "1–1 of 1", "number 1997.")
        page.go("members?page=20")
        page.expect("#members", "951–1,000 of 1,000", "web-1000")
        sizes = page.run("return performance.getEntriesByType('resource')"
                         ".map((one) => one.decodedBodySize)")
        self.assertLess(max(sizes), 500_000)
        self.assertLess(len(json.dumps(self.fetch("large", "api/state")["nodes"][0]
                                       ["reach_summary"])), 20_000)

    def test_the_stream_has_the_whole_history_unless_parts_are_selected(self):
        wait_for("the history is read", lambda: self.fetch("large", "api/events")["matches"])
        with urllib.request.urlopen(self.sites["large"].url + "api/stream", timeout=20) as stream:
            messages = (json.loads(line[6:]) for line in stream if line.startswith(b"data: "))
            events = (one["value"]["seq"] for one in messages if one["part"] == "event")
            self.assertEqual([next(events) for _ in range(10_000)], list(range(1, 10_001)))
        with urllib.request.urlopen(self.sites["large"].url + "api/stream?parts=status",
                                    timeout=20) as stream:
            parts = (json.loads(line[6:])["part"] for line in stream if line.startswith(b"data: "))
            self.assertEqual([next(parts), next(parts)], ["status", "status"])

    def test_streams_that_are_not_read_share_the_history(self):
        site = self.sites["large"]
        wait_for("the history is read",
                 lambda: self.fetch("large", "api/events")["matches"] == 10_000)

        def resident_mb():
            status = pathlib.Path(f"/proc/{site.web.pid}/status").read_text()
            return int(re.search(r"VmRSS:\s*(\d+)", status)[1]) / 1024
        before = resident_mb()
        for _ in range(60):
            client = self.enterContext(socket.socket())
            client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            client.settimeout(20)
            client.connect(("127.0.0.1", site.port))
            client.sendall(b"GET /api/stream HTTP/1.1\r\nHost: localhost\r\n\r\n")
            self.assertEqual(client.recv(12), b"HTTP/1.1 200")
        self.assertLess(resident_mb() - before, 50, "one copy of the history has 6 MB")


if __name__ == "__main__":
    unittest.main()
