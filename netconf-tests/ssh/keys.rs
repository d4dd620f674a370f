//! Host keys, certificates, and files of keys as other tools save them.

use super::{Keys, agent, logs, run, ssh};
use crate::support::agent::{Agent, PASSWORD, Settings, Ssh};
use crate::support::needs;
use crate::support::ssh::Client;
use russh::keys::PrivateKey;
use russh::keys::ssh_key::LineEnding;
use russh::keys::ssh_key::private::Ed25519Keypair;
use std::fs::{self, Permissions};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

/// Returns whether OpenSSH runs a command with this key and these options.
fn enters(agent: &Agent, user: &str, key: &Path, options: &[&str]) -> bool {
    let mut command = ssh(agent, user, key);
    run(command.args(options).args(["127.0.0.1", "show configuration"])).status.success()
}

fn scan(agent: &Agent, kind: &str) -> String {
    let port = agent.ssh_port().to_string();
    let output = run(needs::command("ssh-keyscan").args(["-t", kind, "-p", &port, "127.0.0.1"]));
    String::from_utf8(output.stdout).unwrap().split_whitespace().last().expect("a key").to_owned()
}

fn utf16(text: &str) -> Vec<u8> {
    let text = format!("\u{feff}{}", text.replace('\n', " \r\n"));
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

fn settings(file: String) -> Settings {
    Settings { file, ssh: Ssh::On, ..Settings::default() }
}

#[test]
#[ignore = "slow"]
fn one_file_determines_both_host_keys() {
    // Computed with Python's `cryptography`. Every version must derive this key.
    const DERIVED: &str = "AAAAE2VjZHNhLXNoYTItbmlzdHAyNTYAAAAIbmlzdHAyNTYAAABBBDrl8RIfhQDVKsatcE\
                           PZGllYOzK9fV8+NUnHmJfgLS4RdK1klLkQ0O6WwVIeNxpp7wl8hVUgZ8qmXluM0n+q2m4=";
    let mut agent = Agent::start_with(settings(String::new()));
    let copied = PrivateKey::from(Ed25519Keypair::from_seed(&[1; 32]));
    fs::write(agent.path("data/ssh_host_key"), copied.to_openssh(LineEnding::LF).unwrap()).unwrap();
    agent.crash();
    assert!(copied.public_key().to_openssh().unwrap().contains(&scan(&agent, "ed25519")));
    assert_eq!(scan(&agent, "ecdsa"), DERIVED);
    agent.kill();
    let mut reset = Command::new(crate::support::agent::program());
    reset.args(["factory-reset", "--yes", "--data-dir"]).arg(agent.path("data"));
    assert!(run(&mut reset).status.success());
    agent.run();
    assert_ne!(scan(&agent, "ecdsa"), DERIVED);
}

#[test]
fn a_client_that_prefers_ecdsa_gets_it_only_if_it_lacks_ed25519() {
    let agent = Agent::start_with(settings(String::new()));
    for (software, proposal, is_offered) in [
        ("libssh2_1.11.0", "ecdsa-sha2-nistp256,ssh-ed25519,ssh-rsa\0", false),
        ("Go", "ecdsa-sha2-nistp256,ssh-ed25519\0", false),
        ("libssh2_1.11.0", "ecdsa-sha2-nistp256,sk-ssh-ed25519@openssh.com\0", true),
        ("OpenSSH_9.2", "ecdsa-sha2-nistp256,ssh-ed25519\0", true),
    ] {
        let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, agent.ssh_port())).unwrap();
        let len = char::from(u8::try_from(proposal.len()).unwrap());
        let greeting = format!("SSH-2.0-{software}\r\n\0\0\0{len}{proposal}");
        stream.write_all(greeting.as_bytes()).unwrap();
        // The server may have closed the connection already.
        drop(stream.shutdown(Shutdown::Write));
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer).unwrap();
        let answer = String::from_utf8_lossy(&answer);
        assert!(answer.contains("ssh-ed25519"), "{answer}");
        assert_eq!(answer.contains("ecdsa-sha2"), is_offered, "{software} {proposal}");
    }
}

