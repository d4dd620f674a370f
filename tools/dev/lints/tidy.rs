//! Checks rules of this repository that the compiler does not know: dependencies between modules,
//! words that some modules must not use, the length of files, and citations.
//!
//! A *module* is a top-level module of one of the crates in `src`. `MODULES` is the complete list of
//! their dependencies; `src/ARCHITECTURE.md` gives the reasons. A violation fails the test, with
//! file and line.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::string_slice,
    reason = "a test may panic"
)]

#[path = "tidy/citations.rs"]
mod citations;
#[path = "tidy/messages.rs"]
mod messages;
#[path = "tidy/modules.rs"]
mod modules;
#[path = "tidy/retired.rs"]
mod retired;
#[path = "tidy/scanner.rs"]
mod scanner;

use citations::{cited_documents, cited_labels, defined_labels};
use messages::{SEARCHERS, searches_message};
use modules::{COMMON, CRATES, Kind, MODULES, Module, SESSION_FILES};
use retired::retired_word;
use scanner::{blank, code_and_comments};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// The roles of the agent. The files of a role name neither another role nor `Agent`.
const ROLES: &[&str] = &["leader", "member", "session"];

/// The modules in `src/frontend`. A module with the same name belongs to that front end.
const FRONT_ENDS: &[&str] = &["application", "attend", "http", "monitor", "netconf", "shell"];

/// The ways to the agent and to its data that have no access control.
const UNCHECKED_WAYS: &[&str] = &["AgentHandle", "SessionEvent", "View", "Input"];

/// Dependencies of single files that are not in the table, each with its reason.
const EXCEPTIONS: &[(&str, &str, &str)] = &[];

/// Words that a pure module must not use, because it receives time, random numbers and bytes as
/// arguments.
const SHELL_WORDS: &[&str] = &[
    "tokio",
    "russh::client",
    "russh::server",
    "rustix",
    "Instant",
    "SystemTime",
    "HashMap",
    "HashSet",
    "RandomState",
    "std::fs",
    "std::net",
    "std::thread",
    "std::process",
    "std::env",
    "std::os",
    "rand",
    "async",
    "println",
    "eprintln",
];

/// Files of pure modules that may use such a word, each with its reason.
const WORD_EXCEPTIONS: &[(&str, &str, &str)] = &[(
    "src/model/yang/libyang/catalog.rs",
    "std::fs",
    "models are read once, before the agent exists, and libyang requests imports in a callback",
)];

/// Words that only some files may use, with these files.
const OWNED_WORDS: &[(&str, &[&str])] = &[
    ("yang2", &["src/model/yang/libyang.rs", "src/model/yang/libyang/"]),
    ("libyang2_sys", &["src/model/yang/libyang.rs", "src/model/yang/libyang/"]),
    (
        "unsafe",
        &[
            "src/model/yang/libyang.rs",
            "src/model/yang/libyang/",
            "src/bin/quorate-pam/libpam.rs",
            "src/bin/quorate-pam/unix_group.rs",
            "src/runtime/memory/allocator.rs",
            "src/runtime/libyang_plugins.rs",
        ],
    ),
    ("::raft", &["src/cluster/raft/"]),
    ("quick_xml", &["src/model/xml/"]),
    // The configuration checks the keys of users when it is read.
    (
        "russh",
        &["src/transport/", "src/credentials/", "src/service/auth/", "src/daemon/configuration/"],
    ),
    ("rustls", &["src/peer/", "src/transport/", "src/credentials/", "src/service/auth/"]),
    ("tokio_rustls", &["src/peer/", "src/transport/"]),
    ("rcgen", &["src/credentials/", "src/peer/", "src/transport/"]),
];

/// The document that defines the labels in comments.
const PROTOCOL: &str = "src/cluster/replication/PROTOCOL.md";

/// Names of documents that are not in the repository, if they do not look like file names.
const FOREIGN_DOCUMENTS: &[&str] = &["DESIGN"];

