//! Long computations count their steps, so that they can be stopped.

use std::cell::Cell;
use std::sync::atomic::{AtomicBool, Ordering};

thread_local! {
    static HAS_STEPPED: Cell<Option<&'static AtomicBool>> = const { Cell::new(None) };
}

/// Returns a flag that each step of the calling thread sets. An endless loop is unlikely to count any.
/// The flag is never freed.
pub fn watch_this_thread() -> &'static AtomicBool {
    let flag = Box::leak(Box::default());
    HAS_STEPPED.set(Some(flag));
    flag
}

/// Records a step for `watch_this_thread`.
#[inline]
pub(crate) fn record_step() {
    if let Some(flag) = HAS_STEPPED.get() {
        flag.store(true, Ordering::Relaxed);
    }
}

/// The steps that a computation may take.
///
/// Pure code only counts its steps. When it has used up the granted steps, `grant` returns how many
/// more it may take; 0 stops the computation. So the caller decides when the computation ends: by a
/// clock, by a flag, or in a test by a fixed number.
pub struct Steps<'a> {
    left: Cell<u64>,
    grant: &'a dyn Fn() -> u64,
}

/// The computation was stopped before its end and has no result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the computation was stopped")]
pub struct Stopped;

impl<'a> Steps<'a> {
    /// Returns steps that `grant` supplies in portions.
    pub fn granted_by(grant: &'a dyn Fn() -> u64) -> Self {
        Self { left: Cell::new(0), grant }
    }

    /// Returns a fixed number of steps.
    pub fn only(steps: u64) -> Steps<'static> {
        Steps { left: Cell::new(steps), grant: &|| 0 }
    }

    /// Returns the granted steps that are left.
    pub fn left(&self) -> u64 {
        self.left.get()
    }

    /// Counts `steps` steps. The caller may do this before or after it takes them.
    ///
    /// # Errors
    /// Fewer steps are left. After this error, the computation must end as soon as it can.
    pub fn take(&self, steps: u64) -> Result<(), Stopped> {
        record_step();

        let mut left = self.left.get();
        while left < steps {
            match (self.grant)() {
                0 => {
                    self.left.set(0);
                    return Err(Stopped);
                }
                more => left = left.saturating_add(more),
            }
        }
        self.left.set(left - steps);
        Ok(())
    }

    /// Counts `things` steps.
    ///
    /// # Errors
    /// As for `take`.
    pub fn take_count(&self, things: usize) -> Result<(), Stopped> {
        self.take(u64::try_from(things).unwrap_or(u64::MAX))
    }
}

impl std::fmt::Debug for Steps<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Steps").field("left", &self.left.get()).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::{Steps, Stopped};
    use std::cell::Cell;

    #[test]
    fn only_grants_a_fixed_number_of_steps() {
        let steps = Steps::only(3);
        assert_eq!(
            [2, 1, 0, 1].map(|count| steps.take(count)),
            [Ok(()), Ok(()), Ok(()), Err(Stopped)]
        );
    }

    #[test]
    fn steps_are_granted_in_portions_until_a_portion_is_zero() {
        let grants = Cell::new(3);
        let grant = || {
            grants.set(grants.get() - 1);
            if grants.get() > 0 { 10 } else { 0 }
        };
        let steps = Steps::granted_by(&grant);
        let taken = (0..).take_while(|_| steps.take(1).is_ok()).count();
        assert_eq!(taken, 20);
    }
}
