//! Follows README and the pages in `src/docs` to the letter, and checks that they are complete.
//! `applications/clients/examples.rs` follows the pages about devices.

use crate::applications::clients::program::{Program, python as with_library};
use crate::interop;
use crate::shell::script;
use crate::support::agent::{Agent, PASSWORD, PASSWORD_HASH, Settings, Ssh, program, root};
use crate::support::bridge::Bridge;
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::transcript::is_as_shown;
use quorate_model::request::app_tag::{AppTag, ErrorClass};
use regex::Regex;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(root().join(path)).unwrap()
}

/// Returns the text of a page from one heading up to another one.
fn part(page: &str, from: &str, to: &str) -> String {
    read(page).split_once(from).unwrap().1.split_once(to).unwrap().0.to_owned()
}

/// Returns all files with this extension below a directory.
fn files(path: &Path, extension: &str) -> Vec<PathBuf> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|it| files(&it.unwrap().path(), extension)).collect(),
        Err(_) if path.extension().is_some_and(|it| it == extension) => vec![path.to_owned()],
        Err(_) => Vec::new(),
    }
}

/// Returns the text of a page without its code blocks.
fn prose(page: &Path) -> String {
    read(page).split("```").step_by(2).collect()
}

fn has_anchor(page: &Path, anchor: &str) -> bool {
    prose(page).lines().filter(|line| line.starts_with('#')).any(|heading| {
        let mut name = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        name.retain(|it| it.is_alphanumeric() || "-_".contains(it));
        name == anchor
    })
}

