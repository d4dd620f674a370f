//! Handles members whose data differ from what the log states (PROTOCOL A7, F36). Such a member has
//! diverged. It answers no reads and applies nothing, but it continues to acknowledge log entries,
//! and it reports its state to all members.
//!
//! If a majority has the data that the log states, the leader tells the diverged member to request
//! a snapshot. If a majority has the same data, but not those that the log states, it continues
//! with its data, and the other members request a snapshot. If the leader is one of these, it
//! transfers leadership first. If there is no such majority, the diverged members wait for the
//! voters that have not reported.
//!
//! A member that was away while the others used other YANG modules cannot read the entries from that
//! time. It behaves like a diverged member, but reports nothing. When an entry says that its own
//! modules are in force again, it requests a snapshot. It must not do so before: a member that has
//! requested a snapshot acknowledges nothing until it comes, and the others may need this member to
//! commit that entry.

use crate::agent::Agent;
use crate::agent::effects::{DivergedData, ToPeer};
use crate::agent::member::MemberRole;
use crate::agent::notice::Notice;
use crate::agent::peers::claims::{Claim, Heard};
use crate::base::ids::{Digest, Incarnation, LogIndex};
use crate::base::limits::{DIVERGED_AGAIN_MS, DIVERGED_COUNTS_MS, REBUILD_PAUSE_MS};
use crate::base::time::{Now, Timestamp};
use crate::raft::{CommittedEntry, EntryToApply};
use crate::replication::entry::{Body, Entry};
use crate::replication::message::PeerMessage;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The state of a member that has diverged.
pub(super) struct Divergence {
    claim: Claim,
    /// The committed entries that are not applied yet, beginning with the one that differs.
    held: VecDeque<EntryToApply>,
    /// The time of the next report to the other members.
    say_at: Timestamp,
    /// The modules of this member, if the entry was made under others that it does not have.
    lacks_others_than: Option<Digest>,
    /// True if a snapshot may replace the data of this member.
    may_resync: bool,
}

impl Agent {
    /// Returns whether the state may be stored as a snapshot.
    pub(crate) fn has_sound_data(&self) -> bool {
        !self.is_diverged
    }

    /// Handles an entry at `index` that states other data than this member has. The other members
    /// get the report with the next tick.
    pub(super) fn diverge(&mut self, now: Now, index: LogIndex, stated: Digest, found: Digest) {
        tracing::error!(
            %index,
            %stated,
            %found,
            "diverged: the data differ from the log, so this member answers no reads until the \
             members have found out which data are right"
        );
        self.effects.diverged = Some(DivergedData {
            index,
            revision: self.state.revision,
            stated,
            found,
            running: self.state.view(self.parameters.incarnation).clone(),
        });
        self.hold_from(now, Claim { index, found }, None);
    }

    /// Handles an entry at `index` that was made under YANG modules that this member does not have.
    pub(super) fn lack_models(&mut self, now: Now, index: LogIndex, reason: &str) {
        tracing::warn!(
            %index,
            reason,
            "this member does not have the YANG modules of a log entry: it serves nobody until a \
             majority runs with the modules of this member, and then gets the data from the leader. \
             If no member has the modules of the entry, start all members with them"
        );
        let found = self.state.running.digest(self.state.models(&self.schema));
        self.hold_from(now, Claim { index, found }, Some(self.schema.schema_id));
    }

    /// Applies no entries from now on, until a snapshot or the other members have settled the data.
    fn hold_from(&mut self, now: Now, claim: Claim, lacks_others_than: Option<Digest>) {
        self.abort_prepared();
        self.notices.push(Notice::Diverged(claim.index));
        self.member.divergence = Some(Divergence {
            claim,
            held: VecDeque::new(),
            say_at: now.monotonic,
            lacks_others_than,
            may_resync: false,
        });
        self.is_diverged = true;
        self.view_is_stale = true;
    }

    /// Handles the report of another member that it has diverged. If this node is the leader and
    /// the log is right, tells that member to request a snapshot.
    pub(in crate::agent) fn heard_divergence(&mut self, now: Now, from: Incarnation, claim: Claim) {
        if self.state.member(from).is_none() {
            return;
        }
        self.note_claim(now, from, claim);
        self.look_after_divergence(now);
        self.answer_claim(now, from, claim);
    }

    /// Records the report of another member that it has diverged.
    fn note_claim(&mut self, now: Now, from: Incarnation, claim: Claim) {
        // A member that repeats the claim of the majority is in service again. Do not treat it as
        // diverged.
        let stands = self.member.passed.is_none_or(|(passed, _)| passed != claim);
        let heard = Heard { claim, at: now.monotonic, stands };
        let previous = self.peers.claims.insert(from, heard);
        if previous.is_none_or(|known| known.claim != claim) {
            let Claim { index, found } = claim;
            tracing::error!(
                member = %from,
                %index,
                %found,
                "another member has diverged: its data differ from the log"
            );
        }
    }

