//! The steps of a start until the phase `Ready` (PROTOCOL M3): the data fit the YANG modules, the
//! `NodeUp` of this boot is applied, a confirmed commit that the restart ends is rolled back, and
//! the initial configuration is committed.

use crate::agent::Agent;
use crate::agent::context::AgentContext;
use crate::agent::core::Phase;
use crate::agent::leader::candidate::discard_unsaved;
use crate::agent::member::feed::append_to_feed;
use crate::agent::request::leader_request;
use crate::agent::request::leader_request::RequestContent;
use crate::agent::request::origin::NewRequest;
use crate::level::OLDEST;
use crate::replication::entry::{AgentTask, Body};
use crate::replication::message::Control;
use crate::replication::state::participants::RegisteredParticipant;
use crate::replication::state::validators::ValidatorChange;
use quorate_model::base::ids::{Revision, TxId};
use quorate_model::base::time::Now;
use quorate_model::datastore::apply::tree_of;
use quorate_model::datastore::edit::Edit;
use quorate_model::datastore::edit::explicit_data::ExplicitData;
use quorate_model::datastore::store::Datastore;

impl Agent {
    /// Starts the agent. The only member of a cluster elects itself, others wait for a leader.
    pub(crate) fn start(&mut self, now: Now) {
        self.ctx.now = now;
        let applied = self.ctx.applied;
        append_to_feed(&mut self.ctx, applied, None);
        self.member.load_provisional(&mut self.ctx);
        self.ctx.peers.on_members_changed(&mut self.ctx.core, &mut self.ctx.pair);
        let condition = self.member.condition(&self.ctx);
        self.ctx.peers.tick_raft(&mut self.ctx.core, condition);
        self.ctx.leaderless_since = Some(now.monotonic);
        self.ctx.pair.begin_partner_wait(&self.ctx.core);
        self.ctx.campaign_if_sole_voter();
        self.request_node_up();
    }

    /// Counts the time without a leader from the end of the replay, during which this member
    /// received no messages (PROTOCOL U0).
    pub(in crate::agent) fn reset_leaderless_timer(&mut self) {
        if std::mem::take(&mut self.has_replayed)
            && !self.ctx.is_serving
            && let Some(since) = &mut self.ctx.core.leaderless_since
        {
            *since = self.ctx.core.now.monotonic;
        }
    }

    /// Requests the `NodeUp` of this boot.
    pub(in crate::agent) fn request_node_up(&mut self) {
        let body = Control::NodeUp {
            boot: self.ctx.parameters.boot,
            name: self.ctx.parameters.name.clone(),
            address: self.ctx.parameters.address.clone(),
            participants: self.member.registered_participants(&self.ctx),
            schema_id: self.ctx.schema.schema_id,
            key: self.ctx.parameters.key,
            newest_level: self.ctx.parameters.newest_level,
        };
        self.session.submit_control(&mut self.ctx, body);
        self.route_events();
    }

    /// Repeats the `NodeUp` of a card with a slow disk, because only a flush shows its speed (P1).
    pub(in crate::agent) fn probe_slow_disk(&mut self) {
        if self.ctx.pair.disk_speed.take_probe(self.ctx.now.monotonic)
            && self.ctx.phase == Phase::Ready
            && !self.ctx.node.is_voter()
            && !self.session.has_pending(RequestContent::is_node_up)
        {
            self.request_node_up();
        }
    }

    /// Requests a log entry that lists the participants and states which have started, unless the
    /// log states it already or such a request is pending.
    pub(in crate::agent) fn register_participants(&mut self) {
        self.register_validators();

        let is_up = matches!(self.ctx.phase, Phase::Starting | Phase::Ready);
        let is_requested = self.session.has_pending(RequestContent::is_node_up);
        let participants = self.member.registered_participants(&self.ctx);
        let logged = self
            .ctx
            .state
            .member(self.ctx.parameters.incarnation)
            .map(|member| &*member.participants);
        // Requests do not wait for applications, which validate only when the log lists them.
        let is_linked = |participant: &&RegisteredParticipant| participant.kind.is_linked();
        let is_known = logged.is_some_and(|listed| {
            listed.iter().filter(is_linked).eq(participants.iter().filter(is_linked))
        });
        if is_up && !is_requested && logged != Some(&participants) {
            self.request_node_up();
        }

        if self.member.has_delivered()
            && !std::mem::replace(&mut self.ctx.origin.are_participants_known, is_known)
            && is_known
        {
            self.session.forward_all(&mut self.ctx);
            self.route_events();
        }
    }

