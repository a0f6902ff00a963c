"""Runs the shipped examples of `sotto render` with their files in a temporary directory."""

import os
import pathlib
import re
import shlex
import sys

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from find_program import find_program  # noqa: E402
from source_tree import ROOT  # noqa: E402

_NGINX = """\
pid nginx.pid;
daemon off;
events {}
http {
  access_log off;
  client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp;
  uwsgi_temp_path temp; scgi_temp_path temp;
  include etc/nginx/conf.d/*.conf;
}
"""
_HAPROXY = """\
global
    maxconn 200
    nbthread 1
defaults
    timeout client 20s
    timeout server 20s
    timeout connect 5s
# HAProxy refuses to run without a listener, and Debian's own file has its admin socket.
frontend placeholder
    bind unix@%s/placeholder.sock
"""


class Installation:
    """The examples as the package installs them, below `root`. They listen on `listen`."""

    def __init__(self, root: str, listen: str, dns: str = "") -> None:
        self.root = root
        for directory in ("usr/share/sotto/render", "etc/nginx/conf.d", "etc/haproxy/conf.d"):
            os.makedirs(f"{root}/{directory}")
        for source in (ROOT / "docs/examples/render").iterdir():
            text = re.sub(r"(listen|bind) :?8000", rf"\1 {listen}", source.read_text())
            text = self._relocate(text).replace("127.0.0.1:7953", dns)
            pathlib.Path(self.example(source.name)).write_text(text)
        pathlib.Path(f"{root}/nginx.conf").write_text(_NGINX)
        pathlib.Path(f"{root}/etc/haproxy/haproxy.cfg").write_text(_HAPROXY % root)

    def _relocate(self, text: str) -> str:
        return re.sub(r"(/usr/share/sotto|/etc)/", rf"{self.root}\1/", text)

    def example(self, name: str) -> str:
        return f"{self.root}/usr/share/sotto/render/{name}"

    def nginx(self) -> list[str]:
        return [find_program("nginx"), "-e", "stderr", "-p", self.root, "-c", "nginx.conf"]

    def haproxy(self, more: str = "") -> list[str]:
        """In master-worker mode, as in Debian's unit."""
        return [find_program("haproxy"), "-W", "-db", "-f", f"{self.root}/etc/haproxy/haproxy.cfg",
                "-f", more or f"{self.root}/etc/haproxy/conf.d"]

    def unit(self, instance: str, reload: str) -> tuple[list[str], dict[str, str]]:
        """The arguments and the environment that sotto-render@INSTANCE.service gives `sotto`.

        `reload` replaces the example's systemctl command.
        """
        unit = (ROOT / "cmd/sotto/render/sotto-render@.service").read_text().replace("%i", instance)
        environment: dict[str, str] = {}
        for path in re.findall(r"^EnvironmentFile=-(.*)", self._relocate(unit), re.M):
            if os.path.exists(path):
                for line in shlex.split(pathlib.Path(path).read_text(), comments=True):
                    name, _, environment[name] = line.partition("=")
        assert environment["RELOAD"] == f"systemctl try-reload-or-restart {instance}"
        command, = re.findall(r"^ExecStart=/usr/bin/sotto (.*)", unit, re.M)
        return command.replace("$RELOAD", reload).split(), environment
