//! A takeover by this member (PROTOCOL T1 to T6, T9). The agent only checks it. The next start carries
//! it out.

use crate::agent::context::AgentContext;
use crate::agent::effects::{MemberList, NextStart, PeerAddress, ToPeer};
use crate::agent::event::Answer;
use crate::agent::input::SnapshotContent;
use crate::agent::recovery::log_replay::replay;
use crate::agent::{Agent, errors};
use crate::limits::TAKEOVER_WAIT_MS;
use crate::logging;
use crate::raft::{ConfState, LogPosition, RecoveredLog, SnapshotMeta};
use crate::replication::lineage::fork::{Fork, content_digest, is_ahead};
use crate::replication::lineage::takeover::{Follower, Takeover};
use crate::replication::message::PeerMessage;
use crate::replication::state::history_marks::takeover_comment;
use crate::replication::state::{Member, State};
use crate::rules::{Rule, Rules};
use quorate_model::base::advice::shell_flag;
use quorate_model::base::cluster::join_token::secret_digest;
use quorate_model::base::ids::{Incarnation, Lineage, LogIndex, Revision, Term};
use quorate_model::request::error::{ErrorInfo, RequestError};
use quorate_model::state::cluster::pair::PairState;
use quorate_model::yang::schema::Schema;
use sha2::{Digest as _, Sha256};
use smol_str::SmolStr;

/// The element of `error-info` with the command for a card that waits for its partner.
const COMMAND_ELEMENT: &str = "takeover-command";

/// Returns the snapshot with which the new lineage begins, and the members of the old one. `state` is
/// the one before the entries of `log`. All of them count, because any may have been acknowledged (T4).
///
/// # Errors
/// If an entry cannot be applied.
pub fn first_snapshot(
    takeover: &Takeover,
    state: State,
    log: &RecoveredLog,
    schema: &Schema,
    rules: Rules,
) -> Result<(SnapshotContent, Vec<PeerAddress>), String> {
    let counts = |index| index <= log.hard_state.committed || rules.hold(Rule::WholeLogCounts);
    let (entries, _) =
        log.entries.split_at(log.entries.partition_point(|entry| counts(entry.index)));
    let last = replay(state, entries, schema)?;
    let members = MemberList::from_state(&last, log.last().index).members;

    let state = takeover.first_state(last, schema, rules);
    let index = LogIndex(log.last().index.0.saturating_add(1));
    let term = Term(log.hard_state.term.0.saturating_add(1));
    let conf_state = ConfState { voters: vec![takeover.survivor], ..ConfState::default() };
    let meta = SnapshotMeta { position: LogPosition { index, term }, conf_state };
    Ok((SnapshotContent { meta, state }, members))
}

/// Returns what the survivor tells the members of the `lineage` whose `log` has led to `first` (T8).
pub fn fork_point(
    takeover: &Takeover,
    lineage: Lineage,
    log: &RecoveredLog,
    first: &State,
    schema: &Schema,
) -> Fork {
    let content = content_digest(first, schema);
    Fork { lineage, survivor: takeover.survivor, last: log.last(), content }
}

/// Says how a card that waits for its partner can write again (PROTOCOL P6).
pub fn takeover_advice(command: &str) -> String {
    format!(
        "this card takes no writes without its partner, which may have newer changes. Start the \
         partner, or make sure that it is switched off or empty, and run `{command}`"
    )
}

/// Replaces the message of a no-leader error by `takeover_advice`, if the pair's state allows a takeover.
pub fn with_takeover_advice(error: RequestError, pair: Option<&PairState>) -> RequestError {
    let Some(command) = pair.and_then(PairState::takeover_command) else { return error };

    RequestError { message: takeover_advice(&command), ..error }
        .with(ErrorInfo::Quorate { element: COMMAND_ELEMENT.into(), text: command })
}

/// Returns whether `with_takeover_advice` has changed an error.
pub fn advises_takeover(error: &RequestError) -> bool {
    error.info.iter().any(
        |info| matches!(info, ErrorInfo::Quorate { element, .. } if &**element == COMMAND_ELEMENT),
    )
}

