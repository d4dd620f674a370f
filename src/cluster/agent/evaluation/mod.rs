//! Evaluates a change: computes the new content of running, validates it and prepares the data for
//! the log entry.
//!
//! An evaluation reads only its own input, which never changes. So it can run on any thread. The
//! caller limits its steps.

mod candidate;
pub(super) mod member_views;
mod memory;
pub(super) mod purpose;
pub mod queue;
pub(super) mod results;
pub(super) mod subscription_owners;

use crate::agent::errors;
use crate::agent::evaluation::member_views::{ChangeView, EffectOnViews, Indexes, OtherViews};
use crate::agent::evaluation::results::{
    DecodedEntry, EncodedChange, EvaluatedChange, ReceivedEntries,
};
use crate::agent::evaluation::subscription_owners::ChangeAuthor;
use crate::agent::request::access_control::{Requester, check_change_operation};
use crate::agent::request::leader_request::{LeaderRequest, RequestContent, RequestedChange};
use crate::agent::request::wire::{Forwarding, LocalRunning, WireRequest, decode_body};
use crate::limits::NACM_RULES_MAX;
use crate::replication::message::RequestBody;
use crate::replication::state::revisions::RevisionHandle;
use crate::rules::{Rule, Rules};
use quorate_model::base::ids::Revision;
use quorate_model::base::limits::FOOTPRINT_ROOTS_MAX;
use quorate_model::base::memory::growth::NoMemory;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::datastore::apply::{Edited, apply_edit};
use quorate_model::datastore::candidate::Candidate;
use quorate_model::datastore::candidate::merge::{ChangedTree, merge};
use quorate_model::datastore::edit::Edit;
use quorate_model::datastore::edit::explicit_data::ExplicitData;
use quorate_model::datastore::footprint::Footprint;
use quorate_model::nacm::configuration::{changed_rules, has_rules, with_rules_of};
use quorate_model::nacm::rights::Rights;
use quorate_model::request::error::RequestError;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{DiffBase, KeyPath, Tree, encode_diff_within};
use quorate_model::yang::validate::{Before, Index, Settled, TreeBefore, check_values, settle};
use std::cell::OnceCell;
use std::sync::Arc;

/// The memory that a revision may take for itself, and more for each byte of its encoded change.
/// Beyond this, it is built again from the revision before, with which it then shares the rest.
const UNSHARED_BYTES_MIN: usize = 8 << 10;
const UNSHARED_BYTES_PER_CHANGED: usize = 8;
/// The steps of an edit with about one list entry.
const SHORT_EDIT_STEPS: u64 = 160;

/// The input of an evaluation.
#[derive(Debug, Clone)]
pub struct Evaluation {
    pub(super) schema: Arc<Schema>,
    /// The revision of running on which the change is evaluated.
    pub(super) base: Revision,
    pub(super) views: ChangeView,
    /// The view in which the change is made.
    pub(super) before: Tree,
    /// The validation indexes of a revision that is close to `base`.
    pub(super) indexes: Indexes,
    pub(super) rules: Rules,
    /// The user whose rights in `before` must permit the change, if it is checked.
    pub(super) requester: Option<Requester>,
    /// `None` unless the change can give configured subscriptions their owner.
    pub(super) author: Option<ChangeAuthor>,
    pub(super) kind: EvaluationKind,
    /// True if an application may still make the change valid, so that violated constraints are not final.
    pub(super) is_amendable: bool,
}

