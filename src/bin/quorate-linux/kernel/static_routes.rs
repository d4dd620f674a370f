//! Keeps the configured routes in the kernel. A commit costs only what it changes.

use crate::configuration::{Entry, NextHop, Prefix, StaticRoute};
use crate::job::LISTED_ERRORS_MAX;
use crate::kernel::links::Links;
use crate::kernel::netlink::{KernelError, Netlink};
use crate::kernel::routes::{Hop, OWN, Route, default_metric};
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
    configured: BTreeMap<Prefix, ConfiguredRoute>,
    /// The configured ones that the kernel lacks.
    pub(crate) missing: Arc<BTreeSet<Prefix>>,
    /// The configured ones for which another program has an equal route, which we must not replace.
    foreign: BTreeSet<Prefix>,
    /// The prefixes that the kernel has yet to hear of, each with the metric of our earlier route, if it has one.
    changed: BTreeMap<Prefix, Option<u32>>,
    /// The routes that lack some or all of their next hops, because those are out of reach.
    out_of_reach: BTreeSet<Prefix>,
    /// Our routes with a metric that is no longer configured. They go when the new ones are there.
    duplicates: Vec<(Prefix, u32)>,
    /// The indexes of the links.
    links: BTreeMap<String, u32>,
}

struct ConfiguredRoute {
    next_hop: NextHop,
    metric: u32,
}

