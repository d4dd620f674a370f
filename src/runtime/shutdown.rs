//! The shutdown signal, which is broadcast to all tasks.

use tokio::sync::watch;

/// Receives the shutdown signal. Every task has its own receiver.
#[derive(Debug, Clone)]
pub(crate) struct Shutdown(watch::Receiver<bool>);

/// Sends the shutdown signal. Dropping the sender has the same effect.
#[derive(Debug)]
pub(crate) struct ShutdownSender(watch::Sender<bool>);

/// Returns a connected pair of sender and receiver.
pub(crate) fn channel() -> (ShutdownSender, Shutdown) {
    let (sender, receiver) = watch::channel(false);
    (ShutdownSender(sender), Shutdown(receiver))
}

impl ShutdownSender {
    /// Sends the signal. From now on, `requested` returns immediately for all tasks.
    pub(crate) fn request(&self) {
        self.0.send_replace(true);
    }
}

impl Shutdown {
    /// Returns whether the signal was sent. A dropped sender has the same effect.
    pub(crate) fn is_requested(&self) -> bool {
        *self.0.borrow() || self.0.has_changed().is_err()
    }

    /// Waits for the shutdown signal.
    pub(crate) async fn requested(&mut self) {
        // An error means that the sender was dropped, so no signal can come any more.
        if self.0.wait_for(|requested| *requested).await.is_err() {
            tracing::debug!("shutdown sender was dropped, stopping");
        }
    }
}

#[cfg(test)]
mod tests {
    #[tokio::test]
    async fn every_task_gets_a_signal_that_was_sent_before_it_waits() {
        let (sender, mut early) = super::channel();
        let mut late = early.clone();
        sender.request();
        early.requested().await;
        late.requested().await;
    }

    #[tokio::test]
    async fn a_dropped_sender_requests_the_shutdown() {
        let (sender, mut shutdown) = super::channel();
        drop(sender);
        shutdown.requested().await;
    }
}
