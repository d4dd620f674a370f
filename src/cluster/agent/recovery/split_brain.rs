//! Handles contact with a second cluster after a split brain (PROTOCOL T8 to T11). A member discards its
//! data by itself only if the other side has all its changes. Otherwise, an operator must choose.

use crate::agent::context::AgentContext;
use crate::agent::core::{Core, Phase};
use crate::agent::effects::{NextStart, Rejoin, RejoinRequest};
use crate::agent::event::{Answer, ReplyTo};
use crate::agent::recovery::log_replay::replay;
use crate::agent::{Agent, Parameters, errors};
use crate::limits::{COMPARED_TAIL_BYTES_MAX, FOREIGN_MEMBER_MS, OTHER_CLUSTER_TTL_MS};
use crate::replication::lineage::fork::{Fork, is_ahead};
use crate::replication::state::State;
use crate::rules::Rule;
use quorate_model::base::advice::superseded;
use quorate_model::base::cluster::join_token::JoinToken;
use quorate_model::base::ids::{Digest, Incarnation, LogIndex, Revision};
use quorate_model::base::limits::MEMBERS_MAX;
use quorate_model::base::time::Timestamp;
use quorate_model::state::cluster::split::OtherCluster;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The reason why a member keeps its data, although an operator has asked it to rejoin.
pub const CANNOT_ADMIT: &str = "the other side does not answer, has no leader, or is giving up its own \
     data, so this node keeps its data. See the status there, and `man quorate-lost-majority`";

/// The members of other clusters that this one has seen recently, by their addresses.
#[derive(Debug, Clone, Default)]
pub(in crate::agent) struct ForeignMembers(BTreeMap<String, ForeignMember>);

#[derive(Debug, Clone, Default)]
struct ForeignMember {
    last_seen: Timestamp,
    /// The last report on its cluster, with the time.
    other_cluster: Option<(OtherCluster, Timestamp)>,
}

/// The task that a rejoin would store, and the data that it would discard.
#[derive(Debug, Clone)]
pub struct RejoinPlan {
    pub request: RejoinRequest,
    pub revision: Revision,
    /// The view of this member after its whole log.
    pub running: Tree,
    /// The models of `running`.
    pub schema: Arc<Schema>,
}

impl RejoinPlan {
    fn new(ctx: &AgentContext, request: RejoinRequest) -> Self {
        let last = state_after_log(ctx);
        let state = last.as_ref().unwrap_or(&ctx.state);
        Self {
            revision: state.revision,
            running: state.view(request.incarnation),
            schema: state.shared_models(&ctx.schema),
            request,
        }
    }
}

impl PartialEq for RejoinPlan {
    fn eq(&self, other: &Self) -> bool {
        self.request == other.request
            && self.revision == other.revision
            && self.running == other.running
    }
}

impl ForeignMembers {
    fn record_contact(
        &mut self,
        now: Timestamp,
        address: String,
        other_cluster: Option<OtherCluster>,
    ) {
        self.0.retain(|_, member| now.ms_since(member.last_seen) <= FOREIGN_MEMBER_MS);

        let member = self.0.entry(address).or_default();
        member.last_seen = now;
        member.other_cluster =
            other_cluster.map(|other_cluster| (other_cluster, now)).or(member.other_cluster);

        if self.0.len() > MEMBERS_MAX {
            self.0.pop_last();
        }
    }

    /// Forgets the node at this address, because it has joined this cluster.
    pub(in crate::agent) fn forget(&mut self, address: &str) {
        self.0.remove(address);
    }

    /// Returns the addresses for the alarm.
    pub(in crate::agent) fn addresses(&self, now: Timestamp) -> Vec<String> {
        let recent =
            self.0.iter().filter(|(_, member)| now.ms_since(member.last_seen) <= FOREIGN_MEMBER_MS);
        recent.map(|(address, _)| address.clone()).collect()
    }

    /// Returns whether a foreign member was seen recently.
    pub(in crate::agent) fn has_recent(&self, now: Timestamp) -> bool {
        self.0.values().any(|member| now.ms_since(member.last_seen) <= FOREIGN_MEMBER_MS)
    }

