//! POST, PUT, PATCH and DELETE of data (RFC 8040, 4.4 to 4.7), and YANG Patch (RFC 8072).

use super::preconditions::Preconditions;
use crate::frontend::http::exchange::{Exchange, reply_encoding};
use crate::frontend::http::reply::HttpReply;
use crate::runtime::random;
use crate::service::read::reads::ReadOptions;
use crate::service::write::requests::RequestOptions;
use crate::service::write::resources::{
    EditBase, EditRefusal, EditedResource, Precondition, ResourceEdit, ResourceVersion,
    plain_commit,
};
use hyper::Method;
use quorate_model::base::memory::compact::Compact;
use quorate_model::datastore::apply::tree_of;
use quorate_model::datastore::edit::{Edit, EditOperation};
use quorate_model::document::patch::resource_path;
use quorate_model::request::edit::path_edit::key_path;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::export_mark::ExportMarks;
use quorate_model::request::operations::{ConfigSource, Datastore, Request};
use quorate_model::state::read::{Read, ReadOutput};
use quorate_model::yang::path::{InstancePath, InstanceStep};
use quorate_model::yang::tree::Tree;
use quorate_model::yang::xpath::RetrievalMode;
use quorate_protocols::restconf::error::HttpError;
use quorate_protocols::restconf::query::Query;
use quorate_protocols::restconf::uri::{DataResource, whole_list};
use quorate_protocols::restconf::writing::body::DataBody;
use quorate_protocols::restconf::writing::commit_options::CommitOptions;
use quorate_protocols::restconf::writing::edit::{EntryPosition, TargetEdit, is_plain_value};
use quorate_protocols::restconf::writing::patch::{ParsedPatch, PatchEdits, PatchError, YangPatch};

/// The parts of an edit that are not in its body.
struct EditHead {
    resource: DataResource,
    commit: CommitOptions,
    options: RequestOptions,
}