    /// Requests a log entry with the validators of this node and those that are no longer released,
    /// unless the log has them already or such a request is pending.
    pub(in crate::agent) fn register_validators(&mut self) {
        if !matches!(self.ctx.phase, Phase::Starting | Phase::Ready) {
            return;
        }

        self.member.reinstate_recovered(&mut self.ctx);
        if let Some(update) = self.member.validator_update(&self.ctx)
            && !self.session.has_pending(RequestContent::updates_validators)
        {
            let body = Control::Validators(ValidatorChange::Update(update));
            self.session.submit_control(&mut self.ctx, body);
            self.route_events();
        }
    }

    /// Handles a validator that is new, withdrawn or released, on any member.
    pub(in crate::agent) fn on_validators_changed(&mut self) {
        self.ctx.view_is_stale = true;
        self.register_validators();
        self.leader.retry_waiting_changes(&mut self.ctx);
        self.route_events();
    }

    /// Requests that running gets the content of startup (RFC 6241, 8.7).
    fn load_startup(&mut self, startup: Edit) {
        let tree = tree_of(&self.ctx.schema, self.ctx.state.running.shared.seed, &startup);
        drop(startup);

        match tree {
            Ok(tree) => {
                let content = RequestContent::from_change(
                    leader_request::RequestedChange::Replace(tree, ExplicitData::Everything),
                );
                let request =
                    NewRequest::for_task(self.ctx.now, AgentTask::InitialConfiguration, content);
                self.session.submit(
                    &mut self.ctx,
                    NewRequest { comment: Some("loaded startup".to_owned()), ..request },
                );
                self.route_events();
                self.try_become_ready();
            }
            Err(error) => self.ctx.halt(format!("startup cannot be loaded: {}", error.message)),
        }
    }

    /// Goes on with the start if startup has changed nothing, because no log entry follows then.
    pub(in crate::agent) fn resume_after_startup_load(&mut self) {
        if self.ctx.phase == Phase::Starting
            && self.ctx.peers.is_standalone
            && self.ctx.parameters.datastores.has(Datastore::Startup)
        {
            self.try_become_ready();
        }
    }

    /// Continues the start after each applied entry: takes over new session-ids, and changes to the
    /// phase `Ready` when all steps are complete.
    pub(in crate::agent) fn advance_start(&mut self, body: &Body) {
        let own_id = self.ctx.parameters.incarnation;
        let boot = self.ctx.parameters.boot.counter;
        match body {
            Body::NodeUp { incarnation, boot: up, .. }
                if *incarnation == own_id && up.counter == boot =>
            {
                self.on_node_up();
            }
            Body::SessionIds { incarnation, boot: up, .. }
                if *incarnation == own_id && *up == boot =>
            {
                self.session.on_session_ids_granted(&mut self.ctx);
            }
            Body::NodeUp { .. }
            | Body::NodeDown { .. }
            | Body::SessionIds { .. }
            | Body::Schema { .. }
            | Body::Decision(_)
            | Body::Lock { .. }
            | Body::Unlock { .. }
            | Body::SessionEnd { .. }
            | Body::Init { .. }
            | Body::Token { .. }
            | Body::LearnerToken { .. }
            | Body::Candidate { .. }
            | Body::CandidateUpdate { .. }
            | Body::HostKeys { .. }
            | Body::Logins { .. }
            | Body::Validators { .. }
            | Body::Site { .. }
            | Body::PartialLock { .. }
            | Body::Policy { .. }
            | Body::Level { .. }
            | Body::Layout { .. }
            | Body::Toggle { .. }
            | Body::Membership { .. } => {}
        }
        self.try_become_ready();
    }

