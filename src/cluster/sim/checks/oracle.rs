//! Checks the properties of `PROTOCOL.md` for every node after every step. The safety
//! properties are `S1` to `S21`, and the liveness properties are `V1` to `V8`.

use super::electorate::Electorate;
use super::feed::EventLogs;
use super::history::{EffectKind, History};
use crate::agent::inspect::Inspection;
use crate::limits::ACK_TIMEOUT_MS;
use crate::raft::{LogEntry, LogPosition};
use crate::replication::state::State;
use crate::rules::Rules;
use crate::sim::environment::node::Node;
use crate::sim::model::Model;
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::ids::{Incarnation, LogIndex, Revision, SessionKey, Term};
use quorate_model::datastore::running::Running;
use quorate_model::state::view::View;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// A property that did not hold.
#[derive(Debug, Clone)]
pub struct Violation {
    /// The property of `PROTOCOL.md`: `S1` to `S21`, `V1` to `V8`, or `U0`. For other failures,
    /// `fatal` or `panic`.
    pub property: &'static str,
    /// A description of the violation.
    pub what: String,
}

impl Violation {
    pub(in crate::sim) fn new(property: &'static str, what: impl Into<String>) -> Self {
        Self { property, what: what.into() }
    }
}

/// Returns a violation with this text unless `holds` is true.
pub(in crate::sim) fn ensure(
    property: &'static str,
    holds: bool,
    what: impl FnOnce() -> String,
) -> Result<(), Violation> {
    if holds { Ok(()) } else { Err(Violation::new(property, what())) }
}

/// The fate of a value, according to the reply to its request: it may be committed, must be, or
/// must not be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::sim) enum Fate {
    /// There was no reply, or the outcome is unknown.
    Maybe,
    /// The reply was ok.
    Must,
    /// The reply was an error.
    Never,
}

/// The data that the checks have to remember.
pub(in crate::sim) struct Oracle {
    pub(in crate::sim) history: History,
    pub(in crate::sim) events: EventLogs,
    model: Model,
    leaders: BTreeMap<Term, usize>,
    /// The checksum of every entry that any node has written. If two nodes have the same position,
    /// the checksum must be the same.
    written: BTreeMap<LogPosition, u32>,
    revisions: BTreeMap<Revision, Running>,
    /// The expected fate of each value, according to the replies.
    pub(in crate::sim) fates: BTreeMap<String, Fate>,
    /// The highest revision that was acknowledged to a client.
    pub(in crate::sim) acknowledged: Revision,
    /// The highest acknowledged revision that all readers must see. The policy `majority` does not
    /// promise this.
    pub(in crate::sim) visible_revision: Revision,
    replies: BTreeMap<(SessionKey, EffectKind), Told>,
    pub(in crate::sim) counts: Counts,
}

/// The replies to the requests of one kind in one session.
#[derive(Debug, Clone, Copy, Default)]
struct Told {
    ok: u64,
    unknown: u64,
}

/// Counts what has happened in a run. A run in which nothing happens proves nothing.
#[derive(Debug, Clone, Copy, Default)]
pub struct Counts {
    /// Requests that were answered ok.
    pub acknowledged: u64,
    /// Requests that were answered with an error.
    pub refused: u64,
    /// Requests without a reply, or with an unknown outcome.
    pub unknown: u64,
    /// Edits with an idempotency key that were repeated.
    pub repeated: u64,
    /// Reads.
    pub reads: u64,
    /// Reads that needed a read index.
    pub proven: u64,
    /// Crashes of nodes.
    pub crashes: u64,
    /// Terms with a leader.
    pub leaders: u64,
    /// Members that were declared lost.
    pub lost: u64,
    /// Nodes that joined.
    pub joined: u64,
    /// Members that were removed.
    pub removed: u64,
    /// Joint changes, which make several learners voters at once.
    pub joint: u64,
    /// Successful transfers of leadership.
    pub transfers: u64,
    /// Changes of policy.
    pub policies: u64,
    /// Changes of the holder of the virtual address.
    pub address_changes: u64,
    /// Requests to raise the feature level that were answered with ok.
    pub upgrades: u64,
    /// Snapshots that were sent to other nodes.
    pub snapshots_sent: u64,
    /// Evaluations that ran outside the agent's thread.
    pub evaluations: u64,
    /// Long writes to the log, outside the agent's thread.
    pub long_writes: u64,
    /// Times at which a receipt has held the reads of a member.
    pub held: u64,
    /// Changes that an application prepared on top of an undecided one.
    pub stacked: u64,
    /// Edits of applications that were answered ok.
    pub own_edits: u64,
    /// Requests about node-local data that were answered ok.
    pub in_views: u64,
    /// Changes that were refused because of the view of another member.
    pub other_views: u64,
    /// Provisional changes.
    pub provisional: u64,
    /// Terms in which a witness led only to replicate its log and hand over.
    pub witness_terms: u64,
    /// Separations by a change, which the members ended by falling back.
    pub separations: u64,
    /// Takeovers.
    pub takeovers: u64,
    /// Planned stops of the cards of a pair.
    pub stops: u64,
    /// Fences after which a card went on alone.
    pub failovers: u64,
    /// Fences that reported a failure.
    pub failed_fences: u64,
}

