//! The API resource, and its children that are not datastores (RFC 8040, 3.3).

use super::NAMESPACE;
use super::error::HttpError;
use super::media::Encoding;
use super::operation::is_offered;
use super::query::Query;
use super::uri::Resource;
use quorate_model::state::operational::library;
use quorate_model::xml::Writer;
use quorate_model::yang::schema::Schema;
use serde_json::{Map, Value, json};

const LIBRARY_VERSION: &str = "yang-library-version";

/// Returns the body for the API resource, the list of operations, or the version of the library.
pub fn api_body(
    schema: &Schema,
    encoding: Encoding,
    resource: &Resource,
    mut query: Query,
) -> Result<Vec<u8>, HttpError> {
    let filter = ChildSelection { depth: query.depth()?, fields: query.text("fields") };
    query.finish()?;

    let name = match resource {
        Resource::LibraryVersion => LIBRARY_VERSION,
        Resource::Operations => "operations",
        _ => "restconf",
    };

    // These bodies are short, so one pass makes both encodings.
    let mut xml = Vec::new();
    let mut writer = Writer::new(&mut xml);
    writer.start(name).default_namespace(NAMESPACE);
    let json = match resource {
        Resource::LibraryVersion => {
            let version = library_version(schema);
            writer.text(version);
            json!(version)
        }
        Resource::Operations => write_operations(schema, &filter, &mut writer),
        _ => write_root(schema, &filter, &mut writer),
    };
    writer.end(name);

    match encoding {
        Encoding::Xml => Ok(xml),
        Encoding::Json => Ok(format!("{{\"ietf-restconf:{name}\":{json}}}\n").into()),
    }
}

/// The parameters that select among the children of a resource.
struct ChildSelection {
    depth: Option<u16>,
    fields: Option<String>,
}

impl ChildSelection {
    fn contains(&self, name: &str) -> bool {
        match &self.fields {
            Some(fields) => fields.split(';').any(|field| field.rsplit(':').next() == Some(name)),
            // The resource itself is the first level.
            None => self.depth != Some(1),
        }
    }
}

/// Writes the children of the API resource in XML, and returns them in JSON.
fn write_root(schema: &Schema, filter: &ChildSelection, writer: &mut Writer<'_>) -> Value {
    let children = [
        ("data", json!({})),
        ("operations", json!({})),
        (LIBRARY_VERSION, json!(library_version(schema))),
    ];

    let mut members = Map::new();
    for (name, value) in children {
        if filter.contains(name) {
            writer.leaf(name, value.as_str().unwrap_or_default());
            members.insert(name.to_owned(), value);
        }
    }
    members.into()
}

/// Writes an empty leaf for each operation in XML, and returns the same leafs in JSON.
fn write_operations(schema: &Schema, filter: &ChildSelection, writer: &mut Writer<'_>) -> Value {
    let mut members = Map::new();
    for &rpc in &schema.names.rpcs {
        let name = &schema.node(rpc).name;
        if is_offered(schema, rpc) && filter.contains(name) {
            let module = schema.module_of(rpc);
            writer.start(name).default_namespace(&module.namespace).end(name);
            members.insert(format!("{}:{name}", module.name), json!([null]));
        }
    }
    members.into()
}

fn library_version(schema: &Schema) -> &str {
    match schema.module_by_name(library::MODULE) {
        Some(module) => &schema.module(module).revision,
        None => "",
    }
}
