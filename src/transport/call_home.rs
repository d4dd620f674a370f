//! Call home (RFC 8071): this node opens the TCP connection, and then is the server of SSH or TLS as usual.

use super::listener::{Protocol, TransportContext};
use super::network_device::NetworkDevice;
use super::stream::{Keepalive, Stream};
use crate::limits::{CALL_HOME_CONNECT_S, CALL_HOME_PAUSE_S_MAX};
use crate::runtime::{clock, lock, random};
use crate::service::applications::call_home::HomeTargets;
use quorate_model::base::time::WallTime;
use quorate_model::state::operational::applications::{CallProgress, CallStatus};
use std::io;
use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// The time between two looks at whether this node leads.
const LOOK_PAUSE: Duration = Duration::from_millis(100);

const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// Returns whether this node is the one that calls. A manager must see a cluster as one device.
pub(crate) type IsCaller = Arc<dyn Fn() -> bool + Send + Sync>;

/// The conditions of all calls of this node.
#[derive(Clone)]
pub(crate) struct HomeCaller {
    pub(crate) has_turn: IsCaller,
    pub(crate) device: NetworkDevice,
    pub(crate) targets: HomeTargets,
}

/// The plan for the calls to one manager.
pub(super) struct CallPlan {
    /// Each `host:port` of the manager, with its protocol. There is at least one.
    pub(super) endpoints: Vec<(String, Arc<dyn Protocol>)>,
    /// The time between two calls, and a time at which one is due. `None` for a connection that is kept.
    pub(super) period: Option<(Duration, Option<WallTime>)>,
    pub(super) start_with: StartWith,
    pub(super) connect_timeout: Duration,
    /// The attempts at one endpoint before the next one is tried.
    pub(super) attempts_max: u32,
    pub(super) rules: CallRules,
}

/// The choices that only the target of an application has.
#[derive(Default)]
pub(super) struct CallRules {
    /// The pause after a failure, in place of one that doubles.
    pub(super) interval: Option<Duration>,
    /// After so many failures in a row, only a new plan or a new turn of this node brings a call.
    pub(super) failures_max: Option<NonZeroU32>,
    pub(super) keepalive: Option<Keepalive>,
    pub(super) progress: Arc<Mutex<CallProgress>>,
}

impl CallRules {
    /// Forgets the failures.
    fn begin(&self, status: CallStatus) {
        *lock(&self.progress) = CallProgress { status, ..CallProgress::default() };
    }

    /// Records a call without a login, and returns the pause after it.
    fn record_failure(&self, ended: &io::Result<()>, last_pause: Duration) -> Duration {
        let mut progress = lock(&self.progress);
        progress.failures = progress.failures.saturating_add(1);
        progress.last_error = Some(match ended {
            Ok(()) => "the manager has not logged in".to_owned(),
            Err(error) => error.to_string(),
        });

        if self.failures_max.is_some_and(|max| progress.failures >= max.get()) {
            progress.status = CallStatus::GivenUp;
            return Duration::MAX;
        }
        self.interval.unwrap_or_else(|| next_pause(last_pause))
    }
}

/// The endpoint that is tried first after a connection.
#[derive(Debug, Clone, Copy)]
pub(super) enum StartWith {
    First,
    Last,
    Random,
}

impl CallPlan {
    /// Returns the plan to keep a connection to one address.
    pub(super) fn persistent(manager: String, protocol: Arc<dyn Protocol>) -> Self {
        Self {
            endpoints: vec![(manager, protocol)],
            period: None,
            start_with: StartWith::First,
            connect_timeout: Duration::from_secs(CALL_HOME_CONNECT_S),
            attempts_max: 1,
            rules: CallRules::default(),
        }
    }

    /// Returns the time from `now` to the next periodic call. Without an anchor, the first one is due at once.
    fn until_due(&self, now: WallTime, is_first: bool) -> Option<Duration> {
        let (period, anchor) = self.period?;
        let Some(anchor) = anchor else {
            return Some(if is_first { Duration::ZERO } else { period });
        };
        let period_ms = i128::try_from(period.as_millis()).ok()?;
        let ms = (i128::from(anchor.0) - i128::from(now.0) - 1).checked_rem_euclid(period_ms)? + 1;
        Some(Duration::from_millis(ms.try_into().ok()?))
    }