impl Exchange<'_> {
    /// Answers a POST, PUT, PATCH or DELETE.
    pub(in crate::frontend::http) async fn write(
        &self,
        resource: DataResource,
        mut query: Query,
    ) -> Result<HttpReply, HttpError> {
        let position = match self.head.method {
            Method::POST | Method::PUT => EntryPosition::parse(self.session.schema(), &mut query)?,
            _ => EntryPosition::default(),
        };
        let scope = query.scope()?;
        let options = RequestOptions { scope, ..self.options().await? };
        let commit = CommitOptions::parse(&mut query, || self.persist_id(&options))?;
        query.finish()?;

        let persist = commit.persist.clone();
        let head = EditHead { resource, commit, options };
        let reply = if self.body_type()?.is_patch {
            Box::pin(self.yang_patch(head)).await?
        } else {
            Box::pin(self.plain_edit(head, position)).await?
        };

        // A YANG Patch that has failed has a reply too, but no commit to confirm.
        if !reply.status.is_success() {
            return Ok(reply);
        }
        Ok(reply.with_some("quorate-persist-id", persist))
    }

    /// Answers a PUT to startup, which is a `<copy-config>` (RFC 8527, 3.1).
    pub(in crate::frontend::http) async fn replace_startup(&self) -> Result<HttpReply, HttpError> {
        self.query()?.finish()?;
        if !Preconditions::from_head(self.head).is_empty() {
            return Err(HttpError::invalid("a PUT to startup cannot have conditions"));
        }

        let running = self.readable_running().await?;
        let source = self.parse(move |body| startup_source(body, running)).await?;
        self.control(Request::CopyConfig { source, target: Datastore::Startup }).await?;
        Ok(HttpReply::empty(204))
    }

    /// Returns running as the user sees it, or `None` if the user may not read at all.
    async fn readable_running(&self) -> Result<Option<Tree>, HttpError> {
        let read = Read::GetConfig {
            source: Datastore::Running,
            filter: None,
            mode: RetrievalMode::Explicit,
        };
        match self.session.read(read, ReadOptions::default()).await.map(|answer| answer.output) {
            Ok(ReadOutput::Tree(tree, _)) => Ok(Some(tree)),
            Err(error) if error.tag != ErrorTag::AccessDenied => Err(error.into()),
            _ => Ok(None),
        }
    }

    /// Returns an id that others cannot guess. A repeated request gets the same.
    pub(in crate::frontend::http) fn persist_id(&self, options: &RequestOptions) -> String {
        let name = match &options.transaction {
            Some(idempotency_key) => idempotency_key.name.clone(),
            None => random::number().unwrap_or_default().to_string(),
        };
        let message = format!("{}\n{name}", self.session.client().identity.user);
        let secret = self.session.service().secret("persist-id");
        let digest = ring::hmac::sign(&secret, message.as_bytes());

        let mut id = "restconf-".to_owned();
        for byte in digest.as_ref().iter().take(16) {
            id += &format!("{byte:02x}");
        }
        id
    }

    /// Makes the edit that the method stands for.
    async fn plain_edit(
        &self,
        head: EditHead,
        position: EntryPosition,
    ) -> Result<HttpReply, HttpError> {
        let operation = match self.head.method {
            Method::POST => EditOperation::Create,
            Method::PUT => EditOperation::Replace,
            Method::PATCH => EditOperation::Merge,
            _ => EditOperation::Delete,
        };
        let path = head.resource.path.clone();
        let TargetEdit { target, edit } = self
            .parse(move |body| TargetEdit::for_method(operation, &path, body, position))
            .await?;

        let location = match target.0.last() {
            Some(child) if operation == EditOperation::Create => Some(self.location_of(child)),
            _ => None,
        };
        // After a POST, the version would be taken for that of the new child.
        let has_version =
            location.is_none() && whole_list(self.session.schema(), &target).is_none();

        let edits = vec![Compact::Plain(Box::new(edit))];
        let targets = [Compact::Plain(Box::new(target))];
        let EditedResource { accepted, is_new, version } =
            self.commit(head, edits, &targets).await.map_err(plain_edit_error)?;

        let is_created = location.is_some() || (is_new && operation == EditOperation::Replace);
        let status = if is_created { 201 } else { 204 };
        let version = version.filter(|version| has_version && version.exists);
        // The reply has no body, so any `Accept` is fine. The encoding only selects the entity tag.
        let encoding = reply_encoding(self.head).unwrap_or_default();

        Ok(HttpReply::empty(status)
            .with_some("location", location)
            .with_version(version, encoding)
            .with_commit(accepted))
    }

    /// Returns the URI of a child of the request's resource.
    fn location_of(&self, child: &InstanceStep) -> String {
        let parent = self.head.uri.path().trim_end_matches('/');
        let child = resource_path(self.session.schema(), &InstancePath(vec![child.clone()]));
        format!("{}{parent}{child}", self.origin())
    }

    async fn yang_patch(&self, mut head: EditHead) -> Result<HttpReply, HttpError> {
        let schema = self.session.schema();
        let encoding = reply_encoding(self.head)?;
        let path = head.resource.path.clone();
        let ParsedPatch { patch, edits } =
            self.parse(move |body| YangPatch::parse(&path, body)).await?;

        let edits_running = head.resource.store.edited() == Some(Datastore::Running);
        if edits_running && !head.options.scope.is_local {
            let transaction = head.commit.transaction.get_or_insert_with(plain_commit);
            // The parameter `comment` overrides the comment in the patch.
            if transaction.comment.is_none() {
                transaction.comment = patch.comment();
            }
        }

        let result = match edits {
            Ok(PatchEdits { edits, targets, positions }) => {
                let committed = self.commit(head, edits, &targets).await;
                committed.map_err(|refusal| patch_error(refusal, &targets, &positions))
            }
            Err(failure) => Err(failure),
        };

        let body = patch.status(schema, encoding, result.as_ref().err());
        Ok(match result {
            Ok(edited) => HttpReply::data(200, encoding, body)
                .with_version(edited.version, encoding)
                .with_commit(edited.accepted),
            Err(failure) => HttpReply::data(failure.error.status, encoding, body),
        })
    }

    /// Makes all edits or none. `targets` has the target of each edit.
    async fn commit(
        &self,
        head: EditHead,
        edits: Vec<Compact<Edit>>,
        targets: &[Compact<InstancePath>],
    ) -> Result<EditedResource, EditRefusal> {
        let EditHead { resource, commit, options } = head;
        let schema = self.session.schema();

        let base = commit.base.map(|revision| {
            let paths = targets.iter().map(|target| key_path(schema, &target.get())).collect();
            EditBase { revision, paths }
        });
        let edit = ResourceEdit {
            datastore: resource.store.edited().unwrap_or(Datastore::Running),
            resource: key_path(schema, &resource.path),
            precondition: self.precondition(&resource.path, targets),
            base,
            difference: None,
            edits,
            marks: ExportMarks::from_request(&self.body),
            transaction: commit.transaction,
        };

        self.session.edit_resource(edit, options).await
    }

    /// Returns the check that `resource` must pass before the edits, if there is one.
    fn precondition(
        &self,
        resource: &InstancePath,
        targets: &[Compact<InstancePath>],
    ) -> Option<Precondition> {
        // A PATCH must not create its resource (RFC 8040, 4.6). Most edits fail by themselves if it
        // is missing, but these two kinds do not.
        let patches_resource_itself = self.body_type().is_ok_and(|body| body.is_patch)
            && (targets.is_empty() || targets.iter().any(|target| target.get() == *resource));
        let patches_value =
            self.head.method == Method::PATCH && is_plain_value(self.session.schema(), resource);
        let must_exist = patches_resource_itself || patches_value;

        let conditions = Preconditions::from_head(self.head);
        if !must_exist && conditions.is_empty() {
            return None;
        }

        Some(Box::new(move |version: &ResourceVersion| {
            if must_exist && !version.exists {
                return Err(RequestError::new(
                    ErrorType::Application,
                    ErrorTag::DataMissing,
                    "the resource does not exist: create it with PUT",
                ));
            }
            conditions.check_edit(version)
        }))
    }
}

