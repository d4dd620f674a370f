//! Tests which entries `apply` accepts, and that snapshots and entries keep everything.

mod snapshots;

use super::apply::{Applied, ApplyContext, Position, apply};
use super::entry::{
    AgentTask, Author, Body, ConvertedData, Decision, Entry, KeyedRequest, MemberChange,
    RequestHeader,
};
use super::snapshot;
use super::state::{FIRST_EARLY_ID, LockTarget, Member, State, Token, early_session_ids};
use crate::level;
use crate::replication::confirmed_commit::{ConfirmedStep, RollbackCause};
use crate::replication::limits::{EARLY_SESSION_MEMBERS, HISTORY_MAX, SESSION_ID_BLOCK};
use crate::rules::Rules;
use quorate_model::base::ids::{
    Boot, Digest, Incarnation, LogIndex, RequestDigest, Revision, SessionId, SessionKey, Term, TxId,
};
use quorate_model::base::time::{LogTime, WallTime};
use quorate_model::datastore::running::{LocalDifference, Running};
use quorate_model::datastore::testing::{Dice, schema, tree};
use quorate_model::yang::tree::{Seed, Tree, diff, encode_diff, encode_tree};
use std::mem::discriminant;

const NODE: Incarnation = Incarnation(1);
const TERM: Term = Term(3);
const SCHEMA: Digest = Digest([7; 32]);

fn session(boot: u64, id: u32) -> SessionKey {
    SessionKey { incarnation: NODE, boot, id: SessionId(id) }
}

/// The log of a member, with the state after its last entry.
struct Log {
    state: State,
    index: u64,
    boot: u64,
    seq: u64,
}

impl Log {
    fn new() -> Self {
        let mut log =
            Self { state: State::new(Tree::empty(Seed::default())), index: 0, boot: 0, seq: 0 };
        log.done(Body::Schema { schema_id: SCHEMA, data: None });
        log.start();
        log
    }

    fn start(&mut self) {
        self.boot += 1;
        self.seq = 0;
        let boot = Boot { counter: self.boot, nonce: 5 };
        self.done(node_up(boot, "node"));
    }

    /// Encodes, decodes and applies the next entry.
    fn apply_in(&mut self, term: Term, body: Body) -> Applied {
        self.index += 1;
        let entry = Entry { level: level::NEWEST, term: TERM, body };
        let entry = Entry::decode(&entry.encode().unwrap()).unwrap();
        let position = Position { index: LogIndex(self.index), term };
        let ctx = ApplyContext {
            schema: &schema(),
            result: None,
            majority_digest: None,
            rules: Rules::default(),
        };
        let before = self.state.clone();
        let revision = self.state.revision;
        let (state, applied) = apply(&self.state, position, &entry, ctx);
        self.state = state;
        match &applied {
            Applied::Done(effect) => {
                let new = effect.revision.as_ref().map(|(revision, _)| *revision);
                let expected = new.map(|_| Revision(revision.0 + 1));
                assert_eq!((new, self.state.revision), (expected, new.unwrap_or(revision)));
            }
            Applied::Void
            | Applied::Duplicate
            | Applied::Diverged { .. }
            | Applied::Unreadable(_) => {
                assert_eq!(
                    bytes(&self.state),
                    bytes(&before),
                    "an entry without effect must not change the state"
                );
            }
        }
        applied
    }

    fn apply(&mut self, body: Body) -> Applied {
        self.apply_in(TERM, body)
    }

    #[track_caller]
    fn done(&mut self, body: Body) {
        let applied = self.apply(body);
        assert!(matches!(applied, Applied::Done(_)), "{applied:?}");
    }

    #[track_caller]
    fn void(&mut self, body: Body) {
        let applied = self.apply(body);
        assert!(matches!(applied, Applied::Void), "{applied:?}");
    }

    #[track_caller]
    fn known(&mut self, body: Body) {
        let applied = self.apply(body);
        assert!(matches!(applied, Applied::Duplicate), "{applied:?}");
    }

