//! The startup datastore (RFC 6241, 8.7). Only a single node has one of its own, so it is a file
//! and not in the log.

use crate::policy::startup::StartupKind;
use crate::runtime::disk::storage_keys::StorageKeys;
use crate::runtime::files::plain_files::PlainFiles;
use crate::runtime::{lock, memory};
use crate::service::write::files::{FileAction, write_config};
use crate::service::{ClientSession, SessionService};
use quorate_model::base::memory::growth;
use quorate_model::datastore::apply::tree_of;
use quorate_model::datastore::edit::Edit;
use quorate_model::document::read_document_sharing;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError, not_ready};
use quorate_model::request::operations::Datastore;
use quorate_model::state::view::View;
use quorate_model::yang::print::Printer;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use quorate_protocols::limits::MESSAGE_BYTES_MAX;
use std::fs::File;
use std::io::{self, Cursor, Read, Write};
use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use tokio::sync::{OwnedMutexGuard, RwLock};

/// The name of the file in the data directory.
pub(crate) const STARTUP_FILE: &str = "startup.xml";

/// The reason why a member of a cluster has no startup datastore of its own.
pub(crate) const STARTUP_NEEDS_SINGLE: &str = "startup = true is for a single node, because the \
    restart of a member must not undo the changes of all: set startup = \"mirror\"";

/// The kind of startup that a node has.
#[derive(Clone)]
pub(crate) enum Startup {
    Absent,
    /// It always equals running.
    Mirror,
    Distinct(Arc<StartupFile>),
}

/// The file, and its content.
pub(crate) struct StartupFile {
    directory: PlainFiles,
    keys: StorageKeys,
    /// `None` until it is needed, and after memory has become tight.
    content: Mutex<Option<Tree>>,
    /// Held while the file is written, or a lock on it is requested.
    write_lock: Arc<tokio::sync::Mutex<()>>,
    /// Each commit that will be saved holds it for reading until it is saved. Take it before
    /// `write_lock`.
    pub(super) open_commits: Arc<RwLock<()>>,
    /// True if the last confirmed commit came from a front end that saves. Then any confirmation
    /// saves it.
    pub(super) saves_confirmation: Arc<AtomicBool>,
}

/// A writer that fails at the first difference from a text.
struct ExpectedText(Box<dyn Read>);

impl Write for ExpectedText {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut expected = vec![0; bytes.len()];
        self.0.read_exact(&mut expected)?;
        if expected == bytes { Ok(bytes.len()) } else { Err(io::ErrorKind::InvalidData.into()) }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Startup {
    /// Returns its kind.
    pub(crate) fn kind(&self) -> StartupKind {
        match self {
            Self::Absent => StartupKind::Absent,
            Self::Mirror => StartupKind::Mirror,
            Self::Distinct(_) => StartupKind::Distinct,
        }
    }
}

impl StartupFile {
    /// Returns the file in this data directory, without reading it.
    pub(crate) fn new(data_directory: &Path, keys: &StorageKeys) -> Self {
        Self {
            directory: PlainFiles(data_directory.to_owned()),
            keys: keys.clone(),
            content: Mutex::default(),
            write_lock: Arc::default(),
            open_commits: Arc::default(),
            saves_confirmation: Arc::default(),
        }
    }

    /// Reads the file, if it exists. The result shares memory with `running`. This blocks.
    pub(crate) fn read(&self, schema: &Schema, running: &Tree) -> io::Result<Option<Edit>> {
        let length = self.directory.0.join(STARTUP_FILE).metadata().map_or(0, |file| file.len());
        let copies = 1 + u64::from(self.keys.encrypts());
        growth::take(usize::try_from(copies * length).unwrap_or(usize::MAX))
            .map_err(io::Error::other)?;

        let stored = match self.directory.read(STARTUP_FILE, MESSAGE_BYTES_MAX) {
            Ok(stored) => stored,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error),
        };

        let text = self.keys.decrypted(stored)?;
        let edit = read_document_sharing(&text, schema, running).map_err(io::Error::other)?;
        Ok(Some(edit))
    }

    /// Returns whether the file is what `write` makes of this tree. That needs little memory. This blocks.
    pub(crate) fn holds(&self, schema: &Arc<Schema>, tree: &Tree) -> io::Result<bool> {
        let file = File::open(self.directory.0.join(STARTUP_FILE))?;
        let text: Box<dyn Read> = if !self.keys.encrypts() {
            Box::new(file)
        } else if memory::has_space_for(2 * file.metadata()?.len()) {
            Box::new(Cursor::new(
                self.keys.decrypted(self.directory.read(STARTUP_FILE, MESSAGE_BYTES_MAX)?)?,
            ))
        } else {
            return Ok(false);
        };

        let mut expected = ExpectedText(text);
        let printer = Printer::new(Arc::clone(schema), tree);
        Ok(write_config(printer, &mut expected).is_ok() && expected.0.read(&mut [0])? == 0)
    }

    /// Replaces the content, durably. This blocks.
    pub(crate) fn write(&self, schema: &Arc<Schema>, tree: Tree) -> io::Result<()> {
        let names = [STARTUP_FILE, &format!("{STARTUP_FILE}.tmp")];
        let cipher = self.keys.cipher()?;
        let printer = Printer::new(Arc::clone(schema), &tree);
        self.directory
            .replace(names, |file| cipher.write_file(file, |out| write_config(printer, out)))?;

        *lock(&self.content) = Some(tree);
        Ok(())
    }

