//! The end of runs with seeds: the members share reports, requests and state, while messages are lost, repeated
//! and overtaken (PROTOCOL E1 to E4).

use crate::agent::event::{Answer, ReplyTo, SessionEvent};
use crate::agent::sharing::{ShareAnswer, ShareRequest};
use crate::limits::{COPY_RETRY_MS, IDLE_REPEAT_MS};
use crate::replication::message::shared::{CopyName, RelayedReply, RelayedRequest, Serial};
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::environment::node::{Crash, NodeInput};
use crate::sim::world::{MS, World};
use crate::storage::simulated_disk::Unsynced;
use quorate_model::base::cluster::member_report::ReportedAlarm;
use quorate_model::request::app_tag::AppTag;
use quorate_model::state::view::ClusterView;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const APPLICATION: &str = "leases";
const ROUNDS: u8 = 24;
/// The messages in a thousand that go astray.
pub(in crate::sim) const STRAY_RATE: u64 = 250;

/// The open requests of the nodes to their agents, and what they have led to.
#[derive(Default)]
pub(in crate::sim) struct SimSharing {
    open_requests: BTreeMap<ReplyTo, RequestPurpose>,
    /// The messages of the relayed requests that a member has carried out, or that were refused for certain.
    ended_relays: BTreeSet<Vec<u8>>,
    /// The version of the last push.
    last_push: Option<(CopyName, Serial)>,
}

pub(in crate::sim) enum RequestPurpose {
    Take,
    Relay(Vec<u8>),
    /// A push of this round, until it is confirmed.
    Push(u8),
    /// The end of a version that was adopted.
    Adoption,
}

/// Returns the time in which stray messages arrive, and in which each member repeats itself to all
/// others. An idle member does that for one of them in each period.
pub(in crate::sim) fn propagation_us(members: &[usize]) -> u64 {
    let periods = u64::try_from(members.len().max(3)).expect("a cluster is small");
    periods * IDLE_REPEAT_MS * MS
}

impl World {
    pub(in crate::sim) fn run_sharing(&mut self) -> Result<(), Violation> {
        let members: Vec<usize> =
            self.members().into_iter().filter(|n| self.is_member(*n)).collect();
        self.share_reports(&members)?;
        self.relay_requests(&members)?;
        self.replicate_state(&members)?;
        self.run_stuck_application(&members)?;
        self.run_absent_validator(&members)
    }

    pub(in crate::sim) fn request_sharing(
        &mut self,
        n: usize,
        request: ShareRequest,
        purpose: Option<RequestPurpose>,
    ) {
        self.next_reply += 1;
        let reply = ReplyTo(self.next_reply);
        self.sharing.open_requests.extend(purpose.map(|purpose| (reply, purpose)));
        self.feed_input(n, NodeInput::Request(reply, SessionEvent::Share(request)));
    }

    fn published_cluster(&self, n: usize) -> Option<Arc<ClusterView>> {
        Some(Arc::clone(&self.nodes[n].process.as_ref()?.published.as_ref()?.view.cluster))
    }

    /// Checks that each member gets the last report of each other one (V20).
    fn share_reports(&mut self, members: &[usize]) -> Result<(), Violation> {
        self.network.quality.stray = STRAY_RATE;
        for round in 0..=ROUNDS {
            for n in members {
                let alarm = ReportedAlarm { cause: round.to_string(), ..ReportedAlarm::default() };
                self.request_sharing(*n, ShareRequest::Report(vec![alarm]), None);
            }
            self.run_until(self.time + 5 * MS)?;
        }
        self.network.quality.end_losses();
        self.run_until(self.time + propagation_us(members))?;
        members.iter().try_for_each(|n| {
            let alarms =
                self.published_cluster(*n).map(|it| it.member_alarms.clone()).unwrap_or_default();
            let current = alarms.iter().filter(|(_, it)| it.cause == ROUNDS.to_string()).count();
            ensure("V20", current == members.len() - 1, || format!("{n} shows {alarms:?}"))
        })
    }

    /// Relays requests between random members. Stray copies of them arrive during the next step.
    fn relay_requests(&mut self, members: &[usize]) -> Result<(), Violation> {
        for n in members {
            self.request_sharing(*n, ShareRequest::NextRequest, Some(RequestPurpose::Take));
        }
        self.network.quality.stray = STRAY_RATE;
        for round in 0..ROUNDS {
            let [from, to] = [(); 2].map(|()| members[self.rng.index_below(members.len())]);
            let request = RelayedRequest { message: vec![round], ..RelayedRequest::default() };
            let request = ShareRequest::Relay(self.nodes[to].name.as_str().into(), request);
            self.request_sharing(from, request, Some(RequestPurpose::Relay(vec![round])));
            self.run_until(self.time + 5 * MS)?;
        }
        Ok(())
    }

