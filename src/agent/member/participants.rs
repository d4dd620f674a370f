//! The part of a member in the vote of participants on a change. The member asks its own
//! participants, in their order, and sends their answer to the leader (PROTOCOL M1, N1). The leader
//! asks its own participants in the same way.

use crate::agent::Agent;
use crate::agent::effects::ToPeer;
use crate::agent::member::MemberRole;
use crate::agent::member::opening::Delivered;
use crate::agent::question::QuestionId;
use crate::agent::question::{Question, changed_paths, concerns};
use crate::api::hook::{CallId, Hook, HookAnswer, HookCall, ParticipantId, Proposed};
use crate::base::ids::{Incarnation, Revision, Term};
use crate::base::limits::PREPARE_LEASE_MS;
use crate::base::policy::Policy;
use crate::base::rules::Rule;
use crate::base::time::{Now, Timestamp};
use crate::replication::apply::data_digest;
use crate::replication::message::{PeerMessage, Prepare, PrepareAsk, Verdict};
use crate::replication::state::RegisteredParticipant;
use crate::yang::path::{InstancePath, InstanceStep, Selector};
use crate::yang::schema::NodeId;
use crate::yang::tree::{Tree, decode_diff};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// A participant of this member.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct LocalParticipant {
    pub(crate) id: ParticipantId,
    pub(crate) name: String,
    /// Schema nodes. Changes at, below or above them concern the participant. If the list is empty,
    /// every change does.
    pub(crate) paths: Vec<Vec<NodeId>>,
    /// Participants with a lower priority are called first.
    pub(crate) priority: i32,
    pub(crate) deadline_ms: u64,
    pub(crate) rewrites: bool,
}

/// The kind of a call to a participant in a vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CallKind {
    Rewrite,
    Validate,
    Prepare,
}

/// A question that the participants are answering, or a change that they have prepared and that
/// waits for the decision.
struct Answering {
    leader: Incarnation,
    question: Question,
    to_ask: VecDeque<(CallKind, ParticipantId)>,
    asked: Option<OpenCall>,
    /// The participants that have prepared the change.
    prepared: Vec<ParticipantId>,
    /// The time at which the prepared change is released if no decision arrives.
    until: Timestamp,
}

/// A call that a participant has not answered yet.
#[derive(Clone, Copy)]
struct OpenCall {
    id: CallId,
    participant: ParticipantId,
    until: Timestamp,
}

/// The participants of this member.
pub(in crate::agent) struct Participants {
    registered: Vec<LocalParticipant>,
    /// `None` until the participants have got the configuration.
    pub(in crate::agent) delivered: Option<Delivered>,
    answering: Option<Answering>,
    /// A question about a change whose base revision is not applied here yet.
    early: Option<(Incarnation, Box<Prepare>)>,
    next_call: u64,
}

impl Participants {
    pub(in crate::agent) fn new(mut registered: Vec<LocalParticipant>) -> Self {
        registered.sort_by_key(|participant| (participant.priority, participant.id));
        Self { registered, delivered: None, answering: None, early: None, next_call: 1 }
    }

    /// Returns when the current call or the prepared change times out.
    pub(in crate::agent) fn deadline(&self) -> Option<Timestamp> {
        let answering = self.answering.as_ref()?;
        Some(answering.asked.map_or(answering.until, |call| call.until))
    }

    fn registration(&self, id: ParticipantId) -> Option<&LocalParticipant> {
        self.registered.iter().find(|participant| participant.id == id)
    }

    /// Returns all participants, in the order in which they are called.
    pub(in crate::agent) fn ids(&self) -> Vec<ParticipantId> {
        self.registered.iter().map(|participant| participant.id).collect()
    }

    /// Returns the name of a participant, for log lines and errors.
    pub(in crate::agent) fn name_of(&self, id: ParticipantId) -> &str {
        self.registration(id).map_or("", |known| &known.name)
    }

    /// Returns the id for the next call.
    pub(super) fn next_call(&mut self) -> CallId {
        let id = CallId(self.next_call);
        self.next_call = id.0.saturating_add(1);
        id
    }

    /// Drops the question that waits for its base revision.
    pub(super) fn forget_questions(&mut self) {
        self.early = None;
    }

