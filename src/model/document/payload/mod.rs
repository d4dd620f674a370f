//! Parses the content of `<config>` into a typed edit (RFC 6241, 7.2; RFC 7950, 7 and 8.3.1),
//! without a document tree in between.
//!
//! The RFCs leave some choices open. This module makes them as follows:
//! - State data in an edit is an `unknown-element`, because no configuration datastore has such a
//!   node (RFC 7950, 7.21.1).
//! - A repeated container applies after the earlier one. So does a top-level list entry with other
//!   leafs: scripts repeat the whole path for each leaf. Any other repeated entry is
//!   `operation-failed` with `data-not-unique`, and a repeated leaf is a `bad-element`.
//! - An element without a namespace, or in that of NETCONF, is the only node with its name.
//! - A node that is deleted or removed does not count as data of its case. So a request can remove
//!   one case of a choice and add another.
//! - Attributes in unknown namespaces are metadata (RFC 7952) and are ignored. Attributes in the
//!   namespaces of NETCONF and YANG, and those without a namespace, must be known, because they are
//!   meant for the server.
//!
//! A node that is tagged as default becomes a `remove`, or a `create` without a value.

mod attributes;
mod checks;
pub(super) mod names;
mod operations;
mod packing;
#[cfg(test)]
mod tests;

pub use self::operations::Operations;
use crate::base::limits::{ENTRIES_PACKED_TOGETHER, MEMORY_OF_NODE};
use crate::base::memory::growth;
use crate::datastore::edit::{
    DefaultOperation, Edit, EditEntry, EditItem, EditNode, EditOperation, EditValue, Insert,
};
use crate::xml::{ElementContent, Event, Reader, XmlError};
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::{List, NodeId, NodeKind, Schema};
use crate::yang::tree::{Key, Text, Tree};
use attributes::EditAttributes;
use smol_str::SmolStr;
use std::ops::Range;

/// The reason why a payload has no edit.
#[derive(Debug, PartialEq, Eq)]
pub enum PayloadError {
    /// The message is not well-formed, or exceeds a limit. The rest of it cannot be read.
    Xml(XmlError),
    /// The data is invalid. The reader is somewhere inside of `<config>`.
    Data(Box<DataError>),
}

impl From<XmlError> for PayloadError {
    fn from(error: XmlError) -> Self {
        Self::Xml(error)
    }
}

impl From<growth::NoMemory> for PayloadError {
    fn from(refusal: growth::NoMemory) -> Self {
        Self::Data(Box::new(refusal.into()))
    }
}

impl From<BoxedDataError> for PayloadError {
    fn from(error: BoxedDataError) -> Self {
        Self::Data(error)
    }
}

/// An error in the data. It is boxed, because it is large and rare.
type BoxedDataError = Box<DataError>;

/// Parses the content of `<config>` up to its end. Before the call, the reader is after the start
/// tag.
///
/// Each node gets its effective operation: its own, or that of the nearest ancestor that has one,
/// or the default.
///
/// # Errors
/// Returns the first error in the order of the document. Errors of a complete list entry or
/// container are found at its end.
pub fn read_config(
    reader: &mut Reader<'_>,
    schema: &Schema,
    operations: Operations,
) -> Result<Edit, PayloadError> {
    read_config_sharing(reader, schema, operations, None)
}

/// Parses the content of `<config>` like `read_config`. Its entries that equal those in `running`
/// share their memory.
pub fn read_config_sharing(
    reader: &mut Reader<'_>,
    schema: &Schema,
    operations: Operations,
    running: Option<&Tree>,
) -> Result<Edit, PayloadError> {
    let default_operation = operations.default_operation();
    let top = Frame::new(None, 0, default_operation.into(), None);
    let payload =
        Payload { reader, schema, operations, open: Vec::new(), top, aside: None, running };
    let (nodes, _) = payload.read()?;
    Ok(Edit { default_operation, nodes })
}

/// A part of a configuration that does not fit the YANG modules.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SchemaMismatch {
    /// The path of the part. If the YANG modules do not define the part, its name has no prefix.
    pub path: String,
    pub reason: SmolStr,
    /// The reason without values, which may be secret.
    pub logged_reason: SmolStr,
    /// The default namespace around the part. Empty at the top level.
    pub namespace: SmolStr,
    /// The prefixes and namespaces that are declared around the part, and that its text may use.
    pub prefixes: Vec<(String, String)>,
    /// The original text of the part.
    pub xml: String,
}

