//! The setting `logins.users`, which names a list of users in any model.

use super::authorized_keys::{AuthorizedKey, AuthorizedKeys};
use crate::app_protocol::generated_types::Shape;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_model::yang::path_text::parse_schema_path;
use quorate_model::yang::schema::{NodeId, NodeKind, Schema};
use quorate_model::yang::tree::{ChildRef, ContainerRef, KeyPath, Tree};
use russh::keys::{Algorithm, PublicKey};
use serde::{Deserialize, Serialize};

/// The table `[logins.users]`. The paths of the leafs begin at an entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct UsersSetting {
    list: String,
    name: Option<String>,
    password: String,
    key: Option<String>,
    enabled: Option<String>,
}

/// The nodes that the setting names.
pub(crate) struct UserLeafs {
    /// The path from the top.
    pub(crate) list: Vec<NodeId>,
    /// The paths from an entry.
    pub(crate) name: Vec<NodeId>,
    pub(crate) password: Vec<NodeId>,
    pub(crate) key: Option<Vec<NodeId>>,
    enabled: Option<Vec<NodeId>>,
}

impl UsersSetting {
    pub(crate) fn password_path(&self) -> String {
        format!("{}/{}", self.list, self.password)
    }

    pub(crate) fn key_path(&self) -> Option<String> {
        Some(format!("{}/{}", self.list, self.key.as_ref()?))
    }

    /// Finds the nodes in the served models. Until a switch, these can be earlier ones than the setting
    /// is for. Then their own setting applies.
    pub(crate) fn find_served(&self, schema: &Schema) -> Result<UserLeafs, String> {
        self.find(schema).or_else(|reason| {
            let stored = schema.secrets.login_users.as_deref().unwrap_or_default();
            serde_json::from_str::<Self>(stored).or(Err(reason))?.find(schema)
        })
    }

    /// Finds the nodes in the models.
    ///
    /// # Errors
    /// The message names the setting that does not fit.
    pub(crate) fn find(&self, schema: &Schema) -> Result<UserLeafs, String> {
        let is_container =
            |id: &NodeId| matches!(schema.node(*id).kind, NodeKind::Container { .. });
        let list = parse_schema_path(schema, &self.list).unwrap_or_default();
        let first_key = match list.split_last() {
            Some((own, above)) if above.iter().all(is_container) => schema.keys(*own).first(),
            _ => None,
        };
        let Some(&first_key) = first_key.filter(|key| schema.node(**key).config) else {
            return Err(format!(
                "logins.users.list: {} is no list of the configuration outside other lists",
                self.list
            ));
        };

        let leaf = |setting: &str, text: &String, shape: Shape| {
            let path =
                parse_schema_path(schema, &format!("{}/{text}", self.list)).unwrap_or_default();
            let path = path.get(list.len()..).unwrap_or_default();
            let node = path.last().map(|id| schema.node(*id)).filter(|node| node.config);

            let has_type = node
                .and_then(|it| it.type_id())
                .is_some_and(|id| Shape::for_type(schema, id) == shape);
            // A user can have several public keys.
            let is_single =
                setting == "key" || path.iter().all(|id| schema.node(*id).elements().is_none());
            let is_hashable = setting != "password" || node.is_some_and(|it| !it.is_key());
            let fits = has_type && is_single && is_hashable;
            fits.then(|| path.to_vec()).ok_or_else(|| {
                format!("logins.users.{setting}: an entry of {} has no leaf {text} that can store {shape}", self.list)
            })
        };
        Ok(UserLeafs {
            name: self
                .name
                .as_ref()
                .map_or(Ok(vec![first_key]), |it| leaf("name", it, Shape::Text))?,
            password: leaf("password", &self.password, Shape::Text)?,
            key: self.key.as_ref().map(|it| leaf("key", it, Shape::Text)).transpose()?,
            enabled: self
                .enabled
                .as_ref()
                .map(|it| leaf("enabled", it, Shape::Boolean))
                .transpose()?,
            list,
        })
    }
}

impl UserLeafs {
    /// Returns the name of the user in whose entry `path` lies, if that is an entry of this list.
    pub(crate) fn owner_of<'a>(&self, tree: &'a Tree, path: &KeyPath) -> Option<&'a str> {
        let steps = path.0.get(..self.list.len())?;
        if !steps.iter().map(|(node, _)| node).eq(&self.list) {
            return None;
        }
        values(tree.content_at(steps)?, &self.name).pop()
    }

    /// Returns false if the setting names a leaf `enabled`, and its value or default is not true.
    pub(super) fn is_enabled(&self, schema: &Schema, user: ContainerRef<'_>) -> bool {
        let Some(path) = &self.enabled else { return true };
        let default = path.last().and_then(|leaf| schema.node(*leaf).defaults().first());
        values(user, path).pop().or(default.map(|text| &**text)) == Some("true")
    }
}

/// Returns all values at a path below some content. The recursion is as deep as the path.
pub(super) fn values<'a>(content: ContainerRef<'a>, path: &[NodeId]) -> Vec<&'a str> {
    let Some((first, rest)) = path.split_first() else { return Vec::new() };
    match content.get(*first) {
        Some(ChildRef::Leaf(text)) => vec![text],
        Some(ChildRef::LeafList(list)) => list.iter().map(|(_, text)| text).collect(),
        Some(ChildRef::Container(inner)) => values(inner, rest),
        Some(ChildRef::List(list)) => {
            list.iter().flat_map(|(_, entry)| values(entry, rest)).collect()
        }
        Some(ChildRef::Any(_)) | None => Vec::new(),
    }
}

/// Returns the public keys in a value, and the errors in it. It has lines of OpenSSH, or one key in
/// base64 (RFC 4253, 6.6).
pub(crate) fn public_keys(text: &str) -> (Vec<AuthorizedKey>, Vec<String>) {
    match PublicKey::from_bytes(&STANDARD.decode(text).unwrap_or_default()) {
        Ok(key) if key.algorithm() != Algorithm::Dsa => (vec![key.into()], Vec::new()),
        _ => {
            let lines = AuthorizedKeys::parse(text);
            (lines.keys, lines.refused.into_iter().map(|line| line.reason).collect())
        }
    }
}
