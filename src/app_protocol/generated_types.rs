//! The types of generated code, and the check in `attach` whether they fit the models.

use super::message::{invalid, parameters, printable};
use super::state::key_name;
use super::upgrade::renamed_nodes::{self, Replacements, map_of};
use crate::limits::NAMED_REPLACEMENTS_MAX;
use quorate_model::request::error::RequestError;
use quorate_model::request::keyed_path::KeyedPath;
use quorate_model::yang::schema::{IdentityId, NodeId, NodeKind, Schema, Type, TypeId};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The type that a node has in a program.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Shape {
    Text,
    Boolean,
    Empty,
    /// A number with this many bits.
    Int(u32),
    Uint(u32),
    /// A decimal64 with this many fraction digits.
    Decimal(u8),
    /// The values of an enumeration, or identities with their modules.
    Names(Vec<String>),
    Bits(Vec<String>),
    /// The children by their names in JSON.
    Nodes(BTreeMap<String, Shape>),
    /// A list or leaf-list.
    Many(Box<Shape>),
    /// A node that may be absent.
    Optional(Box<Shape>),
}

/// An element of `types`: the shapes that an application uses for the node at `path`.
#[derive(Deserialize)]
struct Expectation {
    path: String,
    keys: Option<Shape>,
    configuration: Option<Shape>,
    /// The state, the input, or the content of a notification.
    content: Option<Shape>,
    output: Option<Shape>,
}

/// The parts of an application that must wait for the switch of models, because its generated code
/// would read defaults in place of the given values. Each text names the nodes.
#[derive(Debug, Default)]
pub(crate) struct Withheld {
    /// Set if it gets a converted copy in place of running.
    pub(crate) changes: Option<String>,
    /// The operations that it does not serve, by their paths.
    pub(crate) operations: BTreeMap<String, String>,
}

impl Shape {
    /// Returns the shape of a value. A union is text, unless all its members are names or integers.
    pub(crate) fn for_type(schema: &Schema, id: TypeId) -> Self {
        match schema.type_info(id) {
            Type::Boolean => Self::Boolean,
            Type::Empty => Self::Empty,
            Type::Int { bits, .. } => Self::Int(*bits),
            Type::Uint { bits, .. } => Self::Uint(*bits),
            Type::Decimal64 { fraction_digits, .. } => Self::Decimal(*fraction_digits),
            Type::Enumeration(all) => Self::Names(all.iter().map(|it| it.0.to_string()).collect()),
            Type::Bits(all) => Self::Bits(all.iter().map(|it| it.0.to_string()).collect()),
            Type::Identityref(bases) => Self::Names(identities(schema, bases)),
            Type::Leafref { target_type, .. } => Self::for_type(schema, *target_type),
            Type::Union(members) => {
                let members = members.iter().map(|member| Self::for_type(schema, *member));
                members.reduce(Self::united).unwrap_or(Self::Text)
            }
            Type::String { .. }
            | Type::Binary { .. }
            | Type::InstanceIdentifier { .. }
            | Type::Foreign { .. } => Self::Text,
        }
    }

    fn united(self, other: Self) -> Self {
        match (self, other) {
            (Self::Int(one), Self::Int(other)) => Self::Int(one.max(other)),
            (Self::Uint(one), Self::Uint(other)) => Self::Uint(one.max(other)),
            (Self::Names(names), Self::Names(mut more)) => {
                more.retain(|name| !names.contains(name));
                Self::Names([names, more].concat())
            }
            (one, other) if one == other => one,
            _ => Self::Text,
        }
    }
}

