//! The layout of a cluster: which parts of the configuration all members share, and which each member
//! has for itself (PROTOCOL D1).

use super::edit::{DefaultOperation, Edit, EditNode, EditOperation, EditValue};
use super::footprint::Footprint;
use crate::base::limits::LOCAL_PATHS_MAX;
use crate::yang::path_text::parse_schema_path;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{Child, ChildRef, Container, ContainerRef, KeyPath};
use crate::yang::validate::rules::ValidationRules;
use crate::yang::xpath::ReadSet;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

/// The access rules and the users must be the same on all members.
const ALWAYS_SHARED: [&str; 2] = ["/ietf-netconf-acm:nacm", "/ietf-system:system/authentication"];

/// The class of each node of the configuration. The longest matching path decides.
///
/// Invariant: the nodes above a path are containers without `presence`, so that no view contains half
/// a list entry.
#[derive(Debug)]
pub struct Layout {
    root: LayoutNode,
    paths: LayoutPaths,
    /// The shared nodes that a constraint reads together with node-local ones. `None` if they are unknown.
    crossing: OnceLock<Option<BTreeSet<Vec<NodeId>>>>,
}

/// The paths whose class differs from that of their parent, in the form for the log.
pub type LayoutPaths = Vec<(String, DataClass)>;

/// The members that have a part of the configuration in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum DataClass {
    #[default]
    Shared,
    Local,
}

/// A schema node, or the root. It is *mixed* if it has children here: then it contains both classes.
#[derive(Debug, Clone, Default)]
struct LayoutNode {
    /// The class of everything in it that `children` does not name.
    class: DataClass,
    children: BTreeMap<NodeId, LayoutNode>,
}

/// The reason why a layout is not possible.
#[derive(Debug)]
struct LayoutError {
    message: String,
    /// The nearest path that can be node-local as a whole.
    nearest: Vec<NodeId>,
}

impl DataClass {
    fn name(self) -> &'static str {
        match self {
            Self::Shared => "shared",
            Self::Local => "node-local",
        }
    }
}

impl Layout {
    /// Reads the paths of a log entry or a snapshot.
    ///
    /// # Errors
    /// The text names a path that these YANG modules do not have, or that cannot have a class of its own.
    pub fn read(schema: &Schema, paths: &LayoutPaths) -> Result<Self, String> {
        let mut root = LayoutNode::default();
        for (text, class) in paths {
            root.set(&nodes_of(schema, text)?, *class);
        }
        let layout = Self::from_root(schema, root);
        layout.check_boundaries(schema).map_err(|error| error.message)?;
        Ok(layout)
    }

    /// Returns the layout `current` after these paths have got a class as a whole, and after the marks in
    /// the YANG modules have come into force.
    ///
    /// # Errors
    /// The text says why a path cannot have this class, and which one can.
    pub fn changed(
        schema: &Schema,
        current: Option<&Self>,
        changes: &LayoutPaths,
    ) -> Result<Self, String> {
        let resolve = |(text, class): &(String, DataClass)| Ok((nodes_of(schema, text)?, *class));
        let mut changes: Vec<_> = changes.iter().map(resolve).collect::<Result<_, String>>()?;
        changes.sort_by_key(|(path, _)| path.len());
        let mut root = current.map(|it| it.root.clone()).unwrap_or_default();
        let (marks, fixed) = (marks(schema), always_shared(schema));
        for (path, class) in &changes {
            let (text, is_in) = (text_of(schema, path), |all: &[Vec<NodeId>]| {
                all.iter().any(|it| path.starts_with(it))
            });
            match class {
                _ if changes.iter().any(|(other, its)| other == path && its != class) => {
                    return Err(format!("{text} cannot be both shared and node-local"));
                }
                DataClass::Local if is_in(&fixed) => {
                    return Err(format!(
                        "{text} is always shared: all members have the same access rules, users and subscriptions"
                    ));
                }
                DataClass::Shared if is_in(&marks) => {
                    return Err(format!(
                        "{text} is always node-local, because its YANG module says so"
                    ));
                }
                DataClass::Local | DataClass::Shared => root.set(path, *class),
            }
        }
        marks.iter().for_each(|path| root.set(path, DataClass::Local));
        let layout = Self::from_root(schema, root);
        layout.check(schema).map_err(|error| error.message)?;
        if layout.paths.len() > LOCAL_PATHS_MAX {
            return Err(format!("a layout can have at most {LOCAL_PATHS_MAX} paths"));
        }
        Ok(layout)
    }

