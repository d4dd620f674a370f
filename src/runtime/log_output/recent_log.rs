//! The last lines of the log of this process, for `show log` and support archives.

use crate::limits::{RECENT_LINE_BYTES_MAX, RECENT_LOG_BYTES};
use crate::runtime::{clock, lock};
use quorate_model::base::time::EventTime;
use std::collections::VecDeque;
use std::sync::Mutex;

static RECENT: Mutex<RecentLog> = Mutex::new(RecentLog::new());

/// Warnings and errors have their own buffer, so that the lines about commits do not push them out.
struct RecentLog {
    problems: KeptLines,
    others: KeptLines,
    count: u64,
}

struct KeptLines {
    /// Each line with its number and its time.
    lines: VecDeque<(u64, EventTime, Box<[u8]>)>,
    bytes: usize,
}

/// Keeps a line of the log.
pub(crate) fn keep(line: &[u8], is_problem: bool) {
    lock(&RECENT).keep(line, is_problem);
}

/// Returns the kept lines, the oldest first.
pub(crate) fn lines() -> Vec<String> {
    lock(&RECENT).lines()
}

impl RecentLog {
    const fn new() -> Self {
        Self {
            problems: KeptLines { lines: VecDeque::new(), bytes: 0 },
            others: KeptLines { lines: VecDeque::new(), bytes: 0 },
            count: 0,
        }
    }

    fn keep(&mut self, line: &[u8], is_problem: bool) {
        let line = line.get(..RECENT_LINE_BYTES_MAX).unwrap_or(line);
        let kept = if is_problem { &mut self.problems } else { &mut self.others };
        self.count += 1;
        kept.lines.push_back((self.count, clock::event_time(), line.into()));
        kept.bytes += line.len();

        while kept.bytes > RECENT_LOG_BYTES
            && let Some((_, _, oldest)) = kept.lines.pop_front()
        {
            kept.bytes -= oldest.len();
        }
    }

    fn lines(&self) -> Vec<String> {
        let mut all = Vec::from_iter(self.problems.lines.iter().chain(&self.others.lines));
        all.sort_unstable_by_key(|(number, ..)| *number);
        all.into_iter()
            .map(|(_, time, line)| plain(*time, &String::from_utf8_lossy(line)))
            .collect()
    }
}

/// Removes the colours of a line, and gives it a time if its format has none.
fn plain(time: EventTime, line: &str) -> String {
    let mut parts = line.trim_end().split('\x1b');
    let first = parts.next().unwrap_or_default();
    let rest = parts.map(|part| part.split_once('m').map_or("", |(_colour, text)| text));
    let line = String::from_iter([first].into_iter().chain(rest));

    match line.starts_with(|it: char| it == '{' || it.is_ascii_digit()) {
        true => line,
        false => format!("{} {line}", time.date_and_time()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warning_outlasts_many_other_lines() {
        let mut log = RecentLog::new();
        log.keep(b"2027 \x1b[33mWARN\x1b[0m disk\n", true);
        (0..100_000).for_each(|number| log.keep(format!(" INFO {number}\n").as_bytes(), false));

        let lines = log.lines();
        assert_eq!(lines[0], "2027 WARN disk");
        assert!(lines.len() < 10_000 && lines.last().unwrap().ends_with("Z  INFO 99999"));
    }
}
