//! Decides when the participants of this member get the configuration, and when NETCONF opens
//! (PROTOCOL M3, U0).
//!
//! Both happen when the `NodeUp` of this boot is applied, which needs a leader. If there is no
//! leader for `START_WAIT_MS`, the member does both without one, because its participants may
//! configure the network between the members. Until there is a leader, its clients can read what
//! the setting `minority-reads` allows, and change nothing.
//!
//! A participant may take a long time to start. Only NETCONF clients of this member wait for it.
//! Meanwhile, the member votes, applies entries and reports its state. Changes on other members do
//! not wait either: the log states for each participant whether it has started, and only those that
//! have started are asked about changes.

use crate::agent::asked::RequestContent;
use crate::agent::event::Answer;
use crate::agent::notice::Notice;
use crate::agent::{Agent, Phase};
use crate::api::hook::{CallId, Hook, HookCall, ParticipantId};
use crate::base::ids::LogIndex;
use crate::base::limits::{PARTICIPANT_START_TIMEOUT_S, START_WAIT_MS};
use crate::base::rules::Rule;
use crate::base::time::{Now, Timestamp};
use crate::replication::state::RegisteredParticipant;
use crate::yang::tree::Tree;
use std::collections::BTreeMap;

/// Milliseconds for which NETCONF waits for participants that start slowly.
const START_TIMEOUT_MS: u64 = PARTICIPANT_START_TIMEOUT_S * 1000;

/// The configuration that the participants have got.
pub(in crate::agent) struct Delivered {
    at: Timestamp,
    /// The configuration that the participants use, or will use when they have processed all calls.
    pub(in crate::agent) tree: Tree,
    /// The `generation` of the pending confirmed commit, if `tree` leaves this commit out, because
    /// the member cannot know whether it was confirmed.
    pub(super) without: Option<LogIndex>,
    /// The participants that have not processed the full configuration yet.
    starting: BTreeMap<CallId, ParticipantId>,
}

impl Delivered {
    /// Records that the participants get a new revision. Returns the configuration that they have
    /// used until then.
    pub(in crate::agent) fn follow(&mut self, tree: &Tree) -> Tree {
        self.without = None;
        std::mem::replace(&mut self.tree, tree.clone())
    }

    /// Returns whether the participant has processed the full configuration.
    pub(super) fn has_started(&self, participant: ParticipantId) -> bool {
        !self.starting.values().any(|starting| *starting == participant)
    }
}

impl Agent {
    /// Returns whether there has been no leader for so long that this member goes on without one.
    fn goes_on_without_leader(&self, now: Now) -> bool {
        let is_long = |since: Timestamp| now.monotonic.ms_since(since) >= START_WAIT_MS;
        self.leaderless_since.is_some_and(is_long)
            && self.takes_part()
            // A node that has joined, but has no state yet, has no configuration either.
            && self.state.member(self.parameters.incarnation).is_some()
            // A node without data and without a cluster may have lost its disk.
            && !self.is_unfounded()
            // The participants do not know the earlier YANG modules. The cluster must convert the
            // data first.
            && self.state.former.is_none()
            && self.rules.hold(Rule::StartsAlone)
    }

    /// Gives every participant the full configuration: at the start, or because a snapshot has
    /// replaced the state. Without a leader, this is the configuration from before a pending
    /// confirmed commit, as after the restart of a single node (RFC 6241, 8.4.1).
    pub(super) fn start_participants(&mut self, now: Now) {
        self.withdraw_all(|_| true);
        let stale = self.goes_on_without_leader(now);
        let pending = self.state.confirmed.as_ref().filter(|_| stale);
        let without = pending.map(|pending| pending.generation);
        let (revision, tree) = match pending {
            Some(pending) => (pending.base_revision, pending.base.view(self.own_name())),
            None => (self.state.revision, self.own_view()),
        };
        let tree = self.with_provisional(tree);
        let mut starting = BTreeMap::new();
        for participant in self.member.participants.ids() {
            let id = self.member.participants.next_call();
            starting.insert(id, participant);
            let call = Hook::Start { id, revision, tree: tree.clone(), stale };
            self.effects.hooks.push(HookCall { participant, call });
        }
        // Nothing waits for applications, so this call needs no id of its own.
        let call = Hook::Start { id: CallId(0), revision, tree: tree.clone(), stale };
        self.effects.hooks.push(HookCall { participant: ParticipantId::APPLICATIONS, call });
        self.member.participants.delivered =
            Some(Delivered { at: now.monotonic, tree, without, starting });
        self.origin.are_participants_known = false;
        self.notices.push(Notice::ParticipantsChanged);
    }

