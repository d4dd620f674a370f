//! `quorate models check`: examines YANG modules, and whether data fit them. It writes nothing.

use super::missing_features::MissingFeatures;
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
use quorate_model::yang::libyang::diagnostics::examination::{Examination, examine};
use quorate_model::yang::libyang::{CompileError, CompileOptions};
use quorate_model::yang::schema::Schema;
use std::collections::{BTreeMap, BTreeSet};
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
    let given = settings.clone();
    let selects_none = settings.modules.iter().all(|module| module.name.starts_with('!'))
        && settings.yang_library.is_none()
        && settings.mounts.is_empty();
    if selects_none {
        ensure!(
            !settings.yang_dirs.is_empty(),
            "there are no modules to check: add --yang-dir or --config"
        );
        settings.modules.push(ModuleChoice { name: "*".to_owned(), revision: None });
    }
    progress_line::step("Looking for the modules");
    let mut options = ModelOptions::from_settings(&settings)?.options(None)?;

    progress_line::step(&format!("Compiling {} modules and their imports", options.modules.len()));
    let mut examined = examine_safely(&options)?;
    let mut warnings = Vec::new();
    if selects_none && examined.is_err() && starts(&given) {
        // Each round enables further features, so their number limits the rounds.
        while let Err(errors) = &examined
            && enable_missing_features(&mut options, errors, &mut warnings)
        {
            examined = examine_safely(&options)?;
        }
    }

    let Examination { schema, growing, ignored } = match examined {
        Ok(examination) => examination,
        Err(mut errors) => {
            errors.sort();
            let mut findings = BTreeMap::from([(FindingKind::Error, lines(errors))]);
            findings.extend((!warnings.is_empty()).then_some((FindingKind::Warning, warnings)));
            return Ok(findings);
        }
    };
    warnings.extend(lines(&schema.warnings));
    warnings.extend(loading::unsupported_warning(&settings, &schema));
    let mut findings = BTreeMap::from([
        (FindingKind::Error, lines(loading::check_layout(&schema).err())),
        (FindingKind::Warning, warnings),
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

/// Examines the modules, after a child process has shown that libyang does not crash on them.
fn examine_safely(
    options: &CompileOptions,
) -> anyhow::Result<Result<Examination, Vec<CompileError>>> {
    // This error also names the features that would resolve it.
    let first = child_compiler::try_models(options)
        .err()
        .map(anyhow::Error::downcast::<CompileError>)
        .transpose()?;
    if first.is_some() {
        child_compiler::try_search(child_compiler::ErrorSearch::Examine, options)?;
    }

    Ok(examine(options.clone()).map_err(|mut errors| {
        errors.splice(..usize::from(first.is_some()), first);
        errors
    }))
}

/// Returns whether an agent could compile its models with settings that name no module. A feature
/// in them selects its module, too.
fn starts(settings: &Settings) -> bool {
    let options = || ModelOptions::from_settings(settings)?.options(None);
    settings.features.is_empty()
        || options().is_ok_and(|options| child_compiler::try_models(&options).is_ok())
}

/// Enables features for each module that lacks nothing else, with a warning. Returns whether it has.
fn enable_missing_features(
    options: &mut CompileOptions,
    errors: &[CompileError],
    warnings: &mut Vec<String>,
) -> bool {
    let count = options.features.len();
    let mut modules = BTreeSet::new();
    for error in errors.iter().filter(|error| modules.insert(error.module.clone())) {
        if let Some(missing) = MissingFeatures::find(options, error) {
            options.features.extend(missing.features);
            warnings.push(missing.error.to_string());
        }
    }
    warnings.sort();
    options.features.len() > count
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