    /// Returns whether the participant has processed the full configuration.
    fn has_started(&self, id: ParticipantId) -> bool {
        self.delivered.as_ref().is_some_and(|delivered| delivered.has_started(id))
    }

    /// Returns the participants that a change concerns, in the order in which they are called.
    fn concerned(&self, before: &Tree, after: &Tree) -> Vec<ParticipantId> {
        if self.registered.is_empty() {
            return Vec::new();
        }
        let changed = changed_paths(before, after);
        let concerned = self.registered.iter().filter(|known| concerns(&known.paths, &changed));
        concerned.map(|participant| participant.id).collect()
    }
}

impl Agent {
    /// Handles an event of the connection of an application.
    pub(in crate::agent) fn voter_event(
        &mut self,
        _: Now,
        id: ParticipantId,
        event: crate::api::hook::VoterEvent,
    ) {
        tracing::debug!(connection = id.0, ?event, "an application came or went");
    }

    /// Returns the registrations of the participants in the form for the log.
    pub(in crate::agent) fn registered_participants(&self) -> Vec<RegisteredParticipant> {
        let schema = &self.schema;
        let text = |nodes: &Vec<crate::yang::schema::NodeId>| {
            let steps =
                nodes.iter().map(|node| InstanceStep { node: *node, selector: Selector::None });
            crate::yang::path_text::print(schema, &InstancePath(steps.collect()))
        };
        let record = |known: &LocalParticipant| RegisteredParticipant {
            number: known.id.0,
            name: known.name.clone(),
            paths: known.paths.iter().map(text).collect(),
            priority: known.priority,
            deadline_ms: known.deadline_ms,
            rewrites: known.rewrites,
            has_started: self.member.participants.has_started(known.id),
        };
        self.member.participants.registered.iter().map(record).collect()
    }

    /// Handles a question of the leader to the participants of this member (PROTOCOL M1).
    pub(in crate::agent) fn prepare(&mut self, now: Now, from: Incarnation, prepare: Prepare) {
        let (term, base) = (prepare.term, prepare.base);
        let stale = term < self.node.term() || self.state.revision > base;
        if !stale && self.state.revision < base {
            self.member.participants.early = Some((from, Box::new(prepare)));
            return;
        }
        let Prepare { term, slot, base, base_digest, diff, user, session, ask, .. } = prepare;
        let id = QuestionId { term, slot, ask };
        if stale {
            return self.send_verdict(now, from, id, Verdict::Stale);
        }
        let before = self.state.view(self.parameters.incarnation).clone();
        if data_digest(&before, &self.schema) != base_digest {
            // The participants cannot vote on data that they do not have. When the change is in the
            // log, all members can see whether this member or the leader has the wrong data
            // (PROTOCOL F36). So this member agrees, to get the change into the log. It refuses if
            // the policy requires the agreement of every member, or if the change is only validated
            // and never gets into the log.
            let reason = "this member has other data than the leader";
            tracing::error!(
                revision = base.0,
                reason,
                "this member could not ask its participants about a change; the policy of the \
                 cluster determines whether it is committed without them"
            );
            let refuses =
                self.state.policy == Policy::FullySynchronous || ask == PrepareAsk::Validate;
            let verdict = if refuses {
                Verdict::No { participant: String::new(), reason: reason.to_owned() }
            } else {
                Verdict::Yes
            };
            return self.send_verdict(now, from, id, verdict);
        }
        let after = decode_diff(&diff, &*self.schema, before.seed)
            .map_err(|error| error.to_string())
            .and_then(|diff| diff.apply(&before).map_err(|error| error.to_string()));
        match after {
            Ok(after) => {
                let question = Question { term, slot, base, before, after, user, session, ask };
                self.member_asked(now, from, question);
            }
            Err(reason) => {
                let no = Verdict::No { participant: String::new(), reason };
                self.send_verdict(now, from, id, no);
            }
        }
    }

    /// Handles the question that waits for its base revision. To be called after an entry is
    /// applied.
    pub(super) fn prepare_early(&mut self, now: Now) {
        if let Some((from, prepare)) = self.member.participants.early.take() {
            self.prepare(now, from, *prepare);
        }
    }

