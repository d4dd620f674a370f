//! Handles the operations of the cluster's YANG module, and the requests of nodes that want to join.

use crate::agent::context::AgentContext;
use crate::agent::core::Core;
use crate::agent::core::Phase;
use crate::agent::effects::MemberList;
use crate::agent::errors;
use crate::agent::event::{Admission, Answer, Entropy, JoinRequest, ReplyTo, RequestSender};
use crate::agent::request::leader_request::{LeaderRequest, RequestContent, RequestedChange};
use crate::agent::request::origin::NewRequest;
use crate::agent::role_event::RoleEvent;
use crate::agent::session::requests::not_ready_error;
use crate::agent::session::{LeaveReason, SessionRole};
use crate::level::KNOWN_VALIDATORS;
use crate::replication::entry::{AgentTask, Author, LayoutChange, Toggle};
use crate::replication::message::{Applicant, Control, Invitee};
use crate::replication::state::validators::ValidatorChange;
use crate::replication::state::web_logins::WebLoginChange;
use crate::replication::state::{ClusterIdentity, Token};
use quorate_model::base::cluster::join_token::{JoinToken, secret_digest};
use quorate_model::base::cluster::web_logins::CookieSecret;
use quorate_model::base::ids::{Digest, Incarnation, Revision, SessionId, TxId};
use quorate_model::base::limits::JOIN_TOKEN_DEFAULT_S;
use quorate_model::base::time::{Now, WallTime};
use quorate_model::request::error::RequestError;
use quorate_model::request::operations::{ClusterRequest, TransactionName};
use quorate_model::state::operational::cluster::NAMESPACE;
use sha2::Digest as _;
use std::sync::Arc;

impl SessionRole {
    fn removal_request(
        &mut self,
        ctx: &AgentContext,
        name: Option<String>,
    ) -> Result<Control, RequestError> {
        let member = member_by_name(ctx, name.as_ref().unwrap_or(&ctx.parameters.name))?;
        if member == ctx.parameters.incarnation {
            self.leave_reason.get_or_insert(LeaveReason::Permanent);
        }
        Ok(Control::Remove(member))
    }

    /// Handles an operation of the cluster module.
    pub(in crate::agent) fn handle_cluster_request(
        &mut self,
        ctx: &mut AgentContext,
        from: RequestSender,
        request: ClusterRequest,
        entropy: Entropy,
    ) {
        match self.dispatch_cluster_request(ctx, from, request, entropy) {
            Ok(Some(answer)) => ctx.answer(from.reply, answer),
            Ok(None) => {}
            Err(error) => ctx.answer(from.reply, Answer::Errors(vec![error])),
        }
    }

    /// Returns the request that founds a cluster. The host keys of this node go into the log before it.
    fn init_request(
        &mut self,
        ctx: &mut AgentContext,
        name: String,
        address: String,
        entropy: Entropy,
    ) -> Result<Control, RequestError> {
        let authority = entropy
            .authority
            .ok_or_else(|| errors::operation_failed("no certificate authority was created"))?;
        self.submit_first_host_keys(ctx);

        let address = if address.is_empty() { ctx.parameters.address.clone() } else { address };
        Ok(Control::Init { cluster_identity: ClusterIdentity { name, authority }, address })
    }