    fn request(&mut self, session: Option<SessionKey>) -> RequestHeader {
        self.seq += 1;
        let txid = TxId { incarnation: NODE, boot: self.boot, seq: self.seq };
        RequestHeader {
            txid,
            lowest_open: self.seq,
            author: session.map_or(Author::Agent(AgentTask::Rollback), Author::Session),
            user: "admin".into(),
            at: WallTime(9),
            message_id: Some("7".into()),
            transaction: session.map(|_| KeyedRequest {
                name: self.seq.to_string().into(),
                request: RequestDigest::default(),
            }),
        }
    }

    fn decision(
        &mut self,
        by: Option<SessionKey>,
        content: &str,
        confirmed: Option<ConfirmedStep>,
    ) -> Decision {
        let schema = schema();
        let restores = matches!(
            confirmed,
            Some(ConfirmedStep::Cancel { .. } | ConfirmedStep::Rollback { .. })
        );
        let pending = self.state.confirmed.as_ref().filter(|_| restores);
        let after = pending.map_or_else(|| tree(content), |pending| pending.base.shared.clone());
        let change = diff(&self.state.running.shared, &after);
        Decision {
            request: self.request(by),
            base: self.state.revision,
            base_digest: self.state.running.digest(&schema),
            result_digest: Running::from(after.clone()).digest(&schema),
            schema_id: SCHEMA,
            held_locks: Vec::new(),
            confirmed,
            time: LogTime(self.index),
            origin: "node".into(),
            view: None,
            empties_candidate: false,
            comment: Some("why".to_owned()),
            diff: if restores { Vec::new() } else { encode_diff(&change, &*schema) }.into(),
        }
    }

    fn lock(&mut self, by: SessionKey) -> Body {
        Body::Lock { request: self.request(Some(by)), target: LockTarget::Running }
    }

    fn end(&mut self, session: SessionKey) -> Body {
        Body::SessionEnd { request: self.request(None), session }
    }

    /// The same, while the request `low` is still open.
    fn end_while_open(&mut self, session: SessionKey, low: u64) -> Body {
        let mut request = self.request(None);
        request.lowest_open = low;
        Body::SessionEnd { request, session }
    }

    fn unlock(&mut self, by: SessionKey) -> Body {
        Body::Unlock { request: self.request(Some(by)), target: LockTarget::Running }
    }

    fn generation(&self) -> LogIndex {
        self.state.confirmed.as_ref().map_or(LogIndex(0), |pending| pending.generation)
    }
}

fn node_up(boot: Boot, name: &str) -> Body {
    let (name, address, participants) = (name.to_owned(), String::new(), Vec::new());
    let (number, key) = (1, Digest([7; 32]));
    Body::NodeUp {
        newest_level: level::NEWEST,
        incarnation: NODE,
        boot,
        number,
        name,
        address,
        participants,
        key,
    }
}

fn decide(decision: Decision) -> Body {
    Body::Decision(Box::new(decision))
}

fn start(persist_id: Option<&str>) -> Option<ConfirmedStep> {
    Some(ConfirmedStep::Start { timeout_s: 60, persist_id: persist_id.map(str::to_owned) })
}

fn bytes(state: &State) -> Vec<u8> {
    let mut bytes = Vec::new();
    snapshot::encode(state, &schema(), &mut |chunk| bytes.extend_from_slice(chunk)).unwrap();
    bytes
}

#[test]
fn a_long_diff_moves_into_the_same_bytes() {
    let decision = Log::new().decision(None, &format!("top={}", "x".repeat(70_000)), None);
    let mut entry =
        Entry { level: level::NEWEST, term: TERM, body: Body::Decision(Box::new(decision)) };
    assert!(entry.encode() == entry.take_encoded());
    assert!(matches!(entry.body, Body::Decision(it) if it.diff.is_empty()));
}

