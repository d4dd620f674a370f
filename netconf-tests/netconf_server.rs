//! Listeners, call home, keys and trust anchors as configuration.

use crate::interop::{program, without_keys};
use crate::rfc::rfc8071_call_home::{MANAGER, tls_manager};
use crate::support::access::{NMDA, People, settings, xml};
use crate::support::agent::{self, Agent, PASSWORD, Settings, Ssh, root};
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::cluster::{Cluster, free_address};
use crate::support::events::ALL;
use crate::support::eventually;
use crate::support::session::get_config;
use crate::support::tls::{Certificates, SERVER};
use std::io::Read;
use std::net::{TcpListener, TcpStream};

const IETF: &str = "urn:ietf:params:xml:ns:yang:ietf";
const KEY: &str = "openssl ec -in server.key -outform DER";
const CERTIFICATE: &str = "openssl crl2pkcs7 -nocrl -certfile server.crt -outform DER";
const SSH: &str = "ssh-server-parameters{server-identity{host-key{name=a public-key{central-keystore-reference=own}}}}";
const TLS: &str = "tls-server-parameters{
      server-identity{certificate{central-keystore-reference{asymmetric-key=own certificate=own}}}
      client-authentication{ca-certs{central-truststore-reference=managers}}}
    netconf-server-parameters{client-identity-mappings{
      cert-to-name{id=10 map-type=map:specified name=nobody} cert-to-name{id=9 map-type=map:common-name}}}";

fn configurable() -> Settings {
    Settings {
        file: format!("netconf-server = true\n{}", settings().file),
        ssh: Ssh::Off,
        ..settings()
    }
}

/// Converts a top-level container in the notation of `xml`. Its module has its name.
fn top(text: &str) -> String {
    let name = text.split(['{', '@']).next().unwrap();
    let namespaces = format!(
        "\"{IETF}-{name}\" xmlns:ct=\"{IETF}-crypto-types\" xmlns:map=\"{IETF}-x509-cert-to-name\""
    );
    xml(text).replacen("\"urn:quorate:test:access\"", &namespaces, 1)
}

/// Returns the keystore with the output of these two commands, and the truststore.
fn stores(files: &Certificates, key: &str, certificate: &str) -> String {
    let [key, certificate, authority] =
        [key, certificate, "cat ca.crt"].map(|it| files.run(&format!("{it} | base64 -w0")));
    top(&format!(
        "keystore{{asymmetric-keys{{asymmetric-key{{name=own private-key-format=ct:ec-private-key-format
         cleartext-private-key={key} certificates{{certificate{{name=own cert-data={certificate}}}}}}}}}}}"
    )) + &top(&format!(
        "truststore{{certificate-bags{{certificate-bag{{name=managers certificate{{name=ca cert-data={authority}}}}}}}}}"
    ))
}

/// Returns the configuration of a listener. `parameters` are like `SSH` or `TLS`.
fn listener(address: &str, parameters: &str) -> String {
    let (kind, (host, port)) = (&parameters[..3], address.split_once(':').unwrap());
    top(&format!(
        "netconf-server{{listen{{endpoints{{endpoint{{name={kind} {kind}{{{parameters}
         tcp-server-parameters{{local-bind{{local-address={host} local-port={port}}}}}}}}}}}}}}}"
    ))
}

/// Returns the configuration of a manager with these addresses.
fn manager(addresses: &[&str], parameters: &str, connection: &str) -> String {
    let kind = &parameters[..3];
    let endpoints = String::from_iter(addresses.iter().map(|address| {
        let (host, port) = address.split_once(':').unwrap();
        format!("endpoint{{name={port} {kind}{{{parameters} tcp-client-parameters{{remote-address={host} remote-port={port}}}}}}}")
    }));
    top(&format!(
        "netconf-server{{call-home{{netconf-client{{name={kind} endpoints{{{endpoints}}}
         connection-type{{{connection}}} reconnect-strategy{{max-attempts=1}}}}}}}}"
    ))
}

/// Starts an agent that has a key and a trust anchor.
fn start() -> (Agent, Certificates) {
    let (agent, files) = (Agent::start_with(configurable()), Certificates::new());
    set(&agent, &stores(&files, KEY, CERTIFICATE));
    (agent, files)
}

#[track_caller]
fn set(agent: &Agent, config: &str) {
    agent.session().edit("running", config).ok();
}