    /// Returns the answer, or `None` if it is sent later.
    #[expect(clippy::too_many_lines, reason = "one short arm for each operation")]
    fn dispatch_cluster_request(
        &mut self,
        ctx: &mut AgentContext,
        from: RequestSender,
        request: ClusterRequest,
        entropy: Entropy,
    ) -> Result<Option<Answer>, RequestError> {
        self.check_cluster_request(ctx, from, &request)?;
        let body = match request {
            ClusterRequest::Init { name, address } => {
                self.init_request(ctx, name, address, entropy)?
            }
            ClusterRequest::Token { valid_for_s, is_learner } => {
                Control::token(self.new_token(ctx.now, entropy.random, valid_for_s), is_learner)
            }
            ClusterRequest::Remove { member } => self.removal_request(ctx, member)?,
            ClusterRequest::TransferLeadership { to } => transfer_request(ctx, to)?,
            ClusterRequest::SetPolicy { policy } => Control::Policy(policy),
            ClusterRequest::SetLayout { paths } => Control::Layout(LayoutChange::Paths(paths)),
            ClusterRequest::Forget { member } => {
                Control::Layout(LayoutChange::Forget(member.into()))
            }
            ClusterRequest::FinishUpgrade => Control::FinishUpgrade,
            ClusterRequest::SwitchModels { on_loss } => Control::SwitchModels(on_loss),
            ClusterRequest::SetRole { member, stays_learner } => {
                Control::Role { member: member_by_name(ctx, &member)?, stays_learner }
            }
            ClusterRequest::RememberSite { site, left_addresses } => {
                Control::Site(site, left_addresses)
            }
            ClusterRequest::Flip { .. } => {
                return Err(errors::operation_failed("a flip reaches the agent in steps"));
            }
            ClusterRequest::RetryApplication { .. } | ClusterRequest::ForgetApplication { .. } => {
                return Err(errors::operation_failed("the agent does not know the applications"));
            }
            ClusterRequest::ReleaseApplication { name, may_release_required } => {
                if ctx.state.level < KNOWN_VALIDATORS {
                    return ctx
                        .release_locally(name, may_release_required)
                        .map(|()| Some(Answer::Ok));
                }
                Control::Validators(ValidatorChange::Release { name, may_release_required })
            }
            ClusterRequest::SetReadOnly { is_on } => Control::Toggle(Toggle::ReadOnly(is_on)),
            ClusterRequest::SetHostKeys { .. } if ctx.state.cluster_identity.is_none() => {
                return Err(errors::not_founded());
            }
            ClusterRequest::SetHostKeys { .. } => Control::HostKeys(
                entropy.host_keys.unwrap_or_else(|| Arc::clone(&ctx.parameters.host_keys)),
            ),
            ClusterRequest::EndLogins { user } => Control::Logins(WebLoginChange::EndAllOf(user)),
            ClusterRequest::ReplaceCookieKey => {
                Control::Logins(WebLoginChange::ReplaceKey(CookieSecret(entropy.random)))
            }
            // A card replaces its previous incarnation when it joins again (G2).
            ClusterRequest::FactoryReset
                if ctx.peers.is_standalone || ctx.pair.is_partner_absent(ctx, &ctx.peers) =>
            {
                self.reset_to_factory(ctx);
                return Ok(Some(Answer::Ok));
            }
            ClusterRequest::FactoryReset => {
                self.leave_reason = Some(LeaveReason::FactoryReset);
                Control::Remove(ctx.parameters.incarnation)
            }
            ClusterRequest::Outcome { transaction } => {
                let user = self.identity_of(from.session).user;
                return transaction_outcome(ctx, &user, &transaction).map(Some);
            }
            ClusterRequest::TestFence => {
                return ctx.pair.test_fence(&ctx.core, &ctx.peers, from.reply).map(|()| None);
            }
            ClusterRequest::AcceptLoneStart => {
                ctx.parameters.seeds.absent_partner = None;
                return Ok(Some(Answer::Ok));
            }
            ClusterRequest::TakeSnapshot => return take_snapshot(ctx).map(Some),
            ClusterRequest::TakeOver { lost, is_test } => {
                let operator = (!is_test).then(|| ctx.origin.user(from.session.id));
                ctx.role_events.push(RoleEvent::TakeoverRequested {
                    reply: from.reply,
                    lost,
                    operator,
                    random: entropy.random,
                });
                return Ok(None);
            }
            ClusterRequest::Rejoin { is_test, .. } => {
                ctx.role_events.push(RoleEvent::RejoinRequested { reply: from.reply, is_test });
                return Ok(None);
            }
            ClusterRequest::FallBack { revision } => {
                ctx.role_events.push(RoleEvent::FallBackRequested(from, Revision(revision)));
                return Ok(None);
            }
            ClusterRequest::Rollback { revision } => {
                let content =
                    RequestContent::from_change(RequestedChange::Restore(Revision(revision)));
                let comment = Some(format!("rollback to revision {revision}"));
                self.submit(
                    ctx,
                    NewRequest { comment, ..self.session_request(ctx, from, content) },
                );
                return Ok(None);
            }
        };
        let content = RequestContent::Control(Box::new(body));
        self.submit(ctx, self.session_request(ctx, from, content));
        Ok(None)
    }

