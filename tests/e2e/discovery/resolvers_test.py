#!/usr/bin/python3
"""The recipes of docs/dns.md with dnsmasq, unbound and systemd-resolved, and glibc and musl.

  tests/e2e/discovery/resolvers_test.py     needs root and bazel-bin/cmd/{sotto/sotto,sottod/sottod}

It runs in its own network and mount namespaces. It unpacks systemd-resolved into a temporary
directory, because installing that package replaces the machine's /etc/resolv.conf.
"""

import functools
import glob
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import unittest

from discovery_case import DiscoveryCase

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from local_cluster import enter_private_network, skip_without_root  # noqa: E402
from service_cluster import ServiceCluster  # noqa: E402
from source_tree import ROOT  # noqa: E402
from waiting import wait_for  # noqa: E402

RESOLVER = "127.0.0.53"
# systemd-resolved sends no query while only loopback is up.
NETWORK = """\
link add lan type veth peer name lan2
address add 10.0.3.10/24 dev lan
link set lan up
link set lan2 up
"""
# Prints the address that a client would connect to, for each of 80 look-ups.
LOOK_UP = r"""
#include <netdb.h>
#include <stdio.h>
int main(void) {
  for (int i = 0; i < 80; ++i) {
    struct addrinfo* list;
    char host[64];
    if (getaddrinfo("web.sotto.internal", NULL, NULL, &list) != 0) return 1;
    getnameinfo(list->ai_addr, list->ai_addrlen, host, sizeof host, NULL, 0, NI_NUMERICHOST);
    puts(host);
  }
}
"""


@functools.cache
def unpacked_resolved():
    root = unittest.enterModuleContext(tempfile.TemporaryDirectory(prefix="resolved-"))
    subprocess.run(["apt-get", "-qq", "download", "systemd-resolved", "libsystemd-shared"],
                   cwd=root, check=True)
    for package in glob.glob(f"{root}/*.deb"):
        subprocess.run(["dpkg-deb", "--extract", package, root], check=True)
    return root


def setUpModule():
    skip_without_root()
    unpacked_resolved()  # the download needs this machine's network
    enter_private_network()
    subprocess.run(["ip", "-batch", "-"], input=NETWORK, text=True, check=True)


def resolve(name, kind="A"):
    return subprocess.run(["dig", "-r", "+short", "+time=1", "+tries=1", f"@{RESOLVER}",
                           f"{name}.sotto.internal", kind],
                          capture_output=True, text=True, check=False).stdout.split()


class Recipes(DiscoveryCase):
    def setUp(self):
        super().setUp()
        self.cluster = ServiceCluster(self.folder, 1)
        self.addCleanup(self.cluster.close)
        self.cluster.form()
        self.cluster.run(0, "wait", "--members", "1")
        self.cluster.run(0, "services", "add", "web", "80", "--address", "10.0.0.1", "--tag", "a")
        self.file = pathlib.Path(f"{self.folder}/sotto.conf")

    def write_recipe(self, start, more=""):
        page = pathlib.Path(ROOT, "docs/dns.md").read_text()
        blocks = re.findall(r"```ini\n(.*?)```", page, re.S)
        recipe, = [block for block in blocks if block.startswith(start)]
        self.file.write_text(recipe.replace("127.0.0.1", self.cluster.addresses[0]) + more)

    def check(self, argv, environment=None):
        self.spawn("resolver", argv, environment)
        wait_for("the service resolves", lambda: resolve("web") == ["10.0.0.1"], 20,
                 details=self.others.log_tails)
        self.assertEqual(resolve("a.web"), ["10.0.0.1"])
        self.assertEqual(resolve("n1.node"), self.cluster.addresses)
        self.assertIn("80", resolve("_web._tcp", "SRV"))
        self.cluster.run(0, "services", "drain", "web")
        wait_for("the drain is visible", lambda: resolve("web") == [])
        self.cluster.run(0, "services", "undrain", "web")
        wait_for("the service returns", lambda: resolve("web") == ["10.0.0.1"])

    def test_dnsmasq(self):
        self.write_recipe("server=")
        self.check(["dnsmasq", "--no-daemon", "--no-resolv", "--stop-dns-rebind",
                    "--bind-interfaces", f"--listen-address={RESOLVER}",
                    f"--conf-file={self.file}"])

    def test_unbound(self):
        self.write_recipe("server:", f'server:\n interface: {RESOLVER}\n username: ""\n'
                          ' chroot: ""\n pidfile: ""\n use-syslog: no\n'
                          " private-address: 10.0.0.0/8\n")
        self.check(["unbound", "-d", "-c", self.file])

    def test_systemd_resolved(self):
        self.write_recipe("[Resolve]")
        root = unpacked_resolved()
        pathlib.Path(self.folder, "passwd").write_text("systemd-resolve:x:990:990::/:/bin/false\n")
        script = f"""mount -t tmpfs none /run && mount -t tmpfs none /etc &&
            mkdir -p /run/systemd /etc/systemd/resolved.conf.d && cp {self.folder}/passwd /etc &&
            cp {self.file} /etc/systemd/resolved.conf.d &&
            exec {root}/lib/systemd/systemd-resolved"""
        self.check(["unshare", "--mount", "sh", "-c", script],
                   {"LD_LIBRARY_PATH": glob.glob(f"{root}/usr/lib/*/systemd")[0],
                    "SYSTEMD_LOG_TARGET": "console"})


class AddressLimit(DiscoveryCase):
    def test_glibc_and_musl_use_all_of_40_instances_in_their_subnet(self):
        cluster = ServiceCluster(self.folder, 1)
        cluster.host(0).settings = {"dns.bind": f"{RESOLVER}:53", "dns.addresses_max": "1"}
        self.addCleanup(cluster.close)
        cluster.form()
        cluster.run(0, "wait", "--members", "1")
        addresses = {f"10.0.3.{number}" for number in range(11, 51)}
        for address in addresses:
            cluster.run(0, "services", "add", "web", "80", "--id", address, "--address", address)
        cluster.run(0, "wait", "--service", "web", "--instances", "40")
        for compiler in ("gcc", "musl-gcc"):
            program = f"{self.folder}/{compiler}"
            subprocess.run([compiler, "-x", "c", "-o", program, "-"], input=LOOK_UP, text=True,
                           check=True)
            script = (f"mount -t tmpfs none /etc && echo nameserver {RESOLVER} >/etc/resolv.conf"
                      f" && exec {program}")
            found = subprocess.run(["unshare", "--mount", "sh", "-c", script], check=True,
                                   capture_output=True, text=True).stdout
            self.assertEqual(set(found.split()), addresses, compiler)


if __name__ == "__main__":
    unittest.main()
