//! Carries out the effects of the agent.

use super::{Engine, EngineError, now, u64_of};
use crate::daemon::migration::set_aside::forget_served_again;
use crate::daemon::recovery::{diverged, rejoin};
use crate::runtime::files::lone_start;
use quorate_cluster::agent::effects::{
    DivergedData, Environment, Lease, MemberList, ModelSwitchRecord, NextStart, Persist, Rejoin,
    SendSnapshot, SnapshotPurpose, StartedEvaluation, ToPeer,
};
use quorate_cluster::agent::evaluation::queue::EvaluationId;
use quorate_cluster::agent::event::{Answer, ReplyTo, SessionClose};
use quorate_cluster::agent::input::Input;
use quorate_cluster::agent::recovery::takeover::takeover_advice;
use quorate_cluster::notification::event::StreamEvent;
use quorate_cluster::notification::feed::FeedItem;
use quorate_cluster::raft::{LogPosition, ReadyNumber};
use quorate_cluster::replication::message::Lane;
use quorate_cluster::replication::state::{Authority, State};
use quorate_model::api::hook::{Hook, HookCall};
use quorate_model::base::ids::Incarnation;
use quorate_model::state::view::{NodePhase, View};
use std::collections::BTreeSet;
use std::sync::Arc;

impl Engine {
    /// Sends the messages that were collected, with one write for each connection.
    pub(super) fn release_messages(&mut self) {
        if !self.held_messages.is_empty() {
            self.peers.send(std::mem::take(&mut self.held_messages));
        }
    }

    /// Sends the collected messages if they include entries or requests. Others can wait for a quick
    /// flush, and then leave together with the acknowledgement.
    pub(super) fn release_bulk_messages(&mut self) {
        if self.held_messages.iter().any(|held| held.message.lane() == Lane::Bulk) {
            self.release_messages();
        }
    }
}

impl Environment for Engine {
    type End = EngineError;

    fn send(&mut self, messages: Vec<ToPeer>) -> Result<(), EngineError> {
        self.held_messages.extend(messages);
        Ok(())
    }

    fn append(&mut self, writes: &[Persist]) -> Result<(), EngineError> {
        let entries = writes.iter().flat_map(|persist| &persist.write.entries);
        let bytes = entries.clone().map(|entry| u64_of(entry.data.len())).sum();
        self.entries_come(entries.count(), bytes)?;
        self.usage.log_grows(bytes);
        Ok(writes.iter().try_for_each(|persist| self.log.append(&persist.write))?)
    }

    fn flush(&mut self) -> Result<(), EngineError> {
        self.release_messages();
        self.flush_at_once()
    }

    fn flush_in_background(&mut self, last: ReadyNumber) -> Result<(), EngineError> {
        self.request_flush(last)
    }

    fn persisted(&mut self, last: ReadyNumber) -> Result<(), EngineError> {
        self.report_persisted(last);
        Ok(())
    }

    fn write_in_background(&mut self, write: Persist) -> Result<(), EngineError> {
        self.begin_long_write(write)
    }

    fn store_commit_index(&mut self, committed: LogPosition) -> Result<(), EngineError> {
        self.commit_index.write(committed);
        Ok(())
    }

    fn store_rejoin(&mut self, rejoin: Rejoin) -> Result<(), EngineError> {
        Ok(rejoin::write(&*self.disk, &rejoin)?)
    }

    fn store_provisional(&mut self, record: Vec<u8>) -> Result<(), EngineError> {
        Ok(crate::daemon::provisional::write(&*self.disk, &record)?)
    }

    fn store_next_start(&mut self, next: NextStart) -> Result<(), EngineError> {
        self.restarts = true;
        self.resumes |= matches!(next, NextStart::Superseded { .. } | NextStart::Rejoin(_));
        Ok(crate::daemon::recovery::next_start::write(&*self.disk, &next)?)
    }

    fn store_next_models(&mut self, note: ModelSwitchRecord) -> Result<(), EngineError> {
        self.resumes = true;
        Ok(crate::daemon::models::served::write_note(&*self.disk, note)?)
    }

    fn publish(&mut self, view: Arc<View>) -> Result<(), EngineError> {
        // A reply that finds this leader must also find its applications responsible.
        if self.views.borrow().leads != view.leads {
            self.participants.applications().set_leads(view.leads);
        }

        let before = self.views.send_replace(Arc::clone(&view));
        if has_lone_start(&view) == Some(false) && has_lone_start(&before) != Some(false) {
            lone_start::clear_alarm(&*self.disk)?;
        }
        if before.leader_term != view.leader_term {
            self.events.emit(StreamEvent::leader_change(&view.cluster));
        }
        if let Some(event) = StreamEvent::pair_change(&before.cluster, &view.cluster) {
            self.events.emit(event);
        }
        if let Some(command) = command_to_allow_writes(&view)
            && command_to_allow_writes(&before).is_none()
        {
            tracing::warn!("{}", takeover_advice(&command));
        }
        if !view.has_data_of(&before) {
            // There is a receiver only while there are subscriptions.
            drop(self.changes.send(view));
        }
        Ok(())
    }

