//! Finds the participants that a change concerns, on all members (PROTOCOL L5).

use crate::agent::context::AgentContext;
use crate::agent::evaluation::member_views::ChangedPaths;
use crate::agent::evaluation::results::EvaluatedChange;
use crate::agent::leader::validation::Validations;
use crate::agent::request::validation::paths_overlap;
use crate::limits::VALIDATOR_RECONNECT_MS;
use crate::replication::state::participants::{ParticipantKind, RegisteredParticipant};
use crate::replication::state::{Member, State};
use crate::rules::Rule;
use quorate_model::base::ids::Incarnation;
use quorate_model::yang::path_text::parse_schema_path;
use quorate_model::yang::schema::{NodeId, Schema};
use std::collections::BTreeSet;

/// A participant that validates changes, because it has started according to the log. After a
/// restart of its member, it counts as another validator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::agent::leader) struct Validator {
    priority: i32,
    pub(in crate::agent::leader) member: Incarnation,
    boot: u64,
    pub(in crate::agent::leader) participant: u32,
    pub(in crate::agent::leader) rewrites: bool,
    pub(in crate::agent::leader) kind: ParticipantKind,
}

/// The validators of a change, by priority.
pub(in crate::agent::leader) type ValidatorSet = BTreeSet<Validator>;

impl Validator {
    /// Returns whether it may be asked to amend a change. Linked participants rely on valid data.
    pub(in crate::agent::leader) fn may_amend(&self, change: &EvaluatedChange) -> bool {
        self.rewrites && (change.violations.is_empty() || self.is_application())
    }

    /// Returns whether it is an application or acts like one: it can have prepared several changes at once.
    pub(in crate::agent::leader) fn is_application(&self) -> bool {
        self.kind != ParticipantKind::Linked
    }
}

/// A participant that a change concerns, with its member.
pub(in crate::agent) struct AffectedParticipant<'a> {
    pub(in crate::agent) member: &'a Member,
    pub(in crate::agent) participant: &'a RegisteredParticipant,
}

/// Returns the participants that a change concerns on the reachable members, by priority.
fn affected_participants<'a>(
    schema: &Schema,
    head: &'a State,
    changed: &ChangedPaths,
    is_reachable: &dyn Fn(Incarnation) -> bool,
) -> Vec<AffectedParticipant<'a>> {
    let mut found = Vec::new();
    let has_any = |member: &&Member| member.is_up && !member.participants.is_empty();
    for member in
        head.members.iter().filter(has_any).filter(|member| is_reachable(member.incarnation))
    {
        for participant in member.participants.iter() {
            let paths: Vec<Vec<NodeId>> = participant
                .paths
                .iter()
                .filter_map(|path| parse_schema_path(schema, path))
                .collect();
            // A path that this node does not know is in a module without configuration, which
            // another version of the program has. No change concerns it.
            let all = participant.paths.is_empty();
            if (all || !paths.is_empty()) && paths_overlap(&paths, changed.in_view_of(&member.name))
            {
                found.push(AffectedParticipant { member, participant });
            }
        }
    }

    found.sort_by_key(|entry| {
        (entry.participant.priority, entry.member.incarnation, entry.participant.number)
    });
    found
}

impl AffectedParticipant<'_> {
    /// Returns the participant as a validator, if it has started.
    pub(in crate::agent::leader) fn validator(&self) -> Option<Validator> {
        let (member, boot) = (self.member.incarnation, self.member.boot.counter);
        let RegisteredParticipant {
            number: participant,
            kind,
            priority,
            rewrites,
            has_started,
            ..
        } = *self.participant;
        has_started.then_some(Validator { priority, member, boot, participant, rewrites, kind })
    }
}

impl Validations {
    /// Returns the participants that changes at these paths concern, according to the head. Members
    /// that are not connected or have diverged are left out.
    pub(in crate::agent::leader) fn affected_participants<'a>(
        &self,
        ctx: &'a AgentContext,
        changed: &ChangedPaths,
    ) -> Vec<AffectedParticipant<'a>> {
        let Some(head) = ctx.head.state() else { return Vec::new() };
        let is_reachable = |member| self.is_reachable(ctx, member);
        affected_participants(&ctx.schema, head, changed, &is_reachable)
    }

    /// Returns the concerned participants that have started.
    pub(super) fn validators(&self, ctx: &AgentContext, changed: &ChangedPaths) -> ValidatorSet {
        self.affected_participants(ctx, changed)
            .iter()
            .filter_map(AffectedParticipant::validator)
            .collect()
    }

    /// Returns whether the participants have changed since the slot opened: one has started that
    /// was not asked, or one whose member has not answered yet is not registered any more (PROTOCOL
    /// L6, F13).
    pub(super) fn have_validators_changed(
        &self,
        ctx: &AgentContext,
        changed: &ChangedPaths,
        validators: &ValidatorSet,
        missing: &BTreeSet<Incarnation>,
    ) -> bool {
        let current = self.validators(ctx, changed);
        let is_gone = |validator: &Validator| {
            missing.contains(&validator.member) && !current.contains(validator)
        };
        ctx.rules.hold(Rule::RegistrationsCompared)
            && (current.iter().any(|validator| !validators.contains(validator))
                || validators.iter().any(is_gone))
    }

    fn is_reachable(&self, ctx: &AgentContext, member: Incarnation) -> bool {
        member == ctx.parameters.incarnation
            || (ctx.peers.connected().contains(&member) || self.reconnecting.contains_key(&member))
                && !ctx.peers.has_diverged(member)
    }

    /// Lets validations wait a moment for a member with applications whose connection was lost.
    /// Otherwise changes would bypass them while the member only reconnects (PROTOCOL M7).
    pub(in crate::agent::leader) fn expect_reconnect(
        &mut self,
        ctx: &AgentContext,
        member: Incarnation,
    ) {
        let is_application = |participant: &RegisteredParticipant| !participant.kind.is_linked();
        if ctx
            .state
            .member(member)
            .is_some_and(|record| record.participants.iter().any(is_application))
        {
            self.reconnecting.insert(member, ctx.now.monotonic.plus_ms(VALIDATOR_RECONNECT_MS));
        }
    }

    /// Ends the wait for a member whose time to reconnect is over, and returns this member.
    pub(in crate::agent::leader) fn pop_reconnect_timeout(
        &mut self,
        ctx: &AgentContext,
    ) -> Option<Incarnation> {
        let (&member, _) =
            self.reconnecting.iter().find(|(_, until)| ctx.now.monotonic >= **until)?;
        self.reconnecting.remove(&member);
        Some(member)
    }
}
