use super::files::{digest_of, write};
use super::{
    DATA_BYTES_MAX, Disk, InitialConfiguration, ModelChange, PREVIOUS_PREFIX, Settings, StoredView,
    Tree, read_fitting, short, tree_of,
};
use crate::daemon::configuration::Overrides;
use crate::daemon::file_series::{FileSeries, backup_head};
use crate::daemon::migration::set_aside::{
    SET_ASIDE, first_line_for, forget_set_aside, set_aside_files,
};
use quorate_cluster::storage::Reserve;
use quorate_cluster::storage::simulated_disk::SimulatedDisk;
use quorate_model::base::ids::{Digest, Lineage, Revision};
use quorate_model::datastore::running::Running;
use quorate_model::state::test_server::schema;
use quorate_model::yang::tree::Seed;
use std::sync::Arc;

/// The agent starts with new models on an almost full disk.
#[test]
fn saving_earlier_data_uses_the_reserve_or_is_skipped() {
    let disk = SimulatedDisk::new();
    let keep = |name: &str| {
        let is_written =
            write(&disk, name, &[b'a'; 1000], FileSeries { prefix: PREVIOUS_PREFIX, max: 2 }, 1000)
                .unwrap();
        assert_eq!(is_written, disk.size(name).is_ok());
        is_written
    };
    let reserve = Reserve { bytes: 4000 };
    reserve.allocate(&disk).unwrap();
    disk.limit(Some(disk.used() + 500));
    assert!(keep("former-1-a.xml") && !reserve.is_allocated(&disk).unwrap());
    disk.limit(Some(disk.used() + 2500));
    assert!(keep("former-2-a.xml"), "there is room without the reserve");
    // The log entry with the new data needs the rest.
    Reserve { bytes: 400 }.allocate(&disk).unwrap();
    disk.limit(Some(disk.used() + 1500));
    let before = disk.used();
    assert!(!keep("former-3-a.xml"));
    assert_eq!(disk.used(), before, "the reserve stays, and no part of the file is left");
}

/// Models can be switched back and forth, so the revision alone does not identify the data.
#[test]
fn an_alarm_ends_when_the_complete_data_are_served_again() {
    let (disk, schema) = (SimulatedDisk::new(), schema());
    let data = |name: &str| {
        let text = format!("<top xmlns=\"urn:t\"><name>{name}</name></top>");
        let (edit, _) = read_fitting(text.as_bytes(), &schema).unwrap();
        Running::from(tree_of(&schema, Seed(1), &edit).unwrap())
    };
    for (file, name) in [("set-aside-1.xml", "a"), ("set-aside-2.xml", "b")] {
        let text = first_line_for(&data(name), &schema) + "<set-aside/>";
        write(&disk, file, text.as_bytes(), FileSeries { prefix: SET_ASIDE, max: 4 }, 0).unwrap();
    }
    write(&disk, "set-aside-3.xml", b"", FileSeries { prefix: SET_ASIDE, max: 4 }, 0).unwrap();
    forget_set_aside(&disk, &data("a"), &schema).unwrap();
    assert_eq!(set_aside_files(&disk), ["set-aside-2.xml", "set-aside-3.xml"]);
}

fn settings() -> Settings {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("quorate.toml");
    std::fs::write(&file, "").unwrap();
    Settings::load(Overrides { file: Some(file), ..Overrides::default() }).unwrap()
}

