//! Participants of an application that embeds the agent, with real NETCONF clients.

use crate::support::agent::{Settings, instead, root};
use crate::support::cluster::{Cluster, free_address};
use crate::support::session::{Session, Speaks, edit_config};
use crate::support::timer::with_short_timer;
use crate::support::wire::{TIMEOUT, Wire};
use quorate::{
    Agent, Alarm, Change, Configuration, ItemKind, Participant, Refusal, Registration, RunningAgent,
};
use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The calls of the participants, in their order.
type Calls = Arc<Mutex<Vec<String>>>;

/// Records its calls. The description of the interface controls it: `no-validate` and `no-prepare`
/// are refused, `panic` causes a panic, `slow` a delay, and `alarm` an error of the commit
/// callback. `amend` is replaced by `amended`.
struct Recorder {
    name: &'static str,
    deadline: Duration,
    calls: Calls,
}

impl Recorder {
    fn record(&self, what: &str) {
        self.calls.lock().unwrap().push(format!("{} {what}", self.name));
    }

    fn value(change: &Change) -> String {
        change
            .after()
            .leaf("/ietf-interfaces:interfaces/interface[name='a']/description")
            .unwrap_or_default()
    }
}

impl Participant for Recorder {
    fn start(&mut self, configuration: &Configuration) {
        self.record(&format!(
            "start {} {}",
            configuration.revision(),
            configuration.xml().contains("<interfaces")
        ));
    }

    fn rewrite(&mut self, change: &Change) -> Result<Option<String>, Refusal> {
        let amended = "<interfaces xmlns=\"urn:ietf:params:xml:ns:yang:ietf-interfaces\"><interface>\
            <name>a</name><description>amended</description></interface></interfaces>";
        Ok((Self::value(change) == "amend").then(|| amended.to_owned()))
    }

    fn validate(&mut self, change: &Change) -> Result<(), Refusal> {
        self.record("validate");
        match Self::value(change).as_str() {
            "no-validate" => Err(Refusal("not like this".to_owned())),
            "panic" => panic!("a panic for the test"),
            _ => Ok(()),
        }
    }

