//! Applies edits to the entries of lists and leaf-lists (RFC 7950, 7.7.9 and 7.8.6).

use super::operation::{Existence, NodeAction, sets_data};
use super::{Applier, Level};
use crate::base::limits::MEMORY_OF_NODE;
use crate::base::memory::growth::{self, NoMemory};
use crate::datastore::edit::{EditEntry, EditNode, EditOperation, EditValue, Insert};
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::schema::{self, NodeId, NodeKind, OrderedBy};
use crate::yang::tree::container::ContainerBuilder;
use crate::yang::tree::entries::EntriesBuilder;
use crate::yang::tree::{
    Child, ChildRef, Container, ContainerRef, Entries, EntryValue, InsertPosition, Key,
    LeafListEntries, ListEntries, Seed, Text,
};

/// The list or leaf-list whose entries are being edited.
pub(in crate::datastore) enum OpenList<'a> {
    List(EditRun<'a, Container>),
    LeafList(EditRun<'a, Text>),
}

/// Consecutive edits of the entries of one list.
pub(in crate::datastore) struct EditRun<'a, V> {
    node: NodeId,
    /// The entries before the request.
    old: Option<Entries<V>>,
    /// The entries after the edits so far. In a system-ordered list, these do not include
    /// `changes`.
    entries: Entries<V>,
    /// The changes to a system-ordered list, which `finish` applies together.
    changes: Vec<(&'a Key, EntryUpdate<V>)>,
}

/// The change of one entry.
enum EntryUpdate<V> {
    Put(V),
    Delete,
}

impl OpenList<'_> {
    /// Returns the schema node of the list.
    pub(in crate::datastore) fn node(&self) -> NodeId {
        match self {
            OpenList::List(run) => run.node,
            OpenList::LeafList(run) => run.node,
        }
    }
}

impl<'a> Level<'a> {
    /// Completes the open list and puts it into the content, unless it is empty.
    pub(in crate::datastore) fn close_list(&mut self, seed: Seed) -> Result<(), NoMemory> {
        let (node, child) = match self.open.take() {
            Some(OpenList::List(run)) => (run.node, run.finish(seed)?.map(Child::List)),
            Some(OpenList::LeafList(run)) => (run.node, run.finish(seed)?.map(Child::LeafList)),
            None => return Ok(()),
        };
        if let Some(child) = child {
            self.after.set(node, child);
        }
        Ok(())
    }

    /// Returns the run of edits of a list: the open run, or a new one. If the list does not exist
    /// yet, the new run begins with `empty`. The caller must put the run back into `open`.
    fn list(&mut self, node: NodeId, empty: ListEntries) -> EditRun<'a, Container> {
        if let Some(OpenList::List(run)) = self.open.take() {
            return run;
        }
        let old = match self.before.get(node) {
            Some(ChildRef::List(old)) => Some(old.to_owned()),
            Some(_) | None => None,
        };
        let entries = match self.after.remove(node) {
            Some(Child::List(entries)) => entries,
            Some(_) | None => empty,
        };
        EditRun { node, old, entries, changes: Vec::new() }
    }

    /// Returns the run of edits for a leaf-list, like `list` for a list.
    fn leaf_list(&mut self, node: NodeId, empty: LeafListEntries) -> EditRun<'a, Text> {
        if let Some(OpenList::LeafList(run)) = self.open.take() {
            return run;
        }
        let old = match self.before.get(node) {
            Some(ChildRef::LeafList(old)) => Some(old.to_owned()),
            Some(_) | None => None,
        };
        let entries = match self.after.remove(node) {
            Some(Child::LeafList(entries)) => entries,
            Some(_) | None => empty,
        };
        EditRun { node, old, entries, changes: Vec::new() }
    }
}

impl<'a, V: EntryValue> EditRun<'a, V> {
    fn old(&self, key: &Key) -> Option<&V> {
        self.old.as_ref().and_then(|old| old.get(key))
    }

    fn existence(&self, key: &Key) -> Existence {
        if self.old(key).is_some() { Existence::Present } else { Existence::Absent }
    }

    fn delete(&mut self, key: &'a Key) {
        match self.entries.order() {
            OrderedBy::System => self.changes.push((key, EntryUpdate::Delete)),
            OrderedBy::User => {
                self.entries.remove(key);
            }
        }
    }

