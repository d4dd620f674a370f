//! Makes the models of a vendor compile for a mock, with as few changes as possible.
//!
//! libyang stops at the first error, and a large folder takes many seconds to compile. So errors are
//! looked for in small groups of modules, and all references without a target in one compilation.

mod dialect;
mod groups;
mod references;
mod rules;

use self::groups::ModuleLinks;
use super::bindings::context::Context;
use super::diagnostics::errors::{ModelError, TextRepair, replaced};
use super::diagnostics::statements::StatementIndex;
use super::rewrite::outline::patched;
use super::sources::Sources;
use super::{CompileError, CompileOptions, convert, modules};
use crate::yang::schema::Schema;
use std::collections::{BTreeMap, BTreeSet};

/// The statements that are taken out for one error. Then its module is left out.
const GUESSES_MAX: usize = 3;
/// The compilations that may fail.
const ROUNDS_MAX: usize = 2000;

/// Models that compile.
pub struct RepairedModels {
    pub schema: Schema,
    /// The options without the modules that are left out.
    pub options: CompileOptions,
    /// The names and texts of files that must take precedence over the original ones.
    pub files: Vec<(String, String)>,
    /// The modules that are left out, with the reason.
    pub left_out: BTreeMap<String, CompileError>,
    /// The statements that were changed or left out, with the reason.
    pub repairs: BTreeSet<CompileError>,
}

/// A patch with its reason.
type ExplainedRepair = (CompileError, TextRepair);

struct Repairer<'a> {
    options: CompileOptions,
    sources: Sources,
    links: ModuleLinks,
    left_out: BTreeMap<String, CompileError>,
    repairs: BTreeSet<CompileError>,
    /// The reason of each failed compilation.
    reasons: Vec<String>,
    progress: &'a dyn Fn(&str),
}

/// Compiles the models, and calls `progress` with a description of each long step.
///
/// # Errors
/// An error that no module of the files is to blame for.
pub fn repair(
    options: CompileOptions,
    progress: &dyn Fn(&str),
) -> Result<RepairedModels, CompileError> {
    let sources = Sources::new(&options);
    let (links, left_out, repairs, reasons) = Default::default();
    let mut repairer = Repairer { options, sources, links, left_out, repairs, reasons, progress };
    let schema = repairer.run()?;
    if !repairer.repairs.is_empty() {
        repairer.apply(rules::repair_missing_includes(&repairer.sources));
    }

    let Repairer { options, sources, left_out, repairs, .. } = repairer;
    Ok(RepairedModels { schema, options, files: changed_files(&sources), left_out, repairs })
}

