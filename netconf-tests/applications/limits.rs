//! The limits of `src/limits/applications.rs`. The tests of the other limits are these:
//!
//! | limits | tests |
//! |---|---|
//! | `APPLICATION_CONNECTIONS_MAX`, `_RECORDS_MAX` | `protocol::connections_and_listed_applications_are_limited` |
//! | `APPLICATION_USER_CONNECTIONS_MAX`, `_ACCOUNT_CONNECTIONS_MAX` | `users::only_listed_accounts_take_part_and_all_others_are_under_access_control` |
//! | `APPLICATION_ATTACH_TIMEOUT_S` | `protocol::long::a_connection_without_attach_is_closed` |
//! | `APPLICATION_NAME_BYTES_MAX`, `_PATHS_MAX`, `_DEADLINE_MS_MAX` | `protocol::a_wrong_attach_names_its_fault_and_can_be_repeated` |
//! | `APPLICATION_LINE_BYTES_MAX` | `protocol::a_line_that_is_no_message_or_too_long_closes_its_connection` |
//! | `APPLICATION_ID_BYTES_MAX`, `_TEXT_CHARS_MAX` | in `src/app_protocol/message.rs` |
//! | `APPLICATION_REQUESTS_MAX` | `protocol::the_agent_stops_reading_while_too_many_requests_have_no_response` |
//! | `APPLICATION_PART_BYTES` | `following::a_long_change_comes_in_parts_and_waits_for_its_reader_alone` |
//! | `APPLICATION_BACKLOG_REVISIONS_MAX`, `_BYTES_MAX` | in `src/app_protocol/delivery/backlog.rs` |
//! | `OWN_VERDICT_WAIT_MS` | `votes::a_voter_that_thinks_can_read_both_sides_and_delays_no_other_path` |
//! | `PROVIDER_PARALLEL_MAX`, `STATE_AGE_MS_MAX`, `OPERATION_DEADLINE_MS_MAX` | `state::wrong_offers_are_refused` |
//! | `PUSHED_STATE_BYTES_MAX` | `state::much_state_takes_bounded_memory` |
//! | `PROVIDER_FAILURES_LOGGED` | `state::missing_state_is_always_reported` |
//! | `OPERATION_CALLS_MAX` | `operations::one_user_cannot_keep_a_handler_from_the_others` |
//! | `OPERATION_INPUT_BYTES_MAX` | `operations::invalid_input_never_reaches_the_application` |

use super::support::{REQUIRED, follower};
use crate::support::agent::{Agent, Settings};
use crate::support::eventually;
use crate::support::routes::routes;
use crate::support::session::Session;
use crate::support::socket::Socket;
use serde_json::json;
use std::time::Duration;

/// Answers a `commit` slowly while 18 more revisions queue up, and these as quickly as possible.
/// Returns how many of them came at once.
fn batches(
    session: &mut Session,
    socket: &mut Socket,
    ids: &mut impl Iterator<Item = u32>,
) -> Vec<usize> {
    let mut edit = || session.edit("running", &routes(ids.next())).ok();
    edit();
    let slow = socket.expect("commit");
    (0..18).for_each(|_| edit());
    std::thread::sleep(Duration::from_millis(21));
    socket.answer(&slow, json!({}));
    let mut sizes = Vec::new();
    while sizes.iter().sum::<usize>() < 18 {
        let mut batch = vec![socket.expect("commit")];
        let more = std::iter::repeat_with(|| socket.catch_up()).take_while(|it| !it.is_empty());
        batch.extend(more.flatten());
        batch.iter().for_each(|commit| socket.answer(commit, json!({})));
        sizes.push(batch.len());
    }
    sizes
}

/// `APPLICATION_PIPELINE_MAX` and `APPLICATION_PIPELINE_MS`.
#[test]
fn a_pipeline_has_one_request_after_a_slow_answer_and_sixteen_after_a_quick_one() {
    let (agent, mut ids) = (Agent::start(), 0..);
    let (mut socket, mut session) =
        (follower(&agent, json!({ "pipeline": true })), agent.session());
    eventually("an answer is quick enough", || {
        let sizes = batches(&mut session, &mut socket, &mut ids);
        assert!(sizes[0] == 1 && sizes.iter().all(|size| *size <= 16), "{sizes:?}");
        sizes.contains(&16).then_some(())
    });
    drop(socket);
    assert_eq!(batches(&mut session, &mut follower(&agent, json!({})), &mut ids), [1; 18]);
}

