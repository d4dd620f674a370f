//! RFC 6241, section 8.4: confirmed commits, follow-up commits, the rollback after a timeout, a
//! session or a restart, and cancel-commit.

use crate::support::agent::Agent;
use crate::support::eventually;
use crate::support::session::Session;
use crate::support::timer::{ShortTimer, with_short_timer};
use std::time::{Duration, Instant};

const NS: &str = "xmlns=\"urn:quorate:test\"";

fn name(value: &str) -> String {
    format!("<top {NS}><name>{value}</name></top>")
}

fn commit(parameters: &str) -> String {
    format!("<commit>{parameters}</commit>")
}

fn confirmed(parameters: &str) -> String {
    commit(&format!("<confirmed/>{parameters}"))
}

fn timeout(timer: ShortTimer) -> String {
    format!("<confirm-timeout>{}</confirm-timeout>", timer.seconds)
}

fn cancel(persist_id: &str) -> String {
    match persist_id {
        "" => "<cancel-commit/>".to_owned(),
        id => format!("<cancel-commit><persist-id>{id}</persist-id></cancel-commit>"),
    }
}

/// Starts an agent whose running contains the name `before`, and opens a session.
fn prepared() -> (Agent, Session) {
    let agent = Agent::start();
    let mut session = agent.session();
    session.set_running(&name("before"));
    (agent, session)
}

/// Makes a confirmed commit with the name `during`.
#[track_caller]
fn commit_during(session: &mut Session, parameters: &str) {
    session.edit("candidate", &name("during")).ok();
    session.ok(&confirmed(parameters));
    session.holds("running", &name("during"));
}

#[track_caller]
fn becomes(session: &mut Session, content: &str) {
    let expected = crate::support::session::data(content);
    eventually("running has the expected content", || {
        (session.read("running") == expected).then_some(())
    });
}

/// Checks that no confirmed commit is pending: all sessions may edit running, and there is nothing
/// to cancel.
#[track_caller]
fn nothing_is_pending(session: &mut Session) {
    session.request(&cancel("")).fails_with("operation-failed");
    session.edit("running", &format!("<tag {NS}>free</tag>")).ok();
}

/// 8.4.1: a confirming commit makes the change permanent.
#[test]
fn a_confirming_commit_keeps_the_change() {
    with_short_timer(1, |timer| {
        let (agent, mut session) = prepared();
        timer.before_end(|| {
            commit_during(&mut session, &timeout(timer));
            session.ok("<commit/>");
        })?;

        nothing_is_pending(&mut session);
        let began = Instant::now();
        eventually("two timeouts have passed", || {
            (began.elapsed() > 2 * timer.duration()).then_some(())
        });
        let expected = format!("{}<tag {NS}>free</tag>", name("during"));
        session.holds("running", &expected);
        drop(session);
        agent.session().holds("running", &expected);
        Some(())
    });
}

/// 8.4.1: without a confirming commit, running is rolled back after the timeout, and not earlier.
#[test]
fn a_confirmed_commit_is_rolled_back_after_its_timeout() {
    with_short_timer(1, |timer| {
        let (_agent, mut session) = prepared();
        let began = Instant::now();
        timer.before_end(|| commit_during(&mut session, &timeout(timer)))?;
        becomes(&mut session, &name("before"));
        assert!(began.elapsed() >= timer.duration(), "{:?}", began.elapsed());
        nothing_is_pending(&mut session);
        Some(())
    });
}

/// 8.4.1: the default timeout is 600 seconds.
#[test]
fn the_default_timeout_is_longer_than_a_second() {
    let (_agent, mut session) = prepared();
    commit_during(&mut session, "");
    let began = Instant::now();
    eventually("some time has passed", || {
        (began.elapsed() > Duration::from_millis(1500)).then_some(())
    });
    session.holds("running", &name("during"));
    session.ok("<commit/>");
}

/// 8.4.5.1: the timeout is a number from 1 to 4294967295.
#[test]
fn a_timeout_out_of_range_is_an_invalid_value() {
    let (_agent, mut session) = prepared();
    session.edit("candidate", &name("during")).ok();
    for timeout in ["0", "-1", "4294967296", "soon", ""] {
        session
            .request(&confirmed(&format!("<confirm-timeout>{timeout}</confirm-timeout>")))
            .fails_with("invalid-value");
    }
    session.holds("running", &name("before"));
    session.ok(&confirmed("<confirm-timeout>4294967295</confirm-timeout>"));
    session.ok("<commit/>");
    nothing_is_pending(&mut session);
}

