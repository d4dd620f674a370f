//! Black-box tests of the protocol. There is one file for each RFC and topic, and each test names
//! the section that it checks.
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
mod rfc8040_edits;
mod rfc8040_operations;
mod rfc8040_reads;
mod rfc8072_patch;
mod rfc8527_nmda;
mod web_page;
mod web_requests;

mod rfc5277_subscriptions;
mod rfc5280_certificates;
mod rfc5717_partial_lock;
mod rfc6022_monitoring;
mod rfc6241_candidate_commit;
mod rfc6241_confirmed_commit;
mod rfc6241_edit_config;
mod rfc6241_filters;
mod rfc6241_hello;
mod rfc6241_locks;
mod rfc6241_messages;
mod rfc6241_operations;
mod rfc6241_startup;
mod rfc6241_url;
mod rfc6241_xpath;
mod rfc6242_framing;
mod rfc6242_ssh;
mod rfc6243_with_defaults;
mod rfc6470_events;
mod rfc7317_passwords;
mod rfc7317_users;
mod rfc7589_tls;
mod rfc7950_errors;
mod rfc7950_payloads;
mod rfc8071_call_home;
mod rfc8341_attacks;
mod rfc8341_leaks;
mod rfc8341_notifications;
mod rfc8341_operations;
mod rfc8341_reads;
mod rfc8341_service;
mod rfc8341_upgrades;
mod rfc8341_writes;
mod rfc8342_datastores;
mod rfc8525_library;
mod rfc8526_nmda;
mod rfc8639_subscriptions;
mod rfc8641_push;
mod rfc8650_restconf;
mod rfc9144_compare;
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
