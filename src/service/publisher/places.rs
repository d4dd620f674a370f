//! The table of subscriptions: their ids, their limits, and their end from outside.

use super::Publisher;
use crate::base::limits::{CUT_OFF_MS, NODE_SUBSCRIPTIONS_MAX, USER_SUBSCRIPTIONS_MAX};
use crate::management::error::RequestError;
use crate::management::view::NodePhase;
use crate::push::refusal::{no_such_subscription, refusal};
use crate::push::selection::Selection;
use crate::push::state::ListedSubscription;
use crate::runtime::{clock, lock, random};
use crate::service::{ClientSession, SessionService};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::SetOnce;

/// The lower half of the ids is for configured subscriptions (RFC 8639, 6).
const DYNAMIC: u32 = 1 << 31;
const CONTACT_PAUSE: Duration = Duration::from_millis(500);

pub(super) struct Places {
    all: BTreeMap<u32, Occupant>,
    of_users: BTreeMap<Arc<str>, usize>,
    last_id: u32,
}

struct Occupant {
    end: Arc<SetOnce<PlaceEnd>>,
    /// False if it began while the node was cut off, for example to watch the alarms.
    had_contact: bool,
    listed: Option<ListedSubscription>,
    /// The selection, if the subscription sends only the changes that are announced.
    announced: Option<Arc<Selection>>,
}

/// The place of one subscription. Dropping it makes it free.
pub(crate) struct Place {
    pub(super) id: u32,
    pub(crate) end: Arc<SetOnce<PlaceEnd>>,
    user: Arc<str>,
    publisher: Arc<Publisher>,
}

/// The reason why a subscription must end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PlaceEnd {
    Killed,
    /// The node may be behind its cluster.
    CutOff,
    /// A provider has attached, and all selected data are its state.
    Unchanging,
}

impl Places {
    /// The ids begin anywhere, so that a request which reaches the wrong member finds no subscription.
    pub(super) fn new() -> Self {
        Self {
            all: BTreeMap::new(),
            of_users: BTreeMap::new(),
            last_id: random::bytes().map(u32::from_le_bytes).unwrap_or_default(),
        }
    }
}

impl ClientSession {
    /// Returns a place for a subscription, unless there are too many.
    pub(crate) fn subscription_place(&self) -> Result<Place, RequestError> {
        let (publisher, had_contact) = (&self.service.publisher, has_leader(&self.service));
        let Places { all, of_users, last_id } = &mut *lock(&publisher.places);
        if all.len() >= NODE_SUBSCRIPTIONS_MAX
            || of_users.get(&self.user) >= Some(&USER_SUBSCRIPTIONS_MAX)
        {
            let message = format!(
                "a node has at most {NODE_SUBSCRIPTIONS_MAX} subscriptions, and {USER_SUBSCRIPTIONS_MAX} of one user"
            );
            return Err(refusal("insufficient-resources", message));
        }
        *of_users.entry(Arc::clone(&self.user)).or_default() += 1;
        let mut ids = (1..).map(|step| last_id.wrapping_add(step) | DYNAMIC);
        *last_id = ids.find(|it| !all.contains_key(it)).unwrap_or_default();
        let end = Arc::default();
        all.insert(
            *last_id,
            Occupant { end: Arc::clone(&end), had_contact, listed: None, announced: None },
        );
        Ok(Place {
            id: *last_id,
            end,
            user: Arc::clone(&self.user),
            publisher: Arc::clone(publisher),
        })
    }
}

impl Place {
    /// Adds the subscription of another protocol to `/subscriptions`, so that it can be seen and killed.
    #[cfg(feature = "gnmi")]
    pub(crate) fn list_as(&self, schema: &Arc<crate::yang::schema::Schema>, receiver: String) {
        let listed = ListedSubscription::of_operational(schema, receiver);
        self.list(|it| *it = listed);
    }

    /// Counts an update of such a subscription.
    #[cfg(feature = "gnmi")]
    pub(crate) fn count_update(&self) {
        self.list(|listed| listed.iter_mut().for_each(|it| it.sent += 1));
    }

    /// Notes the selection of an on-change subscription that asks no provider.
    pub(super) fn relies_on_announcements(&self, selection: Option<Arc<Selection>>) {
        if let Some(own) = lock(&self.publisher.places).all.get_mut(&self.id) {
            own.announced = selection;
        }
    }

    /// Changes its entry in `/subscriptions`.
    pub(super) fn list(&self, change: impl FnOnce(&mut Option<ListedSubscription>)) {
        if let Some(own) = lock(&self.publisher.places).all.get_mut(&self.id) {
            change(&mut own.listed);
        }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut places = lock(&self.publisher.places);
        places.all.remove(&self.id);
        let left = places.of_users.remove(&self.user).filter(|it| *it > 1);
        places.of_users.extend(left.map(|it| (Arc::clone(&self.user), it - 1)));
    }
}

impl Publisher {
    pub(super) fn listed(&self) -> Vec<(u32, ListedSubscription)> {
        lock(&self.places)
            .all
            .iter()
            .filter(|it| !it.1.end.initialized())
            .filter_map(|(id, it)| Some((*id, it.listed.clone()?)))
            .collect()
    }

    /// Carries out `kill-subscription`.
    pub(in crate::service) fn kill(&self, id: u32) -> Result<(), RequestError> {
        let killed = lock(&self.places)
            .all
            .get(&id)
            .filter(|it| it.listed.is_some())
            .and_then(|it| it.end.set(PlaceEnd::Killed).ok());
        killed.ok_or_else(|| no_such_subscription("kill-subscription"))
    }
}

/// Ends the on-change subscriptions that would be refused now. A collector can come before the provider.
pub(super) async fn watch_providers(service: &SessionService) {
    let mut attachments = service.device.attachments();
    while attachments.changed().await.is_ok() {
        let sources = service.device.sources();
        let followed = |it: &Occupant| Some((it.announced.clone()?, Arc::clone(&it.end)));
        let all = Vec::from_iter(lock(&service.publisher.places).all.values().filter_map(followed));
        for (selection, end) in all {
            if selection.is_only_sampled(&service.server.schema, &sources) {
                // It may have ended already.
                end.set(PlaceEnd::Unchanging).ok();
            }
            tokio::task::consume_budget().await;
        }
    }
}

fn has_leader(service: &SessionService) -> bool {
    let cluster = &service.agent.view().cluster;
    cluster.leader.is_some() && cluster.phase == NodePhase::Ready
}

/// Ends the subscriptions when the node is cut off, because silence would tell them that nothing changes.
pub(super) async fn watch_contact(service: &SessionService) {
    let (places, mut contact_at) = (&service.publisher.places, clock::now());
    loop {
        tokio::time::sleep(CONTACT_PAUSE).await;
        service.device.remove_expired();
        let is_idle = lock(places).all.is_empty();
        if is_idle || service.agent.view_with_lease(service.limits.reads.wait).await.is_ok() {
            contact_at = clock::now();
            lock(places).all.values_mut().for_each(|it| it.had_contact = true);
        } else if clock::now().ms_since(contact_at)
            >= if has_leader(service) { CUT_OFF_MS[1] } else { CUT_OFF_MS[0] }
        {
            let count = lock(places)
                .all
                .values()
                .filter(|it| it.had_contact && it.end.set(PlaceEnd::CutOff).is_ok())
                .count();
            if count > 0 {
                tracing::warn!(
                    count,
                    "ended the subscriptions, because this node may be behind its cluster"
                );
            }
        }
    }
}
