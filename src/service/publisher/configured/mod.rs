//! Configured subscriptions (RFC 8639, 2.5). One task follows running, and gives each receiver a task
//! of its own, so that none waits for another.

mod check;
mod delivery;
mod link;
mod owner;
mod receiver;
mod stream;
mod udp;

use self::receiver::{Order, ReceiverHandle, Share};
use crate::limits::{ALARM_POLL_MS, CONFIGURED_RECEIVERS_MAX, LAST_MESSAGE_MS};
use crate::runtime::{clock, lock};
use crate::service::{ClientSession, SessionService};
use quorate_model::base::time::EventTime;
use quorate_model::request::call::Call;
use quorate_model::request::error::RequestError;
use quorate_model::request::events::subscriptions::owner::Owner;
use quorate_model::request::events::subscriptions::{Definition, SubscriptionNodes};
use quorate_model::state::alarms::subscriptions::SubscriptionErrors;
use quorate_model::state::input::invalid_value;
use quorate_model::state::view::View;
use quorate_model::yang::path::Selector;
use quorate_model::yang::schema::{CONFIGURED_SUBSCRIPTIONS, SUBSCRIPTIONS};
use quorate_model::yang::tree::Container;
use quorate_protocols::push::configured::{ConfiguredSubscription, Destination, Receiver};
use quorate_protocols::push::options::{SubscriptionOptions, Target};
use quorate_protocols::push::parameters::Parameters;
use quorate_protocols::push::state::{ConfiguredState, ReceiverPhase};
use std::collections::BTreeMap;
use std::sync::atomic::AtomicU32;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::timeout;

const NO_OWNER: &str = "it has no owner: it is older than yang-push = \"configured\", or a part of it \
                        did not fit new models";

/// The configured subscriptions of this node.
pub(in crate::service) struct ConfiguredTable {
    state: Mutex<TableState>,
    /// The right to hold a long message for an application.
    long_delivery: Semaphore,
}

#[derive(Default)]
struct TableState {
    /// The subscriptions of running, each with the reason why the agent cannot serve it.
    errors: BTreeMap<u32, Option<String>>,
    /// The receivers of the valid ones, also those to which only the leader sends.
    valid: BTreeMap<u32, Vec<Receiver>>,
    /// By the id of the subscription and the name of the receiver.
    receivers: BTreeMap<(u32, String), ReceiverHandle>,
    /// The last message id for each collector. All its subscriptions count together, so that it can
    /// tell their segments apart, and notices a loss.
    message_ids: BTreeMap<(String, u16), Arc<AtomicU32>>,
}

/// The part of a view on which the orders depend.
struct Followed {
    tops: Container,
    leads: bool,
    has_local_data: bool,
    uses_envelope: bool,
}

impl Followed {
    /// Keeps only the needed top-level nodes, because the others would hold an old revision.
    fn from_view(view: &View, nodes: SubscriptionNodes<'_>) -> Self {
        let mut tops = Container::default();
        for (node, child) in view.running.root.iter().filter(|(node, _)| nodes.is_defining(*node)) {
            tops.set(node, child.to_owned());
        }
        Self {
            uses_envelope: nodes.uses_envelope(&tops),
            tops,
            leads: view.leads,
            has_local_data: view.members.is_some(),
        }
    }

    fn may_have_own_data(&self, options: &SubscriptionOptions) -> bool {
        match &options.target {
            Target::Stream(_) => true,
            Target::Data { selection, .. } => selection.read.has_state() || self.has_local_data,
        }
    }

    fn differs_from(&self, view: &View, nodes: SubscriptionNodes<'_>) -> bool {
        (self.leads, self.has_local_data) != (view.leads, view.members.is_some())
            || !nodes.are_same([&self.tops, &view.running.root])
    }
}

/// Serves the subscriptions until the shutdown signal.
pub(super) async fn run(service: &SessionService) {
    let (mut tasks, mut shutdown) = (JoinSet::new(), service.shutdown());
    tokio::select! {
        () = follow_running(service, &mut tasks) => {}
        () = shutdown.requested() => {}
    }

    // Each task tells its receiver that the stream ends.
    let ended = async { while tasks.join_next().await.is_some() {} };
    timeout(Duration::from_millis(LAST_MESSAGE_MS), ended).await.ok();
}

