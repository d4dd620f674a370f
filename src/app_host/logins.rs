//! Asks an application whether a user of the device's own user model may log in.

use super::link::ApplicationLink;
use crate::app_protocol::message::{ResponseChunk, printable};
use crate::limits::{APPLICATION_LOGINS_MAX, LOGIN_GROUPS_MAX, LOGIN_NAME_BYTES_MAX};
use crate::runtime::computations::fair_queue::FairQueue;
use serde::Deserialize;
use serde_json::json;
use smol_str::SmolStr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// The connected application that checks logins.
#[derive(Clone)]
pub(crate) struct LoginChecker {
    pub(crate) link: ApplicationLink,
    pub(crate) deadline_ms: u64,
    /// A fair queue, by the addresses of the clients.
    queue: Arc<FairQueue>,
}

/// The proof that a client offers.
pub(crate) enum Credential {
    Password(String),
    /// A public key in the format of OpenSSH. The transport checks the signature.
    Key(String),
}

/// The reason why the application has neither admitted nor refused a user.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CheckError {
    #[error("it is not connected")]
    NotConnected,
    #[error("it has disconnected")]
    Disconnected,
    #[error("it has not answered within {deadline_ms} ms")]
    Timeout { deadline_ms: u64 },
    #[error("its result needs groups, an array of up to {} names", LOGIN_GROUPS_MAX)]
    InvalidGroups,
}

#[derive(Deserialize)]
struct LoginResult {
    groups: Vec<SmolStr>,
}

impl LoginChecker {
    pub(super) fn new(link: ApplicationLink, deadline_ms: u64) -> Self {
        Self {
            link,
            deadline_ms,
            queue: Arc::new(FairQueue::new(APPLICATION_LOGINS_MAX, usize::MAX)),
        }
    }

    /// Returns the groups of the user, or `None` if the application refuses the login.
    pub(crate) async fn check_login(
        &self,
        user: &str,
        credential: Credential,
        source: Arc<str>,
    ) -> Result<Option<Vec<SmolStr>>, CheckError> {
        let (name, proof) = match credential {
            Credential::Password(password) => ("password", password),
            Credential::Key(key) => ("key", key),
        };
        let params = json!({
            "user": user,
            "proof": name,
            name: proof,
            "source": *source,
            "deadline-ms": self.deadline_ms,
        });

        let answer = async {
            // The limit of unauthenticated connections is that of this queue.
            let Ok(permit) = self.queue.acquire(&source).await else { return ResponseChunk::Gone };
            let mut pending = self.link.request("login", params.to_string());
            pending.keep(Arc::new(permit));
            pending.next().await
        };

        match timeout(Duration::from_millis(self.deadline_ms), answer).await {
            Ok(ResponseChunk::Done(result)) => groups_in(&result).map(Some),
            Ok(ResponseChunk::Failed(_) | ResponseChunk::Part(_)) => Ok(None),
            Ok(ResponseChunk::Gone) => Err(CheckError::Disconnected),
            Err(_) => {
                self.link.count_missed_deadline();
                Err(CheckError::Timeout { deadline_ms: self.deadline_ms })
            }
        }
    }
}

fn groups_in(result: &str) -> Result<Vec<SmolStr>, CheckError> {
    let Ok(LoginResult { groups }) = serde_json::from_str(result) else {
        return Err(CheckError::InvalidGroups);
    };

    // A name with `*` could make an administrator.
    let is_group = |name: &SmolStr| is_name(name) && !name.starts_with('*');
    if groups.len() > LOGIN_GROUPS_MAX || !groups.iter().all(is_group) {
        return Err(CheckError::InvalidGroups);
    }
    Ok(groups)
}

/// Returns whether a text can be the name of a user or a group.
pub(crate) fn is_name(name: &str) -> bool {
    (1..=LOGIN_NAME_BYTES_MAX).contains(&name.len()) && printable(name) == name
}
