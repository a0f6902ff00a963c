#!/usr/bin/python3
"""Takes the Helm chart and the container examples through their life on a real kubelet.

  tests/container/kubernetes.py [--image OCI.tar | --release DIR] [STEP...]

Without an option, the image is made from bazel-bin/cmd. STEP names run only those steps, and most
of them need `install` first. Run it as root; kubernetes_rig.sh isolates the cluster from the host.
"""

import argparse
import base64
import json
import os
import secrets
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any, Callable

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from source_tree import ROOT  # noqa: E402
from waiting import Failure, wait_for  # noqa: E402

HERE = ROOT / "tests/container"
CHART = ROOT / "tools/package/helm/sotto"
IMAGE = "localhost/sotto:test"
CONDA_PROGRAMS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet",
                  "kubectl", "coredns", "helm", "docker-compose")
CONDA_PACKAGES = ("kubernetes-server=1.34", "kubernetes-client=1.34", "coredns", "kubernetes-helm",
                  "docker-compose")
LIMIT_S = 300
VOLUMES = 24
# More than the 64 rotations that a stopped node can catch up with.
MANY_ROTATIONS = 70


def expect(holds: object, what: str) -> None:
    if not holds:
        raise Failure(what)


def run(*words: str | Path, stdin: str = "") -> str:
    done = subprocess.run(words, input=stdin, text=True, capture_output=True, timeout=2 * LIMIT_S,
                          check=False)
    expect(done.returncode == 0,
           f"{' '.join(map(str, words))}: exit {done.returncode}\n{done.stdout}{done.stderr}")
    return done.stdout


def eventually(check: Callable[[], object]) -> None:
    """Repeats `check` until it raises no Failure."""
    def passes() -> bool:
        check()
        return True

    wait_for("the check passes", passes, LIMIT_S, 2, retry_on=(Failure,))


def get(kind: str, *words: str) -> Any:
    return json.loads(run("kubectl", "get", kind, *words, "-o", "json"))["items"]


def apply(*objects: dict[str, Any]) -> None:
    run("kubectl", "apply", "-f", "-",
        stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))


def sotto(pod: str, *words: str) -> Any:
    text = run("kubectl", "exec", pod, "-c", "sotto", "--", "sotto", *words, "-o", "json")
    return json.loads(text)["data"]


def logs(pod: str, container: str = "sotto") -> str:
    return run("kubectl", "logs", pod, "-c", container)


def nodes() -> dict[str, Any]:
    """The pods that run a sotto node, by pod name."""
    return {pod["metadata"]["name"]: pod
            for pod in get("pods", "-l", "app.kubernetes.io/component!=bootstrap")}


def is_ready(pod: Any) -> bool:
    return "deletionTimestamp" not in pod["metadata"] and any(
        one["type"] == "Ready" and one["status"] == "True"
        for one in pod["status"].get("conditions", []))


def stored_secrets() -> list[str]:
    return [base64.b64decode(one["data"]["secret"]).decode()
            for one in get("secrets", "-l", "app.kubernetes.io/name=sotto")]


def create_volumes() -> None:
    """Local volumes, because the kubelet applies fsGroup to them as it does to a cloud disk."""
    node = {"key": "kubernetes.io/hostname", "operator": "In", "values": ["node1"]}
    volumes = []
    for number in range(VOLUMES):
        path = Path(os.environ["RIG"], f"volume-{number}")
        path.mkdir()
        volumes.append({
            "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": path.name},
            "spec": {"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"],
                     "local": {"path": str(path)}, "nodeAffinity": {
                         "required": {"nodeSelectorTerms": [{"matchExpressions": [node]}]}}}})
    apply(*volumes)


def delete_pods(*pods: str, volumes: tuple[int, ...] = ()) -> None:
    """Deletes the pods at once, and the volumes of the issuers with these numbers."""
    if volumes:
        run("kubectl", "delete", "pvc", "--wait=false", *(f"state-sotto-{i}" for i in volumes))
    run("kubectl", "delete", "pod", *pods)


def uninstall() -> None:
    """Helm's own --wait can fail at once while an object is still terminating."""
    run("helm", "uninstall", "sotto", "--ignore-not-found", "--cascade=foreground")
    kinds = "statefulsets,deployments,daemonsets,jobs,pods,services,configmaps,pdb,networkpolicies"
    eventually(lambda: expect(not get(kinds, "-l", "app.kubernetes.io/name=sotto"),
                              "objects of the chart remain"))