    /// Returns the layout with these paths under other YANG modules, and with their marks. Paths that are gone are left out.
    /// Where the modules do not allow the layout, more becomes node-local, because that loses nothing.
    pub fn fitted(schema: &Schema, paths: &LayoutPaths) -> Self {
        let mut root = LayoutNode::default();
        for (text, class) in paths {
            nodes_of(schema, text).into_iter().for_each(|path| root.set(&path, *class));
        }
        marks(schema).iter().for_each(|path| root.set(path, DataClass::Local));
        let mut layout = Self::from_root(schema, root);
        while let Err(LayoutError { nearest, .. }) = layout.check(schema) {
            let mut root = layout.root.clone();
            root.set(&nearest, DataClass::Local);
            let earlier = std::mem::replace(&mut layout, Self::from_root(schema, root));
            if earlier.paths == layout.paths {
                break;
            }
        }
        layout
    }

    fn from_root(schema: &Schema, mut root: LayoutNode) -> Self {
        always_shared(schema).iter().for_each(|path| root.set(path, DataClass::Shared));
        root.prune();
        let boundaries = root.boundaries().into_iter();
        let paths = boundaries.map(|(path, class)| (text_of(schema, &path), class)).collect();
        Self { root, paths, crossing: OnceLock::new() }
    }

    /// Returns the paths, each before those below it. There are none if everything is shared.
    pub fn paths(&self) -> &LayoutPaths {
        &self.paths
    }

    /// Returns whether everything at a schema path is node-local.
    pub(crate) fn is_local(&self, path: &[NodeId]) -> bool {
        self.root.class_of(path) == Some(DataClass::Local)
    }

    /// Returns the data of one class. They share their subtrees with `view`. If they are known to equal
    /// `earlier`, that is the result, because it has its digests.
    pub(crate) fn part(
        &self,
        view: ContainerRef<'_>,
        class: DataClass,
        earlier: ContainerRef<'_>,
    ) -> Container {
        self.root.part(view, class, earlier)
    }

    /// Returns the view that consists of these data. This copies only pointers.
    pub(crate) fn join(&self, shared: ContainerRef<'_>, local: ContainerRef<'_>) -> Container {
        self.root.join(shared, local)
    }

    /// Returns the path of the first shared data that an edit would touch.
    pub fn shared_part_of(&self, schema: &Schema, edit: &Edit) -> Option<String> {
        if edit.default_operation == DefaultOperation::Replace {
            return Some("/".to_owned());
        }
        let shared = self.root.first_outside(DataClass::Local, &edit.nodes);
        shared.map(|node| schema.path_names(node))
    }

    /// Returns the path of the first node-local data that an edit would touch.
    pub fn local_part_of(&self, schema: &Schema, edit: &Edit) -> Option<String> {
        if edit.default_operation == DefaultOperation::Replace {
            return Some("/".to_owned());
        }
        let local = self.root.first_outside(DataClass::Shared, &edit.nodes);
        local.map(|node| schema.path_names(node))
    }

    /// Returns whether a change has touched node-local data. The cost depends only on the models.
    pub fn has_local_data_in(&self, schema: &Schema, footprint: &Footprint) -> bool {
        self.root.has_local_data_in(schema, footprint, &KeyPath::default())
    }

