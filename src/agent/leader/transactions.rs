//! Changes of running. The leader checks and evaluates them on the head, and proposes them. They
//! take effect when their entries are applied (PROTOCOL L3 to L7).

use crate::agent::asked::{LeaderRequest, RequestContent, RequestedChange};
use crate::agent::evaluated::{Difference, Evaluated};
use crate::agent::evaluation::purpose::{Attempt, LeaderPurpose};
use crate::agent::evaluation::{Evaluation, Outcome, Subject};
use crate::agent::head::NotProposed;
use crate::agent::leader::named::ByName;
use crate::agent::leader::partial;
use crate::agent::notice::Notice;
use crate::agent::status::{lock_holder, pending_commit};
use crate::agent::views::Views;
use crate::agent::{Agent, fault};
use crate::base::ids::{LogIndex, Revision, SessionKey};
use crate::base::policy::Policy;
use crate::base::rules::{Rule, Rules};
use crate::base::steps::{Steps, Stopped};
use crate::base::time::Now;
use crate::management::error::RequestError;
use crate::management::etags::{check_contents, check_etags};
use crate::management::member_changes::check_idle_rollback;
use crate::nacm::write::WriteDenied;
use crate::replication::confirmed::{ConfirmedStep, NotYours, cancel_step, commit_step};
use crate::replication::entry::{Author, Body, Decision};
use crate::replication::message::Room;
use crate::replication::state::{FIRST_APPLICATION, LockTarget, Member, State};
use crate::yang::path::InstancePath;
use crate::yang::tree::Tree;
use smol_str::SmolStr;
use std::sync::Arc;

/// The result of an attempt to propose an evaluated change.
#[derive(Debug)]
pub(super) enum Decided {
    /// The change is proposed. Its outcome is known when its log entry is applied.
    Proposed,
    /// The change has no effect, so there is nothing to log.
    Unchanged,
    /// The head has changed since the evaluation, so the change must be evaluated again.
    HeadMoved,
    /// The log does not accept the change.
    Refused(RequestError),
    /// This node does not lead any more, or transfers leadership. The origin sends the request to
    /// the next leader.
    Lost,
}

impl Agent {
    /// Evaluates a change on the head, or uses the result of an earlier evaluation. If the
    /// evaluation would delay other requests for too long, it runs on a thread of its own (PROTOCOL
    /// L11).
    pub(in crate::agent) fn evaluate(&mut self, now: Now, mut attempt: Attempt) {
        let txid = attempt.asked.txid();
        let RequestContent::Change(change) = &attempt.asked.content else { return };
        let change = Arc::clone(change);
        if matches!(*change, RequestedChange::Candidate { .. }) && !self.judge_confirmed(now) {
            return self.leader.decisions.confirmations.push_back(attempt.asked);
        }
        match self.look_up(now, &attempt.asked) {
            ByName::New => {}
            ByName::TookPlace => return self.unchanged(now, txid),
            ByName::Refused(error) => return self.abort(now, txid, vec![error]),
            ByName::Late => return self.leader.decisions.forget(txid),
        }
        let step = match self.may_change(&attempt.asked, &change) {
            Ok(step) => step,
            Err(errors) => return self.abort(now, txid, errors),
        };
        if change.undoes() {
            let Some(undone) = self.undone() else { return };
            return self.place_change(now, attempt, undone, step);
        }
        let test_only = attempt.asked.test_only;
        if let Some(earlier) = attempt.earlier.take_if(|known| self.stands(test_only, known)) {
            return self.place_change(now, attempt, earlier, step);
        }
        if let Some((stacked, below)) = self.evaluate_on_newest_stack(&attempt) {
            self.rights.keep(&attempt.asked.identity, stacked.rights.as_ref());
            return self.stack(now, attempt, stacked, below);
        }
        let subject = match self.subject(&attempt.asked, &change, attempt.earlier.clone()) {
            Ok(subject) => subject,
            Err(error) => return self.abort(now, txid, vec![error]),
        };
        let Some(evaluation) = self.evaluation_on_head(&attempt.asked, subject) else { return };
        match evaluation.run(&Steps::only(self.parameters.steps_at_once)) {
            Ok(Outcome::Change(evaluated)) => {
                self.rights.keep(&attempt.asked.identity, evaluated.rights.as_ref());
                self.place_change(now, attempt, evaluated, step);
            }
            Ok(Outcome::Errors(errors)) => self.abort(now, txid, errors),
            Ok(
                Outcome::Candidate(..)
                | Outcome::ForLeader(_)
                | Outcome::Content(_)
                | Outcome::Arrived(_),
            ) => {}
            Err(Stopped) => self.evaluate_request_beside(
                now,
                LeaderPurpose::Change(Box::new(attempt)),
                evaluation,
            ),
        }
    }

