//! The attributes and declarations that this server adds to those of a request for the reply.

use super::RpcAttributes;
use crate::netconf::error::QUORATE_NAMESPACE;
use quorate_model::request::export_mark::{PARTIAL_NAMESPACE, PARTIAL_PREFIX};

impl RpcAttributes {
    /// Adds an attribute in the namespace of `quorate-netconf` for the reply. It replaces one of the
    /// client with the same name, which would make the reply malformed.
    pub(in crate::netconf) fn add_own(&mut self, name: &str, value: &str) {
        let is_own = |(_, namespace): &&(String, String)| namespace == QUORATE_NAMESPACE;
        let mut prefixes: Vec<String> =
            self.declarations.iter().filter(is_own).map(|(prefix, _)| prefix.clone()).collect();
        if prefixes.is_empty() {
            prefixes.push(self.declare("qnc", QUORATE_NAMESPACE));
        }
        let mut names: Vec<String> = prefixes.iter().map(|it| format!("{it}:{name}")).collect();
        self.attributes.retain(|(other, _)| !names.contains(other));
        self.attributes.extend(names.pop().map(|name| (name, value.to_owned())));
    }

    /// Lets the reply say that access rules may hide data from its user.
    pub(in crate::netconf) fn mark_partial(&mut self) {
        self.declare(PARTIAL_PREFIX, PARTIAL_NAMESPACE);
    }

    /// Declares a namespace, and returns its prefix. It is longer than `preferred` if the client uses that.
    fn declare(&mut self, preferred: &str, namespace: &str) -> String {
        let mut prefix = preferred.to_owned();
        while self.declarations.iter().any(|(other, _)| *other == prefix) {
            prefix.push('_');
        }

        self.declarations.push((prefix.clone(), namespace.to_owned()));
        prefix
    }
}
