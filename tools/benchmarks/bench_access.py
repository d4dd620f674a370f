"""The part of tools/bench that measures access control and default values.

The rules do not apply to root. So this part needs root, and connects as the account `nobody`.
"""
import itertools
import os
import pwd
import re
import socket
import statistics
import subprocess
import time

from bench_instructions import CountedAgent
from bench_members import Agent
from bench_rows import Failed, Rows

ENTRIES, RULES, READS, COMMITS, ROUNDS = 100_000, 10_000, 15, 500, 5
BASE, END = "urn:ietf:params:xml:ns:netconf:base:1.0", b"]]>]]>"
ROUTES = '<routes xmlns="urn:bench:routes">{}</routes>'
ENTRY_RULES = [("deny", f"/r:routes/r:route[r:id='{number * 10:07}']") for number in range(RULES)]
OTHER_RULES = [("deny", f"/n:nacm/n:groups/n:group[n:name='{number}']") for number in range(RULES)]


class ProfiledAgent(CountedAgent):
    """An agent under valgrind that can count the instructions of a part of its run."""

    valgrind = ["valgrind", "--tool=callgrind", "--callgrind-out-file=profile"]

    def instructions_of(self, action):
        self.tell("zero")
        action()
        self.tell("dump")
        newest = max(self.directory.glob("profile.*"), key=lambda path: int(path.suffix[1:]))
        return int(re.search(r"^totals: (\d+)", newest.read_text(), re.MULTILINE)[1])

    def tell(self, command):
        subprocess.run(["vgdb", f"--pid={self.process.pid}", command], check=True, capture_output=True, timeout=60)


class Session:
    """A session on the local socket."""

    def __init__(self, agent, account):
        agent.socket.parent.chmod(0o755)
        agent.socket.chmod(0o666)
        self.socket, self.buffer = socket.socket(socket.AF_UNIX), memoryview(bytearray(64 << 20))
        os.seteuid(pwd.getpwnam(account).pw_uid)
        try:
            self.socket.connect(str(agent.socket))
        finally:
            os.seteuid(0)
        self.exchange(f'<hello xmlns="{BASE}"><capabilities><capability>urn:ietf:params:netconf:base:1.0'
                      '</capability></capabilities></hello>')

    def exchange(self, message):
        """Sends a message, and returns the length of the answer."""
        self.socket.sendall(message.encode() + END)
        length = 0
        while self.buffer[max(length - len(END), 0):length] != END:
            more = self.socket.recv_into(self.buffer[length:])
            if not more:
                raise Failed("the agent has closed the session")
            length += more
        start = bytes(self.buffer[:min(length, 600)])
        if b"<rpc-error" in start:
            raise Failed(start.decode())
        return length

    def request(self, operation):
        return self.exchange(f'<rpc message-id="1" xmlns="{BASE}">{operation}</rpc>')

    def edit(self, content):
        self.request(f"<edit-config><target><running/></target><config>{content}</config></edit-config>")

    def fill(self, entries):
        route = "<route><id>{0:07}</id><next-hop>10.0.0.1</next-hop><description>route {0}</description></route>"
        self.edit(ROUTES.format("".join(map(route.format, range(entries)))))

    def set_rules(self, rules):
        """Replaces the rules for `nobody`. Each rule is an action and a path."""
        nacm = "urn:ietf:params:xml:ns:yang:ietf-netconf-acm"
        rules = "".join(f"<rule><name>{name}</name><path>{path}</path><action>{action}</action></rule>"
                        for name, (action, path) in enumerate(rules))
        self.edit(f'<nacm xmlns="{nacm}" xmlns:n="{nacm}" xmlns:r="urn:bench:routes" xmlns:nc="{BASE}" nc:operation="replace">'
                  "<groups><group><name>g</name><user-name>nobody</user-name></group></groups>"
                  f"<rule-list><name>g</name><group>g</group>{rules}</rule-list></nacm>")

    def read(self, mode="explicit"):
        """Reads all routes. Returns the milliseconds and the bytes."""
        began = time.perf_counter()
        length = self.request(f"<get-config><source><running/></source><filter>{ROUTES.format('')}</filter>"
                              f'<with-defaults xmlns="urn:ietf:params:xml:ns:yang:ietf-netconf-with-defaults">{mode}'
                              "</with-defaults></get-config>")
        return (time.perf_counter() - began) * 1000, length


class AccessBench(Rows):
    """The rows of --access."""

    def floor(self):
        """Does nothing, because the rows are compared with each other."""

    def run(self):
        self.attempt(ENTRIES, "reads", self.reads)
        self.attempt(1000, "commits", self.commits)

    def reads(self):
        agent = Agent(self.options.agent, self.options.work / "reads")
        try:
            root, user = self.sessions(agent, ENTRIES)
            for name, rules in (("no rules", []), ("10 000 rules for other data", OTHER_RULES),
                                ("10 000 rules for entries", ENTRY_RULES),
                                ("a leaf hidden in each entry", [("deny", "/r:routes/r:route/r:description")])):
                root.set_rules(rules)
                first, _ = user.read()
                turns = [(root.read()[0], user.read()[0]) for _ in range(READS)]
                plain, limited = map(statistics.median, zip(*turns))
                self.row(ENTRIES, f"first read, {name}", first, "ms", 6 * plain)
                self.row(ENTRIES, f"read, {name}", limited, "ms", plain)
            turns = [[length / ms / 1000 for ms, length in (root.read(), root.read("report-all"))] for _ in range(READS)]
            explicit, report_all = map(statistics.median, zip(*turns))
            self.row(ENTRIES, "read, explicit", explicit, "MB/s")
            self.row(ENTRIES, "read, report-all", report_all, "MB/s", 0.8 * explicit, rate=True)
        finally:
            agent.stop()

    def sessions(self, agent, entries):
        agent.start()
        agent.wait_until("open", lambda: "NETCONF is open" in agent.log.read_text())
        root = Session(agent, "root")
        root.fill(entries)
        return root, Session(agent, "nobody")

    def commits(self):
        """Counts in one agent. The median of the rounds leaves out snapshots, whose cost depends on the
        size of the data, whether these are rules or not."""
        agent = ProfiledAgent(self.options.agent, self.options.work / "commits")
        try:
            root, user = self.sessions(agent, 1000)
            permit, budget, numbers = [("permit", "/r:routes")], None, itertools.count()

            def commit(session, count):
                for number in itertools.islice(numbers, count):
                    route = f"<route><id>{number * 2 % 1000 + 1:07}</id><metric>{number}</metric></route>"
                    session.edit(ROUTES.format(route))

            for name, session, rules in (("recovery session", root, []), ("a rule for the subtree", user, permit),
                                         ("10 000 rules for other data", user, OTHER_RULES + permit),
                                         ("10 000 rules for entries", user, ENTRY_RULES + permit)):
                root.set_rules(rules)
                commit(session, 1)
                counts = [agent.instructions_of(lambda: commit(session, COMMITS)) for _ in range(ROUNDS)]
                each = statistics.median(counts) / COMMITS / 1000
                self.row(1000, f"instructions of a commit, {name}", each, "thousand", budget,
                         note=f"{min(counts) / COMMITS / 1000:.0f} to {max(counts) / COMMITS / 1000:.0f}")
                budget = budget or 1.05 * each
        finally:
            agent.stop()
