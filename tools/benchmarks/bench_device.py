"""An agent with ietf-interfaces, and a client for it, as `tools/bench --footprint` uses them."""

import pathlib
import socket
from typing import Self

from bench_members import ROOT, Agent
from bench_pushes import BASE, END, HELLO
from bench_rows import Failed

INTERFACES = "urn:ietf:params:xml:ns:yang:ietf-interfaces"
MODULES = "ietf-interfaces,ietf-ip,iana-if-type"
IANA_TYPES = "urn:ietf:params:xml:ns:yang:iana-if-type"


class Device(Agent):
    """An agent with these settings. `runner` is a command that runs it."""

    def __init__(self, program: pathlib.Path, directory: pathlib.Path, settings: str = "") -> None:
        super().__init__(program, directory)
        self.runner: list[str] = []
        self.data = directory / "data"
        (directory / "quorate.toml").write_text(settings)

    def start(self) -> None:
        """Starts the process, and waits until it answers."""
        ssh = f"127.0.0.1:{self.ssh_port}" if self.ssh_port else "off"
        places = ["--config", "quorate.toml", "--data-dir", self.data, "--unix", self.socket]
        models = ["--yang-dir", ROOT / "yang/standard", "--module", MODULES]
        self.spawn([*self.runner, self.program, "run", "--ssh", ssh, *places, *models])
        self.wait()
        with Client(self) as client:
            client.call("<get-config><source><running/></source><filter/></get-config>")


class Client:
    """A NETCONF session on the local socket."""

    def __init__(self, agent: Agent, hello: str = HELLO) -> None:
        self.socket, self.rest = socket.socket(socket.AF_UNIX), bytearray()
        self.socket.settimeout(120)
        self.socket.connect(str(agent.socket))
        self.socket.sendall(hello.encode() + END)
        self.receive()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        self.socket.close()

    def send(self, operation: str) -> None:
        self.socket.sendall(f'<rpc xmlns="{BASE}" message-id="1">{operation}</rpc>'.encode() + END)

    def receive(self) -> bytes:
        """Returns the next message."""
        searched = 0
        while (end := self.rest.find(END, searched)) < 0:
            searched = max(0, len(self.rest) - len(END))
            received = self.socket.recv(1 << 18)
            if not received:
                raise Failed("the agent has ended the session")
            self.rest += received

        message = bytes(self.rest[:end])
        del self.rest[: end + len(END)]
        return message

    def call(self, operation: str) -> bytes:
        """Returns the reply. Fails if it is an error."""
        self.send(operation)
        reply = self.receive()
        if b"<rpc-error" in reply[:1000]:
            raise Failed(reply[:1000].decode(errors="replace"))
        return reply


def push(count: int, number: int) -> str:
    """Returns an edit that gives each of these many interfaces a new description."""
    entries = "".join(
        f"<interface><name>eth{it}</name><type>t:ethernetCsmacd</type>"
        f"<description>link {it} to the next site, as of change {number}</description></interface>"
        for it in range(count)
    )
    content = f'<interfaces xmlns="{INTERFACES}" xmlns:t="{IANA_TYPES}">{entries}</interfaces>'
    return f"<edit-config><target><running/></target><config>{content}</config></edit-config>"