impl std::ops::AddAssign for Counts {
    fn add_assign(&mut self, other: Self) {
        self.acknowledged += other.acknowledged;
        self.refused += other.refused;
        self.unknown += other.unknown;
        self.repeated += other.repeated;
        self.reads += other.reads;
        self.proven += other.proven;
        self.crashes += other.crashes;
        self.leaders += other.leaders;
        self.lost += other.lost;
        self.joined += other.joined;
        self.removed += other.removed;
        self.joint += other.joint;
        self.transfers += other.transfers;
        self.policies += other.policies;
        self.address_changes += other.address_changes;
        self.upgrades += other.upgrades;
        self.snapshots_sent += other.snapshots_sent;
        self.evaluations += other.evaluations;
        self.long_writes += other.long_writes;
        self.held += other.held;
        self.stacked += other.stacked;
        self.own_edits += other.own_edits;
        self.in_views += other.in_views;
        self.other_views += other.other_views;
        self.provisional += other.provisional;
        self.witness_terms += other.witness_terms;
        self.separations += other.separations;
        self.takeovers += other.takeovers;
        self.stops += other.stops;
        self.failovers += other.failovers;
        self.failed_fences += other.failed_fences;
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} ok, {} refused, {} unknown, {} repeated, {} reads, {} of them with a read index, \
             {} crashes, {} leaders, {} lost, {} joined, {} removed, {} joint changes, \
             {} transfers, {} policies, {} upgrades, {} snapshots sent, {} background evaluations, \
             {} long writes, {} holds for receipts, \
             {} stacked votes, {} edits of applications, {} changes in views, \
             {} refused for other views, {} provisional, {} terms of witnesses, {} separations, \
             {} takeovers, {} changes of the address, {} stops, {} failovers, {} failed fences",
            self.acknowledged,
            self.refused,
            self.unknown,
            self.repeated,
            self.reads,
            self.proven,
            self.crashes,
            self.leaders,
            self.lost,
            self.joined,
            self.removed,
            self.joint,
            self.transfers,
            self.policies,
            self.upgrades,
            self.snapshots_sent,
            self.evaluations,
            self.long_writes,
            self.held,
            self.stacked,
            self.own_edits,
            self.in_views,
            self.other_views,
            self.provisional,
            self.witness_terms,
            self.separations,
            self.takeovers,
            self.address_changes,
            self.stops,
            self.failovers,
            self.failed_fences
        )
    }
}

/// The answer ok to the change that sets `value`.
#[derive(Clone, Copy)]
pub(in crate::sim) struct OkReply<'a> {
    pub(in crate::sim) value: &'a str,
    pub(in crate::sim) fence: Option<LogIndex>,
    pub(in crate::sim) waited_us: u64,
}

impl Oracle {
    pub(in crate::sim) fn new(
        model: Model,
        rules: Rules,
        state: State,
        founders: BTreeSet<Incarnation>,
    ) -> Self {
        Self {
            history: History::new(model.clone(), rules, state, founders),
            model,
            events: EventLogs::default(),
            leaders: BTreeMap::new(),
            written: BTreeMap::new(),
            revisions: BTreeMap::new(),
            fates: BTreeMap::new(),
            acknowledged: Revision(0),
            visible_revision: Revision(0),
            replies: BTreeMap::new(),
            counts: Counts::default(),
        }
    }