impl fmt::Display for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text => f.write_str("text"),
            Self::Boolean => f.write_str("a boolean"),
            Self::Empty => f.write_str("an empty leaf"),
            Self::Int(bits) => write!(f, "an int{bits}"),
            Self::Uint(bits) => write!(f, "a uint{bits}"),
            Self::Decimal(digits) => write!(f, "a decimal64 with {digits} fraction digits"),
            Self::Names(_) => f.write_str("an enumeration or identity"),
            Self::Bits(_) => f.write_str("bits"),
            Self::Nodes(_) => f.write_str("a container"),
            Self::Many(_) => f.write_str("a list"),
            Self::Optional(inner) => inner.fmt(f),
        }
    }
}

/// Returns the values of an identityref, as JSON has them.
pub(crate) fn identities(schema: &Schema, bases: &[IdentityId]) -> Vec<String> {
    let derived = |base: &IdentityId| &schema.identity(*base).derived;
    let candidates = bases.iter().take(1).flat_map(derived);

    let mut names = Vec::new();
    for id in candidates.filter(|id| bases.iter().all(|it| derived(it).binary_search(id).is_ok())) {
        let identity = schema.identity(*id);
        let module = schema.module(identity.module);
        if module.implemented {
            names.push(format!("{}:{}", module.name, identity.name));
        }
    }
    names
}

/// Returns whether a node has a value in each instance of its parent, also in compatible later
/// revisions. These may remove `mandatory` (RFC 7950, 11).
pub(crate) fn is_always_there(schema: &Schema, id: NodeId) -> bool {
    let node = schema.node(id);
    let has_condition = !node.whens.is_empty() || !node.cases.is_empty();
    let is_implied = node.is_non_presence_container() || !node.defaults().is_empty();
    node.is_key() || is_implied && !has_condition
}

/// Returns the keys of the lists around a node, with their names in `keys`.
pub(crate) fn keys_around(schema: &Schema, node: NodeId) -> Vec<(String, NodeId)> {
    let lists = schema.path_to(schema.node(node).parent);
    let keys = lists.iter().flat_map(|list| schema.keys(*list));
    keys.map(|key| (key_name(schema, *key, node), *key)).collect()
}

/// Checks the parameter `types` of `attach`. Code for the offered models passes, too, but may have
/// to wait for them.
///
/// # Errors
/// The message names the first node that does not fit.
pub(crate) fn check_types(schema: &Schema, params: &str) -> Result<Withheld, RequestError> {
    #[derive(Deserialize)]
    struct TypeParameters {
        #[serde(default)]
        types: Vec<Expectation>,
    }
    let TypeParameters { types } = parameters(params)?;
    let check = |schema| types.iter().try_for_each(|expectation| expectation.check(schema));

    let Err(reason) = check(schema) else { return Ok(Withheld::default()) };
    match schema.offered.get() {
        Some(offered) if check(offered).is_ok() => Ok(Withheld::new(&types, schema, offered)),
        _ => Err(invalid(format!(
            "its generated code does not fit the models: {}. Run `quorate models generate` \
             with the models and features of this agent",
            printable(&reason)
        ))),
    }
}

impl Withheld {
    /// The types must fit the offered models.
    fn new(types: &[Expectation], served: &Schema, offered: &Schema) -> Self {
        let in_configuration = renamed_nodes::in_configuration(served, offered);
        let mut followed = BTreeSet::new();
        let mut operations = BTreeMap::new();

        for expectation in types {
            let Some(node) = expectation.node_in(offered) else { continue };
            if let Some(shape) = &expectation.configuration {
                followed.extend(nodes_read(offered, node, shape));
            }

            let kind = &offered.node(node).kind;
            if matches!(kind, NodeKind::Rpc { .. } | NodeKind::Action { .. })
                && let Some(shape) = &expectation.content
                && let Some(old) = expectation.node_in(served)
            {
                let read = nodes_read(offered, node, shape);
                let in_input = renamed_nodes::in_input(served, offered, [old, node]);
                let reason = named(&in_input, &read).or_else(|| named(&in_configuration, &read));
                operations.extend(reason.map(|reason| (expectation.path.clone(), reason)));
            }
        }
        Self { changes: named(&in_configuration, &followed), operations }
    }
}

