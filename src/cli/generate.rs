//! `quorate models generate`: writes code for an application.

use crate::daemon::models::folder::FolderModels;
use crate::kit::generate::{self, GeneratedFile, Language, MARK, Plan};
use anyhow::{Context, anyhow, ensure};
use clap::Args;
use std::fs;
use std::io::{self, Write};
use std::path::{Component, Path, PathBuf};
use std::process::ExitCode;

const AFTER_HELP: &str = "\
An application can register for each chosen node, and for each list, action and notification in it.

Examples:
  quorate models generate models --language python --project
  quorate models generate /etc/quorate/quorate.toml --language c --path /ietf-system:system/ntp";

/// Write types and registration functions for an application.
#[derive(Debug, Args)]
#[command(after_long_help = AFTER_HELP)]
pub(super) struct GenerateArguments {
    /// A folder of modules, as for `quorate mock`, or the device's configuration file.
    models: PathBuf,
    /// The language of the code.
    #[arg(long, value_enum)]
    language: Language,
    /// A container, list, rpc, action or notification. Can be repeated. The default is all at the top.
    #[arg(long)]
    path: Vec<String>,
    /// The name of the files, and the prefix in C. The default is that of the only module, or model.
    #[arg(long)]
    name: Option<String>,
    /// The folder for the files.
    #[arg(long, value_name = "DIR", default_value = ".")]
    output: PathBuf,
    /// Add a small program with a Makefile, a test and the client library. It keeps files that you have.
    #[arg(long)]
    project: bool,
}

impl GenerateArguments {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let FolderModels { schema, errors } = FolderModels::open(&self.models)?;
        if !errors.is_empty() {
            errors.into_keys().for_each(|error| super::report(&anyhow!(error)));
            return Ok(ExitCode::FAILURE);
        }
        let plan =
            Plan::new(&schema, &self.path, self.name.as_deref()).map_err(|it| anyhow!(it))?;

        let mut files = generate::code(&plan, self.language);
        for path in files.iter().map(|(name, _)| self.output.join(name)) {
            let is_generated = fs::read_to_string(&path).is_ok_and(|text| text.contains(MARK));
            let name = path.display();
            ensure!(
                is_generated || !path.exists(),
                "{name} exists, and was not generated: use --name"
            );
        }

        fs::create_dir_all(&self.output)
            .with_context(|| format!("cannot create {}", self.output.display()))?;
        if self.project {
            ensure!(self.models.is_dir(), "--project needs a folder of models for its test");
            let models = relative(&self.output.canonicalize()?, &self.models.canonicalize()?);
            let project =
                generate::project(&plan, self.language, &models.to_string_lossy(), &self.path);
            files.extend(self.missing(project.map_err(|it| anyhow!(it))?));
            self.write(&self.missing(generate::client_library(self.language)))?;
        }

        self.write(&files)?;
        let names = Vec::from_iter(files.iter().map(|(name, _)| &**name));
        writeln!(io::stdout(), "Wrote {}", names.join(", "))?;
        Ok(ExitCode::SUCCESS)
    }

    fn missing(&self, mut files: Vec<GeneratedFile>) -> Vec<GeneratedFile> {
        files.retain(|(name, _)| !self.output.join(name).exists());
        files
    }

    fn write(&self, files: &[GeneratedFile]) -> anyhow::Result<()> {
        for (name, text) in files {
            let path = self.output.join(name);
            fs::create_dir_all(path.with_file_name(""))
                .and_then(|()| fs::write(&path, text))
                .with_context(|| format!("cannot write {}", path.display()))?;
        }
        Ok(())
    }
}

/// Returns the relative path from one absolute path to another.
fn relative(from: &Path, to: &Path) -> PathBuf {
    let common = from.components().zip(to.components()).take_while(|(a, b)| a == b).count();
    let up = from.components().skip(common).map(|_| Component::ParentDir);
    [Component::CurDir].into_iter().chain(up).chain(to.components().skip(common)).collect()
}
