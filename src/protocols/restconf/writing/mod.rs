//! Parses the bodies and the parameters of requests that change data.

pub mod body;
pub mod commit_options;
pub mod edit;
pub mod patch;
