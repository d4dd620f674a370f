//! For tests that must do something before a timer of the agent ends, and then wait for that end.
//!
//! A long timer would make such a test slow, and a busy machine can miss a short one. So the test
//! begins with a short timer, and gets a longer one only if it has missed the end.

use super::wire::TIMEOUT;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::{Duration, Instant};

/// The length that the test must give to the timer of the agent.
#[derive(Clone, Copy)]
pub(crate) struct ShortTimer {
    pub(crate) seconds: u64,
}

/// Runs `test`, and repeats it with twice the time whenever it returns `None`.
#[track_caller]
pub(crate) fn with_short_timer(mut seconds: u64, mut test: impl FnMut(ShortTimer) -> Option<()>) {
    while test(ShortTimer { seconds }).is_none() {
        // The test must still be able to wait for the end of the timer.
        assert!(4 * seconds < TIMEOUT.as_secs(), "the test has missed a timer of {seconds} s");
        seconds *= 2;
    }
}

impl ShortTimer {
    pub(crate) fn duration(self) -> Duration {
        Duration::from_secs(self.seconds)
    }

    /// Runs steps that start the timer and must finish before it ends. Returns `None` if they took
    /// too long. Only then is a failure of the steps ignored, because it proves nothing.
    pub(crate) fn before_end<T>(self, steps: impl FnOnce() -> T) -> Option<T> {
        let began = Instant::now();
        let result = catch_unwind(AssertUnwindSafe(steps));
        if began.elapsed() >= self.duration() {
            return None;
        }

        match result {
            Ok(value) => Some(value),
            Err(failure) => resume_unwind(failure),
        }
    }
}
