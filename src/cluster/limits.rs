//! The limits and times of the log, the disk and the members. Those on which the replicated state
//! depends are in `replication/limits.rs`.
//!
//! If the configuration file has a setting for a limit, the value here is the default.

use quorate_model::base::limits::TICK_MS;

/// True if some limits are so low that unit tests and simulated clusters reach them.
///
/// The feature `sim` alone must not lower them, because `--all-features` also gives it to the
/// program. So `tools/dev/simulate` sets a variable for its build. Unlike a flag for the compiler, that
/// does not make cargo compile the dependencies again.
pub(crate) const LOW_LIMITS: bool =
    cfg!(test) || (cfg!(feature = "sim") && option_env!("QUORATE_SIMULATOR").is_some());

/// Milliseconds after which a member proposes its provisional change again, or checks its view again.
pub(crate) const OWN_DATA_RETRY_MS: u64 = 1000;
/// Bytes of one log record.
pub const LOG_RECORD_BYTES_MAX: usize = 1 << 30;
/// Bytes of one log entry, and so the size of one transaction. A larger one is refused (`too-big`).
/// The limit is low in tests, so that they can reach it.
pub const LOG_ENTRY_BYTES_MAX: usize = if LOW_LIMITS { 1 << 20 } else { 256 << 20 };
/// The minimum size of a preallocated log segment in bytes. A record that is longer than a segment
/// gets its own segment.
pub const LOG_SEGMENT_BYTES_MIN: u64 = 64 << 10;
/// Milliseconds for which a member waits for disk space for the next log entry, before it requests a
/// snapshot instead.
pub(crate) const DISK_SHORTAGE_MS: u64 = 5_000;
/// Evaluations that run at the same time on threads of their own. More have to wait.
pub const EVALUATIONS_MAX: usize = 2;
/// The number of times that a change is evaluated on a thread of its own, if other changes modify
/// running during the evaluation. During the last attempt, all other changes wait.
pub(crate) const BACKGROUND_ATTEMPTS_MAX: u32 = 3;
/// Changes that wait for an open validation or an evaluation.
pub(crate) const TX_QUEUE_MAX: usize = 4096;
/// Changes with the same validators that are validated at the same time. More have to wait.
pub(crate) const VALIDATIONS_STACKED_MAX: usize = 256;
/// The number of times that other changes can void the validation of a change. During the next one,
/// all other changes wait.
pub(crate) const VALIDATIONS_OVERTAKEN_MAX: u32 = 2;
/// Milliseconds before the leader's timeout at which a member gives up a request that its
/// participants have not answered.
pub(crate) const VALIDATION_MARGIN_MS: u64 = 2_000;
/// Milliseconds that a validation waits for an application that applies an earlier change, in addition to
/// twice its deadline. It must be late before its member gives up the request.
pub(crate) const APPLYING_GRACE_MS: u64 = PREPARE_TIMEOUT_MS - VALIDATION_MARGIN_MS - 500;
/// Milliseconds for which the log keeps the registration of an application that has disconnected.
pub(crate) const VALIDATOR_AWAY_MS: u64 = 60_000;
/// Milliseconds for which a released application must work to end its release, if it gets no change.
pub(crate) const PROBATION_MS: u64 = 600_000;
/// Milliseconds for which validations wait for a member with applications whose connection was lost.
pub(crate) const VALIDATOR_RECONNECT_MS: u64 = 200;
/// Milliseconds within which an application must have given its last answer to be asked about a
/// change before the earlier ones are accepted.
pub(crate) const VALIDATOR_QUICK_MS: u64 = 50;
/// Seconds that participants have to process the configuration after a start. Then NETCONF opens
/// even if some of them have not finished.
pub(crate) const PARTICIPANT_START_TIMEOUT_S: u64 = 600;
/// Participants of one node.
pub const PARTICIPANTS_MAX: usize = 1024;
/// Bytes of entries in one message between members. A longer entry gets a message of its own.
pub(crate) const RAFT_MESSAGE_BYTES: u64 = 1 << 20;
/// Bytes of a log entry. A longer one is not part of the Raft message but travels beside it
/// (PROTOCOL F12). The limit is low in tests, so that they cover both ways.
pub(crate) const RAFT_LARGE_BYTES: usize = if LOW_LIMITS { 256 } else { 1 << 20 };
/// Bytes of Raft messages from one member that wait until the long entries before them are decoded.
/// Beyond this, or beyond `MemoryShares::member_queue`, messages are dropped, and Raft sends them
/// again. A single one is always accepted.
/// The limit is low in tests, so that they reach it.
pub(crate) const RAFT_WAITING_BYTES_MAX: usize = if LOW_LIMITS { 4096 } else { 64 << 20 };
/// Bytes of the entries in one write to the log. A longer write happens on a thread of its own. The
/// limit is low in tests, so that they cover both ways.
pub(crate) const LONG_WRITE_BYTES: usize = if LOW_LIMITS { 512 } else { 4 << 20 };
/// Long log entries that a member has read and not applied yet. It reads the others again.
pub(crate) const LONG_ENTRIES_READ_MAX: usize = 4;
/// Messages with entries that are on their way to one member.
pub(crate) const RAFT_INFLIGHT_MESSAGES_MAX: usize = 256;
/// Bytes of uncommitted entries of a leader. Beyond this, proposals are dropped. A single entry is
/// always accepted.
pub(crate) const RAFT_UNCOMMITTED_BYTES_MAX: u64 = 256 << 20;
/// Bytes of committed entries that are applied in one batch.
pub(crate) const RAFT_COMMITTED_BYTES_MAX: u64 = 16 << 20;
/// Milliseconds for which a member must be silent before a node with its name replaces it.
pub(crate) const REPLACE_SILENCE_MS: u64 = 1_000;
/// Milliseconds that a read waits for a read lease by default (PROTOCOL M2).
pub const READ_WAIT_MS: u64 = 1_000;
/// Milliseconds after which a read index is requested again (PROTOCOL F43): the shortest election
/// timeout.
pub(crate) const READ_INDEX_RETRY_MS: u64 = 250;
/// Requests for a read index that are on their way at the same time. More reads wait for the next
/// one.
pub(crate) const READ_INDEX_REQUESTS_MAX: u64 = 8;
/// Ticks between two heartbeats of an idle leader.
pub(crate) const IDLE_HEARTBEAT_TICKS: u64 = KEEPALIVE_MS / TICK_MS;
/// Missed ticks that Raft gets at once. After a pause, a member must not stand for election before
/// it could receive the messages of a leader.
pub(crate) const TICKS_AT_ONCE: u64 = 8;
/// The shortest election timeout of a member whose own thread often wakes up late, in ticks.
pub(crate) const THROTTLED_ELECTION_TICKS: usize = 200;
/// Milliseconds for which that timeout stays in force.
pub(crate) const THROTTLED_HOLD_MS: u64 = 60_000;
/// Milliseconds after which the followers report a leader that only computes.
pub(crate) const BUSY_LEADER_MS: u64 = 10_000;
/// Milliseconds between two `Keepalive` messages of a member to the leader.
pub(crate) const KEEPALIVE_MS: u64 = 50;
/// The duration of a read lease in milliseconds: a member may answer reads for this long without a
/// new answer of the leader.
pub const LEASE_MS: u64 = 150;
/// Seconds of silence after which the sessions of a member lose their locks and confirmed commits.
pub const SESSION_LEASE_S: u64 = 30;
/// Milliseconds after an election during which a leader ignores requests to transfer leadership.
pub(crate) const TRANSFER_COOLDOWN_MS: u64 = 250;
/// Milliseconds of silence after which a member may be dead: a learner is not promoted to a voter, and
/// a change that has timed out passes the required applications of the member.
pub(crate) const SUSPECT_SILENCE_MS: u64 = 10 * KEEPALIVE_MS;
/// Milliseconds that a learner waits for its promotion, if another learner can soon be promoted
/// together with it.
pub(crate) const SECOND_LEARNER_WAIT_MS: u64 = 2_000;
/// Milliseconds between two attempts to close a request whose outcome is unknown.
pub(crate) const CLOSING_PAUSE_MS: u64 = 3_000;
/// Milliseconds that a request waits for a leader.
pub(crate) const NO_LEADER_WAIT_MS: u64 = 5_000;
/// Milliseconds after which a request without an outcome is sent again.
pub(crate) const RESEND_MS: u64 = 1_000;
/// Milliseconds after which a long request is sent again. It is only lost with the connection, and
/// then it is sent again at once.
pub(crate) const RESEND_LONG_MS: u64 = 5_000;
/// The longest of these intervals. For requests that may be long, the interval doubles each time.
pub(crate) const RESEND_MAX_MS: u64 = 60_000;
/// Milliseconds that a member has to answer whether a session that is to be killed is open.
pub(crate) const SESSION_QUERY_MS: u64 = 1_000;
/// Milliseconds that a committed change waits until the members that the policy names have applied
/// it.
pub(crate) const ACK_TIMEOUT_MS: u64 = 2_000;
/// Additional milliseconds that the origin waits for the leader to report which members are
/// missing.
pub(crate) const ACK_REPORT_MS: u64 = 500;
/// Milliseconds that a member has for its verdict, in addition to the deadlines of its participants.
pub(crate) const PREPARE_TIMEOUT_MS: u64 = 10_000;
/// Milliseconds that a new leader leads before it may transfer leadership because it is slow
/// itself.
pub(crate) const LEAD_AT_LEAST_MS: u64 = 10_000;
/// Milliseconds for which a failing voter must have fewer unapplied changes to replace a stuck leader.
pub(crate) const FEWER_UNAPPLIED_MS: u64 = 30_000;
/// Milliseconds after which a leader counts as healthy: a hung hook or repeated crashes would have shown.
pub(crate) const LEADER_PROVEN_MS: u64 = 60_000;
/// Milliseconds after which a prepared change without a decision is aborted.
pub(crate) const PREPARE_LEASE_MS: u64 = 60_000;
/// Milliseconds for which the status shows that another member refused the connection: several
/// attempts to connect.
pub(crate) const REFUSAL_TTL_MS: u64 = 5_000;
/// Milliseconds after which a diverged member reports its state again.
pub(crate) const DIVERGED_REPEAT_MS: u64 = 1_000;
/// Milliseconds for which such a report is valid.
pub(crate) const DIVERGED_TTL_MS: u64 = 3_000;
/// Milliseconds between two resyncs of a member whose data diverge repeatedly.
pub(crate) const RESYNC_PAUSE_MS: u64 = 10_000;
/// Milliseconds after which a quarantined member asks again to be replaced by a new incarnation.
pub(crate) const QUARANTINED_REPEAT_MS: u64 = 1_000;
/// Milliseconds that a removed node waits before it ends, if it could not join again at its start.
/// A supervisor restarts the node, but gives up a service that ends too often.
pub(crate) const REJOIN_PAUSE_MS: u64 = 10_000;
/// Milliseconds that a new leader waits for members to report the age of a confirmed commit, and
/// that a member waits for a leader after its start before it continues without one.
pub(crate) const START_WAIT_MS: u64 = 5_000;
/// Milliseconds after which the commit index is written separately, if no other write has taken it
/// to the disk.
pub const COMMIT_INDEX_MS: u64 = 500;
/// Sessions at the local socket that can be opened before the node is ready.
pub(crate) const EARLY_SESSIONS_MAX: usize = 64;
/// Commits in the history that are shown to operators.
pub(crate) const HISTORY_SHOWN_MAX: usize = 100;
/// Rules and rule-lists in `/nacm`, together.
pub(crate) const NACM_RULES_MAX: usize = 100_000;
/// Committed changes of one origin that it has not applied yet. The leader logs older ones in its place,
/// while the history still has their users.
pub(crate) const UNLOGGED_CHANGES_MAX: usize = 256;

