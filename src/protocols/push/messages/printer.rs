//! Prints the data in the notifications of YANG push.

use super::PushEncoding;
use crate::limits::UPDATE_CHUNK_BYTES;
use crate::push::chunks::{Chunks, UpdatePrinter};
use crate::push::patch::{ChangeType, PushEdit, edits, value_at};
use crate::push::selection::DataUpdate;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::document::patch::resource_path;
use quorate_model::request::instances::begins_module;
use quorate_model::xml::Writer;
use quorate_model::yang::changes::PreviousEntry;
use quorate_model::yang::json::stream::JsonStream;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::print::{PrintProgress, Printer};
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{Container, Text, Tree};
use std::sync::Arc;

/// The bytes by which an edit can grow when it is not the first: a comma, and a longer `edit-id`.
const EDIT_ID_BYTES: usize = 8;

/// Prints the data of one notification, chunk by chunk.
pub struct PushPrinter {
    encoding: PushEncoding,
    schema: Arc<Schema>,
    update: Arc<DataUpdate>,
    /// `None` for a `push-update`.
    edits: Option<Arc<[PushEdit]>>,
    begun_edits: usize,
    open: Option<OpenTree>,
}

/// A tree that is partly printed.
struct OpenTree {
    printer: TreePrinter,
    /// The text that follows the tree.
    tail: &'static str,
}

/// Prints the children of a root, as elements or as an object.
pub(super) enum TreePrinter {
    Xml(Printer),
    Json(JsonStream),
}

impl PushEncoding {
    /// Returns a printer for the content of `datastore-contents`.
    pub fn contents(self, schema: &Arc<Schema>, update: &Arc<DataUpdate>) -> PushPrinter {
        self.printer(schema, update, None)
    }

    /// Returns a printer for the entries of the list `edit`, without the `excluded` change types.
    pub fn changes(
        self,
        schema: &Arc<Schema>,
        update: &Arc<DataUpdate>,
        excluded: &[Text],
        steps: &Steps<'_>,
    ) -> Result<PushPrinter, Stopped> {
        let mut wanted = edits(schema, update, steps)?;
        wanted.retain(|edit| excluded.iter().all(|operation| operation != edit.operation.name()));
        Ok(self.printer(schema, update, Some(wanted.into())))
    }

    fn printer(
        self,
        schema: &Arc<Schema>,
        update: &Arc<DataUpdate>,
        edits: Option<Arc<[PushEdit]>>,
    ) -> PushPrinter {
        let open = if edits.is_none() {
            let current = update.current.as_ref().unwrap_or(&update.after);
            let printer = TreePrinter::new(self, schema, current.root.clone());
            Some(OpenTree { printer, tail: "" })
        } else {
            None
        };

        PushPrinter {
            encoding: self,
            schema: Arc::clone(schema),
            update: Arc::clone(update),
            edits,
            begun_edits: 0,
            open,
        }
    }
}

impl PushPrinter {
    /// Divides its edits among patches of up to `bytes_max`, in their order. A longer edit stays whole.
    pub fn patches(&self, bytes_max: usize, steps: &Steps<'_>) -> Result<Vec<Chunks>, Stopped> {
        let measure = |edits: &[PushEdit]| {
            let mut printer = self.encoding.printer(&self.schema, &self.update, Some(edits.into()));
            Chunks::measure(&mut printer, steps, &|_, _| None)
        };

        let mut patches = Vec::new();
        let mut open = Vec::new();
        let mut open_bytes = 0;
        for edit in self.edits.as_deref().unwrap_or_default() {
            let bytes = measure(std::slice::from_ref(edit))?.total_bytes() + EDIT_ID_BYTES;
            if !open.is_empty() && open_bytes + bytes > bytes_max {
                patches.push(measure(&std::mem::take(&mut open))?);
                open_bytes = 0;
            }
            open.push(edit.clone());
            open_bytes += bytes;
        }

        patches.push(measure(&open)?);
        Ok(patches)
    }

