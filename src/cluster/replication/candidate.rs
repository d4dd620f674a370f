//! The candidate that all members share, if their `candidate-scope` is `cluster` (PROTOCOL Q1 to Q4).

use super::apply::{Applied, Effect, is_closed};
use super::confirmed::{CommitParameters, ConfirmedCommit};
use super::entry::RequestHead;
use super::footing::{Footing, Trial, Undoing};
use super::state::{LockTarget, State};
use crate::level::CONVERGENCE;
use quorate_model::base::ids::{Revision, SessionKey};
use quorate_model::datastore::candidate::Candidate;
use quorate_model::datastore::edit::Edit;
use quorate_model::datastore::named_footprint::NamedFootprint;
use quorate_model::datastore::running::Running;
use quorate_model::datastore::stated::Stated;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{Tree, TreeDecoder, apply_encoded, encode_difference, encode_tree};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use std::sync::Arc;

/// The candidate of the cluster while it has edits. Without any, it is running.
#[derive(Debug, Clone, PartialEq)]
pub struct SharedCandidate {
    /// The member that has received the first edit. The candidate is made in its view.
    pub(crate) member: SmolStr,
    pub(crate) candidate: Candidate,
    pub(crate) footing: Footing,
}

impl SharedCandidate {
    pub(crate) fn new(member: SmolStr, candidate: Candidate) -> Self {
        Self { member, candidate, footing: Footing::Common }
    }

    /// Returns the candidate that a session reads and edits.
    pub(crate) fn shown(&self, session: Option<SessionKey>) -> &Candidate {
        self.footing.shown(&self.candidate, session)
    }

    /// Returns whether an edit of the session is a step from `candidate`. Otherwise it replaces it.
    pub(crate) fn is_continued_by(&self, session: Option<SessionKey>) -> bool {
        self.footing.author().is_none_or(|author| session == Some(author))
    }
}

/// The footing of the candidate in a snapshot.
#[derive(Serialize, Deserialize, Default)]
pub(super) enum StoredFooting {
    #[default]
    Common,
    Tried(SessionKey),
    Undone(SessionKey, Box<CandidateStep>),
}

impl StoredFooting {
    pub(super) fn of(state: &State, schema: &Schema) -> Self {
        let Some(shared) = &state.candidate else { return Self::Common };
        match &shared.footing {
            Footing::Common => Self::Common,
            Footing::Tried(author) => Self::Tried(*author),
            Footing::Undone { author, remaining } => {
                let remaining = SharedCandidate::new(shared.member.clone(), (**remaining).clone());
                let step = CandidateStep::between(schema, &state.running, None, &remaining);
                Self::Undone(*author, Box::new(step))
            }
        }
    }

    /// Returns the candidate of a snapshot.
    ///
    /// # Errors
    /// The reason why a step does not fit the data.
    pub(super) fn with(
        self,
        step: &CandidateStep,
        schema: &Schema,
        running: &Running,
    ) -> Result<SharedCandidate, String> {
        let footing = match self {
            Self::Common => Footing::Common,
            Self::Tried(author) => Footing::Tried(author),
            Self::Undone(author, step) => {
                let remaining = Box::new(step.applied(schema, running, None)?.candidate);
                Footing::Undone { author, remaining }
            }
        };
        Ok(SharedCandidate { footing, ..step.applied(schema, running, None)? })
    }
}

/// A request on the candidate of the cluster.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum SharedRequest {
    Edit {
        edit: Arc<Edit>,
        is_tested: bool,
    },
    Discard,
    Lock,
    Unlock,
    Validate,
    /// `confirms` is as in `CandidateChange`.
    Commit {
        parameters: CommitParameters,
        confirms: bool,
    },
    CopyToRunning,
}