/// Follows the configuration. This never ends.
async fn follow_running(service: &SessionService, tasks: &mut JoinSet<()>) {
    let Some(nodes) = SubscriptionNodes::from_schema(&service.server.schema) else {
        return std::future::pending().await;
    };
    let table = &service.publisher.configured;

    // Before that, running may be older than startup or than the cluster's.
    service.agent.wait_for_view(Duration::MAX, |view| view.is_open.then_some(())).await;
    loop {
        let followed = Followed::from_view(&service.agent.view(), nodes);
        let definitions = nodes.definitions(&followed.tops);
        if service.server.schema.has_configured_subscriptions() {
            table.follow(service, &followed, &definitions, tasks);
        }

        let has_changed = |view: &View| followed.differs_from(view, nodes).then_some(());
        loop {
            service.alarms.set_subscriptions(table.errors(service, &definitions));
            lock(&table.state).receivers.retain(|_, receiver| !receiver.is_finished());
            while tasks.try_join_next().is_some() {}

            tokio::select! {
                Some(()) = service.agent.wait_for_view(Duration::MAX, has_changed) => break,
                () = clock::sleep_until_multiple(ALARM_POLL_MS) => {}
            }
        }
    }
}

impl ConfiguredTable {
    pub(super) fn new() -> Self {
        Self { state: Mutex::default(), long_delivery: Semaphore::new(1) }
    }

    /// Gives each receiver its order, and withdraws the others.
    fn follow(
        &self,
        service: &SessionService,
        followed: &Followed,
        definitions: &[Definition],
        tasks: &mut JoinSet<()>,
    ) {
        let mut errors = BTreeMap::new();
        let mut valid = BTreeMap::new();
        let mut orders = BTreeMap::new();
        let mut room = CONFIGURED_RECEIVERS_MAX;
        for definition in definitions {
            let made = match room.checked_sub(definition.receivers.len()) {
                Some(left) => self.orders(service, followed, definition).inspect(|_| room = left),
                None => Err(check::too_many_receivers().message),
            };

            errors.insert(definition.id, made.as_ref().err().cloned());
            for order in made.into_iter().flatten() {
                valid.entry(definition.id).or_insert_with(Vec::new).push(order.receiver.clone());
                if followed.leads || followed.may_have_own_data(&order.options) {
                    orders.insert((definition.id, order.receiver.name.clone()), order);
                }
            }
        }

        let state = &mut *lock(&self.state);
        (state.errors, state.valid) = (errors, valid);
        for (key, receiver) in &state.receivers {
            receiver.give(orders.remove(key));
        }
        for (key, order) in orders {
            state.receivers.insert(key, ReceiverHandle::spawn(service, order, tasks));
        }
        state.message_ids.retain(|_, counter| Arc::strong_count(counter) > 1);
    }

    /// Returns the orders of a subscription on this member, or the reason why it is invalid.
    fn orders(
        &self,
        service: &SessionService,
        followed: &Followed,
        definition: &Definition,
    ) -> Result<Vec<Order>, String> {
        let parsed = ConfiguredSubscription::parse(&service.server, &followed.tops, definition);
        let ConfiguredSubscription { mut options, replays, receivers } =
            parsed.map_err(|error| error.message)?;
        let owner = Owner::from_definition(&service.server.schema, definition).ok_or(NO_OWNER)?;

        if let Target::Stream(request) = &mut options.target {
            // Each stream looks up the beginning of the event log.
            request.start = replays.then_some(EventTime::default());
        }
        let (share, options) = match followed.leads {
            true => (Share::Everything, options),
            false => (Share::OwnData, options.for_own_data()),
        };

        let mut orders = Vec::new();
        for receiver in receivers {
            let message_ids = match &receiver.destination {
                Destination::Udp(udp) => {
                    let counters = &mut lock(&self.state).message_ids;
                    Arc::clone(counters.entry((udp.host.clone(), udp.port)).or_default())
                }
                Destination::Application { .. } => Arc::default(),
            };
            let (definition, options, owner) = (definition.clone(), options.clone(), owner.clone());
            orders.push(Order {
                definition,
                options,
                owner,
                share,
                receiver,
                uses_envelope: followed.uses_envelope,
                message_ids,
            });
        }
        Ok(orders)
    }

