use super::*;
use quorate_model::datastore::apply::tree_of;
use quorate_model::document::read_fragment;
use quorate_model::yang::libyang::compile_for_test;

const SYSTEM: &str = include_str!("../../../yang/standard/ietf-system.yang");
const OPENCONFIG: &str = "module openconfig-system { namespace urn:o; prefix o;
    import iana-crypt-hash { prefix h; }
    container system { container aaa { container authentication { container users { list user {
    key name; leaf name { type string; } container config { leaf password { type h:crypt-hash; }
    leaf password-hashed { type string; } leaf ssh-key { type string; } } } } } } } }";
const NUMBERED: &str = "module n { namespace urn:n; prefix n; import iana-crypt-hash { prefix h; }
    list user { key id; leaf id { type string; } leaf login { type string; }
    leaf password { type h:crypt-hash; } } }";

fn system(user: &str, password: &str) -> String {
    format!(
        "<system xmlns='urn:ietf:params:xml:ns:yang:ietf-system'><authentication>\
         <user><name>{user}</name><password>{password}</password></user></authentication></system>"
    )
}

fn openconfig(user: &str, leaf: &str, value: &str) -> String {
    format!(
        "<system xmlns='urn:o'><aaa><authentication><users><user><name>{user}</name>\
         <config><{leaf}>{value}</{leaf}></config></user></users></authentication></aaa></system>"
    )
}

/// Checks the result of an edit: running afterwards, or a part of the error. The configuration file
/// has the user `boss`.
#[track_caller]
fn check(running: &str, edit: &str, expected: Result<&str, &str>) {
    let schema = compile_for_test(&[
        ("ietf-system", SYSTEM),
        ("openconfig-system", OPENCONFIG),
        ("n", NUMBERED),
    ]);
    let users = toml::from_str("list = '/n:user'\nname = 'login'\npassword = 'password'").ok();
    let policy = LoginPolicy {
        openconfig_users: true,
        password_length_min: 4,
        users,
        ..LoginPolicy::default()
    };
    let leafs = PasswordLeafs::new(&schema);
    let rules = PasswordRules { schema: &schema, policy: &policy, leafs: &leafs };

    let parse = |xml| read_fragment(xml, &schema).unwrap();
    let tree = |xml| tree_of(&schema, Default::default(), &parse(xml)).unwrap();
    let mut edit = parse(edit);

    let useless = rules.useless_credentials(&edit, &[tree(running)], &|user| user == "boss");
    let mut errors = String::from_iter(useless.into_iter().map(|credential| credential.reason));
    for password in leafs.passwords_in(&edit).unwrap() {
        errors.extend(rules.check_length(&password).err().map(|error| error.message));
    }
    rules.remove_replaced_passwords(&mut edit);

    match expected {
        Err(part) => assert!(errors.contains(part), "{errors}"),
        Ok(after) => {
            assert_eq!(errors, "");
            assert_eq!(apply_edit(&schema, &tree(running), &edit).unwrap().tree, tree(after));
        }
    }
}

#[test]
fn a_password_needs_the_minimum_length() {
    check("", &system("ann", "$0$abc"), Err("at least 4"));
    check("", &system("ann", "$0$abcd"), Ok(&system("ann", "$0$abcd")));
}

#[test]
fn a_password_that_another_definition_overrides_is_refused() {
    let ann = system("ann", "$0$abcd");
    let namesake = openconfig("ann", "password", "$0$efgh");

    check("", &system("boss", "$0$abcd"), Err("configuration file"));
    check(&ann, &namesake, Err("ietf-system has"));
    check("", &(ann + &namesake), Err("ietf-system has"));
}

#[test]
fn an_unusable_value_is_refused_unless_running_has_it() {
    let weak = openconfig("ann", "password-hashed", "$1$a$b");

    check("", &weak, Err("with this value"));
    check(&weak, &weak, Ok(&weak));
    check("", &openconfig("ann", "ssh-key", "ssh-ed25519 broken"), Err("with this key"));
}

#[test]
fn one_password_leaf_of_openconfig_replaces_the_other() {
    let new = openconfig("ann", "password", "$0$abcd");
    check(&openconfig("ann", "password-hashed", "$1$a$b"), &new, Ok(&new));
}

#[test]
fn the_name_of_a_user_need_not_be_its_key() {
    let user = |id, login| {
        format!(
            "<user xmlns='urn:n'><id>{id}</id><login>{login}</login><password>$0$abcd</password></user>"
        )
    };
    check("", &user("1", "boss"), Err("configuration file"));
    check("", &user("boss", "ann"), Ok(&user("boss", "ann")));
}
