//! YANG Patch (RFC 8072).

use super::body::{DataBody, is_at_element};
use super::edit::{EntryPosition, TargetEdit, check_instance};
use crate::limits::{DRAFT_EDITS_MAX, HTTP_COMMENT_BYTES_MAX, PATCH_EDITS_MAX};
use crate::restconf::error::HttpError;
use crate::restconf::media::Encoding;
use crate::restconf::uri::path_below;
use quorate_model::base::memory::compact::Compact;
use quorate_model::datastore::edit::{Edit, EditOperation};
use quorate_model::document::nodes::NodeReader;
use quorate_model::request::edit::path_edit::{PathEdit, creation};
use quorate_model::request::error::ErrorTag;
use quorate_model::xml::{ElementContent, Writer};
use quorate_model::yang::build::ParsedContent;
use quorate_model::yang::json::without_position;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Text;
use serde::de::value::MapAccessDeserializer;
use serde::de::{MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::json;
use serde_json::value::RawValue;
use std::collections::BTreeSet;

const NAMESPACE: &str = "urn:ietf:params:xml:ns:yang:ietf-yang-patch";

/// The parts of a patch that its reply and the history need.
#[derive(Default)]
pub struct YangPatch {
    patch_id: Option<String>,
    comment: Option<String>,
    edit_ids: Vec<Option<Text>>,
}

/// The edits of a patch, in their order.
///
/// Invariant: all lists have the same length.
#[derive(Default)]
pub struct PatchEdits {
    pub edits: Vec<Compact<Edit>>,
    pub targets: Vec<Compact<InstancePath>>,
    /// The position of each edit in the patch. A `move` becomes two edits with the same position.
    pub positions: Vec<usize>,
}

/// An error that the client gets in a `yang-patch-status`.
pub struct PatchError {
    /// The position in the patch of the edit that has caused the error, if it is known.
    pub position: Option<usize>,
    pub error: HttpError,
}

/// A patch whose structure is valid. Its edits may still be wrong.
pub struct ParsedPatch {
    pub patch: YangPatch,
    pub edits: Result<PatchEdits, PatchError>,
}

/// Converts each edit as soon as it is read, so that their texts are never all copied.
struct PatchReader<'a> {
    resource: &'a InstancePath,
    body: DataBody<'a>,
    patch: YangPatch,
    edits: Result<PatchEdits, PatchError>,
    /// For a draft, the edits go here instead, each with its own result.
    draft: Option<Vec<Result<Vec<TargetEdit>, HttpError>>>,
}

/// The container `yang-patch` in JSON, with its edits still as text.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct WrittenPatch<'a> {
    patch_id: Option<String>,
    comment: Option<String>,
    #[serde(borrow)]
    edit: Option<&'a RawValue>,
}

/// An edit as the client wrote it, in either encoding. Nothing in it is checked yet.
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

/// Keeps a value as text, because it can be parsed only when its target is known.
fn as_written<'de, D: Deserializer<'de>>(json: D) -> Result<Option<String>, D::Error> {
    let value = <&RawValue>::deserialize(json)?;
    Ok(Some(value.get().to_owned()))
}

/// The `operation` of an edit (RFC 8072, 2.5).
#[derive(Clone, Copy)]
enum PatchOperation {
    Create,
    Delete,
    Insert,
    Merge,
    Move,
    Replace,
    Remove,
}

impl PatchOperation {
    fn parse(name: &str) -> Option<Self> {
        match name {
            "create" => Some(Self::Create),
            "delete" => Some(Self::Delete),
            "insert" => Some(Self::Insert),
            "merge" => Some(Self::Merge),
            "move" => Some(Self::Move),
            "replace" => Some(Self::Replace),
            "remove" => Some(Self::Remove),
            _ => None,
        }
    }
}

impl YangPatch {
    /// Parses a patch for `resource`.
    ///
    /// # Errors
    /// The structure of the patch is wrong, or it has too many edits.
    pub fn parse(resource: &InstancePath, body: DataBody<'_>) -> Result<ParsedPatch, HttpError> {
        // The patch is read even for a wrong resource, because the reply needs its id.
        let edits = match check_instance(body.schema, resource) {
            Ok(()) => Ok(PatchEdits::default()),
            Err(error) => Err(PatchError { position: None, error }),
        };

        let mut reader = PatchReader { resource, body, patch: Self::default(), edits, draft: None };
        reader.read()?;

        let PatchReader { patch, edits, .. } = reader;
        if patch.edit_ids.len() > PATCH_EDITS_MAX {
            let message = format!("a patch can have {PATCH_EDITS_MAX} edits");
            return Err(HttpError::new(ErrorTag::TooBig, message));
        }

        let distinct_ids: BTreeSet<_> = patch.edit_ids.iter().flatten().collect();
        if patch.patch_id.is_none() || distinct_ids.len() < patch.edit_ids.len() {
            let message = "a patch needs a patch-id, and each edit its own edit-id";
            return Err(HttpError::new(ErrorTag::MissingElement, message));
        }
        Ok(ParsedPatch { patch, edits })
    }

