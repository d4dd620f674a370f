//! Sends bytes to a server and receives them, with a deadline for every wait.

use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, TryRecvError, channel};
use std::time::Duration;

/// The time that a test waits for anything before it fails.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(120);

/// A connection to a server.
pub(crate) struct Wire {
    out: Option<Box<dyn Write + Send>>,
    incoming: Receiver<Vec<u8>>,
    /// Bytes that were received and not requested yet.
    buffer: Vec<u8>,
    closed: bool,
    child: Option<Child>,
    socket: Option<UnixStream>,
}

impl Wire {
    /// Connects to the Unix socket at `path`.
    pub(crate) fn unix(path: &Path) -> io::Result<Self> {
        let stream = UnixStream::connect(path)?;
        let mut wire = Self::reading(stream.try_clone()?, Box::new(stream.try_clone()?));
        wire.socket = Some(stream);
        Ok(wire)
    }

    /// Runs a command that speaks NETCONF on its standard input and output.
    pub(crate) fn command(command: &mut Command) -> io::Result<Self> {
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::inherit())
            .spawn()?;
        let input = child.stdin.take().expect("piped");
        let output = child.stdout.take().expect("piped");
        let mut wire = Self::reading(output, Box::new(input));
        wire.child = Some(child);
        Ok(wire)
    }

    /// Starts a thread that reads `input`.
    fn reading(mut input: impl Read + Send + 'static, out: Box<dyn Write + Send>) -> Self {
        let (sender, incoming) = channel();
        std::thread::spawn(move || {
            let mut block = vec![0; 1 << 16];
            while let Ok(count @ 1..) = input.read(&mut block) {
                if sender.send(block[..count].to_vec()).is_err() {
                    break;
                }
            }
        });
        Self::new(incoming, out)
    }

    /// Creates a connection. Its bytes come from `incoming` until the server closes the connection.
    pub(super) fn new(incoming: Receiver<Vec<u8>>, out: Box<dyn Write + Send>) -> Self {
        Self {
            out: Some(out),
            incoming,
            buffer: Vec::new(),
            closed: false,
            child: None,
            socket: None,
        }
    }

    /// Sends these bytes. If the server has closed the connection, the next read notices it.
    pub(crate) fn send(&mut self, bytes: &[u8]) {
        if let Some(out) = &mut self.out {
            let sent = out.write_all(bytes).and_then(|()| out.flush());
            if let Err(error) = sent {
                let closed = [io::ErrorKind::BrokenPipe, io::ErrorKind::ConnectionReset];
                assert!(closed.contains(&error.kind()), "{error}");
            }
        }
    }

    /// Closes the sending direction. The test can still read.
    pub(crate) fn end_of_input(&mut self) {
        self.out = None;
        if let Some(socket) = &self.socket {
            socket.shutdown(std::net::Shutdown::Write).expect("a connected socket");
        }
    }

    /// Reads up to and including `end`. Returns the bytes before `end`, or `None` if the server
    /// closed the connection first.
    pub(crate) fn until(&mut self, end: &[u8]) -> Option<Vec<u8>> {
        let mut from = 0;
        loop {
            if let Some(at) = find(&self.buffer[from..], end) {
                let rest = self.buffer.split_off(from + at + end.len());
                let mut found = std::mem::replace(&mut self.buffer, rest);
                found.truncate(from + at);
                return Some(found);
            }
            from = self.buffer.len().saturating_sub(end.len());
            if !self.more() {
                return None;
            }
        }
    }

    /// Reads exactly `count` bytes. Returns `None` if the server closed the connection first.
    pub(crate) fn exactly(&mut self, count: usize) -> Option<Vec<u8>> {
        while self.buffer.len() < count {
            if !self.more() {
                return None;
            }
        }
        let rest = self.buffer.split_off(count);
        Some(std::mem::replace(&mut self.buffer, rest))
    }

    /// Reads until the server closes the connection. Returns all remaining bytes.
    pub(crate) fn rest(&mut self) -> Vec<u8> {
        while self.more() {}
        std::mem::take(&mut self.buffer)
    }

    /// Waits until the server closes the connection. The server must not send anything before.
    #[track_caller]
    pub(crate) fn closes(&mut self) {
        let rest = self.rest();
        assert!(
            rest.is_empty(),
            "the server sent data before it closed the connection: {}",
            String::from_utf8_lossy(&rest)
        );
    }

    /// Returns whether the connection is open and all received bytes were read.
    pub(crate) fn is_silent(&mut self) -> bool {
        !self.is_closed() && self.buffer.is_empty()
    }

    /// Returns whether the server has closed the connection. Stores the bytes that have arrived,
    /// without waiting.
    pub(crate) fn is_closed(&mut self) -> bool {
        loop {
            match self.incoming.try_recv() {
                Ok(block) => self.buffer.extend(block),
                Err(error) => {
                    self.closed |= error == TryRecvError::Disconnected;
                    return self.closed;
                }
            }
        }
    }

    fn more(&mut self) -> bool {
        if self.closed {
            return false;
        }
        match self.incoming.recv_timeout(TIMEOUT) {
            Ok(block) => self.buffer.extend(block),
            Err(RecvTimeoutError::Disconnected) => self.closed = true,
            Err(RecvTimeoutError::Timeout) => {
                let seen = String::from_utf8_lossy(&self.buffer);
                let seen: String = seen.chars().take(2000).collect();
                panic!("nothing from the server for {TIMEOUT:?}; unread so far: {seen:?}");
            }
        }
        !self.closed
    }

    /// Closes the input of the command, waits until the command ends, and returns its exit code.
    pub(crate) fn exit_code(mut self) -> Option<i32> {
        self.end_of_input();
        let mut child = self.child.take().expect("a command");
        let status = super::eventually("the command ends", || child.try_wait().expect("a child"));
        status.code()
    }
}

impl Drop for Wire {
    fn drop(&mut self) {
        self.out = None;
        if let Some(socket) = &self.socket {
            // This ends the reading thread. An error means that the server has already closed the
            // connection.
            drop(socket.shutdown(std::net::Shutdown::Both));
        }
        if let Some(child) = &mut self.child {
            drop(child.kill());
            drop(child.wait());
        }
    }
}

fn find(haystack: &[u8], needle: &[u8]) -> Option<usize> {
    haystack.windows(needle.len()).position(|window| window == needle)
}
