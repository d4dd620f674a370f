//! The read index (Raft thesis, 6.4): requests wait until the leader has proven that it was still
//! the leader after their arrival.
//!
//! The answer to a query serves all requests that arrived before the query was sent. The answer to
//! any later query serves them too. This module decides when to send a query, and which requests an
//! answer serves. It knows neither the requests nor the members.

use crate::agent::core::Core;
use crate::limits::{READ_INDEX_REQUESTS_MAX, READ_INDEX_RETRY_MS};
use quorate_model::base::time::Timestamp;
use std::collections::VecDeque;

/// Requests that wait for a read index, in their order.
#[derive(Debug)]
pub(in crate::agent) struct ReadIndex<T> {
    /// Each request, with the number of the first query that serves it.
    waiting: VecDeque<(u64, T)>,
    /// The number of the last query that was sent.
    last_sent: u64,
    /// The time of the last query. `None` if the current leader does not know it.
    last_sent_at: Option<Timestamp>,
    /// The number of the last query that was answered.
    last_answered: u64,
    /// The number of the last query that `reserve_query` has reserved.
    last_reserved: u64,
}

impl<T> Default for ReadIndex<T> {
    fn default() -> Self {
        Self {
            waiting: VecDeque::new(),
            last_sent: 0,
            last_sent_at: None,
            last_answered: 0,
            last_reserved: 0,
        }
    }
}

impl<T> ReadIndex<T> {
    /// Adds a request. The next query serves it.
    pub(in crate::agent) fn add_request(&mut self, request: T) {
        self.waiting.push_back((self.last_sent.saturating_add(1), request));
    }

    /// Makes a query due for a request that has arrived, but is added later. Returns its number.
    pub(in crate::agent) fn reserve_query(&mut self) -> u64 {
        self.last_reserved = self.last_sent.saturating_add(1);
        self.last_reserved
    }

    /// Adds a request with its query from `reserve_query`. It overtakes no other request.
    pub(in crate::agent) fn add_reserved(&mut self, query: u64, request: T) {
        let last_query = self.waiting.back().map_or(0, |(query, _)| *query);
        self.waiting.push_back((query.max(last_query), request));
    }

    /// Returns the number of the query to send now, if one is due: for new requests, or because the
    /// last one got no answer.
    pub(in crate::agent) fn due_query(&self, now: Timestamp) -> Option<u64> {
        let reserved = (self.last_reserved > self.last_sent).then_some(self.last_reserved);
        let last = reserved.or(self.waiting.back().map(|(query, _)| *query))?;
        let unanswered = self.last_sent.saturating_sub(self.last_answered);
        let is_new = last > self.last_sent && unanswered < READ_INDEX_REQUESTS_MAX;
        let is_late = unanswered > 0 && self.retry_at().is_none_or(|at| at <= now);
        (is_new || is_late).then_some(self.last_sent.saturating_add(1))
    }

    /// Records that this query was sent.
    pub(in crate::agent) fn record_sent(&mut self, now: Timestamp, query: u64) {
        (self.last_sent, self.last_sent_at) = (query, Some(now));
    }

    /// Records that the current leader, if any, does not know the earlier queries. They are sent
    /// again as soon as there is a leader.
    pub(in crate::agent) fn leader_changed(&mut self) {
        self.last_sent_at = None;
    }

    /// Handles the answer to a query. Answers may arrive late, twice or never.
    pub(in crate::agent) fn record_answer(&mut self, query: u64) {
        self.last_answered = self.last_answered.max(query.min(self.last_sent));
    }

    /// Marks all waiting requests as served, without an answer from a leader. Call this only if
    /// there is no other member, so that no other member can have become the leader.
    pub(in crate::agent) fn mark_all_served(&mut self) {
        self.last_sent = self.last_sent.saturating_add(1);
        self.last_answered = self.last_sent;
    }

    /// Removes and returns the first request, if it is served and `is_done` returns true for it.
    pub(in crate::agent) fn pop_served(&mut self, is_done: impl FnOnce(&T) -> bool) -> Option<T> {
        let (query, request) = self.waiting.front()?;
        if *query > self.last_answered || !is_done(request) {
            return None;
        }
        self.waiting.pop_front().map(|(_, request)| request)
    }

    /// Removes and returns the requests for which `is_over` returns true.
    pub(in crate::agent) fn remove_if(&mut self, mut is_over: impl FnMut(&T) -> bool) -> Vec<T> {
        if !self.waiting.iter().any(|(_, request)| is_over(request)) {
            return Vec::new();
        }
        let all = std::mem::take(&mut self.waiting);
        let (over, left): (VecDeque<_>, _) = all.into_iter().partition(|(_, one)| is_over(one));
        self.waiting = left;
        over.into_iter().map(|(_, request)| request).collect()
    }

    /// Returns the requests, in their order.
    pub(in crate::agent) fn waiting(&self) -> impl Iterator<Item = &T> {
        self.waiting.iter().map(|(_, request)| request)
    }

    /// Returns when the query must be sent again. Returns `None` while there is no leader.
    pub(in crate::agent) fn retry_deadline(&self) -> Option<Timestamp> {
        let waits = !self.waiting.is_empty() && self.last_sent > self.last_answered;
        self.retry_at().filter(|_| waits)
    }

    fn retry_at(&self) -> Option<Timestamp> {
        self.last_sent_at.map(|at| at.plus_ms(READ_INDEX_RETRY_MS))
    }
}

