//! Keeps the configured routes in the kernel. A commit costs only what it changes.

use crate::configuration::{Entry, NextHop, Prefix, StaticRoute};
use crate::links::Links;
use crate::netlink::{KernelError, Netlink};
use crate::routes::{OWN, Route, metric};
use netlink_packet_core::{NLM_F_EXCL, NLM_F_REPLACE};
use netlink_packet_route::AddressFamily;
use netlink_packet_route::route::RouteProtocol;
use nix::libc::{EEXIST, EHOSTUNREACH, ENETDOWN, ENETUNREACH, ENODEV, ESRCH};
use smol_str::SmolStr;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

/// The static routes.
#[derive(Default)]
pub(crate) struct StaticRoutes {
    /// The name of their control-plane protocol. The deviations allow only one.
    pub(crate) instance: SmolStr,
    configured: BTreeMap<Prefix, NextHop>,
    /// The configured ones that the kernel lacks.
    pub(crate) missing: Arc<BTreeSet<Prefix>>,
    /// The prefixes that the kernel has yet to hear of, each with true if it has an earlier route of ours.
    changed: BTreeMap<Prefix, bool>,
    /// The indexes of the links.
    links: BTreeMap<String, u32>,
}

impl StaticRoutes {
    /// Notes the entries of a commit. Returns true if they can change which gateways are in reach.
    pub(crate) fn configure(&mut self, mut entries: Vec<Entry<StaticRoute>>) -> bool {
        let has_on_link =
            entries.iter().flat_map(|it| [&it.before, &it.after]).flatten().any(|it| {
                it.next_hop.next_hop_address.is_none() && it.next_hop.outgoing_interface.is_some()
            });
        // A renamed instance deletes and creates the same prefixes.
        entries.sort_by_key(|entry| entry.after.is_some());
        for Entry { keys, before, after } in entries {
            let Some(prefix) = after.as_ref().or(before.as_ref()).and_then(StaticRoute::prefix)
            else {
                continue;
            };
            let old = match after.zip(keys) {
                Some((route, keys)) => {
                    self.instance = keys.name;
                    self.configured.insert(prefix, route.next_hop)
                }
                None => self.configured.remove(&prefix),
            };
            self.changed.entry(prefix).or_insert(old.is_some() && !self.missing.contains(&prefix));
        }
        has_on_link
    }

    /// Finds all differences from the kernel, which drops routes with their links without saying so.
    pub(crate) fn compare(&mut self, kernel: &mut Netlink, links: &Links) -> io::Result<()> {
        self.links = links.values().map(|it| (it.name.clone(), it.index)).collect();
        self.changed = self.configured.keys().map(|prefix| (*prefix, false)).collect();
        self.missing = Arc::default();
        for family in [AddressFamily::Inet, AddressFamily::Inet6] {
            let (mut direct, mut known) =
                (Route::all(kernel, family, RouteProtocol::Kernel)?, BTreeMap::new());
            direct.extend(
                self.configured
                    .iter()
                    .filter(|(_, next)| next.next_hop_address.is_none())
                    .filter_map(|(prefix, _)| self.wanted(*prefix))
                    .filter(Route::is_on_link),
            );
            direct.sort_by_key(|it| std::cmp::Reverse(it.prefix.len));
            let mut link_to = |ip| {
                *known.entry(ip).or_insert_with(|| {
                    Some(direct.iter().find(|it| it.prefix.contains(ip))?.hops.first()?.link)
                })
            };
            for present in Route::all(kernel, family, OWN)?
                .iter()
                .filter(|it| it.protocol == OWN && it.metric == metric(it.prefix))
            {
                match self.wanted(present.prefix) {
                    Some(wanted) if wanted.is(present, &mut link_to) => {
                        self.changed.remove(&present.prefix)
                    }
                    Some(_) | None => self.changed.insert(present.prefix, true),
                };
            }
        }
        Ok(())
    }

    /// Changes the kernel, and returns the faults. A route whose next hop is out of reach is none: it waits.
    pub(crate) fn apply(&mut self, kernel: &mut Netlink) -> io::Result<Vec<String>> {
        let (mut additions, mut unwanted) = (Vec::new(), Vec::new());
        for (prefix, is_present) in std::mem::take(&mut self.changed) {
            if self.missing.contains(&prefix) {
                Arc::make_mut(&mut self.missing).remove(&prefix);
            }
            match self.wanted(prefix) {
                Some(route) => additions.push((route, is_present)),
                None => unwanted.push((prefix, is_present)),
            }
        }
        // A gateway must not be reached by a route that is about to go.
        let mut faults = self.withdraw(kernel, &std::mem::take(&mut unwanted))?;
        additions.sort_by_key(|(route, _)| !route.is_on_link());
        for ((route, is_present), error) in
            kernel.change(additions.iter().map(|it| (it, it.0.addition(flag(it.1)))))?
        {
            if error.errno == EEXIST && route.hops.len() <= 1 {
                faults.push(format!(
                    "route {}: another program has one with the metric {}",
                    route.prefix, route.metric
                ));
            } else if !is_out_of_reach(&error) {
                faults.push(format!("route {}: {error}", route.prefix));
            }
            if route.hops.len() > 1 && add_reachable_hops(kernel, route, *is_present)? {
                continue;
            }
            unwanted.push((route.prefix, *is_present));
        }
        faults.extend(self.withdraw(kernel, &unwanted)?);
        Ok(faults)
    }

    fn withdraw(
        &mut self,
        kernel: &mut Netlink,
        unwanted: &[(Prefix, bool)],
    ) -> io::Result<Vec<String>> {
        for (prefix, _) in
            unwanted.iter().filter(|(prefix, _)| self.configured.contains_key(prefix))
        {
            Arc::make_mut(&mut self.missing).insert(*prefix);
        }
        let failed = kernel.change(
            unwanted
                .iter()
                .filter(|(_, is_present)| *is_present)
                .map(|(prefix, _)| (prefix, Route::deletion(*prefix))),
        )?;
        Ok(failed
            .iter()
            .filter(|(_, error)| error.errno != ESRCH)
            .map(|(prefix, error)| format!("route {prefix}: {error}"))
            .collect())
    }

    fn wanted(&self, prefix: Prefix) -> Option<Route> {
        Route::configured(prefix, self.configured.get(&prefix)?, &self.links)
    }
}

/// Installs a route with those next hops that the kernel accepts. Returns whether there are any.
fn add_reachable_hops(kernel: &mut Netlink, whole: &Route, is_present: bool) -> io::Result<bool> {
    let with = |hops| Route { hops, ..*whole };
    // Each attempt creates the route, or fails because it exists, unless the next hop is out of reach.
    let failed = kernel
        .change(whole.hops.iter().map(|hop| with(vec![*hop]).addition(NLM_F_EXCL)).enumerate())?;
    let is_own = is_present || failed.len() < whole.hops.len();
    let reachable =
        whole.hops.iter().enumerate().filter(|(at, _)| {
            failed.iter().all(|(other, error)| other != at || error.errno == EEXIST)
        });
    let route = with(reachable.map(|(_, hop)| *hop).collect());
    Ok(is_own
        && !route.hops.is_empty()
        && kernel.change([((), route.addition(NLM_F_REPLACE))])?.is_empty())
}

fn flag(is_present: bool) -> u16 {
    if is_present { NLM_F_REPLACE } else { NLM_F_EXCL }
}

fn is_out_of_reach(error: &KernelError) -> bool {
    [ENETUNREACH, EHOSTUNREACH, ENETDOWN, ENODEV].contains(&error.errno)
}