    /// Returns the content. A node without the file saves `running`. This blocks.
    fn load(&self, schema: &Arc<Schema>, running: Tree) -> io::Result<Tree> {
        if let Some(known) = lock(&self.content).clone() {
            return Ok(known);
        }

        if self.holds(schema, &running).unwrap_or(false) {
            return Ok(lock(&self.content).insert(running).clone());
        }

        let Some(edit) = self.read(schema, &running)? else {
            self.write(schema, running.clone())?;
            return Ok(running);
        };
        let tree = tree_of(schema, running.seed, &edit)
            .map_err(|error| io::Error::other(error.message))?;

        // Equal trees should share their memory.
        let tree = if tree == running { running } else { tree };
        *lock(&self.content) = Some(tree.clone());
        Ok(tree)
    }

    /// Frees the content if it is a second copy of `running`, and under 25 % of a small budget is left.
    fn release(&self, running: &Tree) -> Option<Tree> {
        let budget = memory::budget().filter(|_| memory::has_small_budget())?;
        let is_in_the_way = |content: &mut Tree| {
            !content.root.known_equal(&running.root) && memory::free_bytes() < budget / 4
        };
        lock(&self.content).take_if(is_in_the_way)
    }

    /// Waits until nobody else writes the file, or requests a lock on it.
    pub(super) async fn lock_for_write(&self) -> OwnedMutexGuard<()> {
        Arc::clone(&self.write_lock).lock_owned().await
    }

    /// Replaces the content by `tree`, or else by running. The caller has checked the lock on
    /// startup.
    pub(super) async fn save(
        self: Arc<Self>,
        turn: OwnedMutexGuard<()>,
        service: &SessionService,
        user: &Arc<str>,
        tree: Option<Tree>,
    ) -> Result<(), RequestError> {
        let view = service.agent.view();
        // A restart must undo it (RFC 6241, 8.4.1).
        if view.cluster.confirmed.is_some() {
            let message = "a confirmed commit is pending: confirm it before you save";
            return Err(RequestError::new(ErrorType::Protocol, ErrorTag::InUse, message)
                .tagged("quorate:confirmed-commit-pending"));
        }
        if !view.is_open {
            return Err(not_ready("this node is starting".to_owned()));
        }

        let schema = Arc::clone(&service.server.schema);
        let tree = tree.unwrap_or_else(|| view.running.clone());
        let write = move || {
            // Keep the lock until the write ends, even if the client leaves.
            let _guard = turn;
            self.write(&schema, tree)
        };
        let written = service.computations.work(user, write).await;
        written.map_err(|error| FileAction::Write.failed(STARTUP_FILE, &error))?;

        tracing::info!(user = &**user, "startup saved");
        Ok(())
    }
}

impl ClientSession {
    /// Returns the content of startup, if there is such a datastore.
    pub(in crate::service) async fn startup(
        &self,
        view: &View,
    ) -> Result<Option<Tree>, RequestError> {
        let file = match &self.service.startup {
            Startup::Absent => return Ok(None),
            Startup::Mirror => return Ok(Some(view.running.clone())),
            Startup::Distinct(file) => Arc::clone(file),
        };

        if let Some(known) = lock(&file.content).clone() {
            return Ok(Some(known));
        }
        if !view.is_open {
            return Err(not_ready("this node is starting".to_owned()));
        }

        let turn = file.lock_for_write().await;
        let schema = Arc::clone(self.schema());
        let running = view.running.clone();
        let load = move || {
            // Loading may write the file, so keep the lock even if the client leaves.
            let _guard = turn;
            memory::with_growth_limit(|| file.load(&schema, running))
        };

        let loaded = self.work(load).await;
        loaded.map(Some).map_err(|error| FileAction::Read.failed(STARTUP_FILE, &error))
    }

    /// Makes sure that a node which has no startup yet saves running before its first change, and that
    /// startup leaves memory for a change.
    pub(super) async fn ensure_startup(&self) -> Result<(), RequestError> {
        let Startup::Distinct(file) = &self.service.startup else { return Ok(()) };
        let view = self.service.agent.view();
        if let Some(released) = file.release(&view.running) {
            drop(self.service.computations.with_deferred_drop(released));
        }

        if lock(&file.content).is_some() || !view.is_open || file.directory.has(STARTUP_FILE) {
            return Ok(());
        }

        Box::pin(self.startup(&view)).await.map(drop)
    }

    /// Checks that no other session has locked startup.
    pub(super) fn check_startup_lock(&self, view: &View) -> Result<(), RequestError> {
        self.check_lock(view, Datastore::Startup, "startup")
    }

    /// Checks that no other session has locked running.
    pub(super) fn check_running_lock(&self, view: &View) -> Result<(), RequestError> {
        self.check_lock(view, Datastore::Running, "running")
    }

    fn check_lock(&self, view: &View, store: Datastore, name: &str) -> Result<(), RequestError> {
        for held in &view.locks {
            if held.datastore == store && Some(held.holder.session) != self.id() {
                let message = format!("{name} is locked by {}", held.holder);
                return Err(RequestError::new(ErrorType::Protocol, ErrorTag::InUse, message));
            }
        }
        Ok(())
    }

    /// Replaces the content of startup by `tree`, or else by running, unless another session has
    /// locked it.
    pub(super) async fn save(&self, tree: Option<Tree>) -> Result<(), RequestError> {
        let Startup::Distinct(file) = &self.service.startup else {
            // A mirror needs no write, but its lock still counts.
            let view = self.service.leased().await?;
            return self.check_startup_lock(&view);
        };

        // Take the file's mutex first, so that nobody gets the lock between the check and the write.
        let turn = file.lock_for_write().await;
        let view = self.service.leased().await?;
        self.check_startup_lock(&view)?;

        Arc::clone(file).save(turn, &self.service, &self.user, tree).await
    }
}
