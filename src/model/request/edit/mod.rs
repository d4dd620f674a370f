//! Builds edits from paths and differences, and changes the candidate of a session.

pub mod changes;
pub mod draft;
pub mod editing;
pub mod leaf_runs;
pub mod member_changes;
pub mod path_edit;
pub mod undone_commit;
