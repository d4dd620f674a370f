//! The form of the shared candidate in log entries and snapshots.

use super::SharedCandidate;
use super::rollback::RollbackState;
use crate::replication::state::State;
use quorate_model::base::ids::{Revision, SessionKey};
use quorate_model::datastore::candidate::Candidate;
use quorate_model::datastore::edit::explicit_data::ExplicitData;
use quorate_model::datastore::footprint::named::NamedFootprint;
use quorate_model::datastore::running::Running;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{Tree, TreeDecoder, apply_encoded, encode_difference, encode_tree};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

/// One edit of the candidate in the log, or all of them in a snapshot. Trees and diffs are encoded by `yang::tree`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CandidateStep {
    /// The base of the candidate. Only the first edit has one.
    start: Option<CandidateStart>,
    #[serde(with = "serde_bytes")]
    diff: Vec<u8>,
    touched: NamedFootprint,
    /// The explicit nodes, in the `ExplicitForm` that the entry implies. `None` stands for everything.
    #[serde(with = "serde_bytes")]
    explicit: Option<Vec<u8>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct CandidateStart {
    member: SmolStr,
    base_revision: Revision,
    /// The difference from running to the base. Members need not keep that revision.
    #[serde(with = "serde_bytes")]
    diff_to_base: Vec<u8>,
}

/// The encoding of the explicit nodes in a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExplicitForm {
    /// The nodes of all edits, as in a snapshot and in `Body::Candidate`.
    Tree,
    /// The difference from those of the earlier edits, as in `CandidateUpdate::Edit`.
    Difference,
}

/// The data from which a step begins.
#[derive(Clone, Copy)]
pub(crate) struct StepBase<'a> {
    pub(crate) schema: &'a Schema,
    pub(crate) running: &'a Running,
    /// `None` if the step has all edits.
    pub(crate) earlier: Option<&'a SharedCandidate>,
    pub(crate) form: ExplicitForm,
}

impl<'a> StepBase<'a> {
    /// Returns the base for the step in a snapshot.
    pub(in crate::replication) fn for_snapshot(schema: &'a Schema, running: &'a Running) -> Self {
        Self { schema, running, earlier: None, form: ExplicitForm::Tree }
    }
}

impl CandidateStep {
    /// Returns the step that leads to `later`.
    pub(crate) fn between(
        StepBase { schema, running, earlier, form }: StepBase<'_>,
        SharedCandidate { member, candidate: later, .. }: &SharedCandidate,
    ) -> Self {
        let unedited = Candidate::new(later.base_revision(), later.base());
        let from = earlier.map_or(&unedited, |shared| &shared.candidate);
        let start = earlier.is_none().then(|| CandidateStart {
            member: member.clone(),
            base_revision: later.base_revision(),
            diff_to_base: encode_difference(&running.view(member), later.base(), schema),
        });

        let explicit = match (later.explicit(), form) {
            (ExplicitData::Everything, _) => None,
            (ExplicitData::Nodes(tree), ExplicitForm::Difference) => {
                Some(encode_difference(&explicit_nodes(from), tree, schema))
            }
            (ExplicitData::Nodes(tree), ExplicitForm::Tree) => {
                let mut bytes = Vec::new();
                encode_tree(tree, schema, &mut |chunk| bytes.extend_from_slice(chunk));
                Some(bytes)
            }
        };
        Self {
            start,
            diff: encode_difference(from.tree(), later.tree(), schema),
            touched: NamedFootprint::added(schema, from.footprint(), later.footprint()),
            explicit,
        }
    }

    /// Returns about how many bytes it has in the log.
    pub(crate) fn bytes(&self) -> usize {
        self.diff.len() + self.explicit.as_ref().map_or(0, Vec::len)
    }