#[track_caller]
fn await_listener(address: &str) {
    eventually("the listener", || TcpStream::connect(address).ok());
}

#[test]
#[ignore = "slow"]
fn listeners_follow_running_and_outlast_a_restart() {
    let (mut agent, files) = start();
    let [ssh, tls] = [free_address(), free_address()];
    set(&agent, &listener(&ssh, SSH));
    set(&agent, &listener(&tls, TLS));
    let (host, port) = ssh.split_once(':').unwrap();
    for _ in 0..2 {
        await_listener(&ssh);
        let shown = files.run(&format!("ssh-keyscan -T 100 -t ecdsa -p {port} {host}"));
        assert!(shown.contains(&files.run("ssh-keygen -yf server.key")), "{shown}");
        await_listener(&tls);
        files.check(&agent, &tls, "-cert boss.pem => user boss\n=> has sent no certificate");
        assert!(agent.terminate().success());
        agent.run();
    }
}

#[test]
#[ignore = "slow"]
fn an_endpoint_can_have_its_own_key_and_trust_single_clients() {
    let ((agent, files), address) = (start(), free_address());
    let [key, own, client] =
        ["server.key", "server.crt", "boss.crt"].map(|it| files.run(&format!("base64 -w0 {it}")));
    let digest = files.run("openssl x509 -in boss.crt -noout -fingerprint -sha256 | cut -d= -f2");
    let parameters = format!(
        "tls-server-parameters{{server-identity{{certificate{{inline-definition{{
           private-key-format=ct:one-asymmetric-key-format cleartext-private-key={key} cert-data={own}}}}}}}
         client-authentication{{ee-certs{{inline-definition{{certificate{{name=a cert-data={client}}}}}}}}}}}
         netconf-server-parameters{{client-identity-mappings{{cert-to-name{{id=1 fingerprint=04:{digest} map-type=map:specified name=ann}}}}}}"
    );
    set(&agent, &listener(&address, &parameters));
    await_listener(&address);
    files.check(
        &agent,
        &address,
        "-cert boss.pem => user ann\n-cert server.pem => no trusted authority",
    );
    assert!(!agent.session().read("running").contains(&key));
}

#[test]
#[ignore = "slow"]
fn a_call_over_ssh_goes_to_the_next_endpoint_if_the_first_fails() {
    let python = program("python");
    let ((agent, _files), address) = (start(), free_address());
    set(&agent, &manager(&[&free_address(), &address], SSH, "periodic"));
    let output = without_keys(&python).args(["-c", MANAGER, &address, PASSWORD]).output().unwrap();
    assert!(output.stdout.ends_with(b" leader\n"), "{output:?}");
    eventually("the period", || agent.log().find("pause_s=3600"));
}

#[test]
#[ignore = "slow"]
fn the_removal_of_a_manager_ends_its_call() {
    let ((agent, _files), address) = (start(), free_address());
    let calls = TcpListener::bind(&address).unwrap();
    set(&agent, &manager(&[&address], TLS, "persistent"));
    eventually("the call", || agent.log().find("called home"));
    set(&agent, &top("netconf-server@delete"));
    calls.accept().unwrap().0.read_to_end(&mut Vec::new()).unwrap();
    eventually("its end", || agent.log().find("the call has ended"));
    assert!(!agent.log().contains("handshake in time"));
}

#[test]
#[ignore = "slow"]
fn each_leader_calls_over_tls_with_the_key_that_a_follower_has_received() {
    let (files, address) = (Certificates::new(), free_address());
    let mut calls = tls_manager(&files, &address);
    let mut cluster = Cluster::start_like(3, &configurable());
    let config = stores(&files, KEY, CERTIFICATE) + &manager(&[&address], TLS, "persistent");
    cluster.session(cluster.follower()).edit("running", &config).ok();
    for _ in 0..2 {
        calls.until(b" leader\n").expect("a call");
        let leader = cluster.leader();
        cluster.nodes[leader].agent.kill();
    }
}