    /// Returns whether this member must leave the virtual addresses to a foreign member.
    pub(in crate::agent) fn has_vip_holder(&self, now: Timestamp) -> bool {
        let mut other_sides = self.0.values().filter_map(|member| member.other_cluster);
        other_sides.any(|(other_cluster, at)| {
            other_cluster.keeps_addresses && now.ms_since(at) <= OTHER_CLUSTER_TTL_MS
        })
    }

    /// Returns the address of a foreign member that can admit this node.
    fn address_with_leader(&self, now: Timestamp) -> Option<String> {
        let admits = |member: &ForeignMember| {
            now.ms_since(member.last_seen) <= OTHER_CLUSTER_TTL_MS
                && member.other_cluster.is_none_or(|(other_cluster, _)| other_cluster.has_leader)
        };
        self.0.iter().find(|(_, member)| admits(member)).map(|(address, _)| address.clone())
    }
}

impl Agent {
    /// Records a contact with a member of another cluster.
    pub(in crate::agent) fn on_foreign_member(
        &mut self,
        address: String,
        other_cluster: Option<OtherCluster>,
    ) {
        let ctx = &mut self.ctx;

        // The report can be older than the join of that node.
        let mut connected = ctx.peers.connected().iter().filter_map(|id| ctx.state.member(*id));
        if connected.any(|member| member.address == address) {
            return;
        }

        ctx.core.info.foreign_members.record_contact(
            ctx.core.now.monotonic,
            address,
            other_cluster,
        );
        ctx.view_is_stale = true;
    }

    /// Handles the token of a connected member that takes over (T9). With a newer log, this member
    /// waits until the survivor has started, and has reported its data (T8).
    pub(in crate::agent) fn follow_survivor(&mut self, by: Incarnation, secret: [u8; 16]) {
        self.takeover_invitation = Some((by, secret));

        let ctx = &self.ctx;
        let loses_nothing = if ctx.phase == Phase::Quarantined {
            !ctx.parameters.keeps_data
        } else {
            let own_last = ctx.node.last_position();
            ctx.peers.log_ends.get(&by).is_some_and(|last| !is_ahead(own_last, *last))
        };
        if loses_nothing || !ctx.rules.hold(Rule::OwnChangesStay) {
            self.leave_for_survivor(by);
        }
    }

    /// Handles the report that the member `by` has taken over without this one (T8). There is no
    /// `fork` if the survivor has no record of that takeover.
    pub(in crate::agent) fn on_taken_over(
        &mut self,
        by: Incarnation,
        fork: Option<Fork>,
        other_cluster: Option<OtherCluster>,
    ) {
        let ctx = &self.ctx;
        let Some(survivor) = ctx.state.member(by).filter(|_| ctx.effects.fatal.is_none()) else {
            return;
        };

        let loses_nothing = fork.is_some_and(|fork| has_all_changes(ctx, &fork));
        if loses_nothing || !ctx.rules.hold(Rule::OwnChangesStay) {
            self.leave_for_survivor(by);
        } else {
            self.on_foreign_member(survivor.address.to_string(), other_cluster);
        }
    }

    /// Ends this agent. Its next start joins the survivor, if it has a token (T9) or seeds (T10).
    fn leave_for_survivor(&mut self, by: Incarnation) {
        let token = self.join_token_for(by);
        let ctx = &mut self.ctx;
        let Some(survivor) = ctx.state.member(by) else { return };
        let by = survivor.name.to_string();
        let address = survivor.address.to_string();

        self.session.fail_pending_as_unknown(ctx);
        if let Some(token) = token {
            let previous = ctx.parameters.incarnation;
            ctx.effects.rejoin = Some(Rejoin { previous, token, members: vec![address.clone()] });
            ctx.halt(format!("{by} takes over the cluster"));
        } else if ctx.parameters.seeds.count > 0 {
            ctx.halt(format!("{by} has taken over the cluster"));
        } else {
            ctx.halt(superseded(&by, &address));
            ctx.effects.removed = true;
        }

        let lineage = ctx.parameters.lineage;
        ctx.effects.next_start = Some(NextStart::Superseded { lineage, by, address });
    }

