//! The output of a starting mock: its progress, and a summary of the errors in the folder.

use super::warn;
use crate::runtime::lock;
use std::fs::OpenOptions;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The errors of one kind that are printed. A file has all.
const SHOWN_MAX: usize = 5;
const PROGRESS_PAUSE: Duration = Duration::from_secs(10);

/// Prints the current step at intervals, until it is dropped.
pub(super) struct StartReport {
    details: PathBuf,
    step: Arc<Mutex<String>>,
    _end: Sender<()>,
}

impl StartReport {
    pub(super) fn new(directory: &Path) -> Self {
        let step = Arc::new(Mutex::new("compiling the models".to_owned()));
        let shown = Arc::clone(&step);
        let (end, ended) = channel();
        std::thread::spawn(move || {
            while ended.recv_timeout(PROGRESS_PAUSE) == Err(RecvTimeoutError::Timeout) {
                warn(&format!("{} ...", lock(&shown)));
            }
        });
        Self { details: directory.join("faults.txt"), step, _end: end }
    }

    pub(super) fn progress(&self, step: &str) {
        step.clone_into(&mut lock(&self.step));
    }

    /// Reports the errors of one kind.
    pub(super) fn list(&self, kind: &str, errors: impl IntoIterator<Item = String>) {
        let errors = Vec::from_iter(errors);
        let file = OpenOptions::new().create(true).append(true).open(&self.details);
        let saved =
            file.and_then(|mut file| errors.iter().try_for_each(|error| writeln!(file, "{error}")));

        let shown = if saved.is_ok() { SHOWN_MAX } else { errors.len() };
        errors.iter().take(shown).for_each(|error| warn(error));
        if errors.len() > shown {
            warn(&format!("in all, {} {kind}: see {}", errors.len(), self.details.display()));
        }
    }
}
