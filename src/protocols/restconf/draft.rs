//! The pending edits of the web page, and their preview. Its file `draft.js` has the same structures as
//! types.

use super::compare::json_instance;
use super::error::HttpError;
use super::writing::body::DataBody;
use super::writing::patch::YangPatch;
use quorate_model::base::limits::LISTED_CHANGES_MAX;
use quorate_model::document::patch::{PatchEdit, printed_edits, resource_path};
use quorate_model::request::edit::changes::TreeChange;
use quorate_model::request::edit::draft::{DraftEdit, EditEffect};
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::yang::path::{InstancePath, Selector};
use quorate_model::yang::schema::Schema;
use serde_json::{Value, json};
use std::sync::Arc;

/// The edits of a draft in their order.
///
/// Invariant: both lists have the same length.
#[derive(Default)]
pub struct ParsedDraft {
    pub edits: Vec<DraftEdit>,
    /// The target of an edit that cannot be parsed is empty.
    pub targets: Vec<InstancePath>,
}

impl ParsedDraft {
    /// Parses a YANG Patch. Its edits never create a list entry on the way to their target, because
    /// that would bring back a part of an entry that somebody else has deleted.
    pub fn parse(body: DataBody<'_>) -> Result<Self, HttpError> {
        let mut draft = Self::default();
        if body.text.is_empty() {
            return Ok(draft);
        }

        for parsed in YangPatch::parse_each(body)? {
            let mut target = InstancePath::default();
            let mut edits = Vec::new();
            let result = parsed.map(|parts| {
                for mut part in parts {
                    let ancestors = part.target.0.split_last().map_or(&[][..], |(_, rest)| rest);
                    let entry = ancestors.iter().rposition(|step| step.selector != Selector::None);
                    part.require_existing(body.schema, entry.map_or(0, |index| index + 1));
                    target = part.target;
                    edits.push(part.edit);
                }
            });
            draft.edits.push(result.map(|()| edits).map_err(first_error));
            draft.targets.push(target);
        }
        Ok(draft)
    }
}

fn first_error(error: HttpError) -> RequestError {
    error.errors.into_iter().next().unwrap_or_else(|| unreachable!("a fault has an error"))
}

/// Changes with their values in JSON.
pub struct Difference(Vec<PatchEdit>);

impl Difference {
    /// Prints changes.
    ///
    /// # Errors
    /// They are too many.
    pub fn new(schema: &Arc<Schema>, changes: Vec<TreeChange>) -> Result<Self, RequestError> {
        printed_edits(schema, changes, json_instance).map(Self).ok_or_else(|| {
            let message = format!("there would be more than {LISTED_CHANGES_MAX} changes");
            RequestError::new(ErrorType::Application, ErrorTag::TooBig, message)
        })
    }

    /// Returns a text that is equal for equal differences.
    pub fn text(&self, schema: &Schema) -> String {
        self.0.iter().map(|change| members(schema, change)).collect()
    }
}

/// The result of one edit of a draft.
pub struct PreviewedEdit {
    pub target: InstancePath,
    /// False if the user may not read the target, so that no change shows the edit.
    pub is_readable: bool,
    /// The changes that it makes after the edits before it.
    pub changes: Result<Vec<TreeChange>, RequestError>,
}

/// Returns the preview in JSON. `digest` makes the short form of a text.
///
/// # Errors
/// There are too many changes.
pub fn preview(
    schema: &Arc<Schema>,
    changes: Vec<TreeChange>,
    edits: Vec<PreviewedEdit>,
    digest: impl Fn(&str) -> String,
) -> Result<String, RequestError> {
    let mut effects = Vec::new();
    let mut outcomes = Vec::new();
    for (index, PreviewedEdit { target, is_readable, changes }) in edits.into_iter().enumerate() {
        let path = resource_path(schema, &target);
        outcomes.push(match changes {
            Ok(changes) => {
                let is_idle = is_readable && changes.is_empty();
                effects.push((index, EditEffect::new(schema, target, &changes)));
                let effect = digest(&Difference::new(schema, changes)?.text(schema));
                json!({ "target": path, "effect": effect, "hidden": !is_readable, "idle": is_idle })
            }
            Err(error) => {
                json!({ "problem": HttpError::from(error).json(schema).pointer("/error/0") })
            }
        });
    }

    let difference = Difference::new(schema, changes)?;
    let rows = difference.0.iter().map(|change| {
        let causes =
            effects.iter().filter(|(_, edit)| edit.causes(change.operation, &change.target));
        let causes: Value = causes.map(|(index, _)| *index).collect();
        format!(r#"{{{},"causes":{causes}}}"#, members(schema, change))
    });
    let rows = Vec::from_iter(rows).join(",");

    let digest = digest(&difference.text(schema));
    Ok(format!(
        r#"{{"digest":"{digest}","changes":[{rows}],"outcomes":{}}}"#,
        Value::from(outcomes)
    ))
}

/// Prints the members of the object for a change. The paths are percent-encoded, so they need no
/// escapes.
fn members(schema: &Schema, change: &PatchEdit) -> String {
    let PatchEdit { operation, target, point, values: [before, after] } = change;
    let target = resource_path(schema, target);
    let point = point.as_ref().map(|point| format!(r#""{}""#, resource_path(schema, point)));

    let mut out = format!(r#""operation":"{operation}","target":"{target}""#);
    for (name, value) in [("point", &point), ("before", before), ("after", after)] {
        out.extend(value.iter().map(|json| format!(r#","{name}":{json}"#)));
    }
    out
}
