//! The socket for applications: JSON-RPC 2.0, one message in each line.

mod connection;
mod input;
mod listening;
mod requests;
mod trace;

use self::connection::{ApplicationConnection, CloseReason};
use self::input::MessageReader;
use crate::app_host::output::{QueuedMessage, write_messages};
use crate::app_host::traces::Traces;
use crate::app_protocol::accounts::AccountRules;
use crate::app_protocol::message;
use crate::limits::{
    APPLICATION_ACCOUNT_CONNECTIONS_MAX, APPLICATION_CONNECTIONS_MAX, APPLICATION_REQUESTS_MAX,
    APPLICATION_STOP_MS, APPLICATION_USER_CONNECTIONS_MAX,
};
use crate::runtime::lock;
use crate::runtime::network::admission::AdmissionControl;
use crate::runtime::network::connection::{Connection, Service, SessionRefusal};
use crate::runtime::shutdown::Shutdown;
use crate::service::SessionService;
use quorate_cluster::agent::event::EndCause;
use quorate_model::base::identity::Identity;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::timeout;

/// Serves the connections of applications.
#[derive(Clone)]
pub(crate) struct ApplicationService {
    sessions: SessionService,
    rules: Arc<AccountRules>,
    node_name: Arc<str>,
    admission: AdmissionControl,
    shutdown: Shutdown,
    /// The connections of accounts that may take part. Those of other accounts have a limit of their
    /// own, so that they cannot keep the software of the device out.
    trusted: Arc<Semaphore>,
    /// The account of each other connection. The entry is free again when only this list has it.
    others: Arc<Mutex<Vec<Arc<str>>>>,
    traces: Arc<Traces>,
}

impl ApplicationService {
    /// Creates the service. The shutdown signal must come after the end of all NETCONF sessions,
    /// because their last changes need the applications.
    pub(crate) fn new(
        sessions: SessionService,
        rules: AccountRules,
        node_name: &str,
        admission: AdmissionControl,
        shutdown: Shutdown,
    ) -> Self {
        Self {
            sessions,
            rules: Arc::new(rules),
            node_name: node_name.into(),
            admission,
            shutdown,
            trusted: Arc::new(Semaphore::new(APPLICATION_CONNECTIONS_MAX)),
            others: Arc::default(),
            traces: Arc::default(),
        }
    }

    /// Returns a permit for a connection of this account, if one is free.
    fn permit_for(&self, identity: &Identity) -> Option<Box<dyn Send + '_>> {
        if self.rules.trusts(identity) {
            return Some(Box::new(self.trusted.try_acquire().ok()?));
        }
        let (account, mut others) = (Arc::from(&*identity.user), lock(&self.others));
        others.retain(|other| Arc::strong_count(other) > 1);
        let own = others.iter().filter(|other| **other == account).count();
        if own >= APPLICATION_ACCOUNT_CONNECTIONS_MAX
            || others.len() >= APPLICATION_USER_CONNECTIONS_MAX
        {
            return None;
        }
        others.push(Arc::clone(&account));
        Some(Box::new(account))
    }
}

impl Service for ApplicationService {
    async fn serve(&self, connection: Connection) -> Result<EndCause, SessionRefusal> {
        let Connection { peer, process, reader, mut writer, stopped_reading, .. } = connection;
        let (account, last_words) =
            (&*peer.identity.user, Duration::from_millis(APPLICATION_STOP_MS));
        let Some(_permit) = self.permit_for(&peer.identity) else {
            let reason = "too many applications are connected";
            tracing::warn!(account, process, "refused an application: {reason}");
            let farewell = message::farewell(&reason.to_owned().into());
            // The connection is closed in any case.
            drop(timeout(last_words, writer.write_all(&farewell)).await);
            return Err(SessionRefusal(reason.to_owned()));
        };
        let (outbox, mut outgoing) = mpsc::channel(APPLICATION_REQUESTS_MAX);
        let (failed, failure) = oneshot::channel();
        let tap = Arc::new(self.traces.tap());
        let writing = async {
            if let Err(error) = write_messages(&mut outgoing, &mut *writer, &tap).await {
                failed.send(error).unwrap_or_default();
            }
            outgoing.close();
        };
        let gone = async {
            tokio::select! {
                () = stopped_reading => CloseReason::Closed,
                error = failure => match error {
                    Ok(error) if error.raw_os_error().is_none() => CloseReason::Violation(error.to_string().into()),
                    Ok(_) | Err(_) => CloseReason::Closed,
                },
            }
        };
        let serving = async {
            let (memory, threads) =
                (self.admission.account(peer.owner()), self.sessions.computations().clone());
            let mut reader =
                MessageReader::new(reader, memory, threads, Arc::from(account), Arc::clone(&tap));
            let connection =
                ApplicationConnection { service: self, client: &peer, process, outbox };
            if let CloseReason::Violation(error) =
                Box::pin(connection.serve(&mut reader, gone)).await
            {
                tracing::warn!(
                    account,
                    process,
                    reason = error.reason,
                    "closing the connection of an application"
                );
                drop(connection.outbox.try_send(QueuedMessage::Line(message::farewell(&error))));
            }
            // If the application does not read, the writer ends after its time limit.
            connection.outbox.send(QueuedMessage::End).await.unwrap_or_default();
        };
        let stopped = async {
            self.shutdown.clone().requested().await;
            tokio::time::sleep(last_words * 2).await;
        };
        tokio::select! {
            ((), ()) = async { tokio::join!(serving, writing) } => {}
            () = stopped => {}
        }
        Ok(EndCause::Closed)
    }
}
