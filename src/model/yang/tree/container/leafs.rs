//! The leafs of one container, packed into one text.
//!
//! A leaf consists of the difference between its schema number and the previous one, the length of
//! its value, and the value. Numbers are written in groups of six bits, the lowest group first. All
//! groups except the last have the bit 0x40. Each group is a character of one byte, so the whole is
//! valid UTF-8, and the values need not be checked again.

use crate::yang::schema::NodeId;
use std::sync::LazyLock;

/// A packed text. Each list entry has one, and this pointer saves it the counter of weak references.
pub(in crate::yang::tree) type Packed = triomphe::Arc<str>;

/// Returns the text without leafs. All its copies share their memory.
pub(in crate::yang::tree) fn none() -> Packed {
    static NONE: LazyLock<Packed> = LazyLock::new(|| Packed::from(""));
    Packed::clone(&NONE)
}

/// The leafs of a packed text, in schema order.
#[derive(Debug, Clone, Copy)]
pub(in crate::yang::tree) struct Leafs<'a> {
    packed: &'a str,
    at: usize,
    node: u32,
}

impl<'a> Leafs<'a> {
    pub(in crate::yang::tree) fn new(packed: &'a str) -> Self {
        Self { packed, at: 0, node: 0 }
    }

    #[inline]
    fn number(&mut self) -> Option<u64> {
        read_number(self.packed, &mut self.at)
    }

    /// Returns the value of leaf `node`.
    pub(in crate::yang::tree) fn value(mut self, node: NodeId) -> Option<&'a str> {
        let (found, text) = self.find(|(other, _)| *other >= node)?;
        (found == node).then_some(text)
    }
}

impl<'a> Iterator for Leafs<'a> {
    type Item = (NodeId, &'a str);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        self.node += u32::try_from(self.number()?).ok()?;
        let len = usize::try_from(self.number()?).ok()?;
        let text = self.packed.get(self.at..self.at + len)?;
        self.at += len;
        Some((NodeId(self.node), text))
    }
}

/// Reads the number at `at`, and moves `at` behind it.
#[inline]
pub(in crate::yang::tree) fn read_number(text: &str, at: &mut usize) -> Option<u64> {
    let group = *text.as_bytes().get(*at)?;
    *at += 1;
    if group < 0x40 { Some(u64::from(group)) } else { read_long_number(text, at, group) }
}

/// Reads the rest of a number that begins with `group`.
fn read_long_number(text: &str, at: &mut usize, group: u8) -> Option<u64> {
    let mut number = u64::from(group & 0x3f);
    let mut shift = 6;
    loop {
        let group = *text.as_bytes().get(*at)?;
        *at += 1;
        number |= u64::from(group & 0x3f) << shift;
        if group & 0x40 == 0 {
            return Some(number);
        }
        shift += 6;
    }
}

/// Inserts a number at the byte `at`.
pub(in crate::yang::tree) fn insert_number(text: &mut String, mut at: usize, number: usize) {
    write_number(u64::try_from(number).unwrap_or(u64::MAX), |group| {
        text.insert(at, group);
        at += 1;
    });
}

fn write_number(mut number: u64, mut write: impl FnMut(char)) {
    loop {
        let [group, ..] = (number & 0x3f).to_le_bytes();
        number >>= 6;
        if number == 0 {
            return write(char::from(group));
        }
        write(char::from(group | 0x40));
    }
}

/// The initial capacity in bytes. It is enough for the leafs of most entries.
const PACKED_LEN: usize = 96;

/// A builder that packs leafs in schema order.
#[derive(Debug, Default)]
pub(in crate::yang::tree) struct Packer {
    packed: String,
    last: u32,
}

impl Packer {
    pub(in crate::yang::tree) fn with_capacity(bytes: usize) -> Self {
        Self { packed: String::with_capacity(bytes), last: 0 }
    }

    /// Adds a leaf. Its number must be greater than all previous ones.
    pub(in crate::yang::tree) fn push(&mut self, node: NodeId, text: &str) {
        if self.packed.capacity() == 0 {
            self.packed.reserve(PACKED_LEN);
        }
        self.number(u64::from(node.0 - self.last));
        self.last = node.0;
        self.number(u64::try_from(text.len()).unwrap_or(u64::MAX));
        self.packed.push_str(text);
    }

    /// Returns whether `node` can be added: its number must be greater than all previous ones.
    pub(in crate::yang::tree) fn takes(&self, node: NodeId) -> bool {
        self.packed.is_empty() || node.0 > self.last
    }

    fn number(&mut self, number: u64) {
        write_number(number, |group| self.packed.push(group));
    }

    /// Returns the packed leafs.
    pub(in crate::yang::tree) fn as_str(&self) -> &str {
        &self.packed
    }

    /// Returns the packed leafs.
    pub(in crate::yang::tree) fn finish(self) -> Packed {
        Packed::from(self.packed)
    }
}

/// Returns `packed` with leaf `node` set to `text`, or without this leaf if there is no text.
pub(in crate::yang::tree) fn with(packed: &str, node: NodeId, text: Option<&str>) -> Packer {
    let mut packer = Packer::with_capacity(packed.len() + text.map_or(0, |text| text.len() + 16));
    let mut others = Leafs::new(packed).filter(|(other, _)| *other != node).peekable();
    while let Some((other, value)) = others.next_if(|(other, _)| *other < node) {
        packer.push(other, value);
    }
    if let Some(text) = text {
        packer.push(node, text);
    }
    for (other, value) in others {
        packer.push(other, value);
    }
    packer
}

/// Returns the leafs of both texts. If both have a leaf, its value in `newer` counts.
pub(in crate::yang::tree) fn merged(older: &str, newer: &str) -> Packer {
    let mut packer = Packer::with_capacity(older.len() + newer.len());
    let mut older = Leafs::new(older).peekable();
    for (node, text) in Leafs::new(newer) {
        while let Some((other, value)) = older.next_if(|(other, _)| *other < node) {
            packer.push(other, value);
        }
        older.next_if(|(other, _)| *other == node);
        packer.push(node, text);
    }
    older.for_each(|(other, value)| packer.push(other, value));
    packer
}

#[cfg(test)]
mod tests {
    use super::{Leafs, Packer, with};
    use crate::yang::schema::NodeId;

    #[test]
    fn packed_leafs_can_be_read_again() {
        let long = "ä€𐍈".repeat(3000);
        let leafs =
            [(0, ""), (1, "a"), (63, "\0"), (64, "x"), (4096, long.as_str()), (u32::MAX, "ü")];
        let mut packer = Packer::default();
        for (node, text) in leafs {
            assert!(packer.takes(NodeId(node)));
            packer.push(NodeId(node), text);
            assert!(!packer.takes(NodeId(node)));
        }
        let packed = packer.finish();
        let found: Vec<(u32, &str)> =
            Leafs::new(&packed).map(|(node, text)| (node.0, text)).collect();
        assert_eq!(found, leafs);
        for (node, text) in leafs {
            assert_eq!(Leafs::new(&packed).value(NodeId(node)), Some(text));
            let without = with(&packed, NodeId(node), None);
            assert_eq!(Leafs::new(without.as_str()).value(NodeId(node)), None);
            assert_eq!(Leafs::new(without.as_str()).count(), leafs.len() - 1);
            let again = with(without.as_str(), NodeId(node), Some(text));
            assert_eq!(again.as_str(), &*packed);
        }
        assert_eq!(Leafs::new(&packed).value(NodeId(2)), None);
    }
}
