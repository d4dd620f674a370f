//! The job that applies commits, and restores what the kernel has dropped.

use crate::configuration::{
    Entry, HOSTNAME, INTERFACE, IPV4_ROUTE, IPV6_ROUTE, Interface, Interfaces, StaticRoute,
};
use crate::dhcp::DhcpClients;
use crate::job::{Job, LISTED_ERRORS_MAX, Outcome, wait};
use crate::jobs::state::Intended;
use crate::jobs::system::LeaseSignal;
use crate::kernel::dropped_routes::DroppedRoutes;
use crate::kernel::links::{Link, Links};
use crate::kernel::neighbours::Neighbour;
use crate::kernel::netlink::{Netlink, Packet};
use crate::kernel::routes::{OWN, Route};
use crate::kernel::settings::{Setting, SettingKey, Settings};
use crate::kernel::static_routes::StaticRoutes;
use crate::kernel::{addresses, neighbours, unusable_addresses, virtual_links};
use crate::leases::Leases;
use crate::{clock, leases};
use anyhow::Result;
use nix::libc::{
    RTM_DELNEIGH, RTM_DELROUTE, RTM_NEWNEIGH, RTM_NEWROUTE, RTNLGRP_IPV4_IFADDR,
    RTNLGRP_IPV4_ROUTE, RTNLGRP_IPV6_IFADDR, RTNLGRP_IPV6_ROUTE, RTNLGRP_LINK, RTNLGRP_NEIGH,
};
use quorate_client::Subscription;
use quorate_client::protocol::{Attach, Connection, Message};
use std::collections::BTreeMap;
use std::os::fd::AsFd;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// The events of this time lead to one comparison with the kernel.
const EVENT_PAUSE: Duration = Duration::from_millis(50);

/// The configuration, and the means to apply it.
pub(crate) struct Applier {
    kernel: Netlink,
    settings: Settings,
    hostname: Option<String>,
    interfaces: Arc<Interfaces>,
    /// The interfaces that the commit has changed which is being applied.
    changed: Interfaces,
    routes: StaticRoutes,
    dhcp: DhcpClients,
    dropped_routes: DroppedRoutes,
    /// The failures. Each commit tries these parts again.
    errors: Vec<String>,
    /// The interfaces that wait for their link or their lease. Events tell when these come.
    waiting: Vec<String>,
    /// True if interfaces have changed, so that the kernel may drop the routes of others.
    endangers_routes: bool,
    /// The uptime at which everything is compared with the kernel.
    due: Option<Duration>,
    intended: Arc<Mutex<Intended>>,
}

/// The parts of a commit that have arrived.
#[derive(Default)]
struct Commit {
    is_first: bool,
    revision: Option<u64>,
    hostname: Vec<Entry<String>>,
    interfaces: Vec<Entry<Interface>>,
    routes: Vec<Entry<StaticRoute>>,
}

impl Job for Applier {
    fn attach(&self) -> Attach {
        let paths = [HOSTNAME, INTERFACE, IPV4_ROUTE, IPV6_ROUTE];
        Attach {
            subscriptions: paths.map(Subscription::from).into(),
            pipeline: true,
            deadline_ms: Some(30_000),
            ..Attach::new("linux")
        }
    }

    fn serve(&mut self, agent: &mut Connection) -> Result<()> {
        let mut events = Netlink::open(&[
            RTNLGRP_LINK,
            RTNLGRP_NEIGH,
            RTNLGRP_IPV4_IFADDR,
            RTNLGRP_IPV6_IFADDR,
            RTNLGRP_IPV4_ROUTE,
            RTNLGRP_IPV6_ROUTE,
        ])?;
        let mut outcome = Outcome::default();

        // Nothing may be deleted before the whole content is known.
        let mut has_message = true;
        loop {
            let commit = if has_message { Commit::read(agent)? } else { None };
            let mut is_affected = self.dhcp.has_changed();
            if !events.drain(|event| is_affected = is_affected || self.is_affected_by(event))?
                || is_affected
            {
                self.due.get_or_insert(clock::uptime() + EVENT_PAUSE);
            }

            if let Some((id, commit)) = commit {
                let revision = commit.revision;
                self.configure(commit);
                self.synchronize();
                outcome.answer(agent, id, revision, &self.unapplied())?;
            } else if self.due.is_some_and(|due| due <= clock::uptime()) {
                self.synchronize();
                outcome.restate(agent, &self.unapplied())?;
            }

            let due = self.due.or(self.dhcp.due());
            let time = due.map(|due| due.saturating_sub(clock::uptime()));
            let sources: Vec<_> = self.dhcp.outputs().chain([events.socket.as_fd()]).collect();
            has_message = wait(agent, &sources, time)?;
        }
    }
}

impl Applier {
    /// Creates the job. It keeps `intended` up to date.
    pub(crate) fn new(
        settings: Settings,
        state_dir: &Path,
        intended: Arc<Mutex<Intended>>,
        lease_signal: LeaseSignal,
    ) -> Result<Self> {
        Ok(Self {
            kernel: Netlink::open(&[])?,
            settings,
            hostname: None,
            interfaces: Arc::default(),
            changed: Interfaces::new(),
            routes: StaticRoutes::default(),
            dhcp: DhcpClients::new(state_dir, lease_signal),
            dropped_routes: DroppedRoutes::open(state_dir),
            errors: Vec::new(),
            waiting: Vec::new(),
            endangers_routes: false,
            due: None,
            intended,
        })
    }

