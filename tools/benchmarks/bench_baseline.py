"""tools/bench --baseline and --footprint: the figures that do not depend on the load of the machine."""

import json
import platform
import signal
import subprocess
import time

from bench_instructions import InstructionsBench
from bench_members import ROOT, Agent
from bench_rows import Failed, Rows

BASELINE = ROOT / "tools/benchmarks/baseline.json"
ALLOWED = 1.05


def size_row(bench: Rows) -> None:
    stripped = bench.options.work / "stripped"
    subprocess.run(["strip", "-o", stripped, bench.options.agent], check=True, timeout=60)
    bench.row(None, "stripped program", stripped.stat().st_size / 1e6, "MB")


class FootprintBench(Rows):
    """The rows of --footprint."""

    def floor(self) -> None:
        """Does nothing, because no time is measured."""

    def run(self) -> None:
        size_row(self)
        agent = Agent(self.options.agent, self.options.work / "agent")
        try:
            agent.start()
            agent.wait()
            time.sleep(1)
            own = f"{agent.memory('RssAnon') / 1e6:.1f} MB of it are not pages of files"
            self.row(None, "idle: resident memory", agent.memory("VmRSS") / 1e6, "MB", note=own)
        finally:
            agent.stop(signal.SIGKILL)


class BaselineBench(InstructionsBench):
    """Compares the instructions and the size with the recorded ones, or records them."""

    def run(self) -> None:
        self.attempt(None, "baseline", self.compare)

    def compare(self) -> None:
        self.measure()
        size_row(self)
        measured = {row["what"]: row["measured"] for row in self.rows}
        recorded, machine = json.loads(BASELINE.read_text()), platform.machine()
        if self.options.baseline == "record":
            BASELINE.write_text(json.dumps(recorded | {machine: measured}, indent=2) + "\n")
            return
        if machine not in recorded:
            raise Failed(f"there is none for {machine}: run `tools/bench --baseline record`")
        for name, value in recorded[machine].items():
            if measured[name] > ALLOWED * value:
                self.failed(
                    None,
                    name,
                    f"{measured[name] / value - 1:.1%} above {value}; if that is intended, run `tools/bench --baseline record`",
                )
