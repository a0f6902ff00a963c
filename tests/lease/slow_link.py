"""Joins this network namespace and that of process PID by a link with a round trip of 20 ms.

  slow_link.py PID      creates the device slow0 here, and slow1 there
"""

import asyncio
import fcntl
import os
import struct
import subprocess
import sys

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x1, 0x1000


def open_tun(name: bytes) -> int:
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name, IFF_TUN | IFF_NO_PI))
    return device


def main() -> None:
    here, there = open_tun(b"slow0"), open_tun(b"slow1")
    subprocess.run(["ip", "link", "set", "slow1", "netns", sys.argv[1]], check=True)
    loop = asyncio.new_event_loop()

    def forward(source: int, target: int) -> None:
        loop.call_later(0.01, os.write, target, os.read(source, 65536))
    loop.add_reader(here, forward, here, there)
    loop.add_reader(there, forward, there, here)
    loop.run_forever()


if __name__ == "__main__":
    main()
