//! The subscriptions to events, as applications see them: who has one, and how to reach one session.

use super::reader::SharedRecord;
use crate::app_protocol::message::invalid;
use crate::limits::DIRECT_EVENTS_MAX;
use crate::runtime::network::connection::AuthenticatedClient;
use crate::service::{ClientSession, SessionService};
use portable_atomic::{AtomicU64, Ordering};
use quorate_model::base::ids::SessionId;
use quorate_model::nacm::configuration::{Nacm, nacm_node};
use quorate_model::nacm::rights::Rights;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::events::streams::EventSelection;
use quorate_model::yang::path::{InstancePath, Selector};
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{Container, ContainerRef, Tree};
use serde::Serialize;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};

/// The subscriptions of this node by their numbers. Clones share them.
#[derive(Clone, Default)]
pub(in crate::service) struct Subscribers {
    table: watch::Sender<SubscriberTable>,
    last_number: Arc<AtomicU64>,
}

type SubscriberTable = BTreeMap<u64, (Arc<Subscriber>, mpsc::Sender<Arc<SharedRecord>>)>;

/// The properties that decide which events a subscription can get.
pub(in crate::service) struct Subscriber {
    pub(in crate::service) session: SessionId,
    pub(in crate::service) client: AuthenticatedClient,
    pub(in crate::service) stream: String,
    pub(in crate::service) events: EventSelection,
    /// The top-level nodes that its filter can select, as `module:name`. `None` means all.
    pub(in crate::service) tops: Option<Vec<String>>,
}

/// The entry of a subscription in the table, until it is dropped.
pub(in crate::service) struct Listing {
    table: watch::Sender<SubscriberTable>,
    number: u64,
    /// The events for only its session.
    pub(in crate::service) inbox: mpsc::Receiver<Arc<SharedRecord>>,
}

/// The parameters of `subscribed` and `unsubscribed`.
#[derive(Clone, Serialize)]
pub(crate) struct SubscriberParameters {
    subscription: u64,
    session: u32,
    user: String,
    groups: Vec<String>,
    stream: String,
    /// The indexes into the application's `subscribers` for which this is new.
    matches: Vec<usize>,
}

/// Follows the subscriptions for one application. It compares the table with what it has told, so it
/// needs no queue.
pub(crate) struct SubscriberWatch {
    service: SessionService,
    table: watch::Receiver<SubscriberTable>,
    /// The notifications of each element of `subscribers`.
    wanted: Vec<Vec<NodeId>>,
    /// The messages so far cover all subscriptions up to this number.
    pub(crate) last_number: u64,
    /// The access rules, and the subscriptions with all their matches, at the last look.
    rules: Container,
    announced: BTreeMap<u64, (Arc<Subscriber>, SubscriberParameters)>,
}

impl Subscribers {
    pub(in crate::service) fn add(&self, subscriber: Subscriber) -> Listing {
        let (sender, inbox) = mpsc::channel(DIRECT_EVENTS_MAX);
        let mut number = 0;
        self.table.send_modify(|table| {
            number = self.last_number.fetch_add(1, Ordering::Relaxed) + 1;
            table.insert(number, (Arc::new(subscriber), sender));
        });
        Listing { table: self.table.clone(), number, inbox }
    }

    /// Returns the number of the latest subscription. It changes only together with the table.
    pub(in crate::service) fn last_number(&self) -> u64 {
        self.last_number.load(Ordering::Relaxed)
    }

    /// Hands an event to all subscriptions of a session, or to none.
    pub(in crate::service) fn send(
        &self,
        session: SessionId,
        event: &Arc<SharedRecord>,
    ) -> Result<(), RequestError> {
        let table = self.table.borrow();
        let own = table.values().filter(|(subscriber, _)| subscriber.session == session);
        let Ok(slots) = own.map(|(_, inbox)| inbox.try_reserve()).collect::<Result<Vec<_>, _>>()
        else {
            let message =
                format!("session {} has not read {DIRECT_EVENTS_MAX} such events", session.0);
            return Err(RequestError::new(
                ErrorType::Application,
                ErrorTag::ResourceDenied,
                message,
            ));
        };
        if slots.is_empty() {
            return Err(invalid(format!("session {} has no subscription on this node", session.0)));
        }

        slots.into_iter().for_each(|slot| slot.send(Arc::clone(event)));
        Ok(())
    }
}

impl Listing {
    /// Replaces the properties, after a change of the filter.
    pub(in crate::service) fn update(&self, subscriber: Subscriber) {
        self.table.send_modify(|table| {
            table.entry(self.number).and_modify(|entry| entry.0 = Arc::new(subscriber));
        });
    }
}

