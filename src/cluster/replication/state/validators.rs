//! The registered validators of all members, and those that an operator has released, so that they
//! block no commit (PROTOCOL L19, L21).

use super::{Member, State};
use crate::replication::apply::{Applied, Effect, add_history_note, deduplicate};
use crate::replication::entry::RequestHeader;
use quorate_model::base::cluster::validators::{KnownValidators, ValidatorOptions};
use quorate_model::base::ids::{Incarnation, TxId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The validators of all members. They outlast the boots of their member.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Validators(BTreeMap<Incarnation, MemberValidators>);

/// The validators of one member.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MemberValidators {
    pub(crate) registered: KnownValidators,
    /// The released applications, each with the request that has released it last.
    pub(crate) released: BTreeMap<String, TxId>,
}

/// A change of `State::validators`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ValidatorChange {
    /// The origin of the request updates its own record.
    Update(ValidatorUpdate),
    /// An operator releases an application on all members.
    Release { name: String, may_release_required: bool },
}

/// The difference between the validators of a member and its record in the log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ValidatorUpdate {
    /// A validator without options is withdrawn.
    pub(crate) registered: Vec<(String, Option<ValidatorOptions>)>,
    /// The applications that were released on this member before the log could record that.
    pub(crate) released: Vec<String>,
    /// The applications that are no longer released. A later release, with another `TxId`, stays.
    pub(crate) ended_releases: Vec<(String, TxId)>,
}

impl Validators {
    pub(crate) fn on_member(&self, member: Incarnation) -> &MemberValidators {
        static NONE: MemberValidators =
            MemberValidators { registered: BTreeMap::new(), released: BTreeMap::new() };
        self.0.get(&member).unwrap_or(&NONE)
    }

    /// Returns whether a member has an application that can block a commit.
    pub(crate) fn can_release(&self, member: &Member, name: &str) -> bool {
        self.on_member(member.incarnation).registered.contains_key(name)
            || member.participants.iter().any(|participant| participant.name == name)
    }

    fn update(&mut self, txid: TxId, update: &ValidatorUpdate) {
        let MemberValidators { registered, released } = self.0.entry(txid.incarnation).or_default();
        for (name, options) in &update.registered {
            match options {
                Some(options) => registered.insert(name.clone(), options.clone()),
                None => registered.remove(name),
            };
        }

        released.retain(|name, by| !update.ended_releases.contains(&(name.clone(), *by)));
        released.extend(update.released.iter().map(|name| (name.clone(), txid)));
    }

    fn release(&mut self, txid: TxId, members: &[Member], name: &str) {
        for member in members {
            if self.can_release(member, name) {
                let record = self.0.entry(member.incarnation).or_default();
                record.released.insert(name.to_owned(), txid);
            }
        }
    }
}

/// Applies a change. Only a release gets a line in the history.
pub(in crate::replication) fn change_validators(
    state: &mut State,
    request: &RequestHeader,
    change: &ValidatorChange,
) -> Applied {
    if deduplicate(state, request) {
        return Applied::Duplicate;
    }

    let validators = Arc::make_mut(&mut state.validators);
    match change {
        ValidatorChange::Update(update) => validators.update(request.txid, update),
        ValidatorChange::Release { name, .. } => {
            validators.release(request.txid, &state.members, name);
            add_history_note(state, request, format!("the application {name} was released"));
        }
    }

    state.applied_requests.insert(request.txid);
    Applied::Done(Effect::default())
}

/// Forgets the validators of removed members.
pub(in crate::replication) fn forget_removed_members_validators(state: &mut State) {
    let is_member =
        |member: &Incarnation| state.members.iter().any(|other| other.incarnation == *member);
    Arc::make_mut(&mut state.validators).0.retain(|member, _| is_member(member));
}
