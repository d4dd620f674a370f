//! Provisional changes while there is no leader: of the node-local data of this member (PROTOCOL D8),
//! or back to an earlier revision (U5). Also checks whether the view of this member is valid (D4).

use crate::agent::context::AgentContext;
use crate::agent::core::Phase;
use crate::agent::errors;
use crate::agent::evaluation::member_views::ChangeView;
use crate::agent::evaluation::purpose::EvaluationPurpose;
use crate::agent::evaluation::results::EvaluatedChange;
use crate::agent::evaluation::{EvaluationKind, Outcome};
use crate::agent::event::{Answer, RequestSender};
use crate::agent::member::MemberRole;
use crate::agent::request::leader_request::{RequestContent, RequestedChange, ValidatedContent};
use crate::agent::request::origin::NewRequest;
use crate::agent::request::wire::decode_tree;
use crate::agent::role_event::RoleEvent;
use crate::limits::OWN_DATA_RETRY_MS;
use crate::logging;
use crate::replication::confirmed_commit::CommitParameters;
use crate::replication::entry::AgentTask;
use crate::rules::Rule;
use quorate_model::api::hook::ProposedChange;
use quorate_model::base::ids::{Lineage, Revision, SessionKey};
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::base::time::Timestamp;
use quorate_model::datastore::candidate::overlay::Overlay;
use quorate_model::datastore::edit::Edit;
use quorate_model::datastore::edit::explicit_data::ExplicitData;
use quorate_model::request::app_tag::AppTag;
use quorate_model::request::error::RequestError;
use quorate_model::state::view::OwnDataState;
use quorate_model::yang::tree::{Tree, encode_tree};
use quorate_model::yang::validate::check_values;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use smol_str::SmolStr;
use std::sync::Arc;

const CHANGED_BY_OTHERS: &str = "the cluster has changed these data in the meantime";

/// The state of the node-local data of this member.
#[derive(Default)]
pub(super) struct LocalData {
    provisional: Option<ProvisionalChange>,
    /// The reason why the last provisional change was reverted.
    revert_reason: Option<String>,
    validity: Validity,
    /// Nothing is proposed or checked again before this time.
    not_before: Timestamp,
}

/// A change that the participants use, although it is not in the log.
struct ProvisionalChange {
    user: SmolStr,
    /// The data before and after: node-local data of this member, or full views for a fallback.
    change: Overlay,
    /// The revision to which an operator has made this member fall back.
    fallback_revision: Option<Revision>,
    proposal: ProposalState,
}

/// The progress of proposing a provisional change to the cluster.
#[derive(Clone)]
enum ProposalState {
    Due,
    Proposed,
    /// The leader has reported a conflict. Another member may have requested the same rollback.
    InConflict,
    /// More edits have followed since it was proposed. This is the view before them.
    Superseded(Tree),
}

/// The stored form of the last provisional change. On disk, a digest follows it.
#[derive(Serialize, Deserialize)]
enum ProvisionalRecord {
    InUse { lineage: Lineage, user: SmolStr, before_after: [Vec<u8>; 2] },
    Reverted(String),
    FallenBack { lineage: Lineage, user: SmolStr, before_after: [Vec<u8>; 2], to: Revision },
}

/// The result of checking the view of this member, as long as the log does not say that it is valid.
#[derive(Default)]
struct Validity {
    /// The revision that was checked last.
    revision: Revision,
    is_checking: bool,
    /// The first error in it.
    error: Option<String>,
}

impl LocalData {
    pub(in crate::agent) fn is_provisional(&self) -> bool {
        self.provisional.is_some()
    }
}

impl ProvisionalRecord {
    fn encode(&self) -> Vec<u8> {
        let bytes = postcard::to_vec(self).unwrap_or_default();
        [&bytes, &Sha256::digest(&bytes)[..]].concat()
    }

    fn decode(bytes: &[u8]) -> Self {
        let verified = bytes
            .split_last_chunk::<32>()
            .filter(|(bytes, digest)| Sha256::digest(bytes)[..] == digest[..]);
        let record = verified.and_then(|(bytes, _)| postcard::from_bytes(bytes).ok());
        record.unwrap_or_else(|| Self::Reverted("its file is damaged".to_owned()))
    }
}

