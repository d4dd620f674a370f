//! The configuration mode. The session has a candidate of its own, which the agent sees only when it is
//! checked or committed.

use super::console::Typed;
use super::{ShellResult, ShellSession, ShellStop};
use crate::base::ids::Revision;
use crate::base::limits::{SHELL_EDITS_BYTES_MAX, SHORT_EDIT_NODES};
use crate::base::time::WallTime;
use crate::datastore::candidate::Candidate;
use crate::datastore::edit::Edit;
use crate::io::session::Ending;
use crate::io::{clock, random};
use crate::management::access::conceal;
use crate::management::editing::{clears_list, edit_back, edit_of, edited, updated};
use crate::management::error::{ErrorTag, RequestError};
use crate::management::path_edit::PathEdit;
use crate::management::request::{
    Datastore, Request, RevisionName, SHELL_PERSIST_PREFIX, Transaction, TransactionKind,
    UNKNOWN_PERSIST_ID,
};
use crate::management::view::{PendingCommit, View};
use crate::nacm::rights::Rights;
use crate::shell::{ShellFault, junos};
use crate::yang::path::InstancePath;
use crate::yang::schema::Schema;
use crate::yang::tree::Tree;
use std::sync::Arc;

const TOO_LATE: &str = "the last commit of this session was confirmed, extended or rolled back \
    meanwhile: see `run show history`";

/// The state of the configuration mode.
pub(super) struct Configuring {
    pub(super) candidate: Candidate,
    /// The place at which the paths of commands begin.
    pub(super) level: InstancePath,
    is_exclusive: bool,
    /// The size of the edits in the candidate, and its limit.
    pub(super) bytes: usize,
    pub(super) bytes_max: usize,
}

impl Configuring {
    pub(super) fn has_changes(&self) -> bool {
        self.candidate.is_modified()
    }

    /// Takes the newest revision as the base, unless there are changes.
    pub(super) fn follow(&mut self, schema: &Schema, view: &View) -> Result<(), ShellFault> {
        if self.candidate.base_revision() != Revision(view.cluster.revision) {
            self.candidate.forget_idle_edits(schema);
        }
        if self.candidate.footprint().is_empty() {
            self.candidate = unedited(view)?;
        }
        Ok(())
    }
}

/// Returns a candidate that equals running.
fn unedited(view: &View) -> Result<Candidate, ShellFault> {
    // The view then has the content of another revision, which a commit would bring back.
    if view.cluster.before_unconfirmed.is_some() {
        return Err(ShellFault::new(
            "this node uses an earlier revision for now: see `show cluster`",
        ));
    }
    Ok(Candidate::new(Revision(view.cluster.revision), &view.running))
}

/// Removes from an error what the user may not read. A rollback can name such data, too.
fn shown(mut error: RequestError, rights: Option<&Rights>) -> RequestError {
    let Some(rights) = rights else { return error };
    if error.tag == ErrorTag::AccessDenied {
        error.path.iter_mut().for_each(|path| path.0.truncate(rights.readable_steps(path)));
    }
    conceal(&mut error, rights);
    error
}

