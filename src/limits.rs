//! The limits of connections, sessions, queues and threads.
//!
//! If the configuration file has a setting for a limit, the value here is the default.

mod admission;
mod applications;
mod http;
mod logins;
mod operators;
mod peers;
mod telemetry;

pub(crate) use {
    admission::*, applications::*, http::*, logins::*, operators::*, peers::*, telemetry::*,
};

use quorate_model::base::limits::NODE_NAME_BYTES_MAX;
use quorate_model::base::limits::VALIDATION_STEPS_MAX;

/// Seconds for finding the addresses of a name. With the defaults of resolv.conf, two dead name servers
/// cost 10 s for each name that is tried.
pub(crate) const LOOKUP_S: u64 = 60;
/// Milliseconds that a name server has before its last answer is used for a member or a seed.
pub(crate) const LOOKUP_HEAD_START_MS: u64 = 100;
/// Names whose last answer is kept, and lookups at once.
pub(crate) const NAMES_MAX: usize = 256;
/// Addresses of one name that are tried.
pub(crate) const ADDRESSES_MAX: usize = 32;
/// Milliseconds that an address has alone, before the next one is tried too (RFC 8305, 5).
pub(crate) const NEXT_ADDRESS_MS: u64 = 250;

/// The stack of a thread for long computations, in bytes. Without optimization, the deepest pattern
/// in the deepest filter needs more than the usual 2 MiB. Unused stack takes no memory.
pub(crate) const COMPUTATION_STACK_BYTES: usize = 4 << 20;
/// Steps of a filter that is evaluated on the thread that serves the session, in some tenths of a
/// millisecond.
pub(crate) const SHORT_FILTER_STEPS: u64 = 4 << 10;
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
/// Seconds until the client of a new session must have sent its `<hello>`.
pub(crate) const HELLO_TIMEOUT_S: u64 = 60;
/// Refused keys on one SSH connection. Clients offer all keys that they have.
pub(crate) const SSH_REFUSED_KEYS_MAX: usize = 64;
/// Wrong passwords on one SSH connection.
pub(crate) const SSH_AUTH_ATTEMPTS_MAX: usize = 6;
/// Seconds until an SSH connection must be authenticated.
pub(crate) const SSH_AUTH_TIMEOUT_S: u64 = 60;
/// The minimum length of an RSA host key in bits (RFC 8332, 5.1). It corresponds to a security
/// strength of 112 bits.
pub(crate) const SSH_RSA_BITS_MIN: u32 = 2048;
/// Events that wait for the agent's thread. Beyond this, senders have to wait.
pub(crate) const AGENT_QUEUE_MAX: usize = 4096;
/// Events that the agent processes between two durable writes.
pub(crate) const AGENT_BATCH_MAX: usize = 512;
/// The maximum size of a preallocated log segment in bytes.
pub(crate) const LOG_SEGMENT_BYTES_MAX: u64 = 16 << 20;
/// Bytes of log after which a snapshot is taken: the minimum. It is lower on a very small file
/// system.
pub(crate) const SNAPSHOT_LOG_BYTES_MIN: u64 = 2 << 20;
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
/// The length up to which a member stores an entry although there may be no space for a snapshot
/// after it. Such an entry can delete data, which frees space.
pub(crate) const SHORT_ENTRY_BYTES: u64 = 64 << 10;
/// Bytes of the reserve that are left for the member's own term and vote. When only these are left,
/// the member accepts no entries.
pub(crate) const LOG_LAST_BYTES: u64 = 16 << 10;
/// Maximum size of a recording of the agent's inputs (`--record`).
pub(crate) const RECORDING_BYTES_MAX: usize = 1 << 30;
/// Milliseconds that clients wait for a snapshot to free a part of the log, if the disk would be
/// full without it.
pub(crate) const STORAGE_WAIT_MS: u64 = 5_000;
/// Steps of the search for the valid part of data under new models. They take about forty seconds.
pub(crate) const FITTING_STEPS_MAX: u64 = 4 * VALIDATION_STEPS_MAX;
/// Seconds that a node waits at its end for a participant to finish the calls that it has received.
pub(crate) const PARTICIPANT_STOP_TIMEOUT_S: u64 = 30;
/// Calls that wait for one participant. A participant that is further behind gets the newest
/// configuration as a whole instead.
pub(crate) const PARTICIPANT_CALLS_MAX: usize = 4096;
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
/// Log lines about failed logins within `LOG_RATE_WINDOW_MS`.
pub(crate) const FAILED_LOGINS_LOGGED: u32 = 100;
/// The longest delay in milliseconds before the next password from the same source is checked.
pub(crate) const SSH_BACKOFF_MS_MAX: u64 = 8_000;
/// Bytes of a password. A longer one is rejected without a check.
pub(crate) const PASSWORD_BYTES_MAX: usize = 1024;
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
/// Seconds that such a connection waits in the queue, and for each answer of the name service.
pub(crate) const ACCOUNT_LOOKUP_TIMEOUT_S: u64 = 10;
/// Bytes of an answer of the name service. It lists all members of the groups of an account.
pub(crate) const ACCOUNT_LOOKUP_BYTES_MAX: u64 = 16 << 20;
/// Bytes of a file that the operator provides: configuration, keys, authorized keys.
pub(crate) const OPERATOR_FILE_BYTES_MAX: u64 = 1 << 20;
/// Milliseconds between two log lines of a kind that any client can cause. The lines in between
/// are counted.
pub(crate) const LOG_RATE_WINDOW_MS: u64 = 60_000;
/// Warnings or errors from one place in the code within `LOG_RATE_WINDOW_MS`.
pub(crate) const REPEATED_LINES_MAX: u64 = 200;
/// Characters of a name or version that another node reports about itself, when it is logged.
pub(crate) const LOGGED_NAME_CHARS_MAX: usize = NODE_NAME_BYTES_MAX;
/// Seconds that a node that wants to join waits for a member to accept its request, and then for
/// the answer.
pub(crate) const JOIN_TIMEOUT_S: u64 = 60;
/// The default for the seconds after which a cluster with seeds removes a silent learner.
pub(crate) const LEARNER_TIMEOUT_S: u64 = 300;
/// The least length of the secret of a cluster. A host at the address of a seed can test guesses offline.
pub(crate) const SEED_SECRET_BYTES_MIN: usize = 32;
/// Waits of a read for a lease while there is a leader, which may be busy with a large change. Many
/// clients wait 30 seconds for an answer.
pub(crate) const READ_WAITS_FOR_LEADER: u32 = 20;
/// Waits of a read during an election, which takes seconds if members are throttled. By default, a change
/// of running waits just as long.
pub(crate) const READ_WAITS_FOR_ELECTION: u32 = 5;
/// Milliseconds that the agent may be busy with one step without a line in the log.
pub(crate) const HANG_MS: u64 = 3_000;
/// Milliseconds between two checks of the causes of alarms.
pub(crate) const ALARM_POLL_MS: u64 = 1_000;