impl MemberRole {
    /// Restores the provisional change of an earlier boot.
    pub(in crate::agent) fn load_provisional(&mut self, ctx: &mut AgentContext) {
        let bytes = std::mem::take(&mut ctx.parameters.provisional);
        let (lineage, user, before_after, fallback_to) = match ProvisionalRecord::decode(&bytes) {
            _ if bytes.is_empty() => return,
            ProvisionalRecord::Reverted(reason) => {
                return self.local_data.revert_reason = Some(reason);
            }
            ProvisionalRecord::InUse { lineage, user, before_after } => {
                (lineage, user, before_after, None)
            }
            ProvisionalRecord::FallenBack { lineage, user, before_after, to } => {
                (lineage, user, before_after, Some(to))
            }
        };
        if lineage != ctx.parameters.lineage {
            return self.end_provisional(
                ctx,
                Some("it was made in another cluster, or before a takeover".to_owned()),
            );
        }
        // The YANG modules may have changed since.
        let read = |bytes: Vec<u8>| {
            let tree = decode_tree(&bytes, &ctx.schema, ctx.state.running.shared.seed)?;
            match check_values(&ctx.schema, tree.root.as_ref(), None, &Steps::only(u64::MAX)) {
                Ok(Err(error)) => {
                    Err(ctx.first_error_text(&errors::from_data_errors(vec![error]), &[]))
                }
                Ok(Ok(())) | Err(Stopped) => Ok(tree),
            }
        };
        match before_after.map(read) {
            [Ok(before), Ok(after)] => {
                let change = Overlay::new(&ctx.schema, [before, after]);
                self.local_data.provisional = Some(ProvisionalChange {
                    user,
                    change,
                    fallback_revision: fallback_to,
                    proposal: ProposalState::Due,
                });
            }
            [Err(reason), _] | [_, Err(reason)] => {
                self.end_provisional(
                    ctx,
                    Some(format!("the data do not fit the new YANG modules: {reason}")),
                );
            }
        }
    }

    /// Returns a view of this member with its provisional change.
    pub(in crate::agent) fn with_provisional(&self, ctx: &AgentContext, view: Tree) -> Tree {
        match self.local_data.provisional.as_ref().filter(|_| ctx.state.previous_schema.is_none()) {
            Some(provisional) => provisional.change.applied(&ctx.schema, view),
            None => view,
        }
    }

    /// Returns the status of this member's node-local data, for operators.
    pub(in crate::agent) fn local_data_state(&self, ctx: &AgentContext) -> OwnDataState {
        let LocalData { provisional, revert_reason: refusal, validity, .. } = &self.local_data;
        let invalid = validity.error.clone().filter(|_| !is_own_view_valid(ctx));
        let fallback_to =
            provisional.as_ref().and_then(|it| it.fallback_revision).map(|revision| revision.0);
        OwnDataState {
            is_provisional: provisional.is_some(),
            back_to: fallback_to,
            refusal: refusal.clone(),
            invalid,
        }
    }

    /// Changes the node-local data of this member without the log. The edit must touch only these data.
    pub(in crate::agent) fn edit_provisionally(
        &mut self,
        ctx: &mut AgentContext,
        from: RequestSender,
        edit: Edit,
    ) {
        let change = Arc::new(RequestedChange::Edit(Arc::new(edit)));
        self.change_provisionally(
            ctx,
            from,
            EvaluationKind::Change { change, restored: None, earlier: None },
            None,
        );
    }

    /// Lets this member use an earlier revision without the log.
    ///
    /// # Errors
    /// If there is a leader, or if the revision is not kept.
    pub(in crate::agent) fn fall_back(
        &mut self,
        ctx: &mut AgentContext,
        from: RequestSender,
        revision: Revision,
    ) -> Result<(), RequestError> {
        if let Some(leader) = ctx.node.leader() {
            return Err(errors::operation_failed(format!(
                "fall-back works only without a leader, but {} leads the cluster. To restore the \
                 revision on all members: quorate cluster rollback {revision}",
                ctx.state.name_of(leader)
            )));
        }
        if ctx.state.previous_schema.is_some() || ctx.is_diverged {
            return Err(errors::not_ready());
        }
        let kept = ctx.state.revision_handle(revision).ok_or_else(|| {
            errors::invalid_value(format!(
                "this member does not have revision {revision}: see `quorate cluster history`"
            ))
        })?;
        let (change, restored) =
            (Arc::new(RequestedChange::Restore(revision)), Some((kept, ctx.own_name().to_owned())));
        self.change_provisionally(
            ctx,
            from,
            EvaluationKind::Change { change, restored, earlier: None },
            Some(revision),
        );
        Ok(())
    }

