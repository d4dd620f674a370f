//! Finds the validators that a change concerns, but that no member could ask (PROTOCOL L19).

use crate::agent::question::concerns;
use crate::agent::surroundings::Surroundings;
use crate::agent::views::ChangedPaths;
use crate::level::DEVICE_HEALTH;
use crate::replication::state::{Member, RegisteredParticipant, State};
use crate::rules::Rule;
use quorate_model::base::unapplied::ApplicationReport;
use quorate_model::management::keyed_path::KeyedPath;
use quorate_model::yang::path_text::parse_schema_path;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::KeyPath;
use std::collections::BTreeSet;

/// Returns their names. The applications in `asked` have taken part in the vote on some member.
pub(super) fn unchecked_validators<'a>(
    around: &'a Surroundings,
    head: &'a State,
    changed: &ChangedPaths,
    asked: &BTreeSet<String>,
) -> BTreeSet<&'a str> {
    // Earlier programs do not say which of their optional applications have voted.
    let mut names = BTreeSet::new();
    if head.level < DEVICE_HEALTH && !around.peers.alone || !around.rules.hold(Rule::UncheckedNamed)
    {
        return names;
    }

    let (schema, devices) = (&*around.schema, &around.peers.devices);
    for Member { incarnation, name: member, participants, .. } in head.members.iter() {
        let changed = changed.in_view_of(member);
        let is_missed = |it: &&ApplicationReport| {
            !asked.contains(&it.name) && it.checks.iter().any(|path| touches(schema, path, changed))
        };

        if around.peers.reaches(around, *incarnation) {
            names.extend(devices.of(*incarnation).filter(is_missed).map(|it| &*it.name));
        } else {
            // A member that is down has no report, but the log has the validators that it had.
            let missed = participants.iter().filter(|it| !asked.contains(&it.name));
            let missed = missed.filter(|it| is_concerned_validator(schema, it, changed));
            names.extend(missed.map(|it| &*it.name));
        }
    }
    names
}

fn is_concerned_validator(
    schema: &Schema,
    it: &RegisteredParticipant,
    changed: &[KeyPath],
) -> bool {
    let paths = Vec::from_iter(it.paths.iter().filter_map(|path| parse_schema_path(schema, path)));
    let has_known_paths = it.paths.is_empty() || !paths.is_empty();
    !it.is_linked() && !it.is_requirement() && has_known_paths && concerns(&paths, changed)
}

/// Returns whether a change is at, above or below the path of a subscription, which can have keys.
fn touches(schema: &Schema, subscription: &str, changed: &[KeyPath]) -> bool {
    let Ok(Some(KeyedPath { node, keys, .. })) = KeyedPath::parse(schema, subscription) else {
        return subscription == "/" && !changed.is_empty();
    };

    let nodes = schema.path_to(Some(node));
    changed.iter().any(|KeyPath(steps)| {
        steps.iter().zip(&nodes).all(|((node, key), wanted)| {
            let is_other_entry = || {
                key.as_ref().zip(keys.entry(schema, *node)).is_some_and(|(key, own)| *key != own)
            };
            node == wanted && !is_other_entry()
        })
    })
}