/// A node can join another cluster, whose data can have the same content and even the same
/// revision.
#[test]
fn earlier_data_are_restored_only_at_the_revision_that_replaced_them() {
    let (settings, schema) = (settings(), schema());
    let disk: Arc<dyn Disk> = Arc::new(SimulatedDisk::new());
    let of = |lineage| ModelChange {
        settings: &settings,
        disk: &disk,
        schema: &schema,
        lineage: Lineage(lineage),
    };
    let line = |lineage, revision| of(lineage).first_line(Revision(revision), Digest([1; 32]));
    let file = format!("{PREVIOUS_PREFIX}5-{}.xml", short(schema.schema_id));
    let mut text =
        (backup_head(&line(1, 6), digest_of(&|out| out.write_all(b"data"))) + "data").into_bytes();
    write(&*disk, &file, &text, FileSeries { prefix: PREVIOUS_PREFIX, max: 2 }, 0).unwrap();
    let found = Some((file.clone(), b"data".to_vec()));
    for (lineage, revision, expected) in [(1, 6, found), (1, 8, None), (2, 6, None)] {
        let found = of(1).earlier_data(&line(lineage, revision)).unwrap();
        assert_eq!(found, expected, "{lineage} {revision}");
    }
    // One letter has changed on the disk.
    *text.last_mut().unwrap() += 1;
    write(&*disk, &file, &text, FileSeries { prefix: PREVIOUS_PREFIX, max: 2 }, 0).unwrap();
    assert_eq!(of(1).earlier_data(&line(1, 6)).unwrap(), None);
}

/// Converted data must fit into one log entry.
#[test]
fn data_that_do_not_fit_into_a_log_entry_are_set_aside() {
    let (settings, schema) = (settings(), schema());
    let disk: Arc<dyn Disk> = Arc::new(SimulatedDisk::new());
    let change =
        ModelChange { settings: &settings, disk: &disk, schema: &schema, lineage: Lineage(1) };
    let nothing = Tree::empty(Seed(1));
    let read = |length: usize| {
        let name = "x".repeat(length);
        let text = format!("<top xmlns=\"urn:t\"><name>{name}</name></top>");
        let initial = InitialConfiguration { is_given: false, tree: nothing.clone() };
        let tree = &change.parse(text.into_bytes(), Seed(1)).unwrap().tree;
        let converted = change.read_or_replace(StoredView { schema: &schema, tree }, &initial);
        (converted.tree == nothing, converted.mismatches.len())
    };
    assert_eq!(read(DATA_BYTES_MAX / 2), (false, 0));
    assert_eq!(read(DATA_BYTES_MAX), (true, 1));
}

#[test]
fn chunks_give_the_same_result_as_the_full_text() {
    const NODES: &str = "leaf a { type string; } \
        list e { key k; ordered-by user; leaf k { type string; } leaf v { type string; } }";
    let model = |nodes: &str| {
        let text = format!("module m {{ namespace 'urn:m'; prefix m; container c {{ {nodes} }} }}");
        Arc::new(quorate_model::yang::libyang::compile_for_test(&[("m", &text)]))
    };
    let from = model(NODES);
    let entries =
        ["2", "1", "02"].map(|key| format!("<e><k>{key}</k><v>{}</v></e>", "x".repeat(40_000)));
    let text = format!("<c xmlns='urn:m'><a>1</a>{}</c>", entries.concat());
    let tree = tree_of(&from, Seed(1), &read_fitting(text.as_bytes(), &from).unwrap().0).unwrap();
    let stored = StoredView { schema: &from, tree: &tree };

    let settings = settings();
    let disk: Arc<dyn Disk> = Arc::new(SimulatedDisk::new());
    for (nodes, mismatches) in [
        (NODES.replace("leaf v", "leaf w"), 3),
        (NODES.replace("k { type string", "k { type uint8"), 1),
        (NODES.replace("list e { key k; ordered-by user;", "container e {"), 2),
        (format!("choice one {{ {NODES} }}"), 3),
    ] {
        let schema = &model(&nodes);
        let change = ModelChange { settings: &settings, disk: &disk, schema, lineage: Lineage(1) };
        let whole = change.parse(stored.text().unwrap(), Seed(1)).unwrap();
        let sum = change.parse_stored(stored).unwrap();
        assert!(sum.tree == whole.tree && sum.mismatches == whole.mismatches, "{nodes}");
        assert_eq!(sum.mismatches.len(), mismatches, "{nodes}");
    }
}