    /// Returns the bytes that count against the limit for one entry. Each member builds the changed data
    /// and the explicit nodes anew, which can take far more memory than their encoding.
    pub(crate) fn weight(&self, base: StepBase<'_>, later: &SharedCandidate) -> usize {
        let later = &later.candidate;
        let earlier = base.earlier.map(|shared| &shared.candidate);
        let known_explicit =
            earlier.filter(|_| base.form == ExplicitForm::Difference).map(explicit_nodes);

        let data = later
            .tree()
            .bytes_not_shared_with(earlier.map_or(later.base(), Candidate::tree), usize::MAX);
        let explicit = explicit_nodes(later)
            .bytes_not_shared_with(&known_explicit.unwrap_or_default(), usize::MAX);

        // The limit is five eighths of the memory for running.
        self.bytes().max((data + explicit) / 8 * 5)
    }

    /// Returns the candidate after this step.
    ///
    /// # Errors
    /// The reason why the step does not fit the data.
    pub(crate) fn apply(
        &self,
        StepBase { schema, running, earlier, form }: StepBase<'_>,
    ) -> Result<SharedCandidate, String> {
        let changed = |tree: &Tree, bytes: &[u8]| {
            apply_encoded(bytes, schema, tree).map_err(|error| error.to_string())
        };
        let before = match (&self.start, earlier) {
            (Some(CandidateStart { member, base_revision, diff_to_base }), _) => {
                SharedCandidate::new(
                    member.clone(),
                    Candidate::new(*base_revision, &changed(&running.view(member), diff_to_base)?),
                )
            }
            (None, earlier) => earlier.ok_or("the candidate has no earlier edit")?.clone(),
        };
        let from = &before.candidate;

        let tree = changed(from.tree(), &self.diff)?;
        let mut footprint = from.footprint().clone();
        self.touched
            .add_to(schema, &mut footprint)
            .ok_or("the models lack a node of the candidate")?;
        let explicit = match (&self.explicit, form) {
            (None, _) => ExplicitData::Everything,
            (Some(bytes), ExplicitForm::Difference) => {
                ExplicitData::Nodes(changed(&explicit_nodes(from), bytes)?)
            }
            (Some(bytes), ExplicitForm::Tree) => {
                let mut decoder = TreeDecoder::new(schema, tree.seed);
                let decoded = decoder.push(bytes).and_then(|()| decoder.finish());
                ExplicitData::Nodes(decoded.map_err(|error| error.to_string())?)
            }
        };

        let base = from.base().clone();
        let mut candidate =
            Candidate::from_parts(from.base_revision(), base, tree, footprint, explicit);
        candidate.record_growth(from, self.bytes());
        Ok(SharedCandidate { candidate, ..before })
    }
}

/// Returns the explicit nodes that a candidate lists.
fn explicit_nodes(candidate: &Candidate) -> Tree {
    match candidate.explicit() {
        ExplicitData::Everything => Tree::empty(candidate.tree().seed),
        ExplicitData::Nodes(tree) => tree.clone(),
    }
}

/// The rollback state of the candidate in a snapshot.
#[derive(Serialize, Deserialize, Default)]
pub(in crate::replication) enum StoredRollbackState {
    #[default]
    Common,
    Tried(SessionKey),
    Undone(SessionKey, Box<CandidateStep>),
}

impl StoredRollbackState {
    pub(in crate::replication) fn from_state(state: &State, schema: &Schema) -> Self {
        let Some(shared) = &state.candidate else { return Self::Common };
        match &shared.rollback {
            RollbackState::Common => Self::Common,
            RollbackState::OnPendingCommit(author) => Self::Tried(*author),
            RollbackState::Undone { author, remaining } => {
                let remaining = SharedCandidate::new(shared.member.clone(), (**remaining).clone());
                let step = CandidateStep::between(
                    StepBase::for_snapshot(schema, &state.running),
                    &remaining,
                );
                Self::Undone(*author, Box::new(step))
            }
        }
    }

