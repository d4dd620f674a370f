//! The libraries repeat what has failed, in the right order and place.

use super::program::{Language, Program};
use crate::applications::plant::{self, PORT, set, unapplied};
use crate::support::agent::Agent;
use crate::support::alarms::await_no_alarm;
use crate::support::eventually;
use crate::support::session::Session;
use crate::support::socket::{await_listed, command};
use std::fs;
use std::path::Path;

/// An agent with a driver for ports, whose hardware has the bridge `lan`.
struct Bench {
    agent: Agent,
    session: Session,
    driver: Program,
    /// The driver of the ports waits for it.
    _bridges: Program,
}

impl Bench {
    fn start(language: Language, variables: &[(&str, &str)]) -> Self {
        let agent = Agent::start_with(plant::settings());
        fs::create_dir_all(agent.path("hardware/slots")).unwrap();
        let _bridges = driver(&agent, language, "bridge", &[]);
        let driver = driver(&agent, language, "port", variables);

        let mut session = agent.session();
        set(&mut session, "lan");
        Self { agent, session, driver, _bridges }
    }

    fn set_fault(&self, name: &str, is_on: bool) {
        let file = self.agent.path("hardware").join(format!("fail-{name}"));
        if is_on { fs::write(file, "").unwrap() } else { fs::remove_file(file).unwrap() }
    }
}

/// Lets a driver say that its hardware has lost a path, and waits until it has.
pub(super) fn report_loss(hardware: &Path, list: &str, path: &str) {
    let file = hardware.join(format!("lost-{list}"));
    fs::write(hardware.join("report"), path).unwrap();
    fs::rename(hardware.join("report"), &file).unwrap();
    eventually("the report of the loss", || (!file.exists()).then_some(()));
}

fn driver(agent: &Agent, language: Language, list: &str, variables: &[(&str, &str)]) -> Program {
    let mut process = language.driver();
    process
        .env("DRIVER", list)
        .env("HARDWARE", agent.path("hardware"))
        .envs(variables.iter().copied());
    let program = Program::start(process, &agent.path("applications.sock"));
    await_listed(agent, list, "presence", "present".into());
    program
}

#[test]
#[ignore = "slow"]
fn a_failed_entry_is_named_and_comes_again_with_its_place() {
    for language in Language::ALL {
        let mut bench = Bench::start(language, &[]);
        bench.set_fault("a2", true);
        let reply = set(&mut bench.session, "lan lan/a1 lan/a2");
        assert!(reply.raw.contains("applied=\"false\""), "{}", reply.raw);
        bench.driver.prints(&["commit create a1"]);
        let [row] = &*unapplied(&bench.agent) else { panic!("{language:?}") };
        assert!(row.contains(" port failed create 2 /plant:plant/port[name='a2'] "), "{row}");
        assert!(row.ends_with("the bus is busy"), "{row}");

        // Its predecessor changes meanwhile.
        set(&mut bench.session, "lan lan/a3 lan/a2");
        bench.driver.prints(&["commit delete a1", "commit create a3"]);
        bench.set_fault("a2", false);
        bench.driver.prints(&["commit create a2 behind a3"]);
        await_no_alarm(&bench.agent, "participant-failed");
    }
}

#[test]
#[ignore = "slow"]
fn the_prepare_that_deletes_an_entry_which_was_never_created_is_aborted() {
    for language in Language::ALL {
        let mut bench = Bench::start(language, &[("VOTES", "1")]);
        bench.set_fault("a1", true);
        set(&mut bench.session, "lan lan/a1");
        set(&mut bench.session, "lan");
        bench.driver.prints(&["prepare create a1", "prepare delete a1", "abort delete a1"]);
        await_no_alarm(&bench.agent, "participant-failed");
    }
}

#[test]
#[ignore = "slow"]
fn deletions_come_first_after_a_failure_and_after_a_reconnect() {
    for language in Language::ALL {
        let mut bench = Bench::start(language, &[]);
        set(&mut bench.session, "lan lan/b1");
        bench.set_fault("b1", true);
        set(&mut bench.session, "lan");
        bench.set_fault("b1", false);
        set(&mut bench.session, "lan lan/a1");
        bench.driver.prints(&["commit create b1", "commit delete b1", "commit create a1"]);

        // The driver sees only the result of this change.
        bench.driver.signal(rustix::process::Signal::STOP);
        bench.agent.crash();
        set(&mut bench.agent.session(), "lan lan/c1");
        bench.driver.signal(rustix::process::Signal::CONT);
        bench.driver.prints(&["commit delete a1", "commit create c1"]);
    }
}

