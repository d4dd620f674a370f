//! Prints the data in the notifications of YANG push.

use super::PushEncoding;
use crate::base::limits::UPDATE_PIECE_BYTES;
use crate::base::steps::{Steps, Stopped};
use crate::management::instances::begins_module;
use crate::push::patch::{PushEdit, edits, value_at};
use crate::push::pieces::UpdatePrinter;
use crate::push::selection::DataUpdate;
use crate::xml::Writer;
use crate::yang::json::stream::JsonStream;
use crate::yang::print::{PrintProgress, Printer};
use crate::yang::schema::Schema;
use crate::yang::tree::{Container, Text, Tree};
use std::sync::Arc;

/// The position in the data of one notification.
pub(crate) struct PushPrinter {
    encoding: PushEncoding,
    schema: Arc<Schema>,
    update: Arc<DataUpdate>,
    /// `None` for a `push-update`.
    edits: Option<Arc<[PushEdit]>>,
    begun_edits: usize,
    /// The tree that is partly printed, and the text after it.
    open: Option<(TreePrinter, &'static str)>,
}

/// Prints the children of a root, as elements or as an object.
pub(super) enum TreePrinter {
    Xml(Printer),
    Json(JsonStream),
}

impl PushEncoding {
    /// Returns a printer for the content of `datastore-contents`.
    pub(crate) fn contents(self, schema: &Arc<Schema>, update: &Arc<DataUpdate>) -> PushPrinter {
        self.printer(schema, update, None)
    }

    /// Returns a printer for the entries of the list `edit`.
    pub(crate) fn changes(
        self,
        schema: &Arc<Schema>,
        update: &Arc<DataUpdate>,
        excluded: &[Text],
        steps: &Steps<'_>,
    ) -> Result<PushPrinter, Stopped> {
        let mut wanted = edits(schema, update, steps)?;
        wanted.retain(|edit| excluded.iter().all(|operation| operation != edit.operation));
        Ok(self.printer(schema, update, Some(wanted.into())))
    }

    fn printer(
        self,
        schema: &Arc<Schema>,
        update: &Arc<DataUpdate>,
        edits: Option<Arc<[PushEdit]>>,
    ) -> PushPrinter {
        let current = update.current.as_ref().unwrap_or(&update.after);
        PushPrinter {
            encoding: self,
            schema: Arc::clone(schema),
            update: Arc::clone(update),
            open: edits
                .is_none()
                .then(|| (TreePrinter::new(self, schema, current.root.clone()), "")),
            edits,
            begun_edits: 0,
        }
    }
}

impl PushPrinter {
    /// Appends the beginning of the next edit, if there is one.
    fn begin_edit(&mut self, out: &mut Vec<u8>) -> Option<()> {
        let edit = self.edits.as_ref()?.get(self.begun_edits)?;
        let encoding = self.encoding;
        let schema = &self.schema;

        self.begun_edits += 1;
        out.extend(encoding.edit_start(schema, self.begun_edits, edit).bytes());
        if matches!(edit.operation, "delete" | "move") {
            out.extend(encoding.either("</edit>", "}").bytes());
            return Some(());
        }

        out.extend(encoding.either("<value>", ",\"value\":").bytes());
        let printer = match value_at(schema, &self.update.after, &edit.target) {
            Some((node, value)) => {
                let mut root = Container::default();
                root.set(node, value);
                let mut printer = TreePrinter::new(encoding, schema, root);

                // The printer omits a namespace that the parent has.
                if encoding == PushEncoding::Xml && !begins_module(schema, node) {
                    let name = &schema.node(node).name;
                    let mut tag = Vec::new();
                    Writer::new(&mut tag)
                        .start(name)
                        .default_namespace(&schema.module_of(node).namespace);

                    let at = out.len();
                    printer.fill(out, at + 1);
                    out.splice(at..=at + name.len(), tag);
                }
                printer
            }
            None => TreePrinter::new(encoding, schema, self.update.after.root.clone()),
        };
        self.open = Some((printer, encoding.either("</value></edit>", "}")));
        Some(())
    }
}

impl UpdatePrinter for PushPrinter {
    fn next(&mut self, steps: &Steps<'_>) -> Result<Option<Vec<u8>>, Stopped> {
        let mut out = Vec::new();
        while out.len() < UPDATE_PIECE_BYTES {
            if let Some((printer, end)) = &mut self.open {
                if printer.fill(&mut out, UPDATE_PIECE_BYTES) == PrintProgress::Done {
                    out.extend(end.bytes());
                    self.open = None;
                }
            } else if self.begin_edit(&mut out).is_none() {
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

    pub(super) fn fill(&mut self, out: &mut Vec<u8>, until: usize) -> PrintProgress {
        match self {
            Self::Xml(printer) => printer.fill(out, until),
            Self::Json(printer) => printer.fill(out, until),
        }
    }
}