/// The kind of an evaluation, with its own input.
#[derive(Debug, Clone)]
pub(super) enum EvaluationKind {
    Change {
        change: Arc<RequestedChange>,
        /// For `RequestedChange::Restore`: the earlier revision, and the member whose view counts.
        restored: Option<(RevisionHandle, String)>,
        /// The result of an evaluation on an earlier revision.
        earlier: Option<Arc<EvaluatedChange>>,
    },
    /// An amendment of a participant to a change. It is the last of `amendments`, and `after`
    /// contains the earlier ones.
    Amendment {
        after: Tree,
        change: RequestContent,
        amendments: Vec<Arc<Edit>>,
    },
    Candidate(CandidateEdit),
    /// A request of this node, which must be encoded for the leader.
    EncodeRequest(Box<LeaderRequest>, Forwarding),
    /// The content of a request of another member, with running at the base of its candidate.
    DecodeRequest {
        body: Box<RequestBody>,
        base: Option<Tree>,
    },
    /// Long log entries that have arrived at a follower.
    DecodeEntries(ReceivedEntries),
}

/// An edit of the candidate.
#[derive(Debug, Clone)]
pub(super) struct CandidateEdit {
    pub(super) candidate: Box<Candidate>,
    pub(super) edit: Arc<Edit>,
    pub(super) must_validate: bool,
    /// The memory that the changes in the candidate may take.
    pub(super) bytes_max: usize,
    /// A stricter limit while a confirmed commit is pending, whose rollback must replay these changes.
    pub(super) rollback_bytes_max: Option<usize>,
}

/// The result of an evaluation.
#[derive(Debug)]
pub enum Outcome {
    Change(Arc<EvaluatedChange>),
    /// The edited candidate, and the rights that permitted the edit.
    Candidate(Box<Candidate>, Option<Arc<Rights>>),
    /// A request, converted to a message for the leader.
    WireRequest(WireRequest),
    /// The content of a request of another member (`wire::decode_body`).
    DecodedRequest(Result<Option<RequestContent>, String>),
    /// The last of the entries that have arrived, or the reason why one of them cannot be read.
    DecodedEntry(Result<Box<DecodedEntry>, String>),
    Errors(Vec<RequestError>),
}

/// The requested tree before validation, and the data that the change touched. The footprint is
/// `None` if the result also depends on other data.
type RequestedTree = Result<(Tree, Option<Footprint>), Vec<RequestError>>;

/// A validated tree with its validation index, and the data that the change touched.
struct ValidatedChange {
    after: Tree,
    index: Index,
    footprint: Option<Footprint>,
    violations: Vec<RequestError>,
}

impl Evaluation {
    /// Returns whether this only encodes a request for the leader.
    #[cfg(test)]
    pub(super) fn encodes_request(&self) -> bool {
        matches!(self.kind, EvaluationKind::EncodeRequest(..))
    }

    /// Runs the evaluation.
    ///
    /// # Errors
    /// Fails if the steps are used up. Then there is no result.
    pub fn run(&self, steps: &Steps<'_>) -> Result<Outcome, Stopped> {
        let rights =
            self.requester.as_ref().map(|user| user.rights(&self.schema, &self.before, steps));
        let rights = rights.transpose()?.flatten();
        let limited_rights = rights.as_deref().filter(|rights| !rights.are_unlimited());
        let before = DiffBase::new(&self.before);
        let validated = match &self.kind {
            EvaluationKind::Change { change, earlier, .. } => {
                let merged = match earlier {
                    Some(earlier) => {
                        self.merge_with_head(change, earlier, limited_rights, steps)?
                    }
                    None => None,
                };
                match merged {
                    Some(merged) => Ok(merged),
                    None => {
                        let requested = self.authorize(&before, change, limited_rights, steps)?;
                        let requested =
                            requested.map(|tree| self.with_owners(tree, limited_rights));
                        self.validate(&before, requested, steps)?
                    }
                }
            }
            EvaluationKind::Amendment { after, amendments, .. } => {
                let mut amended = Ok((after.clone(), None));
                if let Some(edit) = amendments.last() {
                    edit.charge_steps(steps)?;
                    amended = apply_edit(&self.schema, after, edit)
                        .map(|edited| (edited.tree, None))
                        .map_err(|error| errors::from_data_errors(vec![error]));
                }
                let amended = amended.map(|tree| self.with_owners(tree, limited_rights));
                self.validate(&before, amended, steps)?
            }
            EvaluationKind::Candidate(edit) => {
                let edited = self.edit_candidate(&before, edit, limited_rights, steps)?;
                return Ok(edited.map_or_else(Outcome::Errors, |candidate| {
                    Outcome::Candidate(Box::new(candidate), rights)
                }));
            }
            EvaluationKind::EncodeRequest(request, forwarding) => {
                let local = LocalRunning { revision: self.base, tree: &self.before };
                return request
                    .to_wire(*forwarding, &self.schema, local, steps)
                    .map(Outcome::WireRequest);
            }
            EvaluationKind::DecodeRequest { body, base } => {
                let (body, base) = ((**body).clone(), base.clone());
                let content = decode_body(body, base, &self.schema, self.before.seed);
                return Ok(Outcome::DecodedRequest(content));
            }
            EvaluationKind::DecodeEntries(entries) => {
                return Ok(Outcome::DecodedEntry(
                    self.decode_entries(entries, steps).map(Box::new),
                ));
            }
        };
        match validated {
            Ok(validated) => self.finish_change(&before, validated, rights, steps),
            Err(errors) => Ok(Outcome::Errors(errors)),
        }
    }

