//! Tests with seeds that must pass, and with planted bugs that must be detected.

use super::{Counts, Model, Options, planted_names, simulate};

#[track_caller]
fn check(nodes: usize, seeds: std::ops::Range<u64>) -> Counts {
    let model = Model::new();
    let mut sum = Counts::default();
    for seed in seeds {
        let report = simulate(seed, Options::new(nodes), &model, None);
        assert!(report.violation.is_none(), "seed {seed}, nodes {nodes}: {report:?}");
        sum += report.counts;
    }
    sum
}

#[test]
fn a_single_node_keeps_its_guarantees() {
    let sum = check(1, 0..40);
    assert!(sum.acknowledged > 0 && sum.reads > 0 && sum.crashes > 0, "{sum}");
}

#[test]
fn three_nodes_keep_their_guarantees() {
    let sum = check(3, 0..25);
    let Counts { acknowledged, refused, unknown, reads, crashes, leaders, .. } = sum;
    let seen = [acknowledged, refused, unknown, reads, crashes, leaders];
    assert!(seen.iter().all(|count| *count > 0), "{sum}");
}

#[test]
fn three_nodes_keep_their_guarantees_in_more_runs() {
    let sum = check(3, 25..50);
    let Counts { lost, joined, removed, transfers, policies, upgrades, .. } = sum;
    let Counts { snapshots_sent, evaluations, long_writes, held, .. } = sum;
    // A run without these events would not test them.
    let seen = [lost, joined, removed, transfers, policies, upgrades];
    let beside = [snapshots_sent, evaluations, long_writes, held];
    assert!(seen.iter().chain(&beside).all(|count| *count > 0), "{sum}");
}

#[test]
fn a_repeated_named_edit_takes_effect_once() {
    let sum = check(3, 60..75);
    assert!(sum.repeated > 100, "{sum}");
}

#[test]
fn two_learners_become_voters_by_a_joint_change() {
    let sum = check(3, 50..51);
    assert!(sum.joint > 0, "{sum}");
}

#[test]
fn applications_come_and_go_while_several_votes_are_open() {
    let mut sum = Counts::default();
    for seed in [8, 38] {
        sum += check(3, seed..seed + 1);
    }
    assert!(sum.stacked > 0 && sum.own_edits > 0, "{sum}");
}

#[test]
fn linked_participants_prepare_several_changes_at_once() {
    let mut sum = Counts::default();
    let end = if std::env::var_os("QUORATE_TEST_LONG").is_some() { 8_000 } else { 2_100 };
    for seed in (2_000..end).filter(|seed| super::participants::have_pipelines(*seed)) {
        sum += check(3, seed..seed + 1);
    }
    assert!(sum.stacked > 0, "{sum}");
    notices("newest-aborts-first", 3, (2007, 0), &["S5"]);
}

#[test]
fn members_keep_their_own_data() {
    let mut sum = Counts::default();
    for seed in (111..200).step_by(11).chain([1541]) {
        sum += check(3, seed..seed + 1);
    }
    assert!(sum.in_views > 100 && sum.other_views > 0 && sum.provisional > 0, "{sum}");
}

#[test]
fn clusters_get_out_of_trouble() {
    let mut sum = Counts::default();
    for seed in [5, 16, 51, 91] {
        sum += check(3, seed..seed + 1);
    }
    assert!(sum.witness_terms > 0 && sum.separations > 0 && sum.takeovers > 0, "{sum}");
}

#[test]
fn five_nodes_keep_their_guarantees() {
    check(5, 0..10);
}

#[test]
fn five_idle_members_repeat_a_lost_report() {
    for seed in [2015, 2525, 3205] {
        check(5, seed..seed + 1);
    }
}

#[test]
fn a_participant_may_accept_data_that_it_has_rejected_before() {
    check(3, 13499..13500);
}

/// These seeds found bugs in the past.
#[test]
fn seeds_that_once_found_a_bug_pass() {
    for seed in [59, 2044, 2494, 3681, 4312, 8061, 8726, 9494, 9976, 12039, 14792, 16088] {
        check(3, seed..seed + 1);
    }
    check(5, 11315..11316);
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    let model = Model::new();
    let run = |seed| simulate(seed, Options::new(3), &model, None).trace;
    assert_eq!(run(7), run(7));
    assert_ne!(run(7), run(8));
}

