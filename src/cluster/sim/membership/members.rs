//! Membership changes: nodes join with a token, operators remove members, and a removed member
//! learns of its removal.

use crate::agent::effects::MemberList;
use crate::agent::event::{Answer, JoinRequest, ReplyTo, SessionEvent};
use crate::level;
use crate::replication::state::{Authority, ClusterIdentity, Member, State, Token};
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::environment::node::{Crash, Node, NodeInput};
use crate::sim::workload::plans::Action;
use crate::sim::world::{MS, World, WorldEvent, WorldPhase, new_node};
use crate::storage::simulated_disk::Unsynced;
use quorate_model::base::ids::{Digest, Incarnation, LogIndex, Term};
use quorate_model::base::time::WallTime;
use quorate_model::yang::tree::{Seed, Tree};
use sha2::Digest as _;
use std::collections::BTreeSet;

/// The largest and the smallest number of members in a run with membership changes.
const MEMBERS_MAX: usize = 5;
const MEMBERS_MIN: usize = 2;
/// The number of tokens that a cluster has at the beginning.
const TOKENS: u8 = 32;

/// A node that has sent a join request.
pub(in crate::sim) struct JoiningNode {
    name: String,
    /// The node and the process that received the request.
    contact: (usize, u64),
}

/// Returns the initial state of the cluster. If there are several nodes, all of them are members,
/// and more can join.
pub(in crate::sim) fn first_state(size: usize, seed: Seed, level: level::FeatureLevel) -> State {
    let mut state = State::new(Tree::empty(seed));
    if size > 1 {
        state.level = level;
        let member = |(n, id)| Member {
            newest_level: level,
            ..Member::joining(Incarnation(id), &format!("node-{n}"), "")
        };
        state.members = (0..size).zip(1..).map(member).collect();
        state.next_incarnation = u64::try_from(size + 1).expect("a small number");
        let authority = Authority { certificate: vec![1], key: vec![2] };
        state.cluster_identity =
            Some(std::sync::Arc::new(ClusterIdentity { name: "world".to_owned(), authority }));
        let token = |number| Token {
            digest: Digest(sha2::Sha256::digest(secret(number)).into()),
            expires: WallTime(u64::MAX),
            // A token that replaces a member stays valid when another member is removed.
            replaces: Some(Incarnation(u64::MAX)),
            is_learner: false,
        };
        state.tokens = (0..TOKENS).map(token).collect();
    }
    state
}

fn secret(number: u8) -> [u8; 16] {
    [number; 16]
}

impl World {
    /// Lets a new node ask a member to join.
    pub(in crate::sim) fn request_join(&mut self) {
        if self.phase != WorldPhase::Faults {
            return;
        }
        let is_first = self.profile.joins_in_pairs && self.tokens_used.is_multiple_of(2);
        let wait = if is_first { 0 } else { 300 * MS };
        let wait = wait + self.rng.below(if is_first { 200 * MS } else { 2_000 * MS });
        self.after(wait, WorldEvent::Join);
        let n = self.rng.index_below(self.nodes.len());
        let member_count = self.oracle.history.last_state().members.len();
        if !self.nodes[n].process.as_ref().is_some_and(|process| process.ready)
            || member_count >= MEMBERS_MAX
            || self.tokens_used >= TOKENS
        {
            return;
        }

        let name = self
            .free_name()
            .unwrap_or_else(|| format!("node-{}", self.founders + usize::from(self.tokens_used)));
        self.tokens_used += 1;
        self.join_with(n, name, secret(self.tokens_used - 1));
    }

    pub(in crate::sim) fn join_with(&mut self, n: usize, name: String, secret: [u8; 16]) {
        self.trace(format_args!("{name} wants to join and asks {n}"));
        let request = JoinRequest {
            newest_level: level::NEWEST,
            secret,
            name: name.clone(),
            address: String::new(),
            version: String::new(),
            schema_id: self.model.schema.schema_id,
            key: Digest([8; 32]),
        };
        self.forward_for_node(n, name, SessionEvent::Join(request));
    }

    /// Passes the request of a node that is not a member to node `n`.
    pub(in crate::sim) fn forward_for_node(&mut self, n: usize, name: String, event: SessionEvent) {
        self.next_reply += 1;
        let (reply, contact) = (ReplyTo(self.next_reply), (n, self.nodes[n].start_count));
        self.joining_nodes.insert(reply, JoiningNode { name, contact });
        self.feed_input(n, NodeInput::Request(reply, event));
    }

