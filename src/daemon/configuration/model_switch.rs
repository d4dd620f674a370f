//! The settings of a member whose cluster does not serve its models yet.

use super::Settings;
use crate::app_protocol::attach::configuration_path;
use crate::daemon::models::served::NodeModels;
use crate::daemon::models::server_models;
use quorate_model::request::events::streams::EventPattern;

/// The setting `model-switch`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ModelSwitch {
    /// The switch is automatic if it loses nothing.
    #[default]
    Lossless,
    /// Only a command switches.
    Manual,
}

impl Settings {
    /// Returns the settings without the paths that only the offered models have.
    ///
    /// # Errors
    /// If the offered models lack a path, too. The switch must not be the first to show that.
    pub(crate) fn for_served(
        &self,
        NodeModels { served, offered, .. }: &NodeModels,
    ) -> anyhow::Result<Self> {
        let mut settings = self.clone();
        let Some(offered) = offered else { return Ok(settings) };
        self.applications.required_in(offered)?;
        self.streams_in(offered)?;
        // While clients can configure endpoints and keys, these must take effect and be sealed.
        settings.netconf_server |= server_models::are_in(served)
            && offered.module_by_name("ietf-netconf-server").is_none();
        settings.applications.required.retain_mut(|required| {
            required.paths.retain(|it| configuration_path(served, it).is_ok());
            !required.paths.is_empty()
        });
        for stream in &mut settings.streams {
            stream.notifications.retain(|it| EventPattern::parse(served, it).is_ok());
        }
        Ok(settings)
    }
}
