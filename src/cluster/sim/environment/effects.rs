//! Carries out the effects of an agent on its node and on the others.

use super::node::PublishedView;
use crate::agent::effects::SnapshotPurpose;
use crate::agent::effects::{
    DivergedData, Lease, MemberList, ModelSwitchRecord, NextStart, Persist, Rejoin, SendSnapshot,
    StartedEvaluation, ToPeer,
};
use crate::agent::evaluation::queue::EvaluationId;
use crate::agent::event::{Answer, ReplyTo, SessionClose};
use crate::notification::feed::FeedItem;
use crate::raft::{LogPosition, ReadyNumber};
use crate::replication::state::{Authority, State};
use crate::sim::checks::oracle::Violation;
use crate::sim::world::{MS, World, WorldEvent};
use quorate_model::api::hook::HookCall;
use quorate_model::base::ids::Incarnation;
use quorate_model::state::view::View;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The node whose agent has the effects.
pub(in crate::sim) struct Host<'a> {
    pub(in crate::sim) world: &'a mut World,
    pub(in crate::sim) n: usize,
}

impl Host<'_> {
    fn process(&mut self) -> Result<&mut super::node::SimProcess, Option<Violation>> {
        self.world.nodes[self.n].process.as_mut().ok_or(None)
    }
}

