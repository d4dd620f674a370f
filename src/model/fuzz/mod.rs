//! Tests parsers with damaged inputs.
//!
//! Each target has a corpus of valid inputs, and checks what must hold for any input. In addition,
//! no input may cause a panic. The driver derives all inputs from a seed, so that a case can be
//! repeated by its number. It also checks limits on time and memory. `tools/dev/fuzz` runs each target
//! for longer than the tests do, in a process of its own.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "only tests call this code"
)]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "tools/dev/fuzz shows these lines")]
#![allow(clippy::disallowed_methods, reason = "the duration of a run is measured in real time")]

#[cfg(test)]
mod pattern;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod xpath;
#[cfg(test)]
mod yang;

use portable_atomic::{AtomicU64, Ordering};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The maximum length of an input in bytes.
const INPUT_BYTES_MAX: usize = 64 << 10;
/// The stack of a case. The threads of the agent's sessions have as much.
const STACK_BYTES: usize = 2 << 20;
/// The maximum length of a part of the input that is repeated many times.
const REPEATED_BYTES_MAX: usize = 32;
/// So many cases run even if the time is over, as it can be on a busy machine.
const CASES_MIN: u64 = 32;
/// The maximum number of mutations of one input. Half of the inputs have one mutation, half of the
/// others two, and so on.
const MUTATIONS_MAX: u32 = 8;
/// Seconds of real time after which a case counts as endless.
const HANG_S: u64 = 120;
/// The maximum memory of a process that runs only one target, in bytes.
const MEMORY_BYTES_MAX: u64 = 768 << 20;

/// A parser that is tested with damaged inputs.
pub struct FuzzTarget<'a> {
    pub name: &'static str,
    /// Valid inputs.
    pub corpus: Vec<Vec<u8>>,
    /// Texts with a special meaning in an input.
    pub tokens: &'a [&'a str],
    /// Milliseconds of processor time that one input may take in a build without optimization.
    pub cpu_ms_max: u64,
    /// Tests one input and returns whether it is valid. Panics if a property does not hold.
    pub check: &'a (dyn Fn(&[u8], &mut Chance) -> bool + Sync),
}

/// A pseudo-random number generator (splitmix64).
pub struct Chance(pub u64);

impl Chance {
    #[expect(clippy::should_implement_trait, reason = "the numbers never end")]
    pub fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// Returns a number less than `end`, or 0 if `end` is 0.
    pub fn below(&mut self, end: usize) -> usize {
        let end = u64::try_from(end).unwrap().max(1);
        usize::try_from(self.next() % end).unwrap()
    }

    /// Returns one of the items.
    pub fn pick<'t, T>(&mut self, of: &'t [T]) -> &'t T {
        &of[self.below(of.len())]
    }

    fn range(&mut self, length: usize) -> std::ops::Range<usize> {
        let start = self.below(length + 1);
        // Short ranges are more frequent than long ones.
        let most = if self.next().is_multiple_of(4) { length } else { 16 };
        start..(start + self.below(most + 1)).min(length)
    }
}

/// The seed for checking the inputs of a corpus. With other choices, a target may reject them.
pub const CORPUS_SEED: u64 = 2;

/// Returns a number from an environment variable, which `tools/dev/fuzz` sets.
fn environment_number(name: &str) -> Option<u64> {
    let text = std::env::var(format!("QUORATE_FUZZ_{name}")).ok()?;
    Some(text.parse().unwrap_or_else(|error| panic!("QUORATE_FUZZ_{name}={text}: {error}")))
}

/// Runs a target for one second, or for the time that `tools/dev/fuzz` sets.
pub fn run(target: &FuzzTarget<'_>) {
    let seed = environment_number("SEED").unwrap_or(1);
    let end = Instant::now() + Duration::from_secs(environment_number("SECONDS").unwrap_or(1));
    let current_case = Arc::new(AtomicU64::new(0));
    let watch = Watchdog::begin(target.name, seed, Arc::clone(&current_case));
    for (number, input) in target.corpus.iter().enumerate() {
        let good = (target.check)(input, &mut Chance(CORPUS_SEED));
        assert!(good, "{}: input {number} of the corpus is rejected", target.name);
    }
    let (mut cases, mut good) = (0_u64, 0_u64);
    let only = environment_number("CASE");
    for case in only.map_or(0..u64::MAX, |case| case..case + 1) {
        if only.is_none() && cases >= CASES_MIN && Instant::now() >= end {
            break;
        }
        current_case.store(case, Ordering::Relaxed);
        good += u64::from(run_case(target, seed, case));
        cases += 1;
    }
    drop(watch);
    println!("{}: seed {seed}, {cases} inputs, {good} of them valid", target.name);
    // On a busy machine, only a few cases run.
    assert!(cases < 10_000 || good > 0, "{}: every input is rejected", target.name);
}

