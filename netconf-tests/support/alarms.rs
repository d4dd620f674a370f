//! The alarms of an agent, as `quorate cluster status --json` prints them.

use super::agent::{Agent, program};
use super::eventually;
use serde_json::Value;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Returns the texts of the alarms with this id, or `None` if the agent does not answer. A text has
/// the form `SEVERITY RESOURCE: CAUSE (DETAIL)`, followed by the lines of the remedy.
pub(crate) fn alarm_texts(agent: &Agent, id: &str) -> Option<Vec<String>> {
    let mut command = std::process::Command::new(program());
    command.args(["cluster", "status", "--json", "--socket"]).arg(agent.socket());
    let state: Value = serde_json::from_slice(&command.output().expect("a process").stdout).ok()?;
    let text = |alarm: &Value| {
        let [severity, resource, cause, remedy] = ["severity", "resource", "cause", "remedy"]
            .map(|name| alarm[name].as_str().expect(name));
        let detail = alarm["detail"].as_str().map_or_else(String::new, |it| format!(" ({it})"));
        format!("{severity} {resource}: {cause}{detail}\n{remedy}")
    };
    Some(state["alarm"].as_array()?.iter().filter(|alarm| alarm["id"] == id).map(text).collect())
}

/// Waits until the agent has an alarm with this id and this whole text. In `expected`, a `*` stands
/// for any part of a line.
#[track_caller]
pub(crate) fn await_alarm(agent: &Agent, id: &str, expected: &str) {
    let mut last = None;
    let found = catch_unwind(AssertUnwindSafe(|| {
        eventually(id, || {
            last = alarm_texts(agent, id);
            last.iter().flatten().any(|text| matches(expected, text)).then_some(())
        });
    }));
    assert!(found.is_ok(), "expected {expected:?}, but the alarms {id} are {last:#?}");
}

/// Waits until the agent answers, and has no alarm with this id.
#[track_caller]
pub(crate) fn await_no_alarm(agent: &Agent, id: &str) {
    eventually(&format!("the end of {id}"), || alarm_texts(agent, id).filter(Vec::is_empty));
}

fn matches(pattern: &str, text: &str) -> bool {
    let Some((start, pattern)) = pattern.split_once('*') else { return pattern == text };
    let Some(text) = text.strip_prefix(start) else { return false };
    let line = text.find('\n').unwrap_or(text.len());
    (1..=line).filter_map(|skipped| text.get(skipped..)).any(|rest| matches(pattern, rest))
}

/// Waits until the agent reports a second cluster, with a remedy that ends in this way.
#[track_caller]
pub(crate) fn await_second_cluster(agent: &Agent, step: &str) {
    let text = format!("critical cluster: * keeps its own data.\n*\n* {step}");
    await_alarm(agent, "second-cluster", &text);
}
