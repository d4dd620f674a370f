//! The list `application` in `cluster-state`.

use super::grow::Grow;
use crate::management::view::{ApplicationPresence, ApplicationState};

/// Fills an entry of the list.
pub(super) fn application(entry: &mut Grow<'_>, state: &ApplicationState) {
    let presence = match state.presence {
        ApplicationPresence::Absent => "absent",
        ApplicationPresence::Starting => "starting",
        ApplicationPresence::Present => "present",
        ApplicationPresence::Late => "late",
        ApplicationPresence::Linked => "linked",
    };
    entry.leaf("name", &state.name).leaf("required", state.is_required.to_string());
    entry.leaf("presence", presence).leaf("since", state.since.date_and_time());
    entry.leaf_if("process", state.process.map(|process| process.to_string()));
    entry.leaf_if("account", state.account.as_deref());
    entry.leaf("revisions-behind", state.revisions_behind.to_string());
    entry.leaf("refusals", state.refusals.to_string());
    entry.leaf("missed-deadlines", state.missed_deadlines.to_string());
    entry.leaf_if("alarm", state.alarm.as_deref());
    if let Some((time, text)) = &state.last_error {
        entry.leaf("last-error", text).leaf("last-error-time", time.date_and_time());
    }
}
