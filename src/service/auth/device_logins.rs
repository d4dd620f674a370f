//! The logins of the users that an application of the device checks.

use crate::app_host::Device;
use crate::app_host::logins::{CheckError, Credential, is_name};
use crate::credentials::backoff::Backoff;
use crate::runtime::clock;
use crate::runtime::log_output::rate_limit::LogRateLimit;
use crate::service::auth::logins::PasswordRefusal;
use smol_str::SmolStr;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Users filter log lines by this name, so it does not follow the path of the module.
const LOG_TARGET: &str = "quorate::service::device::logins";

/// The logins that the settings leave to an application, whether or not it is connected.
pub(crate) struct DeviceLogins {
    device: Device,
    /// These users have their own delays, so that a failed application delays no other user.
    pub(crate) backoff: Arc<Mutex<Backoff>>,
    failures: LogRateLimit,
}

impl DeviceLogins {
    /// Returns the logins for the application of this device.
    pub(crate) fn new(device: Device) -> Self {
        Self { device, backoff: Arc::default(), failures: LogRateLimit::default() }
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
        match checker.check_login(user, credential, source).await {
            Ok(Some(groups)) => Ok(groups),
            Ok(None) => Err(PasswordRefusal::ByApplication),
            Err(error) => {
                checker.link.set_last_error(&format!("could not check a login: {error}"));
                Err(self.failed(&error))
            }
        }
    }

    /// Logs a failure of the application, and returns the refusal for it.
    fn failed(&self, error: &CheckError) -> PasswordRefusal {
        if let Some(suppressed) = self.failures.admit(clock::now()) {
            let reason = error.to_string();
            tracing::warn!(
                target: LOG_TARGET,
                reason,
                suppressed,
                "refused a login, because its application has failed"
            );
        }
        PasswordRefusal::ApplicationFailed
    }
}
