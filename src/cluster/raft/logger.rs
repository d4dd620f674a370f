//! Forwards the log messages of the `raft` crate to `tracing`.

/// Receives the log messages of the `raft` crate.
///
/// Drops the levels debug and trace: they print whole messages, which contain configuration data.
struct ToTracing;

impl slog::Drain for ToTracing {
    type Ok = ();
    type Err = slog::Never;

    fn log(&self, record: &slog::Record<'_>, _: &slog::OwnedKVList) -> Result<(), slog::Never> {
        match record.level() {
            slog::Level::Critical | slog::Level::Error => {
                tracing::error!(target: "quorate::raft", "{}", record.msg());
            }
            slog::Level::Warning => tracing::warn!(target: "quorate::raft", "{}", record.msg()),
            slog::Level::Info => tracing::debug!(target: "quorate::raft", "{}", record.msg()),
            slog::Level::Debug | slog::Level::Trace => {}
        }
        Ok(())
    }
}

/// Returns the logger for the `raft` crate.
pub(super) fn logger() -> slog::Logger {
    slog::Logger::root(ToTracing, slog::o!())
}
