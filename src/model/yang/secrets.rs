//! Finds the nodes whose values are secrets. `degrees.rs` says from which output each is kept.

pub mod degrees;
mod escapes;
pub(super) mod guesses;
pub mod hashes;
pub mod paths;
mod suspects;
pub mod values;

use self::guesses::{CANCEL, is_cancelled, is_guessed};
use self::hashes::{is_hash, respelled};
use super::path_text::parse_schema_path;
use super::schema::{NodeId, NodeKind, Schema, StringForm, Type, TypeId};
use super::tree::{ChildRef, ContainerRef, Tree};
use crate::base::steps::{Steps, Stopped};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, Ordering};

/// Stands for a secret in a text.
pub const MASK: &str = "***";

/// The module of `HASHED_VALUE`.
pub(super) const OPENCONFIG_EXTENSIONS: &str = "openconfig-extensions";
/// The extension for leafs that get a password in clear text, and store its hash.
pub(super) const HASHED_VALUE: &str = "openconfig-hashed-value";

/// Many secrets have the type `string`. In OpenConfig, all names with these endings are those of secrets.
const SECRET_ENDINGS: [&str; 12] = [
    "authentication-key",
    "ha-key",
    "hashed",
    "key-clear-text",
    "key-value",
    "passphrase",
    "password",
    "private-key",
    "psk",
    "secret",
    "secret-key",
    "shared-key",
];

/// The secrets of a schema, apart from the passwords of the type `crypt-hash`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct SecretNodes {
    /// The setting `secret-paths`.
    pub(super) paths: BTreeSet<String>,
    /// The leafs that are hidden only because of their names.
    pub guessed: BTreeSet<NodeId>,
    /// The paths that name no node, or cancel no guess.
    pub(super) unknown_paths: Vec<String>,
    /// The leafs with `HASHED_VALUE` that can store a hash, and those of `of_logins` that are no `crypt-hash`.
    pub hashed: BTreeSet<NodeId>,
    /// `CompileOptions::login_users`.
    pub login_users: Option<String>,
    /// The passwords of `logins.users`. They can store a hash, whatever their type is.
    pub of_logins: BTreeSet<NodeId>,
    /// Those of them whose type allows a hash only if it is `respelled`.
    pub(crate) respelled: BTreeSet<NodeId>,
    /// The other configuration with `HASHED_VALUE`.
    pub(super) unhashable: BTreeSet<NodeId>,
    /// The configuration of the type `crypt-hash`.
    crypt_hashes: Vec<NodeId>,
    /// All secret nodes, with their descendants.
    all: BTreeSet<NodeId>,
    /// The number of `Schema::foreign_password` plus one, or 0.
    foreign_password: AtomicU32,
}

impl SecretNodes {
    /// Examines a schema that is otherwise complete.
    pub(super) fn from_schema(schema: &Schema, paths: &BTreeSet<String>) -> Self {
        let mut found = Self { paths: paths.clone(), ..Self::default() };
        for path in paths.iter().filter(|path| !path.starts_with(CANCEL)) {
            let named: Vec<_> = node_ids(schema).filter(|id| is_at(schema, *id, path)).collect();
            if named.is_empty() {
                found.unknown_paths.push(path.clone());
            }
            found.all.extend(named);
        }

        for id in node_ids(schema) {
            let node = schema.node(id);
            if node.is_hashed_value && node.config {
                if can_store_hash(schema, id) {
                    found.hashed.insert(id);
                } else {
                    found.unhashable.insert(id);
                }
            }

            if node.config && node.type_id().is_some_and(|id| schema.may_hold_passwords(id)) {
                found.crypt_hashes.push(id);
            }

            // A parent has a smaller number than its children.
            if node.parent.is_some_and(|parent| found.all.contains(&parent))
                || is_secret_in_model(schema, id)
            {
                found.all.insert(id);
            }
        }

        found.add_guesses(schema);
        found
    }

