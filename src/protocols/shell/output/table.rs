//! Shows the entries of a list as a table. Its columns are the leafs that have data.

use super::show::Lines;
use crate::shell::editor::line::width;
use crate::shell::grammar::words::printable;
use quorate_model::base::limits::MEMORY_OF_LISTED_ENTRY;
use quorate_model::request::instances::{content_at, in_natural_order};
use quorate_model::yang::path::{InstancePath, InstanceStep, Selector};
use quorate_model::yang::schema::{NodeId, NodeKind, Schema, Type};
use quorate_model::yang::tree::{ChildRef, Container, ContainerRef};
use quorate_model::yang::types::short_values::short_value;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

/// The number of entries from which the widths of the columns follow.
const SAMPLE_ENTRIES: usize = 1000;

/// The number of entries of an inner list that a cell names.
const NAMED_ENTRIES_MAX: usize = 3;

const GAP: &str = "  ";

/// The layout of a table.
pub struct Table {
    schema: Arc<Schema>,
    /// Invariant: those for the keys of outer lists come first.
    columns: Vec<Column>,
    /// The columns with data that are not shown.
    left_out: Vec<Column>,
}

/// An entry of the list.
pub struct TableRow {
    /// The cells for the keys that are `*` in the path.
    outer: Vec<String>,
    entry: Container,
}

impl TableRow {
    fn has(&self, path: &[NodeId]) -> bool {
        let Some((node, above)) = path.split_last() else { return false };
        let parent = above.iter().try_fold(self.entry.as_ref(), |it, node| it.container(*node));
        parent.is_some_and(|parent| parent.get(*node).is_some())
    }
}

/// A leaf, leaf-list or list in the entries, or a key of an outer list.
struct Column {
    /// The containers on the way from an entry, and the node itself. An outer key has none.
    path: Vec<NodeId>,
    heading: String,
    width: usize,
}

/// Returns the list that a table would show for a path: its end, or the only child there.
pub(in crate::shell) fn listed_node(schema: &Schema, path: &InstancePath) -> Option<NodeId> {
    let step = path.0.last().filter(|step| step.selector == Selector::None)?;
    let node = schema.node(step.node);
    match (&node.kind, &*node.children) {
        (NodeKind::List(_), _) => Some(step.node),
        (NodeKind::Container { .. }, [only]) => schema.node(*only).list().map(|_| *only),
        _ => None,
    }
}

/// Returns the table for the list at `path`. Without `requested` columns, it has those that fit the screen.
pub fn table_lines(
    schema: &Arc<Schema>,
    root: ContainerRef<'_>,
    path: &InstancePath,
    requested: &[String],
    screen_columns: usize,
) -> Lines {
    let Some(list) = listed_path(schema, path) else { return Box::new(std::iter::empty()) };
    let rows = rows_of(schema, root, &list);
    if rows.is_empty() {
        return Box::new(std::iter::empty());
    }

    let table = Table::new(schema, &list, &rows, requested, screen_columns);
    let heading = table.heading();
    let note = table.note();
    let lines = rows.into_iter().map(move |row| table.line(&row));
    Box::new(std::iter::once(heading).chain(lines).chain(note))
}

/// Returns the path of the list that a table would show for `path`.
pub fn listed_path(schema: &Schema, path: &InstancePath) -> Option<InstancePath> {
    let node = listed_node(schema, path)?;
    let is_named = path.0.last().is_some_and(|step| step.node == node);
    Some(if is_named { path.clone() } else { path.child(node, Selector::None) })
}

/// Returns whether a step stands for all entries of a list.
pub(in crate::shell) fn is_whole_list(schema: &Schema, step: &InstanceStep) -> bool {
    step.selector == Selector::None && schema.node(step.node).list().is_some()
}

/// Returns the entries of all instances of the list at the end of `list`.
pub fn rows_of(schema: &Schema, root: ContainerRef<'_>, list: &InstancePath) -> Vec<TableRow> {
    let mut rows = Vec::with_capacity(count_rows(schema, root, &list.0));
    collect_rows(schema, root, &list.0, &[], &mut rows);
    rows
}

