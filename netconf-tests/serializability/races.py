"""Clients race through all front ends of a cluster. A serial order must explain each result.

The seed decides the start states and the requests, but not which request wins.
"""

import argparse
import collections
import itertools
import logging
import signal
import sys
from pathlib import Path

from members import Member, cluster, patiently
from rounds import Round
from with_application import Application
from with_commands import Import, LoadOverride, RestrictedLoadOverride, SetCommands
from with_gnmi import Gnmi, RestrictedGnmi
from with_netconf import (
    CopyConfig,
    EditRunning,
    Netconf,
    PrivateCandidate,
    SharedCandidate,
)
from with_restconf import Restconf, YangPatch

# A replace of everything hides the faults of earlier requests, so such front ends are rare.
WEIGHTS = {
    EditRunning: 3,
    CopyConfig: 1,
    SharedCandidate: 3,
    PrivateCandidate: 3,
    Restconf: 3,
    YangPatch: 6,
    Gnmi: 6,
    RestrictedGnmi: 2,
    SetCommands: 3,
    LoadOverride: 1,
    RestrictedLoadOverride: 2,
    Import: 1,
    Application: 3,
}
ATTEMPTS_MAX = 100
ROUNDS_PER_TRANSFER = 25
ROUNDS_PER_KILL = 500


def play(race, counts, disturb=None):
    try:
        race.run(disturb)
        race.check()
    except Exception:
        print(race, flush=True)
        raise

    counts.update((request.kind, request.outcome) for request in race.requests)


def play_alone(members, seed, kind, counts):
    """Gets one request accepted. In races, a front end could always lose by chance."""
    for attempt in range(ATTEMPTS_MAX):
        race = Round(members, f"seed {seed}, round {attempt} of {kind.__name__} alone")
        race.add(kind, race.random.choice(members))
        play(race, counts)

        if counts[kind, "accepted"]:
            return

    sys.exit(f"{race}\nno request of {kind.__name__} was accepted")


def plan_race(members, seed, number):
    race = Round(members, f"seed {seed}, round {number}")
    places = itertools.cycle(race.random.sample(members, len(members)))

    for member in itertools.islice(places, race.random.randint(2, 4)):
        # A member has only one connection of each kind.
        busy = [request.kind for request in race.requests if request.member is member]
        free = [kind for kind in WEIGHTS if kind not in busy]

        [kind] = race.random.choices(free, [WEIGHTS[it] for it in free])
        race.add(kind, member)

    return race


def transfer(leader):
    # The command would often start too late for the race.
    patiently(leader.client(Netconf).call, '<transfer-leadership xmlns="urn:quorate:cluster"/>')


def leader_change(number):
    if number % ROUNDS_PER_KILL == 0:
        return Member.kill
    if number % ROUNDS_PER_TRANSFER == 0:
        return transfer

    return None


def summary(counts):
    parts = [
        f"{it.__name__} {counts[it, 'accepted']}/{counts[it, 'refused']}/{counts[it, 'unknown']}"
        for it in WEIGHTS
    ]
    return "accepted/refused/unknown: " + ", ".join(parts)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("agent", type=Path)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=300)
    parser.add_argument("--leader-changes", action="store_true")
    options = parser.parse_args()

    logging.disable()
    # The members must also end when a timeout stops this test.
    signal.signal(signal.SIGTERM, signal.default_int_handler)

    counts = collections.Counter()
    with cluster(options.agent.resolve()) as members:
        for kind in WEIGHTS:
            play_alone(members, options.seed, kind, counts)

        for number in range(1, options.rounds + 1):
            disturb = leader_change(number) if options.leader_changes else None
            play(plan_race(members, options.seed, number), counts, disturb)

    print(summary(counts))


if __name__ == "__main__":
    main()
