//! The file `forks`, with the log position at which each takeover of this node forked (PROTOCOL T8).

use crate::limits::{OPERATOR_FILE_BYTES_MAX, PREVIOUS_LINEAGES_MAX};
use quorate_cluster::agent::effects::PeerAddress;
use quorate_cluster::replication::lineage::fork::Fork;
use quorate_cluster::storage::{Disk, DiskError, Reserve, read_file, replace_file};
use serde::{Deserialize, Serialize};

const FILE: &str = "forks";

/// The record of one takeover.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredFork {
    pub(crate) fork: Fork,
    /// The members of the lineage that this node has left.
    pub(crate) members: Vec<PeerAddress>,
}

/// Returns the forks, newest first. If the file cannot be read, there are none, and the members of
/// earlier lineages keep their data.
pub(in crate::peer) fn read(disk: &dyn Disk) -> Vec<StoredFork> {
    let size = disk.size(FILE).unwrap_or_default().min(OPERATOR_FILE_BYTES_MAX);
    let bytes = read_file(disk, FILE, usize::try_from(size).unwrap_or_default());
    serde_json::from_slice(&bytes.unwrap_or_default()).unwrap_or_default()
}

/// Adds a fork durably.
///
/// # Errors
/// If the disk fails.
pub(crate) fn record(disk: &dyn Disk, new: StoredFork) -> Result<(), DiskError> {
    // A takeover that is repeated after a crash may find its own snapshot in place of the old log.
    let mut forks = read(disk);
    let key = |stored: &StoredFork| (stored.fork.lineage, stored.fork.survivor);
    if forks.iter().any(|known| key(known) == key(&new)) {
        return Ok(());
    }

    forks.insert(0, new);
    forks.truncate(PREVIOUS_LINEAGES_MAX);

    // The type has nothing that JSON cannot express.
    let bytes = serde_json::to_vec(&forks).unwrap_or_default();
    match replace_file(disk, FILE, &bytes) {
        Err(error) if error.is_no_space() && Reserve::release(disk)? => {
            replace_file(disk, FILE, &bytes)
        }
        written => written,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_cluster::raft::LogPosition;
    use quorate_cluster::storage::simulated_disk::SimulatedDisk;
    use quorate_model::base::ids::{Digest, Incarnation, Lineage, LogIndex, Term};

    fn fork(lineage: usize, term: u64) -> StoredFork {
        let fork = Fork {
            lineage: Lineage(u128::MAX - u128::try_from(lineage).unwrap()),
            survivor: Incarnation(1),
            last: LogPosition { index: LogIndex(9), term: Term(term) },
            content: Digest([7; 32]),
        };
        StoredFork { fork, members: Vec::new() }
    }

    #[test]
    fn the_first_record_of_each_of_the_last_takeovers_stays() {
        let disk = SimulatedDisk::new();
        for lineage in 0..=PREVIOUS_LINEAGES_MAX {
            record(&disk, fork(lineage, 1)).unwrap();
            record(&disk, fork(lineage, 2)).unwrap();
        }

        let expected = (1..=PREVIOUS_LINEAGES_MAX).rev().map(|lineage| fork(lineage, 1));
        assert_eq!(read(&disk), Vec::from_iter(expected));
    }
}
