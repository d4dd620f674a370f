//! A leader whose required application fails hands over to a voter that is less behind (PROTOCOL L18).

use crate::agent::context::AgentContext;
use crate::limits::{FEWER_UNAPPLIED_MS, KEEPALIVE_MS, LEAD_AT_LEAST_MS};
use crate::logging;
use crate::rules::Rule;
use quorate_model::base::advice::shell_operand;
use quorate_model::base::ids::{Incarnation, Term};
use quorate_model::base::time::Timestamp;

/// In this time, the reports of a new leader or of a new failure reach all members.
const CHECK_INTERVAL_MS: u64 = 3 * KEEPALIVE_MS;

/// The search for a successor, while a required application of this leader fails.
#[derive(Debug, Default)]
pub(in crate::agent::leader) struct Handover {
    /// `None` while the required applications of this leader follow the configuration.
    search: Option<SuccessorSearch>,
    /// The earliest time for the next transfer of leadership.
    next_handover: Timestamp,
}

#[derive(Debug)]
struct SuccessorSearch {
    term: Term,
    next_check: Timestamp,
    /// The time since which some voter has been clearly better.
    better_voter_since: Option<Timestamp>,
    has_logged: bool,
}

impl Handover {
    /// Transfers leadership if another voter would do better. Without such a voter, this node remains
    /// the leader, unlike an overloaded one, because its applications are still the most up to date.
    pub(in crate::agent::leader) fn poll(&mut self, ctx: &mut AgentContext) {
        let (own_id, now, term) = (ctx.parameters.incarnation, ctx.now.monotonic, ctx.node.term());
        let Some((application, _)) = ctx.peers.applications.stuck_applications(own_id).next()
        else {
            self.search = None;
            return;
        };

        // A moving address would cut the session that must confirm. And a rollback may remove the cause.
        let Some(head) = ctx.head.state() else { return };
        if head.confirmed.is_some() {
            self.next_handover = now.plus_ms(LEAD_AT_LEAST_MS);
        }

        let next_check = now.plus_ms(CHECK_INTERVAL_MS);
        self.search.take_if(|search| search.term != term);
        let new = SuccessorSearch { term, next_check, better_voter_since: None, has_logged: false };
        let search = self.search.get_or_insert(new);
        if now < search.next_check {
            return;
        }
        search.next_check = next_check;

        let Some(best) = search.find_successor(ctx) else {
            return search.log_no_handover(ctx, application);
        };
        if now < self.next_handover
            || ctx.peers.leader_failures.is_paused(now)
            || ctx.node.transferring_to().is_some()
            || ctx.pair.must_demote_partner(ctx, &ctx.peers)
        {
            return;
        }

        let application = application.to_owned();
        self.next_handover = now.plus_ms(LEAD_AT_LEAST_MS);
        if ctx.node.transfer_leader(best).is_ok() {
            logging::warn!(
                application,
                to = best.0,
                successor = ctx.state.name_of(best),
                "a required application does not follow the configuration: leadership is handed over"
            );
        }
    }
}

impl SuccessorSearch {
    fn find_successor(&mut self, ctx: &AgentContext) -> Option<Incarnation> {
        let (peers, own_id, now) = (&ctx.peers, ctx.parameters.incarnation, ctx.now.monotonic);
        let is_better = |voter| {
            !peers.applications.is_fitness_changing(voter)
                && peers.compare_as_leaders(ctx, voter, own_id).is_clearly_better()
        };
        let has_better_voter = ctx.node.best_voter_where(is_better).is_some();
        self.better_voter_since = has_better_voter.then(|| self.better_voter_since.unwrap_or(now));

        // A restart or an unanswered change can make a voter look better for a moment.
        let is_lasting =
            self.better_voter_since.is_some_and(|since| now.ms_since(since) >= FEWER_UNAPPLIED_MS)
                && ctx.rules.hold(Rule::LesserLackLeads);
        let can_help = |voter| {
            if !peers.expected_unapplied(ctx, voter).is_fully_applied() {
                return is_lasting;
            }
            peers.applications.has_applied_beyond(voter, own_id)
                || !ctx.rules.hold(Rule::SuccessorHasApplied)
        };
        peers.best_voter(ctx, |voter| {
            peers.is_fit_now(ctx, voter) && is_better(voter) && can_help(voter)
        })
    }

    fn log_no_handover(&mut self, ctx: &AgentContext, application: &str) {
        let peers = &ctx.peers;
        let failed_as_leader = |voter| {
            peers.leader_failures.expected_backlog(voter).is_some()
                && !peers.applications.has_failure(voter)
        };
        if self.has_logged || self.better_voter_since.is_some() {
            return;
        }

        if let Some(tried) = ctx.node.best_voter_where(failed_as_leader) {
            self.has_logged = true;
            logging::warn!(
                application,
                "a required application does not follow the configuration, but this node remains the leader, \
                 because {} did no better when it led. To try it again: quorate applications --retry {}",
                ctx.state.name_of(tried),
                shell_operand(application)
            );
        }
    }
}
