//! Reads the clocks.

use quorate_model::base::time::{EventTime, Timestamp, WallTime};
use rustix::time::{ClockId, clock_gettime};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Returns the time of the monotonic clock, which also counts while the machine is suspended.
pub(crate) fn now() -> Timestamp {
    let time = clock_gettime(ClockId::Boottime);
    let seconds = u64::try_from(time.tv_sec).unwrap_or_default();
    let nanoseconds = u64::try_from(time.tv_nsec).unwrap_or_default();
    Timestamp(seconds.saturating_mul(1000).saturating_add(nanoseconds / 1_000_000))
}

/// Waits until the clock reaches the next multiple of these milliseconds. So all periodic tasks
/// share their wake-ups.
pub(crate) async fn sleep_until_multiple(period_ms: u64) {
    tokio::time::sleep(Duration::from_millis(period_ms - now().0 % period_ms)).await;
}

/// Returns a function that measures the time since this call.
#[expect(clippy::disallowed_methods, reason = "only this file reads the clocks")]
pub(crate) fn stopwatch() -> impl Fn() -> Duration {
    let began = Instant::now();
    move || began.elapsed()
}

/// Returns the processor time that the calling thread has used.
pub(crate) fn thread_cpu_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}

/// Returns the date and time. If the clock shows a time before 1970, returns the start of 1970.
pub(crate) fn wall() -> WallTime {
    WallTime(event_time().0 / 1000)
}

/// Returns the date and time in microseconds.
#[expect(clippy::disallowed_methods, reason = "only this file reads the clocks")]
pub(crate) fn event_time() -> EventTime {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    EventTime(u64::try_from(since.as_micros()).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::{now, wall};

    #[test]
    fn the_clock_does_not_go_back() {
        let earlier = now();
        assert!(now() >= earlier);
    }

    #[test]
    fn the_date_is_one_of_this_century() {
        assert!(wall().date_and_time().starts_with("20"));
    }
}
