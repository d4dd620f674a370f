//! Converts the operations of a Set to changes of a candidate (3.4.4 to 3.4.6).

use super::path::{PatternStep, ResolvedPath};
use super::proto::TypedValue;
use super::proto::update_result::Operation;
use super::set::SetStep;
use super::set_values::SetValue;
use super::status::status_of;
use quorate_model::base::memory::growth;
use quorate_model::datastore::edit::{DefaultOperation, Edit, EditOperation};
use quorate_model::request::edit::path_edit::{PathEdit, creation};
use quorate_model::request::export_mark::ExportMarks;
use quorate_model::yang::path::{InstancePath, InstanceStep, Selector};
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{Child, ChildRef, Container, ContainerRef, Tree};
use tonic::Status;

/// Collects the steps of one batch.
pub(super) struct BatchBuilder<'a> {
    pub(super) schema: &'a Schema,
    pub(super) steps: Vec<SetStep>,
}

impl BatchBuilder<'_> {
    /// Adds the steps for one operation. A delete ignores its value.
    pub(super) fn add(
        &mut self,
        operation: Operation,
        path: ResolvedPath,
        value: TypedValue,
    ) -> Result<(), Status> {
        let Some(target) = path.only_instance() else {
            if operation != Operation::Delete {
                let message = "only a delete can have wildcards, or lack keys";
                return Err(Status::invalid_argument(message));
            }
            self.steps.push(SetStep::RemovalOfMatches(path.into()));
            return Ok(());
        };

        let value = match operation {
            Operation::Delete => None,
            _ => Some(SetValue::new(self.schema, value)?),
        };
        let Some(edit) = PathEdit::at(target.clone(), EditOperation::Merge, None) else {
            return self.add_root(operation, path.tops, value);
        };
        if !self.schema.node(edit.target.node).config {
            return Err(Status::invalid_argument("state cannot be changed"));
        }

        match value {
            Some(value) => self.add_value(operation, target, edit, &value)?,
            None => self.push_removal(target),
        }
        Ok(())
    }

    /// Adds an update or a replace. `edit` is a merge at `target` that still lacks its value.
    fn add_value(
        &mut self,
        operation: Operation,
        target: InstancePath,
        mut edit: PathEdit,
        value: &SetValue<'_>,
    ) -> Result<(), Status> {
        let schema = self.schema;
        let data = value.data(&edit.target);
        edit.value =
            data.map_err(|error| status_of(schema, &[error.below(&edit.parent).into()]))?;

        // In gNMI, a leaf-list is one value, so an update replaces it too.
        let node = schema.node(edit.target.node);
        let is_leaf_list = node.type_id().is_some() && node.elements().is_some();
        let replaces = operation == Operation::Replace || is_leaf_list;
        if !replaces {
            self.remove_emptied(value, &edit.parent);
        } else if is_whole_list(schema, &edit.target) {
            // The old entries are removed, and then the new ones are merged.
            self.push_removal(target);
        } else {
            edit.operation = EditOperation::Replace;
        }

        if node.is_key() {
            edit = entry_of_key(schema, edit)
                .ok_or_else(|| Status::invalid_argument("a key cannot be changed"))?;
        }
        self.push_edit(edit);
        Ok(())
    }

    /// Adds an operation on the root. `tops` are the nodes of its origin, if that has only some.
    fn add_root(
        &mut self,
        operation: Operation,
        tops: Option<Vec<NodeId>>,
        value: Option<SetValue<'_>>,
    ) -> Result<(), Status> {
        // A delete is a replace with no data.
        let schema = self.schema;
        let marks = value.as_ref().map_or(ExportMarks::NONE, SetValue::marks);
        let mut root = Container::default();
        if let Some(mut value) = value {
            root =
                value.root(tops.as_deref()).map_err(|error| status_of(schema, &[error.into()]))?;
            if operation == Operation::Update {
                self.remove_emptied(&value, &InstancePath::default());
            }
        }

        let path_of = |node| InstancePath::default().child(node, Selector::None);
        if operation != Operation::Update {
            let Some(tops) = tops else {
                let edit = Edit::from_data(schema, root.as_ref(), DefaultOperation::Replace);
                self.steps.push(SetStep::Everything(edit, marks));
                return Ok(());
            };
            if marks != ExportMarks::NONE {
                let edit = Edit::from_data(schema, root.as_ref(), DefaultOperation::Merge);
                self.steps.push(SetStep::Origin(tops, edit, marks));
                return Ok(());
            }

            // The data of other origins must stay.
            for node in tops {
                self.push_removal(path_of(node));
            }
        } else if marks != ExportMarks::NONE {
            self.steps.push(SetStep::Marks(marks));
        }

        for (node, data) in root.iter() {
            let data = Some(data.to_owned());
            if let Some(edit) = PathEdit::at(path_of(node), EditOperation::Merge, data) {
                self.push_edit(edit);
            }
        }
        Ok(())
    }

    fn push_removal(&mut self, path: InstancePath) {
        if let Some(edit) = removal(self.schema, path)
            && growth::take(edit.bytes()).is_ok()
        {
            self.steps.push(SetStep::Removal(edit));
        }
    }

    fn push_edit(&mut self, edit: PathEdit) {
        // A merge would add to the leaf-lists inside the value, instead of replacing them.
        if edit.operation == EditOperation::Merge
            && let Some(value) = &edit.value
        {
            self.remove_leaf_lists(&edit.parent, edit.target.node, value.as_ref());
        }

        self.steps.push(SetStep::Edit(edit));
    }

    /// Removes the leaf-lists for which the value has `[]`. The parsed data cannot express that.
    fn remove_emptied(&mut self, value: &SetValue<'_>, parent: &InstancePath) {
        for path in value.emptied(parent) {
            self.push_removal(path);
        }
    }

    /// Removes the leaf-lists that occur in a value. The recursion is as deep as the schema.
    fn remove_leaf_lists(&mut self, parent: &InstancePath, node: NodeId, value: ChildRef<'_>) {
        match value {
            ChildRef::Container(content) => {
                self.remove_leaf_lists_in(&parent.child(node, Selector::None), content);
            }
            ChildRef::List(list) => {
                for (_, entry) in list.iter() {
                    // An entry that has only leafs is not worth building its path.
                    if entry.leafs_alone().is_none() {
                        let path = parent.child(node, self.schema.selector_of(node, entry));
                        self.remove_leaf_lists_in(&path, entry);
                    }
                }
            }
            ChildRef::LeafList(_) => self.push_removal(parent.child(node, Selector::None)),
            ChildRef::Leaf(_) | ChildRef::Any(_) => {}
        }
    }

    fn remove_leaf_lists_in(&mut self, path: &InstancePath, content: ContainerRef<'_>) {
        for (node, child) in content.iter() {
            self.remove_leaf_lists(path, node, child);
        }
    }
}