#[test]
fn converted_data_are_the_next_revision() {
    let (mut log, mut tree_bytes) = (Log::new(), Vec::new());
    encode_tree(&tree("top=a"), &*schema(), &mut |chunk| tree_bytes.extend_from_slice(chunk));
    let data = ConvertedData {
        at: WallTime(1),
        comment: "converted".to_owned(),
        tree: tree_bytes,
        local: LocalDifference::default(),
    };
    log.done(Body::Schema { schema_id: SCHEMA, data: Some(Box::new(data)) });
    assert_eq!(log.state.history.back().unwrap().revision, log.state.revision);
}

#[test]
fn an_entry_of_another_term_is_void() {
    let mut log = Log::new();
    let decision = log.decision(None, "top=x", None);
    let applied = log.apply_in(Term(4), decide(decision.clone()));
    assert!(matches!(applied, Applied::Void));
    log.done(decide(decision));
}

#[test]
fn a_decision_takes_effect_once() {
    let mut log = Log::new();
    let first = log.decision(None, "top=x", None);
    log.done(decide(first.clone()));
    log.known(decide(first.clone()));
    let second = log.decision(None, "top=y", None);
    log.done(decide(second));
    log.known(decide(first));
    // A request below the floor never takes effect (PROTOCOL F3).
    let mut late = log.decision(None, "top=z", None);
    late.request.txid.seq = 0;
    log.known(decide(late));
    let mut earlier_boot = log.decision(None, "top=z", None);
    log.start();
    log.known(decide(earlier_boot.clone()));
    earlier_boot.request.txid.boot = log.boot + 1;
    log.known(decide(earlier_boot));
    assert_eq!(log.state.revision, Revision(2));
}

#[test]
fn a_decision_takes_effect_only_on_the_state_on_which_it_was_evaluated() {
    let mut log = Log::new();
    let (one, two) = (session(1, 1), session(1, 2));
    let good = |log: &mut Log| log.decision(Some(one), "top=x", None);
    let mut decision = good(&mut log);
    decision.base = Revision(1);
    log.void(decide(decision));
    let mut decision = good(&mut log);
    decision.schema_id = Digest::default();
    log.void(decide(decision));
    let decision = log.decision(Some(session(9, 1)), "top=x", None);
    log.void(decide(decision));
    let lock = log.lock(two);
    log.done(lock);
    let fence = log.state.locks[0].fence;
    let decision = good(&mut log);
    log.void(decide(decision));
    for (holder, fence, holds) in
        [(two, LogIndex(fence.0 + 1), false), (one, fence, false), (two, fence, true)]
    {
        let mut decision = log.decision(Some(holder), "top=x", None);
        decision.held_locks = vec![(LockTarget::Running, fence)];
        if holds { log.done(decide(decision)) } else { log.void(decide(decision)) }
    }
    let crossing = log.decision(Some(two), "top=y", None);
    let end = log.end_while_open(two, crossing.request.txid.seq);
    log.done(end);
    log.void(decide(crossing));
}

#[test]
fn data_with_an_unexpected_digest_diverge_and_do_not_change() {
    let mut log = Log::new();
    let mut decision = log.decision(None, "top=x", None);
    decision.base_digest = Digest([1; 32]);
    assert!(matches!(log.apply(decide(decision)), Applied::Diverged { .. }));
    let mut decision = log.decision(None, "top=x", None);
    decision.result_digest = Digest([1; 32]);
    assert!(matches!(log.apply(decide(decision)), Applied::Diverged { .. }));
    let mut decision = log.decision(None, "top=x", None);
    decision.diff = vec![255].into();
    assert!(matches!(log.apply(decide(decision)), Applied::Unreadable(_)));
}

