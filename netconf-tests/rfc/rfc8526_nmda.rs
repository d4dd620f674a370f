//! RFC 8526 and RFC 8342: the datastores of NMDA. `support/access.rs` explains the scripts.

use crate::support::access::{NMDA, People, check, operation, settings};
use crate::support::agent::{Agent, Settings};
use crate::support::cluster::Cluster;
use crate::support::routes::{ids, routes};

/// Runs a script on these data. `BOX` stands for a filter that selects `/box`.
#[track_caller]
fn check_on(data: &str, script: &str) {
    check(&format!(
        "data {data}\n with write-default=permit\n{}",
        script.replace("BOX", "subtree-filter{a:box}")
    ));
}

#[test]
fn the_server_names_its_modules_and_datastores() {
    let agent = Agent::start();
    let mut session = agent.session();
    for capability in
        ["yang-library:1.1?revision=2019-01-04&content-id=", "with-operational-defaults:1.0"]
    {
        assert!(
            session.has(&format!("urn:ietf:params:netconf:capability:{capability}")),
            "{capability}"
        );
    }
    let reply = session.request(&operation("get-data operational xpath-filter=/yang-library"));
    assert_eq!(reply.data().namespace, NMDA);
    let datastores =
        ["running", "candidate", "intended", "operational"].map(|name| format!(":{name}</name>"));
    let modules = ["<name>ietf-netconf-nmda<", "<feature>origin<", "<feature>with-defaults<"];
    for text in datastores.iter().map(String::as_str).chain(modules) {
        assert!(reply.raw.contains(text), "no {text} in {}", reply.raw);
    }
}

#[test]
fn intended_is_running_and_the_candidate_is_apart() {
    check_on(
        "box{name=a}",
        "ann edit-data candidate config{a:box{name=b}} => ok
         ann get-data candidate BOX => box{name=b}
         ann get-data running BOX => box{name=a}
         ann get-data intended BOX => box{name=a}
         ann commit => ok
         ann get-data intended BOX => box{name=b}
         ann get-data intended BOX with-defaults=report-all => box{name=b level=low}
         ann get-data intended BOX wd:with-defaults=report-all-tagged => box{name=b level@tagged=low}
         ann get-data intended subtree-filter{ncm:netconf-state} => nothing
         ann get-data running subtree-filter => nothing",
    );
}

#[test]
fn edit_data_changes_everything_or_nothing() {
    check_on(
        "box{name=a}",
        "ann edit-data running config{a:box{mode=on}} => ok
         ann edit-data running config{a:box{secret=s name@create=b}} => data-exists /a:box/a:name
         ann edit-data running config{a:box{mode=off extra=1}} => unknown-element
         ann edit-data running config{a:box{name=b mode@delete}} default-operation=none => ok
         ann get-data running BOX => box{name=a}
         ann edit-data running config{a:box{level@tagged=high}} => invalid-value
         ann edit-data running test-option=test-only config => unknown-element
         ann edit-data running => missing-element
         ann nmda:edit-data{config} => missing-element",
    );
}

#[test]
#[ignore = "slow"]
fn a_datastore_that_does_not_support_an_operation_is_an_invalid_value() {
    check(
        "root get-data startup => invalid-value /nc:rpc/nmda:get-data/nmda:datastore
         root get-data dynamic => invalid-value /nc:rpc/nmda:get-data/nmda:datastore
         root get-data unknown => invalid-value /nc:rpc/nmda:get-data/nmda:datastore
         root edit-data intended config => invalid-value /nc:rpc/nmda:edit-data/nmda:datastore
         root edit-data operational config => invalid-value /nc:rpc/nmda:edit-data/nmda:datastore
         root lock{target{nmda:datastore=ds:intended}} => invalid-value /nc:rpc/nc:lock/nc:target/nmda:datastore
         root unlock{target{nmda:datastore=ds:operational}} => invalid-value /nc:rpc/nc:unlock/nc:target/nmda:datastore
         root validate{source{nmda:datastore=ds:operational}} => invalid-value /nc:rpc/nc:validate/nc:source/nmda:datastore
         root get-config{source{nmda:datastore=ds:running}} => unknown-element",
    );
    let file = "[datastores]\nrunning-access = \"through-candidate\"\n".to_owned();
    let agent = Agent::start_with(Settings { file, ..Settings::default() });
    agent.session().request(&operation("edit-data running config")).fails_with("invalid-value");
}

