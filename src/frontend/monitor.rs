//! Health and metrics over HTTP, for probes and collectors that cannot log in.
//!
//! Each connection gets one answer.

mod process;

use crate::base::limits::{MONITOR_ALIVE_MS, MONITOR_CONNECTIONS_MAX, MONITOR_REQUEST_BYTES_MAX};
use crate::management::alarms::alarms;
use crate::management::health::{blocking_alarm, why_closed, why_no_changes};
use crate::management::view::ClusterView;
use crate::runtime::shutdown::Shutdown;
use crate::service::SessionService;
use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;

/// The media type of the metrics: version 0.0.4 of the text format of Prometheus.
const METRICS_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";
const TEXT_TYPE: &str = "text/plain; charset=utf-8";
/// The time that a client has to send its request, and to take the answer.
const PATIENCE: Duration = Duration::from_secs(1);
/// The time that a check waits for contact with the leader.
const READ_PATIENCE: Duration = Duration::from_secs(3);
/// The pause after an error of the listener, for example if there are too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The pages with the state of a node. Until there is a node, it is starting.
#[derive(Clone, Default)]
pub(crate) struct Monitor(Arc<OnceLock<Monitored>>);

/// The node whose state the pages show.
struct Monitored {
    sessions: SessionService,
    /// The directory whose file system is measured.
    data_dir: PathBuf,
}

/// An answer to a request.
struct MonitorPage {
    status: &'static str,
    media_type: &'static str,
    text: String,
}

