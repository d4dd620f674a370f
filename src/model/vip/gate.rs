//! The nftables rules that mute a virtual address when its permit ends (PROTOCOL VA8).
//!
//! Each protocol has a table like this one:
//!
//! ```text
//! chain output:  ip saddr @guarded ip saddr != @permitted drop
//! chain renew:   iif != lo accept
//!                meta mark M update @guarded { ip saddr } update @permitted { ip saddr timeout T }
//! ```
//!
//! The last rule exists for each possible time. A frame on the loopback interface renews the
//! elements, because each change over netlink would write an audit record, and would make every
//! other reader of the ruleset begin again.

use super::packets::{attribute, checksum, gratuitous_arp, netlink_message};
use crate::base::limits::{ADDRESS_GONE_MS, ADDRESS_PERMIT_MS, GATE_GUARD_MS, GATE_STEP_MS};
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use netlink_packet_core::{NLA_F_NESTED, NLM_F_APPEND, NLM_F_CREATE, NLM_F_REQUEST};

const _: () = assert!(GATE_GUARD_MS > ADDRESS_PERMIT_MS + GATE_STEP_MS + ADDRESS_GONE_MS);
const _: () = assert!(ADDRESS_PERMIT_MS.is_multiple_of(GATE_STEP_MS));

/// The index of the loopback interface in every network namespace.
pub const LOOPBACK: u8 = 1;

const TABLE: &str = "quorate";
const OUTPUT: &str = "output";
const RENEW: &str = "renew";

/// The upper half of the marks. The lower half is a time in milliseconds.
const MARK_PREFIX: u32 = 0x7175_0000;

/// The chains run before connection tracking, and before the usual chains of a firewall.
const PRIORITY: i32 = -500;

// From linux/netfilter.h and linux/netfilter/nf_tables.h. The numbers of the
// attributes are in the last one, too: the comments name their enums.
const NFNL_MSG_BATCH_BEGIN: u16 = 16;
const NFNL_MSG_BATCH_END: u16 = 17;
const NFNL_SUBSYS_NFTABLES: u8 = 10;
const NFT_MSG_NEWTABLE: u8 = 0;
const NFT_MSG_NEWCHAIN: u8 = 3;
const NFT_MSG_NEWRULE: u8 = 6;
const NFT_MSG_DELRULE: u8 = 8;
const NFT_MSG_NEWSET: u8 = 9;
const NFT_MSG_GETSETELEM: u8 = 13;
const NFT_SET_TIMEOUT_AND_EVAL: u32 = 0x30;
const NFT_REG_VERDICT: u32 = 0;
const NFT_REG_1: u32 = 1;
const NFT_META_MARK: u32 = 3;
const NFT_META_IIF: u32 = 4;
const NFT_CMP_EQ: u32 = 0;
const NFT_CMP_NEQ: u32 = 1;
const NFT_PAYLOAD_NETWORK_HEADER: u32 = 1;
const NFT_LOOKUP_F_INV: u32 = 1;
const NFT_DYNSET_OP_UPDATE: u32 = 1;
const NF_DROP: u32 = 0;
const NF_ACCEPT: u32 = 1;

/// `NF_INET_PRE_ROUTING` and `NF_ARP_IN`.
const FIRST_HOOK: u32 = 0;

const NO_NEXT_HEADER: u8 = 59;

/// The gate of one address in one protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Gate {
    Arp(Ipv4Addr),
    Ipv4(Ipv4Addr),
    /// Includes neighbour discovery, whose advertisements have the address as their source.
    Ipv6(Ipv6Addr),
}

/// A set of addresses whose elements expire.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GateSet {
    /// The addresses to which the gate applies. So a table that is left behind blocks nothing.
    Guarded,
    Permitted,
}

/// The numbers in which the tables of the protocols differ.
struct TableLayout {
    family: u8,
    output_hook: u32,
    source_offset: u32,
    source_bytes: u32,
    /// Tells the program `nft` how to print an element.
    key_type: u32,
}

const ARP: TableLayout =
    TableLayout { family: 3, output_hook: 1, source_offset: 14, source_bytes: 4, key_type: 7 };
const IPV4: TableLayout =
    TableLayout { family: 2, output_hook: 3, source_offset: 12, source_bytes: 4, key_type: 7 };
const IPV6: TableLayout =
    TableLayout { family: 10, output_hook: 3, source_offset: 8, source_bytes: 16, key_type: 8 };

impl Gate {
    /// Returns the gates that an address needs.
    pub fn all_of(ip: IpAddr) -> Vec<Self> {
        match ip {
            IpAddr::V4(ip) => vec![Self::Arp(ip), Self::Ipv4(ip)],
            IpAddr::V6(ip) => vec![Self::Ipv6(ip)],
        }
    }

