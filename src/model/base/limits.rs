//! The limits of models, data and requests, and those that the other crates have in common.
//!
//! If the configuration file has a setting for a limit, the value here is the default.

/// Bytes of the key values of a new list entry in the configuration. Applications get them again in
/// the path of each changed node below the entry.
pub(crate) const LIST_KEYS_BYTES_MAX: usize = 1024;
/// Paths in the layout of a cluster, each of them node-local or an exception from that.
pub(crate) const LOCAL_PATHS_MAX: usize = 1000;
/// Characters of such a path.
pub(crate) const LOCAL_PATH_CHARS_MAX: usize = 1024;
/// Open NETCONF sessions of one node.
pub const SESSIONS_MAX: usize = 1024;
/// Nested elements in a message, and levels of a data tree. Many XML parsers of clients accept at most
/// 256, so they could not read deeper data.
pub const DEPTH_MAX: usize = 250;

/// Bytes of a list entry that is packed into one text. Each change of it copies and hashes them all.
pub(crate) const PACKED_BYTES_MAX: usize = 1024;

/// Entries of a list inside a packed entry. A search reads them one by one.
pub(crate) const PACKED_ENTRIES_MAX: usize = 16;

/// The entries of a list in an edit are packed in groups of this many.
pub(crate) const ENTRIES_PACKED_TOGETHER: usize = 16;

/// Bytes of an entry that an edit keeps encoded.
pub(crate) const ENCODED_ENTRY_BYTES_MAX: usize = 4 << 10;

/// Bytes of an encoded diff that are decoded and applied at once.
pub(crate) const DIFF_PART_BYTES: usize = 32 << 10;

