//! Tests of the simulator itself: it must detect each planted bug.

use super::vip_options;
use crate::sim::{Model, Options, simulate};

/// The seeds below are for runs without `Stored`, and with a candidate on each member unless they set
/// the scope. These rules have scenarios.
const AS_AT_LEVEL_20: &str = "stored-is-sent+one-candidate";

/// Disables rules, and checks that the run with `nodes` nodes then violates one of the properties
/// in `by`.
#[track_caller]
fn assert_detected(rules: &str, nodes: usize, seed: u64, properties: &[&str]) {
    assert_detected_with(Options::new(nodes), rules, seed, properties);
}

/// Checks that a run passes with the options `correct`, but violates one of the properties in `by`
/// without these rules.
#[track_caller]
fn assert_detected_with(correct: Options, rules: &str, seed: u64, properties: &[&str]) {
    let model = Model::new();
    let correct = correct.planted(AS_AT_LEVEL_20).expect("the rule exists");
    let planted = correct.planted(rules).expect("the rules exist");
    let found = simulate(seed, planted, &model, None).violation;

    let kind = if correct.is_pair {
        "--pair".to_owned()
    } else if correct.is_attended {
        "--address --nodes 3".to_owned()
    } else {
        format!("--nodes {}", correct.nodes)
    };
    assert!(
        found.as_ref().is_some_and(|found| properties.contains(&found.property)),
        "seed {seed} gives {found:?} instead of {properties:?}. To find another seed, run \
         tools/dev/simulate {kind} --seeds 2000 --planted {AS_AT_LEVEL_20}+{rules}"
    );

    let found = simulate(seed, correct, &model, None).violation;
    assert!(found.is_none(), "{rules}, seed {seed}: {found:?}");
}

/// Disables `first` and `rule`, and checks that the run then violates the property `by`. It must
/// not violate it if only `first` is disabled.
#[track_caller]
fn assert_second_defense(first: &str, rule: &str, seed: u64, by: &str) {
    assert_detected(&format!("{first}+{rule}"), 3, seed, &[by]);

    let options =
        Options::new(3).planted(&format!("{AS_AT_LEVEL_20}+{first}")).expect("the rules exist");
    let found = simulate(seed, options, &Model::new(), None).violation;
    assert!(found.is_none_or(|found| found.property != by), "{first}, seed {seed}");
}

#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn the_planted_bug_of_pipelines_is_detected() {
    assert_detected("newest-aborts-first", 3, 2007, &["S5"]);
}

#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn planted_bugs_of_the_engine_are_detected() {
    for (rule, seed, by) in [
        ("durable-before-persisted", 10, &["S20"][..]),
        ("durable-before-sends", 2, &["S20"][..]),
        ("long-write-before-sends", 43, &["S20"][..]),
        ("flush-covers-earlier", 43, &["S20"][..]),
        ("view-before-sends", 2, &["S8"][..]),
        ("failed-write-ends", 13, &["S6"][..]),
        ("lease-before-view", 0, &["S8"][..]),
    ] {
        assert_detected(rule, 3, seed, by);
    }
    assert_detected("snapshot-before-prune", 1, 190, &["S6"]);
}

#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn planted_bugs_of_apply_are_detected() {
    let stale = "decides-on-head+base-revision";
    for (first, rule, seed, by) in [
        ("proposals-stay", "own-term", 1, "S9"),
        ("decides-on-head", "lock-fences", 7, "S10"),
        ("decides-on-head", "base-revision", 7, "S14"),
        (stale, "base-digest", 186, "S7"),
        (stale, "generation-named", 57, "S11"),
        ("decides-on-head+base-revision+base-digest", "result-digest", 7, "S7"),
        ("requests-known", "first-outcome-stands", 12, "S13"),
    ] {
        assert_second_defense(first, rule, seed, by);
    }
}

#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn planted_bugs_of_leaders_are_detected() {
    for (rules, seed, by) in [
        ("merged-with-head", 19, &["S13"][..]),
        ("no-op-first", 0, &["S14"][..]),
        ("head-ends", 1, &["S12", "V2"][..]),
        ("requests-known", 12, &["S12"][..]),
        ("members-before-ok", 12, &["S2", "S8"][..]),
        ("leader-shows-too", 43, &["S2", "S8"][..]),
        ("old-leases-count", 43, &["S8"][..]),
        ("age-of-generation", 64, &["S11"][..]),
        ("age-of-names", 39, &["S13"][..]),
        ("best-connected-leads", 9, &["V4"][..]),
        ("age-before-requests", 370, &["S11"][..]),
    ] {
        assert_detected(rules, 3, seed, by);
    }
}

#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn planted_bugs_of_members_are_detected() {
    for (rule, seed, by) in [
        ("sessions-stay-ended", 187, &["S12"][..]),
        ("prepared-ends", 3, &["S5"][..]),
        ("registrations-compared", 0, &["S2"][..]),
        ("starts-alone", 3, &["V1"][..]),
        ("commit-index-written", 3, &["U0"][..]),
        ("level-of-all", 42, &["fatal"][..]),
        ("stored-level-rises", 16, &["V2"][..]),
        ("seats-speak", 6, &["fatal"][..]),
    ] {
        assert_detected(rule, 3, seed, by);
    }
}

#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn planted_bugs_of_application_validation_are_detected() {
    for (rule, seed) in [
        ("newcomers-wait", 28),
        ("dead-is-no", 48),
        ("tagged-is-no", 8),
        ("required-blocks", 78),
        ("votes-in-order", 8),
        ("voted-is-committed", 268),
        ("only-own-edit-passes", 38),
    ] {
        assert_detected(rule, 3, seed, &["S22"]);
    }
    assert_detected("own-edit-passes", 3, 38, &["V4"]);
}

