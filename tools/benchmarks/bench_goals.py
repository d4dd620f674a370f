"""tools/bench --goals: the ratios of src/docs/performance.md. Both sides of each take turns in this one run."""

import contextlib
import os
import pathlib
import signal
import statistics
import time
from collections.abc import Iterable
from typing import Any
from unittest import mock

from bench_applications import OBSERVERS, ROUTES, ApplicationsBench
from bench_members import Agent, Nodes
from bench_rows import Failed
from bench_services import libyang_ms

ENTRIES, MANY, ROUNDS, MERGE_MS = 10_000, 1_000_000, 5, 250
VALIDATION_ROUNDS = 3
# After this time, the memory that only a load needed is free again.
REST_S = 20
# The lowest ratio to the plain cluster, by the number of clients.
VOTERS: dict[str, dict[int, float]] = {
    "a linked participant with a pipeline": {32: 0.7, 128: 0.7},
    "a linked participant without one": {},
    "an application": {128: 0.6},
}

Rounds = list[dict[str, float]]


def median(rounds: Rounds, number: str = "per_s") -> float:
    return statistics.median(it[number] for it in rounds)


def await_idle_machine() -> None:
    """Waits up to 10 s until the servers of the last turn have done their remaining work."""

    def busy_s() -> float:
        user, nice, system = map(int, pathlib.Path("/proc/stat").read_text().split()[1:4])
        return (user + nice + system) / os.sysconf("SC_CLK_TCK")

    for _ in range(100):
        before = busy_s()
        time.sleep(0.1)
        if busy_s() - before <= 0.05:
            return


class GoalsBench(ApplicationsBench):
    """The rows of --goals."""

    running: Any

    def run(self) -> None:
        self.compile_application()
        self.many = ENTRIES if self.options.quick else MANY
        for measure in (self.three_nodes, self.one_node, self.large_list, self.validation):
            with contextlib.ExitStack() as self.running:
                self.attempt(None, measure.__name__.replace("_", " "), measure)

    def write(self, server: Any, clients: int, seconds: float) -> dict[str, float]:
        await_idle_machine()
        numbers = self.load(
            server.target, "write", entries=ENTRIES, sessions=clients, seconds=seconds
        )
        if numbers["errors"]:
            raise Failed(f"{numbers['errors']:.0f} writes failed")
        return numbers

    def turns(self, servers: dict[str, Any], clients: int) -> dict[str, Rounds]:
        measured: dict[str, Rounds] = {name: [] for name in servers}
        for _ in range(1 if self.options.quick else ROUNDS):
            for name, server in servers.items():
                measured[name].append(self.write(server, clients, self.options.seconds))
        return measured

    def ratio(
        self,
        name: str,
        one: Rounds,
        other: Rounds,
        goal: float | None,
        number: str = "per_s",
        entries: int = ENTRIES,
    ) -> None:
        ratios = [a[number] / b[number] for a, b in zip(one, other, strict=True)]
        note = f"{median(one, number):.5g} against {median(other, number):.5g}; {min(ratios):.2f} to {max(ratios):.2f}"
        self.row(
            entries,
            name,
            statistics.median(ratios),
            "times",
            goal,
            rate=number == "per_s",
            note=note,
        )

    def started(self, system: Any) -> Any:
        """Starts a cluster, and returns its leader."""
        self.running.callback(lambda: [member.stop(signal.SIGKILL) for member in system.members])
        system.start()
        if isinstance(system, Nodes):
            self.load(system.leader().target, "fill-running", entries=ENTRIES)
        return system.leader()

    def nodes(self, agent: Any, participant: Any = None) -> Nodes:
        directory = self.options.work / f"cluster-{next(self.numbers)}"
        directory.mkdir()
        return Nodes(agent, directory, participant)

    def three_nodes(self) -> None:
        agent = self.options.agent
        plain = {"Quorate": self.started(self.nodes(agent))}
        leaders = [self.started(self.nodes(agent, self.options.participant))]
        with mock.patch.dict(os.environ, ONE_AT_A_TIME="1"):
            leaders.append(self.started(self.nodes(agent, self.options.participant)))
        leaders.append(self.started(nodes := self.nodes(agent)))
        self.in_service(
            leaders[-1], [self.application(it.applications, "C", "voter") for it in nodes.members]
        )
        voters = dict(zip(VOTERS, leaders, strict=True))
        for clients in (32, 128):
            measured = self.turns(plain | voters, clients)
            for name, goals in VOTERS.items():
                what = f"{name}, {clients} clients"
                self.ratio(what, measured[name], measured["Quorate"], goals.get(clients))

    def observed(self, arguments: Iterable[int]) -> Agent:
        agent = self.agent(ENTRIES)
        self.in_service(
            agent,
            [
                self.application(agent.applications, "C", "observer", ROUTES, *arguments)
                for _ in range(OBSERVERS)
            ],
        )
        return agent

    def one_node(self) -> None:
        agents = {"plain": self.agent(ENTRIES)}
        edits, syncs = [], []
        for _ in range(ROUNDS):
            await_idle_machine()
            edits.append(
                self.load(agents["plain"].target, "edit", entries=ENTRIES, reps=self.options.reps)
            )
            syncs.append({"p50": self.load([], "floor", reps=self.options.reps)["fdatasync_p50"]})
        self.ratio("one node, time of one edit, against fdatasync", edits, syncs, 2, "p50")
        if self.options.earlier:
            with mock.patch.object(self.options, "agent", self.options.earlier):
                agents["earlier"] = self.agent(ENTRIES)
        observers = {
            f"{OBSERVERS} observers with merge-ms {MERGE_MS}": self.observed([MERGE_MS]),
            f"{OBSERVERS} observers": self.observed([]),
        }
        measured = self.turns(agents | observers, 32)
        if self.options.earlier:
            self.ratio(
                "one node, 32 clients, against --earlier", measured["plain"], measured["earlier"], 2
            )
        for name in observers:
            self.ratio(f"one node, 32 clients, {name}", measured[name], measured["plain"], 0.5)

    def large_list(self) -> None:
        agent = self.agent(0)
        before = agent.memory("VmRSS")
        self.load(agent.target, "fill-running", entries=self.many)
        peak = agent.memory("VmHWM") - before
        time.sleep(0 if self.options.quick else REST_S)
        self.row(
            self.many,
            "memory of an entry after the load",
            (agent.memory("VmRSS") - before) / self.many,
            "bytes",
            120,
        )
        self.row(
            self.many, "memory of an entry at the peak of the load", peak / self.many, "bytes", 350
        )
        agent.stop(signal.SIGKILL)

    def validation(self) -> None:
        agent, ours, theirs = self.agent(0), [], []
        self.load(agent.target, "fill-services", entries=self.many, reps=1)
        for _ in range(1 if self.options.quick else VALIDATION_ROUNDS):
            await_idle_machine()
            took_ms = libyang_ms(self, self.many, rounds=1)
            if took_ms is None:
                raise Failed("yanglint is missing")
            theirs.append({"p50": took_ms})
            ours.append(
                self.load(agent.target, "validate", entries=self.many, reps=1, **{"from": 1})
            )
        self.ratio(
            "validation of changed services, against libyang", ours, theirs, 0.25, "p50", self.many
        )