/// Disables rules, and checks that some run with `nodes` nodes then violates one of the properties
/// in `by`. The same run must pass with all rules enabled. Tries the seed `hint` first, which found
/// a violation the last time. Returns the seed.
#[track_caller]
fn notices(rules: &str, nodes: usize, seeds: (u64, u64), by: &[&str]) -> u64 {
    notices_in(Options::new(nodes), rules, seeds, by)
}

/// Does the same for runs with these options.
#[track_caller]
fn notices_in(sound: Options, rules: &str, (hint, within): (u64, u64), by: &[&str]) -> u64 {
    let model = Model::new();
    let options = sound.planted(rules).expect("the rules exist");
    let found = |seed, options| simulate(seed, options, &model, None).violation;
    let mut seeds = std::iter::once(hint).chain(0..within);
    let notices =
        |seed: &u64| found(*seed, options).is_some_and(|found| by.contains(&found.property));
    let seed = seeds.find(notices);
    let seed = seed.unwrap_or_else(|| panic!("{rules}: not detected by {by:?} in {within} runs"));
    if seed != hint {
        eprintln!("{rules}: this test is faster with the hint {seed}");
    }
    let found = found(seed, sound);
    assert!(found.is_none(), "{rules}, seed {seed}: {found:?}");
    seed
}

/// Disables `first` and `rule`, and checks that some run then violates the property `by`. The same
/// run must not violate it if only `first` is disabled.
#[track_caller]
fn holds_behind(first: &str, rule: &str, seeds: (u64, u64), by: &str) {
    let seed = notices(&format!("{first}+{rule}"), 3, seeds, &[by]);
    let options = Options::new(3).planted(first).expect("the rules exist");
    let found = simulate(seed, options, &Model::new(), None).violation;
    assert!(found.is_none_or(|found| found.property != by), "{first}, seed {seed}");
}

#[test]
fn planted_bugs_of_the_engine_are_detected() {
    for (rule, seeds, by) in [
        ("durable-before-persisted", (10, 100), &["S20"][..]),
        ("durable-before-sends", (2, 100), &["S20"][..]),
        ("long-write-before-sends", (43, 300), &["S20"][..]),
        ("flush-covers-earlier", (43, 100), &["S20"][..]),
        ("view-before-sends", (24, 100), &["S8"][..]),
        ("failed-write-ends", (13, 100), &["S6"][..]),
        ("lease-before-view", (13, 100), &["S8"][..]),
    ] {
        notices(rule, 3, seeds, by);
    }
    notices("snapshot-before-prune", 1, (190, 500), &["S6"]);
}

/// Even if a leader evaluates changes on the wrong data, or proposes entries of another term,
/// `apply` makes these entries void.
#[test]
fn apply_protects_against_planted_bugs_of_leaders() {
    let model = Model::new();
    for first in ["decides-on-head", "proposals-stay"] {
        let options = Options::new(3).planted(first).expect("the rule exists");
        for seed in [0, 2, 3, 5, 11, 75] {
            let found = simulate(seed, options, &model, None).violation;
            assert!(found.is_none(), "{first}, seed {seed}: {found:?}");
        }
    }
}

#[test]
fn planted_bugs_of_apply_are_detected() {
    let stale = "decides-on-head+base-revision";
    for (first, rule, seeds, by) in [
        ("proposals-stay", "own-term", (1, 100), "S9"),
        ("decides-on-head", "lock-fences", (11, 100), "S10"),
        ("decides-on-head", "base-revision", (2, 100), "S14"),
        (stale, "base-digest", (285, 300), "S7"),
        (stale, "generation-named", (57, 100), "S11"),
        ("decides-on-head+base-revision+base-digest", "result-digest", (2, 100), "S7"),
        ("requests-known", "first-outcome-stands", (12, 100), "S13"),
    ] {
        holds_behind(first, rule, seeds, by);
    }
}

#[test]
fn planted_bugs_of_leaders_are_detected() {
    for (rules, seeds, by) in [
        ("merged-with-head", (19, 400), &["S13"][..]),
        ("no-op-first", (0, 100), &["S14"][..]),
        ("head-ends", (2, 100), &["S12", "V2"][..]),
        ("requests-known", (12, 100), &["S12"][..]),
        ("members-before-ok", (12, 100), &["S2", "S8"][..]),
        ("leader-shows-too", (24, 200), &["S2", "S8"][..]),
        ("old-leases-count", (81, 200), &["S8"][..]),
        ("age-of-generation", (24, 600), &["S11"][..]),
        ("age-of-names", (39, 300), &["S13"][..]),
        ("best-connected-leads", (9, 100), &["V4"][..]),
        ("age-before-requests", (832, 400), &["S11"][..]),
    ] {
        notices(rules, 3, seeds, by);
    }
}

