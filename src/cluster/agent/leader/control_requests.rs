//! Decides requests that do not depend on the data: starts of members, session-ids, join tokens,
//! membership, leadership and policy.

use crate::agent::context::AgentContext;
use crate::agent::errors;
use crate::agent::leader::LeaderRole;
use crate::agent::leader::candidate::candidate_at_level_raise;
use crate::agent::leader::layout::{adopt_initial_layout, layout_change};
use crate::agent::leader::level_raise::raise_stored_level;
use crate::agent::leader::members::learners::remove_silent;
use crate::agent::leader::members::pair::check_pair_not_full;
use crate::agent::leader::members::silent::NameStatus;
use crate::agent::leader::proposals::{propose, propose_membership};
use crate::agent::request::leader_request::{LeaderRequest, RequestContent};
use crate::agent::role_event::RoleEvent;
use crate::agent::status::pending_commit;
use crate::agent::tracking::head::{Head, ProposalError};
use crate::level::FeatureLevel;
use crate::limits::TRANSFER_COOLDOWN_MS;
use crate::logging;
use crate::raft::{MembershipChange, RoleChange};
use crate::replication::entry::{Body, MemberChange, Toggle};
use crate::replication::message::{Applicant, Control, Invitee};
use crate::replication::state::participants::RegisteredParticipant;
use crate::replication::state::validators::ValidatorChange;
use crate::replication::state::web_logins::WebLoginChange;
use crate::replication::state::{Member, State};
use crate::rules::Rule;
use quorate_model::base::advice::{LISTEN_LINE, TOKEN_REFUSED};
use quorate_model::base::cluster::models::OnLoss;
use quorate_model::base::ids::{Boot, Digest, Incarnation, TxId};
use quorate_model::base::limits::{MEMBERS_MAX, NODE_NAME_BYTES_MAX};
use quorate_model::base::time::{Now, WallTime};
use quorate_model::request::error::RequestError;

/// The content of a `NodeUp` request.
struct StartedMember {
    boot: Boot,
    name: String,
    address: String,
    participants: Vec<RegisteredParticipant>,
    key: Digest,
    newest_level: FeatureLevel,
}