    /// Returns the transaction that creates the table, or repairs it. It keeps the elements, so
    /// addresses and processes can share the table.
    pub fn install_request(self) -> Vec<u8> {
        let table = self.layout();
        let subsystem = [0, 0, 0, NFNL_SUBSYS_NFTABLES];
        let mute = [
            table.look_up(GateSet::Guarded, 0),
            table.look_up(GateSet::Permitted, NFT_LOOKUP_F_INV),
            verdict(NF_DROP),
        ];
        let skip = [compare(NFT_META_IIF, NFT_CMP_NEQ, LOOPBACK.into()), verdict(NF_ACCEPT)];

        let mut batch = vec![
            netlink_message(NFNL_MSG_BATCH_BEGIN, NLM_F_REQUEST, &subsystem),
            table.message(NFT_MSG_NEWTABLE, NLM_F_CREATE, &[]),
            table.message(NFT_MSG_DELRULE, 0, &[]),
            table.new_set(GateSet::Guarded, 1, GATE_GUARD_MS),
            table.new_set(GateSet::Permitted, 2, ADDRESS_PERMIT_MS),
            table.new_chain(OUTPUT, table.output_hook),
            table.new_chain(RENEW, FIRST_HOOK),
            table.new_rule(OUTPUT, &mute),
            table.new_rule(RENEW, &skip),
        ];
        for step in 1..=ADDRESS_PERMIT_MS / GATE_STEP_MS {
            batch.push(table.renewal_rule(step * GATE_STEP_MS));
        }

        batch.push(netlink_message(NFNL_MSG_BATCH_END, NLM_F_REQUEST, &subsystem));
        batch.concat()
    }

    /// Returns a request that fails unless the address is in the set.
    pub fn element_request(self, set: GateSet) -> Vec<u8> {
        let value = match self {
            Self::Arp(ip) | Self::Ipv4(ip) => attribute(1, &ip.octets()),
            Self::Ipv6(ip) => attribute(1, &ip.octets()),
        };

        // nft_set_elem_list_attributes
        let element = nested(1, &[nested(1, &[value])]);
        self.layout().message(NFT_MSG_GETSETELEM, 0, &[text(2, set.name()), nested(3, &[element])])
    }

    /// Returns the frame that opens the gate. Send it on the loopback interface, with `mark_for`.
    pub fn renewal_frame(self) -> Vec<u8> {
        match self {
            Self::Arp(ip) => gratuitous_arp(ip, [0; 6], 2),
            Self::Ipv4(ip) => {
                let head = [0x45, 0, 0, 20, 0, 0, 0, 0, 1, NO_NEXT_HEADER];
                let addresses = [ip.octets(), [0; 4]].concat();
                let sum = checksum(&[&head[..], &addresses].concat());
                [&[0; 12][..], &[0x08, 0x00], &head, &sum.to_be_bytes(), &addresses].concat()
            }
            Self::Ipv6(ip) => {
                let head = [0x60, 0, 0, 0, 0, 0, NO_NEXT_HEADER, 1];
                let to = Ipv6Addr::LOCALHOST.octets();
                [&[0; 12][..], &[0x86, 0xdd], &head, &ip.octets(), &to].concat()
            }
        }
    }

    fn layout(self) -> TableLayout {
        match self {
            Self::Arp(_) => ARP,
            Self::Ipv4(_) => IPV4,
            Self::Ipv6(_) => IPV6,
        }
    }
}

/// Returns the time for which the gate opens if a permit has `left_ms` left.
pub fn opening_ms(left_ms: u64) -> u64 {
    left_ms.clamp(1, ADDRESS_PERMIT_MS).next_multiple_of(GATE_STEP_MS)
}

/// Returns the mark of a frame that opens the gate for a permit with `left_ms` left. Only a
/// privileged process can set a mark.
pub fn mark_for(left_ms: u64) -> u32 {
    MARK_PREFIX | u32::try_from(opening_ms(left_ms)).unwrap_or(0)
}

impl GateSet {
    fn name(self) -> &'static str {
        match self {
            Self::Guarded => "guarded",
            Self::Permitted => "permitted",
        }
    }
}

impl TableLayout {
    /// Returns a request about the table. Its name is the first attribute of each kind of request.
    fn message(&self, kind: u8, flags: u16, attributes: &[Vec<u8>]) -> Vec<u8> {
        let kind = u16::from_be_bytes([NFNL_SUBSYS_NFTABLES, kind]);
        let body = [vec![self.family, 0, 0, 0], text(1, TABLE), attributes.concat()].concat();
        netlink_message(kind, NLM_F_REQUEST | flags, &body)
    }

