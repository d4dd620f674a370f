//! The effects of the agent's decisions, and the order in which they are carried out.
//!
//! The daemon and the simulator implement `Environment`, which has a method for each kind of
//! effect. Only `ORDER` defines the order. So the simulator tests the same order that a released
//! program uses.

use crate::agent::evaluation::Evaluation;
use crate::agent::evaluation::queue::EvaluationId;
use crate::agent::event::{Answer, ReplyTo, SessionClose};
use crate::level::FeatureLevel;
use crate::notification::feed::FeedItem;
use crate::raft::{LogPosition, LogWrite, ReadyNumber, WaitForSync};
use crate::replication::lineage::takeover::Takeover;
use crate::replication::message::PeerMessage;
use crate::replication::state::{Authority, Member, State};
use crate::rules::{Rule, Rules};
use quorate_model::api::hook::HookCall;
use quorate_model::base::cluster::join_token::JoinToken;
use quorate_model::base::cluster::models::{OnLoss, ServedModels};
use quorate_model::base::ids::Lineage;
use quorate_model::base::ids::{Digest, Incarnation, LogIndex, Revision, Term};
use quorate_model::base::time::Timestamp;
use quorate_model::state::view::View;
use quorate_model::yang::tree::Tree;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A message to another member.
#[derive(Debug, Clone, PartialEq)]
pub struct ToPeer {
    pub to: Incarnation,
    pub message: PeerMessage,
}

/// A request to send a snapshot from this node's disk to a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SendSnapshot {
    pub to: Incarnation,
    pub index: LogIndex,
    /// The Raft frame that the receiver handles when the snapshot is durable there.
    pub frame: Vec<u8>,
}

/// The reason why the agent wants a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SnapshotPurpose {
    /// A member waits for it, or this one must repair its own files.
    Member,
    /// It may take long, but must not slow clients down.
    Backup,
}

/// An evaluation that needs too many steps for the agent's thread.
#[derive(Debug)]
pub struct StartedEvaluation {
    pub id: EvaluationId,
    pub evaluation: Evaluation,
}

/// The data about a member that the transport needs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerAddress {
    pub incarnation: Incarnation,
    pub name: String,
    /// `host:port` of the member's listener for members.
    pub address: String,
    /// The digest of the member's public key. Only a connection with this key belongs to the
    /// member.
    pub key: Digest,
}

/// All members according to the log at one index.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberList {
    /// The index of the last entry that the list takes into account. Of two lists, the one with the
    /// higher index is newer.
    pub at: LogIndex,
    /// The lowest incarnation that was not assigned yet at this index.
    pub next_incarnation: u64,
    /// The feature level in force.
    pub level: FeatureLevel,
    pub members: Vec<PeerAddress>,
    /// The other members that have no vote, as far as this node knows. Only a node that joins receives and stores them, after the list.
    #[serde(skip)]
    pub learners: Vec<Incarnation>,
}

impl MemberList {
    /// Returns the members in `state`, which is the state after the entry `at`.
    pub fn from_state(state: &State, at: LogIndex) -> Self {
        let member = |member: &Member| PeerAddress {
            incarnation: member.incarnation,
            name: member.name.to_string(),
            address: member.address.to_string(),
            key: member.key,
        };
        Self {
            at,
            next_incarnation: state.next_incarnation,
            level: state.level,
            members: state.members.iter().map(member).collect(),
            learners: Vec::new(),
        }
    }
}