class Story:
    """The steps, and what must stay true between them."""

    def __init__(self, release: Path | None) -> None:
        self.chart = next(release.glob("sotto-*-chart.tgz")) if release else CHART
        self.sidecar_file = (release or ROOT / "docs/examples/kubernetes") / "sidecar.yaml"
        self.compose_file = (release or ROOT / "docs/examples/compose") / "compose.yaml"
        self.values: dict[str, object] = {
            "image.repository": "localhost/sotto", "image.tag": "test", "issuers.replicas": 3,
            "members.replicas": 2, "members.forgetAfter": "10s",
            "settings.rotation.retire_after": "1s", "settings.node.tags.Zone": "a",
            "networkPolicy.enabled": "true"}
        self.ca = ""  # the fingerprint, which identifies the cluster
        self.secrets: list[str] = []

    def helm(self, command: str, changes: dict[str, object] | None = None,
             wait: bool = True) -> None:
        self.values |= changes or {}
        run("helm", command, "sotto", self.chart, *(["--wait"] if wait else []),
            *(f"--set={key}={value}" for key, value in self.values.items()))

    def check_one_cluster(self, issuers: int, members: int) -> None:
        """Every pod is ready and healthy, has the same CA and key, and sees all the others."""
        pods = nodes()
        expect(len(pods) == issuers + members and all(map(is_ready, pods.values())),
               f"the pods are not {issuers + members} ready ones")
        addresses = {pod["status"]["podIP"] + ":7950" for pod in pods.values()}
        keys = set()
        for pod in pods:
            status = sotto(pod, "status")
            expect(status["health"] == "healthy", f"{pod} reports {status['notes']}")
            keys.add(status["key"]["id"])
            seen = {row["addresses"][0] for row in sotto(pod, "members") if row["state"] == "alive"}
            expect(seen == addresses, f"{pod} sees {seen}, not {addresses}")
        expect(len(keys) == 1, f"the pods use the keys {keys}")
        first = min(pods)
        holders = [row["member"] for row in sotto(first, "certs")
                   if row["ca_key"] == "yes" and row["state"] == "alive"]
        expect(len(holders) == issuers, f"the issuers are {holders}")
        ca = " ".join(one["fingerprint"] for one in sotto(first, "ca", "status")["cas"])
        self.ca = self.ca or ca
        expect(ca == self.ca, "the cluster has another CA")

    def settle(self, issuers: int, members: int) -> None:
        """Waits for one cluster, and rotates its key."""
        eventually(lambda: self.check_one_cluster(issuers, members))
        pod = min(nodes())
        before = sotto(pod, "status")["key"]["id"]
        sotto(pod, "keys", "rotate", "--yes")
        for other in nodes():
            expect(sotto(other, "status")["key"]["id"] != before, f"{other} has the old key")
            text = logs(other)
            expect(not any(secret in text for secret in self.secrets), f"{other} logs a secret")

    def install(self) -> None:
        run("kubectl", "label", "namespace", "default",
            "pod-security.kubernetes.io/enforce=restricted")
        self.helm("install")
        self.secrets = stored_secrets()
        expect(len(set(self.secrets)) == 2, "there are not two different secrets")
        self.settle(3, 2)
        expect("PRIVATE KEY" not in run("helm", "get", "all", "sotto"), "Helm has a private key")
        expect(sotto("sotto-0", "invite", "gw-9")["token"], "an issuer pod creates no token")
        expect(all(row["tags"] == {"Zone": "a"} for row in sotto("sotto-0", "members")),
               "a member lacks the tag from the settings")
        job, = get("jobs")
        option = job["spec"]["template"]["spec"]["containers"][0]["command"][-2:]
        config, = get("configmaps", "-l", "app.kubernetes.io/component=bootstrap")
        expect(option == ["--not-after", "$(NOT_AFTER)"]
               and 0 < int(config["data"]["not-after"]) - time.time() <= 3600,
               "the bootstrap Job does not expire within an hour")

    def new_addresses(self) -> None:
        before = {pod["status"]["podIP"] for pod in nodes().values()}
        delete_pods(*nodes())
        self.settle(3, 2)
        expect(not before & {pod["status"]["podIP"] for pod in nodes().values()},
               "a pod kept its address")

    def scale_up(self) -> None:
        self.helm("upgrade", {"issuers.replicas": 4, "members.replicas": 3})
        expect(stored_secrets() == self.secrets, "the upgrade changed a secret")
        expect(not get("jobs"), "the upgrade kept or repeated the bootstrap Job")
        self.settle(4, 3)

    def scale_down(self) -> None:
        self.helm("upgrade", {"issuers.replicas": 3, "members.replicas": 1})
        eventually(lambda: expect(len(nodes()) == 4, "the pods have not stopped"))
        for pod in nodes():  # a pod that has already forgotten it exits 1
            subprocess.run(["kubectl", "exec", pod, "--", "sotto", "forget", "sotto-3", "--yes"],
                           capture_output=True, check=False)
        run("kubectl", "delete", "pvc", "state-sotto-3")
        self.settle(3, 1)
        eventually(lambda: expect(len(sotto("sotto-0", "members")) == 4, "old members are listed"))

    def many_rotations(self) -> None:
        keys = set()
        for number in range(MANY_ROTATIONS):
            sotto(f"sotto-{number % 3}", "keys", "rotate", "--now", "--yes")
            keys.add(sotto("sotto-0", "status")["key"]["id"])
        expect(len(keys) == MANY_ROTATIONS, f"only {len(keys)} keys were used")
        self.helm("upgrade", {"members.replicas": 2})
        self.settle(3, 2)

    def founder_loses_its_volume(self) -> None:
        delete_pods("sotto-0", volumes=(0,))
        self.settle(3, 2)

    def one_volume_remains(self) -> None:
        for lost in ((0, 1), (0, 2), (1, 2)):
            delete_pods(*nodes(), volumes=lost)
            self.settle(3, 2)

    def sidecar(self) -> None:
        """No later step loses a volume, because this one names lock voters."""
        members = len(nodes()) - 3
        example = self.sidecar_file.read_text()
        lines = [line.partition("image: ")[0] + f"image: {IMAGE}" if " image: " in line else line
                 for line in example.splitlines()]
        sotto("sotto-0", "lock", "voters", "set", "sotto-0", "sotto-1", "sotto-2")
        run("kubectl", "apply", "-f", "-", stdin="\n".join(lines))
        self.settle(3, members + 2)
        tagged = [row["name"] for row in sotto("sotto-0", "members")
                  if row["tags"].get("role") == "app"]
        expect(len(tagged) == 2, f"the members with the tag are {tagged}")
        for service in ("app", "app-metrics"):
            sotto("sotto-0", "wait", "--service", service, "--instances", "2")
        eventually(lambda: expect(sotto("sotto-0", "lock", "ls")["leases"], "no pod has the lock"))
        lease, = sotto("sotto-0", "lock", "ls")["leases"]
        holder = lease["member"].removesuffix(".default")

        def check_event_arrives() -> None:
            sotto("sotto-0", "event", "hello-app")
            expect("hello-app" in logs(holder, "app"), "the lock's holder saw no event")

        eventually(check_event_arrives)
        refused = subprocess.run(["kubectl", "exec", holder, "-c", "app", "--", "sotto", "leave",
                                  "--yes"], text=True, capture_output=True, check=False).stderr
        expect("NOT_PERMITTED" in refused and "sudo" not in refused, f"the app got: {refused}")
        run("kubectl", "delete", "deployment", "app")

    def daemon_set(self) -> None:
        self.helm("upgrade", {"members.kind": "DaemonSet"})
        self.settle(3, 1)
        delete_pods(*(name for name in nodes() if "member" in name))
        self.settle(3, 1)
        alive = {row["name"] for row in sotto("sotto-0", "members") if row["state"] == "alive"}
        expect("node1" in alive, f"the DaemonSet's member is not among {alive}")

    def reinstall(self) -> None:
        """The bootstrap Job runs again while the first issuer is empty."""
        uninstall()
        run("kubectl", "delete", "pvc", "state-sotto-0", "state-sotto-1")
        self.helm("install")
        self.settle(3, 1)
        eventually(lambda: expect("already exists" in logs("job/sotto-bootstrap-1"),
                                  "the Job has not found the cluster"))

    def lose_all_volumes(self) -> None:
        issuers = [f"sotto-{number}" for number in range(3)]
        run("kubectl", "scale", "statefulset", "sotto", "--replicas=0")
        run("kubectl", "delete", "pvc", *(f"state-{pod}" for pod in issuers))
        run("kubectl", "scale", "statefulset", "sotto", "--replicas=3")
        for pod in issuers:
            eventually(lambda: expect("CLUSTER_NOT_CREATED" in logs(pod), f"{pod} does not wait"))
        expect(not any(is_ready(nodes()[pod]) for pod in issuers), "an empty issuer is ready")

    def restore_from_backup(self) -> None:
        exec_ = ("kubectl", "exec", "-i", "sotto-0", "-c", "sotto", "--", "sotto")
        backup, bundle = (f"{os.environ['RIG']}/{name}" for name in ("backup", "bundle.tar.gz"))
        run("sh", "-c", '"$@" > "$0"', bundle, *exec_, "debug", "bundle", "--out", "-")
        expect("SUMMARY.txt" in run("tar", "tzf", bundle), "the bundle has no summary")
        run("sh", "-c", '"$@" > "$0"', backup, *exec_, "backup", "-")
        self.lose_all_volumes()
        run("sh", "-c", '"$@" < "$0"', backup, *exec_, "restore", "-", "--no-start")
        self.settle(3, len(nodes()) - 3)

    def web_ui(self) -> None:
        self.helm("upgrade", {"issuers.webUi.enabled": "true"})
        self.settle(3, len(nodes()) - 3)
        expect("http://127.0.0.1:7980" in logs("sotto-0", "web"), "sotto-web does not run")
        run("kubectl", "exec", "sotto-0", "-c", "web", "--", "sotto", "members", "--target",
            "/run/sotto-view/api/view.sock")
        self.helm("upgrade", {"issuers.webUi.enabled": "false"})

    def all_volumes_are_lost(self) -> None:
        self.lose_all_volumes()
        expect(sotto("sotto-0", "bootstrap")["changed"], "a cluster was created without a request")
        run("kubectl", "rollout", "restart", "daemonset/sotto-member")
        self.ca = ""
        self.settle(3, 1)

    def failed_install_is_repaired(self) -> None:
        self.remove_everything()
        self.helm("install", {"image.tag": "missing", "image.pullPolicy": "Never",
                              "issuers.replicas": 1}, wait=False)
        self.helm("upgrade", {"image.tag": "test"}, wait=False)
        delete_pods("sotto-0")  # a StatefulSet may keep a pod that never became ready
        self.settle(1, 1)
        delete_pods(*nodes())
        self.settle(1, 1)

    def replace_secret(self) -> None:
        old, = [row["id"] for row in sotto("sotto-0", "invite", "--list")
                if row.get("group") == "preshared-members"]
        new = secrets.token_hex(32)
        run("kubectl", "patch", "secret", "sotto-member", "--patch-file", "/dev/stdin",
            stdin=f'stringData: {{secret: "{new}"}}')
        run("kubectl", "rollout", "restart", "statefulset/sotto")
        run("kubectl", "rollout", "status", "statefulset/sotto", f"--timeout={LIMIT_S}s")
        sotto("sotto-0", "invite", "--revoke", old, "--yes")
        self.helm("upgrade", {"members.kind": "Deployment", "members.replicas": 1})
        self.secrets = stored_secrets()
        expect(new in self.secrets, "the upgrade changed the new secret")
        self.settle(1, 1)

    def remove_everything(self) -> None:
        uninstall()
        run("kubectl", "delete", "pods,pvc,secrets", "--all")
        self.ca = ""

    def template_applies_twice(self) -> None:
        self.remove_everything()
        values = self.values | {"issuers.replicas": 1, "members.kind": "Deployment",
                                "members.replicas": 1}
        for role in ("issuers", "members"):
            values[f"{role}.existingSecret"] = role
            apply({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": role},
                   "stringData": {"secret": secrets.token_hex(32)}})
        for _ in range(2):
            manifest = run("helm", "template", "sotto", self.chart,
                           *(f"--set={key}={value}" for key, value in values.items()))
            run("kubectl", "apply", "-f", "-", stdin=manifest)
            self.settle(1, 1)
        run("kubectl", "delete", "--cascade=foreground", "-f", "-", stdin=manifest)

    def compose(self) -> None:
        """Runs each service of the Compose example as a pod with the same settings."""
        self.remove_everything()
        run("kubectl", "label", "namespace", "default", "pod-security.kubernetes.io/enforce-")
        self.secrets = [secrets.token_hex(32)]
        starts: list[list[str]] = [["SOTTO_BOOTSTRAP=true"], []]
        for first_start in starts:
            services = json.loads(run(
                "env", "-u", "SOTTO_BOOTSTRAP", *first_start, f"SOTTO_IMAGE={IMAGE}",
                f"SOTTO_ISSUER_SECRET={self.secrets[0]}", "docker-compose",
                "-f", self.compose_file, "config", "--format", "json"))["services"]
            bootstrap = services["gw-1"]["environment"]["SOTTO_BOOTSTRAP"]
            expect(bootstrap == ("true" if first_start else "false"), f"bootstrap is {bootstrap}")
            apply(*(one for name in services for one in objects_of(name, services[name])))
            self.settle(3, 0)
            delete_pods(*services)


