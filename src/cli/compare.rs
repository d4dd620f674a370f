//! `quorate models compare`: says what a new revision of the models breaks.

use crate::daemon::models::folder::revision_at;
use crate::kit::compare::{Finding, Findings};
use clap::Args;
use quorate_model::yang::libyang::diagnostics::examination::unusable_modules;
use quorate_protocols::shell::grammar::words::printable;
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

const AFTER_HELP: &str = "\
Each finding is one line:
  breaks     RFC 7950, section 11, does not allow this change
  may break  an expression, pattern or leafref has changed, and may allow less than before

The exit status is 0 without findings, 1 with findings, and 2 if a module cannot be compiled.
The other modules are still compared then.

Examples:
  quorate models compare released/models models
  quorate models compare fans@2026-01-01.yang fans.yang";

/// List the changes in a new revision that break clients or applications.
#[derive(Debug, Args)]
#[command(after_long_help = AFTER_HELP)]
pub(super) struct CompareArguments {
    /// The earlier models: a module, a folder of modules, or a configuration file.
    old: PathBuf,
    /// The later ones.
    new: PathBuf,
    /// An additional folder with imported modules. Can be repeated.
    #[arg(long, value_name = "DIR")]
    yang_dir: Vec<PathBuf>,
}

impl CompareArguments {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let Ok((Findings(findings), is_complete)) = self.findings().inspect_err(super::report)
        else {
            return Ok(ExitCode::from(2));
        };
        if !is_complete {
            writeln!(
                io::stdout(),
                "The verdict is incomplete, because some modules are not compared."
            )?;
        } else if findings.is_empty() {
            writeln!(io::stdout(), "The new revision breaks nothing.")?;
            return Ok(ExitCode::SUCCESS);
        }

        let mut text = String::new();
        for (location, found) in findings {
            for finding in found {
                let (verdict, what) = match finding {
                    Finding::Breaks(what) => ("breaks", what),
                    Finding::MayBreak(what) => ("may break", what),
                };
                text += &format!("{verdict}: {location}: {}\n", printable(&super::one_line(&what)));
            }
        }
        // The status says that there are findings, also if nobody reads all of them.
        drop(io::stdout().write_all(text.as_bytes()));
        Ok(ExitCode::from(if is_complete { 1 } else { 2 }))
    }

    /// Also returns whether all modules could be compared.
    fn findings(&self) -> anyhow::Result<(Findings, bool)> {
        let mut old = revision_at(&self.old, &self.yang_dir)?;
        let mut new = revision_at(&self.new, &self.yang_dir)?;
        let error = match Findings::compare(&old, &new) {
            Ok(findings) => return Ok((findings, true)),
            Err(error) => error,
        };

        let unusable =
            BTreeMap::from_iter([old.clone(), new.clone()].into_iter().flat_map(unusable_modules));
        for side in [&mut old, &mut new] {
            side.modules.retain(|(name, _)| !unusable.contains_key(name));
            side.features.retain(|(name, _)| !unusable.contains_key(name));
        }
        let has_files =
            old.modules.iter().any(|(name, _)| old.sources.iter().all(|(own, _)| own != name));
        let findings = Findings::compare(&old, &new).ok().filter(|_| has_files).ok_or(error)?;

        for (name, error) in unusable {
            super::report(&anyhow::anyhow!("{name} is not compared: {error}"));
        }
        Ok((findings, false))
    }
}