/// The attributes of items that only tests have.
const TEST_MARKS: &[&str] = &["#[cfg(test)]", "#[cfg(all(test"];

/// The attribute of items that the tests of other crates have, too.
const FIXTURE_MARK: &str = "#[cfg(any(test, feature = \"testing\"))]";

/// Words that mark unfinished work.
const UNFINISHED: &[&str] = &["TODO", "FIXME", "XXX", "todo!", "unimplemented!"];

const LINES_MAX: usize = 600;
const LINES_WITH_TESTS_MAX: usize = 800;
const COLUMNS_MAX: usize = 160;

/// Files that may be longer, each with its reason.
const LONG_FILES: &[(&str, &str)] = &[];

/// The lines of a source file.
struct Source {
    /// The path from the root of the repository, with `/`.
    path: String,
    /// The unchanged lines.
    raw: Vec<String>,
    /// The lines without comments and without the content of strings.
    code: Vec<String>,
    /// For each line, true if it belongs to a test.
    test: Vec<bool>,
}

#[test]
fn modules_depend_only_on_the_modules_in_the_table() {
    let mut faults = Vec::new();
    for source in sources("src") {
        let Some(module) = module_of(&source.path) else { continue };
        for (number, line) in source.shipped_lines() {
            for named in modules_named(line) {
                let known = MODULES.iter().any(|module| module.name == named);
                let own = named == module.name || COMMON.contains(&named.as_str());
                let is_permitted = module.dependencies.contains(&named.as_str());
                if known && !own && !is_permitted && !excepted(EXCEPTIONS, &source.path, &named) {
                    faults.push(format!(
                        "{}:{number}: {} must not use {named}",
                        source.path, module.name
                    ));
                }
            }
        }
    }
    check_no_faults(&faults);
}

#[test]
fn a_role_of_the_agent_knows_no_other_role() {
    let mut faults = Vec::new();
    for role in ROLES {
        let others = ROLES.iter().filter(|other| *other != role);
        let names = others.chain(&["Agent"]);
        let paths = names.flat_map(|name| [format!("agent::{name}"), format!("super::{name}")]);
        let words: Vec<String> = paths.chain(["impl Agent".to_owned()]).collect();

        for source in sources(&format!("src/cluster/agent/{role}")) {
            for (number, line) in source.shipped_lines() {
                for word in words.iter().filter(|word| contains_word(line, word)) {
                    faults.push(format!("{}:{number}: {role} must not use {word}", source.path));
                }
            }
        }
    }
    check_no_faults(&faults);
}

#[test]
fn front_ends_use_the_session_and_no_other_front_end() {
    let mut faults = Vec::new();
    let all = sources("src/frontend").into_iter().chain(sources("src/transport"));
    for source in all.filter(|source| source.path != "src/frontend/mod.rs") {
        let is_other = |name: &&&str| !source.path.starts_with(&format!("src/frontend/{name}"));
        let paths = |name| {
            ["crate", "quorate_model", "quorate_protocols", "frontend", "super"]
                .map(|above| format!("{above}::{name}"))
        };
        let others = FRONT_ENDS.iter().filter(is_other).flat_map(paths);
        for word in others.chain(UNCHECKED_WAYS.iter().map(ToString::to_string)) {
            for (number, _) in source.shipped_lines().filter(|(_, line)| contains_word(line, &word))
            {
                faults.push(format!("{}:{number}: must not use {word}", source.path));
            }
        }
    }
    check_no_faults(&faults);
}

#[test]
fn only_the_listed_files_extend_the_session() {
    let extends =
        |source: &Source| source.lines().any(|(_, line)| line.starts_with("impl ClientSession"));
    let found: BTreeSet<_> =
        sources("src").into_iter().filter(extends).map(|source| source.path).collect();
    let listed: BTreeSet<_> =
        SESSION_FILES.iter().map(|name| format!("src/service/{name}")).collect();

    let faults =
        found.symmetric_difference(&listed).map(|path| format!("{path}:1: see SESSION_FILES"));
    check_no_faults(&Vec::from_iter(faults));
}

