//! Simulated participants. They accept, reject, amend or answer late, and check what they are told
//! (S15).

use super::applications::ApplicationMix;
use crate::agent::effects::Effects;
use crate::agent::member::participants::LocalParticipant;
use crate::raft::{LogPosition, SplitMix64};
use crate::replication::apply::Position;
use crate::replication::entry::Decision;
use crate::replication::state::{Member, State};
use crate::sim::checks::history::History;
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::environment::node::SimProcess;
use crate::sim::pair::DRIVER;
use crate::sim::scripted::validators::FIRST_VALIDATOR;
use crate::sim::world::{MS, World, WorldEvent};
use quorate_model::api::hook::{CallId, Hook, HookAnswer, HookCall, ParticipantId, ProposedChange};
use quorate_model::base::ids::{Digest, Incarnation, Revision, Term};
use quorate_model::yang::tree::Tree;
use std::collections::{BTreeSet, VecDeque};

/// The time that a participant has to answer, in milliseconds.
const DEADLINE_MS: u64 = 200;
/// The longest duration of a slow start, in microseconds.
const SLOW_START_US: u64 = 3_000 * MS;

/// A participant in one process of a node.
pub(in crate::sim) struct SimParticipant {
    registration: LocalParticipant,
    /// The latest configuration that it has received.
    configuration: Option<(Revision, Tree)>,
    /// The changes that it has prepared, oldest first.
    prepared: VecDeque<PreparedChange>,
    /// True if the next commit is of a change from its pipeline.
    is_decided: bool,
}

struct PreparedChange {
    call: CallId,
    term: Term,
    after: Tree,
}

/// Returns whether the participants have pipelines in the run with this seed.
pub(in crate::sim) fn have_pipelines(seed: u64) -> bool {
    seed >= 2_000 && (seed % 20 == 7 || seed % 60 == 18)
}

impl SimParticipant {
    /// Creates `count` participants for a node.
    pub(in crate::sim) fn all(count: u32, seed: u64) -> Vec<SimParticipant> {
        (0..count).map(|number| SimParticipant::new(number, have_pipelines(seed))).collect()
    }

    fn new(number: u32, has_pipeline: bool) -> Self {
        let registration = LocalParticipant {
            id: ParticipantId(number),
            name: format!("p{number}"),
            paths: Vec::new(),
            priority: i32::try_from(number).unwrap_or(0),
            deadline_ms: DEADLINE_MS,
            rewrites: number == 1 && !has_pipeline,
            has_pipeline,
        };
        Self { registration, configuration: None, prepared: VecDeque::new(), is_decided: false }
    }

    pub(in crate::sim) fn registration(&self) -> LocalParticipant {
        self.registration.clone()
    }

    /// Returns whether it has received a configuration.
    pub(in crate::sim) fn is_configured(&self) -> bool {
        self.configuration.is_some()
    }

    /// Returns the latest configuration that it has received.
    pub(in crate::sim) fn configuration(&self) -> Option<&Tree> {
        self.configuration.as_ref().map(|(_, tree)| tree)
    }

    /// Returns whether this is the latest configuration that it has received.
    pub(in crate::sim) fn uses(&self, view: &Tree) -> bool {
        self.configuration.as_ref().is_some_and(|(_, tree)| tree == view)
    }

    /// Receives a complete configuration, at the start or again later.
    fn started(&mut self, revision: Revision, tree: Tree) {
        self.configuration = Some((revision, tree));
        self.prepared.clear();
    }

    /// Prepares a change, which must be made on the newest prepared one. Returns whether there is one.
    fn prepare(
        &mut self,
        call: CallId,
        term: Term,
        change: ProposedChange,
    ) -> Result<bool, Violation> {
        let below = self.prepared.back();
        let fits =
            below.is_none_or(|it| self.registration.has_pipeline && it.after == change.before);
        ensure("S5", fits, || "a participant was asked to prepare twice".to_owned())?;
        self.prepared.push_back(PreparedChange { call, term, after: change.after });
        Ok(self.prepared.len() > 1)
    }

    /// Releases a change. In a pipeline, it must be the newest one.
    fn abort(&mut self, of: CallId) -> Result<(), Violation> {
        if !self.registration.has_pipeline || self.prepared.back().is_some_and(|it| it.call == of) {
            self.prepared.pop_back();
        }
        ensure("S5", self.prepared.iter().all(|it| it.call != of), || {
            format!("call {} is aborted before those on top of it", of.0)
        })
    }

    /// Takes a change out of the pipeline for its commit. It must be the oldest one.
    fn decided(&mut self, of: CallId) -> Result<(), Violation> {
        let is_oldest = self.prepared.pop_front().is_some_and(|it| it.call == of);
        let is_only = !std::mem::replace(&mut self.is_decided, true);
        ensure("S5", is_oldest && is_only, || format!("call {} is decided out of turn", of.0))
    }

