//! Changes of the members and of their roles, and the recovery from their loss.

pub(super) mod disaster;
pub(super) mod founding;
pub(super) mod members;
pub(super) mod roles;
pub(super) mod seeds;
pub(super) mod separation;
