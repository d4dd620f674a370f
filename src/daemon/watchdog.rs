//! Tells a supervisor with a watchdog that the agent makes progress (sd_watchdog_enabled(3)).

use super::readiness::Supervisor;
use crate::runtime::clock;
use crate::runtime::handle::AgentHandle;
use crate::runtime::thread_progress::ThreadProgress;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

/// The number of messages within the time limit of the supervisor.
const MESSAGES_PER_LIMIT: u32 = 4;
/// Milliseconds after which a start that makes progress asks for more time.
const LONG_START_MS: u64 = 60_000;

/// The thread that sends the messages. It ends when this value is dropped.
pub(super) struct Watchdog(SyncSender<AgentHandle>);

impl Watchdog {
    /// Starts the thread, if the supervisor has a watchdog for this process. Until `watch`, the node
    /// is starting and counts as alive.
    ///
    /// # Errors
    /// If the system cannot create the thread.
    pub(super) fn start(supervisor: Supervisor) -> std::io::Result<Option<Self>> {
        let Some(limit) = time_limit() else { return Ok(None) };
        let pause = limit / MESSAGES_PER_LIMIT;
        // Other members do not matter: a restart would not bring them back.
        let works = move |agent: &AgentHandle| {
            agent.stalled_ms().is_some_and(|stalled_ms| Duration::from_millis(stalled_ms) < pause)
        };

        let began = clock::now();
        let start = ThreadProgress::default();
        start.watch_this_thread();

        let (sender, started) = sync_channel(1);
        std::thread::Builder::new().name("watchdog".to_owned()).spawn(move || {
            let mut agent = None;
            loop {
                if agent.as_ref().is_none_or(works) {
                    supervisor.alive();
                }

                // A slow processor can take longer to load the data than the supervisor allows.
                let now = clock::now();
                let is_long = agent.is_none() && now.ms_since(began) > LONG_START_MS;
                if is_long && start.stalled_ms(began, now) == 0 {
                    supervisor.starts_later(Duration::ZERO);
                }

                match started.recv_timeout(pause) {
                    Ok(handle) => agent = Some(handle),
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => return,
                }
            }
        })?;
        Ok(Some(Self(sender)))
    }

    /// Sends the messages only while this agent finishes its steps.
    pub(super) fn watch(&self, agent: AgentHandle) {
        // There is only one agent, so the channel has room.
        self.0.try_send(agent).unwrap_or_default();
    }
}

fn time_limit() -> Option<Duration> {
    let number = |name| std::env::var(name).ok()?.parse::<u64>().ok();
    let is_own = number("WATCHDOG_PID").is_none_or(|pid| pid == u64::from(std::process::id()));
    number("WATCHDOG_USEC").filter(|limit| is_own && *limit > 0).map(Duration::from_micros)
}
