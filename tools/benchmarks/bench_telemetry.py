"""The part of tools/bench with YANG push and gNMI. All subscriptions are to the operational datastore.

One thread sends each edit, and then reads its ok and the updates as they arrive. An update counts when its new value has been read.
So the times include the client, and the rows state its processor time. An update can arrive before the ok.
"""

import collections
import contextlib
import functools
import itertools
import json
import os
import pathlib
import selectors
import signal
import socket
import statistics
import threading
import time
from collections.abc import Callable, Iterator

from bench_configured import SETTING, UdpCollector, failovers_s
from bench_members import COMMAND_TIMEOUT_S, Agent
from bench_netconf import ROUNDS, Session, edit
from bench_restconf import LIST, RestconfClient, edit_ms, output
from bench_rows import Failed, Rows
from bench_subscribers import (
    SUBSCRIPTIONS,
    GnmiSubscriber,
    PushSubscriber,
    Receiver,
    rpc,
)

PROTOCOLS = ("YANG push", "gNMI")
# What shows a counter in the messages of each protocol.
COUNTER_MARKS = {"YANG push": b"</counter-", "UDP-notif": b"</counter-", "gNMI": b"counter-"}
SESSIONS, EQUAL, OTHERS, COUNTERS, SAMPLES = 100, 1000, 10_000, 100_000, 10
LINKS = "/bench-counters:links/link"
# The entries in one line of the provider.
PART = 1000
VALUES = (f"value {number:09}" for number in itertools.count())


class Publisher(Agent):
    """An agent with gNMI and the model of the counters."""

    def __init__(self, program: pathlib.Path, directory: pathlib.Path) -> None:
        super().__init__(program, directory)
        output("ssh-keygen", "-q", "-N", "", "-t", "ed25519", "-f", str(directory / "key"))
        self.write_configuration(directory / "key")
        self.http = RestconfClient(self)

        file = directory / "quorate.toml"
        file.write_text(SETTING + file.read_text())

    def spawn(self, command: list[object], settings: dict[str, str] | None = None) -> None:
        super().spawn(
            [*command, "--yang-dir", pathlib.Path(__file__).parent, "--module", "bench-counters"],
            settings,
        )

    def subscribe(
        self, protocol: str, paths: list[str], period_s: int = 0
    ) -> contextlib.closing[Receiver]:
        if protocol == "UDP-notif":
            return contextlib.closing(UdpCollector(self, "|".join(paths), period_s))

        return contextlib.closing(
            GnmiSubscriber(self.http, paths, period_s)
            if protocol == "gNMI"
            else PushSubscriber(self, paths, period_s)
        )

    def processor_s(self) -> float:
        user, system = (
            pathlib.Path(f"/proc/{self.process.pid}/stat")
            .read_text()
            .rpartition(")")[2]
            .split()[11:13]
        )
        return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")

    def settle(self) -> None:
        """Waits until the work for earlier requests is done, such as a snapshot."""

        def is_idle() -> bool:
            before = self.processor_s()
            time.sleep(0.2)
            return self.processor_s() - before < 0.015

        self.wait_until("idle", is_idle)


