//! Short notations for the tests of access control: data, rules, requests and whole scripts.

use super::agent::{Agent, PASSWORD, PASSWORD_HASH, Settings, Ssh};
use super::reply::Reply;
use super::session::{self, REPLACE, Session, Speaks, edit_config, get_config};
use super::ssh::Client;
use super::xml::{BASE, escape};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

const OWN: &str = "urn:quorate:test:access";
const NACM: &str = "urn:ietf:params:xml:ns:yang:ietf-netconf-acm";
pub(crate) const NMDA: &str = "urn:ietf:params:xml:ns:yang:ietf-netconf-nmda";
const PREFIXES: [(&str, &str); 15] = [
    ("a", OWN),
    ("b", "urn:quorate:test:access:more"),
    ("n", NACM),
    ("c", "urn:quorate:cluster"),
    ("nc", BASE),
    ("ncm", "urn:ietf:params:xml:ns:yang:ietf-netconf-monitoring"),
    ("wd", "urn:ietf:params:xml:ns:yang:ietf-netconf-with-defaults"),
    ("yang", "urn:ietf:params:xml:ns:yang:1"),
    ("nmda", NMDA),
    ("ds", "urn:ietf:params:xml:ns:yang:ietf-datastores"),
    ("or", "urn:ietf:params:xml:ns:yang:ietf-origin"),
    ("tag", "urn:ietf:params:xml:ns:netconf:default:1.0"),
    ("pc", "urn:ietf:params:xml:ns:yang:ietf-netconf-private-candidate"),
    ("pl", "urn:ietf:params:xml:ns:netconf:partial-lock:1.0"),
    ("absent", "urn:quorate:test:absent"),
];

/// Returns the settings for these tests. `ann` and `bob` are in the group `staff`, `boss` is an
/// administrator, and the other users have no group from the transport.
pub(crate) fn settings() -> Settings {
    let staff = "groups = [\"staff\"]";
    let users = [("ann", staff), ("bob", staff), ("boss", "admin = true")].into_iter();
    let users = users.chain(["guest", "wilma", "andy"].map(|name| (name, "")));
    let table = |(name, more)| {
        format!("[[users]]\nname = {name:?}\npassword-hash = {PASSWORD_HASH:?}\n{more}\n")
    };
    let modules = ["quorate-test-access", "quorate-test-access-more"].map(str::to_owned).to_vec();
    Settings {
        file: users.map(table).collect(),
        modules: Some(modules),
        ssh: Ssh::On,
        ..Settings::default()
    }
}

fn declarations() -> String {
    PREFIXES.map(|(prefix, namespace)| format!(" xmlns:{prefix}=\"{namespace}\"")).concat()
}

/// Converts `box{name=a item@delete{id=1}}` to XML. A prefix also applies to the descendants.
/// `@first` moves an entry. `@intended` and `@default` are origins, and `@tagged` is a default value.
pub(crate) fn xml(text: &str) -> String {
    xml_in(OWN, text)
}

fn xml_in(namespace: &str, text: &str) -> String {
    let text = text.replace('{', "{ ").replace('}', " } ");
    let (mut out, mut open) = (String::new(), Vec::new());
    for word in text.split_whitespace() {
        if word != "}" {
            let head = word.trim_end_matches('{');
            let (head, value) = head.split_once('=').unwrap_or((head, ""));
            let (head, operation) = head.split_once('@').unwrap_or((head, ""));
            let (prefix, name) = head.split_once(':').unwrap_or(("", head));
            let mut attributes = match operation {
                "" => String::new(),
                "first" => " yang:insert=\"first\"".to_owned(),
                "intended" | "default" => format!(" or:origin=\"or:{operation}\""),
                "tagged" => " tag:default=\"true\"".to_owned(),
                _ => format!(" nc:operation=\"{operation}\""),
            };
            let own = PREFIXES.iter().find(|known| known.0 == prefix).map(|known| known.1);
            if let Some(own) = own.or(open.is_empty().then_some(namespace)) {
                attributes += &format!(" xmlns=\"{own}\"{}", declarations());
            }
            out += &format!("<{name}{attributes}>{value}");
            open.push(name);
        }
        if !word.ends_with('{') {
            out += &format!("</{}>", open.pop().expect("an open element"));
        }
    }
    assert!(open.is_empty(), "{text}");
    out
}

