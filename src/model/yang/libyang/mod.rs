//! Compiles YANG modules with libyang. This is the only module that uses libyang, through the crate
//! `yang2`.
//!
//! Other modules see only our own types: a `Schema`, and its `ForeignTypes`, which compute the
//! canonical values of some types. In tests, libyang also validates whole configurations.
#![allow(unsafe_code, reason = "libyang is C; every block says why it is sound")]

mod bindings;
pub mod cache;
mod catalog;
mod compile;
mod confd;
pub mod definitions;
pub mod diagnostics;
pub mod library;
mod modules;
#[cfg(test)]
pub(crate) mod oracle;
pub mod repair;
pub(crate) mod rewrite;
pub mod selection;
mod size_limit;
mod sources;

use super::schema::Schema;
use super::schema::mock_tolerances::MockTolerances;
use super::schema::mounts::MountChoice;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

pub use bindings::foreign_types::ForeignTypes;
pub use cache::input_log::InputLog;
pub use cache::model_texts::ModelTexts;
pub use cache::texts_json::TextChecksum;
#[cfg(test)]
pub(crate) use oracle::compiled_context::CompiledContext;
#[cfg(test)]
pub(crate) use rewrite::module_text::rewritten;

/// Returns the arguments of the statements of a module that have these keywords, with any prefix.
pub fn header_arguments<const N: usize>(text: &str, keywords: [&str; N]) -> [Option<String>; N] {
    let statements = rewrite::outline::OutlineStatement::read(text, &|_, depth| depth < 2)
        .map(|it| it.children)
        .unwrap_or_default();
    keywords.map(|wanted| {
        statements
            .iter()
            .find(|it| it.keyword.rsplit(':').next() == Some(wanted))
            .map(|it| it.argument.to_string())
    })
}

/// Returns the keyword and argument of a module or submodule, and then those of its own statements.
pub fn top_statements(text: &str) -> Vec<(String, String)> {
    let module = rewrite::outline::OutlineStatement::read(text, &|_, depth| depth < 2);
    let statements = module.iter().flat_map(rewrite::outline::OutlineStatement::flattened);
    statements.map(|it| (it.keyword.to_string(), it.argument.to_string())).collect()
}

/// The modules and features to compile.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct CompileOptions {
    /// The directories with the files of modules (see `catalog.rs`).
    pub dirs: Vec<PathBuf>,
    /// The names and texts of modules that are used only if there is no other text.
    #[serde(skip)]
    pub fallbacks: Vec<(String, &'static str)>,
    /// The modules to implement: name, and revision if a certain one is required. Imported modules
    /// are found automatically.
    pub modules: Vec<(String, Option<String>)>,
    /// The features to enable: module, and name of the feature, or `*` for all features of the
    /// module. A module with an entry here is implemented, too.
    pub features: Vec<(String, String)>,
    /// The texts of modules and submodules, by name. They take precedence over files.
    pub sources: Vec<(String, Arc<str>)>,
    /// The revisions that an `import` or `include` without a date gets, if they exist.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub revisions: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mounts: Vec<MountChoice>,
    /// The modules that only mounted schemas implement. By default, these are the ones that `modules` do
    /// not import.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_at_top: Option<Vec<String>>,
    /// The paths of further secrets. They have no influence on the `schema-id`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub secret_paths: BTreeSet<String>,
    /// The paths of the passwords of `logins.users`. They have no influence on it either.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub login_passwords: BTreeSet<String>,
    /// That whole setting, in JSON. It is stored with the models, because later ones may need another.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login_users: Option<String>,
    /// Exists only for the agent of a mock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mock: Option<MockTolerances>,
    /// Records the files that are read with these options and their copies.
    #[serde(skip)]
    pub readings: Option<InputLog>,
}

/// An error in the YANG modules, or another finding. `Display` gives one line.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CompileError {
    /// The name of a file, or of a text in `CompileOptions::sources`.
    pub file: Option<String>,
    pub line: Option<u64>,
    pub reason: String,
    /// The module that cannot be used, if its text is well-formed.
    pub module: Option<String>,
    /// The module and the name of each feature that would resolve it, if that is known.
    pub needed_features: Vec<(String, String)>,
}

