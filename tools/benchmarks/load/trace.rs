//! The task `trace`: writers that survive failures of the servers, and report the time of each
//! write.
//!
//! Each target gets `--sessions` writers. They write one entry after the other until standard input
//! ends. Then they continue until a write succeeds, so that the end of an outage is recorded. After
//! a timeout or an error, a writer connects again.
//!
//! The output has one line for each write: the target, the start time, the end time, and 1 if the
//! write succeeded, or else 0. Times are seconds of CLOCK_MONOTONIC, which the caller uses, too.

use crate::session::spread;
use crate::{Client, Options, Target};
use rustix::time::{ClockId, clock_gettime};
use std::fmt::Write as _;
use std::io::Read;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The time between two attempts if a server does not listen or refuses a write.
const PAUSE: Duration = Duration::from_millis(2);

/// A longer outage is an error.
const OUTAGE_S_MAX: f64 = 30.0;

/// One write of a writer.
struct Write {
    began_s: f64,
    ended_s: f64,
    done: bool,
}

pub(crate) fn trace(options: &Options) {
    let stop = AtomicBool::new(false);
    let lines = std::thread::scope(|scope| {
        let mut workers = Vec::new();
        for worker in 0..options.targets.len() * options.sessions {
            let (target, stop) = (worker % options.targets.len(), &stop);
            let number = spread(options.entries, worker * 3);
            let work = move || written(&options.targets[target], options, number, stop);
            workers.push((target, scope.spawn(work)));
        }
        std::io::stdin().read_to_end(&mut Vec::new()).expect("standard input");
        stop.store(true, Ordering::Relaxed);
        let mut lines = String::new();
        for (target, worker) in workers {
            for write in worker.join().expect("the writer did not panic") {
                let Write { began_s, ended_s, done } = write;
                writeln!(lines, "{target} {began_s:.6} {ended_s:.6} {}", u8::from(done))
                    .expect("a string");
            }
        }
        lines
    });
    print!("{lines}");
}

/// Writes until it is told to stop, and returns all writes.
///
/// # Panics
/// If no write succeeds within `OUTAGE_S_MAX` after the stop.
fn written(target: &Target, options: &Options, number: usize, stop: &AtomicBool) -> Vec<Write> {
    let (mut writes, mut client) = (Vec::new(), None);
    let mut stopped_s = None;
    for count in 0.. {
        let began_s = now_s();
        let open = client.take().map_or_else(|| Client::open(target, options), Ok);
        let result = open.and_then(|mut open| {
            let done = open.write(number, count % 60_000)?;
            client = Some(open);
            Ok(done)
        });
        let done = result.unwrap_or(false);
        writes.push(Write { began_s, ended_s: now_s(), done });
        if stop.load(Ordering::Relaxed) {
            if done {
                break;
            }
            let stopped_s = *stopped_s.get_or_insert(began_s);
            assert!(
                now_s() - stopped_s < OUTAGE_S_MAX,
                "no write succeeded within {OUTAGE_S_MAX} s"
            );
        }
        if !done {
            std::thread::sleep(PAUSE);
        }
    }
    writes
}

fn now_s() -> f64 {
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec as f64 + now.tv_nsec as f64 / 1e9
}