    /// Checks that a change may be made now. Returns its effect on a confirmed commit.
    fn may_change(
        &self,
        asked: &LeaderRequest,
        change: &RequestedChange,
    ) -> Result<Option<ConfirmedStep>, Vec<RequestError>> {
        self.all_members_are_connected().map_err(|error| vec![error])?;
        let head = self.to_decide_on().ok_or_else(|| vec![fault::no_leader()])?;
        self.check_conditions(head, asked).map_err(|error| vec![error])?;
        admit(head, asked, change, self.rules)
    }

    /// Checks the conditions on which a change depends (PROTOCOL L17).
    pub(super) fn check_conditions(
        &self,
        head: &State,
        asked: &LeaderRequest,
    ) -> Result<(), RequestError> {
        if asked.conditions.is_empty() || !self.rules.hold(Rule::ConditionsHold) {
            return Ok(());
        }
        check_etags(&self.schema, &self.versions_of(head), &asked.conditions.etags)?;
        let member =
            asked.view.as_deref().unwrap_or_else(|| head.name_of(asked.txid().incarnation));
        check_contents(&self.schema, &head.running.view(member), &asked.conditions.contents)
    }

    /// Checks that a change leaves the partial locks of others alone. A `<validate>` changes nothing.
    pub(super) fn check_partial_locks(
        &self,
        asked: &LeaderRequest,
        change: &Evaluated,
    ) -> Result<(), RequestError> {
        let is_validation = matches!(asked.content.change(), Some(RequestedChange::Validate(_)));
        let head = self
            .to_decide_on()
            .filter(|_| !is_validation && self.rules.hold(Rule::PartialLocksHold));
        head.map_or(Ok(()), |head| partial::check_change(&self.schema, head, asked, change))
    }

    /// Returns whether the disks have space for an evaluated change. A change that only ends a
    /// confirmed commit is made even if there is no space, and a test needs none.
    pub(super) fn has_space_for(
        &self,
        asked: &LeaderRequest,
        evaluated: &Evaluated,
        step: Option<&ConfirmedStep>,
    ) -> bool {
        let undoes = asked.content.change().is_some_and(RequestedChange::undoes);
        let confirms = matches!(step, Some(ConfirmedStep::Confirm { .. }));
        let ends = undoes || confirms && evaluated.difference.is_empty();
        let Difference { bytes, only_removes, .. } = &evaluated.difference;
        let bytes = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
        let is_enough = |room: Room| bytes < room.change || *only_removes && bytes < room.removal;
        ends || asked.test_only || self.disks_have(is_enough)
    }

    /// Returns whether an earlier result can be used on the head. For a test, a result on an
    /// earlier revision is good enough, unless participants have to be asked: they know only the
    /// current data.
    fn stands(&self, test_only: bool, earlier: &Evaluated) -> bool {
        let Some(head) = self.to_decide_on() else { return false };
        let has_participants = head.members.iter().any(|member| !member.participants.is_empty());
        earlier.base == head.revision && earlier.views.hold_for(head)
            || test_only && !has_participants
    }

    /// Returns the change that restores running as it was before the pending confirmed commit. That
    /// configuration was valid, and nothing can refuse this change.
    pub(super) fn undone(&self) -> Option<Arc<Evaluated>> {
        let head = self.to_decide_on()?;
        let restored = head.confirmed.as_ref().map(|it| it.restored(&head.running, self.rules));
        let (views, after) = (
            Views::of(head, &self.parameters.name),
            restored.unwrap_or_else(|| head.running.clone()),
        );
        Some(Arc::new(Evaluated::restored(&self.schema, head.revision, views, after)))
    }

