//! A schema from a file equals the compiled one.

use super::{find, options};
use crate::base::ids::Digest;
use crate::yang::libyang::cache::compiled_file::{CompilationKey, CompiledFile, UnusableFile};
use crate::yang::libyang::repair::repair;
use crate::yang::libyang::{CompileOptions, InputLog, ModelTexts, compile};
use crate::yang::schema::mounts::MountChoice;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::types::ModuleNames;
use crate::yang::validate::rules::ValidationRules;
use std::path::{Path, PathBuf};

fn key() -> CompilationKey {
    CompilationKey { program: Digest([1; 32]), settings: Digest([2; 32]), dirs: Vec::new() }
}

fn file_of(schema: &mut Schema) -> Vec<u8> {
    CompiledFile::write(schema, &key(), &InputLog::default()).unwrap()
}

fn check(mut compiled: Schema) -> Schema {
    let bytes = file_of(&mut compiled);
    let mut read = CompiledFile::open(&bytes, &key()).unwrap().schema().unwrap();

    assert_eq!((read.schema_id, read.content_id), (compiled.schema_id, compiled.content_id));
    assert_eq!(read.nodes.len(), compiled.nodes.len());
    for (id, (one, other)) in (0..).map(NodeId).zip(read.nodes.iter().zip(&compiled.nodes)) {
        assert!(**one == **other, "{}", compiled.path_names(id));
        assert_eq!((one.parent, &one.children), (other.parent, &other.children));
        assert_eq!((&one.cases, read.description(id)), (&other.cases, compiled.description(id)));
    }
    assert!(read.types == compiled.types && read.type_names == compiled.type_names);
    assert_eq!(read.warnings, compiled.warnings);

    let derived = |schema: &Schema| {
        let names = &schema.names;
        let index = (&names.by_parent, &names.rpcs, &names.notifications, &names.namespaces);
        let (expressions, rules) = (schema.expressions(), ValidationRules::for_schema(schema));
        let texts = ModelTexts::from_schema(schema);
        format!("{index:?} {expressions:?} {rules:?} {:?} {texts:?}", schema.secrets)
    };
    assert!(derived(&read) == derived(&compiled));
    assert!(file_of(&mut read) == bytes);
    read
}

fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path)
}

/// `QUORATE_TEST_MODELS` can name further folders, separated by colons.
#[test]
fn the_models_of_each_folder_survive_the_file() {
    let own = ["yang/standard", "netconf-tests/yang", "tools/linux", "netconf-tests/kit/models"];
    let further = std::env::var_os("QUORATE_TEST_MODELS");
    let further = further.iter().flat_map(std::env::split_paths);

    for folder in own.map(in_repository).into_iter().chain(further) {
        let mut options = CompileOptions {
            dirs: vec![folder.clone(), in_repository("yang")],
            modules: vec![("*".to_owned(), None)],
            features: vec![("*".to_owned(), "*".to_owned())],
            ..CompileOptions::default()
        };
        options.select_modules(std::slice::from_ref(&folder)).unwrap();
        options.select_features();

        let schema = check(repair(options, &|_| ()).unwrap().schema);
        println!("{}: {} nodes", folder.display(), schema.nodes.len());
        assert!(!schema.top.is_empty());
    }
}

#[test]
fn mounted_nodes_survive_the_file() {
    let named = |name: &str| (name.to_owned(), None);
    let mount = MountChoice {
        module: "ietf-network-instance".to_owned(),
        label: "vrf-root".to_owned(),
        modules: vec![named("ietf-routing")],
        parent_references: vec!["/if:interfaces".to_owned()],
    };
    let options = CompileOptions {
        dirs: vec![in_repository("yang/standard"), in_repository("yang")],
        modules: vec![named("ietf-network-instance"), named("ietf-yang-schema-mount")],
        mounts: vec![mount],
        ..CompileOptions::default()
    };

    assert!(!check(compile(&options).unwrap()).mounts.roots.is_empty());
}

#[test]
fn the_restrictions_of_types_survive_the_file() {
    let module = r#"module m { yang-version 1.1; namespace urn:m; prefix m;
        import ietf-inet-types { prefix inet; } import ietf-yang-types { prefix yang; }
        leaf name { type string { pattern '[a-z]+\d'; } }
        leaf mac { type yang:mac-address; }
        leaf net { type inet:ipv6-prefix; }
        leaf near { type inet:ipv4-prefix {
            length "9|11..12" { error-message 'too "long"\n'; error-app-tag long; }
            pattern '10\..*' { modifier invert-match; error-message "not\n\t 10"; } } } }"#;
    let schema = check(compile(&options(&[("m", module)], &[])).unwrap());

    for (leaf, text, expected) in [
        ("name", "ab1", Ok("ab1")),
        ("name", "ab", Err(r#""ab" does not match pattern "[a-z]+\d""#)),
        ("mac", "AA:00:00:00:00:0B", Ok("aa:00:00:00:00:0b")),
        ("net", "2001:DB8:0::1/32", Ok("2001:db8::/32")),
        ("near", "1.2.3.4/8", Ok("1.0.0.0/8")),
        ("near", "1.2.3.4/16", Err(r#"too "long"\n"#)),
        ("near", "10.2.3.4/16", Err("not")),
    ] {
        let (id, node) = find(&schema, &format!("m:{leaf}"));
        let names = ModuleNames { schema: &schema, default: node.module };
        let found = schema.canonical(id, text, &names).map_err(|error| error.message);
        assert_eq!(found.as_deref().map_err(String::as_str), expected, "{text}");
    }
}

#[test]
fn a_file_with_any_damage_or_another_key_is_refused() {
    let module = "module m { namespace urn:m; prefix m; container c { leaf l { type string; } } }";
    let bytes = file_of(&mut compile(&options(&[("m", module)], &[])).unwrap());
    let error = |bytes: &[u8], key: CompilationKey| CompiledFile::open(bytes, &key).err();

    for at in 0..bytes.len() {
        let mut flipped = bytes.clone();
        flipped[at] ^= 1 << (at % 8);
        assert_eq!(error(&flipped, key()), Some(UnusableFile::Damaged));
        assert_eq!(error(&bytes[..at], key()), Some(UnusableFile::Damaged));
    }

    let other = Digest::default();
    for (key, expected) in [
        (CompilationKey { program: other, ..key() }, UnusableFile::OtherProgram),
        (CompilationKey { settings: other, ..key() }, UnusableFile::OtherSettings),
        (CompilationKey { dirs: vec!["more".into()], ..key() }, UnusableFile::OtherSettings),
    ] {
        assert_eq!(error(&bytes, key), Some(expected));
    }
}
