//! Runs in which a virtual address changes its holder again and again (PROTOCOL VA). Each node has a
//! simulated `quorate attend`, and a kernel that mutes and removes an address that is not renewed.

use crate::agent::event::{Answer, ReplyTo, SessionEvent};
use crate::limits::{ATTEND_REPORT_MS, GATE_CLOSED_MS};
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::environment::node::NodeInput;
use crate::sim::faults::Faults;
use crate::sim::world::{MS, World, WorldEvent};
use quorate_model::base::limits::{ADDRESS_GONE_MS, ADDRESS_LIFETIME_S, GATE_STEP_MS};
use quorate_model::base::time::Timestamp;
use quorate_model::vip::fence::PartnerProgram;
use quorate_model::vip::gate::opening_ms;
use quorate_model::vip::holder::{AddressHolder, AddressStep};
use quorate_model::vip::{HelperProblem, HelperReport};

/// The disturbances of one run.
const DISTURBANCES: usize = 100;

/// The time after a disturbance in which some node must have the address again (V11).
const RETURN_US: u64 = 30_000 * MS;

/// The process `quorate attend` of a node, and the address in its kernel.
#[derive(Default)]
pub(in crate::sim) struct SimVipHelper {
    holder: AddressHolder,
    /// The process of the agent to which it is connected.
    process: Option<u64>,
    /// The report that it has sent, with the time of its clock.
    open_request: Option<(ReplyTo, Timestamp)>,
    /// True if that report has promised a gate.
    promised_gate: bool,
    /// The answer, until it is read.
    permit_ms: Option<u64>,
    problem: Option<HelperProblem>,
    problem_until: u64,
    /// The time until which it is paused or dead.
    down_until: u64,
    /// The time at which the kernel removes the address.
    pub(in crate::sim) expires_at: u64,
    /// True if the kernel has no gate, or the program is too old for it.
    lacks_gate: bool,
    /// The time at which the gate closes, if there is one.
    muted_at: Option<u64>,
}

impl SimVipHelper {
    fn answers_at(&self, time: u64) -> bool {
        time < self.expires_at && self.muted_at.is_none_or(|muted_at| time < muted_at)
    }
}

impl World {
    /// Disturbs the holder of the address again and again.
    pub(in crate::sim) fn run_virtual_ip(&mut self) -> Result<(), Violation> {
        (self.profile.has_managed_links, self.profile.has_witness) = (false, false);
        self.faults =
            Faults { sync_errors: false, full_disks: false, targets_leader: true, ..self.faults };
        self.vip_helpers.resize_with(self.nodes.len(), SimVipHelper::default);
        for n in 0..self.nodes.len() {
            self.after(0, WorldEvent::Start(n));
            self.after(0, WorldEvent::VipHelperTick(n));
        }
        for _ in 0..DISTURBANCES {
            let holder = self.wait_for_holder()?;
            self.disturb(holder)?;
            let wait = 60 * MS + self.rng.below(200 * MS);
            self.run_until(self.time + wait)?;
        }
        self.wait_for_holder().map(drop)
    }

    pub(in crate::sim) fn wait_for_holder(&mut self) -> Result<usize, Violation> {
        let end = self.time + RETURN_US;
        loop {
            let works = |it: &SimVipHelper| it.holder.holds() && it.down_until <= self.time;
            if let Some(n) = self.vip_helpers.iter().position(works) {
                return Ok(n);
            }
            ensure("V11", self.time < end, || "no node has the address".to_owned())?;
            self.run_until(self.time + ATTEND_REPORT_MS * MS)?;
        }
    }

    pub(in crate::sim) fn disturb(&mut self, holder: usize) -> Result<(), Violation> {
        let changed = self.rng.index_below(self.vip_helpers.len());
        self.vip_helpers[changed].lacks_gate = self.rng.below(4) == 0;

        let (kind, until) = (self.rng.below(22), self.time + self.rng.below(4_000 * MS));
        let helper = &mut self.vip_helpers[holder];
        match kind {
            0..4 => return self.cause_fault(),
            4 => {
                // The agent sleeps through an election, and hears nothing of it afterwards.
                let others = (0..self.nodes.len()).filter(|other| *other != holder);
                let links: Vec<_> =
                    others.flat_map(|other| [(holder, other), (other, holder)]).collect();
                self.nodes[holder].paused_until = until + 2_000 * MS;
                self.cut(&links, 6_500 * MS, false);
            }
            5 => helper.down_until = until,
            6 => {
                // The process is killed. The next one waits until the address is gone.
                let (expires_at, down_until) = (helper.expires_at, until.max(helper.expires_at));
                *helper = SimVipHelper {
                    expires_at,
                    down_until,
                    muted_at: helper.muted_at,
                    ..SimVipHelper::default()
                };
                self.send_report(holder, None);
            }
            20.. => return self.freeze_after_cut(holder),
            _ => {
                let problem =
                    if kind < 12 { HelperProblem::Absent } else { HelperProblem::CheckFails };
                (helper.problem, helper.problem_until) = (Some(problem), self.time + 150 * MS);
            }
        }
        Ok(())
    }

