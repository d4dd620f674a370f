"""The part of tools/bench that counts what node-local data add to a commit on seven members.

One member runs under valgrind, first as the leader and then as a follower. The counts include what it
does for the cluster meanwhile.
"""
import itertools
import os
import pwd
import statistics

from bench_access import ProfiledAgent, Session
from bench_instructions import InstructionsBench
from bench_members import Node, Nodes

MEMBERS, INTERFACES, COMMITS, ROUNDS = 7, 5, 200, 3
DOMAIN = '<system xmlns="urn:site"><domain>{}</domain></system>'
ROUTE = '<services xmlns="urn:site"><route><prefix>p</prefix><interface>eth{}</interface></route></services>'
PORTS = '<interfaces xmlns="urn:site">{}</interfaces>'
PORT = "<interface><name>eth{}</name><address>{}</address></interface>"
CHANGES = {"a shared leaf": DOMAIN.format,
           "a shared reference to an interface": lambda number: ROUTE.format(number % INTERFACES),
           "an interface": lambda number: PORTS.format(PORT.format(0, number))}


class ProfiledNode(Node):
    """A member under valgrind."""

    instructions_of, tell = ProfiledAgent.instructions_of, ProfiledAgent.tell

    def spawn(self, command, settings=None):
        super().spawn([*ProfiledAgent.valgrind, *command], settings)


class LocalBench(InstructionsBench):
    """The rows of --instructions, with those for node-local data."""

    def run(self):
        super().run()
        self.attempt(MEMBERS, "node-local data", self.members)

    def members(self):
        nodes = Nodes(self.options.agent, self.options.work)
        try:
            nodes.start()
            while len(nodes.members) < MEMBERS - 1:
                nodes.join()
            counted = ProfiledNode(self.options.agent, self.options.work / "counted", "counted")
            nodes.members.append(counted)
            seed = nodes.members[0]
            counted.start("--join", seed.address, "--token", seed.command("token"))
            counted.wait_until("ready", counted.is_ready)
            nodes.settle()
            ports = "".join(PORT.format(number, "a") for number in range(INTERFACES))
            Session(seed, account()).edit(PORTS.format(ports))
            self.compare(nodes, counted, "all shared")
            seed.command("layout", "local", "/site:interfaces")
            for member in nodes.members:
                Session(member, account()).edit(PORTS.format(PORT.format(1, member.name)))
            self.compare(nodes, counted, f"{2 * INTERFACES} local leafs")
        finally:
            for member in nodes.members:
                member.stop()

    def compare(self, nodes, counted, layout):
        numbers = itertools.count()
        for role, leader in ("leader", counted), ("follower", nodes.members[0]):
            leader.command("transfer-leadership", "--to", leader.name)
            session = Session(leader, account())
            for name, change in CHANGES.items():
                def commit():
                    for number in itertools.islice(numbers, COMMITS):
                        session.edit(change(number))
                each = statistics.median(counted.instructions_of(commit) for _ in range(ROUNDS)) / COMMITS / 1000
                self.row(MEMBERS, f"{layout}, {role}: {name}", each, "thousand")


def account():
    return pwd.getpwuid(os.getuid()).pw_name
