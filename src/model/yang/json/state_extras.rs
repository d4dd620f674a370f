//! The extras of a text with state, apart from its valid data: metadata (RFC 7952), and errors.

use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::origin::{DataOrigin, DeviceMark};
use crate::yang::path::InstancePath;
use crate::yang::schema::SchemaNode;
use serde::Deserialize;

/// The paths begin at the node that was parsed.
#[derive(Debug, Default)]
pub struct StateExtras {
    pub marks: Vec<(InstancePath, DeviceMark)>,
    /// The leaf-lists with an empty array, or the members with `null`. A tree has no place for them.
    pub emptied: Vec<InstancePath>,
    /// The number of invalid nodes that are left out, and the error of the first one.
    pub dropped: Option<(usize, Box<DataError>)>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct StateMetadata {
    #[serde(rename = "ietf-origin:origin", alias = "origin")]
    origin: Option<String>,
    applied: Option<bool>,
}

impl StateExtras {
    /// Returns whether there is nothing to note.
    pub(super) fn is_empty(&self) -> bool {
        self.marks.is_empty() && self.emptied.is_empty() && self.dropped.is_none()
    }

    /// Returns whether an invalid value or entry is left out.
    pub fn has_invalid(&self) -> bool {
        self.marks.iter().any(|(_, mark)| *mark == DeviceMark::Invalid)
    }

    /// Counts nodes that are left out.
    pub fn count_dropped(&mut self, count: usize, error: DataError) {
        self.dropped.get_or_insert_with(|| (0, Box::new(error))).0 += count;
    }

    /// Adds the extras of the node at `path`.
    pub fn add_below(&mut self, path: &InstancePath, inner: Self) {
        for (mut own, mark) in inner.marks {
            own.0.splice(..0, path.0.iter().cloned());
            self.marks.push((own, mark));
        }
        for mut own in inner.emptied {
            own.0.splice(..0, path.0.iter().cloned());
            self.emptied.push(own);
        }
        if let Some((count, error)) = inner.dropped {
            self.count_dropped(count, error.below(path));
        }
    }
}

/// Parses the metadata of a node.
pub(super) fn mark_of(node: &SchemaNode, text: &str) -> Result<Option<DeviceMark>, DataError> {
    let invalid = |reason: &str| {
        DataError::new(
            DataErrorKind::InvalidValue,
            format!("the metadata of {} are not valid: {reason}", node.name),
        )
    };
    if !node.config || node.is_key() {
        return Err(invalid("state and keys have none"));
    }
    if !text.starts_with('{') {
        return Err(invalid("they must be one object"));
    }
    let StateMetadata { origin, applied } =
        serde_json::from_str(text).map_err(|error| invalid(&error.to_string()))?;
    let unknown = || {
        invalid(&format!(
            "the origin must be one of {}",
            DataOrigin::ALL.map(DataOrigin::name).join(", ")
        ))
    };
    let origin = origin.map(|name| DataOrigin::named(&name).ok_or_else(unknown)).transpose()?;
    Ok(if applied == Some(false) {
        Some(DeviceMark::NotApplied)
    } else {
        origin.map(DeviceMark::Origin)
    })
}