impl LeaderRole {
    /// Decides a request that does not depend on the data.
    #[expect(clippy::too_many_lines, reason = "one short arm for each request")]
    pub(super) fn handle_control(&mut self, ctx: &mut AgentContext, request: LeaderRequest) {
        let RequestContent::Control(body) = &request.content else {
            unreachable!("the caller has matched the content")
        };
        let header = request.header.clone();
        let keys = ctx.head.state().and_then(|head| head.host_keys.as_ref());
        let body = match (**body).clone() {
            Control::NodeUp { boot, name, address, participants, schema_id, key, newest_level } => {
                let started =
                    StartedMember { boot, name, address, participants, key, newest_level };
                return self.handle_node_up(ctx, &request, schema_id, started);
            }
            Control::PartialLock(step) => return self.handle_partial_lock(ctx, &request, step),
            Control::SessionIds { lowest } => {
                let TxId { incarnation, boot, .. } = header.txid;
                Body::SessionIds { incarnation, boot, lowest }
            }
            Control::Init { cluster_identity, address } => {
                if let Err(error) = check_init(ctx, &cluster_identity.name, &address) {
                    return self.abort(ctx, header.txid, vec![error]);
                }
                Body::Init { request: header, cluster_identity, address }
            }
            Control::Token(_) | Control::LearnerToken(_)
                if ctx.state.cluster_identity.is_none() =>
            {
                return self.abort(ctx, header.txid, vec![errors::not_founded()]);
            }
            Control::HostKeys(new_keys) if keys == Some(&new_keys) => {
                return self.reply_unchanged(ctx, header.txid);
            }
            Control::HostKeys(keys) => Body::HostKeys { request: header, keys },
            Control::Logins(change) if !ctx.head.has_space_for_login(&change, header.at) => {
                return self.abort(ctx, header.txid, vec![errors::too_many_ended_logins()]);
            }
            Control::Logins(change) => Body::Logins { request: header, change },
            Control::Validators(change) => {
                if let ValidatorChange::Release { name, may_release_required } = &change
                    && let Err(error) =
                        ctx.check_release(ctx.head.expect_state(), name, *may_release_required)
                {
                    return self.abort(ctx, header.txid, vec![error]);
                }
                Body::Validators { request: header, change }
            }
            Control::Token(token) => Body::Token { request: header, token },
            Control::LearnerToken(token) => Body::LearnerToken { request: header, token },
            Control::Invite(_, invitee)
                if !self.ensure_name_is_free(ctx, header.txid, &invitee) =>
            {
                return;
            }
            Control::Invite(token, invitee) if ctx.head.would_be_voter(&invitee) => {
                Body::Token { request: header, token }
            }
            Control::Invite(token, _) => Body::LearnerToken { request: header, token },
            Control::Site(site, left_addresses)
                if ctx.head.has_voting_site(&site, &left_addresses) =>
            {
                return self.reply_unchanged(ctx, header.txid);
            }
            Control::Site(site, left_addresses) => {
                Body::Site { request: header, site: site.into(), left_addresses }
            }
            Control::Policy(policy) => {
                if ctx.head.state().is_some_and(|head| head.policy == policy) {
                    return self.reply_unchanged(ctx, header.txid);
                }
                Body::Policy { request: header, policy }
            }
            Control::FinishUpgrade => match next_level(ctx) {
                Ok(Some(level)) => Body::Level {
                    request: header,
                    level,
                    candidate: candidate_at_level_raise(ctx, level),
                },
                Ok(None) => return self.force_switch(ctx, header.txid, OnLoss::Refuse),
                Err(error) => return self.abort(ctx, header.txid, vec![error]),
            },
            Control::SwitchModels(on_loss) => {
                return self.force_switch(ctx, header.txid, on_loss);
            }
            Control::Layout(change) => match layout_change(ctx, &request, change) {
                Ok(Some(change)) => Body::Layout { request: header, change },
                Ok(None) => return self.reply_unchanged(ctx, header.txid),
                Err(error) => return self.abort(ctx, header.txid, vec![error]),
            },
            Control::Toggle(toggle) => match ctx.head.would_toggle(header.txid, toggle) {
                Ok(true) => Body::Toggle { request: header, toggle },
                Ok(false) => return self.reply_unchanged(ctx, header.txid),
                Err(error) => return self.abort(ctx, header.txid, vec![error]),
            },
            Control::Role { member, stays_learner } => {
                return self.handle_role_change(ctx, &request, member, stays_learner);
            }
            Control::Join(applicant) => return self.handle_join(ctx, &request, applicant),
            Control::Remove(member) => return self.handle_remove(ctx, &request, member),
            Control::Transfer(to) => return self.handle_transfer(ctx, &request, to),
        };
        self.propose_control(ctx, &request, body);
    }

    fn force_switch(&mut self, ctx: &mut AgentContext, txid: TxId, on_loss: OnLoss) {
        match ctx.request_switch(txid, on_loss) {
            Some(Ok(())) => self.reply_unchanged(ctx, txid),
            Some(Err(error)) => self.abort(ctx, txid, vec![error]),
            None => {}
        }
    }

    fn propose_control(&mut self, ctx: &mut AgentContext, request: &LeaderRequest, body: Body) {
        let is_id_request = request.content.is_session_id_request();
        match propose(ctx, body) {
            // Forget the request now, because its entry does not contain its id. A repeated request
            // only assigns one more block of session-ids.
            Ok(_) if is_id_request => self.term_state.forget(request.txid()),
            Ok(_) => {}
            Err(ProposalError::NoLeader) => self.term_state.forget(request.txid()),
            Err(ProposalError::NoEffect) => self.reply_unchanged(ctx, request.txid()),
            // Only the node itself waits for the session-ids, and it asks again.
            Err(_) if is_id_request => self.term_state.forget(request.txid()),
            Err(error) => self.abort(ctx, request.txid(), vec![errors::not_proposed(&error)]),
        }
    }

