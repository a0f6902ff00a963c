"""The tarballs in a bare Debian 13: one cluster of three platforms, and database servers."""

import json
import os
import re
import shutil

from debian_host import Debian, Failure, run
from debian_root import CACHE, DebianRoot
from fresh_debian import expect
from local_cluster import GOSSIP_PORT, Cluster, Host, Programs, temporary_directory
from portable_release import Release

# Each precedes the name of a program. The root sees this machine's /usr, for qemu, as /outer.
NATIVE = "/files/amd64/bin/"
OLD_GLIBC = ("/glibc/x86_64-conda-linux-gnu/sysroot/lib64/ld-linux-x86-64.so.2 --library-path"
             f" /glibc/x86_64-conda-linux-gnu/sysroot/lib64:/glibc/lib {NATIVE}")
# The arm64 node takes its shared libraries from the arm64 image. qemu's option -L would also
# redirect the root directory there.
ARM64 = ("/outer/lib/x86_64-linux-gnu/ld-linux-x86-64.so.2 --library-path"
         " /outer/lib/x86_64-linux-gnu /outer/bin/qemu-aarch64"
         " /files/arm64-image/lib/ld-linux-aarch64.so.1 --library-path"
         " /files/arm64-image/lib/aarch64-linux-gnu /files/arm64/bin/")

# A program that reads this configuration has no algorithms at all.
_FOREIGN_OPENSSL_CONFIG = """\
openssl_conf = main
[main]
alg_section = algorithms
[algorithms]
default_properties = fips=yes
"""

_START_SERVERS = """\
set -e
mkdir -m 755 /srv/tls && cd /srv/tls
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=test-ca \
  -keyout ca.key -out ca.crt
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=localhost \
  -CA ca.crt -CAkey ca.key -addext subjectAltName=DNS:localhost \
  -addext basicConstraints=CA:FALSE -keyout server.key -out server.crt
install -o postgres -m 600 server.key postgres.key
install -o mysql -m 600 server.key mysql.key
pg_conftool set port 5432  # the package chooses another port if 5432 is in use
pg_conftool set ssl_cert_file /srv/tls/server.crt
pg_conftool set ssl_key_file /srv/tls/postgres.key
service postgresql start
su postgres -c "psql -c \\"CREATE ROLE sotto LOGIN PASSWORD 'secret'\\" \
  -c 'CREATE DATABASE app OWNER sotto'"
install -d -o mysql /run/mysqld
mariadbd --user=mysql --ssl-cert=/srv/tls/server.crt --ssl-key=/srv/tls/mysql.key \
  --require-secure-transport </dev/null >/srv/mariadb.log 2>&1 &
mariadb-admin --skip-ssl --wait=60 ping
mariadb --skip-ssl -e "CREATE DATABASE app CHARACTER SET utf8mb4;
  CREATE USER sotto@localhost IDENTIFIED BY 'secret'; GRANT ALL ON app.* TO sotto@localhost"
install -m 600 /dev/null password && echo secret >password
"""


def old_glibc() -> str:
    """A conda environment with glibc 2.34, as RHEL 9 has it, and a libgcc_s that runs on it."""
    directory = f"{os.path.dirname(CACHE)}/glibc-2.34"
    if not os.path.exists(f"{directory}/complete"):
        if not shutil.which("micromamba"):
            raise Failure("glibc 2.34 comes from conda-forge: install micromamba")
        shutil.rmtree(directory, ignore_errors=True)
        run("micromamba", "create", "--quiet", "--yes", "--prefix", directory,
            "--override-channels", "--channel", "conda-forge", "sysroot_linux-64=2.34", "libgcc",
            limit=900)
        run("touch", f"{directory}/complete")
    return directory


