//! Compares the typedefs and groupings of two revisions, which other modules may import (RFC 7950, 11).

use super::nodes::NodeComparison;
use super::{Finding, Findings, enabled_features};
use crate::limits::DEFINITION_SPLITS_MAX;
use quorate_model::yang::libyang::CompileError;
use quorate_model::yang::libyang::definitions::{DefinitionName, Definitions};
use quorate_model::yang::schema::Schema;
use std::collections::{BTreeMap, BTreeSet};

/// The definitions of two revisions.
pub(super) struct DefinitionComparison<'a> {
    old: Definitions<'a>,
    new: Definitions<'a>,
    old_features: Vec<(String, String)>,
    new_features: Vec<(String, String)>,
    /// The findings of each definition with their paths in it, which are empty for itself.
    found: BTreeMap<DefinitionName, BTreeSet<(String, Finding)>>,
}

impl<'a> DefinitionComparison<'a> {
    /// Compares the definitions whose statements have changed.
    pub(super) fn run(old: &'a Schema, new: &'a Schema) -> Self {
        let mut comparison = Self {
            old: Definitions::from_schema(old),
            new: Definitions::from_schema(new),
            old_features: Vec::from_iter(enabled_features(old)),
            new_features: Vec::from_iter(enabled_features(new)),
            found: BTreeMap::new(),
        };
        let changed = comparison.old.changed_in(&comparison.new);
        if !changed.is_empty() {
            comparison.compare_in_parts(&changed);
        }
        comparison
    }

    /// Halves a set that cannot be compiled, so that a faulty definition costs only itself.
    fn compare_in_parts(&mut self, all: &[DefinitionName]) {
        let mut open = vec![all];
        let mut splits = 0;
        while let Some(names) = open.pop() {
            let Err(error) = self.compare(names) else { continue };
            if names.len() > 1 && splits < DEFINITION_SPLITS_MAX {
                splits += 1;
                let (first, second) = names.split_at(names.len() / 2);
                open.extend([first, second]);
                continue;
            }

            for name in names {
                let what = format!("it has changed, and cannot be compared: {}", error.reason);
                let found = self.found.entry(name.clone()).or_default();
                found.insert((String::new(), Finding::MayBreak(what)));
            }
        }
    }

    fn compare(&mut self, names: &[DefinitionName]) -> Result<(), CompileError> {
        let old = self.old.instantiate(names, &self.old_features)?;
        let new = self.new.instantiate(names, &self.new_features)?;
        // As for data nodes, a comparison without features finds the nodes that now need one.
        let old_bare = self.old.instantiate(names, &[]).ok();
        let bare = old_bare.zip(self.new.instantiate(names, &[]).ok());

        for (at, name) in names.iter().enumerate() {
            let Some((&before, &after)) = old.nodes.get(at).zip(new.nodes.get(at)) else { break };
            let mut findings = Findings::default();
            NodeComparison { old: &old.schema, new: &new.schema, findings: &mut findings }
                .node(before, after);
            if let Some((old, new)) = &bare {
                NodeComparison { old: &old.schema, new: &new.schema, findings: &mut findings }
                    .removals(old.nodes.get(at).copied(), new.nodes.get(at).copied());
            }

            let root = old.schema.path_names(before);
            let found = self.found.entry(name.clone()).or_default();
            for (path, of_node) in findings.0 {
                let inner = path.strip_prefix(&root).unwrap_or(&path);
                found.extend(of_node.into_iter().map(|finding| (inner.to_owned(), finding)));
            }
        }
        Ok(())
    }

    /// Adds the findings to those of the data nodes. A finding in a grouping is left out if a node
    /// that uses the grouping has it, or another grouping that this one uses.
    pub(super) fn report(&self, findings: &mut Findings) {
        let at_nodes = by_path_endings(findings);
        let used_by_nodes = self.old.reached_from_nodes();

        for (name, found) in self.found.iter().filter(|(_, found)| !found.is_empty()) {
            let mut used = self.old.reached_from(std::slice::from_ref(name));
            used.remove(name);
            let of_used = Vec::from_iter(used.iter().filter_map(|inner| self.found.get(inner)));

            for entry @ (path, finding) in found {
                let is_at_node = used_by_nodes.contains(name) && at_nodes.contains(entry);
                let is_inherited = endings(path)
                    .map(|ending| (ending.to_owned(), finding.clone()))
                    .any(|inner| of_used.iter().any(|found| found.contains(&inner)));
                if !is_at_node && !is_inherited {
                    findings.add(&format!("{name}{path}"), finding.clone());
                }
            }
        }
    }
}

/// Returns each finding with each ending of its path, without the names of modules.
fn by_path_endings(findings: &Findings) -> BTreeSet<(String, Finding)> {
    let mut all = BTreeSet::new();
    for (path, found) in &findings.0 {
        let names = path.split('/').filter_map(|step| step.rsplit(':').next());
        let path = Vec::from_iter(names).join("/");
        for ending in endings(&path) {
            all.extend(found.iter().map(|finding| (ending.to_owned(), finding.clone())));
        }
    }
    all
}

/// Returns `/a/b` and `/b` for `/a/b`.
fn endings(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').filter_map(|(at, _)| path.get(at..))
}
