//! A dead address or name server stops no connection, and a seed keeps its address. `names.py` has the cases.

use crate::support::agent::root;
use crate::support::needs;
use std::process::Command;

#[track_caller]
fn check(case: &str) {
    needs::NAMESPACES.require();
    needs::MOUNTS.require();

    let output = Command::new("unshare")
        .args(["--net", "--mount", "--uts", "python3", "-B"])
        .arg(root().join("netconf-tests/cluster/names.py"))
        .args([env!("CARGO_BIN_EXE_quorate"), case])
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
#[ignore = "slow, needs mounts and namespaces"]
fn seeds_and_members_pass_a_filtered_address() {
    check("filtered_seeds");
}

#[test]
#[ignore = "slow, needs mounts and namespaces"]
fn a_join_passes_a_filtered_address() {
    check("filtered_join");
}

#[test]
#[ignore = "slow, needs mounts and namespaces"]
fn call_home_and_syslog_pass_a_filtered_address() {
    check("filtered_receivers");
}

#[test]
#[ignore = "slow, needs mounts and namespaces"]
fn syslog_over_udp_leaves_an_address_with_a_closed_port() {
    check("closed_syslog_port");
}

#[test]
#[ignore = "slow, needs mounts and namespaces"]
fn a_cluster_forms_and_restarts_beside_a_dead_name_server() {
    check("dead_name_server");
}

#[test]
#[ignore = "slow, needs mounts and namespaces"]
fn a_seed_with_an_older_disk_rejoins_under_its_entry() {
    check("older_disk");
}

#[test]
#[ignore = "slow, needs mounts and namespaces"]
fn a_seed_that_does_not_know_its_entry_finds_it_before_it_rejoins() {
    check("older_disk_without_entry");
}

#[test]
#[ignore = "slow, needs mounts and namespaces"]
fn link_local_addresses_can_name_their_interface() {
    check("zone_names");
}
