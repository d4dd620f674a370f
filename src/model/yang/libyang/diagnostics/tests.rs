//! The file and line of an error, when other statements have the same names.

use crate::yang::libyang::{CompileOptions, compile};

/// Compiles the modules `a`, `m` and `z`, of which `m` imports `a`. The line with `//!` has the error.
#[track_caller]
fn check(bodies: [&str; 3]) {
    let texts = [("a", ""), ("m", "import a { prefix a; }"), ("z", "")].into_iter().zip(bodies);
    let texts = Vec::from_iter(texts.map(|((name, import), body)| {
        let header = format!("yang-version 1.1; namespace urn:{name}; prefix {name}; {import}");
        (name.to_owned(), format!("module {name} {{ {header} feature f;\n{body}\n}}"))
    }));
    let (name, text) = texts.iter().find(|(_, text)| text.contains("//!")).unwrap();
    let line = (1..).zip(text.lines()).find(|(_, line)| line.contains("//!")).unwrap().0;

    let options = CompileOptions {
        modules: texts.iter().map(|(name, _)| (name.clone(), None)).collect(),
        sources: texts.iter().map(|(name, text)| (name.clone(), text.as_str().into())).collect(),
        ..CompileOptions::default()
    };
    let error = compile(&options).err().unwrap();
    assert_eq!((error.file.as_ref(), error.line), (Some(name), Some(line)), "{error}");
}

const FAULTY: &str = "leaf kind { type enumeration { enum x { if-feature f; } } } //!\n";
/// The message quotes the name of the leaf, which is also an argument here.
const NAMESAKE: &str = "leaf kind { type identityref { base kind; } }";

#[test]
fn a_node_with_the_same_name_is_not_blamed() {
    let faulty = format!("container c {{ {FAULTY} }}");
    let in_container = format!("identity kind; container c {{ {NAMESAKE} }}");
    let in_grouping = format!("identity kind; grouping g {{ {NAMESAKE} }} uses g;");

    check([&in_container, &faulty, &in_grouping]);
    check(["", &format!("{faulty} identity kind; container d {{ {NAMESAKE} }}"), ""]);
    check([&format!("grouping g {{ {FAULTY} }}"), "container c { uses a:g; }", &in_grouping]);
    check(["container c;", &format!("augment /a:c {{ {FAULTY} }}"), &in_container]);
}

#[test]
fn a_typedef_with_the_same_name_is_not_blamed() {
    let faulty = "typedef t { type uint8 { range 1..300; } } //!";
    let namesake = "typedef t { type uint16 { range 1..300; } }";
    check([faulty, &format!("{namesake} leaf l {{ type a:t; }}"), namesake]);
    check([namesake, &format!("leaf l {{ type t; }}\n{faulty}"), namesake]);
}
