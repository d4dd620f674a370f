//! Edits of clients that have no locks. They state conditions on the data instead, which hold until
//! the commit.

use crate::limits::PRIVATE_CANDIDATE_BYTES_MAX;
use crate::policy::incoming::Incoming;
use crate::service::ClientSession;
use crate::service::authorization::access::Authorized;
use crate::service::write::candidate::{Attempt, PrivateCandidate};
use crate::service::write::draft::ExpectedDifference;
use crate::service::write::requests::{Accepted, NotAccepted, RequestOptions};
use crate::service::write::{conflict, is_conflict};
use quorate_cluster::agent::recovery::takeover::advises_takeover;
use quorate_model::base::ids::Digest;
use quorate_model::base::limits::FOOTPRINT_ROOTS_MAX;
use quorate_model::base::memory::compact::Compact;
use quorate_model::base::steps::Steps;
use quorate_model::base::time::EventTime;
use quorate_model::datastore::conditions::digest_at;
use quorate_model::datastore::edit::{DefaultOperation, Edit, EditOperation};
use quorate_model::datastore::partial_locks::exists;
use quorate_model::request::access::BASE_MODULE;
use quorate_model::request::app_tag::AppTag;
use quorate_model::request::edit::leaf_runs::run_length;
use quorate_model::request::edit::path_edit::in_sequence;
use quorate_model::request::error::{ErrorTag, RequestError};
use quorate_model::request::etags::check_contents;
use quorate_model::request::export_mark::ExportMarks;
use quorate_model::request::filter::demand::Demand;
use quorate_model::request::filter::excerpt::Excerpt;
use quorate_model::request::operations::{
    Commit, Datastore, Request, RevisionName, TestOption, Transaction, ViewScope,
};
use quorate_model::state::input::invalid_value;
use quorate_model::state::view::View;
use quorate_model::yang::error::DataError;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::KeyPath;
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
    /// The marks of the text that has the edits.
    pub(crate) marks: ExportMarks,
    pub(crate) precondition: Option<Precondition>,
    pub(crate) base: Option<EditBase>,
    pub(crate) difference: Option<ExpectedDifference>,
    /// The commit, if a plain one is not enough. It needs a whole view of running.
    pub(crate) transaction: Option<Transaction>,
}

/// The data on which a client has based its edits.
pub(crate) struct EditBase {
    pub(crate) revision: u64,
    /// The subtrees that must not have changed since that revision.
    pub(crate) paths: Vec<KeyPath>,
}

/// The result of a `ResourceEdit`.
pub(crate) struct EditedResource {
    pub(crate) accepted: Accepted,
    /// True if this member had no such resource before.
    pub(crate) is_new: bool,
    /// `None` if later changes of others may be in it.
    pub(crate) version: Option<ResourceVersion>,
}

/// The reason why a `ResourceEdit` has failed.
pub(crate) struct EditRefusal {
    /// The position of the edit that has the errors, if that is known.
    pub(crate) edit_index: Option<usize>,
    pub(crate) errors: Vec<RequestError>,
}

impl<E: Into<NotAccepted>> From<E> for EditRefusal {
    fn from(errors: E) -> Self {
        Self { edit_index: None, errors: errors.into().into_errors() }
    }
}

impl EditRefusal {
    fn at(index: usize, error: RequestError) -> Self {
        Self { edit_index: Some(index), errors: vec![error] }
    }

    fn is_conflict(&self) -> bool {
        self.errors.iter().any(is_conflict)
    }
}

impl ClientSession {
    /// Returns whether the rules let the user read the node at `path`.
    pub(crate) async fn may_read(&self, path: &InstancePath) -> bool {
        match self.current_rights().await {
            Some(rights) => rights.readable_steps(path) == path.0.len(),
            None => true,
        }
    }