    fn add_guesses(&mut self, schema: &Schema) {
        let is_open = |id: &NodeId| !self.all.contains(id) && is_guessed(schema, *id);
        let guesses = Vec::from_iter(node_ids(schema).filter(is_open));

        for path in &self.paths {
            if let Some(cancelled) = path.strip_prefix(CANCEL)
                && !guesses.iter().any(|id| is_at(schema, *id, cancelled))
            {
                self.unknown_paths.push(path.clone());
            }
        }

        self.guessed =
            guesses.into_iter().filter(|id| !is_cancelled(schema, *id, &self.paths)).collect();
        self.all.extend(&self.guessed);
    }

    /// Adds the leafs that refer to secret ones. Call it when all others are known.
    pub(super) fn add_references(&mut self, schema: &Schema) {
        guesses::add_references(schema, &mut self.all);
    }

    /// Adds the leaf with the passwords of users, if these models have it.
    pub(super) fn add_login_password(&mut self, schema: &Schema, path: &str) {
        let Some(leaf) = parse_schema_path(schema, path).and_then(|mut nodes| nodes.pop()) else {
            return;
        };
        let Some(type_id) = schema.type_of(leaf) else { return };
        self.of_logins.insert(leaf);
        if schema.may_hold_passwords(type_id) {
            return;
        }

        self.all.insert(leaf);
        self.guessed.remove(&leaf);
        self.hashed.insert(leaf);
        self.unhashable.remove(&leaf);
        if !can_store_hash(schema, leaf)
            && schema.is_value(leaf, type_id, &respelled(&sample_hash()))
        {
            self.respelled.insert(leaf);
        }
    }

    /// Returns whether this is a hash in a leaf whose type applies only to the clear text.
    pub(super) fn is_login_hash(&self, node: NodeId, text: &str) -> bool {
        self.of_logins.contains(&node) && self.hashed.contains(&node) && is_hash(text)
    }
}

impl Schema {
    /// Returns the leaf that only other members have as the password of `logins.users`. It is the one
    /// thing in a schema that changes, because their settings can change while this member runs.
    pub fn foreign_password(&self) -> Option<NodeId> {
        self.secrets.foreign_password.load(Ordering::Relaxed).checked_sub(1).map(NodeId)
    }

