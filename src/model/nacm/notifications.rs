//! The right to receive notifications (RFC 8341, 3.4.6).

use super::cursor::RuleCursor;
use super::rights::Rights;
use super::rule::{Access, Permission, Ruling};
use crate::yang::path::InstancePath;
use crate::yang::schema::{NacmExtension, NodeId};
use crate::yang::secrets::degrees::Secrecy;
use crate::yang::tree::Text;

impl Rights {
    /// Returns `None` if the user may not receive the notification `node` of an instance. The user must
    /// also be permitted to read this instance and all its ancestors.
    ///
    /// Otherwise returns a function that says which nodes in the notification are hidden: those that an
    /// extension or a rule for data treats differently than the notification.
    pub fn receiving(
        &self,
        instance: &InstancePath,
        node: NodeId,
    ) -> Option<impl Fn(NodeId) -> bool> {
        let (schema, info) = (&*self.schema, self.schema.node(node));
        let cursor = RuleCursor::in_readable(self, instance)?;
        let keys = [None, Some(info.module)]
            .map(|module| ["*", &info.name].map(|name| (module, Text::new(name))));
        let named = keys.iter().flatten().filter_map(|key| self.notifications.get(key)).min();
        let as_data = cursor.ruling(Access::Read, node);
        let is_permitted = self.read_default && info.nacm != NacmExtension::DefaultDenyAll;
        let otherwise = match instance.0.is_empty() {
            true if is_permitted => Ruling::last(Permission::Permitted),
            true => Ruling::last(Permission::Denied),
            false => as_data,
        };
        let ruling = named.map_or(otherwise, |named| otherwise.min(*named));
        let hides = move |inner: NodeId| {
            let (own, info) = (cursor.ruling(Access::Read, inner), schema.node(inner));
            let is_protected = info.nacm == NacmExtension::DefaultDenyAll
                || schema.is_secret(inner, Secrecy::Read);
            !own.permits() && (is_protected || own != as_data)
        };
        self.always.unwrap_or(ruling.permits()).then_some(hides)
    }
}
