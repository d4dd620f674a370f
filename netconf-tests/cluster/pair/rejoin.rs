//! An administrator chooses remotely which card of a split pair gives up its data (PROTOCOL T11).

use super::chassis::Chassis;
use super::lone_start::{cut_power, start_alone, with_absence_check};
use super::{await_write, check_fence_runs};
use crate::accounts::{log_in, openssh};
use crate::cluster::takeover::take_over;
use crate::shell::Outcome;
use crate::support::access::{self, nacm};
use crate::support::agent::{PASSWORD, Settings};
use crate::support::alarms::{await_alarm, await_no_alarm, await_second_cluster};
use crate::support::reply::Reply;
use crate::support::routes::{read_ids, routes};
use crate::support::{eventually, http};
use std::fs;

const OPERATION: &str = "/restconf/operations/quorate-cluster:rejoin";
const CANNOT_ADMIT: &str = "the other side does not answer, has no leader, or is giving up";

fn start() -> Chassis {
    let file = format!("read-wait-ms = 200\n{}", http::settings().file);
    Chassis::start_like(&Settings { file, modules: None, ..access::settings() })
}

/// Lets card 0 commit route 2 alone, and stops both cards.
fn leave_card_1_behind(chassis: &mut Chassis) {
    assert!(chassis.agent(1).terminate().success());
    await_write(chassis, 0, 2);
    chassis.agent(0).kill();
}

/// Returns a split pair. Card 0 has the routes 1 and 2, and card 1 only the first one.
fn split_pair() -> Chassis {
    let mut chassis = start();
    chassis.cluster.session(0).edit("running", &routes([1])).ok();
    leave_card_1_behind(&mut chassis);

    chassis.agent(1).run();
    take_over(chassis.card(1), &["takeover", "--lost", "node-0"]);
    chassis.agent(0).run();
    await_choice(&chassis);
    chassis
}

/// Waits until each card could give up its data.
fn await_choice(chassis: &Chassis) {
    for card in 0..2 {
        await_second_cluster(&chassis.card(card).agent, "quorate cluster rejoin --yes");
        eventually("the plan", || {
            chassis.cluster.session(card).request(&rejoin(card, true)).is_ok().then_some(())
        });
    }
}

fn rejoin(card: usize, is_test: bool) -> String {
    format!(
        "<rejoin xmlns='urn:quorate:cluster'><member>node-{card}</member>\
         <test-only>{is_test}</test-only></rejoin>"
    )
}

/// Sends a request to a card over SSH.
fn send(chassis: &Chassis, card: usize, user: &str, request: &str) -> Reply {
    let (mut session, _connection) = log_in(&chassis.card(card).agent, user, PASSWORD);
    session.request(request)
}

#[track_caller]
fn check_refused(reply: &Reply, reason: &str) {
    let error = reply.error();
    assert!(error.message.contains(reason), "{error}");
}

/// Checks that the cards are a pair again with these routes, and that no fence has run.
#[track_caller]
fn check_joined(chassis: &Chassis, expected: &[u32]) {
    chassis.await_armed();
    for card in 0..2 {
        await_no_alarm(&chassis.card(card).agent, "second-cluster");
        check_routes(chassis, card, expected);
    }
    check_fence_runs(chassis, 0);
}

#[track_caller]
fn check_routes(chassis: &Chassis, card: usize, expected: &[u32]) {
    assert_eq!(Vec::from_iter(read_ids(&mut chassis.cluster.session(card))), expected);
}

fn saved_files(chassis: &Chassis, card: usize) -> Vec<String> {
    let entries = fs::read_dir(chassis.card(card).agent.path("data")).unwrap();
    let paths = entries.map(|entry| entry.unwrap().path().display().to_string());
    paths.filter(|path| path.contains("/discarded-")).collect()
}

#[test]
#[ignore = "slow"]
fn a_card_that_has_started_alone_with_older_data_names_the_cause_and_gives_them_up() {
    let mut chassis = with_absence_check(start(), "5");
    leave_card_1_behind(&mut chassis);
    start_alone(&mut chassis, 1);
    await_alarm(&chassis.card(1).agent, "lone-start", "major *\nStart node-0.*\n*");
    chassis.agent(0).run();

    let reasons = ["node-1 has gone on without this card", "this card has started without node-0"];
    for (card, reason) in reasons.into_iter().enumerate() {
        let text = format!(
            "critical cluster: The pair is split, because {reason}, and lacks some of its changes. *\n\
             *\n\
             On the card whose data you give up, call the operation rejoin with test-only false, or run: *"
        );
        await_alarm(&chassis.card(card).agent, "second-cluster", &text);

        let (_, page) = chassis.card(card).status_text();
        assert!(page.contains("Failover   not possible: the pair is split"), "{page}");
        assert!(!page.contains("attend") && !page.contains("Start node"), "{page}");
    }

    await_choice(&chassis);
    check_refused(&send(&chassis, 0, "boss", &rejoin(1, false)), "the request names node-1");
    let reply = send(&chassis, 1, "boss", &rejoin(1, false));
    let file = reply.element.value("file").expect(&reply.raw);
    assert!(fs::read_to_string(&file).unwrap().contains("0000001"));

    check_joined(&chassis, &[1, 2]);
    await_no_alarm(&chassis.card(1).agent, "lone-start");
    for card in 0..2 {
        check_refused(&send(&chassis, card, "boss", &rejoin(card, false)), "nothing to join");
    }
    assert_eq!([saved_files(&chassis, 0), saved_files(&chassis, 1)], [vec![], vec![file]]);
}

