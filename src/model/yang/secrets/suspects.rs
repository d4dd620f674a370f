//! Finds the nodes that look like secrets, for diagnostic output. Ordinary reads show them.

use super::degrees::Secrecy;
use super::guesses::{CONFIGURED_ENDINGS, FURTHER_ENDINGS, is_cancelled};
use super::{SECRET_ENDINGS, has_ending, holds_text, hyphenated, node_ids};
use crate::yang::schema::{NacmExtension, NodeId, NodeKind, Schema, Type};
use crate::yang::tree::{Child, Container, Text};
use std::collections::BTreeSet;

/// The text in place of a masked value.
const MASK: &str = "********";

/// Further endings that suggest a secret. They hide nothing.
const SUSPECT_ENDINGS: [&str; 3] = ["credentials", "pin", "token"];

/// Words that suggest a secret anywhere in the name of a text leaf, as in `ospfv2-key`.
const SUSPECT_WORDS: [&str; 13] = [
    "authkey",
    "key",
    "keystring",
    "md5",
    "pass",
    "passcode",
    "passphrase",
    "passwd",
    "password",
    "privkey",
    "psk",
    "pwd",
    "secret",
];

/// Last words of leafs that only describe a secret, as in `key-chain`.
const DESCRIBING_WORDS: [&str; 14] = [
    "algorithm",
    "chain",
    "description",
    "file",
    "format",
    "id",
    "index",
    "keychain",
    "name",
    "policy",
    "ref",
    "reference",
    "time",
    "type",
];

/// Last words of leafs that get their meaning from their parent, as in `key/value`.
const CONTENT_WORDS: [&str; 8] =
    ["ascii", "clear", "cleartext", "encrypted", "hex", "string", "text", "value"];

impl Schema {
    /// Returns whether the name of any kind of node suggests a secret.
    pub(super) fn has_suspect_name(&self, id: NodeId) -> bool {
        let name = &self.node(id).name;

        // BGP has communities too, so `readable_secrets` does not warn of this name.
        has_suspect_ending(name) || **name == *"community" || self.looks_secret(id)
    }

    /// Returns whether the name and the type of a leaf suggest a secret.
    fn looks_secret(&self, id: NodeId) -> bool {
        let node = self.node(id);
        if !holds_text(self, id) {
            return false;
        }
        if has_suspect_ending(&node.name) {
            return true;
        }

        // The key of a list is often just called `key`, and so is a reference to it.
        let info = node.type_id().map(|id| self.type_info(id));
        if node.is_key() || matches!(info, Some(Type::Leafref { .. })) {
            return false;
        }

        // These keys of SSH are public.
        let is_authorized = |id: NodeId| has_ending(&self.node(id).name, &["authorized-key"]);
        let is_shown_host_key = !node.config && has_ending(&node.name, &["host-key"]);
        let is_login_key =
            *node.name == *"ssh-key" && *self.module_of(id).name == *"openconfig-system";
        if is_shown_host_key
            || is_login_key
            || is_authorized(id)
            || node.parent.is_some_and(is_authorized)
        {
            return false;
        }

        let is_content_of_secret = has_ending(&node.name, &CONTENT_WORDS)
            && node.parent.is_some_and(|parent| has_suspect_word(&self.node(parent).name));
        has_suspect_word(&node.name) || is_content_of_secret
    }

    /// Masks the leafs that are secret in diagnostics, and removes other such nodes. Adds both
    /// to `masked`. The recursion is as deep as the schema.
    pub fn with_secrets_masked(
        &self,
        mut content: Container,
        masked: &mut BTreeSet<NodeId>,
    ) -> Container {
        let concerned =
            content.iter().map(|(node, _)| node).filter(|node| self.has_confidential(*node));

        for node in Vec::from_iter(concerned) {
            let is_hidden = [node]
                .iter()
                .chain(self.keys(node))
                .any(|id| self.is_secret(*id, Secrecy::Diagnostics));

            match content.remove(node) {
                Some(Child::Container(inner)) if !is_hidden => {
                    content.set(node, Child::Container(self.with_secrets_masked(inner, masked)));
                }
                Some(Child::List(all)) if !is_hidden => {
                    let mut entries = all.clone();
                    for (key, entry) in all.iter() {
                        entries
                            .insert(key.clone(), self.with_secrets_masked(entry.clone(), masked));
                    }
                    content.set(node, Child::List(entries));
                }
                Some(Child::Leaf(_)) => {
                    content.set(node, Child::Leaf(Text::new_static(MASK)));
                    masked.insert(node);
                }
                // That includes anydata, because the models say nothing about its content.
                _ => {
                    masked.insert(node);
                }
            }
        }
        content
    }

