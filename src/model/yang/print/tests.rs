use super::{PrintProgress, Printer};
use crate::yang::libyang::compile_for_test;
use crate::yang::tree::{Seed, Tree};

/// A reply is sent in chunks, so that a large one does not take much memory.
#[test]
fn long_lists_are_written_in_chunks_of_the_requested_length() {
    const LENGTH: usize = 1000;
    let schema = compile_for_test(&[(
        "p",
        "module p { namespace urn:p; prefix p; leaf-list item { type uint32; } \
         list entry { key k; leaf k { type uint32; } } }",
    )]);
    for (before, after) in [("<item>", "</item>"), ("<entry><k>", "</k></entry>")] {
        let content: String = (10_000..12_000).map(|k| format!("{before}{k}{after}")).collect();
        let text = format!("<data xmlns=\"urn:p\">{content}</data>");
        let edit = crate::document::read_document(text.as_bytes(), &schema).unwrap();
        let tree: Tree = crate::datastore::apply::tree_of(&schema, Seed(1), &edit).unwrap();
        let mut printer = Printer::new(schema.clone(), &tree);
        let mut chunks = 0;
        loop {
            let mut chunk = Vec::new();
            let progress = printer.fill(&mut chunk, LENGTH);
            assert!(chunk.len() < LENGTH + 100, "{}", chunk.len());
            chunks += 1;
            if progress == PrintProgress::Done {
                break;
            }
            assert!(chunk.len() >= LENGTH, "{}", chunk.len());
        }
        assert!(chunks > 2000 * 20 / LENGTH);
    }
}
