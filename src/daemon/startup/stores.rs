//! Prepares startup and the directory for `<url>`.

use crate::credentials::private_keys::KeyLeafs;
use crate::daemon::configuration::{Settings, StartupChoice};
use crate::daemon::migration::set_aside::SET_ASIDE;
use crate::runtime::files::plain_files::PlainFiles;
use crate::runtime::memory;
use crate::service::auth::hashing;
use crate::service::write::startup::{STARTUP_FILE, STARTUP_NEEDS_SINGLE, Startup, StartupFile};
use anyhow::{Context, anyhow, ensure};
use quorate_cluster::agent::recovery::log_replay::replay;
use quorate_cluster::raft::RecoveredLog;
use quorate_cluster::replication::state::State;
use quorate_model::base::memory::growth;
use quorate_model::datastore::edit::Edit;
use quorate_model::request::passwords::PasswordLeafs;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{Seed, Tree};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::sync::Arc;

/// Returns the startup datastore for the sessions.
pub(super) fn startup(settings: &Settings) -> Startup {
    match settings.datastores.startup {
        StartupChoice::Off => Startup::Absent,
        StartupChoice::Mirror => Startup::Mirror,
        StartupChoice::Distinct => Startup::Distinct(Arc::new(StartupFile::new(
            &settings.data_dir,
            &settings.storage_keys,
        ))),
    }
}

/// The data that the node holds while it reads startup.
pub(super) struct StoredRunning<'a> {
    /// Running of the snapshot. It is empty if that has other models.
    tree: Tree,
    snapshot: &'a State,
    log: &'a RecoveredLog,
}

impl<'a> StoredRunning<'a> {
    pub(super) fn new(snapshot: &'a State, log: &'a RecoveredLog) -> Self {
        let shared = &snapshot.running.shared;
        let tree = if snapshot.previous_schema.is_none() {
            shared.clone()
        } else {
            Tree::empty(shared.seed)
        };
        Self { tree, snapshot, log }
    }

    /// Returns about how much memory it takes to apply the log, and to build the tree of startup.
    fn further_bytes(&self, startup: &Edit) -> usize {
        let logged: usize = self.log.entries.iter().map(|entry| entry.data.len()).sum();
        // The tree of small list entries takes three times their size in the log, and each revision adds to that.
        4 * logged + startup.bytes()
    }

    /// Returns whether loading startup would change nothing.
    fn equals(&self, file: &StartupFile, schema: &Arc<Schema>) -> bool {
        replay(self.snapshot.clone(), &self.log.entries, schema).is_ok_and(|state| {
            let running =
                state.running.view(state.members.first().map_or("", |member| &member.name));
            state.confirmed.is_none()
                && file.holds(&state.shared_models(schema), &running).unwrap_or(false)
        })
    }

    /// Keeps a startup that does not fit into memory. The new name of its file raises an alarm.
    fn set_startup_aside(&self, path: &Path) -> anyhow::Result<()> {
        let file = format!("{SET_ASIDE}{}-{STARTUP_FILE}", self.log.last().index);
        std::fs::rename(path, path.with_file_name(&file)).context("cannot set startup aside")?;
        tracing::error!(
            file,
            "too little memory to load startup: running stays as it was, and startup is now in this file"
        );
        Ok(())
    }
}

/// Returns the configuration that running gets at this start, if there is one. An empty startup means the initial one.
pub(super) fn to_load(
    settings: &Settings,
    schema: &Arc<Schema>,
    members: usize,
    initial: Option<&Edit>,
    stored: &StoredRunning<'_>,
) -> anyhow::Result<Option<Edit>> {
    let path = settings.data_dir.join(STARTUP_FILE);
    let Startup::Distinct(file) = startup(settings) else {
        // It must not bring back an old configuration when the setting returns.
        if std::fs::rename(&path, path.with_file_name(UNUSED_FILE)).is_ok() {
            tracing::warn!(
                file = UNUSED_FILE,
                "running is used as it was, and the earlier startup is now in this file"
            );
        }
        return Ok(None);
    };
    ensure!(members <= 1, "this node is a member of a cluster, and {STARTUP_NEEDS_SINGLE}");
    let repair = if settings.storage_keys.encrypts() {
        "Replace it with a correct one in clear text (see `quorate decrypt`)"
    } else {
        "Correct it"
    };
    let advice = || {
        format!("cannot load {}. {repair}, or delete it to keep running as it was", path.display())
    };

    let read = || {
        let edit = file.read(schema, &stored.tree);
        growth::take(edit.iter().flatten().map(|edit| stored.further_bytes(edit)).sum())
            .map(|()| edit)
    };
    // A budget reserves the memory for this.
    let read =
        if settings.memory_mib.is_some() { read() } else { memory::with_stored_data_limit(read) };
    memory::trim();
    let Ok(edit) = read else {
        if path.exists() && !stored.equals(&file, schema) {
            stored.set_startup_aside(&path)?;
        }
        memory::trim();
        return Ok(None);
    };

    let Some(mut edit) = edit.with_context(advice)? else { return Ok(None) };
    // Values that an earlier version has saved must stay, or running would differ from startup.
    PasswordLeafs::prefixed(schema).hash_stored(&mut edit, &hashing::new_hash_text);
    Ok(Some(initial.filter(|_| edit.nodes.is_empty()).cloned().unwrap_or(edit)))
}

/// The name that the file gets when the setting is removed.
const UNUSED_FILE: &str = "startup-unused.xml";

/// Seals the private keys in a configuration from a file.
pub(super) fn sealed(
    settings: &Settings,
    schema: &Schema,
    seed: Seed,
    mut edit: Option<Edit>,
) -> anyhow::Result<Option<Edit>> {
    let sealed = edit
        .as_mut()
        .map_or(Ok(()), |edit| key_leafs(settings, schema).seal_stored(schema, seed, edit));
    sealed.map(|()| edit).map_err(|error| {
        anyhow!("the configuration for this start is not valid: {}", error.message)
    })
}

/// Returns the leafs with private keys and certificates. Without the setting, they belong to applications.
pub(super) fn key_leafs(settings: &Settings, schema: &Schema) -> KeyLeafs {
    if settings.netconf_server { KeyLeafs::from_schema(schema) } else { KeyLeafs::default() }
}

/// Checks that `url-dir` is not the data directory. Neither has to exist.
pub(super) fn check_url_dir(settings: &Settings) -> anyhow::Result<()> {
    let resolved = |path: &Path| path.canonicalize().or_else(|_| std::path::absolute(path)).ok();
    let url_dir = settings.datastores.url_dir.as_deref().and_then(resolved);
    ensure!(
        url_dir.is_none() || url_dir != resolved(&settings.data_dir),
        "url-dir must not be the data directory, because clients can replace its files"
    );
    Ok(())
}

/// Returns the directory for `<url>`, and creates it if it is missing.
pub(super) fn url_files(settings: &Settings) -> anyhow::Result<Option<PlainFiles>> {
    let Some(directory) = &settings.datastores.url_dir else { return Ok(None) };
    let created = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(directory);
    let path = created
        .and_then(|()| directory.canonicalize())
        .with_context(|| format!("cannot use the url-dir {}", directory.display()))?;
    check_url_dir(settings)?;
    Ok(Some(PlainFiles(path)))
}