    /// Checks an entry that a node writes: an index and a term identify exactly one entry (S17).
    pub(in crate::sim) fn check_written(
        &mut self,
        n: usize,
        entry: &LogEntry,
    ) -> Result<(), Violation> {
        let position = LogPosition { index: entry.index, term: entry.term };
        let bytes = crc32fast::hash(&entry.data);
        let first = *self.written.entry(position).or_insert(bytes);
        ensure("S17", first == bytes, || format!("{n} has a different entry at {position:?}"))
    }

    /// Checks a node after a step.
    pub(in crate::sim) fn check_node(
        &mut self,
        time: u64,
        n: usize,
        nodes: &mut [Node],
    ) -> Result<(), Violation> {
        let node = &nodes[n];
        let Some(process) = &node.process else { return Ok(()) };
        let inspection = process.agent.inspect();
        if inspection.applied.index > process.compared_index {
            self.check_applied(time, n, &inspection, nodes)?;
            // Compare large parts only every 16 entries. A difference in them does not disappear.
            let whole = inspection.applied.index.0 / 16 != process.compared_index.0 / 16;
            let own = node.incarnation;
            self.compare_state(n, own, &inspection, whole)?;
        }
        self.counts.lost = self.history.lost;
        self.counts.joined = self.history.joined;
        self.counts.removed = self.history.removed;
        self.counts.joint = self.history.joint;
        if let Some(term) = inspection.leader_term {
            self.check_leader(n, term, nodes)?;
        }
        let applied = inspection.applied.index;
        nodes[n].applied = nodes[n].applied.max(applied);
        if let Some(process) = &mut nodes[n].process {
            process.compared_index = applied;
        }
        Ok(())
    }

    /// Checks the entries that the node has applied since the last check: all nodes must apply the
    /// same (S17).
    fn check_applied(
        &mut self,
        time: u64,
        n: usize,
        inspection: &Inspection<'_>,
        nodes: &[Node],
    ) -> Result<(), Violation> {
        let Some(process) = &nodes[n].process else { return Ok(()) };
        let mut index = LogIndex(process.compared_index.0 + 1);
        while index <= inspection.applied.index {
            match nodes[n].journal.entry(index) {
                Some(entry) => self.history.record_applied(time, n, inspection.term, entry)?,
                // The entry was part of a snapshot.
                None => ensure("S17", self.history.len() >= index.0, || {
                    format!("{n} has applied entry {index}, which is not known to be committed")
                })?,
            }
            index = LogIndex(index.0 + 1);
        }
        Ok(())
    }

    /// Checks that nodes with the same applied index have the same state (S14, S1).
    fn compare_state(
        &mut self,
        n: usize,
        own: Incarnation,
        inspection: &Inspection<'_>,
        whole: bool,
    ) -> Result<(), Violation> {
        let state = inspection.state;
        let digest = state.running.digest(&self.model.schema);
        let first = self.revisions.entry(state.revision).or_insert_with(|| state.running.clone());
        ensure("S7", first.digest(&self.model.schema) == digest, || {
            format!("{n} has other data in revision {}", state.revision)
        })?;
        if !inspection.conf_state.contains(own) {
            // A removed member stops while it applies this entry.
            return Ok(());
        }
        let Some(reference) = self.history.state(inspection.applied.index) else { return Ok(()) };
        let electorate = self.history.electorate(inspection.applied.index);
        let same = inspection.conf_state.voters.iter().eq(&electorate.voters)
            && inspection.conf_state.voters_outgoing.iter().eq(&electorate.before);
        ensure("S18", same, || {
            format!(
                "{n} has the wrong voters at {}: {:?}",
                inspection.applied.index, inspection.conf_state
            )
        })?;
        let difference = difference(reference, state, whole);
        ensure("S14", difference.is_none(), || {
            let what = difference.unwrap_or_default();
            format!("{n} differs from the others at {}: {what}", inspection.applied.index)
        })
    }

    /// Checks that each term has only one leader, and that it has all entries that were committed
    /// before (S17).
    fn check_leader(&mut self, n: usize, term: Term, nodes: &[Node]) -> Result<(), Violation> {
        let leader = *self.leaders.entry(term).or_insert(n);
        ensure("S17", leader == n, || format!("{leader} and {n} are both leaders in term {term}"))?;
        self.counts.leaders = u64::try_from(self.leaders.len()).unwrap_or(u64::MAX);
        match self.history.last_before(term) {
            Some(last) => ensure("S17", nodes[n].journal.has(last), || {
                format!(
                    "{n} is the leader in term {term}, but does not have the committed entry \
                     {last:?}"
                )
            }),
            None => Ok(()),
        }
    }

