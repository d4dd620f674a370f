//! The lines below the table of members: the alarms of the agents, and tips.
//!
//! `CHECKS` contains one function for each topic. A tip contains a command only if a test has run
//! the command in this situation (`netconf-tests/cluster/advice.rs`).

use super::state::{
    AckDegradedStatus, BlockerStatus, ClusterStatus, ConfirmedCommitStatus, LockStatus,
    MemberStatus, WaitStatus,
};
use quorate_model::base::advice::{LISTEN_LINE, shell_operand};
use quorate_model::state::alarms::duration;
use quorate_protocols::shell::grammar::words::printable;
use std::collections::BTreeSet;
use std::fmt;

/// The effect of a problem on clients of this node. The worst severity determines the exit status
/// of `quorate cluster status`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Severity {
    /// Clients are not affected.
    Hint,
    /// Clients are served, but something needs attention.
    Degraded,
    /// Clients cannot change the configuration, or cannot even read it.
    NotServing,
}

/// A line of advice. A command that helps is printed on a line of its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Line {
    pub(super) severity: Severity,
    text: String,
    /// The advice on what to do, with the command.
    remedy: Option<String>,
    /// The id, the severity and the age of an alarm.
    label: Option<String>,
}

impl Line {
    pub(super) fn new(severity: Severity, text: impl Into<String>) -> Self {
        Self { severity, text: text.into(), remedy: None, label: None }
    }

    /// Adds what to do.
    pub(super) fn remedy(self, remedy: impl Into<String>) -> Self {
        Self { remedy: Some(remedy.into()), ..self }
    }

    /// Adds the details that follow the text in brackets.
    pub(super) fn label(self, label: String) -> Self {
        Self { label: Some(label), ..self }
    }

    /// Returns the text and the first step of the remedy, in one line.
    pub(super) fn summary(&self) -> String {
        let step = self.remedy.as_ref().and_then(|remedy| remedy.lines().next());
        step.map_or_else(|| self.text.clone(), |step| format!("{} {step}", self.text))
    }
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.severity == Severity::Hint { '-' } else { '!' };
        write!(f, "{sign} {}", self.text)?;
        self.label.iter().try_for_each(|label| write!(f, " [{label}]"))?;
        let mut steps = self.remedy.iter().flat_map(|remedy| remedy.lines());
        steps.try_for_each(|step| write!(f, "\n  {step}"))
    }
}

/// The readers of a line.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Readers {
    All,
    /// The line needs a shell on the member, or a NETCONF client. `show cluster` leaves it out.
    WithShell,
}

type Check = fn(&ClusterStatus) -> Vec<Line>;

/// All checks, in the order of their output.
const CHECKS: &[(Check, Readers)] = &[
    (super::alarms::lines, Readers::All),
    (super::alarms::lines_of_members, Readers::All),
    (waits, Readers::All),
    (former_members, Readers::WithShell),
    (locks, Readers::WithShell),
    (confirmed_commit, Readers::WithShell),
    (candidate_changes, Readers::All),
    (different_settings, Readers::All),
    (divided_votes, Readers::All),
    (learners, Readers::All),
    (late_acknowledgements, Readers::All),
    (first_steps, Readers::WithShell),
    (number_of_voters, Readers::WithShell),
    (where_to_ask, Readers::WithShell),
    (all_is_well, Readers::WithShell),
];

/// Returns the advice for this state.
pub(super) fn advice(state: &ClusterStatus) -> Vec<Line> {
    CHECKS.iter().flat_map(|(check, _)| check(state)).collect()
}

/// Returns the part of it that `show cluster` prints.
pub(super) fn advice_for_all(state: &ClusterStatus) -> Vec<Line> {
    let checks = CHECKS.iter().filter(|(_, readers)| *readers == Readers::All);
    checks.flat_map(|(check, _)| check(state)).collect()
}

fn voters(state: &ClusterStatus) -> impl Iterator<Item = &MemberStatus> {
    state.members.iter().filter(|member| member.voting)
}

fn is_leader(state: &ClusterStatus) -> bool {
    state.leader.is_some() && state.leader == state.member_name
}

fn since(blocker: &BlockerStatus) -> String {
    blocker.since.as_ref().map_or_else(String::new, |since| format!(" since {since}"))
}

