//! Packs the entries of a long list while it is parsed.

use super::Payload;
use crate::base::limits::ENTRIES_PACKED_TOGETHER;
use crate::datastore::edit::EntryPacker;
use crate::request::edit::path_edit::key_path;
use crate::yang::tree::ContainerRef;

impl<'p> Payload<'p, '_> {
    /// Packs the last children of the innermost node, if it has many.
    pub(super) fn pack_newest(&mut self) {
        let Some(older) = self.top.children.len().checked_sub(ENTRIES_PACKED_TOGETHER) else {
            return;
        };

        let seed = self.running.map(|tree| tree.seed).unwrap_or_default();
        let packer = EntryPacker { schema: self.schema, seed, stored: self.stored() };
        packer.pack(self.top.children.split_at_mut(older).1);
    }

    /// Returns the content that the innermost node has in running, if all keys above it are known.
    fn stored(&self) -> Option<ContainerRef<'p>> {
        self.running?.content_at(&key_path(self.schema, &self.path()).0)
    }
}
