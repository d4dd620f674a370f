//! The validators as this node knows them: its own from its memory, and the others from the log
//! (PROTOCOL L19, L21).

use crate::agent::context::AgentContext;
use crate::agent::effects::ToPeer;
use crate::agent::errors;
use crate::agent::role_event::RoleEvent;
use crate::level::KNOWN_VALIDATORS;
use crate::replication::message::{PeerMessage, ValidatorStatus};
use crate::replication::state::participants::ParticipantKind;
use crate::replication::state::{Member, State};
use quorate_model::base::cluster::validators::{KnownValidators, ValidatorOptions, ValidatorState};
use quorate_model::base::ids::Incarnation;
use quorate_model::request::error::RequestError;
use quorate_model::state::operational::cluster::NAMESPACE;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The validators of this node. Its data directory remembers them, and the log has a copy.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct OwnValidators {
    pub registered: KnownValidators,
    /// The validators that an operator has released while the log cannot record it (`KNOWN_VALIDATORS`).
    pub released_validators: BTreeSet<String>,
    /// The applications in the setting `retired_validators`. Their absence never blocks a commit, on any member.
    pub retired_validators: BTreeSet<String>,
}

/// The instance of a registered validator on one member.
pub(in crate::agent) struct ValidatorInstance<'a> {
    pub(in crate::agent) member: &'a Member,
    pub(in crate::agent) name: &'a str,
    pub(in crate::agent) options: &'a ValidatorOptions,
}

impl OwnValidators {
    /// Returns the registered validators of a member, except retired ones. `own_id` is this node.
    fn registered_on<'a>(
        &'a self,
        state: &'a State,
        own_id: Incarnation,
        member: Incarnation,
    ) -> impl Iterator<Item = (&'a String, &'a ValidatorOptions)> {
        let registered = if member == own_id {
            &self.registered
        } else {
            &state.validators.on_member(member).registered
        };
        registered.iter().filter(|(name, _)| !self.retired_validators.contains(*name))
    }

    /// Returns the released applications of a member, which block no commits. `own_id` is this node.
    fn released_on<'a>(
        &'a self,
        state: &'a State,
        own_id: Incarnation,
        member: Incarnation,
    ) -> impl Iterator<Item = &'a String> {
        let unlogged = self.released_validators.iter().filter(move |_| member == own_id);
        state.validators.on_member(member).released.keys().chain(unlogged)
    }

    /// Returns the registered and the released applications of all members, for operators.
    pub(in crate::agent) fn states(
        &self,
        state: &State,
        own_id: Incarnation,
    ) -> Vec<ValidatorState> {
        let mut states = Vec::new();
        for Member { incarnation, name: member, participants, .. } in &state.members {
            let registered = self.registered_on(state, own_id, *incarnation).map(|(name, _)| name);
            let registered = BTreeSet::from_iter(registered);
            let released = BTreeSet::from_iter(self.released_on(state, own_id, *incarnation));

            states.extend(registered.union(&released).map(|name| ValidatorState {
                member: member.to_string(),
                name: (*name).clone(),
                is_known: registered.contains(name),
                is_required: participants.iter().any(|participant| {
                    participant.kind == ParticipantKind::RequiredApplication
                        && participant.name == **name
                }),
                is_released: released.contains(name),
            }));
        }
        states
    }
}

impl AgentContext {
    /// Returns whether absent validators block commits in this state, until an operator releases them.
    pub(in crate::agent) fn tracks_validators(&self, state: &State) -> bool {
        state.level >= KNOWN_VALIDATORS || self.peers.is_standalone
    }

    /// Adds a validator of this node, or withdraws it if there are no options.
    pub(in crate::agent) fn set_validator(
        &mut self,
        name: String,
        options: Option<ValidatorOptions>,
    ) {
        let registered = &mut Arc::make_mut(&mut self.parameters.validators).registered;
        match options {
            Some(options) => registered.insert(name, options),
            None => registered.remove(&name),
        };
    }