fn waits(state: &ClusterStatus) -> Vec<Line> {
    let line = |WaitStatus { member, step, application }: &WaitStatus| {
        let what = match (&**step, application) {
            (_, Some(name)) => format!("the vote of the application {name} on {member}"),
            ("vote", None) => format!("the vote of {member}"),
            (step, None) => format!("{member} to {step} it"),
        };
        Line::new(Severity::Hint, format!("A commit waits for {what}."))
    };
    state.transactions.waiting_for.iter().map(line).collect()
}

/// Returns the tips about the node-local data of former members.
fn former_members(state: &ClusterStatus) -> Vec<Line> {
    let former = state.node_local.former_member.iter().map(|name| {
        let text =
            format!("The node-local data of {name} are kept for a node that joins with this name.");
        let may_forget =
            state.leader.is_some() && state.locks.is_empty() && state.confirmed_commit.is_none();
        let line = Line::new(Severity::Hint, text);
        if may_forget {
            line.remedy(format!(
                "To delete them: quorate cluster remove --forget {}",
                shell_operand(name)
            ))
        } else {
            line
        }
    });
    former.collect()
}

fn locks(state: &ClusterStatus) -> Vec<Line> {
    let line = |LockStatus { datastore, holder }: &LockStatus| {
        let text = format!("{holder} has locked {datastore}{}.", since(holder));
        let remedy = format!("To end it: <kill-session> with the session-id {}", holder.session_id);
        Line::new(Severity::Hint, text).remedy(remedy)
    };
    state.locks.iter().map(line).collect()
}

fn confirmed_commit(state: &ClusterStatus) -> Vec<Line> {
    let line = |commit: &ConfirmedCommitStatus| {
        let owner = &commit.owner;
        let left = commit.remaining_time.map(|seconds| format!(" {seconds} s are left."));
        let text = format!(
            "{owner} has a confirmed commit pending{}. Until it ends, others cannot change running.{}",
            since(owner),
            left.unwrap_or_default()
        );
        let remedy = if commit.persistent {
            "To undo it: <cancel-commit> with its persist-id. Root on the local socket learns it from \
             the reply to <cancel-commit/>".to_owned()
        } else {
            format!("To undo it: <kill-session> with the session-id {}", owner.session_id)
        };
        Line::new(Severity::Hint, text).remedy(remedy)
    };
    state.confirmed_commit.iter().map(line).collect()
}

/// Changes under a lock end with it, so only the lock is shown then.
fn candidate_changes(state: &ClusterStatus) -> Vec<Line> {
    let is_locked = state.locks.iter().any(|lock| lock.datastore == "candidate");
    let Some(changes) = state.candidate_changes.as_ref().filter(|_| !is_locked) else {
        return Vec::new();
    };

    let editor = changes.editor.as_ref().map_or("a session".to_owned(), ToString::to_string);
    let age = changes.age.map(|seconds| duration(seconds.max(1).saturating_mul(1000)));
    let mut text = format!("The candidate has changes from {}", printable(&editor));
    text.extend(age.map(|age| format!(", made {age} ago")));
    if changes.sessions > Some(1) {
        text += ", and from later sessions";
    }
    if let Some(member) = &changes.local_member {
        text += &format!(". Only {} shows those of its node-local data", printable(member));
    }
    text += ". Until they are committed, nobody can lock the candidate.";

    let remedy = "To remove them, send <discard-changes>, or run: quorate cluster discard-changes";
    vec![Line::new(Severity::Hint, text).remedy(remedy.to_owned())]
}

fn different_settings(state: &ClusterStatus) -> Vec<Line> {
    let line = |MemberStatus { name, different_settings, .. }: &MemberStatus| {
        let settings = printable(different_settings.as_ref()?);
        let text = format!(
            "Clients could notice a failover to {name}, whose settings differ: {settings}."
        );
        Some(Line::new(Severity::Hint, text))
    };
    state.members.iter().filter_map(line).collect()
}

