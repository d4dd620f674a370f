//! Puts a page together from the chunks of an ordered provider.

use super::pages::PageRequest;
use super::provider::ReadError;
use crate::app_protocol::state::ProvidedState;
use crate::app_protocol::state::loss::StateLoss;
use crate::app_protocol::state::paging::{ChunkExtent, EntryCursor, ListChunk};
use crate::app_protocol::state::tree::size;
use crate::limits::PROVIDER_CHUNK_ENTRIES_MAX;
use crate::runtime::memory;
use quorate_model::base::steps::Steps;
use quorate_model::nacm::readable::Readable;
use quorate_model::nacm::rights::Rights;
use quorate_model::request::instances::content_at;
use quorate_model::state::operational::device::DeviceMarks;
use quorate_model::yang::build::{add_entry, position_key};
use quorate_model::yang::path::{InstancePath, Selector};
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{Child, ChildRef, ContainerRef, Key, ListRef, Tree};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A page while its chunks arrive.
pub(super) struct PageBuilder {
    pub(super) request: PageRequest,
    rights: Option<Arc<Rights>>,
    pub(super) entries: Option<Child>,
    /// The number of `entries`.
    len: usize,
    /// The entry behind which the page begins, while the chunks before it pass.
    pub(super) sought: Option<Key>,
    /// The cursors of `entries`.
    cursors: BTreeSet<EntryCursor>,
    /// The keys in `entries`, by those in the last chunk. They differ in a list without keys.
    added: BTreeMap<Key, Key>,
    pub(super) marks: DeviceMarks,
    pub(super) loss: Option<StateLoss>,
    bytes: usize,
    /// The number of readable entries so far, with those before the offset.
    pub(super) seen: usize,
    /// The last of `entries`, with its cursor.
    pub(super) last: Option<(Selector, EntryCursor)>,
    pub(super) has_more: bool,
}

impl PageBuilder {
    pub(super) fn new(request: PageRequest, rights: Option<Arc<Rights>>) -> Self {
        Self {
            request,
            rights,
            entries: None,
            len: 0,
            sought: None,
            cursors: BTreeSet::new(),
            added: BTreeMap::new(),
            marks: DeviceMarks::default(),
            loss: None,
            bytes: 0,
            seen: 0,
            last: None,
            has_more: false,
        }
    }

    /// Returns the size of the next chunk, after the provider has sent so many entries.
    pub(super) fn next_limit(&self, received: usize) -> usize {
        // Some entries were hidden, invalid or too early, and many more may be.
        if received > self.seen || self.sought.is_some() {
            return PROVIDER_CHUNK_ENTRIES_MAX;
        }

        // One more entry shows whether there is a next page.
        let needed = self.request.offset.saturating_add(self.request.limit).saturating_add(1);
        needed.saturating_sub(self.seen).min(PROVIDER_CHUNK_ENTRIES_MAX)
    }

    /// Adds the readable entries of the answer to `chunk`.
    pub(super) fn add(
        &mut self,
        schema: &Schema,
        chunk: &ListChunk,
        mut tree: Tree,
        extent: &ChunkExtent,
    ) -> Result<(), ReadError> {
        let mut sent = extent.cursors.values();
        if chunk.after.as_ref().is_some_and(|after| sent.any(|it| it.json == after.json)) {
            return Err(ReadError::Stuck);
        }

        if let Some(rights) = &self.rights {
            let readable = Readable::new(rights, &tree, None, &Steps::only(u64::MAX));
            tree = readable.map(|readable| readable.tree).unwrap_or_default();
        }
        let readable = entries_at(schema, tree.root.as_ref(), &chunk.parent, chunk.list);
        let Some(readable) = readable else { return Ok(()) };

        let mut last = None;
        for (key, entry) in readable.iter() {
            if self.sought.is_some() {
                self.sought.take_if(|sought| sought == key);
                continue;
            }

            let cursor = extent.cursors.get(key).ok_or(ReadError::Stuck)?;
            if self.cursors.contains(cursor) {
                return Err(ReadError::Stuck);
            }
            if self.len == self.request.limit {
                self.has_more = true;
                break;
            }

            self.seen += 1;
            if self.seen > self.request.offset {
                add_entry(schema, tree.seed, chunk.list, &mut self.entries, entry.to_owned())
                    .map_err(|_repeated| ReadError::Stuck)?;
                let has_keys = !schema.keys(chunk.list).is_empty();
                let own = if has_keys { key.clone() } else { position_key(self.len) };
                self.added.insert(key.clone(), own);
                self.len += 1;
                self.bytes += size(ChildRef::Container(entry)) + cursor.json.len();
                self.cursors.insert(cursor.clone());
                last = Some((entry, cursor));
            }
        }

        if let Some((entry, cursor)) = last {
            self.last = Some((schema.selector_of(chunk.list, entry), cursor.clone()));
        }
        if self.bytes > memory::shares().state() {
            return Err(ReadError::TooLong(ReadError::SMALLER_PAGES));
        }
        Ok(())
    }

    /// Adds the error of an answer, and the marks of those of its entries that are in the page.
    pub(super) fn with_notes(mut self, chunk: &ListChunk, state: ProvidedState) -> Self {
        let added = std::mem::take(&mut self.added);
        for (mut path, mark) in state.report.marks {
            if let Some((_, Some(key))) = path.0.get_mut(chunk.parent.0.len())
                && let Some(own) = added.get(key)
            {
                key.clone_from(own);
                self.marks.insert(path, mark);
            }
        }
        self.loss = self.loss.or(state.loss);
        self
    }
}

pub(super) fn entries_at<'a>(
    schema: &Schema,
    root: ContainerRef<'a>,
    parent: &InstancePath,
    list: NodeId,
) -> Option<ListRef<'a>> {
    content_at(schema, root, &parent.0)?.list(list)
}
