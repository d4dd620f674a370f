"""The life of a full device, while the kernel limits each agent together with its program's pages.

No agent may be killed, nothing that was accepted may be lost, and each step ends or is refused with
its reason. With memory-mib, only the steps that the manual does not promise may be refused. This needs root.
"""

import argparse
import contextlib
import functools
import json
import logging
import random
import re
import signal
import socket
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cards import (
    HELLO,
    PATIENCE_S,
    PROGRAM,
    READ,
    REMOVAL,
    Client,
    Failed,
    chassis,
    free_port,
    interfaces,
)
from readers import LIST, PASSWORD, READER, READS

BUDGET_MIB = 64
BLOCK = 500
# Without memory-mib, two copies of so many interfaces fit.
INTERFACES_WITHOUT_BUDGET = 30_000
FOR_SIZE = re.compile("memory|too-big|MiB|processor time|too-costly")
SAVE = "<copy-config><target><startup/></target><source><running/></source></copy-config>"
READ_STARTUP = "<get-config><source><startup/></source></get-config>"
TAKE_SNAPSHOT = "<take-snapshot xmlns='urn:quorate:cluster'/>"
MARK = "<marks xmlns='urn:card'><mark>1</mark></marks>"
PRIVATE_HELLO = HELLO.replace(
    "</capabilities>",
    "<capability>urn:ietf:params:netconf:capability:private-candidate:1.0</capability>"
    "</capabilities>",
)
DAMPENED_SUBSCRIPTION = """
<establish-subscription xmlns="urn:ietf:params:xml:ns:yang:ietf-subscribed-notifications"
    xmlns:yp="urn:ietf:params:xml:ns:yang:ietf-yang-push">
  <yp:datastore xmlns:ds="urn:ietf:params:xml:ns:yang:ietf-datastores">ds:running</yp:datastore>
  <yp:on-change><yp:dampening-period>360000</yp:dampening-period></yp:on-change>
</establish-subscription>"""
CONVERTER = "data-converter = '/bin/cat'\n"


def block_of(number, change):
    return interfaces(range(number * BLOCK, (number + 1) * BLOCK), change)