#[test]
fn every_module_is_in_the_table() {
    let mut faults = Vec::new();
    for source in sources("src") {
        let name = top_name(&source.path);
        let is_root = ["build", "lib", "main"].contains(&name);
        if !is_root && !MODULES.iter().any(|module| module.name == name) {
            faults.push(format!("{}:1: {name} is not in the table of modules", source.path));
        }
    }
    check_no_faults(&faults);
}

#[test]
fn pure_modules_do_no_io() {
    let mut faults = Vec::new();
    for source in sources("src") {
        if module_of(&source.path).is_none_or(|module| module.kind == Kind::Shell) {
            continue;
        }
        for (number, line) in source.shipped_lines() {
            for word in SHELL_WORDS {
                if contains_word(line, word) && !excepted(WORD_EXCEPTIONS, &source.path, word) {
                    faults.push(format!(
                        "{}:{number}: a pure module must not use {word}",
                        source.path
                    ));
                }
            }
        }
    }
    check_no_faults(&faults);
}

#[test]
fn restricted_words_are_only_in_their_files() {
    let mut faults = Vec::new();
    for source in sources("src") {
        for (number, line) in source.lines() {
            for (word, owners) in OWNED_WORDS {
                let owned = owners.iter().any(|owner| source.path.starts_with(owner));
                if contains_word(line, word) && !owned && !contains_word(line, "unsafe_code") {
                    faults
                        .push(format!("{}:{number}: only {owners:?} may use {word}", source.path));
                }
            }
        }
    }
    check_no_faults(&faults);
}

#[test]
fn names_have_no_retired_word() {
    let mut faults = Vec::new();
    for source in sources("src") {
        for (number, line) in source.lines() {
            if let Some((word, ordinary)) = retired_word(line) {
                faults.push(format!("{}:{number}: say {ordinary}, not {word}", source.path));
            }
        }
    }
    check_no_faults(&faults);
}

#[test]
fn no_work_is_marked_as_unfinished() {
    let mut faults = Vec::new();
    for directory in ["src", "netconf-tests", "tools"] {
        for source in sources(directory) {
            if source.path == "tools/dev/lints/tidy.rs" {
                continue;
            }
            for (number, line) in source.raw.iter().enumerate() {
                for word in UNFINISHED {
                    if contains_word(line, word) {
                        faults.push(format!("{}:{}: {word}", source.path, number + 1));
                    }
                }
            }
        }
    }
    check_no_faults(&faults);
}

#[test]
fn files_and_lines_are_not_too_long() {
    let mut faults = Vec::new();
    for directory in ["src", "netconf-tests", "tools"] {
        for source in sources(directory) {
            if LONG_FILES.iter().any(|(path, _)| *path == source.path) {
                continue;
            }
            let all = source.raw.len();
            let tests = source.test.iter().filter(|test| **test).count();
            let black_box = directory != "src";
            if all > LINES_WITH_TESTS_MAX || (!black_box && all - tests > LINES_MAX) {
                faults.push(format!("{}:{all}: {} lines, {tests} of them tests", source.path, all));
            }
            for (number, line) in source.raw.iter().enumerate() {
                if line.chars().count() > COLUMNS_MAX {
                    faults.push(format!(
                        "{}:{}: the line is longer than {COLUMNS_MAX} columns",
                        source.path,
                        number + 1
                    ));
                }
            }
        }
    }
    check_no_faults(&faults);
}

/// Other code must use the methods of a role.
#[test]
fn the_fields_of_a_role_are_private() {
    for role in ROLES {
        let text = fs::read_to_string(root().join(format!("src/cluster/agent/{role}/mod.rs")))
            .expect("a role");
        let (_, rest) = text.split_once("Role {\n").expect("the struct of the role");
        let mut fields = rest.lines().take_while(|line| *line != "}");
        let public = fields.find(|line| contains_word(line, "pub"));
        assert_eq!(public, None, "in the role {role}");
    }
}

