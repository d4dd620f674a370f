//! The two files of a card that may start without its partner (PROTOCOL P10).

use quorate_cluster::storage::{Disk, DiskError, read_file, replace_file};
use std::io;
use std::path::Path;

/// Contains the wait in milliseconds. The agent needs it before `quorate attend` has connected.
const WAIT_FILE: &str = "partner-wait";
/// Contains the name of the partner, while the alarm `lone-start` lasts.
const ALARM_FILE: &str = "lone-start";
const NAME_BYTES_MAX: u64 = 4096;

/// Returns the wait that `quorate attend` has last reported.
pub(crate) fn read_wait(data_dir: &Path) -> Option<u64> {
    std::fs::read_to_string(data_dir.join(WAIT_FILE)).ok()?.trim().parse().ok()
}

/// Stores the wait durably, unless the file has it. `None` means that there is no absence check.
pub(crate) fn write_wait(data_dir: &Path, wait_ms: Option<u64>) -> io::Result<()> {
    let path = data_dir.join(WAIT_FILE);
    match wait_ms {
        _ if wait_ms == read_wait(data_dir) => return Ok(()),
        None => std::fs::remove_file(path)?,
        Some(wait_ms) => {
            let draft = path.with_extension("tmp");
            std::fs::write(&draft, wait_ms.to_string())?;
            std::fs::File::open(&draft)?.sync_all()?;
            std::fs::rename(draft, path)?;
        }
    }
    std::fs::File::open(data_dir)?.sync_all()
}

/// Returns the partner without which this card has taken over.
pub(crate) fn read_alarm(disk: &dyn Disk) -> Option<String> {
    let size = usize::try_from(disk.size(ALARM_FILE).ok()?.min(NAME_BYTES_MAX)).ok()?;
    String::from_utf8(read_file(disk, ALARM_FILE, size).ok()?).ok()
}

pub(crate) fn write_alarm(disk: &dyn Disk, partner: &str) -> Result<(), DiskError> {
    replace_file(disk, ALARM_FILE, partner.as_bytes())
}

pub(crate) fn clear_alarm(disk: &dyn Disk) -> Result<(), DiskError> {
    match disk.remove(ALARM_FILE) {
        Err(DiskError::Missing { .. }) => Ok(()),
        removed => removed.and_then(|()| disk.sync_directory()),
    }
}
