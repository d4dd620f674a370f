//! Passwords, certificates and the cookie of the web page.

use super::{check, check_size, clients, send, set_size};
use crate::support::agent::{Agent, PASSWORD};
use crate::support::cluster::Cluster;
use crate::support::http::{Client, settings};
use crate::support::needs;
use crate::support::tls::Certificates;
use serde_json::json;
use std::fs;
use std::os::unix::fs::PermissionsExt;

const API: &str = "GET /restconf";
const OWN_PAGE: &str = "Sec-Fetch-Site: same-origin";

fn cookie_of(client: &Client) -> String {
    let response = check(client, "POST /session", &[OWN_PAGE], "200");
    let (cookie, rules) = response.header("Set-Cookie").unwrap().split_once(';').unwrap();
    assert!(["Secure", "HttpOnly", "SameSite=Strict"].iter().all(|it| rules.contains(it)));
    format!("Cookie: {cookie}")
}

#[test]
fn the_created_certificate_stays_and_its_key_is_private() {
    let mut agent = Agent::start_with(settings());
    let public = fs::read_to_string(Client::at(&agent).authority).unwrap();
    assert!(!public.contains("KEY"));
    assert_eq!(fs::metadata(agent.path("data/https.pem")).unwrap().permissions().mode() & 0o77, 0);
    agent.crash();
    let client = Client::at(&agent);
    check(&client, API, &[], "200");
    assert_eq!(fs::read_to_string(client.authority).unwrap(), public);
}

#[test]
fn the_common_name_of_the_created_certificate_is_a_name_of_the_server() {
    let agent = Agent::start_with(settings());
    let mut client = Client::at(&agent);
    let mut openssl = needs::command("openssl");
    openssl.args(["x509", "-noout", "-subject", "-in"]).arg(&client.authority);
    let subject = String::from_utf8(openssl.output().unwrap().stdout).unwrap();

    let name = subject.rsplit('=').next().unwrap().trim();
    client.origin = client.origin.replace("127.0.0.1", name);
    check(&client.with(&["--connect-to", "::127.0.0.1:"]), API, &[], "200");
}

#[test]
#[ignore = "slow"]
fn a_client_certificate_names_the_user_unless_there_is_a_password() {
    let (files, mut settings) = (Certificates::new(), settings());
    files.root("stranger", "boss");
    files.issue("ann", "ca", "extendedKeyUsage=clientAuth", "");
    files.revoke("ann");
    settings.file += &format!(
        "client-authorities = {:?}\nrevocation-lists = {:?}\n",
        files.path("ca.crt"),
        files.path("ca.crl")
    );
    let agent = Agent::start_with(settings);
    let nobody = Client::at(&agent).user("");
    let [boss, stranger, revoked] = ["boss.pem", "stranger.pem", "ann.pem"]
        .map(|it| nobody.with(&["--cert", files.path(it).to_str().unwrap()]));
    check(&boss, &set_size(1, ""), &[], "204");
    check(&boss.user("guest"), &set_size(2, ""), &[], "403");
    check(&boss.user("unknown"), API, &[], "401");
    check(&nobody, API, &[], "401");
    check_size(&nobody.user("guest"), 1);
    check(&stranger, API, &[], "401");
    check(&stranger.user("guest"), &set_size(2, ""), &[], "403");
    check_size(&stranger.user("guest"), 1);
    assert!(send(&revoked, API, &[]).is_err());
}

#[test]
#[ignore = "slow"]
fn the_password_and_the_cookie_of_a_user_hold_on_all_members_until_the_password_changes() {
    let mut settings = settings();
    settings.modules = Some(vec!["ietf-system".to_owned()]);
    settings.arguments = vec!["--feature".to_owned(), "ietf-system:*".to_owned()];
    let cluster = Cluster::start_like(3, &settings);
    let [a, b, c] = &clients(&cluster);
    let path = "/restconf/data/ietf-system:system/authentication/user=eve";
    let put = |password| {
        format!(
            "PUT {path} {}",
            json!({ "ietf-system:user": [{ "name": "eve", "password": format!("$0${password}") }] })
        )
    };
    check(a, &put(PASSWORD), &["Quorate-Transaction: 1"], "201");
    // The log must not keep a quick digest of a password, so this counts as the same request.
    assert!(send(a, &put("other"), &["Quorate-Transaction: 1"]).unwrap().status < 300);
    let changes = [(PASSWORD, put("new")), ("new", format!("DELETE {path}"))];
    for (password, change) in changes {
        cluster.await_same_data();
        let eve = b.user("").with(&["-u", &format!("eve:{password}")]);
        let cookie = cookie_of(&eve);
        check(&c.user(""), "POST /session", &[&cookie, OWN_PAGE], "200 eve");
        check(a, &change, &[], "204");
        cluster.await_same_data();
        check(&eve, API, &[], "401");
        check(&c.user(""), API, &[&cookie, OWN_PAGE], "401");
    }
}

#[test]
#[ignore = "slow"]
fn other_sites_change_nothing_and_other_devices_refuse_the_cookie() {
    let [agent, other] = [settings(), settings()].map(Agent::start_with);
    let boss = Client::at(&agent);
    let (browser, cookie) = (boss.user(""), cookie_of(&boss));
    check(&browser, &set_size(1, ""), &[&cookie, OWN_PAGE], "204");
    for site in ["Sec-Fetch-Site: cross-site", "Sec-Fetch-Site: same-site"] {
        check(&boss, "DELETE top", &[site], "403");
        check(&browser, "DELETE top", &[&cookie, site], "403");
        check(&browser, API, &[&cookie, site], "401");
    }
    check(&browser, API, &[&format!("{cookie}A"), OWN_PAGE], "401");
    check(&Client::at(&other).user(""), API, &[&cookie, OWN_PAGE], "401");
    check_size(&boss, 1);
}
