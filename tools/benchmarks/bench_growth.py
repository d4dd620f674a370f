"""The part of tools/bench that measures one-entry writes in growing lists."""
import statistics
from typing import NamedTuple

from bench_members import ROOT, Agent
from bench_peers import Yuma123, program
from bench_picture import Series, picture
from bench_rows import Failed, Rows

# The number of rounds. The sizes take turns, so that all of them run under the same conditions.
ROUNDS = 7
# More repetitions do not make a median of medians more precise.
REPS_MAX = 100
# The maximum ratio between the largest and the smallest list.
RATIO_MAX = 1.2
# The largest list for yuma123, where a commit takes half a minute, and the longest time to wait.
YUMA123_ENTRIES_MAX, YUMA123_PATIENCE_S = 10_000, 120
# One session in ten never gets an answer, so another one is opened. For small lists, this happens
# sooner.
YUMA123_SMALL, YUMA123_SMALL_PATIENCE_S, YUMA123_TRIES = 1000, 15, 4

KINDS = {"edit": "edit of running", "commit": "candidate edit and commit"}


class Write(NamedTuple):
    """A kind of write to measure."""

    task: str
    # The name in the rows and in the table, and the one in the picture.
    name: str
    short: str
    # "edit" for an edit of running, or "commit" for a commit of the candidate.
    kind: str


WRITES = (Write("edit", "edit of running", "Quorate, no constraints", "edit"),
          Write("commit", "candidate edit and commit", "Quorate, no constraints", "commit"),
          Write("change-service", "constraints, commit of a change", "Quorate, constraints, change",
                "commit"),
          Write("add-service", "constraints, commit of a new entry", "Quorate, constraints, new",
                "commit"),
          Write("remove-server", "constraints, delete of an unused entry", "Quorate, delete of a leafref's target", "edit"),
          Write("remove-referred", "constraints, delete of an entry in use (refused)", "Quorate, the same, refused", "edit"))


def in_turns(bench, targets, task, name):
    """Returns the median of the p50s of a write, in milliseconds by number of entries.

    Omits sizes where the write fails.
    """
    reps = min(bench.options.reps, REPS_MAX)
    times = {entries: [] for entries in targets}
    for _ in range(ROUNDS):
        for entries in list(times):
            bench.changes += reps
            try:
                numbers = bench.load(targets[entries], task, entries=entries, reps=reps, **{"from": bench.changes})
            except Failed as error:
                bench.failed(entries, name, error)
                del times[entries]
            else:
                times[entries].append(numbers["p50"])
    return {entries: statistics.median(rounds) for entries, rounds in times.items()}


def ratio_row(bench, points, name):
    """Adds a row with the ratio between the largest and the smallest list."""
    if len(points) < 2:
        return
    least, most = min(points), max(points)
    bench.row(most, f"{name}, against {least:,}", points[most] / points[least], "times", RATIO_MAX,
              note=f"{points[most]:.2f} and {points[least]:.2f} ms")