impl CompileError {
    /// Returns an error without a location.
    pub fn without_location(reason: &str) -> Self {
        Self {
            file: None,
            line: None,
            reason: reason.split_whitespace().collect::<Vec<_>>().join(" "),
            module: None,
            needed_features: Vec::new(),
        }
    }

    fn at(file: &str, line: usize, reason: &str) -> Self {
        Self {
            file: Some(file.to_owned()),
            line: u64::try_from(line).ok(),
            ..Self::without_location(reason)
        }
    }
}

impl std::fmt::Display for CompileError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if let Some(file) = &self.file {
            write!(f, "{file}:")?;
            if let Some(line) = self.line {
                write!(f, "{line}:")?;
            }
            f.write_str(" ")?;
        }
        f.write_str(&self.reason)
    }
}

impl std::error::Error for CompileError {}

/// The number of a type whose values only libyang can interpret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TypeHandle(pub u32);

/// Returns the schema of the modules that `options` name.
///
/// # Errors
/// The first error in these modules.
pub fn compile(options: &CompileOptions) -> Result<Schema, CompileError> {
    let mut sources = sources::Sources::new(options);
    let loaded = modules::load(options, &mut sources).map_err(|error| error.error)?;
    let (schema, errors) = convert(loaded, &sources, options)?;
    errors.into_iter().next().map_or(Ok(schema), Err)
}

/// Returns the schema, and an error for each expression that cannot be evaluated. It must not be served then.
fn convert(
    (context, tolerated): (bindings::context::Context, Vec<CompileError>),
    sources: &sources::Sources,
    options: &CompileOptions,
) -> Result<(Schema, Vec<CompileError>), CompileError> {
    let mut schema = compile::schema(context, sources, options)?;
    let index = std::cell::LazyCell::new(|| diagnostics::statements::StatementIndex::new(sources));
    let expressions = schema.expressions();
    let errors = expressions
        .refused
        .iter()
        .map(|(text, error)| {
            index.finding_at(
                "",
                text,
                &format!("the expression \"{text}\" is not supported: {error}"),
            )
        })
        .collect();
    let repaired: Vec<_> = expressions
        .repaired
        .iter()
        .map(|(text, error)| {
            index.finding_at("", text, &format!("{error}; it is read as libyang reads it"))
        })
        .collect();
    schema.warnings.extend(tolerated.into_iter().chain(repaired).chain(sources.misnamed()));
    schema.warnings.extend(sources.stray_bytes());
    Ok((schema, errors))
}

/// Lets libyang alone compile the modules.
///
/// # Errors
/// The first error that it finds.
pub fn try_compile(options: &CompileOptions) -> Result<(), CompileError> {
    let mut sources = sources::Sources::new(options);
    modules::load(options, &mut sources).map(drop).map_err(|error| error.error)
}

/// Returns the disabled features of all modules that `options` reach: module, and name of the
/// feature.
pub fn features_off(options: &CompileOptions) -> Vec<(String, String)> {
    let mut sources = sources::Sources::new(options);
    // An error is ignored, because this function is used for modules that cannot be compiled.
    drop(modules::parse(options, &mut sources));
    let is_on = |(module, feature): &(String, String)| {
        let mut on = options.features.iter().filter(|(of, _)| of == module);
        on.any(|(_, name)| name == feature || name == "*")
    };
    sources.features().into_iter().filter(|feature| !is_on(feature)).collect()
}

/// Returns the schema of the given modules (name and text). All of them are implemented, with all
/// their features.
#[cfg(any(test, feature = "testing"))]
#[allow(clippy::panic, reason = "only tests call this function")]
pub fn compile_for_test(modules: &[(&str, &str)]) -> std::sync::Arc<Schema> {
    let is_module = |text: &str| text.trim_start().starts_with("module");
    let implemented = modules.iter().filter(|(_, text)| is_module(text));
    let options = CompileOptions {
        dirs: vec![PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/../../yang/standard"))],
        modules: implemented.clone().map(|(name, _)| ((*name).to_owned(), None)).collect(),
        features: implemented.map(|(name, _)| ((*name).to_owned(), "*".to_owned())).collect(),
        sources: modules.iter().map(|(n, t)| ((*n).to_owned(), (*t).into())).collect(),
        ..CompileOptions::default()
    };
    match compile(&options) {
        Ok(schema) => std::sync::Arc::new(schema),
        Err(error) => panic!("{error}"),
    }
}

#[cfg(test)]
mod tests;
