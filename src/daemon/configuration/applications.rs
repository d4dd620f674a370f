//! The settings for applications.

use super::file::{ApplicationsTable, RequiredTable};
use super::value::UnixListen;
use crate::app_protocol::accounts::{AccountRules, Requirement};
use crate::app_protocol::attach::{check_name, configuration_path};
use crate::limits::APPLICATION_CONNECTIONS_MAX;
use quorate_model::api::hook::{RequiredApplication, registered_paths};
use quorate_model::yang::schema::Schema;
use std::collections::BTreeSet;

/// The settings for applications.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ApplicationSettings {
    pub(crate) path: UnixListen,
    /// The group whose members may connect.
    pub(crate) group: Option<String>,
    /// The accounts that may take part, besides root and the account of the agent.
    pub(crate) accounts: Vec<String>,
    /// True if NETCONF opens only when the cluster has a configuration.
    pub(crate) first_configuration: bool,
    /// The name of the application that checks logins.
    pub(crate) logins: Option<String>,
    /// Earlier validators, whose absence no longer blocks changes.
    pub(crate) retired: Vec<String>,
    /// Invariant: the names differ.
    pub(crate) required: Vec<RequiredTable>,
    /// The entries of `required` on a witness. They only reserve their names.
    waived: Vec<RequiredTable>,
}

impl ApplicationSettings {
    /// Merges the flag with the file. By default, the socket is next to that of NETCONF.
    pub(super) fn merge(
        flag: Option<UnixListen>,
        file: ApplicationsTable,
        netconf: &UnixListen,
    ) -> Result<Self, String> {
        let ApplicationsTable {
            path,
            group,
            accounts,
            first_configuration,
            logins,
            retired,
            required,
        } = file;
        let path = flag.or(path).unwrap_or_else(|| sibling_socket(netconf));
        if first_configuration && path == UnixListen::Off {
            return Err(
                "applications.first-configuration: the socket for applications is off".to_owned()
            );
        }
        logins
            .as_deref()
            .map(check_name)
            .transpose()
            .map_err(|error| format!("applications.logins: {error}"))?;
        for name in &retired {
            check_name(name).map_err(|error| format!("applications.retired: {error}"))?;
        }
        let mut names = BTreeSet::new();
        for RequiredTable { name, paths, .. } in &required {
            let error = if let Err(error) = check_name(name) {
                error
            } else if !names.insert(name) {
                format!("`{name}` is required twice")
            } else if retired.contains(name) {
                format!("`{name}` is also in applications.retired")
            } else if names.len() > APPLICATION_CONNECTIONS_MAX {
                format!("at most {APPLICATION_CONNECTIONS_MAX} applications can be required")
            } else if paths.is_empty() {
                format!("`{name}` needs paths; \"/\" stands for everything")
            } else if path == UnixListen::Off {
                format!("`{name}` could never attach, because the socket for applications is off")
            } else {
                continue;
            };
            return Err(format!("applications.required: {error}"));
        }
        Ok(Self {
            path,
            group,
            accounts,
            first_configuration,
            logins,
            retired,
            required,
            waived: Vec::new(),
        })
    }

    /// Returns the settings for a member with the setting `leads`. A witness requires no application, so it
    /// can have the same file as the devices.
    pub(super) fn on_member(self, leads: bool) -> Self {
        if leads { self } else { Self { required: Vec::new(), waived: self.required, ..self } }
    }

    /// Returns the required applications with their schema nodes.
    ///
    /// # Errors
    /// A path does not name configuration.
    pub(crate) fn required_in(&self, schema: &Schema) -> anyhow::Result<Vec<RequiredApplication>> {
        let resolve = |RequiredTable { name, paths, .. }: &RequiredTable| {
            let paths: Result<Vec<_>, _> =
                paths.iter().map(|path| configuration_path(schema, path)).collect();
            let paths =
                paths.map_err(|why| anyhow::anyhow!("required application {name}: {why}"))?;
            Ok(RequiredApplication { name: name.clone(), paths: registered_paths(paths.iter()) })
        };
        self.required.iter().map(resolve).collect()
    }

    /// Returns which account may do what. `required_in` has checked the paths.
    pub(crate) fn rules(&self, schema: &Schema) -> AccountRules {
        let requirement = |RequiredTable { name, paths, user }: &RequiredTable| {
            let resolve =
                |text: &String| Some((configuration_path(schema, text).ok()?, text.clone()));
            let paths = paths.iter().filter_map(resolve).collect();
            (name.clone(), Requirement { account: user.clone(), paths })
        };
        let required = self.required.iter().chain(&self.waived).map(requirement).collect();
        AccountRules { accounts: self.accounts.clone(), logins: self.logins.clone(), required }
    }
}

fn sibling_socket(netconf: &UnixListen) -> UnixListen {
    let UnixListen::At(netconf) = netconf else { return UnixListen::Off };
    UnixListen::At(super::sibling_socket_path(netconf, "applications"))
}
