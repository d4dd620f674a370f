//! Edits of clients that have no locks. They state conditions on the data instead, which hold until the commit.

use crate::base::compact::Compact;
use crate::base::ids::Digest;
use crate::base::limits::{FOOTPRINT_ROOTS_MAX, PRIVATE_CANDIDATE_BYTES_MAX};
use crate::base::time::EventTime;
use crate::datastore::conditions::digest_at;
use crate::datastore::edit::{Edit, EditNode, EditOperation};
use crate::datastore::partial_locks::exists;
use crate::management::access::BASE_MODULE;
use crate::management::error::{ErrorTag, ErrorType, RequestError};
use crate::management::etags::check_contents;
use crate::management::input::invalid_value;
use crate::management::path_edit::in_sequence;
use crate::management::request::{
    Commit, Datastore, Request, RevisionName, TestOption, Transaction, ViewScope,
};
use crate::management::view::View;
use crate::service::ClientSession;
use crate::service::access::Authorized;
use crate::service::write::requests::{Accepted, NotAccepted, RequestOptions};
use crate::yang::path::InstancePath;
use crate::yang::tree::KeyPath;
use ring::hmac;
use std::borrow::Cow;
use std::sync::Arc;

/// The state of a subtree of the configuration, as far as one user may read it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ResourceVersion {
    pub(crate) exists: bool,
    /// A digest of the content under a secret of the cluster.
    pub(crate) tag: u64,
    /// The time of the last commit anywhere in running.
    pub(crate) modified: Option<EventTime>,
}

/// Decides whether an edit is still wanted for this version of its resource.
pub(crate) type Precondition =
    Box<dyn Fn(&ResourceVersion) -> Result<(), RequestError> + Send + Sync>;

/// Edits that are made in their order, all or none.
pub(crate) struct ResourceEdit {
    pub(crate) datastore: Datastore,
    pub(crate) resource: KeyPath,
    pub(crate) edits: Vec<Compact<Edit>>,
    pub(crate) precondition: Option<Precondition>,
    /// A revision, and the subtrees that must not have changed since.
    pub(crate) base: Option<(u64, Vec<KeyPath>)>,
    /// The commit, if a plain one is not enough. It needs a whole view of running.
    pub(crate) transaction: Option<Transaction>,
}

/// The result of a `ResourceEdit`.
pub(crate) struct EditedResource {
    pub(crate) accepted: Accepted,
    /// True if this member had no such resource before.
    pub(crate) is_new: bool,
    /// `None` if later changes of others may be in it.
    pub(crate) version: Option<ResourceVersion>,
}

/// The errors of a `ResourceEdit`, and the position of the edit that has them, if that is known.
pub(crate) struct EditRefusal(pub(crate) Option<usize>, pub(crate) Vec<RequestError>);

impl<E: Into<NotAccepted>> From<E> for EditRefusal {
    fn from(errors: E) -> Self {
        Self(None, errors.into().into_errors())
    }
}

impl EditRefusal {
    fn is_conflict(&self) -> bool {
        self.1.iter().any(|it| it.app_tag.as_deref() == Some("quorate:conflict"))
    }
}

impl ClientSession {
    /// Returns whether the rules let the user read the node at `path`.
    pub(crate) async fn may_read(&self, path: &InstancePath) -> bool {
        self.current_rights().await.is_none_or(|it| it.readable_steps(path) == path.0.len())
    }

    pub(in crate::service) async fn version_of(
        &self,
        access: &Authorized,
        view: &View,
        datastore: Datastore,
        path: KeyPath,
    ) -> Result<ResourceVersion, RequestError> {
        let tree = self
            .readable(access, datastore, view.datastore(datastore).cloned().unwrap_or_default())
            .await?;
        // Running has its digests, and another tree may have none yet.
        let is_short = match (tree.content_at(&path.0), view.running.content_at(&path.0)) {
            (Some(own), whole) => {
                own.leafs_alone().is_some() || whole.is_some_and(|it| it.same(own))
            }
            (None, _) => tree.root.same(&view.running.root),
        };
        let (schema, secret) = (Arc::clone(self.schema()), self.service.secret("etag"));
        let modified = view
            .versions
            .as_ref()
            .filter(|_| datastore == Datastore::Running)
            .map(|it| it.changed_at);
        let version = move || {
            let tag = hmac::sign(&secret, &digest_at(&schema, &tree, &path).0)
                .as_ref()
                .first_chunk()
                .copied()
                .map_or(0, u64::from_be_bytes);
            ResourceVersion { exists: exists(&schema, &tree, &path), tag, modified }
        };
        Ok(if is_short { version() } else { self.work(version).await })
    }