    /// Validates the views of the other members, and adds what the log entry needs.
    fn finish_change(
        &self,
        before: &DiffBase<'_>,
        ValidatedChange { mut after, mut index, footprint, violations }: ValidatedChange,
        rights: Option<Arc<Rights>>,
        steps: &Steps<'_>,
    ) -> Result<Outcome, Stopped> {
        let Self { schema, views, indexes, .. } = self;
        let diff = before.diff_to(&after, steps)?;
        let bytes = encode_diff_within(&diff, &**schema, steps)?;
        // A replace copies even unchanged data. Applying the diff shares them with `before` again.
        let unshared_max = UNSHARED_BYTES_MIN + UNSHARED_BYTES_PER_CHANGED * bytes.len();
        if violations.is_empty()
            && !self.is_short_edit()
            && after.bytes_not_shared_with(before, unshared_max) > unshared_max
            && let Ok(shared) = diff.apply(before)
        {
            index = index.for_equal(&shared);
            after = shared;
        }
        let others = OtherViews { schema, views, indexes, rules: self.rules };
        let EffectOnViews { result, paths, indexes, violations } =
            others.apply_to_views(&after, diff.roots(FOOTPRINT_ROOTS_MAX), violations, steps)?;
        if !violations.is_empty() && !self.is_amendable {
            return Ok(Outcome::Errors(violations));
        }
        // The digests are not counted as steps, because they take little time compared with the diff.
        let (base_digest, result_digest) = (views.running.digest(schema), result.digest(schema));
        let only_removes = diff.only_removes();
        let limited_rights = rights.as_deref().filter(|rights| !rights.are_unlimited());
        Ok(Outcome::Change(Arc::new(EvaluatedChange {
            base: self.base,
            views: views.clone(),
            result,
            skips_validators: self.must_skip_validators(before, &after, limited_rights, steps)?,
            before: self.before.clone(),
            after,
            index: violations.is_empty().then_some(index),
            violations,
            other_indexes: indexes,
            footprint,
            difference: EncodedChange { paths, bytes, only_removes, base_digest, result_digest },
            rights,
        })))
    }

    /// Returns whether the change is an edit that is too short to duplicate much of the tree.
    fn is_short_edit(&self) -> bool {
        let EvaluationKind::Change { change, .. } = &self.kind else { return false };
        matches!(&**change, RequestedChange::Edit(edit) if edit.charge_steps(&Steps::only(SHORT_EDIT_STEPS)).is_ok())
    }

    /// Returns the validation index for `before`.
    fn index(&self) -> &Index {
        self.indexes.for_member(&self.views.member)
    }

