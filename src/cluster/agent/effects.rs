//! The effects of the agent's decisions, and the order in which they are carried out.
//!
//! The daemon and the simulator implement `Environment`, which has a method for each kind of
//! effect. Only `ORDER` defines the order. So the simulator tests the same order that a released
//! program uses.

use crate::agent::evaluation::Evaluation;
use crate::agent::evaluation::queue::EvaluationId;
use crate::agent::event::{Answer, End, ReplyTo};
use crate::level::FeatureLevel;
use crate::notification::feed::FeedItem;
use crate::raft::{LogPosition, LogWrite, ReadyNumber, WaitForSync};
use crate::replication::message::PeerMessage;
use crate::replication::state::{Authority, Member, State};
use crate::replication::takeover::Takeover;
use crate::rules::{Rule, Rules};
use quorate_model::api::hook::HookCall;
use quorate_model::base::ids::Lineage;
use quorate_model::base::ids::{Digest, Incarnation, LogIndex, Revision, Term};
use quorate_model::base::models::{OnLoss, ServedModels};
use quorate_model::base::time::Timestamp;
use quorate_model::base::token::JoinToken;
use quorate_model::management::view::View;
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

/// The effects of all events since the last call of `Agent::take_effects`. `carry_out` carries them
/// out in their order.
///
/// Invariant: an answer depends only on data that were durable before these effects. The answers
/// that depend on `persist` are among later effects, after `Agent::persisted`.
#[derive(Debug, Default)]
#[must_use]
pub struct Effects {
    /// Messages that may be sent before `persist` is durable, such as the entries of a leader. The
    /// followers can then write the entries at the same time as the leader.
    pub(crate) early: Vec<ToPeer>,
    /// Writes to the log. Only the last one can be long.
    pub persist: Vec<Persist>,
    /// How the writes become durable that are not long. `None` if there is nothing new to wait for.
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
    /// Evaluations to run on threads of their own. `Agent::evaluated` gets each result.
    pub(crate) evaluations: Vec<StartedEvaluation>,
    /// Evaluations that nobody needs any more. They must end soon.
    pub(crate) stopped_evaluations: Vec<EvaluationId>,
    /// The state on which to try the conversion to the offered models.
    pub(crate) dry_run: Option<Box<State>>,
    /// Messages that may be sent only when `view` and `lease` are published, and after `Flush::First`.
    pub(crate) sends: Vec<ToPeer>,
    /// Snapshots to send in the background. `Agent::snapshot_sent` gets each result.
    pub(crate) snapshots: Vec<SendSnapshot>,
    /// True if a new snapshot must be taken, for example because a member needs a newer one.
    pub(crate) snapshot_wanted: bool,
    /// True if a backup needs one.
    pub(crate) backup_wanted: bool,
    /// The members with their addresses and keys, if they have changed.
    pub(crate) peers: Option<MemberList>,
    /// The members whose links need no signs of life, if they have changed (PROTOCOL G4).
    pub(crate) resting: Option<BTreeSet<Incarnation>>,
    /// The authority of the cluster, when this node learns it. It signs the certificate of this
    /// node, if the node has none.
    pub(crate) authority: Option<Authority>,
    pub(crate) answers: Vec<(ReplyTo, Answer)>,
    /// Sessions to close.
    pub(crate) ends: Vec<End>,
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
    /// Go on alone, in a new lineage.
    TakeOver(Takeover),
    /// Refuse to start in this lineage, because the member `by` has ended it.
    Superseded { lineage: Lineage, by: String, address: String },
    /// Delete all data.
    FactoryReset,
    /// Join through the seeds, because this member was removed.
    JoinAgain(Incarnation),
    /// Try to join through the seeds, as an operator has asked. If nobody admits the node, go on as before.
    Rejoin(RejoinOrder),
}

/// The decision of an operator that a member gives up its data (PROTOCOL T11).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RejoinOrder {
    pub lineage: Lineage,
    pub incarnation: Incarnation,
    /// The address of a member of the other side.
    pub address: String,
    /// False for a quarantined member, which joins its own lineage again.
    pub leaves_lineage: bool,
}

