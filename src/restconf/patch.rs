//! YANG Patch (RFC 8072).

use super::body::DataBody;
use super::edit::{EntryPlace, TargetEdit, check_instance};
use super::fault::HttpFault;
use super::media::Encoding;
use super::uri::path_below;
use crate::base::compact::Compact;
use crate::base::limits::{HTTP_COMMENT_BYTES_MAX, PATCH_EDITS_MAX};
use crate::datastore::edit::{Edit, EditOperation};
use crate::document::nodes::NodeReader;
use crate::management::error::ErrorTag;
use crate::management::path_edit::{PathEdit, creation};
use crate::xml::{ElementContent, Writer};
use crate::yang::build::ParsedContent;
use crate::yang::json::without_position;
use crate::yang::path::InstancePath;
use crate::yang::schema::Schema;
use crate::yang::tree::Text;
use serde::de::value::MapAccessDeserializer;
use serde::de::{MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::json;
use serde_json::value::RawValue;
use std::collections::BTreeSet;

const NAMESPACE: &str = "urn:ietf:params:xml:ns:yang:ietf-yang-patch";

/// The parts of a patch that its reply and the history need.
#[derive(Default)]
pub(crate) struct YangPatch {
    patch_id: Option<String>,
    comment: Option<String>,
    edit_ids: Vec<Option<Text>>,
}

/// The edits of a patch, in their order.
///
/// Invariant: all lists have the same length.
#[derive(Default)]
pub(crate) struct PatchEdits {
    pub(crate) edits: Vec<Compact<Edit>>,
    pub(crate) targets: Vec<Compact<InstancePath>>,
    /// The position of each in the patch. A `move` becomes two edits.
    pub(crate) sources: Vec<usize>,
}

/// Converts each edit as soon as it is read, so that their texts are never all copied.
struct PatchReader<'a> {
    resource: &'a InstancePath,
    body: DataBody<'a>,
    patch: YangPatch,
    edits: Result<PatchEdits, PatchFault>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct WrittenPatch<'a> {
    patch_id: Option<String>,
    comment: Option<String>,
    #[serde(borrow)]
    edit: Option<&'a RawValue>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
struct WrittenEdit {
    edit_id: Option<String>,
    operation: Option<String>,
    target: Option<String>,
    point: Option<String>,
    #[serde(rename = "where")]
    place: Option<String>,
    #[serde(deserialize_with = "as_written")]
    value: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PatchDocument<'a> {
    #[serde(borrow, rename = "ietf-yang-patch:yang-patch", alias = "yang-patch")]
    patch: WrittenPatch<'a>,
}

fn as_written<'de, D: Deserializer<'de>>(json: D) -> Result<Option<String>, D::Error> {
    <&RawValue>::deserialize(json).map(|it| Some(it.get().to_owned()))
}

/// An error, and the position of the edit that has caused it.
pub(crate) type PatchFault = (Option<usize>, HttpFault);

impl YangPatch {
    /// Parses a patch for `resource`. The outer error is one in its structure.
    pub(crate) fn parse(
        resource: &InstancePath,
        body: DataBody<'_>,
    ) -> Result<(Self, Result<PatchEdits, PatchFault>), HttpFault> {
        let edits = match check_instance(body.schema, resource) {
            Ok(()) => Ok(PatchEdits::default()),
            Err(fault) => Err((None, fault)),
        };
        let mut reader = PatchReader { resource, body, patch: Self::default(), edits };
        match body.encoding {
            Encoding::Json => reader.read_json()?,
            Encoding::Xml => {
                body.xml(ParsedContent::Configuration, |nodes| reader.read_xml(nodes))?
            }
        }

        let PatchReader { patch, edits, .. } = reader;
        if patch.edit_ids.len() > PATCH_EDITS_MAX {
            return Err(HttpFault::new(
                ErrorTag::TooBig,
                format!("a patch can have {PATCH_EDITS_MAX} edits"),
            ));
        }
        let ids = BTreeSet::from_iter(patch.edit_ids.iter().flatten());
        if patch.patch_id.is_none() || ids.len() < patch.edit_ids.len() {
            return Err(HttpFault::new(
                ErrorTag::MissingElement,
                "a patch needs a patch-id, and each edit its own edit-id",
            ));
        }
        Ok((patch, edits))
    }

    /// Returns the line for the history: the comment, or else the id (RFC 8072, 3).
    pub(crate) fn comment(&self) -> Option<String> {
        let text = self.comment.as_ref().or(self.patch_id.as_ref())?;
        let first =
            text.char_indices().take_while(|(at, it)| at + it.len_utf8() <= HTTP_COMMENT_BYTES_MAX);
        Some(first.map(|(_, it)| if it.is_control() { ' ' } else { it }).collect())
    }

    /// Returns the body of the reply (RFC 8072, 2.3).
    pub(crate) fn status(
        &self,
        schema: &Schema,
        encoding: Encoding,
        fault: Option<&PatchFault>,
    ) -> Vec<u8> {
        let id = self.patch_id.as_deref().unwrap_or_default();
        let edit = fault.and_then(|(at, _)| self.edit_ids.get((*at)?)?.as_deref());
        if encoding == Encoding::Json {
            let status = match (fault.map(|it| it.1.json(schema)), edit) {
                (None, _) => json!({ "patch-id": id, "ok": [null] }),
                (Some(errors), None) => json!({ "patch-id": id, "errors": errors }),
                (Some(errors), Some(edit)) => {
                    json!({ "patch-id": id, "edit-status": { "edit": [{ "edit-id": edit, "errors": errors }] } })
                }
            };
            return format!("{}\n", json!({ "ietf-yang-patch:yang-patch-status": status })).into();
        }
        let mut out = Vec::new();
        let writer = &mut Writer::new(&mut out);
        writer.start("yang-patch-status").default_namespace(NAMESPACE).leaf("patch-id", id);
        match (fault, edit) {
            (None, _) => _ = writer.empty("ok"),
            (Some((_, fault)), None) => fault.write_xml(schema, NAMESPACE, writer),
            (Some((_, fault)), Some(edit)) => {
                fault.write_xml(
                    schema,
                    NAMESPACE,
                    writer.start("edit-status").start("edit").leaf("edit-id", edit),
                );
                writer.end("edit").end("edit-status");
            }
        }
        writer.end("yang-patch-status");
        out
    }
}

impl PatchReader<'_> {
    fn read_json(&mut self) -> Result<(), HttpFault> {
        let document: PatchDocument<'_> =
            serde_json::from_str(self.body.text).map_err(HttpFault::malformed)?;
        self.patch.patch_id = document.patch.patch_id;
        self.patch.comment = document.patch.comment;

        let Some(edits) = document.patch.edit else { return Ok(()) };
        let mut json = serde_json::Deserializer::from_str(edits.get());
        json.deserialize_any(self).map_err(|error| HttpFault::malformed(without_position(error)))
    }

    fn read_xml(&mut self, nodes: &mut NodeReader<'_, '_>) -> Result<(), HttpFault> {
        if (nodes.reader.name(), nodes.reader.namespace().unwrap_or(NAMESPACE))
            != ("yang-patch", NAMESPACE)
        {
            return Err(HttpFault::malformed(format_args!(
                "it must be yang-patch in the namespace {NAMESPACE}"
            )));
        }
        while nodes.next_child("yang-patch")? {
            match nodes.reader.name() {
                "patch-id" => read_once(nodes, &mut self.patch.patch_id)?,
                "comment" => read_once(nodes, &mut self.patch.comment)?,
                "edit" => self.add(WrittenEdit::from_xml(nodes)?),
                other => return Err(unexpected(other)),
            }
        }
        Ok(())
    }

    /// Keeps at most one edit above the limit, and only the ids after the first error.
    fn add(&mut self, mut written: WrittenEdit) {
        let position = self.patch.edit_ids.len();
        if position > PATCH_EDITS_MAX {
            return;
        }
        self.patch.edit_ids.push(written.edit_id.as_deref().map(Text::new));

        let Ok(all) = &mut self.edits else { return };
        match written.edits(self.resource, self.body) {
            Ok(edits) => {
                for TargetEdit { target, edit } in edits {
                    all.edits.push(Compact::new(edit));
                    all.targets.push(Compact::new(target));
                    all.sources.push(position);
                }
            }
            Err(fault) => self.edits = Err((Some(position), fault.with_status(400))),
        }
    }
}

