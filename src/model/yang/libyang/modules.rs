//! Loads and compiles the requested modules.

use super::bindings::context::Context;
use super::diagnostics::errors::ModelError;
use super::rewrite::{crashes, grouping_copies};
use super::sources::Sources;
use super::{CompileError, CompileOptions};
use std::collections::{BTreeMap, BTreeSet};

/// The number of errors that are tolerated. Each needs another compilation.
const TOLERATED_MAX: usize = 64;

/// Returns a compiled context with the modules that `options` name, and the tolerated errors.
/// `*` enables those features of a
/// module whose `if-feature` holds.
pub(super) fn load(
    options: &CompileOptions,
    sources: &mut Sources,
) -> Result<(Context, Vec<CompileError>), Box<ModelError>> {
    let mut warnings = Vec::new();
    loop {
        sources.start_again();
        match attempt(options, sources) {
            Ok(context) => return Ok((context, warnings)),
            Err(error) => {
                let Some((warning, (origin, patch))) =
                    error.tolerated.clone().filter(|_| warnings.len() < TOLERATED_MAX)
                else {
                    return Err(error);
                };
                sources.repairs.entry(origin).or_default().push(patch);
                warnings.push(warning);
            }
        }
    }
}

/// Compiles the modules, and does so again as long as a valid construct must be rewritten.
pub(super) fn attempt(
    options: &CompileOptions,
    sources: &mut Sources,
) -> Result<Context, Box<ModelError>> {
    loop {
        let mut context = parse(options, sources)?;
        if !crashes::avoid(sources) {
            let Err(errors) = context.compile(sources) else { return Ok(context) };
            if !errors.first().is_some_and(|it| grouping_copies::plan(sources, &it.message)) {
                return Err(ModelError::from_libyang(&errors, sources, None));
            }
        }
        sources.start_again();
    }
}

/// Returns a context with the modules and their features, before the compilation.
pub(super) fn parse(
    options: &CompileOptions,
    sources: &mut Sources,
) -> Result<Context, Box<ModelError>> {
    let mut context = Context::new()
        .ok_or_else(|| CompileError::without_location("libyang could not create a context"))?;
    for (name, revision) in modules_to_implement(options) {
        let loaded = context.load(sources, name, revision, &features_of(options, name));
        if loaded.is_err() || sources.unreadable().is_some() {
            return Err(ModelError::from_libyang(
                &loaded.err().unwrap_or_default(),
                sources,
                Some(name),
            ));
        }
        sources.drop_rewritten();
    }
    super::size_limit::check(sources)?;
    let with_all = || options.features.iter().filter(|(_, feature)| feature == "*");
    while with_all().any(|(module, _)| context.enable_satisfied_features(module)) {}
    Ok(context)
}

/// Returns the modules to implement: those that `options` name, and those with enabled features.
///
/// They are sorted, so that the result does not depend on the order in the configuration.
pub(super) fn modules_to_implement(options: &CompileOptions) -> BTreeMap<&str, Option<&str>> {
    let with_features = options.features.iter().map(|(name, _)| (name.as_str(), None));
    let mounted = options.mounts.iter().flat_map(|it| &it.modules);
    let named = mounted.chain(&options.modules).map(|(name, rev)| (name.as_str(), rev.as_deref()));
    with_features.chain(named).collect()
}

/// Returns the features to enable in `module`.
fn features_of<'a>(options: &'a CompileOptions, module: &str) -> Vec<&'a str> {
    let named = options.features.iter().filter(|(name, _)| name == module);
    let features: BTreeSet<&str> = named.map(|(_, feature)| feature.as_str()).collect();
    if features.contains("*") { vec!["*"] } else { features.into_iter().collect() }
}