/// One edit of that candidate in the log, or all of them in a snapshot. Trees and diffs are encoded by `yang::tree`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CandidateStep {
    /// Only the first edit has it.
    start: Option<CandidateStart>,
    #[serde(with = "serde_bytes")]
    diff: Vec<u8>,
    touched: NamedFootprint,
    /// The stated nodes of all edits. `None` stands for everything.
    #[serde(with = "serde_bytes")]
    stated: Option<Vec<u8>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct CandidateStart {
    member: SmolStr,
    base_revision: Revision,
    /// The difference from running to the base. Members need not keep that revision.
    #[serde(with = "serde_bytes")]
    back: Vec<u8>,
}

impl CandidateStep {
    /// Returns the step from `earlier`, or from `running` if there is no candidate yet, to `later`.
    pub(crate) fn between(
        schema: &Schema,
        running: &Running,
        earlier: Option<&SharedCandidate>,
        SharedCandidate { member, candidate: later, .. }: &SharedCandidate,
    ) -> Self {
        let unedited = Candidate::new(later.base_revision(), later.base());
        let from = earlier.map_or(&unedited, |it| &it.candidate);
        let start = earlier.is_none().then(|| CandidateStart {
            member: member.clone(),
            base_revision: later.base_revision(),
            back: encode_difference(&running.view(member), later.base(), schema),
        });
        let stated = match later.stated() {
            Stated::Everything => None,
            Stated::Nodes(tree) => {
                let mut bytes = Vec::new();
                encode_tree(tree, schema, &mut |piece| bytes.extend_from_slice(piece));
                Some(bytes)
            }
        };
        Self {
            start,
            diff: encode_difference(from.tree(), later.tree(), schema),
            touched: NamedFootprint::added(schema, from.footprint(), later.footprint()),
            stated,
        }
    }

    /// Returns about how many bytes it has in the log.
    pub(crate) fn bytes(&self) -> usize {
        self.diff.len() + self.stated.as_ref().map_or(0, Vec::len)
    }

    /// Returns the bytes that count against the limit for one entry. Each member builds the changed data
    /// and all stated nodes anew, which can take far more memory than their encoding.
    pub(crate) fn weight(
        &self,
        earlier: Option<&SharedCandidate>,
        later: &SharedCandidate,
    ) -> usize {
        let later = &later.candidate;
        let from = earlier.map_or(later.base(), |it| it.candidate.tree());
        let stated = match later.stated() {
            Stated::Everything => 0,
            Stated::Nodes(tree) => tree.bytes_beside(&Tree::default(), usize::MAX),
        };

        // The limit is five eighths of the memory for running.
        let built = later.tree().bytes_beside(from, usize::MAX) + stated;
        self.bytes().max(built / 8 * 5)
    }

    /// Returns the candidate after this step.
    ///
    /// # Errors
    /// The reason why the step does not fit the data.
    pub(crate) fn applied(
        &self,
        schema: &Schema,
        running: &Running,
        earlier: Option<&SharedCandidate>,
    ) -> Result<SharedCandidate, String> {
        let changed = |tree: &Tree, bytes: &[u8]| {
            apply_encoded(bytes, schema, tree).map_err(|error| error.to_string())
        };
        let SharedCandidate { member, candidate: from, footing } = match (&self.start, earlier) {
            (Some(CandidateStart { member, base_revision, back }), _) => SharedCandidate::new(
                member.clone(),
                Candidate::new(*base_revision, &changed(&running.view(member), back)?),
            ),
            (None, earlier) => earlier.ok_or("the candidate has no earlier edit")?.clone(),
        };
        let (tree, mut footprint) = (changed(from.tree(), &self.diff)?, from.footprint().clone());
        self.touched
            .add_to(schema, &mut footprint)
            .ok_or("the models lack a node of the candidate")?;
        let stated = match &self.stated {
            None => Stated::Everything,
            Some(bytes) => {
                let mut decoder = TreeDecoder::new(schema, tree.seed);
                Stated::Nodes(
                    decoder
                        .push(bytes)
                        .and_then(|()| decoder.finish())
                        .map_err(|it| it.to_string())?,
                )
            }
        };
        let mut candidate = Candidate::from_parts(
            from.base_revision(),
            from.base().clone(),
            tree,
            footprint,
            stated,
        );
        candidate.note_growth(&from, self.diff.len());
        Ok(SharedCandidate { member, candidate, footing })
    }
}