    fn join_token_for(&self, survivor: Incarnation) -> Option<JoinToken> {
        let (_, secret) = self.takeover_invitation.filter(|(by, _)| *by == survivor)?;
        let certificate = &self.ctx.state.cluster_identity.as_ref()?.authority.certificate;
        Some(JoinToken { secret, authority: Digest(Sha256::digest(certificate).into()) })
    }

    /// Carries out the operation `rejoin`: an operator discards the data of this member. A test only
    /// returns the plan, with which the session saves these data first.
    pub(in crate::agent) fn rejoin(&mut self, reply: ReplyTo, is_test: bool) {
        let request = match rejoin_request(&self.ctx) {
            Ok(request) => request,
            Err(why) => {
                return self.ctx.answer(reply, Answer::Errors(vec![errors::operation_failed(why)]));
            }
        };

        if is_test {
            let plan = RejoinPlan::new(&self.ctx, request);
            return self.ctx.answer(reply, Answer::RejoinPlan(Box::new(plan)));
        }

        let next = NextStart::Rejoin(request);
        self.session.stop_for_restart(&mut self.ctx, next, "the rejoin is prepared");
        self.ctx.answer(reply, Answer::Ok);
    }
}

/// Returns the task with which the next start joins the other side, or why it could not.
fn rejoin_request(ctx: &AgentContext) -> Result<RejoinRequest, &'static str> {
    let now = ctx.now.monotonic;
    let foreign = &ctx.info.foreign_members;
    let is_split = !foreign.addresses(now).is_empty();
    if !is_split && ctx.phase != Phase::Quarantined {
        if ctx.pair.is_split() {
            return Err("the cards are still members of one cluster, so you must remove one of \
                        them: see `man quorate-split`");
        }
        return Err("this node has no contact with a second cluster, so there is nothing to join");
    }
    if ctx.parameters.seeds.count == 0 {
        return Err(
            "this node has no seeds, so it needs a token: start it with --join, --token and \
                    --discard-local-data. See `man quorate-lost-majority`",
        );
    }

    let Parameters { lineage, incarnation, .. } = ctx.parameters;
    let address = if is_split {
        foreign.address_with_leader(now)
    } else {
        let other = ctx.state.members.iter().find(|member| member.incarnation != incarnation);
        other.map(|member| member.address.to_string())
    };
    let address = address.ok_or(CANNOT_ADMIT)?;
    Ok(RejoinRequest { lineage, incarnation, address, leaves_lineage: is_split })
}

/// Returns whether a survivor has every change in the log of this member.
fn has_all_changes(ctx: &AgentContext, fork: &Fork) -> bool {
    // A member that is catching up must not leave a cluster that has committed newer entries.
    let own_last = ctx.node.last_position();
    let mut logs = ctx.peers.connected().iter().filter_map(|peer| ctx.peers.log_ends.get(peer));
    if logs.any(|last| is_ahead(*last, own_last) && is_ahead(*last, fork.last)) {
        return false;
    }

    // Positions prove nothing about a log that contradicts others.
    if !is_ahead(own_last, fork.last) && !ctx.parameters.keeps_data {
        return true;
    }

    // The later entries may be only those of starts, elections and fences.
    state_after_log(ctx).is_some_and(|state| fork.has_content_of(&state, &ctx.schema))
}

/// Applies the rest of the log to a copy of the state, because any entry may have been acknowledged.
/// Returns `None` if that fails, or would take long.
pub(in crate::agent) fn state_after_log(ctx: &Core) -> Option<State> {
    let mut tail = Vec::new();
    let mut bytes: usize = 0;
    for index in ctx.applied.0.saturating_add(1)..=ctx.node.last_index().0 {
        let entry = ctx.node.entry(LogIndex(index))?;
        bytes = bytes.saturating_add(entry.data.len());
        if bytes > COMPARED_TAIL_BYTES_MAX {
            return None;
        }
        tail.push(entry.clone());
    }

    replay(ctx.state.clone(), &tail, &ctx.schema).ok()
}
