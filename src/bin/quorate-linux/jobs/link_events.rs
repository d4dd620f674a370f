//! The job that pushes the status of links when it changes, and sends `link-change`.

use crate::clock;
use crate::configuration::INTERFACE;
use crate::job::{Job, wait};
use crate::kernel::links::Link;
use crate::kernel::netlink::Netlink;
use anyhow::Result;
use nix::libc::{RTM_DELLINK, RTNLGRP_LINK};
use quorate_client::protocol::{Attach, Connection, RequestError};
use quorate_client::{Edit, Operation};
use serde::Serialize;
use serde_json::json;
use std::collections::BTreeMap;
use std::os::fd::AsFd;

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

/// The pushed state of an interface.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
struct PushedInterface<'a> {
    name: &'a str,
    oper_status: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_change: Option<&'a str>,
    statistics: PushedStatistics<'a>,
}

#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
struct PushedStatistics<'a> {
    discontinuity_time: &'a str,
}

const GONE: &str = "not-present";

impl Job for LinkWatcher {
    fn attach(&self) -> Attach {
        // The last two fail at once if the agent lacks the feature or the module.
        let states = vec![
            INTERFACE.to_owned(),
            format!("{INTERFACE}/admin-status"),
            format!("{INTERFACE}/quorate-linux:kind"),
        ];
        Attach { states, ..Attach::new("linux-links") }
    }

    fn serve(&mut self, agent: &mut Connection) -> Result<()> {
        let mut events = Netlink::open(&[RTNLGRP_LINK])?;
        let mut kernel = Netlink::open(&[])?;
        let mut is_complete = false;

        loop {
            if !is_complete {
                self.compare(&mut kernel)?;
            }
            if !is_complete || self.changes.iter().any(|it| it.oper == GONE) {
                push(agent, Operation::Replace, self.known.values())?;
            } else if !self.changes.is_empty() {
                let newest: BTreeMap<_, _> = self.changes.iter().map(|it| (&it.name, it)).collect();
                push(agent, Operation::Merge, newest.into_values())?;
            }
            for LinkStatus { name, admin, oper, .. } in self.changes.drain(..) {
                let change = json!({ "name": name, "admin-status": admin, "oper-status": oper });
                let event = json!({ "quorate-linux:link-change": change });
                log_rejection("notify", agent.notify("/", &event))?;
            }

            if wait(agent, &[events.socket.as_fd()], None)? {
                agent.receive()?;
            }
            is_complete = events.drain(|event| match Link::parse(event.payload()) {
                Some(link) if event.message_type() == RTM_DELLINK => self.forget(link.index),
                Some(link) => self.record(&link),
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
        links.values().for_each(|link| self.record(link));
        if is_start {
            self.changes.clear();
            self.known
                .values_mut()
                .for_each(|it| (it.last_change, it.counted_since) = (None, clock::boot()));
        }
        Ok(())
    }

    fn record(&mut self, link: &Link) {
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
    agent: &mut Connection,
    operation: Operation,
    links: impl Iterator<Item = &'a LinkStatus>,
) -> Result<()> {
    let mut interfaces = Vec::new();
    for link in links {
        interfaces.push(PushedInterface {
            name: &link.name,
            oper_status: link.oper,
            last_change: link.last_change.as_deref(),
            statistics: PushedStatistics { discontinuity_time: &link.counted_since },
        });
    }

    log_rejection("state", agent.push(&[Edit::new(operation, INTERFACE, Some(interfaces))]))
}

/// Lets the job go on after a rejection, which a new connection would only repeat.
fn log_rejection(method: &str, result: Result<(), RequestError>) -> Result<()> {
    if let Err(RequestError::Rejected(error)) = &result {
        tracing::warn!(method, %error, "the agent has rejected the change of a link");
        return Ok(());
    }
    Ok(result?)
}