    /// Returns the index of the endpoint to begin with, after a connection to that at `last`.
    fn start(&self, last: usize) -> usize {
        match self.start_with {
            StartWith::First => 0,
            StartWith::Last => last,
            StartWith::Random => random::number().map_or(0, |it| usize::from(it.to_le_bytes()[0])),
        }
    }
}

impl HomeCaller {
    /// Connects after a pause, when it is the turn of this node. A new leader calls at once.
    async fn dial(
        &self,
        manager: &str,
        plan: &CallPlan,
        pause: &mut Duration,
    ) -> io::Result<TcpStream> {
        if timeout(*pause, becomes_caller(&self.has_turn, false)).await.is_ok() {
            *pause = Duration::ZERO;
            plan.rules.begin(CallStatus::Standby);
        }
        becomes_caller(&self.has_turn, true).await;

        lock(&plan.rules.progress).status = CallStatus::Calling;
        self.device.connect(manager, plan.connect_timeout).await
    }
}

/// The calls to one manager. They end when `plan` has no sender.
pub(super) struct HomeCall {
    pub(super) plan: watch::Receiver<Arc<CallPlan>>,
    pub(super) caller: HomeCaller,
    pub(super) ctx: TransportContext,
}

impl HomeCall {
    /// Keeps a connection to a manager with one address, until the shutdown signal.
    pub(super) fn spawn(
        manager: String,
        protocol: Arc<dyn Protocol>,
        caller: HomeCaller,
        ctx: &TransportContext,
    ) {
        let plan = CallPlan::persistent(manager, protocol);
        let (constant, plan) = watch::channel(Arc::new(plan));
        let calls = Self { plan, caller, ctx: ctx.clone() }.run();
        ctx.tasks.spawn(async move { (calls.await, constant).0 });
    }

    /// Calls the manager while this node is the caller.
    pub(super) async fn run(mut self) {
        let mut shutdown = self.ctx.shutdown.clone();
        let (mut pause, mut at, mut attempts, mut due) =
            (Duration::ZERO, self.plan.borrow().start(0), 0, None);
        loop {
            // A new plan begins again, also if it has come during a call.
            let is_new = self.plan.has_changed().unwrap_or_default();
            let plan = Arc::clone(&self.plan.borrow_and_update());
            if is_new {
                pause = pause.min(FIRST_PAUSE);
                plan.rules.begin(CallStatus::Calling);
            }
            at %= plan.endpoints.len().max(1);
            let Some((manager, protocol)) = plan.endpoints.get(at) else { return };
            let wait = due
                .take()
                .or_else(|| plan.until_due(clock::wall(), true).filter(|_| pause.is_zero()));
            let dial = async {
                sleep(wait.unwrap_or_default()).await;
                self.caller.dial(manager, &plan, &mut pause).await
            };
            let dialled = tokio::select! {
                biased;
                () = shutdown.requested() => return,
                changed = self.plan.changed() => {
                    (pause, attempts) = (Duration::ZERO, 0);
                    plan.rules.begin(CallStatus::Calling);
                    if changed.is_ok() { continue } else { return }
                }
                dialled = dial => dialled,
            };
            let lasted = clock::stopwatch();
            let stream_of = |socket| Stream::new(socket).with_keepalive(plan.rules.keepalive);
            let (ended, is_established) =
                match dialled.and_then(|socket| Ok((socket.peer_addr()?, stream_of(socket)))) {
                    Ok((source, stream)) => (
                        self.serve(&stream, source, manager, &**protocol).await,
                        stream.is_established(),
                    ),
                    Err(error) => (Err(error), false),
                };
            // A login makes a call a success, because a manager may need only a moment.
            let last_pause = if is_established { Duration::ZERO } else { pause };
            pause =
                if is_established { FIRST_PAUSE } else { plan.rules.record_failure(&ended, pause) };
            attempts += 1;
            if is_established {
                plan.rules.begin(CallStatus::Calling);
                (at, attempts, due) = (plan.start(at), 0, plan.until_due(clock::wall(), false));
            } else if attempts >= plan.attempts_max && plan.endpoints.len() > 1 {
                (at, attempts, pause) = (at + 1, 0, FIRST_PAUSE);
            }
            log_end(
                manager,
                ended.map(|()| lasted()),
                (pause != last_pause).then_some(due.unwrap_or(pause)),
            );
        }
    }

