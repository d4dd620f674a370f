//! Pages of a list: the parameters `after`, `cursor`, `offset`, `limit`, `order` and `sublist-limit`.

use crate::restconf::error::HttpError;
use crate::restconf::query::Query;
use crate::restconf::uri::selector_of;
use quorate_model::request::edit::path_edit::key_of;
use quorate_model::request::instances::in_natural_order;
use quorate_model::state::operational::page_window::PageWindow;
use quorate_model::yang::path::{InstanceStep, Selector};
use quorate_model::yang::print::LateDefaults;
use quorate_model::yang::schema::{NodeId, OrderedBy, Schema};
use quorate_model::yang::tree::{
    Child, ChildRef, Container, ContainerRef, Entries, EntriesBuilder, EntriesRef, Key, KeyPath,
    Seed, Text, TreeValue,
};
use std::num::NonZero;

/// The part of a list that a client asks for.
#[derive(Debug, Clone)]
pub struct ListPage {
    after: Option<Key>,
    /// The values of the keys in `after`, if the entries have keys.
    pub after_keys: Option<Vec<Text>>,
    /// The position in the list of an ordered provider, from the link of the previous page.
    pub cursor: Option<String>,
    pub offset: usize,
    pub limit: usize,
    /// True if numbers inside keys are sorted by their value.
    pub is_natural: bool,
}

/// The entries of a page.
pub struct CutPage {
    pub entries: Child,
    /// The number of entries in the whole list.
    pub count: usize,
    pub has_more: bool,
}

impl ListPage {
    /// Takes the parameters for the list `node`. Returns `None` if the whole list is wanted.
    pub(in crate::restconf) fn parse(
        schema: &Schema,
        node: NodeId,
        query: &mut Query,
    ) -> Result<Option<Self>, HttpError> {
        let selector = match query.text("after") {
            Some(keys) => selector_of(schema, node, &keys)?,
            None => Selector::None,
        };
        let step = InstanceStep { node, selector };
        let after = key_of(schema, &step);
        let after_keys =
            if let Selector::Keys(values) = step.selector { Some(values) } else { None };

        let cursor = query.text("cursor");
        if cursor.is_some() && after.is_some() {
            return Err(HttpError::invalid("cursor cannot be used with after"));
        }

        let offset = query.number::<usize>("offset")?;
        let limit = query.number("limit")?.map(NonZero::<usize>::get);

        let is_natural = query.one_of("order", &[("natural", ())])?.is_some();
        if is_natural && after.is_some() {
            return Err(HttpError::invalid("with order, use offset instead of after"));
        }
        if after.is_none() && cursor.is_none() && offset.is_none() && limit.is_none() && !is_natural
        {
            return Ok(None);
        }

        let offset = offset.unwrap_or(0);
        Ok(Some(Self {
            after,
            after_keys,
            cursor,
            offset,
            limit: limit.unwrap_or(usize::MAX),
            is_natural,
        }))
    }

    /// Returns the offset of the next page.
    pub fn end(&self) -> usize {
        self.offset.saturating_add(self.limit)
    }

    pub(super) fn window(&self, list: KeyPath) -> PageWindow {
        let (after, is_natural) = (self.after.clone(), self.is_natural);
        PageWindow { list, after, positions: self.offset..self.end(), is_natural }
    }

    /// Returns the number of entries that `cut` holds at once.
    pub fn entries_held(&self, list: &Child) -> usize {
        match list {
            Child::List(entries) if self.is_natural => entries.len(),
            Child::List(entries) => entries.len().min(self.limit),
            Child::LeafList(values) => values.len().min(self.limit),
            Child::Leaf(_) | Child::Container(_) | Child::Any(_) => 0,
        }
    }

    /// Returns this page of a list or leaf-list. The time grows with `offset` and `limit`, and for the
    /// natural order with the whole list.
    pub fn cut(&self, schema: &Schema, node: NodeId, list: &Child) -> Result<CutPage, HttpError> {
        match list {
            Child::List(entries) if self.is_natural => {
                let sorted = in_natural_order(schema, node, entries.as_ref());
                Ok(self.page_of(sorted.into_iter(), entries.len(), OrderedBy::User, Child::List))
            }
            Child::List(entries) => self.cut_entries(entries.as_ref(), Child::List),
            Child::LeafList(values) => self.cut_entries(values.as_ref(), Child::LeafList),
            Child::Leaf(_) | Child::Container(_) | Child::Any(_) => {
                unreachable!("only lists have pages")
            }
        }
    }

