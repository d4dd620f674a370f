//! RFC 8341, 3.2.5 and 3.4.3: a fuzzer that looks for hidden data in replies. All hidden values,
//! keys and defaults contain a marker. The restricted user never sends it, and must never receive it.

use crate::support::RandomNumbers;
use crate::support::access::{People, settings, xml};
use crate::support::agent::Agent;
use crate::support::http::{self, Client, Response};
use crate::support::wire::Wire;

const MARKER: &str = "MARKER";
/// The restricted user is an administrator, so that it can request a rollback.
const USER: &str = "boss";

const DATA: &str = "box{name=n} maze{limit=9 secret=MARKER word=MARKER-1 word=MARKER-2 \
    vault{cell{x=MARKER}} targets{target{x=MARKER y=MARKER}} slot{x=1 y=1} entries{\
    entry{id=MARKER port=1 size=5 target=MARKER} \
    entry{id=1 port=2 target=MARKER pointer=/a:maze/a:targets/a:target[a:x='MARKER']/a:y} \
    entry{id=2 pointer=/a:maze/a:slot[a:x='1']/a:y}}}";

/// The hidden nodes below `/maze`. Each round chooses one of the alternatives.
const HIDDEN: [&[&str]; 8] = [
    &["a:secret"],
    &["a:preset"],
    &["a:word"],
    &["a:targets", "a:targets/a:target", "a:targets/a:target/a:x"],
    &["a:entries/a:entry[a:id='MARKER']", "a:entries/a:entry[a:id='MARKER']/a:id"],
    &["a:entries/a:entry/a:target"],
    &["a:entries/a:entry/a:pointer"],
    &["a:slot[a:x='1']/a:preset", "a:slot/a:preset", "a:slot[a:x='1']"],
];

/// Changes of `/maze` that fail because of hidden data, each with a text of its error.
const FAILING: [(&str, &str); 13] = [
    ("mode=listed", "too-few-elements"),
    ("limit=1", "must-violation"),
    ("mode=silent", "must-violation"),
    ("mode=strict entries{entry{id=1 needed=1} entry{id=2 needed=1}}", "missing-element"),
    ("dependent=1", "unknown-element"),
    ("entries{entry{id=3 port=1}}", "data-not-unique"),
    ("targets@delete", "instance-required"),
    ("slot@delete{x=1}", "instance-required"),
    ("word=3", "too-many-elements"),
    ("secret@create=1", "data-exists"),
    ("preset@delete", "data-missing"),
    ("limit=many", "invalid-value"),
    ("vault@delete", "access-denied"),
];

/// Changes of hidden data by another user.
const FOREIGN: [&str; 4] = [
    "entries{entry{id=MARKER size=6}}",
    "vault{cell{x=MARKER y=MARKER}}",
    "targets{target{x=MARKER-new}} secret=MARKER-new",
    "entries{entry{id=1 target=MARKER-absent}}",
];

const WITHOUT_CONTENT: [&str; 9] = [
    "commit",
    "commit",
    "discard-changes",
    "validate{source{candidate}}",
    "copy-config{target{running} source{candidate}}",
    "copy-config{target{candidate} source{running}}",
    "get-config{source{candidate}}",
    "get-config{source{running}}",
    "get /c:*",
];

struct LeakSearch<'a> {
    people: People<'a>,
    random: RandomNumbers,
    /// The seed, the rules and the requests of this round.
    trace: String,
}