/// The kind of requests that need a read index. It is a part of the query, so that the answers are
/// not mixed up.
#[derive(Debug, Clone, Copy)]
pub(in crate::agent) enum ReadIndexPurpose {
    Reads,
    /// The conclusions of this node as the leader of its term.
    Conclusions,
}

impl Core {
    /// Asks the leader for a read index. Returns false if there is no leader.
    pub(in crate::agent) fn request_read_index(
        &mut self,
        purpose: ReadIndexPurpose,
        query: u64,
    ) -> bool {
        let query_context = encode_query_context(self, purpose, query);
        self.node.read_index(query_context).is_ok()
    }

    /// Returns the number of the query with this Raft context, if it was sent for this purpose.
    pub(in crate::agent) fn query_number(
        &self,
        purpose: ReadIndexPurpose,
        query_context: &[u8],
    ) -> Option<u64> {
        let (_, query) = query_context.split_last_chunk()?;
        let query = u64::from_le_bytes(*query);
        (query_context == encode_query_context(self, purpose, query)).then_some(query)
    }
}

/// Returns a Raft context for the query that is unique in the cluster.
fn encode_query_context(core: &Core, purpose: ReadIndexPurpose, query: u64) -> Vec<u8> {
    let (purpose, term) = match purpose {
        ReadIndexPurpose::Reads => (0, 0),
        ReadIndexPurpose::Conclusions => (1, core.node.term().0),
    };
    let (incarnation, boot) = (core.parameters.incarnation, core.parameters.boot);
    let numbers = [purpose, incarnation.0, boot.counter, term, query];
    numbers.map(u64::to_le_bytes).concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    enum Event {
        Arrives(char),
        Answered(u64),
        LeaderChanged,
        /// Milliseconds pass.
        Wait(u64),
    }
    use Event::{Answered, Arrives, LeaderChanged, Wait};

    /// Checks which queries are sent, and in which order the requests are served.
    #[track_caller]
    fn check(events: &[Event], sent: &[u64], served: &str) {
        let (mut index, mut now) = (ReadIndex::default(), Timestamp(1000));
        let (mut queries, mut requests) = (Vec::new(), String::new());
        for event in events {
            match event {
                Arrives(request) => index.add_request(*request),
                Answered(query) => index.record_answer(*query),
                LeaderChanged => index.leader_changed(),
                Wait(ms) => now = now.plus_ms(*ms),
            }
            while let Some(query) = index.due_query(now) {
                index.record_sent(now, query);
                queries.push(query);
            }
            requests.extend(std::iter::from_fn(|| index.pop_served(|_| true)));
        }
        assert_eq!((queries.as_slice(), requests.as_str()), (sent, served));
    }

    #[test]
    fn answer_serves_the_requests_before_its_query() {
        check(&[Arrives('a'), Arrives('b')], &[1, 2], "");
        check(&[Arrives('a'), Arrives('b'), Answered(1)], &[1, 2], "a");
        check(&[Arrives('a'), Arrives('b'), Answered(2)], &[1, 2], "ab");
        check(&[Arrives('a'), Answered(1), Arrives('b'), Answered(1)], &[1, 2], "a");
    }

    #[test]
    fn unanswered_query_is_retried_and_a_late_answer_counts() {
        const AGAIN: u64 = READ_INDEX_RETRY_MS;
        check(&[Arrives('a'), Wait(AGAIN - 1)], &[1], "");
        check(&[Arrives('a'), Wait(AGAIN)], &[1, 2], "");
        check(&[Arrives('a'), Wait(AGAIN), Answered(1), Answered(2)], &[1, 2], "a");
        check(&[Arrives('a'), LeaderChanged, Answered(2)], &[1, 2], "a");
        check(&[Arrives('a'), Answered(1), Wait(AGAIN), LeaderChanged], &[1], "a");
    }

    #[test]
    fn read_index_is_not_retried_without_a_leader() {
        let (mut index, now) = (ReadIndex::default(), Timestamp(1000));
        index.add_request('a');
        index.record_sent(now, 1);
        assert_eq!(index.retry_deadline(), Some(now.plus_ms(READ_INDEX_RETRY_MS)));
        index.leader_changed();
        assert_eq!((index.due_query(now), index.retry_deadline()), (Some(2), None));
    }

    #[test]
    fn number_of_unanswered_queries_is_limited() {
        let events: Vec<Event> = "abcdefghijklmnop".chars().map(Arrives).collect();
        let sent: Vec<u64> = (1..=READ_INDEX_REQUESTS_MAX).collect();
        check(&events, &sent, "");
        let events: Vec<Event> = events.into_iter().chain([Answered(1), Answered(5)]).collect();
        let sent: Vec<u64> = (1..=READ_INDEX_REQUESTS_MAX + 1).collect();
        check(&events, &sent, "abcde");
    }

    #[test]
    fn answer_to_an_unknown_query_serves_no_request() {
        check(&[Answered(5), Arrives('a')], &[1], "");
    }

    #[test]
    fn removing_requests_keeps_the_order_of_the_others() {
        let mut index = ReadIndex::default();
        "abcd".chars().for_each(|request| index.add_request(request));
        assert_eq!(index.remove_if(|request| "ac".contains(*request)), ['a', 'c']);
        assert_eq!(index.waiting().collect::<String>(), "bd");
        index.mark_all_served();
        assert_eq!(index.pop_served(|request| *request == 'd'), None, "the first one is not done");
        assert_eq!(index.pop_served(|_| true), Some('b'));
    }
}
