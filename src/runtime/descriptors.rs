//! The limit of open files. Files and connections both need file descriptors.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::io;

/// Raises the limit to the maximum that the system allows, and returns it. `None` means that there
/// is no limit. Each connection needs a file descriptor, and the usual soft limit is as low as the
/// limit of sessions.
///
/// # Errors
/// If the system does not allow the change. The old limit then stays in force.
pub(crate) fn raise_limit() -> io::Result<Option<u64>> {
    let limit = getrlimit(Resource::Nofile);
    if limit.current != limit.maximum {
        setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit })?;
    }
    Ok(limit.maximum)
}

/// Returns how many file descriptors the process can have open. `None` means that there is no
/// limit.
pub(crate) fn limit() -> Option<u64> {
    getrlimit(Resource::Nofile).current
}

#[cfg(test)]
mod tests {
    use super::raise_limit;
    use rustix::process::{Resource, getrlimit};

    #[test]
    fn the_soft_limit_becomes_the_hard_limit() {
        let limit = raise_limit().unwrap();
        assert_eq!(getrlimit(Resource::Nofile).current, limit);
        assert_eq!(raise_limit().unwrap(), limit, "the second call changes nothing");
    }
}
