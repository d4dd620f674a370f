//! Finds the edits of a request that can be made as one, because none affects another.

use super::path_edit::{PathEdit, key_of};
use crate::datastore::edit::{DefaultOperation, Edit, EditOperation, EditValue};
use crate::yang::schema::Schema;
use crate::yang::tree::{Child, KeyPath};
use std::collections::BTreeSet;

/// The edits of one run at most. They are in memory together, and are repeated after an error.
const RUN_EDITS_MAX: usize = 256;

/// Returns how many of the first edits merge different leafs outside of choices, but at least 1.
/// `leafs` has the merged leaf of each edit.
pub fn run_length(schema: &Schema, leafs: impl Iterator<Item = Option<KeyPath>>) -> usize {
    // A node in a case deletes those of the other cases.
    let is_outside_choices =
        |leaf: &KeyPath| leaf.0.iter().all(|(id, _)| schema.node(*id).cases.is_empty());
    let mut seen = BTreeSet::new();
    let is_new =
        |leaf: Option<KeyPath>| leaf.filter(is_outside_choices).is_some_and(|it| seen.insert(it));
    leafs.take(RUN_EDITS_MAX).map(is_new).take_while(|is_new| *is_new).count().max(1)
}

impl PathEdit {
    /// Returns the path of the leaf, if the edit merges one.
    pub fn merged_leaf(&self, schema: &Schema) -> Option<KeyPath> {
        let is_leaf = matches!(self.value, Some(Child::Leaf(_)));
        let steps = self.parent.0.iter().chain([&self.target]);
        (is_leaf && self.operation == EditOperation::Merge)
            .then(|| KeyPath(steps.map(|step| (step.node, key_of(schema, step))).collect()))
    }
}

impl Edit {
    /// Returns the path of the leaf, if the edit merges one and does nothing else.
    pub fn merged_leaf(&self, schema: &Schema) -> Option<KeyPath> {
        let mut path = KeyPath::default();
        let mut siblings = self.nodes.as_slice();
        loop {
            let mut others = siblings.iter().filter(|edit| !schema.node(edit.node).is_key());
            let (Some(edit), None) = (others.next(), others.next()) else { return None };
            if edit.operation != EditOperation::Merge || edit.insert().is_some() {
                return None;
            }

            path.0.push((edit.node, edit.key().cloned()));
            if let EditValue::Leaf(_) = edit.value {
                return (self.default_operation == DefaultOperation::Merge).then_some(path);
            }
            siblings = edit.children();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::run_length;
    use crate::datastore::testing::{edit, schema};

    #[track_caller]
    fn check(edits: &[&str], expected: usize) {
        let schema = schema();
        let leafs = edits.iter().map(|text| edit(text).merged_leaf(&schema));
        assert_eq!(run_length(&schema, leafs), expected);
    }

    #[test]
    fn a_run_ends_before_an_edit_that_can_affect_an_earlier_one() {
        check(&["top=1", "c{ l[a]{ v=1 } }", "c{ l[b]{ v=1 } }", "c{ l[a]{ in{ a=1 } } }"], 4);
        for other in [
            "c{ x=2 }",
            "c{ d:delete }",
            "c:replace{ d=1 }",
            "c{ d=1 l[a] }",
            "c{ a1=1 }",
            "c{ bc{ b1=1 } }",
            "c{ ll=1 }",
            "c{ u[a]@after=b{ v=1 } }",
        ] {
            check(&["top=1", "c{ x=1 }", other, "q{ x=1 }"], 2);
        }
    }

    #[test]
    fn any_other_edit_is_a_run_of_its_own() {
        check(&["c:delete", "top=1"], 1);
    }
}