    /// Sets an entry. In a user-ordered list this happens immediately, so that the next edit sees
    /// it. The caller has checked that the anchor exists.
    fn put(&mut self, key: &'a Key, value: V, insert: Option<&Insert>) {
        if self.entries.order() == OrderedBy::System {
            self.changes.push((key, EntryUpdate::Put(value.stored(self.entries.seed()))));
            return;
        }
        let position = match insert {
            None => None,
            Some(Insert::First) => Some(InsertPosition::First),
            Some(Insert::Last) => Some(InsertPosition::Last),
            // An entry that is moved relative to itself stays where it is.
            Some(Insert::Before(anchor) | Insert::After(anchor)) if anchor == key => None,
            Some(Insert::Before(anchor)) => Some(InsertPosition::Before(anchor)),
            Some(Insert::After(anchor)) => Some(InsertPosition::After(anchor)),
        };
        match position {
            None => self.entries.insert(key.clone(), value),
            Some(position) => {
                let placed = self.entries.insert_at(key.clone(), value, position);
                assert!(placed, "the anchor has been checked");
            }
        }
    }

    /// Keeps the content that the entry had before the request. Puts the entry back if it is
    /// missing, and moves it if `insert` is given.
    fn keep(&mut self, key: &'a Key, insert: Option<&Insert>) {
        if insert.is_none() && self.entries.get(key).is_some() {
            return;
        }
        if let Some(old) = self.old(key).cloned() {
            self.put(key, old, insert);
        }
    }

    /// Returns the entries after all edits of the run, or `None` if there are none.
    ///
    /// The changes of a system-ordered list are applied in ascending order of the keys, because
    /// this is the fastest way to build a map. The sort is stable, so that the last of several
    /// changes to one entry counts.
    fn finish(mut self, seed: Seed) -> Result<Option<Entries<V>>, NoMemory> {
        if !self.changes.is_sorted_by_key(|(key, _)| *key) {
            // The sort works on a copy.
            growth::take(size_of_val(self.changes.as_slice()))?;
            self.changes.sort_by_key(|(key, _)| *key);
        }

        if self.entries.is_empty() && self.changes.is_sorted_by(|(a, _), (b, _)| a < b) {
            let mut builder = EntriesBuilder::new(self.entries.order(), seed);
            for (key, update) in self.changes {
                if let EntryUpdate::Put(value) = update {
                    growth::take(MEMORY_OF_NODE)?;
                    builder.push(key.clone(), value);
                }
            }
            let entries = builder.finish();
            return Ok((!entries.is_empty()).then_some(entries));
        }

        for (key, update) in self.changes {
            growth::take(MEMORY_OF_NODE)?;
            match update {
                EntryUpdate::Put(value) => self.entries.insert(key.clone(), value),
                EntryUpdate::Delete => {
                    self.entries.remove(key);
                }
            }
        }
        Ok((!self.entries.is_empty()).then_some(self.entries))
    }
}

impl<'a> EditRun<'a, Container> {
    /// Sets an entry that has had the content `old`.
    fn update(
        &mut self,
        key: &'a Key,
        new: Container,
        old: ContainerRef<'_>,
        insert: Option<&Insert>,
    ) {
        if old.same(new.as_ref()) { self.keep(key, insert) } else { self.put(key, new, insert) }
    }
}

/// Returns the length of all key values of an entry.
fn keys_bytes(list: &schema::List, entry: &EditEntry) -> usize {
    match entry.packed() {
        Some(data) => {
            data.as_ref().own_leafs().take(list.keys.len()).map(|(_, text)| text.len()).sum()
        }
        None => entry.unpacked().values.iter().map(|value| value.len()).sum(),
    }
}

impl<'a> Applier<'a> {
    /// Applies an edit to a list entry. Returns the level of its children if they must be edited
    /// first.
    pub(in crate::datastore) fn entry(
        &mut self,
        list: &schema::List,
        level: &mut Level<'a>,
        edit: &'a EditNode,
    ) -> Result<Option<Level<'a>>, DataError> {
        let EditValue::Entry(entry) = &edit.value else { return Err(self.schema_mismatch()) };
        if !edit.is_packed() {
            growth::take(2 * edit.children().iter().map(EditNode::value_bytes).sum::<usize>())?;
        }

