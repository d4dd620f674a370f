//! A tar file that is compressed while it grows.

use super::MemberFiles;
use crate::limits::SUPPORT_ARCHIVE_BYTES_MAX;
use crate::runtime::clock;
use flate2::Compression;
use flate2::write::GzEncoder;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_protocols::shell::output::show::Lines;
use std::collections::VecDeque;
use std::io::{self, Read, Write};

/// The folder around all files.
const TOP: &str = "quorate-support";

pub(super) struct SupportArchive(tar::Builder<GzEncoder<LimitedBytes>>);

#[derive(Default)]
struct LimitedBytes(Vec<u8>);

/// Prints lines while they are read.
struct LineReader {
    lines: Lines,
    unread: VecDeque<u8>,
}

impl SupportArchive {
    pub(super) fn new() -> Self {
        Self(tar::Builder::new(GzEncoder::new(LimitedBytes::default(), Compression::default())))
    }

    pub(super) fn with_files(
        mut self,
        folder: &str,
        files: MemberFiles,
    ) -> Result<Self, RequestError> {
        for (name, text) in files {
            self.add(folder, &name, text.len(), &mut text.as_bytes())?;
        }
        Ok(self)
    }

    /// Adds a long file. Its size comes first, so its lines are made twice.
    pub(super) fn with_lines(
        mut self,
        folder: &str,
        name: &str,
        lines: &dyn Fn() -> Lines,
    ) -> Result<Self, RequestError> {
        let bytes = lines().map(|line| line.len() + 1).sum();
        self.add(folder, name, bytes, &mut LineReader { lines: lines(), unread: VecDeque::new() })?;
        Ok(self)
    }

    pub(super) fn finish(self) -> Result<Vec<u8>, RequestError> {
        Ok(self.0.into_inner().and_then(GzEncoder::finish).map_err(failure)?.0)
    }

    fn add(
        &mut self,
        folder: &str,
        name: &str,
        bytes: usize,
        content: &mut dyn Read,
    ) -> Result<(), RequestError> {
        let mut header = tar::Header::new_gnu();
        header.set_size(u64::try_from(bytes).unwrap_or(u64::MAX));
        header.set_mode(0o600);
        header.set_mtime(clock::wall().0 / 1000);

        let parts = [TOP, folder, name].into_iter().filter(|part| !part.is_empty());
        let path = Vec::from_iter(parts.map(file_name)).join("/");
        self.0.append_data(&mut header, path, content).map_err(failure)
    }
}

/// Other members choose names too, and none may lead out of its folder.
fn file_name(name: &str) -> String {
    let is_plain = |it: char| it.is_alphanumeric() || "-_.".contains(it);
    name.replace(|it| !is_plain(it), "_").replace("..", "__")
}

fn failure(error: io::Error) -> RequestError {
    RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, error.to_string())
}

impl Write for LimitedBytes {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.0.len() + bytes.len() > SUPPORT_ARCHIVE_BYTES_MAX {
            let mib = SUPPORT_ARCHIVE_BYTES_MAX >> 20;
            let message =
                format!("the archive would exceed {mib} MiB: leave out the configuration");
            return Err(io::Error::other(message));
        }
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Read for LineReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.unread.len() < buffer.len()
            && let Some(line) = self.lines.next()
        {
            self.unread.extend(line.as_bytes());
            self.unread.push_back(b'\n');
        }
        self.unread.read(buffer)
    }
}
