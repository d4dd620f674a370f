"""The agents of tools/bench --breadth, and one client for each of their interfaces."""

import base64
import contextlib
import http.client
import json
import pathlib
import resource
import secrets
import shlex
import socket
import ssl
import subprocess
import time
from collections.abc import Callable

from bench_bodies import json_of
from bench_breadth_data import MODULE, Json
from bench_grpc import GrpcConnection
from bench_members import ROOT, Node, Nodes, ssh_command
from bench_netconf import Session
from bench_rows import TASK_TIMEOUT_S, Failed, free_port

ADMINISTRATOR, OPERATOR = "administrator", "operator"
# The kind of clock that counts all threads of a process (linux/posix-timers.h).
CPUCLOCK_SCHED = 2


class Member(Node):
    """An agent with SSH and HTTPS on loopback."""

    def __init__(self, device: "Device", name: str) -> None:
        super().__init__(device.program, device.directory / name, name)
        self.ssh_port, self.http_port = free_port(), free_port()
        settings = f'{device.users}\n[http]\nlisten = "127.0.0.1:{self.http_port}"\n'
        (self.directory / "quorate.toml").write_text(settings)
        self.is_alone = device.size == 1

    def start(self, *join: str) -> None:
        models = ["--yang-dir", ROOT / "tools/benchmarks", "--yang-dir", ROOT / "yang/standard"]
        cluster = [] if self.is_alone else ["--node-name", self.name, "--peer", self.address]
        places = ["--config", "quorate.toml", "--data-dir", "data", "--unix", self.socket]
        ssh = ["--ssh", f"127.0.0.1:{self.ssh_port}"]
        self.spawn([*self.runner, *places, *models, "--module", MODULE, *ssh, *cluster, *join])


class Device(Nodes):
    """One agent, or a cluster. It has an administrator, and an operator."""

    def __init__(self, program: pathlib.Path, directory: pathlib.Path, size: int) -> None:
        super().__init__(program, directory)
        directory.mkdir()
        self.size = size
        # The processor time of the applications in C that have ended.
        self.applications_ms = 0.0
        self.application = directory / "first-content"
        library = ROOT / "tools/clients/c"
        sources = [library / "quorate.c", ROOT / "tools/benchmarks/bench_first_content.c"]
        subprocess.run(["cc", "-O2", "-I", library, *sources, "-o", self.application], check=True)

        self.key, self.password = directory / "key", secrets.token_hex()
        subprocess.run(["ssh-keygen", "-qted25519", "-N", "", "-f", self.key], check=True)

        public = self.key.with_suffix(".pub").read_text().strip()
        hashed = subprocess.check_output([program, "hash-password"], input=self.password, text=True)
        self.users = "".join(
            f'[[users]]\nname = "{name}"\nadmin = {json.dumps(name == ADMINISTRATOR)}\n'
            f'password-hash = "{hashed.strip()}"\nauthorized-keys = ["{public}"]\n'
            for name in (ADMINISTRATOR, OPERATOR)
        )

    def new(self) -> Member:
        member = Member(self, f"node-{len(self.members) + 1}")
        self.members.append(member)
        return member

    def open(self) -> Member:
        """Starts the agents, and returns the one that the clients use."""
        if self.size > 1:
            self.start()
            leader: Member = self.leader()
            return leader

        member = self.new()
        member.start()
        member.wait_until("open", lambda: "listening for HTTPS" in member.log.read_text())
        return member

    def stop(self) -> None:
        for member in self.members:
            member.stop()

    def processor_ms(self) -> float:
        """Returns the processor time of all agents and applications so far."""
        clocks = (~member.process.pid << 3 | CPUCLOCK_SCHED for member in self.members)
        return 1000 * sum(map(time.clock_gettime, clocks)) + self.applications_ms

    def first_content(self, member: Member, path: str, form: str) -> None:
        """Runs an application until its hook has got all data at a path."""
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        command = [self.application, member.applications, path, form]
        received = subprocess.check_output(command, timeout=TASK_TIMEOUT_S)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)

        if not int(received):
            raise Failed(f"the hook has got nothing of {path}")
        seconds = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
        self.applications_ms += 1000 * seconds