/// 8.4.4.1: cancel-commit restores the earlier configuration.
#[test]
fn cancel_commit_restores_running_at_once() {
    let (agent, mut session) = prepared();
    commit_during(&mut session, "");
    let mut other = agent.session();
    other.request(&cancel("")).fails_with("in-use");
    other.request(&cancel("guess")).fails_with("invalid-value");
    session.request(&cancel("guess")).fails_with("invalid-value");
    session.ok(&cancel(""));
    session.holds("running", &name("before"));
    nothing_is_pending(&mut session);
}

/// 8.4.4.1: cancel-commit fails if no confirmed commit is pending.
#[test]
fn cancel_commit_without_a_pending_commit_fails() {
    let (_agent, mut session) = prepared();
    session.request(&cancel("")).fails_with("operation-failed");
    let fault = session.request(&cancel("p")).error();
    assert!(["operation-failed", "invalid-value"].contains(&fault.tag.as_str()), "{fault}");
}

/// 8.4.1: "if the session issuing the confirmed commit is terminated for any reason" it is rolled
/// back.
#[test]
fn the_end_of_the_session_causes_a_rollback() {
    let (agent, mut observer) = prepared();
    let ends: [fn(Session, &mut Session); 3] = [
        |session, _| session.close(),
        |session, _| drop(session),
        |session, killer| {
            let id = session.id;
            killer.ok(&format!("<kill-session><session-id>{id}</session-id></kill-session>"));
        },
    ];
    for end in ends {
        let mut session = agent.session();
        commit_during(&mut session, "");
        end(session, &mut observer);
        becomes(&mut observer, &name("before"));
    }
    nothing_is_pending(&mut observer);
}

/// 8.4.1: with persist, the commit survives its session, and every session with the token can
/// confirm it.
#[test]
fn a_persistent_commit_survives_its_session() {
    let (agent, mut other) = prepared();
    let ends: [fn(Session, &mut Session); 3] = [
        |session, _| session.close(),
        |session, _| drop(session),
        |session, killer| {
            let id = session.id;
            killer.ok(&format!("<kill-session><session-id>{id}</session-id></kill-session>"));
        },
    ];
    for end in ends {
        let mut session = agent.session();
        commit_during(&mut session, "<persist>token</persist>");
        end(session, &mut other);
        other.request("<commit/>").fails_with("in-use");
        other.request(&commit("<persist-id>wrong</persist-id>")).fails_with("invalid-value");
        other.request(&cancel("wrong")).fails_with("invalid-value");
        other.holds("running", &name("during"));
        other.ok(&commit("<persist-id>token</persist-id>"));
        other.holds("running", &name("during"));
        other.set_running(&name("before"));
    }
    nothing_is_pending(&mut other);
}

/// 8.4.1: a persistent commit also has a timeout.
#[test]
fn a_persistent_commit_is_rolled_back_after_its_timeout() {
    with_short_timer(1, |timer| {
        let (agent, mut observer) = prepared();
        let mut session = agent.session();
        let parameters = format!("<persist>p</persist>{}", timeout(timer));
        timer.before_end(|| commit_during(&mut session, &parameters))?;
        session.close();
        becomes(&mut observer, &name("before"));
        observer.request(&commit("<persist-id>p</persist-id>")).fails_with("invalid-value");
        nothing_is_pending(&mut observer);
        Some(())
    });
}

/// 8.4.1: every session with the token can cancel the commit.
#[test]
fn a_persistent_commit_is_cancelled_with_its_token() {
    let (agent, mut other) = prepared();
    let mut session = agent.session();
    commit_during(&mut session, "<persist>p</persist>");
    session.request(&cancel("")).fails_with("in-use");
    other.ok(&cancel("p"));
    other.holds("running", &name("before"));
    nothing_is_pending(&mut session);
}

/// 8.4.1: the session that made a persistent commit needs the token, too.
#[test]
fn the_session_of_a_persistent_commit_needs_the_token() {
    let (_agent, mut session) = prepared();
    commit_during(&mut session, "<persist>p</persist>");
    session.request("<commit/>").fails_with("in-use");
    session.request(&confirmed("")).fails_with("in-use");
    session.ok(&commit("<persist-id>p</persist-id>"));
    nothing_is_pending(&mut session);
}

/// 8.4.1: a follow-up commit restarts the timer, and may contain more changes. A rollback restores
/// the configuration before the first commit.
#[test]
fn a_rollback_after_a_follow_up_undoes_all_commits() {
    with_short_timer(1, |timer| {
        let (_agent, mut session) = prepared();
        timer.before_end(|| {
            commit_during(&mut session, &timeout(timer));
            session.edit("candidate", &format!("<tag {NS}>second</tag>")).ok();
            session.ok(&confirmed("<confirm-timeout>600</confirm-timeout>"));
        })?;

        let both = format!("{}<tag {NS}>second</tag>", name("during"));
        let began = Instant::now();
        eventually("the first timeout has passed", || {
            (began.elapsed() > timer.duration() * 3 / 2).then_some(())
        });
        session.holds("running", &both);

        timer.before_end(|| {
            session.ok(&confirmed(&timeout(timer)));
            session.holds("running", &both);
        })?;
        becomes(&mut session, &name("before"));
        nothing_is_pending(&mut session);
        Some(())
    });
}

