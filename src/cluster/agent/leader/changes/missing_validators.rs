//! Finds the validators that a change concerns, but that no member could ask (PROTOCOL L19).

use crate::agent::context::AgentContext;
use crate::agent::evaluation::member_views::ChangedPaths;
use crate::agent::evaluation::results::EvaluatedChange;
use crate::agent::leader::validation::Participation;
use crate::agent::request::leader_request::{LeaderRequest, RequestedChange};
use crate::agent::request::validation::paths_overlap;
use crate::agent::tracking::validators::ValidatorInstance;
use crate::replication::state::participants::{ParticipantKind, RegisteredParticipant};
use crate::replication::state::{Member, State};
use crate::rules::Rule;
use quorate_model::base::cluster::unapplied::ApplicationReport;
use quorate_model::request::keyed_path::KeyedPath;
use quorate_model::yang::path_text::parse_schema_path;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::KeyPath;
use std::collections::{BTreeMap, BTreeSet};

/// The names of the validators that block a commit, each with its deadline in milliseconds.
pub(in crate::agent::leader) type MissingValidators = BTreeMap<String, u64>;

/// Returns the registered validators that must see a change, except those for which `has_seen` is true.
pub(in crate::agent::leader) fn missing_validators(
    ctx: &AgentContext,
    request: &LeaderRequest,
    evaluated: &EvaluatedChange,
    has_seen: impl Fn(&ValidatorInstance<'_>) -> bool,
) -> MissingValidators {
    // The agent's own changes have no session: startup, provisional edits, and their like.
    let is_exempt = request.session().is_none()
        || evaluated.skips_validators
        || request.content.change().is_some_and(|change| {
            change.is_rollback() || matches!(change, RequestedChange::Initial(_))
        });
    if is_exempt || !ctx.rules.hold(Rule::ValidatorIsAwaited) {
        return MissingValidators::new();
    }

    let head = ctx.head.expect_state();
    let exemption = request.conditions.exemption.as_ref();
    ctx.validator_instances(head)
        .filter(|instance| !has_seen(instance))
        .filter(|instance| !exemption.is_some_and(|exemption| exemption.covers(instance.name)))
        .filter(|instance| !ctx.is_released(head, instance.member.incarnation, instance.name))
        .filter(|instance| is_instance_affected(&ctx.schema, instance, &evaluated.difference.paths))
        .map(|instance| (instance.name.to_owned(), instance.options.deadline_ms))
        .collect()
}

/// Returns the names of the validators that a change has bypassed: advisory and released ones, and
/// those from which it is exempt.
pub(in crate::agent::leader) fn unchecked_validators<'a>(
    ctx: &'a AgentContext,
    head: &'a State,
    changed: &ChangedPaths,
    participation: &Participation,
) -> BTreeSet<&'a str> {
    let mut names = BTreeSet::new();
    if !ctx.rules.hold(Rule::UncheckedNamed) {
        return names;
    }

    let (schema, reports, validated) =
        (&*ctx.schema, &ctx.peers.applications, &participation.validated);
    let skipped =
        ctx.validator_instances(head).filter(|instance| !participation.has_validated(instance));
    names.extend(
        skipped
            .filter(|instance| is_instance_affected(schema, instance, changed))
            .map(|instance| instance.name),
    );

    for Member { incarnation, name: member, participants, .. } in head.members.iter() {
        let changed = changed.in_view_of(member);
        let is_reached = ctx.peers.reaches(ctx, *incarnation);
        if is_reached {
            let is_missed = |report: &&ApplicationReport| {
                !validated.contains(&report.name)
                    && report.checks.iter().any(|path| touches_subscription(schema, path, changed))
            };
            names.extend(
                reports.for_member(*incarnation).filter(is_missed).map(|report| &*report.name),
            );
        }

        // A member that is down has no report, but the log has the validators that it had.
        let is_skipped = |participant: &&RegisteredParticipant| match participant.kind {
            ParticipantKind::Application => !is_reached,
            ParticipantKind::Linked
            | ParticipantKind::Pipelined
            | ParticipantKind::RequiredApplication => {
                ctx.is_released(head, *incarnation, &participant.name)
            }
        };
        let missed = participants
            .iter()
            .filter(|participant| !validated.contains(&participant.name))
            .filter(is_skipped);
        names.extend(
            missed
                .filter(|participant| is_participant_affected(schema, participant, changed))
                .map(|participant| &*participant.name),
        );
    }
    names
}

fn is_instance_affected(
    schema: &Schema,
    instance: &ValidatorInstance<'_>,
    changed: &ChangedPaths,
) -> bool {
    let changed = changed.in_view_of(&instance.member.name);
    instance.options.paths.iter().any(|path| touches_subscription(schema, path, changed))
}

fn is_participant_affected(
    schema: &Schema,
    participant: &RegisteredParticipant,
    changed: &[KeyPath],
) -> bool {
    let paths =
        Vec::from_iter(participant.paths.iter().filter_map(|path| parse_schema_path(schema, path)));
    let has_known_paths = participant.paths.is_empty() || !paths.is_empty();
    has_known_paths && paths_overlap(&paths, changed)
}

/// Returns whether a change is at, above or below the path of a subscription, which can have keys.
fn touches_subscription(schema: &Schema, subscription: &str, changed: &[KeyPath]) -> bool {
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
