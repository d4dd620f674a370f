//! Health and metrics over HTTP, for probes and collectors that cannot log in.
//!
//! Each connection gets one answer.

use crate::limits::{MONITOR_ALIVE_MS, MONITOR_CONNECTIONS_MAX, MONITOR_REQUEST_BYTES_MAX};
use crate::runtime::shutdown::Shutdown;
use crate::runtime::tasks::boxed;
use crate::service::SessionService;
use hyper::body::Incoming;
use hyper::header::{ALLOW, CACHE_CONTROL, CONTENT_TYPE};
use hyper::service::service_fn;
use hyper::{Method, Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use quorate_model::state::alarms::alarms;
use quorate_model::state::health::{blocking_alarm, why_no_changes, why_not_ready};
use quorate_model::state::view::ClusterView;
use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;

/// The media type of the metrics: version 0.0.4 of the text format of Prometheus.
const METRICS_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";
const TEXT_TYPE: &str = "text/plain; charset=utf-8";
/// The time that a client has to send its request, and to take the answer.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(1);
/// The time that a check waits for contact with the leader.
const READ_TIMEOUT: Duration = Duration::from_secs(3);
/// The pause after an error of the listener, for example if there are too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The pages with the state of a node. Until there is a node, it is starting.
#[derive(Clone, Default)]
pub(crate) struct Monitor(Arc<OnceLock<SessionService>>);

/// An answer to a request.
struct MonitorPage {
    status: u16,
    media_type: &'static str,
    text: String,
}

impl Monitor {
    /// Shows the state of this node from now on.
    pub(crate) fn show(&self, sessions: SessionService) {
        // There is only one node.
        self.0.set(sessions).unwrap_or_default();
    }

    /// Answers requests until the shutdown signal, if there is a listener. If there are more than
    /// `MONITOR_CONNECTIONS_MAX` connections, closes the oldest one.
    pub(crate) async fn serve(
        self,
        listener: Option<std::net::TcpListener>,
        mut shutdown: Shutdown,
    ) {
        let Some(listener) = listener else { return };
        let listener = match TcpListener::from_std(listener) {
            Ok(listener) => listener,
            Err(error) => {
                return tracing::error!(%error, "there are no health checks and metrics");
            }
        };
        // The tasks end when this set is dropped.
        let mut answers = JoinSet::new();
        let mut open = VecDeque::new();
        loop {
            let accepted = tokio::select! {
                () = shutdown.requested() => return,
                Some(_) = answers.join_next() => continue,
                accepted = listener.accept() => accepted,
            };
            match accepted {
                Ok((stream, _)) => {
                    open.retain(|task: &AbortHandle| !task.is_finished());
                    if open.len() >= MONITOR_CONNECTIONS_MAX
                        && let Some(oldest) = open.pop_front()
                    {
                        oldest.abort();
                    }
                    open.push_back(answers.spawn(boxed(answer(stream, self.clone()))));
                }
                Err(error) => {
                    tracing::debug!(%error, "could not accept a connection for monitoring");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }
}

async fn answer(mut stream: TcpStream, monitor: Monitor) {
    let node = monitor.0.get();
    let respond = service_fn(|request: Request<Incoming>| async move {
        let MonitorPage { status, media_type, text } = match *request.method() {
            Method::GET | Method::HEAD => {
                page(request.uri().path(), request.uri().query().unwrap_or_default(), node).await
            }
            _ => MonitorPage::text(405, "only GET and HEAD are possible"),
        };
        Response::builder()
            .status(status)
            .header(CONTENT_TYPE, media_type)
            .header(CACHE_CONTROL, "no-store")
            .header(ALLOW, "GET, HEAD")
            .body(text)
    });
    let served = hyper::server::conn::http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(CLIENT_TIMEOUT)
        .max_buf_size(MONITOR_REQUEST_BYTES_MAX)
        .keep_alive(false)
        .half_close(true)
        .title_case_headers(true)
        .serve_connection(TokioIo::new(&mut stream), respond);
    if !matches!(timeout(READ_TIMEOUT + 3 * CLIENT_TIMEOUT, served).await, Ok(Ok(()))) {
        tracing::debug!("a client of the monitoring port was too slow, or does not speak HTTP");
    }
    // If input is left when the socket is closed, the client may lose the answer.
    let rest = async {
        stream.shutdown().await.and(tokio::io::copy(&mut stream, &mut tokio::io::sink()).await)
    };
    drop(timeout(CLIENT_TIMEOUT, rest).await);
}

impl MonitorPage {
    fn text(status: u16, text: &str) -> Self {
        Self { status, media_type: TEXT_TYPE, text: format!("{text}\n") }
    }

    /// Returns the page for a check: `Ok`, or the reason and what to do.
    fn check(outcome: Result<(), String>) -> Self {
        match outcome {
            Ok(()) => Self::text(200, "ok"),
            Err(why) => Self::text(503, &why),
        }
    }
}

async fn page(path: &str, query: &str, node: Option<&SessionService>) -> MonitorPage {
    match (path, node) {
        // A start can take very long, for example until another member can be reached.
        ("/livez", None) => MonitorPage::check(Ok(())),
        ("/readyz" | "/metrics", None) => {
            MonitorPage::check(Err("the node is starting".to_owned()))
        }
        ("/livez", Some(node)) => MonitorPage::check(is_alive(node)),
        ("/readyz", Some(node)) => match writes_parameter(query) {
            Some(false) => MonitorPage::check(answers_reads(node).await.map(drop)),
            Some(true) => MonitorPage::check(accepts_changes(node).await),
            None => MonitorPage::text(400, "writes must be 1, true, 0 or false"),
        },
        ("/metrics", Some(node)) => {
            let text = node.metrics(CLIENT_TIMEOUT).await;
            MonitorPage { status: 200, media_type: METRICS_TYPE, text }
        }
        _ => MonitorPage::text(404, "the pages are /livez, /readyz, /readyz?writes and /metrics"),
    }
}

/// Returns the value of the parameter `writes`, or `None` if it is not valid. Other parameters are
/// ignored, because some probes and collectors add their own.
fn writes_parameter(query: &str) -> Option<bool> {
    let mut parameters = query.split('&').map(|it| it.split_once('=').unwrap_or((it, "")));
    let value = parameters.find(|(name, _)| *name == "writes").map_or("0", |(_, value)| value);
    match &*value.to_ascii_lowercase() {
        "" | "1" | "true" | "yes" | "on" => Some(true),
        "0" | "false" | "no" | "off" => Some(false),
        _ => None,
    }
}

/// Checks that the agent's thread makes progress. The state of other members does not matter: a
/// supervisor must not restart a node because others are missing.
fn is_alive(sessions: &SessionService) -> Result<(), String> {
    match sessions.stalled_ms() {
        Some(stalled_ms) if stalled_ms < MONITOR_ALIVE_MS => Ok(()),
        Some(stalled_ms) => Err(format!("the agent has not reacted for {} s", stalled_ms / 1000)),
        None => Err("the agent has ended".to_owned()),
    }
}

async fn answers_reads(sessions: &SessionService) -> Result<Arc<ClusterView>, String> {
    let view = timeout(READ_TIMEOUT, sessions.try_read()).await;
    let view = view.map_err(|_elapsed| "the leader is busy, so reads have to wait".to_owned())?;
    let view = view.map_err(|error| error.message)?;
    why_not_ready(&view).map_or(Ok(view), Err)
}

async fn accepts_changes(sessions: &SessionService) -> Result<(), String> {
    answers_reads(sessions).await?;
    let cluster = sessions.renewed_cluster(CLIENT_TIMEOUT).await;
    let own = alarms(&cluster, &sessions.applications().statuses());
    why_no_changes(&cluster).or_else(|| blocking_alarm(&cluster, &own)).map_or(Ok(()), Err)
}
