//! Several validations at once (PROTOCOL L13).

use super::applications::Connection;
use crate::agent::tests::cluster::*;
use crate::limits::{VALIDATIONS_OVERTAKEN_MAX, VALIDATIONS_STACKED_MAX, VALIDATOR_QUICK_MS};
use quorate_model::api::hook::ApplicationRegistration;

/// Returns a cluster with a validator for `a` on each node. They have accepted `a=0` quickly.
fn with_validators(count: u64) -> (Cluster, Vec<Connection>) {
    let mut cluster = Cluster::for_applications(count);
    let validators: Vec<Connection> = (1..=count).map(|id| cluster.attach(id, "a")).collect();
    cluster.change("a", "0");
    validators.iter().for_each(|validator| cluster.accepts(*validator, "prepare - > a=0"));
    validators.iter().for_each(|validator| assert_eq!(cluster.take_calls(*validator), "decided"));
    (cluster, validators)
}

fn no() -> HookAnswer {
    HookAnswer::No("no room".to_owned())
}

#[test]
fn changes_without_a_common_validator_do_not_wait_for_each_other() {
    let (mut cluster, validators) = with_validators(3);
    let other = cluster.attach(2, "b");
    let slow = cluster.change("a", "x");
    assert_eq!(cluster.write("needs", "n"), Some(Answer::Ok));
    let quick = cluster.change("b", "1");
    cluster.accepts(other, "prepare a=0 needs=n > a=0 b=1 needs=n");
    assert_eq!((cluster.reply(quick), cluster.reply(slow)), (Some(Answer::Ok), None));
    validators.iter().for_each(|validator| cluster.accepts(*validator, "prepare a=0 > a=x"));
    assert_eq!(cluster.reply(slow), Some(Answer::Ok));
    validators.iter().for_each(|validator| assert_eq!(cluster.take_calls(*validator), "decided"));
    cluster.check_running("a=x b=1 twin=0 needs=n");
}

#[test]
fn a_change_that_others_have_made_invalid_during_its_validation_fails() {
    let (mut cluster, validators) = with_validators(1);
    let at = cluster.open(1);
    let removal = cluster.begin(at, cluster.set(Datastore::Running, "a", None));
    assert_eq!(cluster.write("needs", "n"), Some(Answer::Ok));
    cluster.accepts(validators[0], "prepare a=0 > -");
    assert!(cluster.refusal(removal).contains("../a"));
    assert_eq!(cluster.take_calls(validators[0]), "abort");
}

#[test]
fn a_change_is_validated_again_if_others_have_altered_its_effect() {
    let mut cluster = Cluster::for_applications(1);
    assert_eq!(
        [cluster.write("a", "0"), cluster.write("bound", "y")],
        [const { Some(Answer::Ok) }; 2]
    );
    let validator = cluster.connect_validator(1, cluster.validator("v", &["a", "bound"]));
    cluster.change("a", "x");
    // After other changes, nothing is stacked on the open validation.
    for (leaf, value) in [("twin", "1"), ("twin", "0"), ("b", "1")] {
        assert_eq!(cluster.write(leaf, value), Some(Answer::Ok));
    }
    cluster.accepts(validator, "voting, prepare a=0 bound=y > a=x bound=y");
    cluster.accepts(validator, "abort, prepare a=0 b=1 bound=y > a=x b=1");
    cluster.check_running("a=x b=1 twin=0");
}

#[test]
fn changes_with_the_same_validators_are_stacked_and_decided_in_order() {
    let (mut cluster, validators) = with_validators(3);
    let replies = ["1", "2"].map(|value| cluster.change("a", value));
    for validator in &validators {
        cluster.accepts(*validator, "prepare a=0 > a=1, prepare a=1 > a=2");
    }
    assert_eq!(replies.map(|reply| cluster.reply(reply)), [Some(Answer::Ok), None]);
    assert_eq!(cluster.write("b", "1"), Some(Answer::Ok));
    validators.iter().for_each(|validator| cluster.accepts(*validator, "decided"));
    validators.iter().for_each(|validator| assert_eq!(cluster.take_calls(*validator), "decided"));
    cluster.check_running("a=2 b=1 twin=0");
}

