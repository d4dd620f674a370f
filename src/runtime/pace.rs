//! Slows down the work for a backup, so that clients do not notice it. A low priority is not enough:
//! two busy threads slow each other down through the caches and the disk.

use super::clock;
use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The processor time after which a slowed thread rests.
const STRETCH: Duration = Duration::from_micros(500);

/// The length of a rest, as a multiple of the work before it.
const REST_FACTOR: u32 = 7;

/// The longest rest. Nobody waits longer for a thread that was told to hurry.
const REST_MAX: Duration = Duration::from_millis(100);

/// The processor time after which a thread goes on at full speed, so that a large backup ends in time.
const SLOW_WORK_MAX: Duration = Duration::from_secs(5);

thread_local! {
    /// The pace of this thread, and its processor time at its last rest.
    static PACE: RefCell<Option<(Pace, Duration)>> = const { RefCell::new(None) };
}

/// A switch for the speed of a thread. At first, it does not slow anything down.
#[derive(Debug, Clone, Default)]
pub(crate) struct Pace(Arc<AtomicBool>);

impl Pace {
    pub(crate) fn slow_down(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub(crate) fn hurry(&self) {
        self.0.store(false, Ordering::Relaxed);
    }

    pub(crate) fn is_slow(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Lets this switch control the calling thread.
    pub(crate) fn apply(self) {
        PACE.set(Some((self, clock::thread_cpu_time())));
    }
}

/// Rests if this thread is slowed down and has worked for a while.
pub(super) fn rest() {
    PACE.with_borrow_mut(|pace| {
        let Some((_, rested)) = pace.as_mut().filter(|(pace, _)| pace.is_slow()) else {
            return;
        };
        let worked = clock::thread_cpu_time().saturating_sub(*rested);
        if worked >= STRETCH && *rested < SLOW_WORK_MAX {
            *rested += worked;
            #[expect(clippy::disallowed_methods, reason = "the pause itself is the purpose")]
            std::thread::sleep((worked * REST_FACTOR).min(REST_MAX));
        }
    });
}