    /// Tells a diverged member how to go on, if this member knows that.
    fn answer_claim(&mut self, now: Now, from: Incarnation, claim: Claim) {
        if self.member.divergence.is_none()
            && let Some((passed, said)) = self.member.passed
            && passed == claim
            && now.monotonic.ms_since(said) >= DIVERGED_AGAIN_MS / 2
        {
            // The member does not know yet that others have found the same data. Members with other
            // data may not know it either, so repeat the report to all.
            self.member.passed = Some((claim, now.monotonic));
            self.say_claim(claim);
        }
        let decides = self.leading_term().is_some() && self.member.divergence.is_none();
        if decides && claim.index <= self.applied && self.log_prevails(now, claim.index) {
            let message = PeerMessage::Rebuild { index: claim.index };
            self.effects.sends.push(ToPeer { to: from, message });
        }
    }

    /// Allows a snapshot to replace the data, because the leader has confirmed that the log is right.
    pub(in crate::agent) fn may_rebuild(&mut self, now: Now, from: Incarnation, index: LogIndex) {
        let again = |at: Timestamp| now.monotonic.ms_since(at) >= REBUILD_PAUSE_MS;
        if self.node.leader() == Some(from)
            && self.member.rebuilt_at.is_none_or(again)
            && let Some(own) =
                self.member.divergence.as_mut().filter(|own| own.claim.index == index)
        {
            own.may_resync = true;
            self.resync();
        }
    }

    /// Requests a snapshot if it may replace the data. Call it again until the snapshot has come.
    pub(in crate::agent) fn resync(&mut self) {
        if let Some(own) = &self.member.divergence
            && own.may_resync
            && self.node.request_snapshot()
        {
            tracing::info!(index = %own.claim.index, "resync: getting the data from the leader");
        }
    }

    /// Checks whether a majority has found the same data, and reports a divergence of this member.
    /// Call it when a report arrives or time has passed.
    pub(in crate::agent) fn look_after_divergence(&mut self, now: Now) {
        if !self.takes_part() {
            return;
        }
        if let Some(held) = self.compare_claims(now) {
            for committed in held {
                self.apply_committed(now, &committed);
            }
            self.held_entries_applied();
        }
        self.pass_on(now);
    }

    /// Compares the data of this member with the reports of the others. If a majority has diverged
    /// in the same way, returns the entries that were held back. The caller applies them, and then
    /// calls `held_entries_applied`.
    fn compare_claims(&mut self, now: Now) -> Option<VecDeque<EntryToApply>> {
        if self.member.divergence.as_ref().is_some_and(|own| own.lacks_others_than.is_some()) {
            self.say_divergence(now);
            return None;
        }

        let own = self.member.divergence.as_ref().map(|own| own.claim);
        match (own, self.claim_of_majority(now)) {
            (Some(own), Some(claim)) if own == claim => return self.go_on_with(now, claim),
            // A majority has found other data than this member. This cannot happen for entries that
            // came in a snapshot, because their data are those of the others.
            (None, Some(claim))
                if claim.index <= self.applied
                    && claim.index > self.member.received
                    && self.member.passed.is_none_or(|(passed, _)| passed != claim) =>
            {
                let found = self.state.running.digest(self.state.models(&self.schema));
                self.diverge(now, claim.index, claim.found, found);
            }
            (Some(_) | None, _) => self.say_divergence(now),
        }
        None
    }

    fn say_divergence(&mut self, now: Now) {
        let Some(own) = &mut self.member.divergence else { return };
        if now.monotonic < own.say_at {
            return;
        }
        own.say_at = now.monotonic.plus_ms(DIVERGED_AGAIN_MS);
        if own.lacks_others_than.is_none() {
            let claim = own.claim;
            self.say_claim(claim);
        }
        if let Some(to) = self.best_successor().filter(|_| self.node.is_leader()) {
            tracing::warn!(%to, "transferring leadership, because this member cannot apply the log");
            // If this fails, the next report tries it again.
            self.node.transfer_leader(to).unwrap_or_default();
        }
    }

    /// Makes a diverged leader transfer leadership at once, because another member can lead now.
    pub(in crate::agent) fn may_give_leadership_away(&mut self, now: Now) {
        if self.node.is_leader()
            && let Some(own) = &mut self.member.divergence
        {
            own.say_at = now.monotonic;
        }
    }

    fn say_claim(&mut self, Claim { index, found }: Claim) {
        for to in self.peers.connected().clone() {
            let message = PeerMessage::Diverged { index, found };
            self.effects.sends.push(ToPeer { to, message });
        }
    }

