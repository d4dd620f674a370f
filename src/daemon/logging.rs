//! Log output: lines of text or JSON on standard error.

use super::configuration::LogSettings;
use super::configuration::value::{LogFormat, LogLevel};
use crate::base::limits::LOG_READER_WAIT_MS;
use anyhow::Context;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::io::{self, IsTerminal};
use std::sync::Mutex;
use tracing_subscriber::{EnvFilter, reload};

/// Changes the log level while the process runs.
pub(crate) struct LogControl(Box<dyn Fn(LogLevel) -> Result<(), reload::Error> + Send>);

impl LogControl {
    /// Changes the log level.
    ///
    /// # Errors
    /// If the log output has ended.
    pub(crate) fn set_level(&self, level: LogLevel) -> anyhow::Result<()> {
        (self.0)(level).context("cannot change the log level")
    }
}

/// Standard error. Each commit is logged, so a reader of the log that has stopped would stop all
/// commits. Lines are dropped instead, and counted.
struct LogOutput {
    format: LogFormat,
    lost: u64,
}

impl io::Write for LogOutput {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut stderr = io::stderr();
        let wait_ms = if self.lost == 0 { LOG_READER_WAIT_MS } else { 0 };
        let wait = Timespec { tv_sec: 0, tv_nsec: (wait_ms * 1_000_000).into() };
        if poll(&mut [PollFd::new(&stderr, PollFlags::OUT)], Some(&wait)) == Ok(0) {
            self.lost += 1;
            return Ok(line.len());
        }
        if let count @ 1.. = std::mem::take(&mut self.lost) {
            let message = "log lines were lost, because the reader of the log was too slow";
            let note = match self.format {
                LogFormat::Json => serde_json::json!({"level": "WARN", "fields": {"message": message, "count": count}}).to_string(),
                LogFormat::Text | LogFormat::Untimed => format!(" WARN {message} count={count}"),
            };
            stderr.write_all(format!("{note}\n").as_bytes())?;
        }
        stderr.write_all(line).map(|()| line.len())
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
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter(log.level))
        // A failed write must not end the process, for example when the terminal is closed.
        .log_internal_errors(false)
        .with_writer(Mutex::new(LogOutput { format: log.format, lost: 0 }))
        .with_ansi(io::stderr().is_terminal())
        .with_target(log.level >= LogLevel::Debug);
    macro_rules! started {
        ($builder:expr) => {{
            let builder = $builder.with_filter_reloading();
            let handle = builder.reload_handle();
            let control = LogControl(Box::new(move |level| handle.reload(filter(level))));
            builder.try_init().map(|()| control)
        }};
    }
    let started = match log.format {
        LogFormat::Text => started!(builder),
        LogFormat::Untimed => started!(builder.without_time()),
        LogFormat::Json => started!(
            builder.json().with_target(true).with_current_span(false).with_span_list(false)
        ),
    };
    started.map_err(|error| anyhow::anyhow!("cannot start the log output: {error}"))
}

/// Returns a filter that shows the agent's own events from `level` on, and fewer events of
/// libraries. Strangers can cause errors of the SSH library without limit.
fn filter(level: LogLevel) -> EnvFilter {
    let libraries = match level {
        LogLevel::Error => "error,russh=off",
        LogLevel::Warn | LogLevel::Info => "warn,russh=off",
        LogLevel::Debug => "info",
        LogLevel::Trace => "debug",
    };
    EnvFilter::new(format!("{libraries},quorate={level}"))
}

#[cfg(test)]
mod tests {
    use super::{LogLevel, filter};

    #[test]
    fn libraries_log_less_than_the_agent() {
        for (level, expected) in [
            (LogLevel::Error, "quorate=error,russh=off,error"),
            (LogLevel::Info, "quorate=info,russh=off,warn"),
            (LogLevel::Trace, "quorate=trace,debug"),
        ] {
            assert_eq!(filter(level).to_string(), expected);
        }
    }
}
