//! RFC 7589: NETCONF over TLS, with the settings of `[tls]`.

use crate::interop::program;
use crate::support::access::{People, settings};
use crate::support::agent::{Agent, Settings, root};
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::cluster::free_address;
use crate::support::eventually;
use crate::support::session::{END_OF_MESSAGE, Session, Speaks};
use crate::support::tls::{AUTHORITY, Certificates, NEW_KEY, SERVER, own_state};
use std::io::Write;
use std::net::TcpStream;

const EXPIRED: &str = "-startdate 20200101000000Z -enddate 20200102000000Z";

struct Server<'a> {
    agent: Agent,
    address: String,
    files: &'a Certificates,
}

/// Returns the settings with `more` after the three lines of `[tls]`. `./` is the directory of the files.
fn with_tls(files: &Certificates, address: &str, more: &str) -> Settings {
    let more = more.replace("./", files.path("").to_str().unwrap());
    Settings { file: format!("{}{more}\n{}", files.table(address), settings().file), ..settings() }
}

impl<'a> Server<'a> {
    fn start(files: &'a Certificates, more: &str) -> Self {
        let address = free_address();
        Self { agent: Agent::start_with(with_tls(files, &address, more)), address, files }
    }

    #[track_caller]
    fn check(&self, cases: &str) {
        self.files.check(&self.agent, &self.address, cases);
    }

    fn await_line(&self, text: &str) {
        eventually(text, || self.agent.log().find(text));
    }
}

