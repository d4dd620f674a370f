"""tools/bench --etcd: three members beside three of etcd, on fast and slow disks and at a distance."""

import asyncio
import contextlib
import itertools
import os
import pathlib
import shutil
import statistics
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from unittest import mock

from bench_bars import bars
from bench_cluster import ClusterBench
from bench_goals import await_idle_machine
from bench_members import ROOT, EtcdMembers, Node, Nodes, Process
from bench_netconf import ROUTES, Session
from bench_peers import program
from bench_rows import Failed

ENTRIES = 10_000
ROUNDS = 3
KILLS = 5
# Long enough for several snapshots.
STEADY_S = 20
FLUSH_MS = 10
ROUND_TRIP_MS = 20
READ_PAUSE_S = 0.02
# The lowest shares of etcd's writes, for the program of tools/optimize.
FAST_GOALS = {1: 1.3, 8: 1.3, 32: 1.3, 128: 1.0}
FLUSH_GOAL = 1.3
DISTANCE_GOAL = 0.9


class Proxies:
    """Proxies on the loopback interface that delay all bytes by half a round trip."""

    def __init__(self) -> None:
        self.loop = asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    def leading_to(self, address: str) -> str:
        """Returns the address of a new proxy."""
        host, port = address.split(":")

        async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            try:
                far_reader, far_writer = await asyncio.open_connection(host, port)
            except OSError:
                writer.close()
                return
            await asyncio.gather(self.forward(reader, far_writer), self.forward(far_reader, writer))

        opening = asyncio.start_server(serve, "127.0.0.1", 0)
        server = asyncio.run_coroutine_threadsafe(opening, self.loop).result()
        return f"127.0.0.1:{server.sockets[0].getsockname()[1]}"

    async def forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        def deliver(data: bytes) -> None:
            if not writer.is_closing():
                writer.write(data)

        delay_s = ROUND_TRIP_MS / 2000
        with contextlib.suppress(ConnectionError):
            while data := await reader.read(1 << 16):
                self.loop.call_later(delay_s, deliver, data)
        self.loop.call_later(delay_s, writer.close)


def with_slow_flushes(command: list[Any]) -> list[Any]:
    """Returns the command under strace, which delays each of its flushes."""
    calls = "fsync,fdatasync"
    delay = f"inject={calls}:delay_exit={FLUSH_MS * 1000}"
    strace = ["strace", "-Dfqq", "--seccomp-bpf", "-o", os.devnull]
    return [*strace, "-e", f"trace={calls}", "-e", delay, *command]


def sleeps(system: Any) -> int:
    """Returns how often the threads of all members have gone to sleep."""
    count = 0
    for member in system.members:
        for status in pathlib.Path(f"/proc/{member.process.pid}/task").glob("*/status"):
            # A thread can end meanwhile.
            with contextlib.suppress(OSError):
                fields = dict(line.split(":", 1) for line in status.read_text().splitlines())
                count += int(fields["voluntary_ctxt_switches"])
    return count


def followers(system: Any) -> list[Any]:
    leader = system.leader()
    return [member for member in system.members if member is not leader]


@contextlib.contextmanager
def readers_at(members: list[Node]) -> Iterator[list[float]]:
    """Lets a client at each member read one entry again and again. Yields the times in milliseconds."""
    times: list[float] = []
    stop = threading.Event()
    entry = f'<routes xmlns="{ROUTES}"><route><id>{0:07}</id></route></routes>'
    request = f"<get-config><source><running/></source><filter>{entry}</filter></get-config>"

    def read(session: Session) -> None:
        with session.connection:
            while not stop.wait(READ_PAUSE_S):
                began = time.perf_counter()
                session.request(request, "<next-hop>")
                times.append(1e3 * (time.perf_counter() - began))

    with ThreadPoolExecutor() as threads:
        readers = [threads.submit(read, Session.local(member)) for member in members]
        try:
            yield times
        finally:
            stop.set()
        for reader in readers:
            reader.result()


