//! Finds the resource that the path of a URI names (RFC 8040, 3).

use super::describe::described_node;
use super::error::HttpError;
use super::media::Encoding;
use super::operation::check_offered;
use percent_encoding::percent_decode_str;
use quorate_model::request::operations::Datastore;
use quorate_model::state::server::Server;
use quorate_model::yang::path::{InstancePath, InstanceStep, Selector};
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::Text;
use quorate_model::yang::types::short_values::parse_value;
use std::borrow::Cow;

/// The value of `Allow` for a resource that cannot be changed.
const READ_METHODS: &str = "OPTIONS, HEAD, GET";

/// A resource at or below the API resource.
#[derive(Debug, Clone)]
pub enum Resource {
    Api,
    LibraryVersion,
    Operations,
    Data(DataResource),
    /// An action of `instance`, or an rpc if that path is empty.
    Operation {
        instance: InstancePath,
        operation: NodeId,
    },
    /// An event stream.
    Stream {
        name: String,
        encoding: Encoding,
    },
    /// The notifications of a dynamic subscription.
    Subscription(String),
    /// The name of a module, perhaps with `@` and its revision.
    Module(String),
    /// The properties of a schema node that forms need.
    Description(Option<NodeId>),
    /// The children of a container or entry that a false `when` excludes, for the web page.
    Excluded(InstancePath),
    /// Configuration as the pending edits of the web page would leave it.
    Draft(InstancePath),
    /// The resource to which the web page sends its pending edits, for their preview or their commit.
    Changes,
    /// The confirmed commit of the web page whose persist-id has this family.
    Countdown(String),
    /// The permissions of the user for a node and its children, for the web page.
    Permissions(InstancePath),
    /// The resource to which a client sends a file, or a revision to restore.
    Load,
}

/// A datastore, or data in it. Only the last step of the path can name a whole list.
#[derive(Debug, Clone)]
pub struct DataResource {
    pub store: ResourceStore,
    pub path: InstancePath,
}

/// The datastore of a resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResourceStore {
    /// Running and the state.
    Unified,
    Conventional(Datastore),
    Intended,
    Operational,
}

impl Resource {
    /// Parses the part of a path that follows the API resource.
    pub fn parse(server: &Server, text: &str) -> Result<Self, HttpError> {
        let schema = &*server.schema;
        let text = text.strip_prefix('/').unwrap_or(text).trim_end_matches('/');
        let (first, rest) = split_segment(text);
        let instance = || path_below(schema, InstancePath::default(), rest);

        match (first, split_segment(rest)) {
            ("", ("", "")) => Ok(Self::Api),
            ("yang-library-version", ("", "")) => Ok(Self::LibraryVersion),
            ("operations", ("", "")) => Ok(Self::Operations),
            ("operations", (name, "")) => Self::rpc(schema, &decoded(name)?),
            ("operations", _) => {
                Err(HttpError::not_found("an action is invoked at its path below /restconf/data"))
            }
            ("streams", (name, "json" | "JSON")) => {
                Ok(Self::Stream { name: decoded(name)?.into(), encoding: Encoding::Json })
            }
            ("streams", (name, "xml" | "XML")) => {
                Ok(Self::Stream { name: decoded(name)?.into(), encoding: Encoding::Xml })
            }
            ("subscriptions", (name, "")) => Ok(Self::Subscription(name.into())),
            ("yang", (name, "")) => Ok(Self::Module(decoded(name)?.into())),
            ("describe", ("", "")) => Ok(Self::Description(None)),
            ("describe", _) => {
                let node = described_node(schema, &decoded(rest)?).ok_or_else(no_such_resource)?;
                Ok(Self::Description(Some(node)))
            }
            ("excluded", _) => instance().map(Self::Excluded),
            ("draft", _) => instance().map(Self::Draft),
            ("permissions", _) => instance().map(Self::Permissions),
            ("changes", ("", "")) => Ok(Self::Changes),
            ("countdown", (family, "")) => Ok(Self::Countdown(family.into())),
            ("load", ("", "")) => Ok(Self::Load),
            ("data", _) => Self::in_store(schema, ResourceStore::Unified, rest),
            ("ds", (name, path)) => {
                let store =
                    ResourceStore::named(server, &decoded(name)?).ok_or_else(no_such_resource)?;
                Self::in_store(schema, store, path)
            }
            _ => Err(no_such_resource()),
        }
    }

    fn rpc(schema: &Schema, name: &str) -> Result<Self, HttpError> {
        let operation =
            find_node(schema, &schema.names.rpcs, None, name).ok_or_else(no_such_resource)?;
        check_offered(schema, operation)?;
        Ok(Self::Operation { instance: InstancePath::default(), operation })
    }