/// The models with which a node starts again, and what it must remember from the switch (PROTOCOL K3, K4).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ModelSwitchRecord {
    pub models: ServedModels,
    /// The latest term whose virtual addresses are gone for good.
    pub(crate) vacated: Option<Term>,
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

/// Data whose digest is not the one that a log entry states.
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
    /// Before all other effects except `early`, because these can depend on the writes.
    First(ReadyNumber),
    /// While the agent goes on.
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
/// If an implementation cannot wait inside a method, it waits between two calls of `Course::step`.
/// The simulator does this, because its disk takes virtual time.
pub trait Environment {
    /// The reason why the node ends. The remaining effects are not carried out.
    type End;

    /// Sends messages to other members. A message is lost if there is no connection.
    fn send(&mut self, messages: Vec<ToPeer>) -> Result<(), Self::End>;
    /// Appends to the log. The writes are durable only after `flush`.
    fn append(&mut self, writes: &[Persist]) -> Result<(), Self::End>;
    /// Makes all appended writes durable, also those of `flush_in_background`.
    fn flush(&mut self) -> Result<(), Self::End>;
    /// Does the same, but may return earlier. Later, or at once, `Agent::persisted` gets `last`, or
    /// the number of a later write that is durable too.
    fn flush_in_background(&mut self, last: ReadyNumber) -> Result<(), Self::End>;
    /// Calls `Agent::persisted`. More effects can follow from this.
    fn persisted(&mut self, last: ReadyNumber) -> Result<(), Self::End>;
    /// Begins a long write on a thread of its own. `Agent::persisted` gets its number when it is
    /// durable.
    fn write_in_background(&mut self, write: Persist) -> Result<(), Self::End>;
    /// Writes the position of a committed entry beside the log, in the background.
    fn store_commit_index(&mut self, committed: LogPosition) -> Result<(), Self::End>;
    /// Stores durably how this node joins the cluster again.
    fn remember(&mut self, rejoin: Rejoin) -> Result<(), Self::End>;
    /// Stores the provisional change durably, for `Parameters::provisional` of the next boot.
    fn keep_provisional(&mut self, record: Vec<u8>) -> Result<(), Self::End>;
    /// Stores the task of the next start durably.
    fn plan_start(&mut self, next: NextStart) -> Result<(), Self::End>;
    /// Stores the models for the next start durably, for `ModelParameters::switch_record`.
    fn plan_models(&mut self, record: ModelSwitchRecord) -> Result<(), Self::End>;
    /// Publishes a new state for readers.
    fn publish(&mut self, view: Arc<View>) -> Result<(), Self::End>;
    /// Passes items of the feed on, without waiting.
    fn feed(&mut self, items: Vec<FeedItem>) -> Result<(), Self::End>;
    /// Sets the time until which readers may use the published state.
    fn set_lease(&mut self, lease: Lease) -> Result<(), Self::End>;
    /// Saves the diverged data of this member for analysis.
    fn keep(&mut self, data: DivergedData) -> Result<(), Self::End>;
    /// Calls a participant.
    fn call(&mut self, call: HookCall) -> Result<(), Self::End>;
    /// Runs an evaluation on a thread of its own. `Agent::evaluated` gets the result.
    fn evaluate(&mut self, started: StartedEvaluation) -> Result<(), Self::End>;
    /// Makes an evaluation end soon, because nobody needs its result.
    fn stop_evaluation(&mut self, id: EvaluationId) -> Result<(), Self::End>;
    /// Tries the conversion to the offered models in the background. `Input::DryRun` gets the result.
    fn dry_run(&mut self, state: Box<State>) -> Result<(), Self::End>;
    /// Issues a certificate for this node, if it has none.
    fn set_authority(&mut self, authority: Authority) -> Result<(), Self::End>;
    /// Connects to these members and closes all other connections.
    fn set_peers(&mut self, members: MemberList) -> Result<(), Self::End>;
    /// Neither sends nor expects signs of life on the links to these members.
    fn set_resting(&mut self, members: BTreeSet<Incarnation>);
    /// Sends a snapshot in the background. `Agent::snapshot_sent` gets the result.
    fn send_snapshot(&mut self, snapshot: SendSnapshot) -> Result<(), Self::End>;
    /// Takes a snapshot as soon as possible.
    fn want_snapshot(&mut self, purpose: SnapshotPurpose) -> Result<(), Self::End>;
    /// Sends an answer to the session or node that asked.
    fn answer(&mut self, reply: ReplyTo, answer: Answer) -> Result<(), Self::End>;
    /// Closes a session.
    fn end_session(&mut self, end: End) -> Result<(), Self::End>;
    /// Ends the node with the reason `why`. `removed` states whether it was removed from the
    /// cluster.
    fn end(&mut self, why: String, removed: bool) -> Self::End;
    /// Accepts `cluster-init`, but keeps NETCONF closed.
    fn wait_for_cluster(&mut self) -> Result<(), Self::End>;
    /// Opens NETCONF.
    fn open(&mut self) -> Result<(), Self::End>;
}

