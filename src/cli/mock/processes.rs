//! The processes of the agents and their temporary directory, which end with the mock.

use super::layout::LOG_FILE;
use crate::daemon::configuration::{Overrides, Settings};
use crate::daemon::models::child_compiler::{self, ChildTask};
use crate::daemon::models::folder::SETTINGS_FILE;
use crate::daemon::models::selection::ModelOptions;
use crate::runtime::{lock, random};
use anyhow::Context;
use std::fs::{self, DirBuilder, File};
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use tokio::signal::unix::{SignalKind, signal};

/// A longer temporary directory leaves too little of the 107 bytes for the path of a socket.
const BASE_BYTES_MAX: usize = 48;

/// Dropping it kills the agents, and removes their data.
pub(super) struct Processes {
    directory: PathBuf,
    /// `None` after the signal to stop.
    agents: Arc<Mutex<Option<Vec<Child>>>>,
    /// True while the mock compiles the models, and does not look for a signal.
    is_preparing: Arc<AtomicBool>,
}

impl Processes {
    pub(super) fn new() -> anyhow::Result<Self> {
        let agents = Arc::new(Mutex::new(Some(Vec::new())));

        let base = Some(std::env::temp_dir()).filter(|it| it.is_absolute());
        let base =
            base.filter(|it| it.as_os_str().len() <= BASE_BYTES_MAX).unwrap_or("/tmp".into());
        let directory = base.join(format!("quorate-mock-{:08x}", random::number()? >> 32));
        let created = DirBuilder::new().mode(0o700).create(&directory);
        created.with_context(|| format!("cannot create {}", directory.display()))?;

        let is_preparing = Arc::new(AtomicBool::new(true));
        kill_at_signal(Arc::clone(&agents), directory.clone(), Arc::clone(&is_preparing))?;
        Ok(Self { directory, agents, is_preparing })
    }

    pub(super) fn end_preparation(&self) {
        self.is_preparing.store(false, Ordering::Relaxed);
    }

    /// Kills the processes. Others can be started afterwards.
    pub(super) fn discard(&self) {
        let mut guard = lock(&self.agents);
        end(guard.as_mut().map(std::mem::take).unwrap_or_default());
    }

    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Starts the agent whose settings are in `directory`, and returns its process id.
    pub(super) fn start(&self, directory: &Path) -> anyhow::Result<u32> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("mock-agent").arg(directory.join(SETTINGS_FILE));
        command.stdin(Stdio::null()).stdout(Stdio::null());
        command.stderr(File::create(directory.join(LOG_FILE))?);
        self.spawn(command)
    }

    /// Starts a process that compiles the models of the agent in `directory` into `output`.
    pub(super) fn start_compiler(&self, directory: &Path, output: &Path) -> anyhow::Result<()> {
        let file = Some(directory.join(SETTINGS_FILE));
        let settings = Settings::load(Overrides { file, ..Overrides::default() })?;
        let task = self.directory.join("compiler-task");
        fs::write(
            &task,
            serde_json::to_vec(&ChildTask::Compile(ModelOptions::from_settings(&settings)?))?,
        )?;

        // If it fails, the agents compile, and report the error.
        let mut command = child_compiler::child();
        command.stdin(File::open(task)?).stdout(File::create(output)?).stderr(Stdio::null());
        self.spawn(command).map(drop)
    }

    /// Waits until the only process has ended.
    pub(super) fn await_compiler(&self) {
        while self.take_ended().is_none() && !self.is_stopped() {
            std::thread::park_timeout(super::START_PAUSE);
        }
    }

    fn spawn(&self, mut command: Command) -> anyhow::Result<u32> {
        // Ctrl-C reaches only the mock. So no agent takes the time to save what is then removed.
        command.process_group(0);

        let mut guard = lock(&self.agents);
        let agents = guard.as_mut().context("stopped")?;
        let agent = command.spawn().context("cannot start an agent")?;
        let process = agent.id();
        agents.push(agent);
        Ok(process)
    }

    /// Returns the process id of an agent that has ended, once.
    pub(super) fn take_ended(&self) -> Option<u32> {
        let has_ended = |agent: &mut Child| matches!(agent.try_wait(), Ok(Some(_)));
        lock(&self.agents).as_mut()?.extract_if(.., has_ended).next().map(|agent| agent.id())
    }

    pub(super) fn is_stopped(&self) -> bool {
        lock(&self.agents).is_none()
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        kill(&self.agents);
        if let Err(error) = fs::remove_dir_all(&self.directory) {
            super::warn(&format!("cannot remove {}: {error}", self.directory.display()));
        }
    }
}

/// Kills the agents on a thread of its own, which also ends each wait for one of them.
fn kill_at_signal(
    agents: Arc<Mutex<Option<Vec<Child>>>>,
    directory: PathBuf,
    is_preparing: Arc<AtomicBool>,
) -> std::io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let listen = |kind| runtime.block_on(async { signal(kind) });
    let mut interrupt = listen(SignalKind::interrupt())?;
    let mut terminate = listen(SignalKind::terminate())?;
    let mut hangup = listen(SignalKind::hangup())?;

    std::thread::spawn(move || {
        runtime.block_on(async {
            tokio::select! { _ = interrupt.recv() => {}, _ = terminate.recv() => {}, _ = hangup.recv() => {} }
        });

        kill(&agents);

        // Nothing else interrupts the compilation of the models.
        if is_preparing.load(Ordering::Relaxed) {
            fs::remove_dir_all(directory).unwrap_or_default();
            #[expect(
                clippy::exit,
                clippy::disallowed_methods,
                reason = "no agent runs, and the directory is gone"
            )]
            std::process::exit(0);
        }
    });
    Ok(())
}

fn kill(agents: &Mutex<Option<Vec<Child>>>) {
    // The lock is held until all have ended, so that none writes into a removed directory.
    let mut guard = lock(agents);
    end(guard.take().unwrap_or_default());
}

fn end(mut agents: Vec<Child>) {
    // These calls fail only for a process that is gone.
    agents.iter_mut().for_each(|agent| drop(agent.kill()));
    agents.iter_mut().for_each(|agent| drop(agent.wait()));
}