    /// Parses a patch for the datastore. A wrong edit does not concern the others.
    ///
    /// # Errors
    /// The structure of the patch is wrong, or it has too many edits.
    pub(in crate::restconf) fn parse_each(
        body: DataBody<'_>,
    ) -> Result<Vec<Result<Vec<TargetEdit>, HttpError>>, HttpError> {
        let mut reader = PatchReader {
            resource: &InstancePath::default(),
            body,
            patch: Self::default(),
            edits: Ok(PatchEdits::default()),
            draft: Some(Vec::new()),
        };
        reader.read()?;

        if reader.patch.edit_ids.len() > DRAFT_EDITS_MAX {
            let message =
                format!("{DRAFT_EDITS_MAX} edits are pending: commit or discard them first");
            return Err(HttpError::new(ErrorTag::TooBig, message));
        }
        Ok(reader.draft.unwrap_or_default())
    }

    /// Returns the line for the history: the comment, or else the id (RFC 8072, 3).
    pub fn comment(&self) -> Option<String> {
        let text = self.comment.as_ref().or(self.patch_id.as_ref())?;

        let mut line = String::new();
        for (offset, character) in text.char_indices() {
            if offset + character.len_utf8() > HTTP_COMMENT_BYTES_MAX {
                break;
            }
            line.push(if character.is_control() { ' ' } else { character });
        }
        Some(line)
    }

    /// Returns the body of the reply (RFC 8072, 2.3).
    pub fn status(
        &self,
        schema: &Schema,
        encoding: Encoding,
        failure: Option<&PatchError>,
    ) -> Vec<u8> {
        match encoding {
            Encoding::Json => self.json_status(schema, failure),
            Encoding::Xml => self.xml_status(schema, failure),
        }
    }

    fn json_status(&self, schema: &Schema, failure: Option<&PatchError>) -> Vec<u8> {
        let id = self.patch_id.as_deref().unwrap_or_default();
        let status = if let Some(failure) = failure {
            let errors = failure.error.json(schema);
            if let Some(edit_id) = self.failed_edit_id(failure) {
                let edit = json!({ "edit-id": edit_id, "errors": errors });
                json!({ "patch-id": id, "edit-status": { "edit": [edit] } })
            } else {
                json!({ "patch-id": id, "errors": errors })
            }
        } else {
            json!({ "patch-id": id, "ok": [null] })
        };

        format!("{}\n", json!({ "ietf-yang-patch:yang-patch-status": status })).into()
    }

    fn xml_status(&self, schema: &Schema, failure: Option<&PatchError>) -> Vec<u8> {
        let mut out = Vec::new();
        let mut writer = Writer::new(&mut out);
        writer.start("yang-patch-status").default_namespace(NAMESPACE);
        writer.leaf("patch-id", self.patch_id.as_deref().unwrap_or_default());

        if let Some(failure) = failure {
            if let Some(edit_id) = self.failed_edit_id(failure) {
                writer.start("edit-status").start("edit").leaf("edit-id", edit_id);
                failure.error.write_xml(schema, NAMESPACE, &mut writer);
                writer.end("edit").end("edit-status");
            } else {
                failure.error.write_xml(schema, NAMESPACE, &mut writer);
            }
        } else {
            writer.empty("ok");
        }

        writer.end("yang-patch-status");
        out
    }

    fn failed_edit_id(&self, failure: &PatchError) -> Option<&str> {
        self.edit_ids.get(failure.position?)?.as_deref()
    }
}

