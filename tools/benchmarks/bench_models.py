"""The part of tools/bench with constraints that read other list entries, as in published models."""

import functools
import socket
import statistics
import subprocess
import time
from typing import NamedTuple

from bench_members import Agent
from bench_peers import Program, program
from bench_pushes import BASE, HELLO, exchange
from bench_rows import TASK_TIMEOUT_S, Failed, Rows
from bench_services import MODELS

# The edits are few, so that they hardly change the size of the list.
EDITS = 25
EDIT_BUDGET_MS = 2
RATIO_MAX = 2
LIBYANG_TIMEOUT_S = 20
PLAYERS = 48


class Shape(NamedTuple):
    """The data of one container of bench-shapes.yang. `entry` and `edit` are templates for `fill`."""

    name: str
    action: str
    fixed: str
    entry: str
    edit: str

    def document(self, content: str) -> str:
        return f'<{self.name} xmlns="urn:bench:shapes">{content}</{self.name}>'

    def whole(self, entries: int) -> str:
        return self.document(
            self.fixed + "".join(fill(self.entry, number) for number in range(entries))
        )


def fill(template: str, number: int) -> str:
    team, player = divmod(number, PLAYERS)
    return template.format(number=number, next=number + 1, team=team, player=player)


FIRST_PORT = "<port><name>p0</name><kind>a</kind></port>"
PORT = "<port><name>p{next}</name><kind>a</kind><lower>p{number}</lower></port>"
NEW_PORT = "<port><name>new{number}</name><kind>a</kind><lower>p0</lower></port>"
UNIT = "<unit><name>0</name></unit>"
SHAPES = [
    Shape("lookup", "add a port", fixed=FIRST_PORT, entry=PORT, edit=NEW_PORT),
    Shape("deref", "add a port", fixed=FIRST_PORT, entry=PORT, edit=NEW_PORT),
    Shape(
        "predicate",
        "delete an unused port",
        fixed="".join(f"<port><name>spare{number}</name>{UNIT}</port>" for number in range(EDITS)),
        entry="<port><name>p{number}</name>"
        + UNIT
        + "</port><use><port>p{number}</port><unit>0</unit></use>",
        edit='<port nc:operation="delete"><name>spare{number}</name></port>',
    ),
    Shape(
        "siblings",
        "add a seat",
        fixed="".join(
            f"<seat><team>home</team><player>{player}</player><role>a</role></seat>"
            for player in range(PLAYERS)
        ),
        entry="<seat><team>{team}</team><player>{player}</player><role>b</role></seat>",
        edit="<seat><team>new{team}</team><player>{player}</player><role>b</role></seat>",
    ),
    Shape(
        "any",
        "add a filter",
        fixed="",
        entry="<filter><name>f{number}</name><family>v4</family><source>192.0.2.1</source></filter>",
        edit="<filter><name>new{number}</name><family>v4</family></filter>",
    ),
]


class ModelsBench(Rows):
    """The rows of --models. Each shape has a new agent for each number of entries."""

    def floor(self) -> None:
        """Does nothing, because no budget depends on the disk."""

    def run(self) -> None:
        yanglint = program("yanglint", self.options.work)
        self.say(
            yanglint.version() if yanglint else "yanglint was not found: libyang is not measured"
        )
        for shape in SHAPES:
            edit_ms: dict[int, float] = {}
            for entries in sorted(set(self.options.entries)):
                self.attempt(
                    entries, shape.name, functools.partial(self.agent_rows, shape, entries, edit_ms)
                )
            if yanglint:
                self.attempt(
                    None,
                    f"{shape.name}: libyang",
                    functools.partial(self.libyang_rows, shape, yanglint),
                )

    def agent_rows(self, shape: Shape, entries: int, edit_ms: dict[int, float]) -> None:
        """Measures the load and the edits, and adds the time of an edit to `edit_ms`."""
        whole = shape.whole(entries)
        agent = Agent(self.options.agent, self.options.work / f"{shape.name}-{entries}")
        agent.spawn(
            [
                agent.program,
                "run",
                "--data-dir",
                agent.directory / "data",
                "--yang-dir",
                MODELS,
                "--module",
                "bench-shapes",
                "--ssh",
                "off",
                "--unix",
                agent.socket,
            ]
        )
        try:
            agent.wait()
            with socket.socket(socket.AF_UNIX) as session:
                session.settimeout(TASK_TIMEOUT_S)
                session.connect(str(agent.socket))
                exchange(session, HELLO)
                began = time.monotonic()
                edit(session, whole)
                self.row(
                    entries, f"{shape.name}: whole load", 1e3 * (time.monotonic() - began), "ms"
                )
                readings = [processor_ms(agent)]
                for number in range(EDITS):
                    edit(session, shape.document(fill(shape.edit, number)))
                    readings.append(processor_ms(agent))
        finally:
            agent.stop()
        times = [readings[number + 1] - readings[number] for number in range(EDITS)]
        edit_ms[entries] = statistics.median(times)
        self.row(
            entries,
            f"{shape.name}: {shape.action}, processor time, p50",
            edit_ms[entries],
            "ms",
            EDIT_BUDGET_MS,
            note=f"worst {max(times):.2f} ms",
        )
        fewest = min(edit_ms)
        if entries > fewest:
            self.row(
                entries,
                f"{shape.name}: {shape.action}, against {fewest:,}",
                edit_ms[entries] / edit_ms[fewest],
                "times",
                RATIO_MAX,
            )

    def libyang_rows(self, shape: Shape, yanglint: Program) -> None:
        """Measures yanglint on the same data. Parsing counts, as it does in the load of the agent."""
        name = f"{shape.name}: libyang parses and validates all"
        document = self.options.work / "shape.xml"
        for entries in sorted(set(self.options.entries)):
            document.write_text(shape.whole(entries))
            began = time.monotonic()
            try:
                done = yanglint.run(
                    "-t",
                    "config",
                    MODELS / "bench-shapes.yang",
                    document,
                    timeout=LIBYANG_TIMEOUT_S,
                )
            except subprocess.TimeoutExpired:
                self.row(
                    entries,
                    f"{name}, more than",
                    1e3 * LIBYANG_TIMEOUT_S,
                    "ms",
                    note="stopped; larger sizes are skipped",
                )
                return
            if done.returncode != 0:
                raise Failed(f"yanglint ended with {done.returncode}: {done.stderr.strip()[-500:]}")
            self.row(entries, name, 1e3 * (time.monotonic() - began), "ms")


def edit(session: socket.socket, content: str) -> None:
    """Edits running. Fails if the agent refuses the edit."""
    reply = exchange(
        session,
        f'<rpc xmlns="{BASE}" xmlns:nc="{BASE}" message-id="1"><edit-config>'
        f"<target><running/></target><config>{content}</config></edit-config></rpc>",
    )
    if "<ok/>" not in reply:
        raise Failed(reply[:1000])


def processor_ms(agent: Agent) -> float:
    """Returns the processor time of all threads of the agent. The ticks in /proc are too coarse."""
    # Python lacks clock_getcpuclockid(3). This is its result on Linux.
    clock = (~agent.process.pid << 3) | 2
    return 1e3 * time.clock_gettime(clock)