    async fn serve(
        &self,
        stream: &Stream,
        source: SocketAddr,
        manager: &str,
        protocol: &dyn Protocol,
    ) -> io::Result<()> {
        let served = protocol.accept(stream.clone(), source, &self.ctx.tasks, &self.ctx.shutdown);
        let mut served =
            served.ok_or_else(|| io::Error::other("there are too many connections"))?;
        tracing::info!(manager, "called home");
        let loses_turn = async {
            while (self.caller.has_turn)() {
                becomes_caller(&self.caller.has_turn, false).await;
                // The request that has moved the leadership still gets its reply.
                sleep(FIRST_PAUSE).await;
            }
        };
        let mut plan = self.plan.clone();
        let is_removed = async {
            while plan.changed().await.is_ok()
                && plan.borrow_and_update().endpoints.iter().any(|it| it.0 == manager)
            {}
            // So does the request that has removed the manager.
            sleep(FIRST_PAUSE).await;
        };
        // With a single endpoint, the manager may as well have all the time for a login.
        let has_alternative = self.plan.borrow().endpoints.len() > 1;
        let connect_timeout = self.plan.borrow().connect_timeout;
        let is_silent = async {
            sleep(connect_timeout).await;
            !stream.has_input()
        };

        let shows_login = async {
            while !stream.is_established() {
                sleep(LOOK_PAUSE).await;
            }
            self.plan.borrow().rules.begin(CallStatus::Connected);
            std::future::pending().await
        };

        let result = tokio::select! {
            never = shows_login => never,
            () = &mut served => return Ok(()),
            () = loses_turn => Ok(()),
            () = is_removed => Ok(()),
            true = is_silent, if has_alternative => Err(io::Error::other("the manager accepts the call, but stays silent")),
        };
        stream.close();
        served.await;
        result
    }
}

async fn becomes_caller(is_caller: &IsCaller, wanted: bool) {
    while is_caller() != wanted {
        sleep(LOOK_PAUSE).await;
    }
}

/// Logs the end of a call, with its duration. `pause` is the time to the next one, if that has changed.
fn log_end(manager: &str, ended: io::Result<Duration>, pause: Option<Duration>) {
    match (ended, pause.map(|it| it.as_secs())) {
        (_, Some(u64::MAX)) => tracing::warn!(manager, "could not call home, giving up"),
        (Err(error), Some(pause_s)) => {
            tracing::warn!(manager, %error, pause_s, "could not call home, trying again")
        }
        (Ok(lasted), Some(pause_s)) => {
            tracing::info!(manager, seconds = lasted.as_secs(), pause_s, "the call has ended")
        }
        (_, None) => tracing::debug!(manager, "the call has ended"),
    }
}

fn next_pause(last: Duration) -> Duration {
    (last * 2).clamp(FIRST_PAUSE, Duration::from_secs(CALL_HOME_PAUSE_S_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn periodic_calls_keep_to_their_anchor() {
        let until = |anchor: Option<u64>, is_first| {
            let period = Some((Duration::from_secs(60), anchor.map(WallTime)));
            let plan = CallPlan {
                endpoints: Vec::new(),
                period,
                start_with: StartWith::First,
                connect_timeout: Duration::ZERO,
                attempts_max: 1,
                rules: CallRules::default(),
            };
            plan.until_due(WallTime(600_000), is_first).unwrap().as_secs()
        };
        assert_eq!([until(None, true), until(None, false)], [0, 60]);
        assert_eq!([0, 15_000, 915_000].map(|anchor| until(Some(anchor), true)), [60, 15, 15]);
    }

    #[test]
    fn the_pauses_double_up_to_a_minute() {
        let pauses = std::iter::successors(Some(Duration::ZERO), |last| Some(next_pause(*last)));
        let seconds: Vec<u64> = pauses.take(9).map(|pause| pause.as_secs()).collect();
        assert_eq!(seconds, [0, 1, 2, 4, 8, 16, 32, 60, 60]);
    }
}