#[test]
fn planted_bugs_of_members_are_detected() {
    for (rule, seeds, by) in [
        ("sessions-stay-ended", (187, 400), &["S12"][..]),
        ("prepared-ends", (0, 100), &["S5"][..]),
        ("registrations-compared", (0, 150), &["S2"][..]),
        ("starts-alone", (3, 100), &["V1"][..]),
        ("commit-index-written", (14, 150), &["U0"][..]),
        ("level-of-all", (17, 100), &["fatal"][..]),
        ("seats-speak", (6, 200), &["fatal"][..]),
    ] {
        notices(rule, 3, seeds, by);
    }
}

#[test]
fn planted_bugs_of_votes_of_applications_are_detected() {
    for (rule, seeds) in [
        ("newcomers-wait", (28, 200)),
        ("dead-is-no", (28, 200)),
        ("tagged-is-no", (8, 200)),
        ("required-blocks", (78, 200)),
        ("votes-in-order", (8, 200)),
        ("voted-is-committed", (108, 400)),
        ("only-own-edit-passes", (38, 200)),
    ] {
        notices(rule, 3, seeds, &["S22"]);
    }
    notices("own-edit-passes", 3, (38, 200), &["V4"]);
}

#[test]
fn a_starting_member_leaves_its_vote_to_a_stand_in() {
    notices("starters-abstain", 3, (118, 500), &["V22"]);
    notices("stand-in-votes", 3, (118, 500), &["S22"]);
}

#[test]
fn planted_bugs_of_views_are_detected() {
    for (rule, hint, by) in [
        ("view-of-origin", 111, "S25"),
        ("local-stays-local", 111, "S25"),
        ("conflicts-in-own-view", 111, "S25"),
        ("local-by-name", 155, "S25"),
        ("every-view-valid", 111, "S25"),
        ("invalid-blocks-nobody", 1101, "S25"),
        ("rollback-of-own", 111, "S25"),
        ("undo-restores-all", 133, "S11"),
        ("copy-at-move", 111, "S25"),
        ("provisional-ends", 1552, "S15"),
    ] {
        notices(rule, 3, (hint, 1000), &[by]);
    }
}

#[test]
fn planted_bugs_of_the_ways_out_of_trouble_are_detected() {
    for (rule, hint, by) in [
        ("falls-back", 5, "V10"),
        ("not-before", 5, "S28"),
        ("comes-back", 5, "S28"),
        ("asks-for-rollback", 16, "V10"),
        ("learners-stay", 45, "S27"),
        ("witness-stands", 91, "V9"),
        ("witness-decides-nothing", 91, "S27"),
        ("witness-hands-over", 45, "V1"),
        ("read-only-holds", 137, "S27"),
        ("lost-are-named", 207, "S29"),
        ("no-majority-heard", 51, "S29"),
        ("whole-log-counts", 51, "S29"),
        ("revisions-jump", 181, "S29"),
        ("own-changes-stay", 51, "S49"),
    ] {
        notices(rule, 3, (hint, 1000), &[by]);
    }
}

#[test]
fn planted_bugs_of_seeds_are_detected() {
    for seed in (1012..1200).step_by(17) {
        check(3, seed..seed + 1);
    }
    for (rule, hint, by) in [
        ("all-seeds-empty", 1012, "S31"),
        ("call-stops-founding", 1012, "S31"),
        ("token-gives-role", 1012, "S32"),
        ("voters-stay", 1012, "S32"),
        ("settings-again", 1012, "V13"),
    ] {
        notices(rule, 3, (hint, 1200), &[by]);
    }
}

#[test]
fn planted_bugs_of_a_switch_to_new_models_are_detected() {
    for (rule, hint, by) in [
        ("all-offer", 10, &["S33"][..]),
        ("loss-blocks-switch", 73, &["S33"]),
        ("last-data-are-tried", 500, &["S33"]),
        ("switch-drains", 94, &["S2", "S8", "S12"]),
        ("switch-is-followed", 94, &["V2", "V14"]),
    ] {
        notices(rule, 3, (hint, 1000), by);
    }
}