    /// Receives a committed change. Fails if its revision is not higher than that of the last
    /// change, or if the change was not made on the data that the participant has.
    fn committed(&mut self, revision: Revision, change: &ProposedChange) -> Result<(), Violation> {
        let name = &self.registration.name;
        let Some((last, tree)) = &self.configuration else {
            return Err(Violation::new(
                "S15",
                format!("{name} is told of revision {revision} before its start"),
            ));
        };
        // A provisional change, and its end, make no revision.
        let is_outside_log = change.is_provisional || change.origin.is_empty();
        let follows =
            (revision > *last || is_outside_log && revision == *last) && *tree == change.before;
        ensure("S15", follows, || {
            format!(
                "{name} has revision {last}, but the next change leads from other data to \
                 {revision}"
            )
        })?;
        self.configuration = Some((revision, change.after.clone()));
        if !self.registration.has_pipeline {
            self.prepared.clear();
        }
        ensure("S5", std::mem::take(&mut self.is_decided) || self.prepared.is_empty(), || {
            format!("revision {revision} overtakes a prepared change")
        })
    }
}

impl History {
    /// Checks that the participants were asked before a change was committed (S2). This applies to
    /// all participants that had started, if the leader could reach their member, and if its view is
    /// among the `changed` ones.
    pub(in crate::sim) fn check_validated(
        &mut self,
        position: Position,
        decision: &Decision,
        changed: &[(Term, Digest, Incarnation)],
        before: &State,
    ) -> Result<(), Violation> {
        let Position { index, term } = position;
        let Some(reach) = self.reachable_members.get(&LogPosition { index, term }) else {
            return Ok(());
        };
        let is_up = |it: &Incarnation| before.member(*it).is_some_and(|member| member.is_up);
        let asked = reach.iter().copied().filter(is_up).collect();
        self.verdicts.revisions.insert(Revision(before.revision.0 + 1), (term, asked));
        let votes = |member: &&Member| {
            let mut all = member.participants.iter();
            member.is_up && all.any(|it| it.has_started && it.kind.is_linked())
        };
        let mut voters = before.members.iter().filter(votes).map(|member| member.incarnation);
        let skipped = voters.find(|it| {
            reach.contains(it)
                && !self.validation_requests.contains(&(term, decision.result_digest, *it))
                && !self.view_validation_requests.contains(&(decision.request.txid, *it))
                && changed
                    .iter()
                    .any(|view| view.2 == *it && !self.validation_requests.contains(view))
        });
        ensure("S2", skipped.is_none(), || {
            format!("{index} was decided without the participants of {skipped:?}")
        })
    }
}

impl World {
    /// Decides whether the participant rejects the call. Within one term, it gives the same answer
    /// for the same change, until the run ends all refusals. If it rejects a change that needs the
    /// consent of all participants, the change must fail (S2).
    fn decide_refusal(&mut self, n: usize, call: &HookCall) -> bool {
        let (stage, change) = match &call.call {
            Hook::Validate { change, .. } => (1, change),
            Hook::Prepare { change, .. } => (2, change),
            Hook::Rewrite { .. } => return self.rng.below(100) < self.profile.refusal_rate,
            Hook::Start { .. }
            | Hook::Commit { .. }
            | Hook::Abort { .. }
            | Hook::Decided { .. }
            | Hook::Validating
            | Hook::Late { .. }
            | Hook::Role(_)
            | Hook::Refused => return false,
        };
        let Some(process) = &self.nodes[n].process else { return false };
        let inspection = process.agent.inspect();
        let term = inspection.validation_term.unwrap_or(inspection.term);
        let result = self.model.digest(&change.after);
        let member = self.nodes[n].incarnation;
        self.oracle.history.validation_requests.insert((term, result, member));
        let who = format!("{n} {} {stage} {term} {result}", call.participant.0);
        let mut rng = SplitMix64::new(u64::from(crc32fast::hash(who.as_bytes())));
        let refuses = rng.below(100) < self.profile.refusal_rate;

        let vetoes = self.oracle.history.vetoes.entry((term, result, member)).or_default();
        if refuses {
            vetoes.insert((call.participant, stage));
        } else {
            vetoes.remove(&(call.participant, stage));
        }
        refuses
    }

    /// Remembers the members to which a leader was connected all the time while it created these
    /// entries.
    pub(in crate::sim) fn record_reachable(&mut self, n: usize, effects: &Effects) {
        let own = self.nodes[n].incarnation;
        let Some(process) = &mut self.nodes[n].process else { return };
        let new = std::mem::take(&mut process.new_peers);
        let inspection = process.agent.inspect();
        if self.participants == 0 && self.profile.app_mix == ApplicationMix::Absent {
            return;
        }
        let reach: BTreeSet<Incarnation> =
            inspection.connected_peers.difference(&new).copied().chain([own]).collect();
        let entries = effects.persist.iter().flat_map(|persist| &persist.write.entries);
        for entry in entries.filter(|entry| Some(entry.term) == inspection.leader_term) {
            let position = LogPosition { index: entry.index, term: entry.term };
            self.oracle.history.reachable_members.insert(position, reach.clone());
        }
    }