impl ShellSession<'_> {
    pub(super) fn configuring(&mut self) -> ShellResult<&mut Configuring> {
        self.configuring.as_mut().ok_or_else(|| ShellFault::new("enter `configure` first").into())
    }

    pub(super) async fn configure(&mut self, is_exclusive: bool) -> ShellResult {
        let (view, _) = self.begin("edit-config").await?;
        if is_exclusive {
            let pending = view.cluster.confirmed.as_ref();
            if let Some(pending) = pending.filter(|it| it.owner.session != self.key.id) {
                return Err(ShellFault::new(pending_text(pending)).into());
            }
            self.request(Request::Lock { target: Datastore::Running }).await?;
        }
        let (candidate, bytes) =
            self.suspended.take().map(|it| (it.candidate, it.bytes)).unwrap_or_default();
        self.configuring = Some(Configuring {
            candidate,
            level: InstancePath::default(),
            is_exclusive,
            bytes,
            bytes_max: SHELL_EDITS_BYTES_MAX,
        });
        if self.speaks_junos {
            self.console.print(junos::ENTERING);
        }
        if self.console.screen.is_some() {
            self.tell_of_pending_commit();
        }
        Ok(())
    }

    pub(super) async fn exit(&mut self) -> ShellResult {
        let Some(configuring) = &self.configuring else { return Err(ShellStop::Exit) };
        if configuring.has_changes() {
            if self.console.screen.is_none() {
                return Err(
                    ShellFault::new("there are changes: commit or discard them first").into()
                );
            }
            let answer = self.console.read_line("Discard the changes? [yes/no] ", false).await?;
            let Typed::Line(word) = answer else { return Ok(()) };
            match word.trim() {
                "y" | "yes" => {}
                "n" | "no" => return Ok(()),
                // The error stops pasted text, whose next line was taken for the answer.
                _ => return Err(ShellFault::new("the answer must be yes or no").into()),
            }
        }
        self.discard()?;
        self.suspend().await
    }

    /// Leaves the configuration mode. The next `configure` of this session has the same candidate.
    pub(super) async fn suspend(&mut self) -> ShellResult {
        self.suspended = self.configuring.take();
        if self.suspended.as_ref().is_some_and(Configuring::has_changes) {
            self.console.print(
                "The changes are not committed. This session keeps them for its next `configure`.",
            );
        }
        if self.suspended.as_ref().is_some_and(|it| it.is_exclusive) {
            self.request(Request::Unlock { target: Datastore::Running }).await?;
        }
        Ok(())
    }

    /// Removes all edits. The next command makes the candidate follow running.
    pub(super) fn discard(&mut self) -> ShellResult {
        self.keep(Candidate::default(), 0)
    }

    fn keep(&mut self, candidate: Candidate, bytes: usize) -> ShellResult {
        let configuring = self.configuring()?;
        (configuring.candidate, configuring.bytes) = (candidate, bytes);
        self.console.memory.hold(bytes, false);
        Ok(())
    }

    pub(super) async fn change(&mut self, edits: Vec<PathEdit>) -> ShellResult {
        let (view, rights) = self.begin("edit-config").await?;
        let (candidate, schema) = (self.configuring()?.candidate.clone(), Arc::clone(self.schema));
        let clears = edits.iter().any(|edit| clears_list(&schema, edit));
        let visible = if clears {
            self.readable(&view, rights.as_ref(), candidate.tree().clone()).await?
        } else {
            Tree::default()
        };
        let is_short =
            !clears && edits.len() <= SHORT_EDIT_NODES && edits.iter().all(PathEdit::is_short);
        let combine = move || edit_of(&schema, &visible, edits);
        let edit = if is_short {
            combine()
        } else {
            self.sessions.work(self.access.client(), combine).await
        };
        let earlier_bytes = self.configuring()?.bytes;
        self.apply(candidate, earlier_bytes, edit?, rights).await
    }

    /// Makes the result of an edit the candidate of the session.
    pub(super) async fn apply(
        &mut self,
        candidate: Candidate,
        earlier_bytes: usize,
        edit: Edit,
        rights: Option<Arc<Rights>>,
    ) -> ShellResult {
        let user = Arc::from(&*self.access.client().identity.user);
        let request = Request::EditData { target: Datastore::Candidate, edit };
        let edit = self
            .sessions
            .hash_passwords(&user, request)
            .await?
            .edit_mut()
            .map(std::mem::take)
            .unwrap_or_default();
        let limits = rights.clone();
        let done = self.access.compute(move |sessions, steps| {
            let result = edited(
                |it| it.edit(&sessions.server.schema, &edit),
                &candidate,
                &edit,
                limits.as_deref(),
                steps,
            )?;
            Ok(result.map(|candidate| (candidate, earlier_bytes + edit.bytes())))
        });
        let done = done.await;
        self.accept(done, rights)
    }

    /// Keeps an edited candidate, unless its edits take too many bytes.
    fn accept(
        &mut self,
        done: Result<(Candidate, usize), RequestError>,
        rights: Option<Arc<Rights>>,
    ) -> ShellResult {
        let (candidate, bytes) =
            self.noted(done).map_err(|error| shown(error, rights.as_deref()))?;
        if bytes > self.configuring()?.bytes_max {
            let limit = self.configuring()?.bytes_max >> 20;
            return Err(ShellFault::new(format!(
                "the changes would take more than {limit} MiB: commit them in parts, or use NETCONF"
            ))
            .into());
        }
        self.keep(candidate, bytes)
    }

    pub(super) async fn update(&mut self) -> ShellResult {
        let (view, rights) = self.begin("edit-config").await?;
        let (newest, schema) = (unedited(&view)?, Arc::clone(self.schema));
        let Configuring { candidate, bytes, .. } = self.configuring()?;
        let (own, bytes, revision) = (candidate.clone(), *bytes, newest.base_revision());
        let update = move || updated(&schema, &own, revision, newest.tree());
        let candidate = self
            .sessions
            .work(self.access.client(), update)
            .await
            .map_err(|error| shown(error, rights.as_deref()))?;
        self.console.print(&format!("The changes are based on revision {revision} now."));
        self.keep(candidate, bytes)
    }

    pub(super) async fn rollback(&mut self, name: RevisionName) -> ShellResult {
        let (revision, earlier) = self.sessions.earlier(&mut self.access, name).await?;
        let (view, rights) = self.begin("edit-config").await?;
        let (newest, schema) = (unedited(&view)?, Arc::clone(self.schema));
        let edit = self
            .sessions
            .work(self.access.client(), move || edit_back(&schema, &view.running, earlier))
            .await;
        let edit = edit.map_err(|error| shown(error, rights.as_deref()))?;
        let limits = rights.clone();
        let done = self.access.compute(move |sessions, steps| {
            let result = edited(
                |it| it.restore(&sessions.server.schema, &edit),
                &newest,
                &edit,
                limits.as_deref(),
                steps,
            )?;
            Ok(result.map(|candidate| (candidate, edit.bytes())))
        });
        let done = done.await;
        self.accept(done, rights)?;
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
        let (view, _) = self.begin(kind.operation()).await?;
        if kind != TransactionKind::Check
            && view.cluster.confirmed.is_none()
            && self.awaited.take().is_some()
        {
            return Err(ShellFault::new(TOO_LATE).into());
        }
        let Configuring { candidate, bytes, .. } = self.configuring()?;
        let (candidate, has_edits) = (candidate.clone(), *bytes > 0);
        let (base, has_changes) = (candidate.base_revision(), candidate.is_modified());
        let random = u128::from_le_bytes(random::bytes().map_err(Ending::from)?);
        let persist = format!("{SHELL_PERSIST_PREFIX}{random:032x}");
        let awaited = self.awaited.clone().filter(|_| kind != TransactionKind::Check);
        let transaction =
            Transaction { candidate, kind, comment, persist: persist.clone(), awaited };
        let output = match self.request(Request::Transact(Box::new(transaction))).await {
            Err(ShellStop::Refused(errors)) => {
                let has = |tag| errors.iter().any(|it| it.app_tag.as_deref() == Some(tag));
                if has("quorate:conflict") {
                    self.tell_of_pending_commit();
                } else if has("quorate:outcome-unknown")
                    && matches!(kind, TransactionKind::Confirmed { .. })
                {
                    self.awaited = Some(persist);
                }
                return Err(ShellStop::Refused(
                    errors.into_iter().map(|it| self.reworded(it, base)).collect(),
                ));
            }
            result => result?,
        };
        let value =
            |wanted| output.iter().find(|(name, _)| *name == wanted).map(|(_, value)| value);
        let revision = value("revision").filter(|_| has_changes);
        if let Some(revision) = revision {
            self.console.print(&format!("Committed as revision {revision}."));
        }
        match kind {
            TransactionKind::Check => self.console.print("The changes are valid."),
            TransactionKind::Cancel => self.console.print("The commit is rolled back."),
            TransactionKind::Confirmed { timeout_s } => {
                let at = WallTime(clock::wall().0.saturating_add(u64::from(timeout_s) * 1000))
                    .date_and_time();
                self.console.print(&format!("Unconfirmed changes will be rolled back at {at}."));
                self.console.print("To confirm it, enter `commit` here or on any other member.");
            }
            TransactionKind::Commit if value("confirms").is_some() => {
                self.console.print("The commit that waited for confirmation is confirmed.");
            }
            TransactionKind::Commit if revision.is_some() => {}
            TransactionKind::Commit if has_edits => {
                self.console.print("The changes have no effect.")
            }
            // A script that confirms too late must not succeed.
            TransactionKind::Commit => {
                return Err(ShellFault::new("there is nothing to commit or to confirm").into());
            }
        }
        if kind != TransactionKind::Check {
            self.awaited = matches!(kind, TransactionKind::Confirmed { .. }).then_some(persist);
        }
        if matches!(kind, TransactionKind::Check | TransactionKind::Cancel) {
            Ok(())
        } else {
            self.discard()
        }
    }

    /// Replaces advice for NETCONF clients by advice for this command line.
    fn reworded(&mut self, error: RequestError, base: Revision) -> RequestError {
        let pending = self.sessions.agent.view().cluster.confirmed.clone();
        let message = match (error.app_tag.as_deref(), pending) {
            (Some("quorate:conflict"), _) => format!(
                "another commit has changed this since revision {base}: `update` keeps your values, and `discard` drops them"
            ),
            (Some("quorate:confirmed-commit-pending"), Some(pending)) => pending_text(&pending),
            (Some("quorate:outcome-unknown"), _) => format!(
                "{} (`run request get-outcome transaction-id ID`). If it was, `discard` the changes here before you go on",
                error.message
            ),
            (_, pending) if error.message.starts_with(UNKNOWN_PERSIST_ID) => {
                self.awaited = None;
                pending.map_or(TOO_LATE.to_owned(), |it| {
                    format!("{TOO_LATE}. Now {}", pending_text(&it))
                })
            }
            _ => return error,
        };
        RequestError { message, ..error }
    }

    pub(super) fn tell_of_pending_commit(&mut self) {
        if let Some(pending) = &self.sessions.agent.view().cluster.confirmed {
            self.console.print(&format!("Note: {}.", pending_text(pending)));
        }
    }
}

fn pending_text(PendingCommit { owner, is_of_shell, .. }: &PendingCommit) -> String {
    let way = if *is_of_shell {
        "This user, or an administrator without changes, ends it with `commit` or `commit cancel`"
    } else {
        "Its client must end it, or it is rolled back at its timeout"
    };
    format!("a commit of {owner} waits for confirmation. {way}")
}
