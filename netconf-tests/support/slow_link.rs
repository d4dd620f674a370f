//! Slow network connections: TCP connections whose bytes arrive with a delay.

use portable_atomic::AtomicU64;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// The way of the connections to one or several members.
#[derive(Clone, Default)]
pub(crate) struct Link(Arc<LinkState>);

#[derive(Default)]
struct LinkState {
    one_way_ms: AtomicU64,
    /// There is no limit if this is 0.
    bytes_per_second: AtomicU64,
    streams: Mutex<Vec<TcpStream>>,
}

impl Link {
    /// Sets the milliseconds that bytes take from one end to the other.
    pub(crate) fn delay(&self, one_way_ms: u64) {
        self.0.one_way_ms.store(one_way_ms, Ordering::Relaxed);
    }

    /// Limits the rate of each connection.
    pub(crate) fn limit(&self, bytes_per_second: u64) {
        self.0.bytes_per_second.store(bytes_per_second, Ordering::Relaxed);
    }

    /// Ends all connections, and loses the bytes on their way. New connections have no delay.
    pub(crate) fn reset(&self) {
        for stream in self.0.streams.lock().unwrap().drain(..) {
            stream.shutdown(Shutdown::Both).ok();
        }
        self.delay(0);
    }

    /// Returns when bytes arrive that are sent now. Waits as long as they occupy the link.
    fn carry(&self, bytes: usize) -> Instant {
        let ms = (bytes as u64 * 1000).checked_div(self.0.bytes_per_second.load(Ordering::Relaxed));
        std::thread::sleep(Duration::from_millis(ms.unwrap_or(0)));
        Instant::now() + Duration::from_millis(self.0.one_way_ms.load(Ordering::Relaxed))
    }
}

/// Accepts connections at one address and forwards them to another one, until the test process
/// ends.
pub(crate) fn forward(from: &str, to: &str, link: &Link) {
    let listener = TcpListener::bind(from).expect("an address of this test");
    let (to, link) = (to.to_owned(), link.clone());
    std::thread::spawn(move || {
        for near in listener.incoming().flatten() {
            // The member may not listen yet. Then the connection ends, as it would without a proxy.
            let Ok(far) = TcpStream::connect(&to) else { continue };
            for (source, target) in [(&near, &far), (&far, &near)] {
                target.set_nodelay(true).expect("a TCP connection");
                let source = source.try_clone().expect("a descriptor");
                let target = target.try_clone().expect("a descriptor");
                let (sender, receiver) = sync_channel(4096);
                let link = link.clone();
                link.0.streams.lock().unwrap().push(source.try_clone().expect("a descriptor"));
                std::thread::spawn(move || receive(source, &sender, &link));
                std::thread::spawn(move || send(target, &receiver));
            }
        }
    });
}

fn receive(mut source: TcpStream, queue: &SyncSender<(Instant, Vec<u8>)>, link: &Link) {
    let mut buffer = vec![0; 4 << 10];
    while let Ok(length @ 1..) = source.read(&mut buffer) {
        if queue.send((link.carry(length), buffer[..length].to_vec())).is_err() {
            break;
        }
    }
}

fn send(mut target: TcpStream, queue: &Receiver<(Instant, Vec<u8>)>) {
    for (due, bytes) in queue {
        std::thread::sleep(due.saturating_duration_since(Instant::now()));
        if target.write_all(&bytes).is_err() {
            break;
        }
    }
    // The other end may have closed the connection already.
    target.shutdown(Shutdown::Both).ok();
}
