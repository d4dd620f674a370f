//! Edits of clients that have no locks. They state conditions on the data instead, which hold until the commit.

use super::ClientSession;
use super::access::Authorized;
use super::requests::{Accepted, NotAccepted, RequestOptions, first_error};
use crate::agent::event::{Answer, SessionEvent};
use crate::base::ids::Digest;
use crate::base::limits::{EDIT_ATTEMPTS_MAX, FOOTPRINT_ROOTS_MAX, PRIVATE_CANDIDATE_BYTES_MAX};
use crate::base::time::EventTime;
use crate::datastore::conditions::digest_at;
use crate::datastore::edit::{Edit, EditNode, EditOperation};
use crate::datastore::partial_locks::exists;
use crate::management::access::BASE_MODULE;
use crate::management::error::{ErrorTag, ErrorType, RequestError};
use crate::management::etags::check_contents;
use crate::management::input::invalid_value;
use crate::management::path_edit::in_sequence;
use crate::management::read::Consistency;
use crate::management::request::{
    Commit, Datastore, Request, RevisionName, TestOption, Transaction, TransactionKind, ViewScope,
};
use crate::management::view::View;
use crate::yang::path::InstancePath;
use crate::yang::tree::KeyPath;
use ring::hmac;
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
    pub(crate) edits: Vec<Edit>,
    pub(crate) precondition: Option<Precondition>,
    /// A revision, and the subtrees that must not have changed since.
    pub(crate) base: Option<(u64, Vec<KeyPath>)>,
    /// The commit, if a plain one is not enough. It needs the own view of running.
    pub(crate) transaction: Option<Transaction>,
    /// True if startup gets the result too.
    pub(crate) saves: bool,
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

    /// Waits until this member has all commits so far, for another attempt after a conflict.
    #[cfg(feature = "gnmi")]
    pub(crate) async fn catch_up(&self) -> Result<(), RequestError> {
        self.service.newest(Some(Consistency::Linearizable)).await.map(drop).map_err(for_writer)
    }

    /// Checks that nobody has locked startup, to which a commit will be saved.
    #[cfg(feature = "gnmi")]
    pub(crate) fn may_save(&self) -> Result<(), RequestError> {
        self.startup_is_free(&self.service.agent.view())
    }

    pub(super) async fn version_of(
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
        options: RequestOptions,
    ) -> Result<EditedResource, EditRefusal> {
        let is_own_running =
            edit.datastore == Datastore::Running && options.scope == ViewScope::default();
        if !is_own_running && (edit.transaction.is_some() || edit.base.is_some()) {
            return Err(invalid_value(
                "the parameters of a commit cannot be used with the candidate, member or scope",
            )
            .into());
        }
        let features = self.service.server.features;
        if is_own_running
            && (edit.edits.len() > 1 || features.candidate && !features.writable_running)
        {
            edit.transaction.get_or_insert_with(plain_commit);
        }
        let is_final = |it: &Transaction| {
            it.kind == TransactionKind::Commit
                && it.commit.as_ref().is_none_or(|it| it.confirmed.is_none())
        };
        edit.saves &= edit.transaction.as_ref().is_none_or(is_final);
        let (access, mut result) = self.attempts(&mut edit, &options).await?;
        if edit.saves {
            self.save_commit().await?;
        }
        let view = self.service.agent.view();
        if is_own_running
            && result.accepted.revision.is_some_and(|it| it.0 == view.cluster.revision)
        {
            result.version =
                self.version_of(&access, &view, edit.datastore, edit.resource).await.ok();
        }
        Ok(result)
    }

    async fn attempts(
        &self,
        edit: &mut ResourceEdit,
        options: &RequestOptions,
    ) -> Result<(Authorized, EditedResource), EditRefusal> {
        let may_repeat =
            edit.transaction.is_some() || edit.precondition.is_some() || edit.base.is_some();
        for attempt in 0..EDIT_ATTEMPTS_MAX {
            let view = self
                .service
                .newest(Some(if attempt == 0 {
                    Consistency::Leased
                } else {
                    Consistency::Linearizable
                }))
                .await
                .map_err(for_writer)?;
            let access = self.authorize(&view, BASE_MODULE, "edit-config").await?;
            let is_new = !view
                .datastore(edit.datastore)
                .is_some_and(|it| exists(self.schema(), it, &edit.resource));
            let edits =
                if may_repeat { edit.edits.clone() } else { std::mem::take(&mut edit.edits) };
            let result = match self.prepared(&access, &view, (edit, edits), options.clone()).await {
                Ok((request, options)) => {
                    self.request(request, options).await.map_err(EditRefusal::from)
                }
                // The client may know more than this member.
                Err(_) if attempt == 0 && may_repeat => continue,
                Err(refusal) if options.transaction.is_none() => return Err(refusal),
                Err(refusal) => Ok(self
                    .repetition(options.clone())
                    .await
                    .map_err(|it| if it.is_conflict() { refusal } else { it })?),
            };
            if !may_repeat || !result.as_ref().is_err_and(EditRefusal::is_conflict) {
                return Ok((access, EditedResource { accepted: result?, is_new, version: None }));
            }
        }
        Err(conflict("others keep changing the same data: try again").into())
    }

    /// Succeeds if the change with this idempotency key has been made, and otherwise fails with a conflict.
    async fn repetition(&self, mut options: RequestOptions) -> Result<Accepted, EditRefusal> {
        // No tree has this digest.
        options.conditions.contents.push((KeyPath::default(), Digest::default()));
        let request = self.candidate(0).request_for(plain_commit()).await?;
        Ok(self.request(request, options).await?)
    }

    /// Checks the conditions here. Returns the request, with the conditions that the leader checks.
    async fn prepared(
        &self,
        access: &Authorized,
        view: &View,
        (edit, mut edits): (&ResourceEdit, Vec<Edit>),
        mut options: RequestOptions,
    ) -> Result<(Request, RequestOptions), EditRefusal> {
        if edit.saves {
            self.startup_is_free(view)?;
        }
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
            options.conditions.contents.extend(self.unchanged_since(view, *revision, paths).await?);
        }
        if let Some(transaction) = &edit.transaction {
            let mut candidate = self.candidate(PRIVATE_CANDIDATE_BYTES_MAX);
            for (at, next) in edits.into_iter().enumerate() {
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
        let mut whole = edits.pop().unwrap_or_default();
        if !edits.is_empty() {
            let (schema, nodes) = (
                Arc::clone(self.schema()),
                Vec::from_iter(edits.into_iter().flat_map(|it| it.nodes).chain(whole.nodes)),
            );
            whole.nodes = self
                .work(move || in_sequence(&schema, &nodes, EditOperation::Merge))
                .await
                .map_err(RequestError::from)?;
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
        revision: u64,
        paths: &[KeyPath],
    ) -> Result<Vec<(KeyPath, Digest)>, RequestError> {
        let earlier = match self
            .service
            .agent
            .ask(SessionEvent::Earlier(RevisionName::Number(revision)))
            .await
        {
            Some(Answer::Earlier(_, tree)) => tree,
            other => return Err(conflict(&first_error(other).message)),
        };
        let paths = if paths.len() > FOOTPRINT_ROOTS_MAX {
            vec![KeyPath::default()]
        } else {
            paths.to_vec()
        };
        let (schema, running) = (Arc::clone(self.schema()), view.running.clone());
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

fn conflict(message: &str) -> RequestError {
    RequestError::new(ErrorType::Application, ErrorTag::InUse, message).tagged("quorate:conflict")
}