#[test]
fn one_entry_ends_a_confirmed_commit() {
    let steps: [fn(LogIndex) -> ConfirmedStep; 4] = [
        |generation| ConfirmedStep::Confirm { generation },
        |generation| ConfirmedStep::Cancel { generation },
        |generation| ConfirmedStep::Rollback { generation, cause: RollbackCause::Timeout },
        |generation| ConfirmedStep::Extend {
            generation,
            timeout_s: 5,
            persist_id: Some("new".to_owned()),
        },
    ];
    for (at, step) in steps.into_iter().enumerate() {
        let mut log = Log::new();
        let owner = session(1, 1);
        let none = log.decision(Some(owner), "top=x", Some(step(LogIndex(0))));
        log.void(decide(none));
        let decision = log.decision(Some(owner), "top=kept", None);
        log.done(decide(decision));
        let decision = log.decision(Some(owner), "top=tried", start(Some("old")));
        log.done(decide(decision));
        let decision = log.decision(Some(owner), "top=again", start(None));
        log.void(decide(decision));
        let generation = log.generation();
        let wrong = log.decision(Some(owner), "top=x", Some(step(LogIndex(generation.0 - 1))));
        log.void(decide(wrong));
        let right = log.decision(Some(owner), "top=done", Some(step(generation)));
        log.done(decide(right));
        let expected = if at == 1 || at == 2 { "top=kept" } else { "top=done" };
        assert_eq!(log.state.running.shared, tree(expected));
        match &log.state.confirmed {
            Some(pending) => {
                assert_eq!((at, pending.base.shared.clone()), (3, tree("top=kept")));
                assert_eq!(pending.persist_id.as_deref(), Some("new"));
                assert_eq!((pending.timeout_s, pending.generation.0), (5, log.index));
            }
            None => assert_ne!(at, 3),
        }
        let again = log.decision(Some(owner), "top=x", Some(step(generation)));
        log.void(decide(again));
    }
}

#[test]
fn a_rollback_passes_the_lock_of_another_session() {
    let mut log = Log::new();
    let (owner, other) = (session(1, 1), session(1, 2));
    let lock = log.lock(owner);
    log.done(lock);
    let decision = log.decision(Some(owner), "top=tried", start(Some("t")));
    log.done(decide(decision));
    let generation = log.generation();
    let cancel = log.decision(Some(other), "", Some(ConfirmedStep::Cancel { generation }));
    log.void(decide(cancel));
    let step = ConfirmedStep::Rollback { generation, cause: RollbackCause::Timeout };
    let rollback = log.decision(None, "", Some(step));
    log.done(decide(rollback));
    assert_eq!((log.state.running.shared.clone(), log.state.revision), (tree(""), Revision(2)));
}

#[test]
fn an_agent_passes_a_lock_only_for_a_rollback_or_the_initial_configuration() {
    let mut log = Log::new();
    let lock = log.lock(session(1, 1));
    log.done(lock);
    for task in [AgentTask::Membership, AgentTask::SessionEnd] {
        let mut decision = log.decision(None, "top=agent", None);
        decision.request.author = Author::Agent(task);
        log.void(decide(decision));
    }
    let mut decision = log.decision(None, "top=agent", None);
    decision.request.author = Author::Agent(AgentTask::InitialConfiguration);
    log.done(decide(decision));
}

#[test]
fn locks_are_granted_as_rfc_6241_requires() {
    let mut log = Log::new();
    let (one, two) = (session(1, 1), session(1, 2));
    for (body, holds) in [
        (log.unlock(one), false),
        (log.lock(one), true),
        (log.lock(one), false),
        (log.lock(two), false),
        (log.unlock(two), false),
        (log.unlock(one), true),
        (log.lock(session(2, 1)), false),
    ] {
        if holds { log.done(body) } else { log.void(body) }
    }
    let decision = log.decision(Some(one), "top=x", start(None));
    log.done(decide(decision));
    let lock = log.lock(two);
    log.void(lock);
    let lock = log.lock(one);
    log.done(lock.clone());
    assert_eq!(log.state.locks[0].fence, LogIndex(log.index));
    log.known(lock);
    let crossing = log.lock(one);
    let Body::Lock { request, .. } = &crossing else { panic!("no lock") };
    let end = log.end_while_open(one, request.txid.seq);
    log.done(end.clone());
    log.known(end);
    let again = log.end_while_open(one, request.txid.seq);
    log.void(again);
    assert!(log.state.locks.is_empty() && log.state.confirmed.is_none());
    assert_eq!(log.state.running.shared, tree(""));
    log.void(crossing);
}