/// Parses the body of a PUT to startup. `running` is the part of running that the user can read.
fn startup_source(body: DataBody<'_>, running: Option<Tree>) -> Result<ConfigSource, HttpError> {
    let root = InstancePath::default();
    let TargetEdit { edit, .. } =
        TargetEdit::for_method(EditOperation::Replace, &root, body, EntryPosition::default())?;

    // A client that sends running back wants to save it, with the parts that it cannot read.
    if let Some(running) = running
        && tree_of(body.schema, running.seed, &edit)? == running
    {
        return Ok(ConfigSource::Datastore(Datastore::Running));
    }
    Ok(ConfigSource::Inline(edit))
}

/// Gives the errors of an edit the tags that its method has for them (RFC 8040, 4.4.1 and 7).
fn plain_edit_error(refusal: EditRefusal) -> HttpError {
    let mut errors = refusal.errors;
    match errors.as_mut_slice() {
        [only] if only.tag == ErrorTag::DataExists => {
            only.tag = ErrorTag::ResourceDenied;
            errors.into()
        }
        [only] if is_missing(only) => {
            only.tag = ErrorTag::InvalidValue;
            HttpError::from(errors).with_status(404)
        }
        _ => errors.into(),
    }
}

/// Assigns the errors of a YANG Patch to one of its edits, if possible.
fn patch_error(
    refusal: EditRefusal,
    targets: &[Compact<InstancePath>],
    positions: &[usize],
) -> PatchError {
    let EditRefusal { edit_index, errors } = refusal;
    let edit_index = edit_index.or_else(|| failed_edit(targets, errors.first()?));
    let position = edit_index.and_then(|index| positions.get(index).copied());

    let error = if errors.iter().all(is_missing) {
        HttpError::from(errors).with_status(404)
    } else {
        errors.into()
    };
    PatchError { position, error }
}

/// Returns the index of the edit whose target exists or is missing, for edits that were made as
/// one.
fn failed_edit(targets: &[Compact<InstancePath>], error: &RequestError) -> Option<usize> {
    if !is_missing(error) && error.tag != ErrorTag::DataExists {
        return None;
    }

    let path = error.path.as_ref()?;
    targets.iter().position(|target| target.get().0.starts_with(&path.0))
}

/// Returns whether the target of an edit is missing, and not something that a constraint needs.
fn is_missing(error: &RequestError) -> bool {
    error.tag == ErrorTag::DataMissing && error.app_tag.is_none()
}
