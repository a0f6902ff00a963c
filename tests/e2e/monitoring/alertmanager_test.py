"""Passes incidents through the shipped rules and a real Alertmanager with the shipped example."""

import http.server
import json
import pathlib
import re
import subprocess
import tempfile
import threading
import unittest
import urllib.request

import yaml

from find_program import find_program
from waiting import wait_for

MONITORING = pathlib.Path("cmd/sottod/monitoring").resolve()
TEAMS = {"a": "db", "b": "db", "crashed": "web", "cut-off": "web", "full": "web"}
OPERATORS, WEB = "sotto-operators", "web-team"
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def series(metric, host, values="1x40", **labels):
    labels.update(job="sotto", instance=host, team=TEAMS[host], pod=f"pod-{host}")
    pairs = ",".join(f'{name}="{value}"' for name, value in labels.items())
    return {"series": f"{metric}{{{pairs}}}", "values": values}


def incidents():
    """A crash, an isolated host, two full disks, and a service that has failed on its only host."""
    yield series("sotto_node_info", "crashed", "1 stale", cluster="edge", node="crashed")
    yield series("up", "crashed", "1 0x40")
    yield series("sotto_node_info", "cut-off", cluster="edge", node="cut-off")
    yield series("sotto_cluster_finding", "cut-off", code="ISOLATED", subject="cut-off",
                 level="red")
    yield series("sotto_health_finding_subject", "a", code="SERVICE_FAILING", subject="api")
    for host in ("a", "b", "full"):
        yield series("sotto_node_info", host, cluster="edge", node=host)
        yield series("sotto_served_instances", host, "0x40", service="api")
        for code, subject in (("MEMBER_DEAD", "crashed"), ("MEMBER_DEAD", "cut-off"),
                              ("DISK_FULL", "b"), ("DISK_FULL", "full"),
                              ("SERVICE_FAILING", "api")):
            yield series("sotto_cluster_finding", host, code=code, subject=subject, level="yellow")


def firing_alerts():
    """Returns each alert's labels. promtool prints them, because its test expects none."""
    query = {"expr": 'group without (alertstate) (ALERTS{alertstate="firing"})', "eval_time": "35m"}
    test = {"interval": "1m", "input_series": list(incidents()), "promql_expr_test": [query]}
    with tempfile.NamedTemporaryFile("w") as file:
        json.dump({"rule_files": [str(MONITORING / "alerts.yml")], "tests": [test]}, file)
        file.flush()
        done = subprocess.run([find_program("promtool"), "test", "rules", file.name], text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    found = re.findall(r"\{(.*?)\}", done.stdout.partition("got:")[2])
    assert found, done.stdout
    return [dict(re.findall(r'(\w+)="(.*?)"', labels)) for labels in found]


def summarize(receiver, alerts):
    return (receiver, alerts[0]["labels"]["alertname"],
            *sorted(alert["labels"].get("instance", "") for alert in alerts))


class Webhook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.notifications.append(summarize(message["receiver"], message["alerts"]))
        self.send_response_only(200)
        self.end_headers()


class Rules(unittest.TestCase):
    def test_a_rule_reads_only_metrics_and_the_rules_above_it(self):
        (group,) = yaml.safe_load((MONITORING / "alerts.yml").read_text())["groups"]
        recorded = set()
        for rule in group["rules"]:
            used = set(re.findall(r"ALERTS|\w+:\w+:\w+", rule["expr"]))
            self.assertLessEqual(used, recorded, rule)
            recorded.add(rule.get("record"))


class Routing(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.alerts = firing_alerts()

    def setUp(self):
        self.webhook = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), Webhook))
        self.webhook.notifications = []
        threading.Thread(target=self.webhook.serve_forever).start()
        self.addCleanup(self.webhook.shutdown)

    def start_alertmanager(self, matcher):
        """Runs the example with `matcher` for the web team, and returns the URL of its alerts."""
        example = (MONITORING / "alertmanager.yml").read_text()
        config = yaml.safe_load(example.replace('team="web"', matcher))
        config["route"]["group_wait"] = "2s"
        for receiver in config["receivers"]:
            receiver["webhook_configs"] = [{"url": f"http://127.0.0.1:{self.webhook.server_port}"}]
        directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (directory / "config.yml").write_text(json.dumps(config))
        log = directory / "log"
        process = self.enterContext(subprocess.Popen(
            [find_program("prometheus-alertmanager"), f"--config.file={directory}/config.yml",
             f"--storage.path={directory}", "--web.listen-address=127.0.0.1:0",
             "--cluster.listen-address="], stderr=self.enterContext(log.open("w")), env={}))
        self.addCleanup(process.kill)
        address = wait_for("Alertmanager listens", details=log.read_text, condition=lambda:
                           re.search(r"address=(127\.0\.0\.1:[1-9]\d*)\s", log.read_text()))
        return f"http://{address[1]}/api/v2/alerts"

    def expect_notifications(self, matcher, *expected):
        url = self.start_alertmanager(matcher)
        body = json.dumps([{"labels": labels} for labels in self.alerts]).encode()
        HTTP.open(urllib.request.Request(url, body, {"Content-Type": "application/json"})).close()
        received = self.webhook.notifications
        wait_for("the notifications", lambda: len(received) >= len(expected),
                 details=lambda: received)
        self.assertCountEqual(received, expected)
        # No further notification is on its way.
        with HTTP.open(f"{url}/groups?inhibited=false") as response:
            self.assertCountEqual([summarize(group["receiver"]["name"], group["alerts"])
                                   for group in json.load(response)], expected)

    def test_a_route_by_job_gets_one_notification_for_each_incident(self):
        self.expect_notifications('job="sotto"',
                                  (WEB, "SottoNotScraped", "crashed"),
                                  (WEB, "SottoUnhealthy", "cut-off"),
                                  (WEB, "SottoWarnings", "b", "full"),
                                  (OPERATORS, "SottoServiceDown", "a", "b", "full"))

    def test_a_team_hears_only_about_its_hosts(self):
        self.expect_notifications('team="web"',
                                  (WEB, "SottoNotScraped", "crashed"),
                                  (WEB, "SottoUnhealthy", "cut-off"),
                                  (WEB, "SottoWarnings", "full"),
                                  (OPERATORS, "SottoWarnings", "b"),
                                  (OPERATORS, "SottoServiceDown", "a", "b", "full"))

    def test_a_route_by_pod_gets_only_that_pod(self):
        self.expect_notifications('pod="pod-crashed"',
                                  (WEB, "SottoNotScraped", "crashed"),
                                  (OPERATORS, "SottoUnhealthy", "cut-off"),
                                  (OPERATORS, "SottoWarnings", "b", "full"),
                                  (OPERATORS, "SottoServiceDown", "a", "b", "full"))
