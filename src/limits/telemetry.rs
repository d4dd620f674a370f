//! Limits of subscriptions and of gNMI.

/// Subscriptions of one user on a node.
pub(crate) const USER_SUBSCRIPTIONS_MAX: usize = 12_000;
/// Subscriptions on a node.
pub(crate) const NODE_SUBSCRIPTIONS_MAX: usize = 16_000;
/// Bytes of an update that a reader may buffer completely.
pub(crate) const BUFFERED_UPDATE_BYTES_MAX: usize = 64 << 10;
/// Steps, which are mostly bytes, of an update that the task of a session encodes itself.
pub(crate) const SHORT_UPDATE_STEPS: u64 = 16 << 10;
/// Milliseconds for which the data of a failed provider do not count as deleted.
pub(crate) const LAST_ANSWER_MS: u64 = 60_000;
/// Changes in each queue on the way to subscribers. Further ones are combined.
pub(crate) const PUSH_QUEUE_MAX: usize = 256;
/// Milliseconds for which a change waits in such a queue before it is combined with later ones.
pub(crate) const PUSH_QUEUE_MS: u64 = 2_000;
/// Subtrees of one change that are selected again. If there are more, their parents are.
pub(crate) const PUSH_ROOTS_MAX: usize = 1_024;
/// Changed subtrees after which a group tries to select everything again, to share memory with running.
pub(crate) const PUSH_GRAFTS_MAX: usize = 16;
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
/// Receivers of all configured subscriptions.
pub(crate) const CONFIGURED_RECEIVERS_MAX: usize = 128;
/// Milliseconds after which a receiver that has failed is tried again. The pause doubles.
pub(crate) const RECEIVER_PAUSE_MS_MIN: u64 = 250;
/// The longest such pause.
pub(crate) const RECEIVER_PAUSE_MS_MAX: u64 = 4_000;
/// Milliseconds for which an agent that stops waits until its receivers know that.
pub(crate) const LAST_MESSAGE_MS: u64 = 500;
/// Datagrams that a receiver gets in one millisecond. Its socket must hold what it has not read.
pub(crate) const DATAGRAMS_PER_MS: u32 = 16;
/// Bytes of a message that an application delivers. Escaped, it still fits into a line.
pub(crate) const DELIVERED_BYTES_MAX: usize = 1 << 20;
/// Bytes of such a message beyond which only one at a time is in memory.
pub(crate) const SHORT_DELIVERY_BYTES: usize = 16 << 10;
