//! Ends a child process that has run out of memory, if the kernel does not.
//!
//! The kernel kills only when no page of a file is left to drop. Before that, the child reads its own
//! code again and again, and can take hours for the work of seconds.

use crate::limits::{MEMORY_OF_PAGES, STARVED_PAGE_FAULTS};
use crate::runtime::memory;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, File};
use std::io;
use std::process::{Child, Output};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

const PAUSE: Duration = Duration::from_millis(200);

/// Waits for the output of a child. A child that thrashes gets `SIGKILL`, as if the kernel had sent it.
pub(crate) fn wait_with_output(child: Child) -> io::Result<Output> {
    let pid = Pid::from_child(&child);
    let (is_running, ended) = mpsc::channel::<()>();
    let watch = move || {
        while ended.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout) {
            if is_thrashing(pid) == Some(true) {
                // It may have ended meanwhile.
                kill_process(pid, Signal::KILL).unwrap_or_default();
            }
        }
    };

    std::thread::scope(|scope| {
        // If the thread cannot start, the OOM killer of the kernel still applies.
        drop(std::thread::Builder::new().name("starvation".to_owned()).spawn_scoped(scope, watch));

        let output = child.wait_with_output();
        drop(is_running);
        output
    })
}

/// Returns whether the child thrashes near the memory limit, or `None` if `/proc` cannot be read.
fn is_thrashing(child: Pid) -> Option<bool> {
    let directory = format!("/proc/{}", child.as_raw_nonzero());
    let faults = major_faults(&fs::read_to_string(format!("{directory}/stat")).ok()?)?;
    if faults < STARVED_PAGE_FAULTS {
        return Some(false);
    }

    let size = memory::anonymous_bytes(&File::open(format!("{directory}/statm")).ok()?)?;
    Some(size + memory::size() + MEMORY_OF_PAGES > memory::hard_limit())
}

/// Returns the twelfth field of `stat`. The second one is a name in brackets, which can contain anything.
fn major_faults(stat: &str) -> Option<u64> {
    let (_, after_name) = stat.rsplit_once(") ")?;
    after_name.split(' ').nth(9)?.parse().ok()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_name_of_a_process_does_not_shift_its_faults() {
        let stat = "7 (a) b) R 1 7 7 0 -1 4194304 83 0 47 0 0 0 0 0 20";
        assert_eq!(super::major_faults(stat), Some(47));
    }
}