    /// Handles a call to a participant.
    pub(in crate::sim) fn call_participant(
        &mut self,
        n: usize,
        call: HookCall,
    ) -> Result<(), Violation> {
        if call.participant == DRIVER {
            self.call_driver(n, &call.call);
            return Ok(());
        }
        if (FIRST_VALIDATOR..ParticipantId::APPLICATIONS).contains(&call.participant) {
            self.call_validator(n, call.call);
            return Ok(());
        }
        if call.participant >= ParticipantId::FIRST_CONNECTION {
            if self.profile.app_mix == ApplicationMix::Absent {
                return Ok(());
            }
            self.trace(format_args!("{n} calls p{}: {}", call.participant.0, brief(&call.call)));
            return self.call_application(n, call);
        }
        let draw = self.rng.below(100);
        let refuses = self.decide_refusal(n, &call);
        self.trace(format_args!("{n} calls p{}: {}", call.participant.0, brief(&call.call)));
        let Some(process) = &mut self.nodes[n].process else { return Ok(()) };
        let number = usize::try_from(call.participant.0).expect("a small number");
        // A start may take long, because only the clients of this node wait for it.
        let is_start = matches!(call.call, Hook::Start { .. });
        let late_us = if is_start { SLOW_START_US } else { 2 * DEADLINE_MS * MS };
        let rejection = || HookAnswer::No("rejected by the simulation".to_owned());
        let (id, answer) = match call.call {
            Hook::Start { id, revision, tree, .. } => {
                process.participants[number].started(revision, tree);
                (id, HookAnswer::Yes)
            }
            Hook::Commit { revision, change, .. } => {
                process.participants[number].committed(revision, &change)?;
                return self.update_links(n, &change);
            }
            Hook::Abort { call_id: of } => return process.participants[number].abort(of),
            Hook::Decided { call_id: of } => return process.participants[number].decided(of),
            Hook::Validating | Hook::Late { .. } | Hook::Refused | Hook::Role(_) => return Ok(()),
            Hook::Rewrite { id, .. } if draw >= 85 => {
                let stamp = self.next_value(n);
                let edit = self.model.set(crate::sim::model::EditTarget::Stamp, &stamp);
                (id, HookAnswer::Amend(edit))
            }
            Hook::Rewrite { id, .. } | Hook::Validate { id, .. } if !refuses => {
                (id, HookAnswer::Yes)
            }
            Hook::Prepare { id, change } => {
                let (participant, inspection) =
                    (&mut process.participants[number], process.agent.inspect());
                if !refuses || participant.registration.has_pipeline {
                    let term = inspection.validation_term.unwrap_or(inspection.term);
                    self.oracle.counts.stacked += u64::from(participant.prepare(id, term, change)?);
                }
                (id, if refuses { rejection() } else { HookAnswer::Yes })
            }
            Hook::Rewrite { id, .. } | Hook::Validate { id, .. } => (id, rejection()),
        };
        let late = self.rng.below(100) < 4 && self.profile.refusal_rate > 0;
        let takes = if late { late_us } else { self.rng.below(20 * MS) };
        self.for_process(n, takes, |node, process| WorldEvent::Hook {
            node,
            process,
            call: id,
            answer,
        });
        Ok(())
    }
}

/// Returns a short description of a call.
fn brief(call: &Hook) -> String {
    match call {
        Hook::Start { revision, .. } => format!("start at {revision}"),
        Hook::Rewrite { id, .. } => format!("rewrite, call {}", id.0),
        Hook::Validate { id, .. } => format!("validate, call {}", id.0),
        Hook::Prepare { id, .. } => format!("prepare, call {}", id.0),
        Hook::Commit { revision, .. } => format!("commit {revision}"),
        Hook::Abort { .. } => "abort".to_owned(),
        Hook::Decided { .. } => "decided".to_owned(),
        Hook::Validating => "voting".to_owned(),
        Hook::Late { .. } => "late".to_owned(),
        Hook::Refused => "refused".to_owned(),
        Hook::Role(order) => format!("{:?}", order.step),
    }
}

impl SimProcess {
    /// Checks that no participant still holds a change that a later term has made void.
    pub(in crate::sim) fn check_prepared(&self) -> Result<(), Violation> {
        let applied = self.agent.inspect().applied;
        let prepared = self.participants.iter().flat_map(|it| &it.prepared);
        let held = prepared.map(|it| it.term).find(|term| *term < applied.term);
        ensure("S5", held.is_none(), || {
            format!("a change prepared in term {held:?} is still held at {applied:?}")
        })
    }
}