    fn handle_node_up(
        &mut self,
        ctx: &mut AgentContext,
        request: &LeaderRequest,
        schema_id: Digest,
        started: StartedMember,
    ) {
        let txid = request.txid();
        let head = ctx.head.expect_state();
        let is_in_config = ctx.node.conf_state().contains(txid.incarnation);
        let removed =
            head.member(txid.incarnation).is_none() && ctx.state.member(txid.incarnation).is_some();
        if !is_in_config || removed {
            return self.term_state.forget(txid);
        }
        if head.schema_id != schema_id {
            let message = format!(
                "this node has other YANG modules than the cluster (schema-id {schema_id}, cluster \
                 {}): start it with the same modules, revisions, features and deviations",
                head.schema_id
            );
            return self.abort(ctx, txid, vec![errors::operation_failed(message)]);
        }
        let StartedMember { boot, name, address, participants, key, newest_level } = started;
        let incarnation = txid.incarnation;
        let number = txid.seq;
        let body = Body::NodeUp {
            incarnation,
            boot,
            number,
            name,
            address,
            participants,
            key,
            newest_level,
        };
        match propose(ctx, body) {
            // A repeated `NodeUp` has no effect.
            Ok(_)
            | Err(ProposalError::NoLeader | ProposalError::NoEffect | ProposalError::Refused(_)) => {
                self.term_state.forget(txid);
                raise_stored_level(ctx);
                self.adopt_marked_paths(ctx);
            }
            Err(error) => self.abort(ctx, txid, vec![errors::not_proposed(&error)]),
        }
    }

    /// Returns whether the name and the address of the node are free. If a silent member has them, removes it, and
    /// the origin asks again (PROTOCOL G2).
    fn ensure_name_is_free(
        &mut self,
        ctx: &mut AgentContext,
        txid: TxId,
        invitee: &Invitee,
    ) -> bool {
        let members = ctx.head.state().map_or(&[][..], |head| &head.members);
        let node = Invitee { is_seed: ctx.head.would_be_voter(invitee), ..invitee.clone() };
        match self.silent_members.name_status(ctx.now.monotonic, members, &node) {
            NameStatus::Free => match check_pair_not_full(ctx) {
                Ok(()) => return true,
                Err(error) => self.abort(ctx, txid, vec![error]),
            },
            NameStatus::Taken(why) => self.abort(ctx, txid, vec![errors::operation_failed(why)]),
            NameStatus::Replaceable(member) => {
                remove_silent(ctx, member);
                self.term_state.forget(txid);
            }
        }
        false
    }

    fn handle_join(
        &mut self,
        ctx: &mut AgentContext,
        request: &LeaderRequest,
        applicant: Applicant,
    ) {
        if let Some(earlier) = ctx.head.unstarted_member(&applicant) {
            // The origin sends the request again until the earlier member is removed.
            ctx.role_events.push(RoleEvent::JoinRepeated(earlier));
            return self.term_state.forget(request.txid());
        }
        let join_check = ctx.head.check_join(ctx.now, &applicant);
        let join_check = join_check.and_then(|()| check_pair_not_full(ctx));
        if let Err(error) = join_check.and_then(|()| adopt_initial_layout(ctx)) {
            return self.abort(ctx, request.txid(), vec![error]);
        }
        let Applicant { token, name, address, key, .. } = applicant;
        let head = ctx.head.expect_state();
        let incarnation = Incarnation(head.next_incarnation);
        let change = MemberChange::Joined { incarnation, name, address, token, key };
        self.propose_member_change(ctx, request, RoleChange::Learner(incarnation), change);
    }

    fn handle_remove(
        &mut self,
        ctx: &mut AgentContext,
        request: &LeaderRequest,
        member: Incarnation,
    ) {
        let txid = request.txid();
        if !ctx.head.has_member(member) {
            // An origin that is behind may have taken the name of a present member for an earlier
            // one. So ok could be wrong.
            return match request.session() {
                Some(_) => self.abort(ctx, txid, vec![errors::member_gone()]),
                None => self.reply_unchanged(ctx, txid),
            };
        }
        let change = MemberChange::Removed { incarnation: member };
        self.propose_demotion(ctx, request, RoleChange::Removed(member), change);
    }

