//! Passes audit lines to syslog. Each receiver has a queue and a thread, so nobody waits for it.

use crate::daemon::configuration::audit::AuditSettings;
use crate::limits::{
    SYSLOG_BATCH_BYTES, SYSLOG_FLUSH_MS, SYSLOG_LINE_BYTES_MAX, SYSLOG_QUEUE_MAX,
    SYSLOG_REPEATED_BYTES_MAX, SYSLOG_RETRY_MS, SYSLOG_SENDS_MAX,
};
use crate::runtime::log_output::audit::{LOST_BY_SYSLOG, SYSLOG_ERRORS};
use crate::runtime::{clock, host, lock};
use crate::transport::syslog::{SyslogAddress, SyslogConnection};
use portable_atomic::{AtomicU64, Ordering};
use quorate_model::state::audit::{AUDIT, beginning};
use std::collections::VecDeque;
use std::fmt::{self, Write};
use std::io;
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer};

/// The severities of RFC 5424, 6.2.1.
const WARNING: u8 = 4;
const INFORMATIONAL: u8 = 6;

/// The last `sequenceId` before it begins again with 1 (RFC 5424, 7.3.1).
const SEQUENCE_MAX: u32 = 2_147_483_647;

/// The queues of all receivers.
#[derive(Clone)]
pub(super) struct SyslogLayer {
    queues: Vec<(SyncSender<Arc<SyslogLine>>, Arc<SyslogReceiver>)>,
    /// The number of the last line. It stays locked until that line is in all queues.
    sequence: Arc<Mutex<u32>>,
}

struct SyslogLine {
    severity: u8,
    time: String,
    /// A line about lost lines has none, because only one receiver gets it.
    sequence: Option<u32>,
    text: String,
}

struct SyslogReceiver {
    address: SyslogAddress,
    facility: u8,
    unsent: AtomicU64,
    /// The lost lines of which the receiver has not been told.
    lost: AtomicU64,
}

/// The connection to a receiver, and the lines that it may not have read.
#[derive(Default)]
struct SyslogLink {
    connection: Option<SyslogConnection>,
    /// The last batches that the machine of the receiver has acknowledged on this connection.
    delivered: VecDeque<String>,
    delivered_bytes: usize,
    /// The messages that precede the next batch.
    repeated: String,
    /// How often a datagram has met a closed port. Each time, the next address of the name is tried.
    refusals: usize,
}

impl SyslogLink {
    fn record_delivery(&mut self, batch: &str) {
        self.repeated = String::new();
        self.delivered.push_back(batch.to_owned());
        self.delivered_bytes += batch.len();

        while self.delivered_bytes > SYSLOG_REPEATED_BYTES_MAX
            && let Some(oldest) = self.delivered.pop_front()
        {
            self.delivered_bytes -= oldest.len();
        }
    }

    /// Drops the connection. A receiver resets it if it ends with lines that it has not read.
    fn close(&mut self, error: &io::Error) {
        self.connection = None;
        self.delivered_bytes = 0;

        let delivered = std::mem::take(&mut self.delivered);
        if error.kind() == io::ErrorKind::ConnectionReset {
            self.repeated.extend(delivered);
        }
    }
}

impl SyslogLayer {
    /// Starts the threads. Returns `None` if there is no receiver.
    pub(super) fn start(settings: &AuditSettings) -> io::Result<Option<Self>> {
        let mut queues = Vec::new();
        for address in &settings.receivers {
            let (queue, lines) = mpsc::sync_channel(SYSLOG_QUEUE_MAX);
            let receiver = Arc::new(SyslogReceiver {
                address: address.clone(),
                facility: settings.facility,
                unsent: AtomicU64::new(0),
                lost: AtomicU64::new(0),
            });
            queues.push((queue, Arc::clone(&receiver)));
            std::thread::Builder::new()
                .name("syslog".to_owned())
                .spawn(move || receiver.serve(lines))?;
        }
        Ok((!queues.is_empty()).then(|| Self { queues, sequence: Arc::default() }))
    }

    /// Gives the receivers that work a moment for the last lines, and logs how many remain.
    pub(super) fn flush(&self) {
        let deadline = clock::now().plus_ms(SYSLOG_FLUSH_MS);
        for (_, receiver) in &self.queues {
            let unsent = || receiver.unsent.load(Ordering::SeqCst);
            while unsent() > 0
                && !lock(&SYSLOG_ERRORS).contains_key(&receiver.address.to_string())
                && clock::now() < deadline
            {
                std::thread::park_timeout(Duration::from_millis(2));
            }
            receiver.log_loss(unsent() + receiver.lost.swap(0, Ordering::SeqCst));
        }
    }
}

impl<S: Subscriber> Layer<S> for SyslogLayer {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        if event.metadata().target() != AUDIT {
            return;
        }
        let is_warning = *event.metadata().level() <= Level::WARN;
        let severity = if is_warning { WARNING } else { INFORMATIONAL };
        let line = SyslogLine::new(severity, text_of(event));

        let mut sequence = lock(&self.sequence);
        *sequence = *sequence % SEQUENCE_MAX + 1;
        let line = Arc::new(SyslogLine { sequence: Some(*sequence), ..line });
        for (queue, receiver) in &self.queues {
            receiver.unsent.fetch_add(1, Ordering::SeqCst);
            if queue.try_send(Arc::clone(&line)).is_err() {
                receiver.unsent.fetch_sub(1, Ordering::SeqCst);
                receiver.count_lost(1);
            }
        }
    }
}