class GrowthBench(Rows):
    """Measures one-entry writes of agents that differ only in the number of their entries."""

    def __init__(self, options):
        super().__init__(options)
        # Milliseconds by number of entries, for each system and task.
        self.points = {}
        # The agents with data, by number of entries.
        self.targets = {}

    def run(self):
        agents = {entries: Agent(self.options.agent, self.options.work / f"agent-{entries}")
                  for entries in self.options.entries}
        try:
            for entries, agent in agents.items():
                self.attempt(entries, "load", lambda: self.fill(agent, entries))
            for write in WRITES:
                self.attempt(None, write.name, lambda: self.curve(write))
        finally:
            for agent in agents.values():
                agent.stop()
        self.yuma123()
        self.raw["growth"] = {" ".join(name): points for name, points in self.points.items()}
        # An incomplete picture must not replace the one of the manual.
        is_whole = not self.options.quick and all(row["measured"] is not None for row in self.rows)
        place = ROOT / "src/docs/images" if is_whole else self.options.work.parent
        (place / "growth.svg").write_text(picture(self.panels()))
        self.say(f"\nThe picture is in {place / 'growth.svg'}. The table:\n\n{self.table()}")

    def fill(self, agent, entries):
        """Starts the agent, and fills both lists."""
        agent.start()
        agent.wait()
        self.load(agent.target, "fill-running", entries=entries)
        self.load(agent.target, "fill-services", entries=entries, reps=REPS_MAX)
        self.targets[entries] = agent.target

    def curve(self, write):
        """Adds the rows of a write: one for each size, and the ratio."""
        self.set_fdatasync(self.load([], "floor", reps=200)["fdatasync_p50"])
        points = in_turns(self, self.targets, write.task, write.name)
        for entries, p50 in points.items():
            budget = self.allowed_ms(0.2 if write.kind == "commit" else 0)
            self.row(entries, f"{write.name}, p50", p50, "ms", budget, note=self.busy)
        ratio_row(self, points, write.name)
        self.points["Quorate", write.task] = points

    def yuma123(self):
        """Measures yuma123.

        One server can write either running or the candidate, so there are two.
        """
        netconfd = program("netconfd", self.options.work)
        if not netconfd:
            self.say("yuma123 was not found: it is neither installed nor available as Debian's netconfd")
            return
        self.say(netconfd.version())
        for task, datastore in (("edit", "running"), ("commit", "candidate")):
            server = Yuma123(netconfd, self.options.work / f"yuma123-{datastore}", datastore)
            points = self.points["yuma123", task] = {}
            try:
                server.start()
                for entries in self.options.entries:
                    if entries <= YUMA123_ENTRIES_MAX:
                        self.persist(server.target, f"fill-{datastore}", entries=entries)
                        reps = 20 if entries <= YUMA123_SMALL else 2
                        points[entries] = self.persist(server.target, task, entries=entries, reps=reps)["p50"]
                        self.row(entries, f"yuma123: {KINDS[task]}, p50", points[entries], "ms")
            except Failed as error:
                self.say(f"yuma123 failed with {datastore}: {error}")
            finally:
                server.stop()

    def persist(self, target, task, entries, **settings):
        """Runs the load generator as `load` does, but tries again if the server does not answer."""
        patience_s = YUMA123_PATIENCE_S if entries > YUMA123_SMALL else YUMA123_SMALL_PATIENCE_S
        for _ in range(YUMA123_TRIES):
            try:
                return self.load(target, task, patience_s, entries=entries, **settings)
            except Failed as error:
                last = error
        raise last

    def panels(self):
        """Returns the titles and curves of the two diagrams in the picture."""
        panels = []
        for kind in ("commit", "edit"):
            curves = [Series(write.short, self.points.get(("Quorate", write.task), {}))
                      for write in WRITES if write.kind == kind]
            curves.append(Series("yuma123", self.points.get(("yuma123", kind), {})))
            panels.append((KINDS[kind], [curve for curve in curves if curve.points]))
        return panels

    def table(self):
        """Returns the table in Markdown."""
        sizes = self.options.entries
        lines = ["| one entry, median, of a list of | " + " | ".join(f"{size:,}" for size in sizes) + " |",
                 "|---|" + "---:|" * len(sizes)]
        rows = [(f"**Quorate**, {write.name}", self.points.get(("Quorate", write.task), {})) for write in WRITES]
        rows += [(f"yuma123, {KINDS[task]}", points) for (name, task), points in self.points.items()
                 if name == "yuma123"]
        for name, points in rows:
            cells = [duration(points[size]) if size in points else "" for size in sizes]
            lines.append(f"| {name} | " + " | ".join(cells) + " |")
        return "\n".join(lines)


def duration(ms):
    """Formats a duration with two significant digits, or with three if there are more before the
    decimal point.
    """
    value, unit = (ms, "ms") if ms < 1000 else (ms / 1000, "s")
    return f"{value:#.2g} {unit}" if value < 10 else f"{value:.3g} {unit}"