    /// Returns whether the answers of validators to a `<validate>` could reveal hidden data: the
    /// changes of others in the candidate, or how the content of the request differs from running.
    fn must_skip_validators(
        &self,
        before: &DiffBase<'_>,
        after: &Tree,
        nacm_rights: Option<&Rights>,
        steps: &Steps<'_>,
    ) -> Result<bool, Stopped> {
        let (EvaluationKind::Change { change, .. }, Some(rights)) = (&self.kind, nacm_rights)
        else {
            return Ok(false);
        };
        let RequestedChange::Validate(content) = &**change else { return Ok(false) };
        Ok(matches!(content.explicit_nodes(), ExplicitData::Everything)
            || rights.check_change(before, after, None, steps)?.is_err())
    }

    /// Returns the requested content of running, if `nacm_rights` permit the change. Nodes that a
    /// `when` removes later need no right (RFC 8341, 3.2.5).
    fn authorize(
        &self,
        before: &DiffBase<'_>,
        change: &RequestedChange,
        nacm_rights: Option<&Rights>,
        steps: &Steps<'_>,
    ) -> Result<RequestedTree, Stopped> {
        let nacm_rights = nacm_rights.filter(|_| !matches!(change, RequestedChange::Validate(..)));
        if let Some(Err(denied)) =
            nacm_rights.map(|rights| check_change_operation(&self.schema, rights, change))
        {
            return Ok(Err(vec![denied]));
        }
        let edit = if let RequestedChange::Edit(edit) = change { Some(&**edit) } else { None };
        if let Some((rights, edit)) = nacm_rights.zip(edit) {
            edit.charge_steps(steps)?;
            if let Err(denied) = rights.check_edit(&self.before, edit, steps)? {
                return Ok(Err(vec![denied.into()]));
            }
        }
        let mut requested = self.requested_tree(change, steps)?;
        let Ok((after, _)) = &mut requested else { return Ok(requested) };
        // A file, or data from before access control, must not lock the administrators out.
        if matches!(
            change,
            RequestedChange::Initial(_)
                | RequestedChange::Restore(_)
                | RequestedChange::Replace(..)
        ) && !has_rules(&self.schema, after)
        {
            *after = with_rules_of(&self.schema, after, &self.before);
        }
        self.keep_owners(after);
        if let Some(rights) = nacm_rights
            && let Err(denied) = rights.check_change(before, after, edit, steps)?
        {
            return Ok(Err(vec![denied.into()]));
        }
        let rules = changed_rules(&self.schema, &self.before, after)
            .map_or(0, |changed| changed.rule_count());
        if rules > NACM_RULES_MAX {
            let message = format!("/nacm can have at most {NACM_RULES_MAX} rules and rule-lists");
            return Ok(Err(vec![errors::resource_denied("quorate:too-many-rules", message)]));
        }
        Ok(requested)
    }

