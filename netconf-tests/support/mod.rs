//! The parts that the tests share: agents in their own directories, a NETCONF client, and XML that
//! can be compared.

pub(crate) mod access;
pub(crate) mod agent;
pub(crate) mod alarms;
pub(crate) mod application;
pub(crate) mod bridge;
pub(crate) mod clock;
pub(crate) mod cluster;
pub(crate) mod collector;
pub(crate) mod events;
pub(crate) mod http;
pub(crate) mod needs;
pub(crate) mod network;
pub(crate) mod push;
pub(crate) mod reply;
pub(crate) mod restconf;
pub(crate) mod routes;
pub(crate) mod scenario;
pub(crate) mod session;
pub(crate) mod slow_link;
pub(crate) mod small_disk;
pub(crate) mod socket;
pub(crate) mod ssh;
pub(crate) mod timer;
pub(crate) mod tls;
pub(crate) mod transcript;
pub(crate) mod wire;
pub(crate) mod xml;

use std::time::{Duration, Instant};

/// Repeats `ask` until it returns a value. The test fails if there is none in time. `what` names
/// the expected event.
#[track_caller]
pub(crate) fn eventually<T>(what: &str, mut ask: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(answer) = ask() {
            return answer;
        }
        assert!(began.elapsed() < wire::TIMEOUT, "timed out waiting for: {what}");

        // A question often starts a process. Many of them would take the processors from other tests.
        let pause = began.elapsed() / 4;
        std::thread::sleep(pause.clamp(Duration::from_millis(5), Duration::from_millis(100)));
    }
}

/// Returns whether tests that repeat random faults should make many rounds, as they do in
/// `tools/check --long`.
pub(crate) fn is_long_run() -> bool {
    std::env::var_os("QUORATE_TEST_SECONDS").is_some()
}

/// Returns the resident memory of a process in bytes.
pub(crate) fn resident(pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("a process");
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("VmRSS");
    let kilobytes: u64 =
        line.trim().trim_end_matches("kB").trim().parse().expect("a number of kilobytes");
    kilobytes * 1024
}

/// Random numbers from a seed (xorshift64*), so that a failed run can be repeated.
pub(crate) struct RandomNumbers(u64);

impl RandomNumbers {
    pub(crate) fn new(seed: u64) -> Self {
        Self(seed | 1)
    }

    /// Returns a number below `bound`.
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        (self.0.wrapping_mul(0x2545_F491_4F6C_DD1D) >> 33) % bound
    }
}
