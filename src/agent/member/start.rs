//! The steps of a start until the phase `Ready` (PROTOCOL M3): the data fit the YANG modules, the
//! `NodeUp` of this boot is applied, a confirmed commit that the restart ends is rolled back, and
//! the initial configuration is committed.

use crate::agent::asked::RequestContent;
use crate::agent::effects::ModelsNote;
use crate::agent::event::{Answer, ReplyTo};
use crate::agent::origin::Order;
use crate::agent::{Agent, Phase, asked, fault};
use crate::base::ids::{Digest, LogIndex, Revision, TxId};
use crate::base::rules::Rule;
use crate::base::time::Now;
use crate::datastore::apply::tree_of;
use crate::datastore::edit::Edit;
use crate::datastore::running::{LocalDifference, Running};
use crate::datastore::stated::Stated;
use crate::datastore::store::Datastore;
use crate::management::error::RequestError;
use crate::replication::entry::{Body, NewData, Task};
use crate::replication::message::Control;
use crate::yang::tree::encode_tree;
use smol_str::SmolStr;

/// The number of schema mismatches that the startup error lists. `quorate verify` lists all.
const MISFITS_SHOWN: usize = 8;

/// The advice for an operator if the stored data do not fit the new YANG modules.
pub(crate) const WAY_OUT: &str = "start with the earlier models, change the data that do not fit, \
     and start with these models again";

/// Stored data that were written under other YANG modules, converted to the modules of this node.
#[derive(Debug, Clone)]
pub(crate) struct Conversion {
    /// The digest of the data before the conversion.
    pub(crate) of: Digest,
    /// The converted content of running and the comment for the history, or `None` if the data fit
    /// as they are.
    pub(crate) data: Option<(Running, String)>,
}

/// Returns the error for a log entry or a snapshot with nodes that the YANG modules do not have.
pub(crate) fn unreadable(index: LogIndex, reason: &str) -> String {
    format!(
        "log entry {index} does not fit the models: {reason}. To keep the stored data, {WAY_OUT}"
    )
}

/// Returns the error for a configuration that does not fit the YANG modules, in one line.
fn misfit_text(misfits: &[String]) -> String {
    let shown: Vec<&str> = misfits.iter().take(MISFITS_SHOWN).map(String::as_str).collect();
    let more = match misfits.len().saturating_sub(shown.len()) {
        0 => String::new(),
        more => format!(" and {more} more (`quorate verify` lists them)"),
    };
    let shown = shown.join("; ");
    format!(
        "the stored configuration does not fit the models: {shown}{more}. To keep it, {WAY_OUT}"
    )
}

impl Agent {
    /// Begins to decide requests, because this node leads and has applied everything before its
    /// term (PROTOCOL L1).
    pub(in crate::agent) fn begin_to_lead(&mut self, now: Now) {
        self.head.begin(self.state.clone());
        self.begin_contacts(now);
        if self.state.schema_id != self.schema.schema_id {
            let Some(body) = self.entry_for_own_models(now) else { return };
            self.propose_own(body);
        }
        self.follow_with_index();
        // A learner without data needs a snapshot. The leader that added the learner may have
        // failed before it could send one.
        if self.node.conf_state().learners.iter().any(|it| !self.state.role_of(*it).stays_learner) {
            self.effects.snapshot_wanted = true;
        }
        if self.rules.hold(Rule::AgeBeforeRequests) {
            self.roll_back_when_due(now);
        }
        self.give_all(now);
        self.pass_on(now);
        self.take_early_requests(now);
        self.pass_on(now);
        self.duties(now);
    }

    /// Returns the entry that puts the YANG modules of this node in force. If the data cannot be
    /// converted, ends the agent instead.
    fn entry_for_own_models(&mut self, now: Now) -> Option<Body> {
        if self.parameters.models.cannot_convert {
            self.take_switch_back();
            return None;
        }

        match self.new_data(now) {
            Ok(data) => Some(Body::Schema { schema_id: self.schema.schema_id, data }),
            Err(why) => {
                // The conversion is outdated, so the next start has a better one.
                let models = self.switchover.served(&self.state, self.applied);
                let on_loss = self.parameters.models.note.unwrap_or_default().on_loss;
                let note = ModelsNote { models, on_loss, ..ModelsNote::default() };
                self.effects.models = self.member.conversion.as_ref().map(|_| note);
                self.give_up(why);
                None
            }
        }
    }