/// Returns the nodes that code with this shape reads: those in `top`, and the keys around it.
fn nodes_read(schema: &Schema, top: NodeId, shape: &Shape) -> BTreeSet<NodeId> {
    let mut read = BTreeSet::from_iter(schema.path_to(Some(top)));
    read.extend(keys_around(schema, top).into_iter().map(|(_, key)| key));

    let mut pending = vec![(top, shape)];
    while let Some((id, shape)) = pending.pop() {
        read.insert(id);
        if let Shape::Many(inner) | Shape::Optional(inner) = shape {
            pending.push((id, inner));
        } else if let Shape::Nodes(members) = shape {
            let member = |child: &NodeId| Some((*child, members.get(&schema.member_name(*child))?));
            pending.extend(schema.node(id).children.iter().filter_map(member));
        }
    }
    read
}

/// Names the first replacements among these nodes, if there is one.
fn named(replacements: &Replacements, nodes: &BTreeSet<NodeId>) -> Option<String> {
    let all = nodes.iter().filter_map(|id| replacements.get(id));
    let mut first = Vec::from_iter(all.map(String::as_str).take(NAMED_REPLACEMENTS_MAX + 1));
    if let Some(further) = first.get_mut(NAMED_REPLACEMENTS_MAX) {
        *further = "and more";
    }
    (!first.is_empty()).then(|| first.join(", "))
}

impl Expectation {
    fn node_in(&self, schema: &Schema) -> Option<NodeId> {
        Some(KeyedPath::parse(schema, &self.path).ok()??.node)
    }

    fn check(&self, schema: &Schema) -> Result<(), String> {
        let path = &self.path;
        let found = KeyedPath::parse(schema, path)?;
        let node = found.ok_or_else(|| format!("{path} does not exist"))?.node;

        let keys = keys_around(schema, node);
        let known =
            if let Some(Shape::Nodes(known)) = &self.keys { known } else { &BTreeMap::new() };
        let other_keys = || format!("the lists around {path} have other keys");
        if known.len() != keys.len() {
            return Err(other_keys());
        }
        for (name, key) in keys {
            check_value(schema, key, known.get(&name).ok_or_else(other_keys)?)?;
        }

        if let Some(shape) = &self.configuration {
            Checker { schema, needs_configuration: true }.instances(node, shape)?;
        }
        let checker = Checker { schema, needs_configuration: false };
        if let Some(shape) = &self.content {
            checker.instances(node, shape)?;
        }
        if let Some(Shape::Nodes(members)) = &self.output {
            checker.children(node, schema.output(node), members)?;
        }
        Ok(())
    }
}

/// Compares shapes with nodes. The recursion is as deep as the schema.
struct Checker<'a> {
    schema: &'a Schema,
    needs_configuration: bool,
}

impl Checker<'_> {
    fn instances(&self, id: NodeId, shape: &Shape) -> Result<(), String> {
        let node = self.schema.node(id);
        let is_any = matches!(node.kind, NodeKind::Anydata { .. } | NodeKind::Anyxml { .. });
        match shape {
            Shape::Many(inner) | Shape::Optional(inner) => self.instances(id, inner),
            Shape::Nodes(members) if node.type_id().is_none() && !is_any => {
                self.children(id, &node.children, members)
            }
            Shape::Text if is_any => Ok(()),
            _ => check_value(self.schema, id, shape),
        }
    }

    fn children(
        &self,
        parent: NodeId,
        children: &[NodeId],
        members: &BTreeMap<String, Shape>,
    ) -> Result<(), String> {
        let schema = self.schema;
        let by_name = map_of(children.iter().map(|id| (schema.member_name(*id), *id)));
        let error =
            |name: &str, what: &str| Err(format!("{}/{name} {what}", schema.path_names(parent)));

        for (name, shape) in members {
            let Some(&child) = by_name.get(name) else { return error(name, "does not exist") };
            let node = schema.node(child);
            if self.needs_configuration && !node.config {
                return error(name, "is no configuration");
            }

            match (shape, node.elements()) {
                (Shape::Many(_), Some(_)) | (Shape::Optional(_), None) => {}
                (Shape::Many(_), None) => return error(name, "is no list"),
                (_, Some(_)) => return error(name, "is a list"),
                (Shape::Empty, None) => {}
                (_, None) if is_always_there(schema, child) => {}
                (_, None) => return error(name, "can be absent"),
            }
            self.instances(child, shape)?;
        }

        for name in schema.keys(parent).iter().map(|key| schema.member_name(*key)) {
            if matches!(members.get(&name), None | Some(Shape::Optional(_))) {
                return error(&name, "is a new key");
            }
        }
        Ok(())
    }
}

