//! Converts the view of each member by itself, and divides the results into shared and node-local data.

use super::chunks::StoredView;
use super::files::{PreviousData, length_of};
use super::{ConversionMethod, FittedConfiguration, ModelChange, data_to_convert};
use quorate_cluster::replication::apply::models::all_renumbered;
use quorate_cluster::replication::state::State;
use quorate_model::base::memory::growth::{self, NoMemory};
use quorate_model::datastore::edit::Edit;
use quorate_model::datastore::layout::Layout;
use quorate_model::datastore::running::{LocalDifference, Running};
use quorate_model::document::payload::SchemaMismatch;
use quorate_model::nacm::configuration::Nacm;
use quorate_model::yang::tree::Tree;
use smol_str::SmolStr;
use std::collections::BTreeSet;

/// The configuration of all members in the form for the models of this node.
pub(super) struct ConvertedViews {
    pub(super) running: Running,
    pub(super) mismatches: Vec<SchemaMismatch>,
    pub(super) method: ConversionMethod,
    pub(super) stored: PreviousData,
    /// The length of its text.
    pub(super) stored_bytes: usize,
    /// The size of `running` in the log.
    pub(super) bytes: usize,
    /// True if node-local data have become shared, so that a member gets the values of another one.
    pub(super) merges_views: bool,
    /// True if the conversion leaves only recovery sessions to be served.
    pub(super) locks_out: bool,
}

impl ModelChange<'_> {
    /// Returns whether the layout and all views fit the models without any change.
    pub(super) fn all_fits(&self, state: &State, running: &Running) -> bool {
        let from = state.models(self.schema);
        let keeps_layout = || {
            if growth::take(running.bytes_not_shared_with(&Running::default(), usize::MAX)).is_err()
            {
                return false;
            }
            let renumbered = all_renumbered(running, from, self.schema);
            renumbered.is_ok_and(|it| {
                it.layout().is_none_or(|layout| layout.schema_conflict(self.schema).is_none())
            })
        };
        let names = running.view_names(&state.member_names());
        (running.layout().is_none() || keeps_layout())
            && names.iter().all(|name| self.fits(from, &running.view(name)))
    }

    /// Converts all views. The shared data are taken from the first one, which was valid. `earlier` is the
    /// file with the data that this node had under these models, if they can be restored.
    pub(super) fn converted_views(
        &self,
        state: &State,
        mut earlier: Option<(String, Vec<u8>)>,
        initial: Option<&Edit>,
    ) -> Result<ConvertedViews, NoMemory> {
        let (from, (source, _)) = (state.shared_models(self.schema), data_to_convert(state));
        let initial = self.valid_initial(initial, &source.shared);
        let (mut views, mut method) = (Vec::<(SmolStr, Tree)>::new(), ConversionMethod::Fitted);
        let mut stored = Vec::new();
        let mut mismatches_by_view: Vec<Vec<SchemaMismatch>> = Vec::new();
        for name in source.view_names(&state.member_names()) {
            let view = source.view(&name);
            let document = StoredView { schema: &from, tree: &view };
            let (fitted, used) = self.converted(earlier.take(), document, &initial);
            growth::take(0)?;

            let FittedConfiguration { tree, mut mismatches, .. } =
                self.with_access_rules(fitted, state);
            let heading =
                if name.is_empty() { String::new() } else { format!("<!-- member {name} -->\n") };
            if views.is_empty() {
                stored.push((heading, view));
                method = used;
            } else {
                stored.push((heading, source.local(&name)));
                if matches!(used, ConversionMethod::ProgramFailed(_)) {
                    method = used;
                }
                // A part that is in every view is saved once.
                let common = BTreeSet::from_iter(mismatches_by_view.iter().take(1).flatten());
                mismatches.retain(|mismatch| !common.contains(mismatch));
                mismatches.shrink_to_fit();
            }
            mismatches_by_view.push(mismatches);
            views.push((name, tree));
        }
        let first = views.first().map_or(&initial.tree, |(_, view)| view);
        let running = match source.layout() {
            Some(layout) => {
                Running::from_views(Layout::fitted(self.schema, layout.paths()), first, &views)
            }
            None => first.clone().into(),
        };

        let bytes = self.encoded_bytes(&running.shared)
            + LocalDifference::from_running(&running, self.schema).bytes();
        let keeps_layout = source.layout().map(|layout| layout.paths())
            == running.layout().map(|layout| layout.paths());
        let merges_views = !keeps_layout
            && views.iter().any(|(name, view)| !name.is_empty() && running.view(name) != *view);
        let locks_out =
            Nacm::from_tree(self.schema, &running.shared).is_some_and(Nacm::needs_repair);
        let stored = PreviousData { schema: from, parts: stored };
        Ok(ConvertedViews {
            running,
            mismatches: joined(mismatches_by_view, &views)?,
            method,
            stored_bytes: length_of(&|out| stored.write_to(out)),
            stored,
            bytes,
            merges_views,
            locks_out,
        })
    }
}

/// Joins the mismatches of all views, and adds the member to each reason.
fn joined(
    mismatches_by_view: Vec<Vec<SchemaMismatch>>,
    views: &[(SmolStr, Tree)],
) -> Result<Vec<SchemaMismatch>, NoMemory> {
    let mut all = Vec::new();
    for (mut mismatches, (name, _)) in mismatches_by_view.into_iter().zip(views) {
        for mismatch in mismatches.iter_mut().filter(|_| !name.is_empty()) {
            for reason in [&mut mismatch.reason, &mut mismatch.logged_reason] {
                *reason = format!("{reason} (in the view of member {name})").into();
                growth::take(reason.len())?;
            }
        }

        if all.is_empty() {
            all = mismatches;
        } else {
            growth::take(size_of_val(mismatches.as_slice()))?;
            all.extend(mismatches);
        }
    }
    Ok(all)
}
