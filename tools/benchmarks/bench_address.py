"""The part of tools/bench that compares the virtual address with that of keepalived."""

import abc
import contextlib
import enum
import os
import pathlib
import random
import secrets
import shutil
import signal
import socket
import statistics
import subprocess
import time
from collections.abc import Callable

from bench_chassis import MANAGER_ADDRESS, SSH_PORT, VIRTUAL_ADDRESS, Chassis
from bench_members import Node, Process
from bench_network import LOOK_S, TIMEOUT_S, HolderWatch, Namespace
from bench_rows import Failed, Rows

ROUNDS = 5
GOAL_MS = 1000
BUSY_S = 20
LOOPS_PER_PROCESSOR = 8
KEEPALIVED_SETTINGS = f"""\
vrrp_instance bench {{
    interface eth0
    virtual_router_id 1
    virtual_ipaddress {{
        {VIRTUAL_ADDRESS}/24
    }}
}}
"""


class Failure(enum.Enum):
    """The ways in which the holder fails. Signals go to all its processes."""

    POWER_LOSS = "power loss"
    CUT = "cut"
    KILL = "kill -9"
    PAUSE = "pause"
    STOP = "orderly stop"


class AddressBench(Rows):
    """The rows of --address."""

    def floor(self) -> None:
        """Does nothing: timers decide the results."""

    def run(self) -> None:
        version = install_keepalived()
        work = self.options.work

        with contextlib.ExitStack() as stack:
            three = stack.enter_context(contextlib.closing(Members(self.options.agent, work)))
            for failure in Failure:
                self.measure("three members", three, failure, GOAL_MS)
            three.watch.check()

            routers = stack.enter_context(contextlib.closing(Routers(work)))
            for failure in (Failure.POWER_LOSS, Failure.PAUSE, Failure.STOP):
                self.measure(version, routers, failure, None)

            key = work / "key"
            subprocess.run(["ssh-keygen", "-q", "-N", "", "-t", "ed25519", "-f", key], check=True)
            pair = stack.enter_context(contextlib.closing(Chassis(self.options.agent, work)))
            self.measure_pair(pair)

            self.keep_busy(
                {"three members": three.watch, "pair": pair.watch, version: routers.watch}
            )
            three.watch.check()
            pair.check()

    def measure(self, name: str, site: "Site", failure: Failure, goal_ms: int | None) -> None:
        site.repair()
        first = len(site.watch.changes)
        seconds = [site.fail_over(failure) for _ in range(ROUNDS)]

        had_two = any(len(holders) > 1 for _, holders in site.watch.changes[first:])
        remark = ", two holders" if had_two else ""
        self.time_row(f"{name}: {failure.value}", seconds, goal_ms, remark)

    def measure_pair(self, chassis: Chassis) -> None:
        after_loss = []
        after_fence = []
        repair_pair(chassis)

        for _ in range(ROUNDS):
            (active,) = chassis.watch.holders()
            began = time.monotonic()
            with chassis.power:
                chassis.cards[active].power_off()

            reached = await_successor(chassis.watch, active, chassis.network)
            after_loss.append(reached - began)
            after_fence.append(reached - chassis.resets[-1].ended)
            repair_pair(chassis)

        self.time_row("pair: power loss", after_loss)
        self.time_row("pair: from the end of the fence", after_fence)

    def keep_busy(self, watches: dict[str, HolderWatch]) -> None:
        before = {name: len(watch.changes) for name, watch in watches.items()}
        with contextlib.ExitStack() as stack:
            for _ in range(LOOPS_PER_PROCESSOR * len(os.sched_getaffinity(0))):
                # The scheduler may count all processes of a session as one.
                loop = subprocess.Popen(["setsid", "sh", "-c", "while :; do :; done"])
                stack.enter_context(loop)
                stack.callback(loop.kill)
            time.sleep(BUSY_S)

        note = f"{LOOPS_PER_PROCESSOR} busy loops for each processor, {BUSY_S} s"
        for name, watch in watches.items():
            changes = len(watch.changes) - before[name]
            self.row(None, f"{name}: changes of the holder under load", changes, "", note=note)

    def time_row(
        self, name: str, seconds: list[float], goal_ms: int | None = None, remark: str = ""
    ) -> None:
        note = f"median {1e3 * statistics.median(seconds):.0f} ms of {len(seconds)}{remark}"
        self.row(None, f"{name}, worst", 1e3 * max(seconds), "ms", goal_ms, note=note)


class Machine:
    """A namespace with a port on the bridge. Its kernel accepts the connections of the client."""

    def __init__(self, number: int, outside: Namespace) -> None:
        self.port = f"port{number}"
        self.address = f"192.0.2.{number}"
        self.commands: dict[Process, list[object]] = {}

        self.network = Namespace()
        outside.ip(f"link add {self.port} up type veth peer eth0 netns {self.network.path}")
        self.network.ip(f"address add {self.address}/24 dev eth0", "link set eth0 up")
        with self.network.entered():
            self.listener = socket.create_server(("", SSH_PORT), backlog=1000)

    def start(self) -> None:
        for service, command in self.commands.items():
            if service.process is None:
                # With a process group, signals also reach the child of keepalived.
                with self.network.entered():
                    service.spawn(["setsid", *command])

    def pause(self) -> None:
        for service in self.commands:
            os.killpg(service.process.pid, signal.SIGSTOP)

    def kill(self) -> None:
        for service in self.commands:
            if service.process is not None:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(service.process.pid, signal.SIGKILL)
                service.stop(signal.SIGKILL)

    def reset(self) -> None:
        self.kill()
        self.network.ip(f"address flush dev eth0 to {VIRTUAL_ADDRESS}/32")

    def holds(self) -> bool:
        """Returns whether the address is set, and not muted."""
        if not self.network.has_address(VIRTUAL_ADDRESS):
            return False

        try:
            self.network.probe.sendto(b"", (VIRTUAL_ADDRESS, 9))
        except OSError:
            return False
        return True


