//! The configuration mode. It edits the private candidate of the session.

use super::{ShellResult, ShellSession, ShellStop};
use crate::frontend::end_reason::SessionEndReason;
use crate::limits::SHELL_EDITS_BYTES_MAX;
use crate::runtime::{clock, random};
use crate::service::write::candidate::{PrivateCandidate, Removal};
use quorate_model::base::time::WallTime;
use quorate_model::datastore::edit::EditOperation;
use quorate_model::request::app_tag::AppTag;
use quorate_model::request::edit::path_edit::PathEdit;
use quorate_model::request::error::{ErrorTag, RequestError};
use quorate_model::request::operations::{
    Datastore, MayEnd, Request, RevisionName, Transaction, TransactionKind, ViewScope,
};
use quorate_model::state::view::PendingCommit;
use quorate_model::yang::error::Cause;
use quorate_model::yang::path::InstancePath;
use quorate_protocols::shell::NOTHING_TO_COMMIT;
use quorate_protocols::shell::grammar::command::EntryCopy;
use quorate_protocols::shell::grammar::words::quoted;
use quorate_protocols::shell::{ShellError, junos};

/// The family of the persist-ids of the command line.
const FAMILY: &str = "cli";

const TOO_LATE: &str = "the last commit of this session was confirmed, extended or rolled back \
    meanwhile: see `run show history`";

/// The state of the configuration mode.
pub(super) struct Configuring {
    /// The node at which the paths of commands begin.
    pub(super) level: InstancePath,
    is_exclusive: bool,
}