    fn change_provisionally(
        &mut self,
        ctx: &mut AgentContext,
        from: RequestSender,
        subject: EvaluationKind,
        fallback_to: Option<Revision>,
    ) {
        let mut views = ChangeView::new(&ctx.state, ctx.own_name());
        views.running = views.running.with_view(
            &views.member,
            self.effective_running(ctx),
            ctx.rules.local_owner(),
        );
        let evaluation = ctx.evaluation_on(ctx.state.revision, views, subject);
        match evaluation.run(&Steps::only(ctx.parameters.inline_steps_max)) {
            Ok(outcome) => self.on_provisional_evaluated(ctx, from, fallback_to, outcome),
            Err(Stopped) => {
                ctx.evaluate_in_background(
                    EvaluationPurpose::Provisional { from, fallback_to },
                    evaluation,
                );
            }
        }
    }

    /// Lets the participants use a provisional change, if it is valid.
    pub(in crate::agent) fn on_provisional_evaluated(
        &mut self,
        ctx: &mut AgentContext,
        RequestSender { reply, session }: RequestSender,
        fallback_to: Option<Revision>,
        outcome: Outcome,
    ) {
        let answer = match outcome {
            Outcome::Change(it)
                if ctx.leaderless_since.is_some() && it.before == self.effective_running(ctx) =>
            {
                self.adopt_provisional(ctx, session, fallback_to, &it)
            }
            Outcome::Errors(errors) => Answer::Errors(errors),
            Outcome::Change(_)
            | Outcome::Candidate(..)
            | Outcome::WireRequest(_)
            | Outcome::DecodedRequest(_)
            | Outcome::DecodedEntry(_) => Answer::Errors(vec![errors::in_use(
                "the configuration or the leader has just changed: try again",
            )]),
        };
        ctx.answer(reply, answer);
    }

    fn adopt_provisional(
        &mut self,
        ctx: &mut AgentContext,
        session: SessionKey,
        fallback_to: Option<Revision>,
        evaluated: &EvaluatedChange,
    ) -> Answer {
        let EvaluatedChange { before, after, views, .. } = evaluated;
        if evaluated.difference.is_empty() && !self.local_data.is_provisional() {
            self.end_provisional(ctx, None);
            return Answer::Ok;
        }
        let earlier = self.local_data.provisional.as_ref();
        let fallback_to = fallback_to.or(earlier.and_then(|it| it.fallback_revision));
        let scoped = |view: Tree| match fallback_to {
            Some(_) => view,
            None => views
                .running
                .with_view(&views.member, view, ctx.rules.local_owner())
                .local(&views.member),
        };
        // The log can already contain the earlier change, although this boot has not seen its outcome.
        let open = earlier.filter(|_| *before != ctx.own_view());
        let base =
            open.map_or_else(|| before.clone(), |it| it.change.undone(&ctx.schema, before.clone()));
        let proposal = match earlier.map(|it| it.proposal.clone()) {
            Some(ProposalState::Proposed) => ProposalState::Superseded(before.clone()),
            other => other.unwrap_or(ProposalState::Due),
        };
        let change = Overlay::new(&ctx.schema, [scoped(base), scoped(after.clone())]);
        let provisional = ProvisionalChange {
            user: ctx.origin.user(session.id),
            change,
            fallback_revision: fallback_to,
            proposal,
        };
        if !store_record(ctx, &to_record(ctx, &provisional)) {
            return Answer::Errors(vec![errors::storage_full()]);
        }
        let user = provisional.user.to_string();
        logging::warn!(
            user,
            back_to = fallback_to.map(|revision| revision.0),
            "configuration changed provisionally: the change is proposed when there is a leader"
        );
        (self.local_data.provisional, self.local_data.revert_reason) = (Some(provisional), None);
        ctx.view_is_stale = true;
        let (before, after, origin) = (before.clone(), after.clone(), views.member.clone());
        self.notify_unlogged_change(
            ctx,
            ProposedChange {
                before,
                after,
                user,
                session: Some(session.id),
                origin,
                is_provisional: true,
            },
        );
        Answer::Provisional
    }

