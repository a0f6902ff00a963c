"""Configures a cluster of NATS servers with mutual TLS routes."""

import pathlib
from collections.abc import Sequence

from comparing import common


def write(folder: str, clients: Sequence[str], routes: Sequence[str]) -> list[str]:
    """Takes each server's two listeners as IP:PORT. The servers must run in `folder`."""
    addresses = ",".join({f"IP:{route.partition(':')[0]}" for route in routes})
    common.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                "-nodes", "-subj", "/CN=nats", "-addext", f"subjectAltName={addresses}",
                "-keyout", "nats.key", "-out", "nats.crt"], cwd=folder)
    paths = [f"{folder}/nats{index}.conf" for index in range(len(routes))]
    for path, client, route in zip(paths, clients, routes):
        # On a long link, two servers that dial each other keep closing both routes as duplicates.
        urls = ", ".join(f'"nats://{earlier}"' for earlier in routes[:routes.index(route)])
        pathlib.Path(path).write_text(
            f'listen: "{client}"\ncluster {{ name: bench, listen: "{route}"\nroutes: [{urls}]\n'
            'tls { cert_file: "nats.crt", key_file: "nats.key", ca_file: "nats.crt", '
            'verify: true, timeout: 10 } }\n')
    return paths
