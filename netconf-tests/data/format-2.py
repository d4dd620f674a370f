"""Writes the directories in format-2. Usage: format-2.py PROGRAM, built from commit 6347fb2.

NAME.json is the history as that program prints it. The only change to its files is that the unused
zeros at the end of a log are cut off. The keys in them belong to these test clusters alone.
"""

import contextlib
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent
BASE = 'xmlns="urn:ietf:params:xml:ns:netconf:base:1.0"'
PROGRAM = sys.argv[1]
CLEANUP = contextlib.ExitStack()


class Node:
    def __init__(self, name, *flags):
        self.directory = Path(CLEANUP.enter_context(tempfile.TemporaryDirectory()))
        self.socket = str(self.directory / "socket")
        self.flags = ["--node-name", name, "--data-dir", self.directory / "data", *flags]
        self.start()

    def start(self):
        models = ["--yang-dir", HERE / "../yang", "--module", "bench-routes"]
        for directory in ("standard", "ietf"):
            models += ["--yang-dir", HERE / "../../yang" / directory]
        listeners = ["--ssh", "off", "--unix", self.socket]
        self.process = subprocess.Popen([PROGRAM, "run", *listeners, *models, *self.flags])
        CLEANUP.callback(self.kill)
        time.sleep(3)
        self.connect()

    def kill(self):
        self.process.kill()
        self.process.wait()

    def connect(self):
        self.session = socket.socket(socket.AF_UNIX)
        self.session.connect(self.socket)
        capability = "<capability>urn:ietf:params:netconf:base:1.0</capability>"
        self.ask(f"<hello {BASE}><capabilities>{capability}</capabilities></hello>")

    def ask(self, message):
        self.session.sendall(f"{message}]]>]]>".encode())
        reply = b""
        while not reply.endswith(b"]]>]]>"):
            reply += self.session.recv(1 << 16) or sys.exit("the session has ended")
        return reply.decode()

    def ok(self, operation, attributes=""):
        reply = self.ask(f'<rpc {BASE} message-id="1" {attributes}>{operation}</rpc>')
        assert "<ok" in reply, reply

    def add(self, number, commit=""):
        route = f"<route><id>{number:07}</id><next-hop>192.0.2.1</next-hop></route>"
        config = f'<config><routes xmlns="urn:bench:routes">{route}</routes></config>'
        self.ok(f"<edit-config><target><candidate/></target>{config}</edit-config>")
        name = f'xmlns:q="urn:quorate:cluster" q:transaction-id="route-{number}"'
        self.ok(f"<commit>{commit}</commit>", name)

    def cluster(self, *words):
        command = [PROGRAM, "cluster", *words, "--socket", self.socket]
        return subprocess.check_output(command, text=True)

    def admit(self, name, token=None):
        token = (token or self.cluster("token")).strip()
        return Node(name, "--peer", "127.0.0.1:0", "--join", self.address, "--token", token)

    def save(self, name):
        time.sleep(1)
        target = HERE / "format-2" / name
        shutil.rmtree(target, ignore_errors=True)
        unused = shutil.ignore_patterns("lock", "spare*", "reserve*")
        shutil.copytree(self.directory / "data", target, ignore=unused)
        for log in target.glob("log-*"):
            content = log.read_bytes()
            log.write_bytes(content[: (len(content.rstrip(b"\0")) // 512 + 2) * 512])
        target.with_suffix(".json").write_text(self.cluster("history", "--json"))


def founder():
    with socket.create_server(("127.0.0.1", 0)) as probe:
        address = f"127.0.0.1:{probe.getsockname()[1]}"
    node = Node("n1", "--peer", address)
    node.address = address
    node.cluster("init", "--name", "lab")
    node.add(1)
    return node


def only_a_log():
    node = Node("n1")
    node.add(1)
    node.add(7, "<confirmed/>")
    node.ok("<close-session/>")
    node.connect()
    node.add(8, "<confirmed/>")
    node.kill()
    node.start()
    node.ok("<lock><target><running/></target></lock>")
    node.add(2)
    node.ok("<unlock><target><running/></target></unlock>")
    node.add(3)
    node.save("log")


def with_a_snapshot():
    node = founder()
    node.ok("<lock><target><running/></target></lock>")
    node.add(2, "<confirmed/><persist>p</persist>")
    # The program writes a snapshot for a node that joins.
    node.admit("n2")
    node.cluster("remove", "n2")
    node.add(3, "<confirmed/><persist-id>p</persist-id>")
    node.save("pending")
    node.ok("<commit><persist-id>p</persist-id></commit>")
    node.save("snapshot")


def three_members():
    first = founder()
    second = first.admit("n2")
    # This token is older than a removal.
    token = first.cluster("token")
    first.admit("n4")
    first.cluster("remove", "n4")
    third = first.admit("n3", token)
    first.cluster("policy", "majority")
    third.add(2)
    third.cluster("rollback", "1")
    for name, node in {"n1": first, "n2": second, "n3": third}.items():
        node.save(name)


if __name__ == "__main__":
    for scenario in (only_a_log, with_a_snapshot, three_members):
        with CLEANUP:
            scenario()