/// The origin may not know the outcome yet and ask again (PROTOCOL F1, F3).
#[test]
fn an_open_transaction_takes_effect_once_even_if_the_history_has_forgotten_it() {
    let mut log = Log::new();
    let mut first = log.decision(None, "top=first", None);
    let open = first.request.txid.seq;
    first.request.lowest_open = open;
    log.done(decide(first.clone()));
    for number in 0..=HISTORY_MAX {
        let mut decision = log.decision(None, &format!("top=x{number}"), None);
        decision.request.lowest_open = open;
        log.done(decide(decision));
    }
    assert!(!log.state.committed_txs.contains_key(&first.request.txid));
    let mut again = log.decision(None, "top=first", None);
    again.request.txid = first.request.txid;
    again.request.lowest_open = open;
    log.known(decide(again));
}

/// A late request of an ended session is refused: first because the session has ended, then because
/// the request is below the floor.
#[test]
fn an_ended_session_is_remembered_only_while_its_requests_can_arrive() {
    let mut log = Log::new();
    for id in 1..=50 {
        let holder = session(1, id);
        let lock = log.lock(holder);
        log.done(lock);
        let crossing = log.lock(holder);
        let end = log.end(holder);
        log.done(end);
        log.known(crossing);
        let remembered = log.state.member(NODE).map_or(0, |member| member.ended_sessions.len());
        assert!(remembered <= 1, "{remembered} sessions are remembered");
    }
}

#[test]
fn a_new_boot_ends_the_sessions_of_earlier_boots_and_changes_no_data() {
    let mut log = Log::new();
    let owner = session(1, 1);
    let lock = log.lock(owner);
    log.done(lock);
    let decision = log.decision(Some(owner), "top=tried", start(None));
    log.done(decide(decision));
    log.start();
    let pending = log.state.confirmed.as_ref().expect("only an entry of its own rolls it back");
    assert!(pending.alive_boots.is_empty() && log.state.locks.is_empty());
    assert_eq!(log.state.running.shared, tree("top=tried"));
    let end = log.end(owner);
    log.void(end);
    let old = Boot { counter: 2, nonce: 8 };
    log.void(node_up(old, ""));
    log.void(Body::SessionIds { incarnation: NODE, boot: 1, lowest: SessionId(0) });
}

/// The sessions of a lost member lose their locks.
#[test]
fn a_member_is_lost_only_once() {
    let mut log = Log::new();
    let lock = log.lock(session(1, 4));
    log.done(lock);
    let down = Body::NodeDown { incarnation: NODE, boot: 1, at: WallTime(9) };
    log.done(down.clone());
    assert!(log.state.locks.is_empty());
    log.void(down);
}

#[test]
fn learners_that_become_voters_together_have_one_line_in_the_history() {
    let mut log = Log::new();
    log.state.members.push(Member::joining(Incarnation(2), "n2", ""));
    log.state.members.push(Member::joining(Incarnation(3), "n3", ""));
    let member_change =
        |log: &mut Log, change| Body::Membership { request: log.request(None), change };
    let promoted = |ids: &[u64]| MemberChange::Promoted {
        members: ids.iter().copied().map(Incarnation).collect(),
    };
    for invalid in [promoted(&[]), promoted(&[2, 4])] {
        let invalid = member_change(&mut log, invalid);
        log.void(invalid);
    }
    for (ids, line) in
        [(&[2, 3][..], "members n2, n3 became voters"), (&[3], "member n3 became a voter")]
    {
        let votes = member_change(&mut log, promoted(ids));
        log.done(votes.clone());
        log.known(votes);
        let last = log.state.history.iter().next_back().unwrap();
        assert_eq!(last.comment.as_deref(), Some(line));
    }
    let lines = log.state.history.len();
    let settled = member_change(&mut log, MemberChange::LeftJoint);
    log.done(settled.clone());
    log.known(settled);
    assert_eq!(log.state.history.len(), lines, "the new voters have a line already");
}

