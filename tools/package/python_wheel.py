"""Packs the Python client as a wheel, which pip installs without a network or a build backend."""

import base64
import hashlib
import io
import tomllib
import zipfile
from pathlib import Path

from package import contents
from package.prefix import Entry

_MODULE = "sotto_client"
_TAG = "py3-none-any"


def _record_line(name: str, data: bytes) -> str:
    digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest()).decode().rstrip("=")
    return f"{name},sha256={digest},{len(data)}\n"


def entry(root: str) -> Entry:
    """Returns the wheel for the source tree `root`, with its path below the install prefix."""
    source = Path(root, "cmd/python")
    project = tomllib.loads((source / "pyproject.toml").read_text("utf-8"))["project"]
    version = ".".join(map(str, contents.version(root)))
    info = f"{_MODULE}-{version}.dist-info"
    metadata = (f"Metadata-Version: 2.1\nName: {project['name']}\nVersion: {version}\n"
                f"Summary: {project['description']}\n"
                f"Requires-Python: {project['requires-python']}\n")
    wheel = f"Wheel-Version: 1.0\nGenerator: sotto\nRoot-Is-Purelib: true\nTag: {_TAG}\n"
    files = {f"{_MODULE}.py": (source / f"{_MODULE}.py").read_bytes(),
             f"{info}/METADATA": metadata.encode(), f"{info}/WHEEL": wheel.encode()}
    record = "".join(_record_line(name, data) for name, data in files.items())
    files[f"{info}/RECORD"] = f"{record}{info}/RECORD,,\n".encode()
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w") as archive:
        for name, data in files.items():
            member = zipfile.ZipInfo(name)  # has a fixed date, so the wheel is reproducible
            member.external_attr = 0o100644 << 16
            archive.writestr(member, data)
    return Entry(f"share/sotto/python/{_MODULE}-{version}-{_TAG}.whl", packed.getvalue())
