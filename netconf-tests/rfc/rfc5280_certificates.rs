//! RFC 5280: the verdicts on certificates, revocation, and the clock.

use crate::gnmi;
use crate::support::agent::{Agent, Settings, root};
use crate::support::alarms::{alarm_texts, await_alarm, await_no_alarm};
use crate::support::cluster::free_address;
use crate::support::needs;
use crate::support::tls::{AUTHORITY, Certificates, own_state};
use crate::support::wire::Wire;
use crate::support::{access, eventually, http};

/// Returns certificates, and the list `ca.crl`, which revokes none of them.
fn with_list() -> Certificates {
    let files = Certificates::new();
    files.run("openssl ca -config ca.cnf -cert ca.crt -keyfile ca.key -gencrl -out ca.crl");
    files
}

fn settings(files: &Certificates, address: &str, lists: &str) -> Settings {
    let mut settings = access::settings();
    settings.file +=
        &format!("{}revocation-lists = {:?}\n", files.table(address), files.path(lists));
    settings
}

/// Lets the agent and OpenSSL judge the cases that a function in `certificates/cases.sh` prints.
fn check(function: &str, versions: &[&str]) {
    let scripts = root().join("netconf-tests/certificates");
    let files = with_list();
    files.run("cp ca.crl lists.crl");
    let address = free_address();
    let agent = Agent::start_with(settings(&files, &address, "lists.crl"));

    let mut refusals = 0;
    let mut failures = String::new();
    for case in files.run(&format!(". {scripts:?}/cases.sh; {function}")).lines() {
        let (script, expected) = case.split_once(" => ").unwrap_or((case, ""));
        let theirs = files.run(&format!(". {scripts:?}/chains.sh; {script}; verdict"));
        for version in versions {
            let options = format!(
                "{version} -cipher DEFAULT@SECLEVEL=0 -cert client.pem -cert_chain sent.crt"
            );
            let is_accepted = files.connect(&address, &options).exactly(1).is_some();
            let mut ours = if is_accepted { "ok" } else { "refused" }.to_owned();
            if !is_accepted && !expected.is_empty() {
                ours = eventually(case, || {
                    let log = agent.log();
                    log.lines()
                        .filter(|line| line.contains("refused a TLS"))
                        .nth(refusals)
                        .map(str::to_owned)
                });
                refusals += 1;
            }

            let agrees =
                is_accepted == theirs.ends_with(": OK") || expected.contains("not supported");
            let is_expected = if expected == "ok" { is_accepted } else { ours.contains(expected) };
            if !agrees || !is_expected {
                failures += &format!("\n{version} {case}\n  agent: {ours}\n  OpenSSL: {theirs}");
            }
        }
    }
    assert!(failures.is_empty(), "{failures}");
}

#[test]
#[ignore = "slow"]
fn an_algorithm_gets_the_verdict_of_openssl_or_is_named_as_not_supported() {
    check("algorithms", &["-tls1_2", "-tls1_3"]);
}

#[test]
#[ignore = "slow"]
fn authorities_get_the_verdict_of_openssl() {
    check("authorities", &["-tls1_3"]);
}

#[test]
#[ignore = "slow"]
fn name_constraints_get_the_verdict_of_openssl() {
    check("constraints", &["-tls1_3"]);
}

#[test]
#[ignore = "slow"]
fn revocation_lists_get_the_verdict_of_openssl() {
    check("lists", &["-tls1_3"]);
}

mod long {
    #[test]
    #[ignore = "it makes hundreds of certificates"]
    fn combinations_get_the_verdict_of_openssl() {
        super::check("combinations", &["-tls1_2"]);
    }
}