/// Otherwise, a new tuning value could have an effect on some members before the others have it.
#[test]
fn the_replicated_state_depends_on_no_tuning_value() {
    let mut faults = Vec::new();
    for source in sources("src/cluster/replication") {
        for (number, _) in source.shipped_lines().filter(|(_, line)| {
            line.contains("base::limits")
                || line.contains("crate::limits") && !line.ends_with("::LOW_LIMITS;")
        }) {
            faults.push(format!("{}:{number}: use replication/limits.rs instead", source.path));
        }
    }
    check_no_faults(&faults);
}

/// The bill of materials says that the vulnerabilities of these parsers cannot be reached.
#[test]
fn only_tests_call_the_data_parsers_of_libyang() {
    let parsers = ["lyd_parse", "ly_ctx_new_yl", "yang2::data", "DataTree", "from_yang_library"];
    let mut faults = Vec::new();
    for source in sources("src") {
        for (number, line) in source.shipped_lines() {
            if parsers.iter().any(|name| line.contains(name)) {
                faults.push(format!("{}:{number}: parse data with our own code", source.path));
            }
        }
    }
    check_no_faults(&faults);
}

/// Otherwise, the target of a log line would begin with the name of the crate.
#[test]
fn the_cluster_states_the_target_of_each_log_line() {
    let mut faults = Vec::new();
    for source in sources("src/cluster") {
        for (number, line) in source.shipped_lines() {
            let logs = line.contains("tracing::") && !line.contains("tracing::field");
            let mut call = source.code.iter().skip(number - 1).take(2);
            if logs && !call.any(|line| line.contains("target:")) {
                faults.push(format!("{}:{number}: use crate::logging instead", source.path));
            }
        }
    }
    check_no_faults(&faults);
}

/// Otherwise, a better wording would change what the agent does. Use an `AppTag` or a `Cause`.
#[test]
fn no_decision_depends_on_the_words_of_our_messages() {
    let (mut faults, mut unused) = (Vec::new(), SEARCHERS.to_vec());
    for source in sources("src") {
        for (number, _) in source.shipped_lines().filter(|(_, line)| searches_message(line)) {
            unused.retain(|(path, _)| !source.path.starts_with(path));
            if !SEARCHERS.iter().any(|(path, _)| source.path.starts_with(path)) {
                faults.push(format!("{}:{number}: searches a message", source.path));
            }
        }
    }

    faults.extend(unused.iter().map(|(path, _)| format!("{path}:1: needs no exception any more")));
    check_no_faults(&faults);
}

#[test]
fn every_exception_is_used() {
    let all = sources("src");
    let mut faults = Vec::new();
    for (path, word, reason) in EXCEPTIONS.iter().chain(WORD_EXCEPTIONS) {
        let used = all
            .iter()
            .find(|source| source.path == *path)
            .is_some_and(|source| source.shipped_lines().any(|(_, line)| line.contains(word)));
        if !used {
            faults.push(format!(
                "{path}:1: the exception for {word} is not used any more ({reason})"
            ));
        }
    }
    for (path, reason) in LONG_FILES {
        if !all.iter().any(|source| source.path == *path && source.raw.len() > LINES_MAX) {
            faults.push(format!(
                "{path}:1: the exception for long files is not used any more ({reason})"
            ));
        }
    }
    check_no_faults(&faults);
}

