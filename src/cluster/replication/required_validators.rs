//! Checks that another member's copy of a required application validates for a starting member (PROTOCOL M8).

use super::state::participants::ParticipantKind;
use super::state::{Member, State};
use quorate_model::base::ids::Incarnation;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The names of the applications of one member that a change concerns.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequiredValidators {
    /// The applications that have given a verdict.
    pub(crate) consulted: BTreeSet<String>,
    /// Required applications that have not attached since the member started. Each needs a substitute.
    pub(crate) starting: BTreeSet<String>,
}

/// Returns a starting application, with its member, for which no other copy has given a verdict.
pub(crate) fn find_without_substitute<'a>(
    required_by_member: &'a BTreeMap<Incarnation, RequiredValidators>,
    state: &State,
) -> Option<(Incarnation, &'a str)> {
    for (member, required) in required_by_member {
        for name in &required.starting {
            let has_validated = substitutes(state, *member, name)
                .filter_map(|other| required_by_member.get(&other.incarnation))
                .any(|other| other.consulted.contains(name));
            if !has_validated {
                return Some((*member, name));
            }
        }
    }
    None
}

/// Returns the other members that require an application for all paths for which `member` does.
pub(crate) fn substitutes<'a>(
    state: &'a State,
    member: Incarnation,
    application: &'a str,
) -> impl Iterator<Item = &'a Member> {
    let needed = state.member(member).and_then(|member| required_paths(member, application));
    state.members.iter().filter(move |other| {
        let paths = required_paths(other, application).zip(needed);
        other.incarnation != member
            && other.is_up
            && paths.is_some_and(|(theirs, needed)| covers(theirs, needed))
    })
}

fn required_paths<'a>(member: &'a Member, application: &str) -> Option<&'a [String]> {
    let mut records = member.participants.iter();
    let record = records.find(|record| {
        record.kind == ParticipantKind::RequiredApplication && record.name == application
    })?;
    Some(&record.paths)
}

/// An empty list stands for all data.
fn covers(paths: &[String], needed: &[String]) -> bool {
    let is_covered = |needed: &String| {
        let mut rests = paths.iter().filter_map(|path| needed.strip_prefix(path));
        rests.any(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    paths.is_empty() || !needed.is_empty() && needed.iter().all(is_covered)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_substitute_needs_all_paths_of_the_starting_member() {
        let list = |text: &str| Vec::from_iter(text.split_whitespace().map(str::to_owned));
        for (paths, needed, expected) in [
            ("", "", true),
            ("", "/m:a", true),
            ("/m:a /m:b", "/m:a/c /m:b", true),
            ("/m:a", "", false),
            ("/m:a", "/m:ab", false),
            ("/m:a", "/m:a /m:b", false),
            ("/m:a/c", "/m:a", false),
        ] {
            assert_eq!(super::covers(&list(paths), &list(needed)), expected, "{paths}, {needed}");
        }
    }
}
