//! FreeRADIUS or slapd on loopback, and `quorate-pam` with its own PAM directory and Unix accounts.

use crate::support::agent::{Agent, PASSWORD};
use crate::support::eventually;
use crate::support::needs;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, File};
use std::net::UdpSocket;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// `prim` has `netadmin` as its primary group, `supp` as a further one, and `listed` has no account.
const PASSWD: &str = "prim:x:7001:7100::/:/bin/false\nsupp:x:7002:7200::/:/bin/false\n\
                      other:x:7003:7200::/:/bin/false\n";
const GROUP: &str = "netadmin:x:7100:supp,listed\nstaff:x:7200:\n";

/// A process that ends with the test. Its files are in the directory of the agent.
pub(super) struct LoginServer {
    child: Child,
    log: PathBuf,
}

impl LoginServer {
    /// Starts FreeRADIUS, and writes a PAM service that asks it. All users but `stranger` have
    /// `PASSWORD`. `high` has the privilege level 15, and `low` has 1.
    pub(super) fn radius(agent: &Agent) -> Self {
        let unpacked = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("radius");
        needs::client("FreeRADIUS", &format!("test -d {unpacked:?}"));

        let libraries = unpacked.join("usr/lib/freeradius");
        let port = UdpSocket::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();

        let password = format!("Cleartext-Password := {PASSWORD:?}");
        let users = format!(
            "stranger Auth-Type := Reject\n\
             high {password}\n\tManagement-Privilege-Level = 15\n\
             low {password}\n\tManagement-Privilege-Level = 1\n\
             DEFAULT {password}\n"
        );
        fs::write(agent.path("users"), users).unwrap();
        let settings = format!(
            "libdir = {libraries:?}
            security {{\n reject_delay = 0\n }}
            client device {{\n ipaddr = 127.0.0.1\n secret = shared-with-the-device\n }}
            modules {{\n pap {{\n }}\n files {{\n filename = ${{confdir}}/users\n }}\n }}
            server default {{
                listen {{\n type = auth\n ipaddr = 127.0.0.1\n port = {port}\n }}
                authorize {{\n files\n pap\n }}
                authenticate {{\n pap\n }}
            }}\nproxy_requests = no\n"
        );
        fs::write(agent.path("radiusd.conf"), settings).unwrap();

        let servers = agent.path("servers");
        fs::write(&servers, format!("127.0.0.1:{port} shared-with-the-device 60 127.0.0.1\n"))
            .unwrap();
        let service = format!(
            "auth required {} privilege_level conf={}\naccount required pam_permit.so\n",
            unpacked.join("pam_radius_auth.so").display(),
            servers.display()
        );
        write_service(agent, &service);

        let mut command = Command::new(unpacked.join("usr/sbin/freeradius"));
        command.arg("-Xd").arg(agent.path("")).arg("-D").arg(unpacked.join("usr/share/freeradius"));
        command.env("LD_LIBRARY_PATH", libraries);
        Self::start(command, agent.path("radius.log"), "Ready to process requests")
    }

    /// Starts `quorate-pam` with the users and groups of slapd.
    pub(super) fn pam_with_ldap(agent: &Agent, settings: &str) -> Self {
        let unpacked = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("ldap");
        let module = unpacked.join("pam_ldap.so");
        write_service(
            agent,
            &format!("auth required {0}\naccount required {0}\n", module.display()),
        );

        let pam = pam_command(agent, settings);
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/netconf-tests/central_logins/with-ldap");
        let mut command = Command::new(script);
        command.arg(unpacked).arg(PASSWORD).arg(pam.get_program()).args(pam.get_args());
        command.current_dir(agent.path(""));
        Self::start(command, agent.path("pam.log"), "attached")
    }

    /// Starts `quorate-pam` with these settings.
    pub(super) fn pam(agent: &Agent, settings: &str) -> Self {
        let probe = "LD_PRELOAD=libnss_wrapper.so grep nss_wrapper /proc/self/maps";
        needs::software("libnss-wrapper", probe);

        let mut command = pam_command(agent, settings);
        command.env("LD_PRELOAD", "libnss_wrapper.so");
        for (name, content) in [("NSS_WRAPPER_PASSWD", PASSWD), ("NSS_WRAPPER_GROUP", GROUP)] {
            fs::write(agent.path(name), content).unwrap();
            command.env(name, agent.path(name));
        }
        Self::start(command, agent.path("pam.log"), "attached")
    }

    fn start(mut command: Command, log: PathBuf, ready: &str) -> Self {
        let file = File::create(&log).unwrap();
        command.stdin(Stdio::null()).stdout(file.try_clone().unwrap()).stderr(file);
        let mut server = Self { child: command.spawn().unwrap(), log };

        eventually(ready, || {
            assert!(server.child.try_wait().unwrap().is_none(), "{}", server.log());
            server.log().contains(ready).then_some(())
        });
        server
    }

    pub(super) fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap()
    }

    pub(super) fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    /// Waits until `quorate-pam` checks this many logins. Each has a thread until its process has ended.
    pub(super) fn await_checks(&self, count: usize) {
        let threads = || fs::read_dir(format!("/proc/{}/task", self.child.id())).unwrap().count();
        eventually("the number of open checks", || (threads() == count + 1).then_some(()));
    }
}

impl Drop for LoginServer {
    fn drop(&mut self) {
        // The process may have ended already.
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

pub(super) fn write_service(agent: &Agent, service: &str) {
    fs::create_dir_all(agent.path("pam.d")).unwrap();
    fs::write(agent.path("pam.d/quorate"), service).unwrap();
}

/// Writes the settings as an editor of Windows would.
pub(super) fn write_settings(agent: &Agent, settings: &str) {
    let text = format!("\u{feff}pam-dir = 'pam.d'\n{settings}").replace('\n', "\r\n");
    fs::write(agent.path("pam.toml"), text).unwrap();
}

pub(super) fn pam_command(agent: &Agent, settings: &str) -> Command {
    write_settings(agent, settings);
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate-pam"));
    command.arg("--config").arg(agent.path("pam.toml"));
    command.arg("--socket").arg(agent.path("applications.sock"));
    command
}