class Clients:
    """The open connections of one user."""

    def __init__(
        self, device: Device, member: Member, user: str, running: contextlib.ExitStack
    ) -> None:
        self.device, self.member, self.user, self.running = device, member, user, running
        *options, _subsystem, host, _netconf = shlex.split(ssh_command(member.ssh_port, device.key))
        self.ssh = [*options, f"{user}@{host}"]
        self.netconf = self.session()
        self.terminal = self.connect(self.ssh)

        self.certificate = member.directory / "data/https.crt"
        self.login = "Basic " + base64.b64encode(f"{user}:{device.password}".encode()).decode()
        context = ssl.create_default_context(cafile=self.certificate)
        self.https = http.client.HTTPSConnection("127.0.0.1", member.http_port, context=context)
        running.callback(self.https.close)
        self.grpc = self.open_grpc()

    def open_grpc(self) -> GrpcConnection:
        context = ssl.create_default_context(cafile=self.certificate)
        connection = GrpcConnection(self.member.http_port, context, self.login)
        self.running.callback(connection.close)
        return connection

    def connect(self, command: list[str]) -> socket.socket:
        own, other = socket.socketpair()
        with other:
            end = other.fileno()
            client = subprocess.Popen(command, stdin=end, stdout=end, stderr=end)
        self.running.enter_context(client)
        self.running.callback(client.kill)
        own.settimeout(TASK_TIMEOUT_S)
        return self.running.enter_context(own)

    def session(self) -> Session:
        return Session(self.connect([*self.ssh, "-s", "netconf"]))

    def edit(self, config: str, target: str = "running") -> None:
        self.netconf.request(
            f"<edit-config><target><{target}/></target><config>{config}</config></edit-config>"
        )

    def get_config(self, subtree: str, expected: str) -> None:
        source = "<source><running/></source>"
        request = f"<get-config>{source}<filter>{subtree}</filter></get-config>"
        self.netconf.request(request, expected)

    def cli(self, commands: str, expected: str = "") -> None:
        """Runs commands that end in the operational mode."""
        self.terminal.sendall(f"{commands}\nshow version\n".encode())
        output = receive(self.terminal, lambda output: b"Hostname: " in output[-200:])
        check(expected, output)

    def restconf(
        self, method: str, uri: str, body: Json | None = None, kind: str = "data+json"
    ) -> bytes:
        media = "accept" if body is None else "content-type"
        headers = {"authorization": self.login, media: f"application/yang-{kind}"}
        content = None if body is None else json_of(body)
        try:
            self.https.request(method, f"/restconf/data{uri}", content, headers)
            response = self.https.getresponse()
        except ConnectionError:
            # The agent closes a connection that has been idle.
            self.https.close()
            self.https.request(method, f"/restconf/data{uri}", content, headers)
            response = self.https.getresponse()

        reply = response.read()
        if response.status >= http.client.MULTIPLE_CHOICES:
            raise Failed(f"{method} {uri}: {reply[:600]!r}")
        return reply

    def gnmi(self, method: str, request: bytes, expected: str = "") -> None:
        try:
            output = self.grpc.call(f"/gnmi.gNMI/{method}", request)
        except (ConnectionError, ssl.SSLEOFError):
            # The agent closes a connection that has been idle.
            self.grpc = self.open_grpc()
            output = self.grpc.call(f"/gnmi.gNMI/{method}", request)
        check(expected, output)

    def command(self, *words: str | pathlib.Path) -> None:
        """Runs a command of the program, which no access rule limits."""
        command = [self.member.program, *words, "--socket", self.member.socket]
        subprocess.run(command, check=True, capture_output=True, timeout=TASK_TIMEOUT_S)


class Application:
    """An application that speaks the protocol itself."""

    def __init__(self, member: Member, **offers: object) -> None:
        self.connection = socket.socket(socket.AF_UNIX)
        self.connection.settimeout(TASK_TIMEOUT_S)
        self.connection.connect(str(member.applications))
        self.request("attach", {"protocol": 3, "application": "bench", **offers})

    def request(self, method: str, params: Json) -> None:
        line = json_of({"jsonrpc": "2.0", "id": 1, "method": method, "params": params})
        self.connection.sendall(line + b"\n")
        response = receive(self.connection, lambda text: b'"id":1,' in text and text[-1:] == b"\n")
        check('"result"', response)

    def close(self) -> None:
        self.connection.close()


def receive(connection: socket.socket, is_complete: Callable[[bytearray], bool]) -> bytes:
    output = bytearray()
    while not is_complete(output):
        received = connection.recv(1 << 16)
        if not received:
            raise Failed(f"the agent has closed the connection: {bytes(output[-600:])!r}")
        output += received
    return bytes(output)


def check(expected: str, output: bytes) -> None:
    if expected.encode() not in output:
        raise Failed(f"the output lacks {expected}: {output[:600]!r}")