/// Returns `/nacm` with these parts, which `;` separates:
///
/// - `for GROUP...` begins a rule-list. The first one is for `staff`.
/// - `permit` or `deny`, the access operations, and a path or other leafs of the rule.
/// - Other children of `/nacm`, in the notation of `xml`.
pub(crate) fn nacm(parts: &str) -> String {
    if parts == "nothing" {
        return String::new();
    }
    let (mut lists, mut other) =
        ("<name>first</name><group>staff</group>".to_owned(), String::new());
    for (number, part) in parts.split(';').enumerate() {
        // The names descend, so that an agent that sorts by name fails.
        let name = format!("<name>{}</name>", 99 - number);
        match &*Vec::from_iter(part.split_whitespace()) {
            ["for", groups @ ..] => {
                lists += &format!("</rule-list><rule-list>{name}");
                lists.extend(groups.iter().map(|group| format!("<group>{group}</group>")));
            }
            [action @ ("permit" | "deny"), operations, targets @ ..] => {
                // The examples of the RFC have such white space around paths and lists of bits.
                let spaced = |text: &str| {
                    if text == "*" { text.to_owned() } else { format!("\n {text}\n ") }
                };
                lists += &format!("<rule>{name}");
                lists.extend(targets.iter().map(|target| match target.starts_with('/') {
                    true => format!("<path>{}</path>", spaced(target)),
                    false => xml_in(NACM, target),
                }));
                let operations = spaced(&operations.replace(',', " "));
                lists += &format!("<access-operations>{operations}</access-operations>");
                lists += &format!("<action>{action}</action></rule>");
            }
            _ => other += &xml_in(NACM, part),
        }
    }
    format!("<nacm xmlns=\"{NACM}\"{}>{other}<rule-list>{lists}</rule-list></nacm>", declarations())
}

/// Returns the operation for a verb and its argument. Without a known verb, the text is the
/// operation in the notation of `xml`.
pub(crate) fn operation(text: &str) -> String {
    let (verb, rest) = text.split_once(' ').unwrap_or((text, ""));
    let xpath = format!("<filter type=\"xpath\" select=\"{}\"{}/>", escape(rest), declarations());
    let read = |source: &str, more: &str| {
        format!("<get-config><source><{source}/></source>{xpath}{}</get-config>", xml(more))
    };
    let inline = || format!("<source><config>{}</config></source>", xml(rest));
    match verb {
        "edit" => edit_config("running", "", &xml(rest)),
        "stage" => edit_config("candidate", "", &xml(rest)),
        "test" => edit_config("running", "<test-option>test-only</test-option>", &xml(rest)),
        "copy" => format!("<copy-config><target><running/></target>{}</copy-config>", inline()),
        "validate" => format!("<validate>{}</validate>", inline()),
        "filter" => get_config("running", &xml(rest)),
        "read" => read("running", ""),
        "staged" => read("candidate", ""),
        "report-all" | "report-all-tagged" | "trim" => {
            read("running", &format!("wd:with-defaults={verb}"))
        }
        "get" => format!("<get>{xpath}</get>"),
        // The first word is the datastore, and the rest are the other parameters.
        "get-data" | "edit-data" => xml_in(NMDA, &format!("{verb}{{datastore=ds:{rest}}}")),
        _ => xml_in(BASE, text),
    }
}

/// The sessions of the users of one agent. `root` has a recovery session, the others use SSH.
pub(crate) struct People<'a> {
    agent: &'a Agent,
    sessions: BTreeMap<String, (Session, Option<Client>)>,
}

impl<'a> People<'a> {
    pub(crate) fn at(agent: &'a Agent) -> Self {
        Self { agent, sessions: BTreeMap::from([("root".to_owned(), (agent.session(), None))]) }
    }

