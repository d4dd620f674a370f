//! Finds the resource that the path of a URI names (RFC 8040, 3).

use super::fault::HttpFault;
use super::media::Encoding;
use super::operation::check_offered;
use crate::management::request::Datastore;
use crate::management::server::Server;
use crate::yang::path::{InstancePath, InstanceStep, Selector};
use crate::yang::path_text::parse_schema_path;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::types::short_values::parse_value;
use percent_encoding::percent_decode_str;
use std::borrow::Cow;

/// A resource at or below the API resource.
#[derive(Debug, Clone)]
pub(crate) enum Resource {
    Api,
    LibraryVersion,
    Operations,
    Data(DataResource),
    /// An rpc, or an action of this instance.
    Operation(InstancePath, NodeId),
    Stream(String, Encoding),
    /// The notifications of a dynamic subscription.
    Subscription(String),
    /// The name of a module, perhaps with `@` and its revision.
    Module(String),
    /// The facts about a schema node that forms need.
    Description(Option<NodeId>),
}

/// A datastore, or data in it. Only the last step of the path can name a whole list.
#[derive(Debug, Clone)]
pub(crate) struct DataResource {
    pub(crate) store: ResourceStore,
    pub(crate) path: InstancePath,
}

/// The datastore of a resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ResourceStore {
    /// Running and the state.
    Unified,
    Conventional(Datastore),
    Intended,
    Operational,
}

impl Resource {
    /// Parses the part of a path that follows the API resource.
    pub(crate) fn parse(server: &Server, text: &str) -> Result<Self, HttpFault> {
        let (schema, unknown) =
            (&*server.schema, || HttpFault::not_found("there is no such resource"));
        let (first, rest) = split(text.strip_prefix('/').unwrap_or(text).trim_end_matches('/'));
        let (store, rest) = match (first, split(rest)) {
            ("", ("", "")) => return Ok(Self::Api),
            ("yang-library-version", ("", "")) => return Ok(Self::LibraryVersion),
            ("operations", ("", "")) => return Ok(Self::Operations),
            ("operations", (name, "")) => {
                let rpc =
                    named(schema, &schema.names.rpcs, None, &decoded(name)?).ok_or_else(unknown)?;
                check_offered(schema, rpc)?;
                return Ok(Self::Operation(InstancePath::default(), rpc));
            }
            ("streams", (name, "json" | "JSON")) => {
                return Ok(Self::Stream(decoded(name)?.into(), Encoding::Json));
            }
            ("streams", (name, "xml" | "XML")) => {
                return Ok(Self::Stream(decoded(name)?.into(), Encoding::Xml));
            }
            ("operations", _) => {
                return Err(HttpFault::not_found(
                    "an action is invoked at its path below /restconf/data",
                ));
            }
            ("subscriptions", (name, "")) => return Ok(Self::Subscription(name.into())),
            ("yang", (name, "")) => return Ok(Self::Module(decoded(name)?.into())),
            ("describe", ("", "")) => return Ok(Self::Description(None)),
            ("describe", _) => {
                return Ok(Self::Description(
                    parse_schema_path(schema, &format!("/{}", decoded(rest)?))
                        .ok_or_else(unknown)?
                        .pop(),
                ));
            }
            ("data", _) => (ResourceStore::Unified, rest),
            ("ds", (name, rest)) => {
                (ResourceStore::named(server, &decoded(name)?).ok_or_else(unknown)?, rest)
            }
            _ => return Err(unknown()),
        };
        let (parents, last) = rest.rsplit_once('/').unwrap_or(("", rest));
        let parent = path_below(schema, InstancePath::default(), parents)?;
        let (owner, name) = (
            parent.0.last().filter(|it| !is_whole_list(schema, it)).map(|it| it.node),
            decoded(last)?,
        );
        match owner.and_then(|it| named(schema, &schema.node(it).actions, owner, &name)) {
            None => Ok(Self::Data(DataResource { store, path: path_below(schema, parent, last)? })),
            Some(action)
                if matches!(store, ResourceStore::Unified | ResourceStore::Operational) =>
            {
                Ok(Self::Operation(parent, action))
            }
            Some(_) => Err(HttpFault::invalid(
                "actions are invoked in /data, or in ietf-datastores:operational",
            )),
        }
    }

    /// Returns whether the path names the startup datastore itself, even if this agent has none.
    pub(crate) fn is_startup(text: &str) -> bool {
        let name = text.trim_end_matches('/').strip_prefix("/ds/");
        name.is_some_and(|name| decoded(name).is_ok_and(|name| name == "ietf-datastores:startup"))
    }

    /// Returns the value of `Allow`.
    pub(crate) fn methods(&self, schema: &Schema) -> &'static str {
        match self {
            Self::Operation(..) => "OPTIONS, POST",
            Self::Data(DataResource { store, path }) if store.edited().is_some() => match path
                .0
                .last()
            {
                None => "OPTIONS, HEAD, GET, POST, PUT, PATCH",
                Some(step) if !schema.node(step.node).config || schema.node(step.node).is_key() => {
                    "OPTIONS, HEAD, GET"
                }
                Some(step) if schema.type_of(step.node).is_some() => {
                    "OPTIONS, HEAD, GET, PUT, PATCH, DELETE"
                }
                Some(_) => "OPTIONS, HEAD, GET, POST, PUT, PATCH, DELETE",
            },
            Self::Data(DataResource {
                store: ResourceStore::Conventional(Datastore::Startup),
                path,
            }) if path.0.is_empty() => "OPTIONS, HEAD, GET, PUT",
            _ => "OPTIONS, HEAD, GET",
        }
    }
}

