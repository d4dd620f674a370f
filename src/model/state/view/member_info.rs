//! The information that a member reports about itself, in addition to its settings (PROTOCOL G5).

use super::{ClusterState, MemberState};

/// The information that a member has reported last.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MemberInfo {
    pub site: Option<String>,
    /// True if it has a site, and could become a voter now.
    pub is_caught_up: bool,
    /// The path of the password in `logins.users`.
    pub password_leaf: Option<String>,
    /// The virtual addresses that it would hold as the leader, separated by commas.
    pub addresses: Option<String>,
    /// Its virtual addresses, unless it has taken them from the cluster. A learner has them, too.
    pub given_addresses: Option<String>,
    /// The addresses that it has taken from the cluster, after a number that grows with each change.
    pub taken_addresses: Option<String>,
    /// True if it is a voter with virtual addresses, and fit to lead.
    pub can_hold_addresses: bool,
    /// True if it has no addresses that it could set, or has led for some time without them.
    pub misses_addresses: bool,
}

impl MemberState {
    pub fn site(&self) -> Option<&str> {
        self.info.as_ref()?.site.as_deref()
    }

    /// Returns whether the member could serve at the virtual addresses, if it were a voter.
    pub(crate) fn has_addresses(&self) -> bool {
        self.info.as_ref().is_some_and(|info| {
            let lists = [&info.addresses, &info.given_addresses, &info.taken_addresses];
            lists.iter().any(|list| list.is_some()) && !info.misses_addresses
        })
    }
}

impl ClusterState {
    /// Returns the virtual addresses that a present member has.
    pub(crate) fn reported_addresses(&self) -> Option<&String> {
        let mut all = self.members.iter().filter_map(|member| member.info.as_ref());
        all.find_map(|info| info.given_addresses.as_ref().or(info.addresses.as_ref()))
    }

    /// Returns whether clients expect the leader at a virtual address.
    pub(crate) fn uses_addresses(&self) -> bool {
        self.reported_addresses().is_some() || self.left_addresses.is_some()
    }
}
