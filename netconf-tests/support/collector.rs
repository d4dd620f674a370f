//! A collector for UDP-notif, and the configuration that makes an agent send to it.

use super::cluster::free_address;
use super::push::{brief, request};
use super::wire::TIMEOUT;
use super::xml::{Element, escape};
use serde_json::Value;
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Lines};
use std::net::UdpSocket;
use std::process::{Child, ChildStdout, Command, Stdio};

const RECEIVERS: &str = "urn:ietf:params:xml:ns:yang:ietf-subscribed-notif-receivers";
const UDP_NOTIF: &str = "urn:ietf:params:xml:ns:yang:ietf-udp-notif-transport";

/// A notification. One in JSON is converted, which sorts the members of its objects.
#[derive(Debug, Clone)]
pub(crate) struct Message {
    pub(crate) member: String,
    pub(crate) content: Element,
    pub(crate) raw: String,
    pub(crate) publisher_id: u32,
    /// The size of each of its datagrams.
    pub(crate) datagrams: Vec<usize>,
}

pub(crate) struct Collector {
    pub(crate) address: String,
    source: Source,
}

enum Source {
    /// The socket, and the incomplete messages by the ids of publisher and message.
    Socket(UdpSocket, BTreeMap<[u8; 8], (Vec<u8>, Vec<usize>)>),
    /// A program that prints each message on a line.
    Program(Child, Lines<BufReader<ChildStdout>>),
}

/// Returns `/subscriptions` with this content, in the notation of `push::request`.
pub(crate) fn subscriptions(content: &str) -> String {
    request(&format!("sn:subscriptions{{{content}}}"))
}

/// Returns a subscription in XML, with the receiver `r` at this address. `more` are leafs of the
/// `udp-notif-receiver`.
pub(crate) fn udp_subscription(id: u32, terms: &str, address: &str, more: &str) -> String {
    let (host, port) = address.split_once(':').unwrap();
    let encoding = if terms.contains("encoding=") { "" } else { "encoding=encode-xml" };
    let entry =
        format!("subscription{{id={id} {terms} {encoding} receivers{{receiver{{name=r}}}}}}");

    let transport = format!("<transport xmlns:u='{UDP_NOTIF}'>u:udp-notif</transport><receivers>");
    let reference = format!(
        "<receiver-instance-ref xmlns='{RECEIVERS}'>c{id}</receiver-instance-ref></receiver>"
    );
    let instance = format!(
        "<receiver-instances xmlns='{RECEIVERS}'>
           <receiver-instance><name>c{id}</name><udp-notif-receiver xmlns='{UDP_NOTIF}'>
             <remote-address>{host}</remote-address><remote-port>{port}</remote-port>{more}
           </udp-notif-receiver></receiver-instance>
         </receiver-instances></subscriptions>"
    );

    let all =
        subscriptions(&entry).replace("<receivers>", &transport).replace("</receiver>", &reference);
    all.replace("</subscriptions>", &instance)
}

impl Message {
    #[track_caller]
    pub(crate) fn parse(raw: String, datagrams: Vec<usize>) -> Self {
        let xml = match raw.starts_with('{') {
            true => to_xml(&serde_json::from_str(&raw).expect(&raw)),
            false => raw.clone(),
        };
        let envelope = Element::parse(&xml).expect(&xml);
        if envelope.name == "envelope" {
            let content = envelope.child("contents").children[0].clone();
            return Self {
                member: envelope.child("hostname").text.clone(),
                content,
                raw,
                publisher_id: 0,
                datagrams,
            };
        }
        assert_eq!((&*envelope.name, envelope.children.len()), ("notification", 3), "{raw}");

        let is_content = |it: &&Element| !["eventTime", "sysName"].contains(&&*it.name);
        let content = envelope.children.iter().find(is_content).expect(&raw).clone();
        Self {
            member: envelope.child("sysName").text.clone(),
            content,
            raw,
            publisher_id: 0,
            datagrams,
        }
    }

    pub(crate) fn is(&self, name: &str) -> bool {
        self.content.name == name
    }

    pub(crate) fn brief(&self) -> String {
        brief(&self.content)
    }
}