#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn a_starting_member_leaves_its_validation_to_a_stand_in() {
    assert_detected("starters-abstain", 3, 118, &["V22"]);
    assert_detected("stand-in-votes", 3, 118, &["S22"]);
}

#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn planted_bugs_of_views_are_detected() {
    for (rule, seed, by) in [
        ("view-of-origin", 111, "S25"),
        ("local-stays-local", 111, "S25"),
        ("conflicts-in-own-view", 111, "S25"),
        ("local-by-name", 155, "S25"),
        ("every-view-valid", 111, "S25"),
        ("invalid-blocks-nobody", 2498, "S25"),
        ("rollback-of-own", 111, "S25"),
        ("undo-restores-all", 133, "S11"),
        ("copy-at-move", 111, "S25"),
        ("provisional-ends", 1552, "S15"),
    ] {
        assert_detected(rule, 3, seed, &[by]);
    }
}

#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn planted_bugs_of_recovery_are_detected() {
    for (rule, seed, by) in [
        ("falls-back", 5, "V10"),
        ("not-before", 5, "S28"),
        ("comes-back", 5, "S28"),
        ("asks-for-rollback", 16, "V10"),
        ("learners-stay", 45, "S27"),
        ("witness-stands", 91, "V9"),
        ("witness-decides-nothing", 91, "S27"),
        ("witness-hands-over", 45, "V1"),
        ("read-only-holds", 137, "S27"),
        ("lost-are-named", 25, "S29"),
        ("no-majority-heard", 64, "S29"),
        ("whole-log-counts", 103, "S29"),
        ("revisions-jump", 181, "S29"),
        ("own-changes-stay", 129, "S49"),
    ] {
        assert_detected(rule, 3, seed, &[by]);
    }
}

#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn planted_bugs_of_seeds_are_detected() {
    for (rule, seed, by) in [
        ("all-seeds-empty", 1012, "S31"),
        ("call-stops-founding", 1012, "S31"),
        ("token-gives-role", 1012, "S32"),
        ("votes-stay-at-site", 1012, "S32"),
        ("busy-leader-is-shown", 1012, "S52"),
        ("voters-stay", 1012, "S32"),
        ("settings-again", 1012, "V13"),
    ] {
        assert_detected(rule, 3, seed, &[by]);
    }
}

#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn planted_bugs_of_a_switch_to_new_models_are_detected() {
    for (rule, seed, by) in [
        ("all-offer", 17, &["S33"][..]),
        ("loss-blocks-switch", 73, &["S33"]),
        ("last-data-are-tried", 73, &["S33"]),
        ("switch-drains", 94, &["S2", "S8", "S12"]),
        ("switch-is-followed", 94, &["V2", "V14"]),
    ] {
        assert_detected(rule, 3, seed, by);
    }
}

#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn planted_bugs_of_one_device_and_of_sites_are_detected() {
    for (rule, seed, by) in [
        ("unlock-discards", 169, "S34"),
        ("commit-empties", 26, "S34"),
        ("undo-leaves-candidate", 26, "S34"),
        ("preferred-leads", 26, "V15"),
        ("partial-locks-hold", 26, "S42"),
        ("conditions-hold", 26, "S43"),
        ("host-keys-stay", 1013, "S29"),
        ("cookie-key-ends", 1013, "S44"),
        ("sign-out-everywhere", 26, "S44"),
    ] {
        assert_detected(rule, 3, seed, &[by]);
    }
    assert_detected("survivors-follow", 5, 1182, &["V16"]);
}

#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn planted_bugs_of_sharing_are_detected() {
    for (rule, seed, by) in [
        ("reports-again", 1029, "V20"),
        ("relayed-once", 1012, "S40"),
        ("copy-on-majority", 1012, "S41"),
        ("push-outranks-adoption", 1012, "S41"),
        ("successor-has-applied", 1012, "S51"),
        ("unchecked-named", 1012, "S53"),
        ("useless-moves-end", 26, "V27"),
        ("lesser-lack-leads", 235, "V28"),
    ] {
        assert_detected(rule, 3, seed, &[by]);
    }
}

#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn planted_bugs_of_virtual_addresses_are_detected() {
    for (rule, seed) in [
        ("address-is-proven", 0),
        ("address-outlasted", 1),
        ("each-term-vacates", 1),
        ("vacated-after-release", 1),
        ("short-wait-needs-gate", 0),
        ("expiry-of-majority", 2),
    ] {
        assert_detected_with(vip_options(), rule, seed, &["S30"]);
    }
}

#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn planted_bugs_of_pairs_are_detected() {
    for (rule, seed, by) in [
        ("armed-for-one-boot", 4, "S45"),
        ("fence-in-silence", 25, "S45"),
        ("no-vote-disarms", 0, "S45"),
        ("fence-resets", 4, "S45"),
        ("alone-keeps-log", 2, "S46"),
        ("switch-is-awaited", 8, "S47"),
        ("armed-across-switch", 4, "V24"),
    ] {
        assert_detected_with(Options::pair(), rule, seed, &[by]);
    }
}

#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn the_planted_bug_of_events_is_detected() {
    assert_detected("event-times-rise", 3, 0, &["S26"]);
}

#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn planted_bugs_of_queues_are_detected() {
    let model = Model::new();
    for rule in ["queues-follow-budget", "copies-are-dropped"] {
        let planted = Options::new(3).planted(&format!("{AS_AT_LEVEL_20}+{rule}")).unwrap();
        let mut with_small_members = (22..).step_by(47).take(200);
        let seed = with_small_members
            .find(|seed| simulate(*seed, planted, &model, None).violation.is_some());

        assert_detected(rule, 3, seed.expect(rule), &["S50"]);
    }
}
