//! Decides which leafs are hidden because of their names, and which refer to hidden ones.
//!
//! A false guess takes data from a monitor, so only unambiguous names count. `suspects.rs` has the others.

use super::{SECRET_ENDINGS, has_ending, holds_text, is_at, node_ids};
use crate::yang::json::references::target_of;
use crate::yang::schema::{NacmExtension, NodeId, Schema, Type, TypeId};
use std::collections::BTreeSet;

/// The mark of a path in `secret-paths` that cancels a guess.
pub(crate) const CANCEL: char = '!';

/// Endings of the names of secrets, in addition to `SECRET_ENDINGS`.
pub(super) const FURTHER_ENDINGS: [&str; 11] = [
    "api-key",
    "auth-key",
    "cak",
    "encryption-key",
    "md5-key",
    "passwd",
    "password-hash",
    "preshared-key",
    "priv-key",
    "pwd",
    "snmp-community",
];

/// In state, these also name the communities of BGP and the keys of forwarding tables.
pub(super) const CONFIGURED_ENDINGS: [&str; 2] = ["community-string", "key-string"];

/// The keys of the IETF's routing protocols, with their modules.
const ROUTING_KEYS: [(&str, &str); 4] = [
    ("ietf-isis", "key"),
    ("ietf-ospf", "ospfv2-key"),
    ("ietf-ospf", "ospfv3-key"),
    ("ietf-rip", "key"),
];

/// Returns whether a leaf is taken for a secret, although its model does not protect it.
pub(super) fn is_guessed(schema: &Schema, id: NodeId) -> bool {
    let is_protected = |id: NodeId| schema.node(id).nacm == NacmExtension::DefaultDenyAll;
    let info = schema.type_of(id).map(|type_id| schema.type_info(type_id));

    // A reference often has the name of a secret, but only names one. Its target decides.
    !matches!(info, None | Some(Type::Leafref { .. }))
        && has_secret_name(schema, id)
        && holds_text(schema, id)
        && !is_key_or_its_twin(schema, id)
        && !schema.ancestors(id).chain([id]).any(is_protected)
        && !schema.type_of(id).is_some_and(|type_id| schema.may_hold_passwords(type_id))
}

/// Returns whether a path of `secret-paths` cancels the guess for this leaf.
pub(super) fn is_cancelled(schema: &Schema, id: NodeId, paths: &BTreeSet<String>) -> bool {
    paths.iter().filter_map(|path| path.strip_prefix(CANCEL)).any(|path| is_at(schema, id, path))
}

fn has_secret_name(schema: &Schema, id: NodeId) -> bool {
    let node = schema.node(id);
    let is_configured = node.config || twin_parent(schema, id).is_some();

    has_ending(&node.name, &SECRET_ENDINGS)
        || has_ending(&node.name, &FURTHER_ENDINGS)
        || is_configured && has_ending(&node.name, &CONFIGURED_ENDINGS)
        || ROUTING_KEYS.contains(&(&*schema.module_of(id).name, &*node.name))
}

/// Returns the parent of the container `config` or `state` around a leaf, as OpenConfig has them.
fn twin_parent(schema: &Schema, id: NodeId) -> Option<NodeId> {
    let parent = schema.node(schema.node(id).parent?);
    parent.parent.filter(|_| matches!(&*parent.name, "config" | "state"))
}

/// A hidden key would hide its whole entry.
fn is_key_or_its_twin(schema: &Schema, id: NodeId) -> bool {
    let node = schema.node(id);
    let is_twin_of = |key: &NodeId| {
        let copy = schema.copy_of_key(*key).and_then(|mut way| way.pop());
        [*key].into_iter().chain(copy).any(|leaf| schema.node(leaf).name == node.name)
    };
    let is_copy_in = |list: NodeId| {
        let mut ways = schema.keys(list).iter().filter_map(|key| schema.copy_of_key(*key));
        ways.any(|way| way.last() == Some(&id))
    };

    node.is_key()
        || twin_parent(schema, id).is_some_and(|list| schema.keys(list).iter().any(is_twin_of))
        || schema.ancestors(id).any(is_copy_in)
}