/// The effects of all events since the last call of `Agent::take_effects`. `execute` carries them
/// out in their order.
///
/// Invariant: an answer depends only on data that were durable before these effects. The answers
/// that depend on `persist` are among later effects, after `Agent::persisted`.
#[derive(Debug, Default)]
#[must_use]
pub struct Effects {
    /// Messages that may be sent before `persist` is durable, such as the entries of a leader. The
    /// followers can then write the entries at the same time as the leader.
    pub(crate) early_sends: Vec<ToPeer>,
    /// Writes to the log. Only the last one can be long.
    pub persist: Vec<Persist>,
    /// How to flush the writes, except a long one. `None` if there is nothing new to wait for.
    pub(crate) flush: Option<Flush>,
    /// The position of a committed and durable entry, to be written beside the log in the
    /// background.
    pub(crate) committed: Option<LogPosition>,
    /// The new state for readers.
    pub(crate) view: Option<Arc<View>>,
    /// The new items of the feed of commits, oldest first.
    pub(crate) feed: Vec<FeedItem>,
    /// The read lease of this node, if it has changed.
    pub(crate) lease: Option<Lease>,
    /// Calls to participants. Each participant gets its calls in this order.
    pub(crate) hooks: Vec<HookCall>,
    /// Evaluations to run on threads of their own. `Agent::on_evaluation_done` gets each result.
    pub(crate) evaluations: Vec<StartedEvaluation>,
    /// Evaluations that nobody needs any more. They must end soon.
    pub(crate) stopped_evaluations: Vec<EvaluationId>,
    /// The state on which to try the conversion to the offered models.
    pub(crate) dry_run: Option<Box<State>>,
    /// Messages that may be sent only when `view` and `lease` are published, and after `Flush::First`.
    pub(crate) sends: Vec<ToPeer>,
    /// Snapshots to send in the background. `Agent::on_snapshot_sent` gets each result.
    pub(crate) snapshots: Vec<SendSnapshot>,
    /// True if a new snapshot must be taken, for example because a member needs a newer one.
    pub(crate) snapshot_wanted: bool,
    /// True if a backup needs a new snapshot.
    pub(crate) backup_wanted: bool,
    /// The members with their addresses and keys, if they have changed.
    pub(crate) peers: Option<MemberList>,
    /// The members whose links need no heartbeats, if they have changed (PROTOCOL G4).
    pub(crate) idle_peers: Option<BTreeSet<Incarnation>>,
    /// The authority of the cluster, when this node learns it. It signs the certificate of this
    /// node, if the node has none.
    pub(crate) authority: Option<Authority>,
    pub(crate) answers: Vec<(ReplyTo, Answer)>,
    /// Sessions to close.
    pub(crate) session_ends: Vec<SessionClose>,
    /// True if this node waits for `cluster-init`. Until then, only the local socket is open.
    pub(crate) unfounded: bool,
    /// True if NETCONF can be opened.
    pub(crate) ready: bool,
    /// The data of this member when it diverged, to be saved for analysis.
    pub(crate) diverged: Option<DivergedData>,
    /// The data with which this quarantined node joins again. They must be durable before the node
    /// asks the others to remove it.
    pub(crate) rejoin: Option<Rejoin>,
    /// The provisional change of this member, if it is new. There are no bytes if it has ended.
    pub(crate) provisional: Option<Vec<u8>>,
    /// The task of the next start. The agent ends with these effects.
    pub(crate) next_start: Option<NextStart>,
    /// The models for the next start. The agent ends with these effects.
    pub(crate) models: Option<ModelSwitchRecord>,
    /// The reason why the agent cannot continue, for the operator.
    pub(crate) fatal: Option<String>,
    /// True if the agent cannot continue because this node was removed from the cluster. A restart
    /// would not help.
    pub(crate) removed: bool,
}

/// The task of the next start of a node, before it serves anybody.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NextStart {
    /// Take over as the only voter of a new lineage.
    TakeOver(Takeover),
    /// Refuse to start in this lineage, because the member `by` has ended it.
    Superseded { lineage: Lineage, by: String, address: String },
    /// Delete all data.
    FactoryReset,
    /// Join through the seeds, because this member was removed.
    JoinAgain(Incarnation),
    /// Try to join through the seeds, as an operator has asked. If nobody admits the node, go on as before.
    Rejoin(RejoinRequest),
}

/// The decision of an operator that a member gives up its data (PROTOCOL T11).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RejoinRequest {
    pub lineage: Lineage,
    pub incarnation: Incarnation,
    /// The address of a member of the cluster to join.
    pub address: String,
    /// False for a quarantined member, which joins its own lineage again.
    pub leaves_lineage: bool,
}

