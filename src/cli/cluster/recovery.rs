//! `quorate cluster takeover`, `rejoin` and `fall-back`: the commands for a member that has lost the others.

use super::state::status;
use super::{CommandOutput, LeafValues, call};
use crate::cli::client::{AgentRefusal, NetconfClient};
use crate::limits::{COMMAND_NOTICE_MS, COMMAND_WAIT_S};
use crate::runtime::clock;
use crate::status::element::XmlElement;
use crate::status::state::ClusterStatus;
use anyhow::Context;
use clap::Args;
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

/// The time between two requests to the agent.
const POLL: Duration = Duration::from_millis(20);

/// The message for a request without an answer, which the next start of the agent may carry out.
pub(in crate::cli) const MAY_BE_STORED: &str = "the outcome is unknown: if the agent has stored the request, its \
     next start carries it out. `quorate verify DIRECTORY` shows whether it has";

/// Continue with this node alone after a permanent loss of quorum.
///
/// This node becomes the only member, with everything in its log. Changes that only the lost members
/// had are missing. The members that are connected to this node rejoin it automatically. Without
/// --yes, the command only says what would happen. See `man quorate-lost-majority`.
#[derive(Debug, Args)]
pub(super) struct TakeoverArguments {
    /// A member that is lost. Name each member to which this node has no connection.
    #[arg(long, value_name = "NAME")]
    lost: Vec<String>,
    /// Take over. The lost members must be switched off.
    #[arg(long)]
    yes: bool,
}

impl TakeoverArguments {
    pub(super) fn run(
        &self,
        client: &mut NetconfClient,
        socket: &Path,
    ) -> anyhow::Result<CommandOutput> {
        let before = status(client)?;
        let leafs: Vec<_> = self.lost.iter().map(|name| ("lost", name.as_str())).collect();
        let reply = call_or_test(client, "take-over", leafs, self.yes)?;
        let name = before.member_name.as_deref().unwrap_or_default();
        let mut lines: Vec<String> =
            reply.all("warning").map(|it| format!("! {}", it.text())).collect();
        let connected: Vec<&str> = reply.all("connected").map(|it| it.text()).collect();
        let follow = !connected.is_empty();
        if self.yes {
            let after = await_restart(socket, &before, |state| state.leader.is_some())?;
            let revision = after.revision;
            lines.push(match follow {
                true => format!(
                    "{name} has taken over, at revision {revision}. These members join it by themselves, with their roles: {}",
                    connected.join(", ")
                ),
                false => format!("{name} is now the only member of the cluster, at revision {revision}."),
            });
            let next = match before.pair {
                Some(_) => "A second card joins by itself.",
                None => "To add a member: quorate cluster token",
            };
            lines.push(next.to_owned());
        } else {
            let revision = reply.value("revision").unwrap_or_default();
            lines.push(format!("{name} will go on alone, with revision {revision} and all later changes in its log."));
            if follow {
                let names = connected.join(", ");
                lines.push(format!("These members will join it again by themselves: {names}"));
            }
            let away = Vec::from_iter(
                self.lost.iter().map(String::as_str).filter(|it| !connected.contains(it)),
            );
            if !away.is_empty() {
                let lost = away.join(", ");
                lines.push(format!("Changes that only {lost} had will be missing. These members must not run: switch them off."));
            }
            lines.push(
                "Nothing has been changed yet. To take over, run the same command with --yes"
                    .to_owned(),
            );
        }
        Ok(CommandOutput {
            result: lines.join("\n") + "\n",
            status: u8::from(!self.yes),
            ..CommandOutput::default()
        })
    }
}

/// Discard this node's data, and join the other side of a split brain.
///
/// Use it if this node has seeds, and the alarm second-cluster or quarantined. The node saves its
/// configuration to a file first. Without --yes, the command only says what would happen. See
/// `man quorate-lost-majority`.
#[derive(Debug, Args)]
pub(super) struct RejoinArguments {
    /// Rejoin. All sessions of this node end.
    #[arg(long)]
    yes: bool,
}