/// `End` says that the node has stopped, and contains the violation if there was one.
impl crate::agent::effects::Environment for Host<'_> {
    type End = Option<Violation>;

    fn send(&mut self, messages: Vec<ToPeer>) -> Result<(), Self::End> {
        messages.iter().for_each(|it| self.world.send(self.n, it.to, &it.message));
        Ok(())
    }

    fn append(&mut self, writes: &[Persist]) -> Result<(), Self::End> {
        let n = self.n;
        let process = self.process()?;
        for persist in writes {
            process
                .log
                .append(&persist.write)
                .map_err(|error| Violation::new("S6", format!("{n} cannot append: {error}")))?;
        }
        Ok(())
    }

    /// Takes some time: the thread waits for `World::end_flush`.
    fn flush(&mut self) -> Result<(), Self::End> {
        self.process()?.is_flushing = true;
        let takes = 50 + self.world.rng.below(self.world.nodes[self.n].flush_us);
        self.world
            .for_process(self.n, takes, |node, process| WorldEvent::Flushed { node, process });
        Ok(())
    }

    fn flush_in_background(&mut self, last: ReadyNumber) -> Result<(), Self::End> {
        self.process()?.flushes.waiting = Some(last);
        Ok(self.world.begin_next_flush(self.n)?)
    }

    fn persisted(&mut self, last: ReadyNumber) -> Result<(), Self::End> {
        self.process()?.agent.persisted(last);
        Ok(())
    }

    /// Takes up to ten times as long as a flush. Meanwhile, the thread goes on.
    fn write_in_background(&mut self, write: Persist) -> Result<(), Self::End> {
        let n = self.n;
        self.world.nodes[n].journal.append(&write.write)?;
        let takes = 50 + self.world.rng.below(10 * self.world.nodes[n].flush_us);
        self.world.oracle.counts.long_writes += 1;
        let process = self.process()?;
        let record = process
            .log
            .begin_long_record(write.write)
            .map_err(|error| Violation::new("S6", format!("{n} cannot append: {error}")))?;
        process.long_write = Some((write.number, record));
        self.world.for_process(n, takes, |node, process| WorldEvent::LongWritten { node, process });
        Ok(())
    }

    fn store_commit_index(&mut self, committed: LogPosition) -> Result<(), Self::End> {
        self.world.for_process(self.n, 20 * MS, |node, process| WorldEvent::Committed {
            node,
            process,
            committed,
        });
        Ok(())
    }

    /// Does nothing: no simulated disk loses durable data, so no member has to join again.
    fn store_rejoin(&mut self, _: Rejoin) -> Result<(), Self::End> {
        Ok(())
    }

    fn store_provisional(&mut self, record: Vec<u8>) -> Result<(), Self::End> {
        self.world.nodes[self.n].provisional = record;
        Ok(())
    }

    fn store_next_start(&mut self, next: NextStart) -> Result<(), Self::End> {
        self.world.nodes[self.n].next_start = Some(next);
        Ok(())
    }

    fn store_next_models(&mut self, note: ModelSwitchRecord) -> Result<(), Self::End> {
        Ok(self.world.store_switch_record(self.n, note)?)
    }

    fn dry_run(&mut self, state: Box<State>) -> Result<(), Self::End> {
        self.world.begin_dry_run(self.n, &state);
        Ok(())
    }

    fn publish(&mut self, view: Arc<View>) -> Result<(), Self::End> {
        let (node, process) = (self.n, self.process()?);
        let revision = process.agent.inspect().state.revision;
        process.published = Some(PublishedView { node, view, revision });
        Ok(())
    }

    fn feed(&mut self, items: Vec<FeedItem>) -> Result<(), Self::End> {
        if self.world.is_split_off(self.n) {
            return Ok(());
        }

        let World { oracle, model, nodes, .. } = &mut *self.world;
        let member = nodes[self.n].incarnation;
        Ok(items.iter().try_for_each(|item| oracle.events.add(&model.schema, member, item))?)
    }

    fn set_lease(&mut self, lease: Lease) -> Result<(), Self::End> {
        self.process()?.lease = lease;
        self.world.oracle.counts.held += u64::from(matches!(lease, Lease::Behind { .. }));
        Ok(())
    }

    fn save_diverged(&mut self, _: DivergedData) -> Result<(), Self::End> {
        Ok(())
    }

    fn call_hook(&mut self, call: HookCall) -> Result<(), Self::End> {
        Ok(self.world.call_participant(self.n, call)?)
    }

    /// Takes a random time.
    fn evaluate(&mut self, started: StartedEvaluation) -> Result<(), Self::End> {
        let rng = &mut self.world.rng;
        let most = if rng.below(8) == 0 { 2_000 * MS } else { 40 * MS };
        let takes = rng.below(most);
        let takes = self.world.slowed(self.n, takes);
        self.process()?.evaluations.insert(started.id);
        self.world.oracle.counts.evaluations += 1;
        let started = Box::new(started);
        self.world.for_process(self.n, takes, |node, process| WorldEvent::Evaluated {
            node,
            process,
            started,
        });
        Ok(())
    }

    fn stop_evaluation(&mut self, id: EvaluationId) -> Result<(), Self::End> {
        self.process()?.evaluations.remove(&id);
        Ok(())
    }

    fn set_authority(&mut self, _: Authority) -> Result<(), Self::End> {
        Ok(())
    }

    /// Does nothing: the simulated links have no keepalives.
    fn set_idle_peers(&mut self, _: BTreeSet<Incarnation>) {}

    fn set_peers(&mut self, members: MemberList) -> Result<(), Self::End> {
        self.world.update_peers(self.n, &members);
        Ok(())
    }

    fn send_snapshot(&mut self, snapshot: SendSnapshot) -> Result<(), Self::End> {
        self.world.oracle.counts.snapshots_sent += 1;
        self.world.send_snapshot(self.n, snapshot);
        Ok(())
    }

    fn request_snapshot(&mut self, _: SnapshotPurpose) -> Result<(), Self::End> {
        self.process()?.snapshot_at = 0;
        Ok(())
    }

    fn answer(&mut self, reply: ReplyTo, answer: Answer) -> Result<(), Self::End> {
        Ok(self.world.on_answer(self.n, reply, answer)?)
    }

    fn end_session(&mut self, end: SessionClose) -> Result<(), Self::End> {
        Ok(self.world.session_ended(self.n, end.session)?)
    }

    fn terminate(&mut self, why: String, _: bool) -> Self::End {
        self.world.on_agent_end(self.n, &why).err()
    }

    fn wait_for_cluster(&mut self) -> Result<(), Self::End> {
        // Simulated nodes do not wait for a request to create or join a cluster.
        Err(self.terminate("a node waits for a cluster to be created".to_owned(), false))
    }

    fn open_netconf(&mut self) -> Result<(), Self::End> {
        let n = self.n;
        self.world.trace(format_args!("{n} is ready"));
        self.process()?.ready = true;
        Ok(())
    }
}