    fn subject(
        &self,
        asked: &LeaderRequest,
        change: &Arc<RequestedChange>,
        earlier: Option<Arc<Evaluated>>,
    ) -> Result<Subject, RequestError> {
        let mut restored = None;
        if let RequestedChange::Restore(revision) = &**change {
            let newest = self.head.state().unwrap_or(&self.state).revision;
            let message = || match *revision > newest {
                true => format!("there is no revision {revision}: the newest one is {newest}"),
                false => format!("revision {revision} is not kept any more"),
            };
            let kept = self.view_at(*revision, asked, Rule::RollbackOfOwn);
            restored = Some(kept.ok_or_else(|| fault::invalid_value(message()))?);
        }
        Ok(Subject::Change { change: Arc::clone(change), restored, earlier })
    }

    /// Returns the input for evaluating a change on the head once more, or `None` if that is not
    /// possible any more.
    pub(super) fn evaluation_of(
        &self,
        asked: &LeaderRequest,
        earlier: Option<Arc<Evaluated>>,
    ) -> Option<Evaluation> {
        let RequestContent::Change(change) = &asked.content else { return None };
        Some(Evaluation {
            is_amendable: false,
            ..self.evaluation_on_head(asked, self.subject(asked, change, earlier).ok()?)?
        })
    }

    /// Returns the input for evaluating a change on the head, or `None` if this node does not lead.
    fn evaluation_on_head(&self, asked: &LeaderRequest, subject: Subject) -> Option<Evaluation> {
        let head = self.to_decide_on()?;
        let views = Views::of(head, self.member_for(head, asked, Rule::ViewOfOrigin));
        let requester = asked.session().and_then(|_| self.rights.requester(head, &asked.identity));
        let is_amendable = head
            .members
            .iter()
            .flat_map(|it| it.participants.iter())
            .any(|it| it.rewrites && it.number >= FIRST_APPLICATION);
        Some(Evaluation {
            requester,
            is_amendable,
            ..self.evaluation_on(head.revision, views, subject)
        })
    }

    pub(in crate::agent) fn evaluation_on(
        &self,
        base: Revision,
        views: Views,
        subject: Subject,
    ) -> Evaluation {
        let (schema, before, indexes) =
            (Arc::clone(&self.schema), views.view(), self.indexes.clone());
        Evaluation {
            schema,
            base,
            views,
            before,
            indexes,
            rules: self.rules,
            requester: None,
            is_amendable: false,
            subject,
        }
    }

    /// Returns the input for an evaluation in the view of this member, as far as the log is applied.
    pub(in crate::agent) fn evaluation_here(&self, subject: Subject) -> Evaluation {
        self.evaluation_on(self.state.revision, Views::of(&self.state, self.own_name()), subject)
    }

