//! The fixture for tests: the member `n1`, which is connected to `n2` and `n3`.

use super::ShareContext;
use crate::agent::effects::{Effects, ToPeer};
use crate::agent::event::Answer;
use crate::raft::ConfState;
use crate::replication::message::PeerMessage;
use crate::replication::message::shared::SharedMessage;
use crate::replication::state::{Member, State};
use crate::rules::Rules;
use quorate_model::base::ids::Incarnation;
use quorate_model::base::time::Timestamp;
use quorate_model::yang::tree::{Seed, Tree};
use std::collections::BTreeSet;

pub(super) struct Fixture {
    pub(super) now: Timestamp,
    pub(super) conf: ConfState,
    pub(super) state: State,
    pub(super) connected: BTreeSet<Incarnation>,
    effects: Effects,
    view_is_stale: bool,
}

impl Fixture {
    pub(super) fn new() -> Self {
        let mut state = State::new(Tree::empty(Seed(1)));
        let member = |id| Member::joining(Incarnation(id), &format!("n{id}"), "");
        state.members = (1..=3).map(member).collect();
        state.next_incarnation = 4;
        let connected = [2, 3].map(Incarnation).into();
        Self {
            now: Timestamp(0),
            conf: ConfState::default(),
            state,
            connected,
            effects: Effects::default(),
            view_is_stale: false,
        }
    }

    pub(super) fn ctx(&mut self) -> ShareContext<'_> {
        ShareContext {
            now: self.now,
            own_id: Incarnation(1),
            boot: 1,
            should_resend: true,
            is_standalone: false,
            capacity: usize::MAX,
            conf: &self.conf,
            state: &self.state,
            connected: &self.connected,
            rules: Rules::default(),
            effects: &mut self.effects,
            view_is_stale: &mut self.view_is_stale,
        }
    }

    /// Returns the messages since the last call, with their receivers.
    pub(super) fn sent(&mut self) -> Vec<(u64, SharedMessage)> {
        let shared = |ToPeer { to, message }| match message {
            PeerMessage::Shared(message) => (to.0, *message),
            other => panic!("{other:?}"),
        };
        self.effects.sends.drain(..).map(shared).collect()
    }

    /// Returns a word for each answer since the last call. That of an error is its app-tag or its tag.
    pub(super) fn answers(&mut self) -> Vec<String> {
        let word = |(_, answer)| match answer {
            Answer::Ok => "ok".to_owned(),
            Answer::Shared(_) => "shared".to_owned(),
            Answer::Errors(errors) => match &errors[0].app_tag {
                Some(app_tag) => app_tag.replace("quorate:", ""),
                None => format!("{:?}", errors[0].tag),
            },
            other => panic!("{other:?}"),
        };
        self.effects.answers.drain(..).map(word).collect()
    }
}