#[test]
#[ignore = "slow"]
fn not_even_root_reads_a_private_key() {
    let (agent, files) = start();
    let key = files.run(&format!("{KEY} | base64 -w0"));
    let (mut session, revision) = (agent.session(), People::at(&agent).revision());
    let config = stores(&files, KEY, CERTIFICATE);
    session.ok(&format!("<copy-config><target><candidate/></target><source><config>{config}</config></source></copy-config>"));
    let keystore = top("keystore");
    for request in [
        get_config("running", &keystore),
        get_config("candidate", &keystore),
        "<get/>".to_owned(),
        format!(
            "<get-data xmlns=\"{NMDA}\" xmlns:ds=\"{IETF}-datastores\"><datastore>ds:intended</datastore></get-data>"
        ),
        xml(&format!("c:get-changes{{revision={revision}}}")),
    ] {
        let reply = session.request(&request).raw;
        assert!(reply.contains(">SealedQuorateKey") && !reply.contains(&key), "{request}: {reply}");
    }
    let command =
        |it| files.run(&format!("{:?} {it} --socket {:?}", agent::program(), agent.socket()));
    let events = String::from_iter(agent.session().replay(ALL).into_iter().map(|it| it.raw));
    assert!(events.contains("keystore"));
    command("export saved.xml");
    let saved = files.run("cat saved.xml");
    assert!(![events, command("cluster history"), saved, agent.log()].concat().contains(&key));
    // The sealed form can be written back, but only here.
    session.ok("<discard-changes/>");
    set(&agent, &top("keystore@delete"));
    command("import saved.xml");
    let reply = session.request(&get_config("running", &keystore)).raw;
    let sealed = reply.split(['<', '>']).find(|it| it.starts_with("Sealed")).unwrap();
    let other = Agent::start_with(configurable());
    let fault = other.session().edit("running", &config.replace(&key, sealed)).error();
    assert!(fault.message.contains("another cluster has sealed it"), "{}", fault.message);
}

#[test]
#[ignore = "slow"]
fn a_bad_key_or_certificate_is_refused_and_changes_nothing() {
    let (agent, files) = start();
    let mut session = agent.session();
    let before = session.read("running");
    for (key, certificate, leaf) in [
        (KEY, "echo text", "cert-data"),
        (KEY, "true", "cert-data"),
        (KEY, &format!("{CERTIFICATE} | head -c 200"), "cert-data"),
        // Everybody could read the key in this file.
        (KEY, "cat server.pem", "cert-data"),
        ("cat server.crt", CERTIFICATE, "cleartext-private-key"),
        (&format!("{KEY} | head -c 60"), CERTIFICATE, "cleartext-private-key"),
    ] {
        for target in ["running", "candidate"] {
            let fault =
                session.edit(target, &stores(&files, key, certificate)).fails_with("invalid-value");
            assert!(fault.path.is_some_and(|it| it.ends_with(leaf)), "{}", fault.message);
            assert_eq!(session.read(target), before);
        }
    }
    let dangling = listener(&free_address(), &TLS.replace("=managers", "=absent"));
    session.edit("running", &dangling).fails_with("data-missing");
}

#[test]
#[ignore = "slow"]
fn a_confirmed_commit_that_removes_its_own_listener_restores_it() {
    let ((agent, files), address) = (start(), free_address());
    set(&agent, &listener(&address, TLS));
    await_listener(&address);
    for end in ["<cancel-commit/>", "<close-session/>"] {
        let mut session = files.session(&address, "boss");
        session.edit("candidate", &top("netconf-server@delete")).ok();
        session.edit("candidate", &top("keystore@delete")).ok();
        session.ok("<commit><confirmed/></commit>");
        eventually("the listener closes", || TcpStream::connect(&address).err());
        session.ok(end);
        await_listener(&address);
    }
    files.session(&address, "boss").close();
}

#[test]
#[ignore = "slow"]
fn an_endpoint_has_an_alarm_until_its_address_and_its_certificate_are_good() {
    let ((agent, files), address) = (start(), free_address());
    let text = |detail| {
        format!(
            "major netconf-server: An endpoint in /netconf-server cannot be used on this node. \
             ({detail})\nCorrect its configuration, or free its address."
        )
    };
    let occupant = TcpListener::bind(&address).unwrap();
    set(&agent, &listener(&address, TLS));
    await_alarm(&agent, "transport-failed", &text("cannot listen on *"));
    drop(occupant);
    await_no_alarm(&agent, "transport-failed");
    agent
        .session()
        .edit("running", &stores(&files, KEY, "cat boss.crt"))
        .fails_with("invalid-value");
    let other = format!("certificate{{name=own cert-data={}}}", files.run("base64 -w0 boss.crt"));
    set(
        &agent,
        &top(&format!(
            "keystore{{asymmetric-keys{{asymmetric-key{{name=own certificates{{{other}}}}}}}}}"
        )),
    );
    await_alarm(
        &agent,
        "transport-failed",
        &text("tls: the private key does not belong to the certificate"),
    );
    files.issue("server", "ca", SERVER, "-days 20");
    set(&agent, &stores(&files, KEY, CERTIFICATE));
    await_alarm(&agent, "certificate-expires", "minor netconf-server: * (CN=server)\n*");
    await_no_alarm(&agent, "transport-failed");
    files.session(&address, "boss").close();
}

