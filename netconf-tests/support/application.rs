//! Agents with an application. Their processes run this test program again.

use quorate::{Agent, Alarm, Change, Configuration, Participant, Refusal, Registration};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The environment variable with the arguments of the agent.
const ARGUMENTS: &str = "APPLICATION_ARGUMENTS";
/// The environment variable with the directory whose files control the application.
const DIRECTORY: &str = "APPLICATION_DIRECTORY";

/// Returns the command that runs an agent with an application, for `Settings::runner`. `test` is
/// the name of a test that begins with `run_if_asked`.
pub(crate) fn runner(test: &str, directory: &Path) -> Vec<String> {
    let program = std::env::current_exe().expect("this program's path");
    let (program, directory) = (program.display(), directory.display());
    let script = format!(
        "{ARGUMENTS}=\"$*\" {DIRECTORY}='{directory}' exec '{program}' --exact '{test}' \
         --include-ignored --nocapture"
    );
    ["sh", "-c", &script, "sh"].map(str::to_owned).to_vec()
}

/// Returns the address on which the member listens if its application forwards the public address.
fn private_address(public: SocketAddr) -> SocketAddr {
    SocketAddr::new(public.ip(), public.port() + 5_000)
}

/// Returns the arguments of the agent and the directory, in a process that `runner` has started.
pub(crate) fn own_invocation() -> Option<(Vec<String>, PathBuf)> {
    let arguments = std::env::var(ARGUMENTS).ok()?;
    let directory = PathBuf::from(std::env::var_os(DIRECTORY).expect("a directory"));

    // The first two words are the program and `run`.
    Some((arguments.split_whitespace().skip(2).map(str::to_owned).collect(), directory))
}

/// Runs an agent with the application until it is asked to end. Returns false if this process was
/// not started for that.
pub(crate) fn run_if_asked() -> bool {
    let Some((mut arguments, directory)) = own_invocation() else { return false };
    let mut links = None;
    if directory.join("links").exists() {
        let at = arguments.iter().position(|word| word == "--peer").expect("a member") + 1;
        let public: SocketAddr = arguments[at].parse().expect("an address");
        arguments[at] = private_address(public).to_string();
        arguments.extend(["--advertise".to_owned(), public.to_string()]);
        links = Some(public);
    }
    let registration = Registration::new("application").deadline(Duration::from_secs(600));
    let arguments = arguments.into_iter().map(Into::into);
    let agent = Agent::from_arguments(arguments).expect("arguments");
    let mut application = Application { directory, links };
    if application.needed_entry().is_empty() {
        application.open_links();
    }
    let _status = agent.participant(registration, application).run().expect("an agent that ends");
    true
}

/// A participant that is controlled by files in its directory.
///
/// If there is a file `slow-start`, it starts only when there is a file `start`. If there is a file
/// `slow-prepare`, it agrees to a change only when there is a file `prepare`. If there is a file
/// `refuse`, it refuses all changes.
///
/// If there is a file `links` with the name of an entry of `bench-routes`, other members can reach
/// this member only when its configuration contains this entry.
struct Application {
    directory: PathBuf,
    /// The public address of the member, until the application listens there.
    links: Option<SocketAddr>,
}

impl Application {
    /// If there is a file `slow-WHAT`, creates the file `waits-WHAT`, and waits until the file
    /// `WHAT` exists.
    fn wait_for(&self, what: &str) {
        if !self.has(&format!("slow-{what}")) {
            return;
        }
        std::fs::write(self.directory.join(format!("waits-{what}")), "").expect("a file");
        while !self.has(what) {
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    fn needed_entry(&self) -> String {
        std::fs::read_to_string(self.directory.join("links")).unwrap_or_default()
    }

    fn set_up_links(&mut self, configuration: &Configuration) {
        let needed = self.needed_entry();
        let entry = format!("/bench-routes:routes/route[id='{needed}']/next-hop");
        if configuration.leaf(&entry).is_some() {
            self.open_links();
        }
    }

    /// Makes the public address of the member reachable.
    fn open_links(&mut self) {
        if let Some(public) = self.links.take() {
            let listener = TcpListener::bind(public).expect("the address of this member");
            std::thread::spawn(move || {
                for near in listener.incoming() {
                    let (near, far) =
                        (near.expect("a connection"), TcpStream::connect(private_address(public)));
                    if let Ok(far) = far {
                        carry(near, far);
                    }
                }
            });
        }
    }

    fn has(&self, file: &str) -> bool {
        self.directory.join(file).exists()
    }
}

impl Participant for Application {
    fn start(&mut self, configuration: &Configuration) {
        self.wait_for("start");
        self.set_up_links(configuration);
    }

    fn prepare(&mut self, _: &Change) -> Result<(), Refusal> {
        self.wait_for("prepare");
        if self.has("refuse") { Err(Refusal("not here".to_owned())) } else { Ok(()) }
    }

    fn commit(&mut self, change: &Change) -> Result<(), Alarm> {
        self.set_up_links(change.after());
        Ok(())
    }
}

/// Forwards bytes in both directions until one side closes the connection.
fn carry(near: TcpStream, far: TcpStream) {
    let directions =
        [(near.try_clone().expect("a socket"), far.try_clone().expect("a socket")), (far, near)];
    for (mut from, mut to) in directions {
        std::thread::spawn(move || {
            // Either side may end the connection.
            drop(std::io::copy(&mut from, &mut to));
            drop(from.shutdown(Shutdown::Both));
            drop(to.shutdown(Shutdown::Both));
        });
    }
}