    /// Returns the name of the member whose view a request is for. The simulator can break `rule`.
    fn member_for<'a>(&'a self, head: &'a State, asked: &'a LeaderRequest, rule: Rule) -> &'a str {
        if self.rules.hold(rule) { asked.member(head) } else { &self.parameters.name }
    }

    /// Returns the view that a request is for as it was at a revision, if that revision is kept.
    pub(super) fn view_at(
        &self,
        revision: Revision,
        asked: &LeaderRequest,
        rule: Rule,
    ) -> Option<Tree> {
        let head = self.head.state().unwrap_or(&self.state);
        Some(head.running_at(revision)?.view(self.member_for(head, asked, rule)))
    }

    /// Checks that ok is a true answer to a change without an effect.
    fn check_unchanged(&self, head: &State, asked: &LeaderRequest) -> Result<(), RequestError> {
        if let Some(RequestedChange::Restore(revision)) = asked.content.change()
            && let Some(earlier) = head.running_at(*revision)
        {
            let member = asked.member(head);
            return check_idle_rollback(&self.schema, revision.0, earlier, &head.running, member);
        }
        Ok(())
    }

    /// Proposes an evaluated change, if the head has not changed since the evaluation.
    pub(super) fn decide(
        &mut self,
        now: Now,
        asked: &LeaderRequest,
        evaluated: Arc<Evaluated>,
        step: Option<ConfirmedStep>,
    ) -> Decided {
        assert!(evaluated.faults.is_empty(), "only valid changes are decided");
        let Some(head) = self.to_decide_on() else { return Decided::Lost };
        if head.revision != evaluated.base || !evaluated.views.hold_for(head) {
            return Decided::HeadMoved;
        }
        // A lock may have been granted during the vote.
        if let Err(error) = self.check_partial_locks(asked, &evaluated) {
            return Decided::Refused(error);
        }
        let is_first = head.revision == Revision(0)
            && matches!(asked.content.change(), Some(RequestedChange::Initial(_)));
        // Even an empty first configuration ends the wait for one.
        let is_unchanged = evaluated.difference.is_empty() && !is_first;
        if is_unchanged && let Err(error) = self.check_unchanged(head, asked) {
            return Decided::Refused(error);
        }
        // A reader must neither block others by a confirmed commit, nor fill the history.
        let is_reader = evaluated.rights.as_ref().is_some_and(|rights| rights.are_read_only());
        if is_reader
            && matches!(step, Some(ConfirmedStep::Start { .. } | ConfirmedStep::Extend { .. }))
        {
            return Decided::Refused(WriteDenied { path: InstancePath::default() }.into());
        }
        // A named change is logged even if it changes nothing, because its name must be known when
        // it is sent again. The data may have changed by then.
        if is_unchanged && step.is_none() && (is_reader || asked.head.transaction.is_none()) {
            return Decided::Unchanged;
        }
        let origin = SmolStr::new(head.name_of(asked.txid().incarnation));
        let has_layout = head.running.layout().is_some();
        // Avoid a copy if nothing else needs the result any more: it is large if the change is
        // large.
        let Evaluated { base, views, after, index, other_indexes, difference, .. } =
            Arc::unwrap_or_clone(evaluated);
        let member = Some(views.member).filter(|_| has_layout);
        let decision = Decision {
            request: asked.head.clone(),
            base,
            base_digest: difference.base_digest,
            result_digest: difference.result_digest,
            schema_id: self.schema.schema_id,
            held: asked.held.clone(),
            confirmed: step,
            time: self.head.log_time(now),
            view: member.clone().filter(|member| *member != origin),
            origin,
            comment: asked.comment.clone(),
            diff: difference.bytes,
            empties_candidate: asked.empties_candidate,
        };
        let bytes = decision.diff.len();
        let body = Body::Decision(Box::new(decision));
        match self.propose_knowing(body, Some(&after)) {
            Ok(_) => {
                self.room = self.room.without(bytes);
                let indexes =
                    other_indexes.into_iter().map(|(member, index)| (Some(member), index));
                for (member, index) in indexes.chain(index.map(|index| (member, index))) {
                    match member.filter(|member| *member != self.parameters.name) {
                        Some(other) => drop(self.indexes.others.insert(other, index)),
                        None => self.indexes.own = index,
                    }
                }
                Decided::Proposed
            }
            Err(NotProposed::NoLeader) => Decided::Lost,
            Err(error) => {
                tracing::warn!(
                    %error,
                    txid = %asked.txid(),
                    "could not propose a change, so it was refused"
                );
                Decided::Refused(fault::not_proposed(&error))
            }
        }
    }

    /// Proposes an entry that needs no evaluation of data. Refuses the request if the log does not
    /// accept the entry.
    pub(super) fn propose_asked(&mut self, now: Now, asked: &LeaderRequest, body: Body) {
        match self.propose(body) {
            Ok(_) => {}
            Err(NotProposed::NoLeader) => self.leader.decisions.forget(asked.txid()),
            Err(error) => {
                let txid = asked.txid();
                tracing::warn!(%error, %txid, "could not propose a request, so it was refused");
                self.abort(now, txid, vec![fault::not_proposed(&error)]);
            }
        }
    }

    pub(super) fn evaluate_session_end(
        &mut self,
        now: Now,
        asked: LeaderRequest,
        session: SessionKey,
    ) {
        let known = self.head.state().and_then(|head| head.member(session.incarnation));
        if known.is_none_or(|member| member.boot.counter != session.boot) {
            return self.session_is_over(now, &asked, session);
        }
        let LeaderRequest { ref head, .. } = asked;
        let body = Body::SessionEnd { request: head.clone(), session };
        match self.propose(body) {
            Ok(_) => {}
            Err(NotProposed::Void) => self.session_is_over(now, &asked, session),
            Err(error) => {
                tracing::warn!(
                    %error,
                    session = session.id.0,
                    "could not propose the end of a session yet, trying again later"
                );
                self.leader.decisions.forget(asked.txid());
            }
        }
    }

    /// Answers a request to end a session that has ended already. The member of the session gets
    /// ok. A `<kill-session>` fails, because there is nothing to end.
    fn session_is_over(&mut self, now: Now, asked: &LeaderRequest, session: SessionKey) {
        if asked.session().is_some() {
            self.abort(now, asked.txid(), vec![fault::no_session(session.id)]);
        } else {
            self.unchanged(now, asked.txid());
        }
    }

    /// Checks the condition of the policy `fully-synchronous`: every member is connected and has
    /// not diverged.
    pub(in crate::agent::leader) fn all_members_are_connected(&self) -> Result<(), RequestError> {
        let Some(head) = self.head.state() else { return Ok(()) };
        if head.policy != Policy::FullySynchronous {
            return Ok(());
        }
        self.absent_member(head)
            .map_or(Ok(()), |member| Err(fault::member_unreachable(&member.name)))
    }

    /// Returns a member that is not connected, or has diverged.
    pub(in crate::agent::leader) fn absent_member<'a>(
        &self,
        head: &'a State,
    ) -> Option<&'a Member> {
        let own = self.parameters.incarnation;
        head.members.iter().find(|member| {
            member.incarnation != own
                && (!self.peers.contact_is_fresh(member.incarnation)
                    || self.peers.has_diverged(member.incarnation))
        })
    }

    /// Proposes a log entry for an evaluated change, or refuses the change. Returns whether it was
    /// proposed.
    pub(in crate::agent::leader) fn decide_change(
        &mut self,
        now: Now,
        asked: LeaderRequest,
        evaluated: Arc<Evaluated>,
        step: Option<ConfirmedStep>,
    ) -> bool {
        let txid = asked.txid();
        if asked.test_only {
            self.unchanged(now, txid);
            return false;
        }
        match self.decide(now, &asked, evaluated, step) {
            Decided::Proposed => {
                self.notices.push(Notice::Proposed(txid));
                return true;
            }
            Decided::Unchanged if asked.empties_candidate => self.propose_step(now, &asked, None),
            Decided::Unchanged => self.unchanged(now, txid),
            Decided::Refused(error) => self.abort(now, txid, vec![error]),
            Decided::HeadMoved => self.begin(now, asked),
            Decided::Lost => self.leader.decisions.forget(txid),
        }
        false
    }
}

