//! `quorate cluster layout` and `quorate cluster local`: the data that each member has for itself.

use super::state;
use super::{CommandOutput, call};
use crate::cli::client::NetconfClient;
use crate::cli::file::read_text;
use crate::status::state::ClusterStatus;
use clap::{Args, Subcommand};
use quorate_model::base::BASE_NAMESPACE;
use quorate_model::base::advice::{shell_flag, shell_operand};
use quorate_model::request::export_mark::{ExportMarks, marked_member};
use quorate_model::state::operational::cluster::NAMESPACE;
use quorate_model::xml::Writer;
use quorate_protocols::shell::grammar::words::{printable, printable_xml};
use std::path::{Path, PathBuf};

/// Show or change which data are node-local.
///
/// All data are shared, unless the layout makes them node-local. Node-local data are stored on all
/// members, too, but each member sees and uses only its own. The longest matching path decides. The
/// layout can change only while all members are connected.
#[derive(Debug, Args)]
pub(super) struct LayoutArguments {
    #[command(subcommand)]
    change: Option<LayoutCommand>,
}

#[derive(Debug, Subcommand)]
enum LayoutCommand {
    /// Make data node-local. Each member starts with the data that were shared until now.
    Local(PathArguments),
    /// Make data shared. They must be equal on all members.
    Shared(PathArguments),
}

#[derive(Debug, Args)]
struct PathArguments {
    /// Paths without keys, such as /ietf-system:system/hostname. The path / stands for everything.
    #[arg(value_name = "PATH", required = true)]
    paths: Vec<String>,
    /// Paths below them that get the opposite kind.
    #[arg(long, value_name = "PATH", num_args = 1..)]
    except: Vec<String>,
}

/// Show or change the node-local data of a member.
///
/// This works on any member, even for an unreachable member. On a member that has no leader, --edit changes
/// the data of this member provisionally: its applications use them at once, and the change is proposed as
/// soon as there is a leader.
#[derive(Debug, Args)]
pub(super) struct LocalArguments {
    /// The name of the member. The default is this node.
    #[arg(value_name = "NAME")]
    member: Option<String>,
    /// Merge this XML or JSON file into the data, like <edit-config>. Use - for the standard input.
    #[arg(long, value_name = "FILE")]
    edit: Option<PathBuf>,
}

impl LayoutArguments {
    pub(super) fn run(&self, client: &mut NetconfClient) -> anyhow::Result<String> {
        if let Some(change) = &self.change {
            let (PathArguments { paths, except }, [kind, opposite]) = match change {
                LayoutCommand::Local(paths) => (paths, ["local", "shared"]),
                LayoutCommand::Shared(paths) => (paths, ["shared", "local"]),
            };
            let except = except.iter().map(|path| (opposite, &**path));
            call(
                client,
                "set-layout",
                paths.iter().map(|path| (kind, &**path)).chain(except).collect(),
            )?;
        }
        Ok(state::status(client)?.node_local.layout())
    }
}

impl LocalArguments {
    pub(super) fn run(&self, client: &mut NetconfClient) -> anyhow::Result<CommandOutput> {
        let state = state::status(client)?;
        let member =
            self.member.as_deref().filter(|name| Some(*name) != state.member_name.as_deref());
        let name = member.or(state.member_name.as_deref()).unwrap_or_default();
        let scope = |writer: &mut Writer<'_>| {
            writer.declare("qc", NAMESPACE).attribute("qc:scope", "local");
            member.inspect(|name| {
                writer.attribute("qc:member", name);
            });
        };
        let Some(file) = &self.edit else {
            let (_, reply) = client.request_with_text(|writer| {
                scope(writer);
                writer
                    .start("get-config")
                    .start("source")
                    .empty("running")
                    .end("source")
                    .end("get-config");
            })?;
            let is_provisional = member.is_none() && state.node_local.provisional;
            let note = if is_provisional { "These data are provisional.\n" } else { "" }.to_owned();
            return Ok(CommandOutput {
                result: as_document(&String::from_utf8_lossy(&reply), name),
                note,
                status: 0,
            });
        };
        let text = read_text(file)?;
        if self.member.is_none() {
            check_owner(&state, &text, file)?;
        }

        let reply = client.request(|writer| {
            scope(writer);
            writer.start("edit-config").start("target").empty("running").end("target");
            writer.start("config").attribute("qc:file", &printable(&file.to_string_lossy()));
            writer.text(&text).end("config");
            writer.end("edit-config");
        })?;
        let mut text = match reply.is_provisional {
            true => format!(
                "Changed the node-local data of {name} provisionally, because there is no leader.\n\
                 The change is proposed as soon as there is one. See: quorate cluster status\n"
            ),
            false => format!("Changed the node-local data of {name}.\n"),
        };
        text.extend(reply.warnings().map(|warning| format!("{warning}\n")));
        Ok(text.into())
    }
}

/// Checks that a file for this member does not name another one.
fn check_owner(state: &ClusterStatus, text: &str, file: &Path) -> anyhow::Result<()> {
    let Some(owner) = marked_member(text) else { return Ok(()) };
    let is_known = state.members.iter().any(|member| member.name == owner)
        || state.node_local.former_member.contains(&owner);

    anyhow::ensure!(
        !is_known || state.member_name.as_ref() == Some(&owner),
        "this file has the node-local data of {owner}. Name the member that gets them: \
         quorate cluster local {} {}",
        shell_flag("--edit", &file.to_string_lossy()),
        shell_operand(&owner)
    );
    Ok(())
}

/// Returns the data in a reply as a file for `--edit`, with one element in each line.
fn as_document(reply: &str, member: &str) -> String {
    let data = reply.split_once("<data>").and_then(|(_, rest)| rest.rsplit_once("</data>"));
    let (mut text, mut depth, mut is_after_end) =
        (format!("<config xmlns=\"{BASE_NAMESPACE}\">"), 1, false);
    for mark in (ExportMarks { member: Some(member.to_owned()), partial: None }).in_xml() {
        text += &format!("\n  {mark}");
    }
    for chunk in data.unwrap_or_default().0.split('<').skip(1) {
        let is_end = chunk.starts_with('/');
        depth -= usize::from(is_end);
        if (!is_end || is_after_end) && text.ends_with('>') {
            text += &format!("\n{}", "  ".repeat(depth));
        }
        text += &format!("<{}", printable_xml(chunk));
        is_after_end = is_end || chunk.split_once('>').is_some_and(|(tag, _)| tag.ends_with('/'));
        depth += usize::from(!is_after_end);
    }
    text + "\n</config>\n"
}