    fn feed(&mut self, items: Vec<FeedItem>) -> Result<(), EngineError> {
        self.events.feed(items);
        Ok(())
    }

    fn set_lease(&mut self, lease: Lease) -> Result<(), EngineError> {
        self.lease.publish(lease);
        Ok(())
    }

    fn save_diverged(&mut self, data: DivergedData) -> Result<(), EngineError> {
        diverged::keep(data, Arc::clone(&self.disk), Arc::clone(&self.schema));
        Ok(())
    }

    fn call_hook(&mut self, call: HookCall) -> Result<(), EngineError> {
        if matches!(call.call, Hook::Start { .. } | Hook::Commit { .. })
            && self.participants.drive_device()
            && let Some(applied) = self.agent.applied_in_cluster()
        {
            self.commit_index.hand_out(applied);
        }

        self.participants.call(call);
        Ok(())
    }

    fn evaluate(&mut self, started: StartedEvaluation) -> Result<(), EngineError> {
        self.evaluations.start(started);
        Ok(())
    }

    fn stop_evaluation(&mut self, id: EvaluationId) -> Result<(), EngineError> {
        self.evaluations.stop(id);
        Ok(())
    }

    fn dry_run(&mut self, state: Box<State>) -> Result<(), EngineError> {
        if let Some(runner) = self.dry_runner.clone()
            && let Err(result) = runner.start(state)
        {
            self.agent.take_in(now(&self.peers), Input::DryRun(result));
        }
        Ok(())
    }

    fn set_authority(&mut self, authority: Authority) -> Result<(), EngineError> {
        self.peers.set_authority(authority);
        Ok(())
    }

    fn set_idle_peers(&mut self, members: BTreeSet<Incarnation>) {
        self.peers.set_idle(members);
    }

    fn set_peers(&mut self, members: MemberList) -> Result<(), EngineError> {
        self.release_messages();
        self.peers.set_peers(members);
        Ok(())
    }

    fn send_snapshot(&mut self, snapshot: SendSnapshot) -> Result<(), EngineError> {
        let to = snapshot.to;
        if let Err(delivery) = self.peers.send_snapshot(snapshot) {
            // The snapshot could not be queued for sending. For the agent this is a failed
            // transfer, so the snapshot will be sent again.
            self.agent.take_in(now(&self.peers), Input::SnapshotSent(to, delivery));
        }
        Ok(())
    }

    fn request_snapshot(&mut self, purpose: SnapshotPurpose) -> Result<(), EngineError> {
        self.request_snapshot(purpose);
        Ok(())
    }

    fn answer(&mut self, reply: ReplyTo, answer: Answer) -> Result<(), EngineError> {
        if let Some(sender) = self.waiting.remove(&reply) {
            // The session may be closed already. Then the event for its end is on the way.
            drop(sender.send(answer));
        }
        Ok(())
    }

    fn end_session(&mut self, end: SessionClose) -> Result<(), EngineError> {
        // Without receivers there is no session to close.
        drop(self.ends.send(end));
        Ok(())
    }

    fn terminate(&mut self, why: String, removed: bool) -> EngineError {
        self.release_messages();

        match (removed, self.restarts) {
            (true, _) => EngineError::Removed(why),
            (false, _) if self.resumes => EngineError::Resume(why),
            (false, true) => EngineError::Restart(why),
            (false, false) => EngineError::Fatal(why),
        }
    }

    fn wait_for_cluster(&mut self) -> Result<(), EngineError> {
        if let Some(unfounded) = self.unfounded.take() {
            // The receiver is gone if the process is stopping.
            unfounded.send(()).ok();
        }
        Ok(())
    }

    fn open_netconf(&mut self) -> Result<(), EngineError> {
        if let Some(ready) = self.ready.take() {
            // The receiver is gone if the process is stopping.
            ready.send(()).ok();
            if !self.set_aside.is_empty() {
                let state = self.agent.snapshot().state;
                let (disk, schema) = (Arc::clone(&self.disk), Arc::clone(&self.schema));
                forget_served_again(disk, state.running, schema);
            }
        }
        Ok(())
    }
}

/// Returns whether a card has the alarm `lone-start`, once that is known.
fn has_lone_start(view: &View) -> Option<bool> {
    view.cluster.pair.as_ref().map(|pair| pair.started_without.is_some())
}

/// Returns the command that lets a card write, once it serves clients without its partner.
fn command_to_allow_writes(view: &View) -> Option<String> {
    let command = view.cluster.pair.as_ref()?.takeover_command()?;

    // An agent that ends for a restart has no leader either.
    (view.cluster.phase == NodePhase::Stale).then_some(command)
}
