//! The `quorate` command.

mod attend;
mod backup;
mod client;
mod cluster;
#[cfg(feature = "kit")]
mod compare;
mod decrypt;
mod export;
mod factory_reset;
mod file;
#[cfg(feature = "kit")]
mod generate;
mod hash_password;
mod health;
mod import;
mod inspector;
#[cfg(feature = "kit")]
mod mock;
mod models;
mod netconf;
mod run;
mod shell;
mod support;
mod verify;

use crate::daemon;
use clap::{CommandFactory, Parser, Subcommand};
use quorate_protocols::shell::grammar::words::printable;
use std::io::{self, Write};
use std::process::ExitCode;

const AFTER_HELP: &str = "\
Exit status:
  0  success
  1  failure; one line on standard error gives the reason
     (`verify`: the data directory has problems)
  2  wrong command line
     (`verify`: nothing was checked)
  3  `run`: the node was removed from its cluster, or another member has taken over; starting it
     again does not help
  4  `cluster status`: this node serves clients, but something needs attention
  5  `cluster status`: clients of this node cannot change or read the configuration, or may lose
     changes, or the agent hangs

Examples:
  quorate run --config /etc/quorate/quorate.toml
  quorate cli
  quorate cluster status
  quorate applications
  quorate health
  quorate support lab.tar.gz
  quorate verify --config /etc/quorate/quorate.toml /var/lib/quorate
  quorate models check --yang-dir ./models
  quorate export lab.json
  quorate import --dry-run lab.json
  quorate backup /mnt/backup/lab.quorate
  quorate netconf --socket /run/quorate/netconf.sock
  quorate hash-password

`quorate COMMAND --help` shows all details of a command. In case of trouble, see the man pages
quorate-lost-disk, quorate-lost-member, quorate-lost-majority, quorate-separated, quorate-move,
quorate-split, quorate-new-key, quorate-upgrade and quorate-migrate.";

/// A NETCONF/YANG management agent with active-active high availability.
///
/// Quorate serves the configuration of a device or a service over NETCONF, RESTCONF and gNMI,
/// based on YANG models (RFC 7950). When it acknowledges a change, the change is on disk.
#[derive(Debug, Parser)]
#[command(name = "quorate", version = env!("QUORATE_VERSION"))]
#[command(max_term_width = 100, after_help = AFTER_HELP)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Run(Box<run::RunArguments>),
    #[cfg(feature = "kit")]
    Mock(mock::MockArguments),
    Cli(shell::ShellArguments),
    Cluster(cluster::ClusterArguments),
    Attend(attend::AttendArguments),
    Applications(cluster::applications::ApplicationsArguments),
    Health(health::HealthArguments),
    Support(support::SupportArguments),
    Netconf(netconf::NetconfArguments),
    #[command(subcommand)]
    Models(models::ModelsCommand),
    Verify(verify::VerifyArguments),
    Export(export::ExportArguments),
    Import(import::ImportArguments),
    Backup(backup::BackupArguments),
    Restore(backup::RestoreArguments),
    Decrypt(decrypt::DecryptArguments),
    FactoryReset(factory_reset::FactoryResetArguments),
    HashPassword(hash_password::HashPasswordArguments),
    /// Compile the models on standard input. `run` and `verify` start this command themselves.
    #[command(name = daemon::models::child_compiler::COMMAND, hide = true)]
    TryModels,
    /// Run one agent of `mock`, which ends with its parent process.
    #[cfg(feature = "kit")]
    #[command(hide = true)]
    MockAgent {
        settings: std::path::PathBuf,
    },
    /// Compile and repair the models for `mock`, which survives a crash of this process.
    #[cfg(feature = "kit")]
    #[command(hide = true)]
    MockModels {
        folder: std::path::PathBuf,
        output: std::path::PathBuf,
    },
}

/// Returns the definition of all commands and flags, for the manual and for shells.
#[must_use]
pub fn definition() -> clap::Command {
    Arguments::command()
}