/// Seconds that a flip waits for the votes of a site, and then for its leader.
pub(crate) const FLIP_STEP_S: u64 = 10;

/// Milliseconds that the status of the cluster waits for the alarms of all devices.
pub(crate) const STATUS_ALARMS_MS: u64 = 2_000;
/// The average duration of a flush in microseconds below which a disk counts as fast.
pub(crate) const FAST_FLUSH_US: u64 = 1_000;
/// Milliseconds that a leader whose process ends tries to transfer leadership: two election
/// timeouts.
pub(crate) const HAND_OVER_MS: u64 = 1_000;
/// Files with the data of a diverged member. Beyond this, the oldest one is deleted.
pub(crate) const DIVERGED_FILES_MAX: usize = 2;
/// Files with the data as they were before they were converted to new YANG modules. Beyond this,
/// the oldest one is deleted.
pub(crate) const PREVIOUS_FILES_MAX: usize = 2;
/// Files with the configuration that a node had before it joined a cluster. Beyond this, the oldest
/// one is deleted.
pub(crate) const DISCARDED_FILES_MAX: usize = 4;
/// Bytes that an external data converter may write.
pub(crate) const CONVERTED_BYTES_MAX: u64 = 1 << 30;
/// Seconds that a data converter may take by default.
pub(crate) const DATA_CONVERTER_TIMEOUT_S: u64 = 60;
/// Log lines about denied requests of one user within `LOG_RATE_WINDOW_MS`.
pub(crate) const DENIALS_LOGGED: u32 = 200;
/// Milliseconds that a log line waits for the reader of the log. Then lines are dropped until it reads
/// again.
pub(crate) const LOG_READER_WAIT_MS: i32 = 50;

// Virtual addresses

