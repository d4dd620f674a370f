//! Tells the agent which validators this node has, and releases them (PROTOCOL L19, L21).

use crate::limits::WITHDRAWAL_WAIT_MS;
use crate::runtime::tasks::spawn_blocking;
use crate::service::SessionService;
use quorate_cluster::agent::event::SessionEvent;
use quorate_model::base::cluster::validators::ValidatorOptions;
use quorate_model::state::view::View;
use std::time::Duration;

impl SessionService {
    /// Remembers the options of an attached application. Without options, its absence blocks no change.
    pub(crate) async fn set_validator(&self, name: &str, options: Option<ValidatorOptions>) {
        if self.applications.set_validator(name, options.as_ref()) {
            self.store_applications().await;
            self.agent.request(SessionEvent::Validator(name.to_owned(), options)).await;
        }
    }

    /// Lets changes pass a validator of this node until it attaches again.
    pub(crate) async fn withdraw_validator(&self, name: &str) {
        self.set_validator(name, None).await;

        // This member may be switched off next. If it has no leader now, it tells the next one.
        let is_logged =
            |view: &View| (!view.cluster.logged_validators.contains(name)).then_some(());
        self.agent.wait_for_view(Duration::from_millis(WITHDRAWAL_WAIT_MS), is_logged).await;
    }

    /// Makes the memory of the applications durable, with the releases that the log cannot hold.
    pub(in crate::service) async fn store_applications(&self) {
        self.applications.copy_released_validators(&self.agent);

        let applications = self.applications.clone();
        // The write reports its own errors.
        drop(spawn_blocking(move || applications.store()).await);
    }
}
