//! The footprints of edits and of differences.

use super::{Footprint, instance_path};
use crate::base::limits::FOOTPRINT_ROOTS_MAX;
use crate::datastore::apply::apply_edit;
use crate::datastore::testing::{edit, schema, show_path, tree};
use crate::yang::schema::NodeId;
use crate::yang::tree::{Key, KeyPath, Tree, diff};

fn show(footprint: &Footprint, trees: &[&Tree]) -> String {
    let schema = schema();
    let path = |path: KeyPath| show_path(&schema, &instance_path(&schema, &path, trees));
    footprint.roots().map(path).collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn check(before: &str, text: &str, of_edit: &str, of_diff: &str) {
    let (schema, before) = (schema(), tree(before));
    let edited = apply_edit(&schema, &before, &edit(text)).unwrap();
    let trees = [&edited.tree, &before];
    assert_eq!(show(&edited.footprint, &trees), of_edit, "the edit {text}");
    let footprint = Footprint::from_diff(&schema, &before, &diff(&before, &edited.tree));
    assert_eq!(show(&footprint, &trees), of_diff, "the diff of {text}");
}

#[test]
fn leafs_that_an_edit_sets_or_deletes_are_roots_even_without_a_change() {
    check("", "c{x=1} top=2", "/c/x /top", "/c/x /top");
    check("c{x=1}", "c{x=1}", "/c/x", "");
    check("c{x=1}", "c{x=2}", "/c/x", "/c/x");
    check("c{x=1}", "c{x:delete d:remove}", "/c/x /c/d", "/c/x");
    check("c{x=1}", "none:c{x=2}", "", "");
    check("c{any='<a/>'}", "c{any='<b/>'}", "/c/any", "/c/any");
    check("c{ll=1 ll=2}", "c{ll=1:delete ll=3}", "/c/ll=1 /c/ll=3", "/c/ll=1 /c/ll=3");
    check("c{ll=1}", "c{ll:delete}", "/c/ll", "/c/ll=1");
}

#[test]
fn a_created_or_deleted_node_is_one_root_with_its_descendants() {
    check("", "c{l[a]{v=1 in{a=1}}}", "/c/l[a]", "/c/l[a]");
    check("c{l[a]}", "c{l[a]{v=1 in{a=1}}}", "/c/l[a]/v /c/l[a]/in/a", "/c/l[a]/v /c/l[a]/in/a");
    check("c{l[a]}", "c{l[a]{v=1} l[b]{v=1}}", "/c/l[a]/v /c/l[b]", "/c/l[a]/v /c/l[b]");
    check("c{l[a]{v=1} x=1}", "c{l[a]:delete}", "/c/l[a]", "/c/l[a]");
    check("", "q{x=1}", "/q", "/q");
    check("q{x=1}", "q{x=2 p{y=1}}", "/q/x /q/p", "/q/x /q/p");
    check("q{p{}}", "q:delete", "/q", "/q");
    // The request contains these nodes without content.
    check("q{x=1 l[a]{v=1}}", "q{l[a]}", "/q/l[a]", "");
    check("q{x=1}", "q", "/q", "");
}

#[test]
fn a_non_presence_container_is_a_root_only_if_it_is_replaced() {
    check("c{deep{z=1}}", "c{deep:replace{z=2}}", "/c/deep", "/c/deep/z");
    check("c{l[a]{v=1}}", "c{l[a]:replace{v=2}}", "/c/l[a]", "/c/l[a]/v");
    check("", "c{deep{z=1}}", "/c/deep/z", "/c/deep/z");
    check("", "c{deep:create{z=1}}", "/c/deep", "/c/deep/z");
    check("c{deep{z=1}}", "c{deep{z:delete}}", "/c/deep/z", "/c/deep/z");
    check("c{x=1}", "replace:c{d=1}", "", "/c/x /c/d");
    let schema = schema();
    let whole = apply_edit(&schema, &tree(""), &edit("replace:c{d=1}")).unwrap().footprint;
    assert_eq!(whole, Footprint::everything());
}

#[test]
fn an_insert_or_move_touches_the_whole_user_ordered_list() {
    check("c{u[a]}", "c{u[b]}", "/c/u", "/c/u");
    check("c{u[a] u[b]}", "c{u[b]@first}", "/c/u", "/c/u");
    check("c{u[a] u[b]}", "c{u[b]{v=1}}", "/c/u[b]/v", "/c/u[b]/v");
    check("c{u[a] u[b]}", "c{u[b]:delete}", "/c/u[b]", "/c/u[b]");
    check("c{ul=a ul=b}", "c{ul=b@first}", "/c/ul", "/c/ul");
    check("c{ul=a}", "c{ul=a:delete}", "/c/ul=a", "/c/ul=a");
    check("", "c{ul=a}", "/c/ul", "/c/ul");
}

#[test]
fn selecting_another_case_touches_the_whole_choice() {
    let all = "/c/a1 /c/a2 /c/bc /c/n1 /c/n2 /c/n2x /c/n3 /c/n0";
    check("", "c{a1=1}", all, all);
    check("c{bc{b1=1}}", "c{a1=1}", all, all);
    check("c{a1=1}", "c{a2=1}", "/c/a2", "/c/a2");
    check("c{a1=1}", "c{a1:delete}", "/c/a1", "/c/a1");
    check("c{bc{b1=1}}", "c{bc{b2=1}}", "/c/bc/b2", "/c/bc/b2");
    let inner = "/c/n1 /c/n2 /c/n2x /c/n3";
    check("c{n0=1 n1=1}", "c{n3[k]}", inner, inner);
    check("c{n0=1}", "c{n1=1}", inner, inner);
    check("c{n2=1}", "c{n2x=1}", "/c/n2x", "/c/n2x");
}

#[test]
fn beyond_the_limit_the_deepest_roots_are_replaced_by_their_parents() {
    let (top, list) = (NodeId(1), NodeId(2));
    let key = |number: usize| Key::from(number.to_be_bytes().as_slice());
    let mut footprint = Footprint::default();
    footprint.add(vec![(NodeId(9), None)]);
    for number in 0..FOOTPRINT_ROOTS_MAX - 1 {
        footprint.add(vec![(top, None), (list, Some(key(number)))]);
    }
    assert_eq!(footprint.roots().count(), FOOTPRINT_ROOTS_MAX);
    footprint.add(vec![(top, None), (list, Some(key(FOOTPRINT_ROOTS_MAX)))]);
    let all = KeyPath(vec![(top, None), (list, None)]);
    assert_eq!(footprint.roots().collect::<Vec<_>>(), [all, KeyPath(vec![(NodeId(9), None)])]);

    // If there are too many roots even at the top level, the whole datastore is touched.
    let mut footprint = Footprint::default();
    for number in 0..=u32::try_from(FOOTPRINT_ROOTS_MAX).unwrap() {
        footprint.add(vec![(NodeId(number), None)]);
    }
    assert_eq!(footprint, Footprint::everything());
}

#[test]
fn no_root_contains_another() {
    let (top, list, leaf) = (NodeId(1), NodeId(2), NodeId(3));
    let key = |name: &str| Some(Key::from(name.as_bytes()));
    let mut footprint = Footprint::default();
    footprint.add(vec![(top, None), (list, key("b")), (leaf, None)]);
    footprint.add(vec![(top, None), (list, key("a"))]);
    footprint.add(vec![(top, None), (list, key("a")), (leaf, None)]);
    assert_eq!(footprint.roots().count(), 2);
    assert!(footprint.overlaps(&KeyPath(vec![(top, None)])));
    assert!(footprint.overlaps(&KeyPath(vec![(top, None), (list, key("b"))])));
    assert!(!footprint.overlaps(&KeyPath(vec![(top, None), (list, key("c"))])));
    footprint.add(vec![(top, None), (list, None)]);
    assert_eq!(footprint.roots().collect::<Vec<_>>(), [KeyPath(vec![(top, None), (list, None)])]);
    footprint.add(vec![(top, None), (list, key("c"))]);
    assert_eq!(footprint.roots().count(), 1);
    footprint.union(&Footprint::everything());
    assert_eq!(footprint, Footprint::everything());
}

#[test]
fn a_footprint_that_claims_more_roots_than_it_has_is_refused() {
    let claim = postcard::to_vec(&(usize::MAX / 2)).unwrap();
    assert!(postcard::from_bytes::<Footprint>(&claim).is_err());
}
