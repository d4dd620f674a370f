//! Detects broken links between running members (PROTOCOL L12). A member without a link to the
//! leader would refuse all requests for as long as the link is broken, and a new node would never
//! get its data. So the members report whom they reach, and the best connected voter leads.

use crate::agent::core::{Core, Phase};
use crate::agent::effects::ToPeer;
use crate::agent::peers::settings::{ABSENT_CAPACITY, CAPACITY, STATE_CAPACITY};
use crate::agent::peers::{MemberCondition, Peers};
use crate::agent::setting_names::{ADDRESSES, decode_member_info, encode_member_info};
use crate::limits::{
    BROKEN_LINK_MS, IDLE_LINKS_DELAY_MS, LINKS_REPORT_MS, LINKS_REPORT_TTL_MS, LOG_REPORT_AFTER_MS,
    UNSTEADY_LINK_MS,
};
use crate::logging;
use crate::replication::message::{CommonSettings, PeerMessage};
use crate::replication::state::State;
use crate::rules::Rule;
use quorate_model::base::ids::Incarnation;
use quorate_model::base::memory::MemoryShares;
use quorate_model::base::time::{Now, Timestamp};
use quorate_model::state::view::member_info::MemberInfo;
use std::collections::{BTreeMap, BTreeSet};

/// The connections between the members, as far as this node knows them.
#[derive(Debug, Default)]
pub(in crate::agent) struct KnownLinks {
    /// The time at which this node sends its next report.
    next_report_at: Timestamp,
    /// The number of connections at the last report.
    connection_count: usize,
    /// Whether another member has reported a change since then.
    has_changed: bool,
    settings_repeated_at: Timestamp,
    /// The recent reports, including that of this node.
    reports: BTreeMap<Incarnation, LinksReport>,
    /// Pairs of running members without a connection, and since when this is known.
    missing_links: BTreeMap<[Incarnation; 2], Timestamp>,
    /// The links that were recently missing for too long to be explained by an outdated report.
    outages: BTreeMap<[Incarnation; 2], LinkOutage>,
    /// The links that have such an outage now, or repeatedly.
    broken_links: Vec<[Incarnation; 2]>,
    /// The time since when a voter that is fit to lead is better connected than this leader.
    better_voter_since: Option<Timestamp>,
    /// The members with which this one exchanges neither reports nor keepalives.
    idle_peers: BTreeSet<Incarnation>,
}

#[derive(Debug)]
struct LinksReport {
    at: Timestamp,
    /// The members that the sender reaches, including itself.
    reached_members: BTreeSet<Incarnation>,
}

#[derive(Debug)]
struct LinkOutage {
    /// The beginning of the first outage.
    since: Timestamp,
    last_seen_at: Timestamp,
    is_repeated: bool,
}

fn link(one: Incarnation, other: Incarnation) -> [Incarnation; 2] {
    [one.min(other), one.max(other)]
}

impl KnownLinks {
    /// Records the members that `from` reaches.
    pub(in crate::agent) fn record_report(
        &mut self,
        now: Now,
        from: Incarnation,
        reached: BTreeSet<Incarnation>,
    ) {
        self.has_changed |=
            self.reports.get(&from).is_none_or(|last| last.reached_members != reached);
        self.reports.insert(from, LinksReport { at: now.monotonic, reached_members: reached });
    }

    /// Returns whether the next report is due.
    fn is_due(&self, now: Timestamp, is_idle: bool, connections: usize) -> bool {
        let is_unchanged = !self.has_changed && connections == self.connection_count;
        let may_wait = is_idle && is_unchanged && self.missing_links.is_empty();
        let delay_ms = if may_wait { IDLE_LINKS_DELAY_MS } else { 0 };

        now >= self.next_report_at.plus_ms(delay_ms)
    }

    /// Returns a member that has lately reported a connection to `member`.
    pub(in crate::agent) fn member_reaching(&self, member: Incarnation) -> Option<Incarnation> {
        let mut reports = self.reports.iter();
        reports.find(|(_, report)| report.reached_members.contains(&member)).map(|(from, _)| *from)
    }

    /// Returns the pairs of members that run, but have no steady connection.
    pub(in crate::agent) fn broken_links(&self) -> &[[Incarnation; 2]] {
        &self.broken_links
    }

