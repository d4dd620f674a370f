//! Fuzzes the files of a mock. The data that it keeps can be read again, without an error.

use super::MockData;
use quorate_model::datastore::testing::schema;
use quorate_model::fuzz::{Chance, FuzzTarget, run};

const CORPUS: [&str; 2] = [
    "<data><c xmlns='urn:t'><x>a</x><ll>3</ll><u><k>z</k></u><u><v>1</v></u><any><b/></any></c></data>",
    r#"{"t:q":{"l":[{"k":"b","in":{"a":"1"},"l2":[{"k2":2,"k1":"x"}]},{"k":"a","v":1.5}]},"top":""}"#,
];
const TOKENS: [&str; 10] = ["{", "}", "[", "]", "\"", "[null]", "<x>", "</x>", "<k/>", "\n"];

fn check(input: &[u8], _: &mut Chance) -> bool {
    let schema = schema();
    let configuration = |text: &str| {
        drop(super::replies::failure(text));
        let (data, errors) = MockData::parse(&schema, "f", text).ok()?;
        Some((data.configuration.to_json(&schema), errors))
    };
    let Some((first, _)) = str::from_utf8(input).ok().and_then(configuration) else { return false };

    assert_eq!(configuration(&first.to_string()), Some((first, Vec::new())));
    true
}

#[test]
#[ignore = "slow"]
fn mock() {
    let corpus = CORPUS.map(|text| text.as_bytes().to_vec()).to_vec();
    run(&FuzzTarget { name: "mock", corpus, tokens: &TOKENS, cpu_ms_max: 2_000, check: &check });
}
