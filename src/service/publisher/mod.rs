//! The publisher of YANG push and gNMI.
//!
//! Equal subscriptions of one user share a *group*: a task that keeps their selection current, and holds its last
//! updates. `dispatch` gives each change to the groups that it concerns. A session takes updates at its own pace,
//! so nothing waits for a slow subscriber.

mod datastore;
mod dispatch;
pub(crate) mod dynamic;
mod group;
mod memory;
pub(crate) mod places;
pub(crate) mod sample;
pub(crate) mod watch;

use self::dispatch::Dispatch;
use self::group::Groups;
use self::memory::ReaderMemory;
use self::places::Places;
use super::SessionService;
use super::device::Device;
use crate::management::server::Server;
use crate::push::state;
use std::future::poll_fn;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex};
use std::task::Poll;

/// The subscriptions of a node.
pub(super) struct Publisher {
    device: Device,
    places: Mutex<Places>,
    groups: Mutex<Groups>,
    dispatch: Dispatch,
    /// The memory of the selections of all groups.
    bytes: AtomicUsize,
    readers: ReaderMemory,
}

impl Publisher {
    /// Creates the publisher, and lets `server` show its state.
    pub(super) fn new(server: &Server, device: Device) -> Arc<Self> {
        let (groups, dispatch, bytes) = Default::default();
        let publisher = Arc::new(Self {
            device,
            places: Mutex::new(Places::new()),
            groups,
            dispatch,
            bytes,
            readers: ReaderMemory::new(),
        });
        let shown = Arc::downgrade(&publisher);
        server.subscriptions.get_or_init(|| {
            Box::new(move |server, wanted, root| {
                if let Some(it) = shown.upgrade() {
                    state::add_current(
                        server,
                        wanted,
                        || it.listed(),
                        || it.device.sources(),
                        root,
                    );
                }
            })
        });
        publisher
    }
}

/// Runs the publisher until the shutdown signal.
pub(super) async fn run(service: SessionService) {
    let mut shutdown = service.shutdown();
    tokio::select! {
        () = dispatch::run(&service) => {}
        () = places::watch_contact(&service) => {}
        () = places::watch_providers(&service) => {}
        () = shutdown.requested() => {}
    }
}

/// Waits until some of the futures are ready, and returns their labels.
pub(crate) async fn ready_ones<L: Copy>(
    futures: impl Iterator<Item = (L, impl Future<Output = ()>)>,
) -> Vec<L> {
    let mut all = Vec::from_iter(futures.map(|(label, future)| (label, Box::pin(future))));
    let poll = poll_fn(|context| {
        let ready = Vec::from_iter(
            all.iter_mut()
                .filter_map(|(label, it)| it.as_mut().poll(context).is_ready().then_some(*label)),
        );
        if ready.is_empty() { Poll::Pending } else { Poll::Ready(ready) }
    });
    // With the budget of the task, the first ones could keep the others from ever being ready.
    tokio::task::unconstrained(poll).await
}
