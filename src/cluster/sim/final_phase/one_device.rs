//! The candidate of the cluster, and a preferred leader (PROTOCOL Q1 to Q4, L15). In the end of some runs, a manager
//! reaches another member with each connection, while members crash.

use crate::agent::event::{Answer, Client, ReplyTo, SessionEvent};
use crate::limits::PREFERENCE_FIT_MS;
use crate::sim::PROBE_WAIT_US;
use crate::sim::checks::oracle::{Fate, Violation, ensure};
use crate::sim::environment::node::{Crash, NodeInput};
use crate::sim::model::{EditTarget, TARGETS};
use crate::sim::workload::applications::ApplicationMix;
use crate::sim::world::{MS, World};
use crate::storage::simulated_disk::Unsynced;
use quorate_model::base::identity::Identity;
use quorate_model::base::ids::SessionKey;
use quorate_model::base::time::WallTime;
use quorate_model::datastore::conditions::ChangeConditions;
use quorate_model::datastore::store::Datastore;
use quorate_model::request::operations::{Commit, Confirmed, Request, TestOption, ViewScope};
use quorate_model::state::view::Transport;
use std::collections::BTreeMap;

const ROUNDS: usize = 8;

/// The settings of runs in which the cluster acts as one device, and the requests of their managers.
#[derive(Default)]
pub(in crate::sim) struct OneDevice {
    pub(in crate::sim) has_begun: bool,
    pub(in crate::sim) preferred_leader: Option<usize>,
    /// The member whose budget a single long value can exhaust.
    pub(in crate::sim) small_member: Option<usize>,
    open_requests: BTreeMap<ReplyTo, Option<Answer>>,
}

impl OneDevice {
    /// Keeps an answer. Returns false if it belongs to another request.
    pub(in crate::sim) fn store_answer(&mut self, reply: ReplyTo, answer: &Answer) -> bool {
        self.open_requests.get_mut(&reply).map(|slot| *slot = Some(answer.clone())).is_some()
    }

    /// Returns the answer to a request, if it has come.
    pub(in crate::sim) fn take_answer(&mut self, reply: ReplyTo) -> Option<Answer> {
        self.open_requests.get_mut(&reply)?.take()
    }
}

impl World {
    pub(in crate::sim) fn is_one_device(&self) -> bool {
        let profile = &self.profile;
        self.seed % 11 == 4
            && self.members().len() > 2
            && !(profile.has_witness
                || profile.has_views
                || profile.has_managed_links
                || profile.app_mix != ApplicationMix::Absent)
            && !self.has_disaster()
            && !self.has_upgrade()
    }

    pub(in crate::sim) fn work_as_one_device(&mut self) -> Result<(), Violation> {
        self.heal()?;
        let preferred = self.any_node();
        (self.device.has_begun, self.device.preferred_leader) = (true, Some(preferred));
        self.members().into_iter().try_for_each(|n| self.crash_and_recover(n))?;
        if self.oracle.history.last_state().candidate.is_some() {
            let (n, session) = self.connect_anywhere()?;
            self.request_ok(n, session, Request::DiscardChanges)?;
        }

        let mut staged = BTreeMap::new();
        for round in 0..ROUNDS {
            let is_locked = staged.is_empty() && self.rng.below(3) == 0;
            let (n, session) = self.connect_anywhere()?;
            if is_locked {
                self.request_ok(n, session, Request::Lock { target: Datastore::Candidate })?;
            }
            let (edit_target, value) =
                (self.model.target_at(self.rng.index_below(TARGETS)), format!("shared-{round}"));
            self.oracle
                .fates
                .insert(value.clone(), if is_locked { Fate::Never } else { Fate::Maybe });
            let edit = self.model.set(edit_target, &value);
            self.request_ok(
                n,
                session,
                Request::EditConfig {
                    target: Datastore::Candidate,
                    test_option: TestOption::Unstated,
                    edit,
                },
            )?;
            staged.extend((!is_locked).then_some((edit_target, value)));
            match self.rng.below(3) {
                0 => self.crash_and_recover(n)?,
                _ => drop(self.manager_request(n, SessionEvent::Ended(session))?),
            }
            if self.rng.below(2) == 0 {
                self.commit_anywhere(&std::mem::take(&mut staged))?;
            }
            let has_changes = self.oracle.history.last_state().candidate.is_some();
            ensure("S34", has_changes != staged.is_empty(), || {
                format!("the candidate should have {staged:?}")
            })?;
        }
        self.run_until(self.time + (PREFERENCE_FIT_MS + 6_000) * MS)?;
        ensure("V15", self.nodes[preferred].is_active_leader(), || {
            format!("the preferred voter {preferred} does not lead")
        })?;
        self.converge()
    }