    /// Pauses both processes of the holder, after one member has lost contact with it. That member
    /// does not know of the last proofs, and may be elected.
    fn freeze_after_cut(&mut self, holder: usize) -> Result<(), Violation> {
        let other = self.rng.index_below(self.nodes.len());
        if other != holder {
            self.cut(&[(holder, other), (other, holder)], 2_000 * MS, false);
        }

        self.run_until(self.time + 600 * MS)?;
        self.nodes[holder].paused_until = self.time + 4_000 * MS;
        self.vip_helpers[holder].down_until = self.time + 4_000 * MS;
        Ok(())
    }

    /// Lets the process of a node act, and send its next report.
    pub(in crate::sim) fn step_vip_helper(&mut self, n: usize) -> Result<(), Violation> {
        self.after(ATTEND_REPORT_MS * MS, WorldEvent::VipHelperTick(n));
        self.step_driver(n)?;
        if self.vip_helpers[n].down_until > self.time {
            return Ok(());
        }
        let process = self.nodes[n].process.as_ref().map(|process| process.number);
        let helper = &mut self.vip_helpers[n];
        if std::mem::replace(&mut helper.process, process) != process {
            helper.holder.revoke();
            (helper.open_request, helper.permit_ms) = (None, None);
        }
        self.change_address(n)?;
        let helper = &mut self.vip_helpers[n];
        if process.is_some() && helper.open_request.is_none() {
            let problem = helper.problem.filter(|_| self.time < helper.problem_until);
            let held = helper.holder.report().then(String::new);
            let has_gate = helper.holder.has_gate();
            helper.promised_gate = has_gate;
            let report = HelperReport {
                held,
                trouble: problem,
                configured: None,
                fence: self.fence_report(n),
                has_gate,
                takes_addresses: false,
                absence: self.absence_report(n),
            };
            let reply = self.send_report(n, Some(report));
            self.vip_helpers[n].open_request =
                Some((reply, self.nodes[n].clock.now(self.time).monotonic));
        }
        Ok(())
    }

    fn send_report(&mut self, n: usize, report: Option<HelperReport>) -> ReplyTo {
        self.next_reply += 1;
        let reply = ReplyTo(self.next_reply);
        self.feed_input(n, NodeInput::Request(reply, SessionEvent::VipReport(report)));
        reply
    }

    /// Passes the answer of an agent to its process. Returns false if it is for somebody else.
    pub(in crate::sim) fn report_answered(
        &mut self,
        n: usize,
        reply: ReplyTo,
        answer: &Answer,
    ) -> Result<bool, Violation> {
        let Answer::VipPermit(permit_ms, order) = answer else { return Ok(false) };
        match order {
            Some(order) if order.program == PartnerProgram::Fence => self.begin_fence(n, order)?,
            Some(order) => self.check_absence(n, order),
            None => {}
        }

        let helper = &mut self.vip_helpers[n];
        if helper.open_request.is_some_and(|(open_request, _)| open_request == reply) {
            helper.permit_ms = Some(*permit_ms);
            if helper.down_until <= self.time {
                self.change_address(n)?;
            }
        }
        Ok(true)
    }

    /// Carries out the steps that are due, and checks that no other node has the address (S30).
    fn change_address(&mut self, n: usize) -> Result<(), Violation> {
        let (now, helper) = (self.nodes[n].clock.now(self.time), &mut self.vip_helpers[n]);
        if let Some(permit_ms) = helper.permit_ms.take()
            && let Some((_, sent)) = helper.open_request.take()
        {
            helper.holder.permit(sent, permit_ms, helper.promised_gate);
        }
        while let Some(step) = self.vip_helpers[n].holder.next_step(now.monotonic) {
            match step {
                AddressStep::OpenGate(end) => self.open_gate(n, end)?,
                AddressStep::Set => self.set_address(n)?,
                AddressStep::Remove => self.vip_helpers[n].expires_at = 0,
                AddressStep::Announce => {}
            }
        }
        Ok(())
    }

    fn open_gate(&mut self, n: usize, end: Timestamp) -> Result<(), Violation> {
        let clock = self.nodes[n].clock;
        let now = clock.now(self.time).monotonic;
        let delay_ms = self.rng.below(GATE_CLOSED_MS - GATE_STEP_MS);
        let muted_at = clock.time_of(now.plus_ms(opening_ms(end.ms_since(now)) + delay_ms));

        let helper = &mut self.vip_helpers[n];
        helper.muted_at = (!helper.lacks_gate).then_some(muted_at);
        helper.holder.gate_opened(!helper.lacks_gate);
        self.check_only_holder(n)
    }

    fn check_only_holder(&self, n: usize) -> Result<(), Violation> {
        for (other, helper) in self.vip_helpers.iter().enumerate() {
            let is_exclusive =
                other == n || !helper.answers_at(self.time) || self.has_lying_fence();
            ensure("S30", is_exclusive, || format!("{n} sets the address while {other} has it"))?;
        }
        Ok(())
    }

    fn set_address(&mut self, n: usize) -> Result<(), Violation> {
        self.check_only_holder(n)?;
        if self.last_holder.replace(n) != Some(n) {
            self.oracle.counts.address_changes += 1;
            self.trace(format_args!("{n} has the address"));
        }
        let lifetime_ms = u64::from(ADDRESS_LIFETIME_S) * 1000;
        let gone_ms = lifetime_ms + self.rng.below(ADDRESS_GONE_MS - lifetime_ms);
        let clock = self.nodes[n].clock;
        self.vip_helpers[n].expires_at =
            clock.time_of(clock.now(self.time).monotonic.plus_ms(gone_ms));
        Ok(())
    }
}
