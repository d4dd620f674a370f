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
    /// The first fault of each node.
    pub(crate) faults: Vec<(Option<NodeId>, String)>,
    count: usize,
    /// True if something is left out that the marks do not name.
    pub(crate) has_unmarked: bool,
}

impl StateLoss {
    /// Returns the loss of a text with these extras, if it has one.
    pub(super) fn from_extras(schema: &Schema, extras: &StateExtras) -> Option<Self> {
        let dropped = extras.dropped.as_ref()?;
        let faults = dropped.errors.iter().map(|error| (error.node(), describe(schema, error)));
        Some(Self {
            faults: faults.collect(),
            count: dropped.count,
            has_unmarked: dropped.has_unmarked,
        })
    }

    /// Returns all faults in one text.
    pub(crate) fn reason(&self) -> String {
        let faults = Vec::from_iter(self.faults.iter().map(|(_, fault)| &**fault)).join("; ");
        match self.count {
            1 => format!("it sent invalid data: {faults}"),
            count => format!("it sent invalid data, with {count} faults: {faults}"),
        }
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