def objects_of(name: str, service: Any) -> list[dict[str, Any]]:
    """A pod for a Compose service, and a Service that gives it the same DNS name."""
    volume, = service["volumes"]
    path = Path(os.environ["RIG"], volume["source"])
    path.mkdir(mode=0o700, exist_ok=True)
    os.chown(path, 65532, 65532)  # Docker copies the owner and mode of the image's directory
    container = {
        "name": "sotto", "image": service["image"],
        "env": [{"name": key, "value": value} for key, value in service["environment"].items()],
        "securityContext": {"readOnlyRootFilesystem": service["read_only"],
                            "capabilities": {"drop": service["cap_drop"]},
                            "allowPrivilegeEscalation": False},
        "readinessProbe": {"exec": {"command": service["healthcheck"]["test"][1:]},
                           "periodSeconds": 5, "timeoutSeconds": 30},
        "volumeMounts": [{"name": "state", "mountPath": volume["target"]}]}
    metadata = {"name": name, "labels": {"service": name}}
    return [
        {"apiVersion": "v1", "kind": "Pod", "metadata": metadata,
         "spec": {"hostname": service["hostname"], "containers": [container],
                  "enableServiceLinks": False,
                  "volumes": [{"name": "state", "hostPath": {"path": str(path)}}]}},
        {"apiVersion": "v1", "kind": "Service", "metadata": metadata,
         "spec": {"clusterIP": "None", "publishNotReadyAddresses": True,
                  "selector": metadata["labels"]}}]


