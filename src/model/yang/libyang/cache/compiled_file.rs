//! A file of compiled models: a schema, with all that it was made from.
//!
//! The file is the same on all processors. It has a mark, a checksum of the rest, a `FileHead`, the schema
//! without its nodes, the distinct `NodeInfo` values, and a `StoredNode` for each node. Only the program
//! that has written a file reads it, so the format can change at any time.

use super::input_log::{InputLog, StoredInputs};
use crate::base::ids::Digest;
use crate::base::postcard_errors::EncodeError;
use crate::yang::libyang::TextChecksum;
use crate::yang::libyang::compile::derived::name_index;
use crate::yang::schema::{CaseOf, NodeId, NodeInfo, Schema, SchemaNode, Type};
use crate::yang::types::pattern_matcher::PatternMatcher;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const MARK: &[u8] = b"quorate compiled models\n";

/// All that determines a schema, apart from the content of the directories.
#[derive(Debug, Clone)]
pub struct CompilationKey {
    /// It changes with the code that compiles models.
    pub program: Digest,
    pub settings: Digest,
    /// Their number counts, but they may move.
    pub dirs: Vec<PathBuf>,
}

/// The reason why a file cannot be used.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnusableFile {
    #[error("it is damaged")]
    Damaged,
    #[error("another version of the program has made it")]
    OtherProgram,
    #[error("it was made with other settings")]
    OtherSettings,
    #[error("{} has changed", .0.display())]
    Changed(PathBuf),
}

/// The beginning of a file. The digest of the program stands before it in all versions.
#[derive(Serialize, Deserialize)]
struct FileHead {
    settings: Digest,
    dir_count: usize,
    readings: StoredInputs,
}

/// The parts of a schema that are stored, although serde skips them.
#[derive(Serialize, Deserialize)]
struct SkippedParts {
    rpcs: Vec<NodeId>,
    notifications: Vec<NodeId>,
    texts_checksum: TextChecksum,
    node_count: usize,
}

/// Other nodes are given by their distance from this one, which mostly takes one byte.
#[derive(Serialize, Deserialize)]
struct StoredNode {
    info: usize,
    /// It is 0 at the top.
    parent: u32,
    children: Box<[NodeId]>,
    cases: Box<[CaseOf]>,
}

/// A file whose checksum is right, and that has the same key.
pub struct CompiledFile<'a> {
    dirs: &'a [PathBuf],
    readings: StoredInputs,
    schema: &'a [u8],
}

impl<'a> CompiledFile<'a> {
    /// Returns the content of the file for a schema.
    ///
    /// # Errors
    /// The name of a file is no UTF-8.
    pub fn write(
        schema: &mut Schema,
        key: &CompilationKey,
        readings: &InputLog,
    ) -> Result<Vec<u8>, EncodeError> {
        let head = FileHead {
            settings: key.settings,
            dir_count: key.dirs.len(),
            readings: readings.stored(&key.dirs),
        };
        let bytes =
            postcard::serialize_with_flavor(&(key.program, head), [MARK, &[0; 4]].concat())?;

        let warnings = schema.warnings.clone();
        move_warnings(schema, &key.dirs, &placeholders(&key.dirs));
        let bytes = append_schema(schema, bytes);
        schema.warnings = warnings;

        let mut bytes = bytes?;
        set_checksum(&mut bytes);
        Ok(bytes)
    }

    /// Checks a file, but does not look into the directories.
    pub fn open(bytes: &'a [u8], key: &'a CompilationKey) -> Result<Self, UnusableFile> {
        let parts = bytes.strip_prefix(MARK).and_then(<[u8]>::split_first_chunk);
        let (checksum, mut rest) = parts.ok_or(UnusableFile::Damaged)?;
        if u32::from_le_bytes(*checksum) != crc32fast::hash(rest) {
            return Err(UnusableFile::Damaged);
        }

        if take::<Digest>(&mut rest)? != key.program {
            return Err(UnusableFile::OtherProgram);
        }
        let FileHead { settings, dir_count, readings } = take(&mut rest)?;
        if settings != key.settings || dir_count != key.dirs.len() {
            return Err(UnusableFile::OtherSettings);
        }
        Ok(Self { dirs: &key.dirs, readings, schema: rest })
    }

    /// Reads the files of the modules again, and fails if a compilation would find others now.
    pub fn check_modules(self) -> Result<Self, UnusableFile> {
        match self.readings.first_changed(self.dirs) {
            Some(path) => Err(UnusableFile::Changed(path)),
            None => Ok(self),
        }
    }

