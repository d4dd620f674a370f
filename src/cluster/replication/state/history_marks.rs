//! Marks in the history: the steps of a confirmed commit, and the validators that have not checked a change.
//! A mark ends the stored comment, so all versions can read it. Users see the comment without it.

use crate::replication::confirmed_commit::ConfirmedStep;
use crate::replication::state::State;
use std::collections::BTreeSet;

const PREFIX: &str = " [confirmed commit: ";
const UNCHECKED: &str = " [unchecked by: ";
const WITHOUT: &str = ", without ";
const MARKS: [&str; 4] = ["started", "extended", "confirmed", "cancelled"];

pub(in crate::replication) fn with_confirmed_step(
    comment: Option<&str>,
    step: Option<&ConfirmedStep>,
) -> Option<String> {
    let [started, extended, confirmed, cancelled] = MARKS;
    let mark = match step {
        Some(ConfirmedStep::Start { .. }) => started,
        Some(ConfirmedStep::Extend { .. }) => extended,
        Some(ConfirmedStep::Confirm { .. }) => confirmed,
        Some(ConfirmedStep::Cancel { .. }) => cancelled,
        // An empty mark keeps a user's text from being taken for one.
        Some(_) | None if comment.is_some_and(|text| text.contains(PREFIX)) => "",
        Some(_) | None => return comment.map(str::to_owned),
    };
    Some(format!("{}{PREFIX}{mark}]", comment.unwrap_or_default()))
}

/// Returns the comment of a decision, with the names of the validators that no member could ask.
pub(crate) fn with_unchecked(comment: Option<&str>, validators: &BTreeSet<&str>) -> Option<String> {
    // An empty mark keeps a user's text from being taken for one.
    if validators.is_empty() && !comment.is_some_and(|text| text.contains(UNCHECKED)) {
        return comment.map(str::to_owned);
    }

    let names = Vec::from_iter(validators.iter().copied()).join(" ");
    Some(format!("{}{UNCHECKED}{names}]", comment.unwrap_or_default()))
}

/// Returns the comment as it was given, and the step of the confirmed commit.
pub(crate) fn split(stored: Option<&str>) -> (Option<&str>, Option<&'static str>) {
    let (rest, step) = last_mark(stored, PREFIX);
    (last_mark(rest, UNCHECKED).0, MARKS.into_iter().find(|known| Some(*known) == step))
}

/// Returns the names of the validators that have not checked a change, separated by spaces.
pub(crate) fn unchecked(stored: Option<&str>) -> Option<&str> {
    last_mark(last_mark(stored, PREFIX).0, UNCHECKED).1.filter(|names| !names.is_empty())
}

/// Returns the text before a mark at its end, and the content of the mark.
fn last_mark<'a>(stored: Option<&'a str>, prefix: &str) -> (Option<&'a str>, Option<&'a str>) {
    match stored.and_then(|text| text.strip_suffix(']')?.rsplit_once(prefix)) {
        Some((rest, mark)) => (Some(rest).filter(|text| !text.is_empty()), Some(mark)),
        None => (stored, None),
    }
}

/// Returns the comment for the removal of a member.
pub(in crate::replication) fn removal_comment(member: &str) -> String {
    format!("member {member} was removed")
}

/// Returns the comment for a takeover or a restore, which ends the membership of the `lost` ones.
pub fn takeover_comment(cause: &str, lost: &[String]) -> String {
    if lost.is_empty() { cause.to_owned() } else { format!("{cause}{WITHOUT}{}", lost.join(", ")) }
}

/// Returns the names in both kinds of comment. Unlike a commit, a removal makes no revision, and a new
/// beginning has no transaction.
pub(crate) fn removed_members(state: &State) -> Vec<String> {
    let pairs = state.history.iter().zip(state.history.iter().skip(1));
    let notes = pairs.filter(|(before, line)| before.revision == line.revision);
    let removed = notes.filter_map(|(_, line)| {
        line.comment.as_deref()?.strip_prefix("member ")?.strip_suffix(" was removed")
    });

    let beginnings = state.history.iter().filter(|line| line.txid.is_none());
    let lists = beginnings.filter_map(|line| line.comment.as_deref()?.split_once(WITHOUT));
    let lost = lists.flat_map(|(_, names)| names.split(", "));
    removed.chain(lost).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comment_stays_as_it_was_given() {
        let start = ConfirmedStep::Start { timeout_s: 1, persist_id: None };
        for comment in [None, Some("new route"), Some("x [confirmed commit: confirmed]")] {
            assert_eq!(split(with_confirmed_step(comment, None).as_deref()), (comment, None));
            assert_eq!(
                split(with_confirmed_step(comment, Some(&start)).as_deref()),
                (comment, Some("started"))
            );
        }
    }

    #[test]
    fn no_comment_can_fake_or_hide_an_unchecked_validator() {
        let start = ConfirmedStep::Start { timeout_s: 1, persist_id: None };
        for comment in [None, Some("x [unchecked by: a]"), Some("x [confirmed commit: confirmed]")]
        {
            for (names, step) in
                [(None, None), (Some("guard"), None), (Some("guard"), Some(&start))]
            {
                let stored = with_confirmed_step(
                    with_unchecked(comment, &names.into_iter().collect()).as_deref(),
                    step,
                );
                assert_eq!(
                    (split(stored.as_deref()).0, unchecked(stored.as_deref())),
                    (comment, names)
                );
            }
        }
    }
}
