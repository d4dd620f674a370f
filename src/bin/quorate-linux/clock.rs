//! Times, also in the form of the type `date-and-time`.

use rustix::time::{ClockId, clock_gettime};
use std::time::Duration;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// Returns the time since the machine has started.
pub(crate) fn uptime() -> Duration {
    clock_gettime(ClockId::Boottime).try_into().unwrap_or_default()
}

/// Returns the present time.
pub(crate) fn now() -> String {
    ago(Duration::ZERO)
}

/// Returns the time at which the machine has started.
pub(crate) fn boot() -> String {
    ago(uptime())
}

fn ago(age: Duration) -> String {
    let now: Duration = clock_gettime(ClockId::Realtime).try_into().unwrap_or_default();
    let time = OffsetDateTime::UNIX_EPOCH + now.saturating_sub(age);
    time.truncate_to_second().format(&Rfc3339).unwrap_or_default()
}
