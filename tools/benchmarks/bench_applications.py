"""tools/bench --applications: the budgets of the application socket, and writes with voters."""
import contextlib
import itertools
import json
import os
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time

from bench_members import ROOT, Agent, Nodes, Process
from bench_rows import Failed, Rows

CLIENTS = (1, 8, 32, 128)
ROUTES, SYSTEM = "/bench-routes:routes/route", "/bench-device:system"
ENTRIES, OBSERVERS = 1000, 100
# Two agents that are compared take this many turns, so that both run under the same conditions.
TURNS = 5
# The rates of whole clusters vary more, so they take more turns.
VOTER_TURNS = 11
PATIENCE_S = 60
END = b"]]>]]>"
NETCONF = 'xmlns="urn:ietf:params:xml:ns:netconf:base:1.0"'
GET_PORTS = '<get><filter><ports xmlns="urn:bench:device"/></filter></get>'
GET_ROUTE = ('<get><filter><routes xmlns="urn:bench:routes"><route><id>0000001</id></route></routes>'
             '</filter></get>')


class Session:
    """A NETCONF session that does not parse its replies."""

    def __init__(self, agent):
        self.socket = connect(agent.socket)
        self.socket.sendall(f"<hello {NETCONF}><capabilities><capability>urn:ietf:params:netconf:base:1.0"
                            "</capability></capabilities></hello>".encode() + END)
        self.reply()

    def send(self, operation):
        self.socket.sendall(f'<rpc message-id="1" {NETCONF}>{operation}</rpc>'.encode() + END)

    def reply(self):
        reply = bytearray()
        while not reply[-16:].rstrip().endswith(END):
            reply += receive(self.socket)
        return reply

    def time_ms(self, operation, expected=b"<ok/>"):
        began = time.perf_counter()
        self.send(operation)
        reply = self.reply()
        took = time.perf_counter() - began
        if expected not in reply:
            raise Failed(f"unexpected reply: {reply[:500].decode()}")
        return 1e3 * took


