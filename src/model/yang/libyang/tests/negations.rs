//! Nested negations in `if-feature`.

use super::{names, options};
use crate::yang::libyang::compile;
use crate::yang::libyang::rewrite::yin::yang_of_yin;
use crate::yang::schema::{Schema, Type};

/// Compiles a module with the features `on` and `off`, of which only the first is enabled.
fn compiled(body: &str) -> Result<Schema, String> {
    let text = format!(
        "module m {{ yang-version 1.1; namespace urn:m; prefix m; feature on; feature off; {body} }}"
    );
    compile(&options(&[("m", &text)], &[("m", "on")])).map_err(|error| error.to_string())
}

/// Checks the value of each argument.
#[track_caller]
fn check(arguments: &[(String, bool)]) {
    let leaf = |(number, (argument, _)): (usize, &(String, bool))| {
        format!("leaf l{number} {{ if-feature {argument}; type empty; }}\n")
    };
    let schema = compiled(&String::from_iter(arguments.iter().enumerate().map(leaf))).unwrap();

    let leafs = names(&schema, &schema.top);
    for (number, (argument, expected)) in arguments.iter().enumerate() {
        assert_eq!(leafs.contains(&&*format!("l{number}")), *expected, "{argument}");
    }
}

#[test]
fn all_small_expressions_have_their_value() {
    let mut all = vec![("on".to_owned(), true), ("off".to_owned(), false)];
    for _ in 0..4 {
        let larger = |(text, value): &(String, bool)| {
            [
                (format!("not {text}"), !value),
                (format!("({text})"), *value),
                (format!("not ({text} and on)"), !value),
                (format!("not ({text} or on)"), false),
                (format!("not (off or {text})"), !value),
            ]
        };
        all = all.iter().flat_map(larger).collect();
    }
    check(&Vec::from_iter(all.into_iter().map(|(text, value)| (format!("'{text}'"), value))));
}

#[test]
fn the_spelling_of_an_expression_does_not_matter() {
    let arguments = [
        r#""not (not on)""#,
        r#""not  ( ( not m:on ) )""#,
        r#""not\t(\nnot\ton)""#,
        "\"not\n    (not\r\n    on)\"",
        "'no' + \"t (n\" /* ) */ + // (\n 'ot on)'",
    ];
    check(&arguments.map(|argument| (argument.to_owned(), true)));
}

#[test]
fn every_statement_can_have_nested_negations() {
    let body = "feature both { IF } identity base; identity one { IF base base; }
        grouping g { leaf a { type empty; } leaf b { type empty; } }
        container c { uses g { refine a { IF } } } container d { uses g { IF } }
        augment /c { IF leaf e { type empty; } }
        choice h { IF case i { IF leaf j { type empty; } } }
        leaf k { type bits { bit l { IF } bit n; } }
        leaf o { type enumeration { enum p { IF } enum q; } }
        rpc r { IF } notification s { IF }";
    let with = |expression: &str| {
        let schema = compiled(&body.replace("IF", &format!("if-feature '{expression}';"))).unwrap();
        let types: Vec<Type> = schema.types;
        (schema.nodes.len(), types)
    };
    assert!(with("not (not on)") == with("on"));
    assert!(with("not (not off)") == with("off"));
    assert!(with("on") != with("off"));
}

#[test]
fn a_submodule_in_yin_can_have_nested_negations() {
    let yin = r#"<submodule name="s" xmlns="urn:ietf:params:xml:ns:yang:yin:1">
        <yang-version value="1.1"/><belongs-to module="m"><prefix value="m"/></belongs-to>
        <feature name="on"/>
        <container name="c"><if-feature name="not
            (&#110;ot on)"/></container></submodule>"#;
    let module = "module m { yang-version 1.1; namespace urn:m; prefix m; include s; }";
    let submodule = yang_of_yin(yin).unwrap();
    let schema = compile(&options(&[("m", module), ("s", &submodule)], &[("m", "on")])).unwrap();
    assert_eq!(names(&schema, &schema.top), ["c"]);
}

#[test]
fn an_error_has_the_line_and_the_expression_of_the_module() {
    for expression in ["not (not unknown)", "not (not on or)", "not (not on", "not(not on)"] {
        let body = format!(
            "container a {{ if-feature 'not (\nnot on)'; }}\ncontainer b {{ if-feature '{expression}'; }}"
        );
        let error = compiled(&body).err().unwrap();
        assert!(error.starts_with(&format!("m:3: Invalid value \"{expression}\"")), "{error}");
    }
}