    /// Sets the role of a member. For Raft, it is a learner in both cases. If it may have a vote
    /// again, `members/learners.rs` gives it one.
    fn handle_role_change(
        &mut self,
        ctx: &mut AgentContext,
        request: &LeaderRequest,
        member: Incarnation,
        stays_learner: bool,
    ) {
        match ctx.head.state().and_then(|head| head.member(member)) {
            None => self.abort(ctx, request.txid(), vec![errors::member_gone()]),
            Some(known) if known.role.stays_learner == stays_learner => {
                self.reply_unchanged(ctx, request.txid())
            }
            Some(_) => {
                let change = MemberChange::Role { incarnation: member, stays_learner };
                self.propose_demotion(ctx, request, RoleChange::Learner(member), change);
            }
        }
    }

    /// Proposes a change after which a member has no vote, if the others can go on without it.
    fn propose_demotion(
        &mut self,
        ctx: &mut AgentContext,
        request: &LeaderRequest,
        role: RoleChange,
        change: MemberChange,
    ) {
        let (txid, member) = (request.txid(), role.member());
        // Without a session, this is the removal of a quarantined member. That member does not vote
        // any more, so no majority depends on it.
        if request.session().is_some()
            && let Some(error) = quorum_loss_error(ctx, member)
        {
            return self.abort(ctx, txid, vec![error]);
        }
        if member == ctx.parameters.incarnation {
            if ctx.head.is_newly_elected(ctx.now) {
                return self.term_state.forget(txid);
            }
            // A leader never proposes its own removal. It transfers leadership, and the next leader
            // proposes the removal (PROTOCOL L9, F37).
            let Some(best) = ctx.best_successor() else {
                let message =
                    "no other voter can become the leader: add one, or stop the node instead";
                return self.abort(ctx, txid, vec![errors::operation_failed(message)]);
            };
            if let Err(error) = ctx.node.transfer_leader(best) {
                return self.abort(ctx, txid, vec![errors::operation_failed(error.to_string())]);
            }
            return self.term_state.forget(txid);
        }
        self.propose_member_change(ctx, request, role, change);
    }

    fn handle_transfer(
        &mut self,
        ctx: &mut AgentContext,
        request: &LeaderRequest,
        to: Incarnation,
    ) {
        let txid = request.txid();
        if to == ctx.parameters.incarnation {
            return self.reply_unchanged(ctx, txid);
        }
        if !ctx.head.has_member(to) {
            return self.abort(ctx, txid, vec![errors::member_gone()]);
        }
        if !ctx.peers.connected().contains(&to) {
            let name =
                ctx.state.member(to).map_or_else(String::new, |member| member.name.to_string());
            return self.abort(ctx, txid, vec![errors::member_unreachable(&name)]);
        }
        if ctx.is_witness(to) || ctx.state.role_of(to).stays_learner {
            let name = ctx.state.name_of(to);
            let message =
                format!("{name} is a learner or a witness, so it cannot become the leader");
            return self.abort(ctx, txid, vec![errors::operation_failed(message)]);
        }
        if !ctx.peers.can_store(ctx, to) {
            let message = "the disk of this member is full, so it cannot become the leader now";
            return self.abort(ctx, txid, vec![errors::operation_failed(message)]);
        }
        if ctx.peers.has_diverged(to) {
            let message = "this member has diverged, so it cannot become the leader now";
            return self.abort(ctx, txid, vec![errors::operation_failed(message)]);
        }
        if ctx.head.is_newly_elected(ctx.now) {
            return self.term_state.forget(txid);
        }
        match ctx.node.transfer_leader(to) {
            // The request is done when the new leader receives it again.
            Ok(()) => self.term_state.forget(txid),
            Err(error) => {
                self.abort(ctx, txid, vec![errors::operation_failed(error.to_string())]);
            }
        }
    }

