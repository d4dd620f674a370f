//! `quorate verify`: checks a backup, or a data directory that no agent is using.

use super::run::ModelArguments;
use crate::daemon::configuration::Overrides;
use crate::daemon::recovery::verify::{SnapshotReport, VerificationReport, verify};
use crate::runtime::progress_line::ProgressLine;
use clap::Args;
use std::fmt::Write as _;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;

/// The exit status if nothing was checked.
const NOT_CHECKED: u8 = 2;

const AFTER_HELP: &str = "\
The command reads every byte of the identity, the snapshots and the log. It applies the log,
compares each change with its digests, and validates the configuration against the YANG models. As
with `quorate run`, the models are those of the configuration file and the flags.

The command changes nothing in the directory. While it runs, no agent can start there. An unfinished
write at the end of the log is usual after a crash: unless the file was damaged, it was never
acknowledged to a client. The next start removes it.

Exit status:
  0  no problems: a node can start with this directory, and has everything that was acknowledged
  1  problems found; each line that begins with ! describes a problem and what to do
  2  nothing was checked: the command line, the configuration file or the models have an error, or
     the directory is in use or does not exist

Examples:
  quorate verify --config /etc/quorate/quorate.toml /var/lib/quorate
  quorate verify --yang-dir ./models --module my-device --json /mnt/backup/lab.quorate
  quorate verify --save saved.xml /var/lib/quorate";

/// Check a backup, or a data directory that no agent is using.
#[derive(Debug, Args)]
#[command(after_long_help = AFTER_HELP)]
pub(super) struct VerifyArguments {
    #[command(flatten)]
    models: ModelArguments,

    /// Print the result as a JSON object.
    #[arg(long)]
    json: bool,

    /// Also save the configuration to a new file, for `quorate run --initial-config FILE.xml`.
    ///
    /// It contains everything in the log, except for a commit that was not confirmed yet.
    #[arg(long, value_name = "FILE.xml")]
    save: Option<PathBuf>,

    /// The data directory, or a file from `quorate backup`.
    #[arg(value_name = "DIR|BACKUP")]
    directory: PathBuf,
}

impl VerifyArguments {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let progress = ProgressLine::start("Reading the settings");
        let verified =
            verify(&self.directory, self.models.overrides(Overrides::default()), self.save);
        drop(progress);

        let report = match verified {
            Ok(report) => report,
            Err(error) => {
                super::report(&error);
                return Ok(ExitCode::from(NOT_CHECKED));
            }
        };
        let text = match self.json {
            true => serde_json::to_string_pretty(&report)? + "\n",
            false => report_text(&report),
        };
        io::stdout().write_all(text.as_bytes())?;
        Ok(if report.sound { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}

fn snapshot_text(snapshot: &SnapshotReport) -> String {
    let (index, term, bytes) = (snapshot.index, snapshot.term, snapshot.bytes);
    let (voters, learners) = (snapshot.voters.len(), snapshot.learners.len());
    let joint = match snapshot.outgoing_voters.len() {
        0 => String::new(),
        before => format!(" (before the current change: {before})"),
    };
    format!(
        "at entry {index}, term {term}, {voters} voters{joint}, {learners} learners, {bytes} bytes"
    )
}

fn report_text(report: &VerificationReport) -> String {
    let mut text = String::new();
    let mut line = |name: &str, value: String| {
        // Writing to a string cannot fail.
        writeln!(text, "{name:<10} {value}").unwrap_or_default();
    };
    line(
        if report.is_backup { "Backup" } else { "Directory" },
        format!("{}, {} bytes", report.directory, report.bytes),
    );
    if let Some(member) = &report.member {
        let name =
            member.cluster_name.as_ref().map_or_else(String::new, |name| format!(" ({name})"));
        line("Cluster", format!("{}{name}, lineage {}", member.cluster, member.lineage));
        line(
            "Member",
            format!("incarnation {}, started {} times", member.incarnation, member.boots),
        );
    }
    match &report.schema.stored {
        Some(stored) if *stored == report.schema.given => {
            line("Models", format!("{stored}, unchanged"))
        }
        Some(stored) => line("Models", format!("{stored}; now {}", report.schema.given)),
        None => line("Models", format!("none stored; now {}", report.schema.given)),
    }
    if let Some(log) = &report.log {
        let snapshot = report.snapshot.as_ref();
        line("Snapshot", snapshot.map_or_else(|| "none".to_owned(), snapshot_text));
        let entries = match (log.first, log.last) {
            (Some(first), Some(last)) => {
                format!("entries {first} to {last}, the last one of term {}", log.last_term)
            }
            _ => "no entries after the snapshot".to_owned(),
        };
        let (committed, segments, bytes) = (log.committed, log.segments, log.bytes);
        if !report.is_backup {
            line(
                "Log",
                format!(
                    "{entries}, committed up to {committed} or more, {segments} segments, {bytes} bytes"
                ),
            );
        }
    }
    if let Some(revision) = report.revision {
        line("Revision", revision.to_string());
    }
    for datastore in &report.datastores {
        let (name, instances, digest) = (datastore.name, datastore.instances, &datastore.digest);
        line("Datastore", format!("{name}, {instances} instances, digest {digest}"));
    }
    for note in &report.notes {
        line("Note", note.clone());
    }
    for finding in &report.findings {
        writeln!(text, "! {}", super::one_line(finding)).unwrap_or_default();
    }
    let verdict = match report.findings.len() {
        0 if !report.mismatch_reasons.is_empty() => {
            "No damage found, but some data do not fit these models. Name the models of the node \
             with --config."
                .to_owned()
        }
        0 => "No problems found.".to_owned(),
        1 => "1 problem found.".to_owned(),
        findings => format!("{findings} problems found."),
    };
    text + &verdict + "\n"
}
