//! The limits of the socket for applications.

/// Connections of the accounts that may take part as applications.
pub(crate) const APPLICATION_CONNECTIONS_MAX: usize = 256;
/// Connections of all other accounts to the socket for applications.
pub(crate) const APPLICATION_USER_CONNECTIONS_MAX: usize = 64;
/// Connections of one of these other accounts.
pub(crate) const APPLICATION_ACCOUNT_CONNECTIONS_MAX: usize = 16;
/// Applications that a node lists, including the absent ones.
pub(crate) const APPLICATION_RECORDS_MAX: usize = 512;
/// Seconds from the start of a connection of an application to its `attach`.
pub(crate) const APPLICATION_ATTACH_TIMEOUT_S: u64 = 10;
/// Bytes of the name of an application.
pub(crate) const APPLICATION_NAME_BYTES_MAX: usize = 64;
/// Subscriptions, providers, operations and paths of pushed state of one application.
pub(crate) const APPLICATION_PATHS_MAX: usize = 256;
/// The longest deadline, in milliseconds, that an application can request for a validation.
pub(crate) const APPLICATION_DEADLINE_MS_MAX: u64 = 60_000;
/// Bytes of a line from an application.
pub(crate) const APPLICATION_LINE_BYTES_MAX: usize = 4 << 20;
/// Bytes of the id of a request of an application.
pub(crate) const APPLICATION_ID_BYTES_MAX: usize = 256;
/// Requests of one application without a response. Then the agent stops reading from it.
pub(crate) const APPLICATION_REQUESTS_MAX: usize = 16;
/// Bytes from which a message to an application is divided.
pub(crate) const APPLICATION_PART_BYTES: usize = 128 << 10;
/// Milliseconds for which an application can have revisions merged.
pub(crate) const APPLICATION_MERGE_MS_MAX: u64 = 10_000;
/// Requests with changes that an application with `pipeline` gets at once.
pub(crate) const APPLICATION_PIPELINE_MAX: usize = 16;
/// Milliseconds in which it must have answered the last ones. Otherwise it gets one at a time, so
/// that validation requests that become needless can still be withdrawn.
pub(crate) const APPLICATION_PIPELINE_MS: u64 = 20;
/// Revisions that wait for one application. If it is further behind, it gets the whole configuration.
pub(crate) const APPLICATION_BACKLOG_REVISIONS_MAX: usize = 1000;
/// Seconds for which an application may read nothing of a message. Then its connection is closed.
pub(crate) const APPLICATION_WRITE_STALL_S: u64 = 60;
/// Milliseconds that an application has for its last revisions when the node stops.
pub(crate) const APPLICATION_STOP_MS: u64 = 1000;
/// Milliseconds that a provider has for an answer, unless it asks for another time.
pub(crate) const PROVIDER_DEADLINE_MS: u64 = 5000;
/// Open reads that a provider can ask for.
pub(crate) const PROVIDER_PARALLEL_MAX: u64 = 1024;
/// Entries that an ordered provider is asked for at once.
pub(crate) const PROVIDER_CHUNK_ENTRIES_MAX: usize = 1000;
/// Chunks that an ordered provider is asked for, for one page or one table.
pub(crate) const PROVIDER_CHUNKS_MAX: usize = 10_000;
/// Failures of one provider that are logged in a minute.
pub(crate) const PROVIDER_FAILURES_LOGGED: u32 = 3;
/// Milliseconds that an application can ask for as `cache-ms` and `linger-ms`.
pub(crate) const STATE_AGE_MS_MAX: u64 = 86_400_000;
/// Milliseconds that an application has for an rpc or action, unless it asks for another time.
pub(crate) const OPERATION_DEADLINE_MS: u64 = 30_000;
/// Milliseconds that an application can ask for to execute an rpc or action.
pub(crate) const OPERATION_DEADLINE_MS_MAX: u64 = 3_600_000;
/// Open rpcs and actions of the device for one user, unless the session is a recovery session.
pub(crate) const OPERATION_CALLS_MAX: usize = 8;
/// Bytes of the text of a running operation that wait for its client. Further text is left out.
pub(crate) const PROGRESS_BYTES_MAX: usize = 1 << 20;
/// Milliseconds after which a member says that an operation for another member is still running.
pub(crate) const PROGRESS_POLL_MS: u64 = 5_000;
/// Logins that an application has not answered.
pub(crate) const APPLICATION_LOGINS_MAX: usize = 16;
/// Groups that an application can give to a user.
pub(crate) const LOGIN_GROUPS_MAX: usize = 64;
/// Bytes in the name of such a user or group.
pub(crate) const LOGIN_NAME_BYTES_MAX: usize = 255;
/// Failed paths, and deletions, that the agent lists for one application. One entry for each
/// subscription stands for the rest.
pub(crate) const UNAPPLIED_PATHS_MAX: usize = 1000;
/// The changed nodes that are kept for the failed entries of an application. Beyond that, the operational
/// datastore omits these entries as a whole.
pub(crate) const CHANGED_NODES_MAX: usize = 4000;
/// Those of them that the other members get.
pub(crate) const REPORTED_PATHS_MAX: usize = 32;
/// The renamed or moved nodes that the alarm about generated code names.
pub(crate) const NAMED_REPLACEMENTS_MAX: usize = 8;
/// Bytes of the deletions that the agent keeps for one application, to send them again.
pub(crate) const RESENT_BYTES_MAX: usize = 1 << 20;
/// Versions of the configuration that an application may have applied without saying so.
pub(crate) const DEVICE_VERSIONS_MAX: usize = 32;
/// The periodic repairs of a hook for items that has not requested them. Each one may reload a daemon.
pub(crate) const ITEM_REPAIRS_MAX: u32 = 6;
/// The shortest and the longest pause before a repair, in milliseconds.
pub(crate) const REPAIR_PAUSE_MS: std::ops::RangeInclusive<u64> = 1_000..=60_000;
/// A repair delays validations, so the pause after it is this many times as long as the repair.
pub(crate) const REPAIR_COOLDOWN_FACTOR: u64 = 10;
/// The longest such pause, in milliseconds, unless the repair has taken more than half as long.
pub(crate) const REPAIR_COOLDOWN_MS_MAX: u64 = 100_000;
/// Milliseconds for which a repair that is due lets revisions and validations go first.
pub(crate) const REPAIR_DEFER_MS: u64 = 1_000;
/// Milliseconds for which it then holds new validations back, so that the prepared changes can end.
pub(crate) const REPAIR_HOLD_MS: u64 = 100;
/// Ranges of revisions for which the agent knows that no failure of an application concerns them.
pub(crate) const SPARED_RANGES_MAX: usize = 1024;
/// Milliseconds after which a commit without an answer raises an alarm, unless the deadline is longer.
pub(crate) const COMMIT_HANGS_MS: u64 = 30_000;
/// Milliseconds after which the agent learns that a commit delays the validations of its application.
pub(crate) const COMMIT_SLOW_MS: u64 = 100;
/// Milliseconds for which a required application must have failed until its member should not lead.
pub(crate) const APPLICATION_STUCK_MS: u64 = 30_000;
/// Milliseconds for which its commit hook may run until other members are better successors.
pub(crate) const COMMIT_SUSPECT_MS: u64 = 5_000;
/// The restarts of an application that count as a crash loop, if it has never run for long in between.
pub(crate) const CRASH_LOOP_RESTARTS: u32 = 3;
/// Milliseconds without a further restart, after which the earlier ones no longer count.
pub(crate) const CRASH_LOOP_WINDOW_MS: u64 = 60_000;
/// The shortest and the longest time for which the member avoids leading after that, in milliseconds.
pub(crate) const STUCK_BACK_OFF_MS: std::ops::RangeInclusive<u64> = 5_000..=600_000;
/// Milliseconds that another member has to report an outcome, in addition to the deadlines of its
/// applications.
pub(crate) const OUTCOME_REPORT_MS: u64 = 2_000;
/// Requests for an outcome that are open at one member.
pub(crate) const OUTCOME_REQUESTS_MAX: usize = 6;
/// Milliseconds for which a client waits for the reply to another client's request, before it sends one.
pub(crate) const OUTCOME_SHARED_WAIT_MS: u64 = 20;

/// Milliseconds after which an ok that waits for another member begins to watch whether that one has ended.
pub(crate) const OUTCOME_WATCH_MS: u64 = 50;
/// Milliseconds for which `retry-application` waits for the repair.
pub(crate) const RETRY_WAIT_MS: u64 = 20_000;
/// Milliseconds between two writes of the file about applications.
pub(crate) const APPLICATIONS_STORE_MS: u64 = 1_000;
/// Bytes of all paths and reasons that the other members get.
pub(crate) const REPORTED_PATHS_BYTES_MAX: usize = 32 << 10;
/// Milliseconds between two reports about applications, at least.
pub(crate) const APPLICATIONS_REPORT_PAUSE_MS: u64 = 20;
/// The revisions of a confirmed commit by which its confirmation is judged. With more, each failure counts.
pub(crate) const CONFIRMED_REVISIONS_MAX: u64 = 16;
/// Bytes of the cursor that an ordered provider gives to an entry, as JSON. A link must have room for it.
pub(crate) const PROVIDER_CURSOR_BYTES_MAX: usize = 512;
/// Milliseconds for which the withdrawal of a validator waits until the other members know of it.
pub(crate) const WITHDRAWAL_WAIT_MS: u64 = 2000;