#[test]
#[ignore = "slow"]
fn listeners_and_managers_beyond_the_limit_raise_an_alarm() {
    let (agent, _files) = start();
    for number in 0..65 {
        let name = format!("<name>{number}<");
        for config in
            [listener(&free_address(), SSH), manager(&[&free_address()], SSH, "persistent")]
        {
            set(&agent, &config.replace("<name>ssh<", &name));
        }
    }
    await_alarm(&agent, "transport-failed", "*more than 64 addresses; *more than 64 clients)\n*");
}

#[test]
#[ignore = "slow"]
fn the_example_of_the_manual_works() {
    let (files, address) = (Certificates::new(), free_address());
    let mut calls = tls_manager(&files, &address);
    let agent = Agent::start_with(configurable());
    let page = std::fs::read_to_string(root().join("src/docs/call-home.md")).unwrap();
    let script = page.split("```").find_map(|it| it.strip_prefix("sh\n")).unwrap();
    let (before, after) = script.split_once("manager.example.net</remote-address>").unwrap();
    let (host, port) = address.split_once(':').unwrap();
    files.run(&format!(
        "quorate() {{ {:?} \"$@\" --socket {:?}; }}\n{before}{host}</remote-address><remote-port>{port}</remote-port>{after}",
        agent::program(),
        agent.socket()
    ));
    calls.until(b" leader\n").expect("a call");
}

#[test]
#[ignore = "slow"]
fn endpoints_have_no_users_of_their_own() {
    let (mut agent, _files) = start();
    agent.kill();
    agent.add_arguments(&["--feature", "ietf-ssh-server:local-users-supported"]);
    assert!(agent.try_run().unwrap_err().log.contains("[[users]]"));
}

#[test]
#[ignore = "slow"]
fn a_setting_without_effect_is_refused_with_or_without_its_feature() {
    let (mut agent, _files) = start();
    let address = free_address();
    let with = |parameters: &str, more: &str| {
        listener(&address, &parameters.replacen('{', &format!("{{{more} "), 1))
    };
    let version = format!("<min xmlns:tls=\"{IETF}-tls-common\">tls:tls13");
    let call = manager(&[&address], TLS, "persistent");
    let cases = [
        (
            "hello-params",
            with(TLS, "hello-params{tls-versions{min=13}}").replace("<min>13", &version),
        ),
        ("keepalives", with(TLS, "keepalives{test-peer-aliveness}")),
        ("transport-params", with(SSH, "transport-params{mac{mac-alg=hmac-sha2-256}}")),
        ("users", with(SSH, "client-authentication{users{user{name=a}}}")),
        (
            "keepalives",
            call.replace(
                "<remote-port>",
                "<keepalives><idle-time>9</idle-time></keepalives><remote-port>",
            ),
        ),
        ("local-port", call.replace("<remote-port>", "<local-port>9</local-port><remote-port>")),
    ];
    let check = |agent: &Agent| {
        for (name, config) in &cases {
            let message = agent.session().edit("running", config).error().message;
            assert!(message.contains(&format!("{name} is not supported")), "{message}");
        }
    };
    check(&agent);

    agent.kill();
    for module in ["tls-common", "tls-server", "ssh-common", "tcp-common", "tcp-client"] {
        agent.add_arguments(&["--feature", &format!("ietf-{module}:*")]);
    }
    agent.run();
    check(&agent);
}

#[test]
#[ignore = "slow"]
fn a_stored_setting_without_effect_has_an_alarm_until_it_is_removed() {
    let files = Certificates::new();
    let address = free_address();
    let with = |more: &str| listener(&address, &TLS.replacen('{', &format!("{{{more} "), 1));
    let initial = files.path("initial.xml");
    std::fs::write(
        &initial,
        stores(&files, KEY, CERTIFICATE) + &with("keepalives{test-peer-aliveness}"),
    )
    .unwrap();
    let mut settings = configurable();
    settings.file.insert_str(0, &format!("initial-config = {initial:?}\n"));
    settings
        .arguments
        .extend(["--feature", "ietf-tls-server:tls-server-keepalives"].map(str::to_owned));

    let agent = Agent::start_with(settings);
    await_alarm(&agent, "transport-failed", "*keepalives is not supported*\n*");
    files.session(&address, "boss").close();

    set(&agent, &with("keepalives{test-peer-aliveness@delete}"));
    await_no_alarm(&agent, "transport-failed");
}

