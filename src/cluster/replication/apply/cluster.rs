//! Applies log entries that change the cluster itself: its identity, join tokens, policy, feature
//! level and members (PROTOCOL A6).

use super::candidate::adjust_candidate_to_level;
use super::sessions::release_session;
use super::{
    Applied, Effect, add_history_note, add_history_note_from, deduplicate, forget_applied_requests,
    initial_access_rules, member_mut, origin_name,
};
use crate::level::{FeatureLevel, ONE_CANDIDATE};
use crate::replication::candidate::CandidateAtUpgrade;
use crate::replication::entry::{MemberChange, RequestHeader, Toggle};
use crate::replication::limits::TOKENS_MAX;
use crate::replication::state::history_marks;
use crate::replication::state::validators::forget_removed_members_validators;
use crate::replication::state::voting_site::VotingSite;
use crate::replication::state::web_logins::withdraw_cookie_key;
use crate::replication::state::{ClusterIdentity, Member, State, Token};
use crate::replication::stored_levels::{HOLDERS, WEB_LOGINS};
use crate::rules::{Rule, Rules};
use quorate_model::base::cluster::host_keys::HostKeys;
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::ids::{Incarnation, SessionKey, TxId};
use quorate_model::yang::schema::Schema;
use std::sync::Arc;

/// Turns a single member into a cluster that other nodes can join.
pub(in crate::replication) fn init_cluster(
    state: &mut State,
    request: &RequestHeader,
    cluster_identity: &ClusterIdentity,
    address: &str,
) -> Applied {
    if deduplicate(state, request) {
        return Applied::Duplicate;
    }
    let [member] = state.members.as_mut_slice() else { return Applied::Void };
    if state.cluster_identity.is_some() {
        return Applied::Void;
    }
    member.address = address.into();
    state.cluster_identity = Some(Arc::new(cluster_identity.clone()));
    state.applied_requests.insert(request.txid);
    add_history_note(state, request, format!("cluster {} was founded", cluster_identity.name));
    Applied::Done(Effect::default())
}

pub(in crate::replication) fn add_token(
    state: &mut State,
    request: &RequestHeader,
    token: &Token,
    is_learner: bool,
) -> Applied {
    if deduplicate(state, request) {
        return Applied::Duplicate;
    }
    if state.cluster_identity.is_none() {
        return Applied::Void;
    }
    if state.tokens.len() >= TOKENS_MAX {
        state.tokens.remove(0);
    }
    state.tokens.push(Token { is_learner, ..token.clone() });
    state.applied_requests.insert(request.txid);
    Applied::Done(Effect::default())
}

pub(in crate::replication) fn set_policy(
    state: &mut State,
    request: &RequestHeader,
    policy: Policy,
) -> Applied {
    if deduplicate(state, request) {
        return Applied::Duplicate;
    }
    state.policy = policy;
    state.applied_requests.insert(request.txid);
    add_history_note(state, request, format!("policy {}", policy.name()));
    Applied::Done(Effect::default())
}

pub(in crate::replication) fn set_site(
    state: &mut State,
    request: &RequestHeader,
    site: VotingSite,
) -> Applied {
    if deduplicate(state, request) {
        return Applied::Duplicate;
    }
    state.applied_requests.insert(request.txid);
    add_history_note(state, request, format!("the site {} has the votes", site.name));
    state.voting_site = Some(Arc::new(site));
    Applied::Done(Effect::default())
}

pub(in crate::replication) fn set_host_keys(
    state: &mut State,
    request: &RequestHeader,
    keys: &Arc<HostKeys>,
) -> Applied {
    if deduplicate(state, request) {
        return Applied::Duplicate;
    }
    state.host_keys = Some(Arc::clone(keys));
    state.applied_requests.insert(request.txid);
    // The first keys are a part of the founding.
    if state.cluster_identity.is_some() {
        add_history_note(state, request, "the members have new host keys".to_owned());
    }
    Applied::Done(Effect::default())
}

pub(in crate::replication) fn set_toggle(
    state: &mut State,
    request: &RequestHeader,
    toggle: Toggle,
) -> Applied {
    if deduplicate(state, request) {
        return Applied::Duplicate;
    }
    let comment = match toggle {
        Toggle::ReadOnly(is_on) => {
            state.is_read_only = is_on;
            format!("read-only {}", if is_on { "on" } else { "off" })
        }
        Toggle::Leads(leads) => {
            let Some(member) = member_mut(state, request.txid.incarnation) else {
                return Applied::Void;
            };
            member.role.is_witness = !leads;
            format!("member {} has the setting leads = {leads}", member.name)
        }
    };
    state.applied_requests.insert(request.txid);
    add_history_note(state, request, comment);
    Applied::Done(Effect::default())
}

/// Raises the feature level of the cluster.
pub(in crate::replication) fn raise_level(
    state: &mut State,
    request: &RequestHeader,
    level: FeatureLevel,
    candidate: CandidateAtUpgrade,
    schema: &Schema,
) -> Applied {
    if deduplicate(state, request) {
        return Applied::Duplicate;
    }
    if level <= state.level {
        return Applied::Void;
    }
    let mut effect = Effect::default();
    if let Some(tree) = initial_access_rules(state, level, schema) {
        effect.revision = Some(state.push_revision(tree.into(), 0));
    }
    if state.level < ONE_CANDIDATE && level >= ONE_CANDIDATE {
        adjust_candidate_to_level(state, candidate);
    }
    // Members that were removed at an earlier level know the seed, and so the key for cookies.
    if std::mem::replace(&mut state.level, level) < WEB_LOGINS {
        withdraw_cookie_key(state);
    }
    state.applied_requests.insert(request.txid);
    add_history_note(state, request, format!("feature level {level}"));
    Applied::Done(effect)
}