    /// Returns the version of the data at `path` that the user may read.
    pub(in crate::service) async fn version_of(
        &self,
        access: &Authorized,
        view: &View,
        datastore: Datastore,
        path: KeyPath,
    ) -> Result<ResourceVersion, RequestError> {
        let whole = view.datastore(datastore).cloned().unwrap_or_default();
        let excerpt = |_: &Steps<'_>| Some(Excerpt::new(Demand::for_subtree(&path)));
        let tree = self.readable_excerpt(access, datastore, whole, excerpt).await?;

        // Running has its digests, and another tree may have none yet.
        let is_short = match tree.content_at(&path.0) {
            Some(content) if content.leafs_alone().is_some() => true,
            Some(content) => {
                view.running.content_at(&path.0).is_some_and(|running| running.same(content))
            }
            None => tree.root.same(&view.running.root),
        };
        let modified = match &view.versions {
            Some(versions) if datastore == Datastore::Running => Some(versions.changed_at),
            _ => None,
        };

        let schema = Arc::clone(self.schema());
        let secret = self.service.secret("etag");
        let version = move || {
            let digest = digest_at(&schema, &tree, &path);
            let signature = hmac::sign(&secret, &digest.0);
            let tag = signature.as_ref().first_chunk().copied().map_or(0, u64::from_be_bytes);
            ResourceVersion { exists: exists(&schema, &tree, &path), tag, modified }
        };

        Ok(if is_short { version() } else { self.work(version).await })
    }

