"""tools/bench --faults: how much a fault of one member, driver or entry slows the other writes."""

import contextlib
import itertools
import math
import os
import pathlib
import socket
import statistics
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import NamedTuple

from bench_members import MEMBERS, ROOT, Node, Nodes
from bench_rows import Failed, Rows
from bench_transaction import Manager

WRITERS = 6
DEADLINE_S = 5
FAILURE_S = 2
SLOWDOWN_MAX = 1.5
HANGING_KEY = 100
FAILING_KEY = 101
# Together, these entries are as large as the small disk.
LARGE_KEYS = range(1000, 1064)
LARGE_BYTES = 256 * 1024
DRIVER = f"""
import sys, threading, time
import quorate
app = quorate.Application("driver", deadline_ms={1000 * DEADLINE_S})
@app.commit("/bench-routes:routes/route")
def apply(before, after):
    if int(after["id"]) == {HANGING_KEY} and sys.argv[1] == "sick":
        threading.Event().wait()
    if int(after["id"]) == {FAILING_KEY}:
        time.sleep({FAILURE_S})
        raise quorate.Refused("the port does not answer")
app.run()
"""


class Write(NamedTuple):
    time_ms: float
    is_applied: bool


class FaultsBench(Rows):
    """The rows of --faults. Each fault gets a new cluster, which is first measured in health."""

    def floor(self) -> None:
        """Only the ratios matter here."""

    def run(self) -> None:
        self.versions = itertools.count()
        for fault in (
            "full disk",
            "hung driver",
            "hung driver of the same member",
            "failing entry",
        ):
            with contextlib.ExitStack() as self.running:
                self.attempt(None, fault, partial(self.measure, fault))

    def measure(self, fault: str) -> None:
        directory = self.options.work / fault.replace(" ", "-")
        directory.mkdir()
        if fault == "full disk":
            self.mount_small_disk(directory / "disk", directory / f"node-{MEMBERS}")
        member = self.start(directory, is_on_sick_member=fault.endswith("same member"))
        managers = [self.session(member) for _ in range(WRITERS)]

        healthy = self.write_together(managers, self.options.seconds)
        if not all(write.is_applied for write in healthy):
            raise Failed("a healthy cluster has not applied a write")
        healthy_ms = self.report(f"{fault}, still healthy", healthy)

        if fault == "full disk":
            fill(directory / "disk")
            self.use_up_reserve(managers[0])
        else:
            key = HANGING_KEY if fault.startswith("hung driver") else FAILING_KEY
            if self.write(managers[0], key).is_applied:
                raise Failed("the fault has no effect")

        # The writes before the first deadline may wait, so they do not count.
        self.write_together(managers, DEADLINE_S)
        sick_ms = self.report(fault, self.write_together(managers, self.options.seconds))
        self.row(
            None, f"{fault}, median beside healthy", sick_ms / healthy_ms, "times", SLOWDOWN_MAX
        )

    def report(self, name: str, writes: list[Write]) -> float:
        """Adds a row for the writes, and returns their median."""
        times = sorted(write.time_ms for write in writes)
        median = statistics.median(times)
        p99 = times[math.ceil(0.99 * len(times)) - 1]
        unapplied = sum(not write.is_applied for write in writes) / len(writes)

        note = f'p99 {p99:,.1f} ms, applied="false" in {unapplied:.0%} of {len(writes)} replies'
        self.row(None, f"{name}, {WRITERS} writers, p50", median, "ms", note=note)
        return median

    def write(self, manager: Manager, key: int, description_len: int = 8) -> Write:
        """Changes one entry. Each call has an effect, because the description is new."""
        description = str(next(self.versions)).zfill(description_len)
        leafs = f"<next-hop>192.0.2.1</next-hop><description>{description}</description>"
        route = f"<route><id>{key:07}</id>{leafs}</route>"
        config = f'<config><routes xmlns="urn:bench:routes">{route}</routes></config>'

        began = time.perf_counter()
        reply = manager.rpc(f"<edit-config><target><running/></target>{config}</edit-config>")
        if "<ok/>" not in reply:
            raise Failed(reply)
        return Write((time.perf_counter() - began) * 1000, 'applied="false"' not in reply)

    def write_together(self, managers: list[Manager], seconds: float) -> list[Write]:
        """Lets each manager change its own entry for this time, and at least once."""
        end = time.monotonic() + seconds

        def keep_writing(manager: Manager, key: int) -> list[Write]:
            writes = [self.write(manager, key)]
            while time.monotonic() < end:
                writes.append(self.write(manager, key))
            return writes

        with ThreadPoolExecutor(len(managers)) as threads:
            return list(itertools.chain(*threads.map(keep_writing, managers, range(len(managers)))))

    def use_up_reserve(self, manager: Manager) -> None:
        """Adds large entries until the member with the full disk cannot store one."""
        for key in LARGE_KEYS:
            if not self.write(manager, key, LARGE_BYTES).is_applied:
                return
        raise Failed("the full disk has no effect")

    def mount_small_disk(self, disk: pathlib.Path, member: pathlib.Path) -> None:
        """Puts the data directory of a member, but not its log, on a file system of 16 MiB."""
        if os.geteuid() != 0:
            raise Failed("a small disk needs root")
        disk.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=16m", "tmpfs", disk], check=True)
        self.running.callback(subprocess.check_call, ["umount", "--lazy", disk])

        (disk / "data").mkdir(mode=0o700)
        member.mkdir()
        (member / "data").symlink_to(disk / "data")

    def start(self, directory: pathlib.Path, *, is_on_sick_member: bool) -> Node:
        """Starts the members and their drivers. The last one gets sick. Returns it, or the leader."""
        nodes = Nodes(self.options.agent, directory)
        self.running.callback(lambda: [member.stop() for member in nodes.members])
        nodes.start()

        sick = nodes.members[-1]
        if nodes.leader() is sick:
            nodes.transfer()
        for member in nodes.members:
            self.attach_driver(member, "sick" if member is sick else "healthy")
        return sick if is_on_sick_member else nodes.leader(but=sick)

    def attach_driver(self, member: Node, role: str) -> None:
        environment = os.environ | {
            "PYTHONPATH": str(ROOT / "tools/clients/python"),
            "QUORATE_SOCKET": str(member.applications),
        }
        driver = subprocess.Popen([sys.executable, "-Bc", DRIVER, role], env=environment)
        self.running.enter_context(driver)
        self.running.callback(driver.kill)

        listing = [member.program, "applications", "--socket", member.socket]
        member.wait_until("attached", lambda: b"present" in subprocess.check_output(listing))

    def session(self, member: Node) -> Manager:
        connection = self.running.enter_context(socket.socket(socket.AF_UNIX))
        connection.connect(str(member.socket))
        return Manager(connection)


def fill(disk: pathlib.Path) -> None:
    """Takes only the space that is free now: the agent needs the reserve that it then releases."""
    space = os.statvfs(disk)
    with open(disk / "filler", "wb") as filler:
        os.posix_fallocate(filler.fileno(), 0, space.f_bavail * space.f_frsize)
