//! The setting that an operator chooses for the whole cluster.

/// The rule that says which members must have a change before the client gets ok (PROTOCOL,
/// Policies).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, serde::Serialize, serde::Deserialize)]
pub enum Policy {
    /// Every member that can answer reads has applied the change.
    #[default]
    Synchronous,
    /// The change is committed, that is, a majority has stored it, and the origin has applied it.
    Majority,
    /// Every member is reachable, agrees to the change, and has applied it.
    FullySynchronous,
}

impl Policy {
    /// All policies, the default first.
    pub const ALL: [Self; 3] = [Self::Synchronous, Self::Majority, Self::FullySynchronous];

    /// Returns the name of the policy in the YANG module of the cluster and in commands.
    pub fn name(self) -> &'static str {
        match self {
            Self::Synchronous => "synchronous",
            Self::Majority => "majority",
            Self::FullySynchronous => "fully-synchronous",
        }
    }
}