/// Parses the parts of the configuration `text` that fit the YANG modules. Returns the other parts
/// separately.
///
/// # Errors
/// The text is not well-formed.
pub(crate) fn read_fitting_config(
    reader: &mut Reader<'_>,
    text: &[u8],
    schema: &Schema,
) -> Result<(Edit, Vec<SchemaMismatch>), PayloadError> {
    let top = Frame::new(None, 0, EditOperation::Merge, None);
    let operations = Operations::Forbidden;
    let aside = Some(MismatchLog { text, mismatches: Vec::new() });
    let payload =
        Payload { reader, schema, operations, open: Vec::new(), top, aside, running: None };
    let (nodes, mismatches) = payload.read()?;
    Ok((Edit { default_operation: DefaultOperation::Merge, nodes }, mismatches))
}

/// The parts that do not fit, and the text that contains them.
struct MismatchLog<'t> {
    text: &'t [u8],
    mismatches: Vec<SchemaMismatch>,
}

/// The state of the parser.
struct Payload<'p, 'a> {
    reader: &'p mut Reader<'a>,
    schema: &'p Schema,
    operations: Operations,
    /// The containers and list entries around `top`, beginning with `<config>`. There are at most
    /// as many as the schema has levels.
    open: Vec<Frame>,
    /// The innermost open container or list entry.
    top: Frame,
    /// Collects the parts with errors, instead of failing. `None` if the first error ends the
    /// parsing.
    aside: Option<MismatchLog<'p>>,
    running: Option<&'p Tree>,
}

/// A container or list entry whose end has not been reached yet.
struct Frame {
    /// The schema node. `None` for `<config>`.
    node: Option<NodeId>,
    /// The position of its start in the text.
    began: usize,
    operation: EditOperation,
    insert: Option<Box<Insert>>,
    children: Vec<EditNode>,
    /// The places of the children in the text, if parts that do not fit are collected.
    spans: Vec<Range<usize>>,
    /// The index of the last child's schema node among its siblings in the schema.
    last: usize,
    /// The number of children of the last child. The next child reserves memory for the same
    /// number.
    width: usize,
}

/// The maximum number of children for which memory is reserved in advance.
const WIDTH_MAX: usize = 16;

impl Frame {
    fn new(
        node: Option<NodeId>,
        began: usize,
        operation: EditOperation,
        insert: Option<Box<Insert>>,
    ) -> Self {
        let (children, spans) = (Vec::new(), Vec::new());
        Self { node, began, operation, insert, children, spans, last: 0, width: 0 }
    }
}

impl Payload<'_, '_> {
    fn read(mut self) -> Result<(Vec<EditNode>, Vec<SchemaMismatch>), PayloadError> {
        loop {
            let mut from = self.reader.position();
            let event = self.reader.next()?;
            let depth = self.reader.depth();
            growth::take(MEMORY_OF_NODE)?;
            if matches!(event, Event::End | Event::Eof) {
                from = self.top.began;
                self.leave_out_conflicts()?;
            }
            let done = match event {
                Event::Start => self.start(from),
                Event::Text if crate::xml::is_white_space(self.reader.text()) => Ok(()),
                Event::Text => Err(self.mixed_content().into()),
                Event::End | Event::Eof => match self.end() {
                    Ok(true) => {
                        let mismatches = self.aside.map_or_else(Vec::new, |aside| aside.mismatches);
                        return Ok((self.top.children, mismatches));
                    }
                    Ok(false) => Ok(()),
                    Err(error) => Err(error.into()),
                },
            };
            match done {
                Err(PayloadError::Data(error)) if self.aside.is_some() => {
                    self.leave_out(event, from, depth, error)?;
                }
                done => done?,
            }
            if self.aside.is_some() && self.top.spans.len() < self.top.children.len() {
                self.top.spans.push(from..self.reader.position());
            }
        }
    }

    /// Leaves out the children of the innermost node that repeat an earlier one, or belong to
    /// another case of a choice.
    fn leave_out_conflicts(&mut self) -> Result<(), growth::NoMemory> {
        if self.aside.is_none() {
            return Ok(());
        }
        // The children are moved to a new vector, and their keys are collected.
        growth::take(3 * size_of_val(self.top.children.as_slice()))?;

        let children = std::mem::take(&mut self.top.children);
        let spans = std::mem::take(&mut self.top.spans);
        let mut siblings = checks::KnownSiblings::default();
        for (child, span) in children.into_iter().zip(spans) {
            if checks::is_no_data(self.schema, &child) {
                continue;
            }
            match siblings.add(self, &child) {
                Ok(()) => {
                    self.top.children.push(child);
                    self.top.spans.push(span);
                }
                Err(error) => self.set_aside(span, *error, None),
            }
        }
        Ok(())
    }