/// Milliseconds before the end of a permit at which the connections to the addresses are closed.
pub(crate) const VIP_CLOSE_MARGIN_MS: u64 = 100;
/// Milliseconds by which a follower delays the answer to a repeated report of `quorate attend`.
pub(crate) const VIP_FOLLOWER_DELAY_MS: u64 = 200;
/// Milliseconds by which a leader delays that answer. The delay shortens the permit.
pub(crate) const VIP_HOLDER_DELAY_MS: u64 = 40;
/// Milliseconds of a permit whose proof is as new as usual.
pub(crate) const VIP_FRESH_PERMIT_MS: u64 = 550;

// The audit trail and traces

/// Bytes of a line for syslog, without its header. By default, rsyslog takes 8096 with it.
pub(crate) const SYSLOG_LINE_BYTES_MAX: usize = 7 << 10;
/// Lines that wait for one syslog receiver.
pub(crate) const SYSLOG_QUEUE_MAX: usize = 4096;
/// Bytes after which no more lines join those that are sent together over TCP or TLS.
pub(crate) const SYSLOG_BATCH_BYTES: usize = 1 << 20;
/// Connections that may break over the same lines. A receiver may hang up because of one of them.
pub(crate) const SYSLOG_SENDS_MAX: usize = 2;
/// Milliseconds for which a syslog receiver may be silent while it is called or written to.
pub(crate) const SYSLOG_TIMEOUT_MS: u32 = 10_000;
/// Milliseconds between two attempts to reach a syslog receiver.
pub(crate) const SYSLOG_RETRY_MS: u64 = 1_000;
/// Milliseconds for which an agent that stops waits for its syslog receivers.
pub(crate) const SYSLOG_FLUSH_MS: u64 = 1_000;
/// Bytes of delivered lines that are sent again if the receiver resets the connection. This is twice
/// the default buffer of a socket.
pub(crate) const SYSLOG_REPEATED_BYTES_MAX: usize = 256 << 10;

// Events and subscriptions

/// Milliseconds after which a stored event is durable.
pub(crate) const EVENT_SYNC_MS: u64 = 1_000;
/// The further milliseconds for the events of sessions and commits.
pub(crate) const EVENT_BATCH_MS: u64 = 59_000;
/// Milliseconds for which a request or a snapshot waits until earlier events are stored.
pub(crate) const EVENT_WAIT_MS: u64 = 10_000;
/// Milliseconds for which the events of commits collect while there is no subscriber.
pub(crate) const EVENT_COLLECT_MS: u64 = 5;
/// The newest records of the event log that are also in memory.
pub(crate) const EVENT_RING_MAX: usize = 1_024;
/// Events after `startTime` among which a replay looks for one with exactly this time.
pub(crate) const EVENT_SEARCH_MAX: usize = 1_024;
/// Milliseconds by which an event of one member can be dated ahead of the clock, so that it is later
/// than the event before it.
pub(crate) const EVENT_AHEAD_MS_MAX: u64 = 1_000;
/// Milliseconds after which a session stops filtering events, and looks for requests.
pub(crate) const EVENT_TIME_SLICE_MS: u64 = 5;

// The memory budget