#[test]
fn comments_cite_only_existing_documents_and_labels() {
    let all = prose(&["src", "netconf-tests", "tools", "conf", "Cargo.toml", "README.md"]);
    let documents: BTreeSet<&str> =
        all.iter().filter_map(|(path, _)| path.rsplit('/').next()).collect();
    let (_, protocol) = all.iter().find(|(path, _)| path == PROTOCOL).expect("the protocol");
    let labels = defined_labels(protocol);
    let mut faults = Vec::new();
    for (path, text) in &all {
        let mut fault = |at: usize, what: &str| {
            let number = text[..at].matches('\n').count() + 1;
            faults.push(format!("{path}:{number}: cites {what}"));
        };
        for (at, label) in cited_labels(text, &labels) {
            if label.is_empty() {
                fault(at, &format!("{PROTOCOL} without a label"));
            } else if !labels.contains(&label) {
                fault(at, &format!("{label}, which {PROTOCOL} does not define"));
            }
        }
        for (at, name) in cited_documents(text) {
            if !documents.contains(name) {
                fault(at, &format!("{name}, which is not in the repository"));
            }
        }
    }
    check_no_faults(&faults);
}

#[track_caller]
fn check_no_faults(faults: &[String]) {
    assert!(faults.is_empty(), "{} faults:\n{}", faults.len(), faults.join("\n"));
}

fn excepted(exceptions: &[(&str, &str, &str)], path: &str, word: &str) -> bool {
    exceptions.iter().any(|(file, allowed, _)| *file == path && *allowed == word)
}

/// Returns the name of the top-level module of a file, or that of a file such as `lib.rs`.
fn top_name(path: &str) -> &str {
    let mut names = path.split('/').skip(1);
    let name = names.find(|name| !CRATES.contains(name)).expect("a file in src");
    name.trim_end_matches(".rs")
}

/// Returns the module of a file. `lib.rs` and `main.rs` belong to no module.
fn module_of(path: &str) -> Option<&'static Module> {
    MODULES.iter().find(|module| module.name == top_name(path))
}

/// Returns the names that follow one of our crates in a line, also in groups.
fn modules_named(line: &str) -> Vec<String> {
    let line = as_one_crate(line);
    let mut named = Vec::new();
    for (at, _) in line.match_indices("crate::") {
        let before = line[..at].chars().next_back();
        if before.is_some_and(|c| c.is_alphanumeric() || c == '_') {
            continue;
        }
        let rest = &line[at + "crate::".len()..];
        match rest.strip_prefix('{') {
            Some(group) => {
                let mut depth = 0;
                let mut name = String::new();
                for c in group.chars() {
                    match c {
                        '{' => depth += 1,
                        '}' if depth == 0 => break,
                        '}' => depth -= 1,
                        ',' if depth == 0 => named.push(std::mem::take(&mut name)),
                        c if depth == 0 => name.push(c),
                        _ => {}
                    }
                }
                named.push(name);
            }
            None => named.push(rest.to_owned()),
        }
    }
    named.iter().map(|path| first_name(path.trim())).filter(|name| !name.is_empty()).collect()
}

/// Replaces the names of our crates with `crate`.
fn as_one_crate(line: &str) -> String {
    if !line.contains("quorate_") {
        return line.to_owned();
    }
    CRATES
        .iter()
        .fold(line.to_owned(), |line, name| line.replace(&format!("quorate_{name}::"), "crate::"))
}

fn first_name(path: &str) -> String {
    path.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect()
}

/// Returns whether a line contains a word. A part of a longer word does not count.
fn contains_word(line: &str, word: &str) -> bool {
    places(line, word).next().is_some()
}

/// Returns the positions of a word in a text. Parts of longer words do not count.
fn places<'a>(line: &'a str, word: &'a str) -> impl Iterator<Item = usize> + 'a {
    let found = line.match_indices(word).map(|(at, _)| at);
    found.filter(move |at| {
        let at = *at;
        let part = |c: char| c.is_alphanumeric() || c == '_';
        let before = line[..at].chars().next_back();
        let after = line[at + word.len()..].chars().next();
        let begins = !word.starts_with(part) || before.is_none_or(|c| !part(c));
        let ends = !word.ends_with(part) || after.is_none_or(|c| !part(c));
        // `::raft` is the crate, and `crate::raft` is the module.
        let path = word.starts_with("::") && before.is_some_and(part);
        begins && ends && !path
    })
}

