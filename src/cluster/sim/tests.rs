//! Tests with seeds and scenarios that must pass.

mod planted;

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
#[ignore = "slow"]
fn a_single_node_keeps_its_guarantees() {
    let sum = check(1, 0..40);
    assert!(sum.acknowledged > 0 && sum.reads > 0 && sum.crashes > 0, "{sum}");
}

#[test]
#[ignore = "slow"]
fn three_nodes_keep_their_guarantees() {
    let sum = check(3, 0..25);
    let Counts { acknowledged, refused, unknown, reads, crashes, leaders, .. } = sum;
    let seen = [acknowledged, refused, unknown, reads, crashes, leaders];
    assert!(seen.iter().all(|count| *count > 0), "{sum}");
}

#[test]
#[ignore = "slow"]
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
#[ignore = "slow"]
fn a_repeated_edit_with_an_idempotency_key_takes_effect_once() {
    let sum = check(3, 60..75);
    assert!(sum.repeated > 100, "{sum}");
}

#[test]
#[ignore = "slow"]
fn two_learners_become_voters_by_a_joint_change() {
    let sum = check(3, 58..59);
    assert!(sum.joint > 0, "{sum}");
}

#[test]
fn applications_come_and_go_while_several_validations_are_open() {
    let mut sum = Counts::default();
    for seed in [8, 38] {
        sum += check(3, seed..seed + 1);
    }
    assert!(sum.stacked > 0 && sum.own_edits > 0, "{sum}");
}

#[test]
#[ignore = "slow"]
fn linked_participants_prepare_several_changes_at_once() {
    let mut sum = Counts::default();
    let end = if std::env::var_os("QUORATE_TEST_LONG").is_some() { 8_000 } else { 2_100 };
    for seed in (2_000..end).filter(|seed| super::workload::participants::have_pipelines(*seed)) {
        sum += check(3, seed..seed + 1);
    }
    assert!(sum.stacked > 0, "{sum}");
}

#[test]
#[ignore = "slow"]
fn members_keep_their_node_local_data() {
    let mut sum = Counts::default();
    for seed in (111..200).step_by(11).chain([243]) {
        sum += check(3, seed..seed + 1);
    }
    assert!(sum.in_views > 100 && sum.other_views > 0 && sum.provisional > 0, "{sum}");
}

#[test]
#[ignore = "slow"]
fn clusters_recover_by_witness_fallback_and_takeover() {
    let mut sum = Counts::default();
    for seed in [5, 16, 51, 91] {
        sum += check(3, seed..seed + 1);
    }
    assert!(sum.witness_terms > 0 && sum.separations > 0 && sum.takeovers > 0, "{sum}");
}

#[test]
#[ignore = "slow"]
fn five_nodes_keep_their_guarantees() {
    check(5, 0..10);
}

#[test]
#[ignore = "slow"]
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
#[ignore = "slow"]
fn seeds_that_once_found_a_bug_pass() {
    for seed in [59, 1726, 2044, 2494, 3681, 4312, 8061, 8726, 9494, 9976, 12039, 14792, 16088] {
        check(3, seed..seed + 1);
    }
    check(5, 11315..11316);
}

#[test]
#[ignore = "slow"]
fn the_same_seed_gives_the_same_trace() {
    let model = Model::new();
    let run = |seed| simulate(seed, Options::new(3), &model, None).trace;
    assert_eq!(run(7), run(7));
    assert_ne!(run(7), run(8));
}

/// Even if a leader evaluates changes on the wrong data, or proposes entries of another term,
/// `apply` makes these entries void.
#[test]
#[ignore = "slow"]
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
#[ignore = "slow"]
fn seeds_found_one_cluster() {
    for seed in (1012..1200).step_by(17) {
        check(3, seed..seed + 1);
    }
}

#[test]
#[ignore = "slow"]
fn planted_bugs_that_need_a_scenario_are_detected() {
    let model = Model::new();
    for (rule, by) in [
        ("catch-up-first", "S8"),
        ("receipt-holds-reads", "S8"),
        ("timer-before-ok", "S11"),
        ("validates-on-base", "V2"),
        ("lease-is-proven", "S8"),
        ("proven-conclusions", "S7"),
        ("to-one-term", "S12"),
        ("last-leader-believed", "S12"),
        ("digest-has-names", "S25"),
        ("read-covers-stored", "S8"),
        ("leader-states-first", "S8"),
        ("commit-asks-for-ack", "V3"),
        ("own-stored-proves-nothing", "S17"),
        ("one-candidate", "S34"),
        ("edit-stays-local", "S34"),
        ("loss-is-reported", "S34"),
        ("old-base-is-evicted", "S56"),
        ("validator-is-awaited", "S57"),
        ("release-ends", "S57"),
        ("armed-by-paired", "S46"),
        ("split-keeps-logs", "S48"),
        ("hook-returns-first", "S54"),
        ("late-hook-is-repaired", "V29"),
        ("absence-is-proved", "S55"),
        ("laggard-waits", "S55"),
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

#[test]
#[ignore = "slow"]
fn one_serial_candidate_explains_every_reply_of_every_member() {
    let model = Model::new();
    let options = Options::scenario("one-candidate").expect("the scenario exists");
    let end = if std::env::var_os("QUORATE_TEST_LONG").is_some() { 500 } else { 6 };

    let mut sum = Counts::default();
    for seed in 0..end {
        let report = simulate(seed, options, &model, None);
        assert!(report.violation.is_none(), "seed {seed}: {report:?}");
        sum += report.counts;
    }
    assert!(sum.acknowledged > 1000 && sum.refused > 1000 && sum.crashes > 10, "{sum}");
}

#[test]
#[ignore = "slow"]
fn no_change_passes_a_validator_unless_it_is_released() {
    let model = Model::new();
    let options = Options::scenario("validator-is-awaited").expect("the scenario exists");
    let end = if std::env::var_os("QUORATE_TEST_LONG").is_some() { 500 } else { 12 };

    let mut sum = Counts::default();
    for seed in 0..end {
        let report = simulate(seed, options, &model, None);
        assert!(report.violation.is_none(), "seed {seed}: {report:?}");
        sum += report.counts;
    }
    assert!(sum.acknowledged > 100 && sum.refused > 50 && sum.crashes > 10, "{sum}");
}

fn vip_options() -> Options {
    Options { is_attended: true, ..Options::new(3) }
}

#[test]
fn a_virtual_address_never_has_two_holders() {
    let report = simulate(0, vip_options(), &Model::new(), None);
    assert!(report.violation.is_none() && report.counts.address_changes > 30, "{report:?}");
}

#[test]
#[ignore = "slow"]
fn a_card_does_not_take_the_ended_sessions_of_an_earlier_boot_for_its_own() {
    let report = simulate(1114, Options::pair(), &Model::new(), None);
    assert!(report.violation.is_none(), "{report:?}");
}

#[test]
#[ignore = "slow"]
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
fn each_rule_has_its_own_name() {
    let names: Vec<&str> = planted_names().collect();
    for name in &names {
        assert!(Options::new(1).planted(name).is_some());
        assert_eq!(names.iter().filter(|other| other == &name).count(), 1, "{name}");
    }
    assert!(Options::new(1).planted("no rule").is_none());
    assert!(Options::new(1).planted("no-op-first+no rule").is_none());
}
