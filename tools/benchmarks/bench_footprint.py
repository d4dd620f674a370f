"""tools/bench --footprint: what the agent takes from a small device."""

import contextlib
import functools
import os
import pathlib
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence

from bench_baseline import size_row
from bench_budget import ENTRIES, READ, budget_rows
from bench_device import Client, Device, push
from bench_members import Agent, EtcdMembers, Process
from bench_peers import program
from bench_pushes import END, HELLO
from bench_rows import Failed, Rows, free_port
from bench_seeds import seeded_cluster

SETTLE_S, IDLE_S = 5, 10
WAKE_UPS_MAX, IDLE_PERCENT_MAX, PERCENT_OF_32_MAX = 75, 0.5, 15
WRITES, COMMIT_KIB_MAX = 200, 12
BUSY_PROGRAMS, ROUNDS, PASSWORD = 4, 9, "a password for the benchmark"


class FootprintBench(Rows):
    """The rows of --footprint."""

    def floor(self) -> None:
        """Does nothing, because no row depends on the speed of the disk."""

    def run(self) -> None:
        self.attempt(None, "size", self.size)
        self.attempt(None, "memory budget", lambda: budget_rows(self))
        self.attempt(None, "idle members", self.idle)
        self.attempt(None, "written bytes", self.wear)
        self.attempt(None, "busy processor", self.beside_busy)

    def size(self) -> None:
        size_row(self)
        with running(Agent(self.options.agent, self.options.work / "agent")) as agent:
            agent.wait()
            time.sleep(1)
            own = f"{agent.memory('RssAnon') / 1e6:.1f} MB of it are not pages of files"
            self.row(None, "idle: resident memory", agent.memory("VmRSS") / 1e6, "MB", note=own)

    def idle(self) -> None:
        if etcd := program("etcd", self.options.work):
            cluster = EtcdMembers(etcd.path, self.options.work)
            try:
                cluster.start()
                self.idle_rows("etcd: ", cluster.members, (None, None))
            finally:
                for member in cluster.members:
                    member.stop(signal.SIGKILL)

        for size in (3, 32):
            with seeded_cluster(self.options, f"idle-{size}", size) as nodes:
                for node in nodes:
                    node.wait_until("ready", node.is_ready)
                if size == 3:
                    self.idle_rows("", nodes, (WAKE_UPS_MAX, IDLE_PERCENT_MAX))
                else:
                    total = sum(percent for _, percent in idle_costs(nodes))
                    self.row(None, "32 idle members, of one core", total, "%", PERCENT_OF_32_MAX)

    def idle_rows(
        self, prefix: str, members: Sequence[Process], goals: tuple[float | None, float | None]
    ) -> None:
        wake_ups, percents = zip(*idle_costs(members))
        for name, values, unit, goal in (
            ("wake-ups", wake_ups, "1/s", goals[0]),
            ("share of one core", percents, "%", goals[1]),
        ):
            what, note = f"{prefix}one of 3 idle members: {name}", f"at most {max(values):.3g}"
            self.row(None, what, statistics.mean(values), unit, goal, note=note)

    def wear(self) -> None:
        if os.geteuid() != 0:
            self.say("the bytes at the block device are left out, because a loop device needs root")
            return

        agent = Device(self.options.agent, self.options.work / "wear")
        with own_disk(agent.directory) as (place, written):
            agent.data = place / "data"
            with running(agent), Client(agent) as client:
                numbers = iter(range(2 * WRITES))
                health = [agent.program, "health", "--socket", agent.socket]
                tasks: dict[str, Callable[[], object]] = {
                    "a small commit": lambda: client.call(push(1, next(numbers))),
                    "quorate health": lambda: subprocess.check_output(health, timeout=60),
                    "a session that reads": functools.partial(read_once, agent),
                }
                for name, task in tasks.items():
                    before = written()
                    for _ in range(WRITES):
                        task()
                        time.sleep(0.05)

                    each, goal = (written() - before) / WRITES, "commit" in name and COMMIT_KIB_MAX
                    self.row(None, f"written to ext4 by {name}", each / 1024, "KiB", goal or None)

    def beside_busy(self) -> None:
        """The agent shares one processor with the busy programs. The client has the others."""
        hashing = [self.options.agent, "hash-password"]
        hashed = subprocess.check_output(hashing, input=PASSWORD, text=True, timeout=60).strip()
        user = f'[[users]]\nname = "admin"\nadmin = true\npassword-hash = "{hashed}"\n'

        agent = Device(self.options.agent, self.options.work / "busy", user)
        agent.ssh_port = free_port()
        agent.runner = ["taskset", "--cpu-list", str(min(os.sched_getaffinity(0)))]
        with running(agent), Client(agent) as client:
            edits = iter([push(ENTRIES, number) for number in range(2 * ROUNDS)])
            tasks: dict[str, Callable[[], object]] = {
                "a login with a password": functools.partial(log_in, agent),
                f"an edit of {ENTRIES} interfaces": lambda: client.call(next(edits)),
            }
            alone = {name: median_ms(task) for name, task in tasks.items()}

            with busy_programs(agent.runner):
                for name, task in tasks.items():
                    ratio, note = median_ms(task) / alone[name], f"{alone[name]:.0f} ms alone"
                    what = f"beside {BUSY_PROGRAMS} busy programs: {name}"
                    self.row(None, what, ratio, "x", BUSY_PROGRAMS + 1, note=note)


