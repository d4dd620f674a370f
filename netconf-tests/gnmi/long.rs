//! The tests that take long.

use super::{Client, receiver, start};
use crate::support::resident;

#[test]
#[ignore = "slow: `tools/check --long` runs it"]
fn receivers_equal_a_get_with_more_seeds() {
    for seed in [3, 5, 7, 9] {
        receiver::check(seed, 100);
    }
}

#[test]
#[ignore = "slow: `tools/check --long` runs it"]
fn a_client_that_stops_reading_delays_nobody_and_holds_bounded_memory() {
    let (agent, mut client) = start();
    let mut stalled = Client::at(&agent);
    let mut links = super::application(&agent);
    stalled.check("subscribe on_change @a/state => sync");
    client.check("subscribe on_change @a/state => sync");
    let padding = "x".repeat(50_000);
    // The second part sends 200 MB.
    let [before, after] = [0..1_000, 1_000..5_000].map(|rounds| {
        for round in rounds {
            let state = serde_json::json!({ "status": format!("{round}-{padding}") });
            super::push(&mut links, "a", state);
            client.check(&format!("next => @a/state/status={round}-~"));
        }
        resident(agent.pid())
    });
    assert!(after < before + (64 << 20), "from {before} to {after} bytes");
    client.check("set delete @b");
    // On a slow machine, the agent has given up by now.
    let answer = stalled.ask("converge");
    assert!(answer == "ok" || answer.starts_with("RESOURCE_EXHAUSTED"), "{answer:.300}");
}

#[test]
#[ignore = "slow: `tools/check --long` runs it"]
fn large_data_are_split_into_notifications_and_have_limits() {
    let (_agent, mut client) = start();
    let note = "x".repeat(100_000);
    let port = |it| format!(" update @{it}/config/name {it} update @{it}/config/note {note}");
    client.check(&format!("set {}", String::from_iter((0..100).map(port))));
    // The client refuses a message of more than 4 MiB.
    assert_eq!(client.ask("subscribe once /ports").matches("/note=").count(), 100);
    client.check(&format!("get {} => RESOURCE_EXHAUSTED ~64 MiB~", " /ports".repeat(7)));
    client.check(&format!("set {} => RESOURCE_EXHAUSTED ~", port(0).repeat(700)));
}

#[test]
#[ignore = "slow: `tools/check --long` runs it"]
fn the_subscriptions_of_a_user_have_a_limit_and_end_with_their_client() {
    let (agent, mut client) = start();
    let others = Vec::from_iter((0..12).map(|_| {
        let mut other = Client::at(&agent);
        other.check(&format!("subscribe on_change {} => sync", " /box".repeat(1_000)));
        other
    }));
    client.check("subscribe on_change /box => RESOURCE_EXHAUSTED ~");
    client.check("user ann\nsubscribe on_change /box => sync");
    drop(others);
    client.check("user boss\nsubscribe on_change /box =>> sync");
}
