"""Runs the README's database commands and the tutorial's rotations on two Debian 13 hosts.

The database is PostgreSQL 17.
"""

import json
import re

from fresh_debian import expect
from portable_hosts import debian13_hosts, shared_path
from portable_release import Release
from source_tree import ROOT
from systemd_hosts import Host

_SYSTEM_CA = "/usr/local/share/ca-certificates/db.crt"
_START_POSTGRES = """\
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=db.internal \
  -addext subjectAltName=DNS:db.internal -keyout /srv/db.key -out /srv/db.crt
chown postgres /srv/db.key
pg_conftool 17 main set port 5432
pg_conftool 17 main set listen_addresses '*'
pg_conftool 17 main set ssl_cert_file /srv/db.crt
pg_conftool 17 main set ssl_key_file /srv/db.key
echo 'hostssl app sotto samenet scram-sha-256' >>/etc/postgresql/17/main/pg_hba.conf
systemctl restart postgresql@17-main
runuser -u postgres -- psql -c "CREATE ROLE sotto LOGIN PASSWORD 'secret'" \
  -c 'CREATE DATABASE app OWNER sotto'
"""


def _section(page: str, title: str) -> str:
    text = (ROOT / page).read_text(encoding="utf-8")
    expect(f"{page} has the section {title!r}", f"\n## {title}\n" in text)
    return text.partition(f"\n## {title}\n")[2].partition("\n##")[0]


def _run_commands(section: str, hosts: list[Host]) -> None:
    """Runs each line that has a host's prompt and the database's password file."""
    by_name, token = {host.name: host for host in hosts}, ""
    for name, command in re.findall(r"^ *(gw-\d)# (.* --password-file .*)", section, re.M):
        print(f"{name}# {command}", flush=True)
        output = by_name[name].run(command.replace("sotto1-…", token))
        if printed := re.search(r"sotto1-\w+", output):
            token = printed[0]


def _sql(server: Host, script: str) -> str:
    return server.run(f'runuser -u postgres -- psql -qAt app -c "SET ROLE sotto; {script}"').strip()


def _verified_key(hosts: list[Host], generation: int) -> str:
    """Checks that all hosts use the key in the row, and returns that key."""
    for host in hosts:
        host.run(f"sotto wait --members {len(hosts)} --key-agreed --healthy --timeout 100s")
        host.run("sotto keys verify")
        active = json.loads(host.run("sotto keys status -o json"))["data"]["active"]
        expect(f"{host.name} uses generation {generation}: {active}",
               active["generation"] == generation)
    return _sql(hosts[0], "SELECT Value FROM Systems WHERE Name = 'ClusterEncryptionKey'")


def check_database_and_rotation(release: Release) -> None:
    setup = _section("README.md", "Three hosts, three commands")
    rotation = _section("docs/tutorial.md", "Rotate the key")
    update, = re.findall(r'^psql -c "(UPDATE Systems .*)"$', rotation, re.M)
    rotate, wait = re.findall(r"^sotto keys (?:rotate|status).*", rotation, re.M)
    with debian13_hosts(release, 2, "postgresql-17 ca-certificates") as hosts:
        server = hosts[0]
        server.run(_START_POSTGRES)
        old, new = (server.run("openssl rand -base64 32").strip() for _ in range(2))
        _sql(server, "CREATE TABLE Systems (Name VARCHAR(64) PRIMARY KEY, Value VARCHAR(1024));"
                     f"INSERT INTO Systems VALUES ('ClusterEncryptionKey', '{old}')")
        for host in hosts:
            host.write(_SYSTEM_CA, server.read("/srv/db.crt"))
            host.run("umask 077; echo secret >sql.pass")
            host.run(f"update-ca-certificates; echo {server.address} db.internal >>/etc/hosts")
            host.run(f"apt-get -y install {shared_path(release, 'sotto_*_amd64.deb')}")
        _run_commands(setup, hosts)
        expect("the cluster uses the existing key", _verified_key(hosts, 1) == old)
        _sql(server, update.replace("$(openssl rand -base64 32)", new))
        server.run(wait)
        expect("the cluster uses the key of the UPDATE", _verified_key(hosts, 2) == new)
        server.run(rotate)
        expect("the cluster uses a generated key", _verified_key(hosts, 3) not in (old, new))