    /// Lets the link between two learners go idle while a voter reaches both (PROTOCOL G4). Returns
    /// the members at the ends of such links, if they have changed.
    fn update_idle_peers(
        &mut self,
        own: Incarnation,
        state: &State,
    ) -> Option<BTreeSet<Incarnation>> {
        let is_learner = |it: &Incarnation| state.role_of(*it).stays_learner;
        // A node that has not started does not know its role.
        let has_started =
            |it: &Incarnation| state.member(*it).is_some_and(|it| !it.has_not_started());
        let may_idle = is_learner(&own) && has_started(&own);
        let voter_reports = self.reports.iter().filter(|(from, report)| {
            may_idle && !is_learner(from) && report.reached_members.contains(&own)
        });
        let idle = voter_reports
            .flat_map(|(_, report)| &report.reached_members)
            .copied()
            .filter(is_learner)
            .filter(has_started)
            .collect();
        (std::mem::replace(&mut self.idle_peers, idle) != self.idle_peers)
            .then(|| self.idle_peers.clone())
    }

    /// Finds the broken links between these members. Returns whether they have changed.
    fn update(&mut self, now: Timestamp, members: &BTreeSet<Incarnation>) -> bool {
        let is_recent = |at| now.ms_since(at) < LINKS_REPORT_TTL_MS;
        self.reports.retain(|from, report| is_recent(report.at) && members.contains(from));
        let runs = |member: &&Incarnation| {
            self.reports.values().any(|report| report.reached_members.contains(*member))
        };
        let pairs = self.reports.iter().flat_map(|(from, report)| {
            let others = members.difference(&report.reached_members).filter(runs);
            others.map(move |other| link(*from, *other))
        });
        let since = |pair| (pair, self.missing_links.get(&pair).copied().unwrap_or(now));
        self.missing_links = pairs.map(since).collect();
        for (pair, since) in self.missing_links.iter().filter(|(_, since)| !is_recent(**since)) {
            let first = self.outages.get(pair).map_or(*since, |outage| outage.since);
            self.outages.insert(
                *pair,
                LinkOutage { since: first, last_seen_at: now, is_repeated: first != *since },
            );
        }
        self.outages.retain(|pair, outage| {
            now.ms_since(outage.last_seen_at) < UNSTEADY_LINK_MS
                && pair.iter().all(|end| runs(&end))
        });
        let broken = self
            .outages
            .iter()
            .filter(|(_, outage)| outage.is_repeated || outage.last_seen_at == now);
        let broken = broken.map(|(pair, _)| *pair).collect();
        std::mem::replace(&mut self.broken_links, broken) != self.broken_links
    }
}

impl Peers {
    /// Reports to the other members whom this one reaches, and evaluates their reports, if that is
    /// due. Then returns the members that no member reaches.
    pub(in crate::agent) fn poll_links(
        &mut self,
        core: &mut Core,
        condition: MemberCondition,
    ) -> Option<Vec<Incarnation>> {
        let connections = self.connected.len();
        let is_due = self.links.is_due(core.now.monotonic, self.is_idle, connections);
        if core.state.members.is_empty() || !is_due {
            return None;
        }

        self.links.next_report_at = core.now.monotonic.plus_ms(LINKS_REPORT_MS);
        self.links.connection_count = connections;
        self.links.has_changed = false;

        let own = core.parameters.incarnation;
        let members: BTreeSet<_> = core.state.members.iter().map(|it| it.incarnation).collect();
        let reached: BTreeSet<_> =
            members.iter().copied().filter(|it| self.reaches(core, *it)).collect();
        for to in reached.iter().copied().filter(|to| *to != own) {
            if !self.links.idle_peers.contains(&to) {
                core.effects
                    .sends
                    .push(ToPeer { to, message: PeerMessage::Reachable(reached.clone()) });
            }
            // For a takeover, the members must know who has the longest log.
            if core.leaderless_ms() >= LOG_REPORT_AFTER_MS {
                Self::send_hello(core, to);
            }
        }
        self.links.record_report(core.now, own, reached);
        core.view_is_stale |= self.links.update(core.now.monotonic, &members);
        if let Some(idle) = self.links.update_idle_peers(own, &core.state) {
            core.effects.idle_peers = Some(idle);
        }
        let silent = members
            .iter()
            .copied()
            .filter(|it| self.links.member_reaching(*it).is_none())
            .collect();
        if !core.parameters.compared_settings.is_empty() {
            let repeats = self.is_resend_due(core, self.links.settings_repeated_at);
            if repeats && core.rules.hold(Rule::SettingsAgain) {
                self.links.settings_repeated_at = core.now.monotonic;
                self.settings.resend_to_next();
            }
            let mut common = self.own_settings(core, condition);
            self.settings.record_member_info(core, own, &common);
            common.extend(self.capacities(core, &members));
            core.view_is_stale |= self.settings.update(
                common,
                core.state.level,
                &self.connected,
                &mut core.effects.sends,
            );
        }
        let preference = core.parameters.preference;
        let wants_to_lead = preference > 0 && !condition.is_overloaded;
        if let Some(to) = core.node.leader().filter(|it| wants_to_lead && *it != own) {
            core.effects
                .sends
                .push(ToPeer { to, message: PeerMessage::LeaderPreference(preference) });
        }
        if core.rules.hold(Rule::BestConnectedLeads) {
            hand_over_to_better_voter(core, self);
        }
        Some(silent)
    }