/// Runs one case and returns whether its input was valid.
fn run_case(target: &FuzzTarget<'_>, seed: u64, case: u64) -> bool {
    let mut chance = Chance(seed ^ case.wrapping_mul(0xd134_2543_de82_ef95));
    chance.next();
    let input = damaged_input(target, &mut chance);
    let name = target.name;
    let command = format!("tools/dev/fuzz --target {name} --seed {seed} --case {case}");
    let repeat = || format!("{name}, case {case}: {command}\ninput: {}", input.escape_ascii());

    // A stack overflow aborts the process, which then prints only the name of the thread.
    let thread = std::thread::Builder::new().name(command.clone()).stack_size(STACK_BYTES);
    let check = || with_cpu_ms(|| (target.check)(&input, &mut chance));
    let result = std::thread::scope(|scope| thread.spawn_scoped(scope, check).unwrap().join());
    let Ok((is_valid, took)) = result else { panic!("the target panicked: {}", repeat()) };

    assert!(took <= target.cpu_ms_max, "the input took {took} ms of processor time: {}", repeat());
    if environment_number("ALONE").is_some() {
        let memory = memory_bytes();
        assert!(
            memory <= MEMORY_BYTES_MAX,
            "the process used {memory} bytes of memory: {}",
            repeat()
        );
    }
    is_valid
}

/// Returns a valid input with random damage.
fn damaged_input(target: &FuzzTarget<'_>, chance: &mut Chance) -> Vec<u8> {
    let mut input = chance.pick(&target.corpus).clone();
    for _ in 0..=chance.next().trailing_zeros().min(MUTATIONS_MAX) {
        mutate(&mut input, target, chance);
        input.truncate(INPUT_BYTES_MAX);
    }
    input
}

/// Repeats a few bytes of the input, or a token, up to thousands of times. This finds recursion
/// without a limit, and work that grows faster than the input.
fn repeat_bytes(input: &mut Vec<u8>, target: &FuzzTarget<'_>, chance: &mut Chance) {
    let at = chance.below(input.len() + 1);
    let part = if chance.next().is_multiple_of(4) {
        chance.pick(target.tokens).as_bytes()
    } else {
        let most = *chance.pick(&[4, REPEATED_BYTES_MAX]);
        let end = at + 1 + chance.below(most);
        &input[at..end.min(input.len())]
    };

    // The end of the input must stay, or most parsers would stop early.
    let fitting = INPUT_BYTES_MAX.saturating_sub(input.len()) / part.len().max(1);
    let halvings = if chance.next().is_multiple_of(4) { 0 } else { chance.below(10) };
    let repeated = part.repeat(fitting >> halvings);
    drop(input.splice(at..at, repeated));
}

fn mutate(input: &mut Vec<u8>, target: &FuzzTarget<'_>, chance: &mut Chance) {
    // Long inputs are slow, so most inputs stay short.
    if chance.next().is_multiple_of(16) {
        return repeat_bytes(input, target, chance);
    }

    let range = chance.range(input.len());
    match chance.below(9) {
        0 | 1 => {
            let at = chance.below(input.len());
            if let Some(byte) = input.get_mut(at) {
                *byte ^= 1 << chance.below(8);
            }
        }
        2 => {
            let at = chance.below(input.len());
            if let Some(byte) = input.get_mut(at) {
                *byte = *chance.pick(&[0, 1, 0x7f, 0x80, 0xff, b'\n', b' ', b'0']);
            }
        }
        3 => input.truncate(range.start),
        4 => drop(input.drain(range)),
        5 => {
            let again = input[range].to_vec();
            let at = chance.below(input.len() + 1);
            drop(input.splice(at..at, again));
        }
        6 => {
            let other = chance.pick(&target.corpus);
            let part = chance.range(other.len());
            drop(input.splice(range, other[part].iter().copied()));
        }
        _ => {
            let token = chance.pick(target.tokens).bytes();
            let at = range.start;
            let until = if chance.next().is_multiple_of(2) { range.end } else { at };
            drop(input.splice(at..until, token));
        }
    }
}

/// Returns the result of `work`, and the milliseconds of processor time that it took.
pub fn with_cpu_ms<T>(work: impl FnOnce() -> T) -> (T, u64) {
    let before = cpu_ms();
    let result = work();
    (result, cpu_ms() - before)
}

/// Returns the milliseconds of processor time of this thread. Other load on the machine does not
/// count.
fn cpu_ms() -> u64 {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    u64::try_from(time.tv_sec * 1000 + time.tv_nsec / 1_000_000).unwrap()
}

/// Returns the peak memory of this process in bytes.
fn memory_bytes() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    let kib: u64 = line.trim().trim_end_matches(" kB").parse().unwrap();
    kib << 10
}

/// Aborts the process if a case does not end.
struct Watchdog {
    stop: std::sync::mpsc::Sender<()>,
    thread: Option<std::thread::JoinHandle<()>>,
}

impl Watchdog {
    fn begin(name: &'static str, seed: u64, current_case: Arc<AtomicU64>) -> Watchdog {
        let (stop, stopped) = std::sync::mpsc::channel::<()>();
        let watch = move || {
            let (mut last, mut since) = (u64::MAX, Instant::now());
            let pause = Duration::from_millis(500);
            while stopped.recv_timeout(pause) == Err(std::sync::mpsc::RecvTimeoutError::Timeout) {
                let case = current_case.load(Ordering::Relaxed);
                if case != last {
                    (last, since) = (case, Instant::now());
                } else if since.elapsed() > Duration::from_secs(HANG_S) {
                    eprintln!(
                        "the case does not end: tools/dev/fuzz --target {name} --seed {seed} --case {case}"
                    );
                    std::process::abort();
                }
            }
        };
        Watchdog { stop, thread: Some(std::thread::spawn(watch)) }
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        // The thread may have ended already.
        self.stop.send(()).ok();
        if let Some(thread) = self.thread.take() {
            thread.join().ok();
        }
    }
}