#[test]
fn relative_links_lead_to_files_and_headings() {
    let relative_link = Regex::new(r"\]\(([^):#\s]*)(?:#([^)]+))?\)").unwrap();
    let mut pages = files(&root().join("src/docs"), "md");
    pages.push(root().join("README.md"));
    let mut broken = Vec::new();
    for page in pages {
        let text = prose(&page);
        for link in relative_link.captures_iter(&text) {
            let target = match &link[1] {
                "" => page.clone(),
                path => page.parent().unwrap().join(path),
            };
            if !target.exists() || link.get(2).is_some_and(|it| !has_anchor(&target, it.as_str())) {
                broken.push(format!("{}: {}", page.display(), &link[0]));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

/// The pages in the folders below `src/docs` belong to ARCHITECTURE.md.
#[test]
fn the_table_of_contents_names_every_page() {
    let contents = read("src/docs/README.md");
    let docs = root().join("src/docs");

    for page in files(&docs, "md").iter().filter(|it| it.parent() == Some(docs.as_path())) {
        let name = page.file_name().unwrap().to_str().unwrap();
        let is_named = contents.contains(&format!("]({name})"));
        // The second one is the front page of rustdoc.
        let is_exempt = ["README.md", "library.md"].contains(&name);
        assert!(is_named || is_exempt, "src/docs/README.md does not name {name}");
    }
}

#[test]
fn the_table_of_releases_has_this_version() {
    let start = concat!("\n| ", env!("CARGO_PKG_VERSION"), " |");
    let row = part("src/docs/releases.md", start, "\n");
    assert!(row.ends_with(&format!("| {} |", quorate_cluster::level::NEWEST.0)), "{row}");
}

#[test]
fn a_hook_vetoes_and_then_a_confirmed_commit_outlives_its_member() {
    check_cluster_examples(&part("tools/build/cluster.sh", "[datastores]\n", "\n\n"));
}

/// The directories of earlier quickstarts keep the default.
#[test]
#[ignore = "slow"]
fn the_examples_also_work_if_each_member_has_its_own_candidate() {
    check_cluster_examples("");
}

/// Runs README's examples in a cluster with these settings under `[datastores]`.
fn check_cluster_examples(datastores: &str) {
    let python = interop::program("python");
    let modules = Some(["ietf-interfaces", "iana-if-type"].map(str::to_owned).to_vec());
    let file = format!(
        "[datastores]\n{datastores}\n\
         [[users]]\nname = 'admin'\npassword-hash = '{PASSWORD_HASH}'\nadmin = true\n"
    );
    let mut cluster =
        Cluster::start_like(3, &Settings { modules, file, ssh: Ssh::On, ..Settings::default() });
    let [first, second] = [0, 1].map(|node| &cluster.nodes[node].agent);
    script(first, "configure; set interfaces interface eth0 type ethernetCsmacd; commit").ok();

    assert_eq!(part("README.md", "```python\n", "```"), read("tools/examples/hook.py"));
    let hook =
        Program::start(with_library("tools/examples/hook.py"), &first.path("applications.sock"));
    let disable = |end| {
        script(second, &format!("configure; set interfaces interface eth0 enabled false; {end}"))
    };
    eventually("the hook", || disable("commit check; discard").result().err());
    let veto = part("README.md", "admin@n2# commit\nerror: ", "\n").replace("n1", "node-0");
    disable("commit").fails_with(&veto);

    let disabled = "<interfaces xmlns='urn:ietf:params:xml:ns:yang:ietf-interfaces'><interface>\
                    <name>eth0</name><enabled>false</enabled></interface></interfaces>";
    first.session().edit("candidate", disabled).ok();
    first.session().request("<commit/>").error();

    drop(hook);
    let example = part("README.md", "confirm on n2:\n\n```python\n", "```")
        .replace("=8301,", &format!("={},", first.ssh_port()))
        .replace("=8302,", &format!("={},", second.ssh_port()))
        .replace("input(\"Password: \")", &format!("{PASSWORD:?}"));
    let mut command = interop::without_keys(&python);
    command.args(["-c", &example]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut client = command.spawn().unwrap();

    // Its first output asks for the crash.
    client.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    cluster.nodes[0].agent.kill();
    cluster.leader();
    writeln!(client.stdin.take().unwrap()).unwrap();
    let output = client.wait_with_output().unwrap();

    let is_read = String::from_utf8_lossy(&output.stdout).contains("set on n1");
    assert!(output.status.success() && is_read, "{output:?}");
}

#[test]
fn every_app_tag_of_the_source_is_in_the_table_and_explained() {
    let source: String = files(&root().join("src"), "rs").iter().map(read).collect();
    let literal = Regex::new("\"quorate:[a-z][a-z0-9-]*\"").unwrap();
    let tags = Vec::from_iter(literal.find_iter(&source).map(|it| it.as_str().trim_matches('"')));
    assert!(tags.contains(&"quorate:conflict"), "{tags:?}");
    for tag in tags {
        assert!(AppTag::ALL.iter().any(|it| it.name() == tag), "AppTag lacks {tag}");
    }

    let page = read("src/docs/errors.md");
    for tag in AppTag::ALL {
        let row = format!("\n| `{}` |", tag.name());
        let (above, _) = page.split_once(&row).unwrap_or_else(|| panic!("errors.md lacks {row}"));
        let heading = above.rsplit("\n## ").next().unwrap().lines().next().unwrap();
        let class = match heading {
            "Try again later, or on another member" => ErrorClass::Retry,
            "The request may have taken effect" => ErrorClass::OutcomeUnknown,
            _ => ErrorClass::Refused,
        };
        assert_eq!(tag.class(), class, "{tag:?} in errors.md");
    }
}

#[test]
fn the_first_edit_is_as_shown() {
    check_prompt("README.md", "## A first edit\n");
}

#[test]
fn the_first_prompt_is_as_shown() {
    check_prompt("src/docs/getting-started.md", "## A first prompt\n");
}

/// Types the commands of the first code block after a heading, and compares the output.
fn check_prompt(page: &str, heading: &str) {
    let modules = ["ietf-interfaces", "iana-if-type"].map(str::to_owned).to_vec();
    let agent = Agent::start_with(Settings { modules: Some(modules), ..Settings::default() });
    script(&agent, "configure; set interfaces interface lo type softwareLoopback; commit").ok();
    let (mut commands, mut output) = (String::new(), String::new());
    for line in part(page, heading, "\n```\n").lines().skip_while(|it| !it.starts_with("admin@")) {
        match line.strip_prefix("admin@device") {
            Some(command) => commands.extend([&command[2..], "\n"]),
            None => output.extend([line, "\n"]),
        }
    }
    assert!(commands.contains("commit"));
    assert_eq!(script(&agent, &commands).ok(), output);
}

/// A machine of `machine.sh`. All its processes end when this is dropped.
struct Machine {
    process: Child,
    /// The id of its first process.
    init: String,
    _files: tempfile::TempDir,
}

impl Machine {
    fn start(bridge: &Bridge, node: usize) -> Self {
        let (mut command, files) = (bridge.command(node, "unshare"), tempfile::tempdir().unwrap());
        command
            .args(["--uts", "--pid", "--kill-child", "bash"])
            .arg(root().join("netconf-tests/machine.sh"));
        command.arg((node + 1).to_string()).arg(files.path()).arg(program());
        let (mut process, mut init) =
            (command.stdout(Stdio::piped()).spawn().unwrap(), String::new());
        BufReader::new(process.stdout.take().unwrap()).read_line(&mut init).unwrap();
        Self { process, init: init.trim().to_owned(), _files: files }
    }

    /// Runs a command. Returns whether it has succeeded, and its output.
    fn run(&self, line: &str) -> (bool, String) {
        let mut command = Command::new("nsenter");
        command.args([
            "--all",
            "--target",
            &self.init,
            "bash",
            "-c",
            &format!("PATH=/run/bin:$PATH; exec 2>&1; {line}"),
        ]);
        let ended = command.output().unwrap();
        (ended.status.success(), String::from_utf8([ended.stdout, ended.stderr].concat()).unwrap())
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.run("quorate cluster status; tail -n 20 /run/*.log").1);
        }
        drop((self.process.kill(), self.process.wait()));
    }
}

#[test]
#[ignore = "slow, needs namespaces"]
fn the_operator_gets_a_pair_with_a_witness_and_one_address() {
    let bridge = Bridge::new(3);
    let mut machines = Vec::from_iter((0..3).map(|node| Some(Machine::start(&bridge, node))));
    let cluster = part("src/docs/cluster.md", "\n## Bootstrap\n", "\n## Membership\n");
    let address = part("src/docs/virtual-ip.md", "\n## Setup\n", "\n## ");
    let (text, mut token) = (cluster + &address, String::new());
    let is_prompt = |line: &str| {
        ["all# ", "n1# ", "n2# ", "n3# ", "n1 n2# "].iter().any(|it| line.starts_with(it))
    };
    let mut lines = text.lines().peekable();
    while let Some(line) = lines.next() {
        if line == "<!-- n1 leads -->" {
            let lead = "quorate cluster transfer-leadership --to n1; quorate cluster status | grep ^Address";
            eventually(line, || machines[0].as_ref()?.run(lead).0.then_some(()));
        } else if line == "<!-- n1 fails -->" {
            bridge.plug(0, false);
            machines[0] = None;
        }
        let Some((names, command)) = line.split_once("# ").filter(|_| is_prompt(line)) else {
            continue;
        };
        let expected = Vec::from_iter(std::iter::from_fn(|| {
            lines.next_if(|it| !is_prompt(it) && *it != "```")
        }))
        .join("\n");
        for node in
            (0..3).filter(|node| names == "all" || names.contains(&format!("n{}", node + 1)))
        {
            // Only the status is repeated until it fits.
            let output = eventually(line, || {
                let (is_ok, output) =
                    machines[node].as_ref()?.run(&command.replace("Q1-...", &token));
                let fits = is_as_shown(&expected, &output);
                assert!(fits && is_ok || command.ends_with("status"), "{line}\n{output}");
                fits.then_some(output)
            });
            token = output.lines().find(|it| it.starts_with("Q1-")).unwrap_or(&token).to_owned();
        }
    }
    let reach = "exec 3<>/dev/tcp/192.0.2.100/830; head -n 1 <&3";
    assert!(
        machines[0].is_none() && machines[2].as_ref().unwrap().run(reach).1.starts_with("SSH-2.0")
    );
}

#[test]
fn the_image_has_one_name_with_the_version() {
    let name = format!("localhost/quorate:{}", env!("CARGO_PKG_VERSION"));
    let files = ["conf/chart/values.yaml", "conf/compose.yaml", "conf/statefulset.yaml"];

    for file in files.into_iter().chain(["src/docs/install.md"]) {
        let text = read(file);
        assert!(text.split_whitespace().any(|word| word == name), "{file} lacks {name}");
    }
}