#[test]
#[ignore = "slow"]
fn a_card_that_cannot_save_its_data_or_reach_its_partner_keeps_them() {
    let mut chassis = split_pair();
    let obstacle = chassis.card(0).agent.path("data/discarded-2.xml.tmp");
    fs::create_dir(&obstacle).unwrap();
    check_refused(&send(&chassis, 0, "boss", &rejoin(0, false)), "cannot save its configuration");
    fs::remove_dir(obstacle).unwrap();

    await_choice(&chassis);
    chassis.agent(1).kill();
    check_refused(&send(&chassis, 0, "boss", &rejoin(0, false)), CANNOT_ADMIT);
    check_routes(&chassis, 0, &[1, 2]);
    assert_eq!(saved_files(&chassis, 0), [""; 0]);

    // The card crashes right after the reply, and its next start completes the request.
    chassis.agent(1).run();
    await_choice(&chassis);
    let input = r#"{"quorate-cluster:input": {"test-only": false}}"#;
    let reply = http::Client::at(&chassis.card(0).agent).request("POST", OPERATION, &[], input);
    chassis.agent(0).kill();
    let output = &reply.json()["quorate-cluster:output"];
    assert!(fs::read_to_string(output["file"].as_str().unwrap()).unwrap().contains("0000002"));

    chassis.agent(0).run();
    check_joined(&chassis, &[1]);
}

#[test]
#[ignore = "slow"]
fn a_card_whose_partner_vanishes_after_the_request_goes_on_with_its_data() {
    let mut chassis = split_pair();
    let status = chassis.card(0).status();
    cut_power(&mut chassis);

    let lineage = u128::from_str_radix(status["lineage"].as_str().unwrap(), 16).unwrap();
    let request = format!(
        r#"{{"Rejoin": {{"lineage": {lineage}, "incarnation": {}, "address": {:?}, "leaves_lineage": true}}}}"#,
        status["incarnation"],
        chassis.card(1).address
    );
    fs::write(chassis.card(0).agent.path("data/next-start"), request).unwrap();
    chassis.agent(0).spawn();

    await_write(&chassis, 0, 3);
    chassis.card(0).agent.await_log("could not rejoin, so this node keeps its data");
    check_routes(&chassis, 0, &[1, 2, 3]);
}

#[test]
#[ignore = "slow"]
fn at_most_one_card_takes_the_request_if_both_get_it() {
    let chassis = split_pair();
    let mut sessions = [0, 1].map(|card| chassis.cluster.session(card));
    for (card, session) in sessions.iter_mut().enumerate() {
        session.send(&rejoin(card, false));
    }

    let replies = sessions.map(|mut session| session.reply());
    match replies.each_ref().map(|reply| reply.element.value("file").is_some()) {
        [true, true] => panic!("both cards give up their data"),
        [true, false] => check_joined(&chassis, &[1]),
        [false, true] => check_joined(&chassis, &[1, 2]),
        [false, false] => {
            replies.iter().for_each(|reply| check_refused(reply, CANNOT_ADMIT));
            await_choice(&chassis);
            check_routes(&chassis, 0, &[1, 2]);
            check_routes(&chassis, 1, &[1]);
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_card_that_serves_only_the_users_of_its_file_takes_the_request_on_the_command_line() {
    let mut chassis = start();
    let [data, older] = ["data", "older"].map(|name| chassis.card(1).agent.path(name));
    let rules = nacm("for admin; permit exec rpc-name=rejoin");
    chassis.cluster.session(0).edit("running", &(routes([1]) + &rules)).ok();
    assert!(chassis.agent(1).terminate().success());
    crate::cluster::restored::copy(&data, &older);

    // Card 0 is one of two voters, so it has no leader after its start.
    chassis.bring_back(1);
    await_write(&chassis, 0, 2);
    cut_power(&mut chassis);
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&older, &data).unwrap();
    chassis.agent(1).run();
    take_over(chassis.card(1), &["takeover", "--lost", "node-0"]);
    chassis.agent(0).run();

    let agent = &chassis.card(0).agent;
    await_alarm(agent, "no-majority", "critical *, because the pair is split.\nSee the alarm *");
    eventually("the plan", || send(&chassis, 0, "boss", &rejoin(0, true)).is_ok().then_some(()));
    let command = "request rejoin member node-0 test-only false\n";
    let output = Outcome::of(openssh(agent, "boss", PASSWORD), command).output;

    check_joined(&chassis, &[1]);
    let [file] = &*saved_files(&chassis, 0) else { panic!("not one file: {output}") };
    assert!(output.contains(file), "{output}");
    assert!(fs::read_to_string(file).unwrap().contains("0000002"));
}
