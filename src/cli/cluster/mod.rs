//! `quorate cluster`: shows and changes the cluster. The commands are clients of
//! `yang/quorate-cluster.yang`.

pub(super) mod applications;
mod help;
mod history;
mod host_keys;
mod local;
mod pair;
mod planned_stop;
mod recovery;
mod roles;
mod rollback;
pub(super) mod state;
mod status;
mod upgrade;

pub(super) use self::planned_stop::check_planned_stop;
pub(super) use self::recovery::{MAY_BE_STORED, await_restart, wait_for};
use super::client::{AgentStuck, NetconfClient};
use crate::daemon::configuration::DEFAULT_SOCKET;
use crate::runtime::progress_line::ProgressLine;
use crate::status::element::XmlElement;
use crate::status::state::ClusterStatus;
use crate::status::text::{NOT_SERVING, why_not_serving};
use anyhow::Context;
use clap::builder::PossibleValuesParser;
use clap::{Args, Subcommand};
use quorate_model::base::advice::{shell_operand, shell_word};
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::limits::{JOIN_TOKEN_DEFAULT_S, JOIN_TOKEN_MAX_S};
use quorate_model::state::operational::cluster::NAMESPACE;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// Show and change the cluster.
#[derive(Debug, Args)]
#[command(after_long_help = help::AFTER_HELP)]
pub(super) struct ClusterArguments {
    /// The agent's local socket.
    #[arg(
        long,
        global = true,
        value_name = "PATH",
        env = "QUORATE_UNIX",
        hide_env_values = true,
        display_order = 100,
        default_value = DEFAULT_SOCKET
    )]
    socket: PathBuf,

    #[command(subcommand)]
    command: ClusterCommand,
}

