//! The process `quorate attend`. Each message to or from the agent is one line of JSON.

use quorate_model::vip::{FINAL_REPORT_TIMEOUT, HelperAnswer, HelperProblem, HelperReport};
mod fence;
mod gate;
mod network;
mod programs;

pub(crate) use self::fence::FenceSettings;

use self::fence::FenceRunner;
use self::gate::KernelGates;
use self::network::AddressedNetwork;
use crate::limits::{VIP_FOLLOWER_DELAY_MS, VIP_MESSAGE_BYTES_MAX, VIP_SILENCE_MS};
use crate::runtime::clock;
use quorate_cluster::limits::ATTEND_REPORT_MS;
use quorate_model::base::time::Timestamp;
use quorate_model::vip::fence::{AbsenceReport, PartnerProgram};
use quorate_model::vip::holder::{AddressHolder, AddressStep};
use quorate_model::vip::hooks::HookQueue;
use quorate_model::vip::packets::VirtualAddress;
use quorate_model::vip::probation::Probation;
use std::cell::{Cell, RefCell};
use std::io;
use std::path::PathBuf;
use std::pin::pin;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::time::{sleep, timeout};

const REPORT_PAUSE: Duration = Duration::from_millis(ATTEND_REPORT_MS);
const IDLE_PAUSE: Duration = Duration::from_millis(2 * VIP_FOLLOWER_DELAY_MS);

/// The settings of `quorate attend`.
#[derive(Debug)]
pub(crate) struct AttendSettings {
    pub(crate) socket: PathBuf,
    pub(crate) addresses: Vec<VirtualAddress>,
    /// `None` means the interface that has another address with the same prefix.
    pub(crate) interface: Option<String>,
    pub(crate) hooks: PathBuf,
    pub(crate) check: Option<PathBuf>,
    pub(crate) fence: Option<FenceSettings>,
    pub(crate) absence_check: Option<FenceSettings>,
    pub(crate) partner_wait_s: u64,
}

impl AttendSettings {
    /// Returns whether the agent may name the addresses. It has fewer privileges than this process.
    fn takes_addresses(&self) -> bool {
        self.addresses.is_empty() && self.interface.is_some()
    }
}

/// The state that the parts of the process share. They run on one thread.
#[derive(Default)]
struct SharedState {
    hooks: RefCell<HookQueue>,
    check: Cell<Probation>,
    /// True if the process was asked to end.
    ends: Cell<bool>,
    /// True if no further event will come.
    has_ended: Cell<bool>,
}

/// Holds the addresses and runs the hooks until `stop` completes.
///
/// # Errors
/// If the process lacks a capability, if an address belongs to somebody else, if others could
/// change the program of the check, or if the fence cannot be run.
pub(crate) async fn attend(settings: &AttendSettings, stop: impl Future) -> io::Result<()> {
    settings.check.iter().try_for_each(|check| programs::check_owner(check))?;
    let fence = FenceRunner::new(PartnerProgram::Fence, settings.fence.clone())?;
    let absence_check =
        FenceRunner::new(PartnerProgram::AbsenceCheck, settings.absence_check.clone())?;
    let network = AddressedNetwork::open(&settings.addresses, settings.interface.clone()).await?;
    let shared = SharedState::default();
    let gates = KernelGates::new(&settings.addresses);
    let mut link = AgentLink {
        shared: &shared,
        network,
        gates,
        holder: AddressHolder::default(),
        fence,
        absence_check,
        settings,
        offered: None,
    };

    // The kernel may have to load modules for the rules, which should not delay a failover.
    if link.network.is_usable() {
        link.open_gates(clock::now());
    }

    let follow = async {
        {
            let mut following = pin!(link.follow());
            tokio::select! {
                () = &mut following => {}
                () = programs::check_health(settings.check.as_deref(), &shared) => {}
                _ = stop => {}
            }
            shared.ends.set(true);
            timeout(FINAL_REPORT_TIMEOUT, following).await.unwrap_or_default();
        }
        link.lose_agent();
        shared.has_ended.set(true);
    };
    tokio::join!(follow, programs::run_hooks(&settings.hooks, &shared));
    Ok(())
}

/// The part of the process that talks to the agent and changes the addresses.
struct AgentLink<'a> {
    shared: &'a SharedState,
    network: AddressedNetwork,
    gates: KernelGates,
    holder: AddressHolder,
    fence: FenceRunner,
    absence_check: FenceRunner,
    settings: &'a AttendSettings,
    /// The addresses of the cluster that this process has tried last.
    offered: Option<String>,
}