    /// Skips the node with the error, and adds it to the mismatches.
    fn leave_out(
        &mut self,
        event: Event,
        from: usize,
        depth: usize,
        error: BoxedDataError,
    ) -> Result<(), PayloadError> {
        // The child may have been added before its error was found.
        self.top.children.truncate(self.top.spans.len());
        let name = self.reader.name().to_owned();
        match event {
            Event::Start => {
                while self.reader.depth() >= depth {
                    self.reader.next()?;
                }
            }
            Event::Text => {}
            // The error concerns the complete container or list entry.
            Event::End | Event::Eof => {
                let Some(outer) = self.open.pop() else { return Err(error.into()) };
                self.top = outer;
            }
        }
        let is_unknown = matches!(
            error.kind,
            DataErrorKind::UnknownElement { .. } | DataErrorKind::UnknownNamespace { .. }
        );
        self.set_aside(from..self.reader.position(), *error, is_unknown.then_some(&name));
        Ok(())
    }

    /// Adds a child of the innermost node to the mismatches. `span` is its range in the text.
    /// `unknown` is its name, if the YANG modules do not define it.
    fn set_aside(&mut self, span: Range<usize>, error: DataError, unknown: Option<&str>) {
        let (schema, around) = (self.schema, self.top.node);
        let path = error.path.as_ref().map(|path| crate::yang::path_text::print(schema, path));
        let mut path = path.unwrap_or_default();
        if let Some(name) = unknown {
            path.push('/');
            path.push_str(name);
        }
        path.shrink_to_fit();

        let namespace = around.map_or("", |id| &schema.module_of(id).namespace);
        if let Some(aside) = &mut self.aside {
            let xml = String::from_utf8_lossy(aside.text.get(span).unwrap_or_default());
            let prefixes = self.reader.scope().prefixes();
            let used = prefixes.filter(|(prefix, _)| xml.contains(&format!("{prefix}:")));

            // Each entry of a long list may lose the same leafs.
            let shared = |text: &str| {
                let recent = aside.mismatches.iter().rev().take(WIDTH_MAX);
                let mut texts = recent.flat_map(|mismatch| {
                    [&mismatch.reason, &mismatch.logged_reason, &mismatch.namespace]
                });
                texts.find(|known| *known == text).cloned().unwrap_or_else(|| text.into())
            };
            let [reason, logged_reason, namespace] =
                [&error.message, &error.without_values(), namespace].map(shared);
            aside.mismatches.push(SchemaMismatch {
                path,
                reason,
                logged_reason,
                namespace,
                prefixes: used.map(|(a, b)| (a.to_owned(), b.to_owned())).collect(),
                xml: xml.trim().to_owned(),
            });
        }
    }

    /// Completes the innermost node. Returns whether that was `<config>`.
    fn end(&mut self) -> Result<bool, BoxedDataError> {
        checks::check_siblings(self)?;
        let list = self.top.node.and_then(|id| Some((id, self.list(id)?)));
        let key = match list {
            None => None,
            Some((id, list)) => {
                let values = self.keys(list, id)?;
                Some((self.schema.list_key(id, &values), values.into_boxed_slice()))
            }
        };
        let Some(outer) = self.open.pop() else { return Ok(true) };
        self.close(outer, key);
        Ok(false)
    }

    fn start(&mut self, from: usize) -> Result<(), PayloadError> {
        if self.is_saved_wrapper() {
            self.top.children =
                read_config_sharing(self.reader, self.schema, self.operations, self.running)?.nodes;
            return Ok(());
        }
        let id = self.look_up()?;
        let schema = self.schema;
        let node = schema.node(id);
        if !node.config {
            return Err(self.with_path(DataError::state_data(self.reader.name())).into());
        }
        let attributes = self.attributes(id, node)?;
        match &node.kind {
            NodeKind::Container { .. } | NodeKind::List(_) => {
                let mut frame = Frame::new(Some(id), from, attributes.operation, attributes.insert);
                frame.children.reserve_exact(self.top.width.min(WIDTH_MAX));
                self.open.push(std::mem::replace(&mut self.top, frame));
                Ok(())
            }
            NodeKind::Leaf(leaf) => self.leaf(id, attributes, leaf.key.is_some()),
            NodeKind::LeafList(_) => self.leaf_list_entry(id, attributes),
            NodeKind::Anydata { .. } | NodeKind::Anyxml { .. } => {
                let value = EditValue::Any(self.reader.copy_content()?.into_boxed_str());
                self.top.children.push(EditNode {
                    node: id,
                    operation: attributes.operation,
                    value,
                });
                Ok(())
            }
            NodeKind::Rpc { .. } | NodeKind::Action { .. } | NodeKind::Notification => {
                let message =
                    format!("{} is an operation or notification, not data", self.reader.name());
                Err(self.child_error(unknown_element(self.reader.name()), message).into())
            }
        }
    }