impl Agent {
    /// Checks whether this member may go on without the `lost` ones, and returns the warnings. With
    /// an `operator`, also ends the agent for the takeover.
    pub(in crate::agent) fn take_over(
        &mut self,
        lost: &[String],
        operator: Option<SmolStr>,
        random: [u8; 16],
    ) -> Result<Answer, RequestError> {
        check_takeover_allowed(&self.ctx)?;
        if let Some(unknown) = lost.iter().find(|name| self.ctx.state.member_named(name).is_none())
        {
            return Err(errors::no_member(unknown, &self.ctx.state));
        }
        let is_lost = |member: &Member| lost.iter().any(|name| *name == member.name);
        for member in
            self.ctx.state.members.iter().filter(|_| self.ctx.rules.hold(Rule::LostAreNamed))
        {
            check_lost_flag(&self.ctx, member, is_lost(member))
                .map_err(errors::operation_failed)?;
        }
        if self.ctx.free_space.is_full() {
            return Err(errors::storage_full());
        }
        let mut output = vec![("revision", self.ctx.state.revision.to_string())];
        let others = self
            .ctx
            .state
            .members
            .iter()
            .filter(|member| self.ctx.peers.connected().contains(&member.incarnation));
        output.extend(others.clone().map(|member| ("connected", member.name.to_string())));
        output.push(("members-follow", "true".to_owned()));
        let runs = |member: &&Member| {
            self.ctx.info.refusal_reason(member.incarnation, self.ctx.now.monotonic).is_some()
                && is_lost(member)
        };
        let unreachable_warnings = self.ctx.state.members.iter().filter(runs).map(|Member { name, .. }| {
            format!("{name} runs, and its log may be newer. Compare them: see the end of `man quorate-lost-majority`.")
        });
        let warnings = others
            .filter_map(|member| newer_log_warning(&self.ctx, member))
            .chain(unreachable_warnings)
            .chain(self.own_warnings());
        output.extend(warnings.map(|warning| ("warning", warning)));
        if let Some(user) = operator {
            let followers = invite_followers(&mut self.ctx, random);
            let (survivor, name) =
                (self.ctx.parameters.incarnation, SmolStr::new(self.ctx.own_name()));
            let comment = takeover_comment(&format!("takeover by {name}"), lost);
            let random = random_u64(random);
            let takeover = Takeover {
                survivor,
                name,
                user,
                at: self.ctx.now.wall,
                comment,
                random,
                followers,
                absent_partner: None,
            };
            self.session.stop_for_restart(
                &mut self.ctx,
                NextStart::TakeOver(takeover),
                "the takeover is prepared",
            );
        }
        Ok(Answer::Output(output))
    }

    /// Lets a card lead, or take over by itself, after it has waited for its partner (P10).
    pub(in crate::agent) fn poll_partner_wait(&mut self) {
        let ctx = &mut self.ctx;
        if ctx.pair.end_partner_wait(&ctx.core, &ctx.peers) {
            ctx.campaign_if_sole_voter();
        }
        let Some(partner) = ctx.pair.poll_absence(&mut ctx.core, &ctx.peers) else {
            return;
        };

        // The secret is the only random number that the agent has. It is new at each start.
        let hash = Sha256::new().chain_update("jump").chain_update(ctx.parameters.rejoin_secret);
        let name = SmolStr::new(ctx.own_name());
        let takeover = Takeover {
            survivor: ctx.parameters.incarnation,
            comment: takeover_comment(&format!("lone start of {name}"), &[partner.to_string()]),
            name,
            user: SmolStr::default(),
            at: ctx.now.wall,
            random: random_u64(hash.finalize().first_chunk().copied().unwrap_or_default()),
            followers: Vec::new(),
            absent_partner: Some(partner.clone()),
        };

        logging::warn!(
            partner = partner.as_str(),
            "the partner is absent, so this card takes over"
        );
        self.session.stop_for_restart(
            ctx,
            NextStart::TakeOver(takeover),
            "the takeover is prepared",
        );
    }

    fn own_warnings(&self) -> impl Iterator<Item = String> {
        let pending = self.ctx.state.confirmed.as_ref().map(|pending| {
            format!(
                "A commit that is not confirmed is undone: it was made on revision {}.",
                pending.base_revision
            )
        });
        let others = [
            (
                self.ctx.state.revision == Revision(0),
                "This node has no configuration yet. Unless its log has one, revisions begin at 1, and \
                 the lost members may have used these numbers.",
            ),
            (
                self.member.is_provisional(),
                "The provisional change or `fall-back` of this node is taken back.",
            ),
            (
                !self.ctx.node.conf_state().voters.contains(&self.ctx.parameters.incarnation),
                "This node is a learner, so the voters may have gone on without it for a long time.",
            ),
            (
                self.ctx.parameters.models.offer.is_some(),
                "The files of this node have other YANG modules than those in force. Once it is \
                 alone, it can switch to them: update its firmware first if they are older.",
            ),
        ];
        pending.into_iter().chain(
            others.into_iter().filter(|warning| warning.0).map(|warning| warning.1.to_owned()),
        )
    }
}