/// The models with which a node starts again, and what it must remember from the switch (PROTOCOL K3, K4).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ModelSwitchRecord {
    pub models: ServedModels,
    /// The latest term whose leader has removed its virtual addresses for good.
    #[serde(rename = "vacated")]
    pub(crate) vacated_term: Option<Term>,
    /// True if this member has ordered the switch.
    pub(crate) was_leader: bool,
    #[serde(default)]
    pub on_loss: OnLoss,
}

/// The data with which a quarantined node joins the cluster again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rejoin {
    /// The incarnation that is to be removed.
    pub previous: Incarnation,
    pub token: JoinToken,
    /// `host:port` of the other members' listeners for members. There are none if the node must keep
    /// its data.
    pub members: Vec<String>,
}

/// Data whose digest differs from the one in a log entry.
#[derive(Debug)]
pub struct DivergedData {
    pub index: LogIndex,
    /// The revision of these data.
    pub revision: Revision,
    pub expected: Digest,
    pub found: Digest,
    pub running: Tree,
}

/// The time for which readers may use the published view (PROTOCOL M2).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lease {
    /// A cluster of one needs no lease.
    Unlimited,
    /// The lease ends at this time of the node's clock. If this time is in the past, there is no
    /// lease.
    Until(Timestamp),
    /// The view must not be used now. The leader may answer ok for the entries up to `received`, but
    /// the view has only those up to `applied`.
    Behind { applied: LogIndex, received: LogIndex },
}

/// How the writes up to this number become durable. Then `Agent::persisted` gets the number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Flush {
    /// Before all other effects except `early_sends`, because these can depend on the writes.
    First(ReadyNumber),
    /// In the background, while the agent continues.
    Background(ReadyNumber),
}

/// A write to the log, with its number.
#[derive(Debug)]
pub struct Persist {
    pub number: ReadyNumber,
    pub(crate) sync: WaitForSync,
    pub write: LogWrite,
    /// True if this takes so long that no other effect waits for it. There are no further writes
    /// until `Agent::persisted` gets its number.
    pub(crate) is_long: bool,
}

/// The environment that carries out the effects: the daemon, or a node of the simulator.
///
/// Invariant: when a method returns, its effect has taken place, so that the next one can follow.
/// If an implementation cannot wait inside a method, it waits between two calls of
/// `EffectRunner::step`. The simulator does this, because its disk takes virtual time.
pub trait Environment {
    /// The reason why the node ends. The remaining effects are not carried out.
    type End;

