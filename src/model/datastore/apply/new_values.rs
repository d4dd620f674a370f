//! Gives the values of an edit their final form, as far as it depends on the data.
//!
//! A value that is stored in the same place stays as it is, and so does a reference to a stored
//! value. All others follow the rules of `yang/types/new_values.rs`. In a union, a reference counts
//! only if its instance exists after the edit (RFC 7950, 9.12). Recursions are as deep as the schema.

use super::apply_as_written;
use super::operation::sets_data;
use crate::base::limits::{MEMORY_OF_NODE, XPATH_STEPS_MAX};
use crate::base::memory::growth;
use crate::datastore::edit::{Edit, EditEntry, EditNode, EditValue, EntryPacker, Insert};
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{ChildRef, Container, ContainerRef, Key, KeyPath, Text, Tree};
use crate::yang::xpath::{Defaults, Evaluator};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

/// The state while the values of an edit are replaced.
struct NewValues<'a> {
    schema: &'a Schema,
    tree: &'a Tree,
    edit: &'a Edit,
    /// The data after the unchanged edit, if they were needed.
    after: Option<Tree>,
    /// The stored values that could not be new ones, if they were needed.
    outdated: Option<BTreeSet<Text>>,
    /// The steps for all references together.
    steps_left: u64,
}

/// Returns `edit` with the values that it stores in `tree`.
///
/// # Errors
/// A new value is not allowed, or two list entries get the same key.
pub fn with_final_values<'e>(
    schema: &Schema,
    tree: &Tree,
    edit: &'e Edit,
) -> Result<Cow<'e, Edit>, DataError> {
    if are_final(schema, &edit.nodes) {
        return Ok(Cow::Borrowed(edit));
    }
    let mut result = edit.clone();
    NewValues { schema, tree, edit, after: None, outdated: None, steps_left: XPATH_STEPS_MAX }
        .siblings(&mut result.nodes, tree.root.as_ref(), &KeyPath(Vec::new()))?;
    Ok(Cow::Owned(result))
}

fn is_final(schema: &Schema, node: NodeId, value: &str) -> bool {
    schema.new_value(node, value).is_ok_and(|it| it == value)
}

fn are_final(schema: &Schema, edits: &[EditNode]) -> bool {
    edits.iter().filter(|edit| schema.has_rules_for_new(edit.node)).all(|edit| {
        if matches!(edit.insert(), Some(Insert::Before(_) | Insert::After(_))) {
            return false;
        }
        if matches!(&edit.value, EditValue::Entry(entry) if entry.packed().is_some()) {
            return !edit.any_value(&mut |leaf, value| {
                schema.has_rules_for_new(leaf) && !is_final(schema, leaf, value)
            });
        }

        let edit = edit.opened();
        let own = match &edit.value {
            EditValue::Leaf(value) => is_final(schema, edit.node, value),
            EditValue::Item(item) => is_final(schema, edit.node, &item.value),
            EditValue::Entry(entry) => {
                let mut keys = schema.keys(edit.node).iter().zip(entry.values());
                keys.all(|(key, value)| is_final(schema, *key, value))
            }
            EditValue::Container(_) | EditValue::Absent | EditValue::Any(_) => true,
        };
        own && are_final(schema, edit.children())
    })
}