    fn new_set(&self, set: GateSet, id: u32, timeout_ms: u64) -> Vec<u8> {
        // nft_set_attributes
        let attributes = [
            text(2, set.name()),
            number(3, NFT_SET_TIMEOUT_AND_EVAL),
            number(4, self.key_type),
            number(5, self.source_bytes),
            number(10, id),
            attribute(11, &timeout_ms.to_be_bytes()),
        ];
        self.message(NFT_MSG_NEWSET, NLM_F_CREATE, &attributes)
    }

    fn new_chain(&self, name: &str, hook: u32) -> Vec<u8> {
        // nft_chain_attributes, nft_hook_attributes
        let hook = nested(4, &[number(1, hook), attribute(2, &PRIORITY.to_be_bytes())]);
        self.message(NFT_MSG_NEWCHAIN, NLM_F_CREATE, &[text(3, name), hook, text(7, "filter")])
    }

    fn new_rule(&self, chain: &str, expressions: &[Vec<u8>]) -> Vec<u8> {
        // nft_rule_attributes
        let attributes = [text(2, chain), nested(4, expressions)];
        self.message(NFT_MSG_NEWRULE, NLM_F_CREATE | NLM_F_APPEND, &attributes)
    }

    fn renewal_rule(&self, open_ms: u64) -> Vec<u8> {
        let expressions = [
            compare(NFT_META_MARK, NFT_CMP_EQ, mark_for(open_ms)),
            // An element keeps the timeout with which it was created. If it could expire later
            // than that, the kernel would refuse to load a ruleset that was saved with it.
            self.update(GateSet::Permitted, ADDRESS_PERMIT_MS),
            self.update(GateSet::Permitted, open_ms),
            self.update(GateSet::Guarded, GATE_GUARD_MS),
            verdict(NF_DROP),
        ];
        self.new_rule(RENEW, &expressions)
    }

    fn look_up(&self, set: GateSet, flags: u32) -> Vec<u8> {
        // nft_lookup_attributes
        let attributes = [text(1, set.name()), number(2, NFT_REG_1), number(5, flags)];
        [self.load_source(), expression("lookup", &attributes)].concat()
    }

    fn update(&self, set: GateSet, timeout_ms: u64) -> Vec<u8> {
        // nft_dynset_attributes
        let attributes = [
            text(1, set.name()),
            number(3, NFT_DYNSET_OP_UPDATE),
            number(4, NFT_REG_1),
            attribute(6, &timeout_ms.to_be_bytes()),
        ];
        [self.load_source(), expression("dynset", &attributes)].concat()
    }

    fn load_source(&self) -> Vec<u8> {
        // nft_payload_attributes
        let attributes = [
            number(1, NFT_REG_1),
            number(2, NFT_PAYLOAD_NETWORK_HEADER),
            number(3, self.source_offset),
            number(4, self.source_bytes),
        ];
        expression("payload", &attributes)
    }
}

/// Returns the expressions that compare a property of the packet with a value.
fn compare(key: u32, operator: u32, value: u32) -> Vec<u8> {
    // nft_meta_attributes, nft_cmp_attributes
    let load = expression("meta", &[number(1, NFT_REG_1), number(2, key)]);
    let value = nested(3, &[attribute(1, &value.to_ne_bytes())]);
    [load, expression("cmp", &[number(1, NFT_REG_1), number(2, operator), value])].concat()
}

fn verdict(code: u32) -> Vec<u8> {
    // nft_immediate_attributes, nft_data_attributes, nft_verdict_attributes
    let data = nested(2, &[nested(2, &[number(1, code)])]);
    expression("immediate", &[number(1, NFT_REG_VERDICT), data])
}

fn expression(name: &str, attributes: &[Vec<u8>]) -> Vec<u8> {
    // nft_list_attributes, nft_expr_attributes
    nested(1, &[text(1, name), nested(2, attributes)])
}

fn nested(kind: u16, attributes: &[Vec<u8>]) -> Vec<u8> {
    attribute(NLA_F_NESTED | kind, &attributes.concat())
}

fn number(kind: u16, value: u32) -> Vec<u8> {
    attribute(kind, &value.to_be_bytes())
}

fn text(kind: u16, value: &str) -> Vec<u8> {
    attribute(kind, &[value.as_bytes(), &[0]].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_permit_is_rounded_up_to_a_time_that_has_a_rule() {
        assert_eq!([0, 1, 50, 51, 700, u64::MAX].map(opening_ms), [50, 50, 50, 100, 700, 700]);
    }
}