impl Source {
    fn read(root: &Path, file: &Path) -> Self {
        let text = fs::read_to_string(file).expect("a source file");
        let text = text.replace(FIXTURE_MARK, "#[cfg(test)]");
        let path = file.strip_prefix(root).expect("below the root");
        let path = path.to_str().expect("UTF-8").replace('\\', "/");
        let raw: Vec<String> = text.lines().map(str::to_owned).collect();
        let mut code: Vec<String> = blank(&text).lines().map(str::to_owned).collect();
        code.resize(raw.len(), String::new());
        let test = test_lines(&code);
        Self { path, raw, code, test }
    }

    /// Returns the lines of code with their numbers.
    fn lines(&self) -> impl Iterator<Item = (usize, &str)> {
        self.code.iter().enumerate().map(|(at, line)| (at + 1, line.as_str()))
    }

    /// Returns the lines of code that are not tests, with their numbers.
    fn shipped_lines(&self) -> impl Iterator<Item = (usize, &str)> {
        self.lines().filter(|(number, _)| !self.test[number - 1])
    }
}

/// Marks the files of modules that are declared under `#[cfg(test)]`, and the files of their
/// submodules.
fn mark_test_files(sources: &mut [Source]) {
    let mut test_modules = Vec::new();
    for source in sources.iter() {
        let directory =
            match source.path.strip_suffix("/mod.rs").or(source.path.strip_suffix("/lib.rs")) {
                Some(directory) => directory.to_owned(),
                None => source.path.trim_end_matches(".rs").to_owned(),
            };
        for (number, line) in source.lines().filter(|(number, _)| source.test[number - 1]) {
            let declared = line.trim().trim_end_matches(';').rsplit_once("mod ");
            let named_by_path = number > 1 && source.raw[number - 2].contains("#[path");
            if let Some((_, name)) = declared.filter(|_| line.contains(';') && !named_by_path) {
                test_modules.push(format!("{directory}/{name}.rs"));
                test_modules.push(format!("{directory}/{name}/"));
            }
        }
    }
    for source in sources {
        if test_modules.iter().any(|module| source.path.starts_with(module)) {
            source.test.fill(true);
        }
    }
}

/// Returns for each line whether it belongs to an item under `#[cfg(test)]`.
fn test_lines(code: &[String]) -> Vec<bool> {
    let mut test = vec![false; code.len()];
    let mut at = 0;
    while at < code.len() {
        if !TEST_MARKS.iter().any(|mark| code[at].contains(mark)) {
            at += 1;
            continue;
        }
        let mut depth = 0;
        loop {
            test[at] = true;
            let line = &code[at];
            depth += line.matches('{').count();
            depth -= line.matches('}').count();
            let attribute = line.trim_start().starts_with("#[") && !line.contains(" mod ");
            let is_field = line.ends_with(',') && code[at - 1].contains("#[cfg(test)]");
            let over = depth == 0 && !attribute && (is_field || line.contains(['}', ';']));
            at += 1;
            if over || at == code.len() {
                break;
            }
        }
    }
    test
}

/// Returns the root of the repository.
fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(3).expect("tools/dev/lints")
}

/// Returns all Rust files below a directory of the repository, in order.
fn sources(directory: &str) -> Vec<Source> {
    let root = root();
    let is_rust = |file: &PathBuf| file.extension().is_some_and(|extension| extension == "rs");
    let files = files(&[directory]).into_iter().filter(is_rust);
    let mut sources: Vec<Source> = files.map(|file| Source::read(root, &file)).collect();
    mark_test_files(&mut sources);
    sources
}

