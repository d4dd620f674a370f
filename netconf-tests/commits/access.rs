//! Access that is taken away on one member ends on another one, in every front end.

use crate::accounts::{eve, log_in, openssh, settings, system};
use crate::gnmi;
use crate::support::access::{nacm, operation};
use crate::support::agent::{Agent, PASSWORD, PASSWORD_HASH};
use crate::support::cluster::Cluster;
use crate::support::session::Session;
use crate::support::wire::Wire;
use crate::support::{http, push, ssh};
use serde_json::json;

/// A way to take the access of `eve` away.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Removal {
    /// She also leaves her group, whose rule has hidden the location.
    Deletion,
    NewPassword,
    /// It ends only her subscriptions.
    DenyingRule,
    KillSession,
    EndLogins,
}

const CASES: [Removal; 5] = [
    Removal::Deletion,
    Removal::NewPassword,
    Removal::DenyingRule,
    Removal::KillSession,
    Removal::EndLogins,
];
const STREAM: &str = "/restconf/streams/NETCONF/json";
const HIDING: &str = "groups{group{name=staff user-name=eve}}; deny read /s:system/s:location";

/// The open sessions and streams of `eve`.
struct Clients {
    /// Each has a subscription, which ends with the notification of this name.
    netconf: Vec<(Session, ssh::Client, &'static str)>,
    command_line: Wire,
    restconf: Vec<Wire>,
}

#[test]
#[ignore = "slow"]
fn access_ends_in_every_front_end() {
    let cluster = Cluster::start_like(2, &settings(""));
    let agent = &cluster.nodes[1].agent;
    let mut gnmi = ["on_change", "poll"].map(|mode| (gnmi::Client::at(agent), mode));

    for removal in CASES {
        eprintln!("{removal:?}");
        let data = system(&format!(
            "<contact>early</contact><location>secret</location>{}",
            eve(PASSWORD_HASH)
        ));
        cluster.session(0).edit("running", &(data + &rules(HIDING))).ok();
        let clients = Clients::open(agent);
        for (client, mode) in &mut gnmi {
            client.check(&format!("user eve\nsubscribe {mode} /ietf-system:system => ~early~sync"));
        }

        remove(&cluster, removal);
        let removed_at = std::time::Instant::now();
        clients.check_end(removal);
        for (client, _) in &mut gnmi {
            let end = client.ask("next");
            assert!(
                end.starts_with("PERMISSION_DENIED") || end.starts_with("UNAVAILABLE"),
                "{end}"
            );
        }
        eprintln!("all have ended {:.2?} after the ok", removed_at.elapsed());
    }
}

fn rules(parts: &str) -> String {
    nacm(parts).replacen(
        '>',
        " xmlns:s='urn:ietf:params:xml:ns:yang:ietf-system' nc:operation='replace'>",
        1,
    )
}

fn remove(cluster: &Cluster, removal: Removal) {
    let commit = |user: String, parts: &str| {
        let data = system(&format!("<contact>secret</contact>{user}"));
        cluster.session(0).edit("running", &(data + &rules(parts))).ok();
    };

    match removal {
        Removal::Deletion => commit(eve(""), "deny read /s:system/s:location"),
        Removal::NewPassword => commit(eve("$0$new"), HIDING),
        Removal::DenyingRule => commit(String::new(), &format!("{HIDING}; deny exec")),
        Removal::EndLogins => drop(cluster.nodes[0].cluster_command(&["end-logins", "eve"])),
        Removal::KillSession => {
            let path = "/restconf/data/ietf-netconf-monitoring:netconf-state/sessions";
            let listed = http::Client::at(&cluster.nodes[1].agent).get(path).json();
            let sessions =
                listed["ietf-netconf-monitoring:sessions"]["session"].as_array().unwrap();
            for session in sessions.iter().filter(|session| session["username"] == "eve") {
                // A session of the case before may have ended meanwhile.
                cluster.session(0).request(&operation(&format!(
                    "kill-session{{session-id={}}}",
                    session["session-id"]
                )));
            }
        }
    }
}

impl Clients {
    fn open(agent: &Agent) -> Self {
        let terms = push::terms("running", "", push::ONLY_CHANGES);
        let requests = [
            (
                "<create-subscription xmlns='urn:ietf:params:xml:ns:netconf:notification:1.0'/>"
                    .to_owned(),
                "notificationComplete",
            ),
            (
                push::request(&format!("sn:establish-subscription{{{terms}}}")),
                "subscription-terminated",
            ),
        ];
        let netconf = requests.map(|(request, last)| {
            let (mut session, connection) = log_in(agent, "eve", PASSWORD);
            let reply = session.request(&request).raw;
            assert!(!reply.contains("rpc-error"), "{reply}");
            (session, connection, last)
        });

        let mut command_line = Wire::command(openssh(agent, "eve", PASSWORD).arg("-q")).unwrap();
        command_line.send(b"show configuration\n");
        command_line.until(b"early").unwrap();

        Self { netconf: netconf.into(), command_line, restconf: restconf_streams(agent) }
    }

    fn check_end(mut self, removal: Removal) {
        let mut received = Vec::new();
        for (mut session, _connection, last) in self.netconf {
            if removal == Removal::DenyingRule {
                received.extend(session.wire.until(last.as_bytes()).unwrap());
                session.wire.until(b"\n##\n").unwrap();
                session.close();
            } else {
                received.extend(session.wire.rest());
            }
        }
        if removal != Removal::DenyingRule {
            received.extend(self.command_line.rest());
        }
        received.extend(self.restconf.iter_mut().flat_map(Wire::rest));

        let text = String::from_utf8_lossy(&received);
        assert!(!text.contains("secret") && !text.contains("netconf-config-change"), "{text}");
    }
}

/// Opens the event stream with a password and with the cookie of the page, and a dynamic subscription.
fn restconf_streams(agent: &Agent) -> Vec<Wire> {
    // The test must fail before curl gives up by itself.
    let client =
        http::Client::at(agent).user("eve").with(&["--max-time", "1000", "--no-show-error"]);
    let login = client.request("POST", "/session", &[], "");
    let cookie = login.header("set-cookie").unwrap().split(';').next().unwrap();
    let page = client.user("").with(&["-b", cookie, "-H", "Sec-Fetch-Site: same-origin"]);

    let input = json!({ "ietf-subscribed-notifications:input": {
        "ietf-yang-push:datastore": "ietf-datastores:running",
        "ietf-yang-push:on-change": {},
    } });
    let path = "/restconf/operations/ietf-subscribed-notifications:establish-subscription";
    let output = client.request("POST", path, &[], &input.to_string()).json();
    let uri = &output["ietf-subscribed-notifications:output"]["ietf-restconf-subscribed-notifications:uri"];
    let dynamic = uri.as_str().unwrap().strip_prefix(&client.origin).unwrap();

    let streams =
        [page.command(STREAM), client.command(STREAM), client.command(dynamic)].map(|mut curl| {
            let mut wire = Wire::command(&mut curl).unwrap();
            wire.until(b"text/event-stream").unwrap();
            wire
        });
    streams.into()
}
