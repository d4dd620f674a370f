use super::PageWindow;
use crate::base::steps::Steps;
use crate::datastore::testing::{Dice, schema, tree};
use crate::request::instances::in_natural_order;
use crate::state::operational::device::{DeviceReport, RequestedConfiguration, joined, overlaid};
use crate::yang::origin::DeviceMark;
use crate::yang::tree::{Container, Key, KeyPath, Tree};

/// Returns a random part of the list `name`, in a random order.
fn entries(dice: &mut Dice, name: &str, value: &str) -> Tree {
    let mut keys = Vec::from_iter((0..14).filter(|_| dice.below(3) > 0));
    dice.shuffle(&mut keys);
    let entries = String::from_iter(keys.iter().map(|key| format!("{name}[{key}]{{v={value}}} ")));
    tree(&format!("c{{ {entries} }}"))
}

/// Returns the page of the joined list, and the length of that list.
fn page(
    window: &PageWindow,
    running: &Tree,
    reports: &[DeviceReport],
) -> (Vec<(Key, Container)>, usize) {
    let (schema, steps) = (schema(), Steps::only(u64::MAX));
    let reported = joined(Tree::empty(running.seed), reports, &steps).unwrap();
    let in_use = RequestedConfiguration::InUse(reports);
    let (all, _) = overlaid(&schema, running, reported.root.as_ref(), in_use, &steps).unwrap();

    let list = window.list_in(&all).unwrap();
    let rows = match &window.after {
        Some(key) => list.iter_after(key).collect(),
        None if window.is_natural => in_natural_order(&schema, window.list.0[1].0, list),
        None => list.iter().collect(),
    };
    let rows = rows.into_iter().take(window.positions.end).skip(window.positions.start);
    (rows.map(|(key, entry)| (key.clone(), entry.to_owned())).collect(), list.len())
}

#[test]
fn a_page_and_its_count_are_the_same_with_less_state() {
    let (schema, mut left_out) = (schema(), 0);
    for seed in 0..500 {
        let dice = &mut Dice(seed);
        let name = *dice.pick(&["l", "u"]);
        let container = schema.children_named(None, "c")[0];
        let node = schema.children_named(Some(container), name)[0];
        let key = |dice: &mut Dice| schema.list_key(node, &[dice.below(14).to_string().into()]);

        let running = entries(dice, name, "configured");
        let mut reports = ["one", "other"].map(|value| DeviceReport {
            root: entries(dice, name, value).root,
            ..Default::default()
        });
        let failed = KeyPath(vec![(container, None), (node, Some(key(dice)))]);
        reports[0].marks.insert(failed, DeviceMark::NotApplied);

        let (start, kind) = (dice.below(12), dice.below(3));
        let window = PageWindow {
            list: KeyPath(vec![(container, None), (node, None)]),
            after: (kind == 0).then(|| key(dice)),
            positions: start..start + 1 + dice.below(3),
            is_natural: kind == 1,
        };
        let narrowed =
            window.narrowed(&schema, &running, &reports, &Steps::only(u64::MAX)).unwrap();

        assert_eq!(page(&window, &running, &narrowed), page(&window, &running, &reports), "{seed}");
        left_out += usize::from(narrowed[0].root != reports[0].root);
    }
    assert!(left_out > 250, "{left_out}");
}
