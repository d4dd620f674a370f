"""The part of tools/bench that counts the instructions of commits and reads.

Times drift by a third on shared machines, and the number of instructions does not. Three agents run
under valgrind: one without requests, one with commits and one with reads.
"""
import re
import shutil
import subprocess

from bench_members import ROOT, Agent
from bench_rows import Failed, Rows

ENTRIES, REQUESTS = 1000, 2000
# Writes /dev/null instead of a profile.
VALGRIND = ["valgrind", "--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file=/dev/null"]


def need_valgrind():
    """Installs valgrind if it is missing."""
    if not shutil.which("valgrind"):
        script = f'program=bench; root={ROOT}; . "$root/tools/build/prepare.sh"; need_packages valgrind'
        subprocess.run(["bash", "-c", script], check=True, timeout=600)


class CountedAgent(Agent):
    """An agent under valgrind."""

    valgrind = VALGRIND

    def spawn(self, command, settings=None):
        # A new agent chooses a random seed for the shape of its trees. This would change the
        # instructions of a commit by up to a third, so all agents begin with the same data.
        shutil.copytree(ROOT / "netconf-tests/data/level-16", self.directory / "data")
        super().spawn([*self.valgrind, *command, "--module", "example-config"], settings)

    def instructions(self):
        """Stops the agent, and returns the number of instructions that it has executed."""
        self.stop()
        found = re.search(r"I\s+refs:\s+([\d,]+)", self.log.read_text())
        if not found:
            raise Failed("valgrind has not counted: " + self.log.read_text()[-500:])
        return int(found[1].replace(",", ""))


class InstructionsBench(Rows):
    """The rows of --instructions."""

    def floor(self):
        """Does nothing, because no time is measured."""

    def run(self):
        self.attempt(ENTRIES, "instructions", self.measure)

    def measure(self):
        idle, _ = self.count(None)
        for name, task in ("edit of running", "edit"), ("candidate edit and commit", "commit"), ("get-config of one entry", "get"):
            counted, requests = self.count(task)
            self.row(ENTRIES, f"{name}, instructions", (counted - idle) / requests / 1000, "thousand")

    def count(self, task):
        agent = CountedAgent(self.options.agent, self.options.work / (task or "idle"))
        try:
            agent.start()
            agent.wait()
            self.load(agent.target, "fill-running", entries=ENTRIES)
            # On a slow machine, the load generator ends early.
            requests = self.load(agent.target, task, entries=ENTRIES, reps=REQUESTS)["n"] if task else 0
            return agent.instructions(), requests
        finally:
            agent.stop()
