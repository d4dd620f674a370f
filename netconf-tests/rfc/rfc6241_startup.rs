//! RFC 6241, 8.7: the startup datastore. `support/access.rs` explains the scripts.

use crate::support::access::{People, settings};
use crate::support::agent::{Agent, Settings};
use crate::support::cluster::Cluster;
use crate::support::routes::routes;

const SAVE: &str = "copy-config{target{startup} source{running}}";
const READ: &str = "get-config{source{startup} filter{a:box}}";

fn start(choice: &str) -> Agent {
    let file = format!("{}[datastores]\nstartup = {choice}\n", settings().file);
    Agent::start_with(Settings { file, ..settings() })
}

#[track_caller]
fn check(agent: &Agent, script: &str) {
    People::at(agent).check(&script.replace("SAVE", SAVE).replace("READ", READ));
}

#[test]
fn only_saved_changes_survive_a_restart() {
    let mut agent = start("true");
    assert!(agent.session().has("urn:ietf:params:netconf:capability:startup:1.0"));
    check(&agent, "boss edit box{name=never} => ok\n boss READ => nothing");
    agent.crash();
    check(
        &agent,
        "boss read /a:box => nothing
         boss edit box{name=saved} => ok
         boss SAVE => ok
         boss edit box{name=later} => ok
         boss READ => box{name=saved}
         boss get-data startup subtree-filter{a:box} => box{name=saved}",
    );
    for _ in 0..2 {
        agent.crash();
        check(&agent, "boss read /a:box => box{name=saved}");
    }
}

#[test]
#[ignore = "slow"]
fn startup_is_copied_validated_and_deleted_but_not_edited() {
    let mut agent = start("true");
    check(
        &agent,
        "root stage box{name=staged} => ok
         root copy-config{target{startup} source{candidate}} => ok
         root validate{source{startup}} => ok
         root copy-config{target{startup} source{config{a:maze{word=a word=b word=c}}}} => operation-failed
         root edit-config{target{startup} config{a:box{name=x}}} => unknown-element
         root copy-config{target{running} source{startup}} => ok
         root read /a:box => box{name=staged}
         root delete-config{target{startup}} => ok
         root READ => nothing",
    );
    agent.crash();
    check(&agent, "boss read /a:box => nothing\n boss edit box{name=new} => ok");
}

#[test]
#[ignore = "slow"]
fn the_lock_on_startup_keeps_others_from_saving() {
    for choice in ["true", "'mirror'"] {
        check(
            &start(choice),
            "boss lock{target{startup}} => ok
             root lock{target{startup}} => lock-denied
             root SAVE => in-use
             boss SAVE => ok
             boss unlock{target{startup}} => ok
             root SAVE => ok",
        );
    }
}

/// RFC 8341, 3.2.6.
#[test]
fn a_save_needs_no_rights_on_data_and_other_copies_do() {
    check(
        &start("true"),
        "data box{name=n secret=s}
         with deny read /a:box/a:secret
         ann SAVE => ok
         ann READ => box{name=n}
         ann copy-config{target{startup} source{config{a:box{name=x}}}} => denied
         ann delete-config{target{startup}} => forbidden
         root READ => box{name=n secret=s}",
    );
}

#[test]
#[ignore = "slow"]
fn a_damaged_file_stops_the_start_and_its_removal_keeps_running() {
    let mut agent = start("true");
    check(&agent, "boss edit box{name=kept} => ok");
    agent.kill();
    std::fs::write(agent.path("data/startup.xml"), "<config><box").unwrap();
    assert!(agent.try_run().unwrap_err().log.contains("delete it to keep running as it was"));
    std::fs::remove_file(agent.path("data/startup.xml")).unwrap();
    agent.run();
    check(&agent, "boss read /a:box => box{name=kept}\n boss READ => box{name=kept}");
}

#[test]
#[ignore = "slow"]
fn other_models_get_the_saved_configuration() {
    let mut agent = start("true");
    check(
        &agent,
        "boss edit box{name=saved} => ok\n boss SAVE => ok\n boss edit box{name=later} => ok",
    );
    agent.settings().modules.as_mut().unwrap().push("bench-routes".to_owned());
    agent.crash();
    check(&agent, "boss read /a:box => box{name=saved}\n boss READ => box{name=saved}");
}

#[test]
fn a_node_with_its_own_startup_admits_no_member() {
    let cluster = Cluster::start_with(1, "[datastores]\nstartup = true\n");
    assert!(cluster.nodes[0].refused_command(&["token"]).contains("startup = \"mirror\""));
}

#[test]
#[ignore = "slow"]
fn the_mirror_equals_running_on_all_members() {
    let cluster = Cluster::start_with(3, "[datastores]\nstartup = 'mirror'\n");
    cluster.session(1).edit("running", &routes([1])).ok();
    cluster.session(2).holds("startup", &routes([1]));
    check(
        &cluster.nodes[2].agent,
        "root SAVE => ok
         root copy-config{target{startup} source{candidate}} => ok
         root delete-config{target{startup}} => operation-not-supported",
    );
}

#[test]
fn a_copy_of_the_mirror_to_running_respects_the_lock_of_another_session() {
    check(
        &start("'mirror'"),
        "boss lock{target{running}} => ok
         root copy-config{target{running} source{startup}} => in-use
         boss copy-config{target{running} source{startup}} => ok
         boss unlock{target{running}} => ok
         root copy-config{target{running} source{startup}} => ok",
    );
}

#[test]
#[ignore = "slow"]
fn the_command_line_saves_and_an_unconfirmed_commit_is_never_saved() {
    let mut agent = start("true");
    std::fs::write(agent.path("more"), "set box name typed").unwrap();
    let mut import = std::process::Command::new(crate::support::agent::program());
    import.args(["import", "--merge", "--socket"]).args([agent.socket(), agent.path("more")]);
    assert!(import.output().unwrap().status.success());
    check(
        &agent,
        "boss stage box{name=tried} => ok\n boss commit{confirmed persist=p} => ok\n ann SAVE => in-use",
    );
    agent.crash();
    check(&agent, "boss read /a:box => box{name=typed}");
}