/// The lowest setting for the budget, in MiB.
pub(crate) const MEMORY_MIB_MIN: u64 = 32;
/// Bytes of the budget for the program itself, at least: its code, threads and models.
pub(crate) const MEMORY_OF_PROGRAM: u64 = 16 << 20;
/// Bytes that the program needs beyond those which it has when its models are compiled.
pub(crate) const MEMORY_AFTER_MODELS: u64 = 8 << 20;
/// Bytes of a control group that stay free for the pages of the program file, but at most a quarter of it.
/// With fewer, the kernel reads a plain release build again and again.
pub(crate) const MEMORY_OF_PAGES: u64 = 16 << 20;
/// Page faults after which a child near the memory limit counts as starving. A start from the disk has a few hundred.
pub(crate) const STARVED_PAGE_FAULTS: u64 = 2_000;
/// Bytes that a read may copy without being counted. They belong to the memory of its session.
pub(crate) const READ_COPY_FREE_BYTES: usize = 64 << 10;
/// Bytes of memory for one change in a reply, with its path and its values.
pub(crate) const MEMORY_OF_CHANGE: usize = 400;
/// The time after which the copy of a read no longer keeps other reads waiting, if there is memory for both.
pub(crate) const READ_COPY_EXCLUSIVE_MS: u64 = 1000;
/// Seconds for which a read waits until other reads have released their copies.
pub(crate) const READ_COPY_WAIT_S: u64 = 10;
/// Bytes that a compilation of models takes in any case, for each byte of their texts, and for each node.
pub(crate) const COMPILATION_BYTES_OF_PROCESS: u64 = 8 << 20;
pub(crate) const COMPILATION_BYTES_OF_TEXT_BYTE: u64 = 7;
pub(crate) const COMPILATION_BYTES_OF_NODE: u64 = 900;
/// Bytes by which the work on a request may let the process grow even if memory is short.
pub(crate) const FREE_GROWTH_BYTES: u64 = 1 << 20;
/// The time for which one snapshot waits for memory, in all. Then it goes on, because the log grows.
pub(crate) const SNAPSHOT_PAUSES_MS_MAX: u64 = 2000;
/// The time for which a large import waits for a snapshot in a small budget, or a snapshot for such an import.
pub(crate) const IMPORT_LOCK_WAIT_MS_MAX: u64 = 60_000;
/// The least bytes that are divided into shares, however large the models are.
pub(crate) const MEMORY_USABLE_MIN: u64 = 16 << 20;
/// The largest budget in which the allocator saves memory instead of time.
pub(crate) const FRUGAL_BUDGET_MAX: u64 = 256 << 20;
/// Milliseconds between two requests to the allocator for its unused memory.
pub(crate) const MEMORY_RELEASE_PAUSE_MS: u64 = 100;
/// Milliseconds for which a client may read nothing while memory is tight. Its reply keeps an old
/// revision in memory.
pub(crate) const TIGHT_STALL_MS: u64 = 2_000;
/// Bytes of one file with earlier revisions. Only whole files are freed.
pub(crate) const SPILL_FILE_BYTES_MAX: u64 = 4 << 20;
/// Bytes of an earlier revision that is not worth a write to the disk.
pub(crate) const SPILL_SHORT_BYTES: usize = 512;
/// Limits the earlier revisions in a snapshot, and those in spill files, to the size of the file
/// system divided by this number.
pub(crate) const HISTORY_DISK_DIVISOR: u64 = 32;

// NETCONF
/// Bytes of the edits in the private candidate of a NETCONF session.
pub(crate) const PRIVATE_CANDIDATE_BYTES_MAX: usize = 256 << 20;
/// Bytes of edits that a private candidate may take, whatever the others have.
pub(crate) const SMALL_CANDIDATE_BYTES: usize = 64 << 10;
/// Files in the directory for `<url>`.
pub(crate) const URL_FILES_MAX: usize = 1_000;
/// Addresses at which `/netconf-server` listens, and managers that it calls, each.
pub(crate) const CONFIGURED_ENDPOINTS_MAX: usize = 64;
/// Bytes of a file with certificates, a key or revocation lists.
pub(crate) const CERTIFICATE_FILE_BYTES_MAX: u64 = 16 << 20;

// A pair of control cards

/// Seconds that the fence may take by default. A power switch needs several.
pub(crate) const FENCE_TIMEOUT_S: u64 = 60;
/// The highest setting for that time.
pub(crate) const FENCE_TIMEOUT_S_MAX: u64 = 600;
/// Milliseconds before a reply asks again for the active member, while the leader is not active yet.
pub(crate) const ACTIVE_RETRY_MS: u64 = 20;
/// Seconds for which a card with an absence check waits for its partner after a start, by default.
pub(crate) const PARTNER_WAIT_S: u64 = 60;
/// The range of that wait.
pub(crate) const PARTNER_WAIT_S_RANGE: std::ops::RangeInclusive<u64> = 5..=3_600;
/// Bytes at the end of the standard error of a fence that explain its failure.
pub(crate) const FENCE_STDERR_BYTES_MAX: usize = 300;

// Fallback, witnesses, takeover and backup

/// The number of earlier lineages whose members a node still notifies of its takeover.
pub(crate) const PREVIOUS_LINEAGES_MAX: usize = 16;
/// Seconds for which a command waits for a snapshot, or until the agent has started again.
pub(crate) const COMMAND_WAIT_S: u64 = 120;
/// Milliseconds after which a command says that it waits for the agent.
pub(crate) const COMMAND_NOTICE_MS: u64 = 3_000;
/// Milliseconds without output after which a long command shows its progress on a terminal.
pub(crate) const PROGRESS_DELAY_MS: u64 = 500;
/// Milliseconds between two updates of that progress. A slow serial console must keep up with them.
pub(crate) const PROGRESS_INTERVAL_MS: u64 = 250;
/// Seconds for which a member tries to join one that takes over.
pub(crate) const FOLLOW_WAIT_S: u64 = 120;
/// Milliseconds after which a node gives up a `rejoin`, and goes on with its own data.
pub(crate) const REJOIN_WAIT_MS: u64 = 15_000;

