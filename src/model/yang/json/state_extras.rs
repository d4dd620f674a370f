//! The extras of a text with state, apart from its valid data: metadata (RFC 7952), and errors.

use crate::base::limits::DROPPED_ERRORS_MAX;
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
    pub dropped: Option<Box<DroppedNodes>>,
    /// True if the text removes an entry whose key is invalid.
    pub removes_lost_entry: bool,
}

/// The invalid nodes that are left out.
#[derive(Debug, Default)]
pub struct DroppedNodes {
    pub count: usize,
    /// The first error of each schema node, up to `DROPPED_ERRORS_MAX`.
    pub errors: Vec<DataError>,
    /// True if one of them has left no mark, so that it is not known what is missing.
    pub has_unmarked: bool,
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

    /// Counts a node that is left out without a mark.
    pub fn count_dropped(&mut self, error: DataError) {
        self.add_dropped(DroppedNodes { count: 1, errors: vec![error], has_unmarked: true });
    }

    /// Counts a node that is left out, and gets a mark.
    pub fn count_marked(&mut self, error: DataError) {
        self.add_dropped(DroppedNodes { count: 1, errors: vec![error], has_unmarked: false });
    }

    /// Counts the nodes that another text has lost.
    pub fn add_dropped(&mut self, other: DroppedNodes) {
        let own = self.dropped.get_or_insert_default();
        own.count += other.count;
        own.has_unmarked |= other.has_unmarked;
        for error in other.errors {
            let is_new = own.errors.iter().all(|known| known.node() != error.node());
            if is_new && own.errors.len() < DROPPED_ERRORS_MAX {
                own.errors.push(error);
            }
        }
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
        if let Some(dropped) = inner.dropped {
            let errors = dropped.errors.into_iter().map(|error| error.below(path)).collect();
            self.add_dropped(DroppedNodes { errors, ..*dropped });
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
