"""The part of tools/bench that lets the cards of a pair fail while clients write.

It is also a test: a broken promise ends the run, but a long pause does not.
"""

import collections
import contextlib
import enum
import itertools
import random
import re
import signal
import statistics
import subprocess
import time
from collections.abc import Callable

from bench_chassis import VIRTUAL_ADDRESS, Card, Chassis, Reset
from bench_members import POLL_S
from bench_network import TIMEOUT_S
from bench_rows import Failed, Rows
from bench_writers import Ledger, Writer, edit_routes

STOP_GOAL_MS = 300
CRASH_GOAL_MS = 1500
# On the default timers, an armed card has fenced a silent partner after this time.
FENCED_AFTER_S = 1.3
READ_RUNNING = "<get-config><source><running/></source></get-config>"


class Failure(enum.Enum):
    """The ways in which a card fails."""

    STOP = "stop of the agent"
    KILL = "kill -9 of the agent"
    PAUSE = "pause"
    CUT = "cut"
    SHUTDOWN = "shutdown"
    POWER_LOSS = "power loss"
    ONE_WAY_CUT = "one-way cut"
    SHORT_PAUSE = "short pause"
    RESTART = "kill -9 and restart"


PLANNED = (Failure.STOP, Failure.SHUTDOWN)
CUTS = (Failure.CUT, Failure.ONE_WAY_CUT)
# The card returns about when its partner fences it, so either may come first.
RACES = (Failure.SHORT_PAUSE, Failure.RESTART)
# A cut in both directions is the same for both cards.
CASES = [
    case
    for case in itertools.product(Failure, ("active", "standby"))
    if case != (Failure.CUT, "standby")
]