impl PatchReader<'_> {
    fn read(&mut self) -> Result<(), HttpError> {
        let body = self.body;
        match body.encoding {
            Encoding::Json => self.read_json(),
            Encoding::Xml => body.xml(ParsedContent::Configuration, |nodes| self.read_xml(nodes)),
        }
    }

    fn read_json(&mut self) -> Result<(), HttpError> {
        let document: PatchDocument<'_> =
            serde_json::from_str(self.body.text).map_err(HttpError::malformed)?;
        self.patch.patch_id = document.patch.patch_id;
        self.patch.comment = document.patch.comment;

        let Some(edits) = document.patch.edit else { return Ok(()) };
        let mut json = serde_json::Deserializer::from_str(edits.get());
        json.deserialize_any(self).map_err(|error| HttpError::malformed(without_position(error)))
    }

    fn read_xml(&mut self, nodes: &mut NodeReader<'_, '_>) -> Result<(), HttpError> {
        if !is_at_element(nodes, "yang-patch", NAMESPACE) {
            let reason = format!("it must be yang-patch in the namespace {NAMESPACE}");
            return Err(HttpError::malformed(reason));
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

    /// Converts the next edit of the patch.
    fn add(&mut self, written: WrittenEdit) {
        // One edit above the limit is enough to refuse the patch.
        let position = self.patch.edit_ids.len();
        if position > PATCH_EDITS_MAX {
            return;
        }
        self.patch.edit_ids.push(written.edit_id.as_deref().map(Text::new));

        if let Some(draft) = &mut self.draft {
            if position < DRAFT_EDITS_MAX {
                draft.push(written.into_edits(self.resource, self.body));
            }
            return;
        }

        // After the first error, only the ids are needed.
        let Ok(converted) = &mut self.edits else { return };
        match written.into_edits(self.resource, self.body) {
            Ok(edits) => {
                for TargetEdit { target, edit } in edits {
                    converted.edits.push(Compact::new(edit));
                    converted.targets.push(Compact::new(target));
                    converted.positions.push(position);
                }
            }
            Err(error) => {
                let error = error.with_status(400);
                self.edits = Err(PatchError { position: Some(position), error });
            }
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
    fn from_xml(nodes: &mut NodeReader<'_, '_>) -> Result<Self, HttpError> {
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

    fn into_edits(
        self,
        resource: &InstancePath,
        body: DataBody<'_>,
    ) -> Result<Vec<TargetEdit>, HttpError> {
        use PatchOperation::{Create, Delete, Insert, Merge, Move, Remove, Replace};

        // The paths are relative to the resource of the request (RFC 8072, 2.4).
        let schema = body.schema;
        let resolve = |text: &str| path_below(schema, resource.clone(), text);
        let target = match self.target.as_deref().map(resolve).transpose()? {
            Some(target) if !target.0.is_empty() => target,
            _ => return Err(HttpError::invalid("the target must name a data node")),
        };
        let point = self.point.as_deref().map(resolve).transpose()?;

        let operation = self.operation.as_deref().and_then(PatchOperation::parse);
        let mut position = EntryPosition { insert: self.place, point };
        if matches!(operation, Some(Insert | Move)) {
            position.insert.get_or_insert_with(|| "last".to_owned());
        } else if position.insert.is_some() {
            return Err(HttpError::invalid("only insert and move have a place"));
        }

        let operation = match (operation, &self.value) {
            (Some(Create | Insert), Some(_)) => EditOperation::Create,
            (Some(Merge), Some(_)) => EditOperation::Merge,
            (Some(Replace), Some(_)) => EditOperation::Replace,
            (Some(Delete), None) => EditOperation::Delete,
            (Some(Remove), None) => EditOperation::Remove,
            (Some(Move), None) => return move_edits(schema, &target, position),
            _ => {
                return Err(HttpError::invalid(
                    "the operation is create, insert, merge or replace with a value, \
                     or delete, remove or move without",
                ));
            }
        };

        let value = DataBody { text: self.value.as_deref().unwrap_or_default(), ..body };
        let mut edit = TargetEdit::at(operation, &target, value, position)?;

        // The resource must exist. If it is the target itself, it keeps the operation of the edit.
        let levels_above_target = target.0.len() - 1;
        edit.require_existing(schema, resource.0.len().min(levels_above_target));
        Ok(vec![edit])
    }
}

/// Returns an edit that fails if the entry is missing, and one that moves it to its position.
fn move_edits(
    schema: &Schema,
    target: &InstancePath,
    position: EntryPosition,
) -> Result<Vec<TargetEdit>, HttpError> {
    // The entry of a leaf-list has no content to lose, so it is deleted and added again.
    let is_value = target.0.last().is_some_and(|step| schema.type_of(step.node).is_some());
    let check_operation = if is_value { EditOperation::Delete } else { EditOperation::None };

    let mut edits = Vec::new();
    if let Some(check) = PathEdit::at(target.clone(), check_operation, None) {
        edits.push(TargetEdit::from_path_edit(schema, check, EntryPosition::default())?);
    }
    if let Some(insertion) = creation(schema, target.clone(), EditOperation::Merge) {
        edits.push(TargetEdit::from_path_edit(schema, insertion, position)?);
    }
    Ok(edits)
}

/// Reads the text of the current element into `leaf`, and refuses a repeated element.
fn read_once(nodes: &mut NodeReader<'_, '_>, leaf: &mut Option<String>) -> Result<(), HttpError> {
    if leaf.is_some() || matches!(nodes.reader.content()?, ElementContent::Element) {
        return Err(unexpected(nodes.reader.name()));
    }

    *leaf = Some(nodes.reader.text().trim().to_owned());
    Ok(())
}

fn unexpected(name: &str) -> HttpError {
    HttpError::malformed(format_args!("{name} is not expected here"))
}
