//! Aborts the work on a request before it takes more memory than the process has.
//!
//! Code that builds data reports their size with `take`. That fails only inside `watched`, which the
//! threads for requests use. So the agent, the simulator and the start of a node are never refused.

use crate::base::limits::GROWTH_BYTES_PER_LOOK;
use crate::base::steps::{Steps, record_step};
use std::cell::RefCell;

const STEPS_PER_CHECK: u64 = 4 << 10;

/// The work was refused, and must end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("this node has too little memory for the request: send it in parts, or raise memory-mib")]
pub struct NoMemory;

struct GrowthWatch {
    has_memory: Box<dyn Fn(usize) -> bool>,
    /// The bytes that were reported since the last call of `has_memory`.
    unchecked_bytes: usize,
    /// The bytes that a later stage of the work will take without asking.
    reserved_bytes: usize,
    is_refused: bool,
}

thread_local! {
    static WATCH: RefCell<Option<GrowthWatch>> = const { RefCell::new(None) };
}

/// Ends the watch, also after a panic.
struct WatchEnd;

impl Drop for WatchEnd {
    fn drop(&mut self) {
        WATCH.set(None);
    }
}

/// Runs `work`. Meanwhile, `has_memory` decides whether it may allocate a given number of bytes.
pub fn watched<T>(has_memory: impl Fn(usize) -> bool + 'static, work: impl FnOnce() -> T) -> T {
    WATCH.set(Some(GrowthWatch {
        has_memory: Box::new(has_memory),
        unchecked_bytes: 0,
        reserved_bytes: 0,
        is_refused: false,
    }));
    let _end = WatchEnd;
    work()
}

/// Reports that the work on this thread takes about so many more bytes.
///
/// # Errors
/// They do not fit. All later calls for this work fail too, so that no caller can skip a part of it.
pub fn take(bytes: usize) -> Result<(), NoMemory> {
    record_step();

    WATCH.with_borrow_mut(|watch| {
        let Some(watch) = watch else { return Ok(()) };

        watch.unchecked_bytes = watch.unchecked_bytes.saturating_add(bytes);
        if watch.unchecked_bytes >= GROWTH_BYTES_PER_LOOK && !watch.is_refused {
            watch.unchecked_bytes = 0;
            watch.is_refused = !(watch.has_memory)(bytes.saturating_add(watch.reserved_bytes));
        }
        if watch.is_refused { Err(NoMemory) } else { Ok(()) }
    })
}

/// Reports bytes that the work will take later, where it cannot end. They count in each further `take`.
pub(crate) fn reserve(bytes: usize) {
    WATCH.with_borrow_mut(|watch| {
        if let Some(watch) = watch {
            watch.reserved_bytes = watch.reserved_bytes.saturating_add(bytes);
        }
    });
}

/// Returns whether work that cannot estimate its memory may continue.
pub fn may_continue() -> bool {
    take(GROWTH_BYTES_PER_LOOK).is_ok()
}

/// Returns steps that end only for lack of memory.
pub fn steps() -> Steps<'static> {
    Steps::granted_by(&|| if may_continue() { STEPS_PER_CHECK } else { 0 })
}

/// Returns whether the work on this thread was refused.
pub fn is_refused() -> bool {
    take(0).is_err()
}

#[cfg(test)]
mod tests {
    use super::{GROWTH_BYTES_PER_LOOK, NoMemory, is_refused, take, watched};

    #[test]
    fn only_large_work_is_refused_and_only_until_its_end() {
        let work = || [1, GROWTH_BYTES_PER_LOOK, 1].map(take);

        assert_eq!(watched(|_| true, work), [Ok(()); 3]);
        assert_eq!(watched(|_| false, work), [Ok(()), Err(NoMemory), Err(NoMemory)]);
        assert_eq!(work(), [Ok(()); 3]);
        assert!(!is_refused());
    }
}