    /// Lets a manager edit on top of its confirmed commit and cancel it, while another member restarts.
    /// Then it commits again, or another manager does.
    pub(in crate::sim) fn edit_across_rollback(&mut self) -> Result<(), Violation> {
        for author_commits in [true, false] {
            let (n, author) = self.connect_anywhere()?;
            self.request_ok(n, author, Request::DiscardChanges)?;

            let tried = self.stage_shared((n, author), 0, format!("tried-{author_commits}"))?;
            let confirmed = Some(Confirmed { timeout_s: 600, persist: None });
            self.request_ok(n, author, Request::Commit(Commit { confirmed, persist_id: None }))?;
            let later = self.stage_shared((n, author), 1, format!("later-{author_commits}"))?;
            self.request_ok(n, author, Request::CancelCommit { persist_id: None })?;

            let other = self.any_node();
            if other != n {
                self.crash_and_recover(other)?;
            }

            let (at, session) = if author_commits { (n, author) } else { self.connect_anywhere()? };
            self.request_ok(at, session, Request::Commit(Commit::default()))?;
            let values = self.model.values(&self.oracle.history.last_state().running.shared);
            let has = |(edit_target, value): &(EditTarget, String)| {
                values.get(edit_target) == Some(value)
            };
            ensure("S34", has(&later) && has(&tried) == author_commits, || {
                format!("the commit after the rollback of {tried:?} has led to {values:?}")
            })?;
        }
        self.converge()
    }

    fn stage_shared(
        &mut self,
        (n, session): (usize, SessionKey),
        place: usize,
        value: String,
    ) -> Result<(EditTarget, String), Violation> {
        let edit_target = self.model.target_at(place);
        let edit = self.model.set(edit_target, &value);
        self.oracle.fates.insert(value.clone(), Fate::Maybe);

        let (target, test_option) = (Datastore::Candidate, TestOption::Unstated);
        self.request_ok(n, session, Request::EditConfig { target, test_option, edit })?;
        Ok((edit_target, value))
    }

    fn commit_anywhere(&mut self, staged: &BTreeMap<EditTarget, String>) -> Result<(), Violation> {
        let (n, session) = self.connect_anywhere()?;
        self.request_ok(n, session, Request::Commit(Commit { confirmed: None, persist_id: None }))?;
        self.manager_request(n, SessionEvent::Ended(session))?;
        let values = self.model.values(&self.oracle.history.last_state().running.shared);
        let lost =
            staged.iter().find(|(edit_target, value)| values.get(edit_target) != Some(value));
        ensure("S34", lost.is_none(), || format!("the commit at {n} lacks {lost:?}"))
    }

    pub(in crate::sim) fn any_node(&mut self) -> usize {
        let members = self.members();
        members[self.rng.index_below(members.len())]
    }

    pub(in crate::sim) fn crash_and_recover(&mut self, n: usize) -> Result<(), Violation> {
        self.kill(n, Crash { unsynced: Unsynced::Lost, is_power_loss: false, down_us: 100 * MS })?;
        self.run_until(self.time + 1_500 * MS)?;
        self.quiesce()
    }

    pub(in crate::sim) fn connect_anywhere(&mut self) -> Result<(usize, SessionKey), Violation> {
        let n = self.any_node();
        self.connect_at(n)
    }

    pub(in crate::sim) fn connect_at(
        &mut self,
        n: usize,
    ) -> Result<(usize, SessionKey), Violation> {
        let identity = Identity { recovery: true, ..Identity::for_user("manager") };
        let (source_host, counters) = Default::default();
        let client = Client {
            identity,
            transport: Transport::Unix,
            source_host,
            login_time: WallTime(0),
            admin: true,
            counters,
        };
        match self.manager_request(n, SessionEvent::Open(client))? {
            Answer::Opened(session) => Ok((n, session)),
            other => Err(Violation::new("V4", format!("{n} opens no session: {other:?}"))),
        }
    }

    /// Sends a request that must succeed.
    pub(in crate::sim) fn request_ok(
        &mut self,
        n: usize,
        session: SessionKey,
        request: Request,
    ) -> Result<(), Violation> {
        let name = request.name();
        let answer = self.request_at((n, session), request, ChangeConditions::default())?;
        ensure("S34", answer == Answer::Ok, || format!("{name} at {n}: {answer:?}"))
    }

    pub(in crate::sim) fn request_at(
        &mut self,
        (n, session): (usize, SessionKey),
        request: Request,
        conditions: ChangeConditions,
    ) -> Result<Answer, Violation> {
        let (message_id, scope) = (self.next_reply.to_string(), ViewScope::default());
        self.manager_request(
            n,
            SessionEvent::Request {
                session,
                message_id,
                request,
                transaction: None,
                scope,
                conditions,
            },
        )
    }

    /// Sends a request of a manager, but does not wait for the answer.
    pub(in crate::sim) fn send_manager_request(
        &mut self,
        n: usize,
        event: SessionEvent,
    ) -> ReplyTo {
        self.next_reply += 1;
        let reply = ReplyTo(self.next_reply);
        self.device.open_requests.insert(reply, None);
        self.feed_input(n, NodeInput::Request(reply, event));
        reply
    }

    pub(in crate::sim) fn manager_request(
        &mut self,
        n: usize,
        event: SessionEvent,
    ) -> Result<Answer, Violation> {
        let reply = self.send_manager_request(n, event);
        let end = self.time + PROBE_WAIT_US;
        loop {
            if let Some(answer) = self.device.take_answer(reply) {
                return Ok(answer);
            }
            ensure("V2", self.time < end, || format!("{n} does not answer the manager"))?;
            self.run_until(self.time + MS)?;
        }
    }
}
