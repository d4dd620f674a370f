//! Visits the entries of a list with keys.

use super::{BeforeAfter, DataFilter, Extent, UpdateWalk, WalkPosition};
use crate::gnmi::path::PatternStep;
use crate::gnmi::values::{Halt, entries_after};
use crate::gnmi::wire::{self, put_map_entry};
use quorate_model::yang::schema::NodeId;
use quorate_model::yang::tree::{ContainerRef, Key, ListRef};

/// Changed entries of a list that are looked up again for each chunk. If there are more, all
/// entries are visited.
const UNSHARED_ENTRIES_MAX: usize = 1_024;

/// A list that is being visited.
#[derive(Clone, Copy)]
pub(super) struct VisitedList<'a> {
    pub(super) node: NodeId,
    pub(super) name: &'a str,
    /// The element of the client's path, unless that path ends above the list.
    pub(super) step: Option<&'a PatternStep>,
    pub(super) filter: DataFilter<'a>,
}

impl UpdateWalk<'_> {
    /// Visits the entries of a list, or those that have changed.
    pub(super) fn entries(
        &mut self,
        list: VisitedList<'_>,
        before_after: BeforeAfter<ListRef<'_>>,
    ) -> Result<(), Halt> {
        let position = self.progress.positions.pop();
        let is_resent = match &position {
            Some(WalkPosition::Clearing(_) | WalkPosition::Resending(_)) => true,
            Some(_) => false,
            None => self.is_reordered(list, before_after)?,
        };
        if is_resent {
            return self.resend(list, before_after, position);
        }

        // A small change of a long list must not cost a visit of each entry.
        if self.extent == Extent::Changes
            && let BeforeAfter { old: Some(old), new: Some(new) } = before_after
            && let WalkPosition::Unshared(from) =
                position.as_ref().unwrap_or(&WalkPosition::Unshared(0))
        {
            let unshared = old.unshared(new, self.values.steps)?;
            if unshared.len() <= UNSHARED_ENTRIES_MAX {
                for (index, [old, new]) in unshared.into_iter().enumerate().skip(*from) {
                    self.entry(list, BeforeAfter { old, new }, &|| WalkPosition::Unshared(index))?;
                }
                return Ok(());
            }
        }

        visit_all(before_after, position, |entry, here| self.entry(list, entry, here))
    }

    fn is_reordered(
        &self,
        list: VisitedList<'_>,
        before_after: BeforeAfter<ListRef<'_>>,
    ) -> Result<bool, Halt> {
        let BeforeAfter { old: Some(old), new: Some(new) } = before_after else { return Ok(false) };
        let is_one_entry = list.step.is_some_and(PatternStep::has_all_keys);
        Ok(!is_one_entry && old.is_reordered_in(new, self.values.steps)?)
    }

    /// Deletes all entries, and sends them again. A collector learns their order only from the order of
    /// their arrival.
    fn resend(
        &mut self,
        list: VisitedList<'_>,
        before_after: BeforeAfter<ListRef<'_>>,
        position: Option<WalkPosition>,
    ) -> Result<(), Halt> {
        let (cleared, resent) = match position {
            Some(WalkPosition::Clearing(inner)) => (Some(*inner), None),
            Some(WalkPosition::Resending(inner)) => (None, Some(*inner)),
            _ => (None, None),
        };

        if resent.is_none() {
            visit_all(BeforeAfter { new: None, ..before_after }, cleared, |entry, here| {
                self.entry(list, entry, &|| WalkPosition::Clearing(Box::new(here())))
            })?;

            // Collectors disagree on whether the deletes of a notification precede its updates.
            self.end_notification(None);
        }

        visit_all(BeforeAfter { old: None, ..before_after }, resent, |entry, here| {
            self.entry(list, entry, &|| WalkPosition::Resending(Box::new(here())))
        })
    }

    /// Visits one entry. A position may clone a key, so `here` makes it only when the chunk is full.
    fn entry(
        &mut self,
        list: VisitedList<'_>,
        entry: BeforeAfter<ContainerRef<'_>>,
        here: &dyn Fn() -> WalkPosition,
    ) -> Result<(), Halt> {
        let mut keys = std::mem::take(&mut self.keys);
        keys.clear();
        self.put_keys(list, entry, &mut keys);

        let parent_len = self.path.len();
        self.enter(list.name, &keys);
        self.keys = keys;

        let visited =
            self.check_capacity().and_then(|()| self.instance(Some(list.node), entry, list.filter));
        if visited.is_err() {
            self.progress.positions.push(here());
        }
        self.path.truncate(parent_len);
        visited
    }

    /// Appends the keys of an entry, as fields of a `PathElem`. Clients compare them as texts, so those
    /// that the client has named keep its spelling.
    fn put_keys(
        &self,
        list: VisitedList<'_>,
        entry: BeforeAfter<ContainerRef<'_>>,
        out: &mut Vec<u8>,
    ) {
        let schema = self.values.schema;
        for (index, key) in schema.keys(list.node).iter().enumerate() {
            let value = entry.latest().and_then(|entry| entry.leaf(*key)).unwrap_or_default();
            let (name, text) = match list.step.and_then(|step| step.written_key(index, value)) {
                Some([name, text]) => (name.as_str(), text.as_str()),
                None => (&*schema.node(*key).name, self.values.text(*key, value)),
            };
            put_map_entry(wire::PATH_ELEM_KEY, name, text, out);
        }
    }
}

