//! Tells a supervisor with a watchdog that the agent makes progress (sd_watchdog_enabled(3)).

use super::readiness::Supervisor;
use crate::runtime::handle::AgentHandle;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

/// The number of messages within the time limit of the supervisor.
const MESSAGES_PER_LIMIT: u32 = 4;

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
            agent.busy_ms().is_some_and(|busy_ms| Duration::from_millis(busy_ms) < pause)
        };
        let (sender, started) = sync_channel(1);
        std::thread::Builder::new().name("watchdog".to_owned()).spawn(move || {
            let mut agent = None;
            loop {
                if agent.as_ref().is_none_or(works) {
                    supervisor.alive();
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