/// Converts the members of an object. Only the module `rack` gets its true namespace.
fn to_xml(value: &Value) -> String {
    let members = match value {
        Value::Object(members) => members,
        Value::String(text) => return escape(text),
        Value::Null => return String::new(),
        other => return other.to_string(),
    };

    let mut xml = String::new();
    for (name, value) in members {
        let (namespace, name) = match name.split_once(':') {
            Some(("rack", name)) => (" xmlns='urn:quorate:test:access'".to_owned(), name),
            Some((module, name)) => (format!(" xmlns='{module}'"), name),
            None => (String::new(), &**name),
        };
        for item in value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice) {
            xml += &format!("<{name}{namespace}>{}</{name}>", to_xml(item));
        }
    }
    xml
}

impl Collector {
    pub(crate) fn new() -> Self {
        Self::at(free_address())
    }

    pub(crate) fn at(address: String) -> Self {
        let socket = UdpSocket::bind(&address).unwrap();
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        rustix::net::sockopt::set_socket_recv_buffer_size(&socket, 4 << 20).unwrap();
        Self { address, source: Source::Socket(socket, BTreeMap::new()) }
    }

    /// Receives with the program in `netconf-tests/netgauze`.
    pub(crate) fn with_netgauze() -> Self {
        let program = std::env::var("QUORATE_TEST_NETGAUZE").expect("the path of the collector");
        let address = free_address();
        let mut child = Command::new(program).arg(&address).stdout(Stdio::piped()).spawn().unwrap();

        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        assert_eq!(lines.next().unwrap().unwrap(), "listening");
        Self { address, source: Source::Program(child, lines) }
    }

    /// Returns a subscription that sends to this collector.
    pub(crate) fn subscription(&self, id: u32, terms: &str) -> String {
        udp_subscription(id, terms, &self.address, "")
    }

    #[track_caller]
    pub(crate) fn next(&mut self) -> Message {
        let (socket, incomplete) = match &mut self.source {
            Source::Socket(socket, incomplete) => (socket, incomplete),
            Source::Program(_, lines) => {
                let line = lines.next().expect("NetGauze has refused a message").unwrap();
                return Message::parse(line, Vec::new());
            }
        };

        let mut buffer = vec![0; 1 << 16];
        loop {
            let length = socket.recv(&mut buffer).expect("a datagram");
            let (header, payload) = buffer[..length].split_at(buffer[1].into());
            assert_eq!(usize::from(u16::from_be_bytes([header[2], header[3]])), length);

            let ids: [u8; 8] = header[4..12].try_into().unwrap();
            let (mut bytes, mut sizes) = incomplete.remove(&ids).unwrap_or_default();
            let segment = header.get(14..16).map_or(1, |it| u16::from_be_bytes([it[0], it[1]]));
            assert_eq!(usize::from(segment >> 1), sizes.len(), "a segment is lost");
            bytes.extend(payload);
            sizes.push(length);

            if segment & 1 == 1 {
                assert_eq!(header[0], if bytes[0] == b'{' { 0x21 } else { 0x22 });
                let publisher_id = u32::from_be_bytes(ids[..4].try_into().unwrap());
                return Message {
                    publisher_id,
                    ..Message::parse(String::from_utf8(bytes).unwrap(), sizes)
                };
            }
            incomplete.insert(ids, (bytes, sizes));
        }
    }

    /// Returns the next message, which must have this text of `brief`.
    #[track_caller]
    pub(crate) fn gets(&mut self, expected: &str) -> Message {
        let next = self.next();
        assert_eq!(next.brief(), expected, "{}", next.raw);
        next
    }

    /// Returns the next message, which must have this name.
    #[track_caller]
    pub(crate) fn gets_a(&mut self, name: &str) -> Message {
        let next = self.next();
        assert!(next.is(name), "expected {name}, got {}", next.raw);
        next
    }

    /// Skips messages up to one that is wanted.
    #[track_caller]
    pub(crate) fn awaits(&mut self, is_wanted: impl Fn(&Message) -> bool) -> Message {
        let deadline = std::time::Instant::now() + TIMEOUT;
        loop {
            let next = self.next();
            if is_wanted(&next) {
                return next;
            }
            assert!(std::time::Instant::now() < deadline, "the last message was {}", next.raw);
        }
    }
}

impl Drop for Collector {
    fn drop(&mut self) {
        if let Source::Program(child, _) = &mut self.source {
            drop(child.kill());
            drop(child.wait());
        }
    }
}
