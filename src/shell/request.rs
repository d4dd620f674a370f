//! The command `request`. It becomes an `<rpc>`, so that the same code checks its input as for NETCONF.

use super::names::is_operation;
use super::pipes::DataFormat;
use super::show::{DataLines, Lines};
use crate::base::BASE_NAMESPACE;
use crate::base::steps::Steps;
use crate::management::error::{ErrorTag, ErrorType, RequestError};
use crate::management::path_edit::PathEdit;
use crate::management::server::Server;
use crate::netconf::rpc::{self, Operation};
use crate::yang::build::rooted;
use crate::yang::path::InstancePath;
use crate::yang::print::print_all;
use crate::yang::schema::Schema;
use crate::yang::tree::{Child, Container, Seed, Tree};
use std::sync::Arc;

/// Returns the operation at `path` with this input.
///
/// # Errors
/// The input is wrong.
pub(crate) fn operation_of(
    server: &Server,
    path: &InstancePath,
    input: Vec<PathEdit>,
) -> Result<Operation, RequestError> {
    let (schema, seed) = (&server.schema, Seed::default());
    let bare = path.0.split_last().map(|(last, above)| {
        rooted(schema, seed, above, last.node, Child::Container(Container::default()))
    });
    // Of two values of a leaf, the first one counts.
    let mut root = bare;
    for PathEdit { parent, target, value, .. } in input {
        let part = value.map(|value| rooted(schema, seed, &parent.0, target.node, value));
        root = Container::union(root, part, &Steps::only(u64::MAX)).unwrap_or_default();
    }
    let is_rpc = path.0.first().is_some_and(|first| is_operation(schema, first.node));
    let (begin, end) = if is_rpc {
        ("", "")
    } else {
        ("<action xmlns=\"urn:ietf:params:xml:ns:yang:1\">", "</action>")
    };
    let head = format!("<rpc xmlns=\"{BASE_NAMESPACE}\" message-id=\"1\">{begin}");
    let body = print_all(schema, &Tree { root: root.unwrap_or_default(), seed });
    let message = [head.as_bytes(), &body, end.as_bytes(), b"</rpc>"].concat();
    let malformed = |reason| RequestError::new(ErrorType::Protocol, ErrorTag::InvalidValue, reason);
    rpc::parse(&message, schema, server.features).map_err(|it| malformed(it.reason))?.operation
}

/// Returns the lines for the output of an operation of the device.
pub(crate) fn output_lines(schema: &Arc<Schema>, output: &Container) -> Lines {
    Box::new(DataLines::new(schema, DataFormat::Braces, String::new(), output))
}