#[derive(Debug, Subcommand)]
enum ClusterCommand {
    /// Create a cluster on this node, so that other nodes can join.
    ///
    /// Run this once, on the first node. The node keeps its configuration. All other nodes join
    /// with a token. A pair needs it only in a new chassis whose other slot is empty.
    Init {
        /// The name of the cluster. It consists of letters, digits, `.`, `_` and `-`.
        #[arg(long)]
        name: String,
        /// The address and port where other members reach this node. The default comes from its
        /// configuration file.
        #[arg(long, value_name = "HOST:PORT")]
        address: Option<String>,
    },
    /// Create a token that lets one node join.
    ///
    /// The token is printed on standard output, and the command for the new node on standard error.
    /// Keep the token secret until it is used or has expired: with it, anyone can become a member
    /// and read all data.
    Token {
        /// The time for which the token is valid: a number of seconds, or a number with s, m or h.
        #[arg(long, value_name = "TIME", default_value = "10m", value_parser = seconds)]
        valid_for: u32,
        /// The role of the node. The default is voter.
        #[arg(long, value_parser = ["voter", "learner"])]
        role: Option<String>,
    },
    /// Show the state of the cluster, and advice if something is wrong.
    ///
    /// The exit status is 0 if all is well. It is 4 if this node serves clients, but something
    /// needs attention. It is 5 if clients of this node cannot change the configuration, or cannot
    /// even read it, or may lose their changes, or if the agent hangs.
    Status {
        /// Print the complete state as JSON.
        #[arg(long)]
        json: bool,
    },
    /// Remove a member from the cluster.
    ///
    /// The member need not be running, but a majority of the other voters must be. It can join
    /// again only with a new token, unless it has seeds.
    Remove {
        /// The name of the member, as shown by `status`.
        #[arg(value_name = "NAME")]
        member: String,
        /// Also delete its node-local data. Otherwise, the next node with this name gets them.
        #[arg(long)]
        forget: bool,
    },
    /// Replace a member whose machine or disk is gone.
    ///
    /// Run this on the leader, because it knows which members run. It removes the member and creates
    /// a token for the node that takes its place. It prints the same as `token`.
    Replace {
        /// The name of the member, as shown by `status`.
        #[arg(value_name = "NAME")]
        member: String,
    },
    /// Remove this node from the cluster.
    Leave,
    /// Transfer leadership to another member, for example before you stop the leader.
    TransferLeadership {
        /// The new leader. The default is this node or, if it already leads, the voter that is best
        /// able to serve.
        #[arg(long, value_name = "NAME")]
        to: Option<String>,
    },
    /// Set the policy of the cluster: which members must have a change before the client gets ok.
    ///
    /// synchronous: every member that answers reads has the change. This is the default.
    ///
    /// majority: a majority of the voters has the change. The other members get it a moment later.
    ///
    /// fully-synchronous: every member has agreed to the change and has it. While a member is not
    /// connected, the configuration cannot be changed. If a member fails during a change, the client
    /// gets ok after 2 s, because the change is committed; `status` counts these cases.
    Policy {
        /// The new policy.
        #[arg(value_parser = PossibleValuesParser::new(Policy::ALL.map(Policy::name)))]
        preset: String,
    },
    /// Enable the new version's formats, after all members have been upgraded.
    ///
    /// Before this command, each member can go back to the earlier version. After it, none can. If
    /// some members do not support the new formats yet, the command is refused.
    ///
    /// If all connected members have new YANG modules, the cluster also switches to them without
    /// waiting for the others.
    FinishUpgrade,
    /// Switch to the new YANG modules that all connected members have in their files.
    ///
    /// The switch ends all sessions. It does not wait for locks, or for unreachable members. It is
    /// refused if configuration would be lost; `status` then names the paths.
    SwitchModels {
        /// Remove the configuration that does not fit, and save it to a file.
        #[arg(long)]
        accept_loss: bool,
    },
    /// Show the SSH host keys of the cluster, or give all members the same ones.
    HostKeys(host_keys::HostKeyArguments),
    /// Replace the key that signs the cookies of the web page. All its users must sign in again.
    ///
    /// Use it if a backup or a copy of a data directory has leaked. It also works on a
    /// single node.
    ReplaceCookieKey,
    /// Remove all changes from the shared candidate.
    ///
    /// Use it if a client has left changes there, so that nobody can lock the candidate.
    DiscardChanges,
    /// End the remote sessions, streams and cookies of a user, on all members.
    ///
    /// Use it after you have deleted a user in RADIUS or in an application. It does not prevent new logins.
    EndLogins {
        /// The user's login name.
        user: String,
    },
    /// Set the role of members.
    ///
    /// A learner has all data, answers reads and accepts changes, but never votes or leads. So it does
    /// not count for the majority. With the role voter, it gets its vote when it has caught up.
    Set {
        /// The names of the members, as shown by `status`.
        #[arg(value_name = "NAME", required = true)]
        members: Vec<String>,
        /// The new role.
        #[arg(long, value_parser = ["voter", "learner"])]
        role: String,
    },
    /// Move the votes and the leadership to a site, while clients keep writing.
    ///
    /// Its members must be reachable and caught up, run the required applications, and be able to hold
    /// the virtual IP. The other members become learners. Repeat the command if it is interrupted.
    /// If the voters are lost, use `takeover` instead.
    Flip {
        /// The site, as in the setting cluster.site of its members.
        #[arg(long, value_name = "SITE")]
        to: String,
        /// Flip even if the site lacks the virtual IP, a required application, or what the leader has applied.
        #[arg(long)]
        force: bool,
    },
    /// Refuse configuration changes on all members, or accept them again.
    ///
    /// Reads, locks, the candidate, `rollback` and the commands for members still work.
    ReadOnly {
        /// The new state.
        #[arg(value_parser = ["on", "off"])]
        switch: String,
    },
    Takeover(recovery::TakeoverArguments),
    Rejoin(recovery::RejoinArguments),
    TestFence(pair::TestFenceArguments),
    /// End the alarm of a card that has started without its partner.
    ///
    /// The alarm `lone-start` says that the last changes of the partner may be missing. Check the
    /// configuration first.
    AcceptLoneStart,
    /// Let this node use an earlier revision, because a change has cut it off from the others.
    ///
    /// This works only without a leader. The applications of this node get the revision at once. When
    /// there is a leader again, the node requests the same change from the cluster. If others have
    /// changed the same data in the meantime, it gives up. See `man quorate-separated`.
    FallBack {
        /// The revision, as shown by `history`.
        #[arg(long, value_name = "REVISION")]
        to: u64,
    },
    Layout(local::LayoutArguments),
    Local(local::LocalArguments),
    Outcome(OutcomeArguments),
    /// List the last commits, newest first.
    History {
        /// The maximum number of commits.
        #[arg(long, value_name = "COUNT", default_value_t = 20)]
        limit: usize,
        /// Print the list as JSON.
        #[arg(long)]
        json: bool,
    },
    Rollback(rollback::RollbackArguments),
}