impl LeakSearch<'_> {
    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.random.below(all.len() as u64) as usize]
    }

    fn word(&mut self, words: &'static str) -> &'static str {
        self.pick(&Vec::from_iter(words.split(' ')))
    }

    /// Restores the data, and denies these access operations for the hidden nodes.
    fn reset(&mut self, denied: &str) {
        let rules = HIDDEN.map(|paths| format!("; deny {denied} /a:maze/{}", self.pick(paths)));
        let rules = format!("write-default=permit; for admin{}", rules.concat());
        self.trace += &format!("\nwith {rules}");
        self.people.reset(&rules, DATA);
    }

    /// Restores the data, and permits to read only some nodes. The hidden entry has none of them.
    fn reset_to_few(&mut self) {
        let paths =
            ["limit", "mode", "entries/a:entry/a:port-list", "entries/a:entry[a:id='1']/a:port"];
        let rules = paths.map(|path| format!("; permit read /a:maze/a:{path}")).concat();
        let rules = format!("write-default=permit; read-default=deny; for admin{rules}");
        self.trace += &format!("\nwith {rules}");
        self.people.reset(&rules, DATA);
    }

    fn ask(&mut self, user: &str, request: &str) -> String {
        self.trace += &format!("\n{user} {request}");
        let reply = self.people.ask(user, request).raw;
        assert!(user != USER || !reply.contains(MARKER), "{}\nleaked: {reply}", self.trace);
        reply
    }

    /// Sends requests of the restricted user. One of the replies must contain `expected`.
    fn provoke(&mut self, requests: &[&str], expected: &str) {
        let replies: String = requests.iter().map(|request| self.ask(USER, request)).collect();
        assert!(replies.contains(expected), "{}\nno {expected} in {replies}", self.trace);
    }

    fn provoke_each_error(&mut self) {
        self.reset("read");
        assert!(self.ask("root", "read /a:maze").contains(MARKER));
        for (change, error) in FAILING {
            let [edit, test, stage] =
                ["edit", "test", "stage"].map(|verb| format!("{verb} maze{{{change}}}"));
            self.provoke(&[&edit], error);
            self.provoke(&[&test], error);
            self.provoke(&[&stage, "validate{source{candidate}}", "discard-changes"], error);
            self.provoke(&[&stage, "commit", "discard-changes"], error);
        }
        self.provoke(&["copy maze{limit=1}"], "must-violation");
        let rollback = format!("c:rollback-to-revision{{revision={}}}", self.people.revision());
        self.ask("root", "edit maze{vault{cell{x=MARKER-new}}}");
        self.provoke(&[&rollback], "access-denied");
        self.ask("root", "stage maze{vault{cell{x=MARKER-staged}}}");
        self.provoke(&["commit", "discard-changes"], "access-denied");
        self.ask("root", "stage maze{entries{entry{id=MARKER size=6}}}");
        self.ask("root", "edit maze{entries{entry{id=MARKER size=7}}}");
        self.provoke(&["validate{source{candidate}}", "commit"], "quorate:conflict");
        self.provoke(&["get /*"], "<commit-history");
        self.provoke(&["report-all /*"], ">low</level>");
    }

    fn change(&mut self) -> String {
        let operation = self.word("merge merge replace create delete remove");
        let (id, value) = (self.word("1 2 3"), self.word("1 2 7"));
        match self.random.below(4) {
            0 => self.pick(&FAILING).0.to_owned(),
            1 => format!("{}@{operation}", self.word("entries targets vault")),
            2 => format!("{}@{operation}={value}", self.word("limit secret preset word mode")),
            _ => format!(
                "entries{{entry@{operation}{{id={id} {}={value}}}}}",
                self.word("port size target")
            ),
        }
    }

    fn xpath(&mut self) -> String {
        let names = "* a:maze a:secret a:preset a:word a:entry a:target a:pointer a:slot n:path";
        let (first, second) = (self.word(names), self.word(names));
        let axis = self.word("child ancestor descendant following-sibling preceding-sibling");
        match self.random.below(4) {
            0 => format!("//{first}"),
            1 => format!("//{first}/{axis}::{second}"),
            2 => format!("deref(//{first})/.."),
            // The error for an invalid pattern could repeat the pattern.
            _ => format!("//{first}[re-match(., concat('[', //{second}))]"),
        }
    }

    fn random_request(&mut self) {
        let read = self.word("read staged get report-all report-all-tagged trim");
        let request = match self.random.below(11) {
            0 | 1 => format!("{read} {}", self.xpath()),
            10 => format!(
                "get-data {} {} {}",
                self.pick(&[
                    "candidate",
                    "intended",
                    "operational with-origin",
                    "operational origin-filter=or:default"
                ]),
                self.word("config-filter=true max-depth=1 max-depth=3"),
                self.word("xpath-filter=//a:* xpath-filter=//a:preset subtree-filter{a:maze}")
            ),
            2 => format!(
                "filter maze{{{}}}",
                self.word("limit=9 secret preset word vault slot{x=1} entries{entry{port=1}}")
            ),
            3..=5 => {
                let verb = self.word("edit edit stage stage test copy validate");
                let operation = self.word("merge merge merge replace");
                format!("{verb} maze@{operation}{{{} {}}}", self.change(), self.change())
            }
            6 => {
                let revision = self.people.revision().saturating_sub(self.random.below(4));
                format!("c:rollback-to-revision{{revision={revision}}}")
            }
            7 => {
                let foreign =
                    format!("{} maze{{{}}}", self.word("edit stage"), self.pick(&FOREIGN));
                self.ask("root", &foreign);
                // A predicate must not reveal the marker either.
                let probe = format!("{read} /a:box[/a:maze//*[contains(., 'MARK')]]");
                assert!(!self.ask(USER, &probe).contains("<box"), "{}", self.trace);
                return;
            }
            _ => self.pick(&WITHOUT_CONTENT).to_owned(),
        };
        self.ask(USER, &request);
    }
}