    /// Makes the edits. If others change the same data meanwhile, it checks the conditions again and repeats them.
    pub(crate) async fn edit_resource(
        &self,
        mut edit: ResourceEdit,
        mut options: RequestOptions,
    ) -> Result<EditedResource, EditRefusal> {
        options.scope.member.take_if(|member| self.is_on_member(member));
        let is_whole_view = edit.datastore == Datastore::Running && !options.scope.is_local;
        if !is_whole_view && (edit.transaction.is_some() || edit.base.is_some()) {
            return Err(invalid_value(
                "the parameters of a commit cannot be used with the candidate or scope",
            )
            .into());
        }
        let features = self.service.server.features;
        if is_whole_view
            && (edit.edits.len() > 1 || features.candidate && !features.writable_running)
        {
            edit.transaction.get_or_insert_with(plain_commit);
        }

        let (access, mut result) = self.edit_repeatedly(&mut edit, &options).await?;
        let view = self.service.agent.view();
        if is_whole_view
            && options.scope.member.is_none()
            && result.accepted.revision.is_some_and(|it| it.0 == view.cluster.revision)
        {
            result.version =
                self.version_of(&access, &view, edit.datastore, edit.resource).await.ok();
        }
        Ok(result)
    }

    async fn edit_repeatedly(
        &self,
        edit: &mut ResourceEdit,
        options: &RequestOptions,
    ) -> Result<(Authorized, EditedResource), EditRefusal> {
        let may_repeat =
            edit.transaction.is_some() || edit.precondition.is_some() || edit.base.is_some();
        let mut attempts = self.attempts();
        loop {
            let view = attempts.next_view().await?;
            let access = self.authorize(&view, BASE_MODULE, "edit-config").await?;
            let edited = match edit.datastore {
                Datastore::Running => view.running_in(&options.scope).ok(),
                other => view.datastore(other).cloned(),
            };
            let is_new = !edited.is_some_and(|tree| exists(self.schema(), &tree, &edit.resource));
            let edits = if may_repeat {
                Cow::Borrowed(edit.edits.as_slice())
            } else {
                Cow::Owned(std::mem::take(&mut edit.edits))
            };
            let result = match self.prepared(&access, &view, (&*edit, edits), options.clone()).await
            {
                Ok((request, options)) => {
                    self.request(request, options).await.map_err(EditRefusal::from)
                }
                // The client may know more than this member.
                Err(_) if attempts.is_first() && may_repeat => continue,
                Err(refusal) if options.transaction.is_none() => {
                    if let Some(error) = refusal.1.first() {
                        self.note_refusal("edit-config", error.tag);
                    }
                    return Err(refusal);
                }
                Err(refusal) => Ok(self
                    .repetition(options.clone())
                    .await
                    .map_err(|it| if it.is_conflict() { refusal } else { it })?),
            };
            if !may_repeat || !result.as_ref().is_err_and(EditRefusal::is_conflict) {
                return Ok((access, EditedResource { accepted: result?, is_new, version: None }));
            }
        }
    }

    /// Succeeds if the change with this idempotency key has been made, and otherwise fails with a conflict.
    async fn repetition(&self, mut options: RequestOptions) -> Result<Accepted, EditRefusal> {
        // No tree has this digest.
        options.conditions.contents.push((KeyPath::default(), Digest::default()));
        let request = self.candidate(0).in_view(&options.scope).request_for(plain_commit()).await?;
        Ok(self.request(request, options).await?)
    }

