//! Converts `/nacm`, so that new models give nobody more rights.

use super::{FittedConfiguration, InitialConfiguration, ModelChange, data_to_convert};
use quorate_cluster::replication::state::State;
use quorate_model::document::{SchemaMismatch, write_document};
use quorate_model::nacm::configuration::{
    NEEDS_REPAIR, Nacm, closed_for_repair, has_rules, with_rules_of, without_lost_permits,
    without_rules,
};
use quorate_model::nacm::rule::denies_renamed_module;
use quorate_model::yang::schema::{ACCESS_CONTROL, Schema};
use quorate_model::yang::tree::Tree;

impl ModelChange<'_> {
    /// Keeps the stored access rules, even if all other data are replaced. A permit rule whose path does not
    /// fit is removed. If other parts do not fit, users could have more rights than before, so only recovery sessions are served.
    pub(super) fn with_access_rules(
        &self,
        mut fitted: FittedConfiguration,
        state: &State,
    ) -> FittedConfiguration {
        let (schema, nothing) = (&**self.schema, Tree::empty(fitted.tree.seed));
        if !state.has_access_control() {
            return FittedConfiguration { tree: without_rules(schema, &fitted.tree), ..fitted };
        }
        let is_in_rules =
            |mismatch: &SchemaMismatch| mismatch.path.starts_with(&format!("/{ACCESS_CONTROL}:"));
        let (from, stored) = (state.shared_models(self.schema), &data_to_convert(state).0.shared);
        let mut is_damaged = fitted.mismatches.iter().any(is_in_rules);
        if !is_damaged && !has_rules(schema, &fitted.tree) {
            let rules = with_rules_of(&from, &nothing, stored);
            let read = self.read(
                write_document(&from, &rules),
                &InitialConfiguration { is_given: false, tree: nothing },
            );
            is_damaged =
                read.as_ref().map_or(true, |rules| rules.mismatches.iter().any(is_in_rules));
            if let Ok(rules) = read {
                fitted.tree = with_rules_of(schema, &fitted.tree, &rules.tree);
                fitted.mismatches.extend(rules.mismatches.into_iter().filter(is_in_rules));
            }
        }

        let mismatches = fitted.mismatches.iter().filter(|mismatch| is_in_rules(mismatch)).count();
        if mismatches > 0
            && let Some(stored) = Nacm::from_tree(&from, stored)
            && let Some(tree) = without_lost_permits(schema, &fitted.tree, stored, mismatches)
        {
            fitted.tree = tree;
            is_damaged = false;
        }

        is_damaged |= self.loses_denial(&from, stored);
        if is_damaged
            && let Some(closed) =
                closed_for_repair(schema, &fitted.tree, Nacm::from_tree(&from, stored))
        {
            tracing::warn!(
                "access rules do not fit the new models. With these, only root is served, on the \
                 local socket: repair /nacm there, and delete its rule-list {NEEDS_REPAIR}"
            );
            fitted.tree = closed;
        }
        fitted
    }

    pub(super) fn loses_denial(&self, from: &Schema, stored: &Tree) -> bool {
        Nacm::from_tree(from, stored).is_some_and(|nacm| denies_renamed_module(nacm, self.schema))
    }
}
