//! A member whose disk is an older copy, which lacks entries that the member has acknowledged
//! (PROTOCOL M3, F39). It no longer votes or acknowledges log entries, because a majority may
//! depend on the lost entries.
//!
//! The member asks the leader to remove it. Its certificate proves which member it is. It also
//! sends the digest of a join token. The file `rejoin` keeps the token, and the next start of the
//! node uses it to join again. If the node cannot join then, it is quarantined again at the first
//! message from another member. It does not rely on the others to detect the old disk again,
//! because a new leader does not know what the member had acknowledged.

use crate::agent::asked::RequestContent;
use crate::agent::effects::{Rejoin, ToPeer};
use crate::agent::event::{Answer, ReplyTo, SessionEvent};
use crate::agent::fault::QUARANTINED;
use crate::agent::notice::Notice;
use crate::agent::origin::Order;
use crate::agent::{Agent, Phase, fault};
use crate::base::advice::shell_operand;
use crate::base::ids::{Digest, Incarnation};
use crate::base::level::SEEDS;
use crate::base::limits::{JOIN_TOKEN_MAX_S, QUARANTINED_AGAIN_MS, REJOIN_PAUSE_MS};
use crate::base::time::{Now, Timestamp, WallTime};
use crate::base::token::{JoinToken, secret_digest};
use crate::replication::entry::Task;
use crate::replication::message::{Control, PeerMessage};
use crate::replication::state::Token;
use sha2::Digest as _;

impl Agent {
    /// Returns whether this member takes part in the cluster.
    pub(in crate::agent) fn takes_part(&self) -> bool {
        !matches!(self.phase, Phase::Stopped | Phase::Quarantined)
    }

    /// Quarantines this member, because its disk is an older copy. If there are no other members,
    /// the node ends.
    pub(in crate::agent) fn quarantine(&mut self, why: &str) {
        if !self.takes_part() || !self.prepare_rejoin(why) {
            return;
        }

        self.abort_prepared();
        self.stop_deciding();
        self.phase = Phase::Quarantined;
        self.view_is_stale = true;
        self.answer_open_requests();
    }

    /// Stores the token with which this node joins again. If there is nobody to join, ends the node and
    /// returns false.
    fn prepare_rejoin(&mut self, why: &str) -> bool {
        let others =
            self.state.members.iter().filter(|it| it.incarnation != self.parameters.incarnation);
        let members: Vec<String> = others.map(|member| member.address.to_string()).collect();
        let Some(cluster_identity) =
            self.state.cluster_identity.as_ref().filter(|_| !members.is_empty())
        else {
            self.give_up(format!(
                "{why}. Remove this member with `quorate cluster remove` on another member, then \
                 start it again with --join, --token and --discard-local-data"
            ));
            return false;
        };
        let name = &self.parameters.name;
        let voters = self.node.conf_state().voters;
        if voters.len() == 2 && voters.contains(&self.parameters.incarnation) {
            tracing::error!(
                "quarantined: {why}. The other member has no majority alone: see `man quorate-lost-majority`"
            );
        } else {
            tracing::error!(
                "quarantined: {why}. When a majority of the other voters has agreed to remove this \
                 node, it ends, and joins again by itself at its next start. If that does not \
                 happen, run `quorate cluster remove {}` and `quorate cluster token` on another \
                 member, then start this node with --join, --token and --discard-local-data",
                shell_operand(name)
            );
        }
        let authority =
            Digest(sha2::Sha256::digest(&cluster_identity.authority.certificate).into());
        let token = JoinToken { secret: self.parameters.rejoin_secret, authority };
        let former = self.parameters.incarnation;
        self.effects.rejoin = Some(Rejoin { former, token, members });
        true
    }

    /// Handles the claim of another member that the disk of this one is an older copy. After a
    /// majority of several voters has accepted this boot of the member, its log is the valid one: if
    /// it contradicts that of the other member, that one must give way.
    pub(in crate::agent) fn accused(&mut self, why: &str) {
        let own = self.state.member(self.parameters.incarnation);
        let is_accepted = own.is_some_and(|own| own.up && own.boot == self.parameters.boot);
        if is_accepted && self.node.conf_state().voters.len() > 1 {
            return tracing::warn!("a member contradicts the majority: according to it, {why}");
        }
        self.notices.push(Notice::DiskIsOlder(why.to_owned()));
    }