/// Adds the leafs that refer to one of `hidden`, also through other references.
pub(super) fn add_references(schema: &Schema, hidden: &mut BTreeSet<NodeId>) {
    let mut references = Vec::new();
    for id in node_ids(schema).filter(|id| !hidden.contains(id)) {
        let leafrefs = schema.type_of(id).map(|type_id| leafrefs_in(schema, type_id));
        let targets = leafrefs.into_iter().flatten().filter_map(|path| target_of(schema, id, path));
        references.extend(targets.map(|target| (id, target)));
    }

    // There are as many rounds as the longest chain has references.
    loop {
        let found = references.extract_if(.., |(_, target)| hidden.contains(target));
        let found = Vec::from_iter(found.map(|(leaf, _)| leaf));
        if found.is_empty() {
            return;
        }
        hidden.extend(found);
    }
}

/// The recursion ends, because the schema has no circular types.
fn leafrefs_in(schema: &Schema, type_id: TypeId) -> Vec<TypeId> {
    match schema.type_info(type_id) {
        Type::Leafref { .. } => vec![type_id],
        Type::Union(members) => members.iter().flat_map(|id| leafrefs_in(schema, *id)).collect(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::SecretNodes;
    use crate::yang::libyang::compile_for_test;

    /// Checks which leafs of a module are hidden with these `secret-paths`.
    #[track_caller]
    fn check(module: &str, statements: &str, paths: &[&str], expected: &str) {
        let statements = statements.replace('$', "{ type string; }");
        let model = format!(
            "module {module} {{ yang-version 1.1; namespace urn:m; prefix m; {statements} }}"
        );
        let schema = compile_for_test(&[(module, &model)]);
        let paths = paths.iter().map(|path| (*path).to_owned()).collect();

        let mut secrets = SecretNodes::from_schema(&schema, &paths);
        secrets.add_references(&schema);
        let hidden = secrets.all.iter().map(|id| schema.path_names(*id));
        let hidden = Vec::from_iter(hidden).join(" ").replace(&format!("/{module}:"), "");
        assert_eq!(hidden, expected);
    }

    #[test]
    fn unambiguous_names_hide_a_text_in_any_module() {
        for name in ["password", "wpa2-psk", "sharedKey", "shared_secret", "md5-key", "key-string"]
        {
            check("m", &format!("leaf {name} $"), &[], name);
        }
        check("ietf-rip", "leaf key $", &[], "key");
        check("ietf-ospf", "leaf ospfv2-key $", &[], "ospfv2-key");
    }

    #[test]
    fn other_names_and_types_hide_nothing() {
        for name in ["key", "token", "public-key", "pin", "credentials", "password-policy"] {
            check("m", &format!("leaf {name} $"), &[], "");
        }
        check(
            "m",
            "leaf authentication-key { type uint32; } leaf password { type boolean; }",
            &[],
            "",
        );
        check("m", "leaf community-string { config false; type string; }", &[], "");
        check("m", "leaf name $ leaf secret { type leafref { path ../name; } }", &[], "");
    }

    #[test]
    fn keys_and_their_twins_are_not_guessed() {
        check("m", "list l { key psk; leaf psk $ }", &[], "");
        let twins = "list l { key psk; leaf psk { type leafref { path ../config/psk; } }
            container config { leaf psk $ } container state { config false; leaf psk $ leaf secret $ } }";
        check("m", twins, &[], "l/state/secret");
    }

    #[test]
    fn a_reference_to_a_hidden_leaf_is_hidden() {
        let model = "leaf a { type union { type uint8; type leafref { path ../b; } } }
            leaf b { type leafref { path ../psk; } } leaf psk $";
        check("m", model, &[], "a b psk");
        check("m", model, &["!/m:psk"], "");
        check("m", "leaf a { type leafref { path ../b; } } leaf b $", &["/m:b"], "a b");
    }

    #[test]
    fn only_a_guess_can_be_cancelled() {
        let model = "container c { leaf psk $ leaf secret $ }";
        check("m", model, &["!/m:c/psk"], "c/secret");
        check("m", model, &["!/m:c/psk", "/m:c"], "c c/psk c/secret");
        check("openconfig-m", model, &["!/openconfig-m:c/psk"], "c/psk c/secret");
    }
}
