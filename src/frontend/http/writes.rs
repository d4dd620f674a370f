//! POST, PUT, PATCH and DELETE of data (RFC 8040, 4.4 to 4.7), and YANG Patch (RFC 8072).

use super::exchange::{Exchange, HttpReply, reply_encoding};
use super::preconditions::Preconditions;
use crate::base::compact::Compact;
use crate::datastore::apply::tree_of;
use crate::datastore::edit::{Edit, EditOperation};
use crate::document::patch::resource_path;
use crate::management::error::{ErrorTag, ErrorType, RequestError};
use crate::management::export_mark::marked_in_request;
use crate::management::path_edit::key_path;
use crate::management::read::{Read, ReadOutput};
use crate::management::request::{ConfigSource, Datastore, Request};
use crate::restconf::edit::{CommitWishes, EntryPlace, TargetEdit, is_plain_value};
use crate::restconf::fault::HttpFault;
use crate::restconf::patch::{PatchEdits, YangPatch};
use crate::restconf::query::Query;
use crate::restconf::uri::{DataResource, is_whole_list};
use crate::runtime::random;
use crate::service::read::reads::ReadOptions;
use crate::service::write::requests::RequestOptions;
use crate::service::write::resources::{
    EditRefusal, EditedResource, Precondition, ResourceEdit, ResourceVersion, plain_commit,
};
use crate::yang::path::InstancePath;
use crate::yang::xpath::RetrievalMode;
use hyper::Method;

/// The parts of an edit that are not in its body.
struct EditHead {
    resource: DataResource,
    wishes: CommitWishes,
    options: RequestOptions,
}

