//! Values of type instance-identifier (RFC 7950, 9.13) and node-instance-identifier (RFC 8341).
//!
//! In a mounted leaf, they begin at the mount point, or follow a parent reference (RFC 8528, 4). Stored
//! configuration can also have any other path from the top level.

use super::{ModuleNames, Strictness, ValueError, ValueScope};
use crate::base::limits::DEPTH_MAX;
use crate::yang::path::{InstancePath, InstanceStep, Selector};
use crate::yang::schema::{Lookup, Module, NodeId, NodeKind, Schema};
use crate::yang::tree::Text;
use std::fmt::Write;

/// The value of a predicate that stands for the variable `$USER`. No value in XML has this character.
const USER: &str = "\0";

/// The `path` of an access rule (RFC 8341).
#[derive(Debug, Default)]
pub(crate) struct RulePath {
    /// The nodes from the top. There are none in `/`.
    pub(crate) nodes: Vec<NodeId>,
    /// The key leafs that it names, with their values. A leaf-list stands for its value, and a list
    /// without keys for the position.
    pub(crate) keys: Vec<(NodeId, Text)>,
    /// The last list or leaf-list with a predicate.
    pub(crate) last_list: Option<NodeId>,
}

/// The rule for the keys of each list on the path.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyPredicates {
    Required,
    /// For a node-instance-identifier: a missing key stands for all its values, and `/` alone
    /// stands for all nodes. A value can be `$USER`.
    Optional,
}

/// One step of an instance-identifier.
pub(super) struct IdentifierStep {
    pub(super) node: NodeId,
    pub(super) predicates: Vec<IdentifierPredicate>,
}

/// The content of square brackets.
pub(super) enum IdentifierPredicate {
    /// A key leaf with its canonical value.
    Key(NodeId, Text),
    /// The canonical value of a leaf-list entry.
    Value(Text),
    Position(u32),
}

impl Schema {
    /// Returns the canonical form of an instance-identifier, for example `/m:a/m:b[m:k='v']`. The
    /// keys stand in the order of the `key` statement.
    pub(super) fn instance_value(
        &self,
        text: &str,
        keys: KeyPredicates,
        scope: ValueScope<'_>,
    ) -> Result<Text, ValueError> {
        if keys == KeyPredicates::Optional && text == "/" {
            return Ok(Text::new_static("/"));
        }
        let steps = self.instance_steps(text, keys, scope)?;
        let may_be_stored = scope.strictness == Strictness::Stored && self.node(scope.node).config;
        if !may_be_stored && self.leaves_mount(scope.node, &steps) {
            let error = "must begin at the mount point, or follow a parent reference";
            return Err(ValueError::about(text, error));
        }

        let mut canonical = String::with_capacity(text.len());
        for step in &steps {
            push_name(
                &mut canonical,
                '/',
                &self.module_of(step.node).name,
                &self.node(step.node).name,
            );
            for predicate in &step.predicates {
                match predicate {
                    IdentifierPredicate::Key(key, value) => {
                        let node = self.node(*key);
                        push_name(&mut canonical, '[', &self.module(node.module).name, &node.name);
                        push_value(&mut canonical, value);
                    }
                    IdentifierPredicate::Value(value) => {
                        canonical.push_str("[.");
                        push_value(&mut canonical, value);
                    }
                    IdentifierPredicate::Position(position) => {
                        push_position(&mut canonical, *position)
                    }
                }
            }
        }
        Ok(Text::from(canonical))
    }

    /// Returns whether a path in `leaf` names a node that its mounted schema cannot reach.
    fn leaves_mount(&self, leaf: NodeId, steps: &[IdentifierStep]) -> bool {
        let Some((_, mount)) = self.mounts.enclosing(self, leaf) else { return false };
        let nodes = || steps.iter().map(|step| step.node);

        let begins_at_top = nodes().next().is_some_and(|first| self.node(first).parent.is_none());
        let mut references = mount.parent_references(self).iter();
        begins_at_top && !references.any(|reference| reference.agrees_with(nodes()))
    }

    /// Returns the steps to the node that a canonical instance-identifier names. `leaf` is the leaf
    /// that contains it. The first step is a child of its mount point, or else a top-level node.
    pub(crate) fn instance_path(&self, leaf: NodeId, value: &str) -> Option<InstancePath> {
        let point = self.mounts.enclosing(self, leaf).map(|(point, _)| point);
        let inside = point.and_then(|_| self.instance_path_from(point, leaf, value));
        inside.or_else(|| self.instance_path_from(None, leaf, value))
    }

