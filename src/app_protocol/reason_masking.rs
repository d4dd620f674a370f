//! Removes secrets from the reasons that the hooks of one application give.

use super::changes::paths::Deletion;
use super::message::ApplicationError;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::yang::build::ParsedContent;
use quorate_model::yang::json::parse::JsonParser;
use quorate_model::yang::path::{InstanceStep, Selector};
use quorate_model::yang::path_text;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::secrets::degrees::Secrecy;
use quorate_model::yang::secrets::values::{SecretValues, is_quoted_in};
use quorate_model::yang::tree::{Child, Container, Seed, Tree};
use serde::Deserialize;
use serde_json::value::RawValue;

/// The secrets that the hooks have repeated. They stay known after their deletion, because the
/// libraries name an earlier failure again with each later answer.
#[derive(Debug, Clone, Default)]
pub(crate) struct QuotedSecrets {
    pub(crate) certain: SecretValues,
    /// Only their names suggest a secret, so only the support archive removes them.
    pub(crate) suspected: SecretValues,
}

/// The data that a hook was given.
#[derive(Clone, Default)]
pub(crate) struct GivenData {
    pub(crate) trees: Vec<Tree>,
    /// The deletions that were sent once more. No tree has their data.
    pub(crate) deletions: Vec<Deletion>,
}

/// The data in the text of a deleted entry or item.
#[derive(Deserialize)]
struct DeletedData<'a> {
    #[serde(borrow, alias = "old")]
    before: Option<&'a RawValue>,
}

impl QuotedSecrets {
    /// Adds the secrets in `given` that one of the texts repeats.
    ///
    /// # Errors
    /// `steps` are used up.
    pub(crate) fn search(
        &mut self,
        schema: &Schema,
        given: &GivenData,
        texts: &[&str],
        steps: &Steps<'_>,
    ) -> Result<(), Stopped> {
        steps.take_count(texts.len() * texts.len() + given.deletions.len())?;
        let mut visit = |node: NodeId, value: &str| {
            if texts.iter().any(|text| is_quoted_in(value, text)) {
                let is_certain = schema.is_secret(node, Secrecy::Message);
                if is_certain { &mut self.certain } else { &mut self.suspected }.insert(value);
            }
        };

        let roots = given.trees.iter().map(|tree| tree.root.clone());
        let deleted = given.deletions.iter().flat_map(|it| deleted_data(schema, it));
        for data in roots.chain(deleted) {
            schema.each_secret(data.as_ref(), Secrecy::Diagnostics, steps, &mut visit)?;
        }
        Ok(())
    }

    /// Returns a reason for the log, the alarms and the status.
    ///
    /// # Errors
    /// `steps` are used up.
    pub(crate) fn masked_reason(
        &mut self,
        schema: &Schema,
        given: &GivenData,
        reason: &str,
        steps: &Steps<'_>,
    ) -> Result<String, Stopped> {
        self.search(schema, given, &[reason], steps)?;
        Ok(self.certain.removed_from(reason))
    }

    /// Returns an error without secrets in its reason, or in the reasons of the paths that it names.
    ///
    /// # Errors
    /// `steps` are used up.
    pub(crate) fn masked_error(
        &mut self,
        schema: &Schema,
        given: &GivenData,
        error: &ApplicationError,
        steps: &Steps<'_>,
    ) -> Result<ApplicationError, Stopped> {
        let named = error.named.iter().flat_map(|it| it.paths.values());
        let texts = Vec::from_iter(named.map(|(_, reason)| &**reason).chain([&*error.message]));
        self.search(schema, given, &texts, steps)?;

        let mut masked = error.clone();
        let named = masked.named.iter_mut().flat_map(|it| it.paths.values_mut());
        for reason in named.map(|(_, reason)| reason).chain([&mut masked.message]) {
            *reason = self.certain.removed_from(reason);
        }
        Ok(masked)
    }

    /// Adds those of another set.
    pub(crate) fn extend(&mut self, other: &Self) {
        self.certain.extend(&other.certain);
        self.suspected.extend(&other.suspected);
    }
}

/// Returns the keys in the path of a deletion, and its previous content.
fn deleted_data(schema: &Schema, deletion: &Deletion) -> Vec<Container> {
    let Some(path) = path_text::parse(schema, &deletion.path) else { return Vec::new() };

    let mut leafs = Container::default();
    for InstanceStep { node, selector } in &path.0 {
        match selector {
            Selector::Keys(values) => {
                for (key, value) in schema.keys(*node).iter().zip(values) {
                    leafs.set(*key, Child::Leaf(value.clone()));
                }
            }
            Selector::Value(value) => leafs.set(*node, Child::Leaf(value.clone())),
            Selector::None | Selector::Position(_) => {}
        }
    }

    let parser = JsonParser::new(schema, Seed::default(), ParsedContent::State);
    let data = serde_json::from_str::<DeletedData<'_>>(&deletion.text).ok();
    let mut content = None;
    if let Some((step, json)) = path.0.last().zip(data.and_then(|it| it.before)) {
        match parser.scalar(step.node, json) {
            Ok(value) => leafs.set(step.node, Child::Leaf(value)),
            Err(_) => content = parser.object(Some(step.node), json.get()).ok(),
        }
    }
    content.into_iter().chain([leafs]).collect()
}
