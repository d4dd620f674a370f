//! Small files outside the log: those of the operator, keys, and the markers of a pair.

pub(crate) mod key_material;
pub(crate) mod lone_start;
pub(crate) mod operator_file;
pub(crate) mod plain_files;
