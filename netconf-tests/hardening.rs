//! The settings for algorithms, versions of TLS and network devices.

use crate::interop::program;
use crate::support::agent::{Agent, Settings, Ssh, root};
use crate::support::cluster::free_address;
use crate::support::network::Network;
use crate::support::tls::Certificates;
use crate::support::{access, eventually, http};
use serde_json::Value;

fn with_file(file: &str) -> Settings {
    Settings { file: file.to_owned(), ..access::settings() }
}

#[test]
fn ssh_audit_finds_no_failure_in_the_settings_of_the_manual() {
    let audit = program("ssh-audit");
    let page = std::fs::read_to_string(root().join("src/docs/security.md")).unwrap();
    let hardened = page.split("```").find_map(|block| block.strip_prefix("toml\n")).unwrap();
    let files = Certificates::new();
    let address = free_address();
    files.run("openssl ca -config ca.cnf -cert ca.crt -keyfile ca.key -gencrl -out ca.crl");
    let tls = format!("{}revocation-lists = {:?}\n", files.table(&address), files.path("ca.crl"));
    let file = hardened.replace("[tls]\n", &tls).replace("[http]\n", http::TABLE);
    let agent = Agent::start_with(with_file(&file));

    // The status 2 stands for warnings, and 3 for failures.
    let report = files.run(&format!(
        "{audit:?} --json --skip-rate-test --timeout 100 --port {} 127.0.0.1 || [ $? = 2 ]",
        agent.ssh_port()
    ));
    assert!(!report.contains("\"fail\"") && report.contains("kex-strict-s"), "{report}");
    let report: Value = report.parse().unwrap();
    for kind in ["kex", "key", "enc", "mac"] {
        for offered in report[kind].as_array().unwrap() {
            let name = offered["algorithm"].to_string();
            let is_marker = name.contains("kex-strict-s") || name.contains("ext-info-s");
            assert!(is_marker || hardened.contains(&name), "{name}");
        }
    }

    files.check(
        &agent,
        &address,
        "-cert boss.pem -tls1_3 => user boss\n-cert boss.pem -tls1_2 => needs TLS 1.3",
    );
    let web = http::Client::at(&agent).user("");
    assert_eq!(web.get("/restconf").status, 401);
    assert!(web.with(&["--tls-max", "1.2"]).try_request("GET", "/restconf", &[], "").is_err());
}

#[test]
fn the_derived_host_key_can_be_the_only_one() {
    let agent =
        Agent::start_with(with_file("[ssh]\nhost-key-algorithms = ['ecdsa-sha2-nistp256']"));
    let keys =
        Certificates::new().run(&format!("ssh-keyscan -T 100 -p {} 127.0.0.1", agent.ssh_port()));
    assert!(keys.contains("ecdsa-sha2-nistp256") && !keys.contains("ssh-ed25519"), "{keys}");
}

#[test]
fn a_start_says_which_choice_cannot_work() {
    for (file, expected) in [
        ("[ssh]\nciphers = ['3des-cbc']", "is not supported; choose from chacha20"),
        ("[ssh]\nmacs = []", "ssh.macs: the list is empty"),
        ("[ssh]\nkex-algorithms = ['ext-info-s']", "is not supported"),
        ("[ssh]\nhost-key-algorithms = ['rsa-sha2-512']", "no host key has one of"),
        ("[ssh]\ndevice = 'absent'", "cannot use the device absent"),
        ("[call-home]\ndevice = 'sixteen-letters0'", "1 to 15 bytes"),
        ("[tls]\ntls-version-min = '1.1'", "`1.2` or `1.3`"),
    ] {
        let log = Agent::try_start(with_file(file)).err().expect(file).log;
        assert!(log.contains(expected), "{log}");
    }
}

/// The agent is node 0. Its device `e1` leads to node 1, and `e2` to node 2.
#[test]
#[ignore = "needs namespaces"]
fn listeners_and_calls_keep_to_their_device() {
    let network = Network::new(3);
    let files = Certificates::new();
    let start = |node: usize, file: &str| {
        Agent::start_with(Settings {
            runner: network.place(node).1,
            ssh: Ssh::AsInFile,
            ..with_file(file)
        })
    };
    let run = |node: usize, command: &str| {
        files.run(&format!("ip netns exec {} {command}", network.of(node)))
    };
    let _manager = start(1, "[ssh]\nlisten = '0.0.0.0:4334'");
    let tables = [
        "[ssh]\nlisten = '0.0.0.0:830'",
        "[http]\nlisten = '0.0.0.0:443'",
        "[monitor]\nlisten = '0.0.0.0:8831'",
        "[call-home]\naddresses = ['10.77.0.2:4334']\ntls-addresses = ['10.77.0.3:4335']",
        &files.table("0.0.0.0:6513"),
    ];
    let agent = start(0, &tables.map(|table| format!("{table}\ndevice = 'e1'\n")).concat());

    for port in [830, 443, 8831, 6513] {
        let connect = format!("bash -c ': </dev/tcp/10.77.0.1/{port} && echo open' || echo closed");
        assert_eq!([run(1, &connect), run(2, &connect)], ["open", "closed"], "{port}");
    }
    eventually("the call", || agent.log().find("called home"));
    // The route of this manager has the other device.
    eventually("the other call", || run(0, "ss -Htan dport = :4335").find("%e1"));

    // The created certificate names the address, although `listen` does not.
    let trusted = agent.path("data/https.crt");
    let head = run(
        1,
        &format!("curl -qsSi --noproxy '*' --cacert {trusted:?} https://10.77.0.1/restconf"),
    );
    assert!(head.contains(" 401"), "{head}");
}
