//! `quorate cluster set` and `flip`, which give and take votes.

use super::{call, state};
use crate::cli::client::NetconfClient;
use crate::runtime::progress_line;
use crate::status::state::ClusterStatus;

pub(super) fn flip(client: &mut NetconfClient, site: &str, force: bool) -> anyhow::Result<String> {
    progress_line::step(&format!("Moving the votes to {site}"));
    if let Some(members) = state::count_members(client, |it| it.value("site") == Some(site))? {
        progress_line::step(&format!("Moving the votes to {members} of {site}"));
    }

    let mut input = vec![("to", site)];
    input.extend(force.then_some(("force", "true")));
    call(client, "flip", input)?;

    let state = state::status(client)?;
    let voters = state.members.iter().filter(|member| member.voting);
    let names = Vec::from_iter(voters.map(|member| &*member.name));
    let warning =
        if names.len() < 3 { " With fewer than three, none of them may fail." } else { "" };
    let forgets = match state.voting_site {
        Some(_) => "",
        None => {
            "\nSeeds that rejoin still get a vote. To end that, finish the upgrade and flip again."
        }
    };
    Ok(format!("The site {site} leads. Voters: {}.{warning}{forgets}", names.join(", ")))
}

/// Sets one role after the other. A wrong name changes nothing.
pub(super) fn set_roles(
    client: &mut NetconfClient,
    names: &[String],
    role: &str,
) -> anyhow::Result<String> {
    let ClusterStatus { members, voting_site, .. } = state::status(client)?;
    // The agent has the error for a wrong name.
    let (known, wrong): (Vec<_>, Vec<_>) =
        names.iter().partition(|name| members.iter().any(|it| it.name == **name));
    let mut done = Vec::new();
    for name in wrong.into_iter().chain(known) {
        match set_role(client, name, role) {
            Ok(line) => done.push(line),
            Err(error) if done.is_empty() => return Err(error),
            Err(error) => {
                return Err(
                    error.context(format!("{} But {name} has not got the role", done.join(" ")))
                );
            }
        }
    }

    if let Some(site) = voting_site
        && state::status(client)?.voting_site.is_none()
    {
        done.push(format!(
            "The cluster has forgotten the voting site {site}: until the next flip, only seeds rejoin as voters."
        ));
    }
    Ok(done.join("\n"))
}

fn set_role(client: &mut NetconfClient, name: &str, role: &str) -> anyhow::Result<String> {
    call(client, "set-role", vec![("name", name), ("role", role)])?;
    let votes = state::status(client)?.members.iter().any(|it| it.name == name && it.voting);
    Ok(match role {
        "voter" if !votes => format!("{name} gets its vote as soon as it has caught up."),
        _ => format!("{name} is a {role}."),
    })
}