    /// Returns the registered validators of all members.
    pub(in crate::agent) fn validator_instances<'a>(
        &'a self,
        state: &'a State,
    ) -> impl Iterator<Item = ValidatorInstance<'a>> {
        let own_id = self.parameters.incarnation;
        let members = state.members.iter().filter(|_| self.tracks_validators(state));
        members.flat_map(move |member| {
            let registered =
                self.parameters.validators.registered_on(state, own_id, member.incarnation);
            registered.map(move |(name, options)| ValidatorInstance { member, name, options })
        })
    }

    pub(in crate::agent) fn is_released(
        &self,
        state: &State,
        member: Incarnation,
        name: &str,
    ) -> bool {
        let own_id = self.parameters.incarnation;
        self.parameters.validators.released_on(state, own_id, member).any(|other| other == name)
    }

    /// Returns whether a participant that has failed blocks further commits until an operator releases it.
    pub(in crate::agent) fn blocks_until_released(&self, state: &State, name: &str) -> bool {
        let mut participants = state.members.iter().flat_map(|member| member.participants.iter());
        let is_mandatory = participants.any(|participant| {
            participant.name == name && participant.kind != ParticipantKind::Application
        });
        self.tracks_validators(state)
            && (is_mandatory
                || self.validator_instances(state).any(|instance| instance.name == name))
    }

    pub(in crate::agent) fn is_released_here(&self, name: &str) -> bool {
        self.is_released(&self.state, self.parameters.incarnation, name)
    }

    /// Checks that an application can block commits, and that the user may release it.
    pub(in crate::agent) fn check_release(
        &self,
        state: &State,
        name: &str,
        may_release_required: bool,
    ) -> Result<(), RequestError> {
        let participants = state.members.iter().flat_map(|member| member.participants.iter());
        let matching = Vec::from_iter(participants.filter(|participant| participant.name == name));
        if matching.is_empty()
            && self.validator_instances(state).all(|instance| instance.name != name)
        {
            return Err(errors::nothing_to_release(name));
        }

        if !may_release_required
            && matching
                .iter()
                .any(|participant| participant.kind == ParticipantKind::RequiredApplication)
        {
            let rpc = self.schema.rpc(Some(NAMESPACE), "release-application").found();
            return Err(errors::release_of_required(rpc));
        }
        Ok(())
    }

    /// Releases an application of a standalone node whose feature level has no log entry for this.
    pub(in crate::agent) fn release_locally(
        &mut self,
        name: String,
        may_release_required: bool,
    ) -> Result<(), RequestError> {
        if !self.peers.is_standalone {
            return Err(errors::not_upgraded("release of applications"));
        }
        self.check_release(&self.state, &name, may_release_required)?;

        Arc::make_mut(&mut self.parameters.validators).released_validators.insert(name);
        self.role_events.push(RoleEvent::ReleasedLocally);
        Ok(())
    }

    /// Returns false if the log still has to record the options of this local validator.
    pub(in crate::agent) fn is_log_up_to_date(&self, name: &str) -> bool {
        let logged = &self.state.validators.on_member(self.parameters.incarnation).registered;
        let options = self.parameters.validators.registered.get(name);
        self.state.level < KNOWN_VALIDATORS || options.is_none() || options == logged.get(name)
    }

    /// Tells the leader that a validator of this node responds again, or else has missed a deadline.
    pub(in crate::agent) fn report_validator(&mut self, name: &str, is_responsive: bool) {
        if !self.parameters.validators.registered.contains_key(name) {
            return;
        }

        let status = ValidatorStatus { name: name.to_owned(), is_responsive };
        match self.node.leader() {
            Some(leader) if leader == self.parameters.incarnation => {
                self.own_validator_statuses.push(status)
            }
            Some(to) if self.state.level >= KNOWN_VALIDATORS => {
                self.effects.sends.push(ToPeer { to, message: PeerMessage::Validator(status) });
            }
            Some(_) | None => {}
        }
    }
}
