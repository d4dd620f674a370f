//! `quorate decrypt`: prints a text file of an encrypted data directory.

use crate::daemon::configuration::{Overrides, Settings};
use anyhow::Context;
use clap::Args;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;

/// Print a text file from an encrypted data directory.
///
/// This reads startup.xml, the other XML files, and the files with keys. The agent may be running. A
/// text that is not encrypted is printed as it is.
#[derive(Debug, Args)]
pub(super) struct DecryptArguments {
    /// The configuration file, which names the key-file.
    #[arg(long, value_name = "FILE", env = "QUORATE_CONFIG", hide_env_values = true)]
    config: Option<PathBuf>,

    /// The file with the key.
    #[arg(long, value_name = "FILE", env = "QUORATE_KEY_FILE", hide_env_values = true)]
    key_file: Option<PathBuf>,

    /// The encrypted file.
    file: PathBuf,
}

impl DecryptArguments {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let Self { config, key_file, file } = self;
        let settings =
            Settings::load(Overrides { file: config, key_file, ..Overrides::default() })?;

        let name = file.display();
        let content = std::fs::read(&file)
            .and_then(|stored| settings.storage_keys.decrypted(stored))
            .with_context(|| format!("cannot read {name}"))?;
        anyhow::ensure!(
            quorate_model::base::text::decode_lossy(&content).is_ok(),
            "{name} is no text file: `quorate verify --save` reads the configuration in a data directory or a backup"
        );

        match io::stdout().write_all(&content).and_then(|()| io::stdout().flush()) {
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error.into()),
            Ok(()) | Err(_) => Ok(ExitCode::SUCCESS),
        }
    }
}
