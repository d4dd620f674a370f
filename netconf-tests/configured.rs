//! Configured subscriptions and named filters (RFC 8639, 2.5), with the module `rack`.

mod application;
mod cluster;
mod collectors;
mod modes;
mod owners;
mod udp;

use crate::support::agent::{Agent, Settings};
use crate::support::collector::{Collector, subscriptions};
use crate::support::eventually;
use crate::support::push::{self, Subscriber, content, terms};

const STARTED: &str = "subscription-started";
const TERMINATED: &str = "subscription-terminated{reason=no-such-subscription}";

/// Returns settings with this value of `yang-push`.
fn settings_for(mode: &str) -> Settings {
    let usual = push::settings();
    Settings { file: format!("yang-push = {mode:?}\n{}", usual.file), ..usual }
}

pub(crate) fn settings() -> Settings {
    settings_for("configured")
}

fn agent() -> Agent {
    Agent::start_with(settings())
}

/// Returns the terms for the changes of `/rack` in running.
fn changes_of_rack() -> String {
    terms("running", "/a:rack/a:label|/a:rack/a:mode", "on-change")
}

#[track_caller]
fn configure(agent: &Agent, config: &str) {
    agent.session().edit("running", config).ok();
}

/// Changes subscription 1.
#[track_caller]
fn change(agent: &Agent, leafs: &str) {
    configure(agent, &subscriptions(&format!("subscription{{id=1 {leafs}}}")));
}

/// Configures subscription 1 for `changes_of_rack`, and takes its first two messages.
#[track_caller]
fn follow_rack(agent: &Agent) -> Collector {
    let mut collector = Collector::new();
    configure(agent, &collector.subscription(1, &changes_of_rack()));
    takes_start(&mut collector);
    collector
}

#[track_caller]
fn takes_start(collector: &mut Collector) -> String {
    collector.gets_a(STARTED);
    collector.gets_a("push-update").brief()
}

/// Changes the label, which the collector must get next.
#[track_caller]
fn gets_label(collector: &mut Collector, agent: &Agent, label: &str) -> String {
    push::edit(agent, &format!("rack{{label={label}}}"));
    let update = collector.gets_a("push-change-update");
    assert!(update.brief().contains(&format!("label={label}")), "{}", update.raw);
    update.member
}

/// Waits until the state of `/subscriptions` has all these parts, in the notation of `brief`.
#[track_caller]
fn await_state(agent: &Agent, parts: &[&str]) {
    let mut reader = Subscriber::at(agent);
    let mut last = String::new();
    eventually(&parts.join(" "), || {
        let state = content(&reader.read("operational", "sn:subscriptions"));
        if state != last {
            eprintln!("{state}");
        }
        last = state;
        parts.iter().all(|part| last.contains(part)).then_some(())
    });
}
