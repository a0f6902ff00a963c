"""Tests the chart's output. Helm comes from PATH, or from conda-forge through micromamba."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path
from typing import Any

import yaml

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from source_tree import ROOT  # noqa: E402
sys.path.insert(0, f"{ROOT}/tools")
from package import deployment  # noqa: E402

CHART = ROOT / "tools/package/helm/sotto"
PREFIX = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"), "sotto/helm")
os.environ["PATH"] += f":{PREFIX}/bin"


def render(chart: Path = CHART, **values: object) -> dict[str, Any]:
    """Returns the objects by kind."""
    done = subprocess.run(["helm", "template", "sotto", chart, "--values", "-"], check=False,
                          input=json.dumps(values), text=True, capture_output=True)
    if done.returncode != 0:
        raise ValueError(done.stderr)
    return {one["kind"]: one for one in yaml.safe_load_all(done.stdout) if one}


def variables(workload: Any) -> dict[str, str]:
    entries = workload["spec"]["template"]["spec"]["containers"][0]["env"]
    by_name = {entry["name"]: entry.get("value") for entry in entries}
    assert len(by_name) == len(entries), entries
    return by_name


@unittest.skipUnless(shutil.which("helm") or shutil.which("micromamba"), "needs helm or micromamba")
class Chart(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        if not shutil.which("helm"):
            subprocess.run(["micromamba", "create", "-y", "-q", "-p", PREFIX, "-c", "conda-forge",
                            "kubernetes-helm"], check=True)

    def test_every_spelling_of_tags_gives_one_variable(self) -> None:
        tags = {"Role": "web", "app.v": 1.5}
        for settings in ({"node.tags": tags}, {"node": {"tags": tags}},
                         {"node.tags.Role": "web", "node": {"tags": {"app": {"v": "1.5"}}}},
                         {"node.tags": "Role=web,app.v=1.5"},
                         {"node.tags": ["Role=web"], "node.tags.app.v": 1.5}):
            found = variables(render(settings=settings)["StatefulSet"])
            self.assertEqual({name: found[name] for name in found if "TAGS" in name},
                             {"SOTTO_NODE__TAGS": "Role=web,app.v=1.5"})

    def test_the_members_rule_reaches_the_issuers(self) -> None:
        found = variables(render(members={"allow": ["service:web", "lock:web-*"]})["StatefulSet"])
        self.assertEqual(found["SOTTO_MEMBER_ALLOW"], "service:web,lock:web-*")
        self.assertNotIn("SOTTO_MEMBER_ALLOW", variables(render()["StatefulSet"]))
        found = variables(render(members={"allow": ["unlimited"]})["StatefulSet"])
        self.assertEqual(found["SOTTO_MEMBER_ALLOW"], "unlimited")
        for rule in ["web"], ["unlimited", "service:web"]:
            with self.assertRaisesRegex(ValueError, "allow"):
                render(members={"allow": rule})

    def test_settings_keep_their_values(self) -> None:
        found = variables(render(settings={
            "rotation": {"frames_max": 2**62}, "http.hosts": ["a", "b"], "store.create": False,
            "http.bind": "0.0.0.0:7951"})["Deployment"])
        self.assertEqual({name: found[name] for name in found if "__" in name}, {
            "SOTTO_ROTATION__FRAMES_MAX": str(2**62), "SOTTO_HTTP__HOSTS": "a,b",
            "SOTTO_STORE__CREATE": "false", "SOTTO_HTTP__BIND": "0.0.0.0:7951"})

    def test_probes_reach_both_address_families(self) -> None:
        self.assertEqual(variables(render()["StatefulSet"])["SOTTO_HTTP__BIND"], "[::]:7951")

    def test_probes_use_https_with_a_certificate(self) -> None:
        for settings, scheme in (({}, None), ({"http": {"tls": {"cert": "/tls.crt"}}}, "HTTPS")):
            objects = render(settings=settings)
            for kind in "StatefulSet", "Deployment":
                container = objects[kind]["spec"]["template"]["spec"]["containers"][0]
                for probe in "startupProbe", "livenessProbe", "readinessProbe":
                    request = container[probe]["httpGet"]
                    self.assertEqual((request["port"], request.get("scheme")), ("metrics", scheme))

    def test_settings_that_no_variable_can_express_are_refused(self) -> None:
        for settings in ({"node.tags": {"a": "b,c=d"}}, {"service": [{"name": "web"}]},
                         {"handler": {"run": "x"}}):
            with self.assertRaisesRegex(ValueError, "settings: .* cannot"):
                render(settings=settings)

    def test_unknown_values_are_refused(self) -> None:
        typo = {"typo": 1}
        groups = ("image", "issuers", "members", "networkPolicy", "podMonitor")
        for values in (typo, {"issuers": {"storage": typo}}, *({name: typo} for name in groups)):
            with self.assertRaisesRegex(ValueError, "typo"):
                render(**values)

    def test_it_works_as_a_dependency(self) -> None:
        parent = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(CHART, parent / "charts/sotto")
        (parent / "Chart.yaml").write_text("{apiVersion: v2, name: app, version: 1.0.0}")
        self.assertIn("StatefulSet", render(parent, sotto={"enabled": True}))

    def test_the_optional_values_can_be_missing(self) -> None:
        """`helm upgrade --reuse-values` does not add the defaults of a newer chart."""
        role = dict.fromkeys(("podLabels", "extraEnv", "extraVolumes", "extraVolumeMounts",
                              "config"))
        objects = render(networkPolicy=None, podMonitor=None, bootstrapNotAfter=None,
                         issuers=role | {"webUi": None}, members=role)
        self.assertEqual(objects["StatefulSet"], render()["StatefulSet"])

    def test_extra_values_reach_only_their_pods(self) -> None:
        volume, mount = {"name": "x", "emptyDir": {}}, {"name": "x", "mountPath": "/x"}
        extra = {"podLabels": {"team": "a", "app.kubernetes.io/name": "other"},
                 "extraEnv": [{"name": "SOTTO_HTTP__BIND", "value": "0.0.0.0:7951"}],
                 "extraVolumes": [volume], "extraVolumeMounts": [mount]}
        plain = render()
        for role, kind, other in (("issuers", "StatefulSet", "Deployment"),
                                  ("members", "Deployment", "StatefulSet")):
            objects = render(**{role: extra})
            pod, selector = objects[kind]["spec"]["template"], objects[kind]["spec"]["selector"]
            self.assertEqual(selector, plain[kind]["spec"]["selector"])
            self.assertEqual(pod["metadata"]["labels"], selector["matchLabels"] | {"team": "a"})
            self.assertIn(volume, pod["spec"]["volumes"])
            self.assertIn(mount, pod["spec"]["containers"][0]["volumeMounts"])
            self.assertEqual(variables(objects[kind])["SOTTO_HTTP__BIND"], "0.0.0.0:7951")
            self.assertEqual(objects[other], plain[other])

    def test_a_role_gets_its_drop_in_file(self) -> None:
        text = '[[service]]\nname = "web"\nport = 80\n'
        for role, kind in (("issuers", "StatefulSet"), ("members", "Deployment")):
            objects, changed = (render(bootstrap=False, **{role: {"config": one}})
                                for one in (text, text + "weight = 2"))
            pod, config = objects[kind]["spec"]["template"], objects["ConfigMap"]
            self.assertEqual(config["data"], {"chart.toml": text})
            self.assertIn({"name": "sotto-config",
                           "configMap": {"name": config["metadata"]["name"]}},
                          pod["spec"]["volumes"])
            self.assertNotEqual(pod, changed[kind]["spec"]["template"])

    def test_the_web_ui_gets_only_the_view_socket(self) -> None:
        issuers = render(issuers={"webUi": {"enabled": True}})["StatefulSet"]
        node, web = issuers["spec"]["template"]["spec"]["containers"]
        self.assertEqual(web["env"][0]["value"], variables(issuers)["SOTTO_ADMIN__VIEW_SOCKET"])
        self.assertIn({"name": "SOTTO_WEB_OPEN", "value": "true"}, web["env"])
        self.assertEqual(web["securityContext"], node["securityContext"])
        self.assertIn(*web["volumeMounts"], node["volumeMounts"])

    def test_the_release_has_the_same_chart(self) -> None:
        packed = deployment.files("1.0")[0]
        path = Path(self.enterContext(tempfile.TemporaryDirectory()), packed.path)
        path.write_bytes(packed.data)
        self.assertEqual(render(path)["StatefulSet"], render()["StatefulSet"])

    def test_the_policy_and_the_monitor_select_all_pods(self) -> None:
        self.assertFalse({"NetworkPolicy", "PodMonitor"} & set(render()))
        objects = render(networkPolicy={"enabled": True, "gossipFrom": [], "metricsFrom": []},
                         podMonitor={"enabled": True, "interval": "5s", "labels": {"a": "b"}})
        policy, monitor = objects["NetworkPolicy"]["spec"], objects["PodMonitor"]
        self.assertEqual([rule["from"] for rule in policy["ingress"]],
                         [[{"podSelector": policy["podSelector"]}]])
        self.assertEqual(monitor["metadata"]["labels"]["a"], "b")
        self.assertEqual(monitor["spec"]["selector"], policy["podSelector"])
        self.assertEqual(monitor["spec"]["podMetricsEndpoints"],
                         [{"port": "metrics", "interval": "5s"}])
        for kind in ("StatefulSet", "Deployment", "Job"):
            self.assertLess(policy["podSelector"]["matchLabels"].items(),
                            objects[kind]["spec"]["template"]["metadata"]["labels"].items())

    def test_only_the_config_map_depends_on_the_time(self) -> None:
        own = {role: {"existingSecret": role} for role in ("issuers", "members")}
        before = int(time.time())
        now, fixed = render(**own), render(bootstrapNotAfter=1700000000, **own)
        self.assertTrue(before <= int(now.pop("ConfigMap")["data"]["not-after"]) - 3600
                        <= time.time())
        self.assertEqual(fixed.pop("ConfigMap")["data"], {"not-after": "1700000000"})
        self.assertEqual(now, fixed)


if __name__ == "__main__":
    unittest.main()
