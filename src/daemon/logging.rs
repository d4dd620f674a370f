//! Log output: lines of text or JSON on standard error.

mod repeated;
mod syslog;

use super::configuration::LogSettings;
use super::configuration::audit::AuditSettings;
use super::configuration::value::{LogFormat, LogLevel};
use crate::limits::{LOG_READER_WAIT_MS, REPEATED_LINES_MAX};
use crate::runtime::clock;
use crate::runtime::log_output::audit::{LOST_BY_STDERR, trace_users};
use crate::runtime::log_output::recent_log;
use anyhow::Context;
use quorate_model::state::audit::{AUDIT, TRACE};
use repeated::{LeftOut, RepeatedLines, Repetition};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::cell::Cell;
use std::io::{self, IsTerminal, Write};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use syslog::SyslogLayer;
use tracing::callsite::Identifier;
use tracing::{Level, Metadata};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, reload};

/// The bytes that a pipe with any space takes without waiting.
const HELD_BYTES_MAX: usize = 4096;

static OUTPUT: OnceLock<Mutex<LogOutput>> = OnceLock::new();

thread_local! {
    /// Is set during `together`, and then says whether a line was held back.
    static HAS_HELD: Cell<Option<bool>> = const { Cell::new(None) };
}

/// Runs `work`, and writes its informational lines with few system calls. All are written when it ends.
pub(super) fn together<T>(work: impl FnOnce() -> T) -> T {
    struct Release;
    impl Drop for Release {
        fn drop(&mut self) {
            if let (Some(true), Some(output)) = (HAS_HELD.take(), OUTPUT.get()) {
                // A failed write must not end the process.
                output.lock().unwrap_or_else(PoisonError::into_inner).write_held().ok();
            }
        }
    }
    HAS_HELD.set(Some(false));
    let _release = Release;
    work()
}

/// Changes the log level while the process runs. When it is dropped, syslog gets its last lines.
pub(crate) struct LogControl {
    reload: Box<dyn Fn(LogLevel) -> Result<(), reload::Error> + Send>,
    syslog: Option<SyslogLayer>,
}

impl Drop for LogControl {
    fn drop(&mut self) {
        if let Some(syslog) = &self.syslog {
            syslog.flush();
        }
    }
}

impl LogControl {
    /// Changes the log level.
    ///
    /// # Errors
    /// If the log output has ended.
    pub(crate) fn set_level(&self, level: LogLevel) -> anyhow::Result<()> {
        (self.reload)(level).context("cannot change the log level")
    }
}

/// Standard error. Each commit is logged, so a reader of the log that has stopped would stop all
/// commits. Lines are dropped instead, and counted.
struct LogOutput {
    format: LogFormat,
    lost: u64,
    /// True if the reader has got only the beginning of the last line.
    is_inside_line: bool,
    repeated: RepeatedLines<Identifier>,
    /// Lines that `together` has held back.
    held: Vec<u8>,
}

impl LogOutput {
    fn write_line(&mut self, line: &[u8]) -> io::Result<()> {
        self.write_held()?;
        self.write_now(line)
    }

    fn write_held(&mut self) -> io::Result<()> {
        let held = std::mem::take(&mut self.held);
        if held.is_empty() { Ok(()) } else { self.write_now(&held) }
    }

    fn hold(&mut self, line: &[u8]) -> io::Result<()> {
        if self.held.len() + line.len() > HELD_BYTES_MAX {
            self.write_held()?;
        }
        HAS_HELD.set(Some(true));
        self.held.extend_from_slice(line);
        Ok(())
    }

    fn write_now(&mut self, lines: &[u8]) -> io::Result<()> {
        let mut rest = lines;
        let written = self.write_while_read(&mut rest);

        let count = memchr::memchr_iter(b'\n', rest).map(|_| 1).sum::<u64>();
        self.lost += count;
        LOST_BY_STDERR.add(count);
        written
    }

