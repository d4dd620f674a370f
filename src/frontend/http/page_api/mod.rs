//! The requests outside RESTCONF that the web page uses.

pub(super) mod countdown;
pub(super) mod describe;
pub(super) mod draft;
pub(super) mod excluded;
pub(super) mod load;
pub(super) mod progress;
