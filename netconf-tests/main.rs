//! Black-box tests of the protocol. There is one file for each topic; those of the RFCs are in `rfc`.
//!
//! Every test starts its own agent in its own directory, with the modules of `netconf-tests/yang`.
//!
//! If `QUORATE_TEST_SUBJECT` is set to a command that speaks NETCONF on its standard input and
//! output, the tests that only need a session use that server instead. It must serve the same
//! modules, and the tests must run one at a time (`--test-threads=1`).
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::string_slice,
    clippy::as_conversions,
    clippy::print_stderr,
    clippy::disallowed_methods,
    reason = "tests may panic, and wait in real time"
)]

mod rfc;
mod support;

mod accounts;
mod admission;
mod alarms;
mod applications;
mod audit;
mod backup;
mod build_tools;
mod central_logins;
mod changed_models;
mod checking;
mod clocks;
mod cluster;
mod cluster_module;
mod commits;
mod configured;
mod costly_changes;
mod costly_requests;
mod durability;
mod earlier_versions;
mod encryption;
mod factory_reset;
mod gnmi;
mod hardening;
mod hidden_data;
mod interop;
mod joining;
#[cfg(feature = "kit")]
mod kit;
mod large_models;
mod limits;
mod linux;
mod memory_budget;
mod models;
mod monitor;
mod musts;
mod named_changes;
mod netconf_server;
mod opendaylight;
mod participants;
mod plain_tcp;
mod private_candidates;
mod program_paths;
mod progress;
mod push_receiver;
mod readme;
mod references;
mod restconf;
mod web_page;
mod web_requests;

mod scripted_edits;
mod secret_outputs;
mod secrets;
mod serializability;
mod sessions;
mod settings;
mod shell;
mod small_disk;
mod ssh;
mod starting;
mod status;
mod support_archive;
mod transaction_ids;
mod unix;
mod verify;
mod whole_pushes;
mod written_values;