#[test]
#[ignore = "slow"]
fn a_sweep_removes_the_leftovers_before_anything_is_created() {
    for language in Language::ALL {
        let Bench { agent, mut session, driver: first, _bridges } = Bench::start(language, &[]);
        set(&mut session, "lan lan/b1 lan/b2");
        drop(first);
        await_listed(&agent, "port", "presence", "absent".into());
        set(&mut session, "lan lan/a1");

        driver(&agent, language, "port", &[]).prints(&["commit create a1"]);
        assert_eq!(fs::read_dir(agent.path("hardware/slots/lan")).unwrap().count(), 1);
        assert_eq!(unapplied(&agent), [""; 0]);
    }
}

#[test]
#[ignore = "slow"]
fn a_new_process_deletes_what_an_earlier_one_has_applied_also_after_failures() {
    for language in Language::ALL {
        let mut bench = Bench::start(language, &[("SEND", "1")]);
        set(&mut bench.session, "lan lan/a1 lan/a2");
        bench.driver.signal(rustix::process::Signal::KILL);
        await_listed(&bench.agent, "port", "presence", "absent".into());
        set(&mut bench.session, "lan lan/a2");

        // Both the missed deletion and the entry that stays fail, also in a repair.
        bench.set_fault("port", true);
        bench.driver = driver(&bench.agent, language, "port", &[("SEND", "1")]);
        assert_eq!(command(&bench.agent, &["applications", "--retry", "port"]).0, 1);
        set(&mut bench.session, "lan");
        assert_eq!(command(&bench.agent, &["applications", "--retry", "port"]).0, 1);

        bench.set_fault("port", false);
        assert_eq!(command(&bench.agent, &["applications", "--retry", "port"]).0, 0);
        let slots = fs::read_dir(bench.agent.path("hardware/slots/lan")).unwrap();
        assert_eq!((slots.count(), unapplied(&bench.agent).len()), (0, 0), "{language:?}");
    }
}

#[test]
#[ignore = "slow"]
fn a_failing_entry_stays_out_of_the_commits_and_the_replies_of_other_entries() {
    for language in Language::ALL {
        let mut bench = Bench::start(language, &[]);
        set(&mut bench.session, "lan lan/a1");
        bench.set_fault("a1", true);
        let edit = |session: &mut Session, port: &str, slot: u8| {
            let entry = format!("<name>{port}</name><bridge>lan</bridge><slot>{slot}</slot>");
            let reply = session
                .edit("running", &format!("<plant xmlns='urn:plant'><port>{entry}</port></plant>"));
            reply.ok();
            reply.raw.contains("applied=\"false\"")
        };

        assert!(edit(&mut bench.session, "a1", 9));
        for slot in 2..6 {
            assert!(!edit(&mut bench.session, "a2", slot), "{language:?}");
        }
        assert!(edit(&mut bench.session, "a2", 5), "a repetition is judged by the whole device");
        assert!(edit(&mut bench.session, "a1", 8));

        bench.set_fault("a1", false);
        assert!(!edit(&mut bench.session, "a1", 7));
        await_no_alarm(&bench.agent, "participant-failed");
    }
}

#[test]
#[ignore = "slow"]
fn lost_entries_come_again_as_new_ones_with_retries_and_across_a_restart_of_the_agent() {
    for language in Language::ALL {
        let mut bench = Bench::start(language, &[]);
        let hardware = bench.agent.path("hardware");
        set(&mut bench.session, "lan lan/a1 lan/a2");
        bench.driver.prints(&["commit create a1", "commit create a2 behind a1"]);

        for path in [format!("{PORT}[name=\"a2\"]"), format!("{PORT}[name='a2']/slot")] {
            fs::remove_file(hardware.join("slots/lan/2")).unwrap();
            report_loss(&hardware, "port", &path);
            bench.driver.prints(&["commit create a2 behind a1"]);
        }

        bench.set_fault("a2", true);
        report_loss(&hardware, "port", "/plant:plant");
        bench.driver.prints(&["commit create a1"]);
        eventually("the row", || {
            unapplied(&bench.agent).pop().filter(|it| it.contains("failed create"))
        });
        bench.set_fault("a2", false);
        bench.driver.prints(&["commit create a2 behind a1"]);
        await_no_alarm(&bench.agent, "participant-failed");

        bench.agent.kill();
        report_loss(&hardware, "port", &format!("{PORT}[name='a2']"));
        bench.agent.run();
        bench.driver.prints(&["commit create a2 behind a1"]);

        // The report has ended, so the next connection brings only what is new.
        await_listed(&bench.agent, "port", "presence", "present".into());
        bench.agent.crash();
        set(&mut bench.agent.session(), "lan lan/a1 lan/a2 lan/a3");
        bench.driver.prints(&["commit create a3 behind a2"]);
    }
}
