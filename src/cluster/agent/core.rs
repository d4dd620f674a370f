//! The state of this node that all parts of the agent use.

use crate::agent::Parameters;
use crate::agent::effects::Effects;
use crate::agent::evaluation::member_views::Indexes;
use crate::agent::evaluation::queue::Evaluations;
use crate::agent::event::{Answer, ReplyTo};
use crate::agent::input::AgentInit;
use crate::agent::member::previews::Previews;
use crate::agent::request::access_control::RightsCache;
use crate::agent::request::origin::Origin;
use crate::agent::request::validation::ValidationId;
use crate::agent::role_event::RoleEvent;
use crate::agent::status::StatusInfo;
use crate::agent::switchover::Switchover;
use crate::agent::tracking::candidate_losses::CandidateLosses;
use crate::agent::tracking::head::Head;
use crate::level::ONE_CANDIDATE;
use crate::raft::{RaftNode, RaftStartError};
use crate::replication::entry::Entry;
use crate::replication::message::{FreeSpace, ValidatorStatus, Verdict};
use crate::replication::state::State;
use crate::rules::Rule;
use crate::rules::Rules;
use quorate_model::base::ids::{LogIndex, Term};
use quorate_model::base::time::{Now, Timestamp, WallTime};
use quorate_model::request::error::RequestError;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::secrets::degrees::Secrecy;
use quorate_model::yang::tree::Tree;
use quorate_model::yang::validate::Index;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// The time, the log, the data and the effects of this node. `Peers` and `PairController` borrow it
/// for each of their steps.
///
/// Invariant: `state` is the result of the applied entries, which are committed and durable.
/// `head.state` also contains the entries that were proposed since. No answer is sent while it
/// depends on one of these.
pub(super) struct Core {
    /// The time of the input that is being handled.
    pub(super) now: Now,
    pub(super) schema: Arc<Schema>,
    pub(super) parameters: Parameters,
    /// Returns the reasons why stored data do not fit the YANG modules.
    pub(super) find_mismatches: fn(&Arc<Schema>, &Tree) -> Vec<String>,
    pub(super) rules: Rules,
    pub(super) node: RaftNode,
    pub(super) state: State,
    pub(super) applied: LogIndex,
    pub(super) applied_term: Term,
    pub(super) phase: Phase,
    /// True if clients of NETCONF are served.
    pub(super) is_serving: bool,
    pub(super) leaderless_since: Option<Timestamp>,
    /// The free space on the disk of this node.
    pub(super) free_space: FreeSpace,
    pub(super) head: Head,
    pub(super) previews: Previews,
    /// The events of roles that are not routed yet.
    ///
    /// Invariant: empty between two inputs of the agent.
    pub(super) role_events: Vec<RoleEvent>,
    /// The validation indexes of running. On the leader, they belong to the head.
    pub(super) indexes: Indexes,
    pub(super) evaluations: Evaluations,
    pub(super) origin: Origin,
    /// The verdicts of this leader's own participants that are not counted yet.
    pub(super) own_verdicts: VecDeque<(ValidationId, Verdict)>,
    /// The status reports of this leader's own validators that are not handled yet.
    pub(super) own_validator_statuses: Vec<ValidatorStatus>,
    /// The log index of the last commit that started or extended the pending confirmed commit, and
    /// the time at which this node applied it.
    pub(super) confirm_timer: Option<(LogIndex, Timestamp)>,
    /// True while the member role applies no entries, because its data differ from the log.
    pub(super) is_diverged: bool,
    pub(super) switchover: Switchover,
    pub(super) candidate_losses: CandidateLosses,
    pub(super) rights_cache: RightsCache,
    /// True if readers must get a new view with the next effects.
    pub(super) view_is_stale: bool,
    pub(super) info: StatusInfo,
    pub(super) effects: Effects,
}

/// The phase of a node, from its start to its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    /// The node applies its log, until its `NodeUp` is applied.
    Recovering,
    /// The node waits for the rollback of a confirmed commit that the restart ended, and for the
    /// initial configuration.
    Starting,
    /// The node has no data and no cluster, but listens for members, so it may have lost its disk.
    /// It serves nobody until `cluster-init`, or until it joins a cluster.
    Unfounded,
    Ready,
    /// The disk is an older copy. The member no longer takes part in the cluster, and asks the
    /// others to remove it, so that it can join again.
    Quarantined,
    /// The node cannot continue and will end. It applies and decides nothing any more.
    Stopped,
}

impl Core {
    /// Returns whether the clients of this node use the candidate of the cluster (PROTOCOL Q1).
    pub(super) fn shares_candidate(&self) -> bool {
        self.shares_candidate_in(&self.state)
    }