/// The list entries in which the agent looks for a remaining password after a commit.
pub(crate) const PASSWORD_SEARCH_STEPS: u64 = 2_000;

// Virtual addresses

/// Milliseconds after the end of a permit until the gate is closed: one step, a tick of the kernel,
/// and a delay between reading the clock and opening the gate.
pub(crate) const GATE_CLOSED_MS: u64 = 125;

// Applications

/// Milliseconds that a change of an application waits for the application's verdict in an open validation.
pub const OWN_VERDICT_WAIT_MS: u64 = 250;
/// List entries that are searched for data of a required application that is away, for one change. If
/// there are more, the change is refused.
pub(crate) const REQUIRED_SEARCH_ENTRIES_MAX: u64 = 4096;
/// Steps of the search for its defaults that one change switches on or off. With more, the change is
/// refused, too.
pub(crate) const REQUIRED_SEARCH_STEPS_MAX: u64 = 64 << 10;

// Events and subscriptions

/// Bytes of the event log.
pub(crate) const EVENT_LOG_BYTES_MAX: u64 = 64 << 20;
/// Limits the event log to the size of the file system divided by this number.
pub(crate) const EVENT_LOG_PART: u64 = 32;
/// The number of files in a full event log. Only whole files are deleted.
pub(crate) const EVENT_SEGMENTS: u64 = 16;
/// Bytes of the first file of the event log. The next ones are longer.
pub(crate) const EVENT_SEGMENT_BYTES_MIN: u64 = 32 << 10;
/// Bytes of the path and the content of an event, as JSON.
pub const EVENT_BYTES_MAX: usize = 256 << 10;
/// Entries of the list `edit` in a `netconf-config-change`. A longer list is left out.
pub(crate) const EVENT_EDITS_MAX: usize = 100;
/// Events that wait to be stored.
pub const EVENT_QUEUE_MAX: usize = 32_768;
/// Bytes of the newest records of the event log in memory, and of those that could not be written.
pub const EVENT_RING_BYTES_MAX: usize = 1 << 20;
/// Bytes of the records that a subscription takes at once.
pub const EVENT_READ_BYTES: usize = 16 << 10;