    /// Returns when `poll_local_data` has something to do.
    pub(in crate::agent) fn local_data_due(&self, ctx: &AgentContext) -> Option<Timestamp> {
        let LocalData { provisional, validity, not_before, .. } = &self.local_data;
        let has_work = match provisional {
            Some(provisional) => {
                matches!(provisional.proposal, ProposalState::Due | ProposalState::InConflict)
                    && ctx.node.leader().is_some()
                    && !self.has_joining_applications()
            }
            // Changes of others keep a valid view valid.
            None => {
                !is_own_view_valid(ctx)
                    && !validity.is_checking
                    && validity.revision != ctx.state.revision
                    && (validity.revision == Revision(0) || validity.error.is_some())
            }
        };
        (has_work && ctx.phase == Phase::Ready).then_some(*not_before)
    }

    /// Proposes the provisional change, or checks the view of this member.
    pub(in crate::agent) fn poll_local_data(&mut self, ctx: &mut AgentContext) {
        if self.local_data_due(ctx).is_none_or(|due| ctx.now.monotonic < due) {
            return;
        }
        self.local_data.not_before = ctx.now.monotonic.plus_ms(OWN_DATA_RETRY_MS);
        if self.local_data.is_provisional() {
            return self.propose_provisional(ctx);
        }
        (self.local_data.validity.revision, self.local_data.validity.is_checking) =
            (ctx.state.revision, true);
        let change = Arc::new(RequestedChange::Validate(ValidatedContent::Tree(
            ctx.own_view(),
            ExplicitData::Everything,
        )));
        let evaluation = ctx.evaluation_on_applied(EvaluationKind::Change {
            change,
            restored: None,
            earlier: None,
        });
        ctx.evaluate_in_background(EvaluationPurpose::OwnView, evaluation);
    }

    /// Handles the result of checking the view of this member.
    pub(in crate::agent) fn on_own_view_checked(
        &mut self,
        ctx: &mut AgentContext,
        outcome: &Outcome,
    ) {
        let error = if let Outcome::Errors(errors) = outcome {
            Some(ctx.first_error_text(errors, &[]))
        } else {
            None
        };
        if error.is_some() && self.local_data.validity.error.is_none() {
            logging::warn!(
                "the configuration of this member is not valid yet: see `quorate cluster status`"
            );
        }
        (self.local_data.validity.error, self.local_data.validity.is_checking) = (error, false);
        self.local_data.not_before = ctx.now.monotonic.plus_ms(OWN_DATA_RETRY_MS);
        ctx.view_is_stale = true;
    }

    fn propose_provisional(&mut self, ctx: &mut AgentContext) {
        let view = ctx.own_view();
        let Some(ProvisionalChange { user, change, fallback_revision: fallback_to, proposal }) =
            &mut self.local_data.provisional
        else {
            unreachable!("there is a provisional change")
        };
        let Some(candidate) = change.candidate(&ctx.schema, &view) else {
            return self.end_provisional(ctx, Some(CHANGED_BY_OTHERS.to_owned()));
        };
        // An earlier boot may have proposed it already.
        if *candidate.tree() == view
            || fallback_to.is_some() && !ctx.rules.hold(Rule::AsksForRollback)
        {
            return self.end_provisional(ctx, None);
        }
        if matches!(proposal, ProposalState::InConflict)
            && candidate.rebase(&ctx.schema, ctx.state.revision, &view).is_err()
        {
            return self.end_provisional(ctx, Some(CHANGED_BY_OTHERS.to_owned()));
        }
        *proposal = ProposalState::Proposed;
        let parameters = CommitParameters { confirmed: None, persist_id: None };
        let change = RequestedChange::Candidate {
            candidate: Box::new(candidate),
            parameters,
            confirms: false,
        };
        let mut new_request = NewRequest::for_task(
            ctx.now,
            AgentTask::Provisional,
            RequestContent::from_change(change),
        );
        new_request.identity.user = user.clone();
        new_request.comment = Some(match fallback_to {
            Some(revision) => format!("rollback to revision {revision}, made without a leader"),
            None => "provisional change, made without a leader".to_owned(),
        });
        ctx.role_events.push(RoleEvent::ProvisionalDue(Box::new(new_request)));
    }

