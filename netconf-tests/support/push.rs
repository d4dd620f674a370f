//! Dynamic subscriptions (RFC 8639, 8641) at an agent with the module `rack`.

use super::access::{self, operation, xml};
use super::agent::{Agent, PASSWORD, Settings, root};
use super::events::Notification;
use super::reply::Reply;
use super::session::{Session, Speaks};
use super::socket::Socket;
use super::ssh::Client;
use super::wire::Wire;
use super::xml::Element;
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::io::Read;
use std::net::Ipv4Addr;
use std::os::unix::net::UnixStream;

pub(crate) const SUBSCRIPTIONS: &str = "urn:ietf:params:xml:ns:yang:ietf-subscribed-notifications";
pub(crate) const PUSH: &str = "urn:ietf:params:xml:ns:yang:ietf-yang-push";
/// The trigger for changes without a first `push-update`.
pub(crate) const ONLY_CHANGES: &str = "on-change{sync-on-start=false}";

/// Returns settings with the users of `access`.
pub(crate) fn settings() -> Settings {
    let directory = root().join("netconf-tests/push").display().to_string();
    Settings {
        modules: Some(vec!["rack".to_owned()]),
        arguments: vec!["--yang-dir".to_owned(), directory],
        ..access::settings()
    }
}

pub(crate) fn agent() -> Agent {
    Agent::start_with(settings())
}

/// Converts the notation of `access::xml`, with the prefixes `sn` and `yp` in place of two others.
pub(crate) fn request(text: &str) -> String {
    xml(&text.replace("sn:", "absent:").replace("yp:", "b:"))
        .replace("urn:quorate:test:absent", SUBSCRIPTIONS)
        .replace("urn:quorate:test:access:more", PUSH)
}

/// Returns the parameter for an XPath or a subtree filter. Its name begins with `start`.
pub(crate) fn filter(start: &str, text: &str) -> String {
    match text {
        "" => String::new(),
        _ if text.starts_with('/') => format!("{start}xpath-filter={text}"),
        _ => format!("{start}subtree-filter{{{text}}}"),
    }
}

/// Returns the parameters of a subscription to a datastore.
pub(crate) fn terms(datastore: &str, selection: &str, trigger: &str) -> String {
    format!("yp:datastore=ds:{datastore} {} yp:{trigger}", filter("yp:datastore-", selection))
}

#[track_caller]
pub(crate) fn edit(agent: &Agent, data: &str) {
    agent.session().ok(&operation(&format!("edit {data}")));
}

/// Sets state of the module `rack`. Null deletes it.
#[track_caller]
pub(crate) fn set_state(socket: &mut Socket, path: &str, value: Value) {
    let path = format!("/rack:{path}");
    let edit = match value {
        Value::Null => json!({ "op": "remove", "path": path }),
        _ => json!({ "path": path, "value": value }),
    };
    socket.request("state", json!({ "edits": [edit] })).unwrap();
}

/// Returns the children of an element in the notation of `access::xml`, without prefixes and ids.
pub(crate) fn content(element: &Element) -> String {
    let shown = element.children.iter().filter(|it| !matches!(&*it.name, "id" | "edit-id"));
    Vec::from_iter(shown.map(brief)).join(" ")
}

/// Does the same for the element itself. A patch is `#PATCH-ID [OPERATION TARGET VALUE]...`.
pub(crate) fn brief(element: &Element) -> String {
    let Element { name, text, .. } = element;
    match (&**name, &*content(element)) {
        (
            "push-change-update" | "datastore-changes" | "yang-patch" | "datastore-contents"
            | "value",
            inner,
        ) => inner.to_owned(),
        ("patch-id", _) => format!("#{text}"),
        ("edit", inner) => format!("[{inner}]"),
        ("operation" | "target", _) => text.clone(),
        ("reason" | "datastore" | "encoding", _) => {
            format!("{name}={}", text.rsplit(':').next().unwrap())
        }
        (_, "") if text.is_empty() || text == "\n" => name.clone(),
        (_, "") => format!("{name}={text}"),
        (_, inner) => format!("{name}{{{inner}}}"),
    }
}

/// A session in which replies and notifications alternate.
pub(crate) struct Subscriber {
    pub(crate) session: Session,
    /// Notifications that arrived while the test waited for a reply.
    pub(crate) early: VecDeque<Notification>,
    _login: Option<Client>,
}