    /// Returns whether changes of shared data at these paths can be valid in one view, and not in another.
    pub fn is_crossed_by(&self, schema: &Schema, changed: &[KeyPath]) -> bool {
        let crossing = self.crossing.get_or_init(|| {
            let mut found = BTreeSet::new();
            for nodes in ValidationRules::for_schema(schema).reads_of_each(schema) {
                let paths: Vec<_> =
                    nodes?.into_iter().map(|node| schema.path_to(Some(node))).collect();
                if paths.iter().any(|path| self.is_local(path)) {
                    found.extend(
                        paths
                            .into_iter()
                            .filter(|it| self.root.class_of(it) == Some(DataClass::Shared)),
                    );
                }
            }
            Some(found)
        });
        let touches =
            |root: &KeyPath, path: &Vec<NodeId>| root.0.iter().zip(path).all(|((a, _), b)| a == b);
        changed
            .iter()
            .any(|root| crossing.as_ref().is_none_or(|all| all.iter().any(|it| touches(root, it))))
    }

    /// Returns why these YANG modules do not allow the layout.
    pub fn schema_conflict(&self, schema: &Schema) -> Option<String> {
        self.check(schema).err().map(|error| error.message)
    }

    fn check(&self, schema: &Schema) -> Result<(), LayoutError> {
        self.check_boundaries(schema)?;
        let class_of = |node: NodeId| self.root.class_of(&schema.path_to(Some(node)));
        let nodes = (0..).map(NodeId).zip(&schema.nodes).filter(|_| !self.paths.is_empty());
        for (id, _) in nodes.filter(|(_, node)| node.config && !node.whens.is_empty()) {
            if class_of(id) != Some(DataClass::Shared) {
                continue;
            }
            // The node would have to exist in one view, and not in another.
            let is_local = |node: &NodeId| class_of(*node) == Some(DataClass::Local);
            let read = match ReadSet::for_whens(schema, id)
                .map(|it| it.nodes.into_keys().rfind(is_local))
            {
                Some(None) => continue,
                Some(Some(node)) => {
                    format!("{}, which would be node-local", schema.path_names(node))
                }
                None => "data that can be node-local".to_owned(),
            };
            let nearest = nearest_indivisible(schema, &schema.path_to(Some(id)));
            let (node, whole) = (schema.path_names(id), text_of(schema, &nearest));
            let message = format!(
                "the when expression of the shared node {node} reads {read}. Make {whole} node-local, too"
            );
            return Err(LayoutError { message, nearest });
        }
        Ok(())
    }

    fn check_boundaries(&self, schema: &Schema) -> Result<(), LayoutError> {
        for (path, class) in self.root.boundaries() {
            let Some((&last, above)) = path.split_last() else { continue };
            let choice = |node: &NodeId| schema.node(*node).cases.first().map(|it| it.choice);
            let mut rivals = schema
                .children(above.last().copied())
                .iter()
                .filter(|it| choice(it) == choice(&last));
            let why = match above
                .iter()
                .find_map(|node| Some((why_indivisible(schema, *node)?, *node)))
            {
                Some((what, node)) => format!("it is inside {}, {what}", schema.path_names(node)),
                None if choice(&last).is_none() => continue,
                None if rivals
                    .all(|it| self.root.class_of(&[above, &[*it]].concat()) == Some(class)) =>
                {
                    continue;
                }
                None => "it is in a choice, and all cases must be of one kind".to_owned(),
            };
            let nearest = nearest_indivisible(schema, &path);
            let (text, class, whole) =
                (text_of(schema, &path), class.name(), text_of(schema, &nearest));
            let message = format!(
                "{text} cannot be {class} by itself: {why}. The nearest path that can is {whole}"
            );
            return Err(LayoutError { message, nearest });
        }
        Ok(())
    }
}

/// The recursion of these methods is at most as deep as the schema.
impl LayoutNode {
    fn set(&mut self, path: &[NodeId], class: DataClass) {
        let Some((first, rest)) = path.split_first() else {
            return *self = Self { class, children: BTreeMap::new() };
        };
        let inherited = Self { class: self.class, children: BTreeMap::new() };
        self.children.entry(*first).or_insert(inherited).set(rest, class);
    }