/// Show the outcome of a transaction whose reply was lost.
///
/// Name the transaction by the ID in the error message or in the history, or by session and
/// message-id, or by the transaction-id that the client has chosen.
#[derive(Debug, Args)]
struct OutcomeArguments {
    /// The ID that the cluster has assigned to the transaction.
    #[arg(
        value_name = "ID",
        required_unless_present_any = ["session_id", "client_transaction_id"],
        conflicts_with_all = ["session_id", "client_transaction_id"]
    )]
    transaction_id: Option<String>,
    /// The session of the request.
    #[arg(
        long,
        value_name = "NUMBER",
        requires = "message_id",
        conflicts_with = "client_transaction_id"
    )]
    session_id: Option<u32>,
    /// The message-id of the request.
    #[arg(long, value_name = "TEXT", requires = "session_id")]
    message_id: Option<String>,
    /// The transaction-id that the client has chosen.
    #[arg(long, value_name = "TEXT")]
    client_transaction_id: Option<String>,
}

/// The leafs of a request, with their names.
type LeafValues<'a> = Vec<(&'static str, &'a str)>;

/// The output of a command.
#[derive(Default)]
struct CommandOutput {
    /// Printed on standard output.
    result: String,
    /// Printed on standard error, because scripts do not need it.
    note: String,
    /// The exit status.
    status: u8,
}

impl From<String> for CommandOutput {
    fn from(result: String) -> Self {
        Self { result, ..Self::default() }
    }
}

impl ClusterArguments {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let is_status = matches!(self.command, ClusterCommand::Status { .. });
        match self.run_in_session() {
            // For the status, this is a result: the node serves no clients.
            Err(error) if is_status && error.is::<AgentStuck>() => {
                super::report(&error);
                Ok(ExitCode::from(NOT_SERVING))
            }
            result => result,
        }
    }

    fn run_in_session(self) -> anyhow::Result<ExitCode> {
        let can_take_long = matches!(
            self.command,
            ClusterCommand::Flip { .. }
                | ClusterCommand::SwitchModels { .. }
                | ClusterCommand::FinishUpgrade
        );
        let progress = can_take_long.then(|| ProgressLine::start("Connecting to the agent"));
        let mut client = NetconfClient::connect(&self.socket)?;
        let CommandOutput { result, note, status } =
            carry_out(&mut client, &self.socket, self.command)?;
        drop(progress);

        io::stdout().write_all(result.as_bytes())?;
        io::stderr().write_all(note.as_bytes())?;
        // The result has been received, so an error does not matter. A node that was removed stops
        // before it answers this request.
        drop(client.close());
        Ok(ExitCode::from(status))
    }
}

/// Returns the reason why clients of this node cannot change the configuration, if there is one.
pub(super) fn why_no_changes(client: &mut NetconfClient) -> anyhow::Result<Option<String>> {
    Ok(why_not_serving(&state::status(client)?))
}

/// Returns whether only recovery sessions can open, because the access rules need repair.
pub(super) fn rules_need_repair(client: &mut NetconfClient) -> anyhow::Result<bool> {
    let state = state::read(client, "access-control")?;
    let access_control = state.and_then(|state| state::parsed(&state).access_control);
    Ok(access_control.as_deref() == Some("needs-repair"))
}

