//! `quorate models`: commands for the authors of YANG modules.

use super::run::ModelArguments;
use crate::daemon::configuration::value::LogLevel;
use crate::daemon::configuration::{DEFAULT_FILE, Overrides, Settings};
use crate::daemon::logging;
use crate::daemon::models::check::{FindingKind, review};
use crate::daemon::models::firmware_image::ImageModels;
use crate::runtime::progress_line::ProgressLine;
use anyhow::Context;
use clap::{Args, Subcommand};
use quorate_protocols::shell::grammar::words::printable;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

const AFTER_HELP: &str = "\
If no modules are named, it checks all that are in the directories. Each finding is one line:
  error    the agent would not start
  warning  a fault that is tolerated, something that the agent lacks, or a module that
           is not selected and needs a feature
  cost     a constraint whose cost grows with the configuration
  ignored  an extension that has no effect
  secret   a leaf whose name suggests a secret, and that every user may read
  hidden   a leaf that is secret only because of its name
  misfit   data that do not fit the modules

The exit status is 1 if there is an error or a misfit, and otherwise 0.

Examples:
  quorate models check --yang-dir ./models --feature '*:*'
  quorate models check --config new.toml /var/lib/quorate";

/// Work with YANG modules, without a running agent.
#[derive(Debug, Subcommand)]
pub(super) enum ModelsCommand {
    Check(ModelCheckArguments),
    Compile(ModelCompileArguments),
    #[cfg(feature = "kit")]
    Compare(super::compare::CompareArguments),
    #[cfg(feature = "kit")]
    Generate(super::generate::GenerateArguments),
}

/// List errors, costly constraints, ignored extensions, secrets, and data that would not fit.
#[derive(Debug, Args)]
#[command(after_long_help = AFTER_HELP)]
pub(super) struct ModelCheckArguments {
    #[command(flatten)]
    models: ModelArguments,

    /// A data directory, a backup, or a configuration in XML or JSON. It is only read.
    #[arg(value_name = "DATA")]
    data: Option<PathBuf>,
}

const COMPILE_HELP: &str = "\
It writes the file compiled-models into the first directory with modules. An agent uses that file if
it is built from the same source, and has the same modules, also the standard ones, and the same
settings for them. Its processor and the place of the directories may differ. Otherwise it compiles
the models, and logs why.

After an update, a device needs the models of its previous firmware, too, until it has switched.
With --previous, the image has these in a further file, and the device need not compile them.

Examples:
  quorate models compile --root image
  quorate models compile --root image --previous image-1.0";

/// Compile the models for a firmware image, so that not even the first start compiles them.
#[derive(Debug, Args)]
#[command(after_long_help = COMPILE_HELP)]
pub(super) struct ModelCompileArguments {
    #[command(flatten)]
    models: ModelArguments,

    /// The directory that will be / on the device. The settings and the modules are looked for below it.
    #[arg(long, value_name = "DIR")]
    root: Option<PathBuf>,

    /// The same directory of a firmware from which devices are updated to this one. Its own settings apply.
    /// Can be repeated.
    #[arg(long, value_name = "DIR")]
    previous: Vec<PathBuf>,
}

impl ModelCompileArguments {
    fn run(self) -> anyhow::Result<ExitCode> {
        for root in &self.previous {
            anyhow::ensure!(root.is_dir(), "{} is not a directory", root.display());
        }

        let mut overrides = self.models.overrides(Overrides::default());
        let for_any_image = Overrides { file: None, ..overrides.clone() };
        overrides.file = overrides.file.or_else(|| self.root.as_deref().map(settings_below));

        let settings = Settings::load(overrides)?;
        logging::start(settings.log)?.set_level(LogLevel::Warn)?;

        let models = ImageModels::compile(settings, self.root.as_deref())?;
        writeln!(io::stdout(), "Wrote {}.", models.write()?.display())?;

        for root in &self.previous {
            let name = root.display();
            let overrides = Overrides { file: Some(settings_below(root)), ..for_any_image.clone() };
            let previous = Settings::load(overrides)
                .map_err(anyhow::Error::from)
                .and_then(|settings| ImageModels::compile(settings, Some(root)))
                .with_context(|| {
                    format!("cannot compile the previous models by {name}{DEFAULT_FILE}")
                })?;

            match models.write_previous(&previous)? {
                Some(path) => writeln!(io::stdout(), "Wrote {} for {name}.", path.display())?,
                None => writeln!(io::stdout(), "{name} has the same models, and needs no file.")?,
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Returns the file with the settings of an image. Those of the build machine must not apply.
fn settings_below(root: &Path) -> PathBuf {
    let file = root.join(DEFAULT_FILE.trim_start_matches('/'));
    if file.exists() { file } else { "/dev/null".into() }
}

impl ModelsCommand {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        match self {
            Self::Check(arguments) => arguments.run(),
            Self::Compile(arguments) => arguments.run(),
            #[cfg(feature = "kit")]
            Self::Compare(arguments) => arguments.run(),
            #[cfg(feature = "kit")]
            Self::Generate(arguments) => arguments.run(),
        }
    }
}

impl ModelCheckArguments {
    fn run(self) -> anyhow::Result<ExitCode> {
        let Self { models, data } = self;
        let progress = ProgressLine::start("Reading the settings");
        let findings =
            review(Settings::load(models.overrides(Overrides::default()))?, data.as_deref())?;
        drop(progress);

        let (mut text, mut counts) = (String::new(), Vec::new());
        for (kind, name, plural) in [
            (FindingKind::Error, "error", "errors"),
            (FindingKind::Warning, "warning", "warnings"),
            (FindingKind::Cost, "cost", "costly constraints"),
            (FindingKind::Ignored, "ignored", "ignored extensions"),
            (FindingKind::Secret, "secret", "readable secrets"),
            (FindingKind::Hidden, "hidden", "leafs hidden by name"),
            (FindingKind::Mismatch, "misfit", "misfits"),
        ] {
            let Some(lines) = findings.get(&kind) else { continue };
            text.extend(
                lines.iter().map(|line| format!("{name}: {}\n", printable(&super::one_line(line)))),
            );
            counts.push(format!("{plural}: {}", lines.len()));
        }
        writeln!(io::stdout(), "{text}{}", counts.join(", ")).or_else(|error| {
            if error.kind() == io::ErrorKind::BrokenPipe { Ok(()) } else { Err(error) }
        })?;
        let is_fit = [FindingKind::Error, FindingKind::Mismatch]
            .iter()
            .all(|kind| findings.get(kind).is_none_or(Vec::is_empty));
        Ok(if is_fit { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}
