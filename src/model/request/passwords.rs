//! Passwords that clients send in clear text. The type `crypt-hash` of RFC 7317 allows this with the
//! prefix `$0$`, and leafs with `openconfig-hashed-value` need no prefix. The server must store only a hash.

use crate::base::limits::{CLEAR_PASSWORDS_MAX, SHORT_EDIT_NODES};
use crate::datastore::edit::{Edit, EditNode, EditOperation, EditValue};
use crate::request::operations::Request;
use crate::yang::path::{InstancePath, InstanceStep};
use crate::yang::schema::{NodeId, NodeKind, Schema, SchemaNode};
use crate::yang::secrets::hashes::{is_hash, respelled};
use crate::yang::tree::{ChildRef, ContainerRef, KeyPath, Text, Tree};
use regex::Regex;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

/// The beginning of a password in clear text.
pub const CLEAR: &str = "$0$";

/// The leafs and leaf-lists whose values can be passwords.
#[derive(Debug)]
pub struct PasswordLeafs(BTreeMap<NodeId, PasswordKind>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PasswordKind {
    Leaf,
    /// A leaf with `openconfig-hashed-value`, or the password of `logins.users`.
    Unprefixed,
    /// Like `Unprefixed`, with a type that needs another spelling of the hash.
    Respelled,
    /// A key, or an entry of a leaf-list. Two hashes of one password differ, so nobody could find the
    /// entry again.
    Key,
}

impl PasswordKind {
    fn stored_form(self, hash: String) -> Text {
        Text::new(if self == Self::Respelled { respelled(&hash) } else { hash })
    }
}

/// A password or a hash in an edit.
#[derive(Clone, PartialEq, Eq)]
pub struct WrittenPassword {
    pub path: InstancePath,
    /// False if the edit only names the leaf, for example to delete it.
    pub is_set: bool,
    /// The value as it is written.
    pub text: Text,
    pub leaf: NodeId,
    parent: KeyPath,
}

/// Returns the hash of a password, or the reason why there is none.
pub type Hash<'a> = dyn Fn(&str) -> Result<String, String> + 'a;

impl PasswordLeafs {
    pub fn new(schema: &Schema) -> Self {
        let Self(mut kinds) = Self::prefixed(schema);
        kinds.extend(schema.secrets.hashed.iter().map(|leaf| (*leaf, PasswordKind::Unprefixed)));
        kinds.extend(schema.secrets.respelled.iter().map(|leaf| (*leaf, PasswordKind::Respelled)));
        Self(kinds)
    }

    /// Returns only those of the type `crypt-hash`. Earlier versions have stored clear text in the others.
    pub fn prefixed(schema: &Schema) -> Self {
        let is_password = |(_, node): &(u32, &SchemaNode)| {
            node.type_id().is_some_and(|id| schema.may_hold_passwords(id))
        };
        let kind = |node: &SchemaNode| {
            let is_plain = matches!(&node.kind, NodeKind::Leaf(leaf) if leaf.key.is_none());
            if is_plain { PasswordKind::Leaf } else { PasswordKind::Key }
        };
        let leafs = (0..).zip(&schema.nodes).filter(is_password);
        Self(leafs.map(|(id, node)| (NodeId(id), kind(node))).collect())
    }

    /// Returns whether a request can contain passwords in clear text. A long request always counts
    /// as such, so this takes little time.
    pub fn may_be_in(&self, request: &mut Request) -> bool {
        let Some(edit) = request.edit_mut().filter(|_| !self.0.is_empty()) else { return false };
        let mut nodes = self.nodes_of(edit);
        let mut first = nodes.by_ref().take(SHORT_EDIT_NODES);
        first.any(|(node, text)| self.clear(node, text).is_some()) || nodes.next().is_some()
    }

    /// Replaces the passwords by their hashes. This takes milliseconds for each password.
    ///
    /// # Errors
    /// As `passwords_in`, or if a password cannot be hashed.
    pub fn hash_edit(&self, edit: &mut Edit, hash: &Hash<'_>) -> Result<(), String> {
        let hashes: Result<_, _> = self
            .passwords_in(edit)?
            .iter()
            .map(|password| hash(password.without_prefix()))
            .collect();
        self.put_hashes(edit, hashes?);
        Ok(())
    }

    /// Returns the passwords in clear text.
    ///
    /// # Errors
    /// If there are too many passwords, or if one is a key.
    pub fn passwords_in(&self, edit: &Edit) -> Result<Vec<WrittenPassword>, String> {
        let found: Vec<_> = WrittenPassword::all_in(edit, |node, text| self.is_clear(node, text))
            .take(CLEAR_PASSWORDS_MAX + 1)
            .collect();
        if found.len() > CLEAR_PASSWORDS_MAX {
            return Err(format!(
                "a request can contain at most {CLEAR_PASSWORDS_MAX} of them in clear text: send hashes"
            ));
        }
        if found.iter().any(|password| self.0.get(&password.leaf) == Some(&PasswordKind::Key)) {
            return Err("keys and leaf-lists can only contain hashes".to_owned());
        }
        Ok(found)
    }

    /// Replaces the passwords by their hashes, which are in the order of `passwords_in`.
    pub fn put_hashes(&self, edit: &mut Edit, hashes: Vec<String>) {
        let found = self.nodes_of(edit).filter_map(|(node, text)| self.clear(node, text));
        for (hash, (kind, text)) in hashes.into_iter().zip(found) {
            *text = kind.stored_form(hash);
        }
    }

    /// Replaces any number of passwords by their hashes, in data that must not be refused. Returns the
    /// number of passwords that cannot be hashed.
    pub fn hash_stored(&self, edit: &mut Edit, hash: &Hash<'_>) -> usize {
        let nodes = self.nodes_of(edit);
        let mut left = 0;
        for (kind, text) in nodes.filter_map(|(node, text)| self.clear(node, text)) {
            match hash(without_prefix(text)) {
                Ok(hashed) if kind != PasswordKind::Key => *text = kind.stored_form(hashed),
                Ok(_) | Err(_) => left += 1,
            }
        }
        left
    }

    /// Returns whether these data contain a password in clear text.
    pub fn are_in(&self, data: ContainerRef<'_>) -> bool {
        !self.0.is_empty()
            && data.iter().any(|(node, child)| match child {
                ChildRef::Leaf(text) => self.is_clear(node, text),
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
    ) -> Option<(PasswordKind, &'a mut Text)> {
        let text = text.filter(|text| self.is_clear(node, text))?;
        Some((*self.0.get(&node)?, text))
    }

    /// Returns whether this value of a node is a password that is to be hashed.
    pub fn is_clear(&self, node: NodeId, text: &str) -> bool {
        match self.0.get(&node) {
            Some(PasswordKind::Leaf | PasswordKind::Key) => text.starts_with(CLEAR),
            // An export has hashes in these leafs, and must not change when it is imported.
            Some(PasswordKind::Unprefixed | PasswordKind::Respelled) => {
                !text.is_empty() && !is_hash(text)
            }
            None => false,
        }
    }

    fn nodes_of<'a>(&'a self, edit: &'a mut Edit) -> EditedNodes<'a> {
        EditedNodes { leafs: self, levels: vec![edit.nodes.iter_mut()] }
    }
}

impl WrittenPassword {
    /// Returns the values of an edit that `is_wanted` accepts, in their order.
    pub fn all_in(
        edit: &Edit,
        is_wanted: impl Fn(NodeId, &str) -> bool,
    ) -> impl Iterator<Item = Self> {
        let mut levels = vec![edit.nodes.iter()];
        let mut ancestors: Vec<&EditNode> = Vec::new();
        std::iter::from_fn(move || {
            loop {
                let Some(node) = levels.last_mut()?.next() else {
                    levels.pop();
                    ancestors.pop();
                    continue;
                };

                let text = match &node.value {
                    EditValue::Leaf(text) => text,
                    EditValue::Item(item) => &item.value,
                    EditValue::Absent | EditValue::Any(_) => continue,
                    EditValue::Container(_) | EditValue::Entry(_) => {
                        if !node.is_packed()
                            || node.any_value(&mut |leaf, text| is_wanted(leaf, text))
                        {
                            levels.push(node.children().iter());
                            ancestors.push(node);
                        }
                        continue;
                    }
                };
                if is_wanted(node.node, text) {
                    return Some(Self::new(&ancestors, node, text));
                }
            }
        })
    }

    fn new(ancestors: &[&EditNode], leaf: &EditNode, text: &Text) -> Self {
        let step = |edit: &EditNode| InstanceStep { node: edit.node, selector: edit.selector() };
        Self {
            path: InstancePath(ancestors.iter().copied().chain([leaf]).map(step).collect()),
            is_set: is_set(leaf),
            text: text.clone(),
            parent: KeyPath(
                ancestors.iter().map(|edit| (edit.node, edit.key().cloned())).collect(),
            ),
            leaf: leaf.node,
        }
    }

    /// Returns the password itself, if the value is in clear text.
    pub fn without_prefix(&self) -> &str {
        without_prefix(&self.text)
    }

    /// Returns the value that `tree` has in the same place.
    pub fn stored_in<'t>(&self, tree: &'t Tree) -> Option<&'t str> {
        tree.content_at(&self.parent.0)?.leaf(self.leaf)
    }
}

/// Returns a request in XML or JSON with `CLEAR` in front of the passwords that need no prefix, so that
/// its digest omits them too. Other leafs with the same names also get the prefix.
pub fn with_prefixes<'t>(schema: &Schema, request: &'t str) -> Cow<'t, str> {
    let leafs = schema.secrets.hashed.iter();
    let mut names: BTreeSet<&str> = leafs.map(|leaf| &*schema.node(*leaf).name).collect();
    names.retain(|name| request.contains(name));
    if names.is_empty() {
        return Cow::Borrowed(request);
    }

    // An application can send the path of the leaf, and its `value`.
    let ends_path = |name: &&str| {
        ['/', ':'].iter().any(|before| request.contains(&format!("{before}{name}\"")))
    };
    if names.iter().any(ends_path) {
        names.insert("value");
    }

    let names = Vec::from_iter(names.into_iter().map(regex::escape)).join("|");
    let element = format!(r"<([^<>/: ]+:)?({names})([ \t\r\n]([^<>]*[^<>/])?)?>");
    let member = format!(r#"[":]({names})"[ \t\r\n]*:[ \t\r\n]*""#);
    let Ok(starts) = Regex::new(&format!("{element}|{member}")) else {
        return Cow::Borrowed(request);
    };
    starts.replace_all(request, format!("${{0}}{}", CLEAR.replace('$', "$$")))
}

