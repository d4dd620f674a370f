//! Carries out the decisions of `app_protocol::delivery` for all hooks of this node.
//!
//! `dispatch` passes the calls of the agent to the records in the `registry`. The loops in `action_loop` and
//! `linked` take their actions from a record, and return the answers of the hooks as events.

pub(crate) mod action_loop;
pub(crate) mod applications_file;
pub(crate) mod background;
mod commit_order;
pub(crate) mod converted_copy;
mod dispatch;
pub(crate) mod history;
pub(crate) mod linked;
pub(crate) mod mailbox;
pub(crate) mod masking;
pub(crate) mod receipts;
pub(crate) mod record;
pub(crate) mod registration;
pub(crate) mod registry;
mod reporting;
mod requests;
mod roles;
mod validators;