impl Monitor {
    /// Shows the state of this node from now on.
    pub(crate) fn show(&self, sessions: SessionService, data_dir: &Path) {
        let data_dir = data_dir.to_owned();
        // There is only one node.
        self.0.set(Monitored { sessions, data_dir }).unwrap_or_default();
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
                    open.push_back(answers.spawn(answer(stream, self.clone())));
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
    let request = timeout(PATIENCE, read_request(&mut stream)).await;
    let Ok(Ok(request)) = request else { return };
    let (method, page) = match request_line(&request) {
        Ok((method, path)) => (method, page(path, monitor.0.get()).await),
        Err(refusal) => (HttpMethod::Get, refusal),
    };
    if !matches!(timeout(PATIENCE, page.send(&mut stream, method)).await, Ok(Ok(()))) {
        tracing::debug!("a client of the monitoring port did not take its answer");
    }
}

/// Reads up to the end of the header fields.
async fn read_request<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<Vec<u8>> {
    let mut request = Vec::new();
    while !request.windows(4).any(|end| end == b"\r\n\r\n")
        && request.len() < MONITOR_REQUEST_BYTES_MAX
    {
        if stream.read_buf(&mut request).await? == 0 {
            break;
        }
    }
    Ok(request)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum HttpMethod {
    Get,
    /// The answer has no content.
    Head,
}

/// Returns the method and the path of a request with its query, or the page that refuses the
/// request.
fn request_line(request: &[u8]) -> Result<(HttpMethod, &str), MonitorPage> {
    let line = request.split(|byte| *byte == b'\r').next().unwrap_or_default();
    let mut words = std::str::from_utf8(line).unwrap_or_default().split(' ');
    match (words.next(), words.next(), words.next(), words.next()) {
        (Some("GET"), Some(path), Some("HTTP/1.0" | "HTTP/1.1"), None) => {
            Ok((HttpMethod::Get, path))
        }
        (Some("HEAD"), Some(path), Some("HTTP/1.0" | "HTTP/1.1"), None) => {
            Ok((HttpMethod::Head, path))
        }
        (Some(_), Some(_), Some("HTTP/1.0" | "HTTP/1.1"), None) => {
            Err(MonitorPage::text("405 Method Not Allowed", "only GET and HEAD are possible"))
        }
        _ => Err(MonitorPage::text("400 Bad Request", "this is not a request of HTTP/1.1")),
    }
}

impl MonitorPage {
    async fn send(self, stream: &mut TcpStream, method: HttpMethod) -> io::Result<()> {
        let Self { status, media_type, text } = self;
        let allow = if status.starts_with("405") { "Allow: GET, HEAD\r\n" } else { "" };
        let length = text.len();
        let content = if method == HttpMethod::Get { &*text } else { "" };
        let answer = format!(
            "HTTP/1.1 {status}\r\nContent-Type: {media_type}\r\nContent-Length: {length}\r\n\
             Cache-Control: no-store\r\n{allow}Connection: close\r\n\r\n{content}"
        );
        stream.write_all(answer.as_bytes()).await?;
        stream.shutdown().await?;
        // If input is left when the socket is closed, the client may lose the answer.
        let mut rest = [0; 1024];
        while stream.read(&mut rest).await? > 0 {}
        Ok(())
    }

    fn text(status: &'static str, text: &str) -> Self {
        Self { status, media_type: TEXT_TYPE, text: format!("{text}\n") }
    }

    /// Returns the page for a check: `Ok`, or the reason and what to do.
    fn check(outcome: Result<(), String>) -> Self {
        match outcome {
            Ok(()) => Self::text("200 OK", "ok"),
            Err(why) => Self::text("503 Service Unavailable", &why),
        }
    }
}

async fn page(path: &str, node: Option<&Monitored>) -> MonitorPage {
    let (path, query) = path.split_once('?').unwrap_or((path, ""));
    match (path, node) {
        // A start can take very long, for example until another member can be reached.
        ("/livez", None) => MonitorPage::check(Ok(())),
        ("/readyz" | "/metrics", None) => {
            MonitorPage::check(Err("the node is starting".to_owned()))
        }
        ("/livez", Some(node)) => MonitorPage::check(is_alive(node)),
        ("/readyz", Some(node)) => match asks_for_writes(query) {
            Some(false) => MonitorPage::check(answers_reads(node).await.map(drop)),
            Some(true) => MonitorPage::check(accepts_changes(node).await),
            None => MonitorPage::text("400 Bad Request", "writes must be 1, true, 0 or false"),
        },
        ("/metrics", Some(node)) => {
            MonitorPage { status: "200 OK", media_type: METRICS_TYPE, text: metrics(node).await }
        }
        _ => MonitorPage::text(
            "404 Not Found",
            "the pages are /livez, /readyz, /readyz?writes and /metrics",
        ),
    }
}

/// Returns the value of the parameter `writes`, or `None` if it is not valid. Other parameters are
/// ignored, because some probes and collectors add their own.
fn asks_for_writes(query: &str) -> Option<bool> {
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
fn is_alive(monitored: &Monitored) -> Result<(), String> {
    match monitored.sessions.busy_ms() {
        Some(busy_ms) if busy_ms < MONITOR_ALIVE_MS => Ok(()),
        Some(busy_ms) => Err(format!("the agent has not reacted for {} s", busy_ms / 1000)),
        None => Err("the agent has ended".to_owned()),
    }
}

async fn answers_reads(monitored: &Monitored) -> Result<Arc<ClusterView>, String> {
    let view = timeout(READ_PATIENCE, monitored.sessions.try_read()).await;
    let view = view.map_err(|_elapsed| "the leader is busy, so reads have to wait".to_owned())?;
    let view = view.map_err(|error| error.message)?;
    why_closed(&view).map_or(Ok(view), Err)
}

async fn accepts_changes(monitored: &Monitored) -> Result<(), String> {
    answers_reads(monitored).await?;
    let cluster = monitored.sessions.renewed_cluster(PATIENCE).await;
    let own = alarms(&cluster, &monitored.sessions.server().application_states());
    why_no_changes(&cluster).or_else(|| blocking_alarm(&cluster, &own)).map_or(Ok(()), Err)
}

async fn metrics(monitored: &Monitored) -> String {
    let mut page = monitored.sessions.metrics(PATIENCE).await;
    let data_dir = monitored.data_dir.clone();
    let measured = tokio::task::spawn_blocking(move || {
        process::add_storage(&mut page, &data_dir);
        process::add_process(&mut page);
        page.into_text()
    });
    measured.await.unwrap_or_default()
}