    /// Proposes a change of one member, together with its record in the state. While another change
    /// is pending, the origin has to ask again (PROTOCOL L9, F38).
    fn propose_member_change(
        &mut self,
        ctx: &mut AgentContext,
        request: &LeaderRequest,
        role: RoleChange,
        change: MemberChange,
    ) {
        let body = Body::Membership { request: request.header.clone(), change };
        let change = |context| MembershipChange::Simple { role, context };
        match propose_membership(ctx, change, body) {
            Ok(_) => {}
            Err(error @ (ProposalError::NoLeader | ProposalError::Refused(_))) => {
                logging::debug!(%error, "change of members must wait");
                self.term_state.forget(request.txid());
            }
            Err(error) => self.abort(ctx, request.txid(), vec![errors::not_proposed(&error)]),
        }
    }
}

fn check_init(ctx: &AgentContext, name: &str, address: &str) -> Result<(), RequestError> {
    let Some(head) = ctx.head.state() else { return Err(errors::no_leader()) };
    if let Some(cluster_identity) = &head.cluster_identity {
        let message = format!("this node is already a member of cluster {}", cluster_identity.name);
        return Err(errors::operation_failed(message));
    }
    if !ctx.parameters.has_peer_listener || address.is_empty() {
        return Err(errors::operation_failed(format!(
            "this node does not listen for members: {LISTEN_LINE}, start it again, and repeat \
             this command"
        )));
    }
    if name.is_empty() || name.len() > NODE_NAME_BYTES_MAX {
        return Err(errors::invalid_value("the name of a cluster must have 1 to 64 bytes"));
    }
    Ok(())
}

/// Returns the newest feature level that all members support, or `None` if no member supports a
/// newer one than the cluster uses. A disconnected member counts too: it must find formats that it
/// can read.
fn next_level(ctx: &AgentContext) -> Result<Option<FeatureLevel>, RequestError> {
    let Some(head) = ctx.head.state() else { return Err(errors::no_leader()) };
    let next = head.level.next();
    let is_older = |member: &&Member| member.newest_level < next;
    let older: Vec<&str> =
        head.members.iter().filter(is_older).map(|member| &*member.name).collect();
    if older.len() == head.members.len() {
        return Ok(None);
    }
    if !older.is_empty() && ctx.rules.hold(Rule::LevelOfAll) {
        let names = older.join(", ");
        let newest = head.members.iter().map(|member| member.newest_level).max().unwrap_or(next);
        return Err(errors::operation_failed(format!(
            "the program of {names} does not support feature level {newest} yet: install the new \
             version there, start it, and repeat this command"
        )));
    }
    Ok(head.members.iter().map(|member| member.newest_level.max(next)).min())
}

/// Returns an error if too few connected voters with space on their disks would be left without
/// `member`, because then no member could be removed or admitted any more. While another change
/// of members is pending, returns no error: the result is not known yet, and nothing is
/// proposed.
fn quorum_loss_error(ctx: &AgentContext, member: Incarnation) -> Option<RequestError> {
    let mut voters = ctx.node.conf_state().voters;
    if !voters.contains(&member) || ctx.node.has_pending_membership() {
        return None;
    }
    voters.retain(|voter| *voter != member);
    let is_missing = |voter: &&Incarnation| !ctx.peers.can_store(ctx, **voter);
    let missing: Vec<Incarnation> = voters.iter().filter(is_missing).copied().collect();
    let is_majority = voters.is_empty() || missing.len() < voters.len().div_ceil(2);
    let name = |member: &Incarnation| {
        let known = ctx.state.member(*member);
        known.map_or_else(|| member.to_string(), |known| known.name.to_string())
    };
    let names: Vec<String> = missing.iter().map(name).collect();
    (!is_majority).then(|| errors::majority_needed(&name(&member), &names.join(" or ")))
}

