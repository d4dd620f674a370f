//! Marks the steps of a confirmed commit in the history. A mark is stored at the end of the comment,
//! so that all versions read the snapshot, and is taken off before anybody sees the comment.

use crate::replication::confirmed::ConfirmedStep;

const PREFIX: &str = " [confirmed commit: ";
const MARKS: [&str; 4] = ["started", "extended", "confirmed", "cancelled"];

pub(super) fn marked(comment: Option<&str>, step: Option<&ConfirmedStep>) -> Option<String> {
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

/// Returns the comment as it was given, and the mark.
pub(crate) fn split(stored: Option<&str>) -> (Option<&str>, Option<&'static str>) {
    let Some((comment, mark)) = stored.and_then(|text| text.strip_suffix(']')?.rsplit_once(PREFIX))
    else {
        return (stored, None);
    };
    (Some(comment).filter(|text| !text.is_empty()), MARKS.into_iter().find(|known| *known == mark))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comment_stays_as_it_was_given() {
        let start = ConfirmedStep::Start { timeout_s: 1, persist_id: None };
        for comment in [None, Some("new route"), Some("x [confirmed commit: confirmed]")] {
            assert_eq!(split(marked(comment, None).as_deref()), (comment, None));
            assert_eq!(split(marked(comment, Some(&start)).as_deref()), (comment, Some("started")));
        }
    }
}