#[test]
fn the_log_does_not_assign_reserved_session_ids() {
    let mut log = Log::new();
    let more = Body::SessionIds { incarnation: NODE, boot: 1, lowest: SessionId(0) };
    log.done(more.clone());
    let blocks = |log: &Log| log.state.members[0].session_ids.clone();
    assert_eq!(blocks(&log), 1 + SESSION_ID_BLOCK..1 + 2 * SESSION_ID_BLOCK);
    log.state.next_session_id = FIRST_EARLY_ID - 1;
    log.done(more.clone());
    assert_eq!(blocks(&log), FIRST_EARLY_ID - 1..FIRST_EARLY_ID);
    log.done(more);
    assert_eq!(blocks(&log), FIRST_EARLY_ID..FIRST_EARLY_ID);
}

#[test]
fn each_member_has_its_own_reserved_session_ids() {
    let mut next = FIRST_EARLY_ID;
    for turn in 0..EARLY_SESSION_MEMBERS {
        let ids = early_session_ids(Incarnation(u64::from(turn + 3 * EARLY_SESSION_MEMBERS)));
        assert_eq!(*ids.start(), next);
        next = ids.end().wrapping_add(1);
    }
    assert_eq!(next, 0, "the ranges end with the last id");
}

/// Incarnations are never reused. So after many of them, two have the same reserved session-ids.
#[test]
fn a_member_that_joins_never_gets_the_reserved_session_ids_of_another() {
    let mut log = Log::new();
    let second = Incarnation(u64::from(EARLY_SESSION_MEMBERS));
    log.state.next_incarnation = second.0;
    let mut join = |incarnation, name: &str| {
        let token = Token::new(SCHEMA, WallTime::default());
        log.state.tokens.push(token);
        let (name, address, key) = (name.to_owned(), String::new(), Digest::default());
        let change = MemberChange::Joined { incarnation, name, address, token: SCHEMA, key };
        let joined = Body::Membership { request: log.request(None), change };
        log.done(joined);
        Incarnation(log.state.next_incarnation)
    };
    let third = join(second, "second");
    join(third, "third");
    for member in &log.state.members {
        let id = SessionId(*early_session_ids(member.incarnation).start());
        assert_eq!(log.state.session(id).unwrap().incarnation, member.incarnation);
    }
    assert_eq!(log.state.members.len(), 3);
}

#[test]
#[ignore = "slow"]
fn the_history_and_its_outcomes_are_bounded() {
    let mut log = Log::new();
    let contents = [tree("top=a"), tree("top=b")];
    let schema = schema();
    for turn in 0..HISTORY_MAX + 20 {
        let lock = log.lock(session(1, 1));
        log.done(lock);
        let mut decision = log.decision(Some(session(1, 1)), "", None);
        let after = &contents[turn % 2];
        decision.diff = encode_diff(&diff(&log.state.running.shared, after), &*schema).into();
        decision.result_digest = Running::from(after.clone()).digest(&schema);
        log.index += 1;
        let position = Position { index: LogIndex(log.index), term: TERM };
        let entry = Entry { level: level::NEWEST, term: TERM, body: decide(decision) };
        let ctx = ApplyContext {
            schema: &schema,
            result: Some(after),
            majority_digest: None,
            rules: Rules::default(),
        };
        log.state = apply(&log.state, position, &entry, ctx).0;
        let unlock = log.unlock(session(1, 1));
        log.done(unlock);
    }
    let state = &log.state;
    assert_eq!((state.history.len(), state.committed_txs.len()), (HISTORY_MAX, HISTORY_MAX));
    let numbers: Vec<usize> =
        state.history.iter().map(|line| line.number.try_into().unwrap()).collect();
    assert_eq!(numbers, (21..=HISTORY_MAX + 20).collect::<Vec<_>>());
    assert!(
        state.applied_requests.len() <= 2,
        "{} requests are remembered",
        state.applied_requests.len()
    );
}