    /// Removes the children that say nothing.
    fn prune(&mut self) {
        self.children.values_mut().for_each(Self::prune);
        self.children.retain(|_, child| child.class != self.class || child.is_mixed());
    }

    fn is_mixed(&self) -> bool {
        !self.children.is_empty()
    }

    fn boundaries(&self) -> Vec<(Vec<NodeId>, DataClass)> {
        let (mut found, mut pending) = (Vec::new(), vec![(Vec::new(), self, DataClass::Shared)]);
        while let Some((path, node, around)) = pending.pop() {
            let children = node.children.iter().rev();
            pending.extend(
                children.map(|(id, child)| ([&path[..], &[*id]].concat(), child, node.class)),
            );
            found.extend((node.class != around).then_some((path, node.class)));
        }
        found
    }

    /// Returns `None` for a mixed node.
    fn class_of(&self, path: &[NodeId]) -> Option<DataClass> {
        match path.split_first() {
            None => (!self.is_mixed()).then_some(self.class),
            Some((first, rest)) => {
                self.children.get(first).map_or(Some(self.class), |it| it.class_of(rest))
            }
        }
    }

    fn part(
        &self,
        view: ContainerRef<'_>,
        class: DataClass,
        earlier: ContainerRef<'_>,
    ) -> Container {
        let nothing = Container::default();
        let mut part = if self.class == class { view.to_owned() } else { nothing.clone() };
        for (&id, node) in &self.children {
            let child = if node.is_mixed() {
                let [view, earlier] =
                    [view, earlier].map(|it| it.container(id).unwrap_or(nothing.as_ref()));
                non_empty(node.part(view, class, earlier))
            } else {
                view.get(id).filter(|_| node.class == class).map(ChildRef::to_owned)
            };
            put(&mut part, id, child);
        }
        if has_same_children(part.as_ref(), earlier) { earlier.to_owned() } else { part }
    }

    fn join(&self, shared: ContainerRef<'_>, local: ContainerRef<'_>) -> Container {
        let of_class = |class| if class == DataClass::Shared { shared } else { local };
        let (mut view, nothing) = (of_class(self.class).to_owned(), Container::default());
        for (&id, node) in &self.children {
            let child = if node.is_mixed() {
                let [shared, local] =
                    [shared, local].map(|it| it.container(id).unwrap_or(nothing.as_ref()));
                non_empty(node.join(shared, local))
            } else {
                of_class(node.class).get(id).map(ChildRef::to_owned)
            };
            put(&mut view, id, child);
        }
        view
    }

    /// Returns the first edited node that has data of another class than `class`.
    fn first_outside(&self, class: DataClass, edits: &[EditNode]) -> Option<NodeId> {
        edits.iter().find_map(|edit| match (self.children.get(&edit.node), &edit.value) {
            (Some(node), EditValue::Container(inner))
                if node.is_mixed()
                    && matches!(edit.operation, EditOperation::Merge | EditOperation::None) =>
            {
                node.first_outside(class, inner)
            }
            _ => (self.class_of(&[edit.node]) != Some(class)).then_some(edit.node),
        })
    }

    /// Returns whether the footprint has node-local data in this node, which is at `path`.
    fn has_local_data_in(&self, schema: &Schema, footprint: &Footprint, path: &KeyPath) -> bool {
        if !footprint.overlaps(path) {
            return false;
        }
        if !self.is_mixed() {
            return self.class == DataClass::Local;
        }

        let unnamed = Self { class: self.class, children: BTreeMap::new() };
        let parent = path.0.last().map(|(node, _)| *node);
        schema.children(parent).iter().any(|id| {
            let below = KeyPath([&path.0[..], &[(*id, None)]].concat());
            self.children.get(id).unwrap_or(&unnamed).has_local_data_in(schema, footprint, &below)
        })
    }
}

/// Returns the paths that the extension `node-local` marks.
pub(crate) fn marks(schema: &Schema) -> Vec<Vec<NodeId>> {
    let marked =
        (0..).map(NodeId).zip(&schema.nodes).filter(|(_, node)| node.config && node.is_node_local);
    marked.map(|(id, _)| schema.path_to(Some(id))).collect()
}

