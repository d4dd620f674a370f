//! Checks the properties of `PROTOCOL.md` while a run goes on.

pub(super) mod confirmed;
pub(super) mod electorate;
pub(super) mod feed;
pub(super) mod history;
pub(super) mod isolated_nodes;
pub(super) mod oracle;
pub(super) mod serial_candidate;
pub(super) mod status;