/// Returns the comments of all Rust files and the complete text of all other files at these places
/// of the repository, with their paths.
fn prose(places: &[&str]) -> Vec<(String, String)> {
    let root = root();
    let read = |file: PathBuf| {
        // A file that is not UTF-8 is not a text, and cites nothing.
        let text = fs::read_to_string(&file).ok()?;
        let path = file.strip_prefix(root).expect("below the root").to_str().expect("UTF-8");
        let is_rust = path.ends_with(".rs");
        Some((path.to_owned(), if is_rust { code_and_comments(&text).1 } else { text }))
    };
    files(places).into_iter().filter_map(read).collect()
}

/// Returns all files at these places of the repository, in order.
fn files(places: &[&str]) -> BTreeSet<PathBuf> {
    let root = root();
    let mut files = BTreeSet::new();
    let mut open: Vec<PathBuf> = places.iter().map(|place| root.join(place)).collect();
    while let Some(path) = open.pop() {
        let fuzz_build = path.ends_with("target");
        if !path.is_dir() {
            files.insert(path);
        } else if !fuzz_build {
            let entries = fs::read_dir(&path).expect("a directory");
            open.extend(entries.map(|entry| entry.expect("an entry").path()));
        }
    }
    files
}

#[test]
fn the_scanner_separates_code_from_text() {
    let text = "let a = \"crate::io\"; // crate::io\nlet b = 'x'; crate::base::X;\nlet c: &'a str = r#\"tokio\"#;";
    let code = blank(text);
    assert!(!code.contains("io"), "{code}");
    assert!(code.contains("crate::base::X") && code.contains("&'a str"), "{code}");
    assert_eq!(modules_named("use quorate_cluster::raft::Role;"), ["raft"]);
    assert_eq!(modules_named("use crate::{base::ids, yang::{tree, path}};"), ["base", "yang"]);
    assert!(
        contains_word("use ::raft::Config;", "::raft")
            && !contains_word("crate::raft::Node", "::raft")
    );
    assert!(contains_word("HashMap::new()", "HashMap") && !contains_word("MyHashMap", "HashMap"));
}

#[test]
fn the_scanner_finds_citations() {
    let known = defined_labels(
        "### L1. One\n**F2. Two.**\n| M3 | |\n### ACK. Four\n### Terms\n### The way\n**Not implemented**",
    );
    assert_eq!(
        known.iter().map(String::as_str).collect::<Vec<_>>(),
        ["ACK", "F2", "L1", "M3", "Terms"]
    );
    let check = |text: &str, expected: &[&str]| {
        let cited = cited_labels(text, &known);
        assert_eq!(
            cited.iter().map(|(_, label)| label.as_str()).collect::<Vec<_>>(),
            expected,
            "{text}"
        );
    };
    check("(PROTOCOL L1,\n//! F2 to F5, ACK): one L9", &["L1", "F2", "F3", "F4", "F5", "ACK"]);
    check("as PROTOCOL A1 says (K2), (RFC 6241, 8.4) and (M3 or not)", &["A1", "K2"]);
    check("PEER_PROTOCOL, PROTOCOL.md, PROTOCOL, Terms, PROTOCOL section 4", &["Terms", ""]);
    let documents: Vec<&str> = cited_documents("`src/A.md`, b-c.md5, DESIGN 7, REDESIGN")
        .iter()
        .map(|(_, name)| *name)
        .collect();
    assert_eq!(documents, ["A.md", "DESIGN"]);
    let (_, comments) = code_and_comments("let a = \"x.md\"; // one\n/* two\n */ let b;\n");
    assert_eq!(comments, "// one\n/* two\n */\n");
}

#[test]
fn the_scanner_separates_tests_from_other_code() {
    let code = "fn a() {}\n#[cfg(test)]\nmod tests {\n  fn b() {}\n}\nfn c() {}\n#[cfg(test)]\nuse x;\nfn d() {}";
    let lines: Vec<String> = code.lines().map(str::to_owned).collect();
    let shipped: Vec<bool> = test_lines(&lines).iter().map(|test| !test).collect();
    assert_eq!(shipped, [true, false, false, false, false, true, false, false, true]);
}
