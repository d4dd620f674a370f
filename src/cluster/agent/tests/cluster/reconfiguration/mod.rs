//! Tests of changes of the members, the voters, the leader and the feature level.

pub(super) mod membership;
pub(super) mod promotion;
pub(super) mod transfers;
pub(super) mod upgrade;
