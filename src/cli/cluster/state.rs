//! Reads the container `cluster-state` from the agent.

use crate::cli::client::{AgentRefusal, NetconfClient};
use crate::runtime::{clock, progress_line};
use crate::status::element::XmlElement;
use crate::status::state::ClusterStatus;
use anyhow::Context;
use quorate_model::state::operational::cluster::NAMESPACE;

/// Returns whether the files of this node have other models than those in force.
pub(in crate::cli) fn has_other_models(
    client: &mut NetconfClient,
    own: &ClusterStatus,
) -> anyhow::Result<bool> {
    let state = read(client, "member")?;
    let mut members = state.iter().flat_map(|state| state.all("member"));
    let member = members.find(|member| member.value("name") == own.member_name.as_deref());
    Ok(member.is_some_and(|member| member.value("offered-schema-id").is_some()))
}

/// Reads `cluster-state`, or only the child `part` of it if that is not empty. Returns `None` if
/// there is no such data.
pub(super) fn read(client: &mut NetconfClient, part: &str) -> anyhow::Result<Option<XmlElement>> {
    let reply = get(client, "cluster-state", part)?;
    Ok(reply.child("data").and_then(|data| data.all("cluster-state").next()).cloned())
}

/// Returns the cause of an alarm with this id, if the node has one.
pub(in crate::cli) fn alarm_cause(
    client: &mut NetconfClient,
    id: &str,
) -> anyhow::Result<Option<String>> {
    let Some(state) = read(client, "alarm")? else { return Ok(None) };
    let alarm = state.all("alarm").find(|alarm| alarm.value("id") == Some(id));
    Ok(alarm.and_then(|alarm| alarm.value("cause")).map(str::to_owned))
}

/// Returns a text such as "3 members" for the line of progress, or `None` if no member matches.
///
/// Without such a line, it asks the agent nothing. A user who may not read the members gets `None`.
pub(in crate::cli) fn count_members(
    client: &mut NetconfClient,
    matches: impl Fn(&XmlElement) -> bool,
) -> anyhow::Result<Option<String>> {
    if !progress_line::is_active() {
        return Ok(None);
    }

    let state = match read(client, "member") {
        Err(error) if error.is::<AgentRefusal>() => None,
        state => state?,
    };
    let members = state.iter().flat_map(|state| state.all("member"));
    Ok(match members.filter(|member| matches(member)).count() {
        0 => None,
        1 => Some("1 member".to_owned()),
        count => Some(format!("{count} members")),
    })
}

/// Reads the whole state.
pub(in crate::cli) fn status(client: &mut NetconfClient) -> anyhow::Result<ClusterStatus> {
    Ok(parsed(&read(client, "")?.context("the agent has no cluster-state")?))
}

/// Returns the state that the agent has just reported.
pub(super) fn parsed(state: &XmlElement) -> ClusterStatus {
    ClusterStatus::from_xml(state, clock::wall())
}

/// Reads the whole state as another member knows it.
pub(super) fn status_of_member(
    client: &mut NetconfClient,
    name: &str,
) -> anyhow::Result<ClusterStatus> {
    let reply = client.request(|writer| {
        writer.declare("qc", NAMESPACE).attribute("qc:member", name);
        writer.start("get").start("filter").attribute("type", "subtree");
        writer.start("cluster-state").default_namespace(NAMESPACE);
        writer.end("cluster-state").end("filter").end("get");
    })?;

    let state = reply.child("data").and_then(|data| data.child("cluster-state"));
    Ok(parsed(state.context("it has no cluster-state")?))
}

/// Returns the reply to a `<get>` of a container of the module quorate-cluster.
pub(super) fn get(
    client: &mut NetconfClient,
    container: &str,
    part: &str,
) -> anyhow::Result<XmlElement> {
    client.request(|writer| {
        writer.start("get").start("filter").attribute("type", "subtree");
        writer.start(container).default_namespace(NAMESPACE);
        if !part.is_empty() {
            writer.empty(part);
        }
        writer.end(container).end("filter").end("get");
    })
}
