//! Lets the frequent checks of logins share their reads of a file.

use crate::base::limits::{LOGIN_FILE_AGE_MS, LOGIN_FILE_WAIT_MS};
use crate::base::time::Timestamp;
use crate::runtime::clock;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// The last result of a read, with the time at which the read began. Clones share it.
#[derive(Debug, Clone)]
pub(super) struct RecentRead<T>(Arc<Mutex<(Timestamp, Option<T>)>>);

impl<T> Default for RecentRead<T> {
    fn default() -> Self {
        Self(Arc::new(Mutex::new((Timestamp(0), None))))
    }
}

impl<T: Clone + Send + 'static> RecentRead<T> {
    /// Returns a recent result of `read` from after the time `login`, or `None` if it fails or hangs.
    pub(super) async fn get(
        &self,
        login: Timestamp,
        read: impl FnOnce() -> Option<T> + Send + 'static,
    ) -> Option<T> {
        let result = async {
            let mut last = Arc::clone(&self.0).lock_owned().await;
            let now = clock::now();
            let (read_at, value) = &*last;
            if *read_at > login && now.ms_since(*read_at) < LOGIN_FILE_AGE_MS {
                return value.clone();
            }

            // The thread keeps the lock, so that a file that hangs takes only one thread.
            let reading = tokio::task::spawn_blocking(move || {
                let value = read();
                *last = (now, value.clone());
                value
            });
            reading.await.ok()?
        };
        tokio::time::timeout(Duration::from_millis(LOGIN_FILE_WAIT_MS), result).await.ok()?
    }
}