// Logins

/// Milliseconds after a login for which its cookie can be renewed.
pub const TICKET_RENEWABLE_MS: u64 = 12 * 3_600_000;

// The memory budget

/// Bytes by which changes of access may let running exceed its share.
pub(crate) const ACCESS_RESERVE_BYTES: usize = 1 << 20;
/// Bytes that one change may take of this reserve.
pub(crate) const ACCESS_CHANGE_BYTES_MAX: usize = 64 << 10;

// NETCONF

/// Partial locks of one session.
pub(crate) const PARTIAL_LOCKS_MAX: usize = 100;
/// Nodes in the partial locks of all sessions.
pub(crate) const PARTIAL_LOCKED_NODES_MAX: usize = 100_000;

// The command line, the failover service and call home

/// Milliseconds between two reports of `quorate attend`.
pub const ATTEND_REPORT_MS: u64 = 20;
/// Milliseconds after which a leader that cannot hold the addresses hands over to a member that is not fit.
pub(crate) const ADDRESS_MISSED_MS: u64 = 3_000;
/// Milliseconds for which a preferred voter must have been fit before it gets the leadership.
pub(crate) const PREFERENCE_FIT_MS: u64 = 30_000;

// A pair of control cards

/// Milliseconds of further silence that a card accepts during a switch of models.
pub(crate) const SWITCH_SILENCE_MS: u64 = 10_000;
/// Milliseconds after the first failure of a fence until the next attempt. The pause doubles.
pub(crate) const FENCE_PAUSE_MS: u64 = 2_000;
/// The longest such pause. A fence that resets a card, but reports a failure, must let it start.
pub(crate) const FENCE_PAUSE_MS_MAX: u64 = 600_000;
/// Milliseconds for which the agent waits for a result after the timeout of the fence.
pub(crate) const FENCE_RESULT_MS: u64 = 1_000;
/// Milliseconds in which the partner must give up its vote for a test of the fence.
pub(crate) const FENCE_TEST_VOTE_MS: u64 = 5_000;
/// Milliseconds for which a card that stops tries to give up its vote.
pub const GIVE_UP_VOTE_MS: u64 = 2_000;
/// Milliseconds between two reports of a card to its partner.
pub(crate) const PAIR_REPORT_MS: u64 = 100;
/// Milliseconds after which a leader proposes `Paired` again, if a card is still not armed.
pub(crate) const PAIRED_RETRY_MS: u64 = 1_000;
/// The least and the most milliseconds for which a card that stalls again and again stays without a vote.
pub(crate) const VOTE_BACK_OFF_MS: std::ops::RangeInclusive<u64> =
    if LOW_LIMITS { 100..=400 } else { 10_000..=600_000 };