    fn leaf(
        &mut self,
        id: NodeId,
        attributes: EditAttributes,
        key: bool,
    ) -> Result<(), PayloadError> {
        self.leaf_content(id)?;
        let EditAttributes { operation, insert: _, is_default } = attributes;
        let value = if removes(operation) && !key && self.reader.text().is_empty() {
            EditValue::Absent
        } else {
            EditValue::Leaf(self.canonical(id)?)
        };
        self.top.children.push(EditNode { node: id, operation, value });
        if is_default { self.remove_default() } else { Ok(()) }
    }

    fn leaf_list_entry(
        &mut self,
        id: NodeId,
        attributes: EditAttributes,
    ) -> Result<(), PayloadError> {
        self.leaf_content(id)?;
        let EditAttributes { operation, insert, is_default } = attributes;
        let value = match self.canonical(id) {
            Ok(value) => {
                let key = self.schema.leaf_list_key(id, &value);
                EditValue::Item(Box::new(EditItem { key, value, insert }))
            }
            Err(_) if removes(operation) && self.reader.text().is_empty() => {
                if insert.is_some() {
                    return Err(self.insert_without_entry(id).into());
                }
                // A template with an empty variable must not delete all entries.
                if matches!(self.operations, Operations::Strict(_)) && !removes(self.top.operation)
                {
                    return Err(self.deletion_without_value(id).into());
                }
                EditValue::Absent
            }
            Err(error) => return Err(error.into()),
        };
        self.top.children.push(EditNode { node: id, operation, value });
        if is_default { self.remove_default() } else { Ok(()) }
    }

    /// Reads the text of a leaf or leaf-list entry, up to its end tag.
    fn leaf_content(&mut self, id: NodeId) -> Result<(), PayloadError> {
        match self.reader.content()? {
            ElementContent::Text => Ok(growth::take(self.reader.text().len())?),
            ElementContent::Element => {
                let kind = unknown_element(self.reader.name());
                let path = self.path().child(id, Selector::None);
                let error = DataError::new(kind, "a leaf cannot have child elements").at(path);
                Err(PayloadError::Data(Box::new(error)))
            }
        }
    }

    /// Returns the canonical form of the last text, as a value of `id`.
    fn canonical(&self, id: NodeId) -> Result<Text, BoxedDataError> {
        self.schema.canonical_in_xml(id, self.reader.text(), self.reader.scope()).map_err(|error| {
            Box::new(DataError::from(error).at(self.path().child(id, Selector::None)))
        })
    }

    /// Processes the tag `default` of the last child (RFC 6243, 4.5). The child is removed, if its
    /// value is really the default.
    fn remove_default(&mut self) -> Result<(), PayloadError> {
        let Some((last, earlier)) = self.top.children.split_last_mut() else { return Ok(()) };
        if !checks::is_default(self.schema, last.node, &last.value) {
            let id = last.node;
            let path = self.path().child(id, Selector::None);
            let message = "the value is tagged as the default, but it is not the default value";
            let error = DataError::new(DataErrorKind::InvalidValue, message).at(path);
            return Err(PayloadError::Data(Box::new(error)));
        }
        // `create` must still fail if the node exists (4.5.2). One entry of a leaf-list checks this.
        let is_first = || earlier.iter().rev().all(|other| other.node != last.node);
        if last.operation == EditOperation::Create && is_first() {
            last.value = EditValue::Absent;
        } else {
            last.operation = EditOperation::Remove;
        }
        Ok(())
    }

