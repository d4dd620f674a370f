//! Linearizable reads. After a read arrives, the leader proves that it still leads, and names its
//! commit index. The read is answered when this index is applied here (PROTOCOL M2, F43).

use crate::agent::Agent;
use crate::agent::event::{Answer, ReplyTo};
use crate::agent::read_index::ReadIndex;
use crate::agent::session::SessionRole;
use crate::base::ids::LogIndex;
use crate::base::time::{Now, Timestamp};

/// A read that is not answered yet.
#[derive(Debug, Clone, Copy)]
struct WaitingRead {
    reply: ReplyTo,
    until: Timestamp,
}

/// The reads of this node's sessions.
#[derive(Debug, Default)]
pub(super) struct Reads {
    new: ReadIndex<WaitingRead>,
    /// Reads with their read index. They are answered when it is applied.
    indexed: Vec<(LogIndex, WaitingRead)>,
}

/// The kind of requests that need a read index. It is a part of the question, so that the answers
/// are not mixed up.
#[derive(Debug, Clone, Copy)]
enum QuestionPurpose {
    Reads,
    /// The conclusions of this node as the leader of its term.
    Conclusions,
}

/// The error if there is no leader to ask.
struct NoLeader;

impl Agent {
    /// Handles a linearizable read. It is answered with ok as soon as the published view contains
    /// everything that was acknowledged before.
    pub(in crate::agent) fn read(&mut self, now: Now, reply: ReplyTo, wait_ms: u64) {
        // Such a read only asks for a new view, with the present state of the connections.
        self.view_is_stale |= wait_ms == 0;
        if !self.is_open || !self.member.may_answer_reads() {
            let why = "this node does not answer reads now".to_owned();
            return self.answer(reply, Answer::Refused(why));
        }
        if self.peers.alone {
            return self.answer(reply, Answer::Ok);
        }
        self.session
            .reads
            .new
            .add_request(WaitingRead { reply, until: now.monotonic.plus_ms(wait_ms) });
    }

    /// Asks for the read indexes that reads and conclusions need.
    pub(in crate::agent) fn ask_read_index(&mut self, now: Now) {
        let at = now.monotonic;
        if let Some(question) = self.session.reads.new.question(at) {
            match self.ask(QuestionPurpose::Reads, question) {
                Ok(()) => self.session.reads.new.asked(at, question),
                Err(NoLeader) => self.session.reads.new.leader_changed(),
            }
        }
        if self.head.state().is_some()
            && !self.peers.alone
            && let Some(question) = self.leader.barriers().question(at)
        {
            match self.ask(QuestionPurpose::Conclusions, question) {
                Ok(()) => self.leader.barriers().asked(at, question),
                Err(NoLeader) => self.leader.barriers().leader_changed(),
            }
        }
    }

    fn ask(&mut self, purpose: QuestionPurpose, question: u64) -> Result<(), NoLeader> {
        let context = self.context_of(purpose, question);
        self.node.read_index(context).map_err(|_no_leader| NoLeader)
    }

    /// Returns a context for the question that is unique in the cluster.
    fn context_of(&self, purpose: QuestionPurpose, question: u64) -> Vec<u8> {
        let (purpose, term) = match purpose {
            QuestionPurpose::Reads => (0, 0),
            QuestionPurpose::Conclusions => (1, self.node.term().0),
        };
        let (incarnation, boot) = (self.parameters.incarnation, self.parameters.boot);
        let numbers = [purpose, incarnation.0, boot.counter, term, question];
        numbers.map(u64::to_le_bytes).concat()
    }

    /// Handles a read index: everything up to `index` was committed at the time of the question,
    /// and the leader was still the leader.
    pub(in crate::agent) fn read_index_came(&mut self, context: &[u8], index: LogIndex) {
        let Some((_, question)) = context.split_last_chunk() else { return };
        let question = u64::from_le_bytes(*question);
        if context == self.context_of(QuestionPurpose::Reads, question) {
            self.session.reads.new.received(question);
            while let Some(read) = self.session.reads.new.advance(|_| true) {
                self.session.reads.indexed.push((index, read));
            }
            self.finish_reads();
        } else if context == self.context_of(QuestionPurpose::Conclusions, question)
            && self.head.state().is_some()
        {
            self.leader.barriers().received(question);
        }
    }

    /// Answers the reads whose read index is applied.
    pub(in crate::agent) fn finish_reads(&mut self) {
        let applied = self.applied;
        let done: Vec<_> =
            self.session.reads.indexed.extract_if(.., |(index, _)| *index <= applied).collect();
        for (_, read) in done {
            self.answer(read.reply, Answer::Ok);
        }
    }

    /// Refuses the reads whose time is over, because no leader has proven which data are current.
    pub(in crate::agent) fn look_after_reads(&mut self, now: Now) {
        self.refuse_reads_until(
            now.monotonic,
            "no leader has confirmed in time which changes are committed",
        );
    }

    /// Refuses the reads whose waiting time is over at `end`.
    pub(in crate::agent) fn refuse_reads_until(&mut self, end: Timestamp, why: &str) {
        let is_over = |read: &WaitingRead| read.until <= end;
        let Reads { new, indexed } = &mut self.session.reads;
        let mut over = new.give_up(is_over);
        over.extend(indexed.extract_if(.., |(_, read)| is_over(read)).map(|(_, read)| read));
        for read in over {
            self.answer(read.reply, Answer::Refused(why.to_owned()));
        }
    }
}

impl SessionRole {
    /// Returns when a read times out, or when a question must be asked again.
    pub(in crate::agent) fn reads_due(&self) -> Option<Timestamp> {
        let Reads { new, indexed } = &self.reads;
        let open = new.waiting().chain(indexed.iter().map(|(_, read)| read));
        open.map(|read| read.until).chain(new.due()).min()
    }

    /// Makes this node ask for the read indexes again, because a new leader does not know the
    /// earlier questions.
    pub(in crate::agent) fn ask_reads_again(&mut self) {
        self.reads.new.leader_changed();
    }
}