impl<'de> Visitor<'de> for &mut PatchReader<'_> {
    type Value = ();

    fn expecting(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("an array of edits")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut array: A) -> Result<(), A::Error> {
        while let Some(edit) = array.next_element()? {
            self.add(edit);
        }
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, only_edit: A) -> Result<(), A::Error> {
        self.add(WrittenEdit::deserialize(MapAccessDeserializer::new(only_edit))?);
        Ok(())
    }
}

impl WrittenEdit {
    fn from_xml(nodes: &mut NodeReader<'_, '_>) -> Result<Self, HttpFault> {
        let mut edit = Self::default();
        while nodes.next_child("edit")? {
            match nodes.reader.name() {
                "edit-id" => read_once(nodes, &mut edit.edit_id)?,
                "operation" => read_once(nodes, &mut edit.operation)?,
                "target" => read_once(nodes, &mut edit.target)?,
                "point" => read_once(nodes, &mut edit.point)?,
                "where" => read_once(nodes, &mut edit.place)?,
                "value" if edit.value.is_none() => edit.value = Some(nodes.reader.copy_content()?),
                other => return Err(unexpected(other)),
            }
        }
        Ok(edit)
    }

    fn edits(
        &mut self,
        resource: &InstancePath,
        body: DataBody<'_>,
    ) -> Result<Vec<TargetEdit>, HttpFault> {
        let (schema, name, value) =
            (body.schema, self.operation.as_deref().unwrap_or_default(), self.value.take());
        let path = |text: &Option<String>| {
            text.as_ref().map(|it| path_below(schema, resource.clone(), it)).transpose()
        };
        let target = path(&self.target)?
            .filter(|it| !it.0.is_empty())
            .ok_or_else(|| HttpFault::invalid("the target must name a data node"))?;
        let mut place = EntryPlace { insert: self.place.take(), point: path(&self.point)? };
        if matches!(name, "insert" | "move") {
            place.insert.get_or_insert_with(|| "last".to_owned());
        } else if place.insert.is_some() {
            return Err(HttpFault::invalid("only insert and move have a place"));
        }
        let operation = match (name, &value) {
            ("create" | "insert", Some(_)) => EditOperation::Create,
            ("merge", Some(_)) => EditOperation::Merge,
            ("replace", Some(_)) => EditOperation::Replace,
            ("delete", None) => EditOperation::Delete,
            ("remove", None) => EditOperation::Remove,
            ("move", None) => return moving(schema, &target, place),
            _ => {
                return Err(HttpFault::invalid(
                    "the operation is create, insert, merge or replace with a value, or delete, remove or move without",
                ));
            }
        };
        let mut edit = TargetEdit::at(
            operation,
            &target,
            DataBody { text: &value.unwrap_or_default(), ..body },
            place,
        )?;
        edit.require(schema, resource.0.len().min(target.0.len() - 1));
        Ok(vec![edit])
    }
}

/// Returns an edit that fails if the entry is missing, and one that puts it in its place.
fn moving(
    schema: &Schema,
    target: &InstancePath,
    place: EntryPlace,
) -> Result<Vec<TargetEdit>, HttpFault> {
    let is_value = target.0.last().is_some_and(|it| schema.type_of(it.node).is_some());
    let check = PathEdit::at(
        target.clone(),
        if is_value { EditOperation::Delete } else { EditOperation::None },
        None,
    );
    let both = check.into_iter().chain(creation(schema, target.clone(), EditOperation::Merge));
    both.zip([EntryPlace::default(), place])
        .map(|(edit, place)| TargetEdit::of(schema, edit, place))
        .collect()
}

fn read_once(nodes: &mut NodeReader<'_, '_>, leaf: &mut Option<String>) -> Result<(), HttpFault> {
    if leaf.is_some() || matches!(nodes.reader.content()?, ElementContent::Element) {
        return Err(unexpected(nodes.reader.name()));
    }
    *leaf = Some(nodes.reader.text().trim().to_owned());
    Ok(())
}

fn unexpected(name: &str) -> HttpFault {
    HttpFault::malformed(format_args!("{name} is not expected here"))
}
