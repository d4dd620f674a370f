//! Random sequences of NETCONF operations must agree with an independent model of RFC 6241.

use crate::interop::{output_text, program, without_keys};
use crate::support::agent::root;

#[test]
#[ignore = "slow"]
fn sequences_of_operations_agree_with_the_model() {
    let python = program("python");
    let output = without_keys(&python)
        .arg("-B")
        .arg(root().join("netconf-tests/sessions/sequences.py"))
        .args([env!("CARGO_BIN_EXE_quorate"), "--steps", "2000"])
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", output_text(&output));
}
