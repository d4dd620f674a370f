//! The ends of an agent after which its node goes on differently: a takeover by this member or by
//! another one (PROTOCOL T1 to T6, T8), and the return to factory settings. The agent only checks them.
//! The next start carries them out.

use crate::agent::effects::{NextStart, Rejoin, ToPeer};
use crate::agent::event::Answer;
use crate::agent::input::SnapshotContent;
use crate::agent::replay::replay;
use crate::agent::{Agent, fault};
use crate::base::advice::shell_flag;
use crate::base::advice::superseded;
use crate::base::ids::{Digest, Incarnation, LogIndex, Revision, Term};
use crate::base::level::{ONE_DEVICE, ROLES};
use crate::base::limits::TAKEOVER_WAIT_MS;
use crate::base::rules::{Rule, Rules};
use crate::base::time::Now;
use crate::base::token::{JoinToken, secret_digest};
use crate::management::error::RequestError;
use crate::raft::{ConfState, LogPosition, RecoveredLog, SnapshotMeta};
use crate::replication::message::PeerMessage;
use crate::replication::state::{Member, State};
use crate::replication::takeover::{Follower, Takeover};
use crate::yang::schema::Schema;
use sha2::{Digest as _, Sha256};
use smol_str::SmolStr;

/// Returns the snapshot with which the new lineage begins. `state` is the one before the entries of
/// `log`. All of them count, because any of them may have been acknowledged (T4).
///
/// # Errors
/// If an entry cannot be applied.
pub(crate) fn first_snapshot(
    takeover: &Takeover,
    state: State,
    log: &RecoveredLog,
    schema: &Schema,
    rules: Rules,
) -> Result<SnapshotContent, String> {
    let counts = |index| index <= log.hard_state.committed || rules.hold(Rule::WholeLogCounts);
    let (entries, _) = log.entries.split_at(log.entries.partition_point(|it| counts(it.index)));
    let state = takeover.first_state(replay(state, entries, schema)?, rules);
    let index = LogIndex(log.last().index.0.saturating_add(1));
    let term = Term(log.hard_state.term.0.saturating_add(1));
    let conf_state = ConfState { voters: vec![takeover.survivor], ..ConfState::default() };
    Ok(SnapshotContent {
        meta: SnapshotMeta { position: LogPosition { index, term }, conf_state },
        state,
    })
}

impl Agent {
    /// Checks whether this member may go on without the `lost` ones, and returns what that means. With
    /// an `operator`, also ends the agent for the takeover.
    pub(super) fn take_over(
        &mut self,
        now: Now,
        lost: &[String],
        operator: Option<SmolStr>,
        random: [u8; 16],
    ) -> Result<Answer, RequestError> {
        self.may_go_on_alone(now)?;
        if let Some(unknown) = lost.iter().find(|name| self.state.member_named(name).is_none()) {
            return Err(fault::no_member(unknown, &self.state));
        }
        let is_lost = |member: &Member| lost.iter().any(|name| *name == member.name);
        for member in self.state.members.iter().filter(|_| self.rules.hold(Rule::LostAreNamed)) {
            self.check_naming(now, member, is_lost(member)).map_err(fault::operation_failed)?;
        }
        if self.room.is_full() {
            return Err(fault::storage_full());
        }
        let mut output = vec![("revision", self.state.revision.to_string())];
        let others =
            self.state.members.iter().filter(|it| self.peers.connected().contains(&it.incarnation));
        output.extend(others.clone().map(|member| ("connected", member.name.to_string())));
        output.extend(
            (self.state.level >= ONE_DEVICE).then(|| ("members-follow", "true".to_owned())),
        );
        let runs = |it: &&Member| {
            self.facts.refusal_of(it.incarnation, now.monotonic).is_some() && is_lost(it)
        };
        let unheard = self.state.members.iter().filter(runs).map(|Member { name, .. }| {
            format!("{name} runs, and its log may be newer. Compare them: see the end of `man quorate-lost-majority`.")
        });
        let warnings = others
            .filter_map(|member| self.warning_about(member))
            .chain(unheard)
            .chain(self.own_warnings());
        output.extend(warnings.map(|warning| ("warning", warning)));
        if let Some(user) = operator {
            let followers = self.invite_followers(random);
            let (survivor, name) = (self.parameters.incarnation, SmolStr::new(self.own_name()));
            let comment = format!("takeover by {name}, without {}", lost.join(", "));
            let random =
                u64::try_from(u128::from_le_bytes(random) >> u64::BITS).unwrap_or_default();
            let takeover =
                Takeover { survivor, name, user, at: now.wall, comment, random, followers };
            self.end_for(NextStart::TakeOver(takeover), "the takeover is prepared");
        }
        Ok(Answer::Output(output))
    }

