//! The input of `compare` (RFC 9144), and its output.

use super::error::HttpError;
use super::uri::ResourceStore;
use super::writing::body::DataBody;
use quorate_model::document::compare::{NAMESPACE, write_differences};
use quorate_model::document::filter::{self, FilterTarget};
use quorate_model::document::patch::{PatchEdit, compared_edits, resource_path};
use quorate_model::request::error::RequestError;
use quorate_model::request::filter::Filter;
use quorate_model::request::filter::xpath::Xpath;
use quorate_model::request::operations::Datastore;
use quorate_model::state::compare::{Compare, ComparedSide, MODULE};
use quorate_model::state::input::missing_element;
use quorate_model::state::read::DataSource;
use quorate_model::state::server::Server;
use quorate_model::xml::{Reader, Scope};
use quorate_model::yang::json::stream::JsonStream;
use quorate_model::yang::origin::Provenance;
use quorate_model::yang::path::{InstancePath, Selector};
use quorate_model::yang::print::{LateDefaults, add_origins};
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{Child, ChildRef, Container};
use quorate_model::yang::xpath::Origins;
use std::sync::Arc;

/// Parses the input.
pub fn comparison(
    server: &Server,
    operation: NodeId,
    body: DataBody<'_>,
) -> Result<Compare, HttpError> {
    let schema = body.schema;
    let path = InstancePath::default().child(operation, Selector::None);
    let input = body.input(&path, operation)?;

    let parameter = |name| input.get(schema.child(Some(operation), None, name).found()?);
    let side = |name| match parameter(name) {
        Some(ChildRef::Leaf(identity)) => data_source(server, identity),
        _ => Err(missing_element(name).into()),
    };
    let filter = match parameter("xpath-filter").or(parameter("subtree-filter")) {
        Some(ChildRef::Leaf(text)) => Some(xpath_filter(schema, text)?),
        Some(ChildRef::Any(xml)) => Some(subtree_filter(schema, xml)?),
        _ => None,
    };

    Ok(Compare {
        datastores: [side("source")?, side("target")?],
        is_for_all: parameter("all").is_some(),
        reports_origin: parameter("report-origin").is_some(),
        filter,
    })
}

fn xpath_filter(schema: &Schema, text: &str) -> Result<Filter, HttpError> {
    let xpath = filter::xpath(text, &Scope::default(), schema)
        .and_then(|expression| Xpath::new(expression, schema))
        .map_err(|error| HttpError::invalid(error.to_string()))?;
    Ok(Filter::Xpath(xpath))
}

fn subtree_filter(schema: &Schema, xml: &str) -> Result<Filter, HttpError> {
    // The parser of filters begins after the start tag of the element around them.
    let document = format!("<filter>{xml}</filter>");
    let mut reader = Reader::new(document.as_bytes())?;
    reader.next()?;

    Ok(Filter::Subtree(filter::subtree(&mut reader, schema, FilterTarget::Data)?))
}

fn data_source(server: &Server, identity: &str) -> Result<DataSource, HttpError> {
    match ResourceStore::named(server, identity) {
        Some(ResourceStore::Conventional(datastore)) => Ok(DataSource::Configuration(datastore)),
        Some(ResourceStore::Intended) => Ok(DataSource::Configuration(Datastore::Running)),
        Some(ResourceStore::Operational) => Ok(DataSource::Operational(Origins::Hidden)),
        Some(ResourceStore::Unified) | None => {
            Err(HttpError::invalid(format!("this server does not have the datastore {identity}")))
        }
    }
}

/// Returns the body of the reply in XML.
///
/// # Errors
/// There are too many differences.
pub fn xml_output(
    schema: &Arc<Schema>,
    compare: &Compare,
    sides: &[ComparedSide; 2],
) -> Result<Vec<u8>, RequestError> {
    let mut out = format!("<output xmlns=\"{NAMESPACE}\">").into_bytes();
    write_differences(schema, compare, sides, &mut out)?;
    out.extend(b"</output>\n");
    Ok(out)
}

/// Returns the body of the reply in JSON.
///
/// # Errors
/// There are too many differences.
pub fn json_output(
    schema: &Arc<Schema>,
    compare: &Compare,
    sides: &[ComparedSide; 2],
) -> Result<Vec<u8>, RequestError> {
    let mut out = format!(r#"{{"{MODULE}:output":{{"#);
    match compared_edits(schema, compare, sides, json_instance)? {
        None => out += r#""no-matches":[null]"#,
        Some(edits) => {
            let end = if edits.is_empty() { "}}" } else { "]}}" };
            out += r#""differences":{"yang-patch":{"patch-id":"compare""#;
            for (number, edit) in (1..).zip(edits) {
                out += if number == 1 { r#","edit":["# } else { "," };
                out += &json_edit(schema, number, edit);
            }
            out += end;
        }
    }

    out += "}}\n";
    Ok(out.into())
}

/// Prints one edit of the patch. The paths are percent-encoded, so they need no escapes.
fn json_edit(schema: &Schema, number: usize, edit: PatchEdit) -> String {
    let PatchEdit { operation, target, point, values: [old, new] } = edit;
    let target = resource_path(schema, &target);
    let mut out =
        format!(r#"{{"edit-id":"{number}","operation":"{operation}","target":"{target}""#);

    if let Some(point) = point {
        out += &format!(r#","point":"{}","where":"after""#, resource_path(schema, &point));
    } else if operation == "move" {
        out += r#","where":"first""#;
    }

    if let Some(json) = new {
        out += &format!(r#","value":{json}"#);
    }
    if let Some(json) = old {
        out += &format!(r#","source-value":{json}"#);
    }
    out + "}"
}

pub(super) fn json_instance(
    schema: &Arc<Schema>,
    node: NodeId,
    data: Child,
    origins: Option<Provenance>,
) -> String {
    let mut content = Container::default();
    content.set(node, data);
    if let Some(origins) = &origins {
        add_origins(&mut content, origins);
    }

    let mut json = Vec::new();
    let inherited = origins.map(|root| root.origin);
    JsonStream::new(Arc::clone(schema), None, content, LateDefaults::default(), inherited)
        .fill(&mut json, usize::MAX);
    String::from_utf8_lossy(&json).into_owned()
}
