//! Listens and calls home as `/netconf-server` in running says. A change concerns new connections: the sessions of a
//! listener go on without it, so that their client can still confirm or cancel the change.

mod plan;

use self::plan::{Plan, Planner, ProtocolKind};
use super::call_home::{CallPlan, HomeCall, HomeCaller};
use super::listener::{BACKLOG, Protocol, TransportContext, bind};
use super::network_device::{NetworkDevice, NetworkDevices};
use super::ssh::{Acceptor, SshServer};
use super::tls::connection::TlsContext;
use crate::credentials::private_keys::KeyLeafs;
use crate::runtime::network::connection::Service;
use crate::runtime::shutdown::Shutdown;
use crate::runtime::tasks;
use crate::runtime::tasks::spawn_blocking;
use crate::service::SessionService;
use quorate_model::state::alarms::transports::TransportSource;
use quorate_model::yang::tree::Tree;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The time after which an address that was in use is tried again, and expired certificates are noticed.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The endpoints of the configuration.
pub(crate) struct ConfiguredEndpoints<S> {
    sessions: SessionService,
    protocols: Arc<(Acceptor<S>, TlsContext<S>)>,
    caller: HomeCaller,
    devices: NetworkDevices,
    /// Each listener and each call ends when its sender is dropped.
    listeners: BTreeMap<SocketAddr, OpenListener>,
    calls: BTreeMap<String, watch::Sender<Arc<CallPlan>>>,
}

struct OpenListener {
    device: NetworkDevice,
    protocol: watch::Sender<Arc<dyn Protocol>>,
}

impl<S: Service> ConfiguredEndpoints<S> {
    /// Creates the server. Its endpoints for SSH have the users and limits of `ssh`.
    pub(crate) fn new(
        sessions: SessionService,
        ssh: &SshServer<S>,
        tls: TlsContext<S>,
        caller: HomeCaller,
        devices: NetworkDevices,
    ) -> Self {
        Self {
            sessions,
            protocols: Arc::new((ssh.acceptor(), tls)),
            caller,
            devices,
            listeners: BTreeMap::new(),
            calls: BTreeMap::new(),
        }
    }

    /// Follows running until the shutdown signal. Then waits for the sessions to end.
    pub(crate) async fn serve(mut self, mut shutdown: Shutdown) {
        let (tasks, running) = tasks::channel();
        let ctx = TransportContext {
            admission: self.protocols.1.admission.clone(),
            tasks,
            shutdown: shutdown.clone(),
        };
        tokio::select! {
            () = shutdown.requested() => {}
            () = self.follow(ctx) => {}
        }
        running.ended().await;
    }

    async fn follow(&mut self, ctx: TransportContext) {
        let schema = Arc::clone(&self.sessions.server().schema);
        let (leafs, mut plan, mut planned) =
            (KeyLeafs::from_schema(&schema), Plan::default(), Tree::default());
        loop {
            let differs = |running: &Tree| {
                leafs
                    .tops()
                    .iter()
                    .any(|top| running.root.container(*top) != planned.root.container(*top))
            };
            let running = self.sessions.running_when(RETRY_PAUSE, differs).await;
            if differs(&running) {
                // Only these parts are kept, so that the rest of this revision can be freed.
                planned = Tree::empty(running.seed);
                running
                    .root
                    .iter()
                    .filter(|it| leafs.tops().contains(&it.0))
                    .for_each(|(top, it)| planned.root.set(top, it.to_owned()));
                let (schema, tree, protocols) =
                    (Arc::clone(&schema), planned.clone(), Arc::clone(&self.protocols));
                let watched = std::mem::take(&mut plan.watched);
                let next = spawn_blocking(move || {
                    Planner::plan(&schema, &tree, &protocols.0, &protocols.1, watched)
                });
                plan = next.await.unwrap_or_default();
                plan.state.errors.iter().for_each(|reason| {
                    tracing::warn!(reason, "cannot use an endpoint of /netconf-server")
                });
                self.follow_calls(&plan, &ctx);
            }
            drop(running);
            self.review_clients(&plan).await;
            let mut state = plan.state.clone();
            state.errors.extend(self.follow_listeners(&plan, &ctx).await);
            self.sessions.report_transport(TransportSource::Configuration, state);
        }
    }

    async fn review_clients(&self, plan: &Plan) {
        let now = self.protocols.1.time.now();
        for endpoint in plan.watched.values() {
            if endpoint.clients.has_any() {
                let clients = Arc::clone(&endpoint.clients);
                spawn_blocking(move || clients.review(now)).await.unwrap_or_default();
            }
        }
    }

    fn follow_calls(&mut self, plan: &Plan, ctx: &TransportContext) {
        self.calls.retain(|name, _| plan.calls.contains_key(name));
        for (name, call) in &plan.calls {
            if let Some(known) = self.calls.get(name) {
                known.send_replace(Arc::clone(call));
                continue;
            }
            let (sender, plan) = watch::channel(Arc::clone(call));
            ctx.tasks.spawn(HomeCall { plan, caller: self.caller.clone(), ctx: ctx.clone() }.run());
            self.calls.insert(name.clone(), sender);
        }
    }

    /// Returns the reasons why addresses cannot be used.
    async fn follow_listeners(&mut self, plan: &Plan, ctx: &TransportContext) -> Vec<String> {
        let (mut errors, count) = (Vec::new(), self.listeners.len());
        let devices = &self.devices;
        let device_of = |kind: ProtocolKind| match kind {
            ProtocolKind::Ssh => &devices.ssh,
            ProtocolKind::Tls => &devices.tls,
        };
        self.listeners.retain(|address, open| {
            plan.listeners.get(address).is_some_and(|(_, kind)| *device_of(*kind) == open.device)
        });
        if self.listeners.len() < count {
            tracing::info!(
                count = count - self.listeners.len(),
                "closed listeners that /netconf-server no longer has"
            );
            // They close their sockets meanwhile. If that takes longer, a new one on the same port is tried again.
            tokio::time::sleep(RETRY_PAUSE / 25).await;
        }
        let all = Vec::from_iter(plan.listeners.keys().copied());
        for (address, (protocol, kind)) in &plan.listeners {
            if let Some(known) = self.listeners.get(address) {
                known.protocol.send_replace(Arc::clone(protocol));
                continue;
            }
            let device = device_of(*kind).clone();
            match bind(*address, &all, &device).and_then(|socket| socket.listen(BACKLOG)) {
                Ok(listener) => {
                    tracing::info!(%address, "listening as /netconf-server says");
                    let (sender, protocol) = watch::channel(Arc::clone(protocol));
                    ctx.tasks.spawn(ctx.clone().listen(listener, protocol));
                    self.listeners.insert(*address, OpenListener { device, protocol: sender });
                }
                Err(error) => errors.push(format!("cannot listen on {address}: {error}")),
            }
        }
        errors
    }
}
