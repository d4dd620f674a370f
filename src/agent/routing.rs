//! Passes the notices of one role to another.

use crate::agent::Agent;
use crate::agent::evaluation::queue::refused_outcome;
use crate::agent::event::Answer;
use crate::agent::notice::Notice;
use crate::base::time::Now;

impl Agent {
    /// Handles the notices of the last step of a role, in their order. Everything that follows from
    /// one notice comes before the next one.
    ///
    /// Invariant: no notice of the leader makes the session role send its requests again. The leader
    /// has forgotten a request whose `Concluded` still waits here, and would decide it a second time.
    pub(super) fn pass_on(&mut self, now: Now) {
        for notice in std::mem::take(&mut self.notices) {
            self.route(now, notice);
            self.pass_on(now);
        }
    }

    fn route(&mut self, now: Now, notice: Notice) {
        match notice {
            Notice::Requested(txid) => {
                // An earlier notice may have ended the request.
                if let Some(asked) = self.session.open_request(txid) {
                    self.lead(now, asked);
                }
            }
            Notice::AwaitsMembers(ack) => self.wait_for_members(now, ack),
            Notice::SessionEnds(session, reply) => self.end_session(now, session, reply),
            Notice::RepairAsked(from, edit) => self.edit_provisionally(now, from, *edit),
            Notice::FallBackAsked(from, revision) => {
                if let Err(error) = self.fall_back(now, from, revision) {
                    self.answer(from.reply, Answer::Errors(vec![error]));
                }
            }
            Notice::TakeOverAsked { reply, lost, operator, random } => {
                let answer = self.take_over(now, &lost, operator, random);
                self.answer(reply, answer.unwrap_or_else(|error| Answer::Errors(vec![error])));
            }
            Notice::ProvisionalDecided(outcome) => self.provisional_was_decided(outcome),
            Notice::OwnDataChanged => self.forget_refusal(),

            Notice::Proposed(txid) => self.logged(txid),
            Notice::Concluded { txid, term, conclusion } => {
                self.concluded(now, txid, term, conclusion)
            }
            Notice::Acknowledged { txid, missing } => self.acknowledged(now, txid, Some(&missing)),
            Notice::Asked(question) => self.prepare(now, *question),
            Notice::SlotAborted { term, slot } => self.slot_aborted(now, term, slot),
            Notice::JoinRepeated(earlier) => self.order_removal(now, earlier),

            Notice::ParticipantsChanged => self.register_participants(now),
            Notice::ProvisionalDue(order) => self.order(now, *order),
            Notice::Diverged(index) => {
                self.stop_leading();
                self.doubt_applied(index);
            }
            Notice::DiskIsOlder(why) => self.quarantine(&why),

            Notice::EvaluationRefused(purpose) => self.use_outcome(now, purpose, refused_outcome()),
        }
    }
}