    /// Leaves in `rest` the bytes that the reader does not take in time.
    fn write_while_read(&mut self, rest: &mut &[u8]) -> io::Result<()> {
        let mut stderr = io::stderr();
        while !rest.is_empty() {
            let wait_ms = if self.lost == 0 { LOG_READER_WAIT_MS } else { 0 };
            let wait = Timespec { tv_sec: 0, tv_nsec: (wait_ms * 1_000_000).into() };
            if poll(&mut [PollFd::new(&stderr, PollFlags::OUT)], Some(&wait)) == Ok(0) {
                break;
            }

            if self.lost > 0 {
                if std::mem::take(&mut self.is_inside_line) {
                    stderr.write_all(b"\n")?;
                }
                let message = "log lines were lost, because the reader of the log was too slow";
                stderr.write_all(&self.meta_line(message, self.lost))?;
                self.lost = 0;
                continue;
            }

            let (chunk, later) = rest.split_at(rest.len().min(HELD_BYTES_MAX));
            stderr.write_all(chunk)?;
            self.is_inside_line = !chunk.ends_with(b"\n");
            *rest = later;
        }
        Ok(())
    }

    /// Writes a line, unless it is a warning or an error from a `callsite` that has written too many.
    fn write_limited(
        &mut self,
        callsite: Option<Identifier>,
        line: &[u8],
        is_kept: bool,
    ) -> io::Result<()> {
        let now = clock::now();
        for LeftOut { count, last } in self.repeated.end_periods(now) {
            let note = self.meta_line("lines were left out, the last of them follows", count);
            self.write_line(&[note, last].concat())?;
        }
        let is_problem = callsite.is_some();
        let repetition = callsite
            .map_or(Repetition::Permitted, |callsite| self.repeated.count(now, callsite, line));
        if is_kept && !matches!(repetition, Repetition::LeftOut) {
            recent_log::keep(line, is_problem);
        }

        let may_wait = !is_problem && HAS_HELD.get().is_some();
        match repetition {
            Repetition::Permitted if may_wait => self.hold(line),
            Repetition::Permitted => self.write_line(line),
            Repetition::AtLimit => {
                let message =
                    "too many lines like the next one, leaving out more of them for up to a minute";
                self.write_line(&[&self.meta_line(message, REPEATED_LINES_MAX), line].concat())
            }
            Repetition::LeftOut => Ok(()),
        }
    }

    /// Returns a line about the log itself.
    fn meta_line(&self, message: &str, count: u64) -> Vec<u8> {
        let mut time = String::new();
        // A line without a time is better than none.
        SystemTime.format_time(&mut Writer::new(&mut time)).ok();
        let note = match self.format {
            LogFormat::Json => {
                let fields = serde_json::json!({"message": message, "count": count});
                serde_json::json!({"timestamp": time, "level": "WARN", "fields": fields, "target": module_path!()}).to_string()
            }
            LogFormat::Text => format!("{time}  WARN {message} count={count}"),
            LogFormat::Untimed => format!(" WARN {message} count={count}"),
        };
        format!("{note}\n").into_bytes()
    }
}

/// Lets all threads write to the output, one line at a time.
struct SharedOutput(&'static Mutex<LogOutput>);

/// Writes one line.
struct LineWriter<'a> {
    output: MutexGuard<'a, LogOutput>,
    /// The callsite, if the line is a warning or an error. Other lines may repeat without
    /// a limit, because an audit needs them.
    callsite: Option<Identifier>,
    /// False for traces and for details, which can contain configuration data.
    is_kept: bool,
}

impl<'a> MakeWriter<'a> for SharedOutput {
    type Writer = LineWriter<'a>;

    fn make_writer(&'a self) -> LineWriter<'a> {
        LineWriter {
            output: self.0.lock().unwrap_or_else(PoisonError::into_inner),
            callsite: None,
            is_kept: false,
        }
    }

    fn make_writer_for(&'a self, line: &Metadata<'_>) -> LineWriter<'a> {
        let callsite = (*line.level() <= Level::WARN).then(|| line.callsite());
        let is_kept = *line.level() <= Level::INFO && line.target() != TRACE;
        LineWriter { callsite, is_kept, ..self.make_writer() }
    }
}

