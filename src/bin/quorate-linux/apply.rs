//! The job that applies commits, and restores what the kernel has dropped.

use crate::configuration::{
    Entry, HOSTNAME, INTERFACE, IPV4_ROUTE, IPV6_ROUTE, Interface, Interfaces, StaticRoute,
};
use crate::job::{Job, wait};
use crate::links::Link;
use crate::neighbours::Neighbour;
use crate::netlink::{Netlink, Packet};
use crate::routes::{Route, metric};
use crate::settings::{Setting, Settings};
use crate::state::Intended;
use crate::static_routes::StaticRoutes;
use crate::{addresses, clock, neighbours};
use anyhow::Result;
use nix::libc::{
    RTM_DELNEIGH, RTM_DELROUTE, RTM_NEWNEIGH, RTM_NEWROUTE, RTNLGRP_IPV4_IFADDR,
    RTNLGRP_IPV4_ROUTE, RTNLGRP_IPV6_IFADDR, RTNLGRP_IPV6_ROUTE, RTNLGRP_LINK, RTNLGRP_NEIGH,
};
use quorate_client::protocol::{Answer, Attach, Connection, Message};
use quorate_client::{Failure, Subscription};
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
    routes: StaticRoutes,
    /// Each commit repeats them, so that their alarm stays.
    faults: Vec<String>,
    /// The uptime at which everything is compared with the kernel.
    due: Option<Duration>,
    intended: Arc<Mutex<Intended>>,
}

/// The parts of a commit that have arrived.
#[derive(Default)]
struct Commit {
    is_first: bool,
    hostname: Vec<Entry<String>>,
    interfaces: Vec<Entry<Interface>>,
    routes: Vec<Entry<StaticRoute>>,
}

impl Job for Applier {
    fn attach(&self) -> Attach {
        let paths = [HOSTNAME, INTERFACE, IPV4_ROUTE, IPV6_ROUTE];
        Attach {
            subscriptions: paths.map(Subscription::from).into(),
            wait: true,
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
        // Nothing may be deleted before the whole content is known.
        let mut has_message = true;
        loop {
            let commit = if has_message { Commit::read(agent)? } else { None };
            let mut is_affected = false;
            if !events.drain(|event| is_affected = is_affected || self.is_affected_by(event))?
                || is_affected
            {
                self.due.get_or_insert(clock::uptime() + EVENT_PAUSE);
            }
            if let Some((id, commit)) = commit {
                self.configure(commit);
                self.synchronize();
                let answer = match self.fault() {
                    Some(fault) => Answer::Failed(Failure::new(fault)),
                    None => Answer::Done,
                };
                agent.writer().answer(id, &answer)?;
            } else if self.due.is_some_and(|due| due <= clock::uptime()) {
                self.synchronize();
            }

            let time = self.due.map(|due| due.saturating_sub(clock::uptime()));
            has_message = wait(agent, &events.socket, time)?;
        }
    }
}

impl Applier {
    /// Creates the job. It keeps `intended` up to date.
    pub(crate) fn new(settings: Settings, intended: Arc<Mutex<Intended>>) -> Result<Self> {
        let (hostname, interfaces, routes, faults, due) = Default::default();
        Ok(Self {
            kernel: Netlink::open(&[])?,
            settings,
            hostname,
            interfaces,
            routes,
            faults,
            due,
            intended,
        })
    }

    fn is_affected_by(&self, event: &Packet<'_>) -> bool {
        match event.message_type() {
            _ if event.port_number() == self.kernel.port => false,
            RTM_NEWROUTE | RTM_DELROUTE => Route::parse(event.payload())
                .is_some_and(|it| it.metric == metric(it.prefix) || it.is_on_link()),
            RTM_NEWNEIGH | RTM_DELNEIGH => {
                Neighbour::parse(event.payload()).is_some_and(|it| it.is_own)
            }
            _ => true,
        }
    }

    fn configure(&mut self, Commit { is_first, mut hostname, interfaces, routes }: Commit) {
        if is_first {
            (self.hostname, self.interfaces, self.routes, self.settings.settled) =
                Default::default();
        }
        if self.routes.configure(routes)
            || is_first
            || !hostname.is_empty()
            || !interfaces.is_empty()
            || !self.faults.is_empty()
        {
            self.due = Some(Duration::ZERO);
        }
        if let Some(item) = hostname.pop() {
            self.hostname = item.after;
        }
        for Entry { before, after, .. } in interfaces {
            let all = Arc::make_mut(&mut self.interfaces);
            before.and_then(|it| all.remove(&it.name));
            all.extend(after.map(|it| (it.name.clone(), Arc::new(it))));
        }
    }

    fn synchronize(&mut self) {
        let reported = self.fault();
        self.faults = self.change_kernel().unwrap_or_else(|error| vec![format!("{error:#}")]);
        if let Some(reason) = self.fault().filter(|fault| Some(fault) != reported.as_ref()) {
            tracing::error!(reason, "could not apply a part of the configuration");
        }
        let (interfaces, instance, missing_routes) = (
            Arc::clone(&self.interfaces),
            self.routes.instance.clone(),
            Arc::clone(&self.routes.missing),
        );
        *self.intended.lock().unwrap_or_else(PoisonError::into_inner) =
            Intended { interfaces, instance, missing_routes };
    }

    fn change_kernel(&mut self) -> Result<Vec<String>> {
        let (kernel, mut faults) = (&mut self.kernel, Vec::new());
        if self.due.take().is_some() {
            let links = Link::all(kernel)?;
            let configured: Vec<_> = self
                .interfaces
                .values()
                .filter_map(|it| Some((links.get(&it.name)?, &**it)))
                .collect();
            let wanted = configured.iter().flat_map(|(link, it)| {
                Setting::of(it).map(|(setting, value)| ((link.index, setting), value))
            });
            let wanted = wanted
                .chain(self.hostname.clone().map(|name| ((0, Setting::Hostname), name)))
                .collect();
            faults = self
                .settings
                .synchronize(kernel, &links, &wanted)
                .unwrap_or_else(|error| vec![format!("{error:#}")]);
            faults.extend(addresses::synchronize(kernel, &links, &configured)?);
            faults.extend(neighbours::synchronize(kernel, &configured)?);
            self.routes.compare(kernel, &links)?;
        }
        faults.extend(self.routes.apply(kernel)?);
        Ok(faults)
    }

    fn fault(&self) -> Option<String> {
        let (first, others) = self.faults.split_first()?;
        Some(if others.is_empty() {
            first.clone()
        } else {
            format!("{first} (and {} more)", others.len())
        })
    }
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
