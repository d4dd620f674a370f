//! Subscriptions and notifications (RFC 5277).

use super::agent::Agent;
use super::session::{BASE_10, END_OF_MESSAGE, Session, hello};
use super::wire::TIMEOUT;
use super::xml::{BASE, Element};
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;

pub(crate) const NOTIFICATION: &str = "urn:ietf:params:xml:ns:netconf:notification:1.0";
/// The parameter for a replay of everything.
pub(crate) const ALL: &str = "<startTime>1970-01-01T00:00:00Z</startTime>";
/// The filter for changes of running.
pub(crate) const CHANGES: &str = "<filter><netconf-config-change/></filter>";

/// A `<notification>`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Notification {
    pub(crate) time: String,
    pub(crate) content: Element,
    pub(crate) raw: String,
}

/// Returns a `<create-subscription>` with these parameters.
pub(crate) fn subscription(parameters: &str) -> String {
    format!("<create-subscription xmlns=\"{NOTIFICATION}\">{parameters}</create-subscription>")
}

/// Returns the parameter for a replay from this time.
pub(crate) fn since(time: &str) -> String {
    format!("<startTime>{time}</startTime>")
}

impl Notification {
    #[track_caller]
    pub(crate) fn parse(raw: String) -> Self {
        let element = Element::parse(&raw).expect("XML");
        assert_eq!((&*element.namespace, &*element.name), (NOTIFICATION, "notification"), "{raw}");
        let [time, content] = &element.children[..] else { panic!("{raw}") };
        assert_eq!((&*time.namespace, &*time.name), (NOTIFICATION, "eventTime"));
        Self { time: time.text.clone(), content: content.clone(), raw }
    }

    /// Returns the content as `name{leaf=value container{...}}`, without the leafs `transaction` and `origin`.
    pub(crate) fn text(&self) -> String {
        text_of(&self.content)
    }

    /// Returns the list `edit`, with `operation target` for each entry.
    pub(crate) fn edits(&self) -> Vec<String> {
        let text = |edit: &Element| {
            edit.child("target").is_instance_identifier();
            format!("{} {}", edit.child("operation").text, edit.child("target").text)
        };
        self.content.all("edit").map(text).collect()
    }

    /// Returns the value of a leaf that is a number.
    #[track_caller]
    pub(crate) fn number(&self, name: &str) -> u64 {
        self.content.child(name).text.parse().expect("a number")
    }
}

fn text_of(element: &Element) -> String {
    let shown = element.children.iter().filter(|it| !matches!(&*it.name, "transaction" | "origin"));
    let children: Vec<String> = shown.map(text_of).collect();
    match (&*element.text, children.is_empty()) {
        ("", true) => element.name.clone(),
        (text, true) => format!("{}={text}", element.name),
        (_, false) => format!("{}{{{}}}", element.name, children.join(" ")),
    }
}

impl Session {
    /// Subscribes with these parameters.
    #[track_caller]
    pub(crate) fn subscribed(mut self, parameters: &str) -> Self {
        self.ok(&subscription(parameters));
        self
    }

    /// Reads the next message, which must be a notification.
    #[track_caller]
    pub(crate) fn notification(&mut self) -> Notification {
        Notification::parse(self.read_message().expect("the session has ended"))
    }

    /// Returns the notifications before the next one with this name.
    #[track_caller]
    pub(crate) fn notifications_before(&mut self, name: &str) -> Vec<Notification> {
        std::iter::repeat_with(|| self.notification())
            .take_while(|it| it.content.name != name)
            .collect()
    }

    /// Subscribes with these parameters, which include `startTime`, and returns the stored events.
    #[track_caller]
    pub(crate) fn replay(self, parameters: &str) -> Vec<Notification> {
        self.subscribed(parameters).notifications_before("replayComplete")
    }
}

/// Returns the revisions of some events.
#[track_caller]
pub(crate) fn revisions(events: &[Notification]) -> Vec<u64> {
    events.iter().map(|event| event.number("revision")).collect()
}

/// A subscriber that reads only when the test says so. A `Session` always reads.
pub(crate) struct SlowReader(BufReader<UnixStream>, Vec<u8>);

impl SlowReader {
    #[track_caller]
    pub(crate) fn subscribe(agent: &Agent, parameters: &str) -> Self {
        let mut stream = UnixStream::connect(agent.socket()).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        let (hello, request) = (hello(&[BASE_10]), subscription(parameters));
        let request = format!("<rpc xmlns='{BASE}' message-id='1'>{request}</rpc>");
        write!(stream, "{hello}{END_OF_MESSAGE}{request}{END_OF_MESSAGE}").unwrap();
        let mut reader = Self(BufReader::new(stream), Vec::new());
        assert!(reader.message().and(reader.message()).unwrap().contains("<ok/>"));
        reader
    }

    /// Takes one byte from the socket.
    pub(crate) fn read_byte(&mut self) {
        self.1.extend(self.0.buffer());
        self.0.consume(self.0.buffer().len());
        let mut byte = [0];
        self.0.get_mut().read_exact(&mut byte).unwrap();
        self.1.extend(byte);
    }

    /// Reads this many notifications, or fewer if the session ends.
    #[track_caller]
    pub(crate) fn read_up_to(&mut self, count: usize) -> Vec<Notification> {
        std::iter::from_fn(|| self.message()).take(count).map(Notification::parse).collect()
    }

    fn message(&mut self) -> Option<String> {
        while !self.1.ends_with(END_OF_MESSAGE.as_bytes()) {
            if self.0.read_until(b'>', &mut self.1).unwrap() == 0 {
                return None;
            }
        }
        Some(String::from_utf8(std::mem::take(&mut self.1)).unwrap().replace(END_OF_MESSAGE, ""))
    }
}