    /// Handles the outcome of the proposal.
    pub(in crate::agent) fn on_provisional_decided(
        &mut self,
        ctx: &mut AgentContext,
        outcome: Result<(), Vec<RequestError>>,
    ) {
        let Some(provisional) = &mut self.local_data.provisional else { return };
        match (std::mem::replace(&mut provisional.proposal, ProposalState::Due), outcome) {
            (ProposalState::Superseded(mut committed), Ok(())) => {
                if provisional.fallback_revision.is_none() {
                    let name = ctx.state.name_of(ctx.parameters.incarnation);
                    committed = ctx
                        .state
                        .running
                        .with_view(name, committed, ctx.rules.local_owner())
                        .local(name);
                }
                provisional.change = Overlay::new(
                    &ctx.schema,
                    [committed, provisional.change.before_after()[1].clone()],
                );
                let record = self.local_data.provisional.as_ref().map(|it| to_record(ctx, it));
                // If the disk is full, the older record stays. That matters only after a crash.
                if let Some(record) = record {
                    store_record(ctx, &record);
                }
            }
            (ProposalState::Superseded(_), Err(_)) => {}
            (_, Ok(())) => {
                logging::info!("the cluster has accepted the provisional change");
                self.end_provisional(ctx, None);
            }
            (_, Err(errors)) if errors.iter().any(errors::is_transient) => {}
            (_, Err(errors))
                if provisional.fallback_revision.is_some() && errors.iter().any(is_conflict) =>
            {
                provisional.proposal = ProposalState::InConflict;
            }
            (_, Err(mut errors)) => {
                let conflicts = errors.iter_mut().filter(|it| is_conflict(it));
                conflicts.for_each(|it| CHANGED_BY_OTHERS.clone_into(&mut it.message));
                let reason =
                    ctx.first_error_text(&errors, &provisional.change.before_after().each_ref());
                self.end_provisional(ctx, Some(reason));
            }
        }
    }

    /// Forgets why a provisional change was reverted, because a session has changed the same data since.
    pub(in crate::agent) fn forget_revert_reason(&mut self, ctx: &mut AgentContext) {
        if self.local_data.revert_reason.is_some() {
            self.end_provisional(ctx, None);
        }
    }

    /// Switches the participants back to running. `refusal` is the reason why the change is reverted.
    fn end_provisional(&mut self, ctx: &mut AgentContext, refusal: Option<String>) {
        let (before, after) =
            (self.with_provisional(ctx, self.view_in_use(ctx)), self.view_in_use(ctx));
        ctx.effects.provisional = Some(Vec::new());
        if let Some(reason) = &refusal {
            logging::error!("the provisional change is taken back: see `quorate cluster status`");
            store_record(ctx, &ProvisionalRecord::Reverted(reason.clone()));
        }
        (self.local_data.provisional, self.local_data.revert_reason) = (None, refusal);
        ctx.view_is_stale = true;
        if before != after && ctx.rules.hold(Rule::ProvisionalEnds) {
            let (user, origin) = Default::default();
            self.notify_unlogged_change(
                ctx,
                ProposedChange {
                    before,
                    after,
                    user,
                    session: None,
                    origin,
                    is_provisional: false,
                },
            );
        }
    }
}

fn to_record(ctx: &AgentContext, provisional: &ProvisionalChange) -> ProvisionalRecord {
    let before_after = provisional.change.before_after().each_ref().map(|scoped| {
        let mut bytes = Vec::new();
        encode_tree(scoped, &*ctx.schema, &mut |chunk| bytes.extend_from_slice(chunk));
        bytes
    });
    let (lineage, user) = (ctx.parameters.lineage, provisional.user.clone());
    match provisional.fallback_revision {
        Some(to) => ProvisionalRecord::FallenBack { lineage, user, before_after, to },
        None => ProvisionalRecord::InUse { lineage, user, before_after },
    }
}

/// Writes the record to the disk. Returns false if there is no space for it.
fn store_record(ctx: &mut AgentContext, record: &ProvisionalRecord) -> bool {
    let bytes = record.encode();
    let has_space = u64::try_from(bytes.len()).is_ok_and(|bytes| bytes < ctx.free_space.change);
    if has_space {
        ctx.effects.provisional = Some(bytes);
    }
    has_space
}

fn is_own_view_valid(ctx: &AgentContext) -> bool {
    ctx.state.running.layout().is_none()
        || ctx.state.running.is_valid_for(ctx.own_name(), Some(ctx.parameters.incarnation))
}

fn is_conflict(error: &RequestError) -> bool {
    error.is(AppTag::Conflict)
}