    /// Completes the innermost node, and adds it to the children of `outer`.
    fn close(&mut self, outer: Frame, key: Option<(Key, Box<[Text]>)>) {
        self.pack_newest();

        let Frame { node, operation, insert, children, .. } =
            std::mem::replace(&mut self.top, outer);
        self.top.width = children.len();
        let children = children.into_boxed_slice();
        let value = match key {
            None => EditValue::Container(children),
            Some((key, values)) => EditValue::Entry(EditEntry::new(key, values, children, insert)),
        };
        if let Some(node) = node {
            self.top.children.push(EditNode { node, operation, value });
        }
        if self.top.children.len().is_multiple_of(ENTRIES_PACKED_TOGETHER) {
            self.pack_newest();
        }
    }

    fn list(&self, id: NodeId) -> Option<&List> {
        self.schema.node(id).list()
    }

    /// Returns the key values of the innermost list entry.
    fn keys(&self, list: &List, id: NodeId) -> Result<Vec<Text>, BoxedDataError> {
        let mut values = Vec::with_capacity(list.keys.len());
        for (at, key) in list.keys.iter().enumerate() {
            let Some(value) = key_value(&self.top, at, *key) else {
                let name = &*self.schema.node(*key).name;
                let kind = DataErrorKind::MissingKey { key: name.to_owned() };
                let path = self.parent_path().child(id, Selector::None);
                let error = DataError::new(kind, format!("the key {name} is missing")).at(path);
                return Err(Box::new(error));
            };
            values.push(value.clone());
        }
        Ok(values)
    }

    fn mixed_content(&self) -> BoxedDataError {
        let element = match self.top.node {
            Some(id) => self.schema.node(id).name.to_string(),
            None => "config".to_owned(),
        };
        let message = format!("{element} contains text, but only elements are allowed there");
        self.child_error(DataErrorKind::BadElement { element }, message)
    }

    /// Returns an error for a child of the innermost node. The path is that of the innermost node.
    fn child_error(&self, kind: DataErrorKind, message: String) -> BoxedDataError {
        self.with_path(DataError::new(kind, message))
    }

    /// Gives an error the path of the innermost node.
    fn with_path(&self, error: DataError) -> BoxedDataError {
        Box::new(if self.top.node.is_some() { error.at(self.path()) } else { error })
    }

    /// Returns the path of the innermost node.
    fn path(&self) -> InstancePath {
        self.path_to(&self.open, &self.top)
    }

    /// Returns the path of the parent of the innermost node.
    fn parent_path(&self) -> InstancePath {
        let around = self.open.split_last();
        around.map_or_else(InstancePath::default, |(outer, before)| self.path_to(before, outer))
    }

    /// Returns the path of `last`, a child of the last frame in `outer`. The step of a list entry
    /// has its keys if all of them are known already.
    fn path_to(&self, outer: &[Frame], last: &Frame) -> InstancePath {
        let mut path = InstancePath::default();
        for frame in outer.iter().chain([last]) {
            let Some(id) = frame.node else { continue };
            let keys = self.list(id).and_then(|list| {
                let keys = list.keys.iter().enumerate();
                keys.map(|(at, key)| key_value(frame, at, *key).cloned()).collect()
            });
            path = path.child(id, keys.map_or(Selector::None, Selector::Keys));
        }
        path
    }
}

/// Returns the value of the key leaf `key`. This is usually the child at the index `at`.
fn key_value(frame: &Frame, at: usize, key: NodeId) -> Option<&Text> {
    let child = match frame.children.get(at) {
        Some(child) if child.node == key => Some(child),
        Some(_) | None => frame.children.iter().find(|child| child.node == key),
    };
    match &child?.value {
        EditValue::Leaf(value) => Some(value),
        EditValue::Container(_)
        | EditValue::Absent
        | EditValue::Entry(_)
        | EditValue::Item(_)
        | EditValue::Any(_) => None,
    }
}

fn removes(operation: EditOperation) -> bool {
    matches!(operation, EditOperation::Delete | EditOperation::Remove)
}

fn unknown_element(name: &str) -> DataErrorKind {
    DataErrorKind::UnknownElement { element: name.to_owned() }
}

fn unknown_namespace(name: &str, namespace: &str) -> DataErrorKind {
    let (element, namespace) = (name.to_owned(), namespace.to_owned());
    DataErrorKind::UnknownNamespace { element, namespace }
}

/// Returns whether the schema node has this name and namespace.
fn is_named(schema: &Schema, id: NodeId, namespace: &str, name: &str) -> bool {
    *schema.node(id).name == *name && *schema.module_of(id).namespace == *namespace
}
