//! The edits that a client keeps until their commit, and their result in one revision of running.

use super::changes::{ChangeKind, TreeChange};
use super::editing::edited;
use crate::base::memory::growth::NoMemory;
use crate::base::steps::{Steps, Stopped};
use crate::datastore::candidate::Candidate;
use crate::datastore::edit::Edit;
use crate::datastore::edit::explicit_data::ExplicitData;
use crate::datastore::footprint::Footprint;
use crate::nacm::rights::Rights;
use crate::request::error::RequestError;
use crate::request::instances::instance_steps;
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::Schema;
use crate::yang::tree::{KeyPath, Tree, diff};
use crate::yang::validate::rules::ValidationRules;
use crate::yang::validate::{false_whens, preview};
use std::borrow::Cow;
use std::collections::BTreeSet;

/// One action of a user: edits that are made all or none, or the reason why they cannot be parsed.
pub type DraftEdit = Result<Vec<Edit>, RequestError>;

/// A private candidate with the edits of a draft. Passwords are not hashed in it, so that the same
/// edits always have the same result.
pub struct Draft {
    pub candidate: Candidate,
    /// The content after each edit. An edit that fails is left out.
    pub outcomes: Vec<Result<Tree, RequestError>>,
    /// The content of running after a commit.
    pub committed: Tree,
}

impl Draft {
    /// Makes the edits in an unedited candidate. An edit fails if its `when` is false in the end.
    ///
    /// # Errors
    /// `steps` are used up.
    pub fn new(
        schema: &Schema,
        candidate: &Candidate,
        edits: &[DraftEdit],
        rights: Option<&Rights>,
        steps: &Steps<'_>,
    ) -> Result<Self, Stopped> {
        let mut edits = Cow::Borrowed(edits);
        // Each round but the last leaves out at least one more edit.
        loop {
            let draft = Self::with_all(schema, candidate.clone(), &edits, rights, steps)?;
            let excluded = false_whens(schema, [candidate.base(), &draft.committed], steps)?;

            let mut failures = Vec::new();
            for (index, edit) in edits.iter().enumerate().filter(|_| !excluded.is_empty()) {
                steps.take(u64::try_from(excluded.len()).unwrap_or(u64::MAX))?;
                let mut explicit = ExplicitData::empty(candidate.base().seed);
                for part in edit.iter().flatten() {
                    explicit.add(schema, part).map_err(|NoMemory| Stopped)?;
                }
                let found = excluded.iter().find(|(place, _)| explicit.has(place));
                failures.extend(found.map(|(_, error)| (index, error.clone())));
            }

            if failures.is_empty() {
                return Ok(draft);
            }
            for (index, error) in failures {
                if let Some(edit) = edits.to_mut().get_mut(index) {
                    *edit = Err(error.into());
                }
            }
        }
    }

    fn with_all(
        schema: &Schema,
        mut candidate: Candidate,
        edits: &[DraftEdit],
        rights: Option<&Rights>,
        steps: &Steps<'_>,
    ) -> Result<Self, Stopped> {
        let mut outcomes = Vec::new();
        for edit in edits {
            let mut result = edit.as_ref().map(|_| candidate.clone()).map_err(RequestError::clone);
            for part in edit.iter().flatten() {
                let Ok(before) = &result else { break };
                result = edited(|next| next.edit(schema, part), before, part, rights, steps)?;
            }
            outcomes.push(result.map(|after| {
                candidate = after;
                candidate.tree().clone()
            }));
        }

        let committed = committed_content(schema, &candidate, steps)?;
        Ok(Self { candidate, outcomes, committed })
    }

    /// Returns the subtrees of running on which the difference depends.
    pub fn dependencies(&self, schema: &Schema) -> BTreeSet<KeyPath> {
        let base = self.candidate.base();
        let changed = Footprint::from_diff(schema, base, &diff(base, &self.committed));
        let rules = ValidationRules::for_schema(schema);

        let mut subtrees = BTreeSet::from_iter(self.candidate.footprint().roots());
        for root in changed.roots() {
            subtrees.extend(rules.when_scopes(schema, &root));
            subtrees.insert(root);
        }
        subtrees
    }
}