        let key = entry.key();
        let mut run = level.list(edit.node, ListEntries::new(list.order, self.seed));
        self.check_insert(list.order, edit)?;
        let step = self.decide(edit, run.existence(key))?;
        let old = run.old(key).cloned();
        let created = old.is_none();
        let old = old.unwrap_or_default();
        let inner = match step {
            NodeAction::Delete | NodeAction::Skip => {
                self.touch_deleted(edit)?;
                run.delete(key);
                None
            }
            NodeAction::Build => {
                self.check_anchor(&run, key, edit)?;
                if created && keys_bytes(list, entry) > self.keys_bytes_max {
                    let message = format!(
                        "the keys of a list entry can have at most {} bytes",
                        self.keys_bytes_max
                    );
                    return Err(self.error(DataErrorKind::InvalidValue, message));
                }
                let plain = || created.then(|| self.plain_entry(list, entry.values(), edit))?;
                if edit.is_packed() {
                    let content = self.packed_entry(list, edit, &old, step)?;
                    run.put(key, content, None);
                    None
                } else if let Some(content) = plain() {
                    self.touch();
                    run.put(key, content, edit.insert());
                    None
                } else {
                    let start = self.keys(list, entry.values())?;
                    Some(self.entry_level(old, Some(start), edit))
                }
            }
            NodeAction::Keep if edit.is_packed() => {
                let content = self.packed_entry(list, edit, &old, step)?;
                run.update(key, content, old.as_ref(), None);
                None
            }
            NodeAction::Keep => {
                self.check_anchor(&run, key, edit)?;
                Some(self.entry_level(old, None, edit))
            }
        };
        level.open = Some(OpenList::List(run));
        Ok(inner)
    }

    /// Returns the content of a new entry that has only leafs, built in one pass.
    /// Returns `None` for any other entry.
    fn plain_entry(
        &self,
        list: &schema::List,
        values: &[Text],
        edit: &EditNode,
    ) -> Option<Container> {
        if values.len() != list.keys.len() {
            return None;
        }
        let mut content = ContainerBuilder::default();
        for (node, value) in list.keys.iter().zip(values) {
            content.put_leaf(*node, value);
        }
        for child in edit.children() {
            let node = self.schema.node_checked(child.node)?;
            let key = match &node.kind {
                NodeKind::Leaf(leaf) => leaf.key.is_some(),
                NodeKind::Container { .. }
                | NodeKind::LeafList(_)
                | NodeKind::List(_)
                | NodeKind::Anydata { .. }
                | NodeKind::Anyxml { .. }
                | NodeKind::Rpc { .. }
                | NodeKind::Action { .. }
                | NodeKind::Notification => return None,
            };
            let plain = sets_data(child.operation) && node.cases.is_empty();
            match &child.value {
                EditValue::Leaf(_) if plain && key => {}
                EditValue::Leaf(text) if plain && content.put_leaf(child.node, text) => {}
                EditValue::Leaf(_)
                | EditValue::Container(_)
                | EditValue::Absent
                | EditValue::Entry(_)
                | EditValue::Item(_)
                | EditValue::Any(_) => return None,
            }
        }
        Some(content.finish())
    }

    /// Returns the key leafs of a new entry.
    pub(in crate::datastore) fn keys(
        &self,
        list: &schema::List,
        values: &[Text],
    ) -> Result<Container, DataError> {
        if values.len() != list.keys.len() {
            return Err(self.schema_mismatch());
        }
        let mut keys = Container::default();
        for (node, value) in list.keys.iter().zip(values) {
            keys.set(*node, Child::Leaf(value.clone()));
        }
        Ok(keys)
    }

    /// Puts the completed content of the current entry into its list.
    pub(in crate::datastore) fn put_entry(
        &self,
        level: &mut Level<'a>,
        edit: &'a EditNode,
        content: Container,
    ) -> Result<(), DataError> {
        let (Some(key), Some(OpenList::List(run))) = (edit.key(), &mut level.open) else {
            return Err(self.schema_mismatch());
        };
        if run.old(key).is_some_and(|old| old.same(&content)) {
            run.keep(key, edit.insert());
        } else {
            run.put(key, content, edit.insert());
        }
        Ok(())
    }

    /// Applies an edit to a leaf-list entry, which can be created and deleted, but not modified
    /// (RFC 7950, 7.7.9).
    pub(in crate::datastore) fn item(
        &mut self,
        items: &schema::LeafList,
        level: &mut Level<'a>,
        edit: &'a EditNode,
    ) -> Result<(), DataError> {
        let mut run = level.leaf_list(edit.node, LeafListEntries::new(items.order, self.seed));
        self.check_insert(items.order, edit)?;
        match &edit.value {
            EditValue::Item(item) => {
                let key = &item.key;
                let step = self.decide(edit, run.existence(key))?;
                if edit.operation == EditOperation::None {
                    self.add_precondition()
                } else {
                    self.touch()
                }
                if matches!(step, NodeAction::Build | NodeAction::Keep) {
                    self.check_anchor(&run, key, edit)?;
                }
                match step {
                    NodeAction::Delete | NodeAction::Skip => run.delete(key),
                    NodeAction::Build if run.old(key).is_none() => {
                        run.put(key, item.value.clone(), edit.insert());
                    }
                    NodeAction::Build | NodeAction::Keep => run.keep(key, edit.insert()),
                }
            }
            EditValue::Absent => self.whole_leaf_list(run.old.is_some(), edit)?,
            EditValue::Container(_)
            | EditValue::Leaf(_)
            | EditValue::Entry(_)
            | EditValue::Any(_) => {
                return Err(self.schema_mismatch());
            }
        }
        level.open = Some(OpenList::LeafList(run));
        Ok(())
    }

    /// Applies an edit of a leaf-list without a value, which means all its entries.
    /// `clear_leaf_lists` has already removed the entries that are to be deleted.
    fn whole_leaf_list(&mut self, present: bool, edit: &'a EditNode) -> Result<(), DataError> {
        let existence = if present { Existence::Present } else { Existence::Absent };
        match self.decide(edit, existence)? {
            NodeAction::Delete | NodeAction::Skip => {
                self.touch();
                Ok(())
            }
            _ if matches!(edit.operation, EditOperation::None | EditOperation::Create) => {
                self.add_precondition();
                Ok(())
            }
            NodeAction::Build | NodeAction::Keep => Err(self.no_value()),
        }
    }

    /// Checks that `insert` is used only in a user-ordered list, and with an operation that inserts
    /// or moves an entry.
    fn check_insert(&self, order: OrderedBy, edit: &EditNode) -> Result<(), DataError> {
        if edit.insert().is_none() {
            return Ok(());
        }
        let (attribute, element) = ("insert".to_owned(), self.name(edit.node));
        match (order, edit.operation) {
            (OrderedBy::System, _) => Err(self.error(
                DataErrorKind::UnknownAttribute { attribute, element },
                "the entries are not ordered by the user".into(),
            )),
            (
                OrderedBy::User,
                EditOperation::Merge | EditOperation::Replace | EditOperation::Create,
            ) => Ok(()),
            (
                OrderedBy::User,
                EditOperation::Delete | EditOperation::Remove | EditOperation::None,
            ) => Err(self.error(
                DataErrorKind::BadAttribute { attribute, element },
                "this operation does not insert or move an entry".into(),
            )),
        }
    }

    /// Checks that the anchor of `insert` exists (RFC 7950, 15.7). An entry that is inserted or
    /// moved touches its whole list.
    fn check_anchor<V: EntryValue>(
        &mut self,
        run: &EditRun<'a, V>,
        key: &Key,
        edit: &EditNode,
    ) -> Result<(), DataError> {
        if run.entries.order() == OrderedBy::System {
            return Ok(());
        }
        if edit.insert().is_some() || run.entries.get(key).is_none() {
            self.touch_list();
        }
        match edit.insert() {
            Some(Insert::Before(anchor) | Insert::After(anchor))
                if run.entries.get(anchor).is_none() =>
            {
                let attribute = match edit.value {
                    EditValue::Entry(_) => "key".to_owned(),
                    EditValue::Container(_)
                    | EditValue::Leaf(_)
                    | EditValue::Absent
                    | EditValue::Item(_)
                    | EditValue::Any(_) => "value".to_owned(),
                };
                let kind = DataErrorKind::BadAttribute { attribute, element: self.name(edit.node) };
                let message = "the entry that insert refers to does not exist".to_owned();
                Err(self.error(kind, message).tagged("missing-instance"))
            }
            Some(Insert::First | Insert::Last | Insert::Before(_) | Insert::After(_)) | None => {
                Ok(())
            }
        }
    }
}
