//! The invalid parts of the state of an application.

use super::{describe, key_path};
use quorate_model::state::operational::device::DeviceMarks;
use quorate_model::yang::error::DataError;
use quorate_model::yang::json::state_extras::StateExtras;
use quorate_model::yang::origin::DeviceMark;
use quorate_model::yang::schema::{NodeId, Schema};

/// The reason why a part of an answer or of a push is left out.
#[derive(Debug, Clone)]
pub(crate) struct StateLoss {
    /// The node of the first error.
    pub(crate) node: Option<NodeId>,
    pub(crate) reason: String,
}

impl StateLoss {
    /// Returns the loss of a text with these extras, if it has one.
    pub(super) fn from_extras(schema: &Schema, extras: &StateExtras) -> Option<Self> {
        let (count, error) = extras.dropped.as_ref()?;
        let mut reason = invalid_data(schema, error);
        if *count > 1 {
            reason += &format!(" (the first of {count} faults)");
        }

        let node = error.path.as_ref().and_then(|path| path.0.last()).map(|step| step.node);
        Some(Self { node, reason })
    }
}

/// Returns the marks in the extras. An invalid value stays invalid, whatever its metadata say.
pub(super) fn device_marks(schema: &Schema, extras: &StateExtras) -> DeviceMarks {
    let mut marks = DeviceMarks::new();
    for (path, mark) in &extras.marks {
        let known = marks.entry(key_path(schema, path)).or_insert(*mark);
        if *known != DeviceMark::Invalid {
            *known = *mark;
        }
    }
    marks
}

/// Returns the reason for an error in the data of an application.
pub(super) fn invalid_data(schema: &Schema, error: &DataError) -> String {
    format!("it sent invalid data: {}", describe(schema, error))
}