    /// Continues with the data of this member, because a majority has the same data, although the
    /// log states others.
    fn go_on_with(&mut self, now: Now, claim: Claim) -> Option<VecDeque<EntryToApply>> {
        let held = self.member.divergence.take()?.held;
        tracing::error!(
            index = %claim.index,
            digest = %claim.found,
            "digest mismatch, but a majority has the same data: continuing with the data of the \
             majority"
        );
        self.is_diverged = false;
        self.peers.claims.clear();
        // The other members need the report of this one to see the majority. It may not have been
        // sent yet.
        self.say_claim(claim);
        self.member.passed = Some((claim, now.monotonic));
        self.member.settled = Some(claim.found);
        Some(held)
    }

    /// Completes the return to service that `compare_claims` has begun.
    fn held_entries_applied(&mut self) {
        self.member.settled = None;
        self.view_is_stale = true;
        // With a snapshot, a restart does not apply this entry again.
        self.effects.snapshot_wanted = true;
    }

    /// Returns the report in which more than half of the voters agree.
    fn claim_of_majority(&self, now: Now) -> Option<Claim> {
        if self.peers.claims.is_empty() {
            return None;
        }
        let mut groups: BTreeMap<Claim, BTreeSet<Incarnation>> = BTreeMap::new();
        for (member, claim) in self.all_claims(now) {
            groups.entry(claim).or_default().insert(member);
        }
        groups.into_iter().find(|(_, group)| self.is_majority(group)).map(|(claim, _)| claim)
    }

    fn all_claims(&self, now: Now) -> impl Iterator<Item = (Incarnation, Claim)> {
        let own = self.member.divergence.as_ref().filter(|own| own.lacks_others_than.is_none());
        let own = own.map(|own| (self.parameters.incarnation, own.claim));
        let counts = move |heard: &Heard| now.monotonic.ms_since(heard.at) < DIVERGED_COUNTS_MS;
        let others = self.peers.claims.iter().filter(move |(_, heard)| counts(heard));
        others.map(|(member, heard)| (*member, heard.claim)).chain(own)
    }

    /// Returns the best voter to lead after this node. Diverged members and witnesses are left
    /// out, because they would not decide anything.
    pub(in crate::agent) fn best_successor(&self) -> Option<Incarnation> {
        self.node.best_voter_of(|voter| !self.peers.has_diverged(voter) && !self.is_witness(voter))
    }

    /// Returns whether the log is right at `index`: more than half of the voters have the data that
    /// it states, or all voters have reported, and no larger group agrees on other data.
    fn log_prevails(&self, now: Now, index: LogIndex) -> bool {
        let heard: BTreeMap<Incarnation, Claim> = self.all_claims(now).collect();
        let claims: BTreeMap<Incarnation, Claim> = heard
            .iter()
            .map(|(it, claim)| (*it, *claim))
            .filter(|(_, it)| it.index == index)
            .collect();
        let voters = self.node.conf_state().voters;
        let agrees = |member: &Incarnation| {
            *member == self.parameters.incarnation
                || !heard.contains_key(member)
                    && !self.peers.has_diverged(*member)
                    && self.peers.applied_by(*member) >= index
        };
        let agree: BTreeSet<Incarnation> = voters.iter().copied().filter(agrees).collect();
        let silent = voters.iter().any(|it| !agree.contains(it) && !claims.contains_key(it));
        let of_the_same = |claim: &Claim| claims.values().filter(|other| *other == claim).count();
        let greatest = claims.values().map(of_the_same).max().unwrap_or(0);
        self.is_majority(&agree) || !silent && agree.len() >= greatest
    }

    fn is_majority(&self, group: &BTreeSet<Incarnation>) -> bool {
        self.node.conf_state().is_majority(|voter| group.contains(&voter))
    }

    /// Ends the divergence after a snapshot has replaced the data, if there was one.
    pub(super) fn end_divergence(&mut self, now: Now) {
        let Some(Divergence { claim, .. }) = self.member.divergence.take() else { return };
        tracing::warn!(index = %claim.index, "resync complete, serving reads again");
        self.is_diverged = false;
        self.peers.claims.clear();
        self.member.rebuilt_at = Some(now.monotonic);
    }
}

impl MemberRole {
    /// Keeps the entry for later if this member has diverged. Returns whether the entry was kept.
    pub(super) fn holds_back(&mut self, committed: &EntryToApply) -> bool {
        match &mut self.divergence {
            Some(divergence) => {
                if let (Some(own), CommittedEntry::Data(bytes)) =
                    (divergence.lacks_others_than, &committed.entry)
                    && let Ok(Entry { body: Body::Schema { schema_id, .. }, .. }) =
                        Entry::decode(bytes)
                {
                    divergence.may_resync = schema_id == own;
                }
                divergence.held.push_back(committed.clone());
                true
            }
            None => false,
        }
    }
}
