"""The parts that all benchmarks share: they run the load generator, and print each result as a row
of a table.
"""
import json
import os
import socket
import subprocess

TASK_TIMEOUT_S = 600
# A higher latency means that the disk has no durable cache, or that the process waited for a
# processor.
FDATASYNC_PLAUSIBLE_MS = 2


class Failed(Exception):
    """A measurement that failed."""


class Rows:
    """The rows of the table, and the functions that create them."""

    def __init__(self, options):
        self.options = options
        self.rows, self.raw = [], {}
        self.fdatasync_ms, self.busy = None, ""
        # The number of changes so far. It makes the next changes different from the earlier ones.
        self.changes = 0

    def load(self, target, task, patience_s=TASK_TIMEOUT_S, **settings):
        """Runs the load generator for one task."""
        command = [str(self.options.load), *target, task]
        for name, value in settings.items():
            command += [f"--{name}", str(value)]
        try:
            done = subprocess.run(command, capture_output=True, text=True, timeout=patience_s, cwd=self.options.work)
        except subprocess.TimeoutExpired:
            raise Failed(f"{task} took more than {patience_s} s") from None
        if done.returncode != 0:
            raise Failed(f"{task}: {done.stderr.strip()[-500:]}")
        return json.loads(done.stdout)

    def row(self, entries, name, measured, unit, budget=None, rate=False, note=""):
        """Adds a row to the table. A rate is good above its budget, all other values below."""
        ratio = None
        if budget and measured:
            ratio = budget / measured if rate else measured / budget
        self.rows.append({"entries": entries, "what": name, "measured": round(measured, 3), "unit": unit,
                          "budget": budget and round(budget, 3), "ratio": ratio and round(ratio, 2), "note": note})
        if not self.options.quiet:
            print_row(self.rows[-1])

    def attempt(self, entries, name, measure):
        """Makes a measurement. If it fails, adds a row with the error."""
        try:
            measure()
        except (Failed, OSError, ValueError, subprocess.SubprocessError) as error:
            self.failed(entries, name, error)

    def failed(self, entries, name, error):
        """Adds a row for a failed measurement. The exit status depends on it."""
        self.rows.append({"entries": entries, "what": name, "measured": None, "unit": "", "budget": None,
                          "ratio": None, "note": f"FAILED: {error}"})
        print_row(self.rows[-1])

    def allowed_ms(self, more_ms=0.0):
        """Returns the budget for a durable write: 0.2 ms and `more_ms` in addition to the disk
        latency. Returns None if that is unknown.
        """
        return 2 * self.fdatasync_ms + 0.2 + more_ms if self.fdatasync_ms else None

    def say(self, line):
        if not self.options.quiet:
            print(line, flush=True)

    def floor(self):
        """Measures the machine itself, in the directory that the agent uses."""
        numbers = self.load([], "floor", reps=500)
        self.raw["floor"] = numbers
        self.set_fdatasync(numbers["fdatasync_p50"])
        self.row(None, "floor: fdatasync of 512 bytes, p50", numbers["fdatasync_p50"], "ms", note=self.busy)
        self.row(None, "floor: round trip of a local socket, p50", numbers["round_trip_p50"], "ms")
        self.row(None, "floor: one way through a local socket", numbers["socket_mb_per_s"], "MB/s")
        self.row(None, "floor: memcpy", numbers["memcpy_mb_per_s"], "MB/s")

    def set_fdatasync(self, p50_ms):
        """Stores the disk latency, unless other processes use the processors.

        In that case, a process that waits for the disk also waits for the scheduler, for some
        milliseconds. The budget would be so high that every result would meet it.
        """
        if os.getloadavg()[0] > (os.cpu_count() or 1) + 1 or p50_ms > FDATASYNC_PLAUSIBLE_MS:
            self.busy = f"the machine is busy (load {os.getloadavg()[0]:.1f}) or the disk is slow: no budget for writes"
            self.fdatasync_ms = None
        else:
            self.busy, self.fdatasync_ms = "", p50_ms


def free_port():
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


def print_header():
    print(f"{'entries':>8}  {'what':<58} {'measured':>11} {'unit':<5} {'budget':>9} {'ratio':>6}  note")


def print_row(row):
    def number(value):
        return "" if value is None else f"{value:,.0f}" if abs(value) >= 1000 else f"{value:.3g}"
    print(f"{row['entries'] or '':>8}  {row['what']:<58} {number(row['measured']):>11} {row['unit']:<5} "
          f"{number(row['budget']):>9} {row['ratio'] if row['ratio'] is not None else '':>6}  {row['note']}",
          flush=True)