    /// Handles a snapshot that has replaced the state. The participants get the full configuration
    /// again if the snapshot has changed the data, or if the confirmed commit that was left out is
    /// no longer pending.
    pub(super) fn participants_follow_snapshot(&mut self, now: Now, has_other_data: bool) {
        let Some(delivered) = &self.member.participants.delivered else { return };
        let pending = self.state.confirmed.as_ref().map(|pending| pending.generation);
        let is_decided = delivered.without.is_some() && delivered.without != pending;
        if is_decided || delivered.without.is_none() && has_other_data {
            self.start_participants(now);
        }
    }

    /// Handles the answer to a call, if that call has started a participant.
    pub(in crate::agent) fn participant_started(&mut self, now: Now, call: CallId) {
        let delivered = self.member.participants.delivered.as_mut();
        if delivered.and_then(|delivered| delivered.starting.remove(&call)).is_some() {
            self.notices.push(Notice::ParticipantsChanged);
        }
    }

    /// Requests a log entry that lists the participants and states which have started, unless the
    /// log states it already or such a request is pending.
    pub(in crate::agent) fn register_participants(&mut self, now: Now) {
        let is_up = matches!(self.phase, Phase::Starting | Phase::Ready);
        let is_announced = self.session.has_pending(RequestContent::announces_boot);
        let own = self.registered_participants();
        let logged = self.state.member(self.parameters.incarnation).map(|it| &*it.participants);
        // Requests do not wait for applications, which vote only when the log lists them.
        let is_linked = |it: &&RegisteredParticipant| it.is_linked();
        let is_known =
            logged.is_some_and(|it| it.iter().filter(is_linked).eq(own.iter().filter(is_linked)));
        if is_up && !is_announced && logged != Some(&own) {
            self.announce(now);
        }
        if self.member.has_delivered()
            && !std::mem::replace(&mut self.origin.are_participants_known, is_known)
            && is_known
        {
            self.give_all(now);
            self.pass_on(now);
        }
    }

    /// Returns running as readers see it. Without a leader, this is the configuration that the
    /// participants use.
    pub(in crate::agent) fn in_force(&self) -> Tree {
        match self.leaderless_since {
            Some(_) => self.with_provisional(self.view_in_use()),
            None => self.own_view(),
        }
    }

    /// Opens NETCONF when this node is ready or has waited long enough for a leader, and when the
    /// participants have started or have had enough time to start.
    pub(in crate::agent) fn open_netconf_when_due(&mut self, now: Now) {
        if self.is_open {
            return;
        }
        let goes_on_without_leader = self.goes_on_without_leader(now);
        if self.member.participants.delivered.is_none() && goes_on_without_leader {
            let revision = self.state.revision.0;
            tracing::warn!(
                revision,
                "no leader: starting with the local configuration, which cannot be changed until \
                 there is a leader"
            );
            self.start_participants(now);
        }
        let Some(delivered) = &self.member.participants.delivered else { return };
        let is_late = now.monotonic.ms_since(delivered.at) >= START_TIMEOUT_MS;
        let is_up = goes_on_without_leader || self.phase == Phase::Ready;
        let has_started = delivered.starting.is_empty()
            && (goes_on_without_leader || self.origin.are_participants_known);
        let may_open = is_up && (has_started || is_late);
        if !may_open || self.parameters.seeds.are_awaited(&self.state, &self.node.conf_state()) {
            return;
        }
        let are_connected = self.state.members.iter().all(|it| self.reaches(it.incarnation));
        if self.switchover.delays_opening(now.monotonic, &self.state, are_connected) {
            return;
        }
        for participant in delivered.starting.values() {
            let name = self.member.participants.name_of_linked(*participant);
            tracing::error!(
                participant = name,
                "participant did not start in time: NETCONF opens nevertheless, and the \
                 participant is not asked about changes until it has started"
            );
        }
        self.is_open = true;
        self.effects.ready = true;
        self.view_is_stale = true;
        self.answer_founder();
    }

    /// Answers the `cluster-init` that has founded the cluster here, if it still waits.
    pub(super) fn answer_founder(&mut self) {
        if let Some(reply) = self.member.founder.take() {
            self.answer(reply, Answer::Ok);
        }
    }

    /// Returns when NETCONF opens even if participants have not started.
    pub(in crate::agent) fn opening_due(&self) -> Option<Timestamp> {
        let delivered = self.member.participants.delivered.as_ref().filter(|_| !self.is_open)?;
        let awaits_seeds = self.parameters.seeds.are_awaited(&self.state, &self.node.conf_state());
        (!awaits_seeds).then(|| delivered.at.plus_ms(START_TIMEOUT_MS))
    }
}
