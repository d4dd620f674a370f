//! The setting `revoked-keys`. `ssh-keygen -Q` judges the same lists.

use super::{logs, netconf, run, ssh};
use crate::support::agent::{Agent, PASSWORD, PASSWORD_HASH, Settings, Ssh};
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::needs;
use crate::support::session::{Session, Speaks};
use crate::support::ssh::Client;
use std::fs;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Command;

/// The keys and the list. `ann` can log in with the keys `plain` and `spare`, and with certificates
/// of the authorities `a` and `b`. The key `a7` has a certificate of `a` with the serial 7 and the id `a7`.
struct KeyRing(tempfile::TempDir);

impl KeyRing {
    fn new() -> Self {
        let ring = Self(tempfile::tempdir().unwrap());
        ring.shell(
            "new() { ssh-keygen -q -N '' -f $1 -t $2; }
            new a ed25519; new b ecdsa; new plain 'rsa -b 2048'; new spare ed25519
            for name in a0 a7 a8 a70 a900 a901 a18446744073709551615 b7; do
                new $name ed25519
                ssh-keygen -q -s ${name%%[0-9]*} -z ${name#?} -I $name -n ann $name.pub
            done
            touch list",
        );
        ring
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Runs a script beside the keys. In it, `krl` makes the list from its input.
    #[track_caller]
    fn shell(&self, script: &str) {
        let script = format!("krl() {{ ssh-keygen -k -f list \"$@\" -; }}\n{script}");
        let output = run(Command::new("sh").args(["-ec", &script]).current_dir(self.0.path()));
        assert!(output.status.success(), "{script}: {output:?}");
    }

    fn settings(&self) -> Settings {
        let public = |name| fs::read_to_string(self.path(name)).unwrap().trim().to_owned();
        let authority = |name| format!("cert-authority {}", public(name));
        let keys =
            [public("plain.pub"), public("spare.pub"), authority("a.pub"), authority("b.pub")];
        let file = format!(
            "[ssh]\nrevoked-keys = {:?}\n\
             [[users]]\nname = 'ann'\npassword-hash = {PASSWORD_HASH:?}\nauthorized-keys = {keys:?}\n",
            self.path("list")
        );
        Settings { file, ssh: Ssh::On, ..Settings::default() }
    }

    fn enters(&self, agent: &Agent, name: &str) -> bool {
        let mut command = ssh(agent, "ann", &self.path(name));
        run(command.args(["127.0.0.1", "show configuration"])).status.success()
    }

    fn session(&self, agent: &Agent, name: &str) -> Session {
        Session::open(netconf(agent, "ann", &self.path(name)), Speaks::Base11)
    }

    fn passes_openssh(&self, name: &str) -> bool {
        let certificate = self.path(&format!("{name}-cert.pub"));
        let file =
            if certificate.exists() { certificate } else { self.path(&format!("{name}.pub")) };
        run(needs::command("ssh-keygen").arg("-Qf").arg(self.path("list")).arg(file))
            .status
            .success()
    }
}

/// Each row has a script that writes the list, the keys that it revokes, and some that it does not.
fn check(rows: &[(&str, &str, &str)]) {
    let ring = KeyRing::new();
    let agent = Agent::start_with(ring.settings());

    let mut failures = Vec::new();
    for (script, revoked, valid) in rows {
        ring.shell(script);
        for (names, expected) in [(revoked, false), (valid, true)] {
            for name in names.split_whitespace() {
                if ring.enters(&agent, name) != expected {
                    failures.push(format!("{script}: the agent is wrong about {name}"));
                }
                if script.contains("krl") && ring.passes_openssh(name) != expected {
                    failures.push(format!("{script}: ssh-keygen disagrees about {name}"));
                }
            }
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
#[ignore = "slow"]
fn a_krl_revokes_what_openssh_finds_in_it() {
    check(&[
        ("krl", "", "plain a7"),
        ("echo serial: 7 | krl -s a.pub", "a7", "a8 b7"),
        ("echo serial: 8 | krl -s a.pub", "a8", "a7"),
        ("echo serial: 8-900 | krl -s a.pub", "a8 a70 a900", "a7 a901"),
        ("echo serial: 2-18446744073709551615 | krl -s a.pub", "a18446744073709551615", "a0"),
        // ssh-keygen stores these serials as a bitmap.
        ("seq -f 'serial: %g' 4 3 901 | krl -s a.pub", "a7 a70 a901", "a8 a900"),
        ("printf 'id: a7\\nid: b7\\n' | krl -s a.pub", "a7", "a70 b7"),
        ("printf 'serial: 7\\nid: a0\\n' | krl -s none", "a7 b7 a0", "a8"),
        ("cat a0-cert.pub b7-cert.pub | krl", "a0 b7", "a7"),
        ("cat plain.pub a7.pub | krl", "plain a7", "spare a8"),
        ("sed 's/^/sha1: /' plain.pub a7.pub | krl", "plain a7", "spare"),
        ("sed 's/^/sha256: /' spare.pub b.pub | krl", "spare b7", "a7"),
        ("echo hash: $(ssh-keygen -lf plain.pub | cut -d ' ' -f 2) | krl", "plain", "spare"),
        ("krl <a.pub", "a0 a7", "b7"),
        ("krl -u <plain.pub", "a7 plain", "spare"),
    ]);
}

#[test]
#[ignore = "slow"]
fn a_text_revokes_keys_and_their_certificates() {
    check(&[
        ("cat plain.pub b.pub a7.pub a8-cert.pub >list", "plain b7 a7 a8", "spare a70"),
        (
            r"(printf '\357\273\277# lost\r\n\r\n '; tr ' \n' '\t\r' <spare.pub) >list",
            "spare",
            "plain",
        ),
        ("iconv -t UTF-16 plain.pub >list", "plain", "spare"),
        (": >list", "", "plain"),
    ]);
}

#[test]
#[ignore = "slow"]
fn a_missing_line_end_hides_no_key() {
    check(&[
        (r"cat plain.pub b.pub a8-cert.pub | tr -d '\n' >list", "plain b7 a8", "spare"),
        ("(printf '# lost'; cat spare.pub) >list", "spare", "plain"),
        (r"(echo '# lost'; cat plain.pub b.pub) | tr '\n' '\r' >list", "plain b7 spare", ""),
        (r"(printf '#'; cat plain.pub spare.pub) | tr -d '\n' >list", "spare", "plain"),
        ("(printf '# found: '; cat spare.pub plain.pub) >list", "plain", "spare"),
    ]);
}

#[test]
#[ignore = "slow"]
fn a_revocation_ends_the_sessions_of_its_key_and_no_others() {
    let ring = KeyRing::new();
    let agent = Agent::start_with(ring.settings());
    let mut others = ["spare", "a8"].map(|name| ring.session(&agent, name));

    for (name, script) in [
        ("plain", "cp plain.pub new; mv new list"),
        ("a7", "echo serial: 7 | krl -s a.pub"),
        ("b7", "krl -u <b.pub"),
    ] {
        let mut session = ring.session(&agent, name);
        ring.shell(script);
        session.wire.closes();
    }
    for session in &mut others {
        session.request("<get-config><source><running/></source></get-config>").data();
    }
}

#[test]
#[ignore = "slow"]
fn an_unusable_list_refuses_keys_and_a_start_but_keeps_sessions_and_passwords() {
    let ring = KeyRing::new();
    let agent = Agent::start_with(ring.settings());
    let mut session = ring.session(&agent, "a7");
    let list = ring.path("list").display().to_string();

    for (script, reason) in [
        ("krl <plain.pub; truncate -s -1 list", "it is truncated"),
        (r"krl; printf '\011\0\0\0\0' >>list", "unknown type"),
        (r"krl; printf '\377\0\0\0\011\0\0\0\0\1\0\0\0\0' >>list", "critical extensions"),
        ("(cat plain.pub; echo serial: 7) >list", "line 2: not a public key"),
        (r"cut -d ' ' -f 1,2 plain.pub b.pub | tr -d '\n' >list", "line 1: not a public key"),
        ("truncate -s 9M list", "longer than"),
        ("rm list", "No such file"),
        ("mkfifo list", "not a regular file"),
    ] {
        ring.shell(script);
        assert!(!ring.enters(&agent, "spare") && !ring.enters(&agent, "a7"), "{script}");
        logs(&agent, &["could not read the revoked SSH keys", &list, reason]);
    }
    await_alarm(&agent, "transport-failed", "*revoked-keys*\n*");
    let log = Agent::try_start(ring.settings()).err().expect("a refusal").log;
    assert!(log.contains(&list) && log.contains("not a regular file"), "{log}");
    assert!(Client::connect(agent.ssh_port(), Ipv4Addr::LOCALHOST).password("ann", PASSWORD));
    session.request("<get-config><source><running/></source></get-config>").data();

    ring.shell("rm list; touch list");
    assert!(ring.enters(&agent, "spare"));
    await_no_alarm(&agent, "transport-failed");
}