    /// Returns running in its new form for the YANG modules of this node, or `None` if the data fit
    /// as they are.
    ///
    /// # Errors
    /// Returns the reason why this node cannot convert the data.
    fn new_data(&self, now: Now) -> Result<Option<Box<NewData>>, String> {
        let (state, own) = (&self.state, &self.schema);
        match &self.member.conversion {
            // Before the first revision, running is empty. It is not checked, because the modules
            // may have mandatory nodes.
            _ if state.revision == Revision(0) => Ok(None),
            None if state.former.is_none() => self.check_fit(),
            Some(made) if made.of == state.running.digest(state.models(own)) => {
                Ok(made.data.as_ref().map(|(running, comment)| {
                    let mut tree = Vec::new();
                    let mut keep = |chunk: &[u8]| tree.extend_from_slice(chunk);
                    encode_tree(&running.shared, &**own, &mut keep);
                    let local = LocalDifference::of(running, own);
                    Box::new(NewData { at: now.wall, comment: comment.clone(), tree, local })
                }))
            }
            Some(_) | None => {
                Err("this node was started with other models, and the data that it has \
                                   received since then are not converted yet"
                    .to_owned())
            }
        }
    }

    /// Checks whether stored data that could be read without earlier YANG modules are valid under
    /// the modules of this node.
    fn check_fit(&self) -> Result<Option<Box<NewData>>, String> {
        let restored = self.state.confirmed.as_ref();
        let restored = restored.map(|pending| (pending.base_revision, &pending.base));
        let misfits: Vec<String> = [Some((self.state.revision, &self.state.running)), restored]
            .into_iter()
            .flatten()
            .filter(|(revision, _)| *revision != Revision(0))
            .flat_map(|(_, running)| self.state.valid_views(running))
            .flat_map(|view| (self.misfits)(&self.schema, &view))
            .collect();
        if misfits.is_empty() { Ok(None) } else { Err(misfit_text(&misfits)) }
    }

    /// Updates the validation index to running, or to the head if this node leads.
    pub(super) fn follow_with_index(&mut self) {
        let state = self.head.state().unwrap_or(&self.state);
        if state.former.is_none() {
            let running = state.view(self.parameters.incarnation);
            self.indexes.own = self.indexes.own.at(&self.schema, &running);
        }
    }

    /// Stops the agent: it applies and decides nothing any more. The process ends with the reason
    /// `why`.
    pub(in crate::agent) fn give_up(&mut self, why: String) {
        self.phase = Phase::Stopped;
        self.effects.fatal.get_or_insert(why);
    }

    /// Returns the first of these errors as a text for people, with its path.
    pub(in crate::agent) fn first_error(&self, errors: &[RequestError]) -> String {
        let Some(first) = errors.first() else { return String::new() };
        let path = first.path.as_ref();
        let path = path.map(|path| crate::yang::path_text::print(&self.schema, path));
        path.map_or_else(|| first.message.clone(), |path| format!("{path}: {}", first.message))
    }

    /// Proposes an entry without which this node cannot start.
    fn propose_own(&mut self, body: Body) {
        if let Err(error) = self.propose(body) {
            self.give_up(format!("the node cannot start: {error}"));
        }
    }

    /// Requests the commit of the initial configuration, if running is empty.
    fn order_initial(&mut self, now: Now) {
        let Some(edit) = self.parameters.initial.take() else { return };
        if self.state.revision.0 != 0 {
            tracing::info!("running is not empty: the initial configuration is ignored");
            return;
        }
        let mut order = Order::of_agent(
            now,
            Task::InitialConfiguration,
            RequestContent::of(asked::RequestedChange::Initial(edit)),
        );
        order.comment = Some("initial configuration".to_owned());
        self.order(now, order);
    }

    /// Requests that running gets the content of startup (RFC 6241, 8.7).
    fn load_startup(&mut self, now: Now, startup: &Edit) {
        match tree_of(&self.schema, self.state.running.shared.seed, startup) {
            Ok(tree) => {
                let content =
                    RequestContent::of(asked::RequestedChange::Replace(tree, Stated::Everything));
                let order = Order::of_agent(now, Task::InitialConfiguration, content);
                self.order(now, Order { comment: Some("loaded startup".to_owned()), ..order });
                self.pass_on(now);
                self.ready_when_started(now);
            }
            Err(error) => self.give_up(format!("startup cannot be loaded: {}", error.message)),
        }
    }

    /// Goes on with the start if startup has changed nothing, because no log entry follows then.
    pub(in crate::agent) fn ready_after_startup(&mut self, now: Now) {
        if self.phase == Phase::Starting
            && self.peers.alone
            && self.parameters.datastores.has(Datastore::Startup)
        {
            self.ready_when_started(now);
        }
    }

    /// Handles the first configuration from an application. The leader ignores it if another one came first.
    pub(in crate::agent) fn first_configuration(
        &mut self,
        now: Now,
        reply: ReplyTo,
        user: SmolStr,
        edit: Edit,
    ) {
        let answer = if self.state.revision != Revision(0) {
            Answer::Output(Vec::new())
        } else if !self.parameters.awaits_configuration {
            let message = "this agent does not wait for a first configuration: set first-configuration in [applications]";
            Answer::Errors(vec![fault::not_supported(message)])
        } else if self.phase != Phase::Starting {
            Answer::Refused(
                "it is not known yet whether the cluster has a configuration".to_owned(),
            )
        } else {
            let content = RequestContent::of(asked::RequestedChange::Initial(edit));
            let mut order = Order::of_agent(now, Task::InitialConfiguration, content);
            (order.reply, order.identity.user) = (Some(reply), user);
            order.comment = Some("first configuration".to_owned());
            return self.order(now, order);
        };
        self.answer(reply, answer);
    }

