//! Certificates and a TLS client, both from the command `openssl`, which users have too.

use super::agent::Agent;
use super::eventually;
use super::session::{Session, Speaks};
use super::wire::Wire;
use crate::support::needs;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

/// The extension of a certificate that can sign others.
pub(crate) const AUTHORITY: &str = "basicConstraints=critical,CA:TRUE";
/// The extension of a server. Clients expect this name.
pub(crate) const SERVER: &str = "subjectAltName=DNS:localhost";
/// The options of `openssl req` for a key that is made quickly.
pub(crate) const NEW_KEY: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";

const CA_SETTINGS: &str = "[ca]\ndefault_ca=own\n[own]\ndatabase=index\nnew_certs_dir=.\n\
    rand_serial=yes\nserial=serial\nunique_subject=no\ndefault_md=sha256\ndefault_days=365\n\
    default_crl_days=1\npolicy=names\n[names]\ncommonName=optional\n";

/// A directory with the files `NAME.crt` and `NAME.key`. `NAME.pem` has the content of both.
pub(crate) struct Certificates(tempfile::TempDir);

impl Certificates {
    /// Creates the authority `ca`, which certifies `server` and the client `boss`.
    pub(crate) fn new() -> Self {
        let all = Self(tempfile::tempdir().expect("a directory"));
        fs::write(all.path("ca.cnf"), CA_SETTINGS).expect("a file");
        fs::write(all.path("index"), "").expect("a file");
        all.root("ca", "ca");
        all.issue("server", "ca", SERVER, "");
        all.issue("boss", "ca", "extendedKeyUsage=clientAuth", "");
        all
    }

    pub(crate) fn path(&self, file: &str) -> PathBuf {
        self.0.path().join(file)
    }

    fn command(&self, script: &str) -> Command {
        needs::program("openssl");
        let mut command = Command::new("sh");
        command.current_dir(self.0.path()).args(["-ec", script]);
        command
    }

    /// Runs a script in the directory, and returns its output.
    #[track_caller]
    pub(crate) fn run(&self, script: &str) -> String {
        if let Some((program @ ("ss" | "ssh-keyscan"), _)) = script.split_once(' ') {
            needs::program(program);
        }

        let output = self.command(script).output().expect("a shell");
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }

    /// Makes a certificate that is signed with its own key.
    pub(crate) fn root(&self, name: &str, common_name: &str) {
        self.run(&format!(
            "openssl req -x509 {NEW_KEY} -days 365 -subj /CN={common_name} -keyout {name}.key -out {name}.crt
             cat {name}.crt {name}.key > {name}.pem"
        ));
    }

    /// Makes a certificate with this common name. `options` are those of `openssl ca`.
    pub(crate) fn issue(&self, name: &str, issuer: &str, extension: &str, options: &str) {
        self.run(&format!(
            "printf 'subjectKeyIdentifier=hash\n{extension}\n' > extensions
             openssl req {NEW_KEY} -subj /CN={name} -keyout {name}.key -out request
             openssl ca -config ca.cnf -batch -notext -cert {issuer}.crt -keyfile {issuer}.key \
                -extfile extensions -in request -out {name}.crt {options}
             cat {name}.crt {name}.key > new; mv new {name}.pem"
        ));
    }

    /// Adds a certificate of `ca` to the revocation list `ca.crl`.
    pub(crate) fn revoke(&self, name: &str) {
        let ca = "openssl ca -config ca.cnf -cert ca.crt -keyfile ca.key";
        self.run(&format!("{ca} -revoke {name}.crt; {ca} -gencrl -out new; mv new ca.crl"));
    }

    /// Returns the table `[tls]`.
    pub(crate) fn table(&self, listen: &str) -> String {
        let [own, trusted] = ["server.pem", "ca.crt"].map(|it| self.path(it));
        format!(
            "[tls]\nlisten = {listen:?}\ncertificate = {own:?}\nclient-authorities = {trusted:?}\n"
        )
    }

    /// Connects with these options of `openssl s_client`. The client trusts `ca`.
    pub(crate) fn connect(&self, address: &str, options: &str) -> Wire {
        let checks = "-verify_return_error -verify_hostname localhost -CAfile ca.pem";
        let script = format!(
            "exec openssl s_client -quiet -connect {address} {checks} {options} 2>/dev/null"
        );
        Wire::command(&mut self.command(&script)).expect("openssl")
    }

    /// Opens a session with the certificate of this name.
    #[track_caller]
    pub(crate) fn session(&self, address: &str, name: &str) -> Session {
        Session::open(self.connect(address, &format!("-cert {name}.pem")), Speaks::Base11)
    }

    /// Connects once for each line, which is `OPTIONS => user NAME` or `OPTIONS => LOGGED REASON`.
    #[track_caller]
    pub(crate) fn check(&self, agent: &Agent, address: &str, cases: &str) {
        for case in cases.lines() {
            let (options, expected) = case.split_once("=> ").expect("an arrow");
            let is_refusal = |line: &&str| line.contains("refused a TLS handshake");
            let earlier = agent.log().lines().filter(is_refusal).count();
            let mut wire = self.connect(address, options);
            if let Some(user) = expected.strip_prefix("user ") {
                eprintln!("{case}");
                let mut session = Session::open(wire, Speaks::Base11);
                assert_eq!(own_state(&mut session, "username"), user);
                session.close();
                continue;
            }
            assert_eq!(wire.exactly(1), None, "{case}");
            let line = eventually(case, || {
                agent.log().lines().filter(is_refusal).nth(earlier).map(str::to_owned)
            });
            assert!(line.contains(expected), "{case}: {line}");
        }
    }
}

/// Returns a leaf of the entry of a session in `/netconf-state`.
pub(crate) fn own_state(session: &mut Session, leaf: &str) -> String {
    let reply = session.request(&format!(
        "<get><filter><netconf-state xmlns=\"urn:ietf:params:xml:ns:yang:ietf-netconf-monitoring\">\
         <sessions><session><session-id>{}</session-id></session></sessions></netconf-state></filter></get>",
        session.id
    ));
    reply.data().child("netconf-state").child("sessions").child("session").value(leaf).expect(leaf)
}
