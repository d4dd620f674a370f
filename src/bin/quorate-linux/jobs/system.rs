//! The job for ietf-system: its settings, except for the host name, and its rpcs. A daemon can take
//! seconds to restart, which must not delay interfaces and routes.

use crate::configuration::Entry;
use crate::job::{Job, Outcome, wait};
use crate::jobs::system_settings::{Daemons, SYSTEM, System, UNMANAGED};
use crate::programs::run;
use anyhow::Result;
use quorate_client::protocol::{Answer, Attach, Connection, Message, Offer, Request};
use quorate_client::{Failure, Subscription};
use serde_json::Value;
use std::net::IpAddr;
use std::os::fd::AsFd;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

const SET_CLOCK: &str = "/ietf-system:set-current-datetime";
const RESTART: &str = "/ietf-system:system-restart";

/// The job.
pub(crate) struct SystemJob {
    daemons: Daemons,
    state_dir: PathBuf,
    /// `None` until the first commit.
    system: Option<System>,
    leased_servers: Arc<Mutex<Vec<IpAddr>>>,
    /// It gets a message when `leased_servers` change.
    wake_ups: UnixDatagram,
}

/// Tells the job the name servers of the present leases.
pub(crate) struct LeaseSignal {
    servers: Arc<Mutex<Vec<IpAddr>>>,
    waker: UnixDatagram,
}

impl Job for SystemJob {
    fn attach(&self) -> Attach {
        Attach {
            subscriptions: vec![Subscription::entries(SYSTEM)],
            operations: [SET_CLOCK, RESTART].map(Offer::new).into(),
            deadline_ms: Some(30_000),
            ..Attach::new("linux-system")
        }
    }

    fn serve(&mut self, agent: &mut Connection) -> Result<()> {
        let mut outcome = Outcome::default();
        self.system = None;

        loop {
            if !wait(agent, &[self.wake_ups.as_fd()], None)? {
                while self.wake_ups.recv(&mut [0]).is_ok() {}
                outcome.restate(agent, &self.apply())?;
                continue;
            }

            match agent.receive()? {
                Message::Change(part) => {
                    let system = self.system.get_or_insert_default();
                    if part.params.first && part.is_last && part.params.changes.is_empty() {
                        *system = System::default();
                    }
                    for change in &part.params.changes {
                        let entry: Option<Entry<System>> = change.entries()?.pop();
                        *system = entry.and_then(|entry| entry.after).unwrap_or_default();
                    }

                    if part.is_last {
                        outcome.answer(agent, part.id, part.params.revision, &self.apply())?;
                    }
                }
                Message::Call(call) => {
                    let answer = match self.call(&call) {
                        Ok(()) => Answer::Output(Value::Null),
                        Err(failure) => Answer::Refused(failure),
                    };
                    agent.writer().answer(call.id, &answer)?;
                }
                _ => {}
            }
        }
    }
}

impl SystemJob {
    /// Creates the job, and the means to wake it.
    pub(crate) fn new(daemons: Daemons, state_dir: &Path) -> Result<(Self, LeaseSignal)> {
        let (wake_ups, waker) = UnixDatagram::pair()?;
        wake_ups.set_nonblocking(true)?;
        waker.set_nonblocking(true)?;

        let servers = Arc::default();
        let job = Self {
            daemons,
            state_dir: state_dir.to_owned(),
            system: None,
            leased_servers: Arc::clone(&servers),
            wake_ups,
        };
        Ok((job, LeaseSignal { servers, waker }))
    }

    fn apply(&self) -> Vec<String> {
        // Nothing may be deleted before the whole content is known.
        let Some(system) = &self.system else { return Vec::new() };

        let leased = self.leased_servers.lock().unwrap_or_else(PoisonError::into_inner).clone();
        self.daemons.apply(system, &leased, &self.state_dir)
    }

    fn call(&self, call: &Request) -> Result<(), Failure> {
        if !self.daemons.are_managed {
            return Err(Failure::new(UNMANAGED).with_tag("operation-not-supported"));
        }

        let result = if call.text("operation") == Some(RESTART) {
            // The delay lets the reply reach the client (RFC 7317, 5).
            let timer = ["systemd-run", "--on-active=2", "--timer-property=AccuracySec=100ms"];
            run(&[&timer[..], &["systemctl", "reboot"]].concat())
        } else if self.system.as_ref().is_some_and(System::uses_ntp) {
            return Err(Failure::new("NTP sets the clock").with_app_tag("ntp-active"));
        } else {
            let text = call.params.pointer("/input/current-datetime").and_then(Value::as_str);
            let time = OffsetDateTime::parse(text.unwrap_or_default(), &Rfc3339)
                .map_err(|error| Failure::new(error.to_string()).with_tag("invalid-value"))?;
            run(&["timedatectl", "set-time", &format!("@{}", time.unix_timestamp())])
        };
        result.map_err(|error| Failure::new(format!("{error:#}")))
    }
}

impl LeaseSignal {
    /// Wakes the job if the servers have changed.
    pub(crate) fn notify(&self, servers: Vec<IpAddr>) {
        let mut known = self.servers.lock().unwrap_or_else(PoisonError::into_inner);
        if *known != servers {
            *known = servers;
            // If the socket is full, the job wakes anyway.
            drop(self.waker.send(&[0]));
        }
    }
}
