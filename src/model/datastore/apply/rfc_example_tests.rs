//! The examples of edits in the RFCs.

use super::apply_edit;
use crate::datastore::edit::EditValue;
use crate::datastore::testing::{edit_of, show};
use crate::yang::libyang::compile_for_test;
use crate::yang::tree::{Seed, Tree};

/// The examples of RFC 6241, 7.2.
#[test]
fn the_edit_config_examples_of_rfc_6241_give_the_stated_results() {
    let schema = compile_for_test(&[(
        "ex",
        "module ex { namespace 'http://example.com/schema/1.2/config'; prefix e;
           container top {
             list interface { key name; leaf name { type string; } leaf mtu { type uint16; } }
             container protocols { container ospf { list area { key name; leaf name { type string; }
               container interfaces {
                 list interface { key name; leaf name { type string; } } } } } }
           } }",
    )]);
    for (before, text, after) in [
        ("", "top{interface['Ethernet0/0']{mtu=1500}}", "top{interface[Ethernet0/0]{mtu=1500}}"),
        (
            "top{interface['Ethernet0/0']{mtu=1400}}",
            "top{interface['Ethernet0/0']:replace{mtu=1500}}",
            "top{interface[Ethernet0/0]{mtu=1500}}",
        ),
        (
            "top{interface['Ethernet0/0']{mtu=1400} interface['192.0.2.4']}",
            "none:top{interface['Ethernet0/0']:delete}",
            "top{interface[192.0.2.4]}",
        ),
        (
            "top{protocols{ospf{area['0.0.0.0']{interfaces{interface['192.0.2.1'] \
             interface['192.0.2.4']}}}}}",
            "none:top{protocols{ospf{area['0.0.0.0']{interfaces{interface['192.0.2.4']:delete}}}}}",
            "top{protocols{ospf{area[0.0.0.0]{interfaces{interface[192.0.2.1]}}}}}",
        ),
    ] {
        let empty = Tree::empty(Seed::default());
        let before = apply_edit(&schema, &empty, &edit_of(&schema, before)).unwrap().tree;
        let edited = apply_edit(&schema, &before, &edit_of(&schema, text)).unwrap();
        assert_eq!(show(&schema, &edited.tree), after);
    }
}

/// The examples of RFC 7950, 7.7.10 and 7.8.7.
#[test]
fn the_insert_examples_of_rfc_7950_give_the_stated_results() {
    let schema = compile_for_test(&[(
        "sys",
        "module sys { namespace 'urn:example:system'; prefix sys;
           container ssh { leaf-list cipher { type string; ordered-by user; } }
           list user { key 'first-name surname'; ordered-by user;
             leaf first-name { type string; } leaf surname { type string; }
             leaf type { type string; } } }",
    )]);
    let empty = Tree::empty(Seed::default());
    let before =
        "ssh{cipher=aes cipher=blowfish} user[fred,flintstone]{type=admin} user[barney,rubble]";
    let before = apply_edit(&schema, &empty, &edit_of(&schema, before)).unwrap().tree;
    let mut edit = edit_of(
        &schema,
        "ssh{cipher='3des'@after=aes} user[barney,rubble]{type=admin} user[betty,rubble]",
    );
    let rubble = edit.nodes[1].key().unwrap().clone();
    let EditValue::Entry(betty) = &mut edit.nodes[2].value else { panic!() };
    *betty.insert_mut() = Some(Box::new(crate::datastore::edit::Insert::Before(rubble)));
    let edited = apply_edit(&schema, &before, &edit).unwrap();
    assert_eq!(
        show(&schema, &edited.tree),
        "ssh{cipher=aes cipher=3des cipher=blowfish} user[fred,flintstone]{type=admin} \
         user[betty,rubble] user[barney,rubble]{type=admin}",
    );
}