class Site(abc.ABC):
    """Machines and a client on one Ethernet."""

    def __init__(self, size: int) -> None:
        self.network = Namespace()
        self.network.ip(
            "link add lan up address 02:00:00:00:00:fe type bridge",
            f"address add {MANAGER_ADDRESS}/24 dev lan",
        )
        self.machines = {f"n{n}": Machine(n, self.network) for n in range(1, size + 1)}
        self.watch = HolderWatch(list(self.machines), lambda name: self.machines[name].holds())

    @abc.abstractmethod
    def is_ready(self) -> bool:
        """Returns whether the holder may fail."""

    def repair(self) -> None:
        for machine in self.machines.values():
            self.network.ip(f"link set {machine.port} master lan")
            machine.start()
        wait_for("one holder", lambda: len(self.watch.holders()) == 1 and self.is_ready())

        # The failures must not keep step with the timers, the longest of which is one second.
        time.sleep(random.uniform(0.2, 1.2))

    def fail_over(self, failure: Failure) -> float:
        """Returns the seconds from a failure of the holder until the client reaches the next."""
        (name,) = self.watch.holders()
        machine = self.machines[name]

        began = time.monotonic()
        match failure:
            case Failure.POWER_LOSS:
                machine.pause()
                self.network.ip(f"link set {machine.port} nomaster")
                machine.reset()
            case Failure.CUT:
                self.network.ip(f"link set {machine.port} nomaster")
            case Failure.KILL:
                machine.kill()
            case Failure.PAUSE:
                machine.pause()
            case Failure.STOP:
                for service in machine.commands:
                    service.process.terminate()
        reached = await_successor(self.watch, name, self.network)

        machine.reset()
        self.repair()
        return reached - began

    def close(self) -> None:
        self.watch.close()
        for machine in self.machines.values():
            machine.kill()
            machine.listener.close()
            machine.network.close()
        self.network.close()


class Members(Site):
    """Three members on the default timers."""

    def __init__(self, program: pathlib.Path, directory: pathlib.Path) -> None:
        super().__init__(3)
        self.nodes = [Node(program, directory / name, name) for name in self.machines]
        seeds = [f"{machine.address}:8830" for machine in self.machines.values()]
        (directory / "members-secret").write_text(secrets.token_hex())

        for node, machine in zip(self.nodes, self.machines.values()):
            settings = node.directory / "quorate.toml"
            settings.write_text(
                f"data-dir = 'data'\n[cluster]\nnode-name = '{node.name}'\nattended = true\n"
                f"listen = '{machine.address}:8830'\nseeds = {seeds}\n"
                "secret-file = '../members-secret'\n"
            )

            attend = [program, "attend", "--socket", node.socket, "--hooks", "hooks.d"]
            machine.commands = {
                Process(node.directory / "attend"): [*attend, "--address", f"{VIRTUAL_ADDRESS}/24"],
                node: [program, "run", "--config", settings, "--ssh", "off", *node.target],
            }

    def is_ready(self) -> bool:
        return all(node.is_ready() for node in self.nodes)


class Routers(Site):
    """Two machines with keepalived on its defaults."""

    def __init__(self, directory: pathlib.Path) -> None:
        super().__init__(2)
        settings = directory / "keepalived.conf"
        settings.write_text(KEEPALIVED_SETTINGS)

        # keepalived does not start while a killed process with the id in its files is a zombie.
        script = 'exec keepalived -n -l -G -P -f "$0" -p "$PWD/$$.pid" -r "$PWD/$$-vrrp.pid"'
        for name, machine in self.machines.items():
            machine.commands = {Process(directory / f"vrrp-{name}"): ["sh", "-c", script, settings]}

    def is_ready(self) -> bool:
        # keepalived has no status to ask. A backup has heard the master after one advertisement.
        time.sleep(1)
        return len(self.watch.holders()) == 1


def install_keepalived() -> str:
    """Returns its name and version. Debian's service does not start without a configuration."""
    if not shutil.which("keepalived"):
        install = "apt-get install -qq --no-install-recommends keepalived"
        command = f"{install} || (apt-get update -qq && {install})"
        result = subprocess.run(command, check=False, shell=True, stdout=subprocess.DEVNULL)
        if result.returncode != 0:
            raise Failed("cannot install keepalived")

    text = subprocess.check_output(["keepalived", "--version"], stderr=subprocess.STDOUT, text=True)
    return " ".join(text.lower().split()[:2])


def repair_pair(chassis: Chassis) -> None:
    def is_paired() -> bool:
        states = (card.state().get("failover-possible") for card in chassis.cards.values())
        return len(chassis.watch.holders()) == 1 and all(state == "true" for state in states)

    chassis.boot()
    wait_for("a possible failover", is_paired)
    time.sleep(random.uniform(0, 0.1))


def await_successor(watch: HolderWatch, former: str, client: Namespace) -> float:
    """Returns the time at which another machine has the address, and the client reaches it."""
    wait_for("the next holder", lambda: bool(set(watch.holders()) - {former}))
    wait_for("a connection", lambda: client.reaches(VIRTUAL_ADDRESS, SSH_PORT))
    return time.monotonic()


def wait_for(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        if time.monotonic() > deadline:
            raise Failed(f"waited in vain for {what}")
        time.sleep(LOOK_S)
