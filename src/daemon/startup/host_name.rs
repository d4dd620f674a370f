//! The host name is the default for the name and the address of a member. If clients can configure it, a member keeps
//! the one with which it joined. Otherwise each edit and each reboot would rename it.

use crate::daemon::configuration::Settings;
use crate::peer::read_credentials;
use quorate_cluster::storage::{Disk, read_file, replace_file};
use quorate_model::yang::path_text::parse_schema_path;
use quorate_model::yang::schema::Schema;

/// The name of the file in the data directory.
const FILE: &str = "host-name";

/// Returns the settings with the host name that counts for this node.
pub(super) fn settle(
    settings: &Settings,
    schema: &Schema,
    disk: &dyn Disk,
) -> anyhow::Result<Settings> {
    let mut settings = settings.clone();
    if settings.cluster.listen.is_some()
        && parse_schema_path(schema, "/ietf-system:system/hostname").is_some()
    {
        settings.cluster.host_name = read_credentials(disk)?.and(kept_name(disk));
        if settings.cluster.host_name.is_none()
            && let Err(error) = replace_file(disk, FILE, crate::runtime::host::name().as_bytes())
        {
            tracing::warn!(%error, "could not save the host name");
        }
    }
    Ok(settings)
}

fn kept_name(disk: &dyn Disk) -> Option<String> {
    let size = usize::try_from(disk.size(FILE).ok()?).ok()?;
    String::from_utf8(read_file(disk, FILE, size).ok()?).ok()
}
