//! A candidate that belongs to one session. The agent sees it only when it is checked or committed.

mod copying;
mod incoming;
mod leaf_runs;
mod loading;
mod parking;
mod rebase;
mod removals;
mod requests;
mod unconfirmed;

pub(crate) use self::loading::{LoadError, LoadedText};
use self::parking::{BaseAge, Parking};
pub(crate) use self::rebase::Extent;
use self::rebase::{Lifetime, Overwritten};
pub(crate) use self::removals::Removal;
use self::unconfirmed::UnconfirmedChanges;
use crate::limits::MEMORY_OF_CHANGE;
use crate::limits::SHELL_PREVIEW_STEPS_MAX;
use crate::policy::incoming::Incoming;
use crate::policy::startup::Save;
use crate::runtime::memory;
use crate::service::ClientSession;
use crate::service::authorization::access::Authorized;
use crate::service::write::hidden_data::{narrowed, replaces_hidden};
use crate::service::write::requests::{Accepted, NotAccepted, RequestOptions};
use quorate_model::base::ids::{Digest, Revision};
use quorate_model::base::limits::SHORT_EDIT_NODES;
use quorate_model::base::steps::Steps;
use quorate_model::datastore::candidate::Candidate;
use quorate_model::datastore::conditions::digest_at;
use quorate_model::datastore::edit::Edit;
use quorate_model::nacm::configuration::has_rules;
use quorate_model::nacm::replacing::NarrowedEdit;
use quorate_model::request::access::{BASE_MODULE, conceal};
use quorate_model::request::app_tag::AppTag;
use quorate_model::request::edit::changes::{TreeChange, changes};
use quorate_model::request::edit::editing::{
    clears_list, edit_back, edit_between, edit_of, edited, updated,
};
use quorate_model::request::edit::member_changes::{check_idle_rollback, with_local_data_of};
use quorate_model::request::edit::path_edit::{PathEdit, key_path};
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError, not_ready};
use quorate_model::request::operations::{
    Datastore, Request, RevisionName, Transaction, TransactionKind, ViewScope,
};
use quorate_model::state::read::Consistency;
use quorate_model::state::view::{ClusterView, View};
use quorate_model::yang::error::DataError;
use quorate_model::yang::path::Selector;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{KeyPath, Tree};
use quorate_model::yang::validate::preview;
#[cfg(feature = "http")]
pub(crate) use quorate_protocols::shell::grammar::command::{LoadMode, LoadedPart};
use std::sync::Arc;

/// The name of a private candidate in a trace.
const TRACED_NAME: &str = "private-candidate";

/// A private candidate. After an error, it is as it was.
pub(crate) struct PrivateCandidate<'a> {
    session: &'a ClientSession,
    /// Empty unless `parking` says that it is in use.
    candidate: Candidate,
    parking: Parking,
    age: BaseAge,
    bytes: usize,
    /// The limit of `bytes`.
    pub(crate) bytes_max: usize,
    /// The size of the last rollback. The memory budget lets it pass, so that a deletion can be undone.
    rollback_bytes: usize,
    /// True after a `<lock>`, which keeps nobody out.
    is_locked: bool,
    /// The view of running that it follows.
    scope: ViewScope,
    lifetime: Lifetime,
    unconfirmed: Option<Box<UnconfirmedChanges>>,
    pub(super) attempt: Attempt,
}

/// Says whether the edits of a candidate are repeated if they fail.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Attempt {
    /// They are, so a denial is neither counted nor logged yet.
    Tentative,
    Final,
}

/// The content of a private candidate, with the size of the edits that have led to it.
struct SizedCandidate {
    candidate: Candidate,
    bytes: usize,
}