    /// Returns the settings of this member, with the member info that changes at run time.
    fn own_settings(&self, core: &Core, condition: MemberCondition) -> CommonSettings {
        let parameters = &core.parameters;
        let mut all = parameters.compared_settings.clone();

        let may_lead =
            parameters.may_lead && !core.state.role_of(parameters.incarnation).stays_learner;
        let addresses =
            self.virtual_ip.configured_addresses(parameters.needs_vip_helper).filter(|_| may_lead);
        all.extend(addresses.map(|list| (ADDRESSES.to_owned(), list)));

        let known = decode_member_info(&all);
        let is_ready =
            core.phase == Phase::Ready && !core.is_diverged && !Self::is_out_of_space(core);
        let is_fit = is_ready && core.node.is_voter() && !condition.is_overloaded;
        all.extend(encode_member_info(MemberInfo {
            is_caught_up: is_ready && known.site.is_some(),
            given_addresses: self.virtual_ip.explicit_addresses(),
            can_hold_addresses: is_fit && known.addresses.is_some(),
            misses_addresses: self.virtual_ip.is_missing_addresses(core),
            ..known
        }));
        all
    }

    /// Returns the memory capacities that are sent with the settings (PROTOCOL M10).
    fn capacities(&self, core: &Core, members: &BTreeSet<Incarnation>) -> Vec<(String, String)> {
        let memory = core.parameters.memory;
        let has_budget = memory != MemoryShares::default();
        if !has_budget {
            return Vec::new();
        }

        let absent = members.iter().copied().filter(|member| !self.reaches(core, *member));
        let least = self.settings.least_capacity(absent);

        let mut statements = vec![
            (CAPACITY.to_owned(), core.memory_for_running().to_string()),
            (STATE_CAPACITY.to_owned(), memory.replicated_state().to_string()),
        ];
        statements.extend(least.map(|least| (ABSENT_CAPACITY.to_owned(), least)));
        statements
    }
}

fn hand_over_to_better_voter(core: &mut Core, peers: &mut Peers) {
    let since = peers.links.better_voter_since.take().unwrap_or(core.now.monotonic);
    let Some(to) = better_connected_voter(core, peers) else { return };
    if core.now.monotonic.ms_since(since) < BROKEN_LINK_MS {
        peers.links.better_voter_since = Some(since);
    } else if core.node.transferring_to().is_none() && core.node.transfer_leader(to).is_ok() {
        if peers.preferences.effective(core.now.monotonic, to) > core.parameters.preference {
            return logging::info!(
                to = to.0,
                "another voter is preferred: leadership is handed over"
            );
        }
        logging::warn!(
            to = to.0,
            "this node has no connection to a member, and another voter reaches more members: \
             leadership is handed over"
        );
    }
}

/// Returns the best connected voter that is fit to lead, if it is better connected than this leader, or
/// equally well and preferred. Each transfer is an improvement, so leadership never cycles.
fn better_connected_voter(core: &Core, peers: &Peers) -> Option<Incarnation> {
    core.leading_term()?;
    let voters = core.node.conf_state().voters;
    // Links to voters count first, because the majority depends on them.
    let links = |member: &Incarnation| {
        let KnownLinks { reports, broken_links: broken, .. } = &peers.links;
        let reached = reports.get(member)?.reached_members.iter();
        let steady = reached.filter(|other| !broken.contains(&link(*member, **other)));
        let preference = match *member == core.parameters.incarnation {
            true => core.parameters.preference,
            false => peers.preferences.effective(core.now.monotonic, *member),
        };
        let to_voters = steady.clone().filter(|other| voters.contains(other)).count();
        Some((
            to_voters,
            steady.count(),
            core.rules.hold(Rule::PreferredLeads).then_some(preference),
        ))
    };
    let lately = Timestamp(core.now.monotonic.0.saturating_sub(LINKS_REPORT_TTL_MS));
    let is_fit = |voter: &Incarnation| {
        peers.is_fit_to_lead(*voter, lately)
            && peers.can_store(core, *voter)
            && !peers.has_diverged(*voter)
            && peers.is_equally_healthy(core, *voter)
    };
    let best = voters.iter().copied().filter(is_fit).max_by_key(links)?;
    (links(&best) > links(&core.parameters.incarnation)).then_some(best)
}