impl Subscriber {
    pub(crate) fn at(agent: &Agent) -> Self {
        Self::over(agent.connect(), None)
    }

    pub(crate) fn login(agent: &Agent, user: &str) -> Self {
        let mut client = Client::connect(agent.ssh_port(), Ipv4Addr::LOCALHOST);
        assert!(client.password(user, PASSWORD));
        Self::over(client.netconf(), Some(client))
    }

    /// Returns a subscriber that reads from its socket only while the test waits for a message.
    pub(crate) fn slow(agent: &Agent) -> Self {
        let mut stream = UnixStream::connect(agent.socket()).unwrap();
        let (sender, incoming) = std::sync::mpsc::sync_channel(0);
        let wire = Wire::new(incoming, Box::new(stream.try_clone().unwrap()));
        std::thread::spawn(move || {
            let mut block = [0; 4096];
            while let Ok(count @ 1..) = stream.read(&mut block)
                && sender.send(block[..count].to_vec()).is_ok()
            {}
        });
        Self::over(wire, None)
    }

    fn over(wire: Wire, login: Option<Client>) -> Self {
        Self { session: Session::open(wire, Speaks::Base11), early: VecDeque::new(), _login: login }
    }

    /// Sends an operation in the notation of `request`, and returns its reply.
    #[track_caller]
    pub(crate) fn ask(&mut self, text: &str) -> Reply {
        self.session.send(&request(text));
        loop {
            let message = self.session.read_message().expect("the session has ended");
            if !message.starts_with("<notification") {
                return Reply::parse(message);
            }
            self.early.push_back(Notification::parse(message));
        }
    }

    #[track_caller]
    pub(crate) fn read(&mut self, datastore: &str, selection: &str) -> Element {
        self.ask(&format!("nmda:get-data{{datastore=ds:{datastore} {}}}", filter("", selection)))
            .data()
            .clone()
    }

    #[track_caller]
    pub(crate) fn try_establish(&mut self, parameters: &str) -> Reply {
        self.ask(&format!("sn:establish-subscription{{{parameters}}}"))
    }

    /// Returns the id of a new subscription.
    #[track_caller]
    pub(crate) fn establish(&mut self, parameters: &str) -> u64 {
        let reply = self.try_establish(parameters);
        let id = reply.element.find("id").unwrap_or_else(|| panic!("{parameters}: {}", reply.raw));
        assert_eq!(id.namespace, SUBSCRIPTIONS);
        assert!(self.early.iter().all(|it| it.content.value("id").as_ref() != Some(&id.text)));
        id.text.parse().unwrap()
    }

    /// Sends `VERB-subscription`.
    #[track_caller]
    pub(crate) fn order(&mut self, verb: &str, id: u64, parameters: &str) -> Reply {
        let prefix = if verb == "resync" { "yp" } else { "sn" };
        self.ask(&format!("{prefix}:{verb}-subscription{{id={id} {parameters}}}"))
    }

    /// Returns the next notification. Skips suspensions, which a busy machine can cause.
    #[track_caller]
    pub(crate) fn next(&mut self) -> Notification {
        loop {
            let next = self.early.pop_front().unwrap_or_else(|| self.session.notification());
            if !matches!(&*next.content.name, "subscription-suspended" | "subscription-resumed") {
                return next;
            }
        }
    }

    /// Returns the next notification, which must have this text of `brief`.
    #[track_caller]
    pub(crate) fn gets(&mut self, expected: &str) -> Notification {
        let next = self.next();
        assert_eq!(brief(&next.content), expected, "{}", next.raw);
        next
    }

    /// Skips notifications up to one with this text.
    #[track_caller]
    pub(crate) fn awaits(&mut self, expected: &str) {
        super::eventually(expected, || (brief(&self.next().content) == expected).then_some(()));
    }

    /// Waits until `/subscriptions` has this many entries.
    #[track_caller]
    pub(crate) fn await_listed(&mut self, count: usize) {
        super::eventually("the number of subscriptions", || {
            let data = self.read("operational", "sn:subscriptions");
            (data.find("subscriptions").map_or(0, |it| it.children.len()) == count).then_some(())
        });
    }
}
