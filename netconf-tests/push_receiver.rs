//! A receiver that applies all updates of YANG push has the same data as `get-data`.

use crate::support::RandomNumbers;
use crate::support::access::{nacm, operation};
use crate::support::agent::Agent;
use crate::support::cluster::Cluster;
use crate::support::collector::{Collector, udp_subscription};
use crate::support::eventually;
use crate::support::push::{Subscriber, agent, brief, edit, set_state, settings, terms};
use crate::support::session::Session;
use crate::support::socket::Socket;
use crate::support::wire::TIMEOUT;
use crate::support::xml::Element;
use std::collections::BTreeMap;
use std::time::Instant;

const FILTERS: [&str; 18] = [
    "",
    "a:rack",
    "a:rack{port}",
    "a:rack{port{name=a}}",
    "a:rack{port{power}}",
    "a:rack{port{unit{name=a}}}",
    "a:rack{port{kind=a}}",
    "a:rack{mode=a step dns}",
    "a:rack{fan boost tag} a:site",
    "a:rack{step{name=a} step{name=b}}",
    "/a:rack/a:port[a:name='b']/a:unit",
    "/a:rack/a:port/a:duplex",
    "/a:rack/a:port/a:copper",
    "/a:rack/a:port[a:kind='b']/a:speed",
    "/a:rack/a:port[a:kind=/a:site/a:zone]",
    "/a:rack/a:step[1]",
    "/a:rack/a:dns|/a:rack/a:step/a:note",
    "//a:note",
];
const STATE_FILTERS: [&str; 6] = [
    "a:health",
    "a:health{sensor{name=a}}",
    "a:health{log{line{note=a}}}",
    "/a:health/a:sample",
    "/a:rack/a:port/a:link",
    "/a:rack/a:port[a:link/a:status='a']/a:kind",
];
/// Each `?` becomes one of `VALUES`, and each `!` an operation.
const EDITS: [&str; 19] = [
    "rack{mode!=?}",
    "site{zone!=?}",
    "rack{dns!=?}",
    "rack{dns@first=?}",
    "rack{tag!=?}",
    "rack{fan!}",
    "rack{fan{level!=?}}",
    "rack{step!{name=? note=?}}",
    "rack{step@first{name=?}}",
    "rack{port!{name=?}}",
    "rack{port{name=? kind!=?}}",
    "rack{port{name=? kind=? speed!=?}} site{zone=?}",
    "rack{port{name=? copper!=?}}",
    "rack{port{name=? fibre!{colour=?}}}",
    "rack{port{name=? unit!{name=? vlan=1 note=?}}}",
    "rack{port{name=? unit{name=? vlan=2 note!=?}}}",
    "rack{mode=a boost=? port{name=? kind=a duplex=?}}",
    "rack!{dns=d dns=? dns=e step{name=d} step{name=?} step{name=e} port{name=?}}",
    "rack{dns@first=d dns@first=? dns@first=e step@first{name=?} step@first{name=e note=?}}",
];
const VALUES: [&str; 3] = ["a", "b", "c/,%=é"];
const STATES: [(&str, &str); 6] = [
    ("health/load", r#""?""#),
    ("health/sample", r#"["?", "?"]"#),
    ("health/sensor[name='?']/note", r#""?""#),
    ("health/sensor", r#"[{"name": "?"}, {"name": "d", "note": "?"}]"#),
    ("health/log/line", r#"[{"note": "?"}, {"note": "?"}]"#),
    ("rack/port[name='?']/link", r#"{"status": "?"}"#),
];
const HIDDEN: [&str; 9] = [
    "/a:rack",
    "/a:site",
    "/a:rack/a:mode",
    "/a:rack/a:port[a:name='?']",
    "/a:rack/a:port/a:kind",
    "/a:rack/a:port/a:unit/a:vlan",
    "/a:rack/a:step[a:name='?']",
    "/a:rack/a:port/a:link",
    "/a:health/a:sensor[a:name='?']",
];
const WITHOUT_PRESENCE: [&str; 6] = ["rack", "site", "health", "log", "fibre", "link"];

/// A session with a copy of the data of each of its subscriptions.
struct Receiver {
    subscriber: Subscriber,
    copies: BTreeMap<u64, DataCopy>,
}

struct DataCopy {
    datastore: &'static str,
    filter: &'static str,
    /// With dampening, a patch may create existing nodes and delete absent ones (RFC 8641, 3.5.2).
    is_dampened: bool,
    data: Option<Element>,
    patch_id: u32,
    last_update: String,
}

impl Receiver {
    fn new(mut subscriber: Subscriber, dampening: u32) -> Self {
        let state = FILTERS.into_iter().chain(STATE_FILTERS).map(|it| ("operational", it));
        let trigger = format!("on-change{{dampening-period={dampening}}}");
        let copies = state.chain(FILTERS.map(|it| ("running", it))).map(|(datastore, filter)| {
            let id = subscriber.establish(&terms(datastore, filter, &trigger));
            (id, DataCopy::new(datastore, filter, dampening > 0))
        });
        Self { copies: copies.collect(), subscriber }
    }

    /// Waits until each copy equals a read.
    fn check(&mut self) {
        let deadline = Instant::now() + TIMEOUT;
        for (id, datastore, filter) in
            Vec::from_iter(self.copies.iter().map(|(id, it)| (*id, it.datastore, it.filter)))
        {
            loop {
                let read = self.subscriber.read(
                    datastore,
                    if filter.is_empty() { "a:rack a:site a:health" } else { filter },
                );
                for update in self.subscriber.early.drain(..) {
                    self.copies.get_mut(&update.number("id")).unwrap().update(&update.content);
                }
                let DataCopy { data, last_update, .. } = &self.copies[&id];
                let [copy, read] = [data.as_ref().unwrap(), &read].map(comparable);
                if copy == read {
                    break;
                }
                assert!(
                    Instant::now() < deadline,
                    "{datastore} {filter}\ncopy {copy}\nread {read}\nafter {last_update}"
                );
            }
        }
    }
}

impl DataCopy {
    fn new(datastore: &'static str, filter: &'static str, is_dampened: bool) -> Self {
        Self { datastore, filter, is_dampened, data: None, patch_id: 0, last_update: String::new() }
    }

    fn update(&mut self, update: &Element) {
        self.last_update = brief(update);
        assert!(update.find("incomplete-update").is_none(), "{}", self.last_update);
        match &*update.name {
            "subscription-suspended" | "subscription-resumed" => {}
            "push-update" => {
                assert!(self.data.replace(update.child("datastore-contents").clone()).is_none())
            }
            _ => {
                let patch = update.child("datastore-changes").child("yang-patch");
                assert_eq!(patch.child("patch-id").text, self.patch_id.to_string());
                self.patch_id += 1;
                for edit in
                    patch.all("edit").filter(|it| !it.child("target").text.starts_with("/ietf-"))
                {
                    assert!(
                        self.apply(edit).is_some(),
                        "{} {}: cannot apply {} of {}",
                        self.datastore,
                        self.filter,
                        brief(edit),
                        self.last_update
                    );
                }
            }
        }
    }

    fn apply(&mut self, edit: &Element) -> Option<()> {
        let operation = &*edit.child("operation").text;
        let mut steps =
            Vec::from_iter(edit.child("target").text.strip_prefix("/rack:")?.split('/'));
        let last = steps.pop()?;
        let mut parent = self.data.as_mut()?;
        for step in steps {
            if WITHOUT_PRESENCE.contains(&step) && position(parent, step).is_none() {
                parent.children.push(
                    Element::parse(&format!("<{step} xmlns='urn:quorate:test:access'/>")).ok()?,
                );
            }
            let at = position(parent, step)?;
            parent = &mut parent.children[at];
        }
        let old_place = position(parent, last);
        let fits = old_place.is_none() == matches!(operation, "create" | "insert");
        (fits || self.is_dampened || WITHOUT_PRESENCE.contains(&last)).then_some(())?;
        let old = old_place.map(|at| parent.children.remove(at));
        let new = match operation {
            "delete" => return Some(()),
            "move" => old?,
            _ => edit.find("value")?.children.first()?.clone(),
        };
        let place = match edit.value("where").as_deref() {
            Some("first") => 0,
            Some("after") => position(parent, edit.value("point")?.rsplit('/').next()?)? + 1,
            Some(_) => return None,
            None => old_place.unwrap_or(parent.children.len()),
        };
        parent.children.insert(place, new);
        (position(parent, last)? == place).then_some(())
    }
}

/// Finds the child for one step of a RESTCONF identifier.
fn position(parent: &Element, step: &str) -> Option<usize> {
    parent.children.iter().position(|it| {
        let key = it
            .value("name")
            .unwrap_or_else(|| it.text.clone())
            .replace(VALUES[2], "c%2F%2C%25%3D%C3%A9");
        let second = it.value("vlan").map(|vlan| format!(",{vlan}")).unwrap_or_default();
        step == it.name || step == format!("{}={key}{second}", it.name)
    })
}

/// Returns the data of `rack` without empty containers, and sorted unless the user orders them.
fn comparable(parent: &Element) -> String {
    let own = parent.children.iter().filter(|it| it.namespace == "urn:quorate:test:access");
    let mut all = Vec::from_iter(own.map(|it| (&*it.name, it.text.clone() + &comparable(it))));
    all.retain(|(name, inner)| !inner.is_empty() || !WITHOUT_PRESENCE.contains(name));
    all.sort_by_key(|(name, inner)| {
        (*name, (!matches!(*name, "dns" | "step")).then(|| inner.clone()))
    });
    Vec::from_iter(all.iter().map(|(name, inner)| format!("{name}{{{inner}}}"))).join(" ")
}

/// The source of random changes.
struct Changes {
    random: RandomNumbers,
    session: Session,
    application: Socket,
}

impl Changes {
    fn at(agent: &Agent, seed: u64) -> Self {
        eprintln!("seed {seed}");
        let offer = serde_json::json!({ "states": ["/rack:health", "/rack:rack/port/link"] });
        Self {
            random: RandomNumbers::new(seed * 2),
            session: agent.session(),
            application: Socket::attach(agent, "rack", offer),
        }
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.random.below(all.len() as u64) as usize]
    }

    fn fill(&mut self, patterns: &[&str]) -> String {
        let pattern = self.pick(patterns);
        String::from_iter(pattern.chars().map(|it| match it {
            '?' => self.pick(&VALUES).to_owned(),
            '!' => self.pick(&["", "@replace", "@remove"]).to_owned(),
            _ => it.to_string(),
        }))
    }

    fn make(&mut self, count: usize) {
        for _ in 0..count {
            match self.random.below(10) {
                0 => {
                    let rules = format!("deny read {}; permit read,exec", self.fill(&HIDDEN));
                    eprintln!("{rules}");
                    self.session.edit("running", &nacm(&rules)).ok();
                }
                1..=3 => {
                    let (path, value) = self.pick(&STATES);
                    let path = self.fill(&[path]);
                    let value = self.fill(&[value, value, "null"]);
                    eprintln!("state {path} {value}");
                    set_state(&mut self.application, &path, value.parse().unwrap());
                }
                _ => {
                    let edit = format!("edit {}", self.fill(&EDITS));
                    eprintln!("{edit}");
                    self.session.ok(&operation(&edit));
                }
            }
        }
    }
}

fn check(seed: u64, rounds: usize, dampening: u32) {
    let agent = agent();
    let mut changes = Changes::at(&agent, seed);
    changes.session.edit("running", &nacm("deny read /a:site; permit read,exec")).ok();
    changes.make(10);
    let mut receivers = [Subscriber::at(&agent), Subscriber::login(&agent, "ann")]
        .map(|it| Receiver::new(it, dampening));
    let mut paused = Receiver::new(Subscriber::slow(&agent), dampening);
    for _ in 0..rounds {
        let count = changes.pick(&[1, 2, 4, 12]);
        changes.make(count);
        receivers.iter_mut().for_each(Receiver::check);
    }
    drop(changes);
    eventually("the state ends with its application", || {
        Subscriber::at(&agent).read("operational", "a:health").children.is_empty().then_some(())
    });
    paused.check();
}

#[test]
#[ignore = "slow"]
fn copies_follow_edits_state_and_rules() {
    check(1, 20, 0);
}

#[test]
#[ignore = "slow"]
fn dampened_copies_follow_edits_state_and_rules() {
    check(2, 15, 15);
}

#[test]
#[ignore = "slow"]
fn copies_follow_a_failover_and_a_member_that_is_cut_off_says_so() {
    let mut cluster = Cluster::start_like(3, &settings());
    let leader = cluster.leader();
    let [own, other] = [1, 2].map(|it| (leader + it) % 3);
    let mut receiver = Receiver::new(Subscriber::at(&cluster.nodes[own].agent), 0);
    Changes::at(&cluster.nodes[leader].agent, 3).make(20);
    receiver.check();
    cluster.nodes[leader].agent.kill();
    let killed_at = Instant::now();
    await_commit(&cluster, own);
    // An election that takes three seconds ends the subscriptions.
    if killed_at.elapsed().as_secs() >= 2 {
        receiver = Receiver::new(Subscriber::at(&cluster.nodes[own].agent), 0);
    }
    Changes::at(&cluster.nodes[other].agent, 4).make(20);
    receiver.check();

    let mut events = Subscriber::at(&cluster.nodes[own].agent);
    events.establish("stream=NETCONF stream-subtree-filter{a:bell}");
    cluster.nodes[other].pause();
    events.gets("subscription-terminated{reason=stream-unavailable}");
    for _ in 0..receiver.copies.len() {
        receiver.subscriber.awaits("subscription-terminated{reason=datastore-not-subscribable}");
    }
    cluster.nodes[other].resume();
    await_commit(&cluster, other);
    let mut receiver = Receiver::new(Subscriber::at(&cluster.nodes[other].agent), 0);
    edit(&cluster.nodes[other].agent, "rack{port{name=last}}");
    receiver.check();
}

/// The collector replaces its copy at each `subscription-started`, and reads nothing from a member.
fn check_configured(mut collector: Collector) {
    let mut cluster = Cluster::start_like(3, &crate::configured::settings());
    eventually("three votes", || {
        cluster.nodes.iter().all(|it| it.status()["voting"] == true).then_some(())
    });
    let all = terms("running", "a:rack a:site", "on-change") + " encoding=encode-json";
    let small = "<max-segment-size>300</max-segment-size>";
    cluster.session(0).edit("running", &udp_subscription(1, &all, &collector.address, small)).ok();

    let mut copy = DataCopy::new("running", "", false);
    for round in 0..3 {
        let leader = cluster.leader();
        let follower = &cluster.nodes[(leader + 1) % 3].agent;
        await_commit(&cluster, (leader + 1) % 3);
        Changes::at(follower, round).make(40);

        let last = format!("round-{round}");
        edit(follower, &format!("rack{{label={last}}}"));
        let running = comparable(&Subscriber::at(follower).read("running", "a:rack a:site"));
        while !copy.data.as_ref().is_some_and(|data| comparable(data).contains(&last)) {
            match collector.next() {
                it if it.is("subscription-started") => copy = DataCopy::new("running", "", false),
                it => copy.update(&it.content),
            }
        }
        assert_eq!(copy.data.as_ref().map(comparable), Some(running));

        cluster.nodes[leader].agent.kill();
        await_commit(&cluster, (leader + 1) % 3);
        cluster.nodes[leader].agent.run();
    }
}

#[test]
#[ignore = "slow"]
fn the_copy_of_a_configured_receiver_follows_edits_and_failovers() {
    check_configured(Collector::new());
}

#[test]
#[ignore = "needs the crates of NetGauze: `tools/check netgauze` builds them"]
fn the_copy_of_netgauze_follows_edits_and_failovers() {
    check_configured(Collector::with_netgauze());
}

fn await_commit(cluster: &Cluster, node: usize) {
    let edit = operation(&format!("edit rack{{label={node}}}"));
    eventually("a commit", || cluster.session(node).request(&edit).is_ok().then_some(()));
}

mod long {
    use super::{Receiver, check};
    use crate::support::push::{ONLY_CHANGES, Subscriber, agent, edit, terms};
    use crate::support::resident;

    #[test]
    #[ignore = "takes minutes: `tools/check --long` runs it"]
    fn copies_follow_with_many_seeds() {
        (10..18).for_each(|seed| check(seed, 80, if seed % 2 == 0 { 0 } else { 15 }));
    }

    #[test]
    #[ignore = "takes a minute: `tools/check --long` runs it"]
    fn a_client_that_stops_reading_delays_nobody_and_holds_bounded_memory() {
        let agent = agent();
        let mut stopped = Receiver::new(Subscriber::slow(&agent), 0);
        let mut quick = Subscriber::at(&agent);
        quick.establish(&terms("operational", "a:health", ONLY_CHANGES));
        // State has no log that would grow.
        let mut application = super::Changes::at(&agent, 0).application;
        let [before, after] = [0..500, 500..3_000].map(|numbers| {
            for number in numbers {
                let value = format!("{number:05}").repeat(10_000);
                super::set_state(&mut application, "health/load", value.as_str().into());
                assert!(quick.next().raw.contains(&value));
            }
            resident(agent.pid())
        });
        assert!(after < before + (40 << 20), "{before} {after}");
        edit(&agent, "rack{label=last}");
        for name in ["subscription-suspended", "subscription-resumed"] {
            let Subscriber { early, session, .. } = &mut stopped.subscriber;
            while early.iter().all(|it| it.content.name != name) {
                early.push_back(session.notification());
            }
        }
        stopped.check();
    }
}