#[test]
#[ignore = "slow"]
fn no_reply_contains_hidden_data() {
    let rounds = if std::env::var_os("QUORATE_TEST_LONG").is_some() { 100 } else { 5 };
    let agent = Agent::start_with(settings());
    for seed in 0..rounds {
        let (random, trace) = (RandomNumbers::new(seed << 1), format!("seed {seed}"));
        let mut search = LeakSearch { people: People::at(&agent), random, trace: trace.clone() };
        search.provoke_each_error();
        for denied in ["read", "*", "read,delete", "read,create,update"] {
            search.trace.clone_from(&trace);
            search.reset(denied);
            (0..40).for_each(|_| search.random_request());
        }
        search.reset_to_few();
        for (change, error) in FAILING {
            search.provoke(&[&format!("test maze{{{change}}}")], error);
        }
        (0..40).for_each(|_| search.random_request());
    }
}

const MAZE: &str = "/restconf/data/quorate-test-access:maze";

impl LeakSearch<'_> {
    fn fetch(&self, client: &Client, method: &str, path: &str, body: &str) -> Response {
        let response = client.request(method, path, &[], body);
        assert!(
            !format!("{response:?}").contains(MARKER),
            "{}\n{path} {body}\nleaked: {response:?}",
            self.trace
        );
        response
    }

    fn provoke_restconf_errors(&mut self, client: &Client) {
        for (change, error) in FAILING.iter().filter(|it| !it.0.contains('@')) {
            let path = format!("{MAZE}{}", self.pick(&["", "?dry-run", "?comment=c"]));
            let response = self.fetch(client, "PATCH", &path, &xml(&format!("maze{{{change}}}")));
            assert!(response.body.contains(error), "{change}: {response:?}");
        }
        for child in ["targets", "slot=1", "vault"] {
            assert!(self.fetch(client, "DELETE", &format!("{MAZE}/{child}"), "").status >= 400);
        }
    }

    /// Returns all that reads tell, except for the revision and its time.
    fn observe(&self, client: &Client) -> Vec<String> {
        let paths = "?depth=3 ?with-defaults=report-all-tagged ?fields=secret;entries/entry(target) /secret /preset /word /vault \
            /targets /targets/target=new /targets/target?limit=1 /entries/entry=1 /entries/entry?limit=2 /entries/entry?offset=2 /slot=1/preset";
        Vec::from_iter(paths.split(' ').map(|path| {
            let response = self.fetch(client, "GET", &format!("{MAZE}{path}"), "");
            let headers = ["ETag", "Quorate-Count", "Link"].map(|name| response.header(name));
            format!("{path} {} {headers:?} {}", response.status, response.body)
        }))
    }
}

#[test]
#[ignore = "slow"]
fn restconf_reveals_no_hidden_data_in_replies_headers_or_events() {
    let mut settings = settings();
    settings.file += http::TABLE;
    let agent = Agent::start_with(settings);
    for (seed, encoding) in [(2, "json"), (4, "xml"), (6, "json")] {
        let mut search = LeakSearch {
            people: People::at(&agent),
            random: RandomNumbers::new(seed),
            trace: format!("seed {seed}"),
        };
        search.reset("read");
        let stream = format!("/restconf/streams/NETCONF/{encoding}");
        let mut events = Wire::command(&mut Client::at(&agent).command(&stream)).unwrap();
        events.until(b"\r\n\r\n").unwrap();
        let client =
            Client::at(&agent).with(&["-H", &format!("Accept: application/yang-data+{encoding}")]);
        search.provoke_restconf_errors(&client);
        let before = search.observe(&client);
        for change in FOREIGN[..3]
            .iter()
            .chain(&["secret@delete targets{target{x=new}} entries{entry@delete{id=MARKER}}"])
        {
            search.people.ask("root", &format!("edit maze{{{change}}}")).ok();
            let input = format!(
                r#"{{"quorate-cluster:input":{{"revision":"{}"}}}}"#,
                search.people.revision()
            );
            assert!(
                search
                    .fetch(
                        &client,
                        "POST",
                        "/restconf/operations/quorate-cluster:get-changes",
                        &input
                    )
                    .status
                    < 300
            );
        }
        assert_eq!(search.observe(&client), before, "{}", search.trace);
        for path in ["/restconf/data", "/restconf/ds/ietf-datastores:operational?with-origin"] {
            assert_eq!(search.fetch(&client, "GET", path, "").status, 200);
        }
        search.ask("root", "edit box{item{id=last-change}}");
        let received = String::from_utf8(events.until(b"last-change").unwrap()).unwrap();
        assert!(!received.contains(MARKER), "{received}");
    }
}