    /// Returns the schema.
    pub fn schema(&self) -> Result<Schema, UnusableFile> {
        let mut rest = self.schema;
        let mut schema: Schema = take(&mut rest)?;
        let SkippedParts { rpcs, notifications, texts_checksum, node_count } = take(&mut rest)?;

        schema.nodes = take_nodes(node_count, &mut rest)?;
        schema.names = name_index(&schema, rpcs, notifications);
        schema.texts_checksum = texts_checksum.into();
        add_matchers(&mut schema);
        move_warnings(&mut schema, &placeholders(self.dirs), self.dirs);
        Ok(schema)
    }
}

/// Makes the checksum of a file fit its content.
pub(crate) fn set_checksum(bytes: &mut [u8]) {
    let rest = bytes.get_mut(MARK.len()..).and_then(<[u8]>::split_first_chunk_mut);
    if let Some((checksum, content)) = rest {
        *checksum = crc32fast::hash(content).to_le_bytes();
    }
}

fn take<'a, T: Deserialize<'a>>(bytes: &mut &'a [u8]) -> Result<T, UnusableFile> {
    let (value, rest) = postcard::take_from_bytes(bytes).ok().ok_or(UnusableFile::Damaged)?;
    *bytes = rest;
    Ok(value)
}

fn append_schema(schema: &Schema, mut bytes: Vec<u8>) -> Result<Vec<u8>, EncodeError> {
    let skipped = SkippedParts {
        rpcs: schema.names.rpcs.clone(),
        notifications: schema.names.notifications.clone(),
        texts_checksum: schema.texts_checksum(),
        node_count: schema.nodes.len(),
    };

    // Equal `NodeInfo` values are shared, so their address identifies them.
    let (mut info, mut numbers) = (Vec::<&NodeInfo>::new(), BTreeMap::new());
    let mut nodes = Vec::new();
    for (own, node) in (0..).zip(&schema.nodes) {
        let number = *numbers.entry(Arc::as_ptr(&node.info)).or_insert_with(|| {
            info.push(node);
            info.len() - 1
        });
        let stored = StoredNode {
            info: number,
            parent: node.parent.map_or(0, |parent| own - parent.0),
            children: node.children.iter().map(|child| NodeId(child.0 - own)).collect(),
            cases: node.cases.clone(),
        };
        postcard::to_extend(&stored, &mut nodes)?;
    }

    postcard::to_extend(&(schema, skipped, info), &mut bytes)?;
    bytes.append(&mut nodes);
    Ok(bytes)
}

fn take_nodes(count: usize, bytes: &mut &[u8]) -> Result<Vec<SchemaNode>, UnusableFile> {
    let info: Vec<Arc<NodeInfo>> = take(bytes)?;

    let mut nodes = Vec::with_capacity(count.min(bytes.len()));
    for own in (0_u32..).take(count) {
        let StoredNode { info: number, parent, mut children, cases } = take(bytes)?;
        children.iter_mut().for_each(|child| child.0 = child.0.saturating_add(own));
        nodes.push(SchemaNode {
            info: Arc::clone(info.get(number).ok_or(UnusableFile::Damaged)?),
            parent: own.checked_sub(parent).filter(|_| parent > 0).map(NodeId),
            children,
            cases,
        });
    }
    Ok(nodes)
}

/// Gives all patterns with the same text one matcher, so that it is compiled only once.
fn add_matchers(schema: &mut Schema) {
    let mut matchers = BTreeMap::new();
    for type_ in &mut schema.types {
        let (Type::String { patterns, .. } | Type::Foreign { patterns, .. }) = type_ else {
            continue;
        };
        for pattern in patterns {
            let new = || Arc::new(PatternMatcher::from_valid(&pattern.source));
            pattern.matcher = Arc::clone(matchers.entry(&*pattern.source).or_insert_with(new));
        }
    }
}

/// Returns the names that stand for the directories in a file.
fn placeholders(dirs: &[PathBuf]) -> Vec<PathBuf> {
    (0..dirs.len()).map(|number| format!("/directory {number}").into()).collect()
}

/// Lets the warnings name the same files in other directories.
fn move_warnings(schema: &mut Schema, from: &[PathBuf], to: &[PathBuf]) {
    for file in schema.warnings.iter_mut().filter_map(|warning| warning.file.as_mut()) {
        let moved = |(from, to): (&PathBuf, &PathBuf)| {
            Some(to.join(Path::new(file).strip_prefix(from).ok()?))
        };
        if let Some(path) = from.iter().zip(to).find_map(moved) {
            *file = path.display().to_string();
        }
    }
}
