"""tools/bench --candidate: single edits below a `when`, in the candidate of three members."""

import contextlib
import pathlib
import re
import socket
import time
from functools import partial

from bench_members import Node, Nodes
from bench_rows import Failed, Rows
from bench_transaction import Manager

COUNTS = (1_000, 10_000)
# An edit in the larger candidate may cost this many times as much.
GROWTH_MAX = 1.5
MODEL = """module bench-ports { yang-version 1.1; namespace "urn:bench:ports"; prefix p;
  container ports {
    list port {
      key name;
      leaf name { type string; }
      leaf mode { type enumeration { enum access; enum trunk; } }
      leaf vlan { when "../mode = 'access'"; type uint16; }
    }
  }
}"""


class PortNode(Node):
    """A member with the module in the folder above its own."""

    def start(self, *join: str) -> None:
        # The reserve for a full disk is written anew whenever it doubles, whatever has grown.
        (self.directory / "quorate.toml").write_text("[storage]\nreserve-mib = 16\n")
        models = ("--yang-dir", "../yang", "--module", "bench-ports")
        super().start("--config", "quorate.toml", *models, *join)


class PortNodes(Nodes):
    def new(self) -> Node:
        name = f"node-{len(self.members) + 1}"
        self.members.append(PortNode(self.program, self.directory / name, name))
        return self.members[-1]

    def stop(self) -> None:
        for member in self.members:
            member.stop()


def edit(number: int) -> str:
    port = f"<port><name>p{number:05}</name><mode>access</mode><vlan>10</vlan></port>"
    config = f'<config><ports xmlns="urn:bench:ports">{port}</ports></config>'
    return f"<edit-config><target><candidate/></target>{config}</edit-config>"


def written_bytes(member: Node) -> int:
    """Returns the bytes that the process has passed to `write`, which leaves out its sockets."""
    counters = pathlib.Path(f"/proc/{member.process.pid}/io").read_text()
    return int(re.findall(r"wchar: (\d+)", counters)[0])


class CandidateBench(Rows):
    """The rows of --candidate."""

    def floor(self) -> None:
        """The rows are compared with each other, so they need no floor."""

    def run(self) -> None:
        self.budgets: dict[str, float] = {}
        for count in COUNTS:
            with contextlib.ExitStack() as self.running:
                self.attempt(count, "single edits", partial(self.measure, count))

    def measure(self, count: int) -> None:
        leader = self.start(self.options.work / f"cluster-{count}").leader()
        connection = self.running.enter_context(socket.socket(socket.AF_UNIX))
        connection.connect(str(leader.socket))
        manager = Manager(connection)

        bytes_before = written_bytes(leader)
        began = time.perf_counter()
        for number in range(count):
            reply = manager.rpc(edit(number))
            if "<ok/>" not in reply:
                raise Failed(reply)
        total_ms = (time.perf_counter() - began) * 1000
        total_bytes = written_bytes(leader) - bytes_before

        for name, total, unit in (("time", total_ms, "ms"), ("written", total_bytes, "B")):
            self.row(count, f"one edit, {name}", total / count, unit, self.budgets.get(name))
            self.budgets.setdefault(name, GROWTH_MAX * total / count)

    def start(self, directory: pathlib.Path) -> Nodes:
        (directory / "yang").mkdir(parents=True)
        (directory / "yang/bench-ports.yang").write_text(MODEL)
        nodes = PortNodes(self.options.agent, directory)
        self.running.callback(nodes.stop)
        nodes.start()
        return nodes