impl StaticRoutes {
    /// Records the entries of a commit. Returns true if they can change which gateways are in reach.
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
                    let metric = route.metric.unwrap_or(default_metric(prefix));
                    self.configured
                        .insert(prefix, ConfiguredRoute { next_hop: route.next_hop, metric })
                }
                None => self.configured.remove(&prefix),
            };
            let is_foreign = self.foreign.remove(&prefix);
            let installed = old.filter(|_| !is_foreign && !self.missing.contains(&prefix));
            self.changed.entry(prefix).or_insert(installed.map(|route| route.metric));
        }
        has_on_link
    }

    /// Returns whether a route of the kernel has the prefix and the metric of a configured one.
    pub(crate) fn has_key_of(&self, route: &Route) -> bool {
        self.configured.get(&route.prefix).is_some_and(|own| own.metric == route.metric)
    }

    /// Describes the first routes that wait for a next hop.
    pub(crate) fn waiting(&self) -> impl Iterator<Item = String> {
        self.out_of_reach.iter().take(LISTED_ERRORS_MAX + 1).map(|prefix| {
            let article = if self.missing.contains(prefix) { "the" } else { "a" };
            format!("route {prefix}: {article} next hop is out of reach")
        })
    }

    /// Finds all differences from the kernel, which drops routes with their links without saying so.
    pub(crate) fn compare(&mut self, kernel: &mut Netlink, links: &Links) -> io::Result<()> {
        self.links = links.values().map(|it| (it.name.clone(), it.index)).collect();
        self.changed = self.configured.keys().map(|prefix| (*prefix, None)).collect();
        self.out_of_reach.clear();
        self.foreign.clear();
        self.missing = Arc::default();
        for family in [AddressFamily::Inet, AddressFamily::Inet6] {
            let (mut direct, mut known) =
                (Route::all(kernel, family, RouteProtocol::Kernel)?, BTreeMap::new());
            direct.extend(
                self.configured
                    .iter()
                    .filter(|(_, route)| route.next_hop.next_hop_address.is_none())
                    .filter_map(|(prefix, _)| self.desired(*prefix))
                    .filter(Route::is_on_link),
            );
            direct.sort_by_key(|it| std::cmp::Reverse(it.prefix.len));
            let mut link_to = |ip| {
                *known.entry(ip).or_insert_with(|| {
                    Some(direct.iter().find(|it| it.prefix.contains(ip))?.hops.first()?.link)
                })
            };
            for present in Route::all(kernel, family, OWN)?.iter().filter(|it| it.protocol == OWN) {
                let (prefix, metric) = (present.prefix, present.metric);
                let is_configured = self.configured.contains_key(&prefix);
                if is_configured && !self.has_key_of(present)
                    || !is_configured && self.changed.contains_key(&prefix)
                {
                    self.duplicates.push((prefix, metric));
                } else if self
                    .desired(prefix)
                    .is_some_and(|desired| desired.is(present, &mut link_to))
                {
                    self.changed.remove(&prefix);
                    self.record_missing_links(prefix);
                } else {
                    self.changed.insert(prefix, Some(metric));
                }
            }
        }
        Ok(())
    }

    /// Changes the kernel, and returns the errors. An unreachable next hop is not an error: its route waits.
    pub(crate) fn apply(&mut self, kernel: &mut Netlink) -> io::Result<Vec<String>> {
        let (mut additions, mut unwanted) = (Vec::new(), Vec::new());
        for (prefix, earlier) in std::mem::take(&mut self.changed) {
            if self.missing.contains(&prefix) {
                Arc::make_mut(&mut self.missing).remove(&prefix);
            }
            self.out_of_reach.remove(&prefix);
            self.record_missing_links(prefix);

            match (self.desired(prefix), earlier) {
                // The kernel replaces only a route with the same metric.
                (Some(route), Some(metric)) if metric != route.metric => {
                    self.duplicates.push((prefix, metric));
                    additions.push((route, false));
                }
                (Some(route), _) => additions.push((route, earlier.is_some())),
                (None, _) => unwanted.push((prefix, earlier)),
            }
        }

        // A gateway must not be reached by a route that is about to go.
        let mut errors = self.withdraw(kernel, &std::mem::take(&mut unwanted))?;
        additions.sort_by_key(|(route, _)| !route.is_on_link());
        let failed = kernel.change(additions.iter().map(|it| (it, it.0.addition(flag(it.1)))))?;

        let has_rivals = failed.iter().any(|(_, error)| error.errno == EEXIST);
        let rivals = if has_rivals { self.rivals(kernel)? } else { BTreeMap::new() };
        for ((route, is_present), error) in failed {
            let prefix = route.prefix;
            if error.errno == EEXIST
                && rivals.get(&prefix).is_some_and(|rival| route.is_like(rival))
            {
                // Ours takes its place when it goes.
                self.foreign.insert(prefix);
                continue;
            } else if error.errno == EEXIST && route.hops.len() <= 1 {
                errors.push(format!(
                    "route {prefix}: another program has one with the metric {}",
                    route.metric
                ));
            } else if is_out_of_reach(&error) {
                self.out_of_reach.insert(prefix);
            } else {
                errors.push(format!("route {prefix}: {error}"));
            }

            if route.hops.len() > 1 && add_reachable_hops(kernel, route, *is_present)? {
                continue;
            }
            unwanted.push((prefix, is_present.then_some(route.metric)));
        }

        errors.extend(self.withdraw(kernel, &unwanted)?);
        errors.extend(delete(kernel, self.duplicates.drain(..))?);
        Ok(errors)
    }

    /// Returns the routes of others that have the prefix and the metric of a configured one.
    fn rivals(&self, kernel: &mut Netlink) -> io::Result<BTreeMap<Prefix, Route>> {
        let mut rivals = BTreeMap::new();
        for family in [AddressFamily::Inet, AddressFamily::Inet6] {
            for route in Route::all(kernel, family, RouteProtocol::Unspec)? {
                if route.protocol != OWN && self.has_key_of(&route) {
                    rivals.insert(route.prefix, route);
                }
            }
        }
        Ok(rivals)
    }

    /// Records a route that names a link which does not exist. The kernel never hears of that next hop.
    fn record_missing_links(&mut self, prefix: Prefix) {
        let Some(route) = self.configured.get(&prefix) else { return };
        if route.next_hop.all().iter().any(|next| !Hop::has_link(next, &self.links)) {
            self.out_of_reach.insert(prefix);
        }
    }

    /// Deletes our routes to these prefixes, if they have the metric of one.
    fn withdraw(
        &mut self,
        kernel: &mut Netlink,
        unwanted: &[(Prefix, Option<u32>)],
    ) -> io::Result<Vec<String>> {
        for (prefix, _) in
            unwanted.iter().filter(|(prefix, _)| self.configured.contains_key(prefix))
        {
            Arc::make_mut(&mut self.missing).insert(*prefix);
        }
        delete(kernel, unwanted.iter().filter_map(|(prefix, metric)| Some((*prefix, (*metric)?))))
    }

    fn desired(&self, prefix: Prefix) -> Option<Route> {
        let route = self.configured.get(&prefix)?;
        Route::configured(prefix, route.metric, &route.next_hop, &self.links)
    }
}

/// Deletes our routes with these prefixes and metrics, and returns the errors.
fn delete(
    kernel: &mut Netlink,
    routes: impl Iterator<Item = (Prefix, u32)>,
) -> io::Result<Vec<String>> {
    let requests = routes.map(|(prefix, metric)| (prefix, Route::deletion(prefix, metric, OWN)));
    Ok(kernel
        .change(requests)?
        .iter()
        .filter(|(_, error)| error.errno != ESRCH)
        .map(|(prefix, error)| format!("route {prefix}: {error}"))
        .collect())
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
