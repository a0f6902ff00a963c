"""The sizes, durations and limits of tools/bench/compare and tools/bench/faults."""

from typing import NamedTuple

LIMIT_S = 60  # for the daemons' join, and for the detection of a mass failure
BATCH_HOSTS = 200  # the default of --hosts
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
    many_hosts: int = 20
    traffic_hosts: int = 16
    trials: int = 8  # of each single-node fault in each run, at most one for each host
    trials_s: int = 70  # no trial starts later than this
    fault_s: int = 70  # the duration of a network fault
    recovery_s: int = 65  # serf redials one failed member every 30 s


QUICK = Plan(runs=1, daemons=6, daemon_rest_s=1, daemon_idle_s=2, nodes=12, node_rest_s=1,
             node_idle_s=2, many_hosts=5, trials=1, traffic_hosts=6, fault_s=15)
