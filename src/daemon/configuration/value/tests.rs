//! Tests of the values in the settings.

use super::{
    Bounded, FeatureChoice, HostPort, ListenChoice, LogFormat, LogLevel, Mode, ModuleChoice,
    NodeName, PeerListen, UnixListen,
};
use std::fmt::Display;
use std::str::FromStr;

#[track_caller]
fn check<T: FromStr<Err = String> + Display>(valid: &[&str], invalid: &[&str]) {
    for text in valid {
        assert_eq!(text.parse::<T>().map(|value| value.to_string()).as_deref(), Ok(*text));
    }
    for text in invalid {
        let error = text.parse::<T>().map(|value| value.to_string()).unwrap_err();
        assert!(error.contains(&format!("`{text}`")), "{error}");
    }
}

#[test]
fn a_module_is_a_name_with_an_optional_revision() {
    check::<ModuleChoice>(
        &["ietf-interfaces", "a@2018-02-20", "_a.b-c", "*", "!a-*"],
        &[
            "",
            "!",
            "*@2018-02-20",
            "1a",
            "a b",
            "a@",
            "a@2018-2-20",
            "a@2018-02-20x",
            "@2018-02-20",
            "../a",
        ],
    );
}

#[test]
fn a_feature_choice_is_one_or_all_features_of_a_module() {
    check::<FeatureChoice>(
        &["m:f", "ietf-netconf:*", "*:*"],
        &["m", "m:", ":f", "m:f:g", "*", "m:**"],
    );
}

#[test]
fn an_ssh_address_requires_a_port() {
    check::<ListenChoice>(
        &["off", "0.0.0.0:830", "[::1]:8300"],
        &["", "0.0.0.0", "localhost:830", "::1:830", "1.2.3.4:99999", "Off"],
    );
}

#[test]
fn members_listen_on_an_ip_address_and_advertise_a_host_name_or_ip_address() {
    check::<PeerListen>(
        &["0.0.0.0:8830", "[::1]:0"],
        &["", "off", "localhost:8830", "0.0.0.0", "::1:8830"],
    );
    check::<HostPort>(
        &["node-1.example.net:8830", "192.0.2.1:1", "[2001:db8::1]:8830", "n_1:65535"],
        &["", "node", "node:", ":8830", "node:0", "node:65536", "2001:db8::1", "a b:1", "[::1]:0"],
    );
}

#[test]
fn node_names_contain_no_spaces() {
    let long = "x".repeat(64);
    check::<NodeName>(&["n1", "Knoten-ä", &long], &["", "a b", "a\nb", &format!("{long}x")]);
}

#[test]
fn socket_modes_are_octal() {
    check::<Mode>(&["0660", "0600", "0000", "0777"], &["660", "", "0888", "01777", "rw"]);
}

#[test]
fn log_levels_are_parsed() {
    check::<LogLevel>(&["error", "warn", "info", "debug", "trace"], &["", "INFO", "all"]);
}

#[test]
fn log_formats_are_parsed() {
    check::<LogFormat>(&["text", "untimed", "json"], &["", "JSON", "xml"]);
}

#[test]
fn the_local_socket_is_a_path_or_off() {
    assert_eq!(UnixListen::from("off"), UnixListen::Off);
    assert_eq!(UnixListen::from("/run/x"), UnixListen::At("/run/x".into()));
}

#[test]
fn numbers_outside_their_bounds_are_rejected() {
    for (number, valid) in [(-1, false), (1, false), (2, true), (9, true), (10, false)] {
        assert_eq!(Bounded::<2, 9>::try_from(number).is_ok(), valid, "{number}");
    }
}
