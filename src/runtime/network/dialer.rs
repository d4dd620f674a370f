//! Opens all outgoing TCP connections. Each address of a name gets its attempt, with staggered starts
//! (RFC 8305), and the time of the lookup counts against none of them.

use super::dns::{Lookup, with_zone_advice};
use crate::limits::{ADDRESSES_MAX, NEXT_ADDRESS_MS};
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{sleep, timeout};

/// The options for an outgoing connection.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Dialer<'a> {
    pub(crate) lookup: Lookup,
    /// The time that each address has to accept the connection.
    pub(crate) connect_timeout: Duration,
    /// The network device or VRF to use, whatever the routes say.
    pub(crate) device: Option<&'a str>,
}

enum Failure<E> {
    Connection(SocketAddr, io::Error),
    Handshake(E),
}

type Attempt<'a, T, E> = Pin<Box<dyn Future<Output = Result<T, Failure<E>>> + Send + 'a>>;

impl Dialer<'_> {
    /// Connects to the first address of `HOST:PORT` that accepts.
    ///
    /// # Errors
    /// If the lookup fails, or all addresses do. The text says which.
    pub(crate) async fn connect(self, name: &str) -> io::Result<TcpStream> {
        self.open(name, |stream| std::future::ready(Ok(stream))).await
    }

    /// Connects to the first address on which `handshake` succeeds. The handshake must limit its
    /// own time. A handshake error takes precedence over connection errors.
    pub(crate) async fn open<T, E, F>(
        self,
        name: &str,
        handshake: impl Fn(TcpStream) -> F + Sync,
    ) -> Result<T, E>
    where
        E: From<io::Error> + Send,
        F: Future<Output = Result<T, E>> + Send,
    {
        let addresses = interleaved(self.lookup.addresses(name).await?);
        let handshake = &handshake;
        let attempt = |address: &SocketAddr| -> Attempt<'_, T, E> {
            let address = *address;
            Box::pin(async move {
                let stream = self.connect_to(address).await;
                let stream = stream.map_err(|error| Failure::Connection(address, error))?;
                handshake(stream).await.map_err(Failure::Handshake)
            })
        };

        let attempts = Vec::from_iter(addresses.iter().map(attempt));
        race(attempts).await.map_err(|failures| combine_failures(name, failures))
    }

    async fn connect_to(self, address: SocketAddr) -> io::Result<TcpStream> {
        let connecting = socket(address, self.device)?.connect(address);
        timeout(self.connect_timeout, connecting)
            .await
            .map_err(|_elapsed| timeout_error("the TCP connection"))?
            .map_err(|error| with_zone_advice(error, address))
    }
}

/// Returns the error for a step of a connection that has run out of time.
pub(crate) fn timeout_error(step: &str) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, format!("{step} got no answer in time"))
}

/// Returns a socket for the family of `address`.
///
/// # Errors
/// If the machine lacks that family or the device.
pub(crate) fn socket(address: SocketAddr, device: Option<&str>) -> io::Result<TcpSocket> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    if let Some(name) = device {
        socket.bind_device(Some(name.as_bytes())).map_err(|error| {
            io::Error::new(error.kind(), format!("cannot use the device {name}: {error}"))
        })?;
    }
    Ok(socket)
}

/// Alternates between IPv4 and IPv6, so that a filtered family costs a single delay.
fn interleaved(addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let prefers_ipv4 = addresses.first().is_some_and(SocketAddr::is_ipv4);
    let (preferred, others): (Vec<_>, Vec<_>) =
        addresses.into_iter().partition(|address| address.is_ipv4() == prefers_ipv4);

    let mut others = others.into_iter();
    let mut ordered = Vec::new();
    for address in preferred {
        ordered.push(address);
        ordered.extend(others.next());
    }
    ordered.extend(others);
    ordered.truncate(ADDRESSES_MAX);
    ordered
}

