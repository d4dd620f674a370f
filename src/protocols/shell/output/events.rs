//! Shows notifications.

use super::pipes::DataFormat;
use super::show::data_lines;
use quorate_model::base::time::EventTime;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use std::sync::Arc;

/// The length after which the line of an event is cut.
const LINE_BYTES_MAX: usize = 4 << 10;

/// Returns one line with the time and the content of the notification in `tree`.
pub fn event_line(schema: &Arc<Schema>, time: EventTime, tree: &Tree) -> String {
    let mut line = time.date_and_time();
    for part in data_lines(schema, tree.root.as_ref(), &InstancePath::default(), DataFormat::Braces)
    {
        if line.len() > LINE_BYTES_MAX {
            return line + " …";
        }
        line.extend([" ", part.trim_start()]);
    }
    line
}