@contextlib.contextmanager
def running(agent: Agent) -> Iterator[Agent]:
    try:
        agent.start()
        yield agent
    finally:
        agent.stop(signal.SIGKILL)


def idle_costs(members: Sequence[Process]) -> list[tuple[float, float]]:
    """Returns the wake-ups a second of each member, and its percentage of one core."""
    time.sleep(SETTLE_S)
    before = [scheduled(member) for member in members]
    time.sleep(IDLE_S)
    after = [scheduled(member) for member in members]

    return [
        ((sleeps - earlier_sleeps) / IDLE_S, (ns - earlier_ns) / 1e7 / IDLE_S)
        for (earlier_sleeps, earlier_ns), (sleeps, ns) in zip(before, after)
    ]


def scheduled(member: Process) -> tuple[int, int]:
    """Returns how often the threads of a process went to sleep, and its nanoseconds of work."""
    sleeps = 0
    for status in pathlib.Path(f"/proc/{member.process.pid}/task").glob("*/status"):
        with contextlib.suppress(FileNotFoundError):
            sleeps += int(status.read_text().split("\nvoluntary_ctxt_switches:")[1].split()[0])

    # This is the id of the clock that clock_getcpuclockid(3) returns.
    return sleeps, time.clock_gettime_ns(~member.process.pid << 3 | 2)


@contextlib.contextmanager
def own_disk(directory: pathlib.Path) -> Iterator[tuple[pathlib.Path, Callable[[], int]]]:
    """Mounts ext4 on a loop device. Returns its place, and a function for its written bytes."""
    image, place = directory / "disk.img", directory / "disk"
    place.mkdir()
    options = ["-q", "-b", "4096", "-E", "lazy_itable_init=0,lazy_journal_init=0"]
    subprocess.run(["mkfs.ext4", *options, image, "512M"], check=True, capture_output=True)
    subprocess.run(["mount", "-o", "loop", image, place], check=True)
    device = place.stat().st_dev

    def written() -> int:
        # The writer of events collects them for a moment.
        time.sleep(1.5)
        subprocess.run(["sync", "--file-system", place], check=True)
        statistics_file = pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
        return 512 * int(statistics_file.read_text().split()[6])

    try:
        yield place, written
    finally:
        subprocess.run(["umount", place], check=True)


def read_once(agent: Agent) -> None:
    with Client(agent) as client:
        client.call(READ)
        client.call("<close-session/>")


@contextlib.contextmanager
def busy_programs(runner: list[str]) -> Iterator[None]:
    command = [*runner, sys.executable, "-c", "while True: pass"]
    programs = [subprocess.Popen(command) for _ in range(BUSY_PROGRAMS)]
    try:
        time.sleep(1)
        yield
    finally:
        for busy in programs:
            busy.kill()
            busy.wait()


def log_in(agent: Agent) -> None:
    askpass = agent.directory / "askpass"
    askpass.write_text(f"#!/bin/sh\necho '{PASSWORD}'\n")
    askpass.chmod(0o700)

    options = [
        "StrictHostKeyChecking=no",
        "UserKnownHostsFile=/dev/null",
        "PubkeyAuthentication=no",
    ]
    command = ["ssh", "-F", "none", *(f"-o{it}" for it in options), f"-p{agent.ssh_port}"]
    done = subprocess.run(
        [*command, "-oKexAlgorithms=curve25519-sha256", "-s", "admin@127.0.0.1", "netconf"],
        input=HELLO.encode() + END,
        env={**os.environ, "SSH_ASKPASS": str(askpass), "SSH_ASKPASS_REQUIRE": "force"},
        capture_output=True,
        timeout=60,
        check=False,
    )
    if b"<session-id>" not in done.stdout:
        raise Failed(f"no login: {done.stderr!r}")


def median_ms(task: Callable[[], object]) -> float:
    times = []
    for _ in range(ROUNDS):
        began = time.monotonic()
        task()
        times.append(1e3 * (time.monotonic() - began))
    return statistics.median(times)
