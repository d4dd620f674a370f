//! Scenarios in which managers on all members use the candidate of the cluster (PROTOCOL Q1 to Q7).

use crate::agent::event::{Answer, ReplyTo, SessionEvent};
use crate::limits::READ_WAIT_MS;
use crate::sim::PROBE_WAIT_US;
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::checks::serial_candidate::{Call, Operation, Reply, SerialCandidate};
use crate::sim::environment::node::Crash;
use crate::sim::faults::OUTAGE_US;
use crate::sim::workload::node_local_data::{DeviceValues, ViewAction};
use crate::sim::workload::plans::Action;
use crate::sim::world::{MS, World};
use crate::storage::simulated_disk::Unsynced;
use quorate_model::base::ids::SessionKey;
use quorate_model::datastore::conditions::ChangeConditions;
use quorate_model::datastore::layout::DataClass;
use quorate_model::datastore::store::Datastore;
use quorate_model::document::read_fragment;
use quorate_model::request::app_tag::{AppTag, ErrorClass};
use quorate_model::request::operations::{Commit, ConfigSource, Request, TestOption, ViewScope};
use std::collections::{BTreeSet, VecDeque};

/// Each round has one fault, and ends when the cluster has recovered.
const ROUNDS: usize = 6;
/// The time in which managers begin new plans, before the fault and after it.
const BUSY_US: u64 = 250 * MS;

/// A session that sends one request after the other.
struct Manager {
    node: usize,
    /// The process of that node.
    process: u64,
    session: SessionKey,
    plan: VecDeque<Operation>,
    open_request: Option<(ReplyTo, Operation)>,
    /// True if the cluster may have ended the session, which explains every error.
    may_have_ended: bool,
}

impl World {
    /// Lets managers work with and without locks, while members crash or are cut off (Q1 to Q5).
    pub(in crate::sim) fn manage_everywhere(&mut self, leader: usize) -> Result<(), Violation> {
        self.run_action(leader, Action::FinishUpgrade)?;
        self.run_action(leader, Action::View(ViewAction::Layout(DataClass::Shared)))?;

        let mut serial = SerialCandidate::new();
        for _ in 0..ROUNDS {
            let mut nodes = self.members();
            nodes.push(self.any_node());
            let connected = nodes.into_iter().map(|node| self.connect_manager(node));
            let mut managers: Vec<Manager> = connected.collect::<Result<_, _>>()?;

            self.manage_for(BUSY_US, &mut managers, &mut serial)?;
            let fault_us = self.lose_member(&mut managers, &mut serial)?;
            self.manage_for(fault_us + BUSY_US, &mut managers, &mut serial)?;
            self.end_sessions(managers, &mut serial)?;
        }
        Ok(())
    }

    /// Replaces the base of a candidate in a cluster with a small member, and then loses the leader (Q6, Q7).
    pub(in crate::sim) fn outgrow_candidate(&mut self, leader: usize) -> Result<(), Violation> {
        self.run_action(leader, Action::FinishUpgrade)?;
        let small = self.node_after(leader);
        self.device.small_member = Some(small);
        self.crash_and_recover(small)?;

        let (n, session) = self.connect_at(self.node_after(small))?;
        let long_text = format!("<motd>{}</motd>", "x".repeat(60_000));
        self.request_ok(n, session, self.edit_of(Datastore::Running, &long_text))?;
        self.request_ok(n, session, self.edit_of(Datastore::Candidate, "<vrfs>a</vrfs>"))?;
        self.request_ok(n, session, self.edit_of(Datastore::Running, "<motd>short</motd>"))?;
        self.run_until(self.time + 500 * MS)?;
        ensure("S56", self.oracle.history.last_state().candidate.is_none(), || {
            "the candidate keeps more of an old revision than a member can hold".to_owned()
        })?;

        self.crash_and_recover(leader)?;
        let commit = || Request::Commit(Commit::default());
        let answer = self.request_at((n, session), commit(), ChangeConditions::default())?;
        let is_told =
            matches!(&answer, Answer::Errors(all) if all[0].is(AppTag::CandidateDiscarded));
        ensure("S34", is_told, || format!("the commit of discarded edits gets {answer:?}"))?;

        self.request_ok(n, session, self.edit_of(Datastore::Candidate, "<vrfs>a</vrfs>"))?;
        self.request_ok(n, session, commit())
    }

    fn edit_of(&self, target: Datastore, xml: &str) -> Request {
        let edit = read_fragment(&format!("<d xmlns='urn:m'>{xml}</d>"), &self.model.schema);
        let edit = edit.expect("the scripts have valid edits");
        Request::EditConfig { target, test_option: TestOption::Unstated, edit }
    }

