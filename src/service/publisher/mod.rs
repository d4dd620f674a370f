//! The publisher of YANG push and gNMI.
//!
//! Equal subscriptions of one user share a *group*: a task that keeps their selection current, and
//! holds its last updates. `dispatch` gives each change to the groups that it concerns. A session
//! takes updates at its own pace, so nothing waits for a slow subscriber.

pub(super) mod configured;
mod datastore;
mod dispatch;
pub(crate) mod dynamic;
mod group;
mod group_task;
mod inbox;
mod memory;
mod outbox;
pub(crate) mod sample;
mod served;
pub(crate) mod slots;
pub(crate) mod watch;

use self::configured::ConfiguredTable;
use self::dispatch::Dispatch;
use self::group::Groups;
use self::memory::ReaderMemory;
use self::slots::SubscriptionSlots;
use super::SessionService;
use super::events::EventStream;
use crate::app_host::Device;
use quorate_model::state::view::View;
use quorate_protocols::push::state::StateWriter;
use std::future::poll_fn;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex};
use std::task::Poll;

/// The subscriptions of a node.
pub(super) struct Publisher {
    device: Device,
    slots: Mutex<SubscriptionSlots>,
    groups: Mutex<Groups>,
    dispatch: Dispatch,
    /// The memory of the selections of all groups.
    selected_bytes: AtomicUsize,
    readers: ReaderMemory,
    pub(super) configured: ConfiguredTable,
}

impl Publisher {
    pub(super) fn new(device: Device) -> Arc<Self> {
        Arc::new(Self {
            device,
            slots: Mutex::new(SubscriptionSlots::new()),
            groups: Mutex::default(),
            dispatch: Dispatch::default(),
            selected_bytes: AtomicUsize::new(0),
            readers: ReaderMemory::new(),
            configured: ConfiguredTable::new(),
        })
    }

    /// Adds those top-level nodes of RFC 8639 and RFC 9196 that the writer wants.
    pub(super) fn add_state(&self, mut state: StateWriter<'_>, view: &View, events: &EventStream) {
        if !state.server.has_yang_push() {
            return;
        }

        state.add_streams(|| events.replay_log());
        state.add_subscriptions(|| self.listed(), || self.configured.statuses(view));
        state.add_capabilities(|| self.device.sources());
    }
}

/// Runs the publisher until the shutdown signal.
pub(super) async fn run(service: SessionService) {
    // The first one waits for the signal.
    tokio::select! {
        () = configured::run(&service) => {}
        () = dispatch::run(&service) => {}
        () = slots::watch_contact(&service) => {}
        () = slots::watch_providers(&service) => {}
    }
}

/// Waits until some of the futures are ready, and returns their labels.
pub(crate) async fn ready_ones<L: Copy>(
    futures: impl Iterator<Item = (L, impl Future<Output = ()>)>,
) -> Vec<L> {
    let mut pinned: Vec<_> = futures.map(|(label, future)| (label, Box::pin(future))).collect();
    let poll = poll_fn(|context| {
        let mut ready = Vec::new();
        for (label, future) in &mut pinned {
            if future.as_mut().poll(context).is_ready() {
                ready.push(*label);
            }
        }

        if ready.is_empty() { Poll::Pending } else { Poll::Ready(ready) }
    });

    // With the budget of the task, the first ones could keep the others from ever being ready.
    tokio::task::unconstrained(poll).await
}
