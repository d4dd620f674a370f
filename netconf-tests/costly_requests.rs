//! Requests that take long delay only their own session.

use crate::support::agent::{Agent, Settings};
use crate::support::eventually;
use crate::support::needs;
use crate::support::reply::Reply;
use crate::support::routes::{read_routes, routes};
use crate::support::session::{Session, get_config};
use std::fmt::Write as _;

/// A filter that never finishes. Each level multiplies the steps by the number of nodes in the YANG
/// library.
const ENDLESS: &str = "//*[count(//*[count(//*[count(//*[count(//*)>0])>0])>0])>0]";
/// The values of `FILTERS_WAITING_MAX` and `COSTLY_FILTERS_MAX` of the agent.
const WAITING_MAX: usize = 128;
const THREADS_MAX: usize = 8;
const DAY_MS: u32 = 86_400_000;

fn agent(filter_budget_ms: u32) -> Agent {
    let file = format!("[sessions]\nfilter-budget-ms = {filter_budget_ms}\n");
    Agent::start_with(Settings { file, ..Settings::default() })
}

fn get(select: &str) -> String {
    format!("<get><filter type=\"xpath\" select=\"{select}\"/></get>")
}

/// Opens sessions with costly requests, and waits until the agent has received all of these.
fn busy(agent: &Agent, observer: &mut Session, count: usize) -> Vec<Session> {
    let mut sessions: Vec<Session> = (0..count).map(|_| agent.session()).collect();
    for session in &mut sessions {
        session.send(&get(ENDLESS));
    }
    let began = "<netconf-state xmlns=\"urn:ietf:params:xml:ns:yang:ietf-netconf-monitoring\">\
                 <sessions><session><session-id/><in-rpcs/></session></sessions></netconf-state>";
    let began = format!("<get><filter>{began}</filter></get>");
    eventually("the agent has received all costly requests", || {
        let reply = observer.request(&began);
        let known = reply.data().find("netconf-state")?.child("sessions");
        let has_begun = |session: &Session| {
            known.all("session").any(|one| {
                one.value("session-id").is_some_and(|id| id == session.id.to_string())
                    && one.value("in-rpcs").is_some_and(|count| count == "1")
            })
        };
        sessions.iter().all(has_begun).then_some(())
    });
    sessions
}

#[track_caller]
fn is_refused(reply: &Reply, app_tag: &str) {
    let error = reply.error();
    let tags = (error.tag.as_str(), error.app_tag.as_deref());
    assert_eq!(tags, ("resource-denied", Some(app_tag)), "{}", reply.raw);
}

/// While eight endless filters are evaluated, other sessions can open, read, write and close.
#[test]
fn costly_filters_delay_no_other_session() {
    let agent = agent(DAY_MS);
    let mut observer = agent.session();
    let mut costly = busy(&agent, &mut observer, 8);
    observer.set_running(&routes(0..10));
    for _ in 0..100 {
        observer.request(&read_routes()).data();
    }
    for _ in 0..10 {
        let mut session = agent.session();
        session.request(&get("/*[local-name() = 'routes']")).data();
        session.close();
    }
    assert!(
        costly.iter_mut().all(|session| session.wire.is_silent()),
        "no costly filter has ended"
    );
}

/// The agent notices that a client has closed its connection to the local socket, and stops its
/// filter. A client that has only closed its sending direction still gets an answer.
#[test]
fn a_filter_is_stopped_when_its_client_has_gone() {
    let agent = agent(DAY_MS);
    let mut observer = agent.session();
    let mut costly = busy(&agent, &mut observer, THREADS_MAX + 1);
    let mut listening = costly.pop().expect("a session");
    listening.wire.end_of_input();
    let gone: Vec<u32> = costly.iter().map(|session| session.id).collect();
    drop(costly);
    let sessions = "<get><filter><netconf-state \
                    xmlns=\"urn:ietf:params:xml:ns:yang:ietf-netconf-monitoring\"><sessions/>\
                    </netconf-state></filter></get>";
    let mut open = || {
        let reply = observer.request(sessions);
        let known = reply.data().child("netconf-state").child("sessions");
        let ids = known.all("session").map(|one| one.value("session-id").expect("an id").parse());
        ids.collect::<Result<Vec<u32>, _>>().expect("numbers")
    };
    eventually("the sessions have ended", || {
        let open = open();
        gone.iter().all(|id| !open.contains(id)).then_some(())
    });
    assert!(open().contains(&listening.id));
}

/// Both kinds of filters have the same budget. The session continues after the error.
#[test]
#[ignore = "slow"]
fn a_filter_beyond_its_budget_is_refused() {
    let agent = agent(1);
    let mut session = agent.session();
    session.set_running(&routes(0..2_000));
    let mut subtree = "<routes xmlns=\"urn:bench:routes\">".to_owned();
    for n in 0..20_000 {
        write!(subtree, "<route><next-hop>10.0.{}.{}</next-hop></route>", n / 250, n % 250)
            .expect("memory");
    }
    subtree.push_str("</routes>");
    for costly in [get(ENDLESS), get_config("running", &subtree)] {
        is_refused(&session.request(&costly), "quorate:filter-too-costly");
        session.request(&read_routes()).data();
    }
}

/// The number of waiting filters of one user is limited.
#[test]
#[ignore = "slow"]
fn costly_filters_of_a_user_are_limited() {
    const REFUSED: usize = 3;
    let agent = agent(DAY_MS);
    let mut observer = agent.session();
    let mut costly = busy(&agent, &mut observer, THREADS_MAX + WAITING_MAX + REFUSED);
    let refused = eventually("the additional filters are refused", || {
        let all = costly.iter_mut().enumerate();
        let answered = all.filter_map(|(at, one)| (!one.wire.is_silent()).then_some(at));
        Some(answered.collect::<Vec<_>>()).filter(|answered| answered.len() >= REFUSED)
    });
    for at in refused {
        is_refused(&costly[at].reply(), "quorate:queue-full");
    }
    observer.request(&get("/*[local-name() = 'routes']")).data();
}

/// The inputs are those of `tools/bench --inputs`, which also measures the times.
#[test]
fn a_small_agent_answers_the_deepest_and_costliest_inputs_of_every_front_end() {
    needs::program("ssh-keygen");
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/netconf-tests/costly_requests/inputs.py");

    let mut python = needs::command("python3");
    let output = python.args(["-B", script, env!("CARGO_BIN_EXE_quorate")]).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