    fn connect_manager(&mut self, node: usize) -> Result<Manager, Violation> {
        let (_, session) = self.connect_at(node)?;
        let process = self.nodes[node].process.as_ref().map_or(0, |process| process.number);
        let plan = VecDeque::new();
        Ok(Manager { node, process, session, plan, open_request: None, may_have_ended: false })
    }

    /// Crashes a member or cuts it off, and returns for how long.
    fn lose_member(
        &mut self,
        managers: &mut [Manager],
        serial: &mut SerialCandidate,
    ) -> Result<u64, Violation> {
        let victim = self.any_node();
        let is_long = self.rng.below(4) == 0;
        let fault_us = if is_long { OUTAGE_US } else { self.rng.below(1_500 * MS) };
        let is_crash = self.rng.below(2) == 0;

        if is_crash {
            let is_power_loss = self.rng.below(2) == 0;
            self.kill(
                victim,
                Crash { unsynced: Unsynced::Lost, is_power_loss, down_us: fault_us },
            )?;
        } else {
            let others = self.members().into_iter().filter(|other| *other != victim);
            let links = Vec::from_iter(others.flat_map(|other| [(victim, other), (other, victim)]));
            self.cut(&links, fault_us, false);
        }

        for manager in managers.iter_mut().filter(|manager| manager.node == victim) {
            if is_crash || is_long {
                self.allow_end(manager, serial);
            }
        }
        Ok(fault_us)
    }

    /// Lets the serial candidate end a session at any time from now on.
    fn allow_end(&mut self, manager: &mut Manager, serial: &mut SerialCandidate) {
        if !std::mem::replace(&mut manager.may_have_ended, true) {
            self.next_reply += 1;
            serial.send(self.next_reply, manager.call(Operation::End));
            serial.mark_unknown(self.next_reply);
        }
    }

    fn manage_for(
        &mut self,
        duration_us: u64,
        managers: &mut [Manager],
        serial: &mut SerialCandidate,
    ) -> Result<(), Violation> {
        let end = self.time + duration_us;
        while self.time < end {
            for manager in managers.iter_mut() {
                self.take_reply(manager, serial)?;
            }

            // Managers slow down in a long outage, which would otherwise take most of the run.
            let pace = if end - self.time > 3 * BUSY_US { 200 } else { 8 };
            for manager in managers.iter_mut() {
                if manager.open_request.is_none()
                    && self.is_up(manager)
                    && self.rng.below(pace) == 0
                {
                    self.send_next(manager, serial);
                }
            }
            self.run_until(self.time + MS)?;
        }
        Ok(())
    }

    /// Waits for the last replies, and ends the sessions.
    fn end_sessions(
        &mut self,
        mut managers: Vec<Manager>,
        serial: &mut SerialCandidate,
    ) -> Result<(), Violation> {
        let end = self.time + PROBE_WAIT_US;
        while managers.iter().any(|manager| manager.open_request.is_some()) {
            ensure("V2", self.time < end, || "a manager waits for a reply".to_owned())?;
            self.run_until(self.time + MS)?;
            for manager in &mut managers {
                self.take_reply(manager, serial)?;
            }
        }

        for manager in &mut managers {
            self.allow_end(manager, serial);
            if self.is_up(manager) {
                self.manager_request(manager.node, SessionEvent::Ended(manager.session))?;
            }
        }
        self.run_until(self.time + 1_500 * MS)?;
        self.quiesce()?;
        serial.end_all_sessions();
        Ok(())
    }

    fn is_up(&self, manager: &Manager) -> bool {
        self.nodes[manager.node]
            .process
            .as_ref()
            .is_some_and(|process| process.number == manager.process)
    }

    /// Returns a few edits and their end, with or without a lock.
    fn plan_of_manager(&mut self) -> VecDeque<Operation> {
        let mut plan = VecDeque::new();
        for _ in 0..=self.rng.below(3) {
            self.next_reply += 1;
            let value = self.next_reply;
            plan.push_back(match self.rng.below(16) {
                0..4 => Operation::AddVrf(value),
                4..9 => Operation::SetHostname(value),
                9 => Operation::Spoil,
                10 => Operation::Validate,
                11..14 => Operation::ReadCandidate,
                _ => Operation::ReadRunning,
            });
        }

        match self.rng.below(6) {
            0 => {}
            1 | 2 => plan.push_back(Operation::Discard),
            _ => plan.push_back(Operation::Commit),
        }
        if self.rng.below(2) == 0 {
            plan.push_front(Operation::Lock);
            plan.push_back(Operation::Unlock);
        }
        plan
    }

