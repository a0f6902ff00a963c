"""Searches the memory that a core file of a running process would contain."""

import base64
import ctypes
import mmap
import os
import pathlib
import platform
import re
import subprocess
from collections.abc import Iterator, Mapping
from typing import NamedTuple

_PAGE_IS_IN_USE = 0b11 << 62  # present or swapped, in /proc/PID/pagemap

_PTRACE_DETACH, _PTRACE_GETREGSET, _PTRACE_SEIZE, _PTRACE_INTERRUPT = 17, 0x4204, 0x4206, 0x4207
_WAIT_FOR_THREADS = 0x40000000
_VECTOR_REGISTERS = 0x202 if platform.machine() == "x86_64" else 2  # NT_X86_XSTATE or NT_PRFPREG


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


def _vector_registers(thread: int) -> bytes:
    """Empty if the thread has ended."""
    ptrace = ctypes.CDLL(None).ptrace
    ptrace.argtypes = [ctypes.c_long, ctypes.c_long, ctypes.c_void_p, ctypes.c_void_p]
    space = ctypes.create_string_buffer(16384)
    vector = (ctypes.c_size_t * 2)(ctypes.addressof(space), len(space))
    if ptrace(_PTRACE_SEIZE, thread, None, None) != 0:
        return b""
    ptrace(_PTRACE_INTERRUPT, thread, None, None)
    os.waitpid(thread, _WAIT_FOR_THREADS)
    has_read = ptrace(_PTRACE_GETREGSET, thread, _VECTOR_REGISTERS, vector) == 0
    ptrace(_PTRACE_DETACH, thread, None, None)
    return space.raw[:vector[1]] if has_read else b""


def find_in_registers(pid: int, secrets: Mapping[str, bytes]) -> Iterator[tuple[str, str]]:
    """The names of the secret and the thread, for each copy in a thread that sleeps."""
    for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
        try:
            is_asleep = "State:\tS" in (task / "status").read_text()
        except OSError:  # the thread has ended
            continue
        registers = _vector_registers(int(task.name)) if is_asleep else b""
        assert registers or not is_asleep or not task.exists(), "cannot read the registers"
        for name, secret in secrets.items():
            if any(form in registers for form in forms_of(secret)):
                yield name, (task / "comm").read_text().strip()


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