/// Returns whether an edit stores the value of this leaf.
pub fn is_set(leaf: &EditNode) -> bool {
    matches!(leaf.operation, EditOperation::Merge | EditOperation::Replace | EditOperation::Create)
}

fn without_prefix(text: &str) -> &str {
    text.strip_prefix(CLEAR).unwrap_or(text)
}

/// All nodes of an edit, each before its children, except the leafs of packed entries without a password.
struct EditedNodes<'a> {
    leafs: &'a PasswordLeafs,
    levels: Vec<std::slice::IterMut<'a, EditNode>>,
}

impl<'a> Iterator for EditedNodes<'a> {
    /// A node, with its value if it is a leaf or an entry of a leaf-list.
    type Item = (NodeId, Option<&'a mut Text>);

    fn next(&mut self) -> Option<Self::Item> {
        let edit = loop {
            match self.levels.last_mut()?.next() {
                Some(next) => break next,
                None => drop(self.levels.pop()),
            }
        };
        if edit.is_packed() && !edit.any_value(&mut |leaf, text| self.leafs.is_clear(leaf, text)) {
            return Some((edit.node, None));
        }

        let text = match &mut edit.value {
            EditValue::Container(children) => {
                self.levels.push(children.iter_mut());
                None
            }
            EditValue::Entry(entry) => {
                self.levels.push(entry.children_mut().iter_mut());
                None
            }
            EditValue::Leaf(text) => Some(text),
            EditValue::Item(item) => Some(&mut item.value),
            EditValue::Absent | EditValue::Any(_) => None,
        };
        Some((edit.node, text))
    }
}

#[cfg(test)]
mod tests {
    use super::{CLEAR_PASSWORDS_MAX, PasswordKind, PasswordLeafs, SHORT_EDIT_NODES};
    use crate::datastore::edit::EntryPacker;
    use crate::datastore::testing::{edit, schema};
    use crate::request::operations::{ConfigSource, Request};

    /// Regards the leaf `x` and the leaf-list `ul` as passwords.
    fn leafs() -> PasswordLeafs {
        let schema = schema();
        let child = |parent, name: &str| schema.child(parent, None, name).found().unwrap();
        let c = child(None, "c");
        let kinds = [("x", PasswordKind::Leaf), ("ul", PasswordKind::Key)];
        PasswordLeafs(kinds.map(|(name, kind)| (child(Some(c), name), kind)).into())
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
        let mut request = edit("c{ l[a]{ in{ a='$0$secret' } } l[b]{ v=other } }");
        let entries = request.nodes[0].children_mut().unwrap();
        let leafs = PasswordLeafs(
            [(entries[0].children()[1].children()[0].node, PasswordKind::Leaf)].into(),
        );
        EntryPacker::new(&schema).pack(entries);
        assert!(entries.iter().all(|it| it.is_packed()));
        leafs.hash_edit(&mut request, &|password: &str| Ok(format!("hash-of-{password}"))).unwrap();
        assert_eq!(request, edit("c{ l[a]{ in{ a=hash-of-secret } } l[b]{ v=other } }"));
        assert!(request.nodes[0].children()[1].is_packed());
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
