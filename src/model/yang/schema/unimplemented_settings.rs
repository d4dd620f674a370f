//! The nodes of `/netconf-server` that the agent does not implement.
//!
//! Each one depends on a feature. The models of a device may need that feature for their own use
//! of the same groupings, and then the endpoints get the node too.

use super::{NodeId, Schema};
use crate::yang::tree::{ChildRef, ContainerRef};

/// The names of parents, with those of their children that would have no effect.
const UNIMPLEMENTED: [(&str, &[&str]); 8] = [
    ("tcp-server-parameters", &["keepalives"]),
    ("tcp-client-parameters", &["keepalives", "local-address", "local-port", "proxy-server"]),
    ("ssh-server-parameters", &["keepalives", "transport-params"]),
    ("tls-server-parameters", &["keepalives", "hello-params"]),
    ("host-key", &["certificate"]),
    ("server-identity", &["raw-private-key", "tls12-psk", "tls13-epsk"]),
    ("client-authentication", &["users", "raw-public-keys", "tls12-psks", "tls13-epsks"]),
    ("inline-definition", &["hidden-private-key", "encrypted-private-key"]),
];

/// The nodes that have an effect only for TLS.
const UNIMPLEMENTED_IN_SSH: [&str; 3] = ["ca-certs", "ee-certs", "client-identity-mappings"];

impl Schema {
    /// Returns whether a child of `parent` with this name would be a setting without effect.
    pub(crate) fn is_unimplemented_setting(&self, parent: Option<NodeId>, name: &str) -> bool {
        let Some(parent) = parent.filter(|node| self.is_of_endpoints(*node)) else { return false };
        if UNIMPLEMENTED_IN_SSH.contains(&name) {
            let mut ancestors = std::iter::successors(Some(parent), |node| self.node(*node).parent);
            return ancestors.any(|node| &*self.node(node).name == "ssh");
        }

        let parent = &*self.node(parent).name;
        UNIMPLEMENTED.iter().any(|(owner, children)| *owner == parent && children.contains(&name))
    }

    /// Returns the name of a node, if it is a setting without effect.
    pub fn unimplemented_setting(&self, id: NodeId) -> Option<&str> {
        let node = self.node(id);
        Some(&*node.name).filter(|name| {
            self.is_of_endpoints(id) && self.is_unimplemented_setting(node.parent, name)
        })
    }

    /// Returns the first such setting in these data. The recursion is as deep as the schema.
    pub fn unimplemented_setting_in(&self, data: ContainerRef<'_>) -> Option<&str> {
        data.iter().find_map(|(node, child)| {
            self.unimplemented_setting(node).or_else(|| match child {
                ChildRef::Container(inner) => self.unimplemented_setting_in(inner),
                ChildRef::List(list) => {
                    list.iter().find_map(|(_, entry)| self.unimplemented_setting_in(entry))
                }
                ChildRef::Leaf(_) | ChildRef::LeafList(_) | ChildRef::Any(_) => None,
            })
        })
    }

    fn is_of_endpoints(&self, node: NodeId) -> bool {
        &*self.module_of(node).name == "ietf-netconf-server"
    }
}
