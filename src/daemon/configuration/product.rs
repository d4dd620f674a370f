//! The settings for the name, the logo and the commands of a product.

use super::Settings;
use crate::limits::LOGO_BYTES_MAX;
use crate::service::product::{Logo, Product};
use anyhow::{Context, anyhow, bail, ensure};
use quorate_model::yang::path_text::parse_schema_path;
use quorate_model::yang::schema::{NodeId, NodeKind, Schema};
use quorate_model::yang::secrets::degrees::Secrecy;
use quorate_protocols::shell::grammar::own_commands::OwnCommands;
use serde::Deserialize;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

/// The settings of the product.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct ProductSettings {
    table: ProductTable,
    commands: OwnCommands,
}

/// The table `[product]`.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct ProductTable {
    name: Option<String>,
    version: Option<String>,
    pub(super) logo: Option<PathBuf>,
    host_name_path: Option<String>,
}

/// One `[[commands]]` table.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct CommandTable {
    words: String,
    #[serde(default)]
    help: String,
    run: String,
}

impl ProductTable {
    /// Checks the texts of this table and of the commands.
    pub(super) fn merge(self, tables: &[CommandTable]) -> Result<ProductSettings, String> {
        if self.version.is_some() && self.name.is_none() {
            return Err("product: version needs name".to_owned());
        }

        for (key, text) in [("name", &self.name), ("version", &self.version)] {
            if text.as_ref().is_some_and(|it| it.trim().is_empty() || it.contains(char::is_control))
            {
                return Err(format!("product: {key} must be one line of text"));
            }
        }

        let mut commands = OwnCommands::default();
        for CommandTable { words, help, run } in tables {
            commands.add(words, help, run).map_err(|why| format!("command {words:?}: {why}"))?;
        }
        Ok(ProductSettings { table: self, commands })
    }
}

impl Settings {
    /// Returns the product, and its problems. None of them keeps a device from starting.
    pub(crate) fn product_in(&self, schema: &Schema) -> (Product, Vec<anyhow::Error>) {
        let ProductSettings { table, commands } = &self.product;
        let mut product = Product { commands: commands.clone(), ..Product::default() };
        let mut problems = Vec::from_iter(commands.problems(schema).map(|it| anyhow!(it)));

        if let Some(name) = &table.name {
            product.name.clone_from(name);
            product.version.clone_from(&table.version);
        }
        if let Some(path) = &table.logo {
            match read_logo(path).with_context(|| format!("product.logo {}", path.display())) {
                Ok(logo) => product.logo = Some(logo),
                Err(problem) => problems.push(problem),
            }
        }
        if let Some(path) = &table.host_name_path {
            match single_leaf(schema, path)
                .with_context(|| format!("product.host-name-path {path}"))
            {
                Ok(leaf) => product.host_name = Some(leaf),
                Err(problem) => problems.push(problem),
            }
        }
        (product, problems)
    }
}

fn single_leaf(schema: &Schema, path: &str) -> anyhow::Result<NodeId> {
    let nodes = parse_schema_path(schema, path).unwrap_or_default();
    let id = *nodes.last().context(
        "the models have no such node. A path begins with its module, as in /ietf-system:system",
    )?;
    let node = schema.node(id);
    ensure!(
        node.config && matches!(node.kind, NodeKind::Leaf(_)),
        "it is no leaf of the configuration"
    );
    ensure!(schema.ancestors(id).all(|it| schema.node(it).elements().is_none()), "it is in a list");
    ensure!(!schema.is_secret(id, Secrecy::Screen), "it is a secret");
    Ok(id)
}

fn read_logo(path: &Path) -> anyhow::Result<Logo> {
    let mut bytes = Vec::new();
    File::open(path)?.take(u64::try_from(LOGO_BYTES_MAX + 1)?).read_to_end(&mut bytes)?;
    ensure!(bytes.len() <= LOGO_BYTES_MAX, "it has more than {} KiB", LOGO_BYTES_MAX >> 10);

    let media_type = match &*bytes {
        [0x89, b'P', b'N', b'G', ..] => "image/png",
        [0xff, 0xd8, 0xff, ..] => "image/jpeg",
        text if memchr::memmem::find(text, b"<svg").is_some() => "image/svg+xml",
        _ => bail!("it is not an SVG, PNG or JPEG file"),
    };
    Ok(Logo { media_type, bytes })
}
