//! The table of subscriptions: their ids, their limits, and their end from outside.

use super::Publisher;
use crate::limits::{
    CUT_OFF_MS, CUT_OFF_WITH_LEADER_MS, NODE_SUBSCRIPTIONS_MAX, USER_SUBSCRIPTIONS_MAX,
};
use crate::runtime::memory;
use crate::runtime::{clock, lock, random};
use crate::service::{ClientSession, SessionService};
use quorate_model::request::error::RequestError;
use quorate_model::state::cluster::pair::PairState;
use quorate_model::state::view::NodePhase;
use quorate_protocols::push::configured::DYNAMIC_ID_BIT;
use quorate_protocols::push::operation::SubscriptionOperation;
use quorate_protocols::push::refusal::{Reason, no_such_subscription, refusal};
use quorate_protocols::push::selection::Selection;
use quorate_protocols::push::state::ListedSubscription;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::SetOnce;

/// The time between two checks whether the node is cut off from its cluster.
const CONTACT_CHECK_MS: u64 = 500;

/// The subscriptions of all sessions.
pub(super) struct SubscriptionSlots {
    by_id: BTreeMap<u32, SlotEntry>,
    /// Invariant: no count is 0.
    count_by_user: BTreeMap<Arc<str>, usize>,
    last_id: u32,
}

struct SlotEntry {
    end: Arc<SetOnce<EndReason>>,
    /// False if it began while the node was cut off, for example to watch the alarms.
    had_contact: bool,
    /// The entry in `/subscriptions`, once the subscription is established.
    listed: Option<ListedSubscription>,
    /// The selection, if the subscription is on-change and polls no provider.
    on_change_selection: Option<Arc<Selection>>,
}

/// The slot of one subscription. Dropping it frees the slot.
pub(crate) struct SubscriptionSlot {
    pub(super) id: u32,
    /// Is set when the subscription must end.
    pub(crate) end: Arc<SetOnce<EndReason>>,
    user: Arc<str>,
    publisher: Arc<Publisher>,
}

/// The reason why a subscription must end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EndReason {
    Killed,
    /// The node may be behind its cluster.
    CutOff,
    /// A provider has attached, and all selected data are its state.
    Unchanging,
}

impl SubscriptionSlots {
    pub(super) fn new() -> Self {
        // The ids begin anywhere, so that a request to the wrong member finds no subscription.
        let last_id = random::bytes().map(u32::from_le_bytes).unwrap_or_default();
        Self { by_id: BTreeMap::new(), count_by_user: BTreeMap::new(), last_id }
    }

    /// Adds a subscription and returns its id, unless there are too many.
    fn insert(&mut self, user: &Arc<str>, entry: SlotEntry) -> Result<u32, RequestError> {
        let count = self.count_by_user.get(user).copied().unwrap_or_default();
        let node_max = NODE_SUBSCRIPTIONS_MAX.min(memory::shares().subscriptions());
        let user_max = USER_SUBSCRIPTIONS_MAX.min(node_max / 4 * 3);
        if self.by_id.len() >= node_max || count >= user_max {
            let message =
                format!("a node has at most {node_max} subscriptions, and {user_max} of one user");
            return Err(refusal(Reason::InsufficientResources, message));
        }
        if memory::is_short() {
            return Err(refusal(Reason::InsufficientResources, memory::SHORTAGE.to_owned()));
        }

        let id = self.next_id();
        self.count_by_user.insert(Arc::clone(user), count + 1);
        self.by_id.insert(id, entry);
        Ok(id)
    }

    fn next_id(&mut self) -> u32 {
        // The loop ends, because there are far more ids than subscriptions.
        loop {
            self.last_id = self.last_id.wrapping_add(1) | DYNAMIC_ID_BIT;
            if !self.by_id.contains_key(&self.last_id) {
                return self.last_id;
            }
        }
    }

    fn remove(&mut self, user: &str, id: u32) {
        self.by_id.remove(&id);

        if let Some(count) = self.count_by_user.get_mut(user) {
            *count -= 1;
            if *count == 0 {
                self.count_by_user.remove(user);
            }
        }
    }

    fn record_contact(&mut self) {
        for entry in self.by_id.values_mut() {
            entry.had_contact = true;
        }
    }

    /// Ends the subscriptions during which the node had contact, and returns their number.
    fn cut_off(&self) -> usize {
        let mut count = 0;
        for entry in self.by_id.values() {
            if entry.had_contact && entry.end.set(EndReason::CutOff).is_ok() {
                count += 1;
            }
        }
        count
    }
}

impl ClientSession {
    /// Returns a slot for a subscription, unless there are too many.
    pub(crate) fn subscription_slot(&self) -> Result<SubscriptionSlot, RequestError> {
        let end = Arc::default();
        let entry = SlotEntry {
            end: Arc::clone(&end),
            had_contact: has_leader(&self.service),
            listed: None,
            on_change_selection: None,
        };

        let publisher = Arc::clone(&self.service.publisher);
        let id = lock(&publisher.slots).insert(&self.user, entry)?;
        Ok(SubscriptionSlot { id, end, user: Arc::clone(&self.user), publisher })
    }
}