    /// Begins to ask the participants of this member. Releases what they have prepared before.
    pub(in crate::agent) fn member_asked(
        &mut self,
        now: Now,
        leader: Incarnation,
        mut question: Question,
    ) {
        if let Some(delivered) = &self.member.participants.delivered {
            question.before = delivered.tree.clone();
        }
        let asked = question.id();
        if let Some(known) = &self.member.participants.answering {
            if known.question.id() == asked && known.asked.is_none() && known.to_ask.is_empty() {
                return self.send_verdict(now, leader, asked, Verdict::Yes);
            }
            if known.question.id() == asked
                || (known.question.term, known.question.slot) > (question.term, question.slot)
            {
                return;
            }
        }
        let concerned = self.member.participants.concerned(&question.before, &question.after);
        let (concerned, starting): (Vec<ParticipantId>, Vec<ParticipantId>) =
            concerned.into_iter().partition(|id| self.member.participants.has_started(*id));
        if starting.iter().any(|id| self.has_started_in_log(*id)) {
            // Do not answer. The leader waits, and asks again when the log says that these
            // participants are starting.
            return;
        }
        self.abort_prepared();
        let all = |phase| concerned.iter().map(move |id| (phase, *id));
        let to_ask: VecDeque<(CallKind, ParticipantId)> = match question.ask {
            PrepareAsk::Rewrite { participant } => {
                VecDeque::from([(CallKind::Rewrite, ParticipantId(participant))])
            }
            PrepareAsk::Validate => all(CallKind::Validate).collect(),
            PrepareAsk::Prepare => all(CallKind::Validate).chain(all(CallKind::Prepare)).collect(),
        };
        let until = now.monotonic.plus_ms(PREPARE_LEASE_MS);
        let prepared = Vec::new();
        self.member.participants.answering =
            Some(Answering { leader, question, to_ask, asked: None, prepared, until });
        self.ask_next(now);
    }

    /// Returns whether the participant has started according to the log, perhaps in an earlier
    /// boot.
    fn has_started_in_log(&self, id: ParticipantId) -> bool {
        let record = self.state.member(self.parameters.incarnation);
        let mut known = record.into_iter().flat_map(|member| member.participants.iter());
        known.any(|participant| participant.number == id.0 && participant.has_started)
    }

    fn ask_next(&mut self, now: Now) {
        let id = self.member.participants.next_call();
        let Some(answering) = &mut self.member.participants.answering else { return };
        let Some((phase, participant)) = answering.to_ask.pop_front() else {
            let (leader, slot) = (answering.leader, answering.question.id());
            if answering.question.ask != PrepareAsk::Prepare {
                self.member.participants.answering = None;
            }
            return self.send_verdict(now, leader, slot, Verdict::Yes);
        };
        let question = &answering.question;
        let change = Proposed {
            before: question.before.clone(),
            after: question.after.clone(),
            user: question.user.clone(),
            session: question.session,
            origin: "".into(),
        };
        let call = match phase {
            CallKind::Rewrite => Hook::Rewrite { id, change },
            CallKind::Validate => Hook::Validate { id, change },
            CallKind::Prepare => {
                answering.prepared.push(participant);
                Hook::Prepare { id, change }
            }
        };
        let deadline_ms =
            self.member.participants.registration(participant).map_or(0, |known| known.deadline_ms);
        if let Some(answering) = &mut self.member.participants.answering {
            let until = now.monotonic.plus_ms(deadline_ms);
            answering.asked = Some(OpenCall { id, participant, until });
        }
        self.effects.hooks.push(HookCall { participant, call });
    }

    /// Handles the answer of a participant.
    pub(in crate::agent) fn participant_answered(
        &mut self,
        now: Now,
        call: CallId,
        answer: HookAnswer,
    ) {
        if self.participant_started(now, call) {
            return;
        }
        let Some(answering) = &mut self.member.participants.answering else { return };
        let Some(OpenCall { participant, .. }) = answering.asked.take_if(|open| open.id == call)
        else {
            return;
        };
        match answer {
            HookAnswer::Yes => self.ask_next(now),
            HookAnswer::No(reason) | HookAnswer::Refuses { reason, .. } => {
                self.refuse(now, participant, reason)
            }
            HookAnswer::Amend(edit) => {
                if let Some(answering) = self.member.participants.answering.take() {
                    self.send_verdict(
                        now,
                        answering.leader,
                        answering.question.id(),
                        Verdict::Amend(edit),
                    );
                }
            }
        }
    }

