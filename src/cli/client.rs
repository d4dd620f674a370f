//! A NETCONF client for the agent's local socket. The `quorate cluster` commands use it.

use crate::status::element::XmlElement;
use anyhow::{Context, bail, ensure};
use quorate_model::base::BASE_NAMESPACE;
use quorate_model::xml::Writer;
use quorate_protocols::limits::MESSAGE_BYTES_MAX;
use quorate_protocols::netconf::framing::{Decoder, Encoder, Framing};
use quorate_protocols::netconf::hello::BASE_1_1;
use std::io::{ErrorKind, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

/// The maximum time for a reply. The agent itself answers every request much earlier, with a result
/// or with an error.
const REPLY_TIMEOUT: Duration = Duration::from_secs(120);
/// The maximum time until the session is open. The agent needs no other member for that.
const HELLO_TIMEOUT: Duration = Duration::from_secs(15);

/// An open NETCONF session.
pub(super) struct NetconfClient {
    stream: UnixStream,
    decoder: Decoder,
    encoder: Encoder,
    requests: u64,
}

impl NetconfClient {
    /// Connects to the agent and exchanges the hello messages.
    pub(super) fn connect(socket: &Path) -> anyhow::Result<Self> {
        let stream = UnixStream::connect(socket).map_err(|error| {
            let hint = if error.kind() == std::io::ErrorKind::PermissionDenied {
                "run this as root, or as a member of the socket's group"
            } else {
                "is it running? (an agent that is reading its disk or joining a cluster does not \
                 listen yet, see its log)"
            };
            let what = format!("cannot reach an agent at {}: {hint}", socket.display());
            anyhow::Error::new(error).context(what)
        })?;
        Self::open(stream)
    }

    fn open(stream: UnixStream) -> anyhow::Result<Self> {
        stream.set_read_timeout(Some(HELLO_TIMEOUT))?;
        stream.set_write_timeout(Some(REPLY_TIMEOUT))?;
        let decoder = Decoder::new(MESSAGE_BYTES_MAX);
        let encoder = Encoder::new(Framing::EndOfMessage);
        let mut client = Self { stream, decoder, encoder, requests: 0 };
        let mut hello = Vec::new();
        let mut writer = Writer::new(&mut hello);
        writer.start("hello").default_namespace(BASE_NAMESPACE).start("capabilities");
        writer.leaf("capability", BASE_1_1).end("capabilities").end("hello");
        client.send(&hello)?;
        let hello = parse(&client.receive_message()?)?;
        client.stream.set_read_timeout(Some(REPLY_TIMEOUT))?;
        let capabilities = hello.child("capabilities");
        let is_base_1_1 = |capability: &XmlElement| capability.text() == BASE_1_1;
        ensure!(
            capabilities.is_some_and(|all| all.all("capability").any(is_base_1_1)),
            "the server on this socket does not support NETCONF 1.1"
        );
        client.decoder.set_framing(Framing::Chunked);
        client.encoder = Encoder::new(Framing::Chunked);
        Ok(client)
    }

    /// Sends an operation and returns its `<rpc-reply>`.
    ///
    /// # Errors
    /// If the agent answers with an error. If there is no reply.
    pub(super) fn request(
        &mut self,
        operation: impl FnOnce(&mut Writer<'_>),
    ) -> anyhow::Result<XmlElement> {
        Ok(self.request_with_text(operation)?.0)
    }

    /// Sends a request, and returns the reply with its text. `operation` may begin with attributes of
    /// the `<rpc>`.
    pub(super) fn request_with_text(
        &mut self,
        operation: impl FnOnce(&mut Writer<'_>),
    ) -> anyhow::Result<(XmlElement, Vec<u8>)> {
        self.requests = self.requests.saturating_add(1);
        let mut message = Vec::new();
        let mut writer = Writer::new(&mut message);
        writer.start("rpc").default_namespace(BASE_NAMESPACE);
        writer.attribute("message-id", &self.requests.to_string());
        operation(&mut writer);
        writer.end("rpc");
        self.send(&message)?;
        let text = self.receive_message()?;
        let reply = parse(&text)?;
        let errors: Vec<String> = reply.all("rpc-error").map(error_text).collect();
        if errors.is_empty() { Ok((reply, text)) } else { bail!(AgentRefusal(errors.join("; "))) }
    }

    /// Waits this much longer for each of the next replies.
    pub(super) fn extend_timeout(&self, more: Duration) -> anyhow::Result<()> {
        Ok(self.stream.set_read_timeout(Some(REPLY_TIMEOUT + more))?)
    }

    /// Closes the session with `<close-session>`.
    pub(super) fn close(mut self) -> anyhow::Result<()> {
        self.request(|writer| {
            writer.empty("close-session");
        })?;
        Ok(())
    }

    fn send(&mut self, message: &[u8]) -> anyhow::Result<()> {
        let bytes = self.encoder.message(message);
        self.stream.write_all(&bytes).context("cannot send a request to the agent")
    }

    fn receive_message(&mut self) -> anyhow::Result<Vec<u8>> {
        let mut buffer = vec![0; 64 << 10];
        loop {
            if let Some(message) = self.decoder.next_message()? {
                return Ok(message);
            }
            let read = match self.stream.read(&mut buffer) {
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) if error.kind() == ErrorKind::WouldBlock => bail!(AgentStuck),
                read => read.context("connection to the agent lost")?,
            };
            ensure!(read > 0, "the agent closed the session, see its log for the reason");
            self.decoder.push(buffer.get(..read).unwrap_or_default());
        }
    }
}

/// The errors with which the agent has answered. After any other error, the outcome is unknown.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct AgentRefusal(String);

/// The agent runs, but does not answer.
#[derive(Debug, thiserror::Error)]
#[error(
    "the agent has not answered in time: it is stuck or overloaded, or its disk does not respond, see its log"
)]
pub(super) struct AgentStuck;

