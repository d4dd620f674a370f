//! Evaluates an edit of the candidate of a node or of the cluster.

use super::{CandidateEdit, Evaluation};
use crate::agent::errors;
use quorate_model::base::memory::growth::NoMemory;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::datastore::candidate::Candidate;
use quorate_model::datastore::edit::explicit_data::ExplicitData;
use quorate_model::nacm::rights::Rights;
use quorate_model::request::error::RequestError;
use quorate_model::yang::error::DataError;
use quorate_model::yang::tree::DiffBase;
use quorate_model::yang::validate::{Before, TreeBefore, check_whens};

impl Evaluation {
    /// Returns the candidate after the edit, if `nacm_rights` permit it. `None` means unlimited rights.
    pub(super) fn edit_candidate(
        &self,
        running: &DiffBase<'_>,
        request: &CandidateEdit,
        nacm_rights: Option<&Rights>,
        steps: &Steps<'_>,
    ) -> Result<Result<Candidate, Vec<RequestError>>, Stopped> {
        let CandidateEdit { candidate: unedited, edit, must_validate, bytes_max, .. } = request;
        edit.charge_steps(steps)?;

        let earlier = DiffBase::new(unedited.tree());
        if let Some(rights) = nacm_rights
            && let Err(denied) = rights.check_edit(&earlier, edit, steps)?
        {
            return Ok(Err(vec![denied.into()]));
        }

        let mut candidate = (**unedited).clone();
        let edited = candidate.edit(&self.schema, edit);
        if let Err(error) = edited.and_then(|()| candidate.check_memory(unedited, *bytes_max)) {
            return Ok(Err(errors::from_data_errors(vec![error])));
        }
        if let Some(rights) = nacm_rights
            && let Err(denied) =
                rights.check_change(&earlier, candidate.tree(), Some(edit), steps)?
        {
            return Ok(Err(vec![denied.into()]));
        }

        if let Some(bytes_max) = request.rollback_bytes_max
            && candidate.changes_exceed(bytes_max)
        {
            return Ok(Err(vec![errors::too_many_unconfirmed_edits(bytes_max)]));
        }

        // A `when` may be false merely because of a node that the commit will remove. So the edit
        // is refused only if the candidate as a whole is invalid, too.
        let false_whens = self.remove_false_whens(&earlier, request, &mut candidate, steps)?;
        if *must_validate || !false_whens.is_empty() {
            let explicit = || Ok(candidate.explicit().clone());
            if let Err(errors) =
                self.prune_and_validate(running, candidate.tree(), &explicit, steps)?
            {
                return Ok(Err(errors::from_data_errors(if *must_validate {
                    errors
                } else {
                    false_whens
                })));
            }
        }

        // Even an edit without effect widens the footprint, and so could cause conflicts.
        if nacm_rights.is_some_and(Rights::are_read_only) {
            return Ok(Ok((**unedited).clone()));
        }

        candidate.drop_noop_edits(&self.schema);
        Ok(Ok(candidate))
    }

    /// Deletes the nodes of earlier edits whose `when` this edit has made false. Returns the errors
    /// for the nodes of this edit with a false `when` (RFC 7950, 8.3.2).
    fn remove_false_whens(
        &self,
        earlier: &DiffBase<'_>,
        request: &CandidateEdit,
        candidate: &mut Candidate,
        steps: &Steps<'_>,
    ) -> Result<Vec<DataError>, Stopped> {
        let mut edit_nodes = ExplicitData::empty(earlier.seed);
        edit_nodes.add(&self.schema, &request.edit).map_err(|NoMemory| Stopped)?;

        let index = request.candidate.index.as_ref().unwrap_or(self.index());
        let before = TreeBefore { tree: earlier, validity: Before::Valid, index };
        let (checked, index) = check_whens(
            &self.schema,
            before,
            candidate.tree(),
            &|path| Ok(edit_nodes.has(path)),
            steps,
        )?;
        candidate.index = index;

        match checked {
            Ok(pruned_tree) => {
                candidate.revert_false_whens(&self.schema, &pruned_tree, steps).map(|()| Vec::new())
            }
            Err(errors) => Ok(errors),
        }
    }
}