/// Runs the command that the arguments of the process name, and returns its exit status.
pub fn main() -> ExitCode {
    crate::runtime::libyang_plugins::ignore_plugin_files();

    let arguments = Arguments::parse();
    let done = match arguments.command {
        Command::Run(arguments) => arguments.run(),
        #[cfg(feature = "kit")]
        Command::Mock(arguments) => arguments.run(),
        #[cfg(feature = "kit")]
        Command::MockAgent { settings } => mock::run_agent(settings),
        #[cfg(feature = "kit")]
        Command::MockModels { folder, output } => mock::repairing::run_child(&folder, &output),
        Command::Cli(arguments) => arguments.run(),
        Command::Attend(arguments) => arguments.run(),
        Command::Cluster(arguments) => arguments.run(),
        Command::Applications(arguments) => arguments.run(),
        Command::Health(arguments) => arguments.run(),
        Command::Support(arguments) => arguments.run(),
        Command::Netconf(arguments) => arguments.run(),
        Command::Models(command) => command.run(),
        Command::Verify(arguments) => arguments.run(),
        Command::Export(arguments) => arguments.run(),
        Command::Import(arguments) => arguments.run(),
        Command::Backup(arguments) => arguments.run(),
        Command::Restore(arguments) => arguments.run(),
        Command::Decrypt(arguments) => arguments.run(),
        Command::FactoryReset(arguments) => arguments.run(),
        Command::HashPassword(arguments) => arguments.run(),
        Command::TryModels => {
            daemon::models::child_compiler::run_child().map(|()| ExitCode::SUCCESS)
        }
    };
    done.unwrap_or_else(|error| {
        report(&error);
        ExitCode::FAILURE
    })
}

/// Prints an error in one line on standard error.
fn report(error: &anyhow::Error) {
    let line = format!("quorate: {}\n", printable(&one_line(&with_causes(error))));
    // If standard error is closed, the error cannot be reported.
    drop(io::stderr().write_all(line.as_bytes()));
}

/// Returns the error with its causes. A cause that the text contains already is not repeated.
fn with_causes(error: &anyhow::Error) -> String {
    let mut text = error.to_string();
    for cause in error.chain().skip(1).map(ToString::to_string) {
        if !text.ends_with(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    text
}

fn one_line(text: &str) -> String {
    text.lines().map(str::trim).filter(|line| !line.is_empty()).collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use super::{Arguments, one_line, with_causes};
    use anyhow::Context;
    use clap::CommandFactory;
    use std::io;

    #[test]
    fn the_command_line_is_well_formed() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn every_flag_of_run_has_an_environment_variable() {
        let command = Arguments::command();
        let run = command.find_subcommand("run").unwrap();
        // A variable for `--check` would keep a service from running.
        let actions = ["help", "check"];
        for argument in run.get_arguments().filter(|it| !actions.contains(&it.get_id().as_str())) {
            let flag = argument.get_long().unwrap();
            let variable = format!("QUORATE_{}", flag.to_uppercase().replace('-', "_"));
            assert_eq!(argument.get_env().unwrap(), &*variable, "--{flag}");
        }
    }

    #[test]
    fn an_error_is_printed_in_one_line() {
        assert_eq!(one_line("a\n  b\n\nc\n"), "a; b; c");
    }

    #[derive(Debug, thiserror::Error)]
    #[error("cannot read it: {source}")]
    struct ReadFailed {
        source: io::Error,
    }

    #[test]
    fn each_cause_is_printed_once() {
        let source = io::Error::other("no disk");
        let error = Err::<(), _>(ReadFailed { source }).context("cannot start").unwrap_err();
        assert_eq!(with_causes(&error), "cannot start: cannot read it: no disk");
        let error = Err::<(), _>(io::Error::other("no disk")).context("cannot start").unwrap_err();
        assert_eq!(with_causes(&error), "cannot start: no disk");
    }
}
