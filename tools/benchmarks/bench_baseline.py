"""tools/bench --baseline: the figures that do not depend on the load of the machine."""

import json
import platform
import subprocess

from bench_instructions import InstructionsBench
from bench_members import ROOT
from bench_rows import Failed, Rows

BASELINE = ROOT / "tools/benchmarks/baseline.json"
ALLOWED = 1.05


def size_row(bench: Rows) -> None:
    stripped = bench.options.work / "stripped"
    subprocess.run(["strip", "-o", stripped, bench.options.agent], check=True, timeout=60)
    bench.row(None, "stripped program", stripped.stat().st_size / 1e6, "MB")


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