impl AgentLink<'_> {
    /// Connects to the agent again and again, until the process ends.
    async fn follow(&mut self) {
        let mut is_reported = false;
        while !self.shared.ends.get() {
            let ended = match UnixStream::connect(&self.settings.socket).await {
                Ok(stream) => self.converse(stream, &mut is_reported).await,
                Err(error) => Err(error),
            };
            self.lose_agent();
            let Err(error) = ended else { return };
            if !std::mem::replace(&mut is_reported, true) {
                tracing::warn!(
                    socket = %self.settings.socket.display(),
                    %error,
                    "no contact with the agent, trying again. If it runs, it needs `attended = true` \
                     under [cluster], and must have no other `quorate attend`"
                );
            }
            // The agent may only start again, and nobody has the addresses until it is reached.
            sleep(REPORT_PAUSE).await;
        }
    }

    /// Sends reports and follows the answers, until the agent knows that this process ends.
    async fn converse(&mut self, stream: UnixStream, is_reported: &mut bool) -> io::Result<()> {
        let (reader, mut writer) = stream.into_split();
        let mut answers = BufReader::new(reader.take(0)).lines();
        let mut last_answer = None;
        loop {
            answers.get_mut().get_mut().set_limit(VIP_MESSAGE_BYTES_MAX);
            let (report, sent) = (self.report(), clock::now());
            writer.write_all((serde_json::to_string(&report)? + "\n").as_bytes()).await?;
            let line = loop {
                // Only addresses and a fence need attention while the agent is silent.
                let is_busy = self.holder.holds() || self.fence.is_running();
                let pause = if is_busy { REPORT_PAUSE } else { IDLE_PAUSE };
                if let Ok(line) = timeout(pause, answers.next_line()).await {
                    break line?.ok_or(io::ErrorKind::UnexpectedEof)?;
                }
                let is_silent = clock::now().ms_since(sent) >= VIP_SILENCE_MS;

                // An agent whose first answer is only slow has not stopped.
                if is_silent || last_answer.is_some() {
                    self.act(last_answer.as_ref().filter(|_| !is_silent));
                }
            };
            let answer: HelperAnswer = serde_json::from_str(&line)?;
            if let Some(addresses) = &answer.addresses
                && self.settings.takes_addresses()
                && answer.addresses != self.offered
            {
                // The permit was for the earlier addresses.
                self.take_addresses(addresses, last_answer.as_ref()).await;
                continue;
            }

            self.holder.permit(sent, answer.permit_ms, report.has_gate);
            self.holder.count_members(answer.connected);
            self.fence.follow(&answer, sent);
            self.absence_check.follow(&answer, sent);
            if last_answer.replace(answer).is_none() {
                *is_reported = false;
                tracing::info!("connected to the agent");
            }
            let held = self.holder.holds();
            self.act(last_answer.as_ref());
            if report.trouble == Some(HelperProblem::Absent) && report.held.is_none() {
                return Ok(());
            }
            // The next leader waits for the report of a removal.
            if held == self.holder.holds() {
                sleep(REPORT_PAUSE).await;
            }
        }
    }

    /// Replaces the addresses by those of the cluster. After an error, hooks and the fence go on.
    async fn take_addresses(&mut self, list: &str, last_answer: Option<&HelperAnswer>) {
        self.offered = Some(list.to_owned());
        let addresses = match VirtualAddress::list_of_cluster(list) {
            Ok(addresses) => addresses,
            Err(error) => {
                tracing::error!(addresses = list, error, "refused the addresses of the cluster");
                return;
            }
        };

        self.holder.revoke();
        self.act(last_answer);

        match self.network.replace(&addresses).await {
            Ok(()) => {
                tracing::info!(addresses = list, "took the virtual addresses from the cluster");
                self.gates = KernelGates::new(&addresses);
                self.open_gates(clock::now());
            }
            Err(error) => {
                tracing::error!(%error, "cannot take the virtual addresses from the cluster")
            }
        }
    }

    fn report(&mut self) -> HelperReport {
        let problems = [
            (self.shared.ends.get(), HelperProblem::Absent),
            (!self.network.is_usable(), HelperProblem::NoInterface),
            (self.shared.check.get().lasts(clock::now()), HelperProblem::CheckFails),
        ];
        let problem = problems.into_iter().find_map(|(applies, it)| applies.then_some(it));
        let may_hold = self.holder.report() || self.network.may_have_leftovers();
        let wait_ms = self.settings.partner_wait_s.saturating_mul(1_000);
        HelperReport {
            absence: self.absence_check.report().map(|check| AbsenceReport { wait_ms, check }),
            held: may_hold.then(|| self.network.describe()),
            trouble: problem,
            configured: Some(self.network.configured()),
            fence: self.fence.report(),
            has_gate: self.holder.has_gate(),
            takes_addresses: self.settings.takes_addresses(),
        }
    }

    /// Carries out the steps that are due, and tells the hooks.
    fn act(&mut self, last_answer: Option<&HelperAnswer>) {
        while let Some(step) = self.holder.next_step(clock::now()) {
            match step {
                AddressStep::OpenGate(end) => self.open_gates(end),
                AddressStep::Set => self.network.set(),
                AddressStep::Announce => self.network.announce(),
                AddressStep::Remove => self.network.remove(),
            }
        }
        let holds = self.holder.holds() && self.network.are_all_set();
        self.shared.hooks.borrow_mut().observe(clock::now(), last_answer, holds);

        for runner in [&mut self.fence, &mut self.absence_check] {
            match last_answer {
                Some(_) => runner.watch(),
                None => runner.lose_agent(),
            }
        }
    }

    fn open_gates(&mut self, end: Timestamp) {
        self.holder.gate_opened(self.gates.open_until(end));
    }

    fn lose_agent(&mut self) {
        self.holder.revoke();
        self.act(None);
    }
}
