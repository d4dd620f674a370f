//! Decides whether another node is still a member, and whether this node is.
//!
//! A member that was disconnected does not know which members were removed in the meantime. Its log
//! still contains their keys. So a single connection proves nothing. Before the agent learns of a
//! link, the other node is looked up in the member lists of the other members, which are part of
//! their greetings. If some of these members are not connected, the link waits for `PEER_CONFIRMATION_MS`.
//! It is then accepted if enough lists contain the other node: without one of their senders, no
//! majority could have removed it. A node decides in the same way whether it was removed itself.

use crate::limits::PEER_CONFIRMATION_MS;
use crate::peer::PeerEvent;
use crate::peer::discovery::seeds::{SeedReply, SeedRequest};
use crate::peer::link::{LinkIdentity, Links};
use crate::peer::security::authority::MemberName;
use crate::peer::server::PeerContext;
use quorate_cluster::agent::effects::MemberList;
use quorate_model::base::ids::{Digest, Incarnation};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// The time that the other members have to connect.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_millis(PEER_CONFIRMATION_MS);

/// The numbers of members that agree or disagree with a statement about the membership of a node.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(in crate::peer) struct Tally {
    agree: usize,
    contradict: usize,
    /// Members that have neither agreed nor disagreed.
    unknown: usize,
}

impl Tally {
    fn new(list: &MemberList, agree: usize, contradict: usize) -> Self {
        // The node in question does not count.
        let others = list.members.len().saturating_sub(1);
        Self { agree, contradict, unknown: others.saturating_sub(agree + contradict) }
    }

    /// Counts the members that consider a node a member, according to the log of this node and the
    /// lists in the greetings of the others.
    fn for_member(
        peer: Incarnation,
        key: Digest,
        log: &MemberList,
        greetings: &[(Incarnation, MemberList)],
    ) -> Self {
        let contains_peer = |list: &MemberList| {
            list.members.iter().any(|it| (it.incarnation, it.key) == (peer, key))
        };
        let is_member =
            |member: Incarnation| log.members.iter().any(|known| known.incarnation == member);
        let (mut agree, mut contradict) = (usize::from(contains_peer(log)), 0);
        let mut counted = vec![peer];
        for (greeter, list) in greetings {
            if *greeter == peer || !is_member(*greeter) {
                continue;
            }
            // If the list is not newer than the log of this node, the log counts instead.
            if contains_peer(list) || list.at <= log.at && contains_peer(log) {
                agree += 1;
            } else if peer.0 < list.next_incarnation {
                contradict += 1;
            } else {
                continue;
            }
            counted.push(*greeter);
        }

        Self::new(log, agree, contradict).without_learners(log, &counted)
    }

    /// Counts the members that report the removal of this node, and those that deny it by their link.
    fn for_removal(
        log: &MemberList,
        reporters: &[Incarnation],
        greetings: &[(Incarnation, MemberList)],
    ) -> Self {
        let mut counted = reporters.to_vec();
        let mut contradict = 0;
        for (greeter, list) in greetings {
            // Otherwise, learners that were disconnected together could outvote the voters.
            let is_stale_learner = log.learners.contains(greeter) && list.at <= log.at;
            if !is_stale_learner {
                contradict += 1;
                counted.push(*greeter);
            }
        }

        Self::new(log, reporters.len(), contradict).without_learners(log, &counted)
    }

    /// Leaves out the learners that were not `counted`, because they have no part in a removal.
    /// Otherwise, a majority of the voters might never be enough.
    fn without_learners(self, log: &MemberList, counted: &[Incarnation]) -> Self {
        let silent = log.learners.iter().filter(|it| !counted.contains(it)).count();
        Self { unknown: self.unknown.saturating_sub(silent), ..self }
    }

    /// Returns whether the statement is accepted. It is accepted immediately if the unknown members
    /// cannot change the result. After the waiting time, it is also accepted if the opposite could
    /// not have been committed without one of the members that agree.
    fn is_accepted(self, waited: Duration) -> bool {
        let Self { agree, contradict, unknown } = self;
        let is_possible = agree > contradict && 2 * agree >= agree + contradict + unknown;
        agree > contradict + unknown || is_possible && waited >= CONFIRMATION_TIMEOUT
    }
}

impl Links {
    fn tally_for(&self, peer: Incarnation, key: Digest) -> Tally {
        Tally::for_member(peer, key, &self.roster.list(), &self.greetings())
    }

    /// Returns whether a node that has no link is confirmed as a member within the waiting time.
    pub(in crate::peer) async fn is_confirmed(&self, peer: Incarnation, key: Digest) -> bool {
        let mut new_links = self.new_links();
        let at_once = async {
            while !self.tally_for(peer, key).is_accepted(Duration::ZERO) {
                new_links.changed().await.ok();
            }
        };
        timeout(CONFIRMATION_TIMEOUT, at_once).await.is_ok()
            || self.tally_for(peer, key).is_accepted(CONFIRMATION_TIMEOUT)
    }

