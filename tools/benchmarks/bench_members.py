"""The servers that tools/bench starts: single processes, and clusters on the loopback interface."""
import json
import os
import pathlib
import pwd
import re
import shlex
import signal
import socket
import subprocess
import tempfile
import time
import urllib.request

from bench_rows import Failed, free_port

ROOT = pathlib.Path(__file__).resolve().parents[2]
READY_TIMEOUT_S = 120
COMMAND_TIMEOUT_S = 60
POLL_S = 0.02
MEMBERS = 3
# A member can be this many entries or log positions behind and still be regarded as up to date.
LAG = 100


def ssh_command(port, key):
    """Returns the command for OpenSSH's client. It ignores the configuration of this machine."""
    options = ["-F", "none", "-T", "-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null", "-o",
               "LogLevel=ERROR", "-o", "IdentitiesOnly=yes", "-o", "IdentityAgent=none", "-o", "BatchMode=yes",
               "-o", "KexAlgorithms=curve25519-sha256", "-o", "Ciphers=chacha20-poly1305@openssh.com"]
    return shlex.join(["ssh", *options, "-i", str(key), "-p", str(port), "-s", "127.0.0.1", "netconf"])


class Process:
    """A server with its own directory."""

    def __init__(self, directory):
        self.directory, self.process, self.log = directory, None, directory / "log"
        directory.mkdir(exist_ok=True)

    def spawn(self, command, settings=None):
        """Starts the process and returns at once. Adds `settings` to the environment."""
        environment = {name: value for name, value in os.environ.items() if name != "NOTIFY_SOCKET"}
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen([str(part) for part in command], stdin=subprocess.DEVNULL, stdout=log,
                                            stderr=log, env={**environment, **(settings or {})}, cwd=self.directory)

    def wait_until(self, what, condition):
        """Waits for a condition. Fails if the process ends."""
        deadline = time.monotonic() + READY_TIMEOUT_S
        while time.monotonic() < deadline:
            if self.process.poll() is not None:
                raise Failed(f"{self.directory.name} ended with {self.process.returncode}: "
                             f"{self.log.read_text()[-1000:]}")
            if condition():
                return
            time.sleep(POLL_S)
        raise Failed(f"{self.directory.name} was not {what} in time")

    def stop(self, how=signal.SIGTERM):
        if self.process is None:
            return
        self.process.send_signal(how)
        try:
            self.process.wait(30)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
        self.process = None


class Agent(Process):
    """An agent without a cluster, with the YANG modules of the benchmarks."""

    def __init__(self, program, directory, ssh_port=None):
        super().__init__(directory)
        self.program, self.ssh_port = program, ssh_port
        # The path of a socket is limited to about 100 bytes, so the socket is not in the data
        # directory.
        self.sockets = tempfile.TemporaryDirectory(prefix="quorate-bench-")
        self.socket = pathlib.Path(self.sockets.name) / "netconf.sock"
        self.applications = self.socket.with_name("applications.sock")
        self.target = ["--unix", str(self.socket)]

    def write_configuration(self, key):
        public = key.with_suffix(".pub").read_text().strip()
        user = pwd.getpwuid(os.getuid()).pw_name
        (self.directory / "quorate.toml").write_text(
            f'[[users]]\nname = "{user}"\nadmin = true\nauthorized-keys = ["{public}"]\n')

    def start(self):
        """Starts the process and returns at once."""
        ssh = f"127.0.0.1:{self.ssh_port}" if self.ssh_port else "off"
        configuration = self.directory / "quorate.toml"
        self.spawn([self.program, "run", *(["--config", configuration] if configuration.exists() else []),
                    "--data-dir", self.directory / "data", "--yang-dir", ROOT / "netconf-tests/yang",
                    "--yang-dir", ROOT / "yang/standard", "--module", "bench-routes", "--module", "bench-rules",
                    "--module", "bench-device", "--ssh", ssh, "--unix", self.socket])

    def wait(self):
        """Waits until the agent listens."""
        def listens():
            with socket.socket(socket.AF_UNIX) as probe:
                return probe.connect_ex(str(self.socket)) == 0
        self.wait_until("listening", listens)

    def memory(self, field):
        """Returns the field VmRSS or VmHWM in bytes."""
        for line in open(f"/proc/{self.process.pid}/status"):
            if line.startswith(field + ":"):
                return int(line.split()[1]) * 1024
        raise Failed(f"no {field}")


class Node(Process):
    """An agent that is a member of a cluster.

    With `participant`, it is a program with its own participants.
    """

    def __init__(self, program, directory, name, participant=None):
        super().__init__(directory)
        self.program, self.name, self.address = program, name, f"127.0.0.1:{free_port()}"
        self.runner = [participant] if participant else [program, "run"]
        # The path of a socket is limited to about 100 bytes, so the socket is not in the data
        # directory.
        self.sockets = tempfile.TemporaryDirectory(prefix="quorate-bench-")
        self.socket = pathlib.Path(self.sockets.name) / "netconf.sock"
        self.applications = self.socket.with_name("applications.sock")
        self.target = ["--unix", str(self.socket)]

    def start(self, *join):
        self.spawn([*self.runner, "--data-dir", self.directory / "data", "--yang-dir",
                    ROOT / "netconf-tests/yang", "--yang-dir", ROOT / "yang/standard", "--module", "bench-routes",
                    "--module", "bench-device", "--module", "site", "--ssh", "off", "--unix", self.socket,
                    "--node-name", self.name, "--peer", self.address, *join])

    def command(self, *words):
        """Runs `quorate cluster` at this member."""
        command = [str(self.program), "cluster", *words, "--socket", str(self.socket)]
        done = subprocess.run(command, capture_output=True, text=True, timeout=COMMAND_TIMEOUT_S)
        # `status` exits with 4 or 5 if something needs attention.
        if done.returncode != 0 and not (words[0] == "status" and done.returncode in (4, 5)):
            raise Failed(f"cluster {words[0]} at {self.name}: {done.stderr.strip()[-500:]}")
        return done.stdout.strip()

    def status(self):
        """Returns the status of this member, or an empty one before the member answers."""
        try:
            return json.loads(self.command("status", "--json"))
        except Failed:
            return {}

    def leader(self):
        return self.status().get("leader")

    def is_ready(self):
        status = self.status()
        return status.get("phase") == "ready" and status["in-sync"] and bool(status["leader"])

    def snapshot_bytes(self):
        """Returns the size of the snapshot that this member received, or None if it received only
        log entries.
        """
        found = re.findall(r"snapshot received .*\bbytes=(\d+)", self.log.read_text())
        return int(found[-1]) if found else None


