//! `quorate export`: writes the running configuration to a file.

use super::shell::run_script;
use crate::daemon::configuration::DEFAULT_SOCKET;
use crate::runtime::progress_line::{self, Counted, ProgressLine, SharedOutput};
use crate::runtime::random;
use anyhow::{Context, ensure};
use clap::{Args, ValueEnum};
use quorate_model::base::BASE_NAMESPACE;
use quorate_protocols::shell::grammar::load::EXPORT_HEADING;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// Write the running configuration to a file, for `quorate import`.
///
/// It contains what your account may read on this member, including secrets and node-local data. If
/// there are node-local data, it names this member.
#[derive(Debug, Args)]
#[command(
    after_long_help = "Examples:\n  quorate export lab.json\n  quorate export --format set | grep eth0"
)]
pub(super) struct ExportArguments {
    /// The agent's local socket.
    #[arg(long, value_name = "PATH", env = "QUORATE_UNIX", hide_env_values = true, default_value = DEFAULT_SOCKET)]
    socket: PathBuf,
    /// The format. The default is the extension of FILE, or else xml.
    #[arg(long)]
    format: Option<ExportFormat>,
    /// The file. It gets the mode 0600, and is replaced only when the export is complete. The default is the
    /// standard output.
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum ExportFormat {
    Xml,
    Json,
    Set,
}

impl ExportArguments {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let _progress = ProgressLine::start("Opening the output");

        match self.file.as_deref().filter(|file| *file != Path::new("-")) {
            Some(file) => {
                self.save(file).with_context(|| format!("cannot export to {}", file.display()))?
            }
            None => match self.write(io::stdout()) {
                Err(error)
                    if error.downcast_ref().map(io::Error::kind)
                        == Some(io::ErrorKind::BrokenPipe) =>
                {
                    return Ok(ExitCode::FAILURE);
                }
                written => written?,
            },
        }
        Ok(ExitCode::SUCCESS)
    }

    fn save(&self, target: &Path) -> anyhow::Result<()> {
        // A pipe or a device must not be replaced by a file.
        if target.exists() && !target.is_file() {
            return self.write(File::create(target)?);
        }
        let target = fs::canonicalize(target).or_else(|_| std::path::absolute(target))?;
        let part = target.with_file_name(format!("quorate-export-{:x}.part", random::number()?));
        let file = File::options().write(true).create_new(true).mode(0o600).open(&part)?;
        let saved = self.write(&file).and_then(|()| {
            progress_line::step("Writing the file to the disk");
            file.sync_all()?;
            fs::rename(&part, &target)?;
            Ok(File::open(target.parent().unwrap_or(&target))?.sync_all()?)
        });
        // The first error says more than that of the removal.
        saved.inspect_err(|_| drop(fs::remove_file(&part)))
    }

    fn write(&self, output: impl Write + AsFd) -> anyhow::Result<()> {
        let extension = self.file.as_ref().and_then(|file| file.extension()?.to_str());
        let (format, head, tail) =
            match self.format.or_else(|| ExportFormat::from_str(extension?, true).ok()) {
                Some(ExportFormat::Xml) | None => {
                    ("xml", format!("<config xmlns=\"{BASE_NAMESPACE}\">\n"), "</config>\n")
                }
                Some(ExportFormat::Json) => ("json", String::new(), ""),
                // An import refuses an empty file.
                Some(ExportFormat::Set) => ("set", format!("{EXPORT_HEADING}\n"), ""),
            };

        progress_line::counted_step("Exporting the configuration", None);
        let mut output = BufWriter::new(Counted(SharedOutput(output)));
        output.write_all(head.as_bytes())?;
        let end = run_script(
            &self.socket,
            format!("show configuration | display {format}"),
            "",
            &mut output,
        );
        // The head of a failed export could pass for an empty configuration, so it stays in the buffer.
        let (mut output, unwritten) = output.into_parts();
        let end = end?;
        ensure!(end.status == 0, end.complaints.trim_start_matches("error: ").to_owned());
        for warning in end.complaints.lines() {
            writeln!(SharedOutput(io::stderr()), "{warning}")?;
        }
        output.write_all(&[&unwritten?, tail.as_bytes()].concat())?;
        Ok(output.flush()?)
    }
}