impl Write for LineWriter<'_> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.output.write_limited(self.callsite.clone(), line, self.is_kept).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Starts the log output. Call it once in a process.
///
/// # Errors
/// If the process has a `tracing` subscriber already.
pub(crate) fn start(log: LogSettings) -> anyhow::Result<LogControl> {
    install(log, None)
}

/// Starts the log output of an agent, with its syslog receivers and traces.
///
/// # Errors
/// As `start`, or if the files for TLS cannot be used.
pub(super) fn start_with_audit(
    log: LogSettings,
    audit: &AuditSettings,
) -> anyhow::Result<LogControl> {
    let control = install(log, SyslogLayer::start(audit)?)?;
    audit.check()?;
    trace_users(&audit.trace_users);
    Ok(control)
}

fn install(log: LogSettings, syslog: Option<SyslogLayer>) -> anyhow::Result<LogControl> {
    let output = LogOutput {
        format: log.format,
        lost: 0,
        is_inside_line: false,
        repeated: RepeatedLines::new(),
        held: Vec::new(),
    };
    let lines = tracing_subscriber::fmt::layer()
        // A failed write must not end the process, for example when the terminal is closed.
        .log_internal_errors(false)
        .with_writer(SharedOutput(OUTPUT.get_or_init(|| Mutex::new(output))))
        .with_ansi(io::stderr().is_terminal())
        .with_target(log.level >= LogLevel::Debug);
    let lines = match log.format {
        LogFormat::Text => lines.boxed(),
        LogFormat::Untimed => lines.without_time().boxed(),
        LogFormat::Json => {
            lines.json().with_target(true).with_current_span(false).with_span_list(false).boxed()
        }
    };

    // The log level must not switch off what other settings ask for.
    let wanted = [Some(TRACE), syslog.is_some().then_some(AUDIT)];
    let targets_at = move |level| {
        filter(level).with_targets(wanted.into_iter().flatten().map(|name| (name, Level::INFO)))
    };
    let (targets, handle) = reload::Layer::new(targets_at(log.level));
    let started =
        tracing_subscriber::registry().with(lines).with(syslog.clone()).with(targets).try_init();
    started.map_err(|error| anyhow::anyhow!("cannot start the log output: {error}"))?;
    Ok(LogControl { reload: Box::new(move |level| handle.reload(targets_at(level))), syslog })
}

/// Returns a filter that shows the agent's own events from `level` on, and fewer events of
/// libraries. Strangers can cause errors of the SSH library without limit.
fn filter(level: LogLevel) -> Targets {
    let (own, libraries, ssh) = match level {
        LogLevel::Error => (Level::ERROR, Level::ERROR, LevelFilter::OFF),
        LogLevel::Warn => (Level::WARN, Level::WARN, LevelFilter::OFF),
        LogLevel::Info => (Level::INFO, Level::WARN, LevelFilter::OFF),
        LogLevel::Debug => (Level::DEBUG, Level::INFO, LevelFilter::INFO),
        LogLevel::Trace => (Level::TRACE, Level::DEBUG, LevelFilter::DEBUG),
    };
    Targets::new().with_default(libraries).with_target("russh", ssh).with_target("quorate", own)
}

#[cfg(test)]
mod tests {
    use super::{LogLevel, filter};

    #[test]
    fn libraries_log_less_than_the_agent() {
        for (level, expected) in [
            (LogLevel::Error, "quorate=error,russh=off,error"),
            (LogLevel::Info, "quorate=info,russh=off,warn"),
            (LogLevel::Trace, "quorate=trace,russh=debug,debug"),
        ] {
            assert_eq!(filter(level).to_string(), expected);
        }
    }
}