fn carry_out(
    client: &mut NetconfClient,
    socket: &Path,
    command: ClusterCommand,
) -> anyhow::Result<CommandOutput> {
    let line = match command {
        ClusterCommand::Status { json } => {
            let (result, status) = status::text(client, socket, json)?;
            return Ok(CommandOutput { result, status, ..CommandOutput::default() });
        }
        ClusterCommand::History { limit, json } => {
            return Ok(history::text(client, limit, json)?.into());
        }
        ClusterCommand::Token { valid_for, role } => {
            return token(client, valid_for, role.as_deref());
        }
        ClusterCommand::Init { name, address } => {
            let mut leafs = vec![("name", name.as_str())];
            leafs.extend(address.as_deref().map(|address| ("address", address)));
            call(client, "cluster-init", leafs)?;
            format!(
                "Founded the cluster {name}. To let a node join: quorate cluster token\n\
                 A node with seeds joins by itself."
            )
        }
        ClusterCommand::Remove { member, forget } => remove(client, &member, forget)?,
        ClusterCommand::Layout(arguments) => return Ok(arguments.run(client)?.into()),
        ClusterCommand::Local(arguments) => return arguments.run(client),
        ClusterCommand::Replace { member } => return replace(client, &member),
        ClusterCommand::Leave => {
            call(client, "remove-member", Vec::new())?;
            "Removed this node from the cluster. To join again, it needs a new token, unless it has seeds.".to_owned()
        }
        ClusterCommand::TransferLeadership { to } => {
            let to = to.as_deref().map(|to| ("to", to));
            call(client, "transfer-leadership", to.into_iter().collect())?;
            let leader = state::read(client, "leader")?;
            let leader = leader.as_ref().and_then(|state| state.value("leader"));
            format!("{} is the leader now.", leader.unwrap_or("Another member"))
        }
        ClusterCommand::Policy { preset } => {
            call(client, "set-policy", vec![("policy", &preset)])?;
            format!("The policy is now {preset}.")
        }
        ClusterCommand::FinishUpgrade => upgrade::finish(client, socket)?,
        ClusterCommand::SwitchModels { accept_loss } => {
            upgrade::switch_models(client, socket, accept_loss)?
        }
        ClusterCommand::HostKeys(arguments) => arguments.run(client)?,
        ClusterCommand::EndLogins { user } => {
            call(client, "end-logins", vec![("user", &user)])?;
            format!("Ended the logins of {user}, if there were any.")
        }
        ClusterCommand::DiscardChanges => discard_changes(client)?,
        ClusterCommand::ReplaceCookieKey => {
            call(client, "replace-cookie-key", Vec::new())?;
            "Replaced the key for cookies. All users of the web page must sign in again.".to_owned()
        }
        ClusterCommand::Set { members, role } => roles::set_roles(client, &members, &role)?,
        ClusterCommand::Flip { to, force } => roles::flip(client, &to, force)?,
        ClusterCommand::ReadOnly { switch } => set_read_only(client, switch == "on")?,
        ClusterCommand::Takeover(arguments) => return arguments.run(client, socket),
        ClusterCommand::Rejoin(arguments) => return arguments.run(client, socket),
        ClusterCommand::TestFence(arguments) => return arguments.run(client),
        ClusterCommand::AcceptLoneStart => {
            call(client, "accept-lone-start", Vec::new())?;
            "The alarm lone-start has ended, if this card had it.".to_owned()
        }
        ClusterCommand::FallBack { to } => recovery::fall_back(client, to)?,
        ClusterCommand::Outcome(arguments) => arguments.send_request(client)?,
        ClusterCommand::Rollback(arguments) => arguments.run(client)?,
    };
    Ok((line + "\n").into())
}

fn discard_changes(client: &mut NetconfClient) -> anyhow::Result<String> {
    client.request(|writer| {
        writer.start("discard-changes");
        writer.end("discard-changes");
    })?;
    Ok("The candidate has no changes.".to_owned())
}

