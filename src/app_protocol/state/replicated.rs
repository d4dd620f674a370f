//! The form in which members pass on the replicated state of an application (PROTOCOL E3). It contains
//! names, because members can have other numbers for the schema nodes of state.

use crate::limits::COPY_BYTES_MAX;
use quorate_model::base::limits::GROWTH_BYTES_PER_LOOK;
use quorate_model::base::memory::growth;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::keyed_path::KeyedPath;
use quorate_model::state::operational::device::DeviceMarks;
use quorate_model::state::operational::invalid_values::invalid_paths;
use quorate_model::yang::json::parse::JsonParser;
use quorate_model::yang::json::print::object_text;
use quorate_model::yang::origin::DeviceMark;
use quorate_model::yang::path_text::parse_schema_path;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{Container, Key, KeyPath, Seed, Tree, TreeDecoder, encode_tree};

/// The bytes of a copy that are decoded between two looks at the memory.
const DECODED_AT_ONCE: usize = 32 << 10;

/// The place of an invalid value: the path of its node, and the key of each step. A copy has it as
/// JSON among its paths, where a member that does not know this form skips it.
type InvalidPlace = (String, Vec<Option<Vec<u8>>>);

/// Encodes a tree with the paths at which its application pushes, and with its invalid values.
///
/// # Errors
/// The result is too long.
pub(crate) fn encode_copy(
    schema: &Schema,
    paths: &[KeyedPath],
    tree: &Tree,
    marks: &DeviceMarks,
) -> Result<Vec<u8>, RequestError> {
    let mut paths = Vec::from_iter(paths.iter().map(|path| schema.path_names(path.node)));
    for KeyPath(steps) in invalid_paths(marks) {
        let names = steps.last().map(|(node, _)| schema.path_names(*node)).unwrap_or_default();
        let keys = steps.iter().map(|(_, key)| key.clone().map(Vec::from));
        let place: InvalidPlace = (names, keys.collect());
        paths.push(serde_json::json!(place).to_string());
    }

    // Postcard fails only for data without a known length.
    let mut bytes = postcard::to_vec(&paths).unwrap_or_default();
    encode_tree(tree, schema, &mut |chunk| bytes.extend_from_slice(chunk));
    if bytes.len() > COPY_BYTES_MAX {
        let limit = COPY_BYTES_MAX >> 20;
        let message =
            format!("the replicated state of this application would take more than {limit} MiB");
        return Err(RequestError::new(ErrorType::Application, ErrorTag::ResourceDenied, message));
    }
    Ok(bytes)
}

/// Returns the nodes at which a copy has data, as far as the schema has them. It does not read the data.
pub(crate) fn nodes_of_copy(schema: &Schema, bytes: &[u8]) -> Vec<NodeId> {
    let paths: Vec<&str> = postcard::from_bytes(bytes).unwrap_or_default();
    paths.into_iter().filter_map(|path| parse_schema_path(schema, path)?.pop()).collect()
}

/// Returns the marks of the invalid values of a copy, as far as the schema has their nodes.
pub(crate) fn marks_of_copy(schema: &Schema, bytes: &[u8]) -> DeviceMarks {
    let paths: Vec<&str> = postcard::from_bytes(bytes).unwrap_or_default();
    let mark = |text: &str| {
        let (names, keys): InvalidPlace = serde_json::from_str(text).ok()?;
        let keys = keys.into_iter().map(|key| key.map(Key::from));
        let steps = parse_schema_path(schema, &names)?.into_iter().zip(keys);
        Some((KeyPath(steps.collect()), DeviceMark::Invalid))
    };
    paths.into_iter().filter_map(mark).collect()
}

/// Returns the data of a copy.
///
/// # Errors
/// They do not fit the schema or the memory.
pub(crate) fn decode_copy(schema: &Schema, seed: Seed, bytes: &[u8]) -> Result<Container, String> {
    let (_, tree) =
        postcard::take_from_bytes::<Vec<&str>>(bytes).map_err(|error| error.to_string())?;
    let mut decoder = TreeDecoder::new(schema, seed);
    for chunk in tree.chunks(DECODED_AT_ONCE) {
        growth::take(GROWTH_BYTES_PER_LOOK).map_err(|error| error.to_string())?;
        decoder.push(chunk).map_err(|error| error.to_string())?;
    }
    decoder.finish().map(|tree| tree.root).map_err(|error| error.to_string())
}

/// Returns a copy for the models `to`, without the nodes and values that these do not permit.
///
/// # Errors
/// The copy does not fit the models `from`.
pub(crate) fn refitted_copy(from: &Schema, to: &Schema, bytes: &[u8]) -> Result<Vec<u8>, String> {
    let seed = Seed::default();
    let text = object_text(from, None, decode_copy(from, seed, bytes)?.as_ref());
    let root = JsonParser::fitting_state(to, &text).map_err(|error| error.message)?;

    let nodes = nodes_of_copy(to, bytes);
    let paths: Vec<_> = nodes.into_iter().map(|node| KeyedPath::for_node(to, node)).collect();
    let marks = marks_of_copy(to, bytes);
    encode_copy(to, &paths, &Tree { root, seed }, &marks).map_err(|error| error.message)
}

#[cfg(test)]
mod fuzz {
    use super::{
        DeviceMark, DeviceMarks, Key, KeyPath, KeyedPath, Seed, Tree, decode_copy, encode_copy,
        marks_of_copy, nodes_of_copy,
    };
    use quorate_model::fuzz::{Chance, FuzzTarget, run};
    use quorate_model::yang::build::ParsedContent;
    use quorate_model::yang::json::parse::JsonParser;
    use quorate_model::yang::libyang::compile_for_test;

    const MODULE: &str = "module m { yang-version 1.1; namespace m; prefix m; container c { config false; \
        leaf-list sample { type uint8; } list event { leaf text { type string; } } \
        list lease { key k; leaf k { type uint8; } leaf client { type string; } } } }";
    const STATE: &str =
        r#"{"sample":[3,3],"event":[{"text":"a"},{}],"lease":[{"k":2,"client":"b"},{"k":1}]}"#;

    #[test]
    #[ignore = "slow"]
    fn copy() {
        let schema = &*compile_for_test(&[("m", MODULE)]);
        let (mut tree, top) = (Tree::empty(Seed(1)), schema.top[0]);
        let parser = JsonParser::new(schema, tree.seed, ParsedContent::State);
        tree.root.set(top, parser.value(top, STATE).unwrap().unwrap());
        let lease = schema.children(Some(top))[2];
        let client = schema.children(Some(lease))[1];
        let path = KeyPath(vec![(top, None), (lease, Some(Key::from(vec![1]))), (client, None)]);
        let marks = DeviceMarks::unit(path, DeviceMark::Invalid);
        let paths = [KeyedPath::for_node(schema, top)];
        let bytes = encode_copy(schema, &paths, &tree, &marks).unwrap();
        assert_eq!(marks_of_copy(schema, &bytes), marks);
        assert_eq!(nodes_of_copy(schema, &bytes), [top]);
        assert_eq!(decode_copy(schema, tree.seed, &bytes), Ok(tree.root));
        let check = |input: &[u8], _: &mut Chance| {
            let nodes = nodes_of_copy(schema, input);
            drop(marks_of_copy(schema, input));
            decode_copy(schema, Seed(2), input).is_ok() && !nodes.is_empty()
        };
        let tokens = ["/m:c", "lease", "\0", "\u{7f}"];
        run(&FuzzTarget {
            name: "copy",
            corpus: vec![bytes],
            tokens: &tokens,
            cpu_ms_max: 2_000,
            check: &check,
        });
    }
}