impl Head {
    /// Returns whether the request would change the value of the toggle.
    fn would_toggle(&self, txid: TxId, toggle: Toggle) -> Result<bool, RequestError> {
        let head = self.state().ok_or_else(errors::no_leader)?;
        match (toggle, pending_commit(head)) {
            // Nobody could confirm the commit.
            (Toggle::ReadOnly(true), Some(pending)) => {
                Err(errors::in_use(errors::pending_commit_message(&pending, None)))
            }
            (Toggle::ReadOnly(is_on), _) => Ok(head.is_read_only != is_on),
            (Toggle::Leads(leads), _) => Ok(head.role_of(txid.incarnation).is_witness == leads),
        }
    }

    /// Returns whether a node that the secret admits becomes a voter (PROTOCOL G2, G7).
    fn would_be_voter(&self, node: &Invitee) -> bool {
        let has_vacancy = |head: &State| {
            head.voting_site.as_ref().is_some_and(|site| site.has_vote_for(node, &head.members))
        };
        node.is_seed || self.state().is_some_and(has_vacancy)
    }

    /// Returns whether the head has this voting site and these addresses already.
    fn has_voting_site(&self, site: &str, left_addresses: &Option<String>) -> bool {
        let known = self.state().and_then(|head| head.voting_site.as_ref());
        known.is_some_and(|known| known.name == site && known.left_addresses == *left_addresses)
    }

    fn has_space_for_login(&self, change: &WebLoginChange, at: WallTime) -> bool {
        self.state().is_none_or(|head| change.fits(&head.web_logins, at))
    }

    fn has_member(&self, member: Incarnation) -> bool {
        self.state().is_some_and(|head| head.member(member).is_some())
    }

    /// Returns the member as which the owner of this token has joined before, if it was interrupted
    /// before it could start.
    fn unstarted_member(&self, applicant: &Applicant) -> Option<Incarnation> {
        let head = self.state()?;
        let known = head.tokens.iter().find(|known| known.digest == applicant.token)?;
        let member = head.member(known.replaces?)?;
        (member.has_not_started() && member.name == *applicant.name).then_some(member.incarnation)
    }

    fn check_join(&self, now: Now, applicant: &Applicant) -> Result<(), RequestError> {
        let Some(head) = self.state() else { return Err(errors::no_leader()) };
        let Applicant { token, name, schema_id, newest_level, .. } = applicant;
        let known = head.tokens.iter().find(|known| known.digest == *token);
        // One node can join with a token. Until that node has started, it can do so again.
        let joined = known.and_then(|known| head.member(known.replaces?));
        if known.is_none_or(|known| known.expires < now.wall)
            || joined.is_some_and(Member::has_not_started)
        {
            return Err(errors::invalid_value(TOKEN_REFUSED));
        }
        if name.is_empty() || name.len() > NODE_NAME_BYTES_MAX {
            return Err(errors::invalid_value("the name of a node must have 1 to 64 bytes"));
        }
        if head.members.len() >= MEMBERS_MAX {
            return Err(errors::operation_failed(format!(
                "the cluster has {MEMBERS_MAX} members and takes no more: remove one first"
            )));
        }
        if head.member_named(name).is_some() {
            return Err(errors::invalid_value(format!(
                "there is already a member {name}: choose another name with --node-name, or remove \
                 that member first. With seeds, a node replaces it if you start it without --join"
            )));
        }
        if let Some(why) = head.level.too_new_for(*newest_level) {
            return Err(errors::operation_failed(why));
        }
        if head.schema_id != *schema_id {
            return Err(errors::operation_failed(format!(
                "the new node has other YANG modules than the cluster (schema-id {schema_id}, \
                 cluster {}): start it with the same modules, revisions, features and deviations",
                head.schema_id
            )));
        }
        Ok(())
    }

    /// Returns whether this node became the leader a moment ago. Then it does not transfer
    /// leadership yet. So the client that asked for this leader gets its answer first, and two
    /// contradicting requests do not move leadership back and forth for ever. The origin asks
    /// again.
    fn is_newly_elected(&self, now: Now) -> bool {
        now.monotonic.ms_since(self.elected_at()) < TRANSFER_COOLDOWN_MS
    }
}
