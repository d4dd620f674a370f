"""The rules of RFC 6241 (7.5, 7.6, 8.3, 8.4, 8.7) for a sequence of operations.

A configuration maps the names in NODES to values. An operation either takes effect, or raises
Refusal. A comment with "Standards" names the row of src/docs/standards.md that a rule comes from.
"""

from dataclasses import dataclass, field

# List entries with one value.
ENTRIES = ("e1", "e2")
NODES = ("a", "b", "c", "w", *ENTRIES)
PERSIST_ID = "token"


class Refusal(Exception):
    """The request fails with one of these error-tags. The RFC does not order the checks."""

    def __init__(self, tags):
        super().__init__(tags)
        self.tags = set(tags)


class Ambiguous(Exception):
    """The agent keeps too little to give the exact result, so the step is left out."""


def refuse(tags):
    if tags:
        raise Refusal(tags)


def changed(data, writes):
    """A write of None deletes the node."""
    return {name: value for name, value in {**data, **writes}.items() if value is not None}


def differences(old, new):
    return {name: new.get(name) for name in NODES if old.get(name) != new.get(name)}


def has_false_when(data):
    return "w" in data and data.get("a") != "1"


def settled(data, may_drop_w):
    """Returns the data as running would have them, and their faults (RFC 7950, 8.2 and 8.3)."""
    faults = set()
    if has_false_when(data):
        data = changed(data, {"w": None})
        faults |= set() if may_drop_w else {"unknown-element"}

    if data.get("b") == data.get("c") == "3":
        faults.add("operation-failed")

    return data, faults


@dataclass(eq=False)
class Session:
    member: int
    # The private candidate, if it has one.
    private: "Candidate | None" = None
    # True from its confirmed commit until it confirms that, or begins a new change.
    awaits_confirmation: bool = False


@dataclass(eq=False)
class Pending:
    """A confirmed commit, with its follow-up commits."""

    owner: Session
    before: dict
    is_persistent: bool = False
    is_short: bool = False
    # The members that have not restarted since the last of these commits.
    witnesses: set = field(default_factory=set)
    # The changes that the private candidate of each session has contributed.
    contributions: dict = field(default_factory=dict)


@dataclass(eq=False)
class Candidate:
    holder: Session | None = None
    # Running at the first edit, and the confirmed commit that was pending then.
    base: dict = field(default_factory=dict)
    trial: Pending | None = None
    writes: dict = field(default_factory=dict)
    is_replaced: bool = False
    # False if `w` has the value of the base again, because its `when` has become false.
    has_own_w: bool = False
    # True if a rollback has met a `w` that equals running, or is not its own. That may count as an
    # edit or not.
    is_vague: bool = False
    # The owner of `trial`, if it has edited. After the rollback, only it has `undone`.
    author: Session | None = None
    undone: dict = field(default_factory=dict)

    def discard(self):
        self.__init__(self.holder)

    def writes_for(self, session):
        is_author = session and session is self.author
        return {**self.undone, **self.writes} if is_author else self.writes

    def states_w(self):
        return self.has_own_w and self.writes.get("w") is not None

    def retract_w(self, session):
        below = changed(self.base, self.undone if session is self.author else {})
        self.writes["w"] = None if self.is_replaced else below.get("w")
        self.has_own_w = False
        self.is_vague = bool(self.undone and self.author)

    def shown(self, session, running):
        return changed(self.base, self.writes_for(session)) if self.writes else running

    def is_idle(self):
        """Datastores lets the agent forget edits that have changed nothing."""
        sides = (self.shown(None, {}), self.shown(self.author, {}))
        return self.is_vague or bool(self.writes) and self.base in sides

    def net_writes(self):
        return differences(self.base, self.shown(None, {})) if self.is_replaced else self.writes