def assert_holds(card, read, expected):
    found = re.findall(rb"link (\d+) to site (\d+)", card.call(read))
    blocks = {(int(number) // BLOCK, int(change)) for number, change in found}
    assert sorted(blocks) == list(enumerate(expected)), card.name
    assert len(found) == BLOCK * len(expected), card.name


class Life:
    def __init__(self, cards, has_budget, readers):
        self.cards, self.has_budget, self.readers = cards, has_budget, readers
        self.is_alone = len(cards) == 1
        # The change that each block of interfaces has. All have three digits, so none enlarges running.
        self.blocks = []
        self.saved = []
        self.change = 100
        self.models = 0

    def any_card(self):
        return random.choice(self.cards)

    def next_change(self):
        self.change = 100 + (self.change - 99) % 900
        return self.change

    @contextlib.contextmanager
    def may_be_refused(self, is_promised=False):
        """Ends a step at a refusal for its size. A budget must keep what the manual promises."""
        try:
            yield
        except Failed as error:
            text = " ".join(re.sub("<.*?>", " ", str(error)).split())
            assert FOR_SIZE.search(text) and not (is_promised and self.has_budget), text
            print(f"  refused: {text[:150]}")

    def verify(self):
        for card in self.cards:
            if card.process is not None:
                card.wait()
                assert_holds(card, READ, self.blocks)

    def fill(self):
        blocks_max = 65_000 // BLOCK if self.has_budget else INTERFACES_WITHOUT_BUDGET // BLOCK
        with self.may_be_refused():
            while len(self.blocks) < blocks_max:
                self.cards[0].edit(block_of(len(self.blocks), self.change))
                self.blocks.append(self.change)
        print(f"  {BLOCK * len(self.blocks)} interfaces")
        self.save()

    def change_in_parts(self, card=None):
        card, change = card or self.any_card(), self.next_change()
        with self.may_be_refused(is_promised=True):
            for number in range(len(self.blocks)):
                card.edit(block_of(number, change))
                self.blocks[number] = change

    def change_at_once(self):
        change, count = self.next_change(), random.randint(1, len(self.blocks))
        count = random.choice([count, len(self.blocks)])
        entries = "".join(
            f"<interface><name>eth{it}</name><description>link {it} to site {change}</description>"
            "</interface>"
            for it in range(count * BLOCK)
        )
        opening = block_of(0, change).partition("<interface>")[0]

        with self.may_be_refused():
            self.any_card().edit(f"{opening}{entries}</interfaces>")
            self.blocks[:count] = [change] * count

    def delete_all(self, restore):
        """Deletes all interfaces, and brings them back."""
        card, before = self.any_card(), self.blocks
        revision = card.state()["revision"]
        card.edit(REMOVAL)
        self.blocks = []
        if random.random() < 0.5 and not self.is_alone:
            self.restart()

        with self.may_be_refused(is_promised=True):
            restore(card, revision)
            # Both commands also save to startup.
            self.blocks, self.saved = before, list(before)
        self.verify()

        with self.may_be_refused():
            for number in range(len(self.blocks), len(before)):
                card.edit(block_of(number, before[number]))
                self.blocks.append(before[number])

    def undo(self):
        self.delete_all(lambda card, revision: card.command("cluster", "rollback", str(revision)))

    def own_export(self):
        card = self.cards[0]
        export = card.directory / "export.xml"
        export.unlink(missing_ok=True)
        card.command("export", export)

        def import_during_snapshot(*_):
            card.call(TAKE_SNAPSHOT)
            card.command("import", export)

        self.delete_all(import_during_snapshot)

    def confirmed_commit(self):
        card, change, before = self.any_card(), self.next_change(), list(self.blocks)
        is_pending = False
        with self.may_be_refused():
            for number in range(random.randint(1, len(self.blocks))):
                config = f"<config>{block_of(number, change)}</config>"
                card.call(f"<edit-config><target><candidate/></target>{config}</edit-config>")

                follows = "<persist-id>p</persist-id>" if is_pending else ""
                card.call(f"<commit><confirmed/><persist>p</persist>{follows}</commit>")
                self.blocks[number], is_pending = change, True
        card.call("<discard-changes/>")

        if is_pending:
            self.verify()
            ending = random.choice(["commit", "cancel-commit"])
            card.call(f"<{ending}><persist-id>p</persist-id></{ending}>")
            if ending == "cancel-commit":
                self.blocks = before

    def stage(self, client, config):
        client.call(
            f"<edit-config><target><candidate/></target><config>{config}</config></edit-config>"
        )

    def edits_on_cancelled_commit(self):
        """Fills the candidate on top of a confirmed commit, whose rollback nobody can refuse."""
        card, change = self.any_card(), self.next_change()
        with Client(card) as client:
            client.socket.settimeout(PATIENCE_S)
            self.stage(client, block_of(0, change))
            client.call("<commit><confirmed/></commit>")
            with self.may_be_refused():
                for number in range(1, len(self.blocks)):
                    self.stage(client, block_of(number, change))

            client.call("<cancel-commit/>")
            self.verify()
            client.call("<discard-changes/>")

    def forgotten_candidates(self):
        """Leaves an edit in the shared candidate and in six private ones, each on another revision."""
        card = self.any_card()
        with contextlib.ExitStack() as stack:
            clients = []
            for hello in [HELLO] + [PRIVATE_HELLO] * 6:
                clients.append(stack.enter_context(Client(card, hello)))
                self.stage(clients[-1], MARK)
                self.change_in_parts()

            for client in clients:
                client.call("<discard-changes/>")

    def dampened_subscribers(self):
        """Lets twelve subscribers wait for the end of their period, each with another revision."""
        card = self.any_card()
        with contextlib.ExitStack() as stack:
            for _ in range(12):
                with self.may_be_refused():
                    client = stack.enter_context(Client(card))
                    client.call(DAMPENED_SUBSCRIPTION)
                    stack.enter_context(draining(client))
                self.change_in_parts()

    def save(self):
        if self.is_alone:
            self.cards[0].call(SAVE)
            self.saved = list(self.blocks)

    def outdated_startup(self):
        """Changes may make the agent release its copy of startup, which it must then read again."""
        self.change_in_parts()
        with self.may_be_refused():
            assert_holds(self.cards[0], READ_STARTUP, self.saved)
        self.save()
        assert_holds(self.cards[0], READ_STARTUP, self.saved)

    def restart(self, card=None):
        card = card or self.any_card()
        card.restart(random.choice([signal.SIGKILL, signal.SIGTERM]))
        card.wait()
        if not self.is_alone:
            return

        # A startup that does not fit beside running is kept in a file, and running stays.
        set_aside = list(card.data.glob("set-aside-*-startup.xml"))
        if set_aside:
            assert not self.has_budget and "memory to load startup" in card.status()
            set_aside[0].unlink()
            self.save()
        self.blocks = list(self.saved)

    def parallel_readers(self):
        card = self.any_card()
        reads = READS + [random.choice(READS[:4])] * self.readers

        def attempt(read):
            try:
                count = len(re.findall(r"link \d+ to site", read(card)))
            except Failed as error:
                card.assert_alive()
                assert FOR_SIZE.search(str(error)), (read, error)
                return False
            assert count == BLOCK * len(self.blocks), (read, count)
            return True

        with ThreadPoolExecutor(len(reads)) as threads:
            answered = list(threads.map(attempt, reads))
        print(f"  {sum(answered)} of {len(reads)} reads, most of them {reads[-1].__name__}")
        assert any(answered) or not self.has_budget

    def absent_application(self):
        """An application gets the content, misses a change of all entries, and returns."""
        card = self.any_card()
        follow(card)
        self.change_in_parts()
        self.verify()
        assert set(follow(card)) == set(self.blocks)

    def new_models(self, converter=""):
        self.save()
        node = f"extra{self.models + 1}"
        self.install(f"container {node} {{ presence 'on'; }}", converter)

        card = self.cards[0]
        is_blocked = lambda: "waits for memory" in card.status()
        has_switched = lambda: node in card.run("cli", "show schema").stdout
        card.until("switched", lambda: has_switched() or is_blocked())

        # The agent tries again, when other work of its start has ended.
        deadline = time.monotonic() + (60 if self.has_budget else 0)
        card.until("switched", lambda: has_switched() or time.monotonic() > deadline)
        if has_switched():
            self.models += 1
            return

        assert not self.has_budget and "It needs about" in card.status(), card.status()
        print("  refused: the switch waits for memory")
        self.install(f"container extra{self.models} {{ presence 'on'; }}" if self.models else "")

    def new_models_with_converter(self):
        self.new_models(CONVERTER)

    def install(self, nodes, converter=""):
        for card in self.cards:
            settings = card.directory / "quorate.toml"
            settings.write_text(converter + settings.read_text().replace(CONVERTER, ""))
            card.install(nodes)
            card.restart()
            card.wait()

    def snapshot(self):
        away = self.any_card()
        other = random.choice([card for card in self.cards if card is not away])
        received = away.log.read_text().count("snapshot received")
        away.stop()

        other.wait()
        for _ in range(3):
            self.change_in_parts(other)

        # Between two snapshots, the log has room for all of these changes.
        for card in self.cards:
            if card is not away:
                take_snapshot(card)
        away.start()
        away.wait()
        log = away.log.read_text()
        assert log.count("snapshot received") > received, log[-3000:]

    def steps(self):
        """Yields the steps in a random order, all of them before any comes again."""
        steps = [self.change_in_parts, self.change_at_once, self.undo, self.own_export]
        steps += [self.confirmed_commit, self.restart, self.parallel_readers]
        steps += [self.absent_application, self.new_models, self.new_models_with_converter]
        steps += [self.edits_on_cancelled_commit, self.forgotten_candidates]
        steps += [self.dampened_subscribers]
        steps += [self.outdated_startup if self.is_alone else self.snapshot]
        while True:
            yield from random.sample(steps, len(steps))


@contextlib.contextmanager
def draining(client):
    """Reads the notifications of a session, and ends it. A socket with a reader outlives `close`."""

    def drain():
        with contextlib.suppress(OSError):
            while client.socket.recv(1 << 16):
                pass

    client.socket.settimeout(None)
    reader = threading.Thread(target=drain, daemon=True)
    reader.start()
    yield
    with contextlib.suppress(OSError):
        client.send("<close-session/>")
    reader.join(PATIENCE_S)


def take_snapshot(card):
    wanted = int(re.search(rb"<index[^>]*>(\d+)", card.call(TAKE_SNAPSHOT))[1])
    written = lambda: re.findall(r"snapshot written index=(\d+)", card.log.read_text())
    card.until("done with its snapshot", lambda: max(map(int, written())) >= wanted)


def follow(card):
    """Takes the content as an application, and returns the change of each interface."""
    params = {"protocol": 3, "application": "driver", "subscriptions": [{"path": f"/{LIST}"}]}
    attach = {"jsonrpc": "2.0", "id": 1, "method": "attach", "params": params}
    changes = []
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(300)
        connection.connect(str(card.applications))
        connection.sendall(json.dumps(attach).encode() + b"\n")

        for line in connection.makefile():
            message = json.loads(line)
            for change in message.get("params", {}).get("changes", []):
                entries = (it["after"] for it in change["entries"] if it.get("after"))
                changes += [int(it["description"].split()[-1]) for it in entries]
            if message.get("method") == "commit":
                answer = {"jsonrpc": "2.0", "id": message["id"], "result": {}}
                connection.sendall(json.dumps(answer).encode() + b"\n")
                return changes

    card.assert_alive()
    raise Failed(f"the application was disconnected: {card.log.read_text()[-2000:]}")


@functools.cache
def password_hash():
    """Returns the same text for all members, because they compare their settings."""
    return subprocess.check_output([PROGRAM, "hash-password"], input=PASSWORD, text=True).strip()


def prepare(card):
    card.copy_program()
    card.http_port = free_port()
    hashed = password_hash()

    settings = card.directory / "quorate.toml"
    settings.write_text(
        f"http.listen = '127.0.0.1:{card.http_port}'\n"
        f"{settings.read_text()}\n[[users]]\nname = '{READER}'\npassword-hash = '{hashed}'\n"
    )


def page_faults(card):
    """Returns how often the present process had to wait for a page of a file."""
    return int(Path(f"/proc/{card.process.pid}/stat").read_text().split()[11])


def live(options, members, has_budget):
    print(f"{members} members, memory-mib: {has_budget}, seed {options.seed}", flush=True)
    random.seed(options.seed)
    settings = f"memory-mib = {BUDGET_MIB}\n" if has_budget else ""
    settings += "datastores.startup = true\n" if members == 1 else ""

    cap_mib = BUDGET_MIB + options.pages_mib
    with chassis(members, cap_mib, settings, "round-trip-ms = 200", prepare) as cards:
        life = Life(cards, has_budget, options.readers)
        steps = life.steps()
        for number in range(options.steps + 1):
            step, began = next(steps) if number else life.fill, time.monotonic()
            print(number, step.__name__, flush=True)
            step()
            life.verify()

            peaks, faults = [it.peak >> 20 for it in cards], [page_faults(it) for it in cards]
            print(f"  {time.monotonic() - began:.1f} s, {peaks} MiB, {faults} faults", flush=True)
            for card in cards:
                card.peak = 0


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--steps", type=int, default=125, help="for each kind of device")
    parser.add_argument("--members", type=int, nargs="+", default=[1, 3])
    parser.add_argument("--budget", choices=["yes", "no"], nargs="+", default=["yes", "no"])
    parser.add_argument("--readers", type=int, default=30)
    parser.add_argument("--pages-mib", type=int, default=0, help="more for a larger program")
    options = parser.parse_args()

    logging.disable()
    for members in options.members:
        for budget in options.budget:
            live(options, members, budget == "yes")


if __name__ == "__main__":
    main()