    fn prepare(&mut self, change: &Change) -> Result<(), Refusal> {
        self.record("prepare");
        match Self::value(change).as_str() {
            "no-prepare" if self.name == "second" => Err(Refusal("no room".to_owned())),
            "slow" => {
                std::thread::sleep(self.deadline * 3 / 2);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn commit(&mut self, change: &Change) -> Result<(), Alarm> {
        let items = change.items();
        let leafs = items.iter().filter_map(|item| item.new.as_ref().or(item.old.as_ref()));
        let texts: Vec<&str> = leafs.map(String::as_str).collect();
        self.record(&format!("commit {} {}", change.after().revision(), texts.join(",")));
        assert!(items.iter().all(|item| item.path.starts_with("/ietf-interfaces:interfaces")));
        assert!(items.iter().all(|item| item.kind != ItemKind::Moved));
        if Self::value(change) == "alarm" {
            return Err(Alarm("the hardware is gone".to_owned()));
        }
        Ok(())
    }

    fn abort(&mut self) {
        self.record("abort");
    }
}

struct Embedded {
    directory: tempfile::TempDir,
    agent: Option<RunningAgent>,
    /// The time that the participants have for each call.
    deadline: Duration,
    calls: Calls,
}

impl Embedded {
    fn start() -> Self {
        Self::with_deadline(TIMEOUT)
    }

    fn with_deadline(deadline: Duration) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut embedded = Self { directory, agent: None, deadline, calls: Calls::default() };
        embedded.run();
        embedded
    }

    fn configured(&self) -> Agent {
        Agent::from_file(self.write_settings()).unwrap()
    }

    fn write_settings(&self) -> PathBuf {
        let standard = root().join("yang/standard");
        let path = |name: &str| self.directory.path().join(name);
        let file = format!(
            "data-dir = {:?}\nyang-dirs = [{standard:?}]\nmodules = [\"ietf-interfaces\", \"iana-if-type\"]\n\
             [ssh]\nlisten = \"off\"\n[unix]\npath = {:?}\n",
            path("data"),
            path("socket"),
        );
        std::fs::write(path("quorate.toml"), file).unwrap();
        path("quorate.toml")
    }

    fn run(&mut self) {
        let recorder =
            |name| Recorder { name, deadline: self.deadline, calls: Arc::clone(&self.calls) };
        let registration = |name: &str| {
            Registration::new(name)
                .path("/ietf-interfaces:interfaces/interface")
                .deadline(self.deadline)
                .awaited()
        };
        let agent = self
            .configured()
            .participant(registration("second").priority(2), recorder("second"))
            .participant(registration("first").priority(1).rewriting(), recorder("first"))
            .start()
            .unwrap();
        self.agent = Some(agent);
    }

    fn stop(&mut self) {
        self.agent.take().unwrap().stop().unwrap();
    }

    fn session(&self) -> Session {
        let path = self.agent.as_ref().unwrap().unix_path().unwrap();
        Session::open(Wire::unix(path).unwrap(), Speaks::Base11)
    }

    /// Stops the agent, so that the threads of all participants have ended. Returns their calls
    /// since the last `forget`.
    fn stop_and_take_calls(mut self) -> Vec<String> {
        self.stop();
        std::mem::take(&mut *self.calls.lock().unwrap())
    }

    fn forget(&self) {
        self.calls.lock().unwrap().clear();
    }
}

fn interface(description: &str) -> String {
    format!(
        "<interfaces xmlns=\"urn:ietf:params:xml:ns:yang:ietf-interfaces\"><interface><name>a</name>\
         <type xmlns:t=\"urn:ietf:params:xml:ns:yang:iana-if-type\">t:ethernetCsmacd</type>\
         <description>{description}</description></interface></interfaces>"
    )
}

#[test]
fn participants_are_called_in_the_order_of_priorities() {
    let embedded = Embedded::start();
    let mut session = embedded.session();
    session.edit("running", &interface("x")).ok();
    let calls = embedded.stop_and_take_calls();
    let expected = [
        "second start 0 false",
        "first start 0 false",
        "first validate",
        "second validate",
        "first prepare",
        "second prepare",
        "first commit 1 a,x,iana-if-type:ethernetCsmacd",
        "second commit 1 a,x,iana-if-type:ethernetCsmacd",
    ];
    // Different participants start and commit at the same time. The calls of one participant keep
    // their order.
    for name in ["first", "second"] {
        let of = |lines: &[String]| -> Vec<String> {
            lines.iter().filter(|line| line.starts_with(name)).cloned().collect()
        };
        let expected: Vec<String> = expected.iter().map(|&line| line.to_owned()).collect();
        assert_eq!(of(&calls), of(&expected));
    }
    let asked = |line: &&String| line.contains("validate") || line.contains("prepare");
    let order: Vec<&String> = calls.iter().filter(asked).collect();
    assert_eq!(order, ["first validate", "second validate", "first prepare", "second prepare"]);
}

#[test]
fn a_refusal_in_prepare_aborts_all_and_names_its_participant() {
    let embedded = Embedded::start();
    let mut session = embedded.session();
    embedded.forget();
    let fault = session.edit("running", &interface("no-prepare")).fails_with("operation-failed");
    assert_eq!(fault.app_tag.as_deref(), Some("quorate:refused"));
    assert_eq!(fault.info("participant").as_deref(), Some("second"));
    assert_eq!(fault.info("reason").as_deref(), Some("no room"));
    session.holds("running", "");
    let calls = embedded.stop_and_take_calls();
    let aborts = calls.iter().filter(|line| line.ends_with("abort")).count();
    assert_eq!(aborts, 2, "{calls:?}");
    assert!(!calls.iter().any(|line| line.contains("commit")));
}

#[test]
fn a_refusal_in_validate_refuses_commits_and_validate() {
    let embedded = Embedded::start();
    let mut session = embedded.session();
    session.edit("candidate", &interface("no-validate")).ok();
    for operation in ["<validate><source><candidate/></source></validate>", "<commit/>"] {
        let fault = session.request(operation).fails_with("operation-failed");
        assert_eq!(fault.info("reason").as_deref(), Some("not like this"));
    }
    session.holds("running", "");
    session.request("<discard-changes/>").ok();
    drop(embedded.stop_and_take_calls());
}

#[test]
fn a_timeout_or_panic_refuses_only_one_change() {
    with_short_timer(1, |timer| {
        let embedded = Embedded::with_deadline(timer.duration());
        let mut session = embedded.session();
        for value in ["slow", "panic"] {
            session.edit("running", &interface(value)).fails_with("operation-failed");
        }
        let in_time = timer.before_end(|| session.edit("running", &interface("fine")).ok());
        drop(embedded.stop_and_take_calls());
        in_time
    });
}

#[test]
fn a_failed_commit_callback_does_not_undo_the_change() {
    let embedded = Embedded::start();
    let mut session = embedded.session();
    let reply = session.edit("running", &interface("alarm"));
    assert!(reply.is_ok() && reply.raw.contains("qnc:applied=\"false\""), "{}", reply.raw);
    assert!(session.request("<get/>").raw.contains("<alarm>could not apply revision 1"));
    assert!(session.read("running").contains("alarm"));
    drop(embedded.stop_and_take_calls());
}

#[test]
fn a_rewriting_participant_can_change_the_commit() {
    let embedded = Embedded::start();
    let mut session = embedded.session();
    session.edit("running", &interface("amend")).ok();
    assert!(session.read("running").contains("amended"));
    drop(embedded.stop_and_take_calls());
}

#[test]
fn after_a_restart_a_participant_gets_the_configuration_and_each_revision_once() {
    let mut embedded = Embedded::start();
    let mut session = embedded.session();
    session.edit("running", &interface("one")).ok();
    session.close();
    embedded.stop();
    embedded.forget();
    embedded.run();
    let mut session = embedded.session();
    for value in ["two", "three"] {
        session.edit("running", &interface(value)).ok();
    }
    session.request(&edit_config("running", "", &interface("three"))).ok();
    let calls = embedded.stop_and_take_calls();
    let first: Vec<&str> = calls
        .iter()
        .filter_map(|line| line.strip_prefix("first "))
        .filter(|line| !matches!(*line, "validate" | "prepare"))
        .collect();
    assert_eq!(first, ["start 1 true", "commit 2 two", "commit 3 three"]);
}

mod long {
    use super::*;

    /// The data directory is free when `stop` returns, also if a snapshot was being written.
    #[test]
    #[ignore = "takes long: `tools/check --long` runs it"]
    fn an_agent_can_be_started_again_in_the_same_process() {
        let mut embedded = Embedded::start();
        for _ in 0..8 {
            embedded.session().edit("running", &interface(&"x".repeat(3 << 20))).ok();
            embedded.stop();
            embedded.run();
        }
        embedded.stop();
    }
}

/// Keeps a queue of prepared changes, as the manual says. It notes a broken promise as a call, because a panic
/// would only be a refusal.
struct Pipeline {
    calls: Calls,
    applied: String,
    prepared: std::collections::VecDeque<String>,
}

impl Pipeline {
    fn note_unless(&self, holds: bool, what: &str) {
        self.calls.lock().unwrap().extend((!holds).then(|| what.to_owned()));
    }
}

impl Participant for Pipeline {
    fn start(&mut self, configuration: &Configuration) {
        self.applied = configuration.xml();
    }

    fn prepare(&mut self, change: &Change) -> Result<(), Refusal> {
        self.note_unless(
            change.before().xml() == *self.prepared.back().unwrap_or(&self.applied),
            "a gap",
        );
        self.note_unless(self.prepared.is_empty(), "stacked");
        self.prepared.push_back(change.after().xml());
        if Recorder::value(change).ends_with('3') {
            Err(Refusal("no room".to_owned()))
        } else {
            Ok(())
        }
    }

    fn commit(&mut self, change: &Change) -> Result<(), Alarm> {
        self.applied = change.after().xml();
        let is_oldest = self.prepared.pop_front().as_ref() == Some(&self.applied);
        self.note_unless(is_oldest, "a commit out of turn");
        Ok(())
    }

    fn abort(&mut self) {
        let was_prepared = self.prepared.pop_back().is_some();
        self.note_unless(was_prepared, "an abort of nothing");
    }

    fn has_pipeline(&self) -> bool {
        true
    }
}

impl Drop for Pipeline {
    fn drop(&mut self) {
        self.note_unless(self.prepared.is_empty(), "a change without an end");
    }
}

/// Starts an agent with a `Pipeline` and further flags. Eight clients write, and one of them is refused.
fn check_pipeline(flags: &[&str]) {
    let calls = Calls::default();
    let mut embedded = Embedded {
        directory: tempfile::tempdir().unwrap(),
        agent: None,
        deadline: TIMEOUT,
        calls: Arc::clone(&calls),
    };
    let pipeline = Pipeline { calls, applied: String::new(), prepared: [].into() };
    let file = embedded.write_settings().display().to_string();
    let flags = [&["--config", &file], flags].concat();
    let agent = Agent::from_arguments(flags.iter().map(OsString::from)).unwrap();
    embedded.agent = Some(agent.participant(Registration::new("p"), pipeline).start().unwrap());
    let mut sessions: Vec<Session> = (0..8).map(|_| embedded.session()).collect();
    for round in 0..20 {
        for (number, session) in sessions.iter_mut().enumerate() {
            session.send(&edit_config("running", "", &interface(&format!("{round}-{number}"))));
        }
        for (number, session) in sessions.iter_mut().enumerate() {
            let reply = session.reply();
            if number == 3 { assert_eq!(reply.error().tag, "operation-failed") } else { reply.ok() }
        }
    }
    let mut noted = embedded.stop_and_take_calls();
    noted.dedup();
    assert_eq!(noted, ["stacked"]);
}

#[test]
fn a_pipeline_commits_its_oldest_change_and_aborts_its_newest() {
    check_pipeline(&[]);
}

#[test]
#[ignore = "tools/check --long builds the earlier program, and names it in QUORATE_TEST_EARLIER"]
fn a_leader_of_the_last_release_fills_a_pipeline() {
    let earlier = std::env::var("QUORATE_TEST_EARLIER").expect("QUORATE_TEST_EARLIER");
    let modules = Some(["ietf-interfaces", "iana-if-type"].map(str::to_owned).to_vec());
    let settings = Settings { runner: instead(&earlier), modules, ..Settings::default() };
    let cluster = Cluster::start_like(2, &settings);
    let leader = &cluster.nodes[cluster.leader()];
    let (address, token) = (free_address(), leader.token());
    let own = ["--node-name", "new", "--peer", &address];
    check_pipeline(&[own, ["--join", &leader.address, "--token", &token]].concat());
}

/// A participant whose commits fail, and whose second repair succeeds.
struct Mender(Calls);

impl Participant for Mender {
    fn commit(&mut self, _: &Change) -> Result<(), Alarm> {
        Err(Alarm("the bus is busy".to_owned()))
    }

    fn can_repair(&self) -> bool {
        true
    }

    fn repair(&mut self, configuration: &Configuration) -> Result<(), Alarm> {
        let mut calls = self.0.lock().unwrap();
        calls.push(format!("repair {}", configuration.revision()));
        if calls.len() == 1 { Err(Alarm("the bus is still busy".to_owned())) } else { Ok(()) }
    }
}

#[test]
fn a_participant_that_can_repair_gets_the_configuration_until_it_has_applied_it() {
    let (directory, calls) = (tempfile::tempdir().unwrap(), Calls::default());
    let mut embedded = Embedded { directory, agent: None, deadline: TIMEOUT, calls };
    let mender = Mender(Arc::clone(&embedded.calls));
    let agent = embedded.configured().participant(Registration::new("mender").awaited(), mender);
    embedded.agent = Some(agent.start().unwrap());

    let mut session = embedded.session();
    assert!(session.edit("running", &interface("a")).raw.contains("applied=\"false\""));
    crate::support::eventually("the end of the alarm", || {
        (!session.request("<get/>").raw.contains("<alarm>could not apply")).then_some(())
    });
    assert_eq!(embedded.stop_and_take_calls(), ["repair 1", "repair 1"]);
}

/// A participant whose hardware can be broken. Its `start` cannot fail unless `start_can_fail` is set.
#[derive(Clone, Default)]
struct Card {
    is_broken: Arc<AtomicBool>,
    can_repair: bool,
    start_can_fail: bool,
    calls: Calls,
}

impl Card {
    fn program(&self, hook: &str) -> Result<(), Alarm> {
        if self.is_broken.load(Ordering::Relaxed) {
            return Err(Alarm("the bus is busy".to_owned()));
        }
        self.calls.lock().unwrap().push(hook.to_owned());
        Ok(())
    }

    /// Starts the agent with this participant, and returns whether it has an alarm.
    fn start_in(&self, embedded: &mut Embedded) -> bool {
        let registration = Registration::new("card").awaited();
        embedded.agent =
            Some(embedded.configured().participant(registration, self.clone()).start().unwrap());
        has_alarm(embedded)
    }
}

impl Participant for Card {
    fn try_start(&mut self, _: &Configuration) -> Result<(), Alarm> {
        self.program("start").or_else(|alarm| if self.start_can_fail { Err(alarm) } else { Ok(()) })
    }

    fn commit(&mut self, _: &Change) -> Result<(), Alarm> {
        self.program("commit")
    }

    fn can_repair(&self) -> bool {
        self.can_repair
    }

    fn repair(&mut self, _: &Configuration) -> Result<(), Alarm> {
        self.program("repair")
    }
}

fn has_alarm(embedded: &Embedded) -> bool {
    embedded.session().request("<get/>").raw.contains("<alarm>could not apply")
}

/// Returns a stopped agent whose participant has failed a commit.
fn after_failed_commit(card: &Card) -> Embedded {
    let (directory, calls) = (tempfile::tempdir().unwrap(), Arc::clone(&card.calls));
    let mut embedded = Embedded { directory, agent: None, deadline: TIMEOUT, calls };
    assert!(!card.start_in(&mut embedded));

    card.is_broken.store(true, Ordering::Relaxed);
    assert!(embedded.session().edit("running", &interface("a")).raw.contains("applied=\"false\""));
    embedded.stop();
    embedded.forget();
    embedded
}

#[test]
fn after_a_restart_only_a_repair_ends_the_failure_of_a_participant_that_has_one() {
    let card = Card { can_repair: true, ..Card::default() };
    let mut embedded = after_failed_commit(&card);
    assert!(card.start_in(&mut embedded));
    embedded.stop();
    assert!(card.start_in(&mut embedded));

    card.is_broken.store(false, Ordering::Relaxed);
    crate::support::eventually("the end of the alarm", || (!has_alarm(&embedded)).then_some(()));
    embedded.stop();
    assert!(!card.start_in(&mut embedded));
    assert_eq!(embedded.stop_and_take_calls(), ["repair", "start"]);
}

#[test]
fn without_a_repair_only_a_successful_start_ends_the_failure() {
    let card = Card { start_can_fail: true, ..Card::default() };
    let mut embedded = after_failed_commit(&card);
    assert!(card.start_in(&mut embedded));
    embedded.stop();

    card.is_broken.store(false, Ordering::Relaxed);
    assert!(!card.start_in(&mut embedded));
    assert_eq!(embedded.stop_and_take_calls(), ["start"]);
}
