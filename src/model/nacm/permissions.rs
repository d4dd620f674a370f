//! The accesses that the rules can permit at a path, so that a form offers no control in vain.

use super::cursor::RuleCursor;
use super::rights::Rights;
use super::rule::Access;
use crate::yang::path::{InstancePath, Selector};
use serde::Serialize;

/// The accesses to a node. For a whole list, they are those to at least one entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Permissions {
    /// True if any part of the node may be read.
    pub read: bool,
    pub create: bool,
    pub update: bool,
    pub delete: bool,
    /// True if the entries of this list can differ in their permissions.
    pub by_entry: bool,
}

impl Permissions {
    pub const ALL: Self =
        Self { read: true, create: true, update: true, delete: true, by_entry: false };

    /// Returns these permissions without any right to write.
    #[must_use]
    pub fn read_only(self) -> Self {
        Self { create: false, update: false, delete: false, ..self }
    }
}

impl Rights {
    /// Returns the permissions at a path. They follow from the rules alone, so they reveal no data.
    /// Those of the root say whether the user may write anywhere.
    pub fn permissions(&self, path: &InstancePath) -> Permissions {
        let Some((last, ancestors)) = path.0.split_last() else {
            let all = Permissions::ALL;
            return if self.are_read_only() { all.read_only() } else { all };
        };

        let mut cursor = RuleCursor::top(self);
        let mut is_hidden = false;
        for step in ancestors {
            cursor.enter_selected(step.node, &step.selector);
            is_hidden |= cursor.hides(step.node);
        }

        let node = last.node;
        let is_entry = last.selector != Selector::None;
        let by_entry = !is_entry && cursor.has_entry_rules(node);
        cursor.enter_selected(node, &last.selector);

        let somewhere = |access| {
            let whole = if is_entry {
                cursor.uniform_in_entry(access, node)
            } else {
                cursor.uniform(access, node)
            };
            whole != Some(false)
        };
        let may = |access| if by_entry { somewhere(access) } else { cursor.may(access, node) };
        let has_content = self.schema.type_of(node).is_none();
        let shows_content = has_content && !cursor.hides(node) && somewhere(Access::Read);

        Permissions {
            read: !is_hidden
                && (may(Access::Read) && (by_entry || !cursor.hides(node)) || shows_content),
            create: may(Access::Create),
            update: may(Access::Update),
            delete: may(Access::Delete),
            by_entry,
        }
    }
}
