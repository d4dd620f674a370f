//! Reads the file that a command sends to the agent.

use crate::limits::IMPORT_BYTES_MAX;
use anyhow::{Context, bail, ensure};
use quorate_model::base::text::encoding::decode_file;
use quorate_model::base::text::line_at;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// Returns the text of a file, or that of the standard input for `-`.
pub(super) fn read_text(path: &Path) -> anyhow::Result<String> {
    let (name, limit) = (path.display(), u64::try_from(IMPORT_BYTES_MAX)? + 1);
    let mut bytes = Vec::new();
    let read = if path == Path::new("-") {
        io::stdin().take(limit).read_to_end(&mut bytes)
    } else {
        File::open(path).and_then(|file| file.take(limit).read_to_end(&mut bytes))
    };
    read.with_context(|| format!("cannot read {name}"))?;
    ensure!(bytes.len() <= IMPORT_BYTES_MAX, "{name} has more than {} MiB", IMPORT_BYTES_MAX >> 20);
    let text = decode_file(&bytes).with_context(|| name.to_string())?;
    if let Some(at) = quorate_model::xml::first_forbidden(&text) {
        bail!(
            "{name}: line {}: a configuration cannot contain this control character",
            line_at(&text, at)
        );
    }
    Ok(text.into_owned())
}