    /// Returns the requested content of running, before it is validated.
    fn requested_tree(
        &self,
        change: &RequestedChange,
        steps: &Steps<'_>,
    ) -> Result<RequestedTree, Stopped> {
        let (schema, before) = (&self.schema, &self.before);
        Ok(Ok(match change {
            RequestedChange::Initial(_) if self.base != Revision(0) => (before.clone(), None),
            RequestedChange::Edit(edit) | RequestedChange::Initial(edit) => {
                edit.charge_steps(steps)?;
                // An initial configuration depends on all data, because running must be empty.
                let is_initial = matches!(change, RequestedChange::Initial(_));
                match apply_edit(schema, before, edit) {
                    Ok(Edited { tree, footprint, has_preconditions }) => {
                        (tree, (!has_preconditions && !is_initial).then_some(footprint))
                    }
                    Err(error) => return Ok(Err(errors::from_data_errors(vec![error]))),
                }
            }
            RequestedChange::Replace(tree, _) => (tree.clone(), Some(Footprint::everything())),
            RequestedChange::Validate(content) => match content.tree(schema, before, steps)? {
                Ok(tree) => (tree, Some(Footprint::everything())),
                Err(errors) => return Ok(Err(errors)),
            },
            RequestedChange::Candidate { candidate, .. } => {
                match candidate.rebase_within(schema, self.base, before, steps)? {
                    Ok(tree) => (tree, Some(candidate.footprint().clone())),
                    Err(conflicts) => return Ok(Err(errors::conflicts(conflicts))),
                }
            }
            RequestedChange::Restore(_) => {
                let restored = match &self.kind {
                    EvaluationKind::Change { restored: Some((handle, member)), .. } => {
                        match handle.load(schema, steps)? {
                            Ok(running) => running.view(member),
                            Err(why) => return Ok(Err(vec![errors::operation_failed(why)])),
                        }
                    }
                    _ => before.clone(),
                };
                // The models may have changed since then.
                let valid = Some(before.root.as_ref());
                if let Err(error) = check_values(schema, restored.root.as_ref(), valid, steps)? {
                    return Ok(Err(errors::from_data_errors(vec![error])));
                }
                (restored, Some(Footprint::everything()))
            }
            // These changes are not evaluated.
            RequestedChange::Cancel { .. } | RequestedChange::Rollback(_) => (before.clone(), None),
        }))
    }

    /// Validates the requested content. Existing nodes whose `when` has become false are removed.
    /// In that case the result depends on more than the data that the change touched, so there is
    /// no footprint.
    fn validate(
        &self,
        before: &DiffBase<'_>,
        requested: RequestedTree,
        steps: &Steps<'_>,
    ) -> Result<Result<ValidatedChange, Vec<RequestError>>, Stopped> {
        let (requested, footprint) = match requested {
            Ok(requested) => requested,
            Err(errors) => return Ok(Err(errors)),
        };
        Ok(
            match self.prune_and_validate(
                before,
                &requested,
                &|| self.explicit_nodes(steps),
                steps,
            )? {
                Ok((after, index)) => {
                    let footprint = footprint.filter(|_| after == requested);
                    Ok(ValidatedChange { after, index, footprint, violations: Vec::new() })
                }
                Err(violations) if self.is_amendable => Ok(ValidatedChange {
                    after: requested,
                    index: self.index().clone(),
                    footprint: None,
                    violations: errors::from_data_errors(violations),
                }),
                Err(violations) => Err(errors::from_data_errors(violations)),
            },
        )
    }

    /// Removes the nodes of `after` whose `when` has become false, and validates the rest. `explicit`
    /// returns the nodes that the request itself sets: a false `when` on these is an error.
    fn prune_and_validate(
        &self,
        before: &DiffBase<'_>,
        after: &Tree,
        explicit: &dyn Fn() -> Result<ExplicitData, Stopped>,
        steps: &Steps<'_>,
    ) -> Result<Settled, Stopped> {
        // Everything has been validated, except the first revision, which is empty, and the view of a
        // new member. But after a change of models, running may lack something, and then `<validate>`
        // must say so.
        let validity = match &self.kind {
            _ if self.base == Revision(0) || !self.views.is_valid() => Before::Unknown,
            EvaluationKind::Change { change, .. }
                if matches!(**change, RequestedChange::Validate(..)) =>
            {
                Before::MayBeIncomplete
            }
            EvaluationKind::Change { .. }
            | EvaluationKind::Amendment { .. }
            | EvaluationKind::Candidate(_)
            | EvaluationKind::EncodeRequest(..)
            | EvaluationKind::DecodeRequest { .. }
            | EvaluationKind::DecodeEntries(_) => Before::Valid,
        };
        let found = OnceCell::new();
        let is_explicit = |path: &KeyPath| {
            let known = match found.get() {
                Some(known) => known,
                None => {
                    let new = explicit()?;
                    found.get_or_init(|| new)
                }
            };
            Ok(known.has(path))
        };
        let before = TreeBefore { tree: before, validity, index: self.index() };
        settle(&self.schema, before, after, &is_explicit, steps)
    }