    /// Returns the candidate of a snapshot.
    ///
    /// # Errors
    /// The reason why a step does not fit the data.
    pub(in crate::replication) fn into_candidate(
        self,
        step: &CandidateStep,
        schema: &Schema,
        running: &Running,
    ) -> Result<SharedCandidate, String> {
        let base = StepBase::for_snapshot(schema, running);
        let rollback = match self {
            Self::Common => RollbackState::Common,
            Self::Tried(author) => RollbackState::OnPendingCommit(author),
            Self::Undone(author, step) => {
                let remaining = Box::new(step.apply(base)?.candidate);
                RollbackState::Undone { author, remaining }
            }
        };
        Ok(SharedCandidate { rollback, ..step.apply(base)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::datastore::apply::tree_of;
    use quorate_model::document::read_fragment;
    use quorate_model::yang::libyang::compile_for_test;
    use quorate_model::yang::tree::Seed;

    const MODEL: &str = "module m { yang-version 1.1; namespace urn:m; prefix m; container c {
        leaf a { type string; } list e { key k; leaf k { type string; } leaf v { when ../k; type string; } }
        list u { when ../a; key k; ordered-by user; leaf k { type string; } }
        leaf-list o { when ../a; ordered-by user; type string; }
        container p { when ../a; presence p; anydata d; }
        choice one { leaf x { when ../a; type string; } leaf y { type string; } } } }";

    /// Checks that the edits arrive one by one and all at once. Returns the bytes of each single step.
    #[track_caller]
    fn check(form: ExplicitForm, edits: &[String]) -> Vec<usize> {
        let schema = compile_for_test(&[("m", MODEL)]);
        let edit = |xml: &str| {
            let operations = "xmlns:n='urn:ietf:params:xml:ns:netconf:base:1.0'";
            read_fragment(&format!("<c xmlns='urn:m' {operations}>{xml}</c>"), &schema).unwrap()
        };
        let tree = |xml| tree_of(&schema, Seed(1), &edit(xml)).unwrap();
        let parts = |candidate: &Candidate| {
            (
                candidate.base().clone(),
                candidate.footprint().clone(),
                explicit_nodes(candidate).digest(&*schema),
            )
        };

        // Running has moved on since the first edit.
        let running = Running::from(tree("<a>2</a><x>1</x>"));
        let candidate = Candidate::new(Revision(3), &tree("<a>1</a><x>1</x>"));
        let mut edited = SharedCandidate::new("n1".into(), candidate);
        let mut logged = None;
        let mut bytes = Vec::new();
        for xml in edits {
            edited.candidate.edit(&schema, &edit(xml)).unwrap();
            let mut last_bytes = 0;
            for earlier in [None, logged.take()] {
                let base = StepBase {
                    schema: &schema,
                    running: &running,
                    earlier: earlier.as_ref(),
                    form,
                };
                let step = CandidateStep::between(base, &edited);
                let found = step.apply(base).unwrap();

                assert_eq!(found, edited, "{xml}");
                assert_eq!(parts(&found.candidate), parts(&edited.candidate), "{xml}");
                last_bytes = step.bytes();
                logged = Some(found);
            }
            bytes.push(last_bytes);
        }
        bytes
    }

    #[test]
    fn single_steps_and_one_step_for_all_lead_to_the_edited_candidate() {
        let edits = [
            "<a>1</a>",
            "<e><k>k</k><v>1</v></e><x>2</x>",
            "<y>1</y>",
            "<e><k>l</k></e>",
            "<u><k>2</k></u><u><k>1</k></u><o>b</o><o>a</o>",
            "<u><k>3</k></u><u><k>0</k></u><o>c</o><p/>",
            "<u n:operation='delete'><k>1</k></u><o n:operation='delete'>b</o><p><d><z/></d></p>",
            "<e n:operation='delete'><k>k</k></e><p n:operation='delete'/>",
        ];
        for form in [ExplicitForm::Tree, ExplicitForm::Difference] {
            check(form, &edits.map(str::to_owned));
        }
    }

    #[test]
    fn an_edit_below_a_when_does_not_repeat_the_earlier_ones() {
        let edits = Vec::from_iter((100..200).map(|key| format!("<e><k>{key}</k><v>1</v></e>")));
        let bytes = check(ExplicitForm::Difference, &edits);
        assert_eq!(bytes[99], bytes[1]);
    }
}
