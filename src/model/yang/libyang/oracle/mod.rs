//! Lets tests compare our validation and XPath evaluation with those of libyang.

pub(super) mod compiled_context;
pub(super) mod data_errors;
pub(super) mod data_tree;
pub(crate) mod xpath_oracle;
