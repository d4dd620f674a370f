"""A chassis with two control cards, each with a network namespace and a reset line."""

import contextlib
import os
import pathlib
import re
import secrets
import shlex
import shutil
import signal
import threading
import time
from typing import NamedTuple

from bench_members import ROOT, Agent, Process
from bench_netconf import Session
from bench_network import TIMEOUT_S, HolderWatch, Namespace
from bench_rows import Failed

VIRTUAL_ADDRESS = "192.0.2.100"
MANAGER_ADDRESS = "192.0.2.254"
SSH_PORT = 830
SETTINGS = """\
data-dir = "data"
yang-dirs = ["{root}/yang/standard", "{root}/tools/linux"]
modules = ["quorate-linux", "iana-if-type"]
features = ["ietf-interfaces:*"]

[cluster]
node-name = "{name}"
listen = "198.51.100.{slot}:8830"
seeds = ["198.51.100.1:8830", "198.51.100.2:8830"]
secret-file = "../secret"
pair = true
attended = true

[[users]]
name = "admin"
authorized-keys-file = "../key.pub"
admin = true
"""
# The chassis reads the request from one named pipe, and answers on another.
FENCE = """\
#!/bin/sh -e
cd {directory}
exec <reset-done
echo "$1" >../reset
read -r _
"""
READ_STATE = (
    '<get><filter><cluster-state xmlns="urn:quorate:cluster"><pair/></cluster-state></filter></get>'
)


class Reset(NamedTuple):
    """One run of a fence."""

    card: "Card"
    began: float
    ended: float


class Chassis:
    """Two cards. They meet on a backplane, and managers reach them over another network."""

    def __init__(self, program: pathlib.Path, directory: pathlib.Path) -> None:
        self.network = Namespace()
        self.network.ip(
            "link add backplane up type bridge",
            "link add management up address 02:00:00:00:00:fe type bridge",
            f"address add {MANAGER_ADDRESS}/24 dev management",
        )

        (directory / "secret").write_text(secrets.token_hex())
        self.cards = {
            name: Card(program, directory / name, slot, self.network)
            for slot, name in enumerate(("card-a", "card-b"), 1)
        }
        self.watch = HolderWatch(list(self.cards), lambda name: self.cards[name].has_address())

        # Held while the power of a card changes, or its processes get signals.
        self.power = threading.Lock()
        self.resets: list[Reset] = []
        self.requests = open_pipe(directory / "reset")
        self.controller = threading.Thread(target=self.serve_fences, daemon=True)
        self.controller.start()

    def partner(self, card: "Card") -> "Card":
        return next(other for other in self.cards.values() if other is not card)

    def serve_fences(self) -> None:
        with open(self.requests) as requests:
            while name := requests.readline().strip():
                with self.power:
                    self.reset(self.cards[name])

    def reset(self, card: "Card") -> None:
        # If both cards fence at once, the slower one is off by now.
        asker = self.partner(card)
        if not asker.is_on:
            return

        began = time.monotonic()
        card.power_off()
        self.resets.append(Reset(card, began, time.monotonic()))
        os.write(asker.reset_done, b"\n")

    def boot(self) -> None:
        """Starts whatever a failure has ended."""
        with self.power:
            for card in self.cards.values():
                card.boot()

    def check(self) -> None:
        """Fails if a process has ended by itself, or if both cards have had the address."""
        self.watch.check()
        with self.power:
            for card in self.cards.values():
                for service in card.running():
                    if (status := service.process.poll()) is not None:
                        raise Failed(f"{service.directory} has ended with status {status}")

    def close(self) -> None:
        self.watch.close()
        if self.controller.is_alive():
            os.write(self.requests, b"\n")
            self.controller.join()

        for card in self.cards.values():
            card.power_off()
        self.network.close()


