"""Three agents on the loopback interface, and the open connections to them."""

import contextlib
import json
import os
import secrets
import socket
import subprocess
import tempfile
import time
from pathlib import Path

from client import PASSWORD, PATIENCE_S, Refused, Unknown

HERE = Path(__file__).resolve().parent
# The agent closes an idle HTTP connection after 75 s.
IDLE_S_MAX = 30


class Member:
    def __init__(self, program, directory, ports):
        self.program = program
        self.directory = directory
        self.name = directory.name
        self.socket = directory / "netconf.sock"
        self.certificate = directory / "data/https.crt"
        self.peer_port, self.ssh_port, self.https_port = ports

        self.process = None
        self.is_killed = False
        self.clients = {}
        self.last_use = {}

    def configure(self, seeds, password_hash):
        self.directory.mkdir()
        (self.directory / "quorate.toml").write_text(f"""
            data-dir = "data"
            yang-dirs = ["{HERE}", "{HERE.parents[1]}/yang/standard"]
            modules = ["races"]
            ssh.listen = "127.0.0.1:{self.ssh_port}"
            http.listen = "127.0.0.1:{self.https_port}"
            unix.path = "netconf.sock"
            users = [
                {{ name = "admin", password-hash = "{password_hash}", admin = true }},
                {{ name = "restricted", password-hash = "{password_hash}" }},
            ]

            [cluster]
            node-name = "{self.name}"
            listen = "127.0.0.1:{self.peer_port}"
            seeds = {json.dumps(seeds)}
            secret-file = "../secret"
        """)

    def start(self):
        for kind in list(self.clients):
            self.disconnect(kind)

        command = [self.program, "run", "--config", self.directory / "quorate.toml"]
        with open(self.directory / "log", "ab") as log:
            self.process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )
        self.is_killed = False

    def kill(self):
        self.is_killed = True
        self.process.kill()
        self.process.wait()

    def command(self, *words, text=""):
        command = [self.program, *words, "--socket", self.socket]
        return subprocess.run(
            command, input=text, capture_output=True, text=True, timeout=PATIENCE_S, check=False
        )

    def check_health(self):
        assert self.process.poll() is None, (self.directory / "log").read_text()[-2000:]

        done = self.command("health")
        if done.returncode != 0:
            raise Refused(done.stdout + done.stderr)

    def client(self, kind):
        if kind in self.clients and time.monotonic() > self.last_use[kind] + IDLE_S_MAX:
            self.disconnect(kind)

        if kind not in self.clients:
            self.clients[kind] = kind(self)

        self.last_use[kind] = time.monotonic()
        return self.clients[kind]

    def disconnect(self, kind):
        self.clients.pop(kind).close()


def patiently(action, *arguments):
    """Repeats an action until the cluster accepts it."""
    deadline = time.monotonic() + PATIENCE_S
    while time.monotonic() < deadline:
        with contextlib.suppress(Refused, Unknown):
            return action(*arguments)
        time.sleep(0.05)

    return action(*arguments)


def leader_of(members):
    status = json.loads(members[0].command("cluster", "status", "--json").stdout)
    for member in members:
        if member.name == status.get("leader"):
            return member

    raise Refused("there is no leader")


def reserve_port(cleanup):
    """Keeps other tests from getting a port, also while its member restarts."""
    holder = cleanup.enter_context(socket.socket())
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    return holder.getsockname()[1]


@contextlib.contextmanager
def cluster(program):
    os.umask(0o077)
    password_hash = subprocess.check_output([program, "hash-password"], input=PASSWORD, text=True)

    with contextlib.ExitStack() as cleanup:
        directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        (directory / "secret").write_text(secrets.token_hex(32))

        members = []
        for name in ("n1", "n2", "n3"):
            ports = [reserve_port(cleanup) for _ in range(3)]
            members.append(Member(program, directory / name, ports))

        seeds = [f"127.0.0.1:{member.peer_port}" for member in members]
        for member in members:
            member.configure(seeds, password_hash.strip())
            member.start()
            cleanup.callback(member.kill)

        for member in members:
            patiently(member.check_health)

        yield members
