//! `quorate import`: commits the content of files.

use super::file::read_text;
use super::shell::run_script;
use crate::daemon::configuration::DEFAULT_SOCKET;
use crate::runtime::network::connection::ShellEnd;
use crate::runtime::progress_line::{self, ProgressLine, SharedOutput, size_text};
use clap::Args;
use quorate_model::request::export_mark::ExportMarks;
use quorate_protocols::shell::NOTHING_TO_COMMIT;
use quorate_protocols::shell::grammar::words::printable;
use std::borrow::Cow;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

/// A shorter file is sent as it is, so that errors have the right column.
const INDENTED_BYTES_MAX: usize = 1 << 20;

/// Replace the running configuration with the contents of files, in one commit.
///
/// A file has XML, JSON, set commands or braces, as `quorate export` and other tools save them.
/// Everything that the files lack is deleted, including access rules. After an error, nothing has changed.
#[derive(Debug, Args)]
#[command(
    after_long_help = "Examples:\n  quorate import --dry-run lab.json\n  quorate import --merge interfaces.xml routing.xml"
)]
pub(super) struct ImportArguments {
    /// The agent's local socket.
    #[arg(long, value_name = "PATH", env = "QUORATE_UNIX", hide_env_values = true, default_value = DEFAULT_SOCKET)]
    socket: PathBuf,
    /// Show the difference and validate it, but change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Keep the data that the files do not contain.
    #[arg(long)]
    merge: bool,
    /// Leave the node-local data of this member as they are. The export of another member needs this.
    #[arg(long)]
    shared: bool,
    /// The files, or - for the standard input. Later files are merged into earlier ones.
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
}

/// The name and the content of a file.
struct ImportedFile {
    name: String,
    text: String,
}

impl ImportArguments {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        anyhow::ensure!(!self.shared || self.files.len() == 1, "--shared takes one file");
        let mut files = Vec::new();
        for path in &self.files {
            let name = printable(&path.to_string_lossy()).to_string();
            files.push(ImportedFile { name, text: without_indentation(read_text(path)?) });
        }
        // sysrepocfg exports a module without data as an empty file, which must not begin a replacement.
        if files.iter().any(|file| !file.text.trim().is_empty()) {
            files.retain(|file| !file.text.trim().is_empty());
        }

        // The lock keeps the commits of others from becoming conflicts. It also fails while a commit
        // waits for confirmation, which this one would otherwise confirm.
        let (begin, end) = match self.dry_run {
            true => ("configure", "compare; commit check; discard"),
            false => ("configure exclusive", "commit comment import; exit"),
        };

        // The line begins after the files are read, because the writer of a pipe may ask for a password.
        let size = size_text(u64::try_from(files.iter().map(|it| it.text.len()).sum::<usize>())?);
        let action = if self.dry_run { "validating" } else { "committing" };
        let progress = ProgressLine::start(&format!("Loading and {action} {size}"));
        let end = self.load(begin, &files, end, &mut SharedOutput(io::stdout()))?;

        let has_rules = files.iter().skip(1).any(|file| file.text.contains("ietf-netconf-acm"));
        let mut complaints: Vec<&str> = end.complaints.lines().collect();
        complaints.retain(|line| !(has_rules && line.contains("the text has no nacm")));
        let was_unchanged =
            complaints.extract_if(.., |line| line.ends_with(NOTHING_TO_COMMIT)).count() > 0;

        let status = if was_unchanged { 0 } else { end.status };
        let names = self.names_for_complaints(&files, status);
        drop(progress);

        for line in
            complaints.iter().filter(|it| it.starts_with("error: ") || it.starts_with("warning: "))
        {
            writeln!(io::stderr(), "quorate: {names}: {}", line.trim_start_matches("error: "))?;
        }
        Ok(ExitCode::from(status))
    }

    /// Loads files between two commands.
    fn load(
        &self,
        begin: &str,
        files: &[ImportedFile],
        end: &str,
        output: &mut dyn Write,
    ) -> anyhow::Result<ShellEnd> {
        let part = if self.shared { " shared" } else { "" };
        let mut commands = vec![begin.to_owned()];

        for (at, file) in files.iter().enumerate() {
            let mode = if self.merge || at > 0 { "merge" } else { "override" };
            commands.push(format!("load {mode}{part} bytes {}", file.text.len()));
        }

        // A merge deletes nothing, but the first file has deleted what a later export may lack.
        let later = files.iter().skip(1).filter(|_| !self.merge);
        let partial =
            Vec::from_iter(later.filter(|it| ExportMarks::from_text(&it.text).partial.is_some()));
        commands.extend(
            partial.iter().map(|it| format!("load override check bytes {}", it.text.len())),
        );
        commands.push(end.to_owned());

        let input: Cow<'_, str> = match files {
            [only] => (&only.text).into(),
            files => files.iter().chain(partial).map(|file| &*file.text).collect(),
        };
        run_script(&self.socket, commands.join("; "), &input, output)
    }

    /// Returns the name of the first file that cannot be loaded, or else those of all files.
    fn names_for_complaints(&self, files: &[ImportedFile], status: u8) -> String {
        let is_faulty = |file: &&ImportedFile| {
            progress_line::step(&format!("Looking for the error in {}", file.name));
            let tried =
                self.load("configure", std::slice::from_ref(*file), "discard", &mut io::sink());
            tried.is_ok_and(|end| end.status != 0)
        };
        match files.iter().filter(|_| status != 0 && files.len() > 1).find(is_faulty) {
            Some(file) => file.name.clone(),
            None => files.iter().map(|file| &*file.name).collect::<Vec<_>>().join(", "),
        }
    }
}

/// Shortens JSON, which the agent must hold in its memory. No string in it has a line break.
fn without_indentation(text: String) -> String {
    if text.len() < INDENTED_BYTES_MAX || !text.starts_with('{') {
        return text;
    }
    text.split_inclusive('\n').map(|line| line.trim_start_matches([' ', '\t'])).collect()
}
