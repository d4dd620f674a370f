//! Creates files on a thread of its own: the next log segment, and files that could not be written
//! while the disk was full.

use super::migration::stored_models;
use quorate_cluster::storage::{Disk, LogOptions, Reserve, prepare_spare};
use quorate_model::yang::schema::Schema;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::JoinHandle;

/// The thread that creates spare log segments. Without it, commits would wait until megabytes of
/// zeros are written.
pub(super) struct SpareSegments {
    requests: SyncSender<(LogOptions, Option<Reserve>)>,
    thread: JoinHandle<()>,
}

impl SpareSegments {
    /// Starts the thread.
    ///
    /// # Errors
    /// If the system cannot create the thread.
    pub(super) fn start(disk: Arc<dyn Disk>, schema: Arc<Schema>) -> std::io::Result<Self> {
        let (requests, queue) = sync_channel::<(LogOptions, Option<Reserve>)>(1);
        let thread = std::thread::Builder::new().name("spare".to_owned()).spawn(move || {
            while let Ok((options, reserve)) = queue.recv() {
                if let Some(Err(error)) = reserve.map(|reserve| reserve.allocate(&*disk)) {
                    tracing::warn!(%error, "could not create the file that keeps some disk space free for emergencies");
                }
                if let Err(error) = prepare_spare(&*disk, options) {
                    tracing::warn!(
                        %error,
                        "could not create a spare log segment, a change may have to wait for it"
                    );
                }
                if let Err(error) = stored_models::save_texts(&*disk, &schema) {
                    tracing::warn!(
                        "could not save the models in the data directory, trying again later: \
                         {error:#}"
                    );
                }
            }
        })?;
        Ok(Self { requests, thread })
    }

    /// Requests a spare segment, the texts of the models if they are missing, and the reserve if
    /// one is given.
    pub(super) fn request(&self, options: LogOptions, reserve: Option<Reserve>) {
        // If the queue is full, this request is dropped. Another one follows: the reserve is
        // requested until it exists, and a spare segment whenever a new segment begins.
        self.requests.try_send((options, reserve)).ok();
    }

    /// Stops the thread after it has processed the pending requests.
    pub(super) fn stop(self) {
        drop(self.requests);
        if self.thread.join().is_err() {
            tracing::error!("the thread that creates spare log segments has panicked");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Disk, LogOptions, Reserve, SpareSegments, stored_models};
    use quorate_cluster::storage::simulated_disk::SimulatedDisk;
    use quorate_model::state::test_server::schema;
    use std::sync::Arc;

    /// A node can start on a full disk without them.
    #[test]
    fn models_are_saved_when_a_full_disk_has_space_again() {
        let disk = SimulatedDisk::new();
        let models = || disk.list().unwrap().iter().any(|file| file.starts_with("models-"));
        disk.limit(Some(100));
        stored_models::save_texts(&disk, &schema()).unwrap();
        assert!(!models());
        disk.limit(None);
        let spare = SpareSegments::start(Arc::new(disk.clone()), schema()).unwrap();
        let reserve = Reserve { bytes: 100 };
        spare.request(LogOptions::default(), Some(reserve));
        spare.stop();
        assert!(models() && reserve.is_allocated(&disk).unwrap());
    }
}
