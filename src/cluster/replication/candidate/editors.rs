//! The sessions whose edits are in a candidate.

use crate::replication::limits::EDITORS_MAX;
use quorate_model::base::ids::SessionKey;
use quorate_model::base::time::WallTime;
use quorate_model::state::view::Blocker;
use quorate_model::state::view::candidate_editors::CandidateChanges;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use std::sync::Arc;

/// The first editors of a candidate, in the order of their first edits.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Editors(Arc<Vec<Editor>>);

/// A session and its first edit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Editor {
    pub(crate) session: SessionKey,
    pub(crate) user: SmolStr,
    /// The name of its member, which may be removed before the edit ends.
    pub(crate) member: SmolStr,
    pub(crate) at: WallTime,
}

impl Editors {
    /// Records an edit.
    pub(crate) fn add(&mut self, editor: Editor) {
        let is_known = self.0.iter().any(|known| known.session == editor.session);
        if !is_known && self.0.len() < EDITORS_MAX {
            Arc::make_mut(&mut self.0).push(editor);
        }
    }

    pub(crate) fn sessions(&self) -> impl Iterator<Item = SessionKey> {
        self.0.iter().map(|editor| editor.session)
    }

    /// Returns the form for errors and for the status.
    pub(crate) fn changes_at(&self, now: WallTime) -> CandidateChanges {
        let describe = |editor: &Editor| Blocker {
            session: editor.session.id,
            user: editor.user.to_string(),
            member: editor.member.to_string(),
            since: Some(editor.at),
        };
        CandidateChanges { editors: self.0.iter().map(describe).collect(), local_member: None, now }
    }
}
