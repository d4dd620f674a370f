//! Laws of layouts and views, with random data.

use super::*;
use crate::datastore::layout::DataClass::{Local, Shared};
use crate::yang::libyang::compile_for_test;
use crate::yang::path_text::parse_schema_path;
use crate::yang::tree::{Child, Seed};
use crate::yang::tree::{ContainerRef, Text};
use proptest::prelude::*;
use std::sync::LazyLock;

const MODULE: &str = r#"module t { namespace "urn:t"; prefix t; yang-version 1.1;
    container a { leaf x { type string; } container b { leaf y { type string; } leaf z { type string; } } }
    leaf w { type string; }
    container p { presence "on"; leaf q { type string; } }
    container c { choice h { leaf one { type string; } leaf two { type string; } } }
    container v { leaf r { type string; when "/t:a/t:x"; } } }"#;
const LEAFS: [&str; 4] = ["/t:a/x", "/t:a/b/y", "/t:a/b/z", "/t:w"];
const PATHS: [&str; 7] = ["/", "/t:a", "/t:a/b", "/t:a/x", "/t:a/b/y", "/t:a/b/z", "/t:w"];
const NAMES: [&str; 3] = ["n", "n1", "n2"];

static SCHEMA: LazyLock<Arc<Schema>> = LazyLock::new(|| compile_for_test(&[("t", MODULE)]));

/// The value of each leaf. 0 stands for none.
type LeafNumbers = [u8; LEAFS.len()];

fn tree(values: LeafNumbers) -> Tree {
    fn set(parent: &mut Container, path: &[crate::yang::schema::NodeId], value: u8) {
        let child = match path {
            [_] => Child::Leaf(Text::new(value.to_string())),
            _ => {
                let mut inner =
                    parent.container(path[0]).map(ContainerRef::to_owned).unwrap_or_default();
                set(&mut inner, &path[1..], value);
                Child::Container(inner)
            }
        };
        parent.set(path[0], child);
    }
    let mut tree = Tree::empty(Seed(1));
    for (path, value) in LEAFS.iter().zip(values).filter(|(_, value)| *value > 0) {
        set(&mut tree.root, &parse_schema_path(&SCHEMA, path).unwrap(), value);
    }
    tree
}

/// Returns a layout that gives the paths these classes.
fn layout(classes: &[Option<bool>; PATHS.len()]) -> Layout {
    let class = |(path, class): (&&str, &Option<bool>)| {
        Some(((*path).to_owned(), if (*class)? { Local } else { Shared }))
    };
    Layout::read(&SCHEMA, &PATHS.iter().zip(classes).filter_map(class).collect()).unwrap()
}

fn members() -> MemberNames {
    NAMES.into_iter().map(SmolStr::from).zip((1..).map(Incarnation)).collect()
}

/// Returns the configuration after each member has written its whole view, one after the other.
fn written(classes: &[Option<bool>; PATHS.len()], views: [LeafNumbers; NAMES.len()]) -> Running {
    let empty = Running::from_views(layout(classes), &Tree::empty(Seed(1)), &[]);
    NAMES
        .iter()
        .zip(views)
        .fold(empty, |all, (name, view)| all.with_view(name, tree(view), LocalOwner::Member))
}

fn views_of(running: &Running) -> [Tree; NAMES.len()] {
    NAMES.map(|name| running.view(name))
}

fn values(below: u8) -> impl Strategy<Value = [LeafNumbers; NAMES.len()]> {
    prop::array::uniform(prop::array::uniform(0..below))
}

proptest! {
    #[test]
    fn each_member_sees_its_own_local_leafs_and_the_last_shared_ones(classes: [Option<bool>; 7], views in values(4)) {
        let is_local = |leaf: &str| {
            let matching = PATHS.iter().zip(classes).filter(|(path, _)| leaf.starts_with(**path));
            matching.filter_map(|(_, class)| class).next_back() == Some(true)
        };
        let expected = views.map(|own| tree(std::array::from_fn(|at| if is_local(LEAFS[at]) { own[at] } else { views[2][at] })));
        prop_assert_eq!(views_of(&written(&classes, views)), expected);
    }

    #[test]
    fn equal_digests_mean_equal_data(classes: [Option<bool>; 7], views in values(2), from in 0..3_usize, to in 0..3_usize, leaf in 0..5_usize) {
        let mut other = views;
        other.swap(from, to);
        other[to].get_mut(leaf).into_iter().for_each(|value| *value = 0);
        let [one, other] = [views, other].map(|views| written(&classes, views));
        prop_assert_eq!(one.digest(&SCHEMA) == other.digest(&SCHEMA), views_of(&one) == views_of(&other));
    }

    #[test]
    fn a_new_layout_changes_no_view_and_is_refused_only_if_it_would(old: [Option<bool>; 7], new: [Option<bool>; 7], views in values(2)) {
        let before = written(&old, views);
        let all: Vec<_> = NAMES.map(|name| (name.into(), before.view(name))).into();
        let is_possible = views_of(&Running::from_views(layout(&new), &all[0].1, &all)) == views_of(&before);
        let after = before.with_layout(&SCHEMA, layout(&new), &members());
        prop_assert_eq!(after.ok().as_ref().map(views_of), is_possible.then(|| views_of(&before)));
    }

    #[test]
    fn a_difference_leads_to_the_other_configuration(classes: [[Option<bool>; 7]; 2], one in values(3), other in values(3)) {
        let (one, mut other) = (written(&classes[0], one), written(&classes[1], other));
        other.set_valid("n1", Incarnation(2));
        other.forget("n2");
        let difference = one.local_difference(&other, &SCHEMA);
        prop_assert_eq!(one.with_difference(other.shared.clone(), &difference, &SCHEMA), Ok(other));
    }
}

#[test]
fn the_data_of_a_removed_member_are_not_lost_silently() {
    let everything = [Some(true), None, None, None, None, None, None];
    let mut running = written(&everything, [[1; 4], [1; 4], [2; 4]]);
    let shared = running.with_layout(&SCHEMA, layout(&[None; 7]), &members()[..2].to_vec());
    assert!(shared.is_err_and(|error| error.starts_with("the data of n2 differ")));
    // A member that has only changed shared data leaves nothing that could hide the data of another one.
    running.set_valid("unused", Incarnation(9));
    running.rename("n2", "unused");
    assert_eq!(running.view("unused"), tree([2; 4]));
}

#[test]
fn the_planted_bug_of_digests_without_names_is_detected() {
    let everything = [Some(true), None, None, None, None, None, None];
    let [one, other] =
        [[[1; 4], [0; 4], [0; 4]], [[0; 4], [1; 4], [0; 4]]].map(|it| written(&everything, it));
    let planted = OwnerNames::Omitted;
    assert_eq!(one.digest_with(&SCHEMA, planted), other.digest_with(&SCHEMA, planted));
    assert_ne!(one.digest(&SCHEMA), other.digest(&SCHEMA));
}

#[test]
fn a_path_that_cannot_be_local_is_refused_with_the_nearest_one() {
    for (path, expected) in [
        (
            "/t:p/q",
            "inside /t:p, which is a container with presence. The nearest path that can is /t:p",
        ),
        ("/t:c/one", "all cases must be of one kind. The nearest path that can is /t:c"),
        (
            "/t:a",
            "the shared node /t:v/r reads /t:a/x, which would be node-local. Make /t:v/r node-local, too",
        ),
    ] {
        let error = Layout::changed(&SCHEMA, None, &vec![(path.to_owned(), Local)]).unwrap_err();
        assert!(error.ends_with(expected), "{error}");
    }
}
