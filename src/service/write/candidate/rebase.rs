//! Decides when a private candidate takes a newer revision of running as its base.
//!
//! A value counts as written even if running already had it. So a candidate without changes can
//! still conflict with running, and must not drop such a value behind the back of its client.

use super::{PrivateCandidate, unedited};
use quorate_model::base::ids::Revision;
use quorate_model::request::error::RequestError;
use quorate_model::state::view::View;
use quorate_model::yang::tree::Tree;
use std::sync::Arc;

/// The time for which a private candidate exists.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Lifetime {
    /// It keeps the base of its first edit.
    Request,
    /// It follows running while it has no changes.
    Session,
}

/// The treatment of written values that others have changed since.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Overwritten {
    /// The candidate keeps its base, so that its commit reports the conflict.
    Keep,
    /// The candidate takes the new values, because its client is about to see them.
    Yield,
}

/// How much of a candidate a client reads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    Full,
    Part,
}

impl PrivateCandidate<'_> {
    /// Returns the new candidate for use in many requests.
    pub(crate) fn for_session(self) -> Self {
        Self { lifetime: Lifetime::Session, ..self }
    }

    /// Returns the readable content for a user who has asked to see it.
    pub(crate) async fn show(&mut self, extent: Extent) -> Result<Tree, RequestError> {
        let (view, access) = self.session.authorize_newest("get-config").await?;
        self.resume()?;
        let content = self.content_to_show(&view, extent).await?;
        self.recorded_read(&access, &content).await
    }

    /// Returns the content for a read. Without changes, that is running. A client that reads only a
    /// part may not notice that others have overwritten its values, so these still count.
    pub(super) async fn content_to_show(
        &mut self,
        view: &View,
        extent: Extent,
    ) -> Result<Tree, RequestError> {
        let overwritten = match extent {
            Extent::Full => Overwritten::Yield,
            Extent::Part => Overwritten::Keep,
        };
        self.follow(view, overwritten).await?;

        if self.candidate.equals_base() {
            return Ok(unedited(view, &self.scope)?.tree().clone());
        }
        Ok(self.candidate.tree().clone())
    }

    /// Takes running in `view` as the base, unless the candidate has changes.
    pub(super) async fn follow(
        &mut self,
        view: &View,
        overwritten: Overwritten,
    ) -> Result<(), RequestError> {
        if self.candidate.footprint().is_empty() {
            self.candidate = unedited(view, &self.scope)?;
            return Ok(());
        }

        let revision = Revision(view.cluster.revision);
        if self.lifetime == Lifetime::Request || self.base() == revision {
            return Ok(());
        }

        self.candidate.drop_noop_edits(self.session.schema());
        if !self.candidate.equals_base() {
            return Ok(());
        }

        let schema = Arc::clone(self.session.schema());
        let own = self.candidate.clone();
        let newest = unedited(view, &self.scope)?;
        let rebase = move || match (own.moved_to(&schema, revision, newest.tree()), overwritten) {
            (Ok(moved), _) => moved,
            (Err(_), Overwritten::Keep) => own,
            (Err(_), Overwritten::Yield) => own.yielding_to(&schema, revision, newest.tree()),
        };
        self.candidate = Box::pin(self.session.work(rebase)).await;
        Ok(())
    }
}