#[test]
#[ignore = "slow"]
fn a_required_list_must_be_current_and_cover_each_certificate() {
    let files = with_list();
    files.issue("middle", "ca", AUTHORITY, "");
    files.issue("ann", "middle", "", "");
    let address = free_address();
    let mut settings = settings(&files, &address, "ca.crl");
    settings.file += "require-revocation-list = true\n";
    let agent = Agent::start_with(settings);
    let refused = "no current revocation list";
    files.check(
        &agent,
        &address,
        &format!("-cert boss.pem => user boss\n-cert ann.pem -cert_chain middle.crt => {refused} of CN=middle"),
    );

    files.run(
        "printf '[own]\\ncrl_extensions=scope\\n[scope]\\nissuingDistributionPoint=critical,@point
[point]\\nonlyCA=TRUE\\n' | cat ca.cnf - > scoped.cnf",
    );
    for options in
        ["scoped.cnf", "ca.cnf -crl_lastupdate 20200101000000Z -crl_nextupdate 20200102000000Z"]
    {
        files.run(&format!("openssl ca -cert ca.crt -keyfile ca.key -gencrl -out new -config {options}; mv new ca.crl"));
        files.check(&agent, &address, &format!("-cert boss.pem => {refused} of CN=ca"));
    }
    await_alarm(&agent, "revocation-list-expired", "major tls: * are refused. (CN=ca)\n*");
}

#[test]
#[ignore = "slow"]
fn an_expired_or_forged_list_has_an_alarm_until_it_is_replaced() {
    let files = with_list();
    files.root("namesake", "ca");
    files.issue("gone", "ca", "", "");
    files.revoke("gone");
    let address = free_address();
    let agent = Agent::start_with(settings(&files, &address, "ca.crl"));
    let renew = |signer: &str, options: &str| {
        files.run(&format!(
            "openssl ca -config ca.cnf -cert {signer}.crt -keyfile {signer}.key -gencrl -out new {options}
             mv new ca.crl"
        ));
    };

    renew("ca", "-crl_lastupdate 20200101000000Z -crl_nextupdate 20200102000000Z");
    await_alarm(&agent, "revocation-list-expired", "major tls: * at 2020-01-02* (CN=ca)\n*");
    files.check(&agent, &address, "-cert boss.pem => user boss\n-cert gone.pem => is revoked");

    renew("namesake", "");
    await_alarm(&agent, "revocation-list-invalid", "major tls: * CN=ca has a wrong signature)\n*");

    renew("ca", "");
    await_no_alarm(&agent, "revocation-list-invalid");
    await_no_alarm(&agent, "revocation-list-expired");
}

