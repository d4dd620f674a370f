//! The application that gives one agent the data of the files.

use super::files::{WatchedFiles, is_passing};
use super::layout::DeviceInfo;
use crate::cli::client::NetconfClient;
use crate::cli::health::check_reads;
use crate::limits::MOCK_CHUNK_BYTES;
use crate::runtime::clock;
use anyhow::ensure;
use quorate_client::Edit;
use quorate_client::protocol::{Answer, Attach, Connection, Message, Offer, RequestError};
use quorate_model::base::time::Timestamp;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde_json::{Value, json};
use std::io;

const APPLICATION: &str = "mock";
/// The state outlasts a connection by this time, so that a reader sees no gap when the files change.
const LINGER_MS: u64 = 1000;
/// The pause after a configuration was refused for a passing reason.
const RETRY_MS: u64 = 1000;

/// An agent of the mock.
pub(super) struct MockDevice {
    pub(super) info: DeviceInfo,
    voters: usize,
    connection: Option<Connection>,
    /// The paths of the state and of the operations for which it has attached.
    offers: (Vec<String>, Vec<String>),
    /// The version of the files that it has got on this connection.
    version: Option<u64>,
    retry_at: Option<Timestamp>,
}

impl MockDevice {
    /// Returns a device that is ready when its cluster has so many voters.
    pub(super) fn new(info: DeviceInfo, voters: usize) -> Self {
        Self {
            info,
            voters,
            connection: None,
            offers: Default::default(),
            version: None,
            retry_at: None,
        }
    }

    pub(super) fn is_ready(&self) -> bool {
        self.version.is_some()
    }

    pub(super) fn connection(&self) -> Option<&Connection> {
        self.connection.as_ref()
    }

    /// Does all that is due. Returns whether the device has got new data.
    pub(super) fn serve(&mut self, files: &mut WatchedFiles<'_>, datastore: usize) -> bool {
        let is_due = self.version != Some(files.version)
            || self.retry_at.is_some_and(|at| at <= clock::now());
        let updated = if is_due { self.update(files, datastore) } else { Ok(()) };

        // An agent that starts, or that somebody has killed, is tried again at the next look.
        if updated.is_err() || self.answer_calls(files).is_err() {
            self.connection = None;
            self.version = None;
        }
        is_due && self.is_ready() && self.retry_at.is_none()
    }

    fn update(&mut self, files: &mut WatchedFiles<'_>, datastore: usize) -> anyhow::Result<()> {
        let schema = files.schema()?;
        let offers =
            (files.data.state_paths(&schema), files.data.replies.keys().cloned().collect());
        let kept = self.connection.take().filter(|_| offers == self.offers);
        self.offers = offers;
        let mut agent = kept.map_or_else(|| self.attach(files), Ok)?;

        let configured = files.configure(&schema, &mut agent, datastore);
        let may_pass = matches!(&configured, Err(RequestError::Rejected(it)) if is_passing(it));
        self.retry_at = may_pass.then(|| clock::now().plus_ms(RETRY_MS));
        report_refusal(files, "configuration", configured)?;

        if self.version != Some(files.version) && !self.offers.0.is_empty() {
            let pushed = self.push_state(&mut agent, files.data.state_chunks(&schema));
            report_refusal(files, "state", pushed)?;
        }
        self.connection = Some(agent);
        self.version = Some(files.version);
        Ok(())
    }

    fn attach(&mut self, files: &mut WatchedFiles<'_>) -> anyhow::Result<Connection> {
        self.check_ready()?;
        let socket = self.info.directory.join("applications.sock");
        let (states, mut operations) = self.offers.clone();

        let mut attach = Attach { states, linger_ms: LINGER_MS, ..Attach::new(APPLICATION) };
        loop {
            attach.operations = operations.iter().map(|path| Offer::new(path)).collect();
            let failure = match Connection::attach(&socket, &attach) {
                Err(RequestError::Rejected(failure)) => failure,
                other => return Ok(other?),
            };

            // An application of the user keeps the operations that it has.
            let is_taken =
                |path: &mut String| failure.message.starts_with(&format!("{path} belongs"));
            ensure!(operations.extract_if(.., is_taken).count() > 0, failure);
            files.warn_once(format!("a file with a reply is not used: {failure}"));
        }
    }

    /// Checks that the agent serves clients, and at the first time that all members have their vote.
    fn check_ready(&mut self) -> anyhow::Result<()> {
        let mut client = NetconfClient::connect(&self.info.directory.join("netconf.sock"))?;
        check_reads(&mut client)?;
        client.close()?;

        if self.voters > 1 {
            let socket = self.info.directory.join("applications.sock");
            let voting = "/quorate-cluster:cluster-state/member[voting='true']/name";
            let params = json!({ "datastore": "operational", "xpath": voting });
            let result =
                Connection::attach(&socket, &Attach::new(APPLICATION))?.request("get", &params)?;

            let last = format!("/data/quorate-cluster:cluster-state/member/{}", self.voters - 1);
            ensure!(
                serde_json::from_str::<Value>(result.get())?.pointer(&last).is_some(),
                "not formed"
            );
            self.voters = 1;
        }
        Ok(())
    }

    fn push_state(
        &self,
        agent: &mut Connection,
        chunks: Vec<(String, Value)>,
    ) -> Result<(), RequestError> {
        let mut edits = Vec::from_iter(self.offers.0.iter().map(Edit::remove));
        let mut bytes = 0;
        for (path, value) in chunks {
            if bytes > MOCK_CHUNK_BYTES {
                agent.push(&std::mem::take(&mut edits))?;
                bytes = 0;
            }
            bytes += path.len() + value.to_string().len();
            edits.push(Edit::merge(path, value));
        }
        agent.push(&edits)
    }

    fn answer_calls(&mut self, files: &WatchedFiles<'_>) -> io::Result<()> {
        let Some(agent) = &mut self.connection else { return Ok(()) };
        while agent.has_input()
            || poll(&mut [PollFd::new(agent, PollFlags::IN)], Some(&Timespec::default()))? > 0
        {
            if let Message::Call(call) = agent.receive()? {
                let path = call.params.get("operation").and_then(Value::as_str).unwrap_or_default();
                let reply = files.data.replies.get(path).cloned().unwrap_or(Ok(Value::Null));
                agent
                    .writer()
                    .answer(call.id, &reply.map_or_else(Answer::Refused, Answer::Output))?;
            }
        }
        Ok(())
    }
}

/// Prints why the agent has not taken data, and passes on only the loss of the connection.
fn report_refusal(
    files: &mut WatchedFiles<'_>,
    what: &str,
    outcome: Result<(), RequestError>,
) -> Result<(), RequestError> {
    let reason = match outcome {
        Err(RequestError::Rejected(failure)) => match &failure.path {
            Some(path) => format!("{path}: {failure}"),
            None => failure.message,
        },
        Err(RequestError::NotSent(error)) if error.raw_os_error().is_none() => error.to_string(),
        other => return other,
    };
    files.warn_once(format!("the {what} of the files is not loaded: {reason}"));
    Ok(())
}
