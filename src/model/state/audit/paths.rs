//! The paths in the line of a commit. Their cost is limited, however large the commit is.

use crate::base::limits::{AUDIT_DIFF_STEPS_MAX, AUDIT_TEXT_BYTES_MAX};
use crate::base::steps::Steps;
use crate::datastore::running::Running;
use crate::yang::changes::{ChangedContent, Effect, Unchanged};
use crate::yang::path::{InstancePath, InstanceStep, Selector};
use crate::yang::path_text;
use crate::yang::schema::{NodeId, NodeKind, Schema};
use crate::yang::secrets::degrees::Secrecy;
use crate::yang::tree::diff::diff_within;
use crate::yang::tree::{ChildRef, ContainerRef, Tree};
use std::collections::BTreeSet;

/// Returns the topmost nodes that differ, with spaces between them. If they are too many, a list
/// stands for its entries. The path of node-local data begins with the name of their member.
pub fn changed_paths(schema: &Schema, before: &Running, after: &Running) -> String {
    let mut walk =
        AuditWalk { schema, member: "", parent: InstancePath::default(), text: String::new() };

    if walk.configurations(before, after).is_none() {
        walk.text.push_str(" ...");
    }
    walk.text
}

/// The recursion of its methods is as deep as the schema. They return `None` if the text is full.
struct AuditWalk<'a> {
    schema: &'a Schema,
    member: &'a str,
    parent: InstancePath,
    text: String,
}

impl<'a> AuditWalk<'a> {
    fn configurations(&mut self, before: &'a Running, after: &'a Running) -> Option<()> {
        self.trees(&before.shared, &after.shared)?;

        for member in BTreeSet::from_iter(before.owners().chain(after.owners())) {
            self.member = member.as_str();
            self.trees(&before.local(member), &after.local(member))?;
        }
        Some(())
    }

    fn trees(&mut self, before: &Tree, after: &Tree) -> Option<()> {
        let start = self.text.len();
        if let Ok(diff) = diff_within(before, after, &Steps::only(AUDIT_DIFF_STEPS_MAX))
            && self.instances(ChangedContent::from_diff([before, after], &diff)).is_some()
        {
            return Some(());
        }

        self.text.truncate(start);
        self.parent.0.clear();
        self.outline(before.root.as_ref(), after.root.as_ref())
    }

    fn instances(&mut self, content: ChangedContent<'_>) -> Option<()> {
        for node in content.nodes() {
            let info = self.schema.node(node);
            // The path of an entry of a leaf-list would contain its value.
            if !matches!(info.kind, NodeKind::Container { .. } | NodeKind::List(_)) {
                self.add_child(node)?;
                continue;
            }

            let is_implied = info.is_non_presence_container();
            for instance in content.instances(node, Unchanged::Skipped) {
                let step = instance.step(self.schema);
                self.parent.0.push(self.schema.masked_step(step, Secrecy::Log));
                if is_implied || instance.effect() == Effect::Kept {
                    self.instances(instance.content)?;
                } else {
                    self.add_parent()?;
                }
                self.parent.0.pop();
            }
        }
        Some(())
    }

    /// Compares without opening lists. Revisions share the lists that have not changed.
    fn outline(&mut self, before: ContainerRef<'_>, after: ContainerRef<'_>) -> Option<()> {
        for node in BTreeSet::from_iter(before.iter().chain(after.iter()).map(|(node, _)| node)) {
            let is_equal = match (before.get(node), after.get(node)) {
                (Some(ChildRef::Container(old)), Some(ChildRef::Container(new))) => {
                    self.parent.0.push(InstanceStep { node, selector: Selector::None });
                    self.outline(old, new)?;
                    self.parent.0.pop();
                    continue;
                }
                (Some(ChildRef::Leaf(old)), Some(ChildRef::Leaf(new))) => old == new,
                (Some(ChildRef::Any(old)), Some(ChildRef::Any(new))) => old == new,
                (Some(ChildRef::List(old)), Some(ChildRef::List(new))) => old.known_equal(new),
                (Some(ChildRef::LeafList(old)), Some(ChildRef::LeafList(new))) => {
                    old.known_equal(new)
                }
                _ => false,
            };
            if !is_equal {
                self.add_child(node)?;
            }
        }
        Some(())
    }

    fn add_child(&mut self, node: NodeId) -> Option<()> {
        self.parent.0.push(InstanceStep { node, selector: Selector::None });
        let added = self.add_parent();
        self.parent.0.pop();
        added
    }

    fn add_parent(&mut self) -> Option<()> {
        let path = path_text::print(self.schema, &self.parent);
        if self.text.len() + self.member.len() + path.len() > AUDIT_TEXT_BYTES_MAX {
            return None;
        }

        if !self.text.is_empty() {
            self.text.push(' ');
        }
        if !self.member.is_empty() {
            self.text.extend([self.member, ":"]);
        }
        self.text.push_str(&path);
        Some(())
    }
}