/// Returns the message and the fields as the log has them. `Debug` escapes the text of users.
fn text_of(event: &Event<'_>) -> String {
    let mut text = String::new();
    event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
        let written = match field.name() {
            "message" => write!(text, "{value:?}"),
            name => write!(text, " {name}={value:?}"),
        };
        // Writing to a string cannot fail.
        written.unwrap_or_default();
    });
    beginning(&text, SYSLOG_LINE_BYTES_MAX).to_owned()
}

impl SyslogLine {
    fn new(severity: u8, text: String) -> Self {
        Self { severity, time: clock::event_time().date_and_time(), sequence: None, text }
    }
}

impl SyslogReceiver {
    fn serve(&self, lines: Receiver<Arc<SyslogLine>>) {
        let mut link = SyslogLink::default();
        for first in &lines {
            let (batch, line_count) = self.batch(&first, &lines);
            let is_delivered = self.deliver(&mut link, &batch);
            if !is_delivered {
                self.count_lost(line_count);
            }

            // A report for each loss would displace further lines.
            let has_caught_up = self.unsent.fetch_sub(line_count, Ordering::SeqCst) == line_count;
            if has_caught_up
                && is_delivered
                && let count @ 1.. = self.lost.swap(0, Ordering::SeqCst)
            {
                self.log_loss(count);
                let text = format!("audit lines were lost count={count}");
                self.deliver(&mut link, &self.message(&SyslogLine::new(WARNING, text)));
            }
        }
    }

    /// Returns the messages that are sent together, and their number.
    fn batch(&self, first: &SyslogLine, waiting: &Receiver<Arc<SyslogLine>>) -> (String, u64) {
        let mut batch = self.message(first);
        let mut count = 1;
        while self.address.is_stream()
            && batch.len() < SYSLOG_BATCH_BYTES
            && let Ok(line) = waiting.try_recv()
        {
            batch.push_str(&self.message(&line));
            count += 1;
        }
        (batch, count)
    }

    /// Sends messages, however long that takes. Returns false if too many connections break meanwhile.
    fn deliver(&self, link: &mut SyslogLink, batch: &str) -> bool {
        for _ in 0..SYSLOG_SENDS_MAX {
            self.send(link, batch);

            while let Some(open) = &mut link.connection {
                let Err(error) = open.flush() else {
                    if self.address.is_stream() {
                        link.record_delivery(batch);
                    }
                    self.clear_error();
                    return true;
                };
                // A receiver that pauses keeps its connection, which holds a part of the lines.
                if error.kind() != io::ErrorKind::WouldBlock {
                    link.close(&error);
                }
                self.report_error_and_pause(&error);
            }
        }

        link.repeated = String::new();
        false
    }

    /// Passes messages to the connection, or to a new one as soon as that is possible.
    fn send(&self, link: &mut SyslogLink, batch: &str) {
        match link.connection.as_mut().map(|open| open.send(batch)) {
            Some(Ok(())) => return,
            // This is the answer to the datagram before.
            Some(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
                LOST_BY_SYSLOG.add(matches!(self.address, SyslogAddress::Udp(_)).into());
                link.refusals = link.refusals.wrapping_add(1);
            }
            Some(Err(error)) => link.close(&error),
            None => {}
        }

        link.connection = None;
        let messages = [link.repeated.as_str(), batch].concat();
        while let Err(error) = SyslogConnection::open(&self.address, link.refusals)
            .and_then(|open| link.connection.insert(open).send(&messages))
        {
            self.report_error_and_pause(&error);
        }
    }

    fn report_error_and_pause(&self, error: &io::Error) {
        let error = error.to_string();
        if lock(&SYSLOG_ERRORS).insert(self.address.to_string(), error.clone()).is_none() {
            tracing::warn!(receiver = %self.address, error, "could not send to syslog, trying again");
        }

        #[expect(clippy::disallowed_methods, reason = "no event tells that a receiver is back")]
        std::thread::sleep(Duration::from_millis(SYSLOG_RETRY_MS));
    }

    fn clear_error(&self) {
        if lock(&SYSLOG_ERRORS).remove(&self.address.to_string()).is_some() {
            tracing::info!(receiver = %self.address, "sending to syslog again");
        }
    }

    fn message(&self, SyslogLine { severity, time, sequence, text }: &SyslogLine) -> String {
        let priority = self.facility * 8 + severity;
        let process = std::process::id();
        // The journal and BusyBox do not understand RFC 5424.
        if let SyslogAddress::Local(_) = self.address {
            return format!("<{priority}>quorate[{process}]: {text}");
        }

        let name = host::name();
        let is_valid = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_graphic());
        let host = if is_valid { name.as_str() } else { "-" };
        let data = match sequence {
            Some(number) => format!("[meta sequenceId=\"{number}\"]"),
            None => "-".to_owned(),
        };
        let message = format!("<{priority}>1 {time} {host} quorate {process} audit {data} {text}");
        // A frame begins with its length (RFC 6587, 3.4.1).
        if self.address.is_stream() { format!("{} {message}", message.len()) } else { message }
    }

    fn count_lost(&self, count: u64) {
        self.lost.fetch_add(count, Ordering::SeqCst);
        LOST_BY_SYSLOG.add(count);
    }

    fn log_loss(&self, count: u64) {
        if count > 0 {
            tracing::warn!(receiver = %self.address, count, "audit lines have not reached syslog");
        }
    }
}
