//! The member list that a node received when it joined, with the keys of all members. The node
//! accepts no other members until its log contains the member list, which can take longer than one
//! boot. Therefore the list is kept in a file.

use crate::limits::PEER_OPENING_BYTES_MAX;
use quorate_cluster::agent::effects::MemberList;
use quorate_cluster::storage::{Disk, DiskError, read_file, replace_file};

/// The name of the file in the data directory.
const FILE: &str = "introduction";

/// Writes the file durably.
pub(in crate::daemon) fn write(disk: &dyn Disk, members: &MemberList) -> Result<(), DiskError> {
    // Postcard fails only for sequences of unknown length, and the list contains none.
    replace_file(disk, FILE, &postcard::to_vec(&(members, &members.learners)).unwrap_or_default())
}

/// Reads the member list from the file. It is empty if the file is missing or damaged.
pub(in crate::daemon) fn read(disk: &dyn Disk) -> Result<MemberList, DiskError> {
    let size = match disk.size(FILE) {
        Ok(size) => usize::try_from(size).unwrap_or(usize::MAX).min(PEER_OPENING_BYTES_MAX),
        Err(DiskError::Missing { .. }) => return Ok(MemberList::default()),
        Err(error) => return Err(error),
    };
    let bytes = match read_file(disk, FILE, size) {
        // This is reported below, like any other damage.
        Err(DiskError::Undecryptable { .. }) => Vec::new(),
        bytes => bytes?,
    };
    let with_learners = |(list, rest): (MemberList, &[u8])| MemberList {
        learners: postcard::from_bytes(rest).unwrap_or_default(),
        ..list
    };
    Ok(postcard::take_from_bytes(&bytes).map(with_learners).unwrap_or_else(|error| {
        tracing::error!(%error, "ignored the damaged file {FILE} in the data directory");
        MemberList::default()
    }))
}

#[cfg(test)]
mod tests {
    use super::{read, write};
    use crate::runtime::disk::RealDisk;
    use quorate_cluster::agent::effects::{MemberList, PeerAddress};
    use quorate_cluster::level::OLDEST;
    use quorate_cluster::storage::replace_file;
    use quorate_model::base::ids::{Digest, Incarnation, LogIndex};

    #[test]
    fn the_member_list_is_read_back_from_the_file() {
        let directory = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(directory.path()).unwrap();
        assert_eq!(read(&disk).unwrap(), MemberList::default());
        let member = PeerAddress {
            incarnation: Incarnation(3),
            name: "n3".to_owned(),
            address: "192.0.2.3:8830".to_owned(),
            key: Digest([5; 32]),
        };
        let list = MemberList {
            at: LogIndex(7),
            next_incarnation: 5,
            level: OLDEST,
            members: vec![member],
            learners: vec![Incarnation(3)],
        };
        write(&disk, &list).unwrap();
        assert_eq!(read(&disk).unwrap(), list);
        replace_file(&disk, "introduction", &[0xff; 3]).unwrap();
        assert_eq!(read(&disk).unwrap(), MemberList::default());
    }
}
