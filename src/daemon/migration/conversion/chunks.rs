//! Reads stored data under other models without their whole text in memory.

use super::files::length_of;
use super::{ModelChange, ParsedConfiguration};
use quorate_cluster::schema_mismatch::{CHUNK_BYTES, find_case_conflict};
use quorate_model::base::memory::growth;
use quorate_model::document::{stream_document, write_document};
use quorate_model::yang::chunks::each_chunk;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{ChildRef, Container, ContainerRef, Tree};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// One view of the stored configuration, with the models under which it was written.
#[derive(Clone, Copy)]
pub(super) struct StoredView<'a> {
    pub(super) schema: &'a Arc<Schema>,
    pub(super) tree: &'a Tree,
}

impl StoredView<'_> {
    /// Returns the whole text, if there is space for it and for its parsed form.
    pub(super) fn text(self) -> Result<Vec<u8>, String> {
        let length = length_of(&|out| stream_document(self.schema, self.tree, out));
        growth::take(2 * length).map_err(|refusal| refusal.to_string())?;
        Ok(write_document(self.schema, self.tree))
    }
}

impl ModelChange<'_> {
    /// Parses the stored data. Only if chunks could contradict each other does it need the whole text.
    pub(super) fn parse_stored(
        &self,
        stored: StoredView<'_>,
    ) -> Result<ParsedConfiguration, String> {
        let seed = stored.tree.seed;
        let mut sum = Some(ParsedConfiguration { tree: Tree::empty(seed), mismatches: Vec::new() });
        each_chunk(stored.schema, stored.tree, CHUNK_BYTES, &mut |chunk| {
            sum = sum.take().and_then(|sum| self.with_chunk(sum, stored.schema, &chunk));
        });

        match sum.filter(|sum| find_case_conflict(self.schema, sum.tree.root.as_ref()).is_none()) {
            Some(sum) => Ok(sum),
            None => self.parse(stored.text()?, seed),
        }
    }

    fn with_chunk(
        &self,
        mut sum: ParsedConfiguration,
        from: &Arc<Schema>,
        chunk: &Tree,
    ) -> Option<ParsedConfiguration> {
        let parsed = self.parse(write_document(from, chunk), chunk.seed).ok()?;
        if !self.keeps_keys(from, chunk.root.as_ref(), parsed.tree.root.as_ref()) {
            return None;
        }

        sum.tree.root =
            Container::union(Some(sum.tree.root), Some(parsed.tree.root), &growth::steps())
                .ok()??;
        growth::take(size_of_val(parsed.mismatches.as_slice())).ok()?;
        sum.mismatches.extend(parsed.mismatches);
        Some(sum)
    }

    /// Returns whether each node has the same kind, and each entry the same key values as before. Then no two
    /// chunks contain the same value. The recursion is as deep as the schema.
    fn keeps_keys(&self, from: &Schema, old: ContainerRef<'_>, new: ContainerRef<'_>) -> bool {
        new.iter().all(|(id, child)| {
            let earlier = old.iter().find(|(other, _)| {
                from.node(*other).name == self.schema.node(id).name
                    && from.module_of(*other).namespace == self.schema.module_of(id).namespace
            });
            match (earlier.map(|(_, earlier)| earlier), child) {
                (Some(ChildRef::Leaf(_)), ChildRef::Leaf(_))
                | (Some(ChildRef::Any(_)), ChildRef::Any(_)) => true,
                (Some(ChildRef::Container(old)), ChildRef::Container(new)) => {
                    self.keeps_keys(from, old, new)
                }
                (Some(ChildRef::LeafList(old)), ChildRef::LeafList(new)) => {
                    let values = BTreeSet::from_iter(old.iter().map(|(_, value)| value));
                    new.iter().all(|(_, value)| values.contains(value))
                }
                (Some(ChildRef::List(old)), ChildRef::List(new)) => {
                    let entries = BTreeMap::from_iter(
                        old.iter().map(|(_, entry)| (key_values(from, entry), entry)),
                    );
                    new.iter().all(|(_, entry)| {
                        let earlier = entries.get(&key_values(self.schema, entry));
                        earlier.is_some_and(|earlier| self.keeps_keys(from, *earlier, entry))
                    })
                }
                _ => false,
            }
        })
    }
}

/// Returns the names and values of an entry's keys. Unlike their stored form, they do not depend on the types.
fn key_values<'a>(schema: &'a Schema, entry: ContainerRef<'a>) -> Vec<(&'a str, &'a str)> {
    let mut values = Vec::new();
    for (id, child) in entry.iter() {
        if let ChildRef::Leaf(value) = child
            && schema.node(id).is_key()
        {
            values.push((&*schema.node(id).name, value));
        }
    }
    values
}