    /// Like `instance_path`, but only from the mount point `start`. `None` is the top level.
    pub(crate) fn instance_path_from(
        &self,
        start: Option<NodeId>,
        leaf: NodeId,
        value: &str,
    ) -> Option<InstancePath> {
        let prefixes = ModuleNames { schema: self, default: self.node(leaf).module };
        let scope = ValueScope { prefixes: &prefixes, node: leaf, strictness: Strictness::Written };
        let mut parser = InstanceParser::new(self, start, value, scope);

        let steps = parser.path(KeyPredicates::Required).ok()?;
        let steps = steps.into_iter().map(|IdentifierStep { node, predicates }| {
            let mut keys = Vec::new();
            for predicate in predicates {
                match predicate {
                    IdentifierPredicate::Key(_, value) => keys.push(value),
                    IdentifierPredicate::Value(value) => {
                        return InstanceStep { node, selector: Selector::Value(value) };
                    }
                    IdentifierPredicate::Position(position) => {
                        return InstanceStep { node, selector: Selector::Position(position) };
                    }
                }
            }
            let selector = if keys.is_empty() { Selector::None } else { Selector::Keys(keys) };
            InstanceStep { node, selector }
        });
        Some(InstancePath(steps.collect()))
    }

    /// Returns the meaning of a canonical node-instance-identifier in `leaf` for a user.
    pub(crate) fn rule_path(&self, leaf: NodeId, value: &str, user: &str) -> Option<RulePath> {
        let mut path = RulePath::default();
        if value == "/" {
            return Some(path);
        }
        let prefixes = ModuleNames { schema: self, default: self.node(leaf).module };
        let scope = ValueScope { prefixes: &prefixes, node: leaf, strictness: Strictness::Written };
        for step in self.instance_steps(value, KeyPredicates::Optional, scope).ok()? {
            path.nodes.push(step.node);
            for predicate in step.predicates {
                let (key, value) = match predicate {
                    IdentifierPredicate::Key(key, value) => (key, value),
                    IdentifierPredicate::Value(value) => (step.node, value),
                    IdentifierPredicate::Position(at) => (step.node, at.to_string().into()),
                };
                path.keys.push((key, self.folded(key, if value == USER { user } else { &value })));
                path.last_list = Some(step.node);
            }
        }
        Some(path)
    }

    /// Returns the steps of an instance-identifier, or an error if one of its nodes is not in the
    /// schema. They begin at the mount point of the leaf if they can, and otherwise at the top level.
    pub(super) fn instance_steps(
        &self,
        text: &str,
        keys: KeyPredicates,
        scope: ValueScope<'_>,
    ) -> Result<Vec<IdentifierStep>, ValueError> {
        let point = self.mounts.enclosing(self, scope.node).map(|(point, _)| point);
        let mut parser = InstanceParser::new(self, point, text, scope);
        let steps = parser.path(keys);
        if steps.is_ok() || point.is_none() {
            return steps;
        }

        // Of two errors, the one behind more known nodes is the one that the user has made.
        let mut from_top = InstanceParser::new(self, None, text, scope);
        let top_steps = from_top.path(keys);
        if top_steps.is_ok() || from_top.known_nodes > parser.known_nodes {
            top_steps
        } else {
            steps
        }
    }
}

/// Appends `/module:name` or `[module:name`.
pub(super) fn push_name(out: &mut String, before: char, prefix: &str, name: &str) {
    out.push(before);
    out.push_str(prefix);
    out.push(':');
    out.push_str(name);
}

/// Appends `='value']`. The value contains at most one kind of quotes, because it was read from
/// between quotes.
pub(super) fn push_value(out: &mut String, value: &str) {
    if value == USER {
        return out.push_str("=$USER]");
    }
    let quote = if value.contains('\'') { '"' } else { '\'' };
    out.push('=');
    out.push(quote);
    out.push_str(value);
    out.push(quote);
    out.push(']');
}

/// Appends a position, for example `[1]`.
pub(super) fn push_position(out: &mut String, position: u32) {
    // Writing to a `String` cannot fail.
    let written = write!(out, "[{position}]");
    debug_assert!(written.is_ok());
}

/// Parses an instance-identifier from left to right.
struct InstanceParser<'a> {
    schema: &'a Schema,
    /// The mount point at which the path begins. `None` is the top level.
    start: Option<NodeId>,
    text: &'a str,
    rest: &'a str,
    scope: ValueScope<'a>,
    steps: Vec<IdentifierStep>,
    /// The number of steps whose node was found, even if their predicates are wrong.
    known_nodes: usize,
}

impl<'a> InstanceParser<'a> {
    fn new(
        schema: &'a Schema,
        start: Option<NodeId>,
        text: &'a str,
        scope: ValueScope<'a>,
    ) -> Self {
        Self { schema, start, text, rest: text, scope, steps: Vec::new(), known_nodes: 0 }
    }

