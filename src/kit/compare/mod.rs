//! `quorate models compare`: finds what a new revision breaks (RFC 7950, 11).
//!
//! It compares compiled models, so a change in a typedef or grouping shows at each node that uses it.
//! Other modules may import these definitions, so they are also compared on their own.

mod definitions;
mod nodes;
#[cfg(test)]
mod tests;
mod values;

use self::definitions::DefinitionComparison;
use self::nodes::NodeComparison;
use crate::app_protocol::generated_types::identities;
use anyhow::Context;
use quorate_model::yang::libyang::{CompileOptions, compile, top_statements};
use quorate_model::yang::schema::{IdentityId, Module, Schema};
use std::collections::{BTreeMap, BTreeSet};

/// The definitions that other modules can import.
const DEFINITIONS: [&str; 5] = ["extension", "feature", "grouping", "identity", "typedef"];

/// The findings, by the path of their node, or the name of their module or definition.
#[derive(Default)]
pub(crate) struct Findings(pub(crate) BTreeMap<String, BTreeSet<Finding>>);

/// A change that the RFC does not allow.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Finding {
    Breaks(String),
    /// The change is allowed only if the new expression accepts all that the old one did.
    MayBreak(String),
}

impl Findings {
    /// Compares two revisions. The options enable all features.
    ///
    /// # Errors
    /// The modules do not compile.
    pub(crate) fn compare(old: &CompileOptions, new: &CompileOptions) -> anyhow::Result<Self> {
        let before = compile(old).context("in the old models")?;
        let after = compile(new).context("in the new models")?;

        let mut findings = Self::default();
        findings.modules(&before, &after);
        findings.identities(&before, &after);

        // A new feature may bring mandatory nodes, and must not take old ones away.
        let narrowed = with_known_features(new, &before, &after).and_then(|it| compile(&it).ok());
        let after = narrowed.unwrap_or(after);
        NodeComparison { old: &before, new: &after, findings: &mut findings }.children(None, None);

        // Neither may an old one. Models that need some of their features skip this step.
        let without_features = |it: &CompileOptions| compile(&with_features(it, Vec::new()));
        if let (Ok(old), Ok(new)) = (without_features(old), without_features(new)) {
            NodeComparison { old: &old, new: &new, findings: &mut findings }.removals(None, None);
        }

        DefinitionComparison::run(&before, &after).report(&mut findings);
        Ok(findings)
    }

    fn add(&mut self, subject: &str, finding: Finding) {
        self.0.entry(subject.to_owned()).or_default().insert(finding);
    }

    fn modules(&mut self, old: &Schema, new: &Schema) {
        for before in old.modules.iter().filter(|module| module.implemented) {
            let mut breaks = |what: String| self.add(&before.name, Finding::Breaks(what));
            let namesakes = new.modules.iter().filter(|module| module.name == before.name);
            let Some(after) = namesakes.max_by_key(|module| module.implemented) else {
                breaks("the module is removed".to_owned());
                continue;
            };

            if after.namespace != before.namespace {
                breaks(format!(
                    "the namespace was {}, and is {}",
                    before.namespace, after.namespace
                ));
            }
            if after.revision < before.revision {
                breaks(format!("the new revision is older than {}", before.revision));
            }
            let has_changed =
                !before.source.text().split_whitespace().eq(after.source.text().split_whitespace());
            if has_changed && after.revision == before.revision && !after.revision.is_empty() {
                breaks(format!(
                    "the text has changed, but the revision is still {}",
                    after.revision
                ));
            }
            for (keyword, name) in definitions(before).difference(&definitions(after)) {
                breaks(format!("the {keyword} {name} is removed"));
            }
        }
    }

    fn identities(&mut self, old: &Schema, new: &Schema) {
        let after = derived_identities(new);
        for (base, derived) in derived_identities(old) {
            let Some(still) = after.get(&base) else { continue };
            for name in derived.difference(still).filter(|name| after.contains_key(*name)) {
                self.add(name, Finding::Breaks(format!("it is no longer derived from {base}")));
            }
        }
    }
}

fn definitions(module: &Module) -> BTreeSet<(String, String)> {
    let texts = module.submodules.iter().map(|it| &it.source).chain([&module.source]);
    texts
        .flat_map(|text| top_statements(&text.text()))
        .filter(|it| DEFINITIONS.contains(&&*it.0))
        .collect()
}

fn derived_identities(schema: &Schema) -> BTreeMap<String, BTreeSet<String>> {
    let ids = (0..).map(IdentityId).take(schema.identities.len());
    ids.map(|id| (identity_name(schema, id), BTreeSet::from_iter(identities(schema, &[id]))))
        .collect()
}

fn identity_name(schema: &Schema, id: IdentityId) -> String {
    let identity = schema.identity(id);
    format!("{}:{}", schema.module(identity.module).name, identity.name)
}

/// Returns the options without the features that only the new modules have, if there are any.
fn with_known_features(
    options: &CompileOptions,
    old: &Schema,
    new: &Schema,
) -> Option<CompileOptions> {
    let (before, after) = (enabled_features(old), enabled_features(new));
    let known = after.intersection(&before).cloned().collect();
    (!after.is_subset(&before)).then(|| with_features(options, known))
}

fn enabled_features(schema: &Schema) -> BTreeSet<(String, String)> {
    let mut all = BTreeSet::new();
    for module in &schema.modules {
        all.extend(module.features.iter().map(|name| (module.name.to_string(), name.to_string())));
    }
    all
}

fn with_features(options: &CompileOptions, features: Vec<(String, String)>) -> CompileOptions {
    let mut options = options.clone();
    // A feature also asks for its module.
    for (module, _) in std::mem::replace(&mut options.features, features) {
        if options.modules.iter().all(|it| it.0 != module) {
            options.modules.push((module, None));
        }
    }
    options
}
