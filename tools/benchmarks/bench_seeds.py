"""The part of tools/bench with clusters that form from seeds."""

import contextlib
import os
import pathlib
import secrets
import signal
import socket
import statistics
import time
from collections.abc import Iterator

from bench_members import Node
from bench_pushes import BASE, END, HELLO
from bench_rows import TASK_TIMEOUT_S, Rows

ROUNDS, SETTLE_S, IDLE_S = 9, 3, 5
WRITE = (
    f'<rpc xmlns="{BASE}" message-id="1"><edit-config><target><running/></target><config>'
    '<nacm xmlns="urn:ietf:params:xml:ns:yang:ietf-netconf-acm"><groups><group><name>bench</name></group></groups></nacm>'
    "</config></edit-config></rpc>"
).encode()


class SeedsBench(Rows):
    """The rows of --seeds."""

    def floor(self) -> None:
        """Does nothing: no row depends much on the disk."""

    def run(self) -> None:
        times = [self.first_write_ms(number) for number in range(ROUNDS)]
        self.row(
            None,
            "three starts to the first write, p50",
            statistics.median(times),
            "ms",
            2000,
            note=f"worst {max(times):.0f} ms",
        )
        for size in (3, 8, 16, 32):
            with self.cluster(f"idle-{size}", size) as nodes:
                for node in nodes:
                    node.wait_until("ready", node.is_ready)
                time.sleep(SETTLE_S)
                before = sum(map(processor_s, nodes))
                time.sleep(IDLE_S)
                self.row(
                    None,
                    f"{size} idle members, of one core",
                    100 * (sum(map(processor_s, nodes)) - before) / IDLE_S,
                    "%",
                )

    def first_write_ms(self, number: int) -> float:
        began = time.monotonic()
        with self.cluster(f"start-{number}", 3) as nodes:
            node = nodes[number % 3]
            node.wait_until("writable", lambda: writes(node))
            return 1e3 * (time.monotonic() - began)

    @contextlib.contextmanager
    def cluster(self, name: str, size: int) -> Iterator[list[Node]]:
        nodes = [
            Node(self.options.agent, self.options.work / f"{name}-{it}", f"n{it}")
            for it in range(size)
        ]
        secret = self.options.work / "secret"
        secret.write_text(secrets.token_hex())
        for number, node in enumerate(nodes, 2):
            # On 127.0.0.1, a connection could take the port before its node has started.
            node.address = node.address.replace(".1:", f".{number}:")
        try:
            for node in nodes:
                node.start(
                    "--seeds", ",".join(it.address for it in nodes[:3]), "--secret-file", secret
                )
            yield nodes
        finally:
            for node in nodes:
                node.stop(signal.SIGKILL)


def writes(node: Node) -> bool:
    reply = b""
    with socket.socket(socket.AF_UNIX) as session, contextlib.suppress(OSError):
        session.settimeout(TASK_TIMEOUT_S)
        session.connect(str(node.socket))
        session.sendall(HELLO.encode() + END + WRITE + END)
        while reply.count(END) < 2 and (received := session.recv(1 << 16)):
            reply += received
    return b"<ok/>" in reply


def processor_s(node: Node) -> float:
    fields = pathlib.Path(f"/proc/{node.process.pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
