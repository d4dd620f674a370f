//! Reads an encoded diff in parts. A `Diff` of many entries would take ten times the memory of its bytes.

use super::{Changed, DecodeError, DecodeFrame, DecodeSlot, Finished, RecordDecoder};
use crate::base::limits::DIFF_PART_BYTES;
use crate::base::steps::{Steps, Stopped};
use crate::yang::schema::{NodeId, OrderedBy};
use crate::yang::tree::codec::input::RecordInput;
use crate::yang::tree::diff::apply::ApplyMismatch;
use crate::yang::tree::{
    DataKind, Diff, EntriesChange, EntryChange, NodeChange, NodeNames, Seed, Tree,
};

/// The reason why an encoded diff cannot be applied.
#[derive(Debug, thiserror::Error)]
pub enum EncodedDiffError {
    #[error(transparent)]
    Decode(#[from] DecodeError),
    #[error(transparent)]
    Apply(#[from] ApplyMismatch),
}

/// Returns `base` after a diff that was encoded by `encode_diff`.
pub fn apply_encoded(
    bytes: &[u8],
    names: &dyn NodeNames,
    base: &Tree,
) -> Result<Tree, EncodedDiffError> {
    apply_in_parts(bytes, DIFF_PART_BYTES, names, base)
}

/// Applies an encoded diff like `apply_encoded`, and takes a step for each byte.
///
/// # Errors
/// If the steps are used up.
pub fn apply_encoded_within(
    bytes: &[u8],
    names: &dyn NodeNames,
    base: &Tree,
    steps: &Steps<'_>,
) -> Result<Result<Tree, EncodedDiffError>, Stopped> {
    let mut tree = base.clone();
    for part in parts(bytes, DIFF_PART_BYTES, names, base.seed) {
        steps.take_count(DIFF_PART_BYTES.min(bytes.len()))?;

        tree = match part.map_err(EncodedDiffError::from).and_then(|it| Ok(it.apply(&tree)?)) {
            Ok(changed) => changed,
            Err(error) => return Ok(Err(error)),
        };
    }
    Ok(Ok(tree))
}

pub(in crate::yang::tree) fn apply_in_parts(
    bytes: &[u8],
    part_bytes: usize,
    names: &dyn NodeNames,
    base: &Tree,
) -> Result<Tree, EncodedDiffError> {
    let mut tree = base.clone();
    for part in parts(bytes, part_bytes, names, base.seed) {
        tree = part?.apply(&tree)?;
    }
    Ok(tree)
}

/// Checks that `decode_diff` would accept the bytes. It holds only one part at a time.
pub fn check_encoded(bytes: &[u8], names: &dyn NodeNames) -> Result<(), DecodeError> {
    check_in_parts(bytes, DIFF_PART_BYTES, names)
}

pub(in crate::yang::tree) fn check_in_parts(
    bytes: &[u8],
    part_bytes: usize,
    names: &dyn NodeNames,
) -> Result<(), DecodeError> {
    let mut decoder = RecordDecoder::for_diff(names, Seed::default());
    let mut input = RecordInput(bytes);

    while decoder.finished.is_none() {
        decoder.run_for(part_bytes, &mut input)?;
        decoder.take_part();
        decoder.forget_new_lists();
    }
    Ok(())
}

/// Returns diffs that have the effect of the whole one, if they are applied in turn. The caller must
/// stop at an error.
fn parts(
    bytes: &[u8],
    part_bytes: usize,
    names: &dyn NodeNames,
    seed: Seed,
) -> impl Iterator<Item = Result<Diff, DecodeError>> {
    let mut decoder = RecordDecoder::for_diff(names, seed);
    let mut input = RecordInput(bytes);

    std::iter::from_fn(move || {
        decoder.frames.first()?;
        Some(decoder.run_for(part_bytes, &mut input).map(|()| match decoder.finished.take() {
            Some(Finished::Diff(rest)) => rest,
            Some(Finished::Tree(_)) | None => decoder.take_part(),
        }))
    })
}

impl RecordDecoder<'_> {
    /// Frees the entries of the open lists that the diff creates. They can be all of running.
    fn forget_new_lists(&mut self) {
        for frame in &mut self.frames {
            match frame {
                DecodeFrame::Entries { list, .. } => list.keep_only_last(),
                DecodeFrame::Items { items, .. } => items.keep_only_last(),
                DecodeFrame::Children { .. }
                | DecodeFrame::Changes { .. }
                | DecodeFrame::EntryChanges { .. }
                | DecodeFrame::ItemChanges { .. } => {}
            }
        }
    }

    /// Takes the complete changes of entries out of the open lists.
    fn take_part(&mut self) -> Diff {
        // The frames are visited from the inside. These are the results of the last one.
        let mut child = None;
        let mut entry = None;

        for frame in self.frames.iter_mut().rev() {
            match frame {
                DecodeFrame::ItemChanges { node, entries, .. } => {
                    let taken = take_entries(self.names, *node, entries);
                    child = change_of(taken).map(|change| (*node, NodeChange::LeafList(change)));
                }
                DecodeFrame::EntryChanges { node, entries, .. } => {
                    let mut taken = take_entries(self.names, *node, entries);
                    taken.extend(entry.take());
                    child = change_of(taken).map(|change| (*node, NodeChange::List(change)));
                }
                DecodeFrame::Changes { slot, .. } => {
                    let Some(change) = child.take() else { continue };
                    let inner = Diff { changes: vec![change] };
                    match slot {
                        DecodeSlot::Top => return inner,
                        DecodeSlot::Entry(key) => {
                            entry = Some((key.clone(), EntryChange::Changed(inner)))
                        }
                        DecodeSlot::Child(node, existence) => {
                            child = Some((
                                *node,
                                NodeChange::Container { existence: *existence, inner },
                            ));
                        }
                    }
                }
                DecodeFrame::Children { .. }
                | DecodeFrame::Entries { .. }
                | DecodeFrame::Items { .. } => {}
            }
        }
        Diff::default()
    }
}

/// Takes the changes that can be applied early. The last one stays, because the decoder checks the
/// next key against it.
fn take_entries<V, D>(
    names: &dyn NodeNames,
    list: NodeId,
    entries: &mut Changed<V, D>,
) -> Changed<V, D> {
    let end = entries.len().saturating_sub(1);
    if matches!(
        names.kind(list),
        DataKind::List(OrderedBy::System) | DataKind::LeafList(OrderedBy::System)
    ) {
        return entries.drain(..end).collect();
    }

    // A list that is empty between two parts would forget that the user orders it.
    let recent = end.saturating_sub(DIFF_PART_BYTES);
    entries
        .extract_if(recent..end, |(_, change)| matches!(change, EntryChange::Changed(_)))
        .collect()
}

fn change_of<V, D>(entries: Changed<V, D>) -> Option<EntriesChange<V, D>> {
    (!entries.is_empty()).then(|| EntriesChange::Changed { entries, placed: Vec::new() })
}
