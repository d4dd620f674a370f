//! Slows down the work for a backup, so that clients do not notice it. A low priority is not enough:
//! two busy threads slow each other down through the caches and the disk.

use super::clock;
use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The processor time after which a slowed thread rests.
const WORK_SLICE: Duration = Duration::from_micros(500);

/// The length of a rest, as a multiple of the work before it.
const PAUSE_FACTOR: u32 = 7;

/// The longest rest. Nobody waits longer for a thread that was told to hurry.
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// The processor time after which a thread goes on at full speed, so that a large backup ends in time.
const SLOW_WORK_MAX: Duration = Duration::from_secs(5);

thread_local! {
    /// The pace of this thread, and its processor time at its last rest.
    static THROTTLE: RefCell<Option<(Throttle, Duration)>> = const { RefCell::new(None) };
}

/// A switch for the speed of a thread. At first, it does not slow anything down.
#[derive(Debug, Clone, Default)]
pub(crate) struct Throttle(Arc<AtomicBool>);

impl Throttle {
    pub(crate) fn enable(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub(crate) fn disable(&self) {
        self.0.store(false, Ordering::Relaxed);
    }

    pub(crate) fn is_enabled(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Lets this switch control the calling thread.
    pub(crate) fn attach_to_thread(self) {
        THROTTLE.set(Some((self, clock::thread_cpu_time())));
    }
}

/// Rests if this thread is slowed down and has worked for a while.
pub(super) fn pause_if_due() {
    THROTTLE.with_borrow_mut(|throttle| {
        let Some((_, last_pause)) = throttle.as_mut().filter(|(throttle, _)| throttle.is_enabled())
        else {
            return;
        };
        let worked = clock::thread_cpu_time().saturating_sub(*last_pause);
        if worked >= WORK_SLICE && *last_pause < SLOW_WORK_MAX {
            *last_pause += worked;
            #[expect(clippy::disallowed_methods, reason = "the pause itself is the purpose")]
            std::thread::sleep((worked * PAUSE_FACTOR).min(PAUSE_MAX));
        }
    });
}
