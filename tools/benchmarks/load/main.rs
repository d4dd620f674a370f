//! Loads a server and measures it: a NETCONF server with the module `bench-routes`, or etcd for
//! comparison.
//!
//! `tools/bench` runs this program. Its own work is small, so that the work of the server dominates
//! the results. It does not parse XML, but only searches replies for `<ok/>` and `<rpc-error>`. It
//! implements only the part of gRPC that a put needs.
//!
//! `load (--unix PATH | --exec COMMAND | --etcd ADDRESS:PORT)… [--wait] TASK [--entries N] [--reps
//! N] [--sessions N]
//! [--seconds N] [--port N] [--bytes N] [--from N] [--timeout-ms N] [--pids N,N…]`
//!
//! The output is one JSON object. Times are in milliseconds, and sizes in bytes. Runs with
//! different values of `--from` make different changes.
//!
//! | task | what it does |
//! |---|---|
//! | `fill-running`, `fill-candidate` | creates N entries in one edit-config |
//! | `get`, `get-some`, `get-xpath` | reads one entry by its key, some of its leafs, or the entry
//! by an XPath filter |
//! | `all` | reads the whole list |
//! | `edit` | changes one entry of running |
//! | `commit` | changes one entry of the candidate, and commits |
//! | `connect` | opens and closes a session |
//! | `read`, `write` | counts operations per second in some sessions, and the processor time that
//! the processes `--pids` need for them |
//! | `clear` | deletes all entries |
//! | `floor` | measures the machine itself |
//! | `alone` | receives replies of N bytes from an SSH server without NETCONF, which it starts on
//! port N |
//! | `trace` | see `trace.rs` |
//! | `beside` | measures small reads and new sessions while other sessions have costly filters |
//! | `fill-services`, `change-service`, `add-service`, `remove-server`, `remove-referred`,
//! `validate` | use the module `bench-rules`, see `services.rs` |
//! | `print-services` | prints the data of `fill-services` as a document |
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::string_slice,
    clippy::as_conversions,
    clippy::print_stdout,
    clippy::disallowed_methods,
    reason = "a tool may panic, and measures real time"
)]

mod beside;
mod etcd;
mod floor;
mod russh_alone;
mod services;
mod session;
mod tasks;
mod throughput;
mod times;
mod trace;

use std::io;
use std::time::Duration;

/// The options of the command line.
struct Options {
    /// The servers. Only `trace` accepts more than one.
    targets: Vec<Target>,
    /// Tries to connect until a server listens.
    wait: bool,
    task: String,
    entries: usize,
    reps: usize,
    sessions: usize,
    seconds: f64,
    port: u16,
    bytes: usize,
    /// The number of the first change.
    from: usize,
    /// The time limit for an answer, if there is one.
    timeout: Option<Duration>,
    /// The processes whose processor time is measured.
    pids: Vec<u32>,
}

enum Target {
    Unix(String),
    Exec(String),
    Etcd(String),
}

fn main() {
    let options = options();
    let result = match options.task.as_str() {
        "fill-running" => tasks::fill(&options, "running"),
        "fill-candidate" => tasks::fill(&options, "candidate"),
        "get" => tasks::get(&options, session::get_one),
        "get-some" => tasks::get(&options, session::get_some),
        "get-xpath" => tasks::get(&options, session::get_by_xpath),
        "all" => tasks::all(&options),
        "edit" => tasks::edit_one(&options),
        "commit" => tasks::commit_one(&options),
        "connect" => tasks::connect(&options),
        "read" => throughput::throughput(&options, Client::read),
        "beside" => beside::beside(&options),
        "write" => throughput::throughput(&options, Client::write),
        "clear" => tasks::clear(&options),
        "floor" => floor::floor(&options),
        "alone" => tasks::alone(&options),
        "trace" => return trace::trace(&options),
        "fill-services" => services::fill(&options),
        "change-service" => services::change(&options),
        "add-service" => services::add(&options),
        "remove-server" => services::remove(&options),
        "remove-referred" => services::remove_referred(&options),
        "validate" => services::validate(&options),
        "print-services" => return services::print(&options),
        other => panic!("unknown task {other}"),
    };
    let fields: Vec<String> =
        result.iter().map(|(name, value)| format!("\"{name}\": {value:.4}")).collect();
    println!("{{{}}}", fields.join(", "));
}