/// Levels inside a packed entry, where a list and its entries count as two. Its code recurses.
pub(crate) const PACKED_DEPTH_MAX: usize = 16;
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
/// Schema nodes that are visited to find out what a filter reads. This takes less than a millisecond,
/// because the session must not delay others.
pub(crate) const FILTER_ANALYSIS_NODES_MAX: usize = 1 << 10;
/// Schema nodes that the analysis of a filter visits, including those that a step then rejects.
pub(crate) const FILTER_ANALYSIS_VISITS_MAX: usize = 16 << 10;
/// Nested expressions in an analysis, including the `when` expressions of the defaults that they read.
pub(crate) const XPATH_ANALYSIS_DEPTH_MAX: usize = 4 * XPATH_DEPTH_MAX;
/// Escapes for classes, such as `\w`, in a pattern of a filter. Each takes some kilobytes to parse.
pub(crate) const FILTER_PATTERN_CLASSES_MAX: usize = 1024;
/// Bytes of such a pattern, before and after its translation. Each takes up to 150 bytes to parse.
pub(crate) const FILTER_PATTERN_BYTES_MAX: usize = 128 << 10;
/// Bytes of the automaton of such a pattern, and of those that one evaluation keeps.
pub(crate) const FILTER_PATTERN_MEMORY_MAX: usize = 10 << 20;
/// Bytes of a text that an XPath evaluation produces.
pub(crate) const XPATH_TEXT_BYTES_MAX: usize = 16 << 20;
/// Bytes of a message that is parsed on the thread that serves the session, in some tenths of a
/// millisecond. A longer message is parsed on a thread of its own.
pub const SHORT_MESSAGE_BYTES: usize = 32 << 10;
/// Elements of a subtree filter that is evaluated on the thread that serves the session.
pub const SHORT_FILTER_ELEMENTS: usize = 4 << 10;
/// Bytes of a message that does not count against `RECEIVED_BYTES_MAX`. So short messages are
/// always received, whatever others send.
pub const RECEIVED_FREE_BYTES: usize = 64 << 10;
/// Bytes of log after which a snapshot is taken: the maximum.
pub const SNAPSHOT_LOG_BYTES_MAX: u64 = 64 << 20;
/// The stack of the agent's thread in bytes. The recursion of a validation is as deep as the data,
/// and takes from a few hundred bytes to some kilobytes per level. Unused stack takes no memory.
pub const AGENT_STACK_BYTES: usize = 32 << 20;
/// Steps of all XPath evaluations of one validation together. They take about ten seconds.
pub const VALIDATION_STEPS_MAX: u64 = 256 << 20;
/// Steps of a change that is evaluated on the agent's thread, in a few milliseconds. A longer
/// evaluation continues on a thread of its own.
pub const EVALUATION_STEPS_AT_ONCE: u64 = 64 << 10;
/// Nodes that the constraints of a schema read together, about 200 MB. Further constraints are checked on
/// every change.
pub(crate) const VALIDATION_READS_MAX: usize = 2 << 20;
/// Errors that one validation reports.
pub const VALIDATION_ERRORS_MAX: usize = 100;
/// Rounds of validation for data that were written under earlier YANG modules. Each round leaves
/// out the smallest parts that were invalid in the round before. If that is not enough, larger and
/// larger parts are removed. The limit is low in tests, so that they can reach it.
pub(crate) const FITTING_ROUNDS_MAX: u32 = if cfg!(test) { 32 } else { 4_096 };
/// Errors that each of these rounds looks for. The limit is low in tests, so that they can reach
/// it.
pub(crate) const FITTING_ERRORS_MAX: usize = if cfg!(test) { 100 } else { 100_000 };
/// Removed parts that are put back as an attempt, because they may have become valid.
pub(crate) const FITTING_RETURNS_MAX: usize = if cfg!(test) { 10_000 } else { 1_000_000 };
/// Roots in the footprint of one candidate. Beyond this, the deepest roots are replaced by their
/// parents.
pub const FOOTPRINT_ROOTS_MAX: usize = 10_000;
/// Milliseconds that a participant has to answer, unless it registered another deadline.
pub const PARTICIPANT_DEADLINE_MS: u64 = 5_000;
/// Bytes of a `persist-id`.
pub const PERSIST_ID_BYTES_MAX: usize = 1024;
/// Characters of a `transaction-id`, both of the name that a client chooses and of the identifier
/// that the cluster assigns.
pub const TRANSACTION_ID_CHARS_MAX: usize = 64;
/// Characters of a `message-id` that identifies a transaction (RFC 6241, appendix C).
pub const MESSAGE_ID_CHARS_MAX: usize = 4095;
/// Members of a cluster.
pub const MEMBERS_MAX: usize = 64;
/// Seconds for which a join token is valid by default.
pub const JOIN_TOKEN_DEFAULT_S: u32 = 600;
/// The longest validity of a join token in seconds.
pub const JOIN_TOKEN_MAX_S: u32 = 86_400;
/// Rounds of a password hash in running. A hash with more is not used, because every stranger could
/// make the node compute it.
pub const PASSWORD_ROUNDS_MAX: u32 = 100_000;
/// The expected round trip between members in milliseconds, from which the Raft timers follow: the
/// default and the minimum.
pub const ROUND_TRIP_MS: u64 = 25;
/// Milliseconds of one Raft tick.
pub const TICK_MS: u64 = 10;
/// Nodes of a request that are searched for passwords in clear text on the thread that serves the
/// session.
pub const SHORT_EDIT_NODES: usize = 1_000;
/// Passwords in clear text in one request. Each of them takes milliseconds to hash.
pub const CLEAR_PASSWORDS_MAX: usize = 100;
/// Milliseconds that a cause must last before its alarm is raised.
pub(crate) const ALARM_RAISE_MS: u64 = 1_000;
/// Milliseconds that a cause must last if it begins while the node is starting, so that an ordinary
/// start raises no alarm.
pub(crate) const ALARM_START_MS: u64 = 30_000;
/// Milliseconds that a cause must be absent before its alarm is cleared.
pub(crate) const ALARM_CLEAR_MS: u64 = 10_000;
/// Log entries that a member must lack for an alarm. Under full load, almost this many can be on their
/// way to it.
pub(crate) const ALARM_LAG_ENTRIES: u64 = 1_000;
/// The average duration of a durable write in milliseconds above which a disk is too slow for a
/// leader: two heartbeats.
pub const SLOW_DISK_MS: u64 = 100;
/// The average delay of the agent's thread in milliseconds above which it is too slow for a leader:
/// two heartbeats.
pub const SLOW_THREAD_MS: u64 = 100;
/// Bytes of log that are kept in memory for followers that are behind. A follower that is further
/// behind gets a snapshot.
pub(crate) const LOG_TAIL_BYTES: u64 = 32 << 20;
/// Bytes of the name of a node or of a cluster.
pub const NODE_NAME_BYTES_MAX: usize = 64;
/// Classes of users whose rights are kept in compiled form. The rights of others are compiled again.
pub const USER_CLASSES_MAX: usize = 64;
/// Bytes of the compiled rights that the agent keeps for the users who have changed something lately.
pub const KNOWN_RIGHTS_BYTES_MAX: usize = 64 << 20;
/// Bytes of the trees with the data that classes of users may read, as far as they are not shared with
/// the configuration. Beyond this, the tree that was used least recently is dropped. A read that needs
/// a larger tree is refused.
pub(crate) const READABLE_BYTES_MAX: usize = 256 << 20;
/// Milliseconds after which such a tree is dropped if nobody reads it.
pub(crate) const USER_CLASS_KEPT_MS: u64 = 120_000;
/// Rules, rule-lists and groups that are read to find out whether everybody is locked out. If that does
/// not show it, there is no warning.
pub(crate) const LOCKOUT_NAMES_MAX: u64 = 4096;

// Virtual addresses

/// The gate opens for a multiple of these milliseconds.
pub const GATE_STEP_MS: u64 = 50;
/// Milliseconds after its last opening for which the gate applies to an address. The kernel has
/// removed the address by then.
pub(crate) const GATE_GUARD_MS: u64 = 4_000;

// Applications

/// Bytes in the log of the revisions that wait for one application.
pub const APPLICATION_BACKLOG_BYTES_MAX: u64 = 64 << 20;
/// Bytes of memory for the pushed state of all applications, roughly, and for one answer of a provider.
pub(crate) const PUSHED_STATE_BYTES_MAX: usize = 64 << 20;
/// Bytes of a NETCONF request for an rpc or action of the device.
pub const OPERATION_INPUT_BYTES_MAX: usize = 4 << 20;

