//! `quorate models check`.

use super::sets::with_files;
use super::{edit, module, with_content};
use crate::support::agent::program;
use std::path::Path;
use std::process::Command;

/// Returns the exit status and the output, without the directory of the files.
fn check(files: &[(&str, &str)], data: Option<&Path>) -> (i32, String) {
    let place = with_files(files, "");
    let output = Command::new(program())
        .current_dir(place.path("yang"))
        .args(["models", "check", "--yang-dir", "."])
        .args(data)
        .output()
        .unwrap();
    (
        output.status.code().unwrap(),
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap().replace(" ./", " "),
    )
}

#[test]
#[ignore = "slow"]
fn all_errors_are_listed_with_file_and_line() {
    let main = module(
        "m",
        "import g { prefix g; }
        typedef t { type uint8 { range 1..300; } } //!
        container c {
          leaf a { type strin; } //!
          leaf b { type uint8;
            default 300; } //!
          uses nothing; //!
          leaf d { type leafref {
            path ../gone; } } //!
          leaf e { type t;
            must 'foo(1)'; } //!
          list l {
            key none; uses g:g; } //!
          leaf i { tpye string; } //!
          leaf e { type string; } } //!
        augment /m:none { leaf z { type string; } } //!
        ",
    );
    let files = [
        ("g.yang", &*module("g", "grouping g { leaf q {\n type nope; } } //!\n")),
        ("h.yang", &module("h", "\n import gone { prefix g; } //!\n")),
        ("i.yang", &module("i", "\n leaf a { type string } //!\n")),
        ("m.yang", &main),
        (
            "y.yin",
            "<module xmlns='urn:ietf:params:xml:ns:yang:yin:1' name='y'><namespace uri='y'/><prefix value='y'/>\n\n<uses name='x'/><!--//!-->\n</module>",
        ),
    ];
    let marked = files.iter().flat_map(|(name, text)| {
        (1..)
            .zip(text.lines())
            .filter(|it| it.1.contains("//!"))
            .map(move |(line, _)| format!("{name}:{line}:"))
    });
    let (status, output) = check(&files, None);
    let places = output.lines().filter_map(|it| it.strip_prefix("error: ")?.split(' ').next());
    assert!(status == 1 && places.eq(marked), "{output}");
}

#[test]
fn a_module_that_expands_beyond_the_limit_is_refused() {
    let level = |n: u32| {
        format!(
            "\ngrouping g{} {{ container a {{ uses g{n}; }} container b {{ uses g{n}; }} }}",
            n + 1
        )
    };
    let (status, output) = check(
        &[(
            "m.yang",
            &module(
                "m",
                &format!("grouping g0; uses g60; {}", (0..60).map(level).collect::<String>()),
            ),
        )],
        None,
    );
    assert!(
        status == 1
            && output
                .starts_with("error: m.yang:21: with this statement, the modules have more than"),
        "{output}"
    );
}

#[test]
fn costly_constraints_and_ignored_extensions_are_listed() {
    let text = module(
        "m",
        "extension colour; list e { key k; leaf k { type uint8; must '/e[k = current()]';\n must 'sum(/e/k) < 9';\n m:colour; } }",
    );
    let expected = "cost: m.yang:2: must of /m:e/k: it visits all entries of /m:e\nignored: m.yang:3: the extension m:colour has no effect\n\
        errors: 0, warnings: 0, costly constraints: 1, ignored extensions: 1\n";
    assert_eq!(check(&[("m.yang", &text)], None), (0, expected.to_owned()));
}

#[test]
#[ignore = "slow"]
fn data_that_would_not_fit_are_listed() {
    let old = "leaf gone { type string; } leaf big { type uint16; }";
    let (agent, content) = (with_content(old), "<gone>x</gone><big>300</big>");
    edit(&agent, content).ok();
    std::fs::write(agent.path("export.xml"), super::c(content)).unwrap();
    std::fs::write(agent.path("export.json"), r#"{"m:c": {"gone": "x", "big": 300}}"#).unwrap();
    for data in ["data", "export.xml", "export.json"] {
        let under = |leafs: &str| {
            check(
                &[("m.yang", &module("m", &format!("container c {{ {leafs} }}")))],
                Some(&agent.path(data)),
            )
        };
        assert_eq!(under(old).0, 0, "{data}");
        let (status, output) =
            under("leaf big { type uint8; } leaf needed { type string; mandatory true; }");
        assert!(
            status == 1
                && ["gone", "300", "needed", "misfits: 3"].iter().all(|it| output.contains(it)),
            "{data}: {output}"
        );
    }
}

#[test]
fn unknown_names_in_constraints_are_listed() {
    let text = module(
        "m",
        "leaf a { type string; must '../typo = 1';\n must 'derived-from(../a, \"none\")'; }",
    );
    let (status, output) = check(&[("m.yang", &text)], None);
    assert!(
        status == 0
            && ["1: must of /m:a: there is no typo", "2: must of /m:a: there is no none"]
                .iter()
                .all(|it| output.contains(it)),
        "{output}"
    );
}