/// Returns about how much memory `table_lines` takes.
pub fn table_bytes(schema: &Schema, root: ContainerRef<'_>, path: &InstancePath) -> usize {
    let Some(list) = listed_path(schema, path) else { return 0 };

    // Each row has its own texts for the keys of outer lists.
    let lists = list.0.iter().filter(|step| is_whole_list(schema, step)).count();
    count_rows(schema, root, &list.0) * lists * MEMORY_OF_LISTED_ENTRY
}

/// The recursion is as deep as the path.
fn count_rows(schema: &Schema, content: ContainerRef<'_>, path: &[InstanceStep]) -> usize {
    let Some((step, below)) = path.split_first() else { return 1 };
    if !is_whole_list(schema, step) {
        let inner = content_at(schema, content, std::slice::from_ref(step));
        return inner.map_or(0, |inner| count_rows(schema, inner, below));
    }

    match content.list(step.node) {
        None => 0,
        Some(list) if below.is_empty() => list.len(),
        Some(list) => list.iter().map(|(_, entry)| count_rows(schema, entry, below)).sum(),
    }
}

/// The recursion is as deep as the path.
fn collect_rows(
    schema: &Schema,
    content: ContainerRef<'_>,
    path: &[InstanceStep],
    outer: &[String],
    rows: &mut Vec<TableRow>,
) {
    let Some((step, below)) = path.split_first() else {
        return rows.push(TableRow { outer: outer.to_vec(), entry: content.to_owned() });
    };
    if !is_whole_list(schema, step) {
        if let Some(inner) = content_at(schema, content, std::slice::from_ref(step)) {
            collect_rows(schema, inner, below, outer, rows);
        }
        return;
    }

    let Some(list) = content.list(step.node) else { return };
    for (_, entry) in in_natural_order(schema, step.node, list) {
        let mut outer = outer.to_vec();
        if !below.is_empty() {
            outer.extend(schema.keys(step.node).iter().map(|key| cell(schema, entry, &[*key])));
        }
        collect_rows(schema, entry, below, &outer, rows);
    }
}

impl Table {
    /// Chooses the columns for the list at `list` from its rows so far.
    pub fn new(
        schema: &Arc<Schema>,
        list: &InstancePath,
        rows: &[TableRow],
        requested: &[String],
        screen_columns: usize,
    ) -> Self {
        let Some((last, above)) = list.0.split_last() else { unreachable!("a list has a path") };
        let first_rows = rows.get(..SAMPLE_ENTRIES).unwrap_or(rows);

        let keys = schema.keys(last.node);
        let mut columns = outer_columns(schema, above, first_rows);
        let key_columns = columns.len() + keys.len().max(1);
        columns.extend(measured(schema, chosen_paths(schema, last.node, rows, requested), rows));

        let mut left_out = Vec::new();
        if requested.is_empty() {
            let kept = fitting(&columns, screen_columns).max(key_columns).min(columns.len());
            left_out = columns.split_off(kept);
        }
        Self { schema: Arc::clone(schema), columns, left_out }
    }

    /// Records the data in a later page of `list` for which the table has no column.
    pub fn record_further_columns(
        &mut self,
        list: NodeId,
        rows: &[TableRow],
        requested: &[String],
    ) {
        let schema = &*self.schema;
        for column in measured(schema, chosen_paths(schema, list, rows, requested), rows) {
            let mut known = self.columns.iter().chain(&self.left_out);
            let is_new = known.all(|other| other.path != column.path);

            if is_new && rows.iter().any(|row| row.has(&column.path)) {
                self.left_out.push(column);
            }
        }
    }

    /// Returns the last line, if columns are left out.
    pub fn note(&self) -> Option<String> {
        let names = Vec::from_iter(self.left_out.iter().map(|column| &*column.heading));
        (!names.is_empty())
            .then(|| format!("# More with `| display table LEAF...`: {}", names.join(" ")))
    }

    /// Returns the first line.
    pub fn heading(&self) -> String {
        line(&self.columns, self.columns.iter().map(|column| column.heading.to_uppercase()))
    }