    /// Sends messages to other members. A message is lost if there is no connection.
    fn send(&mut self, messages: Vec<ToPeer>) -> Result<(), Self::End>;
    /// Appends to the log. The writes are durable only after `flush`.
    fn append(&mut self, writes: &[Persist]) -> Result<(), Self::End>;
    /// Makes all appended writes durable, also those of `flush_in_background`.
    fn flush(&mut self) -> Result<(), Self::End>;
    /// Starts a flush, and may return before it ends. Later, or at once, `Agent::persisted` gets
    /// `last`, or the number of a later write that is durable too.
    fn flush_in_background(&mut self, last: ReadyNumber) -> Result<(), Self::End>;
    /// Calls `Agent::persisted`. More effects can follow from this.
    fn persisted(&mut self, last: ReadyNumber) -> Result<(), Self::End>;
    /// Starts a long write on a background thread. `Agent::persisted` gets its number when it is
    /// durable.
    fn write_in_background(&mut self, write: Persist) -> Result<(), Self::End>;
    /// Writes the position of a committed entry beside the log, in the background.
    fn store_commit_index(&mut self, committed: LogPosition) -> Result<(), Self::End>;
    /// Stores durably how this node joins the cluster again.
    fn store_rejoin(&mut self, rejoin: Rejoin) -> Result<(), Self::End>;
    /// Stores the provisional change durably, for `Parameters::provisional` of the next boot.
    fn store_provisional(&mut self, record: Vec<u8>) -> Result<(), Self::End>;
    /// Stores the task of the next start durably.
    fn store_next_start(&mut self, next: NextStart) -> Result<(), Self::End>;
    /// Stores the models for the next start durably, for `ModelParameters::switch_record`.
    fn store_next_models(&mut self, record: ModelSwitchRecord) -> Result<(), Self::End>;
    /// Publishes a new state for readers.
    fn publish(&mut self, view: Arc<View>) -> Result<(), Self::End>;
    /// Passes items of the feed on, without waiting.
    fn feed(&mut self, items: Vec<FeedItem>) -> Result<(), Self::End>;
    /// Sets the time until which readers may use the published state.
    fn set_lease(&mut self, lease: Lease) -> Result<(), Self::End>;
    /// Saves the diverged data of this member for analysis.
    fn save_diverged(&mut self, data: DivergedData) -> Result<(), Self::End>;
    /// Calls a participant.
    fn call_hook(&mut self, call: HookCall) -> Result<(), Self::End>;
    /// Runs an evaluation on a thread of its own. `Agent::on_evaluation_done` gets the result.
    fn evaluate(&mut self, started: StartedEvaluation) -> Result<(), Self::End>;
    /// Makes an evaluation end soon, because nobody needs its result.
    fn stop_evaluation(&mut self, id: EvaluationId) -> Result<(), Self::End>;
    /// Tries the conversion to the offered models in the background. `Input::DryRun` gets the result.
    fn dry_run(&mut self, state: Box<State>) -> Result<(), Self::End>;
    /// Issues a certificate for this node, if it has none.
    fn set_authority(&mut self, authority: Authority) -> Result<(), Self::End>;
    /// Connects to these members and closes all other connections.
    fn set_peers(&mut self, members: MemberList) -> Result<(), Self::End>;
    /// Neither sends nor expects heartbeats on the links to these members.
    fn set_idle_peers(&mut self, members: BTreeSet<Incarnation>);
    /// Sends a snapshot in the background. `Agent::on_snapshot_sent` gets the result.
    fn send_snapshot(&mut self, snapshot: SendSnapshot) -> Result<(), Self::End>;
    /// Takes a snapshot as soon as possible.
    fn request_snapshot(&mut self, purpose: SnapshotPurpose) -> Result<(), Self::End>;
    /// Sends an answer to the session or node that asked.
    fn answer(&mut self, reply: ReplyTo, answer: Answer) -> Result<(), Self::End>;
    /// Closes a session.
    fn end_session(&mut self, end: SessionClose) -> Result<(), Self::End>;
    /// Ends the node with the reason `why`. `removed` states whether it was removed from the
    /// cluster.
    fn terminate(&mut self, why: String, removed: bool) -> Self::End;
    /// Accepts `cluster-init`, but keeps NETCONF closed.
    fn wait_for_cluster(&mut self) -> Result<(), Self::End>;
    /// Opens NETCONF.
    fn open_netconf(&mut self) -> Result<(), Self::End>;
}

/// A kind of effect. `ORDER` gives each kind its position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum EffectKind {
    EarlyMessages,
    Append,
    Flush,
    Persisted,
    LongWrite,
    CommitIndex,
    OwnFiles,
    View,
    Lease,
    Diverged,
    Hooks,
    Authority,
    Messages,
    Peers,
    Snapshots,
    Answers,
    SessionEnds,
    BackgroundFlush,
    Fatal,
    Ready,
}

