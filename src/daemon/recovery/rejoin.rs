//! The file `rejoin`, with which a node that was quarantined joins again. It exists from the moment
//! at which the node asks for a new membership until a member admits the node.
//!
//! The first line is the incarnation that is given up, the second line is the token. Each further
//! line is the address of a member. Without any, the node joins only by a command.

use crate::limits::OPERATOR_FILE_BYTES_MAX;
use quorate_cluster::agent::effects::Rejoin;
use quorate_cluster::storage::{Disk, DiskError, read_file, replace_file};
use quorate_model::base::ids::Incarnation;

/// The name of the file in the data directory.
const FILE: &str = "rejoin";

/// Writes the file durably.
pub(in crate::daemon) fn write(disk: &dyn Disk, rejoin: &Rejoin) -> Result<(), DiskError> {
    let first = [rejoin.previous.0.to_string(), rejoin.token.to_string()];
    let lines = first.into_iter().chain(rejoin.members.iter().cloned());
    let text: String = lines.flat_map(|line| [line, "\n".to_owned()]).collect();
    replace_file(disk, FILE, text.as_bytes())
}

/// Reads the file. Returns `None` if it is missing or not valid, or if it belongs to another
/// incarnation. A file of another incarnation is left over from a join that was interrupted after
/// the node had become a new member.
pub(in crate::daemon) fn read(
    disk: &dyn Disk,
    own: Incarnation,
) -> Result<Option<Rejoin>, DiskError> {
    let size = match disk.size(FILE) {
        Ok(size) => size.min(OPERATOR_FILE_BYTES_MAX),
        Err(DiskError::Missing { .. }) => return Ok(None),
        Err(error) => return Err(error),
    };
    let bytes = read_file(disk, FILE, usize::try_from(size).unwrap_or_default())?;
    let text = String::from_utf8(bytes).unwrap_or_default();
    let mut lines = text.lines();
    let previous = lines.next().and_then(|previous| previous.parse().ok()).map(Incarnation);
    let token = lines.next().and_then(|token| token.parse().ok());
    let members = lines.map(str::to_owned).collect();
    let rejoin = previous.zip(token).map(|(previous, token)| Rejoin { previous, token, members });
    Ok(rejoin.filter(|rejoin| rejoin.previous == own))
}

/// Deletes the file, because the node is a member again.
pub(in crate::daemon) fn forget(disk: &dyn Disk) -> Result<(), DiskError> {
    match disk.remove(FILE) {
        Ok(()) => disk.sync_directory(),
        Err(DiskError::Missing { .. }) => Ok(()),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::{forget, read, write};
    use crate::runtime::disk::RealDisk;
    use quorate_cluster::agent::effects::Rejoin;
    use quorate_cluster::storage::replace_file;
    use quorate_model::base::cluster::join_token::JoinToken;
    use quorate_model::base::ids::{Digest, Incarnation};

    #[test]
    fn the_file_is_read_back_until_it_is_deleted() {
        let directory = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(directory.path()).unwrap();
        let previous = Incarnation(3);
        assert_eq!(read(&disk, previous).unwrap(), None);
        let token = JoinToken { secret: [3; 16], authority: Digest([4; 32]) };
        let members = ["n1:8830", "192.0.2.1:8830"].map(str::to_owned).to_vec();
        let rejoin = Rejoin { previous, token, members };
        write(&disk, &rejoin).unwrap();
        assert_eq!(read(&disk, previous).unwrap(), Some(rejoin));
        assert_eq!(
            read(&disk, Incarnation(4)).unwrap(),
            None,
            "the file belongs to another incarnation"
        );
        forget(&disk).unwrap();
        forget(&disk).unwrap();
        assert_eq!(read(&disk, previous).unwrap(), None);
        replace_file(&disk, "rejoin", b"\xff no token").unwrap();
        assert_eq!(read(&disk, previous).unwrap(), None);
    }
}