    /// Parses the whole text.
    fn path(&mut self, keys: KeyPredicates) -> Result<Vec<IdentifierStep>, ValueError> {
        while !self.rest.is_empty() {
            if self.steps.len() >= DEPTH_MAX {
                return Err(self.error("too long"));
            }
            self.step(keys)?;
        }
        match self.steps.is_empty() {
            true => Err(self.error("empty")),
            false => Ok(std::mem::take(&mut self.steps)),
        }
    }

    fn error(&self, what: &str) -> ValueError {
        ValueError::new(format!("\"{}\" is not an instance-identifier: {what}", self.text))
    }

    /// Parses `/`, a name and its predicates.
    fn step(&mut self, keys: KeyPredicates) -> Result<(), ValueError> {
        self.expect('/')?;
        let parent = self.steps.last().map(|step| step.node).or(self.start);
        let (prefix, name) = self.name()?;
        let node = self.resolve(parent, prefix, name)?;

        // A mount point can also have children of its own, such as keys.
        let is_below_point = parent.is_some() && parent == self.start;
        if is_below_point && !self.schema.mounts.roots.contains_key(&node) {
            return Err(self.error(&format!("{name} is not a mounted node")));
        }
        self.known_nodes += 1;

        let mut predicates = Vec::new();
        while self.rest.starts_with('[') {
            predicates.push(self.predicate(node, keys)?);
        }
        let predicates = self.checked(node, predicates, keys)?;
        self.steps.push(IdentifierStep { node, predicates });
        Ok(())
    }

    /// Parses a name, and returns it with its prefix. The prefix may be empty.
    fn name(&mut self) -> Result<(&'a str, &'a str), ValueError> {
        let ends = |c: char| !(c.is_alphanumeric() || "_-.:".contains(c));
        let length = self.rest.find(ends).unwrap_or(self.rest.len());
        let (name, rest) = self.rest.split_at_checked(length).unwrap_or_default();
        self.rest = rest;
        match name.split_once(':') {
            _ if name.is_empty() => Err(self.error("a name is missing")),
            Some(("", _)) => Err(self.error("a prefix is empty")),
            Some((prefix, name)) => Ok((prefix, name)),
            None => Ok(("", name)),
        }
    }

    /// Returns the node with this name below `parent`.
    fn resolve(
        &self,
        parent: Option<NodeId>,
        prefix: &str,
        name: &str,
    ) -> Result<NodeId, ValueError> {
        let schema = self.schema;
        let inherits = self.scope.prefixes.names_inherit() && parent != self.start;
        let module = match (prefix, parent) {
            ("", Some(parent)) if inherits => schema.node(parent).module,
            // ConfD writes no prefixes where a name has only one meaning.
            ("", _) => match schema.children_named(parent, name) {
                [only] => return Ok(*only),
                [] => return self.operation_named(parent, name),
                _ => return Err(self.needs_prefix(name)),
            },
            (prefix, _) => schema.module_of_prefix(prefix, self.scope)?,
        };
        let namespace = Some(&*schema.module(module).namespace);
        let lookups = match parent {
            None => [
                schema.child(None, namespace, name),
                schema.rpc(namespace, name),
                schema.notification(namespace, name),
            ],
            Some(parent) => [
                schema.child(Some(parent), namespace, name),
                schema.action(parent, namespace, name),
                schema.nested_notification(parent, namespace, name),
            ],
        };
        let found = lookups.into_iter().find_map(Lookup::found);
        found.ok_or_else(|| self.error(&schema.no_node(parent, name)))
    }

    /// Returns the only rpc, action or notification with this name below `parent`.
    fn operation_named(&self, parent: Option<NodeId>, name: &str) -> Result<NodeId, ValueError> {
        let schema = self.schema;
        let in_module = |module: &Module| {
            let namespace = Some(&*module.namespace);
            let (call, notification) = match parent {
                None => (schema.rpc(namespace, name), schema.notification(namespace, name)),
                Some(parent) => (
                    schema.action(parent, namespace, name),
                    schema.nested_notification(parent, namespace, name),
                ),
            };
            call.found().or(notification.found())
        };
        match *schema
            .modules
            .iter()
            .filter(|it| it.implemented)
            .filter_map(in_module)
            .collect::<Vec<_>>()
        {
            [only] => Ok(only),
            [] => Err(self.error(&schema.no_node(parent, name))),
            _ => Err(self.needs_prefix(name)),
        }
    }

    fn needs_prefix(&self, name: &str) -> ValueError {
        self.error(&format!("\"{name}\" needs a prefix: several modules have it"))
    }