class Device:
    def __init__(self, setup):
        self.setup = setup
        self.running = {}
        self.startup = {}
        self.holders = {"running": None, "startup": None}
        self.pending = None
        self.sessions = []
        self.shared = Candidate()

    def open(self, member, is_private):
        self.sessions.append(Session(member, Candidate() if is_private else None))
        return self.sessions[-1]

    def candidate(self, session):
        return session.private or self.shared

    def in_use(self, session, store):
        holder = self.candidate(session).holder if store == "candidate" else self.holders[store]
        return {"in-use"} if holder not in (None, session) else set()

    def owns_pending(self, session):
        return bool(self.pending and self.pending.owner is session)

    def cannot_write_running(self, session):
        # Standards: "an edit of running while a confirmed commit is pending".
        return self.in_use(session, "running") | ({"in-use"} if self.pending else set())

    def lock(self, session, store):
        if store == "candidate":
            candidate = self.candidate(session)
            # Standards: "private candidates" can be locked with changes.
            if candidate.holder or candidate.writes and not session.private:
                raise Refusal({"lock-denied"})

            candidate.holder = session
            return

        is_foreign = store == "running" and self.pending and self.pending.owner is not session
        if self.holders[store] or is_foreign:
            raise Refusal({"lock-denied"})

        self.holders[store] = session

    def unlock(self, session, store):
        candidate = self.candidate(session)
        holder = candidate.holder if store == "candidate" else self.holders[store]
        # Standards: "`unlock` without a lock".
        if holder is not session:
            raise Refusal({"operation-failed"})

        if store == "candidate":
            candidate.holder = None
            self.discard(session)
        else:
            self.holders[store] = None

    def edit(self, session, store, writes, test_option=None):
        """Standards: "`test-option`" has no effect, except for `test-only`."""
        if store == "candidate":
            self.edit_candidate(session, writes)
            return

        result, faults = settled(changed(self.running, writes), not writes.get("w"))
        refuse(faults | self.cannot_write_running(session))
        self.running = result

    def edit_candidate(self, session, writes):
        candidate = self.candidate(session)
        before = candidate.shown(session, self.running)
        after = changed(before, writes)
        changes = differences(before, after)

        # Confirmed commit: "An entry that B replaces or creates again".
        is_tried = not session.private and (candidate.trial or candidate.undone)
        if is_tried and any(
            writes.get(it) and candidate.writes.get(it, "") is None for it in ENTRIES
        ):
            raise Ambiguous

        faults, is_retracted = self.in_use(session, "candidate"), False
        # Standards: "a `when` that becomes false in a candidate".
        if has_false_when(after) and not session.private:
            if writes.get("w") and ("w" in changes or "a" in changes):
                faults.add("unknown-element")
            elif candidate.states_w() and "a" in changes:
                is_retracted = True
        refuse(faults)

        if not candidate.writes:
            candidate.base, candidate.trial = self.running, self.pending
        if candidate.trial and candidate.trial is self.pending and self.pending.owner is session:
            candidate.author = session
        elif candidate.trial is None and candidate.author is not session:
            candidate.author, candidate.undone = None, {}

        candidate.writes = {**candidate.writes, **writes}
        candidate.has_own_w |= "w" in writes
        session.awaits_confirmation &= self.owns_pending(session)
        if is_retracted:
            candidate.retract_w(session)

    def replace_candidate(self, session, data):
        self.edit_candidate(session, {name: data.get(name) for name in NODES})
        self.candidate(session).is_replaced = True

    def discard(self, session):
        refuse(self.in_use(session, "candidate"))
        self.candidate(session).discard()
        if self.pending:
            self.pending.contributions.pop(session, None)

    def settled_candidate(self, session, data):
        candidate = self.candidate(session)
        is_known = "w" in self.running or session is candidate.author and "w" in candidate.undone
        return settled(data, is_known and not candidate.states_w())

    def validate(self, session):
        shown = self.candidate(session).shown(session, self.running)
        refuse(self.settled_candidate(session, shown)[1])

    def copy(self, session, source, target):
        if target == "candidate" and source == "running":
            self.discard(session)
        elif target == "candidate":
            self.replace_candidate(session, self.startup if source == "startup" else source)
        elif target == "startup":
            # Standards: "a copy to startup while a confirmed commit is pending".
            refuse(self.in_use(session, target) | ({"in-use"} if self.pending else set()))
            self.startup = self.running
        elif source == "startup":
            refuse(self.cannot_write_running(session))
            self.running = self.startup
        else:
            self.copy_candidate_to_running(session)

    def copy_candidate_to_running(self, session):
        candidate = self.candidate(session)
        result, faults = self.settled_candidate(session, candidate.shown(session, self.running))
        refuse(faults | self.cannot_write_running(session))

        self.running = result
        if not self.in_use(session, "candidate"):
            candidate.discard()

    def cannot_continue(self, session, persist_id):
        """Standards: "a commit while one is pending"."""
        if persist_id:
            is_known = self.pending and self.pending.is_persistent and persist_id == PERSIST_ID
            return set() if is_known else {"invalid-value"}

        is_foreign = self.pending and (
            self.pending.is_persistent or self.pending.owner is not session
        )
        return {"in-use"} if is_foreign else set()

    def commit(self, session, kind="plain", persist_id=None):
        """`kind` is "plain", "confirmed", "persist" or "short"."""
        # A late confirmation fails once. commits/late_confirmation.rs tests that.
        if session.awaits_confirmation and not persist_id and not self.owns_pending(session):
            raise Ambiguous

        candidate = self.candidate(session)
        writes = candidate.writes_for(session)

        # Standards: "RFC 6241, `commit`" applies the changes, and keeps the commits of others.
        result, faults = self.settled_candidate(session, changed(self.running, writes))
        for name, value in writes.items():
            if self.running.get(name) not in (candidate.base.get(name), value):
                faults.add("operation-failed")

        faults |= self.in_use(session, "candidate") | self.in_use(session, "running")
        refuse(faults | self.cannot_continue(session, persist_id))

        session.awaits_confirmation = kind != "plain"
        if kind == "plain":
            self.pending = None
        else:
            self.begin_or_extend(session, kind)

        self.running = result
        candidate.discard()

    def begin_or_extend(self, session, kind):
        self.pending = pending = self.pending or Pending(session, self.running)
        pending.owner = session
        pending.is_persistent |= kind == "persist"
        pending.is_short = kind == "short"
        pending.witnesses = set(range(self.setup.members))

        if session.private:
            earlier = pending.contributions.get(session, {})
            pending.contributions[session] = {**earlier, **session.private.net_writes()}

    def cancel(self, session, persist_id=None):
        faults = self.cannot_continue(session, persist_id) | self.in_use(session, "running")
        refuse(faults | (set() if self.pending else {"operation-failed"}))
        self.roll_back()

    def roll_back(self):
        undone, self.pending = self.pending, None
        self.running = undone.before

        # Standards: "a rollback while the shared candidate has edits".
        candidate = self.shared
        if candidate.trial is undone:
            candidate.undone = differences(self.running, candidate.base)
            candidate.base, candidate.trial = self.running, None
            candidate.is_vague = "w" in candidate.writes and not candidate.has_own_w

        # Standards: "private candidates" get their changes back.
        for session, writes in undone.contributions.items():
            if writes:
                own = session.private
                own.writes, own.is_replaced = {**writes, **own.net_writes()}, False
                own.base, own.has_own_w = self.running, True
                own.is_vague = own.writes.get("w", "") == self.running.get("w")

    def close(self, session):
        self.sessions.remove(session)
        if self.pending and self.pending.owner is session and not self.pending.is_persistent:
            self.roll_back()

        for store in ("running", "startup", "candidate"):
            holder = self.candidate(session).holder if store == "candidate" else self.holders[store]
            if holder is session:
                self.unlock(session, store)

    def restart(self, member):
        for session in [it for it in self.sessions if it.member == member]:
            self.close(session)

        if self.setup.members == 1:
            self.shared.discard()

        # Standards: "a restart while a confirmed commit is pending".
        if self.pending:
            self.pending.witnesses.discard(member)
            if not self.pending.witnesses:
                self.roll_back()

        if self.setup.has_startup:
            self.running = self.startup