#[test]
#[ignore = "slow"]
fn only_a_list_that_replaces_an_expired_one_ends_its_alarm() {
    let files = with_list();
    files.root("namesake", "ca");
    files.run(
        "printf '%s\\n' '[full]' authorityKeyIdentifier=keyid:always \
            '[part]' issuingDistributionPoint=critical,onlyCA:TRUE \
            '[delta]' 2.5.29.27=critical,ASN1:INT:1 >> ca.cnf",
    );
    let agent = Agent::start_with(settings(&files, &free_address(), "ca.crl"));

    // The expired list is of 2020. Each case changes the alarm, so none can pass too early.
    for (day, expired, signer, valid, year, has_alarm) in [
        (2, "full", "ca", "part", 2021, true),
        (3, "full", "ca", "delta", 2021, true),
        (4, "part", "ca", "part", 2021, false),
        (5, "full", "namesake", "full", 2021, true),
        (6, "delta", "ca", "full", 2019, true),
        (7, "delta", "ca", "full", 2021, false),
    ] {
        files.run(&format!(
            "openssl ca -config ca.cnf -gencrl -cert ca.crt -keyfile ca.key -crlexts {expired} \
                -crl_lastupdate 20200101000000Z -crl_nextupdate 2020010{day}000000Z > new
             openssl ca -config ca.cnf -gencrl -cert {signer}.crt -keyfile {signer}.key \
                -crlexts {valid} -crl_lastupdate {year}0101000000Z >> new
             mv new ca.crl"
        ));
        if has_alarm {
            await_alarm(&agent, "revocation-list-expired", &format!("* at 2020-01-0{day}*\n*"));
        } else {
            await_no_alarm(&agent, "revocation-list-expired");
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_revocation_ends_the_sessions_and_streams_of_that_certificate_only() {
    let files = with_list();
    files.issue("spare", "ca", "", "-subj /CN=boss");
    let address = free_address();
    let mut settings = settings(&files, &address, "ca.crl");
    let [authority, list, own] = ["ca.crt", "ca.crl", "boss.pem"].map(|name| files.path(name));
    settings.file += &format!(
        "{}client-authorities = {authority:?}\nrevocation-lists = {list:?}\n",
        http::TABLE
    );
    let agent = Agent::start_with(settings);

    let mut spare = files.session(&address, "spare");
    let mut netconf = files.session(&address, "boss");
    let web = http::Client::at(&agent).user("").with(&["--cert", own.to_str().unwrap()]);
    let streams = ["--http1.1", "--http2"].map(|version| {
        let client = web.with(&[version, "-H", "Accept: text/event-stream", "--max-time", "0"]);
        let mut stream =
            Wire::command(&mut client.command("/restconf/streams/NETCONF/json")).unwrap();
        assert!(String::from_utf8_lossy(&stream.until(b"\r\n\r\n").unwrap()).contains(" 200"));
        stream
    });
    let mut gnmi = gnmi::Client::at(&agent);
    gnmi.check(&format!(
        "connect {} {} {}
         user
         set update /box/name before
         subscribe on_change /box/name => ~before sync",
        web.origin.replace("https://", ""),
        web.authority.display(),
        own.display()
    ));

    files.revoke("boss");
    netconf.wire.closes();
    for mut stream in streams {
        stream.rest();
    }
    assert!(!gnmi.ask("next").contains("/box"));
    // The status is UNAUTHENTICATED, or UNAVAILABLE without the connection.
    gnmi.check("set update /box/name after => UNA~");
    assert!(spare.read("running").contains("before"));

    files.run("cp server.crt ca.crt");
    spare.wire.closes();
}

/// Returns an agent whose clock follows `set_clock`.
fn start_with_clock(files: &Certificates, address: &str) -> Agent {
    needs::fake_time();
    set_clock(files, "+0");
    let clock = files.path("clock");
    let variables = [
        ("LD_PRELOAD", "/usr/$LIB/faketime/libfaketimeMT.so.1"),
        ("FAKETIME_TIMESTAMP_FILE", clock.to_str().unwrap()),
        ("FAKETIME_NO_CACHE", "1"),
        ("DONT_FAKE_MONOTONIC", "1"),
        ("NO_FAKE_STAT", "1"),
    ];
    let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
    Agent::start_with(Settings { variables, ..settings(files, address, "ca.crl") })
}

fn set_clock(files: &Certificates, time: &str) {
    files.run(&format!("echo '{time}' > next; mv next clock"));
}

#[test]
#[ignore = "slow"]
fn a_session_ends_when_its_certificate_expires_and_a_clock_at_1970_does_not_revive_it() {
    let files = with_list();
    files.issue("brief", "ca", "", "-days 1");
    files.issue("newer", "ca", "", "-startdate $(date -ud '9 days' +%Y%m%d000000Z)");
    let address = free_address();
    let mut agent = start_with_clock(&files, &address);
    let mut lasting = files.session(&address, "boss");
    let mut brief = files.session(&address, "brief");
    let stored = || std::fs::read_to_string(agent.path("data/last-time")).ok();
    let first = eventually("the stored time", stored);

    set_clock(&files, "+2d");
    brief.wire.closes();
    assert_eq!(own_state(&mut lasting, "username"), "boss");
    eventually("the later time", || stored().filter(|time| *time != first));

    agent.kill();
    set_clock(&files, "@1970-01-02 00:00:00");
    agent.run();
    files.check(
        &agent,
        &address,
        "-cert boss.pem => user boss
         -cert newer.pem => user newer
         -cert brief.pem => is not set. The last known time is",
    );
}

#[test]
#[ignore = "slow"]
fn a_clock_far_behind_the_stored_time_is_not_set_until_that_time_is_removed() {
    let files = with_list();
    let address = free_address();
    let mut agent = start_with_clock(&files, &address);
    let path = agent.path("data/last-time");
    let stored = || std::fs::read_to_string(&path).ok();
    let first = eventually("the stored time", stored);

    agent.kill();
    set_clock(&files, "-30d");
    agent.run();
    await_alarm(&agent, "clock-jumped", "minor last-time: * (*/last-time has *)\n* remove *");
    files.check(&agent, &address, "-cert boss.pem => user boss");
    assert_eq!(stored().unwrap(), first);

    std::fs::remove_file(&path).unwrap();
    assert!(eventually("the time of the clock", stored) < first);
    files.check(&agent, &address, "-cert boss.pem => is not valid before");
    eventually("the end of the alarm", || {
        let alarms = alarm_texts(&agent, "clock-jumped")?;
        (!alarms.concat().contains("last-time")).then_some(())
    });
}
