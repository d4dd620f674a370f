"""tools/bench --mock: the start and the memory of `quorate mock` with all standard models."""

import json
import os
import pathlib
import statistics
import subprocess
import tempfile
import time

from bench_members import ROOT
from bench_rows import Failed, Rows


def proportional_mib(process: int) -> float:
    """Returns the memory of a process, with its part of the pages that it shares."""
    text = pathlib.Path(f"/proc/{process}/smaps_rollup").read_text()
    return int(text.partition("\nPss:")[2].split()[0]) / 1024


class MockBench(Rows):
    """The rows of --mock."""

    def floor(self) -> None:
        """Does nothing: a start waits for the processor, and not for the disk."""

    def run(self) -> None:
        self.attempt(None, "mock", self.rows_of_mocks)

    def rows_of_mocks(self) -> None:
        seconds = statistics.median(self.start("yang/standard", 1)[0] for _ in range(5))
        self.row(None, "one device with the standard models answers", 1e3 * seconds, "ms", 1000)

        for folder in ("yang/standard", "tools/files"):
            seconds, mib = self.start(folder, 100)
            self.row(None, f"100 devices with {folder} answer", 1e3 * seconds, "ms")
            self.row(None, f"100 devices with {folder}: memory", mib, "MiB")

    def start(self, folder: str, count: int) -> tuple[float, float]:
        """Returns the time until each device has answered a read, and the memory of all processes."""
        command = [self.options.agent, "mock", ROOT / folder, "--json", f"--count={count}"]
        # Each start is a first one, with an empty cache.
        variables = os.environ | {"XDG_CACHE_HOME": tempfile.mkdtemp(dir=self.options.work)}
        began = time.monotonic()
        with subprocess.Popen(command, stdout=subprocess.PIPE, env=variables) as mock:
            line = mock.stdout.readline() if mock.stdout else b""
            seconds = time.monotonic() - began
            if not line:
                raise Failed("the mock did not start")

            processes = [mock.pid, *(it["process"] for it in json.loads(line)["devices"])]
            mib = sum(map(proportional_mib, processes))
            mock.terminate()
        return seconds, mib
