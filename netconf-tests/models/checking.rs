//! `quorate models check`.

use super::sets::with_files;
use super::{edit, module, with_content};
use crate::support::agent::{program, root};
use std::path::Path;
use std::process::Command;

/// Returns the exit status and the output, without the directory of the files.
fn check(files: &[(&str, &str)], data: Option<&Path>) -> (i32, String) {
    check_with(files, data.and_then(Path::to_str).as_slice())
}

fn check_with(files: &[(&str, &str)], arguments: &[&str]) -> (i32, String) {
    let place = with_files(files, "");
    let output = Command::new(program())
        .current_dir(place.path("yang"))
        .args(["models", "check", "--yang-dir", "."])
        .args(arguments)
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

const NEEDS_FEATURE: &str = "leaf x { type enumeration { enum y { if-feature f; } } }";

#[test]
#[ignore = "slow"]
fn a_missing_feature_is_an_error_only_in_a_selected_module() {
    let text = module("m", &format!("feature f; feature other; {NEEDS_FEATURE}"));
    for (arguments, expected, kind) in [
        (&[][..], 0, "warning"),
        (&["--module", "!n"], 0, "warning"),
        (&["--module", "m"], 1, "error"),
        (&["--module", "*"], 1, "error"),
        (&["--feature", "m:other"], 1, "error"),
    ] {
        let (status, output) = check_with(&[("m.yang", &text)], arguments);
        assert_eq!(status, expected, "{arguments:?}: {output}");
        assert!(output.starts_with(&format!("{kind}: m.yang:1: ")), "{arguments:?}: {output}");
        assert!(output.contains("add \"m:f\" to the setting features"), "{arguments:?}: {output}");
    }
}

#[test]
#[ignore = "slow"]
fn a_missing_feature_hides_no_other_fault() {
    let augment = format!("import c {{ prefix c; }} feature f; augment /c:c {{ {NEEDS_FEATURE} }}");
    let files = [
        ("a.yang", &*module("a", "leaf a { type strin; }")),
        ("b.yang", &module("b", &format!("feature f; {NEEDS_FEATURE}"))),
        ("c.yang", &module("c", "container c;")),
        ("d.yang", &module("d", &augment)),
        ("e.yang", &module("e", &format!("feature f; {NEEDS_FEATURE} uses nothing;"))),
    ];
    let (status, output) = check(&files, None);
    let places =
        Vec::from_iter(output.lines().filter_map(|line| Some(line.split_once(".yang")?.0)));
    assert_eq!(status, 1, "{output}");
    assert_eq!(
        places,
        ["error: a", "error: e", "error: e", "warning: b", "warning: d"],
        "{output}"
    );
}

#[test]
#[ignore = "slow"]
fn the_standard_modules_have_no_error() {
    let folder = root().join("yang/standard");
    let empty = [("m.yang", &*module("m", ""))];
    let (status, output) = check_with(&empty, &["--yang-dir", folder.to_str().unwrap()]);
    let warning = output.lines().find(|line| line.contains("needs features")).unwrap_or_default();
    assert_eq!(status, 0, "{output}");
    assert!(warning.starts_with("warning: ") && warning.contains("/ietf-nat.yang:"), "{output}");
}
