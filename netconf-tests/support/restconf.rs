//! Scripts of RESTCONF requests for an agent with the module `shop`.

use super::access::{nacm, operation};
use super::agent::{Agent, Settings};
use super::http::{self, Client, JSON, Response, XML};
use super::session::Session;
use super::socket::Socket;
use super::xml::Element;
use serde_json::{Value, json};

/// An agent, a client of it, and the headers that a script has kept.
pub(crate) struct Shop {
    pub(crate) agent: Agent,
    pub(crate) client: Client,
    session: Session,
    kept: Vec<(String, String)>,
}

/// Runs a script with a new agent.
#[track_caller]
pub(crate) fn check(script: &str) {
    Shop::start("").check(script);
}

impl Shop {
    /// Starts an agent. The text continues the table `[http]` of its file.
    pub(crate) fn start(more: &str) -> Self {
        let file = http::settings().file + more;
        let agent = Agent::start_with(Settings {
            file,
            modules: Some(vec!["shop".to_owned()]),
            ..Settings::default()
        });
        Self { client: Client::at(&agent), session: agent.session(), agent, kept: Vec::new() }
    }

    /// Adds state, which lasts as long as the returned application.
    pub(crate) fn open_till(&self) -> Socket {
        let path = "/shop:shop/till";
        let mut till = Socket::attach(&self.agent, "till", json!({ "states": [path] }));
        let value = json!({ "cash": 5, "sold": [{ "id": "a" }, { "id": "a" }] });
        till.request("state", json!({ "edits": [{ "path": path, "value": value }] })).unwrap();
        till
    }

    /// Runs a script, and reports all lines that fail. A line is one of these:
    ///
    /// - `netconf OPERATION` and `rules RULES`, in the notations of `access`.
    /// - `user NAME` sends the following requests.
    /// - `METHOD PATH BODY | HEADER | ... => STATUS | FACT | ...`, see `has_fact`. A path is relative to
    ///   `/restconf/`. `~` is the container `shop`, and `@NAME` a datastore. The header `xml` accepts XML.
    ///
    /// A line that ends with `\` continues. A request that fails must change nothing.
    #[track_caller]
    pub(crate) fn check(&mut self, script: &str) {
        let mut failures = String::new();
        let lines = Vec::from_iter(script.lines().map(str::trim).filter(|it| !it.is_empty()));
        for line in lines.join("\n").replace("\\\n", "").lines() {
            let line = self
                .kept
                .iter()
                .fold(line.to_owned(), |line, (name, value)| line.replace(name, value));
            match line.split_once(' ').unwrap_or((&line, "")) {
                ("netconf", rest) => self.session.ok(&operation(rest)),
                ("rules", rest) => self.session.edit("running", &nacm(rest)).ok(),
                ("user", name) => self.client = self.client.user(name),
                _ => failures
                    .extend(self.exchange(&line).err().map(|why| format!("\n{line}\n  {why}\n"))),
            }
        }
        assert!(failures.is_empty(), "{failures}");
    }

    fn exchange(&mut self, line: &str) -> Result<(), String> {
        let (request, facts) = line.split_once(" => ").expect(line);
        let mut parts = request.split(" | ");
        let mut words = parts.next().expect(line).splitn(3, ' ');
        let [method, path, body] = std::array::from_fn(|_| words.next().unwrap_or_default());
        let headers = Vec::from_iter(
            parts.map(|it| if it == "xml" { "Accept: application/yang-data+xml" } else { it }),
        );
        let path = match path.split_at(1) {
            ("/", _) => path.to_owned(),
            ("~", rest) => format!("/restconf/data/shop:shop{rest}"),
            ("@", rest) => format!("/restconf/ds/ietf-datastores:{rest}"),
            _ => format!("/restconf/{path}"),
        };
        let before = (!facts.starts_with('2')).then(|| self.session.read("running"));
        let response = self.client.try_request(method, &path, &headers, body)?;
        if before.is_some_and(|before| before != self.session.read("running")) {
            return Err(format!("running has changed, with the status {}", response.status));
        }
        let always = [
            "Cache-Control: no-",
            if response.status < 400 {
                "lacks error-tag"
            } else {
                "Content-Type: application/yang-data+"
            },
        ];
        match facts.split(" | ").chain(always).find(|fact| !self.has_fact(&response, fact)) {
            Some(fact) => {
                Err(format!("wanted {fact}, got {} {:.600}", response.status, response.body))
            }
            None => Ok(()),
        }
    }

    /// A fact is a status, an error-tag, the whole body, `empty`, `has TEXT`, `lacks TEXT`, `HEADER: PART`
    /// or `no HEADER`. `keep HEADER $NAME` stores a header for the later lines.
    fn has_fact(&mut self, response: &Response, fact: &str) -> bool {
        let body = response.body.trim();
        let media = response.header("content-type");
        match fact.split_once(' ').unwrap_or((fact, "")) {
            _ if fact.starts_with('{') => {
                media == Some(JSON) && body.parse::<Value>().ok() == Some(fact.parse().expect(fact))
            }
            _ if fact.starts_with('<') => {
                let wanted = Element::parse(fact).expect(fact).canonical();
                media == Some(XML) && Element::parse(body).is_ok_and(|it| it.canonical() == wanted)
            }
            ("empty", "") => body.is_empty(),
            ("has", text) => {
                body.contains(text) && (media != Some(XML) || Element::parse(body).is_ok())
            }
            ("lacks", text) => !body.contains(text),
            ("no", header) => response.header(header).is_none(),
            ("keep", rest) => {
                let (header, name) = rest.split_once(' ').expect(fact);
                response
                    .header(header)
                    .map(|value| self.kept.push((name.to_owned(), value.to_owned())))
                    .is_some()
            }
            (word, "") => {
                word == response.status.to_string()
                    || body.contains(&format!("\"error-tag\":\"{word}\""))
                    || body.contains(&format!("<error-tag>{word}<"))
            }
            (header, part) => {
                response.header(header.trim_end_matches(':')).is_some_and(|it| it.contains(part))
            }
        }
    }
}
