//! A network namespace with a host name of its own, in which `quorate-linux` runs with the capabilities of its unit.

use crate::support::agent::{Agent, Settings, root};
use crate::support::bridge::Bridge;
use crate::support::eventually;
use crate::support::needs;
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
    /// A script that prepares a mount namespace with an empty /run. With it, the application gets `--systemd`.
    pub(super) mounts: Option<String>,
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
            "--feature",
            "ietf-system:ntp",
            "--feature",
            "ietf-system:timezone-name",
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
    cli(agent, &format!("configure\n{commands}\ncommit\n")).map(drop)
}

/// Commits, and returns the warnings.
#[track_caller]
pub(super) fn warnings(agent: &Agent, commands: &str) -> String {
    cli(agent, &format!("configure\n{commands}\ncommit\n")).unwrap()
}

/// Starts an agent and a device. Others have given its `eth0` the addresses 10.77.0.1/24 and fd77::1/64.
pub(super) fn start(mounts: Option<String>) -> (Bridge, Agent, Device) {
    let (bridge, mut settings) = (Bridge::new(1), Settings::default());
    add_models(&mut settings);
    let (agent, mut device) = (Agent::start_with(settings), Device::new(&bridge, 0));
    device.mounts = mounts;
    device.until("ip link show eth0 | grep 'state UP'");
    device.start(&agent);
    commit(&agent, &format!("set {ETH0} type ethernetCsmacd"));
    (bridge, agent, device)
}

/// Runs a script of the command line, and returns its standard error.
pub(super) fn cli(agent: &Agent, script: &str) -> Result<String, String> {
    std::fs::write(agent.path("script"), script).unwrap();
    let mut cli = Command::new(crate::support::agent::program());
    let output = cli
        .args(["cli", "--socket"])
        .arg(agent.socket())
        .stdin(std::fs::File::open(agent.path("script")).unwrap())
        .output()
        .unwrap();
    let complaints = String::from_utf8(output.stderr).unwrap();
    if output.status.success() { Ok(complaints) } else { Err(complaints) }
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
        Self { holder, application: None, mounts: None }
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
        if let Some(script) = &self.mounts {
            let script = format!("mount -t tmpfs none /run\n{script}\nexec \"$@\" --systemd");
            command.args(["unshare", "--mount", "sh", "-ec", &script, "sh"]);
        }
        command.args([
            "setpriv",
            "--no-new-privs",
            "--inh-caps=-all",
            "--bounding-set=-all,+net_admin,+net_raw,+net_bind_service",
            env!("CARGO_BIN_EXE_quorate-linux"),
        ]);
        command
            .arg("--socket")
            .arg(agent.path("applications.sock"))
            .arg("--state-dir")
            .arg(agent.path("linux"));
        let process = self.application.insert(command.stderr(Stdio::null()).spawn().unwrap()).id();
        for name in ["linux", "linux-checks", "linux-state", "linux-links", "linux-system"] {
            await_listed(agent, name, "process", process.into());
            await_listed(agent, name, "presence", "present".into());
        }
    }

    /// Runs `quorate-linux adopt`, and returns its output.
    pub(super) fn adopt(&self, agent: &Agent, flags: &str) -> String {
        let (program, socket) =
            (env!("CARGO_BIN_EXE_quorate-linux"), agent.path("applications.sock"));
        self.sh(&format!("{program} adopt --socket {} {flags}", socket.display()))
    }

    /// Returns a file below /run, as the application sees it.
    pub(super) fn runtime_file(&self, path: &str) -> Option<String> {
        let process = self.application.as_ref().unwrap().id();
        std::fs::read_to_string(format!("/proc/{process}/root/run/{path}")).ok()
    }

    /// Lets this device give 10.77.0.100 to a client, with itself as the router.
    pub(super) fn serve_dhcp(&mut self, own_address: &str) {
        self.serve_dhcp_with(&[&format!("dns-server,{own_address}")]);
    }

    /// Does the same with these options.
    pub(super) fn serve_dhcp_with(&mut self, options: &[&str]) {
        needs::program("dnsmasq");
        needs::program("udhcpc");
        let mut command = self.command();
        command.args(["dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--port=0", "--no-ping"]);
        command.args(["--leasefile-ro", "--dhcp-range=10.77.0.100,10.77.0.100,2m"]);
        command.args(options.iter().map(|option| format!("--dhcp-option=option:{option}")));
        self.application = Some(command.stderr(Stdio::null()).spawn().unwrap());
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