    /// Checks an acknowledged change: it must be committed, durable on a majority, and applied on
    /// the node that answers (S8, S12, S20). With the policy `FullySynchronous`, all voters must
    /// have applied it (S2).
    pub(in crate::sim) fn check_ok(
        &mut self,
        n: usize,
        nodes: &[Node],
        OkReply { value, fence, waited_us }: OkReply<'_>,
    ) -> Result<Revision, Violation> {
        self.fates.insert(value.to_owned(), Fate::Must);
        let Some(position) = self.history.position_of(value) else {
            return Err(Violation::new(
                "S12",
                format!("{value} was acknowledged, but is not committed"),
            ));
        };
        let applied =
            nodes[n].process.as_ref().map(|process| process.agent.inspect().applied.index);
        ensure("S8", applied.is_some_and(|applied| applied >= position.index), || {
            format!("{n} acknowledges {position:?}, but has only applied {applied:?}")
        })?;
        let holds = |node: &Node| node.journal.is_durable(position);
        let holders: BTreeSet<Incarnation> =
            nodes.iter().filter(|node| holds(node)).map(|node| node.incarnation).collect();
        let on_majority =
            |electorate: &Electorate| electorate.is_quorum(|member| holders.contains(&member));
        // After a fence, one card commits its whole log (P4).
        let has_forced = |node: &Node| {
            let forced = node.card.forced_entry.filter(|forced| forced.index > position.index);
            holds(node) && forced.is_some_and(|forced| node.journal.is_durable(forced))
        };
        // The membership may have changed in the meantime.
        let durable = on_majority(self.history.electorate(position.index))
            || on_majority(self.history.electorate_before(position.index))
            || on_majority(self.history.last_electorate())
            || nodes.iter().any(has_forced);
        ensure("S20", durable, || {
            format!(
                "{value} was acknowledged, but of {} nodes only {holders:?} have {position:?}",
                nodes.len()
            )
        })?;
        let revision = self.history.revision_at(position.index);
        self.acknowledged = self.acknowledged.max(revision);
        if self.history.policy_at(position.index) != Policy::Majority {
            self.visible_revision = self.visible_revision.max(revision);
        }
        // If another policy was in force for a moment, the leader did not have to wait for absent
        // members.
        if self.history.policies_since(position.index).all(|it| it == Policy::FullySynchronous)
            && waited_us < ACK_TIMEOUT_MS * 900
        {
            let voters = &self.history.last_electorate().voters;
            let counts = |node: &&Node| voters.contains(&node.incarnation);
            let behind = nodes.iter().filter(counts).find(|node| node.applied < position.index);
            ensure("S2", behind.is_none(), || {
                let name = behind.map(|node| &node.name);
                format!("{value} was acknowledged, but {name:?} has not applied {position:?}")
            })?;
        }
        if let Some(fence) = fence {
            self.history.check_lock_held(fence, position.index)?;
        }
        Ok(revision)
    }

    /// Returns the latest term that had a leader.
    pub(in crate::sim) fn last_term(&self) -> Term {
        self.leaders.keys().next_back().copied().unwrap_or(Term(0))
    }

    /// Checks a successful transfer of leadership: `n` must have been the leader in the term
    /// `requested_term` or later.
    pub(in crate::sim) fn check_transfer(
        &self,
        n: usize,
        requested_term: Term,
    ) -> Result<(), Violation> {
        let led = self.leaders.range(requested_term..).any(|(_, leader)| *leader == n);
        ensure("S12", led, || {
            format!("the transfer to {n} was acknowledged, but {n} did not become the leader")
        })
    }

    /// Records the reply to a request that writes no value. If it was ok, the request must have
    /// taken effect (S12).
    pub(in crate::sim) fn record_reply(
        &mut self,
        session: SessionKey,
        what: EffectKind,
        ok: bool,
    ) -> Result<(), Violation> {
        let told = self.replies.entry((session, what)).or_default();
        if !ok {
            told.unknown += 1;
            return Ok(());
        }
        told.ok += 1;
        let (least, times) = (told.ok, self.history.effect_count(session, what));
        ensure("S12", times >= least, || {
            format!("{session:?}: {what:?} was acknowledged, but did not take effect")
        })
    }

