"""The part of tools/bench with clusters that form from seeds."""

import argparse
import contextlib
import secrets
import signal
import socket
import statistics
import time
from collections.abc import Iterator

from bench_members import Node
from bench_pushes import BASE, END, HELLO
from bench_rows import TASK_TIMEOUT_S, Rows

ROUNDS = 9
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

    def first_write_ms(self, number: int) -> float:
        began = time.monotonic()
        with seeded_cluster(self.options, f"start-{number}", 3) as nodes:
            node = nodes[number % 3]
            node.wait_until("writable", lambda: writes(node))
            return 1e3 * (time.monotonic() - began)


@contextlib.contextmanager
def seeded_cluster(options: argparse.Namespace, name: str, size: int) -> Iterator[list[Node]]:
    """Starts nodes that have the first three as their seeds."""
    nodes = [Node(options.agent, options.work / f"{name}-{it}", f"n{it}") for it in range(size)]
    secret = options.work / "secret"
    secret.write_text(secrets.token_hex())
    for number, node in enumerate(nodes, 2):
        # On 127.0.0.1, a connection could take the port before its node has started.
        node.address = node.address.replace(".1:", f".{number}:")

    try:
        for node in nodes:
            node.start("--seeds", ",".join(it.address for it in nodes[:3]), "--secret-file", secret)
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