fn options() -> Options {
    let mut options = Options {
        targets: Vec::new(),
        wait: false,
        task: String::new(),
        entries: 1000,
        reps: 100,
        sessions: 1,
        seconds: 3.0,
        port: 0,
        bytes: 0,
        from: 0,
        timeout: None,
        pids: Vec::new(),
    };
    let mut arguments = std::env::args().skip(1);
    while let Some(argument) = arguments.next() {
        let mut value = || arguments.next().unwrap_or_else(|| panic!("{argument} needs a value"));
        match argument.as_str() {
            "--unix" => options.targets.push(Target::Unix(value())),
            "--exec" => options.targets.push(Target::Exec(value())),
            "--etcd" => options.targets.push(Target::Etcd(value())),
            "--wait" => options.wait = true,
            "--entries" => options.entries = value().parse().expect("a number"),
            "--reps" => options.reps = value().parse().expect("a number"),
            "--sessions" => options.sessions = value().parse().expect("a number"),
            "--seconds" => options.seconds = value().parse().expect("a number"),
            "--port" => options.port = value().parse().expect("a port"),
            "--bytes" => options.bytes = value().parse().expect("a number"),
            "--from" => options.from = value().parse().expect("a number"),
            "--timeout-ms" => {
                options.timeout = Some(Duration::from_millis(value().parse().expect("a number")));
            }
            "--pids" => {
                options.pids =
                    value().split(',').map(|pid| pid.parse().expect("a process")).collect();
            }
            task => options.task = task.to_owned(),
        }
    }
    options
}

impl Options {
    fn target(&self) -> &Target {
        self.targets.first().expect("--unix, --exec or --etcd is required")
    }
}

/// A connection to a server that stores entries.
enum Client {
    Netconf(session::Session),
    Etcd(etcd::Connection),
}

impl Client {
    /// Connects to a server.
    ///
    /// # Errors
    /// If the server does not answer within the timeout.
    fn open(target: &Target, options: &Options) -> io::Result<Self> {
        Ok(match target {
            Target::Etcd(address) => Self::Etcd(etcd::Connection::open(address, options.timeout)?),
            Target::Unix(_) | Target::Exec(_) => {
                Self::Netconf(session::Session::try_open(target, options.wait, options.timeout)?)
            }
        })
    }

    /// Reads an entry. Returns false if the reply does not contain it.
    ///
    /// # Errors
    /// See `write`.
    fn read(&mut self, number: usize, _metric: usize) -> io::Result<bool> {
        match self {
            Self::Netconf(session) => {
                session.try_rpc(&session::get_one(number))?;
                Ok(session.reply_contains("<id>"))
            }
            Self::Etcd(_) => panic!("reads from etcd are not implemented"),
        }
    }

    /// Writes an entry. Returns false if the server refused the write.
    ///
    /// # Errors
    /// If the connection cannot be used any more, for example after a timeout. Then the outcome is
    /// unknown.
    fn write(&mut self, number: usize, metric: usize) -> io::Result<bool> {
        let entry = session::entry(number, metric);
        match self {
            Self::Netconf(session) => {
                session.try_rpc(&session::edit("running", &entry))?;
                Ok(session.reply_contains("ok/>"))
            }
            Self::Etcd(connection) => connection.put(&format!("route/{number:07}"), &entry),
        }
    }

    fn close(self) {
        if let Self::Netconf(session) = self {
            session.close();
        }
    }
}