impl OutcomeArguments {
    fn send_request(&self, client: &mut NetconfClient) -> anyhow::Result<String> {
        let session_id = self.session_id.map(|id| id.to_string());
        let leafs = [
            ("transaction-id", &self.transaction_id),
            ("session-id", &session_id),
            ("message-id", &self.message_id),
            ("client-transaction-id", &self.client_transaction_id),
        ];
        let given = |(name, value): (&'static str, &'_ Option<String>)| {
            value.clone().map(|value| (name, value))
        };
        let leafs: Vec<_> = leafs.into_iter().filter_map(given).collect();
        let leafs = leafs.iter().map(|(name, value)| (*name, value.as_str())).collect();
        let reply = call(client, "get-outcome", leafs)?;
        Ok(outcome(reply.value("outcome").unwrap_or_default(), reply.get("revision")))
    }
}

fn outcome(outcome: &str, revision: Option<u64>) -> String {
    match (outcome, revision) {
        ("committed", Some(revision)) => format!("committed as revision {revision}"),
        ("open", _) => "open: the transaction is not decided yet, ask again later".to_owned(),
        ("never-or-forgotten", _) => {
            "never or forgotten: the transaction had no effect, or is too old to be known"
                .to_owned()
        }
        ("open-or-never", _) => {
            "open or never: this member does not know such a commit, ask again later or ask the \
             leader"
                .to_owned()
        }
        (other, _) => other.to_owned(),
    }
}

fn set_read_only(client: &mut NetconfClient, is_on: bool) -> anyhow::Result<String> {
    call(client, "set-read-only", vec![("read-only", &is_on.to_string())])?;
    let verb = if is_on { "refuses" } else { "accepts" };
    Ok(format!("The cluster {verb} changes of the configuration."))
}

/// Removes a member. With `forget`, also deletes its node-local data, even if it was removed earlier.
fn remove(client: &mut NetconfClient, name: &str, forget: bool) -> anyhow::Result<String> {
    let mut lines = Vec::new();
    let before = state::status(client)?;
    let is_own = before.member_name.as_deref() == Some(name);
    anyhow::ensure!(
        !(forget && is_own),
        "this node stops when it is removed: run the command on another member"
    );
    if !(forget && before.node_local.keeps(name)) {
        call(client, "remove-member", vec![("name", name)])?;
        lines.push(format!("Removed {name} from the cluster."));
    }
    if forget && state::status(client)?.node_local.keeps(name) {
        let forgotten = call(client, "forget-member", vec![("name", name)]);
        forgotten.with_context(|| {
            format!("{name} is removed, but its node-local data are still there")
        })?;
        lines.push(format!("Deleted the node-local data of {name}."));
    }
    Ok(lines.join("\n"))
}

/// Removes a member that does not run any more, and creates a token for its successor.
fn replace(client: &mut NetconfClient, name: &str) -> anyhow::Result<CommandOutput> {
    let ClusterStatus { members, leader, member_name, .. } = state::status(client)?;
    if let Some(leader) = leader.filter(|leader| Some(leader) != member_name.as_ref()) {
        anyhow::bail!(
            "run this command on the leader, {leader}: it knows whether {name} still runs"
        );
    }
    let member = members.iter().find(|member| member.name == name).with_context(|| {
        format!("there is no member {name}. To let a node join: quorate cluster token")
    })?;
    anyhow::ensure!(
        !member.connected && member.refused.is_none() && member.broken_links.is_empty(),
        "{name} is still running. To remove it anyway: quorate cluster remove {}",
        shell_operand(name)
    );
    call(client, "remove-member", vec![("name", name)])?;
    let output = token(client, JOIN_TOKEN_DEFAULT_S, None)?;
    let note = format!("Removed {name} from the cluster. {}", output.note);
    Ok(CommandOutput { note, ..output })
}