#[test]
fn three_settings_give_both_versions_and_both_framings() {
    let (files, address) = (Certificates::new(), free_address());
    let _agent = Agent::start_with(Settings { file: files.table(&address), ..Settings::default() });
    for version in ["-tls1_2", "-tls1_3"] {
        for speaks in [Speaks::Base10, Speaks::Base11] {
            let wire = files.connect(&address, &format!("-cert boss.pem {version}"));
            let mut session = Session::open(wire, speaks);
            assert!(own_state(&mut session, "transport").ends_with("netconf-tls"));
            session.ok("<close-session/>");
            // The client fails if the connection ends without close_notify.
            assert_eq!(session.wire.exit_code(), Some(0));
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_user_has_the_rights_of_its_name_and_long_messages_pass() {
    let files = Certificates::new();
    files.issue("root", "ca", "", "");
    let server = Server::start(&files, "");
    let mut people = People::at(&server.agent);
    people.set_session("boss", files.session(&server.address, "boss"));
    people.set_session("guest", files.session(&server.address, "root"));
    let data = format!("box{{name={}}}", "x".repeat(1 << 20));
    people.check(&format!("boss edit {data} => ok\nboss read /a:box => {data}"));
    people.ask("guest", "edit box{name=a}").fails_with("access-denied");
}

#[test]
#[ignore = "slow"]
fn each_refused_handshake_logs_its_reason() {
    let files = Certificates::new();
    files.root("other", "other");
    files.root("namesake", "ca");
    for (name, issuer, extension, options) in [
        ("stranger", "other", "", ""),
        ("forged", "namesake", "", ""),
        ("old", "ca", "", EXPIRED),
        ("early", "ca", "", "-startdate 20990101000000Z -enddate 20990102000000Z"),
        ("gone", "ca", "", ""),
        ("web", "ca", "extendedKeyUsage=serverAuth", ""),
        ("middle", "ca", AUTHORITY, ""),
        ("low", "middle", "", ""),
        ("lost", "ca", AUTHORITY, ""),
        ("orphan", "lost", "", ""),
        ("friend", "boss", "", ""),
    ] {
        files.issue(name, issuer, extension, options);
    }
    files.revoke("gone");
    files.revoke("lost");
    let server = Server::start(&files, "revocation-lists = './ca.crl'");
    let cases = "=> the client has sent no certificate
        -cert stranger.pem => the issuer CN=other is no trusted authority
        -cert other.pem => the issuer CN=other is no trusted authority
        -cert forged.pem => another key has signed the certificate
        -cert old.pem => CN=old has expired at 2020-01-02
        -cert early.pem => CN=early is not valid before 2099-01-01
        -cert gone.pem => is revoked
        -cert web.pem => lacks clientAuth
        -cert low.pem => let the client send its intermediate certificates
        -cert low.pem -cert_chain middle.crt => user low
        -cert orphan.pem -cert_chain lost.crt => CN=lost with the serial number
        -cert friend.pem -cert_chain boss.crt => the chain of certificates is not valid
        -cert boss.pem -CAfile other.crt => this server's certificate
        -cert boss.pem -verify_hostname other => refuses this server's certificate";
    for version in ["-tls1_2 =>", "-tls1_3 =>"] {
        server.check(&cases.replace("=>", version));
    }
    server.check(
        "-tls1_1 -cipher ALL@SECLEVEL=0 => the client needs TLS 1.2 or 1.3
         -tls1_2 -cipher AES128-SHA => with ECDHE",
    );
    TcpStream::connect(&server.address).unwrap().write_all(b"SSH-2.0-client\r\n").unwrap();
    server.await_line("it may expect SSH or plain HTTP on this port");
}

#[test]
#[ignore = "slow"]
fn an_ec_key_may_lack_its_public_part_or_begin_with_a_zero() {
    let files = Certificates::new();
    for (curve, len) in [("prime256v1", 32), ("secp384r1", 48)] {
        let number = "a7".repeat(len);
        files.run(&format!(
            "printf 'asn1=SEQUENCE:key\n[key]\na=INT:1\nb=FORMAT:HEX,OCT:00{number}\nc=EXP:0,OID:{curve}\n' > key.cnf
             openssl asn1parse -genconf key.cnf -out key.der
             (echo '-----BEGIN EC PRIVATE KEY-----'; base64 key.der; echo '-----END EC PRIVATE KEY-----') > gnutls.key
             openssl ec -in gnutls.key -no_public | openssl pkcs8 -topk8 -nocrypt -out java.key
             chmod 600 gnutls.key java.key
             openssl req -x509 -key java.key -CA ca.crt -CAkey ca.key -subj /CN=server -addext {SERVER} -out server.pem"
        ));
        for key in ["gnutls.key", "java.key"] {
            let server =
                Server::start(&files, &format!("key = './{key}'\n[ssh]\nhost-keys = ['./{key}']"));
            server.check("-cert boss.pem => user boss");
            let shown = files.run(&format!(
                "ssh-keyscan -T 100 -t ecdsa -p {} 127.0.0.1",
                server.agent.ssh_port()
            ));
            assert!(shown.contains(&files.run("ssh-keygen -yf java.key")), "{shown}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn each_encoding_of_a_common_name_gives_the_same_user() {
    let files = Certificates::new();
    let server = Server::start(&files, "");
    for (mask, form) in [("0x4", "T61STRING"), ("0x800", "BMPSTRING"), ("0x2000", "UTF8STRING")] {
        files.run(&format!(
            "printf '[req]\ndistinguished_name=name\nstring_mask=MASK:{mask}\n[name]\n' > old.cnf
             openssl req -x509 {NEW_KEY} -config old.cnf -CA ca.crt -CAkey ca.key -utf8 -subj /CN=net_zoé -keyout old.key -out old.crt
             openssl asn1parse -in old.crt | grep -aq {form}"
        ));
        server.check("-cert old.crt -key old.key => user net_zoé");
    }
}

#[test]
#[ignore = "slow"]
fn a_name_constraint_holds_unless_the_client_itself_is_trusted() {
    let files = Certificates::new();
    for (name, form) in [("hosts", "DNS"), ("mail", "email")] {
        let extensions =
            format!("{AUTHORITY}\nnameConstraints=critical,permitted;{form}:example.net");
        files.issue(name, "ca", &extensions, "");
    }
    files.issue("inside", "hosts", "subjectAltName=DNS:a.example.net", "");
    files.issue("outside", "hosts", "subjectAltName=DNS:a.example.org", "");
    files.issue("desk", "mail", "subjectAltName=email:desk@example.net", "");

    let server = Server::start(&files, "");
    server.check(
        "-cert inside.pem -cert_chain hosts.crt => user inside
         -cert outside.pem -cert_chain hosts.crt => is outside the name constraints
         -cert desk.pem -cert_chain mail.crt => user desk",
    );
    files.run("cat outside.crt >> ca.crt");
    server.check("-cert outside.pem => user outside");
}

#[test]
#[ignore = "slow"]
fn neither_a_trusted_client_nor_an_expired_authority_certifies_others() {
    let files = Certificates::new();
    files.issue("old", "ca", AUTHORITY, EXPIRED);
    files.issue("late", "old", "", "");
    files.issue("namesake", "old", "", "-subj /CN=old");
    files.issue("friend", "boss", "", "");
    files.issue("deputy", "boss", AUTHORITY, "");
    files.run("cat boss.crt old.crt > ca.crt");
    Server::start(&files, "").check(
        "-cert boss.pem => user boss
         -cert friend.pem => no trusted authority
         -cert deputy.pem => no trusted authority
         -cert late.pem => CN=old has expired
         -cert namesake.pem => CN=old has expired",
    );
}

#[test]
#[ignore = "slow"]
fn the_first_entry_of_the_map_that_gives_a_name_counts() {
    let files = Certificates::new();
    let all = "URI:urn:x,DNS:Host.Example,email:Ann@Example.COM,IP:192.0.2.1";
    let cases: [(&str, &[&str], &str); 11] = [
        (all, &["'specified', name = 'fred'", "'san-any'"], "user fred"),
        (all, &["'san-rfc822-name'"], "user Ann@example.com"),
        (all, &["'san-dns-name'"], "user host.example"),
        (all, &["'san-ip-address'"], "user 192.0.2.1"),
        (all, &["'san-any'"], "user host.example"),
        (all, &["'common-name'"], "user client5"),
        ("IP:2001:DB8::1,DNS:a", &["'san-any'"], "user 20010db8000000000000000000000001"),
        ("DNS:a", &["'san-ip-address'", "'san-dns-name'"], "user a"),
        ("DNS:a", &["'specified', name = \"\\u0001\"", "'san-any'"], "user a"),
        ("DNS:a", &["'san-ip-address'"], "lacks the kind of name"),
        (all, &[], "no entry of cert-to-name has the fingerprint"),
    ];
    let entry = |name: &str, digest, map_type: &str| {
        let print =
            files.run(&format!("openssl x509 -in {name}.crt -noout -fingerprint -{digest}"));
        format!("{{ fingerprint = {print:?}, map-type = {map_type} }},\n")
    };
    let (mut map, mut script) = (String::new(), String::new());
    for (number, (names, types, expected)) in cases.into_iter().enumerate() {
        let name = format!("client{number}");
        files.issue(&name, "ca", &format!("subjectAltName={names}"), "");
        let digest = ["sha1", "sha224", "sha256", "sha384", "sha512"][number % 5];
        map.extend(types.iter().map(|it| entry(&name, digest, it)));
        script += &format!("-cert {name}.pem => {expected}\n");
    }
    Server::start(&files, &format!("cert-to-name = [{map}]")).check(&script);
    let map = entry("ca", "sha256", "'specified', name = 'all'");
    Server::start(&files, &format!("cert-to-name = [{map}]")).check("-cert boss.pem => user all");
}

#[test]
#[ignore = "slow"]
fn certificates_with_the_defaults_of_openssl_work() {
    let files = Certificates::new();
    let server = Server::start(&files, "");
    for key in ["-newkey rsa:2048 -nodes", "-newkey ed25519 -nodes", &NEW_KEY.replace("256", "384")]
    {
        files.run(&format!(
            "new() {{ name=$1; shift; openssl req {key} -subj /CN=$name -keyout $name.pem \"$@\"; }}
             sign='openssl x509 -req -in request -CA ca.pem -CAcreateserial'
             new ca -x509 -out ca.crt; cat ca.crt >> ca.pem
             new localhost -out request; $sign >> localhost.pem; mv localhost.pem server.pem
             new ann -out request; $sign >> ann.pem
             new bob -x509 -CA ca.pem -out new; cat new >> bob.pem
             new own -x509 -out new; cat new >> own.pem; cat new >> ca.crt"
        ));
        for name in ["ann", "bob", "own"] {
            let case = format!("-cert {name}.pem => user {name}");
            server.check(&format!("-tls1_2 {case}\n-tls1_3 {case}"));
        }
    }
}

#[test]
#[ignore = "slow"]
fn files_are_read_in_the_forms_in_which_tools_save_them() {
    let files = Certificates::new();
    files.issue("gone", "ca", "", "");
    files.revoke("gone");
    files.run("mkdir plain; cp server.* ca.* plain; cp server.crt plain/server.pem");
    for filter in [
        r"sed 's/$/\r/'",
        r"printf '\357\273\277'; cat",
        "iconv -t UTF-16",
        "sed 's/^/  /' | head -c -1",
        "openssl $1 -text",
        "openssl $1 -outform DER",
        "case $1 in x509) openssl crl2pkcs7 -nocrl -certfile plain/$2;; pkey) openssl ec;; *) cat;; esac",
    ] {
        files.run(&format!(
            "save() {{ ({filter}) < plain/$2 > $2; }}
             save x509 server.pem; save x509 ca.crt; save pkey server.key; save crl ca.crl"
        ));
        Server::start(&files, "key = './server.key'\nrevocation-lists = ['./ca.crl']")
            .check("-cert boss.pem => user boss\n-cert gone.pem => is revoked");
    }
}

#[test]
#[ignore = "slow"]
fn a_start_says_what_is_wrong_with_the_files() {
    let files = Certificates::new();
    for (content, more, expected) in [
        ("cat server.crt", "", "Append the key to that file, or set key"),
        ("cat server.key", "", "it contains no certificate"),
        ("cat server.crt boss.key", "", "does not belong to the certificate"),
        ("head -3 server.crt", "", "damaged or incomplete"),
        ("cat server.crt; openssl pkey -in server.key -aes128 -passout pass:word", "", "encrypted"),
        ("openssl pkcs12 -export -in boss.pem -passout pass:", "", "To convert PKCS #12"),
        ("head -c 17M /dev/zero", "", "more than 16777216 bytes"),
        ("cat boss.pem", "key = './absent'", "absent of [tls]: No such file"),
        ("cat boss.pem", "revocation-lists = './ca.crt'", "no revocation list"),
        ("cat boss.pem", "cert-to-name = [{ map-type = 'specified' }]", "needs a name"),
        ("cat boss.pem", "cert-to-name = [{ fingerprint = '04:11' }]", "a fingerprint must be"),
    ] {
        files.run(&format!("({content}) > server.pem"));
        let log =
            Agent::try_start(with_tls(&files, &free_address(), more)).err().expect(content).log;
        assert!(log.contains(expected), "{log}");
    }
}

#[test]
#[ignore = "slow"]
fn changed_files_count_at_once_unless_they_are_damaged() {
    let files = Certificates::new();
    files.issue("gone", "ca", "", "");
    files.revoke("gone");
    let server = Server::start(&files, "revocation-lists = './ca.crl'");
    let earlier = files.session(&server.address, "boss");
    files.run(": > server.pem");
    let text = "major tls: The files of [tls] have changed, and cannot be used. New connections \
                still get their earlier content. (cannot use the certificate */server.pem of [tls]: \
                it contains no certificate)\n\
                Correct the files. They are read again without a restart.";
    await_alarm(&server.agent, "transport-failed", text);
    server.check("-cert boss.pem => user boss");
    files.issue("server", "ca", &format!("{SERVER},DNS:renamed"), "");
    server.check("-cert boss.pem -verify_hostname renamed => user boss");
    await_no_alarm(&server.agent, "transport-failed");
    earlier.close();
    files.revoke("boss");
    server.check("-cert boss.pem => is revoked");
}

#[test]
#[ignore = "slow"]
fn an_alarm_comes_before_a_certificate_expires() {
    let files = Certificates::new();
    let server = Server::start(&files, "");
    for (dates, severity, verb) in [
        ("-days 29", "minor", "expires"),
        ("-days 6", "major", "expires"),
        (EXPIRED, "major", "has expired"),
    ] {
        files.issue("server", "ca", SERVER, dates);
        let text = format!(
            "{severity} tls: A certificate in the files of [tls] {verb} at *. After that, new \
             sessions that need it fail. (CN=server)\nReplace it. No restart is needed."
        );
        await_alarm(&server.agent, "certificate-expires", &text);
    }
    files.issue("server", "ca", SERVER, "-days 31");
    await_no_alarm(&server.agent, "certificate-expires");
}

#[test]
#[ignore = "slow"]
fn tls_shares_the_limits_of_ssh() {
    let files = Certificates::new();
    files.issue("greedy", "ca", "", "");
    let mut server = Server::start(&files, "[sessions]\nmax = 16");
    // Neither port exceeds the limit by itself.
    let addresses = [server.address.clone(), format!("127.0.0.1:{}", server.agent.ssh_port())];
    let _silent =
        Vec::from_iter((0..100).map(|at| TcpStream::connect(&addresses[at % 2]).unwrap()));
    server.await_line("too many SSH");
    let taken = Vec::from_iter(std::iter::from_fn(|| {
        let mut wire = files.connect(&server.address, "-cert greedy.pem");
        wire.until(END_OF_MESSAGE.as_bytes()).map(|_hello| wire)
    }));
    assert_eq!(taken.len(), 11);
    server.check("-cert boss.pem => user boss");
    assert!(server.agent.terminate().success());
}

#[test]
fn ncclient_connects_as_the_manual_says() {
    let python = program("python");
    let page = std::fs::read_to_string(root().join("src/docs/tls.md")).unwrap();
    let block = |language| page.split("```").find_map(|it| it.strip_prefix(language)).unwrap();
    let files = Certificates::new();
    files.run(block("sh\n"));
    let server = Server::start(&files, "");
    let (host, port) = server.address.split_once(':').unwrap();
    // The reply ends in a record that would be longer than one read of ncclient.
    server
        .agent
        .session()
        .ok(&crate::support::access::operation(&format!("edit box{{name={}}}", "x".repeat(9000))));
    let (before, after) = block("python\n").split_once("host=").unwrap();
    let script = format!("{before}host={host:?}, port={port}, server_hostname={after}");
    std::fs::write(files.path("client.py"), script).unwrap();
    assert!(files.run(&format!("{python:?} client.py")).contains("<data"));
    server.await_line("authenticated user=\"admin\"");
}