impl SubscriptionSlot {
    /// Adds the subscription of another protocol to `/subscriptions`, so that an operator can see
    /// and kill it.
    #[cfg(feature = "gnmi")]
    pub(crate) fn list_as(
        &self,
        schema: &Arc<quorate_model::yang::schema::Schema>,
        receiver: String,
    ) {
        if let Some(listed) = ListedSubscription::for_operational(schema, self.id, receiver) {
            self.list(listed);
        }
    }

    /// Counts an update of a subscription that `list_as` has added.
    #[cfg(feature = "gnmi")]
    pub(crate) fn count_update(&self) {
        self.update_listing(|listed| listed.sent += 1);
    }

    /// Adds the subscription to `/subscriptions`.
    pub(super) fn list(&self, listed: ListedSubscription) {
        self.update(|entry| entry.listed = Some(listed));
    }

    /// Changes its entry in `/subscriptions`, if it has one.
    pub(super) fn update_listing(&self, change: impl FnOnce(&mut ListedSubscription)) {
        self.update(|entry| {
            if let Some(listed) = &mut entry.listed {
                change(listed);
            }
        });
    }

    /// Sets the selection that `watch_providers` checks.
    pub(super) fn set_on_change_selection(&self, selection: Option<Arc<Selection>>) {
        self.update(|entry| entry.on_change_selection = selection);
    }

    fn update(&self, change: impl FnOnce(&mut SlotEntry)) {
        if let Some(entry) = lock(&self.publisher.slots).by_id.get_mut(&self.id) {
            change(entry);
        }
    }
}

impl Drop for SubscriptionSlot {
    fn drop(&mut self) {
        lock(&self.publisher.slots).remove(&self.user, self.id);
    }
}

impl Publisher {
    /// Returns the entries of `/subscriptions`.
    pub(super) fn listed(&self) -> Vec<ListedSubscription> {
        let slots = lock(&self.slots);
        let live = slots.by_id.values().filter(|entry| !entry.end.initialized());
        live.filter_map(|entry| entry.listed.clone()).collect()
    }

    /// Carries out `kill-subscription`.
    pub(in crate::service) fn kill(&self, id: u32) -> Result<(), RequestError> {
        if self.configured.has(id) {
            let message = "this subscription is configured: delete it from /subscriptions";
            return Err(refusal(Reason::NoSuchSubscription, message));
        }
        if let Some(entry) = lock(&self.slots).by_id.get(&id)
            && entry.listed.is_some()
            && entry.end.set(EndReason::Killed).is_ok()
        {
            return Ok(());
        }

        Err(no_such_subscription(Some(SubscriptionOperation::Kill)))
    }
}

/// Ends the on-change subscriptions that would be refused now, because a provider has attached
/// after they began.
pub(super) async fn watch_providers(service: &SessionService) {
    let mut attachments = service.device.attachments();
    while attachments.changed().await.is_ok() {
        let sources = service.device.sources();

        // There can be thousands of selections, so they are checked without the lock.
        let mut on_change = Vec::new();
        for entry in lock(&service.publisher.slots).by_id.values() {
            if let Some(selection) = &entry.on_change_selection {
                on_change.push((Arc::clone(selection), Arc::clone(&entry.end)));
            }
        }

        for (selection, end) in on_change {
            if selection.is_only_polled(&service.server.schema, &sources) {
                // It may have ended already.
                end.set(EndReason::Unchanging).ok();
            }
            tokio::task::consume_budget().await;
        }
    }
}

fn has_leader(service: &SessionService) -> bool {
    let cluster = &service.agent.view().cluster;
    cluster.leader.is_some() && cluster.phase == NodePhase::Ready
}

/// Ends the subscriptions when the node is cut off, because silence would tell their receivers
/// that nothing changes.
pub(super) async fn watch_contact(service: &SessionService) {
    let slots = &service.publisher.slots;
    let mut contact_at = clock::now();
    loop {
        clock::sleep_until_multiple(CONTACT_CHECK_MS).await;

        // Subscribers must see pushed state expire, even if nobody reads it.
        service.device.remove_expired();

        let is_idle = lock(slots).by_id.is_empty();
        if is_idle || service.agent.view_with_lease(service.limits.reads.wait).await.is_ok() {
            contact_at = clock::now();
            lock(slots).record_contact();
            continue;
        }

        // A card that fences has every change. If its fence fails, the time counts from then.
        if service.cluster().pair.as_ref().is_some_and(PairState::is_failing_over) {
            contact_at = clock::now();
            continue;
        }

        let without_lease_ms = clock::now().ms_since(contact_at);
        let limit_ms = if has_leader(service) { CUT_OFF_WITH_LEADER_MS } else { CUT_OFF_MS };
        if without_lease_ms < limit_ms {
            continue;
        }

        let count = lock(slots).cut_off();
        if count > 0 {
            tracing::warn!(
                count,
                "ended the subscriptions, because this node may be behind its cluster"
            );
        }
    }
}
