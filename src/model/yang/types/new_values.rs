//! The rules that apply only to new values of the configuration.
//!
//! Stored data can contain values that these rules would change or refuse, and requests must be
//! able to name them. So parsers leave such values as they are written, and `datastore/apply/new_values.rs`
//! applies the rules when it knows the data.

use super::{ModuleNames, Strictness, ValueError, ValueScope, text};
use crate::base::limits::PASSWORD_ROUNDS_MAX;
use crate::yang::schema::{ForeignText, NodeId, Schema, Type, TypeId};
use crate::yang::tree::Text;

/// The smallest number of rounds that SHA-crypt allows.
const PASSWORD_ROUNDS_MIN: u32 = 1000;

impl Schema {
    /// Checks a password of `logins.users` against its type, which its hash need not fit.
    ///
    /// # Errors
    /// The type does not allow it. The message does not contain it.
    pub fn check_login_password(&self, leaf: NodeId, password: &str) -> Result<(), ValueError> {
        let is_concerned =
            self.secrets.of_logins.contains(&leaf) && self.secrets.hashed.contains(&leaf);
        let Some(type_id) = self.type_of(leaf).filter(|_| is_concerned) else { return Ok(()) };

        let value = self.read_as(leaf, type_id, password, Strictness::New);
        value.map(drop).map_err(|error| self.without_secret(leaf, error))
    }

    /// Checks a password in clear text as an edit of `leaf` would.
    ///
    /// # Errors
    /// The type does not allow it. The message does not contain it.
    pub fn check_clear_password(&self, leaf: NodeId, password: &str) -> Result<(), ValueError> {
        let Some(type_id) = self.type_of(leaf) else { return Ok(()) };
        let prefix = if self.may_hold_passwords(type_id) { "$0$" } else { "" };

        let value =
            self.read_as(leaf, type_id, &format!("{prefix}{password}"), Strictness::Written);
        value.map(drop).map_err(|error| self.without_secret(leaf, error))
    }

    /// Returns whether the rules concern this node or one below it.
    pub(crate) fn has_rules_for_new(&self, node: NodeId) -> bool {
        let nodes = self.with_rules_for_new.get_or_init(|| {
            let ids = (0..).map(NodeId).take(self.nodes.len());
            let own = ids.filter(|id| self.is_leaf_concerned(*id));
            own.flat_map(|id| self.ancestors(id).chain([id])).collect()
        });
        nodes.contains(&node)
    }

    fn is_leaf_concerned(&self, node: NodeId) -> bool {
        let Some(type_id) = self.type_of(node) else { return false };

        // A stored path of any type may lead out of its mount point.
        let is_mounted = self.mounts.enclosing(self, node).is_some();
        self.is_concerned(type_id) || is_mounted && self.has_member(type_id, &is_path)
    }

    fn is_concerned(&self, type_id: TypeId) -> bool {
        let info = self.type_info(type_id);
        matches!(info, Type::String { patterns, stored, .. }
            if stored.is_some() || text::are_of_domains(patterns) || text::are_of_passwords(patterns))
            || matches!(info, Type::Foreign { patterns, .. } if !patterns.is_empty())
            || matches!(info, Type::InstanceIdentifier { .. })
            || matches!(info, Type::Leafref { target_type, .. } if self.is_concerned(*target_type))
            || matches!(info, Type::Union(members)
                if members.iter().any(|it| self.is_concerned(*it) || self.is_reference(*it)))
    }

    /// Returns whether values of the type can refer to other nodes.
    pub(crate) fn is_reference(&self, type_id: TypeId) -> bool {
        let info = self.type_info(type_id);
        matches!(info, Type::Leafref { .. } | Type::InstanceIdentifier { .. })
            || matches!(info, Type::Union(members) if members.iter().any(|it| self.is_reference(*it)))
    }

    /// Returns the form in which a result of `canonical` is stored if it is new. In a union, this is
    /// the form of the first member that accepts it.
    ///
    /// # Errors
    /// The value violates a pattern, or is a password hash with which nobody could log in.
    pub(crate) fn new_value(&self, node: NodeId, value: &str) -> Result<Text, ValueError> {
        let Some(type_id) = self.type_of(node).filter(|_| self.has_rules_for_new(node)) else {
            return Ok(Text::new(value));
        };
        if self.secrets.is_login_hash(node, value) {
            return Ok(Text::new(value));
        }
        if is_unusable_hash(value)
            && self.path_names(node) == "/ietf-system:system/authentication/user/password"
        {
            return Err(ValueError::general(format!(
                "nobody could log in with this hash: send $0$ followed by the password, or a hash \
                 $5$ or $6$ with {PASSWORD_ROUNDS_MIN} to {PASSWORD_ROUNDS_MAX} rounds"
            )));
        }
        self.read_as(node, type_id, value, Strictness::New)
            .map_err(|error| self.without_secret(node, error))
    }

    /// Returns a text that is the same for all spellings of a value.
    pub(crate) fn folded(&self, node: NodeId, value: &str) -> Text {
        let has_capitals = value.bytes().any(|byte| byte.is_ascii_uppercase());
        has_capitals
            .then(|| self.new_value(node, value).ok())
            .flatten()
            .unwrap_or_else(|| value.into())
    }

    /// Returns the members of a union with references that accept a new value, each with its form.
    pub(crate) fn member_forms(&self, node: NodeId, value: &str) -> Vec<(TypeId, Text)> {
        let type_id = self.type_of(node).filter(|it| self.is_reference(*it));
        let Some(Type::Union(members)) = type_id.map(|it| self.type_info(it)) else {
            return Vec::new();
        };
        let form = |it: &TypeId| Some((*it, self.read_as(node, *it, value, Strictness::New).ok()?));
        members.iter().filter_map(form).collect()
    }

    /// Reads a value of `node` in which names have module names as prefixes.
    pub(super) fn read_as(
        &self,
        node: NodeId,
        type_id: TypeId,
        value: &str,
        strictness: Strictness,
    ) -> Result<Text, ValueError> {
        let prefixes = ModuleNames { schema: self, default: self.node(node).module };
        self.canonical_value(type_id, value, ValueScope { prefixes: &prefixes, node, strictness })
    }
}

fn is_path(info: &Type) -> bool {
    matches!(
        info,
        Type::InstanceIdentifier { .. }
            | Type::Foreign { text: ForeignText::NodeInstanceIdentifier, .. }
    )
}

/// The pattern of `crypt-hash` checks the rest of the form.
fn is_unusable_hash(value: &str) -> bool {
    let rounds = ["$5$rounds=", "$6$rounds="].iter().find_map(|it| value.strip_prefix(it));
    let is_allowed = |rounds| (PASSWORD_ROUNDS_MIN..=PASSWORD_ROUNDS_MAX).contains(&rounds);
    value.starts_with("$1$")
        || rounds
            .and_then(|it| it.split('$').next())
            .is_some_and(|it| !it.parse().is_ok_and(is_allowed))
}
