//! The web page in Chromium, against a cluster of three. The scenarios are in `web_page/scenarios.cjs`.

use crate::support::agent::{PASSWORD, PASSWORD_HASH, Settings, root};
use crate::support::cluster::{Cluster, free_address};
use std::process::{Command, Stdio};

#[test]
#[ignore = "it needs Chromium and Node.js: `tools/check page` installs them"]
fn an_operator_manages_the_cluster_in_a_browser() {
    let tools = Command::new(root().join("tools/lints/node-tools"))
        .stderr(Stdio::inherit())
        .output()
        .expect("a process");
    assert!(tools.status.success());

    let directory = root().join("netconf-tests/web_page");
    let user =
        format!("[[users]]\nname = 'admin'\npassword-hash = '{PASSWORD_HASH}'\nadmin = true\n");
    let mut cluster = Cluster { nodes: Vec::new(), file: String::new() };
    let addresses = [free_address(), free_address(), free_address()];
    for address in &addresses {
        let node = cluster.add();
        let Settings { file, modules, arguments, .. } = cluster.nodes[node].agent.settings();
        *file = format!("{user}[http]\nlisten = '{address}'\n");
        *modules = Some(vec!["page-test".to_owned()]);
        arguments.extend(["--yang-dir".to_owned(), directory.display().to_string()]);
        cluster.start_node(node);
    }

    let status = Command::new("node")
        .arg(directory.join("scenarios.cjs"))
        .env("NODE_PATH", String::from_utf8_lossy(&tools.stdout).trim())
        .env("PAGE_URL", format!("https://{}", addresses[0]))
        .env("OTHER_URL", format!("https://{}", addresses[1]))
        .env("PAGE_PROCESS", cluster.nodes[0].agent.pid().to_string())
        .env("PAGE_PASSWORD", PASSWORD)
        .status()
        .expect("Node.js");
    assert!(status.success(), "{}", cluster.nodes[0].agent.log());
}