/// Starts each attempt when one before it has failed, or after a delay. Returns the first success,
/// or all failures in the order of the attempts.
async fn race<T, E>(mut attempts: Vec<Attempt<'_, T, E>>) -> Result<T, Vec<Failure<E>>> {
    let delay = || Box::pin(sleep(Duration::from_millis(NEXT_ADDRESS_MS)));
    let mut failures = Vec::from_iter(attempts.iter().map(|_| None));
    let mut started = 1;
    let mut next_start = delay();

    poll_fn(|context| {
        loop {
            let mut has_failed = false;
            let running = attempts.iter_mut().zip(&mut failures).take(started);
            for (attempt, failure) in running.filter(|(_, failure)| failure.is_none()) {
                match attempt.as_mut().poll(context) {
                    Poll::Ready(Ok(opened)) => return Poll::Ready(Ok(opened)),
                    Poll::Ready(Err(error)) => (*failure, has_failed) = (Some(error), true),
                    Poll::Pending => {}
                }
            }

            if failures.iter().all(Option::is_some) {
                return Poll::Ready(Err(failures.drain(..).flatten().collect()));
            }
            if started >= attempts.len()
                || !has_failed && next_start.as_mut().poll(context).is_pending()
            {
                return Poll::Pending;
            }
            started += 1;
            next_start = delay();
        }
    })
    .await
}

fn combine_failures<E: From<io::Error>>(name: &str, failures: Vec<Failure<E>>) -> E {
    let mut errors = Vec::new();
    for failure in failures {
        match failure {
            Failure::Handshake(error) => return error,
            Failure::Connection(address, error) => errors.push((address, error)),
        }
    }
    connection_error(name, errors).into()
}

fn connection_error(name: &str, mut errors: Vec<(SocketAddr, io::Error)>) -> io::Error {
    let is_numeric = name.starts_with('[') || name.parse::<SocketAddr>().is_ok();
    if is_numeric && let Some((_, error)) = errors.pop() {
        return error;
    }

    // Name servers rotate the addresses, and callers log only a text that has changed.
    errors.sort_by_key(|(address, _)| *address);
    let reasons = Vec::from_iter(errors.iter().map(|(address, why)| format!("{address}: {why}")));
    io::Error::other(format!("no address of the name takes the connection: {}", reasons.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::{Attempt, Duration, Failure, NEXT_ADDRESS_MS, interleaved, race, sleep};
    use tokio::time::Instant;

    /// Each attempt ends after so many milliseconds, with success or not. Returns the winner and the time.
    async fn check(attempts: &[(u64, bool)]) -> (Option<usize>, u64) {
        let attempt = |(index, &(ms, succeeds)): (usize, &(u64, bool))| -> Attempt<'_, usize, ()> {
            Box::pin(async move {
                sleep(Duration::from_millis(ms)).await;
                if succeeds { Ok(index) } else { Err(Failure::Handshake(())) }
            })
        };

        let began = Instant::now();
        let winner = race(attempts.iter().enumerate().map(attempt).collect()).await.ok();
        (winner, began.elapsed().as_millis().try_into().unwrap())
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_address_costs_one_delay_and_a_refusing_one_none() {
        assert_eq!(check(&[(3000, false), (10, true)]).await, (Some(1), NEXT_ADDRESS_MS + 10));
        assert_eq!(check(&[(5, false), (10, true)]).await, (Some(1), 15));
        assert_eq!(check(&[(900, true), (3000, false)]).await, (Some(0), 900));
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_address_has_as_much_time_as_the_first() {
        assert_eq!(check(&[(3000, false); 3]).await, (None, 2 * NEXT_ADDRESS_MS + 3000));
        assert_eq!(check(&[]).await, (None, 0));
    }

    #[test]
    fn address_families_alternate() {
        let parse = |all: &str| Vec::from_iter(all.split(' ').map(|it| it.parse().unwrap()));
        assert_eq!(
            interleaved(parse("[::1]:1 [::2]:1 [::3]:1 192.0.2.1:1")),
            parse("[::1]:1 192.0.2.1:1 [::2]:1 [::3]:1")
        );
    }
}
