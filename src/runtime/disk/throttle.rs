//! Throttles the work for a backup, so that clients do not notice it. A low priority is not enough:
//! two busy threads slow each other down through the caches and the disk.

use crate::runtime::clock;
use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The processor time after which a throttled thread pauses.
const WORK_SLICE: Duration = Duration::from_micros(500);

/// The length of a pause, as a multiple of the work before it.
const PAUSE_FACTOR: u32 = 7;

/// The longest pause. So disabling the throttle takes effect within this time.
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// The processor time after which a thread goes on at full speed, so that a large backup ends in time.
const THROTTLED_CPU_TIME_MAX: Duration = Duration::from_secs(5);

thread_local! {
    /// The throttle of this thread, and its processor time at its last pause.
    static THROTTLE: RefCell<Option<(Throttle, Duration)>> = const { RefCell::new(None) };
}

/// A switch that slows down a thread. It is disabled at first.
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

    /// Applies this throttle to the calling thread.
    pub(crate) fn attach_to_thread(self) {
        THROTTLE.set(Some((self, clock::thread_cpu_time())));
    }
}

/// Pauses if this thread is throttled and has worked for a while.
pub(in crate::runtime) fn pause_if_due() {
    THROTTLE.with_borrow_mut(|throttle| {
        let Some((_, last_pause)) = throttle.as_mut().filter(|(throttle, _)| throttle.is_enabled())
        else {
            return;
        };
        let worked = clock::thread_cpu_time().saturating_sub(*last_pause);
        if worked >= WORK_SLICE && *last_pause < THROTTLED_CPU_TIME_MAX {
            *last_pause += worked;
            #[expect(clippy::disallowed_methods, reason = "the pause itself is the purpose")]
            std::thread::sleep((worked * PAUSE_FACTOR).min(PAUSE_MAX));
        }
    });
}
