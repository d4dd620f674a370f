"""Carries out each planned procedure twice while ncclient writes, and then kills the leader.

After each procedure, the cluster must have three voters and a green status, and survive that kill.

Arguments: PROGRAM
"""

import contextlib
import itertools
import json
import re
import shutil
import threading
import time
from pathlib import Path

from flips import EDIT, Member, six_members
from ncclient import NCClientError

STUCK_S = 30


def until(what, condition):
    deadline = time.monotonic() + 90
    while not condition():
        assert time.monotonic() < deadline, what
        time.sleep(0.2)


class Rehearsal:
    def __init__(self, members, ports):
        self.members = members
        self.ports = ports
        self.marks = itertools.count()
        self.acknowledged = []
        self.is_over = threading.Event()

    def write(self, member):
        while not self.is_over.wait(0.2):
            # The member may be down. A write without an ok may or may not take effect.
            with contextlib.suppress(NCClientError, OSError), member.connect() as session:
                while not self.is_over.wait(0.05):
                    mark = next(self.marks)
                    session.edit_config(EDIT % mark, target="running")
                    self.acknowledged.append((mark, time.monotonic()))

    def status(self, member):
        return json.loads(member.run("cluster", "status", "--json").stdout or "{}")

    def await_members(self, count):
        asked = self.members[4]
        until(f"{count} members", lambda: len(self.status(asked).get("member", [])) == count)

    def await_green(self):
        self.await_members(6)
        for member in self.members:
            state = json.loads(member.until_ok("cluster", "status", "--json"))
            assert sum(other["voting"] for other in state["member"]) == 3, state

    def restart(self, member):
        member.process.terminate()
        member.process.wait()
        member.start()
        member.until_ok("health", "--writes")

    def flip_for_maintenance(self, _):
        self.members[4].until_ok("cluster", "flip", "--to", "west")
        for member in self.members[:3]:
            member.kill()
        self.await_members(3)

        for member in self.members[:3]:
            member.start()

    def restart_in_turn(self, _):
        for member in self.members:
            self.restart(member)

    def replace_a_voter(self, turn):
        member = self.members[3 + turn]
        member.kill()
        shutil.rmtree(member.name)
        member.start()

    def scale_out_and_in(self, _):
        learner = Member(6, self.ports)
        try:
            learner.until_ok("health", "--writes")
        finally:
            learner.kill()
        shutil.rmtree(learner.name)
        self.await_members(6)

    def switch_models(self, turn):
        model = Path("yang/m.yang")
        model.write_text(model.read_text()[:-1] + f"leaf new{turn} {{ type string; }} }}")
        self.restart_in_turn(turn)
        self.members[0].until_ok("cli", f"configure; set new{turn} a; commit")

    def kill_the_leader(self):
        leader = self.members[int(self.status(self.members[0])["leader"][1:])]
        leader.kill()
        count = len(self.acknowledged)
        until("writes without the leader", lambda: len(self.acknowledged) > count + 5)
        leader.start()

    def run(self):
        self.await_green()
        for member in self.members[2], self.members[5]:
            threading.Thread(target=self.write, args=[member], daemon=True).start()

        for procedure in (
            self.flip_for_maintenance,
            self.restart_in_turn,
            self.replace_a_voter,
            self.scale_out_and_in,
            self.switch_models,
        ):
            for turn in range(2):
                procedure(turn)
                self.await_green()
                self.kill_the_leader()
                self.await_green()
            print(f"{procedure.__name__}: {len(self.acknowledged)} writes so far", flush=True)

        self.is_over.set()
        marks, times = zip(*self.acknowledged, strict=True)
        pause = max(later - earlier for earlier, later in itertools.pairwise(times))
        print(f"longest time without an ok: {pause:.1f} s")
        assert pause < STUCK_S

        for member in self.members:
            text = member.until_ok("cli", "show configuration | display xml")
            assert set(marks) <= set(map(int, re.findall(r">(\d+)</mark>", text))), member.name


with six_members() as cluster:
    Rehearsal(*cluster).run()
