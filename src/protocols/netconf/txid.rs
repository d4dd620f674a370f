//! Finds the transaction ids in a request (draft-ietf-netconf-transaction-id).

use super::rpc::RpcParseError;
use quorate_model::datastore::etag_revisions::{ClientEtags, Etag, VersionedNode};
use quorate_model::state::input::invalid_value;
use quorate_model::xml::{Event, Reader, trim};
use quorate_model::yang::print::ETAG_NAMESPACE;
use quorate_model::yang::schema::{NodeId, Schema};

pub(super) const MODULE: &str = "ietf-netconf-txid";
pub(super) const NAMESPACE: &str = "urn:ietf:params:xml:ns:yang:ietf-netconf-txid";
/// The parameter that asks for an id on `<ok>`, and the operations that have it.
pub(super) const WITH_ETAG: (&str, [&str; 3]) =
    ("with-etag", ["edit-config", "edit-data", "commit"]);

/// The part of a request that concerns transaction ids.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TxidOptions {
    pub etags: ClientEtags,
    pub with_etag: bool,
}

/// The meaning of an open element for the ids on it and in it.
#[derive(Clone, Copy)]
enum ElementRole {
    /// `<rpc>`, or a parameter that has no data.
    Protocol,
    Operation,
    /// This node, or the element around the data for the root.
    Versioned(VersionedNode),
    /// Another node below this one.
    Below(VersionedNode),
}

/// Returns the options in a well-formed request. Few requests have any, so this is a pass of its own.
///
/// The id of a list entry or a leaf stands for the container above it. A read ignores it, because it would leave out
/// the siblings too.
pub(super) fn parse_options(message: &[u8], schema: &Schema) -> Result<TxidOptions, RpcParseError> {
    let mut found = TxidOptions::default();
    if memchr::memmem::find(message, b"txid").is_none() {
        return Ok(found);
    }
    let (mut reader, mut open, mut is_read) = (Reader::new(message)?, Vec::new(), false);
    loop {
        match reader.next()? {
            Event::Start => {}
            Event::Text | Event::End => continue,
            Event::Eof => return Ok(found),
        }
        open.truncate(reader.depth().saturating_sub(1));
        let role = match (open.last(), reader.name()) {
            (Some(ElementRole::Protocol), name) if open.len() == 1 => {
                is_read = name.starts_with("get");
                ElementRole::Operation
            }
            (
                Some(ElementRole::Operation),
                "config" | "filter" | "subtree-filter" | "xpath-filter",
            ) => ElementRole::Versioned(None),
            (Some(ElementRole::Operation), name)
                if name == WITH_ETAG.0 && reader.namespace() == Some(NAMESPACE) =>
            {
                reader.content()?;
                found.with_etag = trim(reader.text())
                    .parse()
                    .ok()
                    .ok_or_else(|| invalid_value("with-etag must be true or false"))?;
                continue;
            }
            (None | Some(ElementRole::Protocol | ElementRole::Operation), _) => {
                ElementRole::Protocol
            }
            (Some(&ElementRole::Versioned(parent)), _) => container(&reader, schema, parent)
                .map_or(ElementRole::Below(parent), |it| ElementRole::Versioned(Some(it))),
            (Some(&below), _) => below,
        };
        open.push(role);
        let node = match role {
            ElementRole::Operation => None,
            ElementRole::Versioned(node) => node,
            ElementRole::Below(node) if !is_read => node,
            ElementRole::Below(_) | ElementRole::Protocol => continue,
        };
        if let Some(text) =
            reader.attributes().find(|it| (it.namespace, it.name) == (Some(ETAG_NAMESPACE), "etag"))
        {
            let etag = Etag::parse(text.value);
            found
                .etags
                .entry(node)
                .and_modify(|other| *other = older(*other, etag))
                .or_insert(etag);
        }
    }
}

/// Returns the versioned node that the element at the reader names.
fn container(reader: &Reader<'_>, schema: &Schema, parent: VersionedNode) -> Option<NodeId> {
    let by_name = || {
        Some(schema.children_named(parent, reader.name()))
            .filter(|all| all.len() == 1)?
            .first()
            .copied()
    };
    let node = schema.child(parent, reader.namespace(), reader.name()).found().or_else(by_name)?;
    schema.is_versioned(schema.node(node)).then_some(node)
}

/// Returns the id that matches only if both do.
fn older(one: Option<Etag>, other: Option<Etag>) -> Option<Etag> {
    let (one, other) = one.zip(other).filter(|(one, other)| one.lineage == other.lineage)?;
    Some(Etag { revision: one.revision.min(other.revision), ..one })
}
