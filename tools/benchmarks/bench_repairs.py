"""tools/bench --repairs: the processor time of a commit hook that keeps failing."""

import contextlib
import os
import pathlib
import socket
import subprocess
import sys
import time

from bench_members import ROOT, Nodes
from bench_rows import Failed, Rows
from bench_transaction import Manager

ENTRIES = 100_000
SECONDS = 120
HOOK = """
import quorate
app = quorate.Application("hook")
@app.commit("/bench-routes:routes/route")
def apply(before, after):
    if after["id"] == "0050000":
        raise quorate.Refused("the table is full")
app.run()
"""


def fill(manager: Manager) -> None:
    route = "<route><id>{:07}</id><next-hop>192.0.2.1</next-hop></route>"
    routes = "".join(route.format(key) for key in range(ENTRIES))
    config = f'<config><routes xmlns="urn:bench:routes">{routes}</routes></config>'

    reply = manager.rpc(f"<edit-config><target><running/></target>{config}</edit-config>")
    if "<ok/>" not in reply:
        raise Failed(reply)


def processor_seconds(pid: int) -> float:
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


class RepairsBench(Rows):
    """The row of --repairs. It covers the first two minutes, in which the pauses are shortest."""

    def floor(self) -> None:
        """The disk does not matter here."""

    def run(self) -> None:
        with contextlib.ExitStack() as self.running:
            self.attempt(ENTRIES, "a failing hook", self.measure)

    def measure(self) -> None:
        nodes = Nodes(self.options.agent, self.options.work)
        self.running.callback(lambda: [member.stop() for member in nodes.members])
        nodes.start()
        member = nodes.leader()

        connection = self.running.enter_context(socket.socket(socket.AF_UNIX))
        connection.connect(str(member.socket))
        fill(Manager(connection))

        environment = os.environ | {
            "PYTHONPATH": str(ROOT / "tools/clients/python"),
            "QUORATE_SOCKET": str(member.applications),
        }
        hook = subprocess.Popen([sys.executable, "-Bc", HOOK], env=environment)
        self.running.enter_context(hook)
        self.running.callback(hook.kill)

        listing = [member.program, "applications", "--socket", member.socket]
        member.wait_until("failed", lambda: b"is full" in subprocess.check_output(listing))

        pids = [member.process.pid, hook.pid]
        before = sum(map(processor_seconds, pids))
        time.sleep(SECONDS)
        cores = (sum(map(processor_seconds, pids)) - before) / SECONDS
        self.row(ENTRIES, "a failing hook, agent and application", 100 * cores, "% of a core", 10)
