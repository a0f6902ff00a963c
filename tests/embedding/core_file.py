"""Searches the memory that a core file of a running process would contain."""

import base64
import mmap
import pathlib
import re
import subprocess
from collections.abc import Iterator, Mapping
from typing import NamedTuple

_PAGE_IS_IN_USE = 0b11 << 62  # present or swapped, in /proc/PID/pagemap


class Region(NamedTuple):
    start: int
    end: int
    flags: list[str]  # VmFlags: "dd" is excluded from dumps, and "lo" is locked


def regions_of(pid: int) -> Iterator[Region]:
    """The process's writable memory."""
    smaps = pathlib.Path(f"/proc/{pid}/smaps").read_text()
    for start, end, flags in re.findall(r"^(\w+)-(\w+) rw.*?^VmFlags:(.*?)$", smaps, re.M | re.S):
        yield Region(int(start, 16), int(end, 16), flags.split())


def _used_ranges(pid: int, region: Region) -> Iterator[tuple[int, int]]:
    with open(f"/proc/{pid}/pagemap", "rb", buffering=0) as pagemap:
        pagemap.seek(region.start // mmap.PAGESIZE * 8)
        entries = pagemap.read((region.end - region.start) // mmap.PAGESIZE * 8)
    marks = bytes(entry & _PAGE_IS_IN_USE != 0 for entry in memoryview(entries).cast("Q"))
    for run in re.finditer(b"\x01+", marks):
        yield region.start + run.start() * mmap.PAGESIZE, region.start + run.end() * mmap.PAGESIZE


def forms_of(secret: bytes) -> list[bytes]:
    """The secret's bytes, as a little-endian number, in hex, and in base64 at each alignment."""
    forms = [secret, secret[::-1], secret.hex().encode()]
    for padding in range(3):
        forms.append(base64.b64encode(bytes(padding) + secret)[4:-4])
    # A line of PEM can end inside the secret, and an allocator can overwrite its start.
    return [half for form in forms for half in (form[:len(form) // 2], form[len(form) // 2:])]


def private_scalar(pem_path: pathlib.Path) -> bytes:
    """The 32 secret bytes of a P-256 or Ed25519 key, or the end of an RSA key's first prime."""
    text = subprocess.run(["openssl", "pkey", "-in", pem_path, "-text", "-noout"], check=True,
                          capture_output=True, text=True).stdout
    digits = re.sub(r"[\s:]", "", re.findall(r"(?:priv|prime1):\n((?: .*\n)+)", text)[0])
    return bytes.fromhex(digits)[-32:].rjust(32, b"\0")


def find_secrets(pid: int, secrets: Mapping[str, bytes]) -> Iterator[tuple[str, int, Region]]:
    """The name, the address and the region of each copy."""
    with open(f"/proc/{pid}/mem", "rb", buffering=0) as memory:
        for region in regions_of(pid):
            for start, end in _used_ranges(pid, region):
                memory.seek(start)
                try:
                    content = memory.read(end - start)
                except OSError:  # the process has unmapped the region
                    continue
                for name, secret in secrets.items():
                    for form in forms_of(secret):
                        for match in re.finditer(re.escape(form), content):
                            yield name, start + match.start(), region
