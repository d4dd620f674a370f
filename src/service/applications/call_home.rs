//! The managers that applications want this node to call. They are not configuration, and not stored.

pub(crate) use crate::app_protocol::call_home::{HomeTarget, HomeTransport};

use crate::limits::CALL_HOME_TARGETS_MAX;
use crate::runtime::lock;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::state::operational::applications::{CallProgress, CallStatus, HomeTargetState};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tokio::sync::watch;

/// The targets of all applications. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct HomeTargets {
    /// The transports that this node has.
    pub(in crate::service) transports: Vec<HomeTransport>,
    table: watch::Sender<TargetTable>,
}

/// The targets by their application and address. Each request makes new entries.
pub(crate) type TargetTable = BTreeMap<(String, String), Arc<RequestedCall>>;

/// A target, with the progress that its transport reports.
pub(crate) struct RequestedCall {
    pub(crate) target: HomeTarget,
    pub(crate) progress: Arc<Mutex<CallProgress>>,
}

impl HomeTargets {
    /// Returns an empty table for calls with these transports.
    pub(in crate::service) fn new(transports: Vec<HomeTransport>) -> Self {
        Self { transports, ..Self::default() }
    }

    pub(crate) fn watch(&self) -> watch::Receiver<TargetTable> {
        self.table.subscribe()
    }

    /// Replaces the targets of an application. Those that stay keep their connections.
    pub(in crate::service) fn replace(
        &self,
        application: &str,
        targets: Vec<HomeTarget>,
    ) -> Result<(), RequestError> {
        if let Some(lacking) = targets.iter().find(|it| !self.transports.contains(&it.transport)) {
            let name = lacking.transport.name();
            let message = format!(
                "this node has no transport {name}: add it to transports under [call-home]"
            );
            return Err(RequestError::not_supported(message));
        }

        let fits = self.table.send_if_modified(|table| {
            let mut next = table.clone();
            next.retain(|(owner, _), _| owner != application);
            for target in targets {
                let key = (application.to_owned(), target.address.clone());
                let earlier = table.get(&key).filter(|it| it.target.transport == target.transport);
                let progress = earlier.map(|it| Arc::clone(&it.progress)).unwrap_or_default();
                next.insert(key, Arc::new(RequestedCall { target, progress }));
            }
            if next.len() > CALL_HOME_TARGETS_MAX {
                return false;
            }

            // The answer to the request already shows that the attempts begin again.
            for (_, call) in next.iter().filter(|((owner, _), _)| owner == application) {
                let mut progress = lock(&call.progress);
                if matches!(progress.status, CallStatus::Calling | CallStatus::GivenUp) {
                    *progress = CallProgress::default();
                }
            }
            *table = next;
            true
        });

        let message = format!("all applications together can have {CALL_HOME_TARGETS_MAX} targets");
        fits.then_some(()).ok_or(RequestError::new(
            ErrorType::Application,
            ErrorTag::TooBig,
            message,
        ))
    }

    pub(in crate::service) fn statuses(&self) -> Vec<HomeTargetState> {
        let mut shown = Vec::new();
        for ((application, address), call) in &*self.table.borrow() {
            shown.push(HomeTargetState {
                application: application.clone(),
                address: address.clone(),
                transport: call.target.transport.name(),
                progress: lock(&call.progress).clone(),
            });
        }
        shown
    }
}