    /// Parses `[key = 'value']`, `[. = 'value']` or `[position]`.
    fn predicate(
        &mut self,
        node: NodeId,
        keys: KeyPredicates,
    ) -> Result<IdentifierPredicate, ValueError> {
        self.expect('[')?;
        self.skip_space();
        let predicate = if let Some(rest) = self.rest.strip_prefix('.') {
            self.rest = rest;
            IdentifierPredicate::Value(self.value(node, keys)?)
        } else if self.rest.starts_with(|first: char| first.is_ascii_digit()) {
            let not_digit = |c: char| !c.is_ascii_digit();
            let length = self.rest.find(not_digit).unwrap_or(self.rest.len());
            let (digits, rest) = self.rest.split_at_checked(length).unwrap_or_default();
            self.rest = rest;
            match digits.parse() {
                Ok(position) if position > 0 => IdentifierPredicate::Position(position),
                Ok(_) | Err(_) => return Err(self.error("positions start at 1")),
            }
        } else {
            let (prefix, name) = self.name()?;
            let key = self.resolve(Some(node), prefix, name)?;
            IdentifierPredicate::Key(key, self.value(key, keys)?)
        };
        self.skip_space();
        self.expect(']')?;
        Ok(predicate)
    }

    /// Parses `= 'value'`, and returns the canonical value for `node`.
    fn value(&mut self, node: NodeId, keys: KeyPredicates) -> Result<Text, ValueError> {
        self.skip_space();
        self.expect('=')?;
        self.skip_space();
        if keys == KeyPredicates::Optional
            && let Some(rest) = self.rest.strip_prefix("$USER")
        {
            self.rest = rest;
            return Ok(Text::new_static(USER));
        }
        let quote = match self.rest.chars().next() {
            Some(quote @ ('\'' | '"')) => quote,
            Some(_) | None => return Err(self.error("a value is not in quotes")),
        };
        let inner = self.rest.get(1..).unwrap_or_default();
        let Some((value, rest)) = inner.split_once(quote) else {
            return Err(self.error("a quote is not closed"));
        };
        self.rest = rest;
        let type_id =
            self.schema.type_of(node).ok_or_else(|| self.error("the node has no value"))?;
        let scope = ValueScope { node, ..self.scope };
        self.schema.possibly_stored(type_id, value, scope)
    }

    fn expect(&mut self, character: char) -> Result<(), ValueError> {
        match self.rest.strip_prefix(character) {
            Some(rest) => self.rest = rest,
            None => return Err(self.error(&format!("\"{character}\" is missing"))),
        }
        Ok(())
    }

    fn skip_space(&mut self) {
        self.rest = self.rest.trim_start_matches([' ', '\t', '\n', '\r']);
    }

    /// Returns the predicates in the order of the keys, or an error if the node cannot have these
    /// predicates.
    fn checked(
        &self,
        node: NodeId,
        predicates: Vec<IdentifierPredicate>,
        keys: KeyPredicates,
    ) -> Result<Vec<IdentifierPredicate>, ValueError> {
        let explicit = predicates.len();
        match &self.schema.node(node).kind {
            NodeKind::List(list) if list.keys.is_empty() => match predicates.as_slice() {
                [IdentifierPredicate::Position(_)] => Ok(predicates),
                [] if keys == KeyPredicates::Optional => Ok(predicates),
                _ => Err(self.error("a keyless list entry is selected by its position")),
            },
            NodeKind::List(list) => {
                let mut ordered = Vec::with_capacity(explicit);
                for predicate in predicates {
                    match predicate {
                        IdentifierPredicate::Key(key, value) => {
                            let Some(at) = list.keys.iter().position(|k| *k == key) else {
                                return Err(self.error("a predicate does not name a key"));
                            };
                            ordered.push((at, IdentifierPredicate::Key(key, value)));
                        }
                        IdentifierPredicate::Value(_) | IdentifierPredicate::Position(_) => {
                            return Err(self.error("a list entry is selected by its keys"));
                        }
                    }
                }
                ordered.sort_by_key(|(at, _)| *at);
                ordered.dedup_by_key(|(at, _)| *at);
                if ordered.len() != explicit {
                    return Err(self.error("a key is given twice"));
                }
                if keys == KeyPredicates::Required && explicit != list.keys.len() {
                    return Err(self.error("a key is missing"));
                }
                Ok(ordered.into_iter().map(|(_, predicate)| predicate).collect())
            }
            NodeKind::LeafList(_) => match predicates.as_slice() {
                [IdentifierPredicate::Value(_)] => Ok(predicates),
                [] if keys == KeyPredicates::Optional => Ok(predicates),
                _ => Err(self.error("a leaf-list entry is selected by its value")),
            },
            NodeKind::Container { .. }
            | NodeKind::Leaf(_)
            | NodeKind::Anydata { .. }
            | NodeKind::Anyxml { .. }
            | NodeKind::Rpc { .. }
            | NodeKind::Action { .. }
            | NodeKind::Notification => match predicates.is_empty() {
                true => Ok(predicates),
                false => Err(self.error("only lists and leaf-lists can have predicates")),
            },
        }
    }
}