    /// Returns the line of a row.
    pub fn line(&self, row: &TableRow) -> String {
        let own = self.columns.iter().skip(row.outer.len());
        let cells = own.map(|column| cell(&self.schema, row.entry.as_ref(), &column.path));
        line(&self.columns, row.outer.iter().cloned().chain(cells))
    }
}

/// Returns the columns for the keys that are `*` in `above`. They are named after their lists.
fn outer_columns(schema: &Schema, above: &[InstanceStep], sample: &[TableRow]) -> Vec<Column> {
    let mut columns = Vec::new();
    for step in above.iter().filter(|step| is_whole_list(schema, step)) {
        let keys = schema.keys(step.node);
        for key in keys {
            let named: &[NodeId] = if keys.len() == 1 { &[step.node] } else { &[step.node, *key] };
            let heading = text_of(schema, named);

            let cells = sample.iter().filter_map(|row| row.outer.get(columns.len()));
            let width = cells.map(|text| width(text)).fold(heading.len(), usize::max);
            columns.push(Column { path: Vec::new(), heading, width });
        }
    }
    columns
}

/// Returns the keys, and then the wanted or all other nodes with data.
fn chosen_paths(
    schema: &Schema,
    list: NodeId,
    rows: &[TableRow],
    requested: &[String],
) -> Vec<Vec<NodeId>> {
    let mut with_data = BTreeSet::new();
    for row in rows {
        collect_paths(row.entry.as_ref(), &mut Vec::new(), &mut with_data);
    }

    let mut paths: Vec<Vec<NodeId>> = schema.keys(list).iter().map(|key| vec![*key]).collect();
    let mut candidates = Vec::new();
    for name in requested {
        let count = candidates.len();
        candidates.extend(with_data.iter().filter(|path| has_name(schema, path, name)).cloned());

        // A column without data stays, so that a table always has the same ones.
        if candidates.len() == count {
            candidates.extend(column_named(schema, list, name));
        }
    }
    if requested.is_empty() {
        // Inner lists, such as addresses, come before counters and other leafs in containers.
        let is_leaf_below =
            |path: &[NodeId]| matches!(path, [_, .., last] if schema.node(*last).list().is_none());
        candidates.extend(with_data);
        candidates.sort_by_key(|path| is_leaf_below(path).then_some(path.len()));
    }

    // OpenConfig has each leaf in `config` and in `state`, and each key a third time.
    let name_of = |path: &[NodeId]| path.last().map(|node| &schema.node(*node).name);
    for path in &candidates {
        let is_copy_of = |other: &Vec<NodeId>| {
            name_of(other) == name_of(path)
                && rows.iter().all(|TableRow { entry, .. }| {
                    cell(schema, entry.as_ref(), other) == cell(schema, entry.as_ref(), path)
                })
        };
        if !paths.iter().any(is_copy_of) {
            paths.push(path.clone());
        }
    }
    paths
}

fn has_name(schema: &Schema, path: &[NodeId], name: &str) -> bool {
    format!("/{}", text_of(schema, path)).ends_with(&format!("/{name}"))
}

/// Returns the shortest path in the entries of `list` that a column with this name can have.
pub(in crate::shell) fn column_named(
    schema: &Schema,
    list: NodeId,
    name: &str,
) -> Option<Vec<NodeId>> {
    let mut open = VecDeque::from([Vec::new()]);
    while let Some(above) = open.pop_front() {
        for child in schema.children(Some(above.last().copied().unwrap_or(list))) {
            let path = [&above[..], &[*child]].concat();
            let node = schema.node(*child);
            if has_name(schema, &path, name) && !node.is_non_presence_container() {
                return Some(path);
            }
            if matches!(node.kind, NodeKind::Container { .. }) {
                open.push_back(path);
            }
        }
    }
    None
}

