"""Sends random sequences of NETCONF operations to real agents, and compares them with a model."""

import argparse
import sys
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass
from random import Random

from agents import running_agents
from generator import sequence
from run import Mismatch, Run, TooSlow

# The attempts at a sequence whose timers keep expiring too early.
ATTEMPTS = 3


@dataclass(frozen=True)
class Setup:
    members: int = 1
    has_startup: bool = False
    # The sessions that have a private candidate.
    private: tuple = ()


SETUPS = {
    "node": Setup(),
    "startup": Setup(has_startup=True),
    "private": Setup(private=(0, 1)),
    "cluster": Setup(members=3),
}


def outcome(agents, setup, places, steps):
    """Returns the number of steps that agree with the model, and the mismatch of the next one."""
    for _ in range(ATTEMPTS):
        run = Run(agents, setup, places)
        try:
            run.carry_out(steps)
        except TooSlow:
            continue
        except Mismatch as mismatch:
            return run.steps_done, mismatch
        break

    return run.steps_done, None


def shrunk(agents, setup, places, steps, mismatch):
    """Leaves out single steps, as long as the rest still fails."""
    has_shrunk = True
    while has_shrunk:
        has_shrunk = False
        for at in reversed(range(len(steps))):
            shorter = steps[:at] + steps[at + 1 :]
            done, found = outcome(agents, setup, places, shorter)
            if found and at < len(steps):
                steps, mismatch, has_shrunk = shorter[: done + 1], found, True

    return steps, mismatch


def search(program, name, first_seed, count):
    """Returns the report of the first failure, or None."""
    setup = SETUPS[name]
    with running_agents(program, setup) as agents:
        seed, total = first_seed, 0
        while total < count:
            places, steps = sequence(Random(f"{name} {seed}"), setup)
            done, mismatch = outcome(agents, setup, places, steps)
            if mismatch:
                steps, mismatch = shrunk(agents, setup, places, steps[: done + 1], mismatch)
                lines = [f"--setup {name} --seed {seed}, with sessions on the members {places}:"]
                lines += [f"  session {number}: {operation}" for number, *operation in steps]
                return "\n".join([*lines, f"  {mismatch}"])

            seed, total = seed + 1, total + done

    print(f"{name}: {total} steps agree with the model", flush=True)
    return None


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="the program quorate")
    parser.add_argument("--setup", choices=SETUPS, action="append", help="the default is all")
    parser.add_argument("--seed", type=int, default=1, help="that of the first sequence")
    parser.add_argument("--steps", type=int, default=2000, help="in all setups together")
    options = parser.parse_args()

    names = options.setup or list(SETUPS)
    count = options.steps // len(names)
    with ProcessPoolExecutor(len(names)) as pool:
        searches = [pool.submit(search, options.program, it, options.seed, count) for it in names]
        reports = [it.result() for it in searches]

    if any(reports):
        sys.exit("\n".join(filter(None, reports)))


if __name__ == "__main__":
    main()