    /// Returns whether running has a subscription with this id.
    pub(super) fn has(&self, id: u32) -> bool {
        lock(&self.state).errors.contains_key(&id)
    }

    /// Returns whether no member sends to the receiver of an order any more.
    fn has_ended(&self, order: &Order) -> bool {
        let table = lock(&self.state);
        !table.valid.get(&order.definition.id).is_some_and(|all| all.contains(&order.receiver))
    }

    /// Returns the state of each subscription.
    pub(super) fn statuses(&self, view: &View) -> Vec<ConfiguredState> {
        let sent_by = view.leader_term.and_then(|_| view.cluster.leader.clone());
        let all = self.states().into_iter();
        all.map(|state| ConfiguredState { sent_by: sent_by.clone(), ..state }).collect()
    }

    fn states(&self) -> Vec<ConfiguredState> {
        let table = lock(&self.state);
        let mut all = Vec::new();
        for (id, error) in &table.errors {
            let mut state = ConfiguredState { id: *id, error: error.clone(), ..Default::default() };
            let own = table.receivers.range((*id, String::new())..).take_while(|it| it.0.0 == *id);
            for ((_, name), receiver) in own {
                receiver.add_to(name, &mut state);
            }
            all.push(state);
        }
        all
    }

    fn errors(&self, service: &SessionService, definitions: &[Definition]) -> SubscriptionErrors {
        let mut errors = SubscriptionErrors::default();
        if !definitions.is_empty()
            && let Err(error) = check::check_served_at_all(service)
        {
            errors.invalid.push(error.message);
        }

        for ConfiguredState { id, error, receivers, .. } in self.states() {
            errors.invalid.extend(error.map(|error| format!("subscription {id}: {error}")));
            for (name, state) in &receivers {
                let failure = |bytes| format!("subscription {id}, receiver {name}: {bytes} bytes");
                errors.long_messages.extend(state.long_message_bytes.map(failure));
            }
            for (name, state) in
                receivers.into_iter().filter(|it| it.1.phase != ReceiverPhase::Active)
            {
                let failure = |error| format!("subscription {id}, receiver {name}: {error}");
                errors.receiver_errors.extend(state.error.map(failure));
            }
        }
        errors
    }

    /// Carries out a call, if its operation belongs to configured subscriptions.
    pub(in crate::service) fn operate(
        &self,
        session: &ClientSession,
        call: &Call,
    ) -> Option<Result<Container, RequestError>> {
        let schema = session.schema();
        match (&*schema.module_of(call.operation).name, &*schema.node(call.operation).name) {
            (CONFIGURED_SUBSCRIPTIONS, _) => {
                Some(Err(RequestError::not_supported("only the agent calls this operation")))
            }
            (SUBSCRIPTIONS, "reset") if schema.has_configured_subscriptions() => {
                Some(self.reset(session, call))
            }
            _ => None,
        }
    }

    /// Lets a receiver begin again with `subscription-started` (RFC 8639, 2.5.5).
    fn reset(&self, session: &ClientSession, call: &Call) -> Result<Container, RequestError> {
        let mut keys = call.instance.0.iter().filter_map(|step| match &step.selector {
            Selector::Keys(values) => values.first(),
            _ => None,
        });
        let id = keys.next().and_then(|id| id.parse().ok());
        let key = id.zip(keys.next().map(ToString::to_string));

        if !key.is_some_and(|key| {
            lock(&self.state).receivers.get(&key).is_some_and(ReceiverHandle::reset)
        }) {
            let message = "this member sends to no such receiver: sent-by names the one that does";
            return Err(invalid_value(message).at(call.path()));
        }

        let output = Parameters::empty(session.schema(), call.operation);
        Ok(output.with("time", clock::event_time().date_and_time()).content)
    }
}
