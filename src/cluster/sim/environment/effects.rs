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
    fn life(&mut self) -> Result<&mut super::node::Life, Option<Violation>> {
        self.world.nodes[self.n].life.as_mut().ok_or(None)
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
        let life = self.life()?;
        for persist in writes {
            life.log
                .append(&persist.write)
                .map_err(|error| Violation::new("S6", format!("{n} cannot append: {error}")))?;
        }
        Ok(())
    }

    /// Takes some time: the thread waits for `World::flushed`.
    fn flush(&mut self) -> Result<(), Self::End> {
        self.life()?.is_flushing = true;
        let takes = 50 + self.world.chance.below(self.world.nodes[self.n].flush_us);
        self.world.for_life(self.n, takes, |node, life| WorldEvent::Flushed { node, life });
        Ok(())
    }

    fn flush_in_background(&mut self, last: ReadyNumber) -> Result<(), Self::End> {
        self.life()?.flushes.waiting = Some(last);
        Ok(self.world.begin_next_flush(self.n)?)
    }

    fn persisted(&mut self, last: ReadyNumber) -> Result<(), Self::End> {
        self.life()?.agent.persisted(last);
        Ok(())
    }

    /// Takes up to ten times as long as a flush. Meanwhile, the thread goes on.
    fn write_in_background(&mut self, write: Persist) -> Result<(), Self::End> {
        let n = self.n;
        self.world.nodes[n].journal.append(&write.write)?;
        let takes = 50 + self.world.chance.below(10 * self.world.nodes[n].flush_us);
        self.world.oracle.counts.long_writes += 1;
        let life = self.life()?;
        let record = life
            .log
            .begin_long_record(write.write)
            .map_err(|error| Violation::new("S6", format!("{n} cannot append: {error}")))?;
        life.long_write = Some((write.number, record));
        self.world.for_life(n, takes, |node, life| WorldEvent::LongWritten { node, life });
        Ok(())
    }

    fn store_commit_index(&mut self, committed: LogPosition) -> Result<(), Self::End> {
        self.world.for_life(self.n, 20 * MS, |node, life| WorldEvent::Committed {
            node,
            life,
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
        Ok(self.world.store_models_note(self.n, note)?)
    }

    fn dry_run(&mut self, state: Box<State>) -> Result<(), Self::End> {
        self.world.begin_dry_run(self.n, &state);
        Ok(())
    }

    fn publish(&mut self, view: Arc<View>) -> Result<(), Self::End> {
        let (node, life) = (self.n, self.life()?);
        let revision = life.agent.inspect().state.revision;
        life.published = Some(PublishedView { node, view, revision });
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
        self.life()?.lease = lease;
        self.world.oracle.counts.held += u64::from(matches!(lease, Lease::Behind { .. }));
        Ok(())
    }

    fn save_diverged(&mut self, _: DivergedData) -> Result<(), Self::End> {
        Ok(())
    }

    fn call_hook(&mut self, call: HookCall) -> Result<(), Self::End> {
        Ok(self.world.call(self.n, call)?)
    }

    /// Takes a random time.
    fn evaluate(&mut self, started: StartedEvaluation) -> Result<(), Self::End> {
        let chance = &mut self.world.chance;
        let most = if chance.below(8) == 0 { 2_000 * MS } else { 40 * MS };
        let takes = chance.below(most);
        let takes = self.world.slowed(self.n, takes);
        self.life()?.evaluations.insert(started.id);
        self.world.oracle.counts.evaluations += 1;
        let started = Box::new(started);
        self.world.for_life(self.n, takes, |node, life| WorldEvent::Evaluated {
            node,
            life,
            started,
        });
        Ok(())
    }

    fn stop_evaluation(&mut self, id: EvaluationId) -> Result<(), Self::End> {
        self.life()?.evaluations.remove(&id);
        Ok(())
    }

    fn set_authority(&mut self, _: Authority) -> Result<(), Self::End> {
        Ok(())
    }

    /// Does nothing: the simulated links have no signs of life.
    fn set_idle_peers(&mut self, _: BTreeSet<Incarnation>) {}

    fn set_peers(&mut self, members: MemberList) -> Result<(), Self::End> {
        self.world.wants_peers(self.n, &members);
        Ok(())
    }

    fn send_snapshot(&mut self, snapshot: SendSnapshot) -> Result<(), Self::End> {
        self.world.oracle.counts.snapshots_sent += 1;
        self.world.send_snapshot(self.n, snapshot);
        Ok(())
    }

    fn request_snapshot(&mut self, _: SnapshotPurpose) -> Result<(), Self::End> {
        self.life()?.snapshot_at = 0;
        Ok(())
    }

    fn answer(&mut self, reply: ReplyTo, answer: Answer) -> Result<(), Self::End> {
        Ok(self.world.answered(self.n, reply, answer)?)
    }

    fn end_session(&mut self, end: SessionClose) -> Result<(), Self::End> {
        Ok(self.world.session_ended(self.n, end.session)?)
    }

    fn terminate(&mut self, why: String, _: bool) -> Self::End {
        self.world.ends(self.n, &why).err()
    }

    fn wait_for_cluster(&mut self) -> Result<(), Self::End> {
        // Simulated nodes do not wait for a request to create or join a cluster.
        Err(self.terminate("a node waits for a cluster to be created".to_owned(), false))
    }

    fn open_netconf(&mut self) -> Result<(), Self::End> {
        let n = self.n;
        self.world.say(format_args!("{n} is ready"));
        self.life()?.ready = true;
        Ok(())
    }
}
