//! Asks an application whether a user of the device's own user model may log in.

use super::Device;
use crate::application::message::{ResponsePiece, printable};
use crate::limits::{APPLICATION_LOGINS_MAX, LOGIN_GROUPS_MAX, LOGIN_NAME_BYTES_MAX};
use crate::runtime::clock;
use crate::runtime::rare_line::RareLine;
use crate::service::applications::link::ApplicationLink;
use crate::service::auth::backoff::Backoff;
use crate::service::auth::logins::PasswordRefusal;
use crate::service::fair_queue::FairQueue;
use serde::Deserialize;
use serde_json::json;
use smol_str::SmolStr;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::timeout;

/// The logins that the settings leave to an application, whether or not it is connected.
pub(crate) struct DeviceLogins {
    device: Device,
    /// These users have their own delays, so that a failed application delays no other user.
    pub(crate) backoff: Arc<Mutex<Backoff>>,
    failures: RareLine,
}

/// The connected application that checks logins.
#[derive(Clone)]
pub(crate) struct LoginChecker {
    link: ApplicationLink,
    deadline_ms: u64,
    /// The addresses of the clients take turns.
    turns: Arc<FairQueue>,
}

/// The proof that a client offers.
pub(crate) enum Credential {
    Password(String),
    /// A public key in the format of OpenSSH. The transport checks the signature.
    Key(String),
}

/// The reason why the application has neither admitted nor refused a user.
#[derive(Debug, thiserror::Error)]
enum CheckError {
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

impl DeviceLogins {
    /// Returns the logins for the application of this device.
    pub(crate) fn new(device: Device) -> Self {
        Self { device, backoff: Arc::default(), failures: RareLine::default() }
    }

    /// Returns the time that the application has for a check, or zero if it is not connected.
    pub(crate) fn deadline(&self) -> Duration {
        Duration::from_millis(self.device.login_checker().map_or(0, |checker| checker.deadline_ms))
    }

    /// Returns the groups of the user, or the reason why the login is refused.
    pub(crate) async fn check(
        &self,
        user: &str,
        credential: Credential,
        source: IpAddr,
    ) -> Result<Vec<SmolStr>, PasswordRefusal> {
        if !is_name(user) {
            return Err(PasswordRefusal::ByApplication);
        }
        let Some(checker) = self.device.login_checker() else {
            return Err(self.failed(&CheckError::NotConnected));
        };

        let source = source.to_canonical().to_string().into();
        match checker.ask(user, credential, source).await {
            Ok(Some(groups)) => Ok(groups),
            Ok(None) => Err(PasswordRefusal::ByApplication),
            Err(error) => {
                checker.link.note_error(&format!("could not check a login: {error}"));
                Err(self.failed(&error))
            }
        }
    }

    /// Logs a failure of the application, and returns the refusal for it.
    fn failed(&self, error: &CheckError) -> PasswordRefusal {
        if let Some(suppressed) = self.failures.admit(clock::now()) {
            let reason = error.to_string();
            tracing::warn!(
                reason,
                suppressed,
                "refused a login, because its application has failed"
            );
        }
        PasswordRefusal::ApplicationFailed
    }
}

impl LoginChecker {
    pub(super) fn new(link: ApplicationLink, deadline_ms: u64) -> Self {
        Self {
            link,
            deadline_ms,
            turns: Arc::new(FairQueue::new(APPLICATION_LOGINS_MAX, usize::MAX)),
        }
    }

    /// Returns the groups of the user, or `None` if the application refuses the login.
    async fn ask(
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
            let Ok(turn) = self.turns.enter(&source).await else { return ResponsePiece::Gone };
            let mut asking = self.link.ask("login", params.to_string());
            asking.keep(Arc::new(turn));
            asking.next().await
        };

        match timeout(Duration::from_millis(self.deadline_ms), answer).await {
            Ok(ResponsePiece::Done(result)) => groups_in(&result).map(Some),
            Ok(ResponsePiece::Failed(_) | ResponsePiece::Part(_)) => Ok(None),
            Ok(ResponsePiece::Gone) => Err(CheckError::Disconnected),
            Err(_) => {
                self.link.note_missed_deadline();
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

fn is_name(name: &str) -> bool {
    (1..=LOGIN_NAME_BYTES_MAX).contains(&name.len()) && printable(name) == name
}