#[test]
fn planted_bugs_of_one_device_and_of_sites_are_detected() {
    for (rule, hint, by) in [
        ("unlock-discards", 169, "S34"),
        ("commit-empties", 26, "S34"),
        ("preferred-leads", 26, "V15"),
        ("partial-locks-hold", 26, "S42"),
        ("conditions-hold", 26, "S43"),
        ("host-keys-stay", 1013, "S29"),
        ("cookie-key-ends", 1013, "S44"),
        ("sign-out-everywhere", 26, "S44"),
    ] {
        notices(rule, 3, (hint, 2000), &[by]);
    }
    notices("survivors-follow", 5, (1182, 2000), &["V16"]);
}

#[test]
fn planted_bugs_of_sharing_are_detected() {
    for (rule, hint, by) in [
        ("reports-again", 1029, "V20"),
        ("relayed-once", 1012, "S40"),
        ("copy-on-majority", 1012, "S41"),
        ("push-outranks-adoption", 1012, "S41"),
    ] {
        notices(rule, 3, (hint, 1200), &[by]);
    }
}

#[test]
fn planted_bugs_that_need_a_scenario_are_detected() {
    let model = Model::new();
    for (rule, by) in [
        ("catch-up-first", "S8"),
        ("receipt-holds-reads", "S8"),
        ("timer-before-ok", "S11"),
        ("lease-is-proven", "S8"),
        ("proven-conclusions", "S7"),
        ("to-one-term", "S12"),
        ("last-leader-believed", "S12"),
        ("digest-has-names", "S25"),
        ("armed-by-paired", "S46"),
        ("split-keeps-logs", "S48"),
    ] {
        let options = Options::scenario(rule).expect("the scenario exists");
        let planted = options.planted(rule).expect("the rule exists");

        let mut violated = Vec::new();
        for seed in 0..3 {
            let found = simulate(seed, options, &model, None).violation;
            assert!(found.is_none(), "{rule}, seed {seed}: {found:?}");
            violated.extend(simulate(seed, planted, &model, None).violation);
        }
        assert!(violated.iter().any(|found| found.property == by), "{rule}: {violated:?}");
    }
}

fn attended() -> Options {
    Options { is_attended: true, ..Options::new(3) }
}

#[test]
fn a_virtual_address_never_has_two_holders() {
    let report = simulate(0, attended(), &Model::new(), None);
    assert!(report.violation.is_none() && report.counts.address_changes > 30, "{report:?}");
}

#[test]
fn planted_bugs_of_virtual_addresses_are_detected() {
    let model = Model::new();
    for (rule, hint) in [
        ("address-is-proven", 0),
        ("address-outlasted", 1),
        ("each-term-vacates", 1),
        ("vacated-after-release", 1),
        ("short-wait-needs-gate", 0),
        ("expiry-of-majority", 2),
    ] {
        let options = attended().planted(rule).expect("the rule exists");
        let found = |seed| simulate(seed, options, &model, None).violation;
        let mut violations = std::iter::once(hint).chain(0..100).filter_map(found);
        assert!(violations.any(|found| found.property == "S30"), "{rule}");
    }
}

#[test]
fn a_pair_keeps_its_guarantees() {
    let model = Model::new();
    let mut sum = Counts::default();

    // 490 has a change right after a fence, and 1241 a read lease for an earlier boot.
    for seed in (0..4).chain([490, 1241]) {
        let report = simulate(seed, Options::pair(), &model, None);
        assert!(report.violation.is_none(), "seed {seed}: {report:?}");
        sum += report.counts;
    }

    let seen = [sum.acknowledged, sum.stops, sum.failovers, sum.failed_fences];
    assert!(seen.iter().all(|count| *count > 0), "{sum}");
}

#[test]
fn planted_bugs_of_pairs_are_detected() {
    for (rule, hint, by) in [
        ("armed-for-one-boot", 4, "S45"),
        ("fence-in-silence", 25, "S45"),
        ("no-vote-disarms", 0, "S45"),
        ("fence-resets", 4, "S45"),
        ("alone-keeps-log", 2, "S46"),
        ("switch-is-awaited", 5, "S47"),
        ("armed-across-switch", 4, "V24"),
    ] {
        notices_in(Options::pair(), rule, (hint, 300), &[by]);
    }
}

#[test]
fn the_planted_bug_of_events_is_detected() {
    notices("event-times-rise", 3, (0, 20), &["S26"]);
}

#[test]
fn each_rule_has_its_own_name() {
    let names: Vec<&str> = planted_names().collect();
    for name in &names {
        assert!(Options::new(1).planted(name).is_some());
        assert_eq!(names.iter().filter(|other| other == &name).count(), 1, "{name}");
    }
    assert!(Options::new(1).planted("no rule").is_none());
    assert!(Options::new(1).planted("no-op-first+no rule").is_none());
}