impl<'a> ShellSession<'a> {
    pub(super) fn candidate(&mut self) -> ShellResult<&mut PrivateCandidate<'a>> {
        self.configuring()?;
        Ok(&mut self.candidate)
    }

    pub(super) fn configuring(&mut self) -> ShellResult<&mut Configuring> {
        self.configuring.as_mut().ok_or_else(|| ShellError::new("enter `configure` first").into())
    }

    pub(super) async fn configure(
        &mut self,
        is_exclusive: bool,
        member: Option<String>,
    ) -> ShellResult {
        let cluster = self.session.check("edit-config").await?;
        self.choose_view(member.filter(|name| !self.session.is_on_member(name))).await?;
        if is_exclusive {
            let pending = cluster.confirmed.as_ref();
            if let Some(pending) = pending.filter(|it| Some(it.owner.session) != self.session.id())
            {
                self.session.log_refusal("lock", ErrorTag::LockDenied);
                return Err(ShellError::new(pending_text(pending)).into());
            }
            self.request(Request::Lock { target: Datastore::Running }).await?;
        }
        self.configuring = Some(Configuring { level: InstancePath::default(), is_exclusive });
        self.candidate.bytes_max = SHELL_EDITS_BYTES_MAX;
        if self.speaks_junos {
            self.console.print(junos::ENTERING);
        }
        if self.console.screen.is_some() {
            self.report_pending_commit();
        }
        Ok(())
    }

    /// Lets the candidate follow the view of another member, or with `None` that of this one.
    async fn choose_view(&mut self, member: Option<String>) -> ShellResult {
        if self.candidate.member() == member.as_deref() {
            return Ok(());
        }
        if self.candidate.has_changes() {
            let command = self.candidate.member().map(|name| format!(" on {}", quoted(name)));
            let message = format!(
                "this session keeps changes: commit or discard them after `configure{}`",
                command.unwrap_or_default()
            );
            return Err(ShellError::new(message).into());
        }

        let scope = ViewScope { member: member.map(Into::into), is_local: false };
        let mut candidate =
            self.session.candidate(SHELL_EDITS_BYTES_MAX).for_session().in_view(&scope);
        // This fails if there is no such member.
        candidate.update().await?;
        self.candidate = candidate;
        Ok(())
    }

    pub(super) async fn change(&mut self, mut edits: Vec<PathEdit>) -> ShellResult {
        let may_be_absent = self.has_driver() && edits.len() == 1;
        let Some(deletion) =
            edits.pop_if(|it| may_be_absent && it.operation == EditOperation::Delete)
        else {
            return Ok(self.candidate()?.change(edits).await?);
        };

        if self.candidate()?.remove(deletion).await? == Removal::Absent {
            self.console.print(junos::NOT_FOUND);
        }
        Ok(())
    }

    pub(super) async fn exit(&mut self) -> ShellResult {
        if self.configuring.is_none() {
            return Err(ShellStop::Exit);
        }
        if self.candidate.has_changes() {
            if self.console.screen.is_none() {
                return Err(
                    ShellError::new("there are changes: commit or discard them first").into()
                );
            }
            if self.speaks_junos {
                self.console.print("The changes are discarded.");
            } else if !self.agrees("Discard the changes?").await? {
                return Ok(());
            }
        }
        self.discard()?;
        self.has_edits_of_driver = false;
        self.suspend().await
    }

    /// Leaves the configuration mode. The next `configure` of this session has the same candidate.
    pub(super) async fn suspend(&mut self) -> ShellResult {
        let left = self.configuring.take();
        if self.candidate.has_changes() {
            self.console.print(
                "The changes are not committed. This session keeps them for its next `configure`.",
            );
        } else {
            // The next `configure` must not begin with the changes of a commit that is undone later.
            self.candidate.discard();
        }
        if left.is_some_and(|it| it.is_exclusive) {
            self.request(Request::Unlock { target: Datastore::Running }).await?;
        }
        Ok(())
    }

    /// Removes all edits. The next command makes the candidate follow running.
    pub(super) fn discard(&mut self) -> ShellResult {
        self.candidate()?.discard();
        self.console.memory.set_usage(0, false);
        Ok(())
    }

    /// Takes back the changes of this session's confirmed commit if that is undone, and says so.
    pub(super) async fn take_back_undone(&mut self) {
        if self.candidate.take_back_undone().await {
            self.console.print(
                "Note: the changes of the undone commit are in the candidate again: `compare` shows them, and `discard` drops them.",
            );
        }
    }

    pub(super) async fn copy(&mut self, copy: EntryCopy) -> ShellResult {
        if !self.candidate()?.copy_entry(copy).await? {
            self.complain(
                "warning: the copy lacks what the access rules hide from this user".to_owned(),
            );
        }
        Ok(())
    }

    pub(super) async fn update(&mut self) -> ShellResult {
        self.candidate()?.update().await?;
        let revision = self.candidate.base();
        self.console.print(&format!("The changes are based on revision {revision} now."));
        Ok(())
    }

    pub(super) async fn rollback(&mut self, name: RevisionName) -> ShellResult {
        let revision = self.candidate()?.roll_back(name).await.map_err(|mut error| {
            if error.is(AppTag::MemoryFull) {
                "this node has too little memory to prepare this: `quorate cluster rollback` needs less"
                    .clone_into(&mut error.message);
            }
            error
        })?;
        if !self.candidate.has_changes() {
            self.console.print(&format!("Revision {revision} equals running. A confirmation counts as a commit: see `run show history`."));
            return Ok(());
        }
        self.console.print(&format!(
            "The changes lead back to revision {revision}: see `compare`, then `commit`."
        ));
        Ok(())
    }

    pub(super) async fn commit(
        &mut self,
        kind: TransactionKind,
        comment: Option<String>,
    ) -> ShellResult {
        let cluster = self.session.check(kind.operation()).await?;
        if kind != TransactionKind::Check
            && cluster.confirmed.is_none()
            && self.awaited.take().is_some()
        {
            self.session.log_refusal(kind.operation(), ErrorTag::OperationFailed);
            return Err(self.too_late().into());
        }
        let has_edits = self.candidate()?.bytes() > 0 || self.has_edits_of_driver;
        let has_changes = self.candidate.has_changes();
        let persist = new_persist_id().map_err(SessionEndReason::from)?;
        let awaited = self.awaited.clone().filter(|_| kind != TransactionKind::Check);
        let may_end = awaited.map_or_else(|| MayEnd::Family(FAMILY.to_owned()), MayEnd::Only);
        let transaction = Transaction {
            kind,
            comment,
            persist: persist.clone(),
            may_end,
            ..Transaction::default()
        };
        self.console.flush().await?;
        let result = self.candidate.transact(transaction).await;
        let accepted = match self.accepted(result) {
            Err(ShellStop::Refused(errors)) => {
                let has = |tag| errors.iter().any(|it| it.is(tag));
                if has(AppTag::Conflict) {
                    self.report_pending_commit();
                } else if has(AppTag::OutcomeUnknown)
                    && matches!(kind, TransactionKind::Confirmed { .. })
                {
                    self.awaited = Some(persist);
                }
                return Err(ShellStop::Refused(
                    errors.into_iter().map(|it| self.reworded(it)).collect(),
                ));
            }
            result => result?,
        };
        let revision = accepted.revision.filter(|_| has_changes && kind != TransactionKind::Cancel);
        if let Some(revision) = revision {
            self.console.print(&format!("Committed as revision {revision}."));
            Box::pin(self.await_other_member(revision, accepted.unapplied.as_ref())).await;
        }
        match kind {
            TransactionKind::Check | TransactionKind::Validate => {
                self.console.print("The changes are valid.")
            }
            TransactionKind::Cancel => self.console.print("The commit is rolled back."),
            TransactionKind::Confirmed { timeout_s } => {
                let at = WallTime(clock::wall().0.saturating_add(u64::from(timeout_s) * 1000))
                    .date_and_time();
                self.console.print(&format!("Unconfirmed changes will be rolled back at {at}."));
                self.console.print("To confirm it, enter `commit` here or on any other member.");
            }
            TransactionKind::Commit if accepted.confirms => {
                self.console.print("The commit that waited for confirmation is confirmed.");
            }
            TransactionKind::Commit if revision.is_some() => {}
            TransactionKind::Commit if has_edits => {
                self.console.print("The changes have no effect.")
            }
            // A script that confirms too late must not succeed.
            TransactionKind::Commit => return Err(ShellError::new(NOTHING_TO_COMMIT).into()),
        }
        if kind != TransactionKind::Check {
            self.has_edits_of_driver = false;
            self.awaited = matches!(kind, TransactionKind::Confirmed { .. }).then_some(persist);
        }
        Ok(())
    }

    fn too_late(&self) -> ShellError {
        let mut message = TOO_LATE.to_owned();
        if self.candidate.has_changes() {
            message += ". To commit what `compare` shows, repeat the command";
        }
        ShellError::new(message)
    }

    /// Replaces advice for NETCONF clients by advice for this command line.
    fn reworded(&mut self, error: RequestError) -> RequestError {
        let base = self.candidate.base();
        let pending = self.session.service().cluster().confirmed.clone();
        let message = match (error.own_tag(), pending) {
            (Some(AppTag::Conflict), _) => format!(
                "another commit has changed this since revision {base}: `update` keeps your values, and `discard` drops them"
            ),
            (Some(AppTag::ConfirmedCommitPending), Some(pending)) => pending_text(&pending),
            _ if error.cause == Some(Cause::NotSaved) => {
                self.awaited = None;
                format!("{}. The next commit of a change saves it too", error.message)
            }
            (Some(AppTag::OutcomeUnknown), _) => format!(
                "{} (`run request get-outcome transaction-id ID`). If it was, `discard` the changes here before you go on",
                error.message
            ),
            (Some(AppTag::UnknownPersistId), pending) => {
                self.awaited = None;
                pending.map_or(TOO_LATE.to_owned(), |it| {
                    format!("{TOO_LATE}. Now {}", pending_text(&it))
                })
            }
            _ => return error,
        };
        RequestError { message, ..error }
    }

    pub(super) fn report_pending_commit(&mut self) {
        if let Some(pending) = &self.session.service().cluster().confirmed {
            self.console.print(&format!("Note: {}.", pending_text(pending)));
        }
    }
}

fn pending_text(PendingCommit { owner, family, remaining_s, .. }: &PendingCommit) -> String {
    let way = if family.as_deref() == Some(FAMILY) {
        "This user, or an administrator without changes, ends it with `commit` or `commit cancel`"
    } else {
        "Its client must end it, or it is rolled back at its timeout"
    };
    let left = remaining_s.map(|seconds| format!(". {seconds} s are left")).unwrap_or_default();
    format!("a commit of {owner} waits for confirmation. {way}{left}")
}

fn new_persist_id() -> std::io::Result<String> {
    let random = u128::from_le_bytes(random::bytes()?);
    Ok(format!("{FAMILY}-{random:032x}"))
}