/// Voters at three sites are a design, but those at two are usually the rest of a flip.
fn divided_votes(state: &ClusterStatus) -> Vec<Line> {
    let sites = BTreeSet::from_iter(voters(state).map(|member| member.site.as_deref()));
    let [Some(one), Some(other)] = *Vec::from_iter(sites) else { return Vec::new() };
    if state.is_pair() || voters(state).any(|member| member.witness) {
        return Vec::new();
    }

    let text = format!("Both {one} and {other} have voters. If a flip was interrupted, repeat it.");
    vec![Line::new(Severity::Hint, text)]
}

fn learners(state: &ClusterStatus) -> Vec<Line> {
    // The alarms of a pair say why a card has no vote.
    if state.is_pair() {
        return Vec::new();
    }
    let waits = |member: &&MemberStatus| member.active && !member.voting && !member.stays_learner;
    let line = |member: &MemberStatus| {
        format!("{} has no vote yet. It gets one when it has caught up.", member.name)
    };
    let mut lines: Vec<String> = state.members.iter().filter(waits).map(line).collect();
    if !state.outgoing_voters.is_empty() {
        let names = state.outgoing_voters.join(", ");
        lines.push(format!(
            "The set of voters is changing. Until that is complete, changes also need a majority \
             of the previous voters: {names}."
        ));
    }
    lines.into_iter().map(|text| Line::new(Severity::Hint, text)).collect()
}

fn late_acknowledgements(state: &ClusterStatus) -> Vec<Line> {
    let AckDegradedStatus { count, last: Some(last), missing } = &state.ack_degraded else {
        return Vec::new();
    };
    let without =
        if missing.is_empty() { String::new() } else { format!(" without {}", missing.join(", ")) };
    let text = format!(
        "Changes that were answered with ok before every member had them: {count} since the start, \
         the last one{without} at {last}."
    );
    vec![Line::new(Severity::Hint, text)]
}

fn first_steps(state: &ClusterStatus) -> Vec<Line> {
    if state.cluster_name.is_some() || state.phase != "ready" {
        return Vec::new();
    }
    let first = match state.own_address() {
        Some(_) => String::new(),
        None => format!("{LISTEN_LINE}, restart it, and run "),
    };
    let text = format!("To let other nodes join: {first}quorate cluster init --name NAME");
    vec![Line::new(Severity::Hint, text)]
}

fn number_of_voters(state: &ClusterStatus) -> Vec<Line> {
    let text = match voters(state).count() {
        2 if state.leader.is_some() && state.pair.is_none() => {
            "With two voters, the configuration cannot be changed if one of them fails. A witness \
             on any small machine prevents that (leads = false). To add a third one: quorate cluster token"
                .to_owned()
        }
        even if even > 2 && even % 2 == 0 => {
            format!("{even} voters tolerate no more failures than {}.", even - 1)
        }
        _ => return Vec::new(),
    };
    vec![Line::new(Severity::Hint, text)]
}

fn where_to_ask(state: &ClusterStatus) -> Vec<Line> {
    let others = state.members.len() > 1;
    let line = |leader: &String| {
        let text = format!(
            "The leader knows the progress of all members. To see it, run this command on \
             {leader}."
        );
        Line::new(Severity::Hint, text)
    };
    let is_other = |leader: &&String| others && state.member_name.as_ref() != Some(*leader);
    state.leader.iter().filter(is_other).map(line).collect()
}

/// Reports that all is well, unless another check has found a problem.
fn all_is_well(state: &ClusterStatus) -> Vec<Line> {
    let voters = voters(state).count();
    let mut others = CHECKS.iter().take(CHECKS.len() - 1).flat_map(|(check, _)| check(state));
    let is_healthy = others.all(|line| line.severity == Severity::Hint);
    if !is_healthy || voters < 2 || !is_leader(state) {
        return Vec::new();
    }
    let tolerated = match (voters - 1) / 2 {
        _ if state.policy == "fully-synchronous" => {
            "none may fail, because the policy is fully-synchronous".to_owned()
        }
        // The heading says whether a failover is possible.
        0 if state.is_pair() => return Vec::new(),
        0 => "none may fail".to_owned(),
        // The leader learns of a broken link between the others only after a while.
        1 => "one may fail, if the others reach each other".to_owned(),
        more => format!("{more} may fail, if the others reach each other"),
    };
    let text = format!("All {voters} voters are connected to the leader: {tolerated}.");
    vec![Line::new(Severity::Hint, text)]
}