/// Returns the content of a candidate without the nodes that its commit removes, because their `when`
/// is false.
///
/// # Errors
/// `steps` are used up.
pub fn committed_content(
    schema: &Schema,
    candidate: &Candidate,
    steps: &Steps<'_>,
) -> Result<Tree, Stopped> {
    let is_explicit = |path: &_| Ok(candidate.explicit().has(path));
    preview(schema, [candidate.base(), candidate.tree()], &is_explicit, &|_| true, steps)
}

/// The instances that one edit changes.
pub struct EditEffect {
    target: InstancePath,
    written: BTreeSet<InstancePath>,
    /// The lists in which it moves an entry.
    reordered: BTreeSet<InstancePath>,
}

impl EditEffect {
    /// Returns the effect of an edit of `target` that makes these changes.
    pub fn new(schema: &Schema, target: InstancePath, changes: &[TreeChange]) -> Self {
        let mut effect = Self { target, written: BTreeSet::new(), reordered: BTreeSet::new() };
        for TreeChange { parent, node, kind } in changes {
            match kind {
                ChangeKind::Data { old, new } => {
                    let steps = instance_steps(schema, *node, new.clone().or_else(|| old.clone()));
                    effect.written.extend(steps.map(|step| parent.child(*node, step.selector)));
                }
                ChangeKind::Moved { .. } => {
                    effect.reordered.insert(parent.child(*node, Selector::None));
                }
            }
        }
        effect
    }

    /// Returns whether the edit has a part in this change of the whole draft.
    pub fn causes(&self, operation: &str, changed: &InstancePath) -> bool {
        let mut above = (1..=changed.0.len()).filter_map(|depth| changed.0.get(..depth));
        let is_written = above.any(|steps| self.written.contains(&InstancePath(steps.to_vec())));

        match operation {
            // The difference can name a neighbour of the entry that the user has moved.
            "move" => self.reordered.contains(&list_of(changed)),
            "create" => is_written || self.target.0.starts_with(&changed.0),
            _ => is_written,
        }
    }
}

fn list_of(entry: &InstancePath) -> InstancePath {
    let mut list = entry.clone();
    if let Some(step) = list.0.last_mut() {
        step.selector = Selector::None;
    }
    list
}

#[cfg(test)]
mod tests {
    use super::Draft;
    use crate::base::ids::Revision;
    use crate::base::steps::Steps;
    use crate::datastore::apply::tree_of;
    use crate::datastore::candidate::Candidate;
    use crate::datastore::testing::edit_of;
    use crate::yang::libyang::compile_for_test;
    use crate::yang::tree::Seed;

    const MODEL: &str = r#"module m { yang-version 1.1; namespace m; prefix m;
        container c { leaf name { type string; } leaf mode { type string; } leaf far { type string; }
            leaf extra { when "../mode = 'on'"; type string; }
            list l { key k; leaf k { type string; } leaf kind { type string; }
                leaf detail { when "../kind = 'on'"; type string; } } }
        container d { leaf remote { when "/c/far = 'on'"; type string; } } }"#;

    #[test]
    fn the_difference_depends_on_the_data_that_a_when_can_remove() {
        let schema = compile_for_test(&[("m", MODEL)]);
        let running = edit_of(&schema, "c{mode=on far=on l[a]{kind=on}}");
        let running = tree_of(&schema, Seed(1), &running).unwrap();

        for (edit, expected) in [
            ("c{name=n}", "c/name"),
            ("c{mode=off}", "c c/mode"),
            ("c{l[a]{kind=off}}", "c/l c/l/kind"),
            ("c{far=off}", "c c/far d"),
        ] {
            let edits = [Ok(vec![edit_of(&schema, edit)])];
            let candidate = Candidate::new(Revision(1), &running);
            let draft =
                Draft::new(&schema, &candidate, &edits, None, &Steps::only(u64::MAX)).unwrap();

            let paths = draft.dependencies(&schema).into_iter().map(|path| {
                Vec::from_iter(path.0.iter().map(|(node, _)| &*schema.node(*node).name)).join("/")
            });
            assert_eq!(Vec::from_iter(paths).join(" "), expected, "{edit}");
        }
    }
}
