//! The job that pushes the status of links when it changes, and sends `link-change`.

use crate::agent::{Agent, Job};
use crate::clock;
use crate::configuration::INTERFACE;
use crate::links::Link;
use crate::netlink::Netlink;
use anyhow::Result;
use nix::libc::{RTM_DELLINK, RTNLGRP_LINK};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The job.
#[derive(Default)]
pub(crate) struct LinkWatcher {
    /// The links by their index. It is empty only at the start, because `lo` always exists.
    known: BTreeMap<u32, LinkStatus>,
    /// The changes that the agent has not got.
    changes: Vec<LinkStatus>,
}

#[derive(Clone)]
struct LinkStatus {
    name: String,
    admin: &'static str,
    oper: &'static str,
    last_change: Option<String>,
    counted_since: String,
}

const GONE: &str = "not-present";

impl Job for LinkWatcher {
    fn attach(&self) -> Value {
        // The last two fail at once if the agent lacks the feature or the module.
        let states = [
            INTERFACE.to_owned(),
            format!("{INTERFACE}/admin-status"),
            format!("{INTERFACE}/quorate-linux:kind"),
        ];
        json!({ "protocol": 1, "application": "linux-links", "states": states })
    }

    fn serve(&mut self, agent: &mut Agent) -> Result<()> {
        let (mut events, mut kernel, mut is_complete) =
            (Netlink::open(&[RTNLGRP_LINK])?, Netlink::open(&[])?, false);
        loop {
            if !is_complete {
                self.compare(&mut kernel)?;
            }
            if !is_complete || self.changes.iter().any(|it| it.oper == GONE) {
                push(agent, "replace", self.known.values())?;
            } else if !self.changes.is_empty() {
                let newest: BTreeMap<_, _> = self.changes.iter().map(|it| (&it.name, it)).collect();
                push(agent, "merge", newest.into_values())?;
            }
            for LinkStatus { name, admin, oper, .. } in self.changes.drain(..) {
                send(
                    agent,
                    "notify",
                    &json!({ "event": { "quorate-linux:link-change": { "name": name, "admin-status": admin, "oper-status": oper } } }),
                )?;
            }
            if agent.wait(&events.socket, None)? {
                agent.next()?;
            }
            is_complete = events.drain(|event| match Link::parse(event.payload()) {
                Some(link) if event.message_type() == RTM_DELLINK => self.forget(link.index),
                Some(link) => self.note(&link),
                None => {}
            })?;
        }
    }
}

impl LinkWatcher {
    /// Reads all links, because events are missing.
    fn compare(&mut self, kernel: &mut Netlink) -> Result<()> {
        let (links, is_start) = (Link::all(kernel)?, self.known.is_empty());
        let gone = self
            .known
            .iter()
            .filter(|(index, it)| links.get(&it.name).is_none_or(|link| link.index != **index));
        gone.map(|(index, _)| *index)
            .collect::<Vec<_>>()
            .into_iter()
            .for_each(|index| self.forget(index));
        links.values().for_each(|link| self.note(link));
        if is_start {
            self.changes.clear();
            self.known
                .values_mut()
                .for_each(|it| (it.last_change, it.counted_since) = (None, clock::boot()));
        }
        Ok(())
    }

    fn note(&mut self, link: &Link) {
        if self.known.get(&link.index).is_some_and(|it| it.name != link.name) {
            self.forget(link.index);
        }
        let new = || LinkStatus {
            name: link.name.clone(),
            admin: "",
            oper: "",
            last_change: None,
            counted_since: clock::now(),
        };
        let (status, admin, oper) = (
            self.known.entry(link.index).or_insert_with(new),
            link.admin_status(),
            link.oper_status(),
        );
        if status.oper != oper {
            status.last_change = Some(clock::now());
        }
        if (status.admin, status.oper) != (admin, oper) {
            (status.admin, status.oper) = (admin, oper);
            self.changes.push(status.clone());
        }
    }

    fn forget(&mut self, index: u32) {
        self.changes.extend(self.known.remove(&index).map(|it| LinkStatus {
            admin: "down",
            oper: GONE,
            ..it
        }));
    }
}

fn push<'a>(
    agent: &mut Agent,
    op: &str,
    links: impl Iterator<Item = &'a LinkStatus>,
) -> Result<()> {
    let row = |LinkStatus { name, oper, last_change, counted_since, .. }: &LinkStatus| {
        let members = [
            ("name", json!(name)),
            ("oper-status", json!(oper)),
            ("statistics", json!({ "discontinuity-time": counted_since })),
        ];
        members
            .into_iter()
            .chain(last_change.as_ref().map(|time| ("last-change", json!(time))))
            .collect::<Value>()
            .to_string()
    };
    let rows: Vec<String> = links.map(row).collect();
    send(
        agent,
        "state",
        &format!(
            "{{\"edits\":[{{\"path\":\"{INTERFACE}\",\"op\":\"{op}\",\"value\":[{}]}}]}}",
            rows.join(",")
        ),
    )
}

fn send(agent: &mut Agent, method: &str, params: &impl std::fmt::Display) -> Result<()> {
    if let Err(error) = agent.request(method, params)? {
        tracing::warn!(method, %error, "the agent has rejected the change of a link");
    }
    Ok(())
}
