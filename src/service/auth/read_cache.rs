//! Lets the frequent checks of logins share their reads of a file.

use crate::limits::{LOGIN_FILE_AGE_MS, LOGIN_FILE_WAIT_MS};
use crate::runtime::clock;
use crate::runtime::tasks::spawn_blocking;
use quorate_model::base::time::Timestamp;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// The last result of a read. Clones share it.
#[derive(Debug, Clone)]
pub(super) struct RecentRead<T> {
    last: Arc<Mutex<LastRead<T>>>,
}

#[derive(Debug)]
struct LastRead<T> {
    began_at: Timestamp,
    value: Option<T>,
}

impl<T> Default for RecentRead<T> {
    fn default() -> Self {
        let last = LastRead { began_at: Timestamp(0), value: None };
        Self { last: Arc::new(Mutex::new(last)) }
    }
}

impl<T: Clone + Send + 'static> RecentRead<T> {
    /// Returns a recent result of `read` from after the time `login`, or `None` if it fails or
    /// hangs.
    pub(super) async fn get(
        &self,
        login: Timestamp,
        read: impl FnOnce() -> Option<T> + Send + 'static,
    ) -> Option<T> {
        let result = async {
            let mut last = Arc::clone(&self.last).lock_owned().await;
            let now = clock::now();
            // A read from before the login may lack the key with which the client has logged in.
            if last.began_at > login && now.ms_since(last.began_at) < LOGIN_FILE_AGE_MS {
                return last.value.clone();
            }

            // The thread keeps the lock, so that a file that hangs takes only one thread.
            let reading = spawn_blocking(move || {
                let value = read();
                *last = LastRead { began_at: now, value: value.clone() };
                value
            });
            reading.await.ok()?
        };

        tokio::time::timeout(Duration::from_millis(LOGIN_FILE_WAIT_MS), result).await.ok()?
    }
}
