//! Carries out the decisions of `application::delivery` for all hooks of this node.
//!
//! `dispatch` passes the calls of the agent to the records in the `registry`. The loops in `action_loop` and
//! `linked` take their actions from a record, and return the answers of the hooks as events.

mod dispatch;
pub(crate) mod enrolment;
pub(crate) mod follower;
pub(crate) mod history;
pub(crate) mod linked;
pub(crate) mod mailbox;
pub(crate) mod masking;
mod order;
pub(crate) mod receipts;
pub(crate) mod record;
pub(crate) mod registry;
pub(crate) mod remembered;
mod reporting;
mod requests;
mod roles;
pub(crate) mod trial;
mod validators;
pub(crate) mod watch;
