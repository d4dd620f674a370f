//! `*` as a key in the path of a table.

use super::script;
use crate::support::agent::{Agent, Settings};

const MODULE: &str = "module farm { namespace urn:farm; prefix f;
  container pools { list pool { key name; leaf name { type string; } leaf method { type string; }
    list server { key id; leaf id { type uint8; } leaf weight { type uint8; } } } }
  list site { key 'land town'; leaf land { type string; } leaf town { type string; }
    container racks { list rack { key id; leaf id { type uint8; } } } } }";

const DATA: &str = "configure
set pools pool web10 server 1 weight 5
set pools pool web2 method random server 2 weight 6
set pools pool web2 server 3 weight 7
set pools pool idle
set pools pool * server 4 weight 8
set site no oslo racks rack 9
commit";

fn farm() -> (Agent, tempfile::TempDir) {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("farm.yang"), MODULE).unwrap();
    let agent = Agent::start_with(Settings {
        modules: Some(vec!["farm".to_owned()]),
        arguments: vec![format!("--yang-dir={}", directory.path().display())],
        ..Settings::default()
    });
    script(&agent, DATA).ok();
    (agent, directory)
}

#[track_caller]
fn check(agent: &Agent, command: &str, expected: &str) {
    assert_eq!(script(agent, command).ok(), expected, "{command}");
}

#[test]
fn a_table_has_the_entries_of_all_outer_entries() {
    let (agent, _models) = farm();
    let servers = "POOL   ID  WEIGHT\n*      4   8\nweb2   2   6\nweb2   3   7\nweb10  1   5\n";
    for command in [
        "show operational pools pool * server",
        "show operational pools pool * server * | display table weight",
        "show state pools pool * server | display table",
        "show configuration pools pool * server | d t",
        "configure; show pools pool * server | display table",
    ] {
        check(&agent, command, servers);
    }

    let racks = "SITE/LAND  SITE/TOWN  ID\nno         oslo       9\n";
    check(&agent, "show operational site * * racks", racks);
    script(&agent, "show operational site no * racks").fails_with("for all 2 keys of site");

    let method = "set pools pool web2 method random\n";
    check(&agent, "show state pools pool * method | display set", method);
}

#[test]
fn a_star_is_a_value_in_quotes_and_in_changes() {
    let (agent, _models) = farm();
    check(&agent, "show operational pools pool \"*\" server", "ID  WEIGHT\n4   8\n");

    script(&agent, "configure; delete pools pool *; commit").ok();
    check(&agent, "show operational pools pool * server | count", "Count: 4 lines\n");
}
