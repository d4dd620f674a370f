//! Requests to the kernel, and its events (rtnetlink(7)).

use netlink_packet_core::{
    Emitable, EncodeError, NLM_F_DUMP, NLM_F_DUMP_INTR, NLM_F_REQUEST, NetlinkBuffer,
    NetlinkMessage, NlaBuffer, NlasIterator,
};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};
use netlink_sys::Socket;
use nix::libc::{EINVAL, ENOBUFS, MSG_DONTWAIT, NETLINK_ROUTE};
use std::io;
use std::net::IpAddr;

/// The protocol number that marks our addresses, neighbours and routes. The kernel stores it with each of them, so
/// no crash can leave one of them without an owner.
pub(crate) const OWN_PROTOCOL: u8 = 113;

/// The kernel fills at most 32 KiB at once, unless a single message is longer.
const DATAGRAM_BYTES: usize = 64 << 10;
/// The errors of this many requests fit into the receive buffer.
const BATCH_LEN: usize = 64;
const DUMP_ATTEMPTS: usize = 8;
/// The attributes of an error follow its code and the header of the request.
const ERROR_HEADER_BYTES: usize = 20;
const NLMSG_ERROR: u16 = 2;
const NLMSG_DONE: u16 = 3;
const NLMSGERR_ATTR_MSG: u16 = 1;

/// A netlink socket, either for requests or for events.
pub(crate) struct Netlink {
    pub(crate) socket: Socket,
    /// The events that our own requests cause have this number.
    pub(crate) port: u32,
    received: Vec<u8>,
}

/// A message of the kernel.
pub(crate) type Packet<'a> = NetlinkBuffer<&'a [u8]>;

/// A request with its flags.
pub(crate) type Request = (RouteNetlinkMessage, u16);

/// The reason why the kernel has rejected a request.
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
pub(crate) struct KernelError {
    pub(crate) errno: i32,
    reason: String,
}

impl Netlink {
    /// Opens a socket that gets the events of these groups.
    pub(crate) fn open(groups: &[u32]) -> io::Result<Self> {
        let socket = Socket::new(NETLINK_ROUTE)?;
        let port = socket.bind_auto()?.port_number();
        socket.set_cap_ack(true)?;
        socket.set_ext_ack(true)?;
        socket.set_netlink_strict_chk(true)?;
        groups.iter().try_for_each(|group| socket.add_membership(*group))?;
        Ok(Self { socket, port, received: vec![0; DATAGRAM_BYTES] })
    }

    /// Carries out requests in their order. Returns the labels of those that have failed.
    pub(crate) fn change<T>(
        &mut self,
        requests: impl IntoIterator<Item = (T, Request)>,
    ) -> io::Result<Vec<(T, KernelError)>> {
        let (mut requests, mut failed) = (requests.into_iter().peekable(), Vec::new());
        while requests.peek().is_some() {
            let (mut bytes, mut labels) = (Vec::new(), Vec::new());
            for (sequence, (label, request)) in (0..).zip(requests.by_ref().take(BATCH_LEN)) {
                if let Err(error) = encode(&mut bytes, sequence, request) {
                    failed.push((label, KernelError { errno: EINVAL, reason: error.to_string() }));
                    labels.push(None);
                } else {
                    labels.push(Some(label));
                }
            }
            if bytes.is_empty() {
                continue;
            }

            // The kernel carries them out during this call.
            self.socket.send(&bytes, 0)?;
            let is_complete = self.drain(|packet| {
                let label = usize::try_from(packet.sequence_number())
                    .ok()
                    .and_then(|at| labels.get_mut(at)?.take());
                failed.extend(label.zip(error_in(packet)));
            })?;
            if !is_complete {
                return Err(io::Error::from_raw_os_error(ENOBUFS));
            }
        }
        Ok(failed)
    }

    /// Carries out one request.
    pub(crate) fn change_one(&mut self, request: Request) -> anyhow::Result<()> {
        match self.change([((), request)])?.pop() {
            Some(((), error)) => Err(error.into()),
            None => Ok(()),
        }
    }

    /// Returns one object, or `None` if the kernel does not have it.
    pub(crate) fn get<T>(
        &mut self,
        request: RouteNetlinkMessage,
        parse: impl Fn(&[u8]) -> Option<T>,
    ) -> io::Result<Option<T>> {
        let mut found = None;
        self.send((request, 0))?;
        self.drain(|packet| {
            found = error_in(packet).is_none().then(|| parse(packet.payload())).flatten()
        })?;
        Ok(found)
    }

