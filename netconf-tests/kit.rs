//! The kit for the maker of a device. Its tests are in `kit/`, and use its own fixtures for pytest.

use crate::interop;
use crate::support::agent::{program, root};
use crate::support::needs;
use std::path::{Path, PathBuf};

/// Returns the folder into which `tools/test --all` has unpacked HAProxy.
fn daemons() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("haproxy").join("usr/sbin")
}

/// Runs the tests of a file that an expression of pytest selects.
#[track_caller]
fn check(file: &str, selection: &str) {
    let pytest = interop::program("pytest");
    let scratch = tempfile::tempdir().unwrap();
    let agent = Path::new(&program()).to_owned();
    let [clients, programs] = [&pytest, &agent].map(|it| it.parent().unwrap().display());

    let path = std::env::var("PATH").unwrap();
    let output = std::process::Command::new(&pytest)
        // The summary of a run shows only the first lines, so the cause must come early.
        .args(["--quiet", "--tb=short", "-p", "no:cacheprovider"])
        .args(["-k", selection, file, "--basetemp"])
        .arg(scratch.path().join("pytest"))
        .current_dir(root().join("netconf-tests/kit"))
        .env("PATH", format!("{programs}:{clients}:{path}:{}", daemons().display()))
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .env("XDG_CACHE_HOME", scratch.path().join("cache"))
        .env("QUORATE_STANDARD_DIR", root().join("yang/standard"))
        .output()
        .unwrap();
    let printed = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&printed));
}

#[test]
#[ignore = "slow"]
fn a_mock_serves_its_folder() {
    check("test_mock.py", "");
}

#[test]
#[ignore = "slow"]
fn coverage_and_traces_show_what_applications_do() {
    check("test_applications.py", "");
}

#[test]
#[ignore = "slow"]
fn generated_python_works() {
    check("test_generate.py", "python and not standard");
}

#[test]
#[ignore = "slow"]
fn generated_c_works() {
    check("test_generate.py", "not python and not rust and not standard");
}

#[test]
#[ignore = "slow"]
fn generated_rust_works() {
    check("test_generate.py", "rust and not standard");
}

#[test]
fn generated_code_invents_no_values_during_a_model_upgrade() {
    check("test_upgrades.py", "not rust");
}

#[test]
#[ignore = "slow"]
fn generated_rust_invents_no_values_during_a_model_upgrade() {
    check("test_upgrades.py", "rust");
}

#[test]
#[ignore = "slow"]
fn members_take_turns_with_drivers_in_c() {
    check("test_active_only.py", "not python and not rust");
}

#[test]
#[ignore = "slow"]
fn members_take_turns_with_drivers_in_python() {
    check("test_active_only.py", "python");
}

#[test]
#[ignore = "slow"]
fn members_take_turns_with_drivers_in_rust() {
    check("test_active_only.py", "rust");
}

#[test]
#[ignore = "slow"]
fn the_tutorial_works_as_printed() {
    check("test_tutorial.py", "");
}

#[test]
#[ignore = "slow"]
fn haproxy_follows_three_members_as_printed() {
    let probe = format!("command -v curl && PATH=$PATH:'{}' haproxy -v", daemons().display());
    needs::software("the programs haproxy and curl", &probe);
    check("test_daemon.py", "");
}

#[test]
#[ignore = "slow"]
fn the_dialect_decides_prefixes_and_replacements() {
    check("test_dialect.py", "");
}

#[test]
#[ignore = "slow"]
fn error_paths_name_no_hidden_node() {
    check("test_error_paths.py", "");
}

#[test]
#[ignore = "slow"]
fn applications_supervise_their_subscribers() {
    check("test_supervision.py", "");
}

#[test]
#[ignore = "slow"]
fn applications_name_managers_to_call() {
    check("test_call_home.py", "");
}

#[test]
#[ignore = "slow"]
fn users_of_any_model_log_in() {
    check("test_users.py", "");
}

#[test]
#[ignore = "slow"]
fn applications_edit_without_saving() {
    check("test_saving.py", "");
}

#[test]
#[ignore = "slow"]
fn c_and_python_supervise_reset_and_call_home() {
    check("test_libraries.py", "not rust");
}

#[test]
#[ignore = "slow"]
fn rust_supervises_resets_and_calls_home() {
    check("test_libraries.py", "rust");
}

#[test]
#[ignore = "slow"]
fn c_and_python_pass_on_odd_values() {
    check("test_values.py", "");
}

#[test]
#[ignore = "slow"]
fn the_example_radio_unit_works() {
    check("test_radio.py", "");
}

#[test]
#[ignore = "slow"]
fn members_protect_passwords_and_show_what_is_happening() {
    check("test_one_device.py", "");
}

#[test]
#[ignore = "slow"]
fn the_mock_tolerates_the_faults_of_vendors() {
    check("test_vendors.py", "");
}

#[test]
fn the_mock_follows_saved_hellos_and_datastores() {
    check("test_folders.py", "");
}

#[test]
fn each_file_with_tests_is_run() {
    for entry in std::fs::read_dir(root().join("netconf-tests/kit")).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        assert!(!name.starts_with("test_") || include_str!("kit.rs").contains(&name), "{name}");
    }
}

#[test]
#[ignore = "tools/check generated"]
fn code_for_all_standard_models_passes_the_lints_and_keeps_random_data() {
    check("test_generate.py", "standard");
}
