//! Logins and access rules.

use super::{Client, connect, set_rules, settings, start};
use crate::support::agent::Agent;
use crate::support::tls::Certificates;

#[test]
#[ignore = "slow"]
fn a_user_logs_in_with_a_password_or_a_certificate() {
    let (files, mut settings) = (Certificates::new(), settings());
    settings.file += &format!("client-authorities = {:?}\n", files.path("ca.crt"));
    let agent = Agent::start_with(settings);
    let mut client = Client::at(&agent);
    client.check(&format!(
        "set update /box/text password
        user
        raw Capabilities {{}} => UNAUTHENTICATED ~
        get /box => UNAUTHENTICATED ~
        set delete /box => UNAUTHENTICATED ~
        subscribe once /box => UNAUTHENTICATED ~
        user boss password=
        get /box => UNAUTHENTICATED ~
        user boss wrong
        get /box => UNAUTHENTICATED ~
        {} {}
        user
        set update /box/text certificate
        user guest
        get /box => /box/text=certificate
        set commit=x => PERMISSION_DENIED ~
        set delete /box => PERMISSION_DENIED ~",
        connect(&agent),
        files.path("boss.pem").display()
    ));
}

#[test]
fn access_rules_apply_to_each_request_and_each_update() {
    let (agent, mut client) = start();
    assert!(set_rules(&agent, "deny * /a:ports/a:port[a:name='b']; permit * /a:ports"));
    client.check(
        "user ann
        get @*/name => @a/name=a
        get @b/config/mtu => NOT_FOUND ~
        get /nacm => NOT_FOUND ~
        subscribe on_change @*/config/mtu => @a/config/mtu=9000 sync
        set update @a/config/mtu 100 update /box/text x => PERMISSION_DENIED ~
        set delete @b/config/note => PERMISSION_DENIED ~
        set delete /ports => PERMISSION_DENIED ~
        set update @b/config/mtu 100 => PERMISSION_DENIED ~
        user boss
        set update @b/config/mtu 200
        user ann
        set delete @*/config/mtu
        next => @a/config/mtu=1500
        user boss
        set update /nacm/rule-list[name=first]/rule[name=99]/action permit
        next => @b/config/mtu=200
        set update /nacm/rule-list[name=first]/rule[name=99]/action deny
        next => -@b/config/mtu",
    );
    assert!(set_rules(&agent, "exec-default=deny; write-default=permit"));
    client.check(
        "user ann
        get /ports => PERMISSION_DENIED ~
        get /ports kind=config => PERMISSION_DENIED ~
        subscribe on_change /ports => PERMISSION_DENIED ~
        set delete @a => PERMISSION_DENIED ~",
    );
}

#[test]
fn each_path_of_a_request_has_its_own_result_and_a_denial_counts_once() {
    let (agent, mut client) = start();
    assert!(set_rules(&agent, "deny * /a:ports/a:port[a:name='b']; permit * /a:ports"));
    client.check(
        "user ann
        set update @a/config/mtu 100 update /box/text x update /box/small 1 => PERMISSION_DENIED /openconfig-lab:box/text:~
        set update @c/config/mtu 200 update @a/config/mtu 100 update @c/config/mtu 300
        get @c/config @a/config/mtu @c/name => @c/config/mtu=300 @c/config/name=c @a/config/mtu=100 @c/name=c
        get @a/config/mtu @b/config/mtu @d => NOT_FOUND /ports/port[name=b]/config/mtu~
        user boss
        get /nacm/denied-data-writes @b/name => /nacm/denied-data-writes=1 @b/name=b",
    );
}

#[test]
fn the_state_of_a_partial_lock_names_no_hidden_entry() {
    let (agent, mut client) = start();
    assert!(set_rules(&agent, "deny * /a:ports/a:port[a:name='b']"));
    let mut holder = agent.session();
    let lock = "<partial-lock xmlns='urn:ietf:params:xml:ns:netconf:partial-lock:1.0'>\
                <select>/ports/port</select></partial-lock>";
    assert!(holder.request(lock).raw.contains("lock-id"));

    for (user, is_named) in [("boss", true), ("ann", false)] {
        client.check(&format!("user {user}"));
        let locks = client.ask("get /netconf-state/datastores");
        assert!(locks.contains("name='a'"), "{locks}");
        assert_eq!(locks.contains("name='b'"), is_named, "{locks}");
    }
}

#[test]
fn a_reader_cannot_end_the_confirmed_commit_of_somebody_else() {
    let (agent, mut client) = start();
    assert!(set_rules(&agent, "permit read,exec"));
    client.check(
        "set commit=x update /box/small 1
        user ann
        set cancel=x => PERMISSION_DENIED ~
        set confirm=x => PERMISSION_DENIED ~
        set set_rollback_duration=x seconds=1 => PERMISSION_DENIED ~
        get /box => /box/small=1
        user boss
        set cancel=x",
    );
}