    /// Returns all objects of a kind. If they keep changing meanwhile, the last attempt counts: events follow.
    pub(crate) fn dump<T>(
        &mut self,
        request: &RouteNetlinkMessage,
        parse: impl Fn(&[u8]) -> Option<T>,
    ) -> io::Result<Vec<T>> {
        let mut found = Vec::new();
        for _ in 0..DUMP_ATTEMPTS {
            found.clear();
            self.send((request.clone(), NLM_F_DUMP))?;
            let (mut is_done, mut has_changed, mut error) = (false, false, None);
            while !is_done {
                self.receive(0, &mut |packet| {
                    has_changed |= packet.flags() & NLM_F_DUMP_INTR != 0;
                    match packet.message_type() {
                        NLMSG_DONE | NLMSG_ERROR => (is_done, error) = (true, error_in(packet)),
                        _ => found.extend(parse(packet.payload())),
                    }
                })?;
            }
            match error {
                Some(error) => return Err(io::Error::other(error)),
                None if has_changed => {}
                None => break,
            }
        }
        Ok(found)
    }

    /// Visits the messages that have arrived. Returns false if some were lost.
    pub(crate) fn drain(&mut self, mut visit: impl FnMut(&Packet<'_>)) -> io::Result<bool> {
        let mut is_complete = true;
        loop {
            match self.receive(MSG_DONTWAIT, &mut visit) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(is_complete),
                Err(error) if error.raw_os_error() == Some(ENOBUFS) => is_complete = false,
                received => received?,
            }
        }
    }

    fn send(&self, request: Request) -> io::Result<()> {
        let mut bytes = Vec::new();
        encode(&mut bytes, 0, request).map_err(io::Error::other)?;
        self.socket.send(&bytes, 0).map(drop)
    }

    fn receive(&mut self, flags: i32, visit: &mut dyn FnMut(&Packet<'_>)) -> io::Result<()> {
        let len = self.socket.recv(&mut self.received, flags)?;
        let mut rest = self.received.get(..len).unwrap_or_default();
        while let Ok(packet) = NetlinkBuffer::new(rest) {
            visit(&packet);
            rest = usize::try_from(packet.length())
                .ok()
                .and_then(|len| rest.get(len.next_multiple_of(4)..))
                .unwrap_or_default();
        }
        Ok(())
    }
}

/// Returns the family of an address.
pub(crate) fn family_of(ip: IpAddr) -> AddressFamily {
    if ip.is_ipv4() { AddressFamily::Inet } else { AddressFamily::Inet6 }
}

/// Returns the attributes in these bytes, or none if one of them is cut.
pub(crate) fn attributes_in(bytes: &[u8]) -> impl Iterator<Item = NlaBuffer<'_>> {
    NlasIterator::new(bytes).into_iter().flatten()
}

/// Returns the value of the attribute of this kind.
pub(crate) fn bytes_in(attributes: &[u8], kind: u16) -> Option<Vec<u8>> {
    let found = attributes_in(attributes).find(|found| found.kind_bare() == kind)?;
    Some(found.value().to_vec())
}

/// Returns the text in the attribute of this kind.
pub(crate) fn text_in(attributes: &[u8], kind: u16) -> Option<String> {
    let found = attributes_in(attributes).find(|it| it.kind_bare() == kind)?;
    Some(String::from_utf8_lossy(found.value()).trim_end_matches('\0').to_owned())
}

fn encode(out: &mut Vec<u8>, sequence: u32, (message, flags): Request) -> Result<(), EncodeError> {
    let mut message = NetlinkMessage::from(message);
    message.header.flags = NLM_F_REQUEST | flags;
    message.header.sequence_number = sequence;
    message.emit(out)
}

fn error_in(packet: &Packet<'_>) -> Option<KernelError> {
    let payload = (packet.message_type() == NLMSG_ERROR).then(|| packet.payload())?;
    let errno = -i32::from_ne_bytes(*payload.first_chunk()?);
    let reason = text_in(payload.get(ERROR_HEADER_BYTES..)?, NLMSGERR_ATTR_MSG);
    Some(KernelError {
        errno,
        reason: reason.unwrap_or_else(|| io::Error::from_raw_os_error(errno).to_string()),
    })
}
