//! The capability and the parameter `with-defaults` (RFC 6243, 4).

use super::rpc::{RpcInput, RpcParseError};
use quorate_model::base::BASE_NAMESPACE;
use quorate_model::state::input::OperationInput;
use quorate_model::yang::path::{InstancePath, Selector};
use quorate_model::yang::xpath::RetrievalMode;

/// The module that defines the parameter.
pub(super) const MODULE: &str = "ietf-netconf-with-defaults";
/// The namespace of this module.
pub(super) const NAMESPACE: &str = "urn:ietf:params:xml:ns:yang:ietf-netconf-with-defaults";
/// The name of the parameter.
pub(super) const PARAMETER: &str = "with-defaults";
/// The capability, without the beginning that all capabilities have (4.3).
pub(super) const CAPABILITY: &str =
    "with-defaults:1.0?basic-mode=explicit&also-supported=report-all,report-all-tagged,trim";

/// The values of the parameter.
pub(super) const MODES: [(&str, RetrievalMode); 4] = [
    ("explicit", RetrievalMode::Explicit),
    ("report-all", RetrievalMode::ReportAll),
    ("report-all-tagged", RetrievalMode::ReportAllTagged),
    ("trim", RetrievalMode::Trim),
];

impl RpcInput<'_, '_> {
    /// Parses the parameter of `operation`. An unknown mode is an `invalid-value` (4.5.1).
    pub(super) fn retrieval_mode(
        &mut self,
        operation: &str,
    ) -> Result<RetrievalMode, RpcParseError> {
        let mut mode = self.one_of(PARAMETER, &MODES);
        if let Err(RpcParseError::Rpc(error)) = &mut mode {
            error.path = self.path_of_mode(operation);
        }
        mode
    }

    fn path_of_mode(&self, operation: &str) -> Option<InstancePath> {
        let rpc = self.schema.rpc(Some(BASE_NAMESPACE), operation).found()?;
        let leaf = self.schema.child(Some(rpc), Some(NAMESPACE), PARAMETER).found()?;
        Some(InstancePath::default().child(rpc, Selector::None).child(leaf, Selector::None))
    }
}
