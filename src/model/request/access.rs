//! Access control as clients notice it: its errors, and errors that reveal nothing hidden.

use super::error::{ErrorInfo, ErrorTag, ErrorType, RequestError};
use crate::nacm::configuration::Nacm;
use crate::nacm::rights::Rights;
use crate::nacm::rule::locks_everybody_out;
use crate::nacm::write::WriteDenied;
use crate::request::app_tag::AppTag;
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::{NodeId, Schema};

/// The module of the operations of RFC 6241.
pub const BASE_MODULE: &str = "ietf-netconf";

/// The module of `<get-data>` and `<edit-data>` (RFC 8526).
pub const NMDA_MODULE: &str = "ietf-netconf-nmda";

/// The module of `<partial-lock>` and `<partial-unlock>` (RFC 5717).
pub const PARTIAL_LOCK_MODULE: &str = "ietf-netconf-partial-lock";

/// The module of `<update>`.
pub const PRIVATE_CANDIDATE_MODULE: &str = "ietf-netconf-private-candidate";

/// Says whether access rules are enforced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Enforcement {
    #[default]
    Enforced,
    /// The rules are enforced, and none of them permits to change them.
    LockedOut,
    /// `enable-nacm` is false.
    Disabled,
    /// Rules were lost, so only recovery sessions are served.
    NeedsRepair,
}

impl Enforcement {
    /// Returns the state under these rules.
    pub fn from_nacm(nacm: Nacm<'_>) -> Self {
        if nacm.needs_repair() {
            Self::NeedsRepair
        } else if locks_everybody_out(nacm) {
            Self::LockedOut
        } else if nacm.is_enabled() {
            Self::Enforced
        } else {
            Self::Disabled
        }
    }

    /// Returns the value of the leaf `access-control`.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Enforced => "enforced",
            Self::LockedOut => "locked-out",
            Self::Disabled => "disabled",
            Self::NeedsRepair => "needs-repair",
        }
    }
}

/// Returns the error for a protocol operation that the user may not use (RFC 8341, 3.4.4).
pub fn operation_denied(rpc: Option<NodeId>, message: &str) -> RequestError {
    let path = rpc.map(|rpc| InstancePath::default().child(rpc, Selector::None));
    RequestError { path, ..RequestError::new(ErrorType::Protocol, ErrorTag::AccessDenied, message) }
}

/// Returns the schema node of the protocol operation with this module and name.
pub fn operation_node(schema: &Schema, module: &str, name: &str) -> Option<NodeId> {
    let module = schema.module(schema.module_by_name(module)?);
    schema.rpc(Some(&module.namespace), name).found()
}

/// Checks that the user may use the protocol operation with this module and name.
pub fn check_operation(
    schema: &Schema,
    rights: &Rights,
    module: &str,
    name: &str,
) -> Result<(), RequestError> {
    let rpc = operation_node(schema, module, name);
    if rpc.is_some_and(|rpc| rights.may_execute(rpc)) {
        return Ok(());
    }
    Err(operation_denied(rpc, "the access rules do not permit this user to use this operation"))
}

/// Checks that a user who may change nothing may use an operation that hinders writers. A rule must name
/// the operation, or the one that it implies. Each is a module and a name.
pub fn check_reader(
    schema: &Schema,
    rights: &Rights,
    operation: (&str, &str),
    implied: Option<(&str, &str)>,
) -> Result<(), RequestError> {
    let node_of = |(module, name)| operation_node(schema, module, name);
    let mut nodes = implied.into_iter().chain([operation]).filter_map(node_of);
    if nodes.any(|rpc| rights.permits_by_name(rpc)) {
        return Ok(());
    }

    let (_, name) = implied.unwrap_or(operation);
    let message = format!(
        "this user may change no data, so this operation needs a rule that permits the rpc-name {name}"
    );
    Err(operation_denied(node_of(operation), &message))
}

impl From<WriteDenied> for RequestError {
    /// The message does not say which right is missing, because that depends on hidden data.
    fn from(WriteDenied { path }: WriteDenied) -> Self {
        let message = "the access rules do not permit this user to make this change";
        let path = Some(path).filter(|path| !path.0.is_empty());
        Self { path, ..Self::new(ErrorType::Application, ErrorTag::AccessDenied, message) }
    }
}

/// Removes everything from errors that the user may not read (RFC 8341, 3.4.3). A message contains only
/// data at the paths of its error.
pub fn concealed(errors: Vec<RequestError>, rights: &Rights) -> Vec<RequestError> {
    let mut visible = Vec::new();
    for mut error in errors {
        // The path of a denial contains only what the user knows, unless an application has set it.
        let names_participant = |info: &ErrorInfo| matches!(info, ErrorInfo::Quorate { element, .. } if element == "participant");
        if error.tag != ErrorTag::AccessDenied || error.info.iter().any(names_participant) {
            conceal(&mut error, rights);
        }
        // The number of errors would reveal the number of hidden entries.
        if !visible.contains(&error) {
            visible.push(error);
        }
    }
    visible
}

/// Removes everything from one error that the user may not read.
pub fn conceal(error: &mut RequestError, rights: &Rights) {
    let mut has_hidden = false;
    let mut shorten = |path: &mut InstancePath| {
        let readable = rights.readable_steps(path);
        has_hidden |= readable < path.0.len();
        path.0.truncate(readable);
        readable > 0
    };
    error.path.take_if(|path| !shorten(path));
    error.info.retain_mut(
        |info| if let ErrorInfo::NonUnique(path) = info { shorten(path) } else { true },
    );
    // The message of a conflict has no data, and says what to do.
    if has_hidden && !error.is(AppTag::Conflict) {
        "the request fails because of data that this user may not read"
            .clone_into(&mut error.message);
        error.info.retain(
            |info| !matches!(info, ErrorInfo::Quorate { element, .. } if element == "reason"),
        );
    }
}
