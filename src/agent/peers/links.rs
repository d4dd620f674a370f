//! Broken links between members that run (PROTOCOL L12). A member without a link to the leader would
//! refuse all requests for as long as the link is broken, and a new node would never get its data. So
//! the members tell each other whom they reach, and the best connected voter leads.

use crate::agent::Agent;
use crate::agent::effects::ToPeer;
use crate::base::ids::Incarnation;
use crate::base::level;
use crate::base::limits::{BROKEN_LINK_MS, LINKS_REPORT_COUNTS_MS, LINKS_REPORT_MS};
use crate::base::rules::Rule;
use crate::base::time::{Now, Timestamp};
use crate::replication::message::PeerMessage;
use std::collections::{BTreeMap, BTreeSet};

/// The connections between the members, as far as this node knows them.
#[derive(Debug, Default)]
pub(in crate::agent) struct KnownLinks {
    /// The time at which this node sends its next report.
    report_at: Timestamp,
    /// The recent reports, including that of this node.
    reports: BTreeMap<Incarnation, LinksReport>,
    /// Pairs of running members without a connection, and since when this is known.
    missing: BTreeMap<[Incarnation; 2], Timestamp>,
    /// The pairs whose connection is missing for so long that no outdated report can be the reason.
    broken: Vec<[Incarnation; 2]>,
    /// The time since when a voter that is fit to lead is better connected than this leader.
    outdone_since: Option<Timestamp>,
}

#[derive(Debug)]
struct LinksReport {
    at: Timestamp,
    /// The members that the sender reaches, including itself.
    reached: BTreeSet<Incarnation>,
}

impl KnownLinks {
    /// Records the members that `from` reaches.
    pub(in crate::agent) fn heard(
        &mut self,
        now: Now,
        from: Incarnation,
        reached: BTreeSet<Incarnation>,
    ) {
        self.reports.insert(from, LinksReport { at: now.monotonic, reached });
    }

    /// Returns the pairs of members that run, but have no connection to each other.
    pub(in crate::agent) fn broken(&self) -> &[[Incarnation; 2]] {
        &self.broken
    }

    /// Finds the broken links between these members. Returns whether they have changed.
    fn update(&mut self, now: Timestamp, members: &BTreeSet<Incarnation>) -> bool {
        let is_recent = |at| now.ms_since(at) < LINKS_REPORT_COUNTS_MS;
        self.reports.retain(|from, report| is_recent(report.at) && members.contains(from));
        let runs = |member: &&Incarnation| {
            self.reports.values().any(|report| report.reached.contains(*member))
        };
        let pairs = self.reports.iter().flat_map(|(from, report)| {
            let others = members.difference(&report.reached).filter(runs);
            others.map(move |other| [*from.min(other), *from.max(other)])
        });
        let since = |pair| (pair, self.missing.get(&pair).copied().unwrap_or(now));
        self.missing = pairs.map(since).collect();
        let lasting = self.missing.iter().filter(|(_, since)| !is_recent(**since));
        let broken = lasting.map(|(pair, _)| *pair).collect();
        std::mem::replace(&mut self.broken, broken) != self.broken
    }
}

impl Agent {
    /// Tells the other members whom this one reaches, and evaluates their reports, if that is due.
    pub(in crate::agent) fn look_after_links(&mut self, now: Now) {
        if self.state.level < level::LINKS || now.monotonic < self.peers.links.report_at {
            return;
        }
        self.peers.links.report_at = now.monotonic.plus_ms(LINKS_REPORT_MS);
        let own = self.parameters.incarnation;
        let members: BTreeSet<_> = self.state.members.iter().map(|it| it.incarnation).collect();
        let reached: BTreeSet<_> = members.iter().copied().filter(|it| self.reaches(*it)).collect();
        for to in reached.iter().copied().filter(|to| *to != own) {
            self.effects.sends.push(ToPeer { to, message: PeerMessage::Reaches(reached.clone()) });
        }
        self.peers.links.heard(now, own, reached);
        self.view_is_stale |= self.peers.links.update(now.monotonic, &members);
        if self.rules.hold(Rule::BestConnectedLeads) {
            self.hand_over_if_outdone(now);
        }
    }

    fn hand_over_if_outdone(&mut self, now: Now) {
        let since = self.peers.links.outdone_since.take().unwrap_or(now.monotonic);
        let Some(to) = self.better_connected_voter(now) else { return };
        if now.monotonic.ms_since(since) < BROKEN_LINK_MS {
            self.peers.links.outdone_since = Some(since);
        } else if self.node.transferring_to().is_none() && self.node.transfer_leader(to).is_ok() {
            tracing::warn!(
                to = to.0,
                "this node has no connection to a member, and another voter reaches more members: \
                 leadership is handed over"
            );
        }
    }

    /// Returns the best connected voter that is fit to lead, if it is better connected than this
    /// leader. Each transfer is an improvement, so leadership never moves in a circle.
    fn better_connected_voter(&self, now: Now) -> Option<Incarnation> {
        self.leading_term()?;
        let voters = self.node.conf_state().voters;
        // Links to voters count first, because the majority depends on them.
        let links = |member: &Incarnation| {
            let reached = &self.peers.links.reports.get(member)?.reached;
            Some((voters.iter().filter(|voter| reached.contains(voter)).count(), reached.len()))
        };
        let lately = Timestamp(now.monotonic.0.saturating_sub(LINKS_REPORT_COUNTS_MS));
        let is_fit = |voter: &Incarnation| {
            self.peers.is_fit_to_lead(*voter, lately)
                && self.can_store(*voter)
                && !self.member.has_diverged(*voter)
        };
        let best = voters.iter().copied().filter(is_fit).max_by_key(links)?;
        (links(&best) > links(&self.parameters.incarnation)).then_some(best)
    }
}