/// Milliseconds after which the stalls of a card with a vote are forgotten.
pub(crate) const STALL_TTL_MS: u64 = 600_000;
/// A flush is too slow for a vote if it takes this many percent of the silence before a fence.
pub(crate) const SLOW_FLUSH_PERCENT: u64 = 60;
/// Milliseconds without such a flush after which a card wants its vote again.
pub(crate) const SLOW_FLUSH_TTL_MS: u64 = 10_000;
/// Milliseconds after which an idle card with a slow disk causes a flush, in order to measure it.
pub(crate) const FLUSH_PROBE_MS: u64 = 5_000;

// Connections between members

/// Milliseconds of silence after which the connection to a member counts as lost: three times the
/// longest election timeout.
pub const PEER_SILENCE_MS: u64 = 1_500;
/// Milliseconds for which another voter must reach more members than the leader until it takes over.
pub(crate) const BROKEN_LINK_MS: u64 = 2_000;
/// Milliseconds for which a link still counts as broken if it has failed twice within this time.
pub(crate) const UNSTEADY_LINK_MS: u64 = 30_000;
/// Milliseconds between two reports of a member about the members that it reaches.
pub(crate) const LINKS_REPORT_MS: u64 = 250;
/// An idle member reports this much later if nothing has changed. One report may still be lost.
pub(crate) const IDLE_LINKS_DELAY_MS: u64 = 180;
/// Milliseconds after which such a report is outdated.
pub(crate) const LINKS_REPORT_TTL_MS: u64 = 1_000;
/// Milliseconds for which a new commit index waits for the next entries, if no ok depends on it.
pub(crate) const COMMIT_DEFERRED_MS: u64 = 2;
/// Milliseconds after a read without a session for which a member gives no receipts (PROTOCOL ACK).
pub(crate) const RECEIPT_PAUSE_MS: u64 = 60_000;
/// Entries that a member applies before they are committed. It gives no receipt for further ones.
pub(crate) const PREVIEWS_MAX: usize = if LOW_LIMITS { 8 } else { 1_024 };