fn random_u64(random: [u8; 16]) -> u64 {
    u64::try_from(u128::from_le_bytes(random) >> u64::BITS).unwrap_or_default()
}

/// Sends each connected member the secret of a token for the new lineage, while it still trusts this one (T9).
fn invite_followers(ctx: &mut AgentContext, random: [u8; 16]) -> Vec<Follower> {
    let may_follow = ctx.rules.hold(Rule::SurvivorsFollow);
    let connected = ctx
        .core
        .state
        .members
        .iter()
        .filter(|member| may_follow && ctx.peers.connected().contains(&member.incarnation));
    let invite = |member: &Member| {
        let hash = Sha256::new()
            .chain_update(random)
            .chain_update(member.incarnation.0.to_le_bytes())
            .finalize();
        let secret = hash.first_chunk().copied().unwrap_or_default();
        ctx.core
            .effects
            .sends
            .push(ToPeer { to: member.incarnation, message: PeerMessage::FollowTakeover(secret) });
        Follower { token: secret_digest(&secret), is_learner: member.role.stays_learner }
    };
    connected.map(invite).collect()
}

/// Returns whether a member is connected, and can help to form a majority. One that is quarantined cannot.
fn is_usable_voter(ctx: &AgentContext, member: Incarnation) -> bool {
    ctx.peers.reaches(ctx, member) && ctx.info.refusal_reason(member, ctx.now.monotonic).is_none()
}

/// Checks that this member has valid data, and has seen neither a leader nor a majority for a while (T2).
fn check_takeover_allowed(ctx: &AgentContext) -> Result<(), RequestError> {
    let has_majority = ctx.node.conf_state().is_majority(|voter| is_usable_voter(ctx, voter));
    let message = if ctx.state.member(ctx.parameters.incarnation).is_none() {
        "this node has no data of a cluster, so it cannot take over"
    } else if ctx.is_diverged {
        "the data of this node differ from its log: restart it, or take over on another member"
    } else if !ctx.rules.hold(Rule::NoMajorityHeard) {
        return Ok(());
    } else if has_majority || ctx.leaderless_since.is_none() {
        "this node has contact with a leader or with a majority, so no takeover is needed. \
         `quorate cluster status` shows what to do instead"
    } else if ctx.leaderless_ms() < TAKEOVER_WAIT_MS {
        "this node has just started, or has just lost its leader, so other members may still \
         connect: try again in a few seconds"
    } else {
        return Ok(());
    };
    Err(errors::operation_failed(message))
}

/// Checks that a member is named as lost if and only if there is no sign of it (T1).
fn check_lost_flag(ctx: &AgentContext, member: &Member, is_lost: bool) -> Result<(), String> {
    let (name, member) = (&member.name, member.incarnation);
    let flag = shell_flag("--lost", name);
    match (ctx.peers.reaches(ctx, member), is_lost, ctx.peers.links.member_reaching(member)) {
        (true, false, _) => Ok(()),
        (true, true, _) if !is_usable_voter(ctx, member) => Ok(()),
        (true, true, _) => Err(format!("{name} is not lost: it is this node, or connected to it")),
        (false, _, Some(other)) => Err(format!(
            "{name} is not lost: {} is connected to it. Look at the status there, or stop {name}",
            ctx.state.name_of(other)
        )),
        (false, false, None) => Err(match ctx.info.refusal_reason(member, ctx.now.monotonic) {
            Some(why) => {
                format!("{name} runs, but is not connected: {why}. To go on without it, add {flag}")
            }
            None => {
                format!("{name} is neither connected nor named as lost: start it, or add {flag}")
            }
        }),
        (false, true, None) => Ok(()),
    }
}

fn newer_log_warning(ctx: &AgentContext, member: &Member) -> Option<String> {
    let (name, own_last) = (&member.name, ctx.node.last_position());
    match ctx.peers.log_ends.get(&member.incarnation) {
        Some(last) if !is_ahead(*last, own_last) => None,
        Some(_) => Some(format!(
            "{name} has a newer log than this node, so it may have acknowledged changes that are \
             missing here. To keep them, take over on {name} instead. With such changes, it does not \
             join by itself."
        )),
        None => Some(format!(
            "{name} has not reported its log yet. It may be newer than that of this node."
        )),
    }
}
