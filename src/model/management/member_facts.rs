//! The statements of a member about itself, beside its settings (PROTOCOL G5).

use super::view::MemberState;

/// The last statements of a member. Earlier versions state only `addresses`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MemberFacts {
    pub site: Option<String>,
    /// True if it has a site, and could take a vote now.
    pub is_caught_up: bool,
    /// The path of the password in `logins.users`.
    pub password_leaf: Option<String>,
    /// The virtual addresses that it would hold as the leader, separated by commas.
    pub addresses: Option<String>,
    /// The same, unless it has taken them from the cluster. A learner has them, too.
    pub given_addresses: Option<String>,
    /// The addresses that it has taken from the cluster, after a number that grows with each change.
    pub taken_addresses: Option<String>,
    /// True if it is a voter with virtual addresses, and fit to lead.
    pub can_hold_addresses: bool,
}

impl MemberState {
    pub fn site(&self) -> Option<&str> {
        self.facts.as_ref()?.site.as_deref()
    }
}
