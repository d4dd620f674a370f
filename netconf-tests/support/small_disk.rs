//! A file system of 16 MiB in memory, as on small devices.

use super::eventually;
use crate::support::needs;
use rustix::fs::{FallocateFlags, fallocate, statvfs};
use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A mounted file system. It is unmounted when this value is dropped.
pub(crate) struct SmallDisk(tempfile::TempDir);

impl SmallDisk {
    /// Mounts a file system.
    #[track_caller]
    pub(crate) fn mount() -> Self {
        needs::MOUNTS.require();

        let directory = tempfile::tempdir().expect("a directory");
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", "size=16m", "tmpfs"]).arg(directory.path());
        let mounted = mount.status().is_ok_and(|status| status.success());
        assert!(mounted, "cannot mount a file system");
        Self(directory)
    }

    /// Returns the data directory for an agent.
    pub(crate) fn data(&self) -> PathBuf {
        self.0.path().join("data")
    }

    /// Fills the file system with a file that does not belong to the agent. It takes only the space that is
    /// free at first: an agent that notices the shortage releases its reserve, and needs that space itself.
    #[track_caller]
    pub(crate) fn fill(&self) {
        let file = File::create(self.0.path().join("filler")).expect("a file");
        eventually("a full file system", || {
            let space = statvfs(self.0.path()).expect("a file system");
            let free = space.f_bavail * space.f_frsize;
            (free == 0 || fallocate(&file, FallocateFlags::empty(), 0, free).is_ok()).then_some(())
        });
    }

    /// Frees some of the space that `fill` has used.
    #[track_caller]
    pub(crate) fn free_bytes(&self, bytes: u64) {
        let file = File::options().write(true).open(self.0.path().join("filler")).expect("a file");
        let length = file.metadata().expect("a file").len();
        file.set_len(length - bytes).expect("a shorter file");
    }

    /// Frees all space that `fill` has used.
    #[track_caller]
    pub(crate) fn free(&self) {
        std::fs::remove_file(self.0.path().join("filler")).expect("a file");
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let unmounted = Command::new("umount").arg("-l").arg(self.0.path()).status();
        assert!(std::thread::panicking() || unmounted.is_ok_and(|status| status.success()));
    }
}

/// Returns the bytes that the files of a directory use on the disk, as `du` counts them.
pub(crate) fn disk_usage(directory: &Path) -> u64 {
    let files = std::fs::read_dir(directory).expect("a directory");
    // A file may be removed in the meantime.
    files.filter_map(|file| file.ok()?.metadata().ok()).map(|file| file.blocks() * 512).sum()
}
