//! The request Set (3.4), with the extension for confirmed commits.

use super::gnmi_ext::commit::Action;
use super::gnmi_ext::extension::Ext;
use super::notifications::timestamp;
use super::path::ResolvedPath;
use super::proto::Path;
use super::proto::get_request::DataType;
use super::quoted_keys::QuotedKey;
use super::set_batch::BatchBuilder;
use super::set_messages::{EncodedSet, decoded_path};
use super::status::{at_path, decoded};
use crate::limits::GNMI_PATH_STEPS_MAX;
use bytes::Bytes;
use quorate_model::base::limits::{PERSIST_ID_BYTES_MAX, RECEIVED_FREE_BYTES};
use quorate_model::base::memory::growth;
use quorate_model::base::steps::Steps;
use quorate_model::base::time::EventTime;
use quorate_model::datastore::edit::Edit;
use quorate_model::request::edit::path_edit::PathEdit;
use quorate_model::request::export_mark::ExportMarks;
use quorate_model::request::operations::{Commit, Confirmed};
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::{NodeId, Schema};
use std::sync::Arc;
use tonic::{Code, Status};

/// The time for a confirmation, unless the client states one.
const DEFAULT_ROLLBACK_S: u32 = 600;
/// The steps that each operation adds to those of the request.
const STEPS_PER_OPERATION: u64 = 256;
/// The operations that are parsed at a time.
const BATCH_OPERATIONS: usize = 256;

/// A Set whose operations are parsed in batches, so that its steps are never all in memory.
pub struct SetPlan {
    request: EncodedSet,
    prefix: Option<Path>,
    /// The targets of the long values, so that rights can be checked before these are parsed.
    pub long_targets: Vec<InstancePath>,
    pub commit: Commit,
    /// True if it cancels the confirmed commit with the `persist_id` of `commit`.
    pub cancels: bool,
}

/// The changes for some operations of a Set.
pub struct SetBatch {
    pub steps: Vec<SetStep>,
    /// The keys to check before the steps.
    pub quoted_keys: Vec<QuotedKey>,
    pub next: Option<BatchStart>,
}

/// The beginning of a batch. The default is that of the first one.
#[derive(Clone, Copy, Default)]
pub struct BatchStart {
    operation: usize,
    used_steps: u64,
}

/// A change of the candidate of a Set.
pub enum SetStep {
    Edit(PathEdit),
    /// It is not an error if the parent of this removal is missing.
    Removal(PathEdit),
    /// A delete with wildcards. Its edits depend on the data after the steps before it.
    RemovalOfMatches(Arc<ResolvedPath>),
    /// Replaces the whole configuration.
    Everything(Edit, ExportMarks),
    /// Replaces these top-level nodes by a marked export.
    Origin(Vec<NodeId>, Edit, ExportMarks),
    /// The marks of an export that the following steps merge.
    Marks(ExportMarks),
}

impl SetStep {
    /// Returns its edit, if it is an update or a replace of one path.
    pub fn edit(&self) -> Option<&PathEdit> {
        if let Self::Edit(edit) = self { Some(edit) } else { None }
    }
}

impl SetPlan {
    /// Parses the outer structure of a request.
    pub fn parse(schema: &Schema, bytes: Bytes) -> Result<Self, Status> {
        let mut request = EncodedSet::parse(bytes)?;
        let extensions = std::mem::take(&mut request.extension);
        let prefix = request.prefix.as_deref().map(decoded_path).transpose()?;
        let mut plan = Self {
            request,
            prefix,
            long_targets: Vec::new(),
            commit: Commit::default(),
            cancels: false,
        };

        let steps = Steps::only(plan.steps_max());
        for operation in plan.request.operations() {
            if operation.value.len() > RECEIVED_FREE_BYTES
                && let Some(target) = plan.resolve(schema, operation.path, &steps)?.only_instance()
            {
                plan.long_targets.push(target);
            }
        }

        let extensions: Vec<_> =
            extensions.into_iter().filter_map(|extension| extension.ext).collect();
        match extensions.as_slice() {
            [] => {}
            [Ext::Commit(commit)] => plan.set_commit(&commit.id, commit.action)?,
            _ => return Err(Status::unimplemented("the only extension of Set is one commit")),
        }
        Ok(plan)
    }