/// Creates a token, and describes how to use it.
fn token(
    client: &mut NetconfClient,
    valid_for_s: u32,
    role: Option<&str>,
) -> anyhow::Result<CommandOutput> {
    let text = valid_for_s.to_string();
    let leafs = [("valid-for", text.as_str())].into_iter().chain(role.map(|it| ("role", it)));
    let reply = call(client, "create-join-token", leafs.collect())?;
    let token = reply.value("token").context("the agent did not return a token")?;
    let state = state::read(client, "")?.map(|state| state::parsed(&state));
    let member = state.as_ref().and_then(ClusterStatus::own_address).unwrap_or("HOST:PORT");
    let member = shell_word(member);
    let note = format!(
        "This token lets one node join within {}. The node needs the same YANG models, and the \
         line `listen = \"0.0.0.0:8830\"` under [cluster] in its configuration file. Run there:\n  \
         \
         quorate run --config /etc/quorate/quorate.toml --join {member} --token {token}\n",
        time(valid_for_s)
    );
    Ok(CommandOutput { result: format!("{token}\n"), note, ..CommandOutput::default() })
}

/// Calls an operation of the module quorate-cluster.
pub(super) fn call(
    client: &mut NetconfClient,
    operation: &str,
    leafs: LeafValues<'_>,
) -> anyhow::Result<XmlElement> {
    client.request(|writer| {
        writer.start(operation).default_namespace(NAMESPACE);
        for (name, value) in leafs {
            writer.leaf(name, value);
        }
        writer.end(operation);
    })
}

/// The units of time, the longest first.
const UNITS: [(u32, &str, &str); 3] =
    [(3600, "h", "hour"), (60, "m", "minute"), (1, "s", "second")];

/// Parses the time for which a token is valid.
fn seconds(text: &str) -> Result<u32, String> {
    let unit = UNITS.iter().find_map(|(unit, sign, _)| Some((text.strip_suffix(sign)?, *unit)));
    let (count, unit) = unit.unwrap_or((text, 1));
    let seconds = count.parse().ok().and_then(|count: u32| count.checked_mul(unit));
    let allowed = seconds.filter(|seconds| (1..=JOIN_TOKEN_MAX_S).contains(seconds));
    allowed.ok_or_else(|| {
        format!("not a time between 1s and {}h, such as 90s, 10m or 2h", JOIN_TOKEN_MAX_S / 3600)
    })
}

/// Returns a time as text, in the longest unit that gives a whole number.
fn time(seconds: u32) -> String {
    let unit = UNITS.iter().find(|(unit, ..)| seconds.is_multiple_of(*unit));
    let (unit, _, name) = unit.unwrap_or(&(1, "s", "second"));
    match seconds / unit {
        1 => format!("one {name}"),
        count => format!("{count} {name}s"),
    }
}

#[cfg(test)]
mod tests {
    use super::{outcome, seconds, time};
    use quorate_model::base::limits::JOIN_TOKEN_DEFAULT_S;

    #[test]
    fn times_are_parsed_and_printed() {
        for (text, expected, printed) in [
            ("10m", JOIN_TOKEN_DEFAULT_S, "10 minutes"),
            ("600", 600, "10 minutes"),
            ("90s", 90, "90 seconds"),
            ("1h", 3600, "one hour"),
            ("24h", 86_400, "24 hours"),
            ("1", 1, "one second"),
        ] {
            assert_eq!(seconds(text), Ok(expected), "{text}");
            assert_eq!(time(expected), printed);
        }
        for text in ["", "0", "m", "-1m", "1d", "10 m", "1441m", "99999999h"] {
            assert!(seconds(text).is_err(), "{text}");
        }
    }

    #[test]
    fn outcomes_are_explained() {
        assert_eq!(outcome("committed", Some(7)), "committed as revision 7");
        for word in ["open", "never-or-forgotten", "open-or-never"] {
            let explained = format!("{}: ", word.replace('-', " "));
            assert!(outcome(word, None).starts_with(&explained), "{word}");
        }
    }
}
