//! Limits of dynamic subscriptions and of gNMI.

/// Subscriptions of one session, and paths in one Get or Subscribe of gNMI.
pub(crate) const SESSION_SUBSCRIPTIONS_MAX: usize = 1_000;
/// Subscriptions of one user on a node.
pub(crate) const USER_SUBSCRIPTIONS_MAX: usize = 12_000;
/// Subscriptions on a node.
pub(crate) const NODE_SUBSCRIPTIONS_MAX: usize = 16_000;
/// Bytes that the selected data of all subscriptions may take beside running, counted when each begins.
pub(crate) const SELECTED_BYTES_MAX: usize = 1 << 30;
/// Bytes of one update, and of the reply to a Get.
pub(crate) const PUSH_UPDATE_BYTES_MAX: u64 = 64 << 20;
/// Bytes after which an update continues in another piece, or in another notification of gNMI.
pub(crate) const UPDATE_PIECE_BYTES: usize = 32 << 10;
/// Bytes of an update that a reader may hold whole.
pub(crate) const WHOLE_UPDATE_BYTES_MAX: usize = 64 << 10;
/// Bytes of all longer updates that a node holds, so that equal subscriptions can share them.
pub(crate) const SHARED_UPDATES_BYTES_MAX: usize = 32 << 20;
/// Steps, which are mostly bytes, of an update that the task of a session encodes itself.
pub(crate) const SHORT_UPDATE_STEPS: u64 = 16 << 10;
/// Milliseconds of the shortest period.
pub(crate) const PUSH_PERIOD_MS_MIN: u64 = 100;
/// Milliseconds of the shortest period for data of providers.
pub(crate) const PROVIDER_PERIOD_MS_MIN: u64 = 1_000;
/// Milliseconds for which the data of a failed provider do not count as deleted.
pub(crate) const LAST_ANSWER_MS: u64 = 60_000;
/// Milliseconds of a dampening period.
pub(crate) const DAMPENING_MS_MAX: u64 = 3_600_000;
/// Changed nodes that a dampening period remembers.
pub(crate) const CHURN_NODES_MAX: usize = 10_000;
/// Changes in each queue on the way to subscribers. Further ones are combined.
pub(crate) const PUSH_QUEUE_MAX: usize = 256;
/// Milliseconds for which a change waits in such a queue before it is combined with later ones.
pub(crate) const PUSH_QUEUE_MS: u64 = 2_000;
/// Subtrees of one change that are selected again. If there are more, their parents are.
pub(crate) const PUSH_ROOTS_MAX: usize = 1_024;
/// Milliseconds without a read lease after which subscriptions end.
pub(crate) const CUT_OFF_MS: u64 = 3_000;
/// Milliseconds without a read lease after which subscriptions end, if the node has a leader.
pub(crate) const CUT_OFF_WITH_LEADER_MS: u64 = 30_000;
/// Seconds for which a subscription of RESTCONF waits for its GET.
#[cfg(feature = "http")]
pub(crate) const UNCLAIMED_SUBSCRIPTION_S: u64 = 60;
/// Bytes of a Set.
#[cfg(feature = "gnmi")]
pub(crate) const GNMI_SET_BYTES_MAX: usize = 64 << 20;
/// Bytes of any other request of gNMI.
#[cfg(feature = "gnmi")]
pub(crate) const GNMI_REQUEST_BYTES_MAX: usize = 1 << 20;
/// Bytes of a compressed request that are unpacked before they are counted.
#[cfg(feature = "gnmi")]
pub(crate) const GNMI_UNPACKED_STEP_BYTES: u64 = 128 << 10;
/// Responses of one call that wait for its connection, which sends short ones in one write.
#[cfg(feature = "gnmi")]
pub(crate) const GNMI_WAITING_MAX: usize = 16;
/// Steps through the schema for the paths of one request.
#[cfg(feature = "gnmi")]
pub(crate) const GNMI_PATH_STEPS_MAX: u64 = 4 << 20;
