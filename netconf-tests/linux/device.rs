//! A network namespace with a host name of its own, in which `quorate-linux` runs with the capabilities of its unit.

use crate::support::agent::{Agent, Settings, root};
use crate::support::bridge::Bridge;
use crate::support::eventually;
use crate::support::reply::Reply;
use crate::support::socket::{await_listed, command};
use std::io::Read;
use std::process::{Child, Command, Stdio};

pub(super) const STATIC: &str =
    "routing control-plane-protocols control-plane-protocol static main static-routes";
pub(super) const ETH0: &str = "interfaces interface eth0";

pub(super) struct Device {
    /// It keeps the namespaces while the application is away.
    holder: Child,
    application: Option<Child>,
}

/// Adds the models to the settings of an agent.
pub(super) fn add_models(settings: &mut Settings) {
    settings.modules = Some(vec!["quorate-linux".to_owned(), "iana-if-type".to_owned()]);
    settings.arguments.extend(
        [
            "--yang-dir",
            root().join("tools/linux").to_str().unwrap(),
            "--feature",
            "ietf-interfaces:*",
        ]
        .map(str::to_owned),
    );
}

/// Runs commands of the command line, and commits them.
#[track_caller]
pub(super) fn commit(agent: &Agent, commands: &str) {
    assert_eq!(try_commit(agent, commands), Ok(()));
}

pub(super) fn try_commit(agent: &Agent, commands: &str) -> Result<(), String> {
    cli(agent, &format!("configure\n{commands}\ncommit\n"))
}

pub(super) fn cli(agent: &Agent, script: &str) -> Result<(), String> {
    std::fs::write(agent.path("script"), script).unwrap();
    let mut cli = Command::new(crate::support::agent::program());
    let output = cli
        .args(["cli", "--socket"])
        .arg(agent.socket())
        .stdin(std::fs::File::open(agent.path("script")).unwrap())
        .output()
        .unwrap();
    output.status.success().then_some(()).ok_or(String::from_utf8(output.stderr).unwrap())
}

/// Reads the operational datastore. `origin` selects configuration with this origin.
#[track_caller]
pub(super) fn operational(agent: &Agent, xpath: &str, origin: Option<&str>) -> Reply {
    let yang = "urn:ietf:params:xml:ns:yang:ietf";
    let origin =
        origin.map(|it| format!("<origin-filter xmlns:or='{yang}-origin'>or:{it}</origin-filter>"));
    let origin = origin.map(|it| it + "<config-filter>true</config-filter>").unwrap_or_default();
    let datastore = format!("<datastore xmlns:ds='{yang}-datastores'>ds:operational</datastore>");
    let reply = agent.session().request(&format!("<get-data xmlns='{yang}-netconf-nmda'>{datastore}<xpath-filter>{xpath}</xpath-filter>{origin}</get-data>"));
    assert!(!reply.raw.contains("incomplete"), "{}", command(agent, &["applications"]).1);
    reply
}

impl Device {
    pub(super) fn new(bridge: &Bridge, node: usize) -> Self {
        let mut command = bridge.command(node, "unshare");
        let mut holder = command
            .args(["--uts", "sh", "-c", "hostname factory; echo; exec cat"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        holder.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
        Self { holder, application: None }
    }

    /// Returns the program and the arguments that run another program in the device.
    pub(super) fn runner(&self) -> Vec<String> {
        ["nsenter", "--net", "--uts", "--target", &self.holder.id().to_string()]
            .map(str::to_owned)
            .to_vec()
    }

    fn command(&self) -> Command {
        let mut command = Command::new("env");
        command.args(self.runner());
        command
    }

    /// Starts the application, and waits until it has applied the configuration.
    pub(super) fn start(&mut self, agent: &Agent) {
        let mut command = self.command();
        command.args([
            "setpriv",
            "--no-new-privs",
            "--inh-caps=-all",
            "--bounding-set=-all,+net_admin",
            env!("CARGO_BIN_EXE_quorate-linux"),
        ]);
        command
            .arg("--socket")
            .arg(agent.path("applications.sock"))
            .arg("--state-dir")
            .arg(agent.path("linux"));
        let process = self.application.insert(command.stderr(Stdio::null()).spawn().unwrap()).id();
        for name in ["linux", "linux-checks", "linux-state", "linux-links"] {
            await_listed(agent, name, "process", process.into());
            await_listed(agent, name, "presence", "present".into());
        }
    }

    pub(super) fn kill(&mut self) {
        if let Some(mut process) = self.application.take() {
            process.kill().unwrap();
            process.wait().unwrap();
        }
    }

    /// Runs a script, and returns its output with single spaces.
    #[track_caller]
    pub(super) fn sh(&self, script: &str) -> String {
        let output = self.command().args(["sh", "-ec", script]).output().unwrap();
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8(output.stdout).unwrap().split_whitespace().collect::<Vec<_>>().join(" ")
    }

    /// Waits until a script succeeds.
    #[track_caller]
    pub(super) fn until(&self, script: &str) {
        eventually(script, || {
            self.command()
                .args(["sh", "-ec", script])
                .output()
                .unwrap()
                .status
                .success()
                .then_some(())
        });
    }
}

impl Drop for Device {
    fn drop(&mut self) {
        self.kill();
        self.holder.kill().unwrap();
        self.holder.wait().unwrap();
    }
}