    /// Returns the data that the request contains explicitly.
    fn explicit_nodes(&self, steps: &Steps<'_>) -> Result<ExplicitData, Stopped> {
        let (change, amendments) = match &self.kind {
            EvaluationKind::Change { change, .. } => (Some(&**change), &[][..]),
            EvaluationKind::Amendment { change, amendments, .. } => {
                (change.change(), &**amendments)
            }
            EvaluationKind::Candidate(edit) => return Ok(edit.candidate.explicit().clone()),
            EvaluationKind::EncodeRequest(..)
            | EvaluationKind::DecodeRequest { .. }
            | EvaluationKind::DecodeEntries(_) => {
                return Ok(ExplicitData::empty(self.before.seed));
            }
        };
        let empty = ExplicitData::empty(self.before.seed);
        let (mut explicit, edit) = match change {
            Some(RequestedChange::Edit(edit) | RequestedChange::Initial(edit)) => {
                (empty, Some(edit))
            }
            Some(RequestedChange::Replace(_, explicit)) => (explicit.clone(), None),
            Some(RequestedChange::Validate(content)) => (content.explicit_nodes(), None),
            Some(RequestedChange::Candidate { candidate, .. }) => {
                (candidate.explicit().clone(), None)
            }
            Some(RequestedChange::Restore(_)) => (ExplicitData::Everything, None),
            Some(RequestedChange::Cancel { .. } | RequestedChange::Rollback(_)) | None => {
                (empty, None)
            }
        };
        for edit in edit.into_iter().chain(amendments) {
            edit.charge_steps(steps)?;
            explicit.add(&self.schema, edit).map_err(|NoMemory| Stopped)?;
        }
        Ok(explicit)
    }

    /// Merges the changes that others have made since an earlier revision into the valid result on
    /// that revision. This is faster than a new evaluation, because only what those changes can
    /// have made invalid is checked.
    ///
    /// Returns `None` if others have touched the same data, or if the merged result is not valid as
    /// it is. Then the change must be evaluated again, which also finds the errors for the reply.
    fn merge_with_head(
        &self,
        change: &RequestedChange,
        earlier: &EvaluatedChange,
        nacm_rights: Option<&Rights>,
        steps: &Steps<'_>,
    ) -> Result<Option<ValidatedChange>, Stopped> {
        let (Some(footprint), Some(index)) = (&earlier.footprint, &earlier.index) else {
            return Ok(None);
        };
        let replaces = matches!(change, RequestedChange::Replace(..) | RequestedChange::Restore(_));
        // The rights must be checked again if they differ, or if the change now replaces other data.
        if replaces && nacm_rights.is_some()
            || changed_rules(&self.schema, &earlier.before, &self.before).is_some()
        {
            return Ok(None);
        }
        let valid = |after, index| ValidatedChange {
            after,
            index,
            footprint: Some(footprint.clone()),
            violations: Vec::new(),
        };
        if replaces || !self.rules.hold(Rule::MergedWithHead) {
            // The result replaces all data, so it does not contain the changes of others.
            return Ok(Some(valid(earlier.after.clone(), index.clone())));
        }
        let ours = ChangedTree { tree: &earlier.after, footprint };
        let Some(merged) = merge(&self.schema, &earlier.before, ours, &self.before, steps)? else {
            return Ok(None);
        };
        let before =
            TreeBefore { tree: &DiffBase::new(&earlier.after), validity: Before::Valid, index };
        Ok(match settle(&self.schema, before, &merged, &|_| Ok(true), steps)? {
            Ok((tree, index)) if tree == merged => Some(valid(tree, index)),
            Ok(_) | Err(_) => None,
        })
    }
}
