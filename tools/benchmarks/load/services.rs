//! The tasks for the list with constraints of the module `bench-rules`: services, and the servers
//! to which they refer.
//!
//! There is one server for ten services. `fill-services` creates N services, their servers, and as
//! many unused servers as `--reps` says.

use crate::Options;
use crate::session::{Session, edit_config, spread};
use crate::times::{Numbers, milliseconds, timed, timed_by};
use std::fmt::Write as _;
use std::time::Instant;

const NS: &str = "urn:bench:rules";

/// The number of ports.
const PORTS: usize = 65_535;

fn servers(options: &Options) -> usize {
    (options.entries / 10).max(1)
}

/// Returns a service. In each turn, all leafs that the constraints read have other values.
fn service(options: &Options, number: usize, turn: usize) -> String {
    let (a, b, c) = (number >> 16 & 255, number >> 8 & 255, number & 255);
    let (server, port) = ((number + turn) % servers(options), 1 + turn % PORTS);
    format!(
        "<service><name>{number:07}</name><server>s{server:07}</server><address>10.{a}.{b}.{c}</address>\
         <port>{port}</port><low>{turn}</low><high>{}</high></service>",
        turn + 1 + number % 100
    )
}

fn services(options: &Options, turn: usize) -> String {
    (0..options.entries).map(|number| service(options, number, turn)).collect()
}

/// Returns all data that `fill-services` creates.
fn everything(options: &Options) -> String {
    let mut all = String::new();
    for number in 0..servers(options) {
        write!(all, "<server><name>s{number:07}</name></server>").expect("a string");
    }
    for number in 0..options.reps {
        write!(all, "<server><name>{}</name></server>", spare(number)).expect("a string");
    }
    all.push_str(&services(options, 0));
    all
}

/// Returns the name of an unused server. These names are greater than those of all other servers.
fn spare(number: usize) -> String {
    format!("x{number:07}")
}

fn edit(target: &str, what: &str) -> String {
    edit_config(target, &format!("<services xmlns=\"{NS}\">{what}</services>"))
}

fn delete_server(name: &str) -> String {
    let delete = "xmlns:nc=\"urn:ietf:params:xml:ns:netconf:base:1.0\" nc:operation=\"delete\"";
    edit("running", &format!("<server {delete}><name>{name}</name></server>"))
}

pub(crate) fn fill(options: &Options) -> Numbers {
    let operation = edit("running", &everything(options));
    let mut session = Session::open(options);
    let began = Instant::now();
    session.ok(&operation);
    vec![("bytes", operation.len() as f64), ("total_ms", milliseconds(began))]
}

/// Prints the same data as a document for another program.
pub(crate) fn print(options: &Options) {
    println!("<services xmlns=\"{NS}\">{}</services>", everything(options));
}

/// Measures an edit of the candidate together with its commit.
fn commits(options: &Options, what: impl Fn(usize) -> String) -> Numbers {
    let mut session = Session::open(options);
    timed(options.reps, |rep| {
        session.ok(&edit("candidate", &what(rep)));
        session.ok("<commit/>");
    })
}

/// Changes all values of a service.
pub(crate) fn change(options: &Options) -> Numbers {
    commits(options, |rep| service(options, spread(options.entries, rep), options.from + rep))
}

/// Adds a new service.
pub(crate) fn add(options: &Options) -> Numbers {
    commits(options, |rep| service(options, options.entries + options.from + rep, 0))
}

/// Deletes an unused server. The server is created again before the next deletion.
pub(crate) fn remove(options: &Options) -> Numbers {
    let mut session = Session::open(options);
    timed_by(options.reps, |rep| {
        let began = Instant::now();
        session.ok(&delete_server(&spare(rep)));
        let took = milliseconds(began);
        session.ok(&edit("running", &format!("<server><name>{}</name></server>", spare(rep))));
        took
    })
}

/// Tries to delete a server in use. The server must refuse this (RFC 7950, 15.5).
pub(crate) fn remove_referred(options: &Options) -> Numbers {
    let mut session = Session::open(options);
    timed(options.reps, |rep| {
        session.rpc(&delete_server(&format!("s{:07}", spread(servers(options), rep))));
        let refused = session.reply_contains(">data-missing<")
            && session.reply_contains(">instance-required<");
        assert!(refused, "{}", session.reply_text());
    })
}

/// Validates a candidate in which all services are changed.
pub(crate) fn validate(options: &Options) -> Numbers {
    let mut session = Session::open(options);
    let numbers = timed_by(options.reps, |rep| {
        session.ok(&edit("candidate", &services(options, options.from + rep)));
        let began = Instant::now();
        session.ok("<validate><source><candidate/></source></validate>");
        milliseconds(began)
    });
    session.ok("<discard-changes/>");
    numbers
}