    /// Requests a sign-out, or offers a key for cookies.
    pub(in crate::agent) fn change_logins(
        &mut self,
        ctx: &mut AgentContext,
        reply: ReplyTo,
        change: WebLoginChange,
    ) {
        if !ctx.is_serving || !ctx.is_operating() {
            let error = not_ready_error(ctx);
            return ctx.answer(reply, Answer::Errors(vec![error]));
        }

        let content = RequestContent::Control(Box::new(Control::Logins(change)));
        let new_request = NewRequest::for_task(ctx.now, AgentTask::SessionEnd, content);
        self.submit(ctx, NewRequest { reply: Some(reply), ..new_request });
    }

    /// Checks that this session may use the operation now. The session has checked the access rules.
    fn check_cluster_request(
        &self,
        ctx: &AgentContext,
        from: RequestSender,
        request: &ClusterRequest,
    ) -> Result<(), RequestError> {
        let session = self.open_sessions.get(&from.session.id);
        let session = session.ok_or_else(|| errors::operation_failed("the session is over"))?;
        let is_query = matches!(request, ClusterRequest::Outcome { .. });
        let rpc = || ctx.schema.rpc(Some(NAMESPACE), request.name()).found();
        if request.needs_console() && !session.client.identity.recovery {
            return Err(errors::needs_local_root(rpc()));
        }
        // These operations can change the data. A node that waits for `cluster-init` refuses that.
        if matches!(
            request,
            ClusterRequest::Rollback { .. }
                | ClusterRequest::FinishUpgrade
                | ClusterRequest::SetLayout { .. }
        ) && ctx.phase == Phase::Unfounded
        {
            return Err(errors::unfounded());
        }
        if !ctx.is_operating() && !is_query {
            return Err(errors::not_ready());
        }
        Ok(())
    }

    /// Handles the request of a node to join the cluster.
    pub(in crate::agent) fn handle_join_request(
        &mut self,
        ctx: &mut AgentContext,
        reply: ReplyTo,
        join: JoinRequest,
    ) {
        if ctx.phase != Phase::Ready {
            let why = "this member is not ready: ask another one, or try again later".to_owned();
            return ctx.answer(reply, Answer::Refused(why));
        }
        let JoinRequest { secret, name, address, schema_id, key, newest_level, .. } = join;
        let token = secret_digest(&secret);
        let applicant = Applicant { token, name, address, schema_id, key, newest_level };
        let body = Control::Join(applicant);
        let mut new_request = NewRequest::for_task(
            ctx.now,
            AgentTask::Membership,
            RequestContent::Control(Box::new(body)),
        );
        new_request.reply = Some(reply);
        self.submit(ctx, new_request);
    }

    /// Requests a token for a node that knows the secret of the cluster.
    pub(in crate::agent) fn handle_invite_request(
        &mut self,
        ctx: &mut AgentContext,
        reply: ReplyTo,
        secret: [u8; 16],
        invitee: Invitee,
    ) {
        let refusal = if ctx.phase != Phase::Ready || ctx.node.leader().is_none() {
            record_empty_member(ctx, &invitee);
            "this member is not ready, or has no leader"
        } else if !invitee.is_seed
            && ctx.parameters.seeds.awaits_other_seeds(&ctx.state, &ctx.node.conf_state())
        {
            "the seeds join first"
        } else {
            let body =
                Control::Invite(self.new_token(ctx.now, secret, JOIN_TOKEN_DEFAULT_S), invitee);
            let new_request = NewRequest::for_task(
                ctx.now,
                AgentTask::Membership,
                RequestContent::Control(Box::new(body)),
            );
            return self.submit(ctx, NewRequest { reply: Some(reply), ..new_request });
        };
        ctx.answer(reply, Answer::Refused(refusal.to_owned()));
    }

