//! Tests of participants and applications that validate changes on several members.

pub(super) mod applications;
pub(super) mod concurrent;
pub(super) mod participants;
pub(super) mod starting;