class EtcdBench(ClusterBench):
    """The rows of --etcd. The systems take turns, and the median of the rounds counts."""

    def run(self) -> None:
        self.directories = (self.options.work / f"cluster-{n}" for n in itertools.count())
        self.entries = ENTRIES
        self.rounds = 1 if self.options.quick else ROUNDS
        self.proxies = Proxies()
        for measure in (self.fast_disk, self.slow_flash, self.distance):
            with contextlib.ExitStack() as self.running:
                self.attempt(None, measure.__name__.replace("_", " "), measure)

    def start(self, is_slow: bool = False, is_distant: bool = False) -> dict[str, Any]:
        """Starts etcd, Quorate and the program of --earlier."""
        etcd = program("etcd", self.options.work)
        if not etcd:
            raise Failed("etcd is neither installed nor available as Debian's etcd-server")

        theirs = EtcdMembers(etcd.path, self.new_directory())
        if is_distant:
            for member in theirs.members:
                member.proxy = "http://" + self.proxies.leading_to(member.peer.split("//")[1])
            theirs.cluster = ",".join(f"{it.name}={it.proxy}" for it in theirs.members)

        systems: dict[str, Any] = {"etcd": theirs}
        systems["Quorate"] = Nodes(self.options.agent, self.new_directory())
        if self.options.earlier:
            systems["earlier"] = Nodes(self.options.earlier, self.new_directory())

        spawn = Process.spawn

        def spawn_slowly(member: Any, command: list[Any]) -> None:
            if is_distant and isinstance(member, Node):
                command += ["--advertise", self.proxies.leading_to(member.address)]
            elif is_distant:
                command[command.index("--initial-advertise-peer-urls") + 1] = member.proxy
            spawn(member, with_slow_flushes(command) if is_slow else command)

        with mock.patch.object(Process, "spawn", spawn_slowly):
            for system in systems.values():
                self.running.callback(self.stop, system)
                system.start()
                if isinstance(system, Nodes):
                    self.load(system.leader().target, "fill-running", entries=ENTRIES)
        return systems

    def new_directory(self) -> pathlib.Path:
        directory = next(self.directories)
        directory.mkdir()
        return directory

    def rate(self, member: Any, task: str, clients: int, seconds: float = 0) -> dict[str, float]:
        seconds = seconds or self.options.seconds
        numbers = self.load(member.target, task, entries=ENTRIES, sessions=clients, seconds=seconds)
        if numbers["errors"]:
            raise Failed(f"{numbers['errors']:.0f} requests failed")
        return numbers

    def compare(
        self, systems: dict[str, Any], name: str, place: str, clients: int, goal: float | None
    ) -> dict[str, float]:
        """Adds a row with the share of etcd's writes for each other system. Returns two rates."""
        rates: dict[str, list[float]] = {label: [] for label in systems}
        for _ in range(self.rounds):
            for label, system in systems.items():
                member = system.leader() if place == "leader" else followers(system)[0]
                await_idle_machine()
                rates[label].append(self.rate(member, "write", clients)["per_s"])

        theirs = statistics.median(rates.pop("etcd"))
        for label, measured in rates.items():
            ours = statistics.median(measured)
            what = f"{name}, {clients} at the {place}, {label}"
            note = f"{ours:.0f} against {theirs:.0f} writes a second"
            self.row(ENTRIES, what, ours / theirs, "times", goal, rate=True, note=note)
        return {"Quorate": statistics.median(rates["Quorate"]), "etcd": theirs}

    def reads(self, systems: dict[str, Any], name: str) -> None:
        """Measures reads at a follower, while one client writes at the leader."""
        for label, system in systems.items():
            if not isinstance(system, Nodes):
                continue

            leader = system.leader()
            follower = followers(system)[0]
            rounds = []
            for _ in range(self.rounds):
                with ThreadPoolExecutor() as threads:
                    writer = threads.submit(self.rate, leader, "write", 1)
                    rounds.append(self.rate(follower, "read", 1))
                    writer.result()

            median = {it: statistics.median(one[it] for one in rounds) for it in rounds[0]}
            what = f"{name}, reads beside a writer, {label}"
            note = f"p50 {median['p50']:.3f} ms, p99 {median['p99']:.2f} ms"
            self.row(ENTRIES, what, median["per_s"], "1/s", note=note)

    def slow_flash(self) -> None:
        if not shutil.which("strace"):
            raise Failed("strace is missing")

        systems = self.start(is_slow=True)
        name = f"flush of {FLUSH_MS} ms"
        self.compare(systems, name, "leader", 1, None)
        for place, clients in itertools.product(("leader", "follower"), (8, 32)):
            self.compare(systems, name, place, clients, FLUSH_GOAL)

    def distance(self) -> None:
        systems = self.start(is_distant=True)
        name = f"round trip of {ROUND_TRIP_MS} ms"
        for clients in (1, 8, 32):
            self.compare(systems, name, "leader", clients, DISTANCE_GOAL)
        self.compare(systems, name, "follower", 8, None)
        self.reads(systems, name)

        self.beside_readers(systems, f"{name}, readers everywhere")

    def beside_readers(self, systems: dict[str, Any], name: str) -> None:
        """The members of etcd have no readers."""
        with contextlib.ExitStack() as stack:
            reads = {
                label: stack.enter_context(readers_at(system.members))
                for label, system in systems.items()
                if isinstance(system, Nodes)
            }
            for place in ("leader", "follower"):
                self.compare(systems, name, place, 8, DISTANCE_GOAL)

        for label, times in reads.items():
            note = f"p99 {statistics.quantiles(times, n=100)[-1]:.2f} ms"
            self.row(ENTRIES, f"{name}, a read, {label}", statistics.median(times), "ms", note=note)

    def fast_disk(self) -> None:
        systems = self.start()
        rates = {}
        for clients in (1, 8, 32, 128):
            goal = FAST_GOALS.get(clients)
            rates[clients] = self.compare(systems, "fast disk", "leader", clients, goal)
        if not self.options.quick:
            picture = bars("Durable writes a second, three nodes", rates)
            (ROOT / "src/docs/images/etcd.svg").write_text(picture)

        for label, system in systems.items():
            self.sleeps_and_pauses(label, system)
        self.reads(systems, "fast disk")

        self.etcd = systems["etcd"]
        for system in (self.etcd, systems["Quorate"]):
            self.failover(system, 1 if self.options.quick else KILLS)

    def sleeps_and_pauses(self, label: str, system: Any) -> None:
        leader = system.leader()
        before = sleeps(system)
        writes = self.rate(leader, "write", 1)["per_s"] * self.options.seconds
        what = f"fast disk, sleeps for a write of one client, {label}"
        self.row(ENTRIES, what, (sleeps(system) - before) / writes, "")

        numbers = self.rate(leader, "write", 8, 0 if self.options.quick else STEADY_S)
        what = f"fast disk, longest write of 8 clients, {label}"
        self.row(ENTRIES, what, numbers["max"], "ms", note=f"p99 {numbers['p99']:.1f} ms")
