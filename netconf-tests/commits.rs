//! The same commits through every front end, on a node with a startup datastore of its own.
//!
//! A new rule for commits gets a row in `CASES`, and a new front end a variant of `FrontEnd`.

mod access;
mod front_ends;
mod late_confirmation;
mod restores;

use self::front_ends::{Device, FrontEnd};
use crate::audit::count;
use crate::shell::script;
use crate::support::access::operation;
use crate::support::eventually;
use crate::support::restconf::Shop;
use crate::support::socket::Socket;
use serde_json::json;

/// The circumstances of a commit.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Situation {
    Plain,
    RunningIsLocked,
    StartupIsLocked,
    CommitIsPending,
    ApplicationRefuses,
    StartupCannotBeWritten,
    /// Another session asks for the lock while an application votes on the commit.
    StartupIsLockedDuringVote,
    /// The session ends when running has the change, while the ok waits for an application.
    SessionEndsBeforeOk,
}

/// The effect of a commit, with a part of its error message.
#[derive(Debug, Clone, Copy)]
enum Effect {
    Saved,
    OnlyInRunning,
    Refused(&'static str),
    NotSaved(&'static str),
}

use Effect::{NotSaved, OnlyInRunning, Refused, Saved};

/// Each situation, with its effect in front ends that save, and in the standard operations of NETCONF.
const CASES: &[(Situation, Effect, Effect)] = &[
    (Situation::RunningIsLocked, Refused("running is locked"), Refused("running is locked")),
    (Situation::StartupIsLocked, Refused("startup is locked"), OnlyInRunning),
    (Situation::CommitIsPending, Refused("confirm"), Refused("confirm")),
    (Situation::ApplicationRefuses, Refused("not today"), Refused("not today")),
    (Situation::StartupCannotBeWritten, NotSaved("is lost at a restart"), OnlyInRunning),
    (Situation::StartupIsLockedDuringVote, Saved, OnlyInRunning),
    (Situation::SessionEndsBeforeOk, Saved, OnlyInRunning),
    (Situation::Plain, Saved, OnlyInRunning),
];

#[test]
#[ignore = "slow"]
fn every_front_end_commits_in_the_same_way() {
    let mut device = Device::start();
    for front_end in device.front_ends() {
        for &(situation, saving, standard) in CASES {
            let effect = if front_end.saves() { saving } else { standard };
            check(&device, front_end, situation, effect);
        }
    }

    device.agent.crash();
    assert!(device.has_change("running"));
}

fn check(device: &Device, front_end: FrontEnd, situation: Situation, effect: Effect) {
    eprintln!("{front_end:?}, {situation:?}");
    device.reset();
    let earlier_lines = device.settled_log().len();
    let answer = commit_in(device, front_end, situation);
    check_audit(&device.settled_log()[earlier_lines..], front_end, effect);

    match effect {
        Saved | OnlyInRunning => answer.unwrap(),
        Refused(reason) | NotSaved(reason) => {
            let error = answer.unwrap_err();
            assert!(error.contains(reason) && !error.contains("get-outcome"), "{error}");
        }
    }
    assert_eq!(device.has_change("running"), !matches!(effect, Refused(_)));
    assert_eq!(device.has_change("startup"), matches!(effect, Saved));
}

/// Checks the audit lines of one attempt.
fn check_audit(log: &str, front_end: FrontEnd, effect: Effect) {
    let client = front_end.client();
    let commits = count(
        log,
        &format!("change committed {client} transaction= | result=ok paths= | /shop:shop/name"),
    );
    let operations = format!("operation finished {client}");
    let failures = count(log, &operations) - count(log, &format!("{operations} | result=ok"));

    assert_eq!(commits, usize::from(!matches!(effect, Refused(_))), "{log}");
    if let Refused(_) | NotSaved(_) = effect {
        assert_eq!(failures, 1, "{log}");
    }
}

fn commit_in(device: &Device, front_end: FrontEnd, situation: Situation) -> Result<(), String> {
    let mut other = device.agent.session();
    let obstacle = device.agent.path("data/startup.xml.tmp");
    let mut application = None;
    match situation {
        Situation::Plain => {}
        Situation::RunningIsLocked => other.ok(&operation("lock{target{running}}")),
        Situation::StartupIsLocked => other.ok(&operation("lock{target{startup}}")),
        Situation::CommitIsPending => other.ok(&operation("commit{confirmed}")),
        Situation::StartupCannotBeWritten => std::fs::create_dir(&obstacle).unwrap(),
        Situation::ApplicationRefuses
        | Situation::StartupIsLockedDuringVote
        | Situation::SessionEndsBeforeOk => application = Some(validator(device)),
    }

    let answer = std::thread::scope(|scope| {
        let client = scope.spawn(|| device.commit(front_end));
        if let Some(application) = &mut application {
            interfere(device, application, situation);
        }
        client.join().unwrap()
    });

    if let Some(mut application) = application {
        application.stop_sending();
        while application.next().is_some() {}
    }
    if obstacle.is_dir() {
        std::fs::remove_dir(obstacle).unwrap();
    }
    other.close();
    // A session that has ended gets no answer.
    if situation == Situation::SessionEndsBeforeOk { Ok(()) } else { answer }
}

/// Attaches an application that votes, and for which the ok waits.
fn validator(device: &Device) -> Socket {
    let params = json!({
        "subscriptions": [{ "path": "/shop:shop" }],
        "phases": ["prepare", "commit"],
        "advisory": true,
        "wait": true,
        "deadline-ms": 60_000,
    });
    let mut application = Socket::attach(&device.agent, "validator", params);
    application.accept("commit");
    application.expect("voting");
    application
}

/// Acts while the commit is under way.
fn interfere(device: &Device, application: &mut Socket, situation: Situation) {
    let vote = application.expect("prepare");
    if situation == Situation::ApplicationRefuses {
        return application.fail(&vote, json!({ "code": 1, "message": "not today" }));
    }

    let mut other = device.agent.session();
    let lock = operation("lock{target{startup}}");
    if situation == Situation::StartupIsLockedDuringVote {
        other.send(&lock);
    }
    application.answer(&vote, json!({}));
    let commit = application.expect("commit");

    if situation == Situation::SessionEndsBeforeOk {
        let session = &commit["params"]["session"];
        other.ok(&operation(&format!("kill-session{{session-id={session}}}")));
        // The lock is granted only after the save.
        other.send(&lock);
    }
    other.reply().ok();
    application.answer(&commit, json!({}));
    other.close();
}

#[test]
fn the_edit_of_a_client_that_hangs_up_is_saved() {
    let device = Device::start();
    device.reset();
    let mut application = validator(&device);

    let mut curl = device.spawn_curl();
    application.accept("prepare");
    application.expect("commit");
    curl.kill().unwrap();
    curl.wait().unwrap();

    eventually("the save", || device.has_change("startup").then_some(()));
}

#[test]
fn an_empty_commit_saves_nothing_and_a_confirmed_one_respects_the_lock() {
    let mut shop = Shop::start("[datastores]\nstartup = true\n");
    shop.agent.session().edit("running", "<shop xmlns='urn:shop'><tax>1</tax></shop>").ok();
    script(&shop.agent, "configure; commit").fails_with("nothing to commit");

    shop.check(
        r#"
        user ann
        POST operations/ietf-netconf:commit => 204
        user boss
        GET @startup/shop:shop => 200 | lacks tax
        netconf lock{target{startup}}
        PUT ~/tax?confirmed=600 {"shop:tax":2} => 409 | in-use"#,
    );
}

#[test]
fn a_confirmed_edit_of_restconf_is_saved_when_netconf_confirms_it() {
    let mut shop = Shop::start("[datastores]\nstartup = true\n");
    shop.check(r#"PUT ~/tax?confirmed=600&persist=x {"shop:tax":2} => 201"#);
    shop.agent.session().ok("<commit><persist-id>x</persist-id></commit>");

    shop.agent.crash();
    assert!(shop.agent.session().read("running").contains("tax"));
}