#[test]
fn a_refusal_makes_the_validations_on_top_of_it_void_even_if_they_are_refusals() {
    let (mut cluster, validators) = with_validators(3);
    let replies = ["1", "2"].map(|value| cluster.change("a", value));
    cluster.accepts(validators[0], "prepare a=0 > a=1, prepare a=1 > a=2");
    cluster.says(validators[0], no());
    assert_eq!(cluster.reply(replies[1]), None);
    cluster.take_calls(validators[1]);
    cluster.says(validators[1], no());
    assert!(cluster.refusal(replies[0]).contains("node-2"));
    assert_eq!(cluster.take_calls(validators[0]), "abort, abort, prepare a=0 > a=2");
    assert_eq!(cluster.reply(replies[1]), None);
}

#[test]
#[ignore = "slow"]
fn the_refusal_of_a_stacked_change_is_final_when_the_one_below_is_decided() {
    let (mut cluster, validators) = with_validators(3);
    let replies = ["1", "2"].map(|value| cluster.change("a", value));
    cluster.accepts(validators[0], "prepare a=0 > a=1, prepare a=1 > a=2");
    cluster.says(validators[0], no());
    for validator in &validators[1..] {
        cluster.accepts(*validator, "prepare a=0 > a=1, prepare a=1 > a=2, abort");
    }
    assert!(cluster.refusal(replies[1]).contains("node-1"));
    cluster.check_running("a=1 twin=0");
}

#[test]
fn a_change_that_is_invalid_on_top_of_an_open_validation_waits_for_its_end() {
    let mut cluster = Cluster::for_applications(1);
    assert_eq!(cluster.write("a", "0"), Some(Answer::Ok));
    let validator = cluster.connect_validator(1, cluster.validator("v", &["a", "needs"]));
    let at = cluster.open(1);
    cluster.begin(at, cluster.set(Datastore::Running, "a", None));
    let reply = cluster.change("needs", "n");
    assert_eq!(cluster.take_calls(validator), "voting, prepare a=0 > -");
    cluster.says(validator, no());
    cluster.accepts(validator, "abort, prepare a=0 > a=0 needs=n");
    assert_eq!(cluster.reply(reply), Some(Answer::Ok));
}

#[test]
fn the_deadline_of_a_call_runs_from_the_answer_to_the_call_before_it() {
    let (mut cluster, validators) = with_validators(1);
    let replies = ["1", "2", "3"].map(|value| cluster.change("a", value));
    cluster.take_calls(validators[0]);
    for reply in replies {
        cluster.wait(1_500);
        cluster.says(validators[0], HookAnswer::Yes);
        assert_eq!(cluster.reply(reply), Some(Answer::Ok));
    }
}

#[test]
fn calls_do_not_queue_up_for_a_slow_validator() {
    let (mut cluster, validators) = with_validators(1);
    cluster.change("a", "1");
    cluster.wait(2 * VALIDATOR_QUICK_MS);
    cluster.accepts(validators[0], "prepare a=0 > a=1");
    cluster.change("a", "2");
    cluster.change("a", "3");
    assert_eq!(cluster.take_calls(validators[0]), "decided, prepare a=1 > a=2");
}

#[test]
fn a_stack_has_a_limited_height() {
    let (mut cluster, validators) = with_validators(1);
    for value in 0..=VALIDATIONS_STACKED_MAX {
        cluster.change("a", &format!("v{value}"));
    }
    assert_eq!(
        cluster.take_calls(validators[0]).matches("prepare").count(),
        VALIDATIONS_STACKED_MAX
    );
    cluster.says(validators[0], HookAnswer::Yes);
    assert_eq!(cluster.take_calls(validators[0]).matches("prepare").count(), 1);
}

#[test]
fn a_change_that_is_overtaken_again_and_again_makes_the_others_wait() {
    let mut cluster = Cluster::with(1, |_| {
        let schema = Cluster::empty().schema;
        let paths =
            vec![quorate_model::yang::path_text::parse_schema_path(&schema, "/m:c/a").unwrap()];
        vec![LocalParticipant { rewrites: true, paths, ..registration(0, 1) }]
    });
    cluster.change("twin", "0");
    // The new container may concern the participant.
    while cluster.nodes[&1].agent.revision().0 == 0 {
        cluster.answer_call(1, HookAnswer::Yes);
    }
    let reply = cluster.change("a", "x");
    let Request::EditConfig { edit, .. } = cluster.set(Datastore::Running, "twin", Some("x"))
    else {
        panic!("no edit")
    };
    for round in 0..=VALIDATIONS_OVERTAKEN_MAX {
        let other = cluster.write("b", &round.to_string());
        assert_eq!(
            (other.is_some(), cluster.reply(reply)),
            (round < VALIDATIONS_OVERTAKEN_MAX, None)
        );
        for answer in [HookAnswer::Amend(edit.clone()), HookAnswer::Yes, HookAnswer::Yes] {
            cluster.answer_call(1, answer);
        }
    }
    cluster.check_running(&format!("a=x b={VALIDATIONS_OVERTAKEN_MAX} twin=x"));
}