    fn send_next(&mut self, manager: &mut Manager, serial: &mut SerialCandidate) {
        if manager.plan.is_empty() {
            manager.plan = self.plan_of_manager();
        }
        let Some(operation) = manager.plan.pop_front() else { return };

        let event = match self.request_for(&operation) {
            Some(request) => SessionEvent::Request {
                session: manager.session,
                message_id: self.next_reply.to_string(),
                request,
                transaction: None,
                scope: ViewScope::default(),
                conditions: ChangeConditions::default(),
            },
            None => SessionEvent::Read { wait_ms: READ_WAIT_MS },
        };
        let reply = self.send_manager_request(manager.node, event);
        serial.send(reply.0, manager.call(operation.clone()));
        manager.open_request = Some((reply, operation));
    }

    /// Returns the request to the agent, or `None` for a read.
    fn request_for(&self, operation: &Operation) -> Option<Request> {
        let target = Datastore::Candidate;
        Some(match operation {
            Operation::Lock => Request::Lock { target },
            Operation::Unlock => Request::Unlock { target },
            Operation::AddVrf(name) => self.edit_of(target, &format!("<vrfs>{name}</vrfs>")),
            Operation::SetHostname(name) => {
                self.edit_of(target, &format!("<hostname>{name}</hostname>"))
            }
            Operation::Spoil => self.edit_of(target, "<uplink>missing</uplink>"),
            Operation::Validate => Request::Validate { source: ConfigSource::Datastore(target) },
            Operation::Commit => Request::Commit(Commit::default()),
            Operation::Discard => Request::DiscardChanges,
            Operation::ReadCandidate | Operation::ReadRunning | Operation::End => return None,
        })
    }

    /// Gives the reply to the open request of a manager to the serial candidate, if it has come.
    fn take_reply(
        &mut self,
        manager: &mut Manager,
        serial: &mut SerialCandidate,
    ) -> Result<(), Violation> {
        let Some((ReplyTo(number), operation)) = manager.open_request.clone() else {
            return Ok(());
        };
        let answer = self.device.take_answer(ReplyTo(number));
        if answer.is_none() && self.is_up(manager) {
            return Ok(());
        }
        manager.open_request = None;
        self.trace(format_args!("{:?} gets {answer:?}", manager.call(operation.clone())));

        let class = match &answer {
            Some(Answer::Errors(errors)) => Some(errors[0].class()),
            Some(Answer::Refused(_)) => Some(ErrorClass::Retry),
            Some(_) if self.is_up(manager) => None,
            Some(_) | None => Some(ErrorClass::OutcomeUnknown),
        };
        let reply = match class {
            None => Some(self.success_of(manager.node, &operation)),
            Some(ErrorClass::Refused) if !manager.may_have_ended => Some(Reply::Refused),
            Some(ErrorClass::Refused | ErrorClass::Retry) => None,
            Some(ErrorClass::OutcomeUnknown) => {
                serial.mark_unknown(number);
                // The member may have ended the session, because it cannot know its locks.
                self.allow_end(manager, serial);
                return Ok(());
            }
        };

        self.oracle.counts.acknowledged += u64::from(class.is_none());
        self.oracle.counts.refused += u64::from(class.is_some());
        serial.receive(number, reply.as_ref()).map_err(|text| Violation::new("S34", text))
    }

    /// Returns the reply to a request that the agent has answered with ok.
    fn success_of(&self, node: usize, operation: &Operation) -> Reply {
        let shown =
            self.nodes[node].process.as_ref().and_then(|process| process.published.as_ref());
        let view = &shown.expect("a member that answers has a view").view;
        let tree = match operation {
            Operation::ReadCandidate => view.candidate.as_ref().unwrap_or(&view.running),
            Operation::ReadRunning => &view.running,
            _ => return Reply::Ok,
        };

        let mut values = DeviceValues::from_view(&self.model, tree);
        let mut numbers = |name| {
            let number = |text: String| text.parse::<u64>().expect("managers write numbers");
            Vec::from_iter(BTreeSet::from_iter(values.take(name).into_iter().map(number)))
        };
        Reply::Data { vrfs: numbers("vrfs"), hostname: numbers("hostname").pop() }
    }
}

impl Manager {
    fn call(&self, operation: Operation) -> Call {
        Call { session: self.session.id.0, member: self.node, operation }
    }
}