impl ClientSession {
    /// Returns a new private candidate for one request. Its edits may take so many bytes.
    pub(crate) fn candidate(&self, bytes_max: usize) -> PrivateCandidate<'_> {
        PrivateCandidate {
            session: self,
            candidate: Candidate::default(),
            parking: Parking::InUse,
            age: BaseAge::default(),
            bytes: 0,
            bytes_max,
            rollback_bytes: 0,
            is_locked: false,
            scope: ViewScope::default(),
            lifetime: Lifetime::Request,
            unconfirmed: None,
            attempt: Attempt::Final,
        }
    }

    /// Checks an operation of NETCONF in advance, and returns the newest state of the cluster.
    pub(crate) async fn check(
        &self,
        operation: &'static str,
    ) -> Result<Arc<ClusterView>, RequestError> {
        let (view, _) = self.authorize_newest(operation).await?;
        Ok(Arc::clone(&view.cluster))
    }

    async fn authorize_newest(
        &self,
        operation: &'static str,
    ) -> Result<(Arc<View>, Authorized), RequestError> {
        let view = self.service.newest(Some(Consistency::Leased)).await?;
        let access = self.authorize(&view, BASE_MODULE, operation).await?;
        Ok((view, access))
    }
}

impl PrivateCandidate<'_> {
    /// Returns the new candidate for the view of any member. Its commit needs the same scope.
    pub(crate) fn in_view(self, scope: &ViewScope) -> Self {
        Self { scope: ViewScope { member: scope.member.clone(), is_local: false }, ..self }
    }

    /// Returns the other member whose view it follows.
    pub(crate) fn member(&self) -> Option<&str> {
        self.scope.member.as_deref()
    }

    /// Returns the data of the followed view at a revision. It checks no rights.
    async fn view_at(&self, name: RevisionName) -> Result<(Revision, Tree), RequestError> {
        let (revision, running) = self.session.running_at(name).await?;
        let cluster = self.session.service.cluster();
        Ok((revision, running.view(self.member().unwrap_or(&cluster.node_name))))
    }

    /// Returns whether it differs from its base.
    pub(crate) fn has_changes(&self) -> bool {
        self.with_content(Candidate::is_modified)
    }

    /// Returns the size of its edits. It is above 0 after any edit, even an empty one.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the revision on which its changes are based.
    pub(crate) fn base(&self) -> Revision {
        self.with_content(Candidate::base_revision)
    }

    /// Returns whether it deletes all access rules of its base.
    pub(crate) fn deletes_rules(&self) -> bool {
        let schema = self.session.schema();
        has_rules(schema, self.candidate.base()) && !has_rules(schema, self.candidate.tree())
    }

    /// Removes all edits. Those of a pending commit will not return.
    pub(crate) fn discard(&mut self) {
        self.candidate = Candidate::default();
        self.parking = Parking::InUse;
        self.bytes = 0;
        self.unconfirmed = None;
    }

    /// Returns the content that the user may read.
    pub(crate) async fn read(&mut self) -> Result<Tree, RequestError> {
        let (_, access) = self.begin("get-config").await?;
        self.recorded_read(&access, self.candidate.tree()).await
    }

    async fn recorded_read(
        &self,
        access: &Authorized,
        content: &Tree,
    ) -> Result<Tree, RequestError> {
        let record = self.session.record("get-config").on(TRACED_NAME);

        let result = self.readable(access, content).await;
        record.finish_with(&result, |text, tree| text.data(tree.root.as_ref()));
        result
    }

    /// Returns the readable changes against its base, or against an earlier revision.
    pub(crate) async fn compare(
        &mut self,
        revision: Option<u64>,
    ) -> Result<Vec<TreeChange>, RequestError> {
        let (earlier, _permit) = match revision {
            Some(number) => {
                let permit = self.session.history_permit().await?;
                let (_, running) = self.session.earlier(RevisionName::Number(number)).await?;
                (Some(running), Some(permit))
            }
            None => (None, None),
        };
        let (view, access) = self.begin("get-config").await?;

        let candidate = self.candidate.clone();
        let base = self.readable(&access, candidate.base()).await?;
        let new = self.readable(&access, candidate.tree()).await?;
        let old = match earlier {
            Some(earlier) => {
                let member = self.member().unwrap_or(&view.cluster.node_name);
                self.readable(&access, &earlier.view(member)).await?
            }
            None => base.clone(),
        };

        let schema = Arc::clone(self.session.schema());
        let compare = move || {
            // A `when` sees only readable data here, so that its result reveals no other data.
            let is_decided =
                |node| access.rights().is_none_or(|rights| rights.reads_whens_of(node));
            let is_explicit = |path: &_| Ok(candidate.explicit().has(path));
            let steps = Steps::only(SHELL_PREVIEW_STEPS_MAX);
            let new =
                preview(&schema, [&base, &new], &is_explicit, &is_decided, &steps).unwrap_or(new);
            changes(&schema, &old, &new)
        };
        let changes = self.session.copy(compare).await?;
        self.session.count_copy(changes.len() * MEMORY_OF_CHANGE)?;
        Ok(changes)
    }

    /// Returns the readable changes that its commit makes. Unlike `compare`, it also evaluates a
    /// `when` that reads hidden data.
    #[cfg(feature = "http")]
    pub(crate) async fn committed_changes(&mut self) -> Result<Vec<TreeChange>, RequestError> {
        use quorate_model::base::limits::VALIDATION_STEPS_MAX;
        use quorate_model::request::edit::draft::committed_content;

        let (_, access) = self.begin("get-config").await?;
        let schema = Arc::clone(self.session.schema());
        let own = self.candidate.clone();

        let content = self
            .session
            .within(VALIDATION_STEPS_MAX, move |steps| committed_content(&schema, &own, steps));
        let content = content.await.map_err(super::draft::too_costly)?;
        super::draft::readable_changes(self.session, &access, [self.candidate.base(), &content])
            .await
    }

    /// Makes edits, in their order.
    pub(crate) async fn change(&mut self, edits: Vec<PathEdit>) -> Result<(), RequestError> {
        let (_, access) = self.begin("edit-config").await?;
        let schema = Arc::clone(self.session.schema());

        // The deletion of a whole list concerns only the entries that the user may read.
        let cleared: Vec<_> = edits
            .iter()
            .filter(|edit| clears_list(&schema, edit))
            .map(|edit| key_path(&schema, &edit.parent.child(edit.target.node, Selector::None)))
            .collect();
        let clears = !cleared.is_empty();
        let visible = if clears {
            self.readable(&access, self.candidate.tree()).await?
        } else {
            // It only says whether the copy of a key exists.
            self.candidate.tree().clone()
        };

        let is_short =
            !clears && edits.len() <= SHORT_EDIT_NODES && edits.iter().all(PathEdit::is_short);
        let combine = move || edit_of(&schema, &visible, edits);
        let edit = if is_short { combine() } else { self.session.work(combine).await };

        self.add(access, edit?, self.bytes).await?;

        // An entry that others add meanwhile must not outlive the deletion of its list.
        for list in cleared {
            self.touch(list);
        }
        Ok(())
    }

    /// Counts a subtree as written, so that the commit conflicts with changes of others in it.
    pub(super) fn touch(&mut self, path: KeyPath) {
        self.candidate.touch(path);
    }

    /// Counts all data that the user may read as written.
    fn touch_readable(&mut self, access: &Authorized) {
        let Some(rights) = access.rights() else { return self.touch(KeyPath::default()) };
        for subtree in rights.readable_subtrees() {
            self.touch(subtree);
        }
    }

    /// Returns the conditions under which nobody else has changed the written data, not even in
    /// the same way.
    pub(super) async fn unchanged_base(&self) -> Vec<(KeyPath, Digest)> {
        let schema = Arc::clone(self.session.schema());
        let own = self.candidate.clone();

        let digests = move || {
            let with_digest = |root| {
                let digest = digest_at(&schema, own.base(), &root);
                (root, digest)
            };
            own.footprint().roots().map(with_digest).collect()
        };
        self.session.work(digests).await
    }

    /// Drops the changes of node-local data, and keeps those of shared data.
    pub(crate) async fn keep_only_shared(&mut self) -> Result<(), RequestError> {
        let Some(running) = self.session.service.agent.view().members.clone() else {
            return Ok(());
        };
        let own = self.candidate.clone();
        let schema = Arc::clone(self.session.schema());

        let narrow = move || -> Result<Candidate, RequestError> {
            let nothing = Tree::empty(own.tree().seed);
            if with_local_data_of(&running, own.tree(), &nothing).root.is_empty() {
                let message = "the text has no shared data, so nothing was loaded";
                return Err(RequestError::new(
                    ErrorType::Application,
                    ErrorTag::InvalidValue,
                    message,
                ));
            }

            let wanted = with_local_data_of(&running, own.tree(), own.base());
            let mut narrowed = Candidate::new(own.base_revision(), own.base());
            narrowed.restore(&schema, &edit_between(&schema, own.base(), &wanted)?)?;
            for root in own.footprint().roots() {
                narrowed.touch(root);
            }
            Ok(narrowed)
        };
        self.candidate = self.session.work(narrow).await?;
        Ok(())
    }

    /// Bases the changes on the newest revision. Where both have set a value, the own one
    /// counts.
    pub(crate) async fn update(&mut self) -> Result<(), RequestError> {
        let (view, access) = self.begin("edit-config").await?;
        let own = self.candidate.clone();
        let newest = unedited(&view, &self.scope)?;

        let schema = Arc::clone(self.session.schema());
        let update = move || updated(&schema, &own, newest.base_revision(), newest.tree());
        self.candidate =
            self.session.work(update).await.map_err(|error| without_hidden_data(error, &access))?;
        Ok(())
    }

    /// Replaces the changes by those that lead back to an earlier revision, and returns its number.
    pub(crate) async fn roll_back(&mut self, name: RevisionName) -> Result<u64, RequestError> {
        let (view, access) = self.begin("edit-config").await?;
        self.session.authorize_rollback(&view).await?;

        let _permit = self.session.history_permit().await?;
        let (revision, earlier) = self.session.earlier(name).await?;
        let revision = revision.0;
        let newest = unedited(&view, &self.scope)?;

        let schema = Arc::clone(self.session.schema());
        let member = self.member().unwrap_or(&view.cluster.node_name).to_owned();
        let present = newest.tree().clone();
        let prepare = move || -> Result<Edit, RequestError> {
            let edit = edit_back(&schema, &present, earlier.view(&member))?;
            if edit.nodes.is_empty()
                && let Some(running) = &view.members
            {
                check_idle_rollback(&schema, revision, &earlier, running, &member)?;
            }
            Ok(edit)
        };
        let edit = self
            .session
            .work(prepare)
            .await
            .map_err(|error| without_hidden_data(error, &access))?;

        self.rollback_bytes = edit.bytes();
        let before = SizedCandidate { candidate: newest, bytes: 0 };
        self.apply(access.clone(), before, edit, Candidate::restore).await?;
        self.touch_readable(&access);
        Ok(revision)
    }

    /// Carries out `transaction` with this candidate. After a commit, it follows running again, and
    /// startup has it too.
    pub(crate) async fn transact(
        &mut self,
        transaction: Transaction,
    ) -> Result<Accepted, NotAccepted> {
        let has_no_edits = self.bytes == 0 && !self.has_changes();
        // With nothing to commit or to confirm, it must not save the changes of others.
        let is_idle = has_no_edits && self.session.service.cluster().confirmed.is_none();
        let save = if is_idle { Save::No } else { Save::Yes };

        let options = RequestOptions { scope: self.scope.clone(), ..RequestOptions::new(save) };
        self.transact_with(transaction, options).await
    }

    /// Returns the request that carries out `transaction` with this candidate.
    pub(crate) async fn request_for(
        &mut self,
        transaction: Transaction,
    ) -> Result<Request, RequestError> {
        match self.begin(transaction.kind.operation()).await {
            // The end of a pending commit needs no edits.
            Err(error)
                if error.is(AppTag::CandidateDiscarded)
                    && transaction.kind == TransactionKind::Cancel => {}
            result => drop(result?),
        }

        let transaction = Transaction { candidate: self.candidate.clone(), ..transaction };
        Ok(Request::Transact(Box::new(transaction)))
    }

    async fn transact_with(
        &mut self,
        transaction: Transaction,
        options: RequestOptions,
    ) -> Result<Accepted, NotAccepted> {
        let kind = transaction.kind;
        let needs_confirmation = transaction.needs_confirmation();

        let request = self.request_for(transaction).await?;
        let accepted = self.session.request(Incoming::unmarked(request), options).await?;

        if needs_confirmation {
            Box::pin(self.set_aside(&accepted)).await;
        } else if kind == TransactionKind::Commit {
            self.discard();
        }
        Ok(accepted)
    }

    /// Checks an operation, and takes the newest revision as the base unless there are changes.
    async fn begin(
        &mut self,
        operation: &'static str,
    ) -> Result<(Arc<View>, Authorized), RequestError> {
        let (view, access) = self.session.authorize_newest(operation).await?;
        self.resume()?;
        self.follow(&view, Overwritten::Keep).await?;
        Ok((view, access))
    }

    async fn readable(&self, access: &Authorized, tree: &Tree) -> Result<Tree, RequestError> {
        self.session.readable(access, Datastore::Candidate, tree.clone()).await
    }

    /// Hashes the passwords of an edit, and applies it. `earlier_bytes` is the size of the edits
    /// that still count.
    async fn add(
        &mut self,
        access: Authorized,
        edit: Edit,
        earlier_bytes: usize,
    ) -> Result<(), RequestError> {
        let session = self.session;
        let mut edit = session.hashed(edit).await?;
        let mut roots = Vec::new();
        if replaces_hidden(session, &access, &mut edit).await {
            let content = self.candidate.tree().clone();
            let narrow = narrowed(session, &access, Datastore::Candidate, content, Arc::new(edit));
            NarrowedEdit { edit, roots } = Box::pin(narrow).await?;
        }

        let before = SizedCandidate { candidate: self.candidate.clone(), bytes: earlier_bytes };
        self.apply(access, before, edit, Candidate::edit).await?;
        // Data that others add meanwhile must not outlive the replacement.
        for root in roots {
            self.touch(root);
        }
        Ok(())
    }

    /// Keeps the result of an edit, if the user may make it and it does not take too many bytes.
    async fn apply(
        &mut self,
        access: Authorized,
        before: SizedCandidate,
        edit: Edit,
        make: fn(&mut Candidate, &Schema, &Edit) -> Result<(), DataError>,
    ) -> Result<(), RequestError> {
        let session = self.session;
        let record =
            session.record("edit-config").on(TRACED_NAME).with_request(|text| text.edit(&edit));

        let rights = access.rights().cloned();
        let task = session.compute(move |service, steps| {
            let make = |candidate: &mut Candidate| make(candidate, &service.server.schema, &edit);
            let sized =
                |candidate| SizedCandidate { candidate, bytes: before.bytes + edit.bytes() };
            let result = edited(make, &before.candidate, &edit, rights.as_deref(), steps)?;
            Ok(result.map(sized))
        });
        let result = task.await.map_err(|error| {
            let error = match self.attempt {
                Attempt::Tentative => error,
                Attempt::Final => session.log_if_denied(&access, error),
            };
            without_hidden_data(error, &access)
        });

        let share = memory::shares().candidate().max(self.rollback_bytes);
        let bytes_max = self.bytes_max.min(share);
        if let Ok(after) = &result
            && after.bytes > bytes_max
        {
            record.end(ErrorTag::TooBig.as_str());
            return Err(too_big(bytes_max));
        }
        let result = result.and_then(|after| self.check_share(after.bytes).map(|()| after));
        record.finish(&result);

        self.set_content(result?);
        Ok(())
    }

    fn set_content(&mut self, content: SizedCandidate) {
        self.candidate = content.candidate;
        self.bytes = content.bytes;
    }
}

fn too_big(bytes_max: usize) -> RequestError {
    let limit = bytes_max >> 20;
    let message = format!(
        "the changes would take more than {limit} MiB: commit them in parts, or use the shared \
         candidate of NETCONF"
    );
    RequestError::new(ErrorType::Application, ErrorTag::TooBig, message)
}

/// Returns a candidate that equals running.
pub(super) fn unedited(view: &View, scope: &ViewScope) -> Result<Candidate, RequestError> {
    // The view then has the content of another revision, which a commit would bring back.
    if view.cluster.before_unconfirmed.is_some() {
        return Err(not_ready(
            "this node uses an earlier revision for now: see the status of the cluster".to_owned(),
        ));
    }

    Ok(Candidate::new(Revision(view.cluster.revision), &view.running_in(scope)?))
}

/// Removes from an error what the user may not read. A rollback can name such data, too.
pub(super) fn without_hidden_data(mut error: RequestError, access: &Authorized) -> RequestError {
    let Some(rights) = access.rights() else { return error };

    if error.tag == ErrorTag::AccessDenied
        && let Some(path) = &mut error.path
    {
        let readable = rights.readable_steps(path);
        path.0.truncate(readable);
    }
    conceal(&mut error, rights);
    error
}