/// Visits the entries of the new list, and then those that only the old list has. With a
/// `position`, it continues there.
fn visit_all(
    lists: BeforeAfter<ListRef<'_>>,
    position: Option<WalkPosition>,
    mut visit: impl FnMut(BeforeAfter<ContainerRef<'_>>, &dyn Fn() -> WalkPosition) -> Result<(), Halt>,
) -> Result<(), Halt> {
    let kept = match position {
        Some(WalkPosition::OldEntry { after }) => {
            return visit_deleted(lists, after.as_ref(), visit);
        }
        Some(WalkPosition::NewEntry { after, kept }) => {
            visit_new(lists, after.as_ref(), kept, &mut visit)?
        }
        _ => visit_new(lists, None, 0, &mut visit)?,
    };

    // If all old entries were kept, there is no need to look for deleted ones.
    if lists.old.is_some_and(|old| old.len() > kept) {
        visit_deleted(lists, None, visit)?;
    }
    Ok(())
}

/// Visits the entries of the new list after `last`. Counts in `kept` those that the old list has
/// too, and returns that number.
fn visit_new<'a>(
    lists: BeforeAfter<ListRef<'a>>,
    mut last: Option<&'a Key>,
    mut kept: usize,
    mut visit: impl FnMut(BeforeAfter<ContainerRef<'_>>, &dyn Fn() -> WalkPosition) -> Result<(), Halt>,
) -> Result<usize, Halt> {
    let Some(new) = lists.new else { return Ok(kept) };
    let mut olds = lists.old.map(|old| entries_after(old, last)).into_iter().flatten();

    for (key, entry) in entries_after(new, last) {
        // Most samples have the entries of the last one in the same order, which saves a lookup.
        let old = match olds.next() {
            Some((old_key, old_entry)) if old_key == key => Some(old_entry),
            _ => lists.old.and_then(|old| old.get(key)),
        };

        let here = || WalkPosition::NewEntry { after: last.cloned(), kept };
        visit(BeforeAfter { old, new: Some(entry) }, &here)?;
        kept += usize::from(old.is_some());
        last = Some(key);
    }
    Ok(kept)
}

/// Visits the entries after `last` that only the old list has.
fn visit_deleted<'a>(
    lists: BeforeAfter<ListRef<'a>>,
    mut last: Option<&'a Key>,
    mut visit: impl FnMut(BeforeAfter<ContainerRef<'_>>, &dyn Fn() -> WalkPosition) -> Result<(), Halt>,
) -> Result<(), Halt> {
    let Some(old) = lists.old else { return Ok(()) };

    for (key, entry) in entries_after(old, last) {
        if lists.new.and_then(|new| new.get(key)).is_none() {
            let here = || WalkPosition::OldEntry { after: last.cloned() };
            visit(BeforeAfter { old: Some(entry), new: None }, &here)?;
        }
        last = Some(key);
    }
    Ok(())
}