class ApplicationsBench(Rows):
    """The measurements with applications."""

    def __init__(self, options):
        super().__init__(options)
        self.numbers = itertools.count(1)
        self.languages = {"C": [options.work / "application"],
                          "Python": [sys.executable, "-B", ROOT / "tools/benchmarks/bench_application.py"]}
        # The processes of the current measurement.
        self.running = None

    def compile_application(self):
        library = ROOT / "tools/clients/c"
        subprocess.run(["cc", "-O2", "-I", library, library / "quorate.c", ROOT / "tools/benchmarks/bench_application.c",
                        "-o", *self.languages["C"]], check=True, timeout=PATIENCE_S)

    def run(self):
        self.compile_application()
        for measure in (self.round_trips, self.idle, self.one_voter, self.other_observers, self.providers,
                        self.sleeping_provider, self.thinking_voter, self.initial_content,
                        self.writes_on_one_node, self.writes_on_three_nodes, self.voters_in_turns):
            with contextlib.ExitStack() as self.running:
                self.attempt(None, measure.__name__.replace("_", " "), measure)

    def agent(self, entries=ENTRIES):
        agent = Agent(self.options.agent, self.options.work / f"agent-{next(self.numbers)}")
        self.running.callback(agent.stop, signal.SIGKILL)
        agent.start()
        agent.wait()
        if entries:
            self.load(agent.target, "fill-running", entries=entries)
        return agent

    def application(self, path, language, role, *arguments):
        """Starts an application that connects to the socket `path`."""
        name = f"{role}-{next(self.numbers)}"
        process = Process(self.options.work / name)
        self.running.callback(process.stop, signal.SIGKILL)
        process.spawn([*self.languages[language], role, name, *arguments],
                      {"QUORATE_SOCKET": str(path), "PYTHONPATH": str(ROOT / "tools/clients/python")})
        return process

    def in_service(self, agent, applications):
        """Changes a route until the applications are in service. A voter must have been asked."""
        session = Session(agent)
        for one in applications:
            one.wait_until("in service", lambda: "in service" in one.log.read_text()
                           or not session.time_ms(edit_route(next(self.numbers))))

    def round_trips(self):
        """Measures the libraries alone: this program plays the agent, and `cat` is the floor."""
        near, far = socket.socketpair()
        with far, subprocess.Popen(["cat"], stdin=far, stdout=far), near:
            floor = round_trip_us(near, b"prepare", 25 * self.options.reps)
        self.row(None, "floor: a prepare request and its echo, p50", floor, "us")
        for language, budget in (("C", 30), ("Python", 60)):
            with socket.socket(socket.AF_UNIX) as listener:
                listener.bind(str(path := self.running.enter_context(short_path())))
                listener.listen()
                listener.settimeout(PATIENCE_S)
                self.application(path, language, "voter")
                with listener.accept()[0] as connection:
                    receive(connection)
                    connection.sendall(b'{"jsonrpc":"2.0","id":1,"result":{"protocol":3}}\n')
                    took = round_trip_us(connection, b"result", 25 * self.options.reps)
            self.row(None, f"prepare and its response, {language}, p50", took, "us", floor + budget)

    def idle(self):
        agent = self.agent(entries=0)
        time.sleep(1)
        before = agent.memory("VmRSS")
        self.row(None, "idle: resident memory", before / 1e6, "MB", 20)
        stripped = self.options.work / "stripped"
        subprocess.run(["strip", "-o", stripped, self.options.agent], check=True, timeout=PATIENCE_S)
        self.row(None, "idle: stripped binary", stripped.stat().st_size / 1024, "KiB")
        for one in [self.application(agent.applications, "C", "observer", SYSTEM) for _ in range(OBSERVERS)]:
            await_line(one, "in service")
        self.row(None, "memory of one connection", (agent.memory("VmRSS") - before) / OBSERVERS / 1024, "KiB", 64)

    def edits_in_turns(self, *agents):
        """Returns the median time of an edit of one entry at each agent."""
        turns = [[self.load(agent.target, "edit", entries=ENTRIES, reps=self.options.reps,
                            **{"from": turn * self.options.reps})["p50"] for agent in agents]
                 for turn in range(TURNS)]
        return [statistics.median(times) for times in zip(*turns)]

    def one_voter(self):
        plain, voting = self.agent(), self.agent()
        self.in_service(voting, [self.application(voting.applications, "Python", "voter")])
        without, measured = self.edits_in_turns(plain, voting)
        self.row(ENTRIES, "one-entry edit with a voter in Python, p50", measured, "ms", without + 0.2,
                 note=f"{without:.3f} ms without")

    def other_observers(self):
        plain, observed = self.agent(), self.agent()
        self.in_service(observed, [self.application(observed.applications, "C", "observer", SYSTEM)
                                   for _ in range(OBSERVERS)])
        without, measured = self.edits_in_turns(plain, observed)
        self.row(ENTRIES, f"one-entry edit with {OBSERVERS} observers of other paths, p50", measured, "ms",
                 1.05 * without, note=f"{without:.3f} ms without")

    def providers(self):
        rows = 10_000
        for language, budget in (("C", 15), ("Python", 30)):
            agent = self.agent(entries=0)
            await_line(self.application(agent.applications, language, "provider", rows), "in service")
            session, last = Session(agent), f"port{rows - 1}<".encode()
            times = [session.time_ms(GET_PORTS, last) for _ in range(self.options.reps // 10 + 1)]
            self.row(rows, f"get from a provider in {language}, p50", statistics.median(times), "ms", budget)

    def sleeping_provider(self):
        plain, waiting = self.agent(), self.agent()
        sleeper = self.application(waiting.applications, "Python", "sleeper")
        await_line(sleeper, "in service")
        sessions, blocked = [Session(plain), Session(waiting)], Session(waiting)
        blocked.send(GET_PORTS)
        await_line(sleeper, "busy")
        turns, end = [], time.monotonic() + min(self.options.seconds, 2)
        while time.monotonic() < end:
            turns.append([session.time_ms(GET_ROUTE, b"<next-hop>") for session in sessions])
        without, measured = [statistics.median(times) for times in zip(*turns)]
        self.row(ENTRIES, "get of other data while a provider sleeps, p50", measured, "ms", 1.1 * without,
                 note=f"{without:.3f} ms without")

    def thinking_voter(self, agent=None, nodes="one node"):
        agent = agent or self.agent()
        thinker = self.application(agent.applications, "Python", "thinker")
        self.in_service(agent, [thinker])
        slow, fast = Session(agent), Session(agent)
        slow.send(edit_route("think"))
        await_line(thinker, "busy")
        times = [fast.time_ms(edit(f'<system xmlns="urn:bench:device"><hostname>host-{number}</hostname></system>'))
                 for number in range(20)]
        if b"<ok/>" not in slow.reply():
            raise Failed("the slow change was not committed")
        self.row(ENTRIES, f"other path while a voter thinks for 1 s, {nodes}, worst", max(times), "ms", 10,
                 note=f"p50 {statistics.median(times):.2f} ms")

    def initial_content(self):
        """Receives the whole content without parsing it."""
        entries = 10_000 if self.options.quick else 1_000_000
        attach = {"protocol": 3, "application": "reader", "phases": ["commit"], "subscriptions": [{"path": ROUTES}]}
        with connect(self.agent(entries).applications) as connection:
            lines, size, began = connection.makefile("rb", 1 << 20), 0, time.perf_counter()
            connection.sendall(line(id=1, method="attach", params=attach))
            for received in lines:
                size += len(received)
                head = received[:100].partition(b'"params"')[0]
                if b'"commit"' in head or b'"error"' in head:
                    break
            took = time.perf_counter() - began
        if size < 50 * entries:
            raise Failed(f"the initial content had only {size} bytes")
        self.row(entries, "initial content", size / took / 1e6, "MB/s", 200, rate=True,
                 note=f"{size / 1e6:.1f} MB in {took:.2f} s")

    def writes_on_one_node(self):
        agent = self.agent()
        self.writes(agent, [agent], "one node")

    def cluster(self, name):
        (self.options.work / name).mkdir()
        nodes = Nodes(self.options.agent, self.options.work / name)
        self.running.callback(lambda: [member.stop(signal.SIGKILL) for member in nodes.members])
        nodes.start()
        self.load(nodes.leader().target, "fill-running", entries=ENTRIES)
        nodes.settle()
        return nodes

    def voters_in_turns(self):
        """Compares a cluster with voters and one without. They take turns, because times drift."""
        plain, voting = self.cluster("plain"), self.cluster("voting")
        self.in_service(voting.leader(), [self.application(it.applications, "C", "voter") for it in voting.members])

        def rate(nodes):
            return self.load(nodes.leader().target, "write", entries=ENTRIES, sessions=32,
                             seconds=self.options.seconds)["per_s"]

        shares = [100 * rate(voting) / rate(plain) for _ in range(1 if self.options.quick else VOTER_TURNS)]
        self.row(ENTRIES, "writes, three nodes, 32 clients, 1 voter on each, in turns", statistics.median(shares),
                 "%", 50, rate=True, note=f"of the rate without; from {min(shares):.0f} to {max(shares):.0f}")

    def writes_on_three_nodes(self):
        nodes = self.cluster("three")
        self.writes(nodes.leader(), nodes.members, "three nodes")
        self.thinking_voter(nodes.leader(), "three nodes")

    def writes(self, leader, members, nodes):
        """Measures durable writes at the leader. Each client edits an entry of its own.

        Voters come last and stay, because one that has left remains registered for a while.
        """
        without = self.rates(leader, f"{nodes}, no voter")
        observers = [self.application(members[number % len(members)].applications, "C", "observer", ROUTES)
                     for number in range(OBSERVERS)]
        self.in_service(leader, observers)
        self.rates(leader, f"{nodes}, {OBSERVERS} observers of them", without)
        for observer in observers:
            observer.stop(signal.SIGKILL)
        voters = []
        for count, name in ((1, "1 voter"), (16, "16 voters")):
            while len(voters) < count * len(members):
                voters += [self.application(member.applications, "C", "voter") for member in members]
            self.in_service(leader, voters)
            self.rates(leader, f"{nodes}, {name} on each", without, {32: without[32] / 2} if count == 1 else None)
        for voter in voters:
            voter.stop(signal.SIGKILL)

    def rates(self, leader, name, without=None, budgets=None):
        rates = {}
        for clients in CLIENTS:
            numbers = self.load(leader.target, "write", entries=ENTRIES, sessions=clients,
                                seconds=self.options.seconds)
            if numbers["errors"] or not numbers["per_s"]:
                raise Failed(f"{name}, {clients} clients: {numbers['errors']:.0f} errors, {numbers['per_s']:.0f}/s")
            rates[clients] = numbers["per_s"]
            share = f"; {rates[clients] / without[clients]:.2f} of without" if without else ""
            self.row(ENTRIES, f"writes, {name}, {clients} client{'s' if clients > 1 else ''}", rates[clients], "1/s",
                     (budgets or {}).get(clients), rate=True,
                     note=f"p50 {numbers['p50']:.2f} ms, p99 {numbers['p99']:.2f} ms{share}")
        return rates


@contextlib.contextmanager
def short_path():
    """Provides a path for a socket, which is limited to about 100 bytes."""
    with tempfile.TemporaryDirectory(prefix="quorate-bench-") as directory:
        yield os.path.join(directory, "s")


def connect(path):
    connection = socket.socket(socket.AF_UNIX)
    connection.settimeout(PATIENCE_S)
    connection.connect(str(path))
    return connection


def receive(connection):
    received = connection.recv(64 * 1024)
    if not received:
        raise Failed("the connection was closed")
    return received


def await_line(process, text):
    process.wait_until(text, lambda: text in process.log.read_text())


def line(**members):
    return json.dumps({"jsonrpc": "2.0", **members}, separators=(",", ":")).encode() + b"\n"


def edit(config):
    return f"<edit-config><target><running/></target><config>{config}</config></edit-config>"


def edit_route(description):
    return edit('<routes xmlns="urn:bench:routes"><route><id>0000001</id><next-hop>10.0.0.1</next-hop>'
                f"<description>{description}</description></route></routes>")


def round_trip_us(connection, expected, count):
    """Returns the median time from a prepare request for one entry to the line that answers it."""
    route = {"id": "0000001", "next-hop": "10.0.0.1", "metric": 1, "description": "a route"}
    entry = {"path": f"{ROUTES}[id='0000001']", "before": route, "after": {**route, "metric": 2}}
    change = {"user": "root", "session": 1, "node": "n1", "deadline-ms": 5000,
              "changes": [{"subscription": 0, "path": ROUTES, "entries": [entry]}]}
    connection.settimeout(None)
    times = []
    for request in [line(id=id, method="prepare", params=change) for id in range(count)]:
        began = time.perf_counter()
        connection.sendall(request)
        answer = receive(connection)
        times.append(time.perf_counter() - began)
        if expected not in answer:
            raise Failed(f"unexpected answer: {answer.decode()}")
    return 1e6 * statistics.median(times)
