"""tools/bench --breadth: the processor time of each job through each interface, at two sizes."""

import contextlib
import functools
import itertools
import re
import time

from bench_breadth_data import access_rules, configuration
from bench_breadth_device import ADMINISTRATOR, OPERATOR, Clients, Device
from bench_breadth_jobs import Job, Jobs
from bench_netconf import Session
from bench_rows import Failed, Rows

BREADTH_ENTRIES = [3000, 30_000]
# A job on one entry may cost this many times as much in the longer list.
GROWTH_MAX = 1.5
# An interface may cost this many times as much as the plain way.
INTERFACE_MAX = 3
# Smaller differences do not count.
NOISE_MS = 2
SMALL_REPS, LARGE_REPS = 15, 3
# The agents are at rest if they take less than a tenth of such a pause.
PAUSE_MS, PAUSES_MAX = 5, 6000


class BreadthBench(Rows):
    """The rows of --breadth. Each has the lowest of the budgets that the two goals give it."""

    def floor(self) -> None:
        """The rows are compared with each other, so they need no floor."""

    def run(self) -> None:
        self.numbers = itertools.count()
        for members in (1,) if self.options.quick else (1, 3):
            # The times in the shortest list, by the name of their row.
            self.shortest: dict[str, float] = {}
            for entries in sorted(self.options.entries):
                self.attempt(entries, "a device", functools.partial(self.measure, members, entries))

        misses = sorted(self.rows, key=lambda row: -(row["ratio"] or 0))
        misses = [row for row in misses if (row["ratio"] or 0) > 1]
        self.say(f"\n{len(misses)} of {len(self.rows)} rows miss a goal")
        for row in misses:
            self.say(f"{row['ratio']:6.1f} times its budget: {row['what']}, {row['entries']}")

    def measure(self, members: int, entries: int) -> None:
        with contextlib.ExitStack() as running:
            directory = self.options.work / f"device-{members}-{entries}"
            self.device = Device(self.options.agent, directory, members)
            running.callback(self.device.stop)
            member = self.device.open()

            root = Session.local(member)
            for config in (*configuration(entries), access_rules(OPERATOR)):
                target = "<target><running/></target>"
                root.request(f"<edit-config>{target}<config>{config}</config></edit-config>")

            for user in ADMINISTRATOR, OPERATOR:
                jobs = Jobs(Clients(self.device, member, user, running), entries, self.numbers)
                for job in jobs.all():
                    name = f"{job.title}, {user}, {'alone' if members == 1 else 'cluster'}"
                    if re.search(self.options.breadth, name):
                        compare = functools.partial(self.compare, entries, name, job)
                        self.attempt(entries, name, compare)

    def compare(self, entries: int, name: str, job: Job) -> None:
        plain_ms = None
        for interface, cost_ms in self.costs_ms(job).items():
            title = f"{name}, {interface}"
            budgets = []
            if plain_ms is None:
                plain_ms = cost_ms
            else:
                budgets.append(max(INTERFACE_MAX * plain_ms, plain_ms + NOISE_MS))
            if job.is_small and title in self.shortest:
                short_ms = self.shortest[title]
                budgets.append(max(GROWTH_MAX * short_ms, short_ms + NOISE_MS))
            self.shortest.setdefault(title, cost_ms)
            self.row(entries, title, cost_ms, "ms", min(budgets, default=None))

    def costs_ms(self, job: Job) -> dict[str, float]:
        """Returns the lower quartile for each way. After a pause, cold caches can double a short
        time. The ways take turns, because the speed of a shared machine drifts."""
        times: dict[str, list[float]] = {interface: [] for interface in job.ways}
        for _ in range(SMALL_REPS if job.is_small else LARGE_REPS):
            for interface, way in job.ways.items():
                job.prepare()
                before = self.at_rest_ms()
                way()
                times[interface].append(self.at_rest_ms() - before)
        return {interface: sorted(own)[len(own) // 4] for interface, own in times.items()}

    def at_rest_ms(self) -> float:
        """Waits for the work that follows a reply, and returns the processor time so far."""
        for _ in range(PAUSES_MAX):
            before = self.device.processor_ms()
            time.sleep(PAUSE_MS / 1000)
            now = self.device.processor_ms()
            if now - before < PAUSE_MS / 10:
                return now
        raise Failed("the agents do not come to rest")