impl ResolvedPath {
    /// Returns the subtrees in which data can match: each pattern up to its first wildcard key.
    pub fn searched_subtrees(&self) -> Vec<InstancePath> {
        let mut subtrees = Vec::new();
        for pattern in &self.patterns {
            let exact = pattern.iter().take_while(|step| step.has_all_keys());
            let mut path = InstancePath(exact.filter_map(PatternStep::instance).collect());

            if let Some(list) = pattern.get(path.0.len()) {
                path = path.child(list.node, Selector::None);
            }
            subtrees.push(path);
        }
        subtrees
    }

    /// Returns the edits that remove all that matches in `tree`, except keys.
    pub fn removals(&self, schema: &Schema, tree: &Tree) -> Vec<PathEdit> {
        let mut found = Vec::new();
        for pattern in &self.patterns {
            find_removals(schema, tree.root.as_ref(), InstancePath::default(), pattern, &mut found);
        }
        found
    }
}

/// Adds the removals for the matches of `pattern` in `data`, which are at `path`. The recursion is
/// as deep as the schema.
fn find_removals(
    schema: &Schema,
    data: ContainerRef<'_>,
    path: InstancePath,
    pattern: &[PatternStep],
    found: &mut Vec<PathEdit>,
) {
    let Some((step, rest)) = pattern.split_first() else {
        found.extend(removal(schema, path));
        return;
    };

    let node = step.node;
    if schema.node(node).is_key() {
        return;
    }

    match data.get(node) {
        None => {}
        Some(ChildRef::Container(inner)) => {
            find_removals(schema, inner, path.child(node, Selector::None), rest, found);
        }
        Some(ChildRef::List(list)) => {
            for (_, entry) in list.iter() {
                if step.matches(schema, entry) {
                    let entry_path = path.child(node, schema.selector_of(node, entry));
                    find_removals(schema, entry, entry_path, rest, found);
                }
            }
        }
        Some(_) => found.extend(removal(schema, path.child(node, Selector::None))),
    }
}

/// Returns the edit that removes an instance, or all entries of a list. There is none for state.
fn removal(schema: &Schema, path: InstancePath) -> Option<PathEdit> {
    let step = path.0.last()?;
    if !schema.node(step.node).config {
        return None;
    }

    let operation =
        if is_whole_list(schema, step) { EditOperation::Delete } else { EditOperation::Remove };
    PathEdit::at(path, operation, None)
}

fn is_whole_list(schema: &Schema, step: &InstanceStep) -> bool {
    schema.node(step.node).list().is_some() && step.selector == Selector::None
}

/// Converts the edit of a key leaf to the creation of its entry. Returns `None` unless the value is
/// the one in the path.
fn entry_of_key(schema: &Schema, edit: PathEdit) -> Option<PathEdit> {
    let entry = edit.parent.0.last()?;
    let Selector::Keys(in_path) = &entry.selector else { return None };
    let Some(Child::Leaf(value)) = &edit.value else { return None };

    let index = schema.keys(entry.node).iter().position(|key| *key == edit.target.node)?;
    if in_path.get(index) != Some(value) {
        return None;
    }
    creation(schema, edit.parent, EditOperation::Merge)
}