// The audit trail and traces

/// Bytes of the paths in the line of a commit, and of other text that a user has chosen.
pub const AUDIT_TEXT_BYTES_MAX: usize = 2048;
/// Steps in which the agent's thread compares two revisions for the line of a commit.
pub(crate) const AUDIT_DIFF_STEPS_MAX: u64 = 2048;
/// Bytes of a request, and of a reply, in a trace.
pub(crate) const TRACE_BYTES_MAX: usize = 16 << 10;

// RESTCONF, the web page and the monitor

// The memory budget

/// Bytes that the work on a request reports between two looks at the size of the process.
pub const GROWTH_BYTES_PER_LOOK: usize = 128 << 10;
/// Bytes that a node of an edit or a tree takes besides its value, roughly.
pub(crate) const MEMORY_OF_NODE: usize = 96;
/// The schema nodes whose errors are kept from one answer or push of state.
pub const DROPPED_ERRORS_MAX: usize = 32;
/// The bytes of the mark of a device on one node, with its path, roughly.
pub const MEMORY_OF_MARK: usize = 256;
/// Bytes of memory for an entry in a page, a table or a list of changes, which shares its content with the tree.
pub const MEMORY_OF_LISTED_ENTRY: usize = 128;
/// Bytes that an open session takes, with its connection.
pub(crate) const MEMORY_OF_SESSION: usize = 96 << 10;
/// Bytes that a subscription takes without its data.
pub(crate) const MEMORY_OF_SUBSCRIPTION: usize = 4 << 10;

// NETCONF

/// Bytes of the name of a file for `<url>`.
pub(crate) const URL_NAME_BYTES_MAX: usize = 200;
/// Days before the end of a certificate from which there is an alarm, and from which it is major.
pub(crate) const CERTIFICATE_ALARM_DAYS: [u64; 2] = [30, 7];

// The command line, the failover service and call home

/// The changes that `get-changes` returns.
pub const LISTED_CHANGES_MAX: usize = 100_000;
/// Milliseconds after the last proof of its leadership in which a leader may set a virtual address.
pub const ADDRESS_PERMIT_MS: u64 = 700;
/// Seconds after which the kernel removes an address that was not renewed. There is no shorter time.
pub const ADDRESS_LIFETIME_S: u32 = 1;
/// Milliseconds until such an address is certainly gone. The kernel looks for expired addresses at
/// most once a second, and rounds its timer up.
pub const ADDRESS_GONE_MS: u64 = 2_400;
/// Milliseconds between two renewals of an address.
pub const ADDRESS_RENEWAL_MS: u64 = 200;
/// Milliseconds for which a member at least avoids leading after a failed check or a refused address, and
/// the most to which repetitions double that.
pub(crate) const PROBATION_FIRST_MS: u64 = 5_000;
pub(crate) const PROBATION_MS_MAX: u64 = 600_000;

// A pair of control cards

/// Round trips of silence after which the active card fences its partner. The standby card waits
/// twice as long.
pub(crate) const FENCE_ROUND_TRIPS: u64 = 20;
/// Characters of the whole reason for a failure.
pub(crate) const FENCE_FAILURE_CHARS_MAX: usize = 400;

// Connections between members

/// Characters of an address `HOST:PORT`.
pub(crate) const PEER_ADDRESS_CHARS_MAX: usize = 261;
/// Bytes that wait to be sent to one member on the bulk connection. Beyond this, messages are
/// dropped. A single message is always accepted.
pub(crate) const PEER_BULK_QUEUE_BYTES: usize = 64 << 20;
/// Unauthenticated connections to the listener for members. Beyond this, an older one is closed.
pub const PEER_UNAUTHENTICATED_MAX: usize = 64;

// Reports, requests and state that members share outside the log

/// Alarms that a member reports to the others.
pub(crate) const REPORTED_ALARMS_MAX: usize = 64;

// Dynamic subscriptions and gNMI

/// Bytes for the paths of changed nodes that all dampening periods remember.
pub(crate) const CHURN_BYTES_MAX: usize = 256 << 20;
/// Bytes that the selected data of all subscriptions may take on top of running, counted when each begins.
pub(crate) const SELECTED_BYTES_MAX: usize = 1 << 30;
/// Bytes of all long updates that a node holds, so that equal subscriptions can share them.
pub(crate) const SHARED_UPDATES_BYTES_MAX: usize = 32 << 20;

/// Milliseconds by which two clocks can differ without an alarm.
pub const CLOCK_DIFFERENCE_MS_MAX: u64 = 5_000;

/// Characters of a text of an application. The rest is cut off.
pub const REASON_CHARS_MAX: usize = 1024;
/// Bytes of the secret values that a session or an application remembers, to remove them from texts.
pub(crate) const KNOWN_SECRETS_BYTES_MAX: usize = 256 << 10;
/// Bytes of one such value.
pub(crate) const SECRET_BYTES_MAX: usize = 16 << 10;
