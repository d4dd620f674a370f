//! Fuzzes the function that rewrites YANG modules for libyang. The result has the same line breaks
//! and is well-formed. A text without special constructs does not change.

use super::{Chance, FuzzTarget, run};
use crate::base::ids::Digest;
use crate::yang::libyang::cache::compiled_file::{CompilationKey, CompiledFile, set_checksum};
use crate::yang::libyang::library::parse_library;
use crate::yang::libyang::rewrite::yin::yang_of_yin;
use crate::yang::libyang::rewritten;
use crate::yang::libyang::{CompileOptions, InputLog, compile};

const CORPUS: [&str; 5] = [
    "module c { import tailf-common { prefix t; } container c { t:action a { t:info x; input { } } leaf l { type y:date; } } }",
    "module m {\n  yang-version 1.1; namespace \"urn:m\"; prefix m; include s;\n  list l { key \"m:a b\"; } // x\n}\n",
    "module m { namespace 'urn:m'; prefix m; leaf a { type string { pattern \"\\d+\\\\\" + /* b\n */ 'c'; } } }",
    "submodule s { belongs-to m { prefix m; } include t { revision-date 2020-01-01; }\n container c; }",
    "module plain { prefix p; description \"a 'b' \\\"c\\\" d\n   e\"; leaf l { type string; } }",
];
const TOKENS: [&str; 22] = [
    "{",
    "}",
    ";",
    "\"",
    "'",
    "\\",
    "+",
    "//",
    "/*",
    "*/",
    "\n",
    " ",
    "\r\n",
    "key ",
    "m:",
    "include ",
    "prefix ",
    "yang-version 1.1;",
    "submodule ",
    "\u{e9}",
    "\u{feff}",
    "\t",
];
/// A text without any of these is not changed.
const SPECIAL: [&str; 7] = ["status", "put", "//", "/*", "\\", "key", "include"];

fn check(input: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(input) else { return false };
    let Some(written) = rewritten(text) else { return false };
    let lines = |text: &str| text.bytes().filter(|byte| *byte == b'\n').count();
    assert_eq!(lines(&written), lines(text), "{written:?}");
    assert!(rewritten(&written).is_some(), "{written:?}");
    if !SPECIAL.iter().any(|special| text.contains(special)) {
        assert_eq!(written, text);
    }
    true
}

#[test]
#[ignore = "slow"]
fn yang() {
    let corpus = CORPUS.map(|text| text.as_bytes().to_vec()).to_vec();
    let check = |input: &[u8], _: &mut Chance| check(input);
    run(&FuzzTarget { name: "yang", corpus, tokens: &TOKENS, cpu_ms_max: 1_000, check: &check });
}

#[test]
#[ignore = "slow"]
fn yin_and_libraries() {
    let corpus = [
        "<module xmlns='urn:ietf:params:xml:ns:yang:yin:1' xmlns:e='e' name='m'>\n<description><text>it's</text></description><e:x a='1'/></module>",
        "<yang-library><module-set><module><name>m</name><feature>f</feature></module></module-set></yang-library>",
        r#"{"l:modules-state": {"module": [{"name": "m", "submodule": [{"name": "s"}]}]}}"#,
    ];
    let check = |input: &[u8], _: &mut Chance| {
        let Ok(text) = std::str::from_utf8(input) else { return false };
        let yang = yang_of_yin(text).inspect(|yang| assert!(rewritten(yang).is_some(), "{yang:?}"));
        parse_library(text).is_ok() || yang.is_ok()
    };
    let corpus = corpus.map(|text| text.as_bytes().to_vec()).to_vec();
    run(&FuzzTarget {
        name: "yin_and_libraries",
        corpus,
        tokens: &TOKENS,
        cpu_ms_max: 1_000,
        check: &check,
    });
}

/// The checksum is made to fit, or it would stop every damaged input.
#[test]
fn compiled_models() {
    let module = "module m { yang-version 1.1; namespace urn:m; prefix m; identity i;
        list l { key k; must 'k'; leaf k { type string { pattern 'a*'; } } action a;
            choice c { leaf one { type leafref { path ../k; } } leaf-list two { type int8; } } }
        rpc r { output { leaf o { type union { type boolean; type identityref { base i; } } } } } }";
    let options = CompileOptions {
        modules: vec![("m".to_owned(), None)],
        sources: vec![("m".to_owned(), module.into())],
        ..CompileOptions::default()
    };
    let (program, settings) = (Digest::default(), Digest::default());
    let key = CompilationKey { program, settings, dirs: Vec::new() };
    let file = CompiledFile::write(&mut compile(&options).unwrap(), &key, &InputLog::default());

    let check = |input: &[u8], _: &mut Chance| {
        let mut bytes = input.to_vec();
        set_checksum(&mut bytes);
        let schema = CompiledFile::open(&bytes, &key).and_then(|it| it.check_modules()?.schema());
        schema.map(|it| it.modules.iter().for_each(|module| drop(module.source.text()))).is_ok()
    };
    let (name, corpus) = ("compiled_models", vec![file.unwrap()]);
    run(&FuzzTarget { name, corpus, tokens: &["\0", "\x7f"], cpu_ms_max: 1_000, check: &check });
}
