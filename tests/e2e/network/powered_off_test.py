"""A lock voter on the same subnet loses power, so the kernel holds the datagrams to it."""

import os
import pathlib
import subprocess
import sys
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from local_cluster import (Cluster, call_api, enter_private_network,  # noqa: E402
                           skip_without_root, temporary_directory)
from waiting import Failure, wait_for  # noqa: E402

ADDRESSES = ("10.9.0.1", "10.9.0.2", "10.9.0.3")
DEFAULT_BUFFER_BYTES = 2 * 212_992  # the most that a socket gets with the default wmem_max


def ip(*commands):
    subprocess.run(["ip", "-batch", "-"], text=True, check=True, input="\n".join(commands) + "\n")


def largest_backlog():
    sockets = pathlib.Path("/proc/thread-self/net/udp").read_text().splitlines()[1:]
    return max(int(line.split()[4].split(":")[0], 16) for line in sockets)


class PoweredOff(unittest.TestCase):
    def test_the_other_voters_keep_granting_and_the_voter_can_return(self):
        skip_without_root()
        enter_private_network()
        # An address that is not on lo is looked up on a link without neighbours. There, the kernel
        # keeps waiting and drops nothing, so the backlog does not depend on the test's speed.
        ip(*(f"addr add {address}/32 dev lo" for address in ADDRESSES),
           "link add lan type veth peer name empty", "link set lan up", "link set empty up",
           "route add 10.9.0.0/24 dev lan",
           "ntable change name arp_cache dev lan retrans 600000 queue 10000")
        with temporary_directory() as folder, Cluster(folder) as cluster:
            def lock(name):
                path = cluster.socket_path(0)
                grant = call_api(path, "leases/acquire", {"name": name, "ttl_s": 10, "wait_s": 10})
                call_api(path, "leases/release", {"handle": grant["handle"]})
                return True

            cluster.place_all(ADDRESSES)
            cluster.form()
            cluster.run(0, "lock", "voters", "set", *cluster.names)
            wait_for("the first lock", lambda: lock("first"), retry_on=(Failure,))

            cluster.kill(2)
            ip(f"addr del {ADDRESSES[2]}/32 dev lo")
            for number in range(400):
                lock(f"job-{number % 20}")
            self.assertGreater(largest_backlog(), DEFAULT_BUFFER_BYTES / 8)
            self.assertLess(largest_backlog(), DEFAULT_BUFFER_BYTES * 0.9)

            # The backlog stays, and the majority now needs the voter that was off.
            ip(f"addr add {ADDRESSES[2]}/32 dev lo")
            cluster.start(2)
            cluster.wait_for_members()
            cluster.kill(1)
            self.assertTrue(lock("last"))


if __name__ == "__main__":
    unittest.main()
