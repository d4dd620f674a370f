//! Routes the events of one role to another.

use crate::agent::Agent;
use crate::agent::evaluation::Outcome;
use crate::agent::evaluation::purpose::EvaluationPurpose;
use crate::agent::evaluation::queue::queue_full_outcome;
use crate::agent::event::{Answer, RequestSender};
use crate::agent::role_event::RoleEvent;

impl Agent {
    /// Handles the events of the last step of a role, in their order. Everything that follows from
    /// one event comes before the next one.
    ///
    /// Invariant: no event of the leader makes the session role send its requests again. The leader has
    /// forgotten a request whose `Concluded` still waits here, and would decide it a second time.
    pub(in crate::agent) fn route_events(&mut self) {
        for event in std::mem::take(&mut self.ctx.role_events) {
            self.route_event(event);
            self.route_events();
        }
    }

    fn route_event(&mut self, event: RoleEvent) {
        let ctx = &mut self.ctx;
        match event {
            RoleEvent::RequestForLeader(txid) => {
                // An earlier event may have ended the request.
                if let Some(request) = self.session.undecided_request(txid) {
                    self.leader.handle_request(ctx, request);
                }
            }
            RoleEvent::AwaitAck(ack) => self.leader.await_ack(ctx, ack),
            RoleEvent::EndSession(session, reply) => self.end_session(session, reply),
            RoleEvent::ProvisionalEditRequested(from, edit) => {
                self.member.edit_provisionally(ctx, from, *edit)
            }
            RoleEvent::FallBackRequested(from, revision) => {
                if let Err(error) = self.member.fall_back(ctx, from, revision) {
                    ctx.answer(from.reply, Answer::Errors(vec![error]));
                }
            }
            RoleEvent::TakeoverRequested { reply, lost, operator, random } => {
                let answer = self.take_over(&lost, operator, random);
                self.ctx.answer(reply, answer.unwrap_or_else(|error| Answer::Errors(vec![error])));
            }
            RoleEvent::RejoinRequested { reply, is_test } => self.rejoin(reply, is_test),
            RoleEvent::ProvisionalDecided(outcome) => {
                self.member.on_provisional_decided(ctx, outcome)
            }
            RoleEvent::ReleasedLocally => self.on_validators_changed(),
            RoleEvent::LocalDataChanged => self.member.forget_revert_reason(ctx),

            RoleEvent::Proposed(txid) => self.session.on_logged(ctx, txid),
            RoleEvent::Concluded { txid, term, conclusion } => {
                self.session.on_conclusion(ctx, txid, term, conclusion)
            }
            RoleEvent::Acknowledged { txid, missing } => {
                self.session.on_ack_report(ctx, txid, Some(&missing))
            }
            RoleEvent::ValidationRequested(request) => {
                self.member.on_validation_request(ctx, *request)
            }
            RoleEvent::SlotAborted { term, slot } => self.member.on_slot_aborted(ctx, term, slot),
            RoleEvent::JoinRepeated(earlier) => self.session.submit_removal(ctx, earlier),

            RoleEvent::ParticipantsChanged => self.register_participants(),
            RoleEvent::LinkedRecovered => self.register_validators(),
            RoleEvent::ProvisionalDue(request) => self.session.submit(ctx, *request),
            RoleEvent::Diverged(index) => {
                self.stop_leading();
                self.session.fail_applied_since(&mut self.ctx, index);
            }
            RoleEvent::DiskRestored(why) => self.quarantine(&why),
            RoleEvent::LogConflict(why) => {
                ctx.parameters.keeps_data |= ctx.is_operating();
                self.quarantine(&why);
            }

            RoleEvent::EvaluationRefused(purpose) => {
                self.deliver_outcome(purpose, queue_full_outcome())
            }
        }
    }

    /// Passes the result of an evaluation to the role that waits for it.
    pub(in crate::agent) fn deliver_outcome(
        &mut self,
        purpose: EvaluationPurpose,
        outcome: Outcome,
    ) {
        let ctx = &mut self.ctx;
        match purpose {
            EvaluationPurpose::Leader(purpose) => {
                self.leader.resume_with_outcome(ctx, purpose, outcome)
            }
            EvaluationPurpose::Candidate { reply, session, is_kept } => {
                self.session.on_candidate_edited(
                    ctx,
                    RequestSender { reply, session },
                    outcome,
                    is_kept,
                );
            }
            EvaluationPurpose::EncodeRequest { txid, forwarding } => {
                self.session.on_request_encoded(ctx, txid, forwarding, outcome);
            }
            EvaluationPurpose::DecodeEntries { from } => {
                self.member.on_long_entry_decoded(ctx, from, outcome)
            }
            EvaluationPurpose::Provisional { from, fallback_to } => {
                self.member.on_provisional_evaluated(ctx, from, fallback_to, outcome);
            }
            EvaluationPurpose::OwnView => self.member.on_own_view_checked(ctx, &outcome),
        }
    }
}