    /// Answers all open requests, because this node learns of no further decisions.
    fn answer_open_requests(&mut self) {
        self.answer_pending();
        let error = fault::not_ready();
        self.refuse_waiting(&error, |_| true);
        self.refuse_kills(&error);
        self.refuse_reads_until(Timestamp(u64::MAX), QUARANTINED);
    }

    /// Handles the removal of this quarantined member: the node ends, and joins again at its next
    /// start. If it was quarantined already when it started, it ends after a pause, because a
    /// supervisor does not restart a service any more if it ends too often.
    pub(in crate::agent) fn end_after_removal(&mut self, now: Now) {
        let pause_ms = if self.parameters.was_quarantined { REJOIN_PAUSE_MS } else { 0 };
        self.member.ends_at.get_or_insert(now.monotonic.plus_ms(pause_ms));
    }

    /// Asks the connected members for the removal of this member, again and again. Ends the node
    /// after the removal.
    pub(in crate::agent) fn say_quarantined(&mut self, now: Now) {
        if self.phase != Phase::Quarantined {
            return;
        }
        if self.member.ends_at.is_some_and(|at| at <= now.monotonic) {
            let why = "this quarantined member was removed: start it again, and it joins by itself";
            return self.give_up(why.to_owned());
        }
        if now.monotonic < self.member.say_quarantined_at {
            return;
        }
        self.member.say_quarantined_at = now.monotonic.plus_ms(QUARANTINED_AGAIN_MS);
        let token = secret_digest(&self.parameters.rejoin_secret);
        for to in self.peers.connected().clone() {
            self.effects.sends.push(ToPeer { to, message: PeerMessage::Quarantined { token } });
        }
    }

    /// Handles the request of a quarantined member to be removed. If this node leads, it adds the
    /// join token of the member to the log, and then removes the member. The token comes first, so
    /// that it is in the log when the member learns of its removal.
    pub(in crate::agent) fn replace_member(&mut self, now: Now, from: Incarnation, token: Digest) {
        let why =
            "it is quarantined, because its disk, or that of another member, is an older copy";
        self.peer_refused(now, from, why.to_owned());
        let Some(head) = self.head.state() else { return };
        if head.member(from).is_none() || from == self.parameters.incarnation {
            return;
        }
        if !head.tokens.iter().any(|known| known.digest == token) {
            tracing::warn!(
                member = %from,
                "removing a quarantined member, so that it can join again"
            );
            // The token is valid for a long time, because there may be no leader for some time when
            // the member wants to join.
            let ms = u64::from(JOIN_TOKEN_MAX_S).saturating_mul(1000);
            let expires = WallTime(now.wall.0.saturating_add(ms));
            let is_learner = head.role_of(from).stays_learner && head.level >= SEEDS;
            let body = Control::token(
                Token { replaces: Some(from), ..Token::new(token, expires) },
                is_learner,
            );
            self.order(
                now,
                Order::of_agent(now, Task::Membership, RequestContent::Control(Box::new(body))),
            );
        }
        self.order_removal(now, from);
    }

    /// Requests the removal of a member, unless such a request is already pending.
    pub(in crate::agent) fn order_removal(&mut self, now: Now, member: Incarnation) {
        let body = Control::Remove(member);
        let is_asked = self.session.has_pending(
            |content| matches!(content, RequestContent::Control(asked) if **asked == body),
        );
        if !is_asked {
            self.order(
                now,
                Order::of_agent(now, Task::Membership, RequestContent::Control(Box::new(body))),
            );
        }
    }

    /// Handles an event of a session while this member is quarantined. All requests are refused.
    pub(in crate::agent) fn step_quarantined(
        &mut self,
        now: Now,
        reply: ReplyTo,
        event: SessionEvent,
    ) {
        let answer = match event {
            SessionEvent::Open(client) => return self.open_session(now, reply, client),
            SessionEvent::Ended(session) => {
                self.forget_session(session.id);
                Answer::Ok
            }
            SessionEvent::Attend(report) => return self.attend(now, reply, report),
            SessionEvent::Request { .. }
            | SessionEvent::Cluster { .. }
            | SessionEvent::Earlier(_)
            | SessionEvent::Logins(_)
            | SessionEvent::Initial { .. } => Answer::Errors(vec![fault::not_ready()]),
            SessionEvent::Read { .. }
            | SessionEvent::Share(_)
            | SessionEvent::Join(_)
            | SessionEvent::Invite(..) => Answer::Refused(QUARANTINED.to_owned()),
        };
        self.answer(reply, answer);
    }
}
