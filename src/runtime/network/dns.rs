//! Resolves `HOST:PORT`, and caches the last answer for each name.
//!
//! Nothing can interrupt the resolver of the system. So each lookup has a thread that nobody joins,
//! and all concurrent callers for the same name share its answer.

use crate::limits::{LOOKUP_HEAD_START_MS, LOOKUP_S, NAMES_MAX};
use crate::runtime::lock;
use quorate_model::base::ipv6_zones::split_zone;
use rustix::net::{AddressFamily, SocketFlags, SocketType, netdevice, socket_with};
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::Mutex;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

/// Says whether a caller accepts a cached answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lookup {
    /// Wait for the name server.
    Fresh,
    /// Use the cached answer while the name server is slow. This suits callers that try again, and
    /// that notice a wrong machine.
    Recent,
}

type Answer = Result<Vec<SocketAddr>, (io::ErrorKind, String)>;
type Resolver = fn(&str) -> io::Result<Vec<SocketAddr>>;

struct CachedName {
    name: String,
    last_answer: watch::Sender<Option<Answer>>,
    is_pending: bool,
}

/// The oldest name is the first.
static NAMES: Mutex<Vec<CachedName>> = Mutex::new(Vec::new());

impl Lookup {
    /// Returns the addresses of `HOST:PORT`, in the order that the system prefers.
    ///
    /// # Errors
    /// If the name is unknown, or no name server answers.
    pub(crate) async fn addresses(self, name: &str) -> io::Result<Vec<SocketAddr>> {
        if let Some(address) = numeric_address(name)? {
            return Ok(vec![address]);
        }

        let resolver: Resolver = |name| Ok(name.to_socket_addrs()?.collect());
        self.resolve(name, resolver).await.map_err(|(kind, reason)| {
            io::Error::new(kind, format!("the lookup of the name has failed: {reason}"))
        })
    }

    async fn resolve(self, name: &str, resolver: Resolver) -> Answer {
        let mut answers = start_lookup(name, resolver).map_err(|it| (it.kind(), it.to_string()))?;
        let may_use_cached = self == Self::Recent && answers.borrow().is_some();
        let time_limit = match may_use_cached {
            true => Duration::from_millis(LOOKUP_HEAD_START_MS),
            false => Duration::from_secs(LOOKUP_S),
        };

        let is_answered = timeout(time_limit, answers.changed()).await.is_ok();
        let answer = answers.borrow().clone().filter(|_| is_answered || may_use_cached);
        answer.unwrap_or_else(|| {
            Err((io::ErrorKind::Other, format!("no name server has answered in {LOOKUP_S} s")))
        })
    }
}

/// Parses `ADDRESS:PORT`, also with the name of an interface. Returns `None` for other texts.
///
/// # Errors
/// If the machine does not have that interface now.
pub(crate) fn numeric_address(text: &str) -> io::Result<Option<SocketAddr>> {
    let Some((mut address, interface)) = split_zone(text) else { return Ok(text.parse().ok()) };

    let socket = socket_with(AddressFamily::INET6, SocketType::DGRAM, SocketFlags::CLOEXEC, None)?;
    let index = netdevice::name_to_index(socket, interface).map_err(|error| {
        io::Error::new(error.kind(), format!("this machine has no network interface {interface}"))
    })?;
    address.set_scope_id(index);
    Ok(Some(address.into()))
}

/// Explains the error that the kernel has for a link-local address without an interface.
pub(crate) fn with_zone_advice(error: io::Error, address: SocketAddr) -> io::Error {
    let lacks_zone = matches!(address, SocketAddr::V6(it) if it.ip().is_unicast_link_local() && it.scope_id() == 0);
    if lacks_zone && error.kind() == io::ErrorKind::InvalidInput {
        let advice =
            format!("a link-local address needs its interface, such as [{}%eth0]", address.ip());
        return io::Error::new(error.kind(), advice);
    }
    error
}

/// Starts a lookup, unless one is pending. The receiver is notified of its end.
fn start_lookup(name: &str, resolver: Resolver) -> io::Result<watch::Receiver<Option<Answer>>> {
    let mut names = lock(&NAMES);
    let cached = names.iter().position(|cached| cached.name == name);
    let mut cached = match cached {
        Some(index) => names.remove(index),
        None => new_name(&mut names, name)?,
    };
    let answers = cached.last_answer.subscribe();

    if !cached.is_pending {
        let name = name.to_owned();
        let thread = std::thread::Builder::new().name("lookup".to_owned());
        thread.spawn(move || store_answer(&name, resolver(&name)))?;
        cached.is_pending = true;
    }

    names.push(cached);
    Ok(answers)
}

fn new_name(names: &mut Vec<CachedName>, name: &str) -> io::Result<CachedName> {
    if names.len() >= NAMES_MAX {
        let idle = names.iter().position(|cached| !cached.is_pending);
        names.remove(idle.ok_or_else(|| io::Error::other("too many lookups are under way"))?);
    }

    Ok(CachedName {
        name: name.to_owned(),
        last_answer: watch::Sender::new(None),
        is_pending: false,
    })
}

fn store_answer(name: &str, found: io::Result<Vec<SocketAddr>>) {
    let answer = found.map_err(|error| {
        let text = error.to_string();
        let reason = text.trim_start_matches("failed to lookup address information: ");
        (error.kind(), reason.to_owned())
    });

    if let Some(cached) = lock(&NAMES).iter_mut().find(|cached| cached.name == name) {
        cached.is_pending = false;
        cached.last_answer.send_replace(Some(answer));
    }
}

#[cfg(test)]
mod tests {
    use super::{Lookup, Mutex, SocketAddr, io, numeric_address};
    use std::sync::atomic::{AtomicU16, Ordering};

    static CALLS: AtomicU16 = AtomicU16::new(0);
    /// The name server is silent while a test holds it.
    static SERVER: Mutex<()> = Mutex::new(());

    fn address(port: u16) -> Vec<SocketAddr> {
        vec![SocketAddr::from(([192, 0, 2, 1], port))]
    }

    fn resolver(_name: &str) -> io::Result<Vec<SocketAddr>> {
        let _answers = SERVER.lock().unwrap();
        Ok(address(CALLS.fetch_add(1, Ordering::SeqCst) + 1))
    }

    #[tokio::test]
    #[expect(clippy::await_holding_lock, reason = "the lock stands for a silent name server")]
    async fn silent_name_server_gets_one_query_and_delays_no_cached_name() {
        assert_eq!(Lookup::Recent.resolve("a:1", resolver).await, Ok(address(1)));

        let silence = SERVER.lock().unwrap();
        for _ in 0..3 {
            assert_eq!(Lookup::Recent.resolve("a:1", resolver).await, Ok(address(1)));
        }

        let (fresh, ()) =
            tokio::join!(biased; Lookup::Fresh.resolve("a:1", resolver), async { drop(silence) });
        assert_eq!(fresh, Ok(address(2)));
        assert_eq!(CALLS.load(Ordering::SeqCst), 2);
    }

    #[test]
    fn an_address_can_name_its_interface() {
        assert_eq!(numeric_address("a.example.net:830").unwrap(), None);
        if !crate::runtime::host::has_dual_stack() {
            return;
        }

        assert_eq!(numeric_address("[fe80::a%lo]:830").unwrap(), "[fe80::a%1]:830".parse().ok());
        let error = numeric_address("[fe80::a%absent7]:830").unwrap_err();
        assert_eq!(error.to_string(), "this machine has no network interface absent7");
    }
}