    /// Returns whether the clients would use the candidate of the cluster in this state.
    pub(super) fn shares_candidate_in(&self, state: &State) -> bool {
        if state.level < ONE_CANDIDATE || !self.rules.hold(Rule::OneCandidate) {
            return self.parameters.has_cluster_scope;
        }
        state.cluster_identity.is_some() && self.parameters.datastores.may_commit()
    }

    /// Returns the state before the log is applied.
    ///
    /// # Errors
    /// If the log contradicts itself.
    pub(super) fn new(init: AgentInit) -> Result<Self, RaftStartError> {
        let AgentInit {
            schema,
            parameters,
            raft,
            log,
            state,
            free_space,
            find_mismatches,
            rules,
            ..
        } = init;
        let applied = log.base();
        let seed = state.running.shared.seed;

        let mut node = RaftNode::new(&raft, log)?;
        node.set_rules(rules);
        let models = Arc::clone(&schema);
        node.check_entries_with(Box::new(move |bytes| {
            Entry::decode(bytes).map_err(|error| error.to_string())?.check(&models)
        }));

        Ok(Self {
            now: Now { monotonic: Timestamp(0), wall: WallTime(0) },
            candidate_losses: CandidateLosses::new(parameters.models.carried_over.had_edits),
            switchover: Switchover::new(
                parameters.incarnation,
                schema.schema_id,
                &parameters.models,
            ),
            schema,
            parameters,
            find_mismatches,
            rules,
            node,
            state,
            applied: applied.index,
            applied_term: applied.term,
            phase: Phase::Recovering,
            is_serving: false,
            leaderless_since: None,
            free_space,
            head: Head::default(),
            previews: Previews::default(),
            role_events: Vec::new(),
            indexes: Indexes { own: Index::empty(seed), others: BTreeMap::new() },
            evaluations: Evaluations::default(),
            origin: Origin::new(),
            own_verdicts: VecDeque::new(),
            own_validator_statuses: Vec::new(),
            confirm_timer: None,
            is_diverged: false,
            rights_cache: RightsCache::default(),
            view_is_stale: true,
            info: StatusInfo { snapshot_index: applied.index, ..StatusInfo::default() },
            effects: Effects::default(),
        })
    }

    /// Returns whether this member takes part in the cluster.
    pub(super) fn is_operating(&self) -> bool {
        !matches!(self.phase, Phase::Stopped | Phase::Quarantined)
    }

    /// Returns the term in which this node leads, or `None` if it may not decide requests.
    pub(super) fn leading_term(&self) -> Option<Term> {
        self.head.state().map(|_| self.node.term())
    }

    /// Returns for how many milliseconds this node has known no leader.
    pub(super) fn leaderless_ms(&self) -> u64 {
        self.leaderless_since.map_or(0, |since| self.now.monotonic.ms_since(since))
    }

    /// Returns the name of this member according to the applied log.
    pub(super) fn own_name(&self) -> &str {
        self.state.name_of(self.parameters.incarnation)
    }

    /// Returns running as this member has it according to the applied log.
    pub(super) fn own_view(&self) -> Tree {
        self.state.view(self.parameters.incarnation)
    }

    /// Adds an answer to the effects.
    pub(super) fn answer(&mut self, reply: ReplyTo, answer: Answer) {
        self.effects.answers.push((reply, answer));
    }

    /// Stops the agent: it applies and decides nothing any more. The process ends with the reason
    /// `why`.
    pub(super) fn halt(&mut self, why: String) {
        self.phase = Phase::Stopped;
        self.effects.fatal.get_or_insert(why);
    }

    /// Returns the first of these errors as a text for people, with its path. The text of a veto loses
    /// the secrets of running, and those in the `changed` data.
    pub(super) fn first_error_text(&self, errors: &[RequestError], changed: &[&Tree]) -> String {
        let Some(first) = errors.first() else { return String::new() };

        let mut message = first.message.clone();
        if first.vetoed_by().is_some() {
            let running = self.state.running.view(self.own_name());
            let trees = changed.iter().copied().chain([&running]);
            let data = Vec::from_iter(trees.map(|tree| tree.root.as_ref()));
            message = self.schema.without_secrets_of(&data, &message);
        }

        match &first.path {
            Some(path) => format!("{}: {message}", self.schema.masked_path(path, Secrecy::Message)),
            None => message,
        }
    }

    /// Returns the `generation` of the pending confirmed commit, and the milliseconds since this
    /// node applied the entry with this index.
    pub(super) fn confirmed_commit_age(&self, now: Now) -> Option<(LogIndex, u64)> {
        let (generation, since) = self.confirm_timer?;
        Some((generation, now.monotonic.ms_since(since)))
    }
}