class Nodes:
    """A cluster of Quorate. With `participant`, there is a participant on every node."""

    name = "Quorate"

    def __init__(self, program, directory, participant=None):
        self.program, self.directory, self.participant = program, directory, participant
        self.members = []

    def start(self):
        first = self.new()
        first.start()
        first.wait_until("ready", lambda: first.status().get("phase") == "unfounded")
        first.command("init", "--name", "bench")
        while len(self.members) < MEMBERS:
            self.join()
        self.settle()

    def new(self):
        name = f"{'voter' if self.participant else 'node'}-{len(self.members) + 1}"
        self.members.append(Node(self.program, self.directory / name, name, self.participant))
        return self.members[-1]

    def join(self):
        """Adds a member."""
        seed = self.leader() if len(self.members) > 1 else self.members[0]
        token = seed.command("token")
        node = self.new()
        node.start("--join", seed.address, "--token", token)
        node.wait_until("ready", node.is_ready)
        return node

    def settle(self):
        """Waits until all members are connected, vote and are up to date."""
        def healthy():
            members = leader.status().get("member", [])
            others = [member for member in members if member["name"] != leader.name]
            return len(others) == len(self.members) - 1 and all(
                member["voting"] and member["active"] and member["progress"] and member["progress"]["lag"] < LAG
                for member in others)
        leader = self.leader()
        for member in self.members:
            member.wait_until("ready", member.is_ready)
        leader.wait_until("the leader of all members", healthy)

    def leader(self, but=None):
        return agreed_leader(self.members, but)

    def restart(self, node):
        node.start()
        self.settle()

    def transfer(self):
        self.leader().command("transfer-leadership")

    def policy(self, preset):
        self.leader().command("policy", preset)


class EtcdMember(Process):
    """A member of an etcd cluster."""

    def __init__(self, program, directory, name):
        super().__init__(directory)
        self.program, self.name = program, name
        self.address, self.peer = f"127.0.0.1:{free_port()}", f"http://127.0.0.1:{free_port()}"
        self.target = ["--etcd", self.address]

    def start(self, cluster):
        url = f"http://{self.address}"
        self.spawn([self.program, "--name", self.name, "--data-dir", self.directory / "data",
                    "--listen-client-urls", url, "--advertise-client-urls", url,
                    "--listen-peer-urls", self.peer, "--initial-advertise-peer-urls", self.peer,
                    "--initial-cluster", cluster])

    def ask(self, what, **body):
        """Calls the maintenance service through etcd's HTTP gateway."""
        request = urllib.request.Request(f"http://{self.address}/v3/maintenance/{what}", json.dumps(body).encode())
        with urllib.request.urlopen(request, timeout=COMMAND_TIMEOUT_S) as reply:
            return json.load(reply)

    def status(self):
        try:
            return self.ask("status")
        except OSError:
            return {}

    def leader(self):
        return self.status().get("leader")

    def id(self):
        return self.status().get("header", {}).get("member_id")


class EtcdMembers:
    """A cluster of etcd with default settings."""

    name = "etcd"

    def __init__(self, program, directory):
        self.members = [EtcdMember(program, directory / f"etcd-{number}", f"etcd-{number}")
                        for number in range(1, MEMBERS + 1)]
        self.cluster = ",".join(f"{member.name}={member.peer}" for member in self.members)
        self.ids = {}

    def start(self):
        for member in self.members:
            member.start(self.cluster)
        self.settle()
        self.ids = {member.id(): member for member in self.members}

    def settle(self):
        def healthy():
            states = [member.status() for member in self.members]
            if not all(state.get("leader", "0") != "0" for state in states):
                return False
            newest = max(int(state["raftIndex"]) for state in states)
            return all(int(state["raftAppliedIndex"]) + LAG > newest for state in states)
        self.members[0].wait_until("healthy", healthy)

    def leader(self, but=None):
        return agreed_leader(self.members, but, self.ids.get)

    def restart(self, member):
        member.start(self.cluster)
        self.settle()

    def transfer(self):
        leader = self.leader()
        other = next(id for id, member in self.ids.items() if member is not leader)
        leader.ask("transfer-leadership", targetID=other)


def agreed_leader(members, but=None, named=None):
    """Waits until all running members agree on a leader other than `but`, and returns it."""
    named = named or {member.name: member for member in members}.get
    deadline = time.monotonic() + READY_TIMEOUT_S
    while time.monotonic() < deadline:
        leaders = {named(member.leader()) for member in members if member.process and member is not but}
        if len(leaders) == 1 and not leaders & {None, but}:
            return leaders.pop()
        time.sleep(POLL_S)
    raise Failed("no leader in time")
