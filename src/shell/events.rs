//! Shows notifications.

use super::pipes::DataFormat;
use super::show::data_lines;
use crate::base::time::EventTime;
use crate::yang::path::InstancePath;
use crate::yang::schema::Schema;
use crate::yang::tree::Tree;
use std::sync::Arc;

/// The length after which the line of an event is cut.
const LINE_BYTES_MAX: usize = 4 << 10;

/// Returns one line with the time and the content of the notification in `tree`.
pub(crate) fn event_line(schema: &Arc<Schema>, time: EventTime, tree: &Tree) -> String {
    let mut line = time.date_and_time();
    for part in data_lines(schema, &tree.root, &InstancePath::default(), DataFormat::Braces) {
        if line.len() > LINE_BYTES_MAX {
            return line + " …";
        }
        line.extend([" ", part.trim_start()]);
    }
    line
}
