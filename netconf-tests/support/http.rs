//! An HTTPS client, from the command `curl`, which users have too.

use super::agent::{Agent, PASSWORD, Settings};
use super::wire::TIMEOUT;
use crate::support::needs;
use std::io::{Seek, Write};
use std::path::PathBuf;
use std::process::Command;

/// The table that lets an agent listen on a port that it chooses.
pub(crate) const TABLE: &str = "[http]\nlisten = \"127.0.0.1:0\"\n";
pub(crate) const JSON: &str = "application/yang-data+json";
pub(crate) const XML: &str = "application/yang-data+xml";

/// Returns settings with HTTPS, all test modules and the users of `access::settings`. They also
/// suit `Cluster::start_like`.
pub(crate) fn settings() -> Settings {
    Settings { file: super::access::settings().file + TABLE, ..Settings::default() }
}

/// A client of one agent. Each request has its own connection.
#[derive(Debug, Clone)]
pub(crate) struct Client {
    /// `https://ADDRESS:PORT`. The port changes when the agent starts again.
    pub(crate) origin: String,
    /// The certificate that the client trusts.
    pub(crate) authority: PathBuf,
    user: String,
    options: Vec<String>,
}

impl Client {
    /// Returns a client that uses HTTP/2 and logs in as `boss`.
    #[track_caller]
    pub(crate) fn at(agent: &Agent) -> Self {
        let origin = super::eventually("the agent listens for HTTPS", || {
            let log = agent.log();
            let line = log.lines().rfind(|line| line.contains("listening for HTTPS"))?;
            let address = line.split_once("address=")?.1.split_whitespace().next()?;
            Some(format!("https://{}", address.trim_matches('"')))
        });
        let authority = agent.path("data/https.crt");
        Self { origin, authority, user: "boss".to_owned(), options: Vec::new() }
    }

    /// Returns the client of another user. With an empty name, it sends no password.
    pub(crate) fn user(&self, name: &str) -> Self {
        Self { user: name.to_owned(), ..self.clone() }
    }

    /// Returns the client with more options of curl, such as `--http1.1`.
    pub(crate) fn with(&self, options: &[&str]) -> Self {
        let mut client = self.clone();
        client.options.extend(options.iter().map(|&option| option.to_owned()));
        client
    }

    /// Returns a command that prints the head and the body of the response as they arrive.
    pub(crate) fn command(&self, path: &str) -> Command {
        let mut command = needs::command("curl");
        command.args(["-q", "-sSigN", "--path-as-is", "--noproxy", "*", "-H", "Expect:"]);
        command.args(["--max-time", &TIMEOUT.as_secs().to_string()]);
        command.arg("--cacert").arg(&self.authority).arg(format!("{}{path}", self.origin));
        if !self.user.is_empty() {
            command.args(["-u", &format!("{}:{PASSWORD}", self.user)]);
        }
        command.args(&self.options);
        command
    }

    #[track_caller]
    pub(crate) fn get(&self, path: &str) -> Response {
        self.request("GET", path, &[], "")
    }

    /// Sends a request. A header is `Name: value`. Unless a header says otherwise, a body is XML if
    /// it begins with `<`, and JSON if not.
    #[track_caller]
    pub(crate) fn request(
        &self,
        method: &str,
        path: &str,
        headers: &[&str],
        body: &str,
    ) -> Response {
        match self.try_request(method, path, headers, body) {
            Ok(response) => response,
            Err(error) => panic!("{method} {path}: {error}"),
        }
    }

    /// Does the same, but returns the message of curl if there is no complete response.
    pub(crate) fn try_request(
        &self,
        method: &str,
        path: &str,
        headers: &[&str],
        body: &str,
    ) -> Result<Response, String> {
        let mut command = self.command(path);
        match method {
            "HEAD" => command.arg("--head"),
            _ => command.args(["-X", method]),
        };
        command.args(headers.iter().flat_map(|header| ["-H", header]));
        if !body.is_empty() {
            if !headers.iter().any(|header| header.to_lowercase().starts_with("content-type:")) {
                let media = if body.starts_with('<') { XML } else { JSON };
                command.args(["-H", &format!("Content-Type: {media}")]);
            }
            let mut file = tempfile::tempfile().expect("a file");
            file.write_all(body.as_bytes()).and_then(|()| file.rewind()).expect("a file");
            command.args(["--data-binary", "@-"]).stdin(file);
        }
        let output = command.output().expect("curl");
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stderr).into_owned());
        }
        Ok(Response::parse(&String::from_utf8_lossy(&output.stdout)))
    }
}

/// The response to a request.
#[derive(Debug)]
pub(crate) struct Response {
    pub(crate) status: u16,
    /// The status line and the headers.
    pub(crate) head: String,
    pub(crate) body: String,
}

impl Response {
    /// Parses the output of `Client::command`.
    pub(crate) fn parse(text: &str) -> Self {
        let (head, body) = text.split_once("\r\n\r\n").unwrap_or((text, ""));
        let status = head.split_whitespace().nth(1).and_then(|word| word.parse().ok());
        Self { status: status.expect(text), head: head.to_owned(), body: body.to_owned() }
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.head.lines().filter_map(|line| line.split_once(':'));
        headers.find(|header| header.0.eq_ignore_ascii_case(name)).map(|header| header.1.trim())
    }

    #[track_caller]
    pub(crate) fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }
}