    fn is_affected_by(&self, event: &Packet<'_>) -> bool {
        match event.message_type() {
            _ if event.port_number() == self.kernel.port => false,
            RTM_NEWROUTE | RTM_DELROUTE => Route::parse(event.payload()).is_some_and(|route| {
                [OWN, leases::PROTOCOL].contains(&route.protocol)
                    || self.routes.has_key_of(&route)
                    || route.is_on_link()
            }),
            RTM_NEWNEIGH | RTM_DELNEIGH => {
                Neighbour::parse(event.payload()).is_some_and(|it| it.is_own)
            }
            _ => true,
        }
    }

    fn configure(&mut self, Commit { is_first, mut hostname, interfaces, routes, .. }: Commit) {
        if is_first {
            (self.hostname, self.interfaces, self.routes, self.settings.settled) =
                Default::default();
        }
        if self.routes.configure(routes)
            || is_first
            || !hostname.is_empty()
            || !interfaces.is_empty()
            || !self.errors.is_empty()
        {
            self.due = Some(Duration::ZERO);
        }
        self.endangers_routes |= is_first || !interfaces.is_empty();
        if let Some(item) = hostname.pop() {
            self.hostname = item.after;
        }
        for Entry { before, after, .. } in interfaces {
            let all = Arc::make_mut(&mut self.interfaces);
            before.and_then(|it| all.remove(&it.name));

            let after = after.map(|it| (it.name.clone(), Arc::new(it)));
            self.changed.extend(after.clone().filter(|_| !is_first));
            all.extend(after);
        }
    }

    fn synchronize(&mut self) {
        self.errors = self.change_kernel().unwrap_or_else(|error| vec![format!("{error:#}")]);

        let (interfaces, instance, missing_routes) = (
            Arc::clone(&self.interfaces),
            self.routes.instance.clone(),
            Arc::clone(&self.routes.missing),
        );
        *self.intended.lock().unwrap_or_else(PoisonError::into_inner) =
            Intended { interfaces, instance, missing_routes };
    }

    fn change_kernel(&mut self) -> Result<Vec<String>> {
        if self.due.take().is_none() {
            return Ok(self.routes.apply(&mut self.kernel)?);
        }

        if std::mem::take(&mut self.endangers_routes) {
            self.dropped_routes.remember(&mut self.kernel)?;
        }
        let mut errors = self.change_interfaces()?;
        errors.extend(self.routes.apply(&mut self.kernel)?);

        if self.dropped_routes.restore(&mut self.kernel)? {
            // They may lead to the gateways of our own routes.
            self.due = Some(clock::uptime());
        }

        // This comes last, because it can take seconds.
        unusable_addresses::await_detection(&mut self.kernel, &std::mem::take(&mut self.changed))?;
        errors.extend(unusable_addresses::errors(&mut self.kernel, &self.interfaces)?);
        Ok(errors)
    }

    /// Compares everything with the kernel, and changes all but the static routes.
    fn change_interfaces(&mut self) -> Result<Vec<String>> {
        let kernel = &mut self.kernel;
        let (links, mut errors) = virtual_links::synchronize(kernel, &self.interfaces)?;
        let configured: Vec<_> =
            self.interfaces.values().filter_map(|it| Some((links.get(&it.name)?, &**it))).collect();

        let absent = self.interfaces.values().filter(|it| !links.contains_key(&it.name));
        self.waiting = absent
            .filter_map(|it| virtual_links::why_absent(it, &links))
            .take(LISTED_ERRORS_MAX + 1)
            .collect();
        let leases = self.dhcp.synchronize(&configured, &mut self.waiting);

        let mut desired = desired_settings(&links, &configured, &leases);
        desired.extend(self.hostname.clone().map(|name| ((0, Setting::Hostname), name)));
        match self.settings.synchronize(kernel, &links, &desired) {
            Ok(failed) => errors.extend(failed),
            Err(error) => errors.push(format!("{error:#}")),
        }

        errors.extend(addresses::synchronize(kernel, &links, &configured, &leases)?);
        errors.extend(leases::synchronize_routes(kernel, &leases)?);
        errors.extend(neighbours::synchronize(kernel, &configured)?);
        self.routes.compare(kernel, &links)?;
        Ok(errors)
    }

    /// Describes the parts of the configuration that the kernel lacks.
    fn unapplied(&self) -> Vec<String> {
        let errors = self.errors.iter().take(LISTED_ERRORS_MAX + 1);
        errors.chain(&self.waiting).cloned().chain(self.routes.waiting()).collect()
    }
}

fn desired_settings(
    links: &Links,
    configured: &[(&Link, &Interface)],
    leases: &Leases,
) -> BTreeMap<SettingKey, String> {
    let mut desired = BTreeMap::new();
    for (link, interface) in configured {
        for (setting, value) in Setting::for_interface(interface) {
            desired.insert((link.index, setting), value);
        }
        if let Some(mtu) = leases.get(&link.index).and_then(|lease| lease.mtu_for(link, interface))
        {
            desired.insert((link.index, Setting::Mtu), mtu.to_string());
        }
        if let Some(master) = interface.master.as_ref().and_then(|name| links.get(name)) {
            desired.insert((link.index, Setting::Master), master.index.to_string());
        }
    }
    desired
}

impl Commit {
    /// Reads the next commit, and returns it with the id of its request. Returns `None` for `voting`.
    fn read(agent: &mut Connection) -> Result<Option<(u64, Self)>> {
        let mut commit = Self::default();
        loop {
            let part = match agent.receive()? {
                Message::Change(part) => part,
                Message::Voting => return Ok(None),
                _ => continue,
            };

            commit.is_first = part.params.first;
            commit.revision = part.params.revision;
            for change in part.params.changes {
                match &*change.path {
                    HOSTNAME => commit.hostname.extend(change.entries()?),
                    INTERFACE => commit.interfaces.extend(change.entries()?),
                    _ => commit.routes.extend(change.entries()?),
                }
            }
            if part.is_last {
                return Ok(Some((part.id, commit)));
            }
        }
    }
}