impl ResourceStore {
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
    pub(crate) fn edited(self) -> Option<Datastore> {
        match self {
            Self::Unified => Some(Datastore::Running),
            Self::Conventional(Datastore::Startup) | Self::Intended | Self::Operational => None,
            Self::Conventional(datastore) => Some(datastore),
        }
    }
}

fn split(text: &str) -> (&str, &str) {
    text.split_once('/').unwrap_or((text, ""))
}

/// Removes the percent-encoding. The result is a text that XML can carry.
pub(super) fn decoded(text: &str) -> Result<Cow<'_, str>, HttpFault> {
    let is_forbidden =
        |it: char| it < ' ' && !"\t\n\r".contains(it) || "\u{fffe}\u{ffff}".contains(it);
    let decoded =
        percent_decode_str(text).decode_utf8().ok().filter(|it| !it.contains(is_forbidden));
    decoded
        .ok_or_else(|| HttpFault::invalid("the URI must encode UTF-8 without control characters"))
}

/// Returns the node among `nodes` with this name. A name needs no module if that is the parent's, or the only possible one.
fn named(schema: &Schema, nodes: &[NodeId], parent: Option<NodeId>, text: &str) -> Option<NodeId> {
    let (module, name) =
        text.split_once(':').map_or((None, text), |(module, name)| (Some(module), name));
    let mut found = nodes.iter().copied().filter(|it| *schema.node(*it).name == *name);
    let wanted = module.or(parent.map(|it| &*schema.module_of(it).name));
    let exact = found.clone().find(|it| Some(&*schema.module_of(*it).name) == wanted);
    exact.or_else(|| found.next().filter(|_| module.is_none() && found.next().is_none()))
}

/// Returns the child with this name, or the reason why there is none.
pub(super) fn child_named(
    schema: &Schema,
    parent: Option<NodeId>,
    text: &str,
) -> Result<NodeId, String> {
    let name = text.split_once(':').map_or(text, |(_, name)| name);
    let all = schema.children_named(parent, name);
    named(schema, all, parent, text).ok_or_else(|| match all {
        [] => schema.no_node(parent, name),
        _ => format!(
            "write {}",
            Vec::from_iter(all.iter().map(|it| format!("{}:{name}", schema.module_of(*it).name)))
                .join(" or ")
        ),
    })
}

/// Returns whether a step names all entries of a list or leaf-list.
pub(crate) fn is_whole_list(schema: &Schema, step: &InstanceStep) -> bool {
    step.selector == Selector::None && schema.node(step.node).elements().is_some()
}

/// Adds the steps in `text` to a path (RFC 8040, 3.5.3).
pub(super) fn path_below(
    schema: &Schema,
    mut path: InstancePath,
    text: &str,
) -> Result<InstancePath, HttpFault> {
    for segment in text.strip_prefix('/').unwrap_or(text).split_terminator('/') {
        if let Some(list) = path.0.last().filter(|it| is_whole_list(schema, it)) {
            return Err(HttpFault::invalid(format!(
                "name an entry, as in {}=KEY",
                schema.node(list.node).name
            )));
        }
        let (name, keys) =
            segment.split_once('=').map_or((segment, None), |(name, keys)| (name, Some(keys)));
        let follows_key = path.0.last().is_some_and(|it| it.selector != Selector::None);
        let hint = if follows_key { ". A slash in a key is written %2F" } else { "" };
        let node = child_named(schema, path.0.last().map(|it| it.node), &decoded(name)?)
            .map_err(|why| HttpFault::not_found(why + hint))?;
        path.0.push(InstanceStep {
            node,
            selector: keys.map_or(Ok(Selector::None), |keys| selector_of(schema, node, keys))?,
        });
    }
    Ok(path)
}

/// Parses the keys of a list entry, or the value of a leaf-list entry.
pub(super) fn selector_of(
    schema: &Schema,
    node: NodeId,
    text: &str,
) -> Result<Selector, HttpFault> {
    let (facts, keys) = (schema.node(node), schema.keys(node));
    let value = |leaf, text| Ok::<_, HttpFault>(parse_value(schema, leaf, &decoded(text)?)?);
    if facts.elements().is_some() && facts.list().is_none() {
        return value(node, text).map(Selector::Value);
    }
    if text.split(',').count() != keys.len() {
        return Err(HttpFault::invalid(format!(
            "the number of keys of {} is {}. A comma in a key is written %2C",
            facts.name,
            keys.len()
        )));
    }
    keys.iter()
        .zip(text.split(','))
        .map(|(key, text)| value(*key, text))
        .collect::<Result<_, _>>()
        .map(Selector::Keys)
}
