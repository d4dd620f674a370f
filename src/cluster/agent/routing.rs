//! Passes the notices of one role to another.

use crate::agent::Agent;
use crate::agent::evaluation::Outcome;
use crate::agent::evaluation::purpose::EvaluationPurpose;
use crate::agent::evaluation::queue::refused_outcome;
use crate::agent::event::{Answer, Sender};
use crate::agent::notice::Notice;

impl Agent {
    /// Handles the notices of the last step of a role, in their order. Everything that follows from
    /// one notice comes before the next one.
    ///
    /// Invariant: no notice of the leader makes the session role send its requests again. The leader
    /// has forgotten a request whose `Concluded` still waits here, and would decide it a second time.
    pub(super) fn pass_on(&mut self) {
        for notice in std::mem::take(&mut self.ctx.notices) {
            self.route(notice);
            self.pass_on();
        }
    }

    fn route(&mut self, notice: Notice) {
        let ctx = &mut self.ctx;
        match notice {
            Notice::Requested(txid) => {
                // An earlier notice may have ended the request.
                if let Some(request) = self.session.open_request(txid) {
                    self.leader.lead(ctx, request);
                }
            }
            Notice::AwaitsMembers(ack) => self.leader.wait_for_members(ctx, ack),
            Notice::SessionEnds(session, reply) => self.end_session(session, reply),
            Notice::ProvisionalEditRequested(from, edit) => {
                self.member.edit_provisionally(ctx, from, *edit)
            }
            Notice::FallBackRequested(from, revision) => {
                if let Err(error) = self.member.fall_back(ctx, from, revision) {
                    ctx.answer(from.reply, Answer::Errors(vec![error]));
                }
            }
            Notice::TakeoverRequested { reply, lost, operator, random } => {
                let answer = self.take_over(&lost, operator, random);
                self.ctx.answer(reply, answer.unwrap_or_else(|error| Answer::Errors(vec![error])));
            }
            Notice::RejoinRequested { reply, is_test } => self.rejoin(reply, is_test),
            Notice::ProvisionalDecided(outcome) => {
                self.member.provisional_was_decided(ctx, outcome)
            }
            Notice::ReleasedUnlogged => self.validators_changed(),
            Notice::OwnDataChanged => self.member.forget_refusal(ctx),

            Notice::Proposed(txid) => self.session.logged(ctx, txid),
            Notice::Concluded { txid, term, conclusion } => {
                self.session.concluded(ctx, txid, term, conclusion)
            }
            Notice::Acknowledged { txid, missing } => {
                self.session.acknowledged(ctx, txid, Some(&missing))
            }
            Notice::ValidationRequested(request) => self.member.prepare(ctx, *request),
            Notice::SlotAborted { term, slot } => self.member.slot_aborted(ctx, term, slot),
            Notice::JoinRepeated(earlier) => self.session.order_removal(ctx, earlier),

            Notice::ParticipantsChanged => self.register_participants(),
            Notice::LinkedRecovered => self.register_validators(),
            Notice::ProvisionalDue(order) => self.session.order(ctx, *order),
            Notice::Diverged(index) => {
                self.stop_leading();
                self.session.doubt_applied(&mut self.ctx, index);
            }
            Notice::DiskIsOlder(why) => self.quarantine(&why),
            Notice::LogContradicts(why) => {
                ctx.parameters.keeps_data |= ctx.takes_part();
                self.quarantine(&why);
            }

            Notice::EvaluationRefused(purpose) => self.use_outcome(purpose, refused_outcome()),
        }
    }

    /// Passes the result of an evaluation to the role that waits for it.
    pub(super) fn use_outcome(&mut self, purpose: EvaluationPurpose, outcome: Outcome) {
        let ctx = &mut self.ctx;
        match purpose {
            EvaluationPurpose::Leader(purpose) => self.leader.use_result(ctx, purpose, outcome),
            EvaluationPurpose::Candidate { reply, session, is_kept } => {
                self.session.candidate_edited(ctx, Sender { reply, session }, outcome, is_kept);
            }
            EvaluationPurpose::ToLeader { txid, on_way } => {
                self.session.prepared(ctx, txid, on_way, outcome);
            }
            EvaluationPurpose::Arrival { from } => {
                self.member.long_entry_was_read(ctx, from, outcome)
            }
            EvaluationPurpose::Provisional { from, back_to } => {
                self.member.provisional_was_evaluated(ctx, from, back_to, outcome);
            }
            EvaluationPurpose::OwnView => self.member.own_view_was_checked(ctx, &outcome),
        }
    }
}