#[test]
#[ignore = "slow"]
fn a_call_leaves_a_manager_that_stays_silent_or_hangs_up() {
    let (agent, _files) = start();
    for (parameters, connection) in [(SSH, "persistent"), (TLS, "periodic")] {
        let addresses = [(); 3].map(|()| free_address());
        let [_silent, rude, last] =
            addresses.each_ref().map(|address| TcpListener::bind(address).unwrap());
        let config = manager(&addresses.each_ref().map(String::as_str), parameters, connection);
        set(&agent, &config.replace("<max-attempts>", "<max-wait>1</max-wait><max-attempts>"));

        for listener in [rude, last] {
            listener.set_nonblocking(true).unwrap();
            eventually("the next call", || listener.accept().ok());
        }
    }
    agent.await_log("stays silent");
}

/// Returns the truststore with the output of a command as its anchor.
fn anchor(files: &Certificates, command: &str) -> String {
    let data = files.run(&format!("{command} | base64 -w0"));
    top(&format!(
        "truststore{{certificate-bags{{certificate-bag{{name=managers certificate{{name=ca cert-data={data}}}}}}}}}"
    ))
}

#[test]
#[ignore = "slow"]
fn a_list_beside_its_anchor_ends_sessions_also_without_their_listener() {
    let (agent, files) = start();
    let address = free_address();
    // The data after this certificate are no list.
    set(
        &agent,
        &anchor(&files, "openssl x509 -in ca.crt -addtrust clientAuth | grep -v - | base64 -d"),
    );
    set(&agent, &listener(&address, TLS));
    await_listener(&address);
    let [mut ann, mut bob] = ["ann", "bob"].map(|name| {
        files.issue(name, "ca", "", "");
        files.session(&address, name)
    });
    let boss = files.session(&address, "boss");

    files.revoke("ann");
    agent
        .session()
        .edit("running", &anchor(&files, "(cat ca.crt; head -2 ca.crl)"))
        .fails_with("invalid-value");
    set(&agent, &anchor(&files, "openssl crl2pkcs7 -in ca.crl -certfile ca.crt -outform DER"));
    ann.wire.closes();
    files.check(&agent, &address, "-cert ann.pem => is revoked");

    set(&agent, &top("netconf-server@delete"));
    eventually("the listener closes", || TcpStream::connect(&address).err());
    bob.read("running");
    files.revoke("bob");
    set(&agent, &anchor(&files, "cat ca.crt ca.crl"));
    bob.wire.closes();
    boss.close();
}

#[test]
#[ignore = "slow"]
fn a_session_ends_when_its_certificate_names_another_user_but_can_confirm_its_own_change() {
    let (agent, files) = start();
    let address = free_address();
    set(&agent, &listener(&address, TLS));
    await_listener(&address);
    let mut other = files.session(&address, "boss");
    let mut author = files.session(&address, "boss");

    let renamed = TLS.replace("map:common-name", "map:specified name=ann");
    author.edit("candidate", &listener(&address, &renamed)).ok();
    author.ok("<commit><confirmed/></commit>");
    other.wire.closes();
    author.ok("<commit/>");
}

#[test]
#[ignore = "slow"]
fn endpoints_have_the_algorithms_and_the_device_of_the_settings() {
    let mut settings = configurable();
    settings.file += "[ssh]\nhost-key-algorithms = ['ssh-ed25519']\n[tls]\ntls-version-min = '1.3'\ndevice = 'lo'\n";
    let agent = Agent::start_with(settings);
    let files = Certificates::new();
    let address = free_address();
    set(&agent, &stores(&files, KEY, CERTIFICATE));

    set(&agent, &listener(&address, TLS));
    await_listener(&address);
    files.check(&agent, &address, "-cert boss.pem -tls1_2 => needs TLS 1.3");
    assert!(files.run(&format!("ss -Htln src {address}")).contains("%lo"));

    set(&agent, &listener(&free_address(), SSH));
    await_alarm(&agent, "transport-failed", "*no host key has one of*\n*");
}