/// A kind of effect. `ORDER` gives each kind its place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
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
const ORDER: [Kind; 20] = [
    Kind::EarlyMessages,
    Kind::Append,
    Kind::Flush,
    // After `Flush::First`, the writes are durable, so all later effects may depend on them.
    Kind::Persisted,
    Kind::LongWrite,
    Kind::CommitIndex,
    Kind::OwnFiles,
    // Readers must see a change before a message or an answer says that it is applied. They must
    // see a view before the lease that allows them to use it.
    Kind::View,
    Kind::Lease,
    Kind::Diverged,
    Kind::Hooks,
    Kind::Authority,
    Kind::Messages,
    // A removed member must get its last messages before its connection is closed.
    Kind::Peers,
    Kind::Snapshots,
    Kind::Answers,
    Kind::SessionEnds,
    // This comes late, because a fast disk is flushed at once.
    Kind::BackgroundFlush,
    Kind::Fatal,
    Kind::Ready,
];

/// The number of kinds of effects.
#[cfg(any(test, feature = "sim"))]
pub(crate) const KINDS: usize = ORDER.len();

/// Returns `ORDER`, but breaks the rules that the simulator has disabled.
fn order(rules: Rules) -> [Kind; ORDER.len()] {
    let mut order = ORDER;
    if !rules.hold(Rule::DurableBeforePersisted) {
        put_before(&mut order, Kind::Flush, Kind::Fatal);
    }
    if !rules.hold(Rule::DurableBeforeSends) {
        put_before(&mut order, Kind::Messages, Kind::Flush);
    }
    if !rules.hold(Rule::ViewBeforeSends) {
        put_before(&mut order, Kind::View, Kind::Fatal);
    }
    order
}

fn put_before(order: &mut [Kind], moved: Kind, next: Kind) {
    let position = |kind| order.iter().position(|other| *other == kind).unwrap_or_default();
    let (from, to) = (position(moved), position(next));
    if from < to {
        order.get_mut(from..to).unwrap_or_default().rotate_left(1);
    } else {
        order.get_mut(to..=from).unwrap_or_default().rotate_right(1);
    }
}

/// Effects that are being carried out, one kind after the other.
pub(crate) struct Course {
    effects: Effects,
    long_write: Option<Persist>,
    left: std::array::IntoIter<Kind, { ORDER.len() }>,
    wrote: bool,
}

impl Effects {
    /// Carries out the effects in their order. Returns whether more effects can follow, because
    /// something was written.
    pub fn carry_out<W: Environment>(mut self, world: &mut W) -> Result<bool, W::End> {
        // A killed session must have the news before its killer can get the ok, on any member. Its
        // task acts on the news later, so the simulator has it at its place in `ORDER`.
        each(&mut self.ends, |end| world.end_session(end))?;

        let mut course = self.begin(Rules::default());
        while course.left() > 0 {
            course.step(world)?;
        }
        Ok(course.wrote())
    }

    /// Returns a `Course` that carries out the effects one kind at a time.
    pub(crate) fn begin(mut self, rules: Rules) -> Course {
        let long_write = self.persist.pop_if(|last| last.is_long);
        let wrote = !self.persist.is_empty() || self.flush.is_some();
        Course { effects: self, long_write, left: order(rules).into_iter(), wrote }
    }
}