    /// Returns the answer to a committed request of this node.
    pub(super) fn success_answer(&mut self, ctx: &AgentContext, request: &LeaderRequest) -> Answer {
        if request.header.author == Author::Agent(AgentTask::InitialConfiguration)
            && !ctx.state.committed_txs.contains_key(&request.txid())
        {
            return Answer::Output(Vec::new());
        }
        let RequestContent::Control(body) = &request.content else {
            return Answer::Ok;
        };
        match &**body {
            Control::PartialLock(_) => {
                let mut own = request
                    .session()
                    .into_iter()
                    .flat_map(|it| ctx.state.partial_locks.held_by(it));
                let granted = own.find(|(_, lock)| lock.grant.txid == request.txid());
                granted
                    .map_or(Answer::Ok, |(id, _)| Answer::Output(vec![("lock-id", id.to_string())]))
            }
            Control::Token(token) | Control::LearnerToken(token) | Control::Invite(token, _) => {
                let secret = self.token_secrets.remove(&token.digest).unwrap_or_default();
                let authority = match &ctx.state.cluster_identity {
                    Some(cluster_identity) => {
                        sha2::Sha256::digest(&cluster_identity.authority.certificate).into()
                    }
                    None => [0; 32],
                };
                let token = JoinToken { secret, authority: Digest(authority) };
                Answer::Output(vec![("token", token.to_string())])
            }
            Control::Join(Applicant { name, .. }) => {
                let member = ctx.state.member_named(name).map(|member| member.incarnation);
                match (member, &ctx.state.cluster_identity) {
                    (Some(incarnation), Some(cluster_identity)) => {
                        let learners = ctx.node.conf_state().learners.into_iter();
                        Answer::Admitted(Box::new(Admission {
                            incarnation,
                            authority: cluster_identity.authority.clone(),
                            members: MemberList {
                                learners: learners.filter(|it| *it != incarnation).collect(),
                                ..MemberList::from_state(&ctx.state, ctx.applied)
                            },
                        }))
                    }
                    _ => Answer::Refused("the new member was already removed".to_owned()),
                }
            }
            Control::NodeUp { .. }
            | Control::SessionIds { .. }
            | Control::Init { .. }
            | Control::Policy(_)
            | Control::HostKeys(_)
            | Control::Logins(_)
            | Control::Validators(_)
            | Control::Site(..)
            | Control::FinishUpgrade
            | Control::SwitchModels(_)
            | Control::Remove(_)
            | Control::Layout(_)
            | Control::Toggle(_)
            | Control::Role { .. }
            | Control::Transfer(_) => Answer::Ok,
        }
    }

    /// Returns the token with this secret, and keeps the secret for the answer.
    fn new_token(&mut self, now: Now, secret: [u8; 16], valid_for_s: u32) -> Token {
        let (digest, ms) = (secret_digest(&secret), u64::from(valid_for_s).saturating_mul(1000));
        self.token_secrets.insert(digest, secret);
        Token::new(digest, WallTime(now.wall.0.saturating_add(ms)))
    }

    /// Returns the lowest session-id that is open, or the next one that this node will assign.
    pub(super) fn lowest_session(&self) -> SessionId {
        let next = SessionId(self.free_ids.start);
        self.open_sessions.keys().next().copied().map_or(next, |lowest| lowest.min(next))
    }
}

fn transfer_request(ctx: &AgentContext, to: Option<String>) -> Result<Control, RequestError> {
    let target = to.map(|name| member_by_name(ctx, &name)).transpose()?;
    match target.or_else(|| next_leader(ctx)) {
        Some(member) => Ok(Control::Transfer(member)),
        None => Err(errors::operation_failed("no other voter can become the leader")),
    }
}