/// The recursion is as deep as the schema.
fn collect_paths(
    content: ContainerRef<'_>,
    path: &mut Vec<NodeId>,
    found: &mut BTreeSet<Vec<NodeId>>,
) {
    for (node, child) in content.iter() {
        path.push(node);
        match child {
            ChildRef::Container(inner) if !inner.is_empty() => collect_paths(inner, path, found),
            ChildRef::Any(_) => {}
            _ if found.contains(path) => {}
            _ => drop(found.insert(path.clone())),
        }
        path.pop();
    }
}

/// Gives each column the shortest heading that tells it from the others, and its width.
fn measured(schema: &Schema, paths: Vec<Vec<NodeId>>, rows: &[TableRow]) -> Vec<Column> {
    let ending = |path: &[NodeId], steps: usize| {
        text_of(schema, path.get(path.len().saturating_sub(steps)..).unwrap_or_default())
    };

    let mut columns = Vec::new();
    for path in &paths {
        let is_unique = |steps: &usize| {
            paths.iter().all(|other| other == path || ending(other, *steps) != ending(path, *steps))
        };
        let heading = ending(path, (1..path.len()).find(is_unique).unwrap_or(path.len()));
        let sample = rows.iter().filter(|row| row.has(path)).take(SAMPLE_ENTRIES);
        let cells = sample.map(|row| width(&cell(schema, row.entry.as_ref(), path)));
        let width = cells.fold(heading.len(), usize::max);
        columns.push(Column { path: path.clone(), heading, width });
    }
    columns
}

/// Returns how many of the columns fit.
fn fitting(columns: &[Column], screen_columns: usize) -> usize {
    let mut used = 0;
    let fits = |column: &&Column| {
        used += column.width + GAP.len();
        used - GAP.len() < screen_columns
    };
    columns.iter().take_while(fits).count()
}

fn text_of(schema: &Schema, path: &[NodeId]) -> String {
    path.iter().map(|node| &*schema.node(*node).name).collect::<Vec<_>>().join("/")
}

fn line(columns: &[Column], cells: impl Iterator<Item = String>) -> String {
    let mut line = String::new();
    for (column, text) in columns.iter().zip(cells) {
        let padding = " ".repeat(column.width.saturating_sub(width(&text)));
        line.extend([&text, &padding, GAP]);
    }
    line.trim_end().to_owned()
}

/// Returns whether the empty value of a leaf is of the type `empty`, and not a text.
fn has_type_empty(schema: &Schema, leaf: NodeId) -> bool {
    schema.value_type(leaf, "").is_some_and(|id| matches!(schema.type_info(id), Type::Empty))
}

fn cell(schema: &Schema, entry: ContainerRef<'_>, path: &[NodeId]) -> String {
    let Some((&node, above)) = path.split_last() else { return String::new() };
    let parent = above.iter().try_fold(entry, |content, node| content.container(*node));

    let text = match parent.and_then(|parent| parent.get(node)) {
        Some(ChildRef::Leaf("")) if !has_type_empty(schema, node) => "\"\"".to_owned(),
        Some(ChildRef::Leaf("") | ChildRef::Container(_)) => "yes".to_owned(),
        Some(ChildRef::Leaf(value)) => short_value(schema, node, value).to_owned(),
        Some(ChildRef::LeafList(values)) => first_names(
            values.iter().map(|(_, value)| short_value(schema, node, value).to_owned()),
            values.len(),
        ),
        Some(ChildRef::List(entries)) if schema.keys(node).is_empty() => {
            format!("{} entries", entries.len())
        }
        Some(ChildRef::List(entries)) => {
            let keys_of = |entry: ContainerRef<'_>| {
                let values = schema.keys(node).iter().filter_map(|key| entry.leaf(*key));
                values.collect::<Vec<_>>().join(" ")
            };
            first_names(entries.iter().map(|(_, entry)| keys_of(entry)), entries.len())
        }
        Some(ChildRef::Any(_)) | None => "-".to_owned(),
    };
    printable(&text).into_owned()
}

fn first_names(names: impl Iterator<Item = String>, count: usize) -> String {
    let mut names: Vec<String> = names.take(NAMED_ENTRIES_MAX).collect();
    if count > names.len() {
        names.push(format!("+{}", count - names.len()));
    }
    names.join(",")
}