/// The order in which effects are carried out.
const ORDER: [EffectKind; 20] = [
    EffectKind::EarlyMessages,
    EffectKind::Append,
    EffectKind::Flush,
    // After `Flush::First`, the writes are durable, so all later effects may depend on them.
    EffectKind::Persisted,
    EffectKind::LongWrite,
    EffectKind::CommitIndex,
    EffectKind::OwnFiles,
    // Readers must see a change before a message or an answer says that it is applied. They must
    // see a view before the lease that allows them to use it.
    EffectKind::View,
    EffectKind::Lease,
    EffectKind::Diverged,
    EffectKind::Hooks,
    EffectKind::Authority,
    EffectKind::Messages,
    // A removed member must get its last messages before its connection is closed.
    EffectKind::Peers,
    EffectKind::Snapshots,
    EffectKind::Answers,
    EffectKind::SessionEnds,
    // This comes late, because a fast disk is flushed at once.
    EffectKind::BackgroundFlush,
    EffectKind::Fatal,
    EffectKind::Ready,
];

/// The number of kinds of effects.
#[cfg(any(test, feature = "sim"))]
pub(crate) const KINDS: usize = ORDER.len();

/// Returns `ORDER`, but breaks the rules that the simulator has disabled.
fn effect_order(rules: Rules) -> [EffectKind; ORDER.len()] {
    let mut order = ORDER;
    if !rules.hold(Rule::DurableBeforePersisted) {
        move_before(&mut order, EffectKind::Flush, EffectKind::Fatal);
    }
    if !rules.hold(Rule::DurableBeforeSends) {
        move_before(&mut order, EffectKind::Messages, EffectKind::Flush);
    }
    if !rules.hold(Rule::ViewBeforeSends) {
        move_before(&mut order, EffectKind::View, EffectKind::Fatal);
    }
    order
}

fn move_before(order: &mut [EffectKind], moved: EffectKind, next: EffectKind) {
    let position = |kind| order.iter().position(|other| *other == kind).unwrap_or_default();
    let (from, to) = (position(moved), position(next));
    if from < to {
        order.get_mut(from..to).unwrap_or_default().rotate_left(1);
    } else {
        order.get_mut(to..=from).unwrap_or_default().rotate_right(1);
    }
}

/// Executes effects, one kind after the other.
pub(crate) struct EffectRunner {
    effects: Effects,
    long_write: Option<Persist>,
    remaining: std::array::IntoIter<EffectKind, { ORDER.len() }>,
    has_written: bool,
}

impl Effects {
    /// Carries out the effects in their order. Returns whether more effects can follow, because
    /// something was written.
    pub fn execute<W: Environment>(mut self, env: &mut W) -> Result<bool, W::End> {
        // A killed session must be told before its killer can get the ok, on any member. Its task
        // reacts later, so the simulator ends it at its position in `ORDER`.
        run_each(&mut self.session_ends, |end| env.end_session(end))?;

        let mut runner = self.into_runner(Rules::default());
        while runner.remaining() > 0 {
            runner.step(env)?;
        }
        Ok(runner.has_written())
    }

    /// Returns an `EffectRunner` that carries out the effects one kind at a time.
    pub(crate) fn into_runner(mut self, rules: Rules) -> EffectRunner {
        let long_write = self.persist.pop_if(|last| last.is_long);
        let has_written = !self.persist.is_empty() || self.flush.is_some();
        EffectRunner {
            effects: self,
            long_write,
            remaining: effect_order(rules).into_iter(),
            has_written,
        }
    }
}

impl EffectRunner {
    /// Returns the number of kinds that are not carried out yet.
    pub(crate) fn remaining(&self) -> usize {
        self.remaining.len()
    }

    /// Returns whether the effects contain a write to the disk that can be complete at the end. Then
    /// there may be more effects.
    pub(crate) fn has_written(&self) -> bool {
        self.has_written
    }

