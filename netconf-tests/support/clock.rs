//! A wall clock that a test sets, with libfaketime.

use crate::support::needs;

/// The clock of the agents that have its `variables`.
pub(crate) struct FakeClock(tempfile::TempDir);

impl FakeClock {
    /// Returns a clock that is ahead by `offset`, such as `+3600` or `+3d`.
    pub(crate) fn at(offset: &str) -> Self {
        needs::fake_time();
        let clock = Self(tempfile::tempdir().unwrap());
        clock.set(offset);
        clock
    }

    pub(crate) fn set(&self, offset: &str) {
        let next = self.0.path().join("next");
        std::fs::write(&next, offset).unwrap();
        std::fs::rename(next, self.0.path().join("clock")).unwrap();
    }

    pub(crate) fn variables(&self) -> Vec<(String, String)> {
        let file = self.0.path().join("clock");
        let variables = [
            ("LD_PRELOAD", "/usr/$LIB/faketime/libfaketimeMT.so.1"),
            ("FAKETIME_TIMESTAMP_FILE", &file.to_string_lossy()),
            ("FAKETIME_NO_CACHE", "1"),
            ("DONT_FAKE_MONOTONIC", "1"),
        ];
        variables.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec()
    }
}
