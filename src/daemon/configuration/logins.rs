//! The settings for logins: those under `[logins]`, and two under `[ssh]`.

use super::file::ConfigurationFile;
use super::value::Bounded;
use crate::credentials::login_policy::LoginPolicy;
use crate::credentials::model_users::UsersSetting;
use crate::limits::{BANNER_BYTES_MAX, LOCKOUT_S};
use serde::Deserialize;

/// The table `[logins]`.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct LoginsTable {
    password_length_min: Option<Bounded<1, 128>>,
    lockout_failures: Option<Bounded<0, 1000>>,
    lockout_s: Option<Bounded<1, 86_400>>,
    #[serde(default)]
    openconfig_users: bool,
    users: Option<UsersSetting>,
}

/// Returns the rules that a file has for logins.
pub(super) fn policy(file: &ConfigurationFile) -> Result<LoginPolicy, String> {
    let text = file.ssh.banner.as_deref().unwrap_or_default();
    if text.len() > BANNER_BYTES_MAX {
        return Err(format!("ssh.banner: the text can have {BANNER_BYTES_MAX} bytes"));
    }

    let table = &file.logins;
    Ok(LoginPolicy {
        password_length_min: table.password_length_min.map_or(1, |length| length.count()),
        lockout_failures: table.lockout_failures.map_or(0, |failures| failures.count()),
        lockout_ms: table.lockout_s.map_or(LOCKOUT_S, |seconds| seconds.get()) * 1000,
        openconfig_users: table.openconfig_users,
        users: table.users.clone(),
        has_configured_trust: file.netconf_server,
        banner: text.lines().flat_map(|line| [line, "\n"]).collect(),
        revoked_keys: file.ssh.revoked_keys.clone(),
    })
}
