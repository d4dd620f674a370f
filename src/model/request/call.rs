//! An rpc or action of the device's models (RFC 7950, 7.14 and 7.15).

use super::error::RequestError;
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::NodeId;
use crate::yang::tree::Container;

/// A request to execute an operation. The notification of an application has the same form.
#[derive(Debug, Clone, PartialEq)]
pub struct Call {
    /// The instance on which an action is invoked. The path is empty for an rpc.
    pub instance: InstancePath,
    pub operation: NodeId,
    /// The input, or its first error. Only a user who may execute the operation gets this error.
    pub input: Result<Container, Box<RequestError>>,
}

impl Call {
    /// Returns the path of the operation in its instance.
    pub fn path(&self) -> InstancePath {
        self.instance.child(self.operation, Selector::None)
    }
}