/// `APPLICATION_CONNECTIONS_MAX`.
#[test]
fn no_more_applications_can_be_required_than_can_connect() {
    let file =
        (0..257).map(|number| REQUIRED.replace("'routes'", &format!("'a{number}'"))).collect();
    let log = Agent::try_start(Settings { file, ..Settings::default() }).err().unwrap().log;
    assert!(log.contains("at most 256 applications can be required"), "{log}");
}

mod long {
    use crate::applications::device::{SENSOR, agent, check_failed, get, xml};
    use crate::applications::fault::Fault;
    use crate::applications::support::{ROUTE, Relay, follower};
    use crate::support::agent::Agent;
    use crate::support::cluster::Cluster;
    use crate::support::routes::routes;
    use crate::support::socket::{Socket, await_listed};
    use serde_json::json;
    use std::time::{Duration, Instant};

    /// `APPLICATION_STOP_MS`. An application has that time for its answers, and again to read the rest.
    #[test]
    #[ignore = "it waits for 2 s: `tools/check --long` runs it"]
    fn a_node_that_stops_waits_only_a_moment_for_its_applications() {
        let mut agent = Agent::start();
        let mut silent = follower(&agent, json!({}));
        agent.session().edit("running", &routes([1])).ok();
        silent.expect("commit");
        let mut deaf =
            Relay::attach(&agent, "deaf", &json!({ "subscriptions": [{ "path": ROUTE }] }));
        deaf.socket.accept("commit");
        deaf.suffer(&agent, Fault::Deaf);
        let began = Instant::now();
        agent.signal(rustix::process::Signal::TERM);
        assert_eq!(silent.next(), None);
        assert!(began.elapsed() >= Duration::from_secs(1), "{:?}", began.elapsed());
        agent.await_end();
        // The next longer limit, for an application that reads nothing, is 60 s.
        assert!((2..30).contains(&began.elapsed().as_secs()), "{:?}", began.elapsed());
    }

    /// `PROVIDER_DEADLINE_MS` and `OPERATION_DEADLINE_MS`.
    #[test]
    #[ignore = "it waits for 30 s: `tools/check --long` runs it"]
    fn reads_and_calls_have_deadlines_by_default() {
        let agent = agent();
        let offers =
            json!({ "providers": [{ "path": SENSOR }], "operations": [{ "path": "/box:reboot" }] });
        let (_silent, began) = (Socket::attach(&agent, "silent", offers), Instant::now());
        let mut caller = agent.session();
        caller.send(&xml("reboot"));
        check_failed(&get(&mut agent.session(), "health{sensor}"), "within 5000 ms");
        assert!(began.elapsed() >= Duration::from_secs(5));
        assert!(caller.reply().error().message.contains("within 30000 ms"));
        assert!(began.elapsed() >= Duration::from_secs(30));
    }

    /// `APPLICATION_WRITE_STALL_S`, on a single node and on a member.
    #[test]
    #[ignore = "it waits for 60 s: `tools/check --long` runs it"]
    fn an_application_that_reads_nothing_loses_its_connection() {
        let clusters = [1, 3].map(Cluster::start);
        let agents = clusters.each_ref().map(|cluster| &cluster.nodes.last().unwrap().agent);
        let (follow, began) = (json!({ "subscriptions": [{ "path": ROUTE }] }), Instant::now());
        let _relays = agents.map(|agent| {
            let relays = [("paused", Fault::Paused), ("deaf", Fault::Deaf)].map(|(name, fault)| {
                let mut relay = Relay::attach(agent, name, &follow);
                relay.socket.accept("commit");
                relay.suffer(agent, fault);
                relay
            });
            agent.session().edit("running", &routes(0..10_000)).ok();
            relays
        });
        std::thread::sleep(Duration::from_secs(30));
        for (agent, name) in agents.into_iter().flat_map(|it| [(it, "paused"), (it, "deaf")]) {
            let reason = json!("lost its connection: it read nothing for 60 s");
            await_listed(agent, name, "last-error", reason);
            await_listed(agent, name, "presence", json!("absent"));
            assert!(began.elapsed() >= Duration::from_secs(60));
        }
    }
}