    /// Parses the next operations.
    pub fn batch(&self, schema: &Schema, start: BatchStart) -> Result<SetBatch, Status> {
        // All batches of a request share one limit.
        let steps = Steps::only(self.steps_max() - start.used_steps);
        let mut builder = BatchBuilder { schema, steps: Vec::new() };
        let mut quoted_keys = Vec::new();

        for operation in self.request.operations().skip(start.operation).take(BATCH_OPERATIONS) {
            let path = self.resolve(schema, operation.path, &steps)?;
            quoted_keys.extend(path.quoted_keys(schema, DataType::Config));

            // The decoder copies the value: once from `Bytes`, but twice from a slice.
            take_memory(operation.value.len())?;
            let text = path.text.clone();
            let value = decoded(operation.value)?;
            builder.add(operation.kind, path, value).map_err(|status| with_path(status, &text))?;
        }

        // The builder leaves out the removals for which there is no memory.
        take_memory(0)?;

        let end = BatchStart {
            operation: start.operation + BATCH_OPERATIONS,
            used_steps: self.steps_max() - steps.left(),
        };
        let next = (end.operation < self.request.len()).then_some(end);
        Ok(SetBatch { steps: builder.steps, quoted_keys, next })
    }

    /// Returns the response after the commit.
    pub fn response(&self, time: EventTime, warning: Option<String>) -> Vec<u8> {
        self.request.response(timestamp(time), warning)
    }

    fn steps_max(&self) -> u64 {
        let operations = u64::try_from(self.request.len()).unwrap_or_default();
        GNMI_PATH_STEPS_MAX + STEPS_PER_OPERATION * operations
    }

    fn resolve(
        &self,
        schema: &Schema,
        path: &[u8],
        steps: &Steps<'_>,
    ) -> Result<ResolvedPath, Status> {
        let path = decoded_path(path)?;

        match ResolvedPath::new(schema, self.prefix.as_ref(), Some(&path), steps) {
            // For an unknown path, Set has another code than Get (3.4.7).
            Err(status) if status.code() == Code::Unimplemented => {
                Err(Status::not_found(status.message()))
            }
            result => result,
        }
    }

    /// Maps the extension to a confirmed commit of NETCONF (RFC 6241, 8.4). That commit is always
    /// persistent, because its confirmation comes in another call.
    fn set_commit(&mut self, id: &str, action: Option<Action>) -> Result<(), Status> {
        let action = action.ok_or_else(invalid_commit)?;
        if id.is_empty() || id.len() > PERSIST_ID_BYTES_MAX || id.contains(char::is_control) {
            return Err(invalid_commit());
        }

        // All other actions refer to a pending commit.
        if !matches!(action, Action::Commit(_)) {
            if self.request.len() > 0 {
                let message = "only the action commit can come with changes";
                return Err(Status::invalid_argument(message));
            }
            self.commit.persist_id = Some(id.to_owned());
        }

        if let Some(timeout_s) = rollback_timeout_s(action)? {
            self.commit.confirmed = Some(Confirmed { timeout_s, persist: Some(id.to_owned()) });
        }
        self.cancels = matches!(action, Action::Cancel(_));
        Ok(())
    }
}

/// Returns the seconds until the rollback, if the action sets them.
fn rollback_timeout_s(action: Action) -> Result<Option<u32>, Status> {
    let duration = match action {
        Action::Commit(request) => request.rollback_duration.unwrap_or_default(),
        Action::SetRollbackDuration(request) => request.rollback_duration.unwrap_or_default(),
        Action::Confirm(_) | Action::Cancel(_) => return Ok(None),
    };

    // A fraction is rounded up, so that the rollback is never early.
    let seconds = duration.seconds.saturating_add(i64::from(duration.nanos > 0));
    match u32::try_from(seconds) {
        Ok(0) if matches!(action, Action::Commit(_)) => Ok(Some(DEFAULT_ROLLBACK_S)),
        Ok(0) | Err(_) => Err(Status::invalid_argument("rollback_duration must be positive")),
        Ok(seconds) => Ok(Some(seconds)),
    }
}

fn take_memory(bytes: usize) -> Result<(), Status> {
    growth::take(bytes).map_err(|refusal| Status::resource_exhausted(refusal.to_string()))
}

fn invalid_commit() -> Status {
    Status::invalid_argument(format!(
        "the extension commit needs an action, and an id of 1 to {PERSIST_ID_BYTES_MAX} bytes"
    ))
}

/// Puts the path of an operation before the message, unless that has a more precise one.
fn with_path(status: Status, path: &str) -> Status {
    if status.message().starts_with('/') {
        return status;
    }
    Status::new(status.code(), at_path(path, status.message()))
}
