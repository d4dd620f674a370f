//! Members with participants that vote on every change (PROTOCOL L5, L6). All members run in the
//! process of this test.

use crate::support::agent::{program, root};
use crate::support::cluster::free_address;
use crate::support::routes::{read_ids, routes};
use crate::support::session::{Session, Speaks};
use crate::support::wire::Wire;
use quorate::{Agent, Alarm, Change, Participant, Refusal, Registration, RunningAgent};
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Arc, Mutex};

/// The calls of a participant.
type Calls = Arc<Mutex<Vec<String>>>;

/// A participant. If `refuses` is set, it refuses changes with entry 13.
struct Gate {
    refuses: bool,
    calls: Calls,
}

impl Gate {
    fn note(&self, what: String) {
        self.calls.lock().unwrap().push(what);
    }
}

impl Participant for Gate {
    fn prepare(&mut self, change: &Change) -> Result<(), Refusal> {
        self.note("prepare".to_owned());
        let entry = "/bench-routes:routes/route[id='0000013']/next-hop";
        match change.after().leaf(entry) {
            Some(_) if self.refuses => Err(Refusal("13 is taken".to_owned())),
            Some(_) | None => Ok(()),
        }
    }

    fn commit(&mut self, change: &Change) -> Result<(), Alarm> {
        self.note(format!("commit {}", change.after().revision()));
        Ok(())
    }

    fn abort(&mut self) {
        self.note("abort".to_owned());
    }
}

struct Member {
    directory: tempfile::TempDir,
    address: String,
    agent: Option<RunningAgent>,
    calls: Calls,
}

impl Member {
    fn start(number: usize, join: &[&str]) -> Self {
        let (directory, address) = (tempfile::tempdir().unwrap(), free_address());
        let calls = Calls::default();
        let path = |name: &str| directory.path().join(name).display().to_string();
        let (name, data, socket) = (format!("node-{number}"), path("data"), path("socket"));
        let (models, standard) = (root().join("netconf-tests/yang"), root().join("yang/standard"));
        let (models, standard) = (models.display().to_string(), standard.display().to_string());
        std::fs::write(path("quorate.toml"), "").unwrap();
        let file = path("quorate.toml");
        let flags = [
            ["--config", &file],
            ["--data-dir", &data],
            ["--unix", &socket],
            ["--ssh", "off"],
            ["--peer", &address],
            ["--node-name", &name],
            ["--yang-dir", &models],
            ["--yang-dir", &standard],
            ["--module", "bench-routes"],
        ];
        let arguments = flags.as_flattened().iter().chain(join).map(OsString::from);
        let gate = Gate { refuses: number == 2, calls: Arc::clone(&calls) };
        let registration = Registration::new(format!("gate-{number}")).path("/bench-routes:routes");
        let agent = Agent::from_arguments(arguments).unwrap().participant(registration, gate);
        let agent = Some(agent.start().unwrap());
        Self { directory, address, agent, calls }
    }

    fn socket(&self) -> PathBuf {
        self.directory.path().join("socket")
    }

    fn cluster_command(&self, words: &[&str]) -> String {
        let mut command = Command::new(program());
        command.arg("cluster").args(words).arg("--socket").arg(self.socket());
        let output = command.output().unwrap();
        assert!(output.status.success(), "{words:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    fn session(&self) -> Session {
        Session::open(Wire::unix(&self.socket()).unwrap(), Speaks::Base11)
    }
}

#[test]
#[ignore = "slow"]
fn one_refusal_aborts_the_change_on_all_members() {
    let mut members = vec![Member::start(0, &[])];
    members[0].cluster_command(&["init", "--name", "lab"]);
    for number in 1..3 {
        let (address, token) = (members[0].address.clone(), members[0].cluster_command(&["token"]));
        members.push(Member::start(number, &["--join", &address, "--token", &token]));
    }
    let mut session = members[1].session();
    let refused = session.edit("running", &routes([13])).fails_with("operation-failed");
    assert_eq!(refused.app_tag.as_deref(), Some("quorate:refused"), "{}", refused.message);
    let named = ["member", "participant", "reason"].map(|what| refused.info(what).unwrap());
    assert_eq!(named, ["node-2", "gate-2", "13 is taken"]);
    session.edit("running", &routes([12])).ok();
    for member in &members {
        let mut session = member.session();
        assert_eq!(read_ids(&mut session), BTreeSet::from([12]));
        session.close();
    }
    session.close();
    // When an agent has ended, the threads of its participants have ended, too.
    for member in &mut members {
        member.agent.take().unwrap().stop().unwrap();
    }
    for (number, member) in members.iter().enumerate() {
        let calls = member.calls.lock().unwrap();
        // If another participant refuses first, this one may not be asked at all.
        let (refused, accepted) = calls.split_at(calls.len().saturating_sub(2));
        assert_eq!(accepted, ["prepare", "commit 1"], "gate-{number}");
        let prepared = refused.iter().any(|word| word == "prepare");
        assert!(prepared || number != 2, "{calls:?}");
        assert!(!prepared || refused == ["prepare", "abort"], "gate-{number}: {calls:?}");
    }
}
