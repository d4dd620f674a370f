"""NETCONF clients that add routes during failures, and remember the answer to each write."""

import collections
import contextlib
import ipaddress
import itertools
import pathlib
import re
import socket
import subprocess
import threading
import time
from collections.abc import Iterable

from bench_chassis import MANAGER_ADDRESS, SSH_PORT
from bench_linux import YANG, edit
from bench_netconf import Session
from bench_network import TIMEOUT_S, Namespace
from bench_pushes import BASE
from bench_rows import Failed

INTERVAL_S = 0.01
ROUTES_KEPT = 200
SSH_OPTIONS = (
    "BatchMode=yes",
    "IdentitiesOnly=yes",
    "IdentityAgent=none",
    "KexAlgorithms=curve25519-sha256",
    "StrictHostKeyChecking=no",
    "UserKnownHostsFile=/dev/null",
    "ConnectTimeout=2",
    # The next holder of the address answers a keepalive with a reset. No timeout ends a session.
    "ServerAliveInterval=1",
    f"ServerAliveCountMax={TIMEOUT_S}",
)


class Ledger:
    """The routes that the configuration must have, and those that it may have."""

    def __init__(self) -> None:
        self.numbers = itertools.count()
        self.required: list[str] = []
        self.unknown: set[str] = set()
        self.outcomes: list[str] = []

    def next_route(self) -> str:
        return str(ipaddress.IPv4Address("10.0.0.0") + next(self.numbers))

    def record(self, route: str, outcome: str) -> None:
        self.outcomes.append(outcome)
        if outcome == "ok":
            self.required.append(route)
        elif outcome in ("no reply", "quorate:outcome-unknown"):
            self.unknown.add(route)

    def check(self, card: str, routes: set[str]) -> None:
        if lost := set(self.required) - routes:
            raise Failed(f"{card} has lost the routes {sorted(lost)}")
        if extra := routes - set(self.required) - self.unknown:
            raise Failed(f"{card} has the refused or removed routes {sorted(extra)}")

        # A write that a client has seen must stay, even if it had no reply.
        self.required += routes & self.unknown
        self.unknown -= routes

    def take_oldest(self) -> list[str]:
        """Returns the routes to remove, so that all failures meet a configuration of one size."""
        oldest = self.required[:-ROUTES_KEPT]
        del self.required[:-ROUTES_KEPT]
        return oldest

    def counts(self) -> list[tuple[str, int]]:
        return collections.Counter(self.outcomes).most_common()


class Writer(threading.Thread):
    """Writes through OpenSSH's client, and connects again when its session ends."""

    def __init__(self, network: Namespace, address: str, key: pathlib.Path, ledger: Ledger) -> None:
        super().__init__(daemon=True)
        self.network = network
        self.address = address
        self.ledger = ledger
        self.command = ["ssh", "-F", "none", "-q", *(f"-o{option}" for option in SSH_OPTIONS)]
        self.command += ["-i", str(key), "-p", str(SSH_PORT), "-s", f"admin@{address}", "netconf"]

        self.client: subprocess.Popen[bytes] | None = None
        self.sessions = 0
        self.errors = 0
        self.acknowledged_at: list[float] = []
        # The time at which the last acknowledged write was sent.
        self.sent_at = 0.0
        self.writing = threading.Lock()
        self.ending = threading.Event()
        self.start()

    def run(self) -> None:
        while not self.ending.wait(5 * INTERVAL_S):
            if self.network.reaches(self.address, SSH_PORT):
                self.run_session()

    def run_session(self) -> None:
        ours, theirs = socket.socketpair()
        with theirs, self.network.entered():
            pipe = theirs.fileno()
            self.client = subprocess.Popen(
                self.command, stdin=pipe, stdout=pipe, stderr=subprocess.DEVNULL
            )

        with ours, contextlib.suppress(Failed, OSError):
            ours.settimeout(TIMEOUT_S)
            session = Session(ours)
            self.sessions += 1
            while not self.ending.wait(INTERVAL_S):
                with self.writing:
                    self.write(session)

        self.disconnect()
        self.client.wait()

    def write(self, session: Session) -> None:
        route = self.ledger.next_route()
        began = time.monotonic()
        outcome = "no reply"
        try:
            reply = session.request(edit_routes("create", [route]), "<ok|<rpc-error").string
            # The app-tag follows the tag, and says more.
            tags = re.findall("<error-(?:app-)?tag>(.*?)<", reply)
            outcome = tags[-1] if tags else "ok"
        finally:
            self.ledger.record(route, outcome)

        if outcome == "ok":
            self.acknowledged_at.append(time.monotonic())
            self.sent_at = began
        else:
            self.errors += 1

    def longest_pause(self, began: float, ended: float) -> float:
        """Returns the longest time between two oks, of which the second came in this period."""
        times = itertools.pairwise(self.acknowledged_at)
        return max(later - earlier for earlier, later in times if began < later <= ended)

    def disconnect(self) -> None:
        if self.client:
            self.client.kill()

    def close(self) -> None:
        self.ending.set()
        self.disconnect()
        self.join()


def edit_routes(operation: str, routes: Iterable[str]) -> str:
    entries = "".join(
        f'<route nc:operation="{operation}"><destination-prefix>{route}/32</destination-prefix>'
        f"<next-hop><next-hop-address>{MANAGER_ADDRESS}</next-hop-address></next-hop></route>"
        for route in routes
    )
    return edit(
        f'<routing xmlns="{YANG}-routing" xmlns:nc="{BASE}"><control-plane-protocols>'
        "<control-plane-protocol><type>static</type><name>main</name><static-routes>"
        f'<ipv4 xmlns="{YANG}-ipv4-unicast-routing">{entries}</ipv4>'
        "</static-routes></control-plane-protocol></control-plane-protocols></routing>"
    )