    /// Returns whether no connected member says that `peer` was removed.
    pub(in crate::peer) fn is_undisputed(&self, peer: Incarnation, key: Digest) -> bool {
        self.tally_for(peer, key).contradict == 0
    }

    /// Waits until the other node is confirmed as a member.
    pub(in crate::peer) async fn wait_until_confirmed(&self, member: &LinkIdentity) {
        let (since, mut new_links) = (Instant::now(), self.new_links());
        let mut was_logged = false;
        loop {
            new_links.mark_unchanged();
            let waited = since.elapsed();
            let tally = self.tally_for(member.peer, member.key);
            if tally.is_accepted(waited) {
                return;
            }
            if waited >= CONFIRMATION_TIMEOUT && !std::mem::replace(&mut was_logged, true) {
                let (member, confirmations) = (member.peer.0, tally.agree);
                tracing::warn!(
                    member,
                    confirmations,
                    "not connecting to this member yet: it may have been removed while this node was \
                     disconnected. Waiting until more members say that it still belongs to the \
                     cluster"
                );
            }
            if was_logged {
                let why = "this node cannot rule out that it was removed. Connections to more \
                           members are needed, which confirm that it still belongs to the cluster";
                self.events
                    .send(PeerEvent::Refused { peer: member.peer, why: why.to_owned() })
                    .await;
            }
            // Check again after a while, because the log of this node can also change the result.
            timeout(
                CONFIRMATION_TIMEOUT.saturating_sub(waited).max(CONFIRMATION_TIMEOUT / 4),
                new_links.changed(),
            )
            .await
            .ok();
        }
    }

    /// Records that a member reports the removal of this node. Returns whether the removal is
    /// confirmed.
    pub(in crate::peer) fn record_removal_report(&self, reported_by: Incarnation) -> bool {
        let log = self.roster.list();
        let mut removals = self.removal_reports();
        removals.entry(reported_by).or_insert_with(Instant::now);
        removals.retain(|member, _| log.members.iter().any(|known| known.incarnation == *member));
        let since = removals.values().min().map_or(Duration::ZERO, Instant::elapsed);

        let reporters = Vec::from_iter(removals.keys().copied());
        Tally::for_removal(&log, &reporters, &self.greetings()).is_accepted(since)
    }

    /// Returns whether a connected member considers this node a member.
    fn is_removal_disputed(&self) -> bool {
        Tally::for_removal(&self.roster.list(), &[], &self.greetings()).contradict > 0
    }
}

/// Returns whether the node at this address proves the secret and says that this node was removed,
/// and no member disputes that in the waiting time. Most of the members that this node knows may have
/// been replaced, and then they can never confirm it.
pub(in crate::peer) async fn verify_removal(ctx: &PeerContext, address: &str) -> bool {
    if ctx.links.is_removal_disputed() || query_removal(ctx, address).await != Some(true) {
        return false;
    }

    // The node may have just lost its majority, and not have noticed yet.
    sleep(CONFIRMATION_TIMEOUT).await;
    !ctx.links.is_removal_disputed() && query_removal(ctx, address).await == Some(true)
}

/// Asks the node at this address whether this one was removed, and can be admitted again.
/// Returns `None` without seeds, or without an answer.
pub(in crate::peer) async fn query_removal(ctx: &PeerContext, address: &str) -> Option<bool> {
    let MemberName { lineage, incarnation, .. } = ctx.local.name;
    let request = SeedRequest::Removal(lineage, incarnation);
    let reply = Box::pin(ctx.join_options.secret?.query(address, request)).await.ok()?;
    Some(matches!(reply, SeedReply::Removed))
}

#[cfg(test)]
mod tests {
    use super::{CONFIRMATION_TIMEOUT, Tally};
    use quorate_cluster::agent::effects::{MemberList, PeerAddress};
    use quorate_cluster::level::OLDEST;
    use quorate_model::base::ids::{Digest, Incarnation, LogIndex};
    use std::time::Duration;

    /// Members from this number on have no vote.
    const LEARNER: u64 = 10;

    fn list(at: u64, members: &[u64]) -> MemberList {
        let member = |incarnation: &u64| PeerAddress {
            incarnation: Incarnation(*incarnation),
            name: String::new(),
            address: String::new(),
            key: Digest([0; 32]),
        };
        let next_incarnation = members.iter().max().unwrap() + 1;
        let learners =
            members.iter().copied().filter(|it| *it >= LEARNER).map(Incarnation).collect();
        let members = members.iter().map(member).collect();
        MemberList { at: LogIndex(at), next_incarnation, level: OLDEST, members, learners }
    }