impl Drop for Listing {
    fn drop(&mut self) {
        self.table.send_modify(|table| drop(table.remove(&self.number)));
    }
}

impl Subscriber {
    /// Returns false if the stream, the filter or the rights hold back each such notification.
    fn can_get(&self, schema: &Schema, rights: Option<&Rights>, node: NodeId) -> bool {
        let above = schema.path_to(schema.node(node).parent);
        let top = schema.member_name(above.first().copied().unwrap_or(node));

        // Inside of lists, the rights can depend on the entry.
        let is_in_list = above.iter().any(|id| schema.node(*id).list().is_some());
        let path =
            above.iter().fold(InstancePath::default(), |path, id| path.child(*id, Selector::None));

        self.events.can_have(schema, node)
            && self.tops.as_ref().is_none_or(|tops| tops.contains(&top))
            && (is_in_list || rights.is_none_or(|rights| rights.receiving(&path, node).is_some()))
    }
}

impl SubscriberWatch {
    pub(crate) fn new(service: &SessionService, wanted: Vec<Vec<NodeId>>) -> Self {
        let mut table = service.subscribers.table.subscribe();
        table.mark_changed();
        Self {
            service: service.clone(),
            table,
            wanted,
            last_number: 0,
            rules: Container::default(),
            announced: BTreeMap::new(),
        }
    }

    /// Waits for a change, and returns the method and the parameters of each message about it.
    pub(crate) async fn next(&mut self) -> Vec<(&'static str, SubscriberParameters)> {
        let has_new_rules = self.changed().await;
        let table = {
            let locked = self.table.borrow_and_update();
            self.last_number = self.service.subscribers.last_number();
            locked.clone()
        };
        let mut earlier = std::mem::take(&mut self.announced);

        let mut messages = Vec::new();
        for (number, (subscriber, _)) in table {
            let announced = earlier.remove(&number);
            let now = match &announced {
                Some((same, parameters)) if Arc::ptr_eq(same, &subscriber) && !has_new_rules => {
                    parameters.clone()
                }
                _ => self.describe(number, &subscriber).await,
            };

            let before = announced.map(|(_, parameters)| parameters.matches).unwrap_or_default();
            let only = |these: &[usize], not: &[usize]| {
                let matches = these.iter().copied().filter(|index| !not.contains(index)).collect();
                SubscriberParameters { matches, ..now.clone() }
            };
            if before != now.matches {
                messages.push(("unsubscribed", only(&before, &now.matches)));
                messages.push(("subscribed", only(&now.matches, &before)));
            }
            self.announced.insert(number, (subscriber, now));
        }

        // A session may have ended one subscription, and then begun another.
        let ended = earlier.into_values().map(|(_, parameters)| ("unsubscribed", parameters));
        ended.chain(messages).filter(|(_, parameters)| !parameters.matches.is_empty()).collect()
    }

    /// Waits until the table or the access rules change, and returns whether the rules have.
    async fn changed(&mut self) -> bool {
        let node = nacm_node(&self.service.server.schema);
        let rules_in = |running: &Tree| {
            node.and_then(|node| running.root.container(node))
                .map(ContainerRef::to_owned)
                .unwrap_or_default()
        };
        let new_rules = self.service.agent.wait_for_view(Duration::MAX, |view| {
            Some(rules_in(&view.running)).filter(|rules| *rules != self.rules)
        });

        let rules = tokio::select! {
            biased;
            Some(rules) = new_rules => rules,
            _ = self.table.changed() => return false,
        };
        self.rules = rules;
        true
    }

    async fn describe(&self, subscription: u64, subscriber: &Subscriber) -> SubscriberParameters {
        let schema = &*self.service.server.schema;
        let identity = &subscriber.client.identity;
        let rights =
            ClientSession::new(&self.service, subscriber.client.clone()).current_rights().await;
        let can_get = |node: &NodeId| subscriber.can_get(schema, rights.as_deref(), *node);
        let matching =
            self.wanted.iter().enumerate().filter(|(_, nodes)| nodes.iter().any(can_get));

        let view = self.service.agent.view();
        SubscriberParameters {
            subscription,
            session: subscriber.session.0,
            user: identity.user.to_string(),
            groups: Nacm::from_tree(schema, &view.running)
                .map(|it| it.group_names(identity))
                .unwrap_or_default(),
            stream: subscriber.stream.clone(),
            matches: matching.map(|(index, _)| index).collect(),
        }
    }
}