/// Applies an edit of the candidate. Without a step, the changes are discarded.
pub(super) fn edit_candidate(
    state: &mut State,
    request: &RequestHead,
    step: Option<&CandidateStep>,
    own: &Schema,
) -> Applied {
    if is_closed(state, request) {
        return Applied::Known;
    }
    let Some(session) = request.session().filter(|session| state.is_alive(*session)) else {
        return Applied::Void;
    };

    let schema = state.models(own);
    let edited = step.map(|it| it.applied(schema, &state.running, state.candidate.as_deref()));
    let mut edited = match edited.transpose() {
        Ok(edited) => edited,
        Err(reason) => return Applied::Unreadable(reason),
    };
    if let Some(shared) = edited.as_mut().filter(|_| state.level >= CONVERGENCE) {
        let pending = state.confirmed.as_ref().map(Trial::of);
        shared.footing.note_edit(schema, &shared.candidate, session, pending);
    }

    state.candidate = edited.map(Arc::new);
    state.applied_requests.insert(request.txid);
    Applied::Done(Effect::default())
}

/// Takes a commit that has just been undone out of the candidate (Q4).
pub(super) fn follow_rollback(state: &mut State, undone: &ConfirmedCommit, own: &Schema) {
    let Some(shared) = state.candidate.as_deref().filter(|_| state.level >= CONVERGENCE) else {
        return;
    };

    let mut shared = shared.clone();
    let running = state.running.view(&shared.member);
    let undoing = Undoing { trial: Trial::of(undone), revision: state.revision, running };
    shared.footing.undo(state.models(own), &mut shared.candidate, &undoing);

    // Without the lock, nothing shows that a candidate without changes is still in use.
    let is_abandoned = shared.candidate.is_idle()
        && shared.footing.author().is_none()
        && state.lock(LockTarget::Candidate).is_none();
    let has_edits = !shared.candidate.footprint().is_empty() && !is_abandoned;
    state.candidate = has_edits.then(|| Arc::new(shared));
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::document::read_fragment;
    use quorate_model::yang::libyang::compile_for_test;
    use quorate_model::yang::tree::Seed;

    const MODEL: &str = "module m { yang-version 1.1; namespace urn:m; prefix m; container c {
        leaf a { type string; } list e { key k; leaf k { type string; } leaf v { when ../k; type string; } }
        choice one { leaf x { type string; } leaf y { type string; } } } }";

    #[test]
    fn single_steps_and_one_step_for_all_lead_to_the_edited_candidate() {
        let schema = compile_for_test(&[("m", MODEL)]);
        let edit =
            |xml: &str| read_fragment(&format!("<c xmlns='urn:m'>{xml}</c>"), &schema).unwrap();
        let tree =
            |xml| quorate_model::datastore::apply::tree_of(&schema, Seed(1), &edit(xml)).unwrap();
        // Running has moved on since the first edit.
        let running = Running::from(tree("<a>2</a><x>1</x>"));
        let candidate = Candidate::new(Revision(3), &tree("<a>1</a><x>1</x>"));
        let (mut edited, mut logged) = (SharedCandidate::new("n1".into(), candidate), None);
        for xml in ["<a>1</a>", "<e><k>k</k><v>1</v></e>", "<y>1</y>", "<e><k>l</k></e>"] {
            edited.candidate.edit(&schema, &edit(xml)).unwrap();
            for earlier in [None, logged.take()] {
                let step = CandidateStep::between(&schema, &running, earlier.as_ref(), &edited);
                let found = step.applied(&schema, &running, earlier.as_ref()).unwrap();
                let parts = |it: &Candidate| {
                    (it.base().clone(), it.footprint().clone(), format!("{:?}", it.stated()))
                };
                assert_eq!(
                    (&found, parts(&found.candidate)),
                    (&edited, parts(&edited.candidate)),
                    "{xml}"
                );
                logged = Some(found);
            }
        }
    }
}