class TelemetryBench(Rows):
    """The rows of --telemetry."""

    def floor(self) -> None:
        """Does nothing: no budget depends on the disk."""

    def run(self) -> None:
        divisor = 10 if self.options.quick else 1
        for entries in self.options.entries:
            self.with_agent(
                entries,
                "one subscriber",
                functools.partial(self.latency, sessions=1, each=1, budget_ms=1),
            )
        self.with_agent(
            min(self.options.entries),
            "equal subscriptions",
            functools.partial(
                self.latency, sessions=SESSIONS // divisor, each=EQUAL // SESSIONS, budget_ms=20
            ),
        )
        self.with_agent(OTHERS // divisor + 1, "other subscriptions", self.beside)
        for each in (10, 1):
            self.with_agent(
                COUNTERS // divisor // each, "counters", functools.partial(self.counters, each=each)
            )
        self.attempt(EQUAL, "failover", self.failover)

    def failover(self) -> None:
        """Kills the member that sends a configured subscription for the whole list."""
        kills = 2 if self.options.quick else SAMPLES
        times = failovers_s(self.options.agent, self.options.work / "failover", LIST, EQUAL, kills)
        from_election, from_kill = zip(*times, strict=True)
        self.row(
            EQUAL,
            "UDP-notif: from a new leader to all data, longest",
            max(from_election),
            "s",
            1,
            note=f"{kills} kills; from the kill: {statistics.median(from_kill):.2f} s in the median",
        )

    @contextlib.contextmanager
    def publisher(self, name: str) -> Iterator[Publisher]:
        agent = Publisher(self.options.agent, self.options.work / f"{name}-{len(self.rows)}")
        try:
            agent.start()
            agent.wait_until(
                "open",
                lambda: all(
                    line in agent.log.read_text()
                    for line in ("NETCONF is open", "listening for HTTPS")
                ),
            )
            yield agent
        finally:
            agent.stop(signal.SIGKILL)

    def with_agent(
        self, entries: int, name: str, measure: Callable[[Publisher, int], None]
    ) -> None:
        def attempt() -> None:
            with self.publisher("agent") as agent:
                measure(agent, entries)

        self.attempt(entries, name, attempt)

    def latency(
        self, agent: Publisher, entries: int, sessions: int, each: int, budget_ms: float
    ) -> None:
        """Changes single entries, while each session has `each` subscriptions to the whole list."""
        session = Session.local(agent)
        session.fill(entries)
        writer, reps = Receiver(session.connection), self.options.reps
        whom = "one subscriber" if sessions == 1 else f"the last of {sessions * each:,}"
        for protocol in PROTOCOLS:
            with contextlib.ExitStack() as stack:
                subscribers = [
                    stack.enter_context(agent.subscribe(protocol, [LIST] * each))
                    for _ in range(sessions)
                ]
                agent.settle()
                times = [
                    delivery_ms(writer, subscribers, each, number * entries // reps)
                    for number in range(reps)
                ]
            from_edit, from_ok, client = zip(*times, strict=True)
            self.row(
                entries,
                f"{protocol}: from the edit to {whom}, p50",
                statistics.median(from_edit),
                "ms",
                note=f"sessions: {sessions}; processor time of the client: {statistics.median(client):.2f} ms",
            )
            self.row(
                entries,
                f"{protocol}: from its ok to {whom}, p50",
                statistics.median(from_ok),
                "ms",
                budget_ms,
                note=f"p99 {sorted(from_ok)[reps * 99 // 100]:.2f} ms",
            )

    def beside(self, agent: Publisher, entries: int) -> None:
        """Changes the first entry. In every second turn, each other entry has a subscription of YANG push."""
        session = Session.local(agent)
        session.fill(entries)
        paths = [f"{LIST}[id='{number:07}']" for number in range(1, entries)]

        def relative_time(other: Session) -> float:
            """Returns the time of a commit against that of an agent without subscriptions, because the speed of a machine drifts."""
            agent.settle()
            return statistics.median(
                edit_ms(session, ["0000000"] * 5) / edit_ms(other, ["0000000"] * 5)
                for _ in range(self.options.reps)
            )

        def has_no_subscriptions() -> bool:
            return (
                "<id>"
                not in session.request(
                    f'<get><filter><subscriptions xmlns="{SUBSCRIPTIONS}"/></filter></get>', "<data"
                ).string
            )

        ratios = []
        with self.publisher("reference") as reference:
            other = Session.local(reference)
            other.fill(entries)
            for _ in range(ROUNDS):
                agent.wait_until("without subscriptions", has_no_subscriptions)
                alone = relative_time(other)
                with contextlib.ExitStack() as stack:
                    for first in range(SESSIONS):
                        stack.enter_context(agent.subscribe("YANG push", paths[first::SESSIONS]))
                    ratios.append(relative_time(other) / alone)
        name = f"commit beside {len(paths):,} other subscriptions / none"
        self.row(
            entries,
            name,
            statistics.median(ratios),
            "times",
            1.05,
            note=f"{min(ratios):.2f} to {max(ratios):.2f} in {ROUNDS} rounds",
        )

    def counters(self, agent: Publisher, entries: int, each: int) -> None:
        """Divides the processor time by the samples that have arrived, so that an agent gains nothing if it skips some."""
        samples = 2 if self.options.quick else SAMPLES
        with provider(agent, entries, each):
            for protocol, mark in COUNTER_MARKS.items():
                agent.settle()
                with agent.subscribe(protocol, [LINKS], period_s=1) as subscriber:
                    ends = [
                        (time.monotonic(), agent.processor_s())
                        for _ in sample_ends(subscriber, mark, entries * each, samples + 2)
                    ]
                # The first two samples only warm up.
                period_s, used_s = (
                    (last - first) / samples for first, last in zip(ends[1], ends[-1], strict=True)
                )
                self.row(
                    entries,
                    f"{protocol}: {entries * each:,} counters each second",
                    used_s,
                    "cores",
                    0.25,
                    note=f"{each} in each entry; a sample arrived every {period_s:.2f} s",
                )


def delivery_ms(
    writer: Receiver, subscribers: list[Receiver], each: int, entry: int
) -> tuple[float, float, float]:
    """Returns the time to the last update from the edit and from its ok, and the processor time of this client."""
    value = next(VALUES)
    request = rpc(
        edit("running", f"<route><id>{entry:07}</id><description>{value}</description></route>")
    )
    missing = collections.Counter([writer, *subscribers * each])
    arrivals: dict[Receiver, float] = {}
    with selectors.DefaultSelector() as selector:
        for receiver in missing:
            selector.register(
                receiver.connection,
                selectors.EVENT_READ,
                (receiver, b"<ok/>" if receiver is writer else value.encode()),
            )
        used, began = time.thread_time(), time.perf_counter()
        writer.connection.sendall(request)
        while len(arrivals) < len(missing):
            for key, _ in selector.select(1):
                receiver, mark = key.data
                missing[receiver] -= receiver.count(mark)
                if missing[receiver] == 0:
                    arrivals.setdefault(receiver, time.perf_counter())
            if time.perf_counter() - began > COMMAND_TIMEOUT_S:
                raise Failed(
                    "the edit got no ok"
                    if missing[writer]
                    else f"{missing.total()} updates are missing"
                )
        used = time.thread_time() - used
    ok = arrivals.pop(writer)
    last = max(arrivals.values())
    return 1e3 * (last - began), 1e3 * (last - ok), 1e3 * used


def sample_ends(subscriber: Receiver, mark: bytes, counters: int, samples: int) -> Iterator[None]:
    """Yields whenever the last counter of a sample has arrived."""
    missing = 0
    for _ in range(samples):
        missing += counters
        deadline = time.monotonic() + COMMAND_TIMEOUT_S
        while missing > 0:
            missing -= subscriber.count(mark)
            if time.monotonic() > deadline:
                raise Failed(f"{missing} counters are missing")
        yield


@contextlib.contextmanager
def provider(agent: Agent, entries: int, each: int) -> Iterator[None]:
    """Provides counters that all grow with each read. The answers are prepared, so that the provider takes little from the agent."""
    links = [
        {"name": f"link{number}", **{f"counter-{at}": f"#{number:06}{at}" for at in range(each)}}
        for number in range(entries)
    ]
    parts = [
        json.dumps(links[first : first + PART], separators=(",", ":")).encode()
        for first in range(0, entries, PART)
    ]

    def answer() -> None:
        # The end of the measurement can interrupt an answer.
        with contextlib.suppress(ConnectionError):
            for request in map(json.loads, lines):
                if request.get("method") == "read":
                    number = request["id"]
                    for part in parts:
                        data = part.replace(b"#", b"%d" % (100 + number))
                        connection.sendall(
                            b'{"jsonrpc":"2.0","method":"part","params":{"response":%d,"data":%b}}\n'
                            % (number, data)
                        )
                    connection.sendall(b'{"jsonrpc":"2.0","id":%d,"result":{"data":[]}}\n' % number)

    with socket.socket(socket.AF_UNIX) as connection, connection.makefile("rb") as lines:
        connection.connect(str(agent.applications))
        settings = {"protocol": 3, "application": "counters", "providers": [{"path": LINKS}]}
        connection.sendall(
            json.dumps({"jsonrpc": "2.0", "id": 1, "method": "attach", "params": settings}).encode()
            + b"\n"
        )
        if "error" in (reply := json.loads(lines.readline())):
            raise Failed(f"attach: {reply['error']}")
        thread = threading.Thread(target=answer)
        thread.start()
        try:
            yield
        finally:
            connection.shutdown(socket.SHUT_RDWR)
            thread.join()
