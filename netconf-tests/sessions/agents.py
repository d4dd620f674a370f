"""Real agents on the loopback interface, and NETCONF sessions on their local sockets."""

import contextlib
import json
import os
import secrets
import socket
import subprocess
import tempfile
import time
from pathlib import Path
from xml.etree import ElementTree

HERE = Path(__file__).resolve().parent
BASE = "urn:ietf:params:xml:ns:netconf:base:1.0"
END = b"]]>]]>"
PATIENCE_S = 60


class Agent:
    def __init__(self, program, directory):
        self.program = program
        self.directory = directory
        self.socket = directory / "netconf.sock"
        self.process = None

    def configure(self, setup, port, seeds):
        settings = f"""
            data-dir = "data"
            yang-dirs = ["{HERE}", "{HERE.parents[1]}/yang/standard"]
            modules = ["sessions"]
            ssh.listen = "127.0.0.1:0"
            unix.path = "netconf.sock"
            datastores.startup = {json.dumps(setup.has_startup)}
        """
        if setup.members > 1:
            settings += f"""
                [cluster]
                node-name = "{self.directory.name}"
                listen = "127.0.0.1:{port}"
                seeds = {json.dumps(seeds)}
                secret-file = "../secret"
            """

        self.directory.mkdir()
        (self.directory / "quorate.toml").write_text(settings)

    def start(self):
        command = [self.program, "run", "--config", self.directory / "quorate.toml"]
        with open(self.directory / "log", "ab") as log:
            self.process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )

    def kill(self):
        self.process.kill()
        self.process.wait()

    def is_healthy(self):
        assert self.process.poll() is None, (self.directory / "log").read_text()[-2000:]

        command = [self.program, "health", "--socket", self.socket]
        return subprocess.run(command, capture_output=True, check=False).returncode == 0


class Connection:
    def __init__(self, agent, is_private=False):
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.settimeout(PATIENCE_S)
        self.socket.connect(str(agent.socket))

        names = ["base:1.0", *["capability:private-candidate:1.0"] * is_private]
        announced = "".join(
            f"<capability>urn:ietf:params:netconf:{it}</capability>" for it in names
        )
        hello = f'<hello xmlns="{BASE}"><capabilities>{announced}</capabilities></hello>'
        self.id = self.exchange(hello).findtext("{*}session-id")

    def exchange(self, message):
        self.socket.sendall(message.encode() + END)

        reply = b""
        while not reply.endswith(END):
            received = self.socket.recv(1 << 16)
            if not received:
                raise ConnectionError("the agent has closed the session")
            reply += received

        return ElementTree.fromstring(reply.removesuffix(END).strip())

    def call(self, operation):
        return self.exchange(f'<rpc message-id="1" xmlns="{BASE}">{operation}</rpc>')

    def error_of(self, operation):
        """Returns the tag and the message of the first error, or None for an ok."""
        reply = self.call(operation)
        if reply.find("{*}ok") is not None:
            return None

        return reply.findtext(".//{*}error-tag"), reply.findtext(".//{*}error-message")

    def read(self, store):
        subtree = '<filter><top xmlns="urn:sessions"/></filter>'
        reply = self.call(f"<get-config><source><{store}/></source>{subtree}</get-config>")
        if reply.find("{*}data") is None:
            return reply.findtext(".//{*}error-message")

        data = {}
        for node in reply.iterfind("{*}data/{*}top/*"):
            name = node.findtext("{*}name") or node.tag.split("}")[1]
            data[name] = node.findtext("{*}value") or node.text

        return data

    def sees_pending_commit(self):
        subtree = '<cluster-state xmlns="urn:quorate:cluster"><confirmed-commit/></cluster-state>'
        reply = self.call(f"<get><filter>{subtree}</filter></get>")
        return reply.find(".//{*}confirmed-commit") is not None


def config(writes):
    nodes = ""
    for name, value in writes.items():
        operation = f' xmlns:nc="{BASE}" nc:operation="remove"' if value is None else ""
        if name.startswith("e"):
            content = f"<value>{value}</value>" if value else ""
            nodes += f"<entry{operation}><name>{name}</name>{content}</entry>"
        else:
            nodes += f"<{name}{operation}>{value or ''}</{name}>"

    return f'<config><top xmlns="urn:sessions">{nodes}</top></config>'


def wait_until(condition):
    """Returns whether the condition has become true in time."""
    deadline = time.monotonic() + PATIENCE_S
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.02)

    return True


def reserve_port(cleanup):
    """Keeps other tests from getting a port, also while its agent restarts."""
    holder = cleanup.enter_context(socket.socket())
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    return holder.getsockname()[1]


@contextlib.contextmanager
def running_agents(program, setup):
    os.umask(0o077)
    with contextlib.ExitStack() as cleanup:
        directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        (directory / "secret").write_text(secrets.token_hex(32))

        ports = [reserve_port(cleanup) for _ in range(setup.members)]
        agents = [Agent(program, directory / f"n{it + 1}") for it in range(setup.members)]
        for agent, port in zip(agents, ports, strict=True):
            agent.configure(setup, port, [f"127.0.0.1:{it}" for it in ports])
            agent.start()
            cleanup.callback(agent.kill)

        for agent in agents:
            assert wait_until(agent.is_healthy), (agent.directory / "log").read_text()[-2000:]

        yield agents
