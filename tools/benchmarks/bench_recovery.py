"""The part of tools/bench that measures a takeover and a backup."""
import signal
import statistics
import subprocess
import time

from bench_cluster import ClusterBench, Trace
from bench_members import COMMAND_TIMEOUT_S, Nodes
from bench_rows import Failed, Rows

TAKEOVER_ENTRIES, BACKUP_ENTRIES, BACKUPS = 100_000, 1_000_000, 5
# The time for the snapshots that follow the load, and for the deletions that follow a backup.
REST_S, CLEAN_UP_S = 10, 1


class RecoveryBench(Rows):
    """The rows of --recovery."""

    def run(self):
        for entries, measure in ((TAKEOVER_ENTRIES, self.takeover), (BACKUP_ENTRIES, self.backup)):
            self.attempt(entries, measure.__name__, lambda: self.with_cluster(entries, measure))

    def with_cluster(self, entries, measure):
        directory = self.options.work / measure.__name__
        directory.mkdir()
        nodes = Nodes(self.options.agent, directory)
        try:
            nodes.start()
            self.load(nodes.leader().target, "fill-running", entries=entries)
            nodes.settle()
            measure(nodes)
        finally:
            ClusterBench.stop(nodes)

    def takeover(self, nodes):
        survivor, *lost = nodes.members
        for node in lost:
            node.stop(signal.SIGKILL)
        words = ["takeover", *(f"--lost={node.name}" for node in lost)]
        survivor.wait_until("able to take over", lambda: run(survivor, "cluster", *words).stdout)
        began = time.monotonic()
        survivor.command(*words, "--yes")
        self.load(survivor.target, "edit", entries=TAKEOVER_ENTRIES, reps=1)
        self.row(TAKEOVER_ENTRIES, "takeover, until the first write", time.monotonic() - began, "s", 3)

    def backup(self, nodes):
        """Compares the writes during each backup with those in an equally long pause after it."""
        leader, times, pauses = nodes.leader(), [], []
        time.sleep(REST_S)
        with Trace(self.options, [leader], BACKUP_ENTRIES) as trace:
            for number in range(BACKUPS):
                began = time.monotonic()
                done = run(leader, "backup", leader.directory / f"backup-{number}")
                if done.returncode != 0:
                    raise Failed(done.stderr)
                ended = time.monotonic()
                time.sleep(CLEAN_UP_S + ended - began)
                times.append((began, ended))
                pauses.append((ended + CLEAN_UP_S, time.monotonic()))

        def durations(spans):
            return sorted(1e3 * (ended - began) for _, began, ended, _ in trace.writes
                          if any(since <= began < until for since, until in spans))

        during, usual = durations(times), durations(pauses)
        limit = 1.5 * p99(usual)
        self.row(BACKUP_ENTRIES, "backup, median", statistics.median(it[1] - it[0] for it in times), "s")
        self.row(BACKUP_ENTRIES, "writes during a backup, p99", p99(during), "ms", limit,
                 note=f"usually {p99(usual):.2f} ms")
        for name, writes in (("during a backup", during), ("without a backup", usual)):
            self.row(BACKUP_ENTRIES, f"longest write {name}", writes[-1], "ms",
                     note=f"{sum(it > limit for it in writes)} of {len(writes)} above {limit:.1f} ms")


def p99(ascending):
    return ascending[len(ascending) * 99 // 100]


def run(node, *words):
    return subprocess.run([node.program, *words, "--socket", node.socket], capture_output=True, text=True,
                          timeout=COMMAND_TIMEOUT_S)