STEPS = ("install", "founder_loses_its_volume", "one_volume_remains", "new_addresses", "scale_up",
         "scale_down", "many_rotations", "restore_from_backup", "web_ui", "daemon_set",
         "reinstall", "all_volumes_are_lost", "sidecar", "failed_install_is_repaired",
         "replace_secret", "template_applies_twice", "compose")


def run_steps(steps: list[str], release: Path | None) -> int:
    create_volumes()
    story = Story(release)
    for step in steps:
        begin = time.monotonic()
        try:
            getattr(story, step)()
        except Failure as failure:
            print(f"FAILED {step}: {failure}", flush=True)
            subprocess.run(["kubectl", "get", "pods,pvc,jobs", "-o", "wide"], check=False)
            for pod in nodes():
                subprocess.run(["kubectl", "logs", pod, "--all-containers", "--prefix",
                                "--tail=15"], check=False)
            return 1
        print(f"ok {step} ({time.monotonic() - begin:.0f} s)", flush=True)
    return 0


def find_programs() -> None:
    """Puts the programs that Debian lacks on PATH, and installs them if micromamba is there."""
    prefix = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"), "sotto/kubernetes")
    os.environ["PATH"] += f":{prefix}/bin"
    missing = [name for name in CONDA_PROGRAMS if not shutil.which(name)]
    if not missing:
        return
    command = ["micromamba", "create", "-y", "-p", str(prefix), "-c", "conda-forge",
               *CONDA_PACKAGES]
    if not shutil.which("micromamba"):
        sys.exit(f"Put these programs on PATH: {', '.join(missing)}.\n"
                 f"Or install micromamba and run: {' '.join(command)}")
    run(*command)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    source = parser.add_mutually_exclusive_group()
    source.add_argument("--image", type=Path, help="an OCI archive of the image")
    source.add_argument("--release", type=Path,
                        help="use the image, chart and examples from tools/package/release")
    parser.add_argument("--in-rig", action="store_true", help=argparse.SUPPRESS)
    parser.add_argument("steps", nargs="*", metavar="STEP", help=", ".join(STEPS))
    options = parser.parse_args()
    if unknown := set(options.steps) - set(STEPS):
        parser.error(f"unknown steps: {', '.join(unknown)}")
    if options.in_rig:
        return run_steps(options.steps or list(STEPS), options.release)
    if os.geteuid() != 0:
        sys.exit("This test needs root, to create namespaces and mounts.")
    find_programs()
    with tempfile.TemporaryDirectory() as work:
        image = options.image or Path(work, "image.tar")
        if options.release:
            images = list(options.release.glob("sotto-*-image.tar"))
            if len(images) != 1:
                sys.exit(f"{options.release} must contain exactly one sotto-VERSION-image.tar")
            image = images[0]
        elif not options.image:
            built = ROOT / "bazel-bin/cmd"
            run(sys.executable, ROOT / "tools/package/image.py", image, "test",
                built / "sotto/sotto", built / "sottod/sottod", built / "web/sotto-web")
        return subprocess.run([HERE / "kubernetes_rig.sh", image, "--", sys.executable,
                               Path(__file__).resolve(), "--in-rig", *sys.argv[1:]],
                              check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