    /// Records that a request was rejected. Its value must never be committed (S12).
    pub(in crate::sim) fn record_refusal(&mut self, value: &str) -> Result<(), Violation> {
        self.fates.insert(value.to_owned(), Fate::Never);
        let position = self.history.position_of(value);
        ensure("S12", position.is_none(), || {
            format!("{value} was rejected, but is committed at {position:?}")
        })
    }

    /// Checks that a reader sees the data of a committed revision (S8).
    pub(in crate::sim) fn check_read(
        &mut self,
        member: &str,
        revision: Revision,
        view: &View,
    ) -> Result<(), Violation> {
        self.counts.reads += 1;
        let known = self.revisions.get(&revision).map(|running| running.view(member));
        let is_provisional = || {
            (view.cluster.own_data.is_provisional || view.cluster.before_unconfirmed.is_some())
                && view.cluster.leader.is_none()
        };
        ensure("S8", known.as_ref() == Some(&view.running) || is_provisional(), || {
            format!("{member} shows wrong data as revision {revision}")
        })
    }

    /// Checks at the end that each value is committed as often as the replies allow (S6, S12, S13).
    pub(in crate::sim) fn check_at_end(&self) -> Result<(), Violation> {
        for (value, fate) in &self.fates {
            let times = self.history.commit_count(value);
            let (property, fits) = match fate {
                Fate::Never => ("S12", times == 0),
                Fate::Must if times == 0 => ("S6", false),
                Fate::Must | Fate::Maybe => ("S13", times <= 1),
            };
            ensure(property, fits, || {
                format!("{value}: expected {fate:?}, but it was committed {times} times")
            })?;
        }
        for ((session, what), told) in &self.replies {
            let times = self.history.effect_count(*session, *what);
            // An ordinary commit of the owner also confirms.
            let most = told.ok + told.unknown;
            let fits = times >= told.ok && (times <= most || *what == EffectKind::Confirm);
            ensure("S13", fits, || {
                format!("{session:?} {what:?}: {told:?}, but it took effect {times} times")
            })?;
        }
        Ok(())
    }
}

/// Returns the first part in which two states differ. Without `whole`, compares only the length of
/// large parts.
fn difference(a: &State, b: &State, whole: bool) -> Option<&'static str> {
    let confirmed = |state: &State| {
        state.confirmed.as_ref().map(|pending| {
            let base = pending.base.clone();
            let owner = (pending.owner, pending.holder.clone());
            let head = (pending.generation, pending.persist_id.clone(), owner);
            (head, base, pending.base_revision, pending.timeout_s, pending.alive_boots.clone())
        })
    };
    let parts = [
        ("revision", a.revision == b.revision),
        ("feature level", a.level == b.level),
        ("configuration", a.running == b.running),
        ("members", a.members == b.members),
        ("locks", a.locks == b.locks),
        ("confirmed commit", confirmed(a) == confirmed(b)),
        ("outcomes", a.committed_txs.len() == b.committed_txs.len()),
        ("outcomes of locks", a.applied_requests.len() == b.applied_requests.len()),
        ("names", a.idempotency_keys.len() == b.idempotency_keys.len()),
        ("time", a.time == b.time),
        ("history", a.history.len() == b.history.len()),
        ("session-ids", a.next_session_id == b.next_session_id),
        ("schema", a.schema_id == b.schema_id),
        ("incarnations", a.next_incarnation == b.next_incarnation),
        ("policy", a.policy == b.policy),
        ("read-only", a.is_read_only == b.is_read_only),
        ("voting site", a.voting_site == b.voting_site),
        ("candidate", a.candidate == b.candidate),
        ("lost edits", a.lost_edits == b.lost_edits),
        ("host keys", a.host_keys == b.host_keys),
        ("validators", a.validators == b.validators),
        ("web logins", a.web_logins == b.web_logins),
        ("tokens", a.tokens == b.tokens),
        ("cluster identity", a.cluster_identity == b.cluster_identity),
    ];
    let large = || {
        [
            ("outcomes", a.committed_txs == b.committed_txs),
            ("outcomes of locks", a.applied_requests == b.applied_requests),
            ("names", a.idempotency_keys == b.idempotency_keys),
            ("history", a.history == b.history),
        ]
    };
    let large = whole.then(large).into_iter().flatten();
    parts.into_iter().chain(large).find(|(_, same)| !same).map(|(what, _)| what)
}