// Fallback, witnesses, takeover and backup

/// Milliseconds after the timeout of a confirmed commit until a member without a leader falls back.
pub(crate) const FALL_BACK_GRACE_MS: u64 = 5_000;
/// The pre-votes of witnesses that a voter ignores in one period without a leader. Members can
/// disagree on who is a witness, so they must not ignore each other for ever.
pub(crate) const IGNORED_PRE_VOTES_MAX: u32 = 3;
/// Milliseconds without a leader after which a member tells the others how long its log is.
pub(crate) const LOG_REPORT_AFTER_MS: u64 = 3_000;
/// Milliseconds without a leader before a takeover is possible. In this time, all members that run
/// connect to each other, and report their logs.
pub(crate) const TAKEOVER_WAIT_MS: u64 = 5_000;
/// Bytes of entries that a member applies ahead, to compare its data with those of a survivor. With
/// more, it keeps its data.
pub(crate) const COMPARED_TAIL_BYTES_MAX: usize = 1 << 20;
/// Milliseconds for which the report of a second cluster about its leader and its addresses is valid.
pub(crate) const OTHER_CLUSTER_TTL_MS: u64 = 5_000;
/// Milliseconds for which a member counts as empty after it has asked to join. It asks more often.
pub(crate) const EMPTY_MEMBER_MS: u64 = 35_000;