/// Returns the paths that the extension `initially-local` marks, in the form for the log.
pub fn initial_paths(schema: &Schema) -> LayoutPaths {
    let nodes = (0..).map(NodeId).zip(&schema.nodes);
    let marked = nodes.filter(|(_, node)| node.config && node.is_initially_local);
    marked.map(|(id, _)| (schema.path_names(id), DataClass::Local)).collect()
}

fn always_shared(schema: &Schema) -> Vec<Vec<NodeId>> {
    // One member sends for all, and a change of a filter decides about the owners of subscriptions.
    let subscriptions =
        ["/ietf-subscribed-notifications:subscriptions", "/ietf-subscribed-notifications:filters"];
    let configured = subscriptions.into_iter().filter(|_| schema.has_configured_subscriptions());

    let paths = ALWAYS_SHARED.into_iter().chain(configured);
    paths.filter_map(|text| parse_schema_path(schema, text)).collect()
}

fn nodes_of(schema: &Schema, text: &str) -> Result<Vec<NodeId>, String> {
    match if text == "/" { Some(Vec::new()) } else { parse_schema_path(schema, text) } {
        Some(path) if path.iter().all(|node| schema.node(*node).config) => Ok(path),
        Some(_) => Err(format!("{text} is state data, which each member has for itself anyway")),
        None if text.contains('[') => {
            Err(format!("{text} must be a path without keys: a list has one kind of entries"))
        }
        None => Err(format!(
            "{text} is not a data node of the models: a path looks like /module:container/leaf"
        )),
    }
}

fn text_of(schema: &Schema, path: &[NodeId]) -> String {
    path.last().map_or_else(|| "/".to_owned(), |node| schema.path_names(*node))
}

/// Describes a node that cannot be mixed.
fn why_indivisible(schema: &Schema, id: NodeId) -> Option<&'static str> {
    let node = schema.node(id);
    let reasons = [
        (node.list().is_some(), "which is a list"),
        (!node.is_non_presence_container(), "which is a container with presence"),
        (!node.cases.is_empty(), "which is in a choice"),
        (!node.whens.is_empty(), "which has a when expression"),
    ];
    reasons.into_iter().find_map(|(holds, reason)| holds.then_some(reason))
}

/// Returns the longest beginning of a path that can have a class of its own.
fn nearest_indivisible(schema: &Schema, path: &[NodeId]) -> Vec<NodeId> {
    let mixed = path.iter().take_while(|node| why_indivisible(schema, **node).is_none()).count();
    let whole = path.iter().take(mixed + 1).take_while(|node| schema.node(**node).cases.is_empty());
    whole.copied().collect()
}

fn non_empty(container: Container) -> Option<Child> {
    (!container.is_empty()).then_some(Child::Container(container))
}

fn put(parent: &mut Container, id: NodeId, child: Option<Child>) {
    match child {
        Some(child) => parent.set(id, child),
        None if parent.get(id).is_some() => drop(parent.remove(id)),
        None => {}
    }
}

/// Returns whether a quick check of each child shows that the containers are equal.
fn has_same_children(one: ContainerRef<'_>, other: ContainerRef<'_>) -> bool {
    let is_same =
        |((id, child), (other_id, other)): ((NodeId, ChildRef<'_>), (NodeId, ChildRef<'_>))| {
            id == other_id
                && match (child, other) {
                    (ChildRef::Leaf(one), ChildRef::Leaf(other)) => one == other,
                    (ChildRef::Any(one), ChildRef::Any(other)) => one == other,
                    (ChildRef::Container(one), ChildRef::Container(other)) => {
                        one.known_equal(other)
                    }
                    (ChildRef::List(one), ChildRef::List(other)) => one.known_equal(other),
                    (ChildRef::LeafList(one), ChildRef::LeafList(other)) => one.known_equal(other),
                    _ => false,
                }
        };
    one.iter().count() == other.iter().count() && one.iter().zip(other.iter()).all(is_same)
}