    /// Takes the paths that members have for the password of `logins.users`. A leaf is forgotten only
    /// if these are the paths of all members.
    pub fn set_passwords_of_members<'a>(
        &self,
        paths: impl Iterator<Item = &'a str>,
        are_all: bool,
    ) {
        let is_plain = |leaf: &NodeId| {
            !self.secrets.hashed.contains(leaf)
                && self.type_of(*leaf).is_some_and(|id| !self.may_hold_passwords(id))
        };
        let leaf = paths.filter_map(|path| parse_schema_path(self, path)?.pop()).find(is_plain);
        let leaf = leaf.or(self.foreign_password().filter(|_| !are_all));
        self.secrets.foreign_password.store(leaf.map_or(0, |leaf| leaf.0 + 1), Ordering::Relaxed);
    }

    /// Returns whether a configuration has a password hash. Each list entry on the way is a step.
    ///
    /// # Errors
    /// `steps` are used up.
    pub fn has_passwords(&self, tree: &Tree, steps: &Steps<'_>) -> Result<bool, Stopped> {
        let foreign = self.foreign_password();
        for leaf in self.secrets.crypt_hashes.iter().chain(&self.secrets.hashed).chain(&foreign) {
            let upwards = std::iter::successors(Some(*leaf), |id| self.node(*id).parent);
            if has_instance(tree.root.as_ref(), &Vec::from_iter(upwards), steps)? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Returns whether a node exists below `content`. `upwards` has the node and then its ancestors.
pub(crate) fn has_instance(
    content: ContainerRef<'_>,
    upwards: &[NodeId],
    steps: &Steps<'_>,
) -> Result<bool, Stopped> {
    let Some((child, below)) = upwards.split_last() else { return Ok(true) };

    match content.get(*child) {
        Some(ChildRef::Container(inner)) => has_instance(inner, below, steps),
        Some(ChildRef::List(list)) => {
            for (_, entry) in list.iter() {
                steps.take(1)?;
                if has_instance(entry, below, steps)? {
                    return Ok(true);
                }
            }
            Ok(false)
        }
        value => Ok(value.is_some()),
    }
}

fn node_ids(schema: &Schema) -> impl Iterator<Item = NodeId> {
    (0..).map(NodeId).take(schema.nodes.len())
}

fn is_secret_in_model(schema: &Schema, id: NodeId) -> bool {
    let node = schema.node(id);
    let Some(type_id) = node.type_id() else { return false };
    let is_marked = |info: &Type| {
        matches!(info, Type::String { form: Some(StringForm::Secret | StringForm::Hidden), .. })
    };
    if node.is_hashed_value || has_member(schema, type_id, is_marked) {
        return true;
    }

    schema.module_of(id).name.starts_with("openconfig-")
        && holds_text(schema, id)
        && has_ending(&node.name, &SECRET_ENDINGS)
}

/// Returns whether a path without keys names this node. `config` also stands for `state`, where
/// OpenConfig repeats the configuration.
fn is_at(schema: &Schema, id: NodeId, path: &str) -> bool {
    let Some((above, step)) = path.rsplit_once('/') else { return false };
    let (module, name) = step.split_once(':').unwrap_or(("", step));
    let node = schema.node(id);
    let has_name = *node.name == *name || (name, &*node.name) == ("config", "state");
    if !has_name || !(module.is_empty() || *schema.module_of(id).name == *module) {
        return false;
    }

    match node.parent {
        Some(parent) => is_at(schema, parent, above),
        None => above.is_empty(),
    }
}

/// Converts `sharedKey` and `shared_key` to `shared-key`.
fn hyphenated(name: &str) -> String {
    let mut words = String::with_capacity(name.len());
    let mut follows_lowercase = false;
    for character in name.chars() {
        if follows_lowercase && character.is_ascii_uppercase() {
            words.push('-');
        }
        follows_lowercase = character.is_ascii_lowercase();
        words.push(if character == '_' { '-' } else { character.to_ascii_lowercase() });
    }
    words
}

/// Returns whether a name ends with one of these sequences of words.
fn has_ending(name: &str, endings: &[&str]) -> bool {
    let words = hyphenated(name);
    let mut beginnings = endings.iter().filter_map(|ending| words.strip_suffix(ending));
    beginnings.any(|beginning| beginning.is_empty() || beginning.ends_with('-'))
}

fn holds_text(schema: &Schema, id: NodeId) -> bool {
    let is_text = |info: &Type| {
        matches!(info, Type::String { .. } | Type::Binary { .. } | Type::Foreign { .. })
    };
    schema.type_of(id).is_some_and(|type_id| has_member(schema, type_id, is_text))
}

/// The recursion ends, because the schema has no circular types.
fn has_member(schema: &Schema, type_id: TypeId, is_wanted: fn(&Type) -> bool) -> bool {
    match schema.type_info(type_id) {
        Type::Union(members) => members.iter().any(|id| has_member(schema, *id, is_wanted)),
        Type::Leafref { target_type, .. } => has_member(schema, *target_type, is_wanted),
        info => is_wanted(info),
    }
}

/// A hash in a key could not be found again. One that violates its type could not be imported again.
fn can_store_hash(schema: &Schema, id: NodeId) -> bool {
    let NodeKind::Leaf(leaf) = &schema.node(id).kind else { return false };
    leaf.key.is_none() && schema.is_value(id, leaf.type_id, &sample_hash())
}

/// Returns a text with the length and the characters of the hashes that the agent makes.
fn sample_hash() -> String {
    format!("$6$rounds=20000${:z<16}${:z<86}", "./0Z", "./0Z")
}
