"""Records what a release stores, as releases/COMMIT.tar.xz. Usage: releases.py COMMIT PROGRAM.

A cluster has a directory for each member. It is stopped with snapshots, logs of different lengths, a
lock, and a pending confirmed commit. `routes.json` has the confirmed routes, and `history.json` the
history before that commit. The keys in the files belong to these test clusters alone.
"""

import contextlib
import json
import re
import shutil
import signal
import socket
import subprocess
import sys
import tarfile
import tempfile
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent
COMMIT, PROGRAM = sys.argv[1:]
BASE = 'xmlns="urn:ietf:params:xml:ns:netconf:base:1.0"'
STORAGE = "[storage]\nreserve-mib = 0\nlog-segment-kib = 64\n"
# No test listens at these addresses.
ADDRESSES = {f"n{number}": f"127.63.0.{number}:8830" for number in (1, 2, 3)}
PAIR = f"seeds = {list(ADDRESSES.values())[:2]}\nsecret-file = 'secret'\npair = true\n"
PERSIST = "<confirmed/><confirm-timeout>86400</confirm-timeout><persist>p</persist>"
CLEANUP = contextlib.ExitStack()


def until(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, "waited in vain"
        time.sleep(0.2)


class Node:
    def __init__(self, name, settings=""):
        self.name = name
        self.directory = Path(CLEANUP.enter_context(tempfile.TemporaryDirectory()))
        self.socket = self.directory / "socket"
        (self.directory / "secret").write_text("0123456789abcdef0123456789abcdef")
        (self.directory / "key").write_text("this key is only for the tests of Quorate")
        (self.directory / "quorate.toml").write_text(STORAGE + settings)

    def start(self, *flags):
        self.spawn(*flags)
        until(self.status)

    def spawn(self, *flags):
        command = [PROGRAM, "run", "--config", "quorate.toml", "--data-dir", "data", *flags]
        command += ["--node-name", self.name, "--peer", ADDRESSES[self.name]]
        command += ["--ssh", "off", "--unix", self.socket, "--module", "bench-routes"]
        command += ["--yang-dir", HERE / "../yang", "--yang-dir", HERE / "../../yang/standard"]
        self.process = subprocess.Popen(command, cwd=self.directory)
        CLEANUP.callback(self.end, signal.SIGKILL)

    def end(self, number):
        self.process.send_signal(number)
        self.process.wait()

    def run(self, *words, check=True):
        command = [PROGRAM, *words, "--socket", self.socket]
        return subprocess.run(command, check=check, capture_output=True, text=True).stdout

    def status(self):
        return json.loads(self.run("cluster", "status", "--json", check=False) or "{}")

    def await_voters(self, count):
        until(lambda: sum(member["voting"] for member in self.status().get("member", [])) == count)

    def connect(self):
        self.session = CLEANUP.enter_context(socket.socket(socket.AF_UNIX))
        self.session.connect(str(self.socket))
        capability = "<capability>urn:ietf:params:netconf:base:1.0</capability>"
        self.send(f"<hello {BASE}><capabilities>{capability}</capabilities></hello>")
        self.receive()

    def send(self, message):
        self.session.sendall(f"{message}]]>]]>".encode())

    def receive(self):
        reply = b""
        while not reply.endswith(b"]]>]]>"):
            reply += self.session.recv(1 << 16) or sys.exit("the session has ended")
        return reply.decode()

    def ask(self, operation):
        self.send(f'<rpc {BASE} message-id="1">{operation}</rpc>')
        reply = self.receive()
        assert "rpc-error" not in reply, reply
        return reply

    def stage(self, number):
        route = f"<route><id>{number:07}</id><next-hop>192.0.2.1</next-hop></route>"
        config = f'<config><routes xmlns="urn:bench:routes">{route}</routes></config>'
        self.ask(f"<edit-config><target><candidate/></target>{config}</edit-config>")

    def add(self, number, parameters=""):
        self.stage(number)
        self.ask(f"<commit>{parameters}</commit>")

    def describe(self, target):
        """Saves the routes and the history as this program shows them."""
        reply = self.ask("<get-config><source><running/></source></get-config>")
        routes = [int(number) for number in re.findall(r"<id>(\d+)</id>", reply)]
        target.mkdir()
        (target / "routes.json").write_text(json.dumps(routes))
        (target / "history.json").write_text(self.run("cluster", "history", "--json"))

    def save(self, target):
        unused = shutil.ignore_patterns("lock", "spare*", "reserve*", "compiled-models*")
        shutil.copytree(self.directory / "data", target / self.name, ignore=unused)


def grow(first, *others):
    """The program writes a snapshot for each node that joins."""
    first.connect()
    first.add(11)
    for node in others:
        node.start("--join", ADDRESSES["n1"], "--token", first.run("cluster", "token").strip())
    first.await_voters(1 + len(others))
    first.add(12)


def founder(settings=""):
    node = Node("n1", settings)
    node.start()
    node.run("cluster", "init", "--name", "lab")
    return node


def stop(target, first, second, third):
    third.end(signal.SIGKILL)
    first.add(13)
    first.describe(target)
    first.ask("<lock><target><running/></target></lock>")
    first.add(14, PERSIST)

    # Only the log of the leader gets this commit.
    first.stage(15)
    second.end(signal.SIGKILL)
    commit = f"<commit>{PERSIST}<persist-id>p</persist-id></commit>"
    first.send(f'<rpc {BASE} message-id="2">{commit}</rpc>')
    time.sleep(1)
    first.end(signal.SIGKILL)
    for node in first, second, third:
        node.save(target)


def cluster(target, settings="", of_third=""):
    nodes = founder(settings), Node("n2", settings), Node("n3", settings + of_third)
    grow(*nodes)
    stop(target, *nodes)


def witness(target):
    cluster(target, of_third="[cluster]\nleads = false\n")


def encrypted(target):
    cluster(target, "key-file = 'key'\n")


def migrated(target):
    """Data of format 2 keep the feature level 5 until `finish-upgrade`."""
    nodes = [Node(name) for name in ADDRESSES]
    shutil.copytree(HERE / "format-2/snapshot", nodes[0].directory / "data")
    nodes[0].start()
    until(lambda: nodes[0].status().get("leader"))
    grow(*nodes)
    stop(target, *nodes)


def pair(target):
    """The second card has given up its vote, and lacks the last changes."""
    first, second = (Node(name, "[cluster]\n" + PAIR) for name in ("n1", "n2"))
    first.spawn()
    second.spawn()
    first.await_voters(2)
    first.connect()
    first.add(11)
    second.end(signal.SIGTERM)
    first.await_voters(1)

    first.add(12)
    first.add(13)
    first.describe(target)
    first.add(14, PERSIST)
    first.end(signal.SIGKILL)
    first.save(target)
    second.save(target)


def backup(target):
    first = founder()
    grow(first, Node("n2"), Node("n3"))
    first.add(13)
    first.describe(target)
    first.add(14, PERSIST)
    first.run("backup", target / "backup")


def without_owner(entry):
    return entry.replace(uid=0, gid=0, uname="", gname="", mtime=0, deep=False)


SCENARIOS = {
    "3f93ec5": [cluster, witness, backup],
    "5664671": [migrated, cluster, backup],
    "094edc5": [cluster, pair, encrypted, backup],
    "237546d": [backup],
    "026c8c8": [backup],
    "328efaf": [cluster, pair, backup],
}

if __name__ == "__main__":
    with (
        tempfile.TemporaryDirectory() as output,
        tarfile.open(HERE / f"releases/{COMMIT}.tar.xz", "w:xz") as archive,
    ):
        for scenario in SCENARIOS.get(COMMIT, [cluster, backup]):
            with CLEANUP:
                scenario(Path(output) / scenario.__name__)
            archive.add(Path(output) / scenario.__name__, scenario.__name__, filter=without_owner)
