"""The sizes, durations and limits of tools/bench/compare and tools/bench/faults."""

from typing import NamedTuple

LIMIT_S = 60  # for the daemons' join, and for the detection of a mass failure
NETWORK_HOSTS = 6
BATCH_HOSTS = 360  # the default of --hosts
OPTIONAL = ("own-cache",)  # parts that run only on request, and may reach their limit
TUNED = "memberlist-tuned"
TOLERANT = "sotto-tolerant"
TOLERANCE_S = 5
TITLES = {"sotto": "sotto", "serf": "serf", TUNED: "memberlist, 500 ms probes",
          TOLERANT: f"sotto, `gossip.outage_tolerance` of {TOLERANCE_S} s"}


class Plan(NamedTuple):
    runs: int = 3
    daemons: int = 32
    daemon_rest_s: int = 10  # between the join and the idle measurement
    daemon_idle_s: int = 10
    nodes: int = 100
    node_rest_s: int = 20
    node_idle_s: int = 10
    large: int = 500
    largest: int = 1000
    attempt_s: int = 25  # for memberlist's large joins, which overload a small machine
    own_cache_s: int = 60  # the same for sotto with a cache per node
    many_hosts: int = 20
    few_hosts: int = 5
    traffic_hosts: int = 16
    trials: int = 8  # of each single-node fault in each run, at most one for each host
    trials_s: int = 70  # no trial starts later than this
    fault_s: int = 70  # the duration of a network fault
    recovery_s: int = 65  # serf redials one failed member every 30 s


QUICK = Plan(runs=1, daemons=6, daemon_rest_s=1, daemon_idle_s=2, nodes=12, node_rest_s=1,
             node_idle_s=2, large=20, largest=40, many_hosts=5, few_hosts=3, trials=1,
             traffic_hosts=6, fault_s=15)