/// Checks the conditions for every change of running: the session, the locks, and the rules for a
/// pending confirmed commit (L3). Returns the effect of the change on a confirmed commit.
pub(super) fn admit(
    head: &State,
    asked: &LeaderRequest,
    change: &RequestedChange,
    rules: Rules,
) -> Result<Option<ConfirmedStep>, Vec<RequestError>> {
    if let Some(name) = asked.view.as_ref().filter(|name| !head.has_view(name)) {
        return Err(vec![fault::no_member(name, head)]);
    }
    match change {
        RequestedChange::Validate(..) => return Ok(None),
        RequestedChange::Rollback(step) => return Ok(Some(step.clone())),
        RequestedChange::Edit(_)
        | RequestedChange::Initial(_)
        | RequestedChange::Replace(..)
        | RequestedChange::Candidate { .. }
        | RequestedChange::Cancel { .. }
        | RequestedChange::Restore(_) => {}
    }
    let undoes = matches!(change, RequestedChange::Cancel { .. } | RequestedChange::Restore(_));
    let passes = undoes || asked.test_only || asked.head.author.passes_locks();
    if head.is_read_only && !passes && rules.hold(Rule::ReadOnlyHolds) {
        return Err(vec![fault::read_only()]);
    }
    let Author::Session(session) = asked.head.author else {
        return admit_of_agent(head, asked).map(|()| None).map_err(|error| vec![error]);
    };
    if !head.is_alive(session) {
        return Err(vec![fault::operation_failed("the session is over")]);
    }
    if !holds_its_locks(head, asked) && rules.hold(Rule::LockFences) {
        return Err(vec![fault::lock_lost()]);
    }
    if let Some(lock) = head.lock(LockTarget::Running)
        && lock.session != session
    {
        return Err(vec![fault::locked_by("running", &lock_holder(head, lock))]);
    }
    let pending = head.confirmed.as_ref();
    let step = match change {
        RequestedChange::Candidate { confirms: true, .. } if pending.is_none() => {
            let message = "the confirmed commit ended before this confirmation could be decided";
            return Err(vec![fault::operation_failed(message)]);
        }
        RequestedChange::Candidate { parameters, .. }
            if parameters.confirmed.is_some() && !head.is_up(session) =>
        {
            return Err(vec![fault::not_ready()]);
        }
        RequestedChange::Candidate { parameters, .. } => commit_step(pending, session, parameters),
        RequestedChange::Cancel { persist_id } => {
            cancel_step(pending, session, persist_id.as_deref()).map(Some)
        }
        RequestedChange::Edit(_)
        | RequestedChange::Initial(_)
        | RequestedChange::Replace(..)
        | RequestedChange::Restore(_)
        | RequestedChange::Rollback(_)
        | RequestedChange::Validate(..) => match pending {
            Some(_) => Err(NotYours::Pending),
            None => Ok(None),
        },
    };
    step.map_err(|error| vec![not_yours(head, asked, &error)])
}

