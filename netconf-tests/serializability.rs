//! Clients race through all front ends, and some serial order must explain the result.

use crate::interop::{output_text, program, without_keys};
use crate::support::agent::root;

#[test]
#[ignore = "slow"]
fn racing_requests_are_serializable() {
    let python = program("python");
    let output = without_keys(&python)
        .arg("-B")
        .arg(root().join("netconf-tests/serializability/races.py"))
        .args([env!("CARGO_BIN_EXE_quorate"), "--rounds", "150"])
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", output_text(&output));
}
