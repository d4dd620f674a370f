//! The first state of a new lineage, after a takeover or a restore (PROTOCOL T5, T6).

use crate::replication::apply::candidate::roll_back_candidate;
use crate::replication::limits::{FOLLOWER_TOKEN_S, REVISION_JUMP};
use crate::replication::state::validators::forget_removed_members_validators;
use crate::replication::state::web_logins::withdraw_cookie_key;
use crate::replication::state::{HistoryRecord, Member, State, Token};
use crate::rules::{Rule, Rules};
use quorate_model::base::ids::{Digest, Incarnation, Revision};
use quorate_model::base::time::WallTime;
use quorate_model::datastore::etag_revisions::EtagRevisions;
use quorate_model::yang::schema::Schema;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

/// The decision of an operator that one member goes on alone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Takeover {
    pub survivor: Incarnation,
    pub name: SmolStr,
    pub user: SmolStr,
    pub at: WallTime,
    /// The line for the commit history.
    pub comment: String,
    /// A random number, from which the new revision follows.
    pub random: u64,
    #[serde(default)]
    pub followers: Vec<Follower>,
    /// The missing partner, if a card of a pair has taken over automatically (PROTOCOL P10).
    #[serde(default)]
    pub absent_partner: Option<SmolStr>,
}

/// A member that was connected to the survivor, and joins it by itself (PROTOCOL T9).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Follower {
    /// The digest of its token.
    pub(crate) token: Digest,
    pub(crate) is_learner: bool,
}

impl Takeover {
    /// Returns the state in which the survivor is the only member. The node-local data of the others
    /// stay. All locks end, and a commit that was not confirmed is undone.
    pub(crate) fn first_state(&self, mut state: State, schema: &Schema, rules: Rules) -> State {
        // The last entries of the survivor can contain its own removal.
        let survivor = state.member(self.survivor).cloned();
        let mut survivor =
            survivor.unwrap_or_else(|| Member::joining(self.survivor, &self.name, ""));
        survivor.role.stays_learner = false;
        state.members = vec![survivor];
        forget_removed_members_validators(&mut state);
        state.voting_site = None;
        state.applied_requests = state
            .applied_requests
            .iter()
            .filter(|it| it.incarnation == self.survivor)
            .copied()
            .collect();
        state.release_sessions(|_| true);
        state.host_keys = state.host_keys.filter(|_| rules.hold(Rule::HostKeysStay));
        if rules.hold(Rule::CookieKeyEnds) {
            withdraw_cookie_key(&mut state);
        }
        // The lost members know the digests of the earlier tokens.
        let expires = WallTime(self.at.0.saturating_add(FOLLOWER_TOKEN_S * 1000));
        let token =
            |it: &Follower| Token { is_learner: it.is_learner, ..Token::new(it.token, expires) };
        state.tokens = self.followers.iter().map(token).collect();
        let undone_running = state.running.clone();
        let undone = state.undo_confirmed();
        let running = undone.as_ref().map_or(&state.running, |undone| &undone.base).clone();
        // Revision 0 means that there is no configuration yet.
        if state.revision != Revision(0) {
            let steps =
                if rules.hold(Rule::RevisionsJump) { self.random % REVISION_JUMP } else { 0 };
            let (next, _) = state.push_revision(running, 0);
            state.revision = Revision(next.0.saturating_add((steps + 1) * REVISION_JUMP));
        }
        if let Some(undone) = &undone {
            roll_back_candidate(&mut state, undone, &undone_running, schema);
        }
        state.etag_revisions = EtagRevisions::since(state.revision);
        state.event_time = state.event_time.followed_by(self.at);
        state.push_history(HistoryRecord {
            number: 0,
            revision: state.revision,
            txid: None,
            session: None,
            user: self.user.clone(),
            at: self.at,
            origin: self.name.clone(),
            comment: Some(self.comment.clone()),
            message_id: None,
        });
        state
    }
}