impl Repairer<'_> {
    fn run(&mut self) -> Result<Schema, CompileError> {
        self.sources.rewrite_with(dialect::patches);
        let mut context = loop {
            match modules::attempt(&self.options, &mut self.sources) {
                Err(error) if self.leave_out_feature(&error) => self.sources.start_again(),
                other => break other.ok(),
            }
        };
        if context.is_none() {
            self.repair_in_bulk()?;
        }

        loop {
            let context = context.take().map_or_else(|| self.compile(None), Ok)?;
            let (schema, errors) = convert((context, Vec::new()), &self.sources, &self.options)?;
            let Some(first) = errors.into_iter().next() else { return Ok(schema) };

            let index = StatementIndex::new(&self.sources);
            let mut repairs = Vec::new();
            for (text, error) in &schema.expressions().refused {
                let reason = format!("this expression is not supported: {error}");
                repairs.extend(index.with(text).map(|it| (it.finding(&reason), replaced(it, ""))));
            }
            if !self.apply(repairs) {
                return Err(first);
            }
        }
    }

    fn repair_in_bulk(&mut self) -> Result<(), CompileError> {
        self.links = ModuleLinks::from_options(&self.options);
        self.sources.rewrite_with(|origin, text| {
            [references::as_marks(origin, text), dialect::patches(origin, text)].concat()
        });

        let groups = self.links.groups(&self.options);
        for (number, group) in groups.iter().enumerate() {
            (self.progress)(&format!(
                "looking for faults in part {} of {}",
                number + 1,
                groups.len()
            ));
            self.compile(Some(group))?;
        }

        (self.progress)("checking the references");
        let context = self.compile(None)?;
        let marked = super::compile::schema(context, &self.sources, &self.options)?;
        self.apply(references::without_target(&marked, &self.sources));

        (self.progress)("compiling the repaired models");
        self.sources.rewrite_with(dialect::patches);
        Ok(())
    }

    /// Repairs these modules, or all, until they compile.
    fn compile(&mut self, group: Option<&BTreeSet<String>>) -> Result<Context, CompileError> {
        loop {
            let mut options = self.options.clone();
            keep_modules(&mut options, |name| group.is_none_or(|group| group.contains(name)));

            self.sources.start_again();
            let error = match modules::attempt(&options, &mut self.sources) {
                Ok(context) => return Ok(context),
                Err(error) => *error,
            };

            if self.leave_out_feature(&error) {
                continue;
            }

            self.reasons.push(error.error.reason.clone());
            if self.reasons.len() > ROUNDS_MAX
                || !self.repair_statement(&error) && !self.leave_out_module(&error)
            {
                return Err(error.error);
            }
        }
    }

    fn repair_statement(&mut self, error: &ModelError) -> bool {
        let repeats = self.reasons.iter().rev().take_while(|reason| **reason == error.error.reason);
        let may_guess = repeats.count() <= GUESSES_MAX;
        let removal = error.removal.clone().map(|removal| (error.error.clone(), removal));

        self.apply(rules::repairs(error, &self.sources))
            || self.apply(error.tolerated.clone())
            || may_guess && self.apply(removal)
    }

    /// Returns whether a patch was new. The modules of the agent stay as they are.
    fn apply(&mut self, repairs: impl IntoIterator<Item = ExplainedRepair>) -> bool {
        let mut is_new = false;
        for (note, (origin, patch)) in repairs {
            let is_file = self.sources.served.iter().all(|text| text.name != origin);
            let known = self.sources.repairs.entry(origin).or_default();
            if is_file && !known.contains(&patch) {
                known.push(patch);
                self.repairs.insert(note);
                is_new = true;
            }
        }
        is_new
    }

    /// Leaves out a feature that a device has announced, but that its module lacks or cannot enable.
    fn leave_out_feature(&mut self, error: &ModelError) -> bool {
        let message = error.messages.iter().find(|it| it.starts_with("Feature \""));
        let Some((message, name)) = message.and_then(|it| Some((it, it.split('"').nth(1)?))) else {
            return false;
        };

        let is_it = |(module, feature): &mut (String, String)| {
            feature == name && error.requested.as_ref().is_none_or(|requested| requested == module)
        };
        let removed = Vec::from_iter(self.options.features.extract_if(.., is_it));
        for (module, feature) in &removed {
            let note = format!("{module} is served without the feature {feature}: {message}");
            self.repairs.insert(CompileError::without_location(&note));
        }
        !removed.is_empty()
    }

    /// Leaves out the module with the error. If others have brought it back, it leaves out those.
    fn leave_out_module(&mut self, error: &ModelError) -> bool {
        let mut served = self.sources.served.iter();
        let text = served.find(|text| Some(&text.origin) == error.error.file.as_ref());
        let of_file = text.map(|text| self.links.owner(&text.name));
        let Some(blamed) = error.requested.as_deref().or(of_file).or(error.error.module.as_deref())
        else {
            return false;
        };

        let mut names = modules::modules_to_implement(&self.options);
        names.retain(|name, _| self.options.sources.iter().all(|(own, _)| own != name));
        let is_named = names.contains_key(blamed);
        names.retain(
            |name, _| if is_named { *name == blamed } else { self.links.imports(name, blamed) },
        );

        let has_found = !names.is_empty();
        self.left_out.extend(names.keys().map(|name| ((*name).to_owned(), error.error.clone())));
        keep_modules(&mut self.options, |name| !self.left_out.contains_key(name));
        has_found
    }
}

fn keep_modules(options: &mut CompileOptions, keeps: impl Fn(&str) -> bool) {
    options.modules.retain(|(name, _)| keeps(name));
    options.features.retain(|(name, _)| keeps(name));
    for mount in &mut options.mounts {
        mount.modules.retain(|(name, _)| keeps(name));
    }
}

/// Returns all revisions of each changed module, so that an older one cannot hide a newer one.
fn changed_files(sources: &Sources) -> Vec<(String, String)> {
    let changed = sources.served.iter().filter(|text| !sources.patches_of(&text.origin).is_empty());
    let names = BTreeSet::from_iter(changed.map(|text| &text.name));

    let mut files = Vec::new();
    for text in sources.served.iter().filter(|text| names.contains(&text.name)) {
        let name = format!("{}@{}.yang", text.name, text.revision).replace('/', "_");
        files.push((name, patched(&text.text, sources.patches_of(&text.origin))));
    }
    files
}

/// Returns a text as an argument, in one line.
pub(super) fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"))
}