    /// Appends the beginning of the next edit. Returns false if there is none.
    fn begin_edit(&mut self, out: &mut Vec<u8>) -> bool {
        let edits = self.edits.as_deref().unwrap_or_default();
        let Some(edit) = edits.get(self.begun_edits) else { return false };

        self.begun_edits += 1;
        out.extend(self.edit_head(self.begun_edits, edit).bytes());

        if matches!(edit.operation, ChangeType::Delete | ChangeType::Move) {
            let tail = match self.encoding {
                PushEncoding::Xml => "</edit>",
                PushEncoding::Json => "}",
            };
            out.extend(tail.bytes());
            return true;
        }

        let (head, tail) = match self.encoding {
            // The newline is `AFTER_ANY`.
            PushEncoding::Xml => ("<value>", "</value>\n</edit>"),
            PushEncoding::Json => (r#","value":"#, "}"),
        };
        out.extend(head.bytes());
        let printer = self.begin_value(&edit.target, out);
        self.open = Some(OpenTree { printer, tail });
        true
    }

    /// Returns the text of an edit up to its value. The first edit has the number 1.
    fn edit_head(&self, number: usize, edit: &PushEdit) -> String {
        let mut text = match self.encoding {
            PushEncoding::Xml => format!("<edit><edit-id>{number}</edit-id>"),
            PushEncoding::Json => {
                let separator = if number > 1 { "," } else { "" };
                format!(r#"{separator}{{"edit-id":"{number}""#)
            }
        };

        // No value needs escapes, because paths are percent-encoded.
        let mut add_leaf = |name: &str, value: &str| match self.encoding {
            PushEncoding::Xml => text.extend(["<", name, ">", value, "</", name, ">"]),
            PushEncoding::Json => text.extend([",\"", name, "\":\"", value, "\""]),
        };

        let target = resource_path(&self.schema, &edit.target);
        add_leaf("operation", edit.operation.name());
        add_leaf("target", if target.is_empty() { "/" } else { &target });

        match &edit.position {
            Some(PreviousEntry(Some(selector))) => {
                let mut point = edit.target.clone();
                if let Some(entry) = point.0.last_mut() {
                    entry.selector = selector.clone();
                }
                add_leaf("point", &resource_path(&self.schema, &point));
                add_leaf("where", "after");
            }
            Some(PreviousEntry(None)) => add_leaf("where", "first"),
            None => {}
        }
        text
    }

    /// Returns a printer for the value at `target`. The start of the value may be in `out` already.
    fn begin_value(&self, target: &InstancePath, out: &mut Vec<u8>) -> TreePrinter {
        let schema = &self.schema;
        let after = &self.update.after;
        let Some((node, value)) = value_at(schema, after, target) else {
            // The target is the root.
            return TreePrinter::new(self.encoding, schema, after.root.clone());
        };

        let mut root = Container::default();
        root.set(node, value);
        let mut printer = TreePrinter::new(self.encoding, schema, root);

        // The printer omits a namespace that the parent in the schema has. Here, the parent is
        // `value`, so the first tag needs the namespace after all.
        if self.encoding == PushEncoding::Xml && !begins_module(schema, node) {
            let name = &schema.node(node).name;
            let mut tag = Vec::new();
            Writer::new(&mut tag).start(name).default_namespace(&schema.module_of(node).namespace);

            let tag_start = out.len();
            printer.fill(out, tag_start + 1);
            out.splice(tag_start..=tag_start + name.len(), tag);
        }
        printer
    }
}

impl UpdatePrinter for PushPrinter {
    fn next(&mut self, steps: &Steps<'_>) -> Result<Option<Vec<u8>>, Stopped> {
        let mut out = Vec::new();
        while out.len() < UPDATE_CHUNK_BYTES {
            if let Some(OpenTree { printer, tail }) = &mut self.open {
                if printer.fill(&mut out, UPDATE_CHUNK_BYTES) == PrintProgress::Done {
                    out.extend(tail.bytes());
                    self.open = None;
                }
            } else if !self.begin_edit(&mut out) {
                break;
            }
        }

        steps.take_count(out.len())?;
        Ok((!out.is_empty()).then_some(out))
    }

    fn restarted(&self) -> Box<dyn UpdatePrinter> {
        Box::new(self.encoding.printer(&self.schema, &self.update, self.edits.clone()))
    }
}

impl TreePrinter {
    pub(super) fn new(encoding: PushEncoding, schema: &Arc<Schema>, root: Container) -> Self {
        let schema = Arc::clone(schema);
        match encoding {
            PushEncoding::Xml => Self::Xml(Printer::new(schema, &Tree { root, ..Tree::default() })),
            PushEncoding::Json => {
                Self::Json(JsonStream::new(schema, None, root, Default::default(), None))
            }
        }
    }

    /// Appends text until `out` has at least `until` bytes, or the tree is complete.
    pub(super) fn fill(&mut self, out: &mut Vec<u8>, until: usize) -> PrintProgress {
        match self {
            Self::Xml(printer) => printer.fill(out, until),
            Self::Json(printer) => printer.fill(out, until),
        }
    }
}
