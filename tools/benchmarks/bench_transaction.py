"""tools/bench --transaction: a manager's whole transaction on three members with hooks."""

import contextlib
import getpass
import itertools
import os
import pathlib
import shlex
import socket
import statistics
import subprocess
import sys
import time
from functools import partial
from typing import Any
from unittest import mock

from bench_etcd import ENTRIES, ROUND_TRIP_MS, Proxies, followers, with_slow_flushes
from bench_members import ROOT, Node, Nodes, Process, ssh_command
from bench_rows import Failed, Rows, free_port

BASE = "urn:ietf:params:xml:ns:netconf:base:1.0"
CAPABILITY = "<capability>urn:ietf:params:netconf:base:1.0</capability>"
END = b"]]>]]>"
# Slow transactions hardly vary.
SLOW_REPS = 11
REFUSED_KEY = 2 * ENTRIES
HOOKS = f"""
import quorate
app = quorate.Application("hooks")
def check(before, after):
    if after and int(after["id"]) == {REFUSED_KEY}:
        raise quorate.Refused("the hook is in place")
app.validate("/bench-routes:routes/route")(check)
app.prepare("/bench-routes:routes/route")(check)
app.commit("/bench-routes:routes/route")(lambda before, after: None)
app.run()
"""


def edit(target: str, key: int) -> str:
    route = f"<route><id>{key:07}</id><next-hop>192.0.2.1</next-hop></route>"
    config = f'<config><routes xmlns="urn:bench:routes">{route}</routes></config>'
    return f"<edit-config><target><{target}/></target>{config}</edit-config>"


class Manager:
    """A NETCONF session."""

    def __init__(self, connection: socket.socket) -> None:
        self.connection = connection
        connection.settimeout(30)
        self.exchange(f'<hello xmlns="{BASE}"><capabilities>{CAPABILITY}</capabilities></hello>')

    def exchange(self, message: str) -> str:
        self.connection.sendall(message.encode() + END)
        reply = b""
        while not reply.endswith(END):
            more = self.connection.recv(1 << 16)
            if not more:
                raise Failed("the agent has closed the session")
            reply += more
        return reply.decode()

    def rpc(self, body: str) -> str:
        return self.exchange(f'<rpc xmlns="{BASE}" message-id="1">{body}</rpc>')

    def transaction_ms(self, key: int) -> float:
        began = time.perf_counter()
        for body in (
            "<lock><target><running/></target></lock>",
            "<lock><target><candidate/></target></lock>",
            edit("candidate", key),
            "<validate><source><candidate/></source></validate>",
            "<commit><confirmed/></commit>",
            "<commit/>",
            "<unlock><target><candidate/></target></unlock>",
            "<unlock><target><running/></target></unlock>",
        ):
            reply = self.rpc(body)
            if "<ok/>" not in reply:
                raise Failed(reply)
        return (time.perf_counter() - began) * 1000


class TransactionBench(Rows):
    """The rows of --transaction. With --earlier, the two programs take turns."""

    def run(self) -> None:
        self.keys = itertools.count(REFUSED_KEY + 1)
        self.proxies = Proxies()
        self.ssh_ports: dict[Node, int] = {}
        self.ssh_key = self.options.work / "key"
        subprocess.run(["ssh-keygen", "-qted25519", "-N", "", "-f", self.ssh_key], check=True)

        public = self.ssh_key.with_suffix(".pub").read_text().strip()
        self.settings = self.options.work / "quorate.toml"
        user = f'name = "{getpass.getuser()}"\nadmin = true\nauthorized-keys = ["{public}"]'

        # Without this setting, an earlier version has a candidate on each member.
        self.settings.write_text(f'datastores.candidate-scope = "cluster"\n[[users]]\n{user}')

        for condition in ("fast disk", "slow flash", "distance"):
            with contextlib.ExitStack() as self.running:
                self.attempt(None, condition, partial(self.measure, condition))

    def measure(self, condition: str) -> None:
        clusters = {"Quorate": self.start(self.options.agent, condition)}
        if self.options.earlier:
            clusters["earlier"] = self.start(self.options.earlier, condition)

        reps = self.options.reps if condition == "fast disk" else SLOW_REPS
        ways = {"local socket": self.local_session, "SSH": self.ssh_session}
        for place, way in itertools.product(("leader", "follower"), ways):
            managers = [
                ways[way](nodes.leader() if place == "leader" else followers(nodes)[0])
                for nodes in clusters.values()
            ]
            rounds = [[it.transaction_ms(next(self.keys)) for it in managers] for _ in range(reps)]

            for label, times in zip(clusters, zip(*rounds, strict=True), strict=True):
                median = statistics.median(times)
                trips = f"the time of {median / ROUND_TRIP_MS:.1f} round trips"
                note = trips if condition == "distance" else ""
                name = f"{condition}, {place}, {way}, {label}"
                self.row(ENTRIES, name, median, "ms", note=note)

    def start(self, program: pathlib.Path, condition: str) -> Nodes:
        """Starts three members, each with the hooks and an idle session."""
        directory = self.options.work / f"cluster-{len(self.ssh_ports)}"
        directory.mkdir()
        nodes = Nodes(program, directory)
        spawn = Process.spawn

        def spawn_member(member: Node, command: list[Any]) -> None:
            self.ssh_ports[member] = free_port()
            command[command.index("--ssh") + 1] = f"127.0.0.1:{self.ssh_ports[member]}"
            command += ["--config", self.settings]
            if condition == "distance":
                command += ["--advertise", self.proxies.leading_to(member.address)]
            spawn(member, with_slow_flushes(command) if condition == "slow flash" else command)
            self.running.callback(member.stop)

        with mock.patch.object(Process, "spawn", spawn_member):
            nodes.start()
        self.load(nodes.leader().target, "fill-running", entries=ENTRIES)

        for member in nodes.members:
            self.attach_hooks(member)
            refusal = self.local_session(member).rpc(edit("running", REFUSED_KEY))
            if "the hook is in place" not in refusal:
                raise Failed(f"the hooks do not vote: {refusal}")
        return nodes

    def attach_hooks(self, member: Node) -> None:
        environment = os.environ | {
            "PYTHONPATH": str(ROOT / "tools/clients/python"),
            "QUORATE_SOCKET": str(member.applications),
        }
        self.run_beside([sys.executable, "-Bc", HOOKS], env=environment)

        listing = [member.program, "applications", "--socket", member.socket]
        member.wait_until("attached", lambda: b"present" in subprocess.check_output(listing))

    def local_session(self, member: Node) -> Manager:
        connection = self.running.enter_context(socket.socket(socket.AF_UNIX))
        connection.connect(str(member.socket))
        return Manager(connection)

    def ssh_session(self, member: Node) -> Manager:
        ours, theirs = socket.socketpair()
        with theirs:
            command = shlex.split(ssh_command(self.ssh_ports[member], self.ssh_key))
            self.run_beside(command, stdin=theirs, stdout=theirs)
        return Manager(self.running.enter_context(ours))

    def run_beside(self, command: list[str], **options: Any) -> None:
        process = self.running.enter_context(subprocess.Popen(command, **options))
        self.running.callback(process.kill)