/// Starts a snapshot of the applied state, unless the newest snapshot is up to date.
fn take_snapshot(ctx: &mut AgentContext) -> Result<Answer, RequestError> {
    if ctx.state.revision == Revision(0) || ctx.is_diverged {
        return Err(errors::operation_failed(
            "this node has no configuration, or it has diverged: see `quorate cluster status`",
        ));
    }
    ctx.effects.backup_wanted |= ctx.info.snapshot_index < ctx.applied;
    let revision = ctx.state.confirmed.as_ref().map_or(ctx.state.revision, |it| it.base_revision);
    Ok(Answer::Output(vec![
        ("index", ctx.applied.to_string()),
        ("revision", revision.to_string()),
        ("data-directory", ctx.parameters.data_directory.clone()),
    ]))
}

/// Returns the member to which leadership is transferred if the client names none: this node,
/// or the best other voter if this node already leads.
fn next_leader(ctx: &AgentContext) -> Option<Incarnation> {
    if ctx.node.is_leader() {
        return ctx.best_successor();
    }
    ctx.node.is_voter().then_some(ctx.parameters.incarnation)
}

fn member_by_name(ctx: &AgentContext, name: &str) -> Result<Incarnation, RequestError> {
    let member = ctx.state.member_named(name).map(|member| member.incarnation);
    member.ok_or_else(|| errors::no_member(name, &ctx.state))
}

/// Returns the outcome of a transaction, as far as this node has applied the log.
fn transaction_outcome(
    ctx: &AgentContext,
    user: &str,
    transaction: &TransactionName,
) -> Result<Answer, RequestError> {
    let committed = |revision: Revision| {
        Answer::Output(vec![
            ("outcome", "committed".to_owned()),
            ("revision", revision.to_string()),
        ])
    };
    let other = |outcome: &str| Answer::Output(vec![("outcome", outcome.to_owned())]);
    let found = |predicate: &dyn Fn(&crate::replication::state::HistoryRecord) -> bool| {
        ctx.state.history.iter().rev().find(|line| predicate(line)).map(|line| line.revision)
    };
    match transaction {
        TransactionName::Id(text) => {
            let txid: TxId = text
                .parse()
                .map_err(|()| errors::invalid_value("a transaction id has the form 2.5.17"))?;
            if let Some(revision) = ctx.state.committed_txs.get(&txid) {
                return Ok(committed(*revision));
            }
            // A change of the cluster creates no revision.
            if ctx.state.applied_requests.contains(&txid) {
                return Ok(other("committed"));
            }
            let member = ctx.state.member(txid.incarnation);
            let closed = member.is_none_or(|member| {
                txid.boot < member.boot.counter
                    || txid.boot == member.boot.counter && txid.seq < member.seq_floor
            });
            Ok(other(if closed { "never-or-forgotten" } else { "open" }))
        }
        TransactionName::Message { session, message_id } => {
            let is_match = |line: &crate::replication::state::HistoryRecord| {
                line.session == Some(*session) && line.message_id.as_deref() == Some(message_id)
            };
            Ok(found(&is_match).map_or_else(|| other("open-or-never"), committed))
        }
        TransactionName::Client(name) => {
            Ok(match ctx.state.idempotency_keys.find(user, name).map(|change| change.revision) {
                Some(Some(revision)) => committed(revision),
                // It was rolled back.
                Some(None) => other("never-or-forgotten"),
                None => other("open-or-never"),
            })
        }
    }
}

/// Records, for the status, that an empty node waits to replace the member with its name or address (G2).
fn record_empty_member(core: &mut Core, invitee: &Invitee) {
    let Core { state, info: facts, .. } = core;
    facts.empty_members.retain(|member, _| state.member(*member).is_some());

    for member in &state.members {
        let is_replaced = member.name == invitee.name || member.address == invitee.address;
        if is_replaced && member.incarnation != core.parameters.incarnation {
            facts.empty_members.insert(member.incarnation, core.now.monotonic);
            core.view_is_stale = true;
        }
    }
}