class PairBench(Rows):
    """The rows of --pair."""

    def floor(self) -> None:
        """Does nothing: timers decide the pauses."""

    def run(self) -> None:
        self.ledger = Ledger()
        self.pauses: dict[tuple[Failure, str], list[float]] = collections.defaultdict(list)
        self.times: dict[str, list[float]] = collections.defaultdict(list)
        self.survivor_errors = 0
        self.stage = "the first start"

        try:
            with contextlib.ExitStack() as stack:
                self.set_up(stack)
                self.run_failures()
        except (Failed, OSError, subprocess.SubprocessError) as error:
            kept = self.options.work.rename(f"{self.options.work}-failed")
            self.failed(None, self.stage, f"{error}; the logs are in {kept}")

        self.report()

    def set_up(self, stack: contextlib.ExitStack) -> None:
        key = self.options.work / "key"
        subprocess.run(["ssh-keygen", "-q", "-N", "", "-t", "ed25519", "-f", key], check=True)
        self.chassis = Chassis(self.options.agent, self.options.work)
        stack.callback(self.chassis.close)

        self.cards = list(self.chassis.cards.values())
        self.writers: dict[str, Writer] = {}
        for address in [*(card.address for card in self.cards), VIRTUAL_ADDRESS]:
            self.writers[address] = Writer(self.chassis.network, address, key, self.ledger)
            stack.callback(self.writers[address].close)

    def run_failures(self) -> None:
        self.recover()
        cases = itertools.islice(itertools.cycle(CASES), self.options.reps)
        for number, (failure, role) in enumerate(cases, 1):
            self.stage = f"failure {number}: {failure.value}, {role} card"
            for card in self.cards:
                with card.agent.log.open("a") as log:
                    print(self.stage, file=log)

            if self.chassis.resets:
                raise Failed("a card was reset while both were well")
            self.run_failure(failure, role)
            self.check_data()

    def run_failure(self, failure: Failure, role: str) -> None:
        """Lets a card fail, brings it back, and checks what has happened to its partner."""
        active = self.chassis.cards.get(self.cards[0].state().get("active", ""))
        if not active:
            raise Failed("no card is active, although both were well")

        # The failures must not keep step with the timers of the agents.
        time.sleep(random.uniform(0, 0.1))
        self.await_writes(*self.writers)
        card = active if role == "active" else self.chassis.partner(active)
        sessions = {address: writer.sessions for address, writer in self.writers.items()}
        errors = {address: writer.errors for address, writer in self.writers.items()}

        began = time.monotonic()
        self.inflict(failure, card)
        if failure in RACES:
            self.recover()
        elif failure not in PLANNED:
            self.wait_for("a fence", lambda: bool(self.chassis.resets))

        # After a cut, the faster fence decides.
        lost = self.chassis.resets[0].card if self.chassis.resets else card
        survivor = self.chassis.partner(lost)
        writer = self.writers[survivor.address]
        self.await_writes(survivor.address)
        pause = writer.longest_pause(began, time.monotonic())
        if failure not in RACES:
            self.bring_back(failure, lost, began)

        reset = self.take_reset(failure)
        if writer.sessions != sessions[survivor.address]:
            raise Failed(f"the session on {survivor.name} has ended")
        if survivor is active:
            self.check_address_stayed(began, sessions[VIRTUAL_ADDRESS])
        elif failure not in RACES:
            cause = "a stop" if failure in PLANNED else "a crash"
            moved = self.writers[VIRTUAL_ADDRESS].longest_pause(began, time.monotonic())
            self.times[f"pause on the address, if {cause} moves it"].append(moved)

        self.survivor_errors += writer.errors - errors[survivor.address]
        self.pauses[failure, role].append(pause)
        if reset:
            self.times["the fence"].append(reset.ended - reset.began)

            # Otherwise the survivor would count the stalls of its partner, and delay its vote for minutes.
            self.inflict(Failure.STOP, survivor)
            self.recover()

    def inflict(self, failure: Failure, card: Card) -> None:
        with self.chassis.power:
            match failure:
                case Failure.STOP:
                    card.agent.stop()
                case Failure.SHUTDOWN:
                    # This is the order of the systemd units.
                    for service in (card.attend, card.agent, card.linux):
                        service.stop()
                    card.power_off()
                case Failure.KILL | Failure.RESTART:
                    card.agent.stop(signal.SIGKILL)
                case Failure.POWER_LOSS:
                    card.power_off()
                case Failure.PAUSE | Failure.SHORT_PAUSE:
                    card.send(signal.SIGSTOP)
                case Failure.ONE_WAY_CUT:
                    card.mute()
                case Failure.CUT:
                    card.mute()
                    self.chassis.partner(card).mute()

        if failure is Failure.SHORT_PAUSE:
            time.sleep(random.uniform(0.2, FENCED_AFTER_S))
            with self.chassis.power:
                card.send(signal.SIGCONT)

    def bring_back(self, failure: Failure, lost: Card, began: float) -> None:
        """Boots the lost card, as soon as its partner has the address."""
        survivor = self.chassis.partner(lost)
        watch = self.chassis.watch
        self.wait_for("the address", lambda: watch.holders() == [survivor.name])
        taken_at = watch.changes[-1][0]
        if taken_at > began and self.chassis.resets:
            delay = taken_at - self.chassis.resets[0].ended
            self.times["from the end of the fence to the address"].append(delay)

        # This client would take seconds to notice the reset.
        self.writers[lost.address].disconnect()
        booted_at = time.monotonic()
        self.chassis.boot()
        if failure in CUTS:
            # The card does not hear its partner, and gets the time to strike back.
            self.wait_for(f"the agent of {lost.name}", lambda: bool(lost.state()))
            time.sleep(FENCED_AFTER_S)
            with self.chassis.power:
                for card in self.cards:
                    card.unmute()

        self.recover()
        pause = self.writers[survivor.address].longest_pause(booted_at, time.monotonic())
        self.times["pause while the partner returns"].append(pause)
        if watch.changes[-1][0] > taken_at:
            raise Failed(f"{survivor.name} has lost the address while its partner returned")

    def recover(self) -> None:
        """Boots cards that are off, until all clients write and either card may fail."""
        began = time.monotonic()

        def has_recovered() -> bool:
            self.chassis.boot()
            since = max([began, *(reset.ended for reset in self.chassis.resets)])
            all_write = all(writer.sent_at > since for writer in self.writers.values())
            return all_write and self.is_paired()

        self.wait_for("all clients and a possible failover", has_recovered)

    def is_paired(self) -> bool:
        """Returns whether both cards allow a failover, and name the holder of the address as active."""
        holders = self.chassis.watch.holders()
        for card in self.cards:
            state = card.state()
            if state.get("failover-possible") != "true" or [state.get("active")] != holders:
                return False
        return True

    def take_reset(self, failure: Failure) -> Reset | None:
        resets = self.chassis.resets
        if resets and failure in PLANNED:
            raise Failed("a planned stop has run the fence")
        if len(resets) > 1:
            raise Failed(f"one failure has reset {[reset.card.name for reset in resets]}")
        return resets.pop() if resets else None

    def check_address_stayed(self, since: float, sessions: int) -> None:
        if self.chassis.watch.changes[-1][0] > since:
            raise Failed("the active card has lost the address")
        if self.writers[VIRTUAL_ADDRESS].sessions != sessions:
            raise Failed("the session on the address has ended")

    def check_data(self) -> None:
        """Compares both cards with the answers that the clients have got."""
        with contextlib.ExitStack() as stack:
            for writer in self.writers.values():
                stack.enter_context(writer.writing)

            if self.check_card(self.cards[0]) != self.check_card(self.cards[1]):
                raise Failed("the cards have different routes")
            self.cards[0].request(edit_routes("delete", self.ledger.take_oldest()), "<ok")

    def check_card(self, card: Card) -> set[str]:
        reply = card.request(READ_RUNNING, "<data")
        routes = set(re.findall("<destination-prefix>(.*?)/32<", reply))
        self.ledger.check(card.name, routes)
        self.wait_for(f"the kernel of {card.name}", lambda: card.kernel_routes() == routes)
        return routes

    def await_writes(self, *addresses: str) -> None:
        now = time.monotonic()
        self.wait_for(
            f"writes through {', '.join(addresses)}",
            lambda: all(self.writers[address].sent_at > now for address in addresses),
        )

    def wait_for(self, what: str, condition: Callable[[], bool]) -> None:
        deadline = time.monotonic() + TIMEOUT_S
        while True:
            self.chassis.check()
            if condition():
                return
            if time.monotonic() > deadline:
                states = {card.name: card.state() for card in self.cards}
                raise Failed(f"waited in vain for {what}: {states}")
            time.sleep(POLL_S)

    def report(self) -> None:
        for (failure, role), pauses in self.pauses.items():
            goal = STOP_GOAL_MS if failure in PLANNED else CRASH_GOAL_MS
            self.time_row(f"{failure.value}, {role} card", pauses, goal)
        for name, times in sorted(self.times.items()):
            self.time_row(name, times, None)

        for outcome, count in self.ledger.counts():
            self.row(None, f"writes with {outcome}", count, "")
        self.row(None, "writes with an error on the surviving card", self.survivor_errors, "")

    def time_row(self, name: str, seconds: list[float], goal_ms: int | None) -> None:
        note = f"median {1e3 * statistics.median(seconds):.0f} ms of {len(seconds)}"
        self.row(None, f"{name}, worst", 1e3 * max(seconds), "ms", goal_ms, note=note)