fn parse(message: &[u8]) -> anyhow::Result<XmlElement> {
    XmlElement::parse(message).context("cannot parse the reply of the agent")
}

/// Returns the text of an `<rpc-error>`: the message, and the app-tag or error-tag in parentheses.
fn error_text(error: &XmlElement) -> String {
    let message = error.value("error-message").unwrap_or("the agent sent no error message");
    let tag = error.value("error-app-tag").or_else(|| error.value("error-tag"));
    let path = error.value("error-path").map_or_else(String::new, |path| format!(" at {path}"));
    format!("{message}{path} ({})", tag.unwrap_or("no error-tag"))
}

#[cfg(test)]
mod tests {
    use super::{BASE_1_1, NetconfClient, XmlElement};
    use std::io::{Read, Write};
    use std::os::unix::net::UnixStream;
    use std::thread::{self, JoinHandle};

    const HELLO: &str = "<hello xmlns=\"urn:ietf:params:xml:ns:netconf:base:1.0\"><capabilities>\
        <capability>urn:ietf:params:netconf:base:1.1</capability></capabilities>\
        <session-id>4</session-id></hello>]]>]]>";

    /// Starts an agent that sends this text and closes the connection. The thread returns
    /// everything that the agent has received.
    fn agent(output: String) -> (UnixStream, JoinHandle<String>) {
        let (ours, mut agent) = UnixStream::pair().unwrap();
        let received = thread::spawn(move || {
            agent.write_all(output.as_bytes()).unwrap();
            agent.shutdown(std::net::Shutdown::Write).unwrap();
            let mut received = String::new();
            agent.read_to_string(&mut received).unwrap();
            received
        });
        (ours, received)
    }

    fn get(client: &mut NetconfClient) -> anyhow::Result<XmlElement> {
        client.request(|writer| {
            writer.empty("get");
        })
    }

    fn chunked(message: &str) -> String {
        format!("\n#{}\n{message}\n##\n", message.len())
    }

    #[test]
    fn a_request_is_sent_and_its_reply_is_read() {
        let reply = "<rpc-reply><q:token xmlns:q=\"urn:q\"> a&lt;b </q:token></rpc-reply>";
        let ok = "<rpc-reply><ok/></rpc-reply>";
        let (stream, received) = agent(format!("{HELLO}{}{}", chunked(reply), chunked(ok)));
        let mut client = NetconfClient::open(stream).unwrap();
        let reply = get(&mut client).unwrap();
        assert_eq!(reply.value("token"), Some("a<b"));
        client.close().unwrap();
        let received = received.join().unwrap();
        assert!(received.contains(BASE_1_1), "{received}");
        let rpc = "<rpc xmlns=\"urn:ietf:params:xml:ns:netconf:base:1.0\" message-id=\"";
        for request in
            [format!("{rpc}1\"><get/></rpc>"), format!("{rpc}2\"><close-session/></rpc>")]
        {
            assert!(received.contains(&chunked(&request)), "{received}");
        }
    }

    #[track_caller]
    fn check_error(output: String, expected: &str) {
        let (stream, received) = agent(output);
        let error =
            NetconfClient::open(stream).and_then(|mut client| get(&mut client)).unwrap_err();
        assert_eq!(format!("{error:#}"), expected);
        drop(received.join());
    }

    #[test]
    fn errors_contain_the_messages_of_the_agent() {
        let error = |tags: &str, message: &str| {
            format!("<rpc-error>{tags}<error-message>{message}</error-message></rpc-error>")
        };
        let denied = error("<error-tag>access-denied</error-tag>", "not you");
        let tags = "<error-tag>resource-denied</error-tag>\
                    <error-app-tag>quorate:no-leader</error-app-tag><error-path>/a</error-path>";
        let errors = format!("<rpc-reply>{denied}{}</rpc-reply>", error(tags, "no leader"));
        let expected = "not you (access-denied); no leader at /a (quorate:no-leader)";
        check_error(format!("{HELLO}{}", chunked(&errors)), expected);
    }

    #[test]
    fn broken_replies_are_reported_precisely() {
        let closed = "the agent closed the session, see its log for the reason";
        check_error(String::new(), closed);
        check_error(HELLO.to_owned(), closed);
        let old = HELLO.replace("base:1.1", "base:1.0");
        check_error(old, "the server on this socket does not support NETCONF 1.1");
        check_error(
            format!("{HELLO}{}", chunked("<rpc-reply>")),
            "cannot parse the reply of the agent: not well-formed at byte 11: the document ends \
             inside its root element",
        );
    }

    #[test]
    fn values_are_read_by_name() {
        let xml = b"<a><b>1</b> <c><b>2</b></c><b>x</b></a>";
        let element = XmlElement::parse(xml).unwrap();
        assert_eq!((element.get::<u8>("b"), element.get::<u8>("d")), (Some(1), None));
        let texts: Vec<&str> = element.all("b").map(XmlElement::text).collect();
        assert_eq!(texts, ["1", "x"]);
        assert_eq!(element.child("c").and_then(|c| c.value("b")), Some("2"));
    }
}