impl Exchange<'_> {
    pub(super) async fn write(
        &self,
        resource: DataResource,
        mut query: Query,
    ) -> Result<HttpReply, HttpFault> {
        let has_place = matches!(self.head.method, Method::POST | Method::PUT);
        let place = if has_place {
            EntryPlace::parse(self.session.schema(), &mut query)?
        } else {
            EntryPlace::default()
        };
        let options = RequestOptions { scope: query.scope()?, ..self.options().await? };
        let wishes = CommitWishes::parse(&mut query, || self.persist_id(&options))?;
        query.finish()?;
        if options.scope.member.is_none() {
            self.session.check_import(marked_in_request(&self.body).as_deref())?;
        }
        let (persist, head) = (wishes.persist.clone(), EditHead { resource, wishes, options });
        let reply = if self.body_type()?.is_patch {
            Box::pin(self.patch(head)).await
        } else {
            Box::pin(self.plain(head, place)).await
        }?;
        let is_success = reply.status.is_success();
        Ok(reply.with_some("quorate-persist-id", persist.filter(|_| is_success)))
    }

    /// Answers a PUT to startup, which is a `<copy-config>` (RFC 8527, 3.1).
    pub(super) async fn replace_startup(&self) -> Result<HttpReply, HttpFault> {
        Query::parse(self.head.uri.query().unwrap_or_default())?.finish()?;
        if Preconditions::of(self.head) != Preconditions::default() {
            return Err(HttpFault::invalid("a PUT to startup cannot have conditions"));
        }

        let read = Read::GetConfig {
            source: Datastore::Running,
            filter: None,
            mode: RetrievalMode::Explicit,
        };
        let running =
            match self.session.read(read, ReadOptions::default()).await.map(|answer| answer.output)
            {
                Ok(ReadOutput::Tree(tree, _)) => Some(tree),
                Err(error) if error.tag != ErrorTag::AccessDenied => return Err(error.into()),
                _ => None,
            };

        // A client that sends running back wants to save it, with the parts that it cannot read.
        let source = self.parse(move |body| {
            let root = InstancePath::default();
            let edit =
                TargetEdit::of_method(EditOperation::Replace, &root, body, EntryPlace::default())?
                    .edit;
            Ok(match running {
                Some(running) if tree_of(body.schema, running.seed, &edit)? == running => {
                    ConfigSource::Datastore(Datastore::Running)
                }
                _ => ConfigSource::Inline(edit),
            })
        });
        self.control(Request::CopyConfig { source: source.await?, target: Datastore::Startup })
            .await?;
        Ok(HttpReply::empty(204))
    }

    /// Returns an id that others cannot guess. A repeated request gets the same.
    fn persist_id(&self, options: &RequestOptions) -> String {
        let name = options
            .transaction
            .as_ref()
            .map_or_else(|| random::number().unwrap_or_default().to_string(), |it| it.name.clone());
        let facts = format!("{}\n{name}", self.session.client().identity.user);
        let digest =
            ring::hmac::sign(&self.session.service().secret("persist-id"), facts.as_bytes());
        digest
            .as_ref()
            .iter()
            .take(16)
            .fold("restconf-".to_owned(), |id, byte| format!("{id}{byte:02x}"))
    }

    async fn plain(&self, head: EditHead, place: EntryPlace) -> Result<HttpReply, HttpFault> {
        let operation = match self.head.method {
            Method::POST => EditOperation::Create,
            Method::PUT => EditOperation::Replace,
            Method::PATCH => EditOperation::Merge,
            _ => EditOperation::Delete,
        };
        let (path, encoding) =
            (head.resource.path.clone(), reply_encoding(self.head).unwrap_or_default());
        let edit =
            self.parse(move |body| TargetEdit::of_method(operation, &path, body, place)).await?;
        let location =
            edit.target.0.last().filter(|_| operation == EditOperation::Create).map(|step| {
                let child = resource_path(self.session.schema(), &InstancePath(vec![step.clone()]));
                format!("{}{}{child}", self.origin(), self.head.uri.path().trim_end_matches('/'))
            });
        let is_list =
            edit.target.0.last().is_some_and(|step| is_whole_list(self.session.schema(), step));
        let edits = vec![Compact::Plain(Box::new(edit.edit))];
        let targets = [Compact::Plain(Box::new(edit.target))];
        let EditedResource { accepted, is_new, version } =
            self.commit(head, edits, &targets).await.map_err(|it| of_method(it.1))?;
        let is_created = location.is_some() || is_new && operation == EditOperation::Replace;
        // After a POST, the version would be taken for that of the new child.
        let version = version.filter(|it| it.exists && location.is_none() && !is_list);
        Ok(HttpReply::empty(if is_created { 201 } else { 204 })
            .with_some("location", location)
            .with_version(version, encoding)
            .after(accepted))
    }

    async fn patch(&self, mut head: EditHead) -> Result<HttpReply, HttpFault> {
        let (schema, encoding, path) =
            (self.session.schema(), reply_encoding(self.head)?, head.resource.path.clone());
        let (patch, edits) = self.parse(move |body| YangPatch::parse(&path, body)).await?;
        if head.resource.store.edited() == Some(Datastore::Running) && !head.options.scope.is_local
        {
            let comment = &mut head.wishes.transaction.get_or_insert_with(plain_commit).comment;
            *comment = comment.take().or_else(|| patch.comment());
        }
        let result = async {
            let PatchEdits { edits, targets, sources } = edits?;
            self.commit(head, edits, &targets).await.map_err(|EditRefusal(at, errors)| {
                let at = at.or_else(|| failed_edit(&targets, errors.first()?));
                let (is_missing, fault) = (errors.iter().all(is_missing), HttpFault::from(errors));
                (
                    at.and_then(|at| sources.get(at).copied()),
                    if is_missing { fault.with_status(404) } else { fault },
                )
            })
        };
        Ok(match result.await {
            Ok(done) => HttpReply::data(200, encoding, patch.status(schema, encoding, None))
                .with_version(done.version, encoding)
                .after(done.accepted),
            Err(fault) => HttpReply::data(
                fault.1.status,
                encoding,
                patch.status(schema, encoding, Some(&fault)),
            ),
        })
    }

    async fn commit(
        &self,
        EditHead { resource, wishes, options }: EditHead,
        edits: Vec<Compact<Edit>>,
        targets: &[Compact<InstancePath>],
    ) -> Result<EditedResource, EditRefusal> {
        let (schema, conditions) = (self.session.schema(), Preconditions::of(self.head));
        let is_patch = self.body_type().is_ok_and(|it| it.is_patch)
            && (edits.is_empty() || targets.iter().any(|target| target.get() == resource.path));
        let must_exist =
            is_patch || self.head.method == Method::PATCH && is_plain_value(schema, &resource.path);
        let is_conditional = must_exist || conditions != Preconditions::default();
        let check = move |version: &ResourceVersion| match must_exist && !version.exists {
            true => Err(RequestError::new(
                ErrorType::Application,
                ErrorTag::DataMissing,
                "the resource does not exist: create it with PUT",
            )),
            false => conditions.check_edit(version),
        };
        let edit = ResourceEdit {
            datastore: resource.store.edited().unwrap_or(Datastore::Running),
            resource: key_path(schema, &resource.path),
            precondition: is_conditional.then(|| -> Precondition { Box::new(check) }),
            base: wishes.base.map(|revision| {
                (revision, targets.iter().map(|target| key_path(schema, &target.get())).collect())
            }),
            edits,
            transaction: wishes.transaction,
        };
        self.session.edit_resource(edit, options).await
    }
}

/// Returns whether the target of an edit is missing, and not something that a constraint needs.
fn is_missing(error: &RequestError) -> bool {
    error.tag == ErrorTag::DataMissing && error.app_tag.is_none()
}

/// Returns the position of the edit whose target exists or is missing, for edits that were made as one.
fn failed_edit(targets: &[Compact<InstancePath>], error: &RequestError) -> Option<usize> {
    let path =
        error.path.as_ref().filter(|_| is_missing(error) || error.tag == ErrorTag::DataExists)?;
    targets.iter().position(|target| target.get().0.starts_with(&path.0))
}

/// Gives the errors of an edit the tags that its method has for them (RFC 8040, 4.4.1 and 7).
fn of_method(mut errors: Vec<RequestError>) -> HttpFault {
    match errors.as_mut_slice() {
        [only] if only.tag == ErrorTag::DataExists => only.tag = ErrorTag::ResourceDenied,
        [only] if is_missing(only) => {
            only.tag = ErrorTag::InvalidValue;
            return HttpFault { status: 404, errors };
        }
        _ => {}
    }
    errors.into()
}