    /// Parses the path of data or of an action in a datastore.
    fn in_store(schema: &Schema, store: ResourceStore, text: &str) -> Result<Self, HttpError> {
        let (parents, last) = text.rsplit_once('/').unwrap_or(("", text));
        let parent = path_below(schema, InstancePath::default(), parents)?;
        let name = decoded(last)?;

        let action = match parent.0.last() {
            Some(owner) if !is_whole_list(schema, owner) => {
                find_node(schema, &schema.node(owner.node).actions, Some(owner.node), &name)
            }
            _ => None,
        };
        let Some(operation) = action else {
            let path = path_below(schema, parent, last)?;
            return Ok(Self::Data(DataResource { store, path }));
        };

        // RFC 8527, 3.1.
        if !matches!(store, ResourceStore::Unified | ResourceStore::Operational) {
            let message = "actions are invoked in /data, or in ietf-datastores:operational";
            return Err(HttpError::invalid(message));
        }
        Ok(Self::Operation { instance: parent, operation })
    }

    /// Returns whether the path names the startup datastore itself, even if this agent has none.
    pub fn is_startup(text: &str) -> bool {
        let Some(name) = text.trim_end_matches('/').strip_prefix("/ds/") else { return false };
        decoded(name).is_ok_and(|name| name == "ietf-datastores:startup")
    }

    /// Returns the value of `Allow`.
    pub fn methods(&self, schema: &Schema) -> &'static str {
        match self {
            Self::Operation { .. }
            | Self::Excluded(_)
            | Self::Draft(_)
            | Self::Changes
            | Self::Countdown(_)
            | Self::Load => "OPTIONS, POST",
            Self::Data(data) => data.methods(schema),
            _ => READ_METHODS,
        }
    }
}

impl DataResource {
    fn methods(&self, schema: &Schema) -> &'static str {
        // Startup can only be replaced as a whole.
        if self.store == ResourceStore::Conventional(Datastore::Startup) && self.path.0.is_empty() {
            return "OPTIONS, HEAD, GET, PUT";
        }
        if self.store.edited().is_none() {
            return READ_METHODS;
        }

        let Some(step) = self.path.0.last() else { return "OPTIONS, HEAD, GET, POST, PUT, PATCH" };
        let node = schema.node(step.node);
        if !node.config || node.is_key() {
            READ_METHODS
        } else if schema.type_of(step.node).is_some() {
            // A POST creates a child, and a value has none.
            "OPTIONS, HEAD, GET, PUT, PATCH, DELETE"
        } else {
            "OPTIONS, HEAD, GET, POST, PUT, PATCH, DELETE"
        }
    }
}

impl ResourceStore {
    /// Returns the datastore with this identity, if the server has it.
    pub(super) fn named(server: &Server, identity: &str) -> Option<Self> {
        Some(match identity.strip_prefix("ietf-datastores:")? {
            "running" => Self::Conventional(Datastore::Running),
            "candidate" if server.features.candidate => Self::Conventional(Datastore::Candidate),
            "startup" if server.features.startup => Self::Conventional(Datastore::Startup),
            "intended" => Self::Intended,
            "operational" => Self::Operational,
            _ => return None,
        })
    }

    /// Returns the datastore that an edit changes, unless this one can only be read.
    pub fn edited(self) -> Option<Datastore> {
        match self {
            Self::Unified => Some(Datastore::Running),
            Self::Conventional(Datastore::Startup) | Self::Intended | Self::Operational => None,
            Self::Conventional(datastore) => Some(datastore),
        }
    }
}

/// The reason why a name selects no child of a node.
#[derive(Debug, thiserror::Error)]
pub(super) enum ChildNameError {
    /// No child has the name.
    #[error("{explanation}")]
    Unknown { explanation: String },
    /// The module of the name is wrong, or it is missing and ambiguous.
    #[error("write {}", .qualified_names.join(" or "))]
    WrongModule { qualified_names: Vec<String> },
}

fn no_such_resource() -> HttpError {
    HttpError::not_found("there is no such resource")
}

/// Returns the first segment of a path, and the rest.
fn split_segment(text: &str) -> (&str, &str) {
    text.split_once('/').unwrap_or((text, ""))
}

/// Splits `module:name`, in which the module is optional.
fn split_module(text: &str) -> (Option<&str>, &str) {
    match text.split_once(':') {
        Some((module, name)) => (Some(module), name),
        None => (None, text),
    }
}

/// Removes the percent-encoding. The result is a text that XML can carry.
pub(super) fn decoded(text: &str) -> Result<Cow<'_, str>, HttpError> {
    match percent_decode_str(text).decode_utf8() {
        Ok(decoded) if !decoded.contains(is_forbidden_in_xml) => Ok(decoded),
        _ => Err(HttpError::invalid("the URI must encode UTF-8 without control characters")),
    }
}

fn is_forbidden_in_xml(character: char) -> bool {
    match character {
        '\t' | '\n' | '\r' => false,
        '\u{fffe}' | '\u{ffff}' => true,
        _ => character < ' ',
    }
}