/// Returns whether the session holds each lock that its origin states, with the same fence.
pub(super) fn holds_its_locks(head: &State, asked: &LeaderRequest) -> bool {
    asked.held.iter().all(|(target, fence): &(LockTarget, LogIndex)| {
        head.lock(*target)
            .is_some_and(|lock| Some(lock.session) == asked.session() && lock.fence == *fence)
    })
}

/// Checks a change that an agent requests itself.
fn admit_of_agent(head: &State, asked: &LeaderRequest) -> Result<(), RequestError> {
    let author = asked.head.author;
    if author.passes_locks() {
        Ok(())
    } else if !author.is_provisional() {
        Err(fault::operation_failed(
            "an agent must not change the configuration itself for this reason",
        ))
    } else if head.member(asked.txid().incarnation).is_none_or(|it| !it.up) {
        // The participants of a member that counts as lost would not be asked.
        Err(fault::not_ready())
    } else {
        nobody_blocks(head, None)
    }
}

/// Checks that no confirmed commit is pending, and that no other session than `asking` has locked running.
pub(super) fn nobody_blocks(head: &State, asking: Option<SessionKey>) -> Result<(), RequestError> {
    if let Some(lock) = head.lock(LockTarget::Running).filter(|lock| Some(lock.session) != asking) {
        return Err(fault::locked_by("running", &lock_holder(head, lock)));
    }
    partial::whole_is_free(head, asking).map_err(|error| fault::in_use(error.message))?;
    pending_commit(head).map_or(Ok(()), |it| Err(fault::in_use(fault::pending_commit(&it, asking))))
}

/// Returns the error for a request that the pending confirmed commit does not allow. Nobody can end a
/// persistent one without its persist-id, so a recovery session that tries to cancel it gets that id.
fn not_yours(head: &State, asked: &LeaderRequest, why: &NotYours) -> RequestError {
    let mut error = fault::not_yours(why, pending_commit(head).as_ref(), asked.session());
    let persist_id = head.confirmed.as_ref().and_then(|pending| pending.persist_id.as_ref());
    let cancels = asked.content.change().is_some_and(RequestedChange::undoes);
    if let Some(id) = persist_id.filter(|_| cancels && asked.identity.recovery) {
        error.message += &format!(". The persist-id is \"{id}\"");
    }
    error
}
