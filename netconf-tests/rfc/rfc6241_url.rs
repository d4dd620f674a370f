//! RFC 6241, 8.8: files as sources and targets. `support/access.rs` explains the scripts.

use crate::support::access::{People, settings};
use crate::support::agent::{Agent, Settings};
use std::fs;

fn start() -> Agent {
    let file = format!("{}[datastores]\nurl-dir = 'files'\n", settings().file);
    Agent::start_with(Settings { file, ..settings() })
}

#[track_caller]
fn check(agent: &Agent, script: &str) {
    People::at(agent).check(script);
}

#[test]
#[ignore = "slow"]
fn the_capability_names_its_scheme() {
    let capability = "urn:ietf:params:netconf:capability:url:1.0?scheme=file".to_owned();
    assert!(start().session().capabilities.contains(&capability));
    assert!(!Agent::start().session().capabilities.contains(&capability));
}

#[test]
fn a_file_is_written_validated_loaded_and_deleted() {
    check(
        &start(),
        "boss edit box{name=saved} => ok
         boss copy-config{target{url=file:///a%20b.xml} source{running}} => ok
         boss copy-config{target{url=file:///c} source{url=file:///a%20b.xml}} => ok
         boss copy-config{target{url=file:///c} source{url=file:///c}} => invalid-value
         boss edit box{name=later mode=on} => ok
         boss validate{source{url=file:///c}} => ok
         boss edit-config{target{candidate} url=file:///c} => ok
         boss staged /a:box => box{name=saved mode=on}
         boss copy-config{target{running} source{url=file:///c}} => ok
         boss read /a:box => box{name=saved}
         boss delete-config{target{url=file:///c}} => ok
         boss copy-config{target{running} source{url=file:///c}} => data-missing",
    );
}

#[test]
fn no_name_leaves_the_directory() {
    let (agent, content) = (start(), "<box xmlns='urn:quorate:test:access'><name>n</name></box>");
    fs::write(agent.path("outside"), content).unwrap();
    std::os::unix::fs::symlink("../outside", agent.path("files/link")).unwrap();
    for url in [
        "file:///../outside",
        "file:///%2e%2e%2foutside",
        "file:///a/b",
        "file:///",
        "file:///a%00",
        "ftp:///a",
    ] {
        let script = format!(
            "root copy-config{{target{{url={url}}} source{{running}}}} => invalid-value
             root edit-config{{target{{running}} url={url}}} => invalid-value
             root delete-config{{target{{url={url}}}}} => invalid-value"
        );
        check(&agent, &script);
    }
    check(
        &agent,
        "root edit-config{target{running} url=file:///link} => operation-failed
         root copy-config{target{url=file:///link} source{running}} => ok",
    );
    assert_eq!(fs::read_to_string(agent.path("outside")).unwrap(), content);
}

#[test]
fn files_of_other_tools_are_read_and_damaged_ones_change_nothing() {
    let agent = start();
    for (content, outcome) in [
        (
            "\u{feff}<?xml version='1.0'?>\r\n<data><box xmlns='urn:quorate:test:access'><name>n</name></box></data>\r\n",
            "ok",
        ),
        (r#"{"quorate-test-access:box": {"name": "n"}}"#, "ok"),
        ("", "invalid-value"),
        ("<config><box", "invalid-value"),
    ] {
        fs::write(agent.path("files/f"), content).unwrap();
        check(
            &agent,
            &format!("root copy-config{{target{{running}} source{{url=file:///f}}}} => {outcome}"),
        );
        check(&agent, "root read /a:box => box{name=n}");
    }
}

#[test]
fn files_give_nobody_more_rights() {
    let agent = start();
    check(
        &agent,
        "data box{name=n secret=MARKER}
         with deny * /a:box/a:secret; permit * /a:box
         root copy-config{target{url=file:///all} source{running}} => ok
         ann copy-config{target{url=file:///own} source{running}} => ok
         ann copy-config{target{url=file:///all} source{running}} => forbidden
         guest copy-config{target{url=file:///more} source{running}} => denied
         root edit box{secret=other} => ok
         ann edit-config{target{running} url=file:///all} => denied",
    );
    let own = fs::read_to_string(agent.path("files/own")).unwrap();
    assert!(own.contains("<name>n</name>") && !own.contains("MARKER"), "{own}");
}