#[test]
#[ignore = "slow"]
fn host_keys_can_be_pem_in_any_encoding_and_readable_by_the_own_group() {
    let keys = Keys::new();
    for format in ["PEM", "PKCS8"] {
        for (kind, bits) in [("ecdsa", "256"), ("ecdsa", "384"), ("ecdsa", "521"), ("rsa", "2048")]
        {
            let name = format!("{format}{bits}");
            let path = keys.private(&name);
            let arguments = ["-N", "", "-m", format, "-t", kind, "-b", bits, "-f"];
            assert!(run(needs::command("ssh-keygen").args(arguments).arg(&path)).status.success());
            fs::write(&path, utf16(&fs::read_to_string(&path).unwrap())).unwrap();
            fs::set_permissions(&path, Permissions::from_mode(0o440)).unwrap();
            let agent = agent(&keys, &format!("[ssh]\nhost-keys = [{path:?}]"));
            assert!(keys.public(&name).contains(&scan(&agent, kind)), "{name}");
            assert!(enters(&agent, "keys", &keys.private("ed25519"), &[]), "{name}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_damaged_or_shared_host_key_is_refused() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path();
    let check = |why: &str| {
        let started = Agent::try_start(settings(format!("[ssh]\nhost-keys = [{path:?}]")));
        let log = started.err().expect("a refusal").log;
        assert!(log.contains(&format!("{}{why}", path.display())), "{log}");
    };
    fs::write(path, "# key\n-----BEGIN EC PRIVATE KEY-----\nAAAA\n").unwrap();
    check(": line 2: not a private key");
    fs::write(path, "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n").unwrap();
    check(" is encrypted");
    fs::set_permissions(path, Permissions::from_mode(0o604)).unwrap();
    check(" can be read by others");
}

#[test]
#[ignore = "needs accounts"]
fn a_host_key_that_another_group_can_read_is_refused() {
    needs::ACCOUNTS.require();

    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path();
    fs::set_permissions(path, Permissions::from_mode(0o440)).unwrap();
    std::os::unix::fs::chown(path, None, Some(4242)).unwrap();

    let started = Agent::try_start(settings(format!("[ssh]\nhost-keys = [{path:?}]")));
    let log = started.err().expect("a refusal").log;
    assert!(log.contains(&format!("{} can be read by others", path.display())), "{log}");
}

#[test]
fn settings_and_authorized_keys_are_read_in_any_encoding() {
    let keys = Keys::new();
    let path = keys.private("authorized");
    let line = keys.public("ed25519").replace(' ', " \t ");
    fs::write(&path, [b"# B\xfcro\n", line.as_bytes(), b" \xfc"].concat()).unwrap();
    let config = keys.private("quorate.toml");
    fs::write(&config, utf16("[[users]]\nname = 'u'\nauthorized-keys-file = 'authorized'"))
        .unwrap();
    let mut agent = Agent::stopped(settings(String::new()));
    agent.add_arguments(&["--config", config.to_str().unwrap()]);
    agent.run();
    let key = keys.private("ed25519");
    assert!(enters(&agent, "u", &key, &[]));
    fs::write(&path, utf16(&format!("# Büro\n\u{feff}{line}\nssh-rsa AAAA\n"))).unwrap();
    assert!(enters(&agent, "u", &key, &[]));
    logs(&agent, &["rejected a public key", path.to_str().unwrap(), "line=3"]);
    fs::write(&path, "# keys\n\0").unwrap();
    assert!(!enters(&agent, "u", &key, &[]));
    logs(&agent, &["could not read", path.to_str().unwrap(), "line 2"]);
}

#[test]
#[ignore = "slow"]
fn a_certificate_admits_only_what_its_authority_has_signed() {
    let keys = Keys::new();
    let users = format!(
        "[[users]]\nname = 'ann'\nauthorized-keys = ['cert-authority {0}']\n\
         [[users]]\nname = 'team'\nauthorized-keys = ['cert-authority,principals=\"a,b\" {0}']",
        keys.public("rsa")
    );
    let agent = agent(&keys, &users);
    assert!(!enters(&agent, "ann", &keys.private("rsa"), &[]), "the authority is no user");
    let key = keys.private("stranger");
    for (user, signer, options, terminal, expected) in [
        ("ann", "rsa", "-n ann", "-tt", true),
        ("ann", "rsa", "-n bob,ann -V -5m:+5m", "-T", true),
        ("ann", "rsa", "-n ann -O no-pty", "-T", true),
        ("ann", "rsa", "-n ann -O no-pty", "-tt", false),
        ("ann", "rsa", "-n bob", "-T", false),
        ("ann", "rsa", "", "-T", false),
        ("ann", "rsa", "-n ann -V -10m:-5m", "-T", false),
        ("ann", "rsa", "-n ann -V +5m:+10m", "-T", false),
        ("ann", "rsa", "-n ann -h", "-T", false),
        ("ann", "rsa", "-n ann -t ssh-rsa", "-T", false),
        ("ann", "rsa", "-n ann -O force-command=x", "-T", false),
        ("ann", "ecdsa", "-n ann", "-T", false),
        ("team", "rsa", "-n b", "-T", true),
        ("team", "rsa", "-n team", "-T", false),
        ("keys", "rsa", "-n keys", "-T", false),
        ("nobody", "rsa", "-n nobody", "-T", false),
    ] {
        let mut sign = needs::command("ssh-keygen");
        sign.args(["-I", "test", "-s"]).arg(keys.private(signer)).args(options.split_whitespace());
        assert!(run(sign.arg(key.with_extension("pub"))).status.success());
        assert_eq!(enters(&agent, user, &key, &[terminal]), expected, "{user} {signer} {options}");
    }
    logs(&agent, &["refused a key", "ann", "SHA256:", "names no principal"]);
}

#[test]
fn refused_keys_have_a_limit_of_their_own() {
    let keys = Keys::new();
    let agent = agent(&keys, "[ssh]\nauth-attempts-max = 1");
    for (count, expected) in [(64, true), (65, false)] {
        let mut client = Client::connect(agent.ssh_port(), Ipv4Addr::LOCALHOST);
        assert!((0..count).all(|_| !client.key("pass", &keys.private("stranger"))));
        assert_eq!(client.password("pass", PASSWORD), expected);
    }
}

#[test]
#[ignore = "slow"]
fn each_algorithm_works_and_a_failed_negotiation_is_logged() {
    let keys = Keys::new();
    let agent = agent(&keys, "");
    let works = |option: &str| {
        enters(&agent, "keys", &keys.private("ecdsa"), &["-o", option, "-oCiphers=aes128-ctr"])
    };
    let exchanges = "curve25519-sha256 curve25519-sha256@libssh.org ecdh-sha2-nistp256 \
        ecdh-sha2-nistp384 ecdh-sha2-nistp521 diffie-hellman-group14-sha256 \
        diffie-hellman-group16-sha512";
    let ciphers = "chacha20-poly1305@openssh.com aes128-gcm@openssh.com aes256-gcm@openssh.com \
        aes192-ctr aes256-ctr";
    let macs = "hmac-sha2-256 hmac-sha2-512 hmac-sha2-256-etm@openssh.com \
        hmac-sha2-512-etm@openssh.com";
    for (option, names) in [("KexAlgorithms", exchanges), ("Ciphers", ciphers), ("MACs", macs)] {
        for name in names.split(' ') {
            assert!(works(&format!("{option}={name}")), "{name}");
        }
    }
    assert!(!agent.log().contains("negotiation failed"), "{}", agent.log());
    assert!(!works("Ciphers=aes128-cbc"));
    logs(&agent, &["SSH negotiation failed", "OpenSSH", "aes128-cbc"]);
}
