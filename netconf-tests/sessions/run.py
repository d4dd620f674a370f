"""Carries out one sequence on real agents and on the model, and compares them after each step."""

import time

from agents import Connection, config, wait_until
from reference import PERSIST_ID, Ambiguous, Device, Refusal

SHORT_TIMEOUT_S = 1
# The steps between a commit with a short timeout and the wait for its end.
STEPS_BEFORE_TIMEOUT = 2


class Mismatch(Exception):
    """The agents have not done what the model predicts."""


class TooSlow(Exception):
    """A timer may have expired earlier than the sequence assumes, so a mismatch proves nothing."""


def request(name, *arguments):
    match name, *arguments:
        case "lock" | "unlock", store:
            return f"<{name}><target><{store}/></target></{name}>"
        case "edit", store, writes, test:
            option = f"<test-option>{test}</test-option>" if test else ""
            return f"<edit-config><target><{store}/></target>{option}{config(writes)}</edit-config>"
        case "copy", source, target:
            source = config(source) if isinstance(source, dict) else f"<{source}/>"
            places = f"<target><{target}/></target><source>{source}</source>"
            return f"<copy-config>{places}</copy-config>"
        case ("validate",):
            return "<validate><source><candidate/></source></validate>"
        case ("discard",):
            return "<discard-changes/>"
        case ("close",):
            return "<close-session/>"
        case "commit", kind, *persist_id:
            options = {
                "plain": "",
                "confirmed": "<confirmed/>",
                "persist": f"<confirmed/><persist>{PERSIST_ID}</persist>",
                "short": f"<confirmed/><confirm-timeout>{SHORT_TIMEOUT_S}</confirm-timeout>",
            }
            return f"<commit>{options[kind]}{naming(*persist_id)}</commit>"
        case "cancel", persist_id:
            return f"<cancel-commit>{naming(persist_id)}</cancel-commit>"

    raise ValueError(name)


def naming(persist_id=None):
    return f"<persist-id>{persist_id}</persist-id>" if persist_id else ""


class Run:
    def __init__(self, agents, setup, places):
        self.agents = agents
        self.setup = setup
        self.places = places
        self.device = Device(setup)

        # The sessions that only read, one on each member.
        self.observers = [Connection(agent) for agent in agents]
        # The session in the model and the real one, by their number.
        self.open = {}
        self.timer_start = None
        self.steps_since_timer = 0
        self.steps_done = 0

    def carry_out(self, steps):
        try:
            for number, name, *arguments in steps:
                self.step(number, name, arguments)
                self.steps_done += 1
        except Mismatch:
            if self.timer_start and time.monotonic() > self.timer_start + SHORT_TIMEOUT_S:
                raise TooSlow from None
            raise
        finally:
            self.clean_up()

    def step(self, number, name, arguments):
        if self.timer_start and (
            name == "restart" or self.steps_since_timer == STEPS_BEFORE_TIMEOUT
        ):
            self.time_out()

        self.steps_since_timer += 1
        if name == "restart":
            self.restart(self.places[number])
        elif name == "kill":
            self.kill(number, *arguments)
        else:
            self.send(number, name, arguments)

        self.compare()
        if not (self.device.pending and self.device.pending.is_short):
            self.timer_start = None

    def session(self, number):
        if number not in self.open or self.open[number][0] not in self.device.sessions:
            member, is_private = self.places[number], number in self.setup.private
            real = Connection(self.agents[member], is_private)
            self.open[number] = (self.device.open(member, is_private), real)

        return self.open[number]

    def send(self, number, name, arguments):
        session, real = self.session(number)
        try:
            getattr(self.device, name)(session, *arguments)
            expected = None
        except Refusal as refusal:
            expected = refusal.tags
        except Ambiguous:
            return

        sent = time.monotonic()
        check_reply(real.error_of(request(name, *arguments)), expected)

        if name == "commit" and arguments[0] == "short" and not expected:
            self.timer_start, self.steps_since_timer = sent, 0

    def kill(self, number, victim):
        _, real = self.session(number)
        session, other = self.session(victim)
        error = real.error_of(f"<kill-session><session-id>{other.id}</session-id></kill-session>")

        check_reply(error, {"invalid-value"} if number == victim else None)
        if number != victim:
            self.device.close(session)

    def time_out(self):
        self.timer_start = None
        self.device.roll_back()
        self.await_rollback()
        self.compare()

    def restart(self, member):
        self.agents[member].kill()
        self.agents[member].start()
        for agent in self.agents:
            assert wait_until(agent.is_healthy), (agent.directory / "log").read_text()[-2000:]

        self.observers[member] = Connection(self.agents[member])
        self.device.restart(member)
        if not self.device.pending:
            self.await_rollback()

    def await_rollback(self):
        if not wait_until(lambda: not any(it.sees_pending_commit() for it in self.observers)):
            raise Mismatch("the confirmed commit is still pending")

    def live_sessions(self):
        return {number: it for number, it in self.open.items() if it[0] in self.device.sessions}

    def compare(self):
        self.discard_idle_candidates()
        device = self.device

        for member, observer in enumerate(self.observers):
            candidate = device.shared.shown(None, device.running)
            check_read(observer, "running", device.running, f"member {member}")
            check_read(observer, "candidate", candidate, f"member {member}")
            if self.setup.has_startup:
                check_read(observer, "startup", device.startup, f"member {member}")

        for number, (session, real) in self.live_sessions().items():
            candidate = device.candidate(session).shown(session, device.running)
            check_read(real, "candidate", candidate, f"session {number}")

    def discard_idle_candidates(self):
        """The agent may keep or forget such edits, so the model could not predict the next step."""
        users = [
            (self.device.candidate(it), it, real) for it, real in self.live_sessions().values()
        ]
        users.append((self.device.shared, None, self.observers[0]))

        for candidate, session, real in users:
            if candidate.is_idle() and candidate.holder in (None, session):
                check_reply(real.error_of(request("discard")), None)
                candidate.discard()
                if session:
                    self.device.discard(session)

    def clean_up(self):
        """Leaves the agents without data, sessions and a confirmed commit."""
        for _, real in self.open.values():
            real.socket.close()

        def is_done(observer, *step):
            observer.error_of(request("cancel", PERSIST_ID))
            return observer.error_of(request(*step)) is None

        steps = [(self.observers[0], "copy", {}, "running")]
        steps += [(observer, "discard") for observer in self.observers]
        steps += [(self.observers[0], "copy", "running", "startup")] * self.setup.has_startup
        for step in steps:
            assert wait_until(lambda step=step: is_done(*step)), step

        for observer in self.observers:
            observer.socket.close()


def check_reply(error, expected):
    if (error[0] if error else None) not in (expected or {None}):
        raise Mismatch(f"the reply is {error or 'ok'} instead of {expected or 'ok'}")


def check_read(connection, store, expected, reader):
    found = connection.read(store)
    if found != expected:
        raise Mismatch(f"{reader} reads {found} in {store} instead of {expected}")