    /// Checks that all members get the last state of a member, also one that restarts after its death (V21).
    fn replicate_state(&mut self, members: &[usize]) -> Result<(), Violation> {
        let [writer, restarted, _, ..] = *members else { return Ok(()) };
        self.network.quality.stray = STRAY_RATE;
        for round in 0..ROUNDS {
            let request = ShareRequest::Push(APPLICATION.into(), vec![round]);
            self.request_sharing(writer, request, Some(RequestPurpose::Push(round)));
            self.run_until(self.time + 5 * MS)?;
        }
        self.network.quality.end_losses();
        self.run_until(self.time + COPY_RETRY_MS * MS + propagation_us(members))?;

        // Another node wrongly assumes that the writer is dead. The writer continues.
        self.end_adopted(restarted, members)?;
        let request = ShareRequest::Push(APPLICATION.into(), vec![ROUNDS]);
        self.request_sharing(writer, request, Some(RequestPurpose::Push(ROUNDS)));
        self.run_until(self.time + propagation_us(members))?;

        self.nodes[writer].is_gone = true;
        for n in [writer, restarted] {
            self.kill(
                n,
                Crash { unsynced: Unsynced::Lost, is_power_loss: false, down_us: 100 * MS },
            )?;
        }
        self.run_until(self.time + propagation_us(members))?;
        let waits = self
            .sharing
            .open_requests
            .values()
            .any(|it| matches!(it, RequestPurpose::Push(_) | RequestPurpose::Adoption));
        ensure("V2", !waits, || "a push has no outcome".to_owned())?;
        members.iter().filter(|n| **n != writer).try_for_each(|n| {
            ensure("V21", self.shows_round(*n, ROUNDS), || format!("{n} lacks the last state"))
        })
    }

    /// Lets a node declare the last version adopted, and checks that it ends on all members (V23).
    fn end_adopted(&mut self, adopter: usize, members: &[usize]) -> Result<(), Violation> {
        let (name, serial) = self.sharing.last_push.clone().expect("a push");
        self.request_sharing(
            adopter,
            ShareRequest::Adopted(name, serial),
            Some(RequestPurpose::Adoption),
        );
        self.run_until(self.time + propagation_us(members))?;
        members.iter().try_for_each(|n| {
            ensure("V23", !self.shows_round(*n, 0), || {
                format!("{n} still shows state that was adopted")
            })
        })
    }

    /// Returns whether readers of a node see the state of this round, or of a later one.
    fn shows_round(&self, n: usize, round: u8) -> bool {
        let shown = self.nodes[n].process.as_ref().and_then(|process| process.published.as_ref());
        shown.is_some_and(|it| {
            it.view.copies.values().any(|copy| copy.bytes.first() >= Some(&round))
        })
    }

    fn majority_shows(&self, round: u8) -> bool {
        let voters = self.oracle.history.last_electorate().voters.clone();
        let holders = voters
            .iter()
            .filter_map(|it| self.node_of(*it))
            .filter(|n| self.shows_round(*n, round));
        holders.count() > voters.len() / 2
    }

    /// Handles the answer to a `ShareRequest`, and checks S40 and S41. Returns false if `reply` belongs to another request.
    pub(in crate::sim) fn share_answered(
        &mut self,
        n: usize,
        reply: ReplyTo,
        answer: &Answer,
    ) -> Result<bool, Violation> {
        let Some(purpose) = self.sharing.open_requests.remove(&reply) else { return Ok(false) };
        let property = if let RequestPurpose::Push(_) | RequestPurpose::Adoption = purpose {
            "S41"
        } else {
            "S40"
        };
        let is_right = match (purpose, answer) {
            (RequestPurpose::Take, Answer::Shared(ShareAnswer::Relayed(asker, request))) => {
                let message =
                    RelayedReply::Message { bytes: request.message.clone(), is_error: false };
                self.request_sharing(n, ShareRequest::Reply(*asker, message), None);
                self.request_sharing(n, ShareRequest::NextRequest, Some(RequestPurpose::Take));
                self.sharing.ended_relays.insert(request.message.clone())
            }
            (RequestPurpose::Relay(sent), Answer::Shared(ShareAnswer::Replied { bytes, .. })) => {
                sent == *bytes
            }
            (RequestPurpose::Relay(sent), Answer::Errors(errors)) => {
                errors[0].is(AppTag::OutcomeUnknown) || self.sharing.ended_relays.insert(sent)
            }
            (RequestPurpose::Push(round), Answer::Shared(ShareAnswer::Pushed(serial))) => {
                self.sharing.last_push =
                    Some(((self.nodes[n].incarnation, APPLICATION.into()), *serial));
                let request = ShareRequest::Confirm(APPLICATION.into(), *serial);
                self.request_sharing(n, request, Some(RequestPurpose::Push(round)));
                true
            }
            (RequestPurpose::Adoption, Answer::Ok) => !self.majority_shows(0),
            (RequestPurpose::Push(round), Answer::Ok) => self.majority_shows(round),
            (RequestPurpose::Push(_), Answer::Errors(errors)) => {
                errors[0].is(AppTag::OutcomeUnknown)
            }
            _ => false,
        };
        ensure(property, is_right, || format!("{n} gets {answer:?}")).map(|()| true)
    }
}