    /// Carries out the effects of the next kind.
    pub(crate) fn step<W: Environment>(&mut self, env: &mut W) -> Result<(), W::End> {
        let Some(kind) = self.remaining.next() else { return Ok(()) };
        let effects = &mut self.effects;
        match kind {
            EffectKind::EarlyMessages => env.send(std::mem::take(&mut effects.early_sends)),
            EffectKind::Append if effects.persist.is_empty() => Ok(()),
            EffectKind::Append => env.append(&effects.persist),
            EffectKind::Flush | EffectKind::Persisted | EffectKind::BackgroundFlush => {
                match (kind, effects.flush) {
                    (EffectKind::Flush, Some(Flush::First(_))) => env.flush(),
                    (EffectKind::Persisted, Some(Flush::First(last))) => env.persisted(last),
                    (EffectKind::BackgroundFlush, Some(Flush::Background(last))) => {
                        env.flush_in_background(last)
                    }
                    _ => Ok(()),
                }
            }
            EffectKind::LongWrite => {
                run_optional(&mut self.long_write, |write| env.write_in_background(write))
            }
            EffectKind::CommitIndex => {
                run_optional(&mut effects.committed, |one| env.store_commit_index(one))
            }
            EffectKind::OwnFiles => {
                run_optional(&mut effects.rejoin, |rejoin| env.store_rejoin(rejoin))?;
                run_optional(&mut effects.next_start, |next| env.store_next_start(next))?;
                run_optional(&mut effects.models, |record| env.store_next_models(record))?;
                run_optional(&mut effects.provisional, |record| env.store_provisional(record))
            }
            EffectKind::View => run_optional(&mut effects.view, |view| env.publish(view)),
            EffectKind::Lease => run_optional(&mut effects.lease, |lease| env.set_lease(lease)),
            EffectKind::Diverged => {
                run_optional(&mut effects.diverged, |data| env.save_diverged(data))
            }
            EffectKind::Hooks => {
                // Like participants, subscribers learn of a change only when readers see it.
                if !effects.feed.is_empty() {
                    env.feed(std::mem::take(&mut effects.feed))?;
                }
                run_each(&mut effects.hooks, |call| env.call_hook(call))?;
                run_each(&mut effects.evaluations, |started| env.evaluate(started))?;
                run_optional(&mut effects.dry_run, |state| env.dry_run(state))?;
                run_each(&mut effects.stopped_evaluations, |id| env.stop_evaluation(id))
            }
            EffectKind::Authority => {
                run_optional(&mut effects.authority, |one| env.set_authority(one))
            }
            EffectKind::Messages => env.send(std::mem::take(&mut effects.sends)),
            EffectKind::Peers => {
                effects.idle_peers.take().into_iter().for_each(|peers| env.set_idle_peers(peers));
                run_optional(&mut effects.peers, |peers| env.set_peers(peers))
            }
            EffectKind::Snapshots => run_snapshot_effects(effects, env),
            EffectKind::Answers => {
                run_each(&mut effects.answers, |(reply, answer)| env.answer(reply, answer))
            }
            EffectKind::SessionEnds => {
                run_each(&mut effects.session_ends, |end| env.end_session(end))
            }
            EffectKind::Fatal => match effects.fatal.take() {
                Some(why) => Err(env.terminate(why, effects.removed)),
                None => Ok(()),
            },
            EffectKind::Ready if effects.unfounded => env.wait_for_cluster(),
            EffectKind::Ready if effects.ready => env.open_netconf(),
            EffectKind::Ready => Ok(()),
        }
    }
}

/// Sends the snapshots that members need, and requests new ones.
fn run_snapshot_effects<W: Environment>(effects: &mut Effects, env: &mut W) -> Result<(), W::End> {
    run_each(&mut effects.snapshots, |snapshot| env.send_snapshot(snapshot))?;
    if effects.backup_wanted {
        env.request_snapshot(SnapshotPurpose::Backup)?;
    }
    if effects.snapshot_wanted {
        env.request_snapshot(SnapshotPurpose::Member)?;
    }
    Ok(())
}

fn run_optional<T, E>(
    effect: &mut Option<T>,
    execute: impl FnOnce(T) -> Result<(), E>,
) -> Result<(), E> {
    effect.take().map_or(Ok(()), execute)
}

fn run_each<T, E>(effects: &mut Vec<T>, execute: impl FnMut(T) -> Result<(), E>) -> Result<(), E> {
    std::mem::take(effects).into_iter().try_for_each(execute)
}
