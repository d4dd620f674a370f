//! Finds the validators that a change concerns, but that no member could ask (PROTOCOL L19).

use crate::agent::asked::{LeaderRequest, RequestedChange};
use crate::agent::evaluated::Evaluated;
use crate::agent::leader::votes::Participation;
use crate::agent::question::concerns;
use crate::agent::surroundings::AgentContext;
use crate::agent::validators::ValidatorCopy;
use crate::agent::views::ChangedPaths;
use crate::replication::state::{Member, RegisteredParticipant, State};
use crate::rules::Rule;
use quorate_model::base::unapplied::ApplicationReport;
use quorate_model::management::keyed_path::KeyedPath;
use quorate_model::yang::path_text::parse_schema_path;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::KeyPath;
use std::collections::{BTreeMap, BTreeSet};

/// The names of the validators that stop a change, each with its deadline in milliseconds.
pub(super) type MissingValidators = BTreeMap<String, u64>;

/// Returns the known validators that must see a change, except those for which `has_seen` is true.
pub(super) fn missing_validators(
    ctx: &AgentContext,
    request: &LeaderRequest,
    evaluated: &Evaluated,
    has_seen: impl Fn(&ValidatorCopy<'_>) -> bool,
) -> MissingValidators {
    // The agent's own changes have no session: startup, provisional edits, and their like.
    let is_free = request.session().is_none()
        || evaluated.is_unchecked
        || request
            .content
            .change()
            .is_some_and(|change| change.undoes() || matches!(change, RequestedChange::Initial(_)));
    if is_free || !ctx.rules.hold(Rule::ValidatorIsAwaited) {
        return MissingValidators::new();
    }

    let head = ctx.head.deciding();
    let exemption = request.conditions.exemption.as_ref();
    ctx.validator_copies(head)
        .filter(|copy| !has_seen(copy))
        .filter(|copy| !exemption.is_some_and(|exemption| exemption.covers(copy.name)))
        .filter(|copy| !ctx.is_released(head, copy.member.incarnation, copy.name))
        .filter(|copy| is_concerned_copy(&ctx.schema, copy, &evaluated.difference.paths))
        .map(|copy| (copy.name.to_owned(), copy.options.deadline_ms))
        .collect()
}

/// Returns the names of the validators that a change has passed: advisory and released ones, and those
/// from which it is exempt.
pub(super) fn unchecked_validators<'a>(
    ctx: &'a AgentContext,
    head: &'a State,
    changed: &ChangedPaths,
    participation: &Participation,
) -> BTreeSet<&'a str> {
    let mut names = BTreeSet::new();
    if !ctx.rules.hold(Rule::UncheckedNamed) {
        return names;
    }

    let (schema, devices, validated) = (&*ctx.schema, &ctx.peers.devices, &participation.validated);
    let skipped = ctx.validator_copies(head).filter(|copy| !participation.has_seen(copy));
    names.extend(skipped.filter(|it| is_concerned_copy(schema, it, changed)).map(|it| it.name));

    for Member { incarnation, name: member, participants, .. } in head.members.iter() {
        let changed = changed.in_view_of(member);
        let is_reached = ctx.peers.reaches(ctx, *incarnation);
        if is_reached {
            let is_missed = |it: &&ApplicationReport| {
                !validated.contains(&it.name)
                    && it.checks.iter().any(|path| touches(schema, path, changed))
            };
            names.extend(devices.for_member(*incarnation).filter(is_missed).map(|it| &*it.name));
        }

        // A member that is down has no report, but the log has the validators that it had.
        let counts = |it: &&RegisteredParticipant| match it.is_linked() || it.is_requirement() {
            true => ctx.is_released(head, *incarnation, &it.name),
            false => !is_reached,
        };
        let missed = participants.iter().filter(|it| !validated.contains(&it.name)).filter(counts);
        names.extend(missed.filter(|it| is_concerned(schema, it, changed)).map(|it| &*it.name));
    }
    names
}

fn is_concerned_copy(schema: &Schema, copy: &ValidatorCopy<'_>, changed: &ChangedPaths) -> bool {
    let changed = changed.in_view_of(&copy.member.name);
    copy.options.paths.iter().any(|path| touches(schema, path, changed))
}

fn is_concerned(schema: &Schema, it: &RegisteredParticipant, changed: &[KeyPath]) -> bool {
    let paths = Vec::from_iter(it.paths.iter().filter_map(|path| parse_schema_path(schema, path)));
    let has_known_paths = it.paths.is_empty() || !paths.is_empty();
    has_known_paths && concerns(&paths, changed)
}

/// Returns whether a change is at, above or below the path of a subscription, which can have keys.
fn touches(schema: &Schema, subscription: &str, changed: &[KeyPath]) -> bool {
    let Ok(Some(KeyedPath { node, keys, .. })) = KeyedPath::parse(schema, subscription) else {
        return subscription == "/" && !changed.is_empty();
    };

    let nodes = schema.path_to(Some(node));
    changed.iter().any(|KeyPath(steps)| {
        steps.iter().zip(&nodes).all(|((node, key), expected)| {
            let is_other_entry = || {
                key.as_ref().zip(keys.entry(schema, *node)).is_some_and(|(key, own)| *key != own)
            };
            node == expected && !is_other_entry()
        })
    })
}
