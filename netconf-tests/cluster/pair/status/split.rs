//! Lets the fences of both cards lie, and runs the commands of the page quorate-split.

use super::{Chassis, Fence, check_unsafe_to_stop};
use crate::support::agent::{program, root};
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::eventually;
use crate::support::routes::{read_ids, routes};
use crate::support::transcript::is_as_shown;
use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

const SHARED_ROUTE: u32 = 1;

/// The route that each card gets after the split.
const OWN_ROUTES: [u32; 2] = [10, 11];

/// Returns a pair whose cards have both gone on alone, and the card that was active before.
fn split_pair() -> (Chassis, usize) {
    let chassis = Chassis::start();
    let active = chassis.cluster.leader();
    let standby = 1 - active;
    chassis.cluster.session(active).edit("running", &routes([SHARED_ROUTE])).ok();

    // The cards pause in turn, which is like a broken link. The first fence lasts until the
    // connection is closed, because the paused card would otherwise read of its result later.
    let hold = chassis.card(active).agent.path("hold");
    let script = format!("while test -e {hold:?}; do sleep 0.05; done; exit 0");
    fs::write(&hold, "").unwrap();
    fs::write(chassis.card(active).agent.path("behaviour"), script).unwrap();
    chassis.set_fence(standby, Fence::Lies);

    chassis.card(standby).pause();
    eventually("the end of the connection", || {
        (chassis.card(active).status()["member"][standby]["connected"] == false).then_some(())
    });
    chassis.await_leaf(active, "role", "fencing");
    fs::remove_file(hold).unwrap();
    chassis.await_leaf(active, "role", "active");

    chassis.card(active).pause();
    chassis.card(standby).resume();
    chassis.await_leaf(standby, "role", "active");
    chassis.card(active).resume();

    for (card, route) in OWN_ROUTES.into_iter().enumerate() {
        chassis.cluster.session(card).edit("running", &routes([route])).ok();
    }
    (chassis, active)
}

#[track_caller]
fn check_split(chassis: &Chassis) {
    let text = "critical cluster: Split brain: both cards are active, because a fence has reported a \
                reset that did not happen. Each keeps its own data, and accepts changes.\n\
                Compare the cards, and choose one: man quorate-split";

    for (card, route) in OWN_ROUTES.into_iter().enumerate() {
        await_alarm(&chassis.card(card).agent, "fence-lied", text);
        let ids = read_ids(&mut chassis.cluster.session(card));
        assert_eq!(ids, BTreeSet::from([SHARED_ROUTE, route]));
    }
}

/// Runs a command in the directory of a card. `scp` copies two files to that of its partner.
fn run(chassis: &Chassis, card: usize, line: &str) -> String {
    let agent = &chassis.card(card).agent;
    let script = format!(
        "quorate() {{ {:?} \"$@\"; }}; scp() {{ cp \"$2\" \"$3\" {:?}; }}; exec 2>&1; {line}",
        program(),
        chassis.card(1 - card).agent.path("")
    );

    let mut bash = Command::new("bash");
    bash.args(["-c", &script]).env("QUORATE_UNIX", agent.socket()).current_dir(agent.path(""));
    String::from_utf8(bash.output().unwrap().stdout).unwrap()
}

/// Follows the page, with `winner` as its card-a.
fn follow_page(chassis: &Chassis, winner: usize) {
    let page = fs::read_to_string(root().join("conf/pages/quorate-split.md"))
        .unwrap()
        .replace("card-a", &chassis.card(winner).name)
        .replace("card-b", &chassis.card(1 - winner).name)
        .replace("/var/lib/quorate", "data");

    for block in page.split("```console").skip(1) {
        let (block, _) = block.split_once("```").unwrap();
        for step in block.split("\nnode-").skip(1) {
            let (card, step) = step.split_once("# ").unwrap();
            let (line, expected) = step.split_once('\n').unwrap_or((step, ""));

            eventually(step, || {
                let output = run(chassis, card.parse().unwrap(), line);
                let fits = is_as_shown(expected, &output);
                assert!(fits || line.ends_with("status"), "{step}\nbut the output is:\n{output}");
                fits.then_some(())
            });
        }
    }
}

fn check_choice(chassis: &Chassis, winner: usize) {
    let loser = 1 - winner;
    follow_page(chassis, winner);

    let saved = run(chassis, loser, "cat data/discarded-*");
    assert!(saved.contains(&format!("<id>{:07}</id>", OWN_ROUTES[loser])), "{saved}");

    chassis.cluster.session(loser).edit("running", &routes([2])).ok();
    for card in 0..2 {
        await_no_alarm(&chassis.card(card).agent, "fence-lied");
        let ids = read_ids(&mut chassis.cluster.session(card));
        assert_eq!(ids, BTreeSet::from([SHARED_ROUTE, 2, OWN_ROUTES[winner]]));
    }
}

#[test]
#[ignore = "slow"]
fn the_operator_can_choose_the_card_that_was_active() {
    let (chassis, active) = split_pair();
    check_split(&chassis);
    check_unsafe_to_stop(&chassis.card(active).agent, "has no vote");

    check_choice(&chassis, active);
}

#[test]
#[ignore = "slow"]
fn both_cards_keep_their_data_across_restarts_and_the_operator_can_choose_the_other() {
    let (mut chassis, active) = split_pair();

    assert!(chassis.agent(active).terminate().success());
    chassis.agent(active).run();
    check_split(&chassis);

    chassis.agent(1 - active).kill();
    chassis.agent(1 - active).run();
    check_split(&chassis);

    check_choice(&chassis, 1 - active);
}
