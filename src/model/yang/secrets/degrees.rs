//! The degrees of secrecy. Every output names its degree, and asks `Schema::is_secret`.

use super::{SECRET_ENDINGS, has_ending, holds_text, is_secret_in_model};
use crate::yang::schema::{ACCESS_CONTROL, NacmExtension, NodeId, NodeKind, Schema, Type};

/// The place from which a value is kept. The degrees differ on purpose: a doubtful guess from the name
/// of a node may cover a value on a screen, but must not take it out of a read or a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Secrecy {
    /// A read needs a rule: passwords, the secrets of OpenConfig and ConfD, unambiguous names,
    /// `secret-paths`, and references to these. Access control treats the extensions of RFC 8341 by itself.
    Read,
    /// Audit lines and traces: the same, and all nodes with `default-deny-all`.
    Log,
    /// Errors, the reasons of hooks, alarms and the status: the same, without the access rules, whose
    /// names and paths an administrator must recognize.
    Message,
    /// The echo of the command line: secret leafs that take text, and those that are named like one.
    Typing,
    /// The web page shows these only on request. It spares keys, references and flags.
    Screen,
    /// The support archive and the traces of applications, which leave the device: all secret data,
    /// and all whose names suggest a secret.
    Diagnostics,
}

impl Schema {
    /// Returns whether the values of a node are kept from this place.
    pub fn is_secret(&self, node: NodeId, degree: Secrecy) -> bool {
        match degree {
            Secrecy::Read => self.needs_rule(node),
            Secrecy::Log => self.is_within_secret(node),
            Secrecy::Message => self.is_within_secret(node) && !self.is_in_access_rules(node),
            Secrecy::Typing => self.is_typed_unseen(node),
            Secrecy::Screen => self.is_shown_on_request(node),
            Secrecy::Diagnostics => {
                self.needs_rule(node) || self.is_denied_data(node) || self.has_suspect_name(node)
            }
        }
    }

    fn needs_rule(&self, node: NodeId) -> bool {
        self.secrets.all.contains(&node)
            || self.foreign_password() == Some(node)
            || self.is_password(node)
    }

    fn is_password(&self, node: NodeId) -> bool {
        self.type_of(node).is_some_and(|id| self.may_hold_passwords(id))
    }

    fn is_within_secret(&self, node: NodeId) -> bool {
        self.needs_rule(node) || self.upwards(node).any(|id| self.denies_all(id))
    }

    /// The extension of an operation only says who may call it.
    fn is_denied_data(&self, node: NodeId) -> bool {
        self.upwards(node).any(|id| self.denies_all(id) && !self.is_operation(id))
    }

    pub(super) fn is_in_access_rules(&self, node: NodeId) -> bool {
        *self.module_of(node).name == *ACCESS_CONTROL
    }

    fn is_typed_unseen(&self, node: NodeId) -> bool {
        let info = self.node(node);
        let is_named_so = has_ending(&info.name, &SECRET_ENDINGS) && holds_text(self, node);

        self.takes_secret_text(node) || self.is_password(node) || is_named_so && !info.is_key()
    }

    /// A secret parent is not enough, because it also has ordinary leafs.
    fn takes_secret_text(&self, node: NodeId) -> bool {
        let all = &self.secrets.all;
        let has_secret_parent = self.node(node).parent.is_some_and(|parent| all.contains(&parent));

        all.contains(&node)
            && holds_text(self, node)
            && (!has_secret_parent || is_secret_in_model(self, node))
    }

    fn is_shown_on_request(&self, node: NodeId) -> bool {
        // The parameters of an operation inherit its extension.
        let outermost = self.upwards(node).filter(|id| self.denies_all(*id)).last();
        let is_denied =
            outermost.is_some_and(|id| !self.is_operation(id) && !self.is_in_access_rules(id));

        let info = self.node(node);
        let type_facts = info.type_id().map(|id| self.type_info(id));
        let is_reference = matches!(type_facts, Some(Type::Leafref { .. }));
        let is_spared = info.is_key() || is_reference || self.is_flag(node);

        self.is_typed_unseen(node) || (self.needs_rule(node) || is_denied) && !is_spared
    }

    /// Returns whether the models themselves list all values of a leaf.
    pub(super) fn is_flag(&self, node: NodeId) -> bool {
        matches!(
            self.type_of(node).map(|id| self.type_info(id)),
            Some(Type::Boolean | Type::Empty | Type::Enumeration(_) | Type::Identityref(_))
        )
    }

    fn denies_all(&self, node: NodeId) -> bool {
        self.node(node).nacm == NacmExtension::DefaultDenyAll
    }

    fn is_operation(&self, node: NodeId) -> bool {
        matches!(self.node(node).kind, NodeKind::Rpc { .. } | NodeKind::Action { .. })
    }

    fn upwards(&self, node: NodeId) -> impl Iterator<Item = NodeId> {
        std::iter::successors(Some(node), |id| self.node(*id).parent)
    }
}
