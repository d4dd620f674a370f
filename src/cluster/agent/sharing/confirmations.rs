//! Answers a push of replicated state when a majority of the voters holds it (PROTOCOL E3).

use super::{ShareContext, outcome_unknown};
use crate::agent::event::{Answer, ReplyTo};
use crate::limits::COPY_CONFIRMED_MS;
use crate::replication::message::shared::{CopyName, Serial};
use crate::rules::Rule;
use quorate_model::base::ids::Incarnation;
use quorate_model::base::time::Timestamp;
use std::collections::BTreeMap;

/// The pushes of this member that wait, and the versions of its state that the connected members hold.
#[derive(Debug, Default)]
pub(super) struct Confirmations {
    waiting_pushes: Vec<WaitingPush>,
    held_versions: BTreeMap<(Incarnation, CopyName), Serial>,
}

#[derive(Debug)]
struct WaitingPush {
    reply: ReplyTo,
    name: CopyName,
    serial: Serial,
    deadline: Timestamp,
}

impl Confirmations {
    pub(super) fn wait(
        &mut self,
        ctx: &mut ShareContext<'_>,
        reply: ReplyTo,
        name: CopyName,
        serial: Serial,
    ) {
        let until = ctx.now.plus_ms(COPY_CONFIRMED_MS);
        self.waiting_pushes.push(WaitingPush { reply, name, serial, deadline: until });
        self.answer_finished(ctx);
    }

    pub(super) fn waits_for(&self, name: &CopyName) -> bool {
        self.waiting_pushes.iter().any(|push| push.name == *name)
    }

    /// Records that a member holds this version of state that this member has pushed or adopted.
    pub(super) fn record_holder(
        &mut self,
        ctx: &mut ShareContext<'_>,
        from: Incarnation,
        name: CopyName,
        serial: Serial,
    ) {
        let held = self.held_versions.entry((from, name)).or_default();
        *held = serial.max(*held);
        self.answer_finished(ctx);
    }

    /// Forgets what a member holds, because it may have restarted.
    pub(super) fn forget(&mut self, member: Incarnation) {
        self.held_versions.retain(|(holder, _), _| *holder != member);
    }

    /// Answers the pushes that a majority holds, and those that have timed out.
    pub(super) fn answer_finished(&mut self, ctx: &mut ShareContext<'_>) {
        self.held_versions
            .retain(|(holder, name), _| ctx.connected.contains(holder) && !ctx.was_removed(name.0));
        for push in std::mem::take(&mut self.waiting_pushes) {
            if self.has_majority(ctx, &push) || !ctx.rules.hold(Rule::CopyOnMajority) {
                ctx.answer(push.reply, Answer::Ok);
            } else if push.deadline <= ctx.now {
                let message = format!(
                    "no majority has confirmed the state within {COPY_CONFIRMED_MS} ms. This member \
                     has it, and passes it on when the others are back"
                );
                ctx.refuse(push.reply, outcome_unknown(message));
            } else {
                self.waiting_pushes.push(push);
            }
        }
    }

    fn has_majority(&self, ctx: &ShareContext<'_>, push: &WaitingPush) -> bool {
        let holds = |voter: &&Incarnation| {
            **voter == ctx.own_id
                || self.held_versions.get(&(**voter, push.name.clone())) >= Some(&push.serial)
        };
        let is_majority =
            |voters: &[Incarnation]| voters.iter().filter(holds).count() > voters.len() / 2;
        is_majority(&ctx.conf.voters)
            && (!ctx.conf.is_joint() || is_majority(&ctx.conf.voters_outgoing))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::Fixture;
    use super::{COPY_CONFIRMED_MS, Confirmations, Incarnation, ReplyTo, Serial};

    /// Returns the answer to a push of version 5, after members have said which versions they hold.
    fn check(voters: &[u64], outgoing: &[u64], held: &[(u64, u64)]) -> String {
        let (mut fixture, mut confirmations) = (Fixture::new(), Confirmations::default());
        let incarnations = |voters: &[u64]| voters.iter().copied().map(Incarnation).collect();
        (fixture.conf.voters, fixture.conf.voters_outgoing) =
            (incarnations(voters), incarnations(outgoing));
        let serial = |number| Serial { boot: 1, number };
        confirmations.wait(
            &mut fixture.ctx(),
            ReplyTo(1),
            (Incarnation(1), "leases".into()),
            serial(5),
        );
        for (from, number) in held {
            confirmations.record_holder(
                &mut fixture.ctx(),
                Incarnation(*from),
                (Incarnation(1), "leases".into()),
                serial(*number),
            );
        }
        fixture.now = fixture.now.plus_ms(COPY_CONFIRMED_MS);
        confirmations.answer_finished(&mut fixture.ctx());
        fixture.answers().concat()
    }

    #[test]
    fn a_push_needs_a_majority_of_the_voters_with_this_version_or_a_later_one() {
        assert_eq!(check(&[1], &[], &[]), "ok");
        assert_eq!(check(&[1, 2, 3], &[], &[(2, 6), (3, 5)]), "ok");
        assert_eq!(check(&[1, 2, 3], &[], &[(2, 4)]), "outcome-unknown");
        assert_eq!(check(&[1, 2], &[], &[(3, 5)]), "outcome-unknown", "a learner holds it");
        assert_eq!(check(&[2, 3], &[], &[(3, 5)]), "outcome-unknown", "a learner has pushed it");
        assert_eq!(
            check(&[1, 2], &[1, 3], &[(2, 5)]),
            "outcome-unknown",
            "the voters are changing"
        );
    }
}