    /// Handles timeouts. A participant that does not answer in time has refused. If no decision
    /// arrives in time, the prepared change is released.
    pub(in crate::agent) fn participant_deadline(&mut self, now: Now) {
        let Some(answering) = &mut self.member.participants.answering else { return };
        match answering.asked.take_if(|call| now.monotonic >= call.until) {
            Some(OpenCall { participant, .. }) => {
                let known = self.member.participants.registration(participant);
                let waited = known.map_or(0, |known| known.deadline_ms);
                self.refuse(now, participant, format!("it did not answer within {waited} ms"));
            }
            None if answering.asked.is_none() && now.monotonic >= answering.until => {
                self.abort_prepared();
            }
            None => {}
        }
    }

    fn refuse(&mut self, now: Now, participant: ParticipantId, reason: String) {
        let known = self.member.participants.registration(participant);
        let participant = known.map_or_else(String::new, |known| known.name.clone());
        let Some(answering) = &self.member.participants.answering else { return };
        let (leader, slot) = (answering.leader, answering.question.id());
        self.abort_prepared();
        self.send_verdict(now, leader, slot, Verdict::No { participant, reason });
    }

    fn send_verdict(&mut self, now: Now, to: Incarnation, question: QuestionId, verdict: Verdict) {
        if to == self.parameters.incarnation {
            return self.handle_vote(now, to, question, verdict);
        }
        let QuestionId { term, slot, ask } = question;
        let message = PeerMessage::Vote { term, slot, ask, verdict };
        self.effects.sends.push(ToPeer { to, message });
    }

    /// Handles the end of a vote without a decision.
    pub(in crate::agent) fn slot_aborted(&mut self, _now: Now, term: Term, slot: u64) {
        let is_this_slot = self
            .member
            .participants
            .answering
            .as_ref()
            .is_some_and(|known| (known.question.term, known.question.slot) == (term, slot));
        if is_this_slot {
            self.abort_prepared();
        }
        let early = &mut self.member.participants.early;
        early.take_if(|(_, prepare)| (prepare.term, prepare.slot) == (term, slot));
    }

    /// Releases what was prepared for a leader of an earlier term, because an entry of `term` is
    /// applied. No decision of the earlier leader can follow (PROTOCOL M1, S5).
    pub(super) fn end_prepared_before(&mut self, term: Term) {
        let is_old = self
            .member
            .participants
            .answering
            .as_ref()
            .is_some_and(|answering| answering.question.term < term);
        if is_old && self.rules.hold(Rule::PreparedEnds) {
            self.abort_prepared();
        }
    }

    pub(super) fn abort_prepared(&mut self) {
        let Some(answering) = self.member.participants.answering.take() else { return };
        for participant in answering.prepared {
            self.effects.hooks.push(HookCall { participant, call: Hook::Abort { of: CallId(0) } });
        }
    }

    /// Tells the participants about a new revision that concerns them, in their order. Before that,
    /// participants that have prepared another change release it (PROTOCOL N1).
    pub(super) fn tell_participants(&mut self, revision: Revision, mut change: Proposed) {
        let Some(delivered) = &mut self.member.participants.delivered else {
            return self.abort_prepared();
        };
        change.before = delivered.follow(&change.after);
        let is_it = |answering: &mut Answering| answering.question.after == change.after;
        if self.member.participants.answering.take_if(is_it).is_none() {
            self.abort_prepared();
        }
        let bytes = self.state.kept.back().map_or(0, |kept| kept.cost);
        let concerned = self.member.participants.concerned(&change.before, &change.after);
        for participant in concerned.into_iter().chain([ParticipantId::APPLICATIONS]) {
            let call = Hook::Commit { revision, change: change.clone(), bytes };
            self.effects.hooks.push(HookCall { participant, call });
        }
    }
}

impl MemberRole {
    /// Returns the term of the question that the participants of this member answer, or for which
    /// they have prepared a change.
    #[cfg(any(test, feature = "sim"))]
    pub(in crate::agent) fn asked_in(&self) -> Option<crate::base::ids::Term> {
        self.participants.answering.as_ref().map(|answering| answering.question.term)
    }
}
