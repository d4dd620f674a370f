//! The edits of a private candidate whose content may be an export.

use super::PrivateCandidate;
use crate::policy::incoming::{Admitted, Incoming};
use crate::policy::restore::replaces;
use crate::service::authorization::access::Authorized;
use crate::service::write::restoring::restore_context;
use quorate_model::datastore::edit::Edit;
use quorate_model::request::error::RequestError;
use quorate_model::request::export_mark::ExportMarks;
use quorate_model::request::operations::Datastore;
use quorate_model::yang::schema::NodeId;

impl PrivateCandidate<'_> {
    /// Makes an edit of the kind that `<edit-config>` has.
    pub(crate) async fn edit(&mut self, edit: Incoming<Edit>) -> Result<(), RequestError> {
        self.edit_admitted(self.admit(edit)?).await
    }

    /// Replaces the whole content. Data that the user cannot read are in no export, so they stay.
    #[cfg(feature = "gnmi")]
    pub(crate) async fn replace(&mut self, edit: Incoming<Edit>) -> Result<(), RequestError> {
        self.replace_admitted(self.admit(edit)?).await
    }

    /// Empties the readable part of these top-level nodes, and makes an edit.
    #[cfg(feature = "gnmi")]
    pub(crate) async fn replace_tops(
        &mut self,
        tops: Vec<NodeId>,
        edit: Incoming<Edit>,
    ) -> Result<(), RequestError> {
        let edit = self.admit(edit)?;
        let (_, access) = self.begin("edit-config").await?;
        Box::pin(self.add_narrowed(access, edit, tops)).await
    }

    /// Checks the marks of an export whose content follows in calls of `change`.
    pub(crate) fn announce(&self, marks: ExportMarks) -> Result<(), RequestError> {
        self.admit(Incoming::new((), marks)).map(drop)
    }

    /// Admits content for the followed view.
    pub(super) fn admit<T>(&self, incoming: Incoming<T>) -> Result<Admitted<T>, RequestError> {
        self.session.admit(incoming, self.member())
    }

    pub(super) async fn edit_admitted(&mut self, edit: Admitted<Edit>) -> Result<(), RequestError> {
        let (_, access) = self.begin("edit-config").await?;
        // The extra byte makes even an empty edit count.
        self.add_admitted(access, edit, self.bytes + 1).await
    }

    pub(super) async fn replace_admitted(
        &mut self,
        edit: Admitted<Edit>,
    ) -> Result<(), RequestError> {
        let (_, access) = self.begin("edit-config").await?;
        if access.rights().is_some() {
            return Box::pin(self.add_narrowed(access, edit, Vec::new())).await;
        }
        self.add_admitted(access, edit, 1).await
    }

    /// Adds an edit as it is, unless it replaces data by a partial export.
    pub(super) async fn add_admitted(
        &mut self,
        access: Authorized,
        edit: Admitted<Edit>,
        earlier_bytes: usize,
    ) -> Result<(), RequestError> {
        if edit.partial.is_some() && replaces(&edit.content) {
            return Box::pin(self.add_narrowed(access, edit, Vec::new())).await;
        }
        self.add(access, edit.content, earlier_bytes).await
    }

    /// Checks the deletions in the candidate as if this export had made them.
    pub(super) async fn check_deletions(
        &mut self,
        export: Admitted<Edit>,
    ) -> Result<(), RequestError> {
        let (_, access) = self.begin("edit-config").await?;
        let base = self.candidate.base().clone();
        let wanted = self.readable(&access, self.candidate.tree()).await?;

        let restore =
            restore_context(self.session, &access, Datastore::Candidate, base, export.partial)
                .await?;
        self.session.work(move || restore.check_deletions(&export.content, &wanted)).await
    }

    /// Adds the effect that a replacement has on the readable data.
    async fn add_narrowed(
        &mut self,
        access: Authorized,
        edit: Admitted<Edit>,
        cleared: Vec<NodeId>,
    ) -> Result<(), RequestError> {
        let content = self.candidate.tree().clone();
        let mut restore =
            restore_context(self.session, &access, Datastore::Candidate, content, edit.partial)
                .await?;
        restore.cleared = cleared;
        let narrowed = self.session.work(move || restore.narrowed(&edit.content)).await?;

        self.add(access.clone(), narrowed, self.bytes + 1).await?;
        self.touch_readable(&access);
        Ok(())
    }
}
