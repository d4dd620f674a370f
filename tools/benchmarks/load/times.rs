//! Measures the time of repeated operations.

use std::time::{Duration, Instant};

/// After this time, no more repetitions start.
const LONG: Duration = Duration::from_secs(15);

/// The results of a task: names and values.
pub(crate) type Numbers = Vec<(&'static str, f64)>;

pub(crate) fn milliseconds(since: Instant) -> f64 {
    since.elapsed().as_secs_f64() * 1e3
}

pub(crate) fn percentiles(mut times: Vec<f64>) -> Numbers {
    times.sort_by(f64::total_cmp);
    let at = |percent: usize| times[(times.len() * percent / 100).min(times.len() - 1)];
    vec![("n", times.len() as f64), ("p50", at(50)), ("p99", at(99)), ("max", at(100))]
}

/// Measures `reps` repetitions of a step. If they take long, it stops earlier, but not before the
/// fifth.
pub(crate) fn timed(reps: usize, mut step: impl FnMut(usize)) -> Numbers {
    timed_by(reps, |rep| {
        let began = Instant::now();
        step(rep);
        milliseconds(began)
    })
}

/// Does the same for a step that returns its own time, because a part of it does not count.
pub(crate) fn timed_by(reps: usize, mut step: impl FnMut(usize) -> f64) -> Numbers {
    let start = Instant::now();
    let mut times = Vec::new();
    for rep in 0..reps {
        times.push(step(rep));
        if times.len() >= 5 && start.elapsed() > LONG {
            break;
        }
    }
    percentiles(times)
}