impl Course {
    /// Returns the number of kinds that are not carried out yet.
    pub(crate) fn left(&self) -> usize {
        self.left.len()
    }

    /// Returns whether the effects contain a write to the disk that can be complete at the end. Then
    /// there may be more effects.
    pub(crate) fn wrote(&self) -> bool {
        self.wrote
    }

    /// Carries out the effects of the next kind.
    pub(crate) fn step<W: Environment>(&mut self, world: &mut W) -> Result<(), W::End> {
        let Some(kind) = self.left.next() else { return Ok(()) };
        let effects = &mut self.effects;
        match kind {
            Kind::EarlyMessages => world.send(std::mem::take(&mut effects.early)),
            Kind::Append if effects.persist.is_empty() => Ok(()),
            Kind::Append => world.append(&effects.persist),
            Kind::Flush | Kind::Persisted | Kind::BackgroundFlush => match (kind, effects.flush) {
                (Kind::Flush, Some(Flush::First(_))) => world.flush(),
                (Kind::Persisted, Some(Flush::First(last))) => world.persisted(last),
                (Kind::BackgroundFlush, Some(Flush::Background(last))) => {
                    world.flush_in_background(last)
                }
                _ => Ok(()),
            },
            Kind::LongWrite => once(&mut self.long_write, |write| world.write_in_background(write)),
            Kind::CommitIndex => once(&mut effects.committed, |one| world.store_commit_index(one)),
            Kind::OwnFiles => {
                once(&mut effects.rejoin, |rejoin| world.remember(rejoin))?;
                once(&mut effects.next_start, |next| world.plan_start(next))?;
                once(&mut effects.models, |record| world.plan_models(record))?;
                once(&mut effects.provisional, |record| world.keep_provisional(record))
            }
            Kind::View => once(&mut effects.view, |view| world.publish(view)),
            Kind::Lease => once(&mut effects.lease, |lease| world.set_lease(lease)),
            Kind::Diverged => once(&mut effects.diverged, |data| world.keep(data)),
            Kind::Hooks => {
                // Like participants, subscribers hear of a change only when readers see it.
                if !effects.feed.is_empty() {
                    world.feed(std::mem::take(&mut effects.feed))?;
                }
                each(&mut effects.hooks, |call| world.call(call))?;
                each(&mut effects.evaluations, |started| world.evaluate(started))?;
                once(&mut effects.dry_run, |state| world.dry_run(state))?;
                each(&mut effects.stopped_evaluations, |id| world.stop_evaluation(id))
            }
            Kind::Authority => once(&mut effects.authority, |one| world.set_authority(one)),
            Kind::Messages => world.send(std::mem::take(&mut effects.sends)),
            Kind::Peers => {
                effects.resting.take().into_iter().for_each(|it| world.set_resting(it));
                once(&mut effects.peers, |peers| world.set_peers(peers))
            }
            Kind::Snapshots => {
                each(&mut effects.snapshots, |snapshot| world.send_snapshot(snapshot))?;
                if effects.backup_wanted {
                    world.want_snapshot(SnapshotPurpose::Backup)?;
                }
                if effects.snapshot_wanted {
                    world.want_snapshot(SnapshotPurpose::Member)?;
                }
                Ok(())
            }
            Kind::Answers => {
                each(&mut effects.answers, |(reply, answer)| world.answer(reply, answer))
            }
            Kind::SessionEnds => each(&mut effects.ends, |end| world.end_session(end)),
            Kind::Fatal => match effects.fatal.take() {
                Some(why) => Err(world.end(why, effects.removed)),
                None => Ok(()),
            },
            Kind::Ready if effects.unfounded => world.wait_for_cluster(),
            Kind::Ready if effects.ready => world.open(),
            Kind::Ready => Ok(()),
        }
    }
}

fn once<T, E>(effect: &mut Option<T>, carry_out: impl FnOnce(T) -> Result<(), E>) -> Result<(), E> {
    effect.take().map_or(Ok(()), carry_out)
}

fn each<T, E>(effects: &mut Vec<T>, carry_out: impl FnMut(T) -> Result<(), E>) -> Result<(), E> {
    std::mem::take(effects).into_iter().try_for_each(carry_out)
}
