//! Scripts that some random runs carry out at their end, after the cluster has recovered.

pub(super) mod late_applications;
pub(super) mod leader_handover;
pub(super) mod one_device;
pub(super) mod partial_locks;
pub(super) mod sharing;
pub(super) mod stuck_application;
pub(super) mod upgrade;
pub(super) mod web_logins;