    /// Returns whether this node serves nobody until an application has written the first configuration.
    pub(in crate::agent) fn awaits_configuration(&self) -> bool {
        self.parameters.awaits_configuration
            && self.phase == Phase::Starting
            && self.state.revision == Revision(0)
    }

    /// Continues the start after each applied entry: takes over new session-ids, and changes to the
    /// phase `Ready` when all steps are complete.
    pub(super) fn progress(&mut self, now: Now, body: &Body) {
        let own = self.parameters.incarnation;
        let boot = self.parameters.boot.counter;
        match body {
            Body::NodeUp { incarnation, boot: up, .. }
                if *incarnation == own && up.counter == boot =>
            {
                self.is_up(now);
            }
            Body::SessionIds { incarnation, boot: up, .. }
                if *incarnation == own && *up == boot =>
            {
                self.has_session_ids();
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
            | Body::HostKeys { .. }
            | Body::Logins { .. }
            | Body::Partial { .. }
            | Body::Policy { .. }
            | Body::Level { .. }
            | Body::Layout { .. }
            | Body::Switch { .. }
            | Body::Seat { .. } => {}
        }
        self.ready_when_started(now);
    }

    /// Handles the `NodeUp` of this boot. This node has now applied all entries before it.
    pub(in crate::agent) fn is_up(&mut self, now: Now) {
        self.forget_pending(RequestContent::announces_boot);
        let is_new = self.phase == Phase::Recovering;
        if is_new {
            self.take_session_ids();
            let founds = self.parameters.seeds.founds.take();
            if let Some(cluster_identity) = founds.filter(|_| self.state.cluster_identity.is_none())
            {
                self.phase = Phase::Unfounded;
                self.order_first_host_keys(now);
                self.pass_on(now);
                let body =
                    Control::Init { cluster_identity, address: self.parameters.address.clone() };
                self.order(
                    now,
                    Order::of_agent(now, Task::Membership, RequestContent::Control(Box::new(body))),
                );
                return self.pass_on(now);
            }
            if self.is_unfounded() {
                self.phase = Phase::Unfounded;
                self.effects.unfounded = true;
                self.view_is_stale = true;
                return;
            }
            self.phase = Phase::Starting;
        }
        // Register the participants before this node requests changes, so that the leader asks
        // them.
        self.register_participants(now);
        if is_new {
            self.order_initial(now);
            self.pass_on(now);
            self.give_all(now);
            self.pass_on(now);
        }
    }

    /// Returns whether this node listens for members, but has neither data nor a cluster.
    pub(super) fn is_unfounded(&self) -> bool {
        self.parameters.listens
            && self.peers.alone
            && self.state.cluster_identity.is_none()
            && self.state.revision == Revision(0)
    }

    /// Handles the foundation of the cluster on this node. The client that requested it gets its
    /// answer when the initial configuration is in force.
    pub(super) fn is_founded(&mut self, now: Now, txid: TxId) {
        if self.phase != Phase::Unfounded {
            return;
        }
        self.member.set_founder(self.session.take_reply(txid));
        self.phase = Phase::Starting;
        self.register_participants(now);
        self.order_initial(now);
        self.pass_on(now);
        self.give_all(now);
        self.pass_on(now);
    }

    /// Handles a new block of session-ids from the log for this boot.
    pub(super) fn has_session_ids(&mut self) {
        self.forget_pending(RequestContent::asks_session_ids);
        self.take_session_ids();
    }

    /// Changes to the phase `Ready` when this boot is up, a confirmed commit that the restart ends
    /// is rolled back, and the initial configuration is committed.
    pub(in crate::agent) fn ready_when_started(&mut self, now: Now) {
        if self.awaits_configuration() {
            // The founder of the cluster may have to start the application first.
            return self.answer_founder();
        }
        let undecided =
            self.state.confirmed.as_ref().is_some_and(|pending| pending.alive.is_empty());
        let initial = |content: &RequestContent| {
            matches!(
                content.change(),
                Some(asked::RequestedChange::Initial(_) | asked::RequestedChange::Replace(..))
            )
        };
        if self.phase != Phase::Starting
            || undecided
            || self.peers.alone && self.head.has_proposed()
            || self.session.has_pending(initial)
        {
            return;
        }
        if let Some(startup) = self.parameters.startup.take() {
            return self.load_startup(now, &startup);
        }
        self.phase = Phase::Ready;
        self.view_is_stale = true;
        if !self.member.has_delivered() {
            self.start_participants(now);
            self.pass_on(now);
        }
        self.duties(now);
    }
}