    /// Checks the conditions here. Returns the request, with the conditions that the leader checks.
    async fn prepared(
        &self,
        access: &Authorized,
        view: &View,
        (edit, edits): (&ResourceEdit, Cow<'_, [Compact<Edit>]>),
        mut options: RequestOptions,
    ) -> Result<(Request, RequestOptions), EditRefusal> {
        if let Some(check) = &edit.precondition {
            let scoped = View { running: view.running_in(&options.scope)?, ..view.clone() };
            check(&self.version_of(access, &scoped, edit.datastore, edit.resource.clone()).await?)?;
            let whole = view.running_in(&ViewScope { is_local: false, ..options.scope.clone() })?;
            let content =
                || (edit.resource.clone(), digest_at(self.schema(), &whole, &edit.resource));
            options
                .conditions
                .contents
                .extend((edit.datastore == Datastore::Running).then(content));
        }
        if let Some((revision, paths)) = &edit.base {
            let contents = self.unchanged_since(view, &options.scope, *revision, paths).await?;
            options.conditions.contents.extend(contents);
        }
        if let Some(transaction) = &edit.transaction {
            let mut candidate = self.candidate(PRIVATE_CANDIDATE_BYTES_MAX).in_view(&options.scope);
            for (at, next) in edits.iter().enumerate() {
                let next = next.get();
                let is_removal = only_removes(&next.nodes);
                // The resource must exist, but a node without a parent is removed already.
                let is_done = |error: &RequestError| {
                    is_removal
                        && error.tag == ErrorTag::DataMissing
                        && error.path.as_ref().is_some_and(|it| it.0.len() > edit.resource.0.len())
                };
                if let Some(error) = candidate.edit(next).await.err().filter(|it| !is_done(it)) {
                    return Err(EditRefusal(Some(at), vec![error]));
                }
                tokio::task::consume_budget().await;
            }
            return Ok((candidate.request_for(transaction.clone()).await?, options));
        }
        let mut edits = edits.into_owned();
        let mut whole = edits.pop().map(Compact::into_inner).unwrap_or_default();
        if !edits.is_empty() {
            let schema = Arc::clone(self.schema());
            let last = std::mem::take(&mut whole.nodes);
            let combine = move || {
                let earlier = edits.into_iter().flat_map(|edit| edit.into_inner().nodes);
                in_sequence(&schema, earlier.chain(last), EditOperation::Merge)
            };
            whole.nodes = self.work(combine).await.map_err(RequestError::from)?;
        }
        Ok((
            Request::EditConfig {
                target: edit.datastore,
                test_option: TestOption::Unstated,
                edit: whole,
            },
            options,
        ))
    }

    /// Returns the digests that subtrees had at a revision, if they still have them. Very many count as the whole tree.
    async fn unchanged_since(
        &self,
        view: &View,
        scope: &ViewScope,
        revision: u64,
        paths: &[KeyPath],
    ) -> Result<Vec<(KeyPath, Digest)>, RequestError> {
        let found = self.running_at(RevisionName::Number(revision)).await;
        let (_, earlier) = found.map_err(|error| conflict(&error.message))?;
        let earlier = earlier.view(scope.member.as_deref().unwrap_or(&view.cluster.node_name));

        let paths = if paths.len() > FOOTPRINT_ROOTS_MAX {
            vec![KeyPath::default()]
        } else {
            paths.to_vec()
        };
        let schema = Arc::clone(self.schema());
        let running = view.running_in(scope)?;
        let compare = move || {
            let contents = Vec::from_iter(
                paths.iter().map(|path| (path.clone(), digest_at(&schema, &earlier, path))),
            );
            check_contents(&schema, &running, &contents).is_ok().then_some(contents)
        };
        self.work(compare).await.ok_or_else(|| {
            conflict(&format!("the same data have been changed since revision {revision}"))
        })
    }
}

/// Returns a commit without parameters.
pub(crate) fn plain_commit() -> Transaction {
    Transaction { commit: Some(Commit::default()), ..Transaction::default() }
}

/// Returns whether the edit of one path has the operation `remove`. The recursion is as deep as the schema.
fn only_removes(nodes: &[EditNode]) -> bool {
    nodes.last().is_some_and(|it| {
        it.operation == EditOperation::Remove
            || it.operation == EditOperation::None && only_removes(it.children())
    })
}

/// Replaces the advice for a reader whose member is cut off.
pub(crate) fn for_writer(mut error: RequestError) -> RequestError {
    if matches!(error.app_tag.as_deref(), Some("quorate:no-quorum" | "quorate:no-leader")) {
        error.message = "nothing has changed, because this node has no contact to a majority: try again, or use another member".to_owned();
    }
    error
}

pub(in crate::service) fn conflict(message: &str) -> RequestError {
    RequestError::new(ErrorType::Application, ErrorTag::InUse, message).tagged("quorate:conflict")
}