#[test]
fn an_answer_to_a_later_call_does_not_stop_the_deadline_of_an_earlier_one() {
    let (mut cluster, validators) = with_validators(1);
    let [reply, _] = ["1", "2"].map(|value| cluster.change("a", value));
    cluster.take_calls(validators[0]);
    cluster.nodes.get_mut(&1).unwrap().open_calls.reverse();
    cluster.says(validators[0], HookAnswer::Yes);
    cluster.wait(2_000);
    assert!(cluster.refusal(reply).ends_with("it did not answer within 2000 ms"));
}

#[test]
fn a_validator_that_turns_slow_under_a_stack_is_not_passed_over() {
    let mut cluster = Cluster::for_applications(3);
    let registration =
        ApplicationRegistration { validates: true, ..cluster.validator("a", &["a"]) };
    let validator = cluster.connect_validator(cluster.follower(), registration);
    cluster.change("a", "0");
    cluster.accepts(validator, "voting, validate");
    cluster.accepts(validator, "prepare - > a=0");
    let replies: Vec<ReplyTo> = (1..=12).map(|it| cluster.change("a", &it.to_string())).collect();
    let mut calls = cluster.take_calls(validator);
    for _ in 0..10 {
        cluster.wait(1_500);
        cluster.says(validator, HookAnswer::Yes);
        calls += &cluster.take_calls(validator);
    }
    assert_eq!(cluster.reply(replies[0]), None);
    assert_eq!(calls.matches("abort").count(), 6, "one prepare and five validations end");
    cluster.check_running("a=0 twin=0");
}

#[test]
#[ignore = "slow"]
fn a_prepared_change_is_kept_while_the_leader_waits_for_other_members() {
    let (mut cluster, validators) = with_validators(3);
    let slow = ApplicationRegistration {
        validates: true,
        deadline_ms: 60_000,
        ..cluster.validator("slow", &["a"])
    };
    let slow = cluster.connect_validator(1, slow);
    let reply = cluster.change("a", "x");
    validators[1..].iter().for_each(|validator| cluster.accepts(*validator, "prepare a=0 > a=x"));
    cluster.wait(31_000);
    cluster.accepts(slow, "voting, validate");
    cluster.accepts(validators[0], "prepare a=0 > a=x");
    cluster.wait(31_000);
    assert_eq!((cluster.take_calls(validators[1]), cluster.reply(reply)), (String::new(), None));
}

#[test]
#[ignore = "slow"]
fn a_validator_on_a_member_with_a_full_disk_delays_nobody() {
    let mut cluster = Cluster::for_applications(3);
    let full = cluster.follower();
    cluster.attach(full, "a");
    cluster.nodes.get_mut(&full).unwrap().agent.set_free_space(FreeSpace::NONE);
    let replies = [cluster.change("b", "1"), cluster.change("a", "x")];
    cluster.wait(3_000);
    assert_eq!(replies.map(|reply| cluster.reply(reply)), [const { Some(Answer::Ok) }; 2]);
}

/// Otherwise its calls would pile up again after each timeout, and no change would ever be decided.
#[test]
fn answers_to_withdrawn_calls_do_not_make_a_slow_validator_quick() {
    let mut cluster = Cluster::for_applications(1);
    let registration =
        ApplicationRegistration { validates: true, ..cluster.validator("a", &["a"]) };
    let validator = cluster.connect_validator(1, registration);
    cluster.change("a", "0");
    cluster.accepts(validator, "voting, validate");
    cluster.accepts(validator, "prepare - > a=0");
    let [refused, ..] = ["1", "2", "3"].map(|value| cluster.change("a", value));
    assert_eq!(cluster.take_calls(validator).matches("validate").count(), 3);
    cluster.wait(1_500);
    cluster.says(validator, HookAnswer::No("no".to_owned()));
    assert!(cluster.refusal(refused).ends_with("no"));
    assert_eq!(cluster.take_calls(validator).matches("validate").count(), 1);
    (0..2).for_each(|_| cluster.says(validator, HookAnswer::Yes));
    assert_eq!(cluster.take_calls(validator), "");
}