    /// Handles the `NodeUp` of this boot. This node has now applied all entries before it.
    pub(in crate::agent) fn on_node_up(&mut self) {
        self.session.forget_pending(&mut self.ctx, RequestContent::is_node_up);
        let is_new = self.ctx.phase == Phase::Recovering;
        if is_new {
            self.session.take_session_ids(&self.ctx);
            let founds = self.ctx.parameters.seeds.cluster_to_found.take();
            if let Some(cluster_identity) =
                founds.filter(|_| self.ctx.state.cluster_identity.is_none())
            {
                self.ctx.phase = Phase::Unfounded;
                self.session.submit_first_host_keys(&mut self.ctx);
                self.route_events();
                let body = Control::Init {
                    cluster_identity,
                    address: self.ctx.parameters.address.clone(),
                };
                self.session.submit_control(&mut self.ctx, body);
                return self.route_events();
            }
            if self.ctx.is_unfounded() {
                self.ctx.phase = Phase::Unfounded;
                self.ctx.effects.unfounded = true;
                self.ctx.view_is_stale = true;
                return;
            }
            self.ctx.phase = Phase::Starting;
        }

        // Register the participants before this node requests changes, so that the leader asks
        // them.
        self.register_participants();
        if is_new {
            self.session.submit_initial_configuration(&mut self.ctx);
            self.route_events();
            self.session.forward_all(&mut self.ctx);
            self.route_events();
        }
    }

    /// Handles the foundation of the cluster on this node. The client that requested it gets its
    /// answer when the initial configuration is in force.
    pub(in crate::agent) fn on_cluster_founded(&mut self, txid: TxId) {
        if self.ctx.phase != Phase::Unfounded {
            return;
        }

        self.member.set_init_reply(self.session.take_reply(txid));
        self.ctx.phase = Phase::Starting;
        self.register_participants();
        self.session.submit_initial_configuration(&mut self.ctx);
        self.route_events();

        self.session.forward_all(&mut self.ctx);
        self.route_events();
    }

    /// Changes to the phase `Ready` when this boot is up, a confirmed commit that the restart ends
    /// is rolled back, the feature level can be served, and the initial configuration is committed.
    pub(in crate::agent) fn try_become_ready(&mut self) {
        if self.ctx.awaits_configuration() {
            // The founder of the cluster may have to start the application first.
            return self.member.answer_cluster_init(&mut self.ctx);
        }

        let awaits_rollback =
            self.ctx.state.confirmed.as_ref().is_some_and(|pending| pending.alive_boots.is_empty());
        let initial = |content: &RequestContent| {
            matches!(
                content.change(),
                Some(
                    leader_request::RequestedChange::Initial(_)
                        | leader_request::RequestedChange::Replace(..)
                )
            )
        };
        if self.ctx.phase != Phase::Starting
            || awaits_rollback
            || self.ctx.state.level < OLDEST
            || self.ctx.peers.is_standalone && self.ctx.head.has_in_flight()
            || self.session.has_pending(initial)
        {
            return;
        }

        // The start goes on when the entry is applied.
        if self.ctx.parameters.forgets_unsaved && self.ctx.state.candidate.is_some() {
            if !discard_unsaved(&mut self.ctx) {
                self.ctx.halt("the changes in the candidate cannot be discarded".to_owned());
            }
            return;
        }

        if let Some(startup) = self.ctx.parameters.startup.take() {
            return self.load_startup(startup);
        }

        self.ctx.phase = Phase::Ready;
        self.ctx.view_is_stale = true;
        if !self.member.has_delivered() {
            self.member.start_participants(&mut self.ctx);
            self.route_events();
        }
        self.run_housekeeping();
    }
}

impl AgentContext {
    /// Returns whether this node serves nobody until an application has written the first configuration.
    pub(in crate::agent) fn awaits_configuration(&self) -> bool {
        self.parameters.awaits_configuration
            && self.phase == Phase::Starting
            && self.state.revision == Revision(0)
    }

    /// Returns whether this node listens for members, but has neither data nor a cluster.
    pub(in crate::agent) fn is_unfounded(&self) -> bool {
        self.parameters.has_peer_listener
            && self.peers.is_standalone
            && self.state.cluster_identity.is_none()
            && self.state.revision == Revision(0)
    }
}