    /// Handles an answer to a join request. Returns false if `reply` belongs to another request.
    pub(in crate::sim) fn join_answered(
        &mut self,
        reply: ReplyTo,
        answer: &Answer,
    ) -> Result<bool, Violation> {
        let Some(JoiningNode { name, .. }) = self.joining_nodes.remove(&reply) else {
            return Ok(false);
        };
        if let Answer::Admitted(admission) = answer {
            let incarnation = admission.incarnation;
            ensure("S12", self.oracle.history.was_ever_member(incarnation), || {
                format!("{name} was admitted as {incarnation}, which is not a member")
            })?;
            let n = self.nodes.len();
            self.trace(format_args!("{n} is {name}, incarnation {incarnation}"));
            let node = new_node(incarnation, name, &mut self.rng);
            self.nodes.push(node);
            self.equip_card(n);
            let wait = self.rng.below(300 * MS);
            self.after(wait, WorldEvent::Start(n));
        }
        Ok(true)
    }

    /// Returns the name of a random member that may be removed.
    pub(in crate::sim) fn removable_member(&mut self) -> Option<String> {
        let members = &self.oracle.history.last_state().members;
        let place = self.rng.index_below(members.len());
        members
            .get(place)
            .filter(|_| members.len() > MEMBERS_MIN)
            .map(|member| member.name.to_string())
    }

    /// Lets an operator remove a member that has no node, because its node never received the
    /// answer to its join request.
    pub(in crate::sim) fn remove_members_without_node(&mut self) {
        let free = self.clients[0].is_idle();
        let ready = |node: &Node| node.process.as_ref().is_some_and(|process| process.ready);
        if let Some(n) = self.nodes.iter().position(ready)
            && let Some(name) = self.member_without_node().filter(|_| free)
        {
            self.send_client(0, n, vec![Action::RemoveMember(name)]);
        }
    }

    fn member_without_node(&self) -> Option<String> {
        let waits = |name: &str| {
            let mut applicants = self.joining_nodes.values();
            applicants.any(|one| one.name == name && self.is_running(one.contact.0, one.contact.1))
        };
        let has_node = |member: &&Member| self.node_of(member.incarnation).is_some();
        let mut members = self.oracle.history.last_state().members.iter();
        let member = members.find(|member| !has_node(member) && !waits(&member.name))?;
        Some(member.name.to_string())
    }

    /// Crashes node `n`, another one, both or none. Node `n` is the first to know that a joint
    /// change has begun.
    pub(in crate::sim) fn crash_while_joint(&mut self, n: usize) {
        if self.phase != WorldPhase::Faults || !self.faults.crashes {
            return;
        }
        let other = self.rng.index_below(self.nodes.len());
        let dice = self.rng.below(4);
        if dice & 1 != 0 {
            self.plan_crash(n);
        }
        if dice & 2 != 0 {
            self.plan_crash(other);
        }
    }

    /// Returns whether a node is a member.
    pub(in crate::sim) fn is_member(&self, n: usize) -> bool {
        self.oracle.history.last_state().member(self.nodes[n].incarnation).is_some()
    }

    /// Records that a node has applied its own removal. If it is the leader, it can be the first
    /// one to do so, because its predecessor proposed the removal.
    pub(in crate::sim) fn record_removal(&mut self, n: usize) -> Result<(), Violation> {
        let term = self.nodes[n]
            .process
            .as_ref()
            .map_or(Term(u64::MAX), |process| process.agent.inspect().term);
        while self.is_member(n) {
            let next = LogIndex(self.oracle.history.len() + 1);
            let Some(entry) = self.nodes[n].journal.entry(next) else { break };
            self.oracle.history.record_applied(self.time, n, term, entry)?;
        }
        Ok(())
    }

    /// Handles the end of an agent. It may only end because its node was removed.
    pub(in crate::sim) fn on_agent_end(&mut self, n: usize, why: &str) -> Result<(), Violation> {
        if self.nodes[n].models.is_switching {
            self.end_process_soon(n);
            return Ok(());
        }
        let is_planned = self.nodes[n].next_start.is_some();
        ensure("fatal", !self.is_member(n) || is_planned, || format!("{n}: {why}"))?;
        self.nodes[n].is_gone = true;
        if !is_planned {
            self.send_false_messages(n);
        } else if self.checks_followers() {
            self.close_after(n, 100 * MS);
            return Ok(());
        }
        self.kill(n, Crash { unsynced: Unsynced::Kept, is_power_loss: false, down_us: 0 })
    }

    /// Updates the connections that an agent wants to have. Connections to removed members are
    /// closed.
    pub(in crate::sim) fn update_peers(&mut self, n: usize, peers: &MemberList) {
        let Some(process) = &mut self.nodes[n].process else { return };
        let members = peers.members.iter();
        let wanted: BTreeSet<Incarnation> = members.map(|peer| peer.incarnation).collect();
        let before = std::mem::replace(&mut process.peers, wanted.clone());
        for gone in before.difference(&wanted) {
            if let Some(other) = self.node_of(*gone).filter(|other| *other != n) {
                self.disconnect(n, other, false);
            }
        }
    }
}
