//! `quorate models check`: examines YANG modules, and whether data fit them. It writes nothing.

use super::previous::PreviousModels;
use super::selection::ModelOptions;
use super::{child_compiler, loading};
use crate::daemon::configuration::Settings;
use crate::daemon::configuration::value::ModuleChoice;
use crate::daemon::startup::check;
use crate::runtime::progress_line;
use anyhow::{Context, ensure};
use quorate_cluster::schema_mismatch::find_mismatches_in_text;
use quorate_model::base::text::decode_lossy;
use quorate_model::base::text::encoding::decode_file;
use quorate_model::yang::libyang::CompileError;
use quorate_model::yang::libyang::diagnostics::examination::{Examination, examine};
use quorate_model::yang::schema::Schema;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

/// The kinds of findings. The help of the command explains them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FindingKind {
    Error,
    Warning,
    Cost,
    Ignored,
    Secret,
    Hidden,
    Mismatch,
}

/// Returns the findings of each kind that could be checked.
///
/// # Errors
/// The settings have an error, libyang crashes, or the data cannot be read.
pub(crate) fn review(
    mut settings: Settings,
    data: Option<&Path>,
) -> anyhow::Result<BTreeMap<FindingKind, Vec<String>>> {
    if settings.modules.iter().all(|it| it.name.starts_with('!'))
        && settings.yang_library.is_none()
        && settings.mounts.is_empty()
    {
        ensure!(
            !settings.yang_dirs.is_empty(),
            "there are no modules to check: add --yang-dir or --config"
        );
        settings.modules.push(ModuleChoice { name: "*".to_owned(), revision: None });
    }
    progress_line::step("Looking for the modules");
    let options = ModelOptions::from_settings(&settings)?.options(None)?;

    progress_line::step(&format!("Compiling {} modules and their imports", options.modules.len()));
    // This error also names the features that would resolve it.
    let first = child_compiler::try_models(&options)
        .err()
        .map(anyhow::Error::downcast::<CompileError>)
        .transpose()?;
    if first.is_some() {
        child_compiler::try_search(child_compiler::ErrorSearch::Examine, &options)?;
    }

    let Examination { schema, growing, ignored } = match examine(options) {
        Ok(examination) => examination,
        Err(mut errors) => {
            errors.splice(..usize::from(first.is_some()), first);
            errors.sort();
            return Ok(BTreeMap::from([(FindingKind::Error, lines(errors))]));
        }
    };
    let mut findings = BTreeMap::from([
        (FindingKind::Error, lines(loading::check_layout(&schema).err())),
        (
            FindingKind::Warning,
            [lines(&schema.warnings), lines(loading::unsupported_warning(&settings, &schema))]
                .concat(),
        ),
        (FindingKind::Cost, lines(growing)),
        (FindingKind::Ignored, lines(ignored)),
    ]);
    for leaf in schema.readable_secrets() {
        let path = schema.path_names(leaf);
        let line =
            format!("{path}: every user may read it: add it to secret-paths if it is a secret");
        findings.entry(FindingKind::Secret).or_default().push(line);
    }
    for path in loading::guessed_secrets(&schema) {
        let line = format!(
            "{path}: its name makes it a secret: if it is none, add \"!{path}\" to secret-paths"
        );
        findings.entry(FindingKind::Hidden).or_default().push(line);
    }
    if let Some(data) = data {
        progress_line::step("Checking the data");
        findings.insert(
            FindingKind::Mismatch,
            mismatches_in(&settings, data, &Arc::new(schema))
                .with_context(|| format!("cannot check {}", data.display()))?,
        );
    }
    Ok(findings)
}

fn lines(findings: impl IntoIterator<Item = impl ToString>) -> Vec<String> {
    findings.into_iter().map(|it| it.to_string()).collect()
}

fn mismatches_in(
    settings: &Settings,
    data: &Path,
    schema: &Arc<Schema>,
) -> anyhow::Result<Vec<String>> {
    let bytes = (!data.is_dir())
        .then(|| settings.storage_keys.decrypted(std::fs::read(data)?))
        .transpose()?;
    // A backup has zero bytes, and a text in another encoding has none.
    let file = bytes.as_deref().filter(|bytes| decode_lossy(bytes).is_ok());
    let text = file.map(decode_file).transpose()?;
    let Some(text) = text else {
        let previous = PreviousModels::for_command(settings, schema);
        let report = check::stored(data, schema, &settings.storage_keys, &previous)?;
        ensure!(
            report.revision.is_some() || !report.findings.is_empty(),
            "it has no data of an agent; for a directory with modules, use --yang-dir"
        );
        return Ok(lines(report.findings.iter().chain(&report.mismatch_reasons)));
    };
    ensure!(
        text.trim_start().starts_with(['<', '{']),
        "it is neither XML nor JSON; for modules, use --yang-dir"
    );
    Ok(find_mismatches_in_text(schema, &text)?)
}
