//! Passwords that clients send in clear text. The type `crypt-hash` of RFC 7317 allows this with the
//! prefix `$0$`. The server must store only a hash.

use crate::base::limits::{CLEAR_PASSWORDS_MAX, SHORT_EDIT_NODES};
use crate::datastore::edit::{Edit, EditNode, EditValue};
use crate::management::request::Request;
use crate::yang::schema::{NodeId, NodeKind, Schema, SchemaNode};
use crate::yang::tree::{ChildRef, Container, Text};
use std::collections::BTreeMap;

/// The beginning of a password in clear text.
pub(crate) const CLEAR: &str = "$0$";

/// The leafs and leaf-lists whose values can be passwords.
#[derive(Debug)]
pub(crate) struct PasswordLeafs(BTreeMap<NodeId, PasswordPlace>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PasswordPlace {
    Leaf,
    /// A key, or an entry of a leaf-list. Two hashes of one password differ, so nobody could find the
    /// entry again.
    Key,
}

/// Returns the hash of a password, or the reason why there is none.
pub(crate) type Hash<'a> = dyn Fn(&str) -> Result<String, String> + 'a;

impl PasswordLeafs {
    pub(crate) fn of(schema: &Schema) -> Self {
        let is_password = |(_, node): &(u32, &SchemaNode)| {
            node.type_id().is_some_and(|id| schema.may_hold_passwords(id))
        };
        let place = |node: &SchemaNode| {
            let is_plain = matches!(&node.kind, NodeKind::Leaf(leaf) if leaf.key.is_none());
            if is_plain { PasswordPlace::Leaf } else { PasswordPlace::Key }
        };
        let leafs = (0..).zip(&schema.nodes).filter(is_password);
        Self(leafs.map(|(id, node)| (NodeId(id), place(node))).collect())
    }

    /// Returns whether a request can contain passwords in clear text. A long request always counts
    /// as such, so this takes little time.
    pub(crate) fn may_be_in(&self, request: &mut Request) -> bool {
        let Some(edit) = request.edit_mut().filter(|_| !self.0.is_empty()) else { return false };
        let mut nodes = EditedNodes(vec![edit.nodes.iter_mut()]);
        let mut first = nodes.by_ref().take(SHORT_EDIT_NODES);
        first.any(|(node, text)| self.clear(node, text).is_some()) || nodes.next().is_some()
    }

    /// Replaces the passwords by their hashes. This takes milliseconds for each password.
    ///
    /// # Errors
    /// As `passwords_in`, or if a password cannot be hashed.
    pub(crate) fn hash_edit(&self, edit: &mut Edit, hash: &Hash<'_>) -> Result<(), String> {
        let hashes: Result<_, _> = self.passwords_in(edit)?.iter().map(|it| hash(it)).collect();
        self.put_hashes(edit, hashes?);
        Ok(())
    }

    /// Returns the passwords in clear text, without their prefix.
    ///
    /// # Errors
    /// If there are too many passwords, or if one is a key.
    pub(crate) fn passwords_in(&self, edit: &mut Edit) -> Result<Vec<String>, String> {
        let nodes = EditedNodes(vec![edit.nodes.iter_mut()]);
        let found: Vec<_> = nodes
            .filter_map(|(node, text)| self.clear(node, text))
            .take(CLEAR_PASSWORDS_MAX + 1)
            .collect();
        if found.len() > CLEAR_PASSWORDS_MAX {
            return Err(format!(
                "a request can contain at most {CLEAR_PASSWORDS_MAX} of them in clear text: send hashes"
            ));
        }
        if found.iter().any(|(place, _)| *place == PasswordPlace::Key) {
            return Err("keys and leaf-lists can only contain hashes".to_owned());
        }
        Ok(found
            .iter()
            .map(|(_, text)| text.strip_prefix(CLEAR).unwrap_or_default().to_owned())
            .collect())
    }

    /// Replaces the passwords by their hashes, which are in the order of `passwords_in`.
    pub(crate) fn put_hashes(&self, edit: &mut Edit, hashes: Vec<String>) {
        let found = EditedNodes(vec![edit.nodes.iter_mut()])
            .filter_map(|(node, text)| self.clear(node, text));
        for (hash, (_, text)) in hashes.into_iter().zip(found) {
            *text = Text::new(hash);
        }
    }

    /// Replaces any number of passwords by their hashes, in data that must not be refused. Returns the
    /// number of passwords that cannot be hashed.
    pub(crate) fn hash_stored(&self, edit: &mut Edit, hash: &Hash<'_>) -> usize {
        let nodes = EditedNodes(vec![edit.nodes.iter_mut()]);
        let mut left = 0;
        for (place, text) in nodes.filter_map(|(node, text)| self.clear(node, text)) {
            match hash(text.strip_prefix(CLEAR).unwrap_or_default()) {
                Ok(hashed) if place == PasswordPlace::Leaf => *text = Text::new(hashed),
                Ok(_) | Err(_) => left += 1,
            }
        }
        left
    }

    /// Returns whether these data contain a password in clear text.
    pub(crate) fn are_in(&self, data: &Container) -> bool {
        !self.0.is_empty()
            && data.iter().any(|(node, child)| match child {
                ChildRef::Leaf(text) => text.starts_with(CLEAR) && self.0.contains_key(&node),
                ChildRef::Container(inner) => self.are_in(inner),
                ChildRef::List(list) => list.iter().any(|(_, entry)| self.are_in(entry)),
                ChildRef::LeafList(_) | ChildRef::Any(_) => false,
            })
    }

    /// Returns the value of a node if it is a password in clear text.
    fn clear<'a>(
        &self,
        node: NodeId,
        text: Option<&'a mut Text>,
    ) -> Option<(PasswordPlace, &'a mut Text)> {
        let text = text.filter(|text| text.starts_with(CLEAR))?;
        Some((*self.0.get(&node)?, text))
    }
}