    fn cut_entries<V: TreeValue>(
        &self,
        list: EntriesRef<'_, V>,
        wrap: fn(Entries<V>) -> Child,
    ) -> Result<CutPage, HttpError> {
        let following = match &self.after {
            // Only in a sorted list does the key of a deleted entry still have a position.
            Some(key) if list.order() == OrderedBy::User && list.get(key).is_none() => {
                let message = "the entry in after no longer exists: begin with the first page";
                return Err(HttpError::invalid(message));
            }
            Some(key) => list.iter_after(key),
            None => list.iter(),
        };

        Ok(self.page_of(following, list.len(), list.order(), wrap))
    }

    fn page_of<'a, V: TreeValue>(
        &self,
        following: impl Iterator<Item = (&'a Key, V::Ref<'a>)>,
        count: usize,
        order: OrderedBy,
        wrap: fn(Entries<V>) -> Child,
    ) -> CutPage {
        let mut rest = following.skip(self.offset);
        let mut page = EntriesBuilder::new(order, Seed::default());
        for (key, value) in rest.by_ref().take(self.limit) {
            // The keys come from one list, so none is repeated.
            _ = page.push(key.clone(), V::owned(value));
        }

        CutPage { entries: wrap(page.finish()), count, has_more: rest.next().is_some() }
    }
}

/// Returns data in which each list inside has at most `limit` entries. If `data` is a list itself, it
/// keeps all of its entries. The recursion is as deep as the schema.
pub fn with_short_sublists(data: ChildRef<'_>, limit: usize, late: &mut LateDefaults) -> Child {
    shortened(data, usize::MAX, limit, late)
}

/// Returns the number of containers and entries that `with_short_sublists` builds.
pub fn count_with_short_sublists(data: ChildRef<'_>, limit: usize) -> usize {
    count_shortened(data, usize::MAX, limit)
}

fn count_shortened(data: ChildRef<'_>, own_limit: usize, limit: usize) -> usize {
    let count_content = |content: ContainerRef<'_>| {
        1 + content.iter().map(|(_, child)| count_shortened(child, limit, limit)).sum::<usize>()
    };

    match data {
        ChildRef::Container(content) => count_content(content),
        ChildRef::List(list) => list.iter().take(own_limit).map(|it| count_content(it.1)).sum(),
        ChildRef::LeafList(values) => values.len().min(own_limit),
        ChildRef::Leaf(_) | ChildRef::Any(_) => 0,
    }
}

fn shortened(data: ChildRef<'_>, own_limit: usize, limit: usize, late: &mut LateDefaults) -> Child {
    match data {
        ChildRef::Container(content) => Child::Container(shortened_content(content, limit, late)),
        ChildRef::List(whole) => {
            let mut part = EntriesBuilder::new(whole.order(), Seed::default());
            for (key, entry) in whole.iter().take(own_limit) {
                _ = part.push(key.clone(), shortened_content(entry, limit, late));
            }
            let mut part = part.finish();
            late.pass_on(whole, &mut part);
            Child::List(part)
        }
        ChildRef::LeafList(whole) => {
            let mut part = EntriesBuilder::new(whole.order(), Seed::default());
            for (key, value) in whole.iter().take(own_limit) {
                _ = part.push(key.clone(), value.into());
            }
            Child::LeafList(part.finish())
        }
        ChildRef::Leaf(_) | ChildRef::Any(_) => data.to_owned(),
    }
}

/// Shortens the lists among the children of a container, an entry or a datastore.
pub fn shortened_content(
    content: ContainerRef<'_>,
    limit: usize,
    late: &mut LateDefaults,
) -> Container {
    let mut short = content.to_owned();
    for (node, child) in content.iter() {
        if !matches!(child, ChildRef::Leaf(_) | ChildRef::Any(_)) {
            short.set(node, shortened(child, limit, limit, late));
        }
    }
    short
}