/// 8.4.1: a follow-up commit keeps the token, unless it sets a new one.
#[test]
fn a_follow_up_keeps_the_token() {
    let (agent, mut other) = prepared();
    let mut session = agent.session();
    commit_during(&mut session, "<persist>one</persist>");
    other.ok(&confirmed("<persist-id>one</persist-id>"));
    other.ok(&confirmed("<persist-id>one</persist-id><confirm-timeout>500</confirm-timeout>"));
    session.close();
    other.request("<commit/>").fails_with("in-use");
    other.ok(&confirmed("<persist-id>one</persist-id><persist>two</persist>"));
    other.request(&commit("<persist-id>one</persist-id>")).fails_with("invalid-value");
    other.ok(&commit("<persist-id>two</persist-id>"));
    other.holds("running", &name("during"));
    nothing_is_pending(&mut other);
}

/// 8.4.1: a follow-up commit can make the first commit persistent.
#[test]
fn a_follow_up_may_set_a_token() {
    let (agent, mut other) = prepared();
    let mut session = agent.session();
    commit_during(&mut session, "");
    session.ok(&confirmed("<persist>late</persist>"));
    session.close();
    other.holds("running", &name("during"));
    other.ok(&commit("<persist-id>late</persist-id>"));
    nothing_is_pending(&mut other);
}

/// 8.4.1: a confirmed commit without changes is pending, too, until it is confirmed or times out.
#[test]
fn a_confirmed_commit_without_changes_is_pending() {
    let (agent, mut session) = prepared();
    session.ok(&confirmed("<confirm-timeout>600</confirm-timeout>"));
    agent.session().edit("running", &name("x")).fails_with("in-use");
    session.ok("<commit/>");
    nothing_is_pending(&mut session);
    session.ok(&confirmed("<confirm-timeout>1</confirm-timeout>"));
    let mut other = agent.session();
    eventually("the commit times out", || {
        let lock = other.request("<lock><target><running/></target></lock>");
        lock.is_ok().then_some(())
    });
    session.holds("running", &format!("{}<tag {NS}>free</tag>", name("before")));
}

/// A failed follow-up commit changes neither the timer nor the token.
#[test]
fn a_failed_follow_up_changes_nothing() {
    with_short_timer(1, |timer| {
        let (agent, mut other) = prepared();
        let mut session = agent.session();
        let parameters = format!("<persist>p</persist>{}", timeout(timer));
        let follow_up =
            "<persist-id>p</persist-id><persist>q</persist><confirm-timeout>600</confirm-timeout>";
        timer.before_end(|| {
            commit_during(&mut session, &parameters);
            let bounds = format!("<bounds {NS}><low>2</low><high>1</high></bounds>");
            session.edit("candidate", &bounds).ok();
            session
                .request(&confirmed(follow_up))
                .fails("operation-failed [bounds-order] at /t:bounds/t:high");
            session.request(&commit("<persist-id>q</persist-id>")).fails_with("invalid-value");
        })?;

        // This would not wait for the 600 s of the follow-up.
        becomes(&mut other, &name("before"));
        nothing_is_pending(&mut other);
        Some(())
    });
}

/// After a failed first confirmed commit, nothing is pending.
#[test]
fn a_failed_confirmed_commit_is_not_pending() {
    let (_agent, mut session) = prepared();
    session.edit("candidate", &format!("<bounds {NS}><low>2</low><high>1</high></bounds>")).ok();
    session
        .request(&confirmed("<persist>p</persist>"))
        .fails("operation-failed [bounds-order] at /t:bounds/t:high");
    session.ok("<discard-changes/>");
    nothing_is_pending(&mut session);
}

