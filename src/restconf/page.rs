//! Pages of a list: the parameters `after`, `offset` and `limit`.

use super::fault::HttpFault;
use super::query::Query;
use super::uri::selector_of;
use crate::management::path_edit::key_of;
use crate::yang::path::InstanceStep;
use crate::yang::schema::{NodeId, OrderedBy, Schema};
use crate::yang::tree::{Child, Entries, EntriesBuilder, Key, Seed};
use std::num::NonZero;

/// The part of a list that a client asks for.
#[derive(Debug, Clone)]
pub(crate) struct ListPage {
    after: Option<Key>,
    offset: usize,
    limit: usize,
}

/// The entries of a page.
pub(crate) struct CutPage {
    pub(crate) entries: Child,
    /// The number of entries in the whole list.
    pub(crate) count: usize,
    pub(crate) has_more: bool,
}

impl ListPage {
    /// Takes the parameters for the list `node`. Returns `None` if the whole list is wanted.
    pub(super) fn parse(
        schema: &Schema,
        node: NodeId,
        query: &mut Query,
    ) -> Result<Option<Self>, HttpFault> {
        let after = match query.text("after") {
            Some(keys) => {
                let selector = selector_of(schema, node, &keys)?;
                key_of(schema, &InstanceStep { node, selector })
            }
            None => None,
        };
        let offset = query.number::<usize>("offset")?;
        let limit = query.number("limit")?.map(NonZero::<usize>::get);

        if after.is_none() && offset.is_none() && limit.is_none() {
            return Ok(None);
        }
        Ok(Some(Self { after, offset: offset.unwrap_or(0), limit: limit.unwrap_or(usize::MAX) }))
    }

    /// Returns the offset of the next page.
    pub(crate) fn end(&self) -> usize {
        self.offset.saturating_add(self.limit)
    }

    /// Returns this page of a list or leaf-list. The time grows with `offset` and `limit`.
    pub(crate) fn cut(&self, list: &Child) -> Result<CutPage, HttpFault> {
        match list {
            Child::List(entries) => self.cut_entries(entries, Child::List),
            Child::LeafList(values) => self.cut_entries(values, Child::LeafList),
            Child::Leaf(_) | Child::Container(_) | Child::Any(_) => {
                unreachable!("only lists have pages")
            }
        }
    }

    fn cut_entries<V: Clone>(
        &self,
        list: &Entries<V>,
        wrap: fn(Entries<V>) -> Child,
    ) -> Result<CutPage, HttpFault> {
        let following = match &self.after {
            // Only in a sorted list does the key of a deleted entry still have a position.
            Some(key) if list.order() == OrderedBy::User && list.get(key).is_none() => {
                let message = "the entry in after no longer exists: begin with the first page";
                return Err(HttpFault::invalid(message));
            }
            Some(key) => list.iter_after(key),
            None => list.iter(),
        };

        let mut rest = following.skip(self.offset);
        let mut page = EntriesBuilder::new(list.order(), Seed::default());
        for (key, value) in rest.by_ref().take(self.limit) {
            // The keys come from one list, so none is repeated.
            _ = page.push(key.clone(), value.clone());
        }

        Ok(CutPage {
            entries: wrap(page.finish()),
            count: list.len(),
            has_more: rest.next().is_some(),
        })
    }
}