    /// Makes the edits. If others change the same data meanwhile, it checks the conditions again
    /// and repeats them.
    pub(crate) async fn edit_resource(
        &self,
        mut edit: ResourceEdit,
        mut options: RequestOptions,
    ) -> Result<EditedResource, EditRefusal> {
        // A client that names the member may give it the data of any other one.
        if options.scope.member.is_some() {
            edit.marks.member = None;
        }
        // Otherwise, a request that names this member is the same as one that names none.
        options.scope.member.take_if(|member| self.is_on_member(member));

        let is_whole_view = edit.datastore == Datastore::Running && !options.scope.is_local;
        if !is_whole_view && (edit.transaction.is_some() || edit.base.is_some()) {
            let message = "the parameters of a commit cannot be used with the candidate or scope";
            return Err(invalid_value(message).into());
        }

        // Without `:writable-running`, an edit goes through a candidate (RFC 8040, 1.4).
        let features = self.service.server.features;
        let needs_candidate =
            edit.edits.len() > 1 || (features.candidate && !features.writable_running);
        if is_whole_view && needs_candidate {
            edit.transaction.get_or_insert_with(plain_commit);
        }

        let (access, mut edited) = self.edit_repeatedly(&mut edit, &options).await?;

        // The version of a later revision would cover changes that the client has not seen.
        let view = self.service.agent.view();
        if is_whole_view
            && options.scope.member.is_none()
            && edited.accepted.revision.is_some_and(|revision| revision.0 == view.cluster.revision)
        {
            edited.version =
                self.version_of(&access, &view, edit.datastore, edit.resource).await.ok();
        }
        Ok(edited)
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
            let is_new = !self.has_resource(&view, &options.scope, edit);

            // The edits can be large, so they are kept only if another attempt may need them.
            let edits = if may_repeat {
                Cow::Borrowed(edit.edits.as_slice())
            } else {
                Cow::Owned(std::mem::take(&mut edit.edits))
            };
            // The client may know more than this member, so a first failure is not final.
            let is_tentative = attempts.is_first() && may_repeat;
            let attempt = if is_tentative { Attempt::Tentative } else { Attempt::Final };
            let mut conditional = options.clone();
            let prepared = match self.add_conditions(&access, &view, edit, &mut conditional).await {
                Ok(()) => self.request_for_edits(edit, edits, &mut conditional, attempt).await,
                Err(refusal) => Err(refusal),
            };

            let result = match prepared {
                Ok(request) => {
                    let request = Incoming::new(request, edit.marks.clone());
                    self.request(request, conditional).await.map_err(EditRefusal::from)
                }
                Err(_) if is_tentative => continue,
                Err(refusal) if options.transaction.is_none() => {
                    if let Some(error) = refusal.errors.first() {
                        self.log_failure(
                            Some(self.failure_mark()),
                            "edit-config",
                            std::slice::from_ref(error),
                        );
                    }
                    return Err(refusal);
                }
                // The edits may fail just because an earlier request with this idempotency key has
                // made them.
                Err(refusal) => match self.earlier_outcome(options.clone()).await {
                    Ok(accepted) => Ok(accepted),
                    Err(other) if other.is_conflict() => return Err(refusal),
                    Err(other) => return Err(other),
                },
            };

            match result {
                Ok(accepted) => {
                    return Ok((access, EditedResource { accepted, is_new, version: None }));
                }
                Err(refusal) if may_repeat && refusal.is_conflict() => {}
                Err(refusal) => return Err(refusal),
            }
        }
    }

    fn has_resource(&self, view: &View, scope: &ViewScope, edit: &ResourceEdit) -> bool {
        let tree = match edit.datastore {
            Datastore::Running => view.running_in(scope).ok(),
            other => view.datastore(other).cloned(),
        };
        tree.is_some_and(|tree| exists(self.schema(), &tree, &edit.resource))
    }

    /// Succeeds if the change with this idempotency key has been made, and otherwise fails with a
    /// conflict.
    async fn earlier_outcome(&self, mut options: RequestOptions) -> Result<Accepted, EditRefusal> {
        // No tree has this digest, so the request itself never commits.
        options.conditions.contents.push((KeyPath::default(), Digest::default()));

        let request = self.candidate(0).in_view(&options.scope).request_for(plain_commit()).await?;
        Ok(self.request(Incoming::unmarked(request), options).await?)
    }

    /// Checks the conditions of an edit on this member. Adds the digests to `options` by which the
    /// leader checks that they still hold.
    async fn add_conditions(
        &self,
        access: &Authorized,
        view: &View,
        edit: &ResourceEdit,
        options: &mut RequestOptions,
    ) -> Result<(), EditRefusal> {
        if let Some(check) = &edit.precondition {
            let scoped = View { running: view.running_in(&options.scope)?, ..view.clone() };
            let version =
                self.version_of(access, &scoped, edit.datastore, edit.resource.clone()).await?;
            check(&version)?;

            // The leader compares the whole view, including the data that the user cannot read.
            let whole = view.running_in(&ViewScope { is_local: false, ..options.scope.clone() })?;
            if edit.datastore == Datastore::Running {
                let digest = digest_at(self.schema(), &whole, &edit.resource);
                options.conditions.contents.push((edit.resource.clone(), digest));
            }
        }

        if let Some(base) = &edit.base {
            let contents = self.unchanged_since(view, &options.scope, base).await?;
            options.conditions.contents.extend(contents);
        }

        if let Some(expected) = &edit.difference {
            let contents = Box::pin(expected.check(self, view, &options.scope)).await?;
            options.conditions.contents.extend(contents);
        }
        Ok(())
    }

    /// Returns the request that makes `edits`: an `<edit-config>`, or the commit of a private
    /// candidate.
    async fn request_for_edits(
        &self,
        edit: &ResourceEdit,
        edits: Cow<'_, [Compact<Edit>]>,
        options: &mut RequestOptions,
        attempt: Attempt,
    ) -> Result<Request, EditRefusal> {
        let Some(transaction) = &edit.transaction else {
            let combined = self.combine_edits(edits.into_owned()).await?;
            return Ok(Request::EditConfig {
                target: edit.datastore,
                test_option: TestOption::Unstated,
                edit: combined,
            });
        };

        let mut candidate = self.candidate(PRIVATE_CANDIDATE_BYTES_MAX).in_view(&options.scope);
        candidate.attempt = attempt;
        let mut depends_on_data = false;
        let mut start = 0;
        while let Some(rest @ [_, ..]) = edits.get(start..) {
            let run = self.leaf_run(rest);
            let positions = start..start + run.len().max(1);
            start = positions.end;
            if run.len() > 1 && edit.marks == ExportMarks::NONE {
                let is_made = candidate.try_run(|schema, _| one_edit(schema, run).ok()).await;
                if is_made.map_err(|error| EditRefusal::at(positions.start, error))? {
                    continue;
                }
            }

            for (index, next) in positions.zip(rest) {
                let next = next.get();
                depends_on_data |= next.depends_on_data();
                let result = make_edit(&mut candidate, edit, next).await;
                result.map_err(|error| EditRefusal::at(index, error))?;

                // Short edits never wait, so many of them would keep other tasks from this thread.
                tokio::task::consume_budget().await;
            }
        }

        // Equal changes are no conflict for a commit, but only one client can create an entry.
        if depends_on_data {
            options.conditions.contents.extend(candidate.unchanged_base().await);
        }
        Ok(candidate.request_for(transaction.clone()).await?)
    }

    /// Returns the first small edits, as far as they can be made as one.
    fn leaf_run(&self, edits: &[Compact<Edit>]) -> Vec<Edit> {
        let mut run = Vec::new();
        let leafs = edits.iter().map(|edit| {
            // A large edit is not worth a copy.
            matches!(edit, Compact::Encoded(_)).then(|| run.push(edit.get()))?;
            run.last()?.merged_leaf(self.schema())
        });
        let length = run_length(self.schema(), leafs);
        run.truncate(length);
        run
    }

    /// Returns one edit with the effect of all these, in their order.
    async fn combine_edits(&self, mut edits: Vec<Compact<Edit>>) -> Result<Edit, RequestError> {
        if edits.len() <= 1 {
            return Ok(edits.pop().map(Compact::into_inner).unwrap_or_default());
        }

        let schema = Arc::clone(self.schema());
        Ok(self.work(move || one_edit(&schema, edits.into_iter().map(Compact::into_inner))).await?)
    }

    /// Returns the digests that the subtrees of `base` had at its revision, if they still have
    /// them.
    async fn unchanged_since(
        &self,
        view: &View,
        scope: &ViewScope,
        base: &EditBase,
    ) -> Result<Vec<(KeyPath, Digest)>, RequestError> {
        let revision = base.revision;
        let found = self.running_at(RevisionName::Number(revision)).await;
        let (_, earlier) = found.map_err(|error| conflict(&error.message))?;
        let earlier = earlier.view(scope.member.as_deref().unwrap_or(&view.cluster.node_name));

        // The leader checks each digest, so very many subtrees count as the whole tree.
        let paths = if base.paths.len() > FOOTPRINT_ROOTS_MAX {
            vec![KeyPath::default()]
        } else {
            base.paths.clone()
        };

        let schema = Arc::clone(self.schema());
        let running = view.running_in(scope)?;
        let compare = move || {
            let mut contents = Vec::with_capacity(paths.len());
            for path in paths {
                let digest = digest_at(&schema, &earlier, &path);
                contents.push((path, digest));
            }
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

/// Makes one of the edits of `request` in its candidate.
async fn make_edit(
    candidate: &mut PrivateCandidate<'_>,
    request: &ResourceEdit,
    edit: Edit,
) -> Result<(), RequestError> {
    let removed = removed_path(&edit);
    match (candidate.edit(Incoming::new(edit, request.marks.clone())).await, removed) {
        // The resource must exist, but a node without a parent is removed already.
        (Err(error), Some(path)) if is_missing_below(&error, &request.resource) => {
            candidate.touch(path);
            Ok(())
        }
        (result, _) => result,
    }
}

/// Returns one edit with the effect of all these. They have the same default operation.
fn one_edit(schema: &Schema, edits: impl IntoIterator<Item = Edit>) -> Result<Edit, DataError> {
    let mut default_operation = DefaultOperation::default();
    let nodes = edits.into_iter().flat_map(|edit| {
        default_operation = edit.default_operation;
        edit.nodes
    });
    let nodes = in_sequence(schema, nodes, EditOperation::Merge)?;
    Ok(Edit { default_operation, nodes })
}

/// Returns the target of an edit of one path, if its operation is `remove`.
fn removed_path(edit: &Edit) -> Option<KeyPath> {
    let mut path = KeyPath::default();
    let mut node = edit.nodes.last()?;

    loop {
        path.0.push((node.node, node.key().cloned()));
        match node.operation {
            EditOperation::Remove => return Some(path),
            EditOperation::None => node = node.children().last()?,
            _ => return None,
        }
    }
}

/// Returns whether an error is about a missing node below `resource`.
fn is_missing_below(error: &RequestError, resource: &KeyPath) -> bool {
    error.tag == ErrorTag::DataMissing
        && error.path.as_ref().is_some_and(|path| path.0.len() > resource.0.len())
}

/// Adapts the error of a member without a majority to a change. Its advice is meant for reads.
pub(crate) fn for_writer(mut error: RequestError) -> RequestError {
    if matches!(error.own_tag(), Some(AppTag::NoQuorum | AppTag::NoLeader))
        && !advises_takeover(&error)
    {
        error.message = "nothing has changed, because this node has no contact with a majority: \
                         try again, or use another member"
            .to_owned();
    }
    error
}
