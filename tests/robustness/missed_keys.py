"""Derives the links that a missed key cuts, by the rule in docs/reference/keys.md.

With separate databases, a member fetches a key only over TCP. Until then, it cannot read the nodes
that encrypt with that key. No live member may miss a key, so only a lost member has this excuse.
"""

import collections
import itertools

from history import EVERY_MACHINE, Block, History, Lookup, State, Traffic
from timeline import Timeline


def _missed(own: dict[str, list[Lookup]]) -> dict[str, set[str]]:
    """By key: the machines that some node did not list as live when it switched to that key."""
    missed: dict[str, set[str]] = collections.defaultdict(set)
    for lookups in own.values():
        answers = [lookup for lookup in lookups if lookup.key and lookup.live]
        for before, after in itertools.pairwise(answers):
            if before.key != after.key:
                missed[after.key] |= own.keys() - (before.live & after.live)
    return missed


def unreadable_links(history: History) -> list[Block]:
    """The history must be complete."""
    if history.has_shared_database:
        return []
    lookups = sorted(history.all(Lookup), key=lambda lookup: lookup.at)
    own = collections.defaultdict(list)
    for lookup in lookups:
        own[lookup.machine].append(lookup)
    timeline, missed = Timeline(history), _missed(own)
    latest: dict[str, Lookup] = {}  # the last answer of each machine
    previous_at: dict[str, float] = {}
    blocks = []
    for lookup in lookups:
        node, since = lookup.machine, previous_at.get(lookup.machine, lookup.at)
        previous_at[node] = lookup.at
        if not lookup.key:
            continue
        latest[node], state = lookup, timeline.between(since, lookup.until)
        holders = {name for name, answer in latest.items() if lookup.key in answer.held_keys}
        for member in missed[lookup.key] & latest.keys() - holders:
            if not any(state.has_tcp(member, holder) for holder in holders
                       if holder == node or not state.has(holder, State.DOWN)):
                blocks.append(Block(EVERY_MACHINE, since, {(node, member)}, Traffic.GOSSIP,
                                    lookup.until))
    return blocks