    /// Sends each connected member the secret of a token for the new lineage, while it still trusts this one (T9).
    fn invite_followers(&mut self, random: [u8; 16]) -> Vec<Follower> {
        let may_follow = self.state.level >= ONE_DEVICE && self.rules.hold(Rule::SurvivorsFollow);
        let connected = self
            .state
            .members
            .iter()
            .filter(|it| may_follow && self.peers.connected().contains(&it.incarnation));
        let invite = |member: &Member| {
            let hash = Sha256::new()
                .chain_update(random)
                .chain_update(member.incarnation.0.to_le_bytes())
                .finalize();
            let secret = hash.first_chunk().copied().unwrap_or_default();
            self.effects
                .sends
                .push(ToPeer { to: member.incarnation, message: PeerMessage::Follow(secret) });
            Follower { token: secret_digest(&secret), is_learner: member.role.stays_learner }
        };
        connected.map(invite).collect()
    }

    /// Ends this agent, so that its next start joins the member that takes over (T9).
    pub(super) fn follow_survivor(&mut self, by: Incarnation, secret: [u8; 16]) {
        let (Some(survivor), Some(cluster)) = (self.state.member(by), &self.state.cluster_identity)
        else {
            return;
        };
        let (by, address) = (survivor.name.to_string(), survivor.address.to_string());
        let token = JoinToken {
            secret,
            authority: Digest(Sha256::digest(&cluster.authority.certificate).into()),
        };
        self.effects.rejoin = Some(Rejoin {
            former: self.parameters.incarnation,
            token,
            members: vec![address.clone()],
        });
        self.answer_pending();
        self.give_up(format!("{by} takes over the cluster"));
        self.effects.next_start =
            Some(NextStart::Superseded { lineage: self.parameters.lineage, by, address });
    }

    /// Returns whether a member is connected, and can help to form a majority. One that is quarantined cannot.
    fn takes_part_here(&self, now: Now, member: Incarnation) -> bool {
        self.reaches(member) && self.facts.refusal_of(member, now.monotonic).is_none()
    }

    /// Checks that this member has sound data, and has heard neither a leader nor a majority for a while (T2).
    fn may_go_on_alone(&self, now: Now) -> Result<(), RequestError> {
        let has_majority =
            self.node.conf_state().is_majority(|voter| self.takes_part_here(now, voter));
        let message = if self.state.member(self.parameters.incarnation).is_none() {
            "this node has no data of a cluster, so it cannot take over"
        } else if self.is_diverged {
            "the data of this node differ from its log: restart it, or take over on another member"
        } else if !self.rules.hold(Rule::NoMajorityHeard) {
            return Ok(());
        } else if has_majority || self.leaderless_since.is_none() {
            "this node has contact with a leader or with a majority, so no takeover is needed. \
             `quorate cluster status` shows what to do instead"
        } else if self.leaderless_ms(now) < TAKEOVER_WAIT_MS {
            "this node has just started, or has just lost its leader, so other members may still \
             connect: try again in a few seconds"
        } else {
            return Ok(());
        };
        Err(fault::operation_failed(message))
    }