/// All nodes of an edit, each before its children, except the leafs of packed entries without a password.
struct EditedNodes<'a>(Vec<std::slice::IterMut<'a, EditNode>>);

impl<'a> Iterator for EditedNodes<'a> {
    /// A node, with its value if it is a leaf or an entry of a leaf-list.
    type Item = (NodeId, Option<&'a mut Text>);

    fn next(&mut self) -> Option<Self::Item> {
        let EditNode { node, value, .. } = loop {
            match self.0.last_mut()?.next() {
                Some(next) => break next,
                None => drop(self.0.pop()),
            }
        };
        let text = match value {
            EditValue::Container(children) => {
                self.0.push(children.iter_mut());
                None
            }
            EditValue::Entry(entry) => {
                if entry.packed().is_none_or(|it| it.own_leafs().any(|it| it.1.starts_with(CLEAR)))
                {
                    self.0.push(entry.children_mut().iter_mut());
                }
                None
            }
            EditValue::Leaf(text) => Some(text),
            EditValue::Item(item) => Some(&mut item.value),
            EditValue::Absent | EditValue::Any(_) => None,
        };
        Some((*node, text))
    }
}

#[cfg(test)]
mod tests {
    use super::{CLEAR_PASSWORDS_MAX, PasswordLeafs, PasswordPlace, SHORT_EDIT_NODES};
    use crate::datastore::edit::pack_entries;
    use crate::datastore::testing::{edit, schema};
    use crate::management::request::{ConfigSource, Request};

    /// Regards the leaf `x` and the leaf-list `ul` as passwords.
    fn leafs() -> PasswordLeafs {
        let schema = schema();
        let child = |parent, name: &str| schema.child(parent, None, name).found().unwrap();
        let c = child(None, "c");
        let places = [("x", PasswordPlace::Leaf), ("ul", PasswordPlace::Key)];
        PasswordLeafs(places.map(|(name, place)| (child(Some(c), name), place)).into())
    }

    fn validate(text: &str) -> Request {
        Request::Validate { source: ConfigSource::Inline(edit(text)) }
    }

    #[test]
    fn clear_text_is_replaced_in_leafs_and_refused_elsewhere() {
        let hash = |password: &str| Ok(format!("hash-of-{password}"));
        let mut request = edit("c{ x='$0$secret' ul=a l[b]{ v='$0$text' } } c{ x='$0$more' }");
        leafs().hash_edit(&mut request, &hash).unwrap();
        assert_eq!(
            request,
            edit("c{ x=hash-of-secret ul=a l[b]{ v='$0$text' } } c{ x=hash-of-more }")
        );
        // These are refused before anything is hashed.
        let many = "c{ x='$0$secret' }".repeat(CLEAR_PASSWORDS_MAX + 1);
        for (text, expected) in [("c{ x='$0$a' ul='$0$b' }", "leaf-list"), (&many, "at most 100")] {
            let hash = |_: &str| -> Result<String, String> { panic!("hashed") };
            let refused = leafs().hash_edit(&mut edit(text), &hash).unwrap_err();
            assert!(refused.contains(expected), "{refused}");
        }
    }

    #[test]
    fn clear_text_is_found_in_packed_entries() {
        let schema = schema();
        let mut request = edit("c{ l[a]{ v='$0$secret' } l[b]{ v=other } }");
        let entries = request.nodes[0].children_mut().unwrap();
        let leafs = PasswordLeafs([(entries[0].children()[1].node, PasswordPlace::Leaf)].into());
        pack_entries(&schema, entries);
        assert!(entries.iter().all(|it| it.packed().is_some()));
        leafs.hash_edit(&mut request, &|password: &str| Ok(format!("hash-of-{password}"))).unwrap();
        assert_eq!(request, edit("c{ l[a]{ v=hash-of-secret } l[b]{ v=other } }"));
        assert!(request.nodes[0].children()[1].packed().is_some());
    }

    #[test]
    fn only_requests_with_clear_text_and_long_ones_need_a_thread() {
        let long = "l[a] ".repeat(SHORT_EDIT_NODES);
        for (text, expected) in [
            ("c{ x='$0$secret' }", true),
            ("c{ ul='$0$secret' }", true),
            ("c{ x='$6$secret' l[a] } top='$0$no'", false),
            (&format!("c{{ {long} }}"), true),
        ] {
            assert_eq!(leafs().may_be_in(&mut validate(text)), expected, "{text:.40}");
        }
        assert!(!leafs().may_be_in(&mut Request::DiscardChanges));
    }
}