impl RejoinArguments {
    pub(super) fn run(
        &self,
        client: &mut NetconfClient,
        socket: &Path,
    ) -> anyhow::Result<CommandOutput> {
        let before = status(client)?;
        let reply = call_or_test(client, "rejoin", Vec::new(), self.yes)?;

        let name = before.member_name.as_deref().unwrap_or_default();
        if !self.yes {
            let result = format!(
                "{name} will save its configuration to a file, with revision {} and all later changes \
                 in its log. It then gets the configuration of the other side.\n\
                 Nothing has been changed yet. To rejoin, run the same command with --yes\n",
                before.revision
            );
            return Ok(CommandOutput { result, status: 1, ..CommandOutput::default() });
        }

        let after = await_state(socket, |state| {
            if is_new_member(&before, state) { state.in_sync } else { state.boot != before.boot }
        })?;
        anyhow::ensure!(
            is_new_member(&before, &after),
            "the other side has not admitted {name}, so it keeps its data: its log says why"
        );

        let file = reply.value("file");
        let file = file.unwrap_or("the newest file discarded-*.xml of its data directory");
        let result = format!(
            "{name} has joined the other side, at revision {}.\n\
             Its former configuration is in {file}\n",
            after.revision
        );
        Ok(result.into())
    }
}

/// Calls an operation that the next start completes. Unless it `is_meant`, the agent only checks it.
fn call_or_test(
    client: &mut NetconfClient,
    operation: &'static str,
    mut leafs: LeafValues<'_>,
    is_meant: bool,
) -> anyhow::Result<XmlElement> {
    leafs.push(("test-only", if is_meant { "false" } else { "true" }));
    call(client, operation, leafs).map_err(|error| {
        let is_unknown = is_meant && !error.is::<AgentRefusal>();
        if is_unknown { error.context(MAY_BE_STORED) } else { error }
    })
}

/// Makes this member use an earlier revision.
pub(super) fn fall_back(client: &mut NetconfClient, revision: u64) -> anyhow::Result<String> {
    let reply = call(client, "fall-back", vec![("revision", &revision.to_string())])?;
    Ok(match reply.is_provisional {
        true => format!(
            "This node now uses revision {revision}, also after a restart. It requests the same from the \
             cluster as soon as there is a leader."
        ),
        false => format!("This node uses the configuration of revision {revision} already."),
    })
}

/// Waits until the agent runs with another lineage than `before`, and `is_ready` returns true.
pub(in crate::cli) fn await_restart(
    socket: &Path,
    before: &ClusterStatus,
    is_ready: impl Fn(&ClusterStatus) -> bool,
) -> anyhow::Result<ClusterStatus> {
    await_state(socket, |state| is_new_member(before, state) && is_ready(state))
}

fn is_new_member(before: &ClusterStatus, after: &ClusterStatus) -> bool {
    after.lineage != before.lineage || after.incarnation != before.incarnation
}

/// Waits until an agent that starts again has a state for which `is_done` returns true.
fn await_state(
    socket: &Path,
    is_done: impl Fn(&ClusterStatus) -> bool,
) -> anyhow::Result<ClusterStatus> {
    let mut notice_at = Some(clock::now().plus_ms(COMMAND_NOTICE_MS));
    wait_for("the agent has stopped, and completes this when it starts again: see its log", || {
        if notice_at.take_if(|at| clock::now() >= *at).is_some() {
            let notice =
                "The request is stored. Waiting for the agent: if it does not run, start it.";
            writeln!(std::io::stderr(), "{notice}")?;
        }
        let state = NetconfClient::connect(socket).and_then(|mut client| status(&mut client)).ok();
        Ok(state.filter(&is_done))
    })
}

/// Calls `poll` until it returns something. After `COMMAND_WAIT_S`, fails with this text.
pub(in crate::cli) fn wait_for<T>(
    failure: &'static str,
    mut poll: impl FnMut() -> anyhow::Result<Option<T>>,
) -> anyhow::Result<T> {
    let started = clock::now();
    while clock::now().ms_since(started) < COMMAND_WAIT_S * 1000 {
        if let Some(found) = poll()? {
            return Ok(found);
        }
        #[expect(clippy::disallowed_methods, reason = "a command has nothing else to do")]
        std::thread::sleep(POLL);
    }
    None.context(failure)
}
