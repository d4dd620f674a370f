//! The program that runs if the settings name one without a directory.

use crate::support::agent::{Agent, Settings};
use std::fs::{Permissions, create_dir, set_permissions, write};
use std::os::unix::fs::PermissionsExt;

fn set_model(agent: &Agent, leaf: &str) {
    let text = format!("module m {{ namespace urn:m; prefix m; leaf {leaf} {{ type string; }} }}");
    write(agent.path("m.yang"), text).unwrap();
}

/// Installs a converter that stores its own path as the value of the new leaf.
fn write_converter(agent: &Agent, path: &str) {
    let script = format!("#!/bin/sh\necho '<config><new xmlns=\"urn:m\">{path}</new></config>'\n");
    write(agent.path(path), script).unwrap();
    set_permissions(agent.path(path), Permissions::from_mode(0o755)).unwrap();
}

/// Changes the models of an agent that runs with `--config quorate.toml`, and has `bin` in its `PATH`.
#[track_caller]
fn check(prepare: fn(&Agent), expected: &str) {
    let file = "data-converter = 'convert'".to_owned();
    let modules = Some(vec!["m".to_owned()]);
    let mut agent = Agent::stopped(Settings { file, modules, ..Settings::default() });

    let directory = agent.path("").display().to_string();
    let path = format!("PATH={directory}/bin:{}", std::env::var("PATH").unwrap());
    agent.settings().runner = ["env", "-C", &directory, &path].map(str::to_owned).to_vec();
    agent.add_arguments(&["--config", "quorate.toml", "--yang-dir", &directory]);

    create_dir(agent.path("bin")).unwrap();
    write_converter(&agent, "bin/convert");
    prepare(&agent);

    set_model(&agent, "old");
    agent.run();
    agent.session().edit("running", "<old xmlns='urn:m'>1</old>").ok();
    assert!(agent.terminate().success());

    set_model(&agent, "new");
    agent.run();
    agent.session().holds("running", &format!("<new xmlns=\"urn:m\">{expected}</new>"));
}

#[test]
fn the_converter_beside_the_settings_wins() {
    check(|agent| write_converter(agent, "convert"), "convert");
}

#[test]
fn a_converter_that_is_only_in_the_path_is_found() {
    check(|_| {}, "bin/convert");
    check(|agent| create_dir(agent.path("convert")).unwrap(), "bin/convert");
}