/// Applies a change of members to their records (A6).
pub(in crate::replication) fn change_members(
    state: &mut State,
    request: &RequestHeader,
    change: &MemberChange,
    rules: Rules,
) -> Applied {
    if deduplicate(state, request) {
        return Applied::Duplicate;
    }
    // A member can remove itself. Afterwards, its name is not known any more.
    let origin = origin_name(state, request);
    let mut effect = Effect::default();
    let comment = match change {
        MemberChange::Joined { incarnation, name, address, token, key } => {
            let is_free = state.member_named(name).is_none()
                && incarnation.0 == state.next_incarnation
                && state.tokens.iter().any(|known| known.digest == *token);
            if !is_free {
                return Applied::Void;
            }
            let mut joining = Member::joining(*incarnation, name, address);
            // The node may be interrupted before it has stored its identity, so its token stays
            // valid until the node has started.
            if let Some(known) = state.tokens.iter_mut().find(|known| known.digest == *token) {
                known.replaces = Some(*incarnation);
                joining.role.stays_learner = known.is_learner && rules.hold(Rule::TokenGivesRole);
            }

            if let Some(site) = &mut state.voting_site {
                Arc::make_mut(site).record_join(&joining);
            }
            state.members.push(Member { key: *key, ..joining });
            state.next_incarnation = state.incarnation_after(*incarnation);
            format!("member {name} joined")
        }
        MemberChange::Promoted { members } => {
            let name = |id: &Incarnation| state.member(*id).map(|member| member.name.as_str());
            match members.iter().map(name).collect::<Option<Vec<&str>>>().as_deref() {
                None | Some([]) => return Applied::Void,
                Some([name]) => format!("member {name} became a voter"),
                Some(names) => format!("members {} became voters", names.join(", ")),
            }
        }
        // The history already has a line about the members that became voters.
        MemberChange::LeftJoint | MemberChange::Paired { .. } => {
            state.applied_requests.insert(request.txid);
            return Applied::Done(effect);
        }
        MemberChange::Removed { incarnation } => {
            let Some(member) = state.member(*incarnation).cloned() else { return Applied::Void };
            remove_member(state, request, *incarnation, &mut effect);
            if let Some(site) = &mut state.voting_site {
                Arc::make_mut(site).record_removal(&member);
            }
            if !rules.hold(Rule::LocalByName) {
                state.running.forget(&member.name);
            }
            history_marks::removal_comment(&member.name)
        }
        MemberChange::Yielded { incarnation } => {
            format!("member {} gave up its vote", state.name_of(*incarnation))
        }
        MemberChange::Fenced { incarnation } => match state.member(*incarnation) {
            Some(member) => format!("member {} was fenced", member.name),
            None => return Applied::Void,
        },
        MemberChange::Role { incarnation, stays_learner } => {
            let Some(member) = member_mut(state, *incarnation) else { return Applied::Void };
            member.role.stays_learner = *stays_learner;
            let role = if *stays_learner { "learner" } else { "voter" };
            let comment = format!("member {} has the role {role}", member.name);
            state.voting_site = None;
            comment
        }
    };
    state.applied_requests.insert(request.txid);
    let origin = if state.level >= HOLDERS { origin } else { origin_name(state, request) };
    add_history_note_from(state, request, origin, comment);
    Applied::Done(effect)
}

/// Removes the record of a member, and releases what its sessions hold.
fn remove_member(
    state: &mut State,
    request: &RequestHeader,
    incarnation: Incarnation,
    effect: &mut Effect,
) {
    let is_its_session = |session: &SessionKey| session.incarnation == incarnation;
    let lost: Vec<SessionKey> = state.lock_holders().filter(is_its_session).collect();
    for session in lost {
        release_session(state, session, &request.user, request.at, effect);
    }
    state.members.retain(|other| other.incarnation != incarnation);
    forget_removed_members_validators(state);
    // The removed member has the digests of the join tokens on its disk. With a digest, it
    // could pose as a member, read the token of a node that joins, and join with it. So the
    // tokens become invalid, except those that quarantined members need to join again. If
    // the leader itself removes a member, all tokens stay, because the same node joins
    // again.
    if request.session().is_some() {
        let tokens = std::mem::take(&mut state.tokens);
        let waits = |member| state.member(member).is_some_and(Member::has_not_started);
        let is_needed =
            |token: &Token| token.replaces.is_some_and(|it| it != incarnation && !waits(it));
        state.tokens = tokens.into_iter().filter(is_needed).collect();
        withdraw_cookie_key(state);
    }
    if let Some(pending) = &mut state.confirmed {
        pending.alive_boots.retain(|(alive, _)| *alive != incarnation);
    }
    let end = TxId { incarnation, boot: u64::MAX, seq: u64::MAX };
    forget_applied_requests(state, end);
}
