//! Gives out the names of a namespace, so that none changes its meaning when the models grow.
//!
//! The generator does not know earlier models, so it cannot tell which of two things had a name
//! first. Therefore neither gets it. Each thing tries its candidates in order, and keeps its claim
//! on those that it did not get. More things only add claims, so a name never passes to another one.

use super::names::Name;
use std::collections::BTreeMap;

/// The names that one thing could have.
///
/// Invariant: when the models grow, the claim keeps each candidate that it could have got, and no
/// candidate before that one becomes usable.
pub(super) struct Claim {
    candidates: Vec<Candidate>,
    /// The name if no candidate is free. It ends with a checksum of its meaning.
    last_resort: Name,
    /// Two names collide if this function returns the same text for them.
    spelling: Spelling,
}

/// A way to write a name.
pub(super) type Spelling = fn(&Name) -> String;

struct Candidate {
    name: Name,
    is_usable: bool,
}

/// The result of a claim.
pub(super) struct Naming {
    pub(super) name: Name,
    /// The names that the thing may have had with smaller models.
    pub(super) earlier: Vec<Name>,
}

impl Claim {
    /// Returns a claim without candidates. No other thing in the namespace has this `meaning`.
    pub(super) fn new(base: &Name, meaning: &str, spelling: Spelling) -> Self {
        let checksum = format!("{:08x}", crc32fast::hash(meaning.as_bytes()));
        Self { candidates: Vec::new(), last_resort: base.and(&checksum), spelling }
    }

    /// Adds the next candidate.
    pub(super) fn offer(&mut self, name: Name) {
        self.offer_if(true, name);
    }

    /// Adds a name that the thing may have had with smaller models. Nothing gets it.
    pub(super) fn retire(&mut self, name: Name) {
        self.offer_if(false, name);
    }

    /// Offers or retires a name.
    pub(super) fn offer_if(&mut self, is_usable: bool, name: Name) {
        self.candidates.push(Candidate { name, is_usable });
    }

    fn naming(&self, position: usize) -> Naming {
        let mut names = self.candidates.iter().map(|candidate| &candidate.name);
        let earlier = names.by_ref().take(position).cloned().collect();
        Naming { name: names.next().unwrap_or(&self.last_resort).clone(), earlier }
    }
}

/// Returns the result of each claim. The order of the claims has no influence on it.
pub(super) fn resolve(claims: &[Claim]) -> Vec<Naming> {
    // The only claimant of each name, or `None` if nothing can get it.
    let mut owners: BTreeMap<String, Option<usize>> =
        claims.iter().map(|claim| ((claim.spelling)(&claim.last_resort), None)).collect();
    let mut positions = vec![0; claims.len()];
    let mut pending = Vec::from_iter(0..claims.len());

    while let Some(index) = pending.pop() {
        let Some((claim, position)) = claims.get(index).zip(positions.get_mut(index)) else {
            continue;
        };
        while let Some(candidate) = claim.candidates.get(*position) {
            let owner = owners.entry((claim.spelling)(&candidate.name)).or_insert(Some(index));
            if *owner != Some(index) {
                pending.extend(owner.take());
            } else if candidate.is_usable {
                break;
            }
            *position += 1;
        }
    }
    claims.iter().zip(positions).map(|(claim, position)| claim.naming(position)).collect()
}