/// Returns the node among `nodes` that `text` names.
fn find_node(
    schema: &Schema,
    nodes: &[NodeId],
    parent: Option<NodeId>,
    text: &str,
) -> Option<NodeId> {
    let (module, name) = split_module(text);
    let mut candidates = nodes.iter().copied().filter(|node| *schema.node(*node).name == *name);

    // A name without a module is in the module of its parent (RFC 8040, 3.5.3).
    let parent_module = parent.map(|parent| &*schema.module_of(parent).name);
    if let Some(wanted) = module.or(parent_module)
        && let Some(exact) =
            candidates.clone().find(|node| *schema.module_of(*node).name == *wanted)
    {
        return Some(exact);
    }

    // Beyond the RFC, the module may also be left out if only one is possible.
    match (candidates.next(), candidates.next()) {
        (Some(only), None) if module.is_none() => Some(only),
        _ => None,
    }
}

/// Returns the child of `parent` that `text` names.
pub(super) fn child_named(
    schema: &Schema,
    parent: Option<NodeId>,
    text: &str,
) -> Result<NodeId, ChildNameError> {
    let (_, name) = split_module(text);
    let candidates = schema.children_named(parent, name);
    if candidates.is_empty() {
        return Err(ChildNameError::Unknown { explanation: schema.no_node(parent, name) });
    }
    if let Some(child) = find_node(schema, candidates, parent, text) {
        return Ok(child);
    }

    let qualified_names =
        candidates.iter().map(|node| format!("{}:{name}", schema.module_of(*node).name)).collect();
    Err(ChildNameError::WrongModule { qualified_names })
}

/// Returns whether a step names all entries of a list or leaf-list.
pub(super) fn is_whole_list(schema: &Schema, step: &InstanceStep) -> bool {
    step.selector == Selector::None && schema.node(step.node).elements().is_some()
}

/// Returns the list or leaf-list, if `path` names all its entries.
pub fn whole_list(schema: &Schema, path: &InstancePath) -> Option<NodeId> {
    let step = path.0.last()?;
    is_whole_list(schema, step).then_some(step.node)
}

/// Returns the schema node at the end of a path, or `None` for the datastore.
pub fn last_node(path: &InstancePath) -> Option<NodeId> {
    path.0.last().map(|step| step.node)
}

/// Adds the steps in `text` to a path (RFC 8040, 3.5.3).
pub(super) fn path_below(
    schema: &Schema,
    mut path: InstancePath,
    text: &str,
) -> Result<InstancePath, HttpError> {
    let text = text.strip_prefix('/').unwrap_or(text);
    for segment in text.split_terminator('/') {
        let step = parse_step(schema, &path, segment)?;
        path.0.push(step);
    }
    Ok(path)
}

fn parse_step(
    schema: &Schema,
    parent: &InstancePath,
    segment: &str,
) -> Result<InstanceStep, HttpError> {
    if let Some(list) = whole_list(schema, parent) {
        let name = &schema.node(list).name;
        return Err(HttpError::invalid(format!("name an entry, as in {name}=KEY")));
    }

    let (name, keys) = match segment.split_once('=') {
        Some((name, keys)) => (name, Some(keys)),
        None => (segment, None),
    };

    // An unknown name after a key may be the rest of that key, as in `interface=eth0/1`.
    let follows_key = parent.0.last().is_some_and(|step| step.selector != Selector::None);
    let hint = if follows_key { ". A slash in a key is written %2F" } else { "" };
    let node = child_named(schema, last_node(parent), &decoded(name)?)
        .map_err(|error| HttpError::not_found(format!("{error}{hint}")))?;

    let selector = match keys {
        Some(keys) => selector_of(schema, node, keys)?,
        None => Selector::None,
    };
    Ok(InstanceStep { node, selector })
}

/// Parses the keys of a list entry, or the value of a leaf-list entry.
pub(super) fn selector_of(
    schema: &Schema,
    node: NodeId,
    text: &str,
) -> Result<Selector, HttpError> {
    let definition = schema.node(node);
    let is_leaf_list = definition.elements().is_some() && definition.list().is_none();
    if is_leaf_list {
        return decoded_value(schema, node, text).map(Selector::Value);
    }

    // The text is split before it is decoded, so that a key can contain a comma.
    let keys = schema.keys(node);
    if keys.is_empty() {
        let advice = "for its pages, use `limit` and follow the header Link";
        return Err(HttpError::invalid(format!("{} has no keys: {advice}", definition.name)));
    }
    if text.split(',').count() != keys.len() {
        return Err(HttpError::invalid(format!(
            "the number of keys of {} is {}. A comma in a key is written %2C",
            definition.name,
            keys.len()
        )));
    }

    let mut values = Vec::new();
    for (key, value) in keys.iter().zip(text.split(',')) {
        values.push(decoded_value(schema, *key, value)?);
    }
    Ok(Selector::Keys(values))
}

fn decoded_value(schema: &Schema, leaf: NodeId, text: &str) -> Result<Text, HttpError> {
    Ok(parse_value(schema, leaf, &decoded(text)?)?)
}
