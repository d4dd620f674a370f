//! The web page in Chromium, against a cluster of three. The scenarios are in `web_page/scenarios.cjs`.

use crate::support::agent::{Agent, PASSWORD, PASSWORD_HASH, Settings, root};
use crate::support::cluster::{Cluster, free_address};
use crate::support::needs;
use crate::support::socket::await_listed;
use std::process::{Child, Command, Stdio};

/// The models for the tasks of an operator, also at the prompt.
pub(crate) const MODULES: [&str; 7] = [
    "page-test",
    "ietf-alarms",
    "ietf-access-control-list",
    "ietf-interfaces",
    "ietf-ip",
    "ietf-system",
    "iana-if-type",
];

/// Returns the flags that these models need.
pub(crate) fn model_arguments() -> Vec<String> {
    let features = [
        "ietf-system:authentication",
        "ietf-system:local-users",
        "ietf-access-control-list:match-on-ipv4",
        "ietf-access-control-list:ipv4",
    ];
    let directory = format!("--yang-dir={}", root().join("netconf-tests/web_page").display());
    features.iter().map(|feature| format!("--feature={feature}")).chain([directory]).collect()
}

/// An application in `web_page`.
pub(crate) struct Device(Child);

impl Device {
    pub(crate) fn start(agent: &Agent) -> Self {
        Self::named(agent, "device")
    }

    /// Starts `web_page/NAME.py`, whose application has the same name.
    fn named(agent: &Agent, name: &str) -> Self {
        let mut command = needs::command("python3");
        command.arg("-B").arg(root().join(format!("netconf-tests/web_page/{name}.py")));
        command.env("PYTHONPATH", root().join("tools/clients/python"));
        command.env("QUORATE_SOCKET", agent.path("applications.sock"));

        let device = Self(command.stderr(Stdio::null()).spawn().unwrap());
        await_listed(agent, name, "presence", "present".into());
        device
    }
}

impl Drop for Device {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

/// Installs the packages for Node.js, and returns their folder.
pub(crate) fn node_tools() -> String {
    let tools = Command::new(root().join("tools/dev/lints/node-tools"))
        .stderr(Stdio::inherit())
        .output()
        .expect("a process");
    assert!(tools.status.success());
    String::from_utf8_lossy(&tools.stdout).trim().to_owned()
}

#[test]
#[ignore = "it needs Chromium and Node.js: `tools/check page` installs them"]
fn an_operator_manages_the_cluster_in_a_browser() {
    let tools = node_tools();
    let directory = root().join("netconf-tests/web_page");
    let logo = directory.join("logo.svg");
    let shared = format!(
        "netconf-server = true\nsecret-paths = ['/page-vault:vault/site/wifi']\n\
         [product]\nname = 'Acme <em>Vault</em>'\nversion = '2.1'\nlogo = {logo:?}\n\
         [[users]]\nname = 'admin'\npassword-hash = '{PASSWORD_HASH}'\nadmin = true\n\
         [[users]]\nname = 'guest'\npassword-hash = '{PASSWORD_HASH}'\n"
    );
    let mut cluster = Cluster { nodes: Vec::new(), file: String::new() };
    let addresses = [free_address(), free_address(), free_address()];
    for address in &addresses {
        let node = cluster.add();
        let Settings { file, modules, arguments, .. } = cluster.nodes[node].agent.settings();
        *file = format!("{shared}[http]\nlisten = '{address}'\n");
        *modules = Some(
            MODULES.into_iter().chain(["page-vault", "page-edits"]).map(str::to_owned).collect(),
        );
        arguments.extend(model_arguments());
        cluster.start_node(node);
    }

    let _devices = [0, 1].map(|node| Device::start(&cluster.nodes[node].agent));
    let _vaults = [0, 1].map(|node| Device::named(&cluster.nodes[node].agent, "vault"));

    let status = Command::new("node")
        .arg(directory.join("scenarios.cjs"))
        .env("NODE_PATH", tools)
        .env("PAGE_URL", format!("https://{}", addresses[0]))
        .env("OTHER_URL", format!("https://{}", addresses[1]))
        .env("PAGE_PROCESS", cluster.nodes[0].agent.pid().to_string())
        .env("PAGE_PASSWORD", PASSWORD)
        .status()
        .expect("Node.js");
    assert!(status.success(), "{}", cluster.nodes[0].agent.log());
}

#[test]
#[ignore = "it needs Chromium and Node.js: `tools/check edits` installs them"]
fn random_edits_commit_what_the_page_shows() {
    let address = free_address();
    let agent = Agent::start_with(Settings {
        file: format!(
            "[[users]]\nname = 'admin'\npassword-hash = '{PASSWORD_HASH}'\nadmin = true\n\
             [http]\nlisten = '{address}'\n"
        ),
        modules: Some(vec!["page-edits".to_owned()]),
        arguments: vec![format!("--yang-dir={}", root().join("netconf-tests/web_page").display())],
        ..Settings::default()
    });

    let status = Command::new("node")
        .arg(root().join("netconf-tests/web_page/random.cjs"))
        .env("NODE_PATH", node_tools())
        .env("PAGE_URL", format!("https://{address}"))
        .env("PAGE_PASSWORD", PASSWORD)
        .status()
        .expect("Node.js");
    assert!(status.success(), "{}", agent.log());
}