    fn has_confidential(&self, id: NodeId) -> bool {
        let node = self.node(id);
        self.is_secret(id, Secrecy::Diagnostics)
            || matches!(node.kind, NodeKind::Anydata { .. } | NodeKind::Anyxml { .. })
            || node.children.iter().any(|child| self.has_confidential(*child))
    }

    /// Returns the leafs that every user may read by default, although their names suggest secrets.
    pub fn readable_secrets(&self) -> impl Iterator<Item = NodeId> {
        let blocks_reading = |id: NodeId| {
            let node = self.node(id);
            node.nacm == NacmExtension::DefaultDenyAll
                || matches!(node.kind, NodeKind::Rpc { .. } | NodeKind::Action { .. })
        };
        node_ids(self).filter(move |id| {
            self.looks_secret(*id)
                && !self.is_secret(*id, Secrecy::Read)
                && !is_cancelled(self, *id, &self.secrets.paths)
                && !self.ancestors(*id).chain([*id]).any(blocks_reading)
        })
    }
}

fn has_suspect_ending(name: &str) -> bool {
    let lists: [&[&str]; 4] =
        [&SECRET_ENDINGS, &FURTHER_ENDINGS, &CONFIGURED_ENDINGS, &SUSPECT_ENDINGS];
    lists.iter().any(|endings| has_ending(name, endings))
}

fn has_suspect_word(name: &str) -> bool {
    let name = hyphenated(name);
    let mut words = name.split('-');
    let is_public = words.clone().any(|word| word == "public");

    let is_suspect = |word: &str| {
        let unnumbered = word.trim_end_matches(|last: char| last.is_ascii_digit());
        SUSPECT_WORDS.contains(&word) || SUSPECT_WORDS.contains(&unnumbered)
    };
    words.any(is_suspect) && !is_public && !has_ending(&name, &DESCRIBING_WORDS)
}

#[cfg(test)]
mod tests {
    use super::Secrecy;
    use crate::yang::libyang::compile_for_test;

    /// Checks whether the last leaf in these statements is masked and reported.
    #[track_caller]
    fn check(statements: &str, is_suspect: bool) {
        let model = format!("module m {{ namespace urn:m; prefix m; {statements} }}");
        let schema = compile_for_test(&[("m", &model)]);
        let leaf = super::node_ids(&schema)
            .filter(|id| *schema.module_of(*id).name == *"m")
            .last()
            .unwrap();

        assert_eq!(schema.is_secret(leaf, Secrecy::Diagnostics), is_suspect, "{statements}");
        assert_eq!(schema.readable_secrets().any(|id| id == leaf), is_suspect, "{statements}");
        assert!(!schema.is_secret(leaf, Secrecy::Read));
    }

    #[test]
    fn the_keys_of_routing_protocols_are_suspect() {
        for name in ["key", "ospfv2-key", "md5-string", "keystring", "newPasswordConfirm", "key1"] {
            check(&format!("leaf {name} {{ type string; }}"), true);
        }
        check("container key-string { leaf hexadecimal-string { type string; } }", true);
    }

    #[test]
    fn names_and_numbers_of_keys_are_not_suspect() {
        for name in ["key-chain", "ospfv2-key-id", "public-key", "monkey", "value"] {
            check(&format!("leaf {name} {{ type string; }}"), false);
        }
        check("leaf host-key { config false; type string; }", false);
        check("container authorized-key { leaf key-data { type binary; } }", false);
        check("leaf key { type uint32; }", false);
        check("list label { key key; leaf key { type string; } }", false);
    }
}