    /// Uses this session for a user from now on.
    pub(crate) fn set_session(&mut self, user: &str, session: Session) {
        self.sessions.insert(user.to_owned(), (session, None));
    }

    pub(crate) fn session(&mut self, user: &str) -> &mut Session {
        let login = || {
            let mut client = Client::connect(self.agent.ssh_port(), Ipv4Addr::LOCALHOST);
            assert!(client.password(user, PASSWORD), "{user}");
            (Session::open(client.netconf(), Speaks::Base11), Some(client))
        };
        &mut self.sessions.entry(user.to_owned()).or_insert_with(login).0
    }

    /// Sends a request in the notation of `operation`.
    #[track_caller]
    pub(crate) fn ask(&mut self, user: &str, request: &str) -> Reply {
        self.session(user).request(&operation(request))
    }

    /// Replaces the rules and the data, and discards the candidate.
    #[track_caller]
    pub(crate) fn reset(&mut self, rules: &str, data: &str) {
        self.ask("root", "discard-changes").ok();
        self.session("root").ok(&edit_config("running", REPLACE, &(nacm(rules) + &xml(data))));
    }

    pub(crate) fn revision(&mut self) -> u64 {
        let reply = self.ask("root", "get /c:cluster-state/c:revision");
        reply.data().child("cluster-state").child("revision").text.parse().expect("a number")
    }

    /// Runs a script, and reports all lines that fail. A line is one of these:
    ///
    /// - `data DATA` sets the data for the following `with`.
    /// - `with RULES` calls `reset`.
    /// - `USER REQUEST => OUTCOME`, see `is_outcome`. A request that fails must change nothing.
    #[track_caller]
    pub(crate) fn check(&mut self, script: &str) {
        let (mut data, mut rules, mut failures) = ("", "", String::new());
        for line in script.lines().map(str::trim).filter(|line| !line.is_empty()) {
            match line.split_once(' ').unwrap_or((line, "")) {
                ("data", rest) => data = rest,
                ("with", rest) => {
                    rules = rest;
                    self.reset(rules, data);
                }
                (user, rest) => {
                    let (request, expected) = rest.split_once(" => ").expect("an outcome");
                    let (before, reply) = (self.contents(), self.ask(user, request));
                    if !is_outcome(&reply, expected) {
                        failures += &format!("\nwith {rules}\n{line}\n  got {}\n", reply.raw);
                    }
                    assert!(reply.is_ok() || self.contents() == before, "changed by: {line}");
                }
            }
        }
        assert!(failures.is_empty(), "{failures}");
    }

    fn contents(&mut self) -> [String; 2] {
        ["read /*", "staged /*"].map(|request| self.ask("root", request).data().canonical())
    }
}

/// Runs a script with a new agent.
#[track_caller]
pub(crate) fn check(script: &str) {
    People::at(&Agent::start_with(settings())).check(script);
}

/// Returns whether a reply is `ok`, `nothing`, `something`, the expected data, or an error. An
/// error is `forbidden` (an operation), `denied` (data) or another tag, with an optional path.
fn is_outcome(reply: &Reply, expected: &str) -> bool {
    if let Some(data) = reply.element.find("data") {
        return match expected {
            "nothing" => data.children.is_empty(),
            "something" => !data.children.is_empty(),
            _ if !expected.contains('{') => false,
            // The namespace of `<data>` depends on the operation.
            _ => data.canonical().lines().skip(1).eq(session::data(&xml(expected)).lines().skip(1)),
        };
    }
    if reply.element.find("rpc-error").is_none() {
        return expected == "ok";
    }
    let fault = reply.errors().remove(0);
    let kind = match (&*fault.tag, &*fault.error_type) {
        ("access-denied", "protocol") => "forbidden",
        ("access-denied", _) => "denied",
        (tag, _) => tag,
    };
    let shorten =
        |path: String, (prefix, namespace)| path.replace(&format!("{{{namespace}}}"), prefix);
    let path = PREFIXES.into_iter().fold(fault.path.unwrap_or_default(), shorten);
    expected == kind || expected == format!("{kind} {path}")
}