fn check_value(schema: &Schema, node: NodeId, shape: &Shape) -> Result<(), String> {
    let actual = match schema.type_of(node) {
        Some(id) => Shape::for_type(schema, id),
        None => Shape::Nodes(BTreeMap::new()),
    };

    let error = match (shape, &actual) {
        (Shape::Names(known), Shape::Names(all)) | (Shape::Bits(known), Shape::Bits(all)) => {
            let all = BTreeSet::from_iter(all);
            known.iter().find(|name| !all.contains(name)).map(|name| format!("has no value {name}"))
        }
        _ => (*shape != actual).then(|| format!("is {actual}, not {shape}")),
    };
    error.map_or(Ok(()), |error| Err(format!("{} {error}", schema.path_names(node))))
}

#[cfg(test)]
mod tests {
    use super::check_types;
    use quorate_model::yang::libyang::compile_for_test;

    const MODEL: &str = "module m { yang-version 1.1; namespace m; prefix m; list fan { key name;
        leaf name { type string; } leaf rpm { type uint16; default 9; }
        leaf mode { type enumeration { enum on; enum off; } mandatory true; } } }";
    const TYPES: &str = r#"{"types":[{"path":"/m:fan","configuration":{"nodes":{"name":"text",
        "rpm":{"uint":16},"mode":{"optional":{"names":["on","off"]}}}}}]}"#;

    fn check(old: &str, new: &str) -> Result<(), String> {
        let schema = compile_for_test(&[("m", &MODEL.replace(old, new))]);
        check_types(&schema, TYPES).map(drop).map_err(|error| error.message)
    }

    #[test]
    fn a_compatible_revision_passes() {
        assert_eq!(check("enum off;", "enum off; enum auto;"), Ok(()));
        assert_eq!(check("mandatory true;", ""), Ok(()));
        assert_eq!(check("key name;", "key name; container new;"), Ok(()));
    }

    #[test]
    fn an_incompatible_revision_is_refused_with_its_node() {
        for (old, new, expected) in [
            ("leaf rpm", "leaf speed", "/m:fan/rpm does not exist"),
            ("uint16", "uint64", "/m:fan/rpm is a uint64, not a uint16"),
            ("default 9;", "", "/m:fan/rpm can be absent"),
            ("default 9;", "config false;", "/m:fan/rpm is no configuration"),
            ("leaf rpm", "leaf-list rpm", "/m:fan/rpm is a list"),
            ("enum off;", "", "/m:fan/mode has no value off"),
            ("key name", "key 'name mode'", "/m:fan/mode is a new key"),
        ] {
            let message = check(old, new).unwrap_err();
            assert!(message.contains(expected), "{message}");
        }
    }

    #[test]
    fn code_for_the_offered_models_passes() {
        let served = compile_for_test(&[("m", &MODEL.replace("enum off;", ""))]);
        served.offered.get_or_init(|| compile_for_test(&[("m", MODEL)]));
        assert_eq!(check_types(&served, TYPES).unwrap().changes, None);
    }
}