    /// Checks whether member 1 is accepted, immediately and after the waiting time.
    #[track_caller]
    fn check(log: &[u64], greetings: &[(u64, MemberList)], expected: (bool, bool)) {
        let greetings: Vec<_> =
            greetings.iter().map(|(from, list)| (Incarnation(*from), list.clone())).collect();
        let tally = Tally::for_member(Incarnation(1), Digest([0; 32]), &list(5, log), &greetings);
        assert_eq!(
            (tally.is_accepted(Duration::ZERO), tally.is_accepted(CONFIRMATION_TIMEOUT)),
            expected,
            "{tally:?}"
        );
    }

    #[test]
    fn a_member_is_accepted_if_the_others_know_it() {
        let all = [1, 2, 3];
        check(&[1, 2], &[], (true, true));
        check(&all, &[(2, list(5, &all))], (true, true));
        // The third member may be lost for good.
        check(&all, &[], (false, true));
        check(&all, &[(1, list(9, &[1, 3]))], (false, true));
        // Two of five members that were disconnected can only be wrong if the other three are a
        // majority without them.
        let all = [1, 2, 3, 4, 5];
        check(&all, &[], (false, false));
        check(&all, &[(2, list(5, &all))], (false, true));
        check(&all, &[(2, list(5, &all)), (4, list(3, &[1, 2]))], (true, true));
    }

    #[test]
    fn learners_count_only_while_they_are_connected() {
        check(&[1, 2, 3, LEARNER, LEARNER + 1], &[], (false, true));
        check(&[1, 2, 3, 4, 5, LEARNER], &[], (false, false));
        check(&[1, 2, 3, LEARNER], &[(LEARNER, list(9, &[2, 3, LEARNER]))], (false, false));
    }

    #[test]
    fn disconnected_learners_do_not_block_a_new_voter() {
        let log = [2, 3, 4, 5, LEARNER, LEARNER + 1];
        let away = |learner| (learner, MemberList { next_incarnation: 1, ..list(5, &log) });
        let informed = |voter| (voter, list(9, &[1, 2, 3, LEARNER, LEARNER + 1]));

        check(&log, &[informed(2), informed(3), away(LEARNER), away(LEARNER + 1)], (true, true));
        check(&log, &[informed(2), away(LEARNER), away(LEARNER + 1)], (false, false));
    }

    /// Checks whether a learner believes its removal, immediately and after the waiting time. Its
    /// log ends at 5, and `linked` has the members with a link and the ends of their logs.
    #[track_caller]
    fn check_removal(reporters: &[u64], linked: &[(u64, u64)], expected: (bool, bool)) {
        let members = [1, 2, 3, LEARNER, LEARNER + 1, LEARNER + 2];
        let mut log = list(5, &members);
        log.learners.pop();
        let reporters = Vec::from_iter(reporters.iter().copied().map(Incarnation));
        let greetings =
            Vec::from_iter(linked.iter().map(|(it, at)| (Incarnation(*it), list(*at, &members))));

        let tally = Tally::for_removal(&log, &reporters, &greetings);
        let found = (tally.is_accepted(Duration::ZERO), tally.is_accepted(CONFIRMATION_TIMEOUT));
        assert_eq!(found, expected, "{tally:?}");
    }

    #[test]
    fn learners_that_were_removed_together_believe_a_majority_of_the_voters() {
        let away = [(LEARNER, 5), (LEARNER + 1, 4)];

        check_removal(&[1, 2], &away, (true, true));
        check_removal(&[1], &away, (false, false));
    }

    #[test]
    fn voters_and_learners_with_a_newer_log_dispute_a_removal() {
        check_removal(&[1, 2], &[(LEARNER, 6), (LEARNER + 1, 6)], (false, false));
        check_removal(&[1, LEARNER], &[(2, 5), (3, 4)], (false, false));
    }

    #[test]
    fn a_removed_member_is_not_accepted() {
        let (all, left) = ([1, 2, 3, 4, 5], [2, 3, 4, 5]);
        check(&all, &[(1, list(9, &all)), (2, list(9, &left))], (false, false));
        check(&all, &[(3, list(9, &left)), (2, list(9, &left))], (false, false));
        // A new member had joined before member 1 was removed.
        check(&[1, 2, 3], &[(2, list(9, &[2, 3, 4]))], (false, false));
    }

    #[test]
    fn a_new_member_is_accepted_if_the_others_report_it() {
        check(&[2, 3, 4], &[], (false, false));
        check(&[2, 3, 4], &[(2, list(9, &[1, 2, 3]))], (false, true));
        check(&[2, 3, 4], &[(2, list(9, &[1, 2, 3])), (3, list(9, &[1, 2, 3]))], (true, true));
    }
}