    /// Checks that a member is named as lost if and only if there is no sign of it (T1).
    fn check_naming(&self, now: Now, member: &Member, is_lost: bool) -> Result<(), String> {
        let (name, member) = (&member.name, member.incarnation);
        let flag = shell_flag("--lost", name);
        match (self.reaches(member), is_lost, self.peers.links.reacher_of(member)) {
            (true, false, _) => Ok(()),
            (true, true, _) if !self.takes_part_here(now, member) => Ok(()),
            (true, true, _) => {
                Err(format!("{name} is not lost: it is this node, or connected to it"))
            }
            (false, _, Some(other)) => Err(format!(
                "{name} is not lost: {} is connected to it. Look at the status there, or stop {name}",
                self.state.name_of(other)
            )),
            (false, false, None) => Err(match self.facts.refusal_of(member, now.monotonic) {
                Some(why) => format!(
                    "{name} runs, but is not connected: {why}. To go on without it, add {flag}"
                ),
                None => format!(
                    "{name} is neither connected nor named as lost: start it, or add {flag}"
                ),
            }),
            (false, true, None) => Ok(()),
        }
    }

    fn warning_about(&self, member: &Member) -> Option<String> {
        let order = |last: &LogPosition| (last.term, last.index);
        let (name, own) = (&member.name, self.node.last_position());
        match self.peers.logs.get(&member.incarnation) {
            Some(last) if order(last) <= order(&own) => None,
            Some(_) => Some(format!(
                "{name} has a newer log than this node, so it may have acknowledged changes that are \
                 missing here. To keep them, take over on {name} instead."
            )),
            None => Some(format!(
                "{name} has not reported its log yet. It may be newer than that of this node."
            )),
        }
    }

    fn own_warnings(&self) -> impl Iterator<Item = String> {
        let pending = self.state.confirmed.as_ref().map(|pending| {
            format!(
                "A commit that is not confirmed is undone: it was made on revision {}.",
                pending.base_revision
            )
        });
        let is_old = |member: &Member| !member.has_not_started() && member.newest_level < ROLES;
        let others = [
            (
                self.state.revision == Revision(0),
                "This node has no configuration yet. Unless its log has one, revisions begin at 1, and \
                 the lost members may have used these numbers.",
            ),
            (
                self.member.is_provisional(),
                "The provisional change or `fall-back` of this node is taken back.",
            ),
            (
                !self.node.conf_state().voters.contains(&self.parameters.incarnation),
                "This node is a learner, so the voters may have gone on without it for a long time.",
            ),
            (
                self.state.members.iter().any(is_old),
                "Members with an earlier version of Quorate do not stop by themselves: never start \
                 them with their data.",
            ),
        ];
        pending.into_iter().chain(others.into_iter().filter(|it| it.0).map(|it| it.1.to_owned()))
    }

    /// Ends this node, because the member `by` has taken over without it (T8). With seeds, it starts
    /// again and joins (T10).
    pub(crate) fn was_taken_over(&mut self, by: Incarnation) {
        let Some(member) = self.state.member(by).filter(|_| self.effects.fatal.is_none()) else {
            return;
        };
        let (by, address) = (member.name.to_string(), member.address.to_string());
        self.answer_pending();
        if self.parameters.seeds.count > 0 {
            self.give_up(format!("{by} has taken over the cluster"));
        } else {
            self.give_up(superseded(&by, &address));
            self.effects.removed = true;
        }
        self.effects.next_start =
            Some(NextStart::Superseded { lineage: self.parameters.lineage, by, address });
    }

    /// Ends the agent, so that the next start deletes all data.
    pub(super) fn reset_to_factory(&mut self) {
        self.end_for(NextStart::FactoryReset, "the return to factory settings is prepared");
    }

    pub(super) fn end_for(&mut self, next: NextStart, what: &str) {
        self.answer_pending();
        self.effects.next_start = Some(next);
        self.give_up(format!("{what}: the next start of the agent completes it"));
    }
}
