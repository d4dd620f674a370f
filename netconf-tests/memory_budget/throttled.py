"""Members with 5 % of a core meet elections, restarts, joins and new models during large edits.

No process may be killed, no acknowledged write may be lost, and service must return without an
operator. Arguments: PROGRAM cluster|pair|switch [MINUTES [SEED]]
"""

import contextlib
import itertools
import random
import re
import shutil
import signal
import sys
import threading
import time

from cards import PROGRAM, READ, REMOVAL, Failed, Process, chassis, interfaces, report

ENTRIES = 20_000
BUDGET = "memory-mib = 64"
# Only the script that started a card can reset it, so the fence asks for that with a file.
FENCE = '#!/bin/sh\ntouch "{0}/$1/reset"\nwhile [ -e "{0}/$1/reset" ]; do sleep 0.05; done\n'


class Trial:
    def __init__(self, cards):
        self.cards = cards
        self.numbers = itertools.count(1)
        self.acknowledged = set()
        self.large_edits = 0
        self.nodes = ""

    def write(self, card, count=0):
        """Adds a mark, and changes so many interfaces. Returns whether that was acknowledged."""
        number = next(self.numbers)
        mark = f'<marks xmlns="urn:card"><mark>{number}</mark></marks>'
        entries = interfaces(range(count), number % 10)
        if not card.accepts(mark + entries.replace(">1500<", f">{1500 + number % 999}<")):
            return False

        self.acknowledged.add(number)
        self.large_edits += count > 0
        return True

    def has_all_marks(self, card):
        marks = '<filter><marks xmlns="urn:card"/></filter></get-config>'
        try:
            reply = card.call(READ.replace("</get-config>", marks))
        except (Failed, OSError):
            return False

        lost = self.acknowledged - {int(it) for it in re.findall(rb"<mark>(\d+)", reply)}
        assert not lost or b"stale" in reply, f"{card.name} has lost {lost}"
        return not lost

    def until(self, card, what, condition):
        def holds():
            for other in self.cards:
                other.assert_alive()
            return condition(card)

        card.until(what, holds)

    def recover(self):
        for card in self.cards:
            self.until(card, "writing", self.write)
            self.until(card, "reading", self.has_all_marks)
        self.until(self.cards[0], "complete", self.all_vote)

    def all_vote(self, card):
        members = card.state().get("member", [])
        return sum(it["voting"] for it in members) == len(self.cards)

    def election(self):
        random.choice(self.cards).run("cluster", "transfer-leadership")

    def restart(self):
        random.choice(self.cards).restart(random.choice([signal.SIGTERM, signal.SIGKILL]))

    def join(self):
        card = random.choice(self.cards)
        with card.power:
            card.assert_alive()
            card.stop()
            shutil.rmtree(card.data)
        for other in self.cards:
            if other is not card:
                self.until(other, "writing", self.write)
        card.start()

    def new_models(self):
        name = f"extra{next(self.numbers)}"
        self.nodes += f"container {name} {{ presence 'on'; }}"
        for card in self.cards:
            card.install(self.nodes)
            card.restart()
            self.recover()
        self.until(card, "switched", lambda it: it.accepts(f'<{name} xmlns="urn:card"/>'))

    def throttle(self, percent):
        self.recover()
        for card in self.cards:
            card.percent = percent
            card.restart()
            self.recover()

    def run(self, minutes):
        assert self.cards[0].load(ENTRIES) == ENTRIES
        self.throttle(5)

        end = time.monotonic() + 60 * minutes
        for event in itertools.cycle([self.election, self.restart, self.join, self.new_models]):
            # New interfaces make a log entry of 3.5 MB, and changed ones a shorter one.
            if random.random() < 0.7:
                self.until(self.cards[0], "emptied", lambda card: card.accepts(REMOVAL))

            edit = (random.choice(self.cards), ENTRIES)
            writer = threading.Thread(target=self.write, args=edit, daemon=True)
            writer.start()
            writer.join(random.uniform(5, 45))

            event()
            writer.join()
            self.recover()
            report(self.cards, f"{event.__name__}, {self.large_edits} large edits so far")
            if time.monotonic() > end:
                break

        print(f"{len(self.acknowledged)} acknowledged writes, {self.large_edits} of them large")
        assert self.large_edits > 0


def cluster(minutes):
    with chassis(3, 64, BUDGET) as cards:
        Trial(cards).run(minutes)


def serve_fences(cards, is_over, needless):
    while not is_over.wait(0.05):
        for card in cards:
            request = card.directory / "reset"
            if request.exists():
                print(f"{time.strftime('%X')} {card.name} is fenced", flush=True)
                with card.power:
                    if card.process:
                        if time.monotonic() > card.stopped_at + 60:
                            needless.append(card.name)
                        card.restart(signal.SIGKILL)
                request.unlink()


def pair(minutes):
    # A throttled card can pause for seconds, and must not be reset for that.
    settings = "pair = true\nround-trip-ms = 250"
    with chassis(2, 64, BUDGET, settings) as cards, contextlib.ExitStack() as stack:
        directory = cards[0].directory.parent
        fence = directory / "fence"
        fence.write_text(FENCE.format(directory))
        fence.chmod(0o755)

        for card in cards:
            attend = Process(card.directory / "attend")
            options = ["--socket", card.socket, "--fence", fence, "--hooks", directory / "hooks"]
            attend.spawn([PROGRAM, "attend", *options])
            stack.callback(attend.stop)

        is_over = threading.Event()
        stack.callback(is_over.set)
        needless = []
        threading.Thread(target=serve_fences, args=(cards, is_over, needless)).start()
        Trial(cards).run(minutes)
        assert not needless


def switch(_minutes):
    """100,000 interfaces get new models at 2 % of a core."""
    with chassis(3, 512) as cards:
        trial = Trial(cards)
        assert cards[0].load(100_000) == 100_000
        trial.recover()
        for card in cards:
            card.stop()
        for card in cards:
            card.percent = 2
            card.install("container extra { presence 'on'; }")
            card.start()
        report(cards, "start")

        trial.until(cards[0], "switched", lambda it: it.accepts('<extra xmlns="urn:card"/>'))
        trial.recover()
        report(cards, "new models")


def main(case, minutes="30", seed="1"):
    random.seed(int(seed))
    {"cluster": cluster, "pair": pair, "switch": switch}[case](float(minutes))


if __name__ == "__main__":
    main(*sys.argv[2:])