// Reports, requests and state that members share outside the log

/// Milliseconds between two polls of the waits of commits, and between two repetitions of a report.
pub(crate) const SHARING_POLL_MS: u64 = 250;
/// Open requests that a member has relayed to others, and those that it carries out for others.
pub const RELAYS_MAX: usize = 32;
/// Milliseconds until a relayed request must be answered.
pub const RELAY_MS: u64 = 60_000;
/// Bytes of the replicated state of all members. Pushes on several members at once can exceed it.
pub(crate) const COPIES_BYTES_MAX: usize = 32 << 20;
/// Applications of all members that have replicated state.
pub(crate) const COPIES_MAX: usize = 256;
/// Milliseconds in which a majority must hold pushed state.
pub(crate) const COPY_CONFIRMED_MS: u64 = 5_000;
/// Milliseconds after which a member may ask again for a copy that has not come.
pub(crate) const COPY_RETRY_MS: u64 = 10_000;
/// Milliseconds for which the replicated state of a removed member waits for a new member of the same name.
pub(crate) const COPY_ORPHAN_MS: u64 = 10_000;
/// Milliseconds for which a contact with a member of another cluster is an alarm.
pub(crate) const FOREIGN_MEMBER_MS: u64 = 10_000;
/// Milliseconds between two repetitions of a report or of the settings while a member is idle.
pub(crate) const IDLE_REPEAT_MS: u64 = 2_000;

/// Milliseconds between two runs of the absence check of a card that waits for its partner.
pub(crate) const ABSENCE_CHECK_PAUSE_MS: u64 = 5_000;

// Active-only applications

/// Milliseconds by which the permit of a member must have moved before its applications hear of that.
pub(crate) const PERMIT_STEP_MS: u64 = 100;

// A switch to new models

/// Milliseconds for which a switch waits for locks and for changes in the candidate of the cluster.
pub(crate) const SWITCH_TIMEOUT_MS: u64 = 60_000;
/// Entries by which a member may be behind when a switch begins.
pub(crate) const SWITCH_LAG_ENTRIES: u64 = 16;
/// Milliseconds for which a switch waits for a member that is further behind.
pub(crate) const SWITCH_CATCH_UP_MS: u64 = 5_000;
/// Milliseconds for which the first attempt to switch holds new requests back, so that the open ones can end.
/// Each further attempt waits twice as long, up to `SWITCH_TIMEOUT_MS`.
pub(crate) const SWITCH_DRAIN_MS: u64 = 500;
/// Milliseconds between two attempts.
pub(crate) const SWITCH_PAUSE_MS: u64 = 3_000;
/// Milliseconds for which a switch waits for the last entry to be applied, and for the virtual addresses to go.
pub(crate) const SWITCH_STEP_MS: u64 = 200;
/// Milliseconds for which a member with new models keeps NETCONF closed, because the switch may follow at once.
pub(crate) const SWITCH_OPENING_MS: u64 = 500;
/// Milliseconds for which NETCONF stays closed if all members offer these models, and none objects.
pub(crate) const SWITCH_LIKELY_OPENING_MS: u64 = 3_000;
/// The least and the most milliseconds between two dry runs that no leader has ordered.
pub(crate) const DRY_RUN_PAUSE_MS: std::ops::RangeInclusive<u64> = 2_000..=60_000;
/// Within these bounds, the pause after a dry run is this many times as long as the run.
pub(crate) const DRY_RUN_PAUSE_FACTOR: u64 = 4;
