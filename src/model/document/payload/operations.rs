//! Says which operations a payload may have.

use crate::datastore::edit::DefaultOperation;
use crate::state::server::Dialect;

/// The rule for the attributes `operation` and `insert` in a payload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operations {
    /// Both attributes are allowed, as in `edit-config`. The value is the default operation.
    Allowed(DefaultOperation),
    /// Like `Allowed`, but the deletion of a leaf-list entry needs its value (RFC 7950, 7.7.9).
    Strict(DefaultOperation),
    /// Both attributes are an `unknown-attribute`, as in `copy-config` and `validate`. The content
    /// is a whole configuration.
    Forbidden,
}

impl Operations {
    /// Returns the rule for the content of `<edit-config>` or `<edit-data>`.
    pub fn for_edit(dialect: Dialect, default: DefaultOperation) -> Self {
        match dialect {
            Dialect::Standard | Dialect::Netopeer2 => Self::Strict(default),
            Dialect::Confd => Self::Allowed(default),
        }
    }

    /// Returns the operation of the nodes that have none of their own.
    pub(in crate::document) fn default_operation(self) -> DefaultOperation {
        match self {
            Self::Allowed(default) | Self::Strict(default) => default,
            Self::Forbidden => DefaultOperation::Replace,
        }
    }
}