// The list of revoked SSH keys

/// Bytes of the file.
pub(crate) const REVOKED_KEYS_BYTES_MAX: u64 = 8 << 20;
/// Milliseconds within which two writes can give a file the same time.
pub(crate) const FILE_TIME_STEP_MS: u64 = 2_000;

// Reports, requests and state that members share outside the log

/// Milliseconds between two checks of a member for changes of the alarms that it reports.
pub(crate) const REPORT_POLL_MS: u64 = 500;
/// Bytes of the replicated state of one application, encoded. Each push sends all of them.
pub(crate) const COPY_BYTES_MAX: usize = 4 << 20;
/// Milliseconds for which a push on a joining node waits for the data of the cluster.
pub(crate) const COPY_JOIN_WAIT_MS: u64 = 60_000;

// A switch to new models

/// Milliseconds that the sessions have for their last replies when a node starts again by itself.
pub(crate) const RESUME_FINISH_MS: u64 = 50;
/// Seconds for which such a node waits until its previous threads have released the data directory.
pub(crate) const RESUME_WAIT_S: u64 = 30;
/// Bytes of the log from which a snapshot makes this start faster.
pub(crate) const RESUME_LOG_BYTES: u64 = 64 << 10;
/// Bytes of the texts of all modules that a member sends to another one.
pub(crate) const MODEL_TEXTS_BYTES_MAX: usize = 256 << 20;
/// Modules that an offer names.
pub(crate) const OFFER_NAMES_MAX: usize = 16;
/// Parts of the configuration that the result of a dry run names.
pub(crate) const LOSS_PARTS_MAX: usize = 8;
/// Characters of the path and the reason of such a part.
pub(crate) const LOSS_PART_CHARS_MAX: usize = 400;

/// The messages that wait for one trace. Further ones are left out, and counted.
pub(crate) const TRACE_MESSAGES_MAX: usize = 1024;
/// The bytes of these messages. A trace shows no message that has more than half of them.
pub(crate) const TRACE_BYTES_MAX: usize = 512 << 10;
/// The requests whose responses a trace can show with their data.
pub(crate) const TRACE_REQUESTS_MAX: usize = 256;
/// The traces of applications that a node serves at once.
pub(crate) const TRACES_MAX: usize = 4;

/// The devices of one `quorate mock`.
#[cfg(feature = "kit")]
pub(crate) const MOCK_DEVICES_MAX: u16 = 500;
/// The errors of one file that a mock names.
#[cfg(feature = "kit")]
pub(crate) const MOCK_ERRORS_LISTED_MAX: usize = 20;
/// The invalid nodes that a mock leaves out one by one, before it gives up a configuration.
#[cfg(feature = "kit")]
pub(crate) const MOCK_REPAIRS_MAX: usize = 1000;
/// The bytes of state that a mock pushes at once.
#[cfg(feature = "kit")]
pub(crate) const MOCK_CHUNK_BYTES: usize = 1 << 20;
/// The files below the folder of a mock that it looks at, and the replies in one file.
#[cfg(feature = "kit")]
pub(crate) const MOCK_FILES_MAX: usize = 20_000;
/// Folders whose compiled models stay in the user's cache.
#[cfg(feature = "kit")]
pub(crate) const MOCK_CACHED_FOLDERS_MAX: usize = 16;
/// How often `quorate models compare` halves a set of typedefs and groupings that it cannot compile.
#[cfg(feature = "kit")]
pub(crate) const DEFINITION_SPLITS_MAX: usize = 64;
/// Bytes of a file with compiled models.
pub(crate) const COMPILED_MODELS_BYTES_MAX: u64 = 512 << 20;
/// The agent saves that file only if the disk has this many times the space that it and the log need.
pub(crate) const COMPILED_MODELS_SPACE_FACTOR: u64 = 2;

/// The longest time for which `await-reply` waits until a client takes its reply.
pub(crate) const REPLY_WAIT_S: u64 = 30;
/// The time that a transport then gets to send the bytes in its own buffers.
pub(crate) const REPLY_TRANSPORT_MS: u64 = 200;
/// The notifications for only one session that wait for one of its subscriptions.
pub(crate) const DIRECT_EVENTS_MAX: usize = 16;
/// The targets for call home that all applications of a node can set.
pub(crate) const CALL_HOME_TARGETS_MAX: usize = 64;
/// The longest time in such a target.
pub(crate) const CALL_HOME_SECONDS_MAX: u64 = 86_400;