#[test]
fn lock_unlock_and_validate_accept_identities() {
    check_on(
        "box{name=a}",
        "ann lock{target{nmda:datastore=ds:running}} => ok
         bob edit-data running config{a:box{name=b}} => in-use
         ann unlock{target{nmda:datastore=ds:running}} => ok
         bob edit-data running config{a:box{name=b}} => ok
         ann validate{source{nmda:datastore=ds:intended}} => ok
         ann edit-data candidate config{a:maze{entries{entry{id=1 target=absent}}}} => ok
         ann validate{source{nmda:datastore=ds:candidate}} => data-missing",
    );
}

#[test]
fn wrong_parameters_of_get_data_are_refused() {
    check(
        "root nmda:get-data => missing-element
         root get-data running with-origin => invalid-value /nc:rpc/nmda:get-data/nmda:with-origin
         root get-data intended origin-filter=or:intended => unknown-element
         root get-data operational origin-filter=or:intended negated-origin-filter=or:system => bad-element
         root get-data operational origin-filter=ds:running => invalid-value /nc:rpc/nmda:get-data/nmda:origin-filter
         root get-data running max-depth=0 => invalid-value /nc:rpc/nmda:get-data/nmda:max-depth
         root get-data running max-depth=65536 => invalid-value
         root get-data running max-depth=1 max-depth=2 => bad-element
         root get-data running config-filter=yes => invalid-value
         root get-data running with-defaults=all => invalid-value /nc:rpc/nmda:get-data/nmda:with-defaults
         root get-data running xpath-filter=count(/*) => invalid-value /nc:rpc/nmda:get-data/nmda:xpath-filter
         root get-data running subtree-filter xpath-filter=/* => bad-element",
    );
}

#[test]
fn operational_has_the_values_in_use() {
    check_on(
        "box{level=low item{id=1} item{id=2 colour=red} item{id=3 colour=blue}}",
        "ann get-data operational BOX => box{level=low item{id=1 colour=red} item{id=2 colour=red} item{id=3 colour=blue}}
         ann get-data operational BOX with-defaults=trim => box{item{id=1} item{id=2} item{id=3 colour=blue}}
         ann get-data operational BOX with-defaults=report-all-tagged => box{level@tagged=low \
             item{id=1 colour@tagged=red} item{id=2 colour@tagged=red} item{id=3 colour=blue}}
         ann get-data operational xpath-filter=/a:box/a:item[a:colour='red']/a:id => box{item{id=1} item{id=2}}
         root get-data operational xpath-filter=/n:nacm/n:denied-operations => n:nacm{denied-operations=0}",
    );
}

#[test]
fn origins_are_shown_and_filtered() {
    check_on(
        "box{name=a item{id=1} item{id=2 colour=red}}",
        "ann get-data operational BOX with-origin => box@intended{name=a level@default=low \
             item{id=1 colour@default=red} item{id=2 colour=red}}
         ann get-data operational BOX origin-filter=or:intended => box{name=a item{id=1} item{id=2 colour=red}}
         ann get-data operational BOX origin-filter=or:default => box{level=low item{id=1 colour=red}}
         ann get-data operational BOX negated-origin-filter=or:intended => box{level=low item{id=1 colour=red}}
         ann get-data operational BOX origin-filter=or:system origin-filter=or:default with-origin => \
             box@intended{level@default=low item{id=1 colour@default=red}}
         ann get-data operational BOX origin-filter=or:learned => nothing
         ann get-data operational xpath-filter=/a:maze max-depth=1 origin-filter=or:default => nothing
         ann get-data operational xpath-filter=/a:maze max-depth=1 origin-filter=or:intended => maze{}
         ann get-data operational BOX negated-origin-filter=or:default negated-origin-filter=or:intended => nothing
         root get-data operational xpath-filter=//ncm:in-bad-hellos origin-filter=or:learned with-origin => \
             ncm:netconf-state{statistics{in-bad-hellos=0}}",
    );
}

/// `/nacm` has both configuration and state.
#[test]
fn all_filters_must_hold() {
    check_on(
        "box{item{id=1 x=1}}",
        "root get-data operational subtree-filter{n:nacm} config-filter=false => \
             n:nacm{denied-operations=0 denied-data-writes=0 denied-notifications=0}
         root get-data operational subtree-filter{n:nacm{write-default denied-operations}} config-filter=true => \
             n:nacm{write-default=permit}
         root get-data operational xpath-filter=/n:nacm/n:denied-operations config-filter=true => nothing
         root get-data operational xpath-filter=//a:item/a:x config-filter=false => nothing
         root get-data operational subtree-filter{a:box{item{id=1 x}}} config-filter=false => nothing
         root get-data running config-filter=false => nothing
         root get-data running BOX config-filter=true => box{item{id=1 x=1}}",
    );
}

#[test]
fn the_depth_counts_from_each_selected_node() {
    check_on(
        "box{name=a inner{x=1} step{x=2 y=2} step{x=1 y=1}}",
        "ann get-data running max-depth=1 => box{}
         ann get-data running BOX max-depth=1 => box{}
         ann get-data running BOX max-depth=2 => box{name=a inner step{x=2} step{x=1}}
         ann get-data running BOX max-depth=3 => box{name=a inner{x=1} step{x=2 y=2} step{x=1 y=1}}
         ann get-data running BOX max-depth=unbounded => box{name=a inner{x=1} step{x=2 y=2} step{x=1 y=1}}
         ann get-data running xpath-filter=/a:box/a:step max-depth=1 => box{step{x=2} step{x=1}}
         ann get-data running subtree-filter{a:box{step{x=1}}} max-depth=2 => box{step{x=1 y=1}}
         ann get-data running subtree-filter{a:box a:box{inner}} max-depth=1 => box{inner}
         ann get-data running subtree-filter{a:box{step step{x=1 y}}} max-depth=1 => box{step{x=2} step{x=1 y=1}}
         ann get-data running xpath-filter=//a:step|//a:step[a:x='2']/a:y max-depth=1 => box{step{x=2 y=2} step{x=1}}
         ann get-data running xpath-filter=//a:* max-depth=1 => box{name=a inner{x=1} step{x=2 y=2} step{x=1 y=1}}",
    );
}

#[test]
fn the_access_rules_apply() {
    check(
        "data box{name=a secret=s}
         with deny read /a:box/a:secret; deny read /a:box/a:level; permit * /a:box/a:name
         ann get-data operational subtree-filter{a:box} with-origin => box@intended{name=a}
         ann get-data operational subtree-filter{a:box} origin-filter=or:default => nothing
         ann get-data operational subtree-filter{n:nacm} config-filter=false => nothing
         ann edit-data running config{a:box{name=b}} => ok
         ann edit-data running config{a:box{mode=b}} => denied /a:box/a:mode
         ann edit-data candidate config{a:box{mode=b}} => denied /a:box/a:mode
         with write-default=permit; deny exec module-name=ietf-netconf-nmda rpc-name=*
         ann get-data running => forbidden /nc:rpc/nmda:get-data
         ann edit-data running config => forbidden /nc:rpc/nmda:edit-data
         with write-default=permit; deny exec rpc-name=edit-config
         ann edit-data candidate config => forbidden /nc:rpc/nc:edit-config",
    );
}

#[test]
fn passwords_are_hashed_and_the_audit_names_the_operation() {
    let agent = Agent::start_with(settings());
    let mut people = People::at(&agent);
    people.check("boss edit-data running config{a:login{password=$0$sesame}} => ok");
    assert!(people.ask("boss", "get-data operational").raw.contains("<password>$6$"));
    agent.await_log("operation=\"edit-data\"");
}

#[test]
#[ignore = "slow"]
fn a_change_through_one_member_is_in_the_datastores_of_the_others() {
    let cluster = Cluster::start(3);
    let edit = operation("edit-data running config=HERE").replace("HERE", &routes(0..2000));
    cluster.session(cluster.follower()).ok(&edit);
    for (node, datastore) in
        ["running", "intended", "operational with-origin"].into_iter().enumerate()
    {
        let reply = cluster
            .session(node)
            .request(&operation(&format!("get-data {datastore} xpath-filter=/routes max-depth=2")));
        assert_eq!(ids(&reply), (0..2000).collect(), "{datastore}");
    }
}