/// While a confirmed commit is pending, other changes of running are refused. Otherwise, a rollback
/// could not restore it exactly.
#[test]
fn other_changes_are_refused_while_a_commit_is_pending() {
    let (agent, mut other) = prepared();
    for persist in ["", "<persist>p</persist>"] {
        let mut session = agent.session();
        commit_during(&mut session, persist);
        let seen = other.read("running");
        for operation in [
            "<commit/>".to_owned(),
            confirmed(""),
            confirmed("<persist>mine</persist>"),
            "<copy-config><target><running/></target><source><config/></source></copy-config>"
                .into(),
        ] {
            other.request(&operation).fails_with("in-use");
        }
        other.edit("running", &name("x")).fails_with("in-use");
        session.edit("running", &name("x")).fails_with("in-use");
        other.request(&commit("<persist-id>guess</persist-id>")).fails_with("invalid-value");
        assert_eq!(other.read("running"), seen);
        // The candidate can still be changed and validated.
        other.edit("candidate", &format!("<tag {NS}>later</tag>")).ok();
        other.ok("<validate><source><candidate/></source></validate>");
        other.ok("<discard-changes/>");
        session.ok(&match persist {
            "" => cancel(""),
            _ => cancel("p"),
        });
        other.holds("running", &name("before"));
    }
}

/// 8.4.1: a persist-id is invalid if no confirmed commit is pending.
#[test]
fn a_persist_id_without_a_pending_commit_is_invalid() {
    let (_agent, mut session) = prepared();
    session.edit("candidate", &name("during")).ok();
    session.request(&commit("<persist-id>p</persist-id>")).fails_with("invalid-value");
    session.request(&confirmed("<persist-id>p</persist-id>")).fails_with("invalid-value");
    session.holds("running", &name("before"));
    session.ok("<commit/>");
}

/// 8.4.5.1: persist and confirm-timeout are parameters of a confirmed commit.
#[test]
fn parameters_of_a_confirmed_commit_need_confirmed() {
    let (_agent, mut session) = prepared();
    session.edit("candidate", &name("during")).ok();
    for parameters in ["<persist>p</persist>", "<confirm-timeout>5</confirm-timeout>"] {
        let reply = session.request(&commit(parameters));
        // ietf-netconf has no `when` for these parameters, so the server may refuse or ignore them.
        if reply.is_ok() {
            session.request(&cancel("")).fails_with("operation-failed");
            session.set_running(&name("before"));
            session.edit("candidate", &name("during")).ok();
        } else {
            reply.errors();
        }
    }
}

/// 8.4.1: "if the device reboots for any reason before the confirm timeout expires, the server MUST
/// restore".
#[test]
fn a_restart_rolls_back_a_pending_commit() {
    for persist in ["", "<persist>p</persist>"] {
        let (mut agent, mut session) = prepared();
        commit_during(&mut session, persist);
        session.edit("candidate", &format!("<tag {NS}>second</tag>")).ok();
        session.ok(&match persist {
            "" => confirmed(""),
            _ => confirmed("<persist-id>p</persist-id>"),
        });
        agent.crash();
        let mut session = agent.session();
        session.holds("running", &name("before"));
        session.request(&commit("<persist-id>p</persist-id>")).fails_with("invalid-value");
        nothing_is_pending(&mut session);
        agent.crash();
        agent.session().holds("running", &format!("{}<tag {NS}>free</tag>", name("before")));
    }
}

/// A normal stop of the agent also counts as a restart.
#[test]
fn a_normal_restart_rolls_back_a_pending_commit() {
    let (mut agent, mut session) = prepared();
    commit_during(&mut session, "<persist>p</persist>");
    assert!(agent.terminate().success());
    agent.run();
    agent.session().holds("running", &name("before"));
}

/// A restart does not change a confirmed configuration.
#[test]
fn a_restart_keeps_a_confirmed_commit() {
    let (mut agent, mut session) = prepared();
    commit_during(&mut session, "<persist>p</persist>");
    session.ok(&commit("<persist-id>p</persist-id>"));
    agent.crash();
    agent.session().holds("running", &name("during"));
}

/// 8.4.1: the confirming commit may contain more changes of the candidate.
#[test]
fn a_confirming_commit_may_contain_changes() {
    let (agent, mut session) = prepared();
    commit_during(&mut session, "");
    session.edit("candidate", &format!("<tag {NS}>more</tag>")).ok();
    session.ok("<commit/>");
    session.close();
    let mut next = agent.session();
    next.holds("running", &format!("{}<tag {NS}>more</tag>", name("during")));
    nothing_is_pending(&mut next);
}

/// A rollback also changes a locked running, and the lock stays.
#[test]
fn a_rollback_ignores_locks() {
    with_short_timer(1, |timer| {
        let (agent, mut session) = prepared();
        session.ok("<lock><target><running/></target></lock>");
        let parameters = format!("<persist>p</persist>{}", timeout(timer));
        timer.before_end(|| commit_during(&mut session, &parameters))?;
        becomes(&mut session, &name("before"));
        agent.session().edit("running", &name("x")).fails_with("in-use");
        session.ok("<unlock><target><running/></target></unlock>");
        Some(())
    });
}
