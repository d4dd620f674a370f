//! Finds code that decides by searching the text of an error message.

/// The names under which code has a message.
const MESSAGES: &[&str] = &["message", "message()", "reason", "why", "cause", "error.to_string()"];

const SEARCHES: &[&str] = &[
    ".contains(",
    ".starts_with(",
    ".ends_with(",
    ".find(",
    ".strip_prefix(",
    ".strip_suffix(",
    ".split_once(",
    ".rsplit_once(",
    ".replace(",
    ".replacen(",
];

/// The files or folders that may search a message, each with its reason.
pub(crate) const SEARCHERS: &[(&str, &str)] = &[
    ("src/model/yang/libyang/", "the messages are those of libyang"),
    ("src/model/yang/types/mod.rs", "the message is that of libyang"),
    ("src/model/yang/json/mod.rs", "the message is that of serde_json"),
    ("src/model/document/json.rs", "the message is that of serde_json"),
    ("src/model/document/xml.rs", "the message is that of quick-xml"),
    ("src/model/state/alarms/members.rs", "released members send only these sentences"),
    (
        "src/protocols/shell/grammar/names.rs",
        "a leader of any release words the advice for NETCONF",
    ),
    ("src/protocols/gnmi/set.rs", "a status of tonic has the path only in its message"),
    ("src/cluster/sim/", "the simulator checks replies, as a test does"),
    ("src/cli/mock/device.rs", "the application protocol has the path only in the message"),
];

/// Returns whether a line of code searches a message, or compares it.
pub(crate) fn searches_message(line: &str) -> bool {
    let follows_message = |(at, _): (usize, &str)| {
        let before = &line[..at];
        let name = MESSAGES.iter().find_map(|name| before.strip_suffix(name));
        name.is_some_and(|rest| !rest.ends_with(|it: char| it.is_alphanumeric() || it == '_'))
    };
    line.contains(".message == ")
        || SEARCHES.iter().any(|search| line.match_indices(search).any(follows_message))
}

#[test]
fn searches_are_recognised() {
    assert!(searches_message("if error.message.starts_with(X) {"));
    assert!(searches_message("error.to_string().replace(A, B)"));
    assert!(!searches_message("because.contains(X) && line.contains(&message)"));
}