impl NewValues<'_> {
    /// `stored` is the content of the parent, and `above` its path as it is written.
    fn siblings(
        &mut self,
        edits: &mut [EditNode],
        stored: ContainerRef<'_>,
        above: &KeyPath,
    ) -> Result<(), DataError> {
        let schema = self.schema;
        let mut written_keys = BTreeMap::new();
        for edit in edits.iter_mut().filter(|edit| schema.has_rules_for_new(edit.node)) {
            let (node, written) = (edit.node, edit.key().cloned());
            let step = InstancePath::default().child(node, edit.selector());
            growth::take(MEMORY_OF_NODE)?;

            let was_packed = edit.is_packed();
            if !was_packed || !are_final(schema, std::slice::from_ref(edit)) {
                self.node(edit, stored, &above.child(node, written.as_ref()))
                    .map_err(|it| it.below(&step))?;
            }
            if was_packed && !edit.is_packed() {
                EntryPacker { schema, seed: self.tree.seed, stored: Some(stored) }
                    .pack(std::slice::from_mut(edit));
            }

            if let EditValue::Entry(entry) = &edit.value
                && *written_keys.entry((node, entry.key().clone())).or_insert(written.clone())
                    != written
            {
                let message = "the same entry is given in two spellings";
                return Err(DataError::new(DataErrorKind::InvalidValue, message).at(step));
            }
        }
        Ok(())
    }

    fn node(
        &mut self,
        edit: &mut EditNode,
        stored: ContainerRef<'_>,
        path: &KeyPath,
    ) -> Result<(), DataError> {
        let (schema, node) = (self.schema, edit.node);
        let empty = Container::default();
        match &mut edit.value {
            EditValue::Container(children) => {
                self.siblings(children, stored.container(node).unwrap_or(empty.as_ref()), path)?;
            }
            EditValue::Entry(entry) => {
                let find = |key: &Key| stored.list(node)?.get(key);
                if find(entry.key()).is_none() {
                    self.keys(node, entry, path)?;
                }
                self.anchor(schema.keys(node), entry.insert_mut(), |key| find(key).is_some());
                let stored = find(entry.key()).unwrap_or(empty.as_ref());
                self.siblings(entry.children_mut(), stored, path)?;
            }
            EditValue::Item(item) => {
                let exists =
                    |key: &Key| stored.leaf_list(node).is_some_and(|it| it.get(key).is_some());
                if !exists(&item.key) {
                    item.value = self.value(node, &item.value, path)?;
                    item.key = schema.leaf_list_key(node, &item.value);
                }
                self.anchor(&[node], &mut item.insert, exists);
            }
            EditValue::Leaf(value) => {
                let is_new = sets_data(edit.operation) && stored.leaf(node) != Some(value);
                if is_new && !schema.node(node).is_key() {
                    *value = self.value(node, value, path)?;
                }
            }
            EditValue::Absent | EditValue::Any(_) => {}
        }
        Ok(())
    }

    fn keys(
        &mut self,
        list: NodeId,
        entry: &mut EditEntry,
        path: &KeyPath,
    ) -> Result<(), DataError> {
        let mut values: Box<[Text]> = entry.values().into();
        for (key, value) in self.schema.keys(list).iter().zip(&mut values) {
            *value = self.value(*key, value, &path.child(*key, None))?;
            for child in entry.children_mut().iter_mut().filter(|child| child.node == *key) {
                child.value = EditValue::Leaf(value.clone());
            }
        }
        entry.set_key(self.schema.list_key(list, &values), values);
        Ok(())
    }

    /// Lets `insert` name the entry in lower case, unless it exists as written.
    fn anchor(
        &self,
        keys: &[NodeId],
        insert: &mut Option<Box<Insert>>,
        exists: impl Fn(&Key) -> bool,
    ) {
        if let Some(Insert::Before(anchor) | Insert::After(anchor)) = insert.as_deref_mut()
            && !exists(anchor)
            && let Some(folded) = self.schema.folded_key(keys, anchor)
        {
            *anchor = folded;
        }
    }

    fn value(&mut self, node: NodeId, value: &Text, path: &KeyPath) -> Result<Text, DataError> {
        let Self { schema, tree, edit, .. } = *self;
        if is_final(schema, node, value) || self.refers_to_outdated(node, value) {
            return Ok(value.clone());
        }
        let first = schema.new_value(node, value)?;
        let forms = schema.member_forms(node, value);
        if forms.iter().all(|(_, form)| *form == first) {
            return Ok(first);
        }
        let after = self.after.get_or_insert_with(|| {
            apply_as_written(schema, tree, edit).map_or_else(|_| tree.clone(), |it| it.tree)
        });
        let mut evaluator = Evaluator::new(schema, after.root.as_ref(), Defaults::OfConfiguration);
        evaluator.grant(self.steps_left);
        let Some(instance) = evaluator.node_at(path) else { return Ok(first) };
        for (member, form) in &forms {
            let refers = evaluator.would_refer(instance, *member, form);
            self.steps_left = evaluator.steps_left();
            if refers
                .map_err(|it| DataError::new(DataErrorKind::OperationFailed, it.to_string()))?
            {
                return Ok(form.clone());
            }
        }
        Ok(if forms.iter().any(|(_, form)| form == value) { value.clone() } else { first })
    }

    fn refers_to_outdated(&mut self, node: NodeId, value: &Text) -> bool {
        let Self { schema, tree, .. } = *self;
        if !schema.type_of(node).is_some_and(|it| schema.is_reference(it)) {
            return false;
        }
        let outdated = self.outdated.get_or_insert_with(|| {
            let mut found = BTreeSet::new();
            find_outdated(schema, tree.root.as_ref(), &mut found);
            found
        });
        let steps = schema.instance_path(node, value).unwrap_or_default().0;
        outdated.contains(value)
            || steps.iter().any(|step| match &step.selector {
                Selector::Keys(values) => values.iter().any(|it| outdated.contains(it)),
                Selector::Value(value) => outdated.contains(value),
                Selector::None | Selector::Position(_) => false,
            })
    }
}

fn find_outdated(schema: &Schema, data: ContainerRef<'_>, found: &mut BTreeSet<Text>) {
    for (node, child) in data.iter().filter(|(node, _)| schema.has_rules_for_new(*node)) {
        let outdated = |value: &str| {
            let is_reference = schema.type_of(node).is_some_and(|it| schema.is_reference(it));
            (!is_reference && !is_final(schema, node, value)).then(|| Text::new(value))
        };
        match child {
            ChildRef::Leaf(value) => found.extend(outdated(value)),
            ChildRef::LeafList(list) => {
                found.extend(list.iter().filter_map(|(_, it)| outdated(it)))
            }
            ChildRef::Container(inner) => find_outdated(schema, inner, found),
            ChildRef::List(list) => {
                list.iter().for_each(|(_, it)| find_outdated(schema, it, found))
            }
            ChildRef::Any(_) => {}
        }
    }
}