class Card:
    """The agent, `quorate attend` and quorate-linux. Each boot gets a new network namespace."""

    def __init__(
        self, program: pathlib.Path, directory: pathlib.Path, slot: int, outside: Namespace
    ) -> None:
        self.name = directory.name
        self.directory = directory
        self.slot = slot
        self.outside = outside
        self.address = f"192.0.2.{slot}"
        self.is_on = False
        self.is_muted = False
        # Keeps the namespace open while the observer of the address uses it.
        self.looking = threading.Lock()

        self.agent = Agent(program, directory)
        self.attend = Process(directory / "attend")
        self.linux = Process(directory / "linux")

        settings = directory / "quorate.toml"
        settings.write_text(SETTINGS.format(root=ROOT, name=self.name, slot=slot))

        # `quorate attend` refuses a fence below a directory that a group can write, as in many clones.
        fence = self.agent.socket.with_name("fence")
        fence.write_text(FENCE.format(directory=shlex.quote(str(directory))))
        fence.chmod(0o700)

        attend = [program, "attend", "--socket", self.agent.socket, "--hooks", "hooks.d"]
        linux = [program.with_name("quorate-linux"), "--state-dir", "state"]
        self.commands = {
            self.agent: [program, "run", "--config", settings, "--unix", self.agent.socket],
            self.attend: [*attend, "--address", f"{VIRTUAL_ADDRESS}/24", "--fence", fence],
            self.linux: [*linux, "--socket", self.agent.applications],
        }

    def boot(self) -> None:
        if not self.is_on:
            self.power_on()

        with self.network.entered():
            for service, command in self.commands.items():
                if service.process is None:
                    service.spawn(command)

    def power_on(self) -> None:
        self.network = Namespace()
        for number, bridge in enumerate(("management", "backplane")):
            self.outside.ip(
                f"link add {bridge}{self.slot} up master {bridge} group {self.slot} type veth"
                f" peer eth{number} address 02:00:00:00:0{number}:0{self.slot}"
                f" netns {self.network.path}"
            )
        self.network.ip(
            f"address add {self.address}/24 dev eth0",
            f"address add 198.51.100.{self.slot}/24 dev eth1",
            "link set eth0 up",
            "link set eth1 up",
        )
        if self.is_muted:
            self.mute()

        shutil.rmtree(self.linux.directory / "state", ignore_errors=True)
        self.reset_done = open_pipe(self.directory / "reset-done")
        self.is_on = True

    def power_off(self) -> None:
        """Ends the card, without a last packet that would close its connections."""
        if not self.is_on:
            return

        self.send(signal.SIGSTOP)
        try:
            self.outside.ip(f"link delete group {self.slot}")
        finally:
            for service in self.running():
                service.stop(signal.SIGKILL)

        # This also ends a fence that waits for its answer.
        (self.directory / "reset-done").unlink()
        os.close(self.reset_done)
        with self.looking:
            self.is_on = False
            self.network.close()

    def running(self) -> list[Process]:
        return [service for service in self.commands if service.process is not None]

    def send(self, number: signal.Signals) -> None:
        for service in self.running():
            service.process.send_signal(number)

    def mute(self) -> None:
        """Loses all that this card sends to its partner, also after a reset."""
        self.is_muted = True
        partner = f"198.51.100.{3 - self.slot}"
        self.network.ip(f"neighbour replace {partner} dev eth1 lladdr 02:00:00:00:01:ff")

    def unmute(self) -> None:
        self.is_muted = False
        if self.is_on:
            self.network.ip("neighbour flush dev eth1 nud all")

    def has_address(self) -> bool:
        with self.looking:
            return self.is_on and self.network.has_address(VIRTUAL_ADDRESS)

    def kernel_routes(self) -> set[str]:
        """Returns the destinations of the routes that quorate-linux has set."""
        return {line.split()[0] for line in self.network.ip("route show proto 113").splitlines()}

    def request(self, operation: str, expected: str = "<ok/>") -> str:
        session = Session.local(self.agent)
        with session.connection:
            session.connection.settimeout(TIMEOUT_S)
            return session.request(operation, expected).string

    def state(self) -> dict[str, str]:
        """Returns the leafs of the container `pair`, or nothing if the agent does not answer."""
        with contextlib.suppress(Failed, OSError):
            return dict(re.findall(r"<([\w-]+)>([^<]+)</", self.request(READ_STATE, "<pair")))
        return {}


def open_pipe(path: pathlib.Path) -> int:
    os.mkfifo(path, 0o600)
    return os.open(path, os.O_RDWR)
