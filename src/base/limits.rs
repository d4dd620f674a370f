//! The limits of everything that can grow. If the configuration file has a setting for a limit, the
//! value here is the default.

mod address;
mod applications;
mod audit;
mod events;
mod http;
mod logins;
mod memory;
mod netconf;
mod operators;
mod pair;
mod peers;
mod recovery;
mod revoked_keys;
mod sharing;
mod telemetry;
mod upgrades;

use super::LOW_LIMITS;

pub(crate) use {
    address::*, applications::*, audit::*, events::*, http::*, logins::*, memory::*, netconf::*,
    operators::*, pair::*, peers::*, recovery::*, revoked_keys::*, sharing::*, telemetry::*,
    upgrades::*,
};

/// Bytes of the key values of a new list entry in the configuration. Applications get them again in
/// the path of each changed node below the entry.
pub(crate) const LIST_KEYS_BYTES_MAX: usize = 1024;
/// Paths in the layout of a cluster, each of them node-local or an exception from that.
pub(crate) const LOCAL_PATHS_MAX: usize = 1000;
/// Characters of such a path.
pub(crate) const LOCAL_PATH_CHARS_MAX: usize = 1024;
/// Milliseconds after which a member proposes its provisional change again, or checks its view again.
pub(crate) const OWN_DATA_RETRY_MS: u64 = 1000;
/// Open NETCONF sessions of one node.
pub(crate) const SESSIONS_MAX: usize = 1024;
/// Bytes of one NETCONF message. A longer one is refused (`too-big`).
pub(crate) const MESSAGE_BYTES_MAX: usize = 1 << 30;
/// Nested elements in a message, and levels of a data tree. Many XML parsers of clients accept at most
/// 256, so they could not read deeper data.
pub(crate) const DEPTH_MAX: usize = 250;
/// Attributes of one element, including namespace declarations.
pub(crate) const ATTRIBUTES_MAX: usize = 64;
/// Namespace declarations in scope at one place of a message.
pub(crate) const DECLARATIONS_MAX: usize = 256;
/// Namespace declarations in scope at one place of an anydata or anyxml node. The others remain for
/// the elements around it, wherever the node is shown.
pub(crate) const COPIED_DECLARATIONS_MAX: usize = DECLARATIONS_MAX / 2;
/// The declarations that anydata and anyxml nodes repeat, as a multiple of the bytes of the document.
pub(crate) const COPY_GROWTH_MAX: usize = 32;
/// Bytes of the file of one YANG module.
pub(crate) const MODULE_BYTES_MAX: u64 = 128 << 20;
/// Files in and below one directory with YANG modules.
pub(crate) const MODULE_FILES_MAX: usize = 500_000;
/// Schema nodes and `uses` statements of all modules when their groupings are expanded.
pub(crate) const SCHEMA_NODES_MAX: u64 = 4_000_000;
/// Bytes of an XPath expression.
pub(crate) const XPATH_BYTES_MAX: usize = 64 << 10;
/// Nested parentheses, predicates and operators of an XPath expression, and nested evaluations.
pub(crate) const XPATH_DEPTH_MAX: usize = 64;
/// Steps that one XPath evaluation may take. All of them together take some seconds. A step is a
/// node that is visited, an operation, or 16 bytes of text.
pub(crate) const XPATH_STEPS_MAX: u64 = 32 << 20;
/// Nodes that one XPath evaluation holds at a time.
pub(crate) const XPATH_NODES_MAX: usize = 4 << 20;
/// Schema nodes that are visited to find out what an XPath expression reads. This takes about a
/// tenth of a second.
pub(crate) const XPATH_ANALYSIS_NODES_MAX: usize = 128 << 10;
/// The same for a filter. This takes less than a millisecond, because the session must not delay
/// others.
pub(crate) const FILTER_ANALYSIS_NODES_MAX: usize = 1 << 10;
/// Bytes of a text that an XPath evaluation produces.
pub(crate) const XPATH_TEXT_BYTES_MAX: usize = 16 << 20;
/// Unanswered requests of one session. Beyond this, the node stops reading from the session.
pub(crate) const REQUESTS_IN_FLIGHT_MAX: usize = 64;
/// Bytes of received messages of one session that wait to be processed. Beyond this, the node stops
/// reading from the session.
pub(crate) const READ_AHEAD_BYTES: usize = 1 << 20;
/// Bytes of a message that is parsed on the thread that serves the session, in some tenths of a
/// millisecond. A longer message is parsed on a thread of its own.
pub(crate) const SHORT_MESSAGE_BYTES: usize = 32 << 10;
/// Steps of a filter that is evaluated on the thread that serves the session, in some tenths of a
/// millisecond.
pub(crate) const SHORT_FILTER_STEPS: u64 = 4 << 10;
/// Elements of a subtree filter that is evaluated on the thread that serves the session.
pub(crate) const SHORT_FILTER_ELEMENTS: usize = 4 << 10;
/// Milliseconds of processor time that a filter gets on a thread for medium filters. If it needs
/// more, it starts again on a thread for long filters.
pub(crate) const MEDIUM_FILTER_MS: u64 = 20;
/// Milliseconds of processor time that a filter may take.
pub(crate) const FILTER_BUDGET_MS: u64 = 1_000;
/// The limit of real time for a filter, counted from its start, as a multiple of its budget of
/// processor time. On a busy machine, a filter gets little processor time, and its client must
/// still get an answer.
pub(crate) const FILTER_CLOCK_BUDGETS: u32 = 10;
/// Milliseconds of real time that a filter may take in any case, however small its budget is.
pub(crate) const FILTER_CLOCK_MS_MIN: u64 = 10_000;
/// Long filters of one user that wait for a thread. More are refused.
pub(crate) const FILTERS_WAITING_MAX: usize = 128;
/// Long filters that are evaluated at the same time, even if there are more processors. Each of
/// them can need 200 MB.
pub(crate) const COSTLY_FILTERS_MAX: usize = 8;
/// Long messages that are parsed at the same time.
pub(crate) const MESSAGES_PARSED_MAX: usize = 16;
/// Bytes of memory for messages of all clients and members that were received and are not processed
/// yet. An edit of 300 MB fits.
pub(crate) const RECEIVED_BYTES_MAX: usize = 512 << 20;
/// Bytes of a message that does not count against `RECEIVED_BYTES_MAX`. So short messages are
/// always received, whatever others send.
pub(crate) const RECEIVED_FREE_BYTES: usize = 64 << 10;
/// The part of `RECEIVED_BYTES_MAX` that is reserved for administrators and members: 4 means a
/// quarter.
pub(crate) const RECEIVED_ADMINISTRATORS_PART: usize = 4;
/// Seconds until the client of a new session must have sent its `<hello>`.
pub(crate) const HELLO_TIMEOUT_S: u64 = 60;
/// Refused keys on one SSH connection. Clients offer all keys that they have.
pub(crate) const SSH_REFUSED_KEYS_MAX: usize = 64;
/// Wrong passwords on one SSH connection.
pub(crate) const SSH_AUTH_ATTEMPTS_MAX: usize = 6;
/// SSH connections that are not authenticated yet. Beyond this, an older one is closed.
pub(crate) const SSH_UNAUTHENTICATED_MAX: usize = 64;
/// Authenticated SSH connections without a session. Beyond this, the oldest one is closed. Clients
/// that use one connection for several sessions leave it open between them.
pub(crate) const SSH_IDLE_MAX: usize = 1024;
/// Sessions that are reserved for administrators. The same number is reserved for administrators at
/// the local socket. If the limit of sessions is low, fewer are reserved.
pub(crate) const ADMISSION_RESERVED_SESSIONS: usize = 16;
/// Sources with reserved connections, because a client from there has authenticated before. Beyond
/// this, the oldest source is forgotten.
pub(crate) const ADMISSION_KNOWN_SOURCES_MAX: usize = 1024;
/// Unauthenticated connections of such a source that are never closed to make room for others.
pub(crate) const ADMISSION_RESERVED_PLACES: usize = 4;
/// File descriptors that are reserved for the log, snapshots, YANG modules and connections to
/// members.
pub(crate) const RESERVED_FILES: usize = 128;
/// Milliseconds without a refused or closed connection, after which the next one is logged again.
pub(crate) const ADMISSION_EPISODE_MS: u64 = 60_000;
/// Seconds until an SSH connection must be authenticated.
pub(crate) const SSH_AUTH_TIMEOUT_S: u64 = 60;
/// The minimum length of an RSA host key in bits (RFC 8332, 5.1). It corresponds to a security
/// strength of 112 bits.
pub(crate) const SSH_RSA_BITS_MIN: u32 = 2048;
/// Events that wait for the agent's thread. Beyond this, senders have to wait.
pub(crate) const AGENT_QUEUE_MAX: usize = 4096;
/// Events that the agent processes between two durable writes.
pub(crate) const AGENT_BATCH_MAX: usize = 512;
/// Bytes of one log record.
pub(crate) const LOG_RECORD_BYTES_MAX: usize = 1 << 30;
/// Bytes of one log entry, and so the size of one transaction. A larger one is refused (`too-big`).
/// The limit is low in tests, so that they can reach it.
pub(crate) const LOG_ENTRY_BYTES_MAX: usize = if LOW_LIMITS { 1 << 20 } else { 256 << 20 };
/// The minimum size of a preallocated log segment in bytes. A record that is longer than a segment
/// gets its own segment.
pub(crate) const LOG_SEGMENT_BYTES_MIN: u64 = 64 << 10;
/// The maximum size of a preallocated log segment in bytes.
pub(crate) const LOG_SEGMENT_BYTES_MAX: u64 = 16 << 20;
/// Bytes of log after which a snapshot is taken: the minimum. It is lower on a very small file
/// system.
pub(crate) const SNAPSHOT_LOG_BYTES_MIN: u64 = 2 << 20;
/// Bytes of log after which a snapshot is taken: the maximum.
pub(crate) const SNAPSHOT_LOG_BYTES_MAX: u64 = 64 << 20;
/// Log entries after which a snapshot is taken. At its start, a node reads about 50 000 entries per
/// second.
pub(crate) const SNAPSHOT_ENTRIES: u64 = 16_384;
/// The size of a snapshot divided by this value is the number of log entries until the next one, if
/// that is more than `SNAPSHOT_ENTRIES`. Writing this many bytes costs as much as reading one entry
/// again.
pub(crate) const SNAPSHOT_BYTES_PER_ENTRY: u64 = 2 << 10;
/// The minimum reserve on the disk in bytes. The reserve is used to recover from a full disk. It is
/// smaller on a very small file system.
pub(crate) const STORAGE_RESERVE_BYTES_MIN: u64 = 1 << 20;
/// The maximum reserve on the disk in bytes.
pub(crate) const STORAGE_RESERVE_BYTES_MAX: u64 = 64 << 20;
/// Bytes of the reserve that are left for Raft votes and for log entries that end sessions. When
/// only these are left, changes that only remove data are refused too.
pub(crate) const STORAGE_LAST_BYTES: u64 = 256 << 10;
/// The length up to which a member stores an entry although there may be no room for a snapshot
/// after it. Such an entry can delete data, which frees space.
pub(crate) const SHORT_ENTRY_BYTES: u64 = 64 << 10;
/// Milliseconds for which a member waits for room for the next log entry, before it requests a
/// snapshot instead.
pub(crate) const SHORTAGE_MS: u64 = 5_000;
/// Bytes of the reserve that are left for the member's own term and vote. When only these are left,
/// the member accepts no entries.
pub(crate) const LOG_LAST_BYTES: u64 = 16 << 10;
/// Maximum size of a recording of the agent's inputs (`--record`).
pub(crate) const RECORDING_BYTES_MAX: usize = 1 << 30;
/// Milliseconds that clients wait for a snapshot to free a part of the log, if the disk would be
/// full without it.
pub(crate) const STORAGE_WAIT_MS: u64 = 5_000;
/// The longest usual pause in milliseconds while a message arrives. After a longer one, the rest of
/// the message may have been held up in the network.
pub(crate) const ARRIVAL_PAUSE_MS: u64 = 60_000;
/// The stack of the agent's thread in bytes. The recursion of a validation is as deep as the data,
/// and takes from a few hundred bytes to some kilobytes per level. Unused stack takes no memory.
pub(crate) const AGENT_STACK_BYTES: usize = 32 << 20;
/// Steps of all XPath evaluations of one validation together. They take about ten seconds.
pub(crate) const VALIDATION_STEPS_MAX: u64 = 256 << 20;
/// Steps of a change that is evaluated on the agent's thread, in a few milliseconds. A longer
/// evaluation continues on a thread of its own.
pub(crate) const EVALUATION_STEPS_AT_ONCE: u64 = 64 << 10;
/// Evaluations that run at the same time on threads of their own. More have to wait.
pub(crate) const EVALUATIONS_MAX: usize = 2;
/// The number of times that a change is evaluated on a thread of its own, if other changes modify
/// running during the evaluation. During the last attempt, all other changes wait.
pub(crate) const EVALUATIONS_BESIDE_MAX: u32 = 3;
/// Nodes that the constraints of a schema read together, about 200 MB. Further constraints are checked on
/// every change.
pub(crate) const VALIDATION_READS_MAX: usize = 2 << 20;
/// Errors that one validation reports.
pub(crate) const VALIDATION_ERRORS_MAX: usize = 100;
/// Rounds of validation for data that were written under earlier YANG modules. Each round leaves
/// out the smallest parts that were invalid in the round before. If that is not enough, larger and
/// larger parts are removed. The limit is low in tests, so that they can reach it.
pub(crate) const FITTING_ROUNDS_MAX: u32 = if cfg!(test) { 32 } else { 4_096 };
/// Errors that each of these rounds looks for. The limit is low in tests, so that they can reach
/// it.
pub(crate) const FITTING_FAULTS_MAX: usize = if cfg!(test) { 100 } else { 100_000 };
/// Removed parts that are put back as an attempt, because they may have become valid.
pub(crate) const FITTING_RETURNS_MAX: usize = if cfg!(test) { 10_000 } else { 1_000_000 };
/// Steps of all these rounds together. They take about forty seconds.
pub(crate) const FITTING_STEPS_MAX: u64 = 4 * VALIDATION_STEPS_MAX;
/// Roots in the footprint of one candidate. Beyond this, the deepest roots are replaced by their
/// parents.
pub(crate) const FOOTPRINT_ROOTS_MAX: usize = 10_000;
/// Changes that wait for an open vote or an evaluation.
pub(crate) const TX_QUEUE_MAX: usize = 4096;
/// Changes with the same voters that are voted on at the same time. More have to wait.
pub(crate) const VOTES_STACKED_MAX: usize = 256;
/// The number of times that other changes can make the vote on a change void. During its next vote,
/// all other changes wait.
pub(crate) const VOTES_OVERTAKEN_MAX: u32 = 2;
/// Milliseconds before the leader's timeout at which a member gives up a question that its
/// participants have not answered.
pub(crate) const VOTE_MARGIN_MS: u64 = 2_000;
/// Milliseconds for which the log keeps the registration of an application that has disconnected.
pub(crate) const VOTER_AWAY_MS: u64 = 60_000;
/// Milliseconds for which votes wait for a member with applications whose connection was lost.
pub(crate) const VOTER_RECONNECT_MS: u64 = 200;
/// Milliseconds within which an application must have given its last answer to be asked about a
/// change before the earlier ones are accepted.
pub(crate) const VOTER_QUICK_MS: u64 = 50;
/// Milliseconds that a participant has to answer, unless it registered another deadline.
pub(crate) const PARTICIPANT_DEADLINE_MS: u64 = 5_000;
/// Seconds that participants have to process the configuration after a start. Then NETCONF opens
/// even if some of them have not finished.
pub(crate) const PARTICIPANT_START_TIMEOUT_S: u64 = 600;
/// Seconds that a node waits at its end for a participant to finish the calls that it has received.
pub(crate) const PARTICIPANT_STOP_TIMEOUT_S: u64 = 30;
/// Calls that wait for one participant. A participant that is further behind gets the newest
/// configuration as a whole instead.
pub(crate) const PARTICIPANT_CALLS_MAX: usize = 4096;
/// Participants of one node.
pub(crate) const PARTICIPANTS_MAX: usize = 1024;
/// Bytes of a `persist-id`.
pub(crate) const PERSIST_ID_BYTES_MAX: usize = 1024;
/// Characters of a `transaction-id`, both of the name that a client chooses and of the identifier
/// that the cluster assigns.
pub(crate) const TRANSACTION_ID_CHARS_MAX: usize = 64;
/// Characters of a `message-id` that identifies a transaction (RFC 6241, appendix C).
pub(crate) const MESSAGE_ID_CHARS_MAX: usize = 4095;
/// Members of a cluster.
pub(crate) const MEMBERS_MAX: usize = 64;
/// Seconds for which a join token is valid by default.
pub(crate) const JOIN_TOKEN_DEFAULT_S: u32 = 600;
/// The longest validity of a join token in seconds.
pub(crate) const JOIN_TOKEN_MAX_S: u32 = 86_400;
/// Bytes of a reply that are collected before they are handed to the transport: two SSH packets of
/// 32 KiB, less some space for the header of the chunk and for the last entry, which can exceed the
/// limit.
pub(crate) const REPLY_CHUNK_BYTES: usize = 63 << 10;
/// Bytes of entries in one message between members. A longer entry gets a message of its own.
pub(crate) const RAFT_MESSAGE_BYTES: u64 = 1 << 20;
/// Bytes of a log entry. A longer one is not part of the Raft message but travels beside it
/// (PROTOCOL F12). The limit is low in tests, so that they cover both ways.
pub(crate) const RAFT_LARGE_BYTES: usize = if LOW_LIMITS { 256 } else { 1 << 20 };
/// Bytes of Raft messages from one member that wait until the long entries before them are decoded.
/// Beyond this, messages are dropped, and Raft sends them again. A single one is always accepted.
/// The limit is low in tests, so that they reach it.
pub(crate) const RAFT_WAITING_BYTES_MAX: usize = if LOW_LIMITS { 4096 } else { 256 << 20 };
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
/// Seconds without any progress after which a write to a client fails. A slow client is served, a
/// blocked one is disconnected.
pub(crate) const WRITE_STALL_TIMEOUT_S: u64 = 600;
/// Seconds that a session has to answer its open requests when the node stops.
pub(crate) const DRAIN_TIMEOUT_S: u64 = 10;
/// Seconds that a session waits for the agent to confirm its end, and that a transport waits until
/// its last bytes are sent.
pub(crate) const SESSION_END_TIMEOUT_S: u64 = 30;
/// Seconds without an acknowledgement of TCP after which an SSH connection is closed.
pub(crate) const SSH_DEAD_PEER_S: u32 = 60;
/// Seconds of silence after which an SSH client gets a keep-alive of TCP, and between two of them.
pub(crate) const SSH_KEEPALIVE_S: u64 = 15;
/// Bytes of the identification string of an SSH client (RFC 4253, 4.2).
pub(crate) const SSH_VERSION_BYTES_MAX: u64 = 255;
/// Bytes of a client's proposal of algorithms that count for the choice of host keys.
pub(crate) const SSH_PROPOSAL_BYTES_MAX: u32 = 35_000;
/// Seconds that the choice of host keys waits for this proposal.
pub(crate) const SSH_PROPOSAL_WAIT_S: u64 = 5;
/// Characters of the logged reason for a failed negotiation. It quotes the client.
pub(crate) const SSH_LOGGED_CHARS_MAX: usize = 1000;
/// Open channels of one SSH connection.
pub(crate) const SSH_CHANNELS_MAX: usize = 128;
/// Packets of one SSH channel that wait for its session. Beyond this, the node stops reading from
/// the connection.
pub(crate) const SSH_INPUT_PACKETS_MAX: usize = 4096;
/// Sources of failed SSH authentication that are remembered. The source with the oldest failure is
/// forgotten first.
pub(crate) const SSH_BACKOFF_SOURCES_MAX: usize = 4096;
/// Log lines about failed logins within `STRANGER_LINE_MS`.
pub(crate) const FAILED_LOGINS_LOGGED: u32 = 100;
/// The longest delay in milliseconds before the next password from the same source is checked.
pub(crate) const SSH_BACKOFF_MS_MAX: u64 = 8_000;
/// Bytes of a password. A longer one is rejected without a check.
pub(crate) const PASSWORD_BYTES_MAX: usize = 1024;
/// Rounds of a password hash in running. A hash with more is not used, because every stranger could
/// make the node compute it.
pub(crate) const PASSWORD_ROUNDS_MAX: u32 = 100_000;
/// Local accounts that are looked up at the same time.
pub(crate) const ACCOUNT_LOOKUPS_MAX: usize = 4;
/// Local connections that wait for the look-up of their account. Further ones are closed.
pub(crate) const ACCOUNT_LOOKUPS_WAITING_MAX: usize = 64;
/// Connections of `[tcp]` whose client is not known yet. Further ones are closed.
pub(crate) const TCP_WAITING_MAX: usize = 64;
/// The time in which such a connection must have sent its header line.
pub(crate) const TCP_HEADER_TIMEOUT_S: u64 = 10;
/// The length of that line, which can list many groups.
pub(crate) const TCP_HEADER_BYTES_MAX: u64 = 16 << 10;
/// The time for which a commit for another member waits for the applications of that member.
pub(crate) const OTHER_MEMBER_APPLIES_MS: u64 = 5000;
/// Seconds that such a connection waits for its turn, and for each answer of the name service.
pub(crate) const ACCOUNT_LOOKUP_TIMEOUT_S: u64 = 10;
/// Bytes of an answer of the name service. It lists all members of the groups of an account.
pub(crate) const ACCOUNT_LOOKUP_BYTES_MAX: u64 = 16 << 20;
/// Bytes of a file that the operator provides: configuration, keys, authorized keys.
pub(crate) const OPERATOR_FILE_BYTES_MAX: u64 = 1 << 20;
/// Milliseconds between two log lines of a kind that any stranger can cause. The lines in between
/// are counted.
pub(crate) const STRANGER_LINE_MS: u64 = 60_000;
/// Warnings or errors from one place in the code within `STRANGER_LINE_MS`.
pub(crate) const REPEATED_LINES_MAX: u64 = 200;
/// Characters of a name or version that another node states about itself, when it is logged.
pub(crate) const STRANGER_NAME_CHARS_MAX: usize = NODE_NAME_BYTES_MAX;
/// Seconds that a node that wants to join waits for a member to accept its request, and then for
/// the answer.
pub(crate) const JOIN_TIMEOUT_S: u64 = 60;
/// The default for the seconds after which a cluster with seeds removes a silent learner.
pub(crate) const LEARNER_TIMEOUT_S: u64 = 300;
/// Milliseconds for which a member must be silent before a node with its name replaces it.
pub(crate) const REPLACE_SILENCE_MS: u64 = 1_000;
/// The least length of the secret of a cluster. Whoever answers at the address of a seed can test guesses offline.
pub(crate) const SEED_SECRET_BYTES_MIN: usize = 32;
/// The expected round trip between members in milliseconds, from which the Raft timers follow: the
/// default and the minimum.
pub(crate) const ROUND_TRIP_MS: u64 = 25;
/// Milliseconds that a read waits for a read lease by default (PROTOCOL M2).
pub(crate) const READ_WAIT_MS: u64 = 1_000;
/// The number of such waits while there is a leader, which may be busy with a large change. Many
/// clients wait 30 seconds for an answer.
pub(crate) const READ_WAITS_FOR_LEADER: u32 = 20;
/// Milliseconds after which a read index is requested again (PROTOCOL F43): the shortest election
/// timeout.
pub(crate) const READ_INDEX_AGAIN_MS: u64 = 250;
/// Requests for a read index that are on their way at the same time. More reads wait for the next
/// one.
pub(crate) const READ_INDEX_QUESTIONS_MAX: u64 = 8;
/// Milliseconds of one Raft tick.
pub(crate) const TICK_MS: u64 = 10;
/// Ticks between two beats of an idle leader.
pub(crate) const BEAT_TICKS: u64 = KEEPALIVE_MS / TICK_MS;
/// Missed ticks that Raft gets at once. After a pause, a member must not stand for election before
/// it could receive the messages of a leader.
pub(crate) const TICKS_AT_ONCE: u64 = 8;
/// Milliseconds between two `Keepalive` messages of a member to the leader.
pub(crate) const KEEPALIVE_MS: u64 = 50;
/// The duration of a read lease in milliseconds: a member may answer reads for this long without a
/// new answer of the leader.
pub(crate) const LEASE_MS: u64 = 150;
/// Seconds of silence after which the sessions of a member lose their locks and confirmed commits.
pub(crate) const SESSION_LEASE_S: u64 = 30;
/// Milliseconds after an election during which a leader ignores requests to transfer leadership.
pub(crate) const LEADER_STAYS_MS: u64 = 250;
/// Milliseconds of silence after which a member may be dead: a learner is not promoted to a voter, and
/// a change that has timed out passes the required applications of the member.
pub(crate) const VOTE_SILENCE_MS: u64 = 10 * KEEPALIVE_MS;
/// Milliseconds that a learner waits for its promotion, if another learner can soon be promoted
/// together with it.
pub(crate) const SECOND_LEARNER_WAIT_MS: u64 = 2_000;
/// Nodes of a request that are searched for passwords in clear text on the thread that serves the
/// session.
pub(crate) const SHORT_EDIT_NODES: usize = 1_000;
/// Passwords in clear text in one request. Each of them takes milliseconds to hash.
pub(crate) const CLEAR_PASSWORDS_MAX: usize = 100;
/// Milliseconds that the agent may be busy with one step without a line in the log.
pub(crate) const HANG_MS: u64 = 3_000;
/// Milliseconds between two looks at the causes of alarms.
pub(crate) const ALARM_LOOK_MS: u64 = 1_000;
/// Milliseconds that a cause must last before its alarm is raised (CLUSTER I1).
pub(crate) const ALARM_RAISE_MS: u64 = 1_000;
/// The same for a cause that begins while the node is starting, so that an ordinary start raises
/// no alarm.
pub(crate) const ALARM_START_MS: u64 = 30_000;
/// Milliseconds that a cause must be absent before its alarm is cleared (CLUSTER I1).
pub(crate) const ALARM_CLEAR_MS: u64 = 10_000;
/// Log entries that a member must lack for an alarm. Under full load, almost this many can be on their
/// way to it.
pub(crate) const ALARM_LAG_ENTRIES: u64 = 1_000;
/// Milliseconds that a request waits for a leader.
pub(crate) const NO_LEADER_WAIT_MS: u64 = 5_000;
/// Milliseconds after which a request without an outcome is sent again.
pub(crate) const RESEND_MS: u64 = 1_000;
/// The same for a long request. It is only lost with the connection, and then it is sent again at
/// once.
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
/// Milliseconds that a member has to vote, in addition to the deadlines of its participants.
pub(crate) const PREPARE_TIMEOUT_MS: u64 = 10_000;
/// The average duration of a durable write in milliseconds above which a disk is too slow for a
/// leader: two heartbeats.
pub(crate) const SLOW_DISK_MS: u64 = 100;
/// The average duration of a flush in microseconds below which a disk counts as fast.
pub(crate) const FAST_FLUSH_US: u64 = 1_000;
/// The average delay of the agent's thread in milliseconds above which it is too slow for a leader:
/// two heartbeats.
pub(crate) const SLOW_THREAD_MS: u64 = 100;
/// Milliseconds that a new leader leads before it may transfer leadership because it is slow
/// itself.
pub(crate) const LEAD_AT_LEAST_MS: u64 = 10_000;
/// Milliseconds that a leader whose process ends tries to transfer leadership: two election
/// timeouts.
pub(crate) const HAND_OVER_MS: u64 = 1_000;
/// Milliseconds after which a prepared change without a decision is aborted.
pub(crate) const PREPARE_LEASE_MS: u64 = 60_000;
/// Milliseconds for which the status shows that another member refused the connection: several
/// attempts to connect.
pub(crate) const REFUSAL_COUNTS_MS: u64 = 5_000;
/// Milliseconds after which a diverged member reports its state again.
pub(crate) const DIVERGED_AGAIN_MS: u64 = 1_000;
/// Milliseconds for which such a report is valid.
pub(crate) const DIVERGED_COUNTS_MS: u64 = 3_000;
/// Milliseconds between two resyncs of a member whose data diverge repeatedly.
pub(crate) const REBUILD_PAUSE_MS: u64 = 10_000;
/// Milliseconds after which a quarantined member asks again to be replaced by a new incarnation.
pub(crate) const QUARANTINED_AGAIN_MS: u64 = 1_000;
/// Milliseconds that a removed node waits before it ends, if it could not join again at its start.
/// A supervisor restarts the node, but gives up a service that ends too often.
pub(crate) const REJOIN_PAUSE_MS: u64 = 10_000;
/// Files with the data of a diverged member. Beyond this, the oldest one is deleted.
pub(crate) const DIVERGED_FILES_MAX: usize = 2;
/// Files with the data as they were before they were converted to new YANG modules. Beyond this,
/// the oldest one is deleted.
pub(crate) const FORMER_FILES_MAX: usize = 2;
/// Files with the configuration that a node had before it joined a cluster. Beyond this, the oldest
/// one is deleted.
pub(crate) const DISCARDED_FILES_MAX: usize = 4;
/// Bytes that an external data converter may write.
pub(crate) const CONVERTED_BYTES_MAX: u64 = 1 << 30;
/// Seconds that a data converter may take by default.
pub(crate) const DATA_CONVERTER_TIMEOUT_S: u64 = 60;
/// Milliseconds that a new leader waits for members to report the age of a confirmed commit, and
/// that a member waits for a leader after its start before it continues without one.
pub(crate) const START_WAIT_MS: u64 = 5_000;
/// Milliseconds after which the commit index is written separately, if no other write has taken it
/// to the disk.
pub(crate) const COMMIT_INDEX_MS: u64 = 500;
/// Bytes of log that are kept in memory for followers that are behind. A follower that is further
/// behind gets a snapshot.
pub(crate) const LOG_TAIL_BYTES: u64 = 32 << 20;
/// Bytes of the name of a node or of a cluster.
pub(crate) const NODE_NAME_BYTES_MAX: usize = 64;
/// Sessions at the local socket that can be opened before the node is ready.
pub(crate) const EARLY_SESSIONS_MAX: usize = 64;
/// Commits in the history that are shown to operators.
pub(crate) const HISTORY_SHOWN_MAX: usize = 100;

