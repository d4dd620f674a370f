//! The product in which the agent is embedded, as its users see it.

use super::SessionService;
use quorate_model::yang::schema::NodeId;
use quorate_protocols::shell::grammar::own_commands::OwnCommands;

/// The name, the logo and the commands of the product.
#[derive(Debug)]
pub(crate) struct Product {
    pub(crate) name: String,
    pub(crate) version: Option<String>,
    pub(crate) logo: Option<Logo>,
    pub(crate) commands: OwnCommands,
    /// The leaf with the host name. It is in no list.
    pub(crate) host_name: Option<NodeId>,
}

/// A picture for the web page.
#[derive(Debug)]
#[cfg_attr(not(feature = "http"), expect(dead_code, reason = "only the page shows it"))]
pub(crate) struct Logo {
    pub(crate) media_type: &'static str,
    pub(crate) bytes: Vec<u8>,
}

impl Default for Product {
    fn default() -> Self {
        Self {
            name: "Quorate".to_owned(),
            version: Some(env!("QUORATE_VERSION").to_owned()),
            logo: None,
            host_name: None,
            commands: OwnCommands::default(),
        }
    }
}

impl SessionService {
    /// Returns the host name in running, if the product shows it and it is set.
    pub(crate) fn host_name(&self) -> Option<String> {
        let (leaf, view) = (self.product.host_name?, self.agent.view());
        let above = self.server.schema.path_to(self.server.schema.node(leaf).parent);
        let parent = above
            .into_iter()
            .try_fold(view.running.root.as_ref(), |it, node| it.container(node))?;
        parent.leaf(leaf).filter(|name| !name.is_empty()).map(str::to_owned)
    }

    /// Returns the name of the device in the CLI.
    pub(crate) fn display_name(&self) -> String {
        self.host_name().unwrap_or_else(|| self.cluster().node_name.clone())
    }
}

impl Product {
    /// Returns the name with the number of the version. The details of a build, which follow in
    /// parentheses, are left out.
    pub(crate) fn title(&self) -> String {
        match self.short_version() {
            Some(version) => format!("{} {version}", self.name),
            None => self.name.clone(),
        }
    }

    /// Returns the version without the details of its build.
    pub(crate) fn short_version(&self) -> Option<&str> {
        self.version.as_deref()?.split(" (").next()
    }
}