class PlatformCluster(Cluster):
    """Nodes on the loopback of one root, which must have `folder` mounted at the same path."""

    def __init__(self, folder: str, root: Debian) -> None:
        super().__init__(folder, limit_s=400)
        self._root, self._token = root, ""

    def init_service(self, sotto: str) -> None:
        """Starts gw-1. `sotto init` installs and starts it, so the fixture does not."""
        self._token = re.findall(r"sotto1-\S+", self._root.run(
            f"{sotto} init edge --name gw-1 --bind 127.0.0.11:7950"))[0]

    def add_platform(self, platform: str) -> str:
        """Starts a node, and returns its name."""
        number = len(self.names) + 2
        name, (*loader, directory) = f"gw-{number}", platform.split()
        prefix = [*self._root.command('exec "$@"'), "sh", *loader]
        self.place(name, Host(f"127.0.0.{10 + number}", GOSSIP_PORT, prefix,
                              Programs.at(directory)))
        self.join(name, self._token)
        return name

    def _on_all(self, words: str) -> list[str]:
        return [self._root.run(f"/usr/local/bin/sotto {words}"),
                *(self.run(name, *words.split()) for name in self.names)]

    def _agreed_key(self) -> str:
        self._on_all(f"wait --members {len(self.names) + 1} --views-agree --key-agreed"
                     " --timeout 100s")
        keys = {str(json.loads(status)["data"]["active"]["id"])
                for status in self._on_all("keys status -o json")}
        expect(f"all nodes use one key, not {keys}", len(keys) == 1)
        return keys.pop()

    def rotate(self, name: str) -> None:
        before = self._agreed_key()
        self.run(name, "keys", "rotate", "--timeout", "100s")
        expect(f"the rotation on {name} changes the key", self._agreed_key() != before)


def check_cluster(release: Release) -> None:
    mounts = {release.work: "/files", old_glibc(): "/glibc", "/usr": "/outer"}
    with temporary_directory() as folder, \
            DebianRoot("trixie", mounts={**mounts, folder: folder}) as host, \
            PlatformCluster(folder, host) as cluster:
        expect("the old loader is glibc 2.34",
               "version 2.34" in host.run(f"{OLD_GLIBC.split()[0]} --version"))
        os.makedirs(f"{host.root}/usr/lib/ssl", exist_ok=True)
        host.write("usr/lib/ssl/openssl.cnf", _FOREIGN_OPENSSL_CONFIG)
        # The user sotto has no access to root's home directory.
        host.run("cp -r /files/amd64 ~/unpacked && chmod 700 ~")
        cluster.init_service("~/unpacked/bin/sotto")
        host.run("rm -r ~/unpacked")
        owner = host.run("stat -c %U /proc/$(pidof sottod) /etc/sotto /var/lib/sotto").split()
        expect(f"the service runs as sotto, not {owner}", owner == ["sotto"] * 3)
        cluster.rotate([cluster.add_platform(NATIVE) for _ in range(2)][0])
        print("three nodes rotated their key on Debian 13", flush=True)
        cluster.rotate([cluster.add_platform(OLD_GLIBC) for _ in range(3)][0])
        host.run(f"{OLD_GLIBC}sotto-web --version")
        print("three more joined under glibc 2.34, and rotated", flush=True)
        if "arm64" in release.architectures:
            name = cluster.add_platform(ARM64)
            cluster.rotate(name)
            ping = cluster.data(name, "ping", "gw-1", "--timeout", "30s")
            expect(f"arm64 uses the hybrid group: {ping}", ping["tls_group"] == "X25519MLKEM768")
            host.run(f"{ARM64}sotto-web --version")
            print("an arm64 node joined under qemu-user, and rotated", flush=True)


def check_databases(release: Release) -> None:
    """Debian 13's clients load the host's OpenSSL beside the one inside the programs."""
    with DebianRoot("trixie", mounts={release.work: "/files"}) as host:
        host.write("usr/sbin/policy-rc.d", "#!/bin/sh\nexit 101\n", 0o755)
        host.apt("update")
        host.apt("install postgresql mariadb-server libmariadb3 openssl")
        host.run(_START_SERVERS, limit=300)
        # The only CA bundle is where RHEL has it, and has RHEL's comment lines.
        host.run("rm -f /etc/ssl/certs/ca-certificates.crt && mkdir -p /etc/pki/tls/certs &&"
                 " { echo '# test-ca'; cat /srv/tls/ca.crt; } >/etc/pki/tls/certs/ca-bundle.crt")
        for number, scheme in enumerate(("postgres", "mysql")):
            host.run(f"{NATIVE}sotto init edge --dir /srv/{scheme} --name gw-1"
                     f" --bind 127.0.0.{11 + number}:7950 --store {scheme}://sotto@localhost/app"
                     " --password-file /srv/tls/password")
            tool = f"{NATIVE}sotto --target unix:/srv/{scheme}/admin.sock"
            host.run(f"{tool} keys rotate && {tool} wait --healthy", limit=300)
        count = "SELECT count(*) FROM ClusterKeys"
        for query in (f"su postgres -c \"cd / && psql -At app -c '{count}'\"",
                      f"mariadb --skip-ssl -N app -e '{count}'"):
            expect(f"both keys are in the database: {query}", host.run(query).strip() == "2")