/// Rules and rule-lists in `/nacm`, together.
pub(crate) const NACM_RULES_MAX: usize = 100_000;
/// Classes of users whose rights are kept in compiled form. The rights of others are compiled again.
pub(crate) const USER_CLASSES_MAX: usize = 64;
/// Bytes of the compiled rights that the agent keeps for the users who have changed something lately.
pub(crate) const KNOWN_RIGHTS_BYTES_MAX: usize = 64 << 20;
/// Bytes of the trees with the data that classes of users may read, as far as they are not shared with
/// the configuration. Beyond this, the tree that was used least recently is dropped. A read that needs
/// a larger tree is refused.
pub(crate) const READABLE_BYTES_MAX: usize = 256 << 20;
/// Milliseconds after which such a tree is dropped if nobody reads it.
pub(crate) const USER_CLASS_KEPT_MS: u64 = 120_000;
/// Rules, rule-lists and groups that are read to find out whether everybody is locked out. If that does
/// not show it, there is no warning.
pub(crate) const LOCKOUT_NAMES_MAX: u64 = 4096;
/// Committed changes of one origin that it has not applied yet. The leader logs older ones in its place,
/// while the history still has their users.
pub(crate) const UNLOGGED_CHANGES_MAX: usize = 256;
/// Log lines about denied requests of one user within `STRANGER_LINE_MS`.
pub(crate) const DENIALS_LOGGED: u32 = 200;
/// Milliseconds that a log line waits for the reader of the log. Then lines are dropped until it reads
/// again.
pub(crate) const LOG_READER_WAIT_MS: i32 = 50;
