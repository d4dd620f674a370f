"""One round: set the start state, let requests race, and explain the final state."""

import itertools
import json
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from random import Random

from client import Refused, Unknown, Unmet
from generator import Generator
from members import leader_of, patiently
from with_netconf import CopyConfig, EditRunning
from with_restconf import Restconf

import model
from model import Edit

DELAY_S_MAX = 0.008
UNCONDITIONAL = {"merge", "replace", "override", "remove"}


class Round:
    def __init__(self, members, name):
        self.members = members
        self.name = name
        self.random = Random(name)
        self.generator = Generator(self.random)
        self.requests = []
        self.finals = []

    def add(self, kind, member):
        edits = kind.plan(self.generator)
        self.requests.append(Request(kind, member, edits, self.random.uniform(0, DELAY_S_MAX)))

    def run(self, disturb=None):
        """Runs the requests, and meanwhile calls `disturb` with the leader."""
        patiently(self.reset)
        leader = patiently(leader_of, self.members) if disturb else None
        clients = [patiently(it.member.client, it.kind) for it in self.requests]

        with ThreadPoolExecutor(len(clients)) as pool:
            running = pool.map(Request.send, self.requests, clients)
            if disturb:
                time.sleep(self.random.uniform(0, 2 * DELAY_S_MAX))
                disturb(leader)
            list(running)

        if disturb and leader.is_killed:
            leader.start()
            patiently(leader.check_health)

        if self.with_outcome("unknown"):
            self.settle()

        self.finals = [patiently(member.client(Restconf).read) for member in self.members]

    def reset(self):
        self.members[0].client(CopyConfig).send([Edit("replace", (), self.generator.start)])

    def settle(self):
        """Commits through each member, so that no earlier request can take effect later."""
        for member in self.members:
            barrier = Edit("merge", ("barrier",), uuid.uuid4().hex)
            patiently(member.client(EditRunning).send, [barrier])

    def with_outcome(self, outcome):
        return [request.meaning for request in self.requests if request.outcome == outcome]

    def serial_results(self):
        accepted = self.with_outcome("accepted")
        return model.serial_results(self.generator.start, accepted, self.with_outcome("unknown"))

    def check(self):
        assert not self.with_outcome("unexpected"), "a request got an unexpected error"

        final = self.finals[0]
        assert all(model.are_equal(final, it) for it in self.finals), "the members differ"

        is_explained = any(model.are_equal(final, it) for it in self.serial_results())
        assert is_explained, "no serial order explains the final state"

    def __str__(self):
        lines = [self.name, f"start: {json.dumps(self.generator.start)}", *map(str, self.requests)]
        for member, final in zip(self.members, self.finals, strict=False):
            lines.append(f"final on {member.name}: {json.dumps(final)}")

        return "\n".join(lines)


class Request:
    def __init__(self, kind, member, edits, delay_s):
        self.kind = kind
        self.member = member
        self.edits = edits
        self.meaning = [step for edit in edits for step in kind.meaning(edit)]
        self.delay_s = delay_s

        self.outcome = "not sent"
        self.error = ""

    def send(self, client):
        time.sleep(self.delay_s)

        try:
            client.send(self.edits)
            self.outcome = "accepted"
        except (Refused, Unknown, OSError, AssertionError) as error:
            self.outcome = self.outcome_of(error)
            self.error = repr(error)

    def outcome_of(self, error):
        match error:
            case Unmet() if all(edit.operation in UNCONDITIONAL for edit in self.meaning):
                return "unexpected"
            case Refused():
                return "refused"
            case Unknown():
                return "unknown"
            case OSError() if self.member.is_killed:
                return "unknown"
            case _:
                return "unexpected"

    def __str__(self):
        lines = [f"{self.kind.__name__} on {self.member.name}: {self.outcome} {self.error}"]
        for text, repeats in itertools.groupby(map(str, self.edits)):
            lines.append(f"    {len(list(repeats))} x {text}")

        return "\n".join(lines)
