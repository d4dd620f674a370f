//! The command `load`: receives a text, and changes the candidate by it.

use super::console::{HiddenInput, Typed};
use super::{ShellResult, ShellSession};
use crate::limits::{FREE_GROWTH_BYTES, IMPORT_BYTES_MAX, SHELL_LOAD_BYTES_MAX};
use crate::runtime::memory::import_lock::{IMPORT_LOCK, ImportPermit};
use crate::runtime::{clock, memory};
use crate::service::write::candidate::LoadedText;
use quorate_model::base::text::decode;
use quorate_protocols::shell::ShellError;
use quorate_protocols::shell::grammar::command::{LoadMode, LoadedPart};
use quorate_protocols::shell::grammar::words::{ends_in_quotes, printable};

impl ShellSession<'_> {
    pub(super) async fn load(
        &mut self,
        mode: LoadMode,
        part: LoadedPart,
        length: Option<usize>,
    ) -> ShellResult {
        if self.console.screen.is_some() && length.is_none() {
            self.console
                .print("Enter the text. End it with Ctrl-D, or with a line that has only a dot.");
        }

        let _permit = self.wait_for_import_permit(length.unwrap_or_default()).await;
        let text = match length {
            Some(length) => self.read_file(length).await,
            None => self.read_text().await.map(String::into_bytes),
        };
        let held = self.candidate()?.bytes();
        self.console.memory.set_usage(held, false);

        let level = self.configuring()?.level.clone();
        let text = LoadedText { bytes: text?, decode, level, mode, part };
        for warning in self.candidate.load(text).await? {
            self.complain(format!("warning: {}", printable(&warning)));
        }
        if mode == LoadMode::Override
            && part != LoadedPart::Nothing
            && self.candidate.deletes_rules()
        {
            self.complain("warning: the text has no nacm, so it deletes the access rules: then only administrators can write".to_owned());
        }
        Ok(())
    }

    /// Waits for a snapshot to end, if it could take the memory that a file needs until it is parsed.
    async fn wait_for_import_permit(&mut self, length: usize) -> Option<ImportPermit<'static>> {
        let bytes = u64::try_from(length).unwrap_or(u64::MAX);
        let is_large = bytes > FREE_GROWTH_BYTES && !memory::has_plenty_for(bytes);
        let is_refused_anyway = length > memory::shares().received();

        // Other users must not hold up snapshots.
        let may_wait = memory::has_small_budget() && self.session.client().admin;
        if !may_wait || !is_large || is_refused_anyway {
            return None;
        }
        IMPORT_LOCK.for_import(clock::now).await
    }

    /// Reads a text whose length is known, so that a cut one is never loaded.
    async fn read_file(&mut self, length: usize) -> ShellResult<Vec<u8>> {
        let is_admin = self.session.client().admin;
        let limit = if is_admin { IMPORT_BYTES_MAX } else { SHELL_LOAD_BYTES_MAX };
        if length > limit {
            let message = format!("a file of this user can have at most {} MiB", limit >> 20);
            return Err(ShellError::new(message).into());
        }

        let fitting = memory::shares().received();
        if length > fitting {
            let mib = fitting >> 20;
            let message = format!(
                "this node has memory for a file of {mib} MiB: raise memory-mib, or use JSON, which is shorter than XML"
            );
            return Err(ShellError::new(message).into());
        }

        let candidate = self.candidate()?;
        if is_admin {
            // The parsed form of a compact file is larger than its text.
            candidate.bytes_max = 2 * IMPORT_BYTES_MAX;
        }
        let held = candidate.bytes();
        let bytes = self.console.read_bytes(length, held).await?;
        if bytes.len() < length {
            return Err(ShellError::new("the input has ended too early: nothing was loaded").into());
        }
        Ok(bytes)
    }

    /// Reads the text of a `load`. A wrong text is read to its end, so that no line of it becomes a command.
    async fn read_text(&mut self) -> ShellResult<String> {
        let (mut text, mut error, bytes) = (String::new(), None, self.candidate()?.bytes());
        // The rule for the lines outside a value, while one goes on in further lines.
        let mut usual: Option<HiddenInput> = None;
        while error.is_none() || self.console.screen.is_some() {
            let typed = self.console.read_text_line(bytes + text.len()).await?;
            if let Typed::Line(line) = &typed
                && self.has_person()
            {
                self.hide_long_secret(line, &mut usual);
            }

            match typed {
                Typed::End => break,
                Typed::Line(line) if line == "." => break,
                Typed::Line(line) if text.len() + line.len() < SHELL_LOAD_BYTES_MAX => {
                    text.extend([&line, "\n"])
                }
                Typed::Line(_) => {
                    error = Some(format!(
                        "a text can have at most {} MiB: load it in parts, or use NETCONF",
                        SHELL_LOAD_BYTES_MAX >> 20
                    ))
                }
                Typed::Unusable(reason) => error = Some(reason),
                Typed::Cancel | Typed::Tab | Typed::Help => {
                    return Err(ShellError::new("cancelled: nothing was loaded").into());
                }
            }
            self.console.memory.set_usage(bytes + text.len(), false);
        }
        error.map_or(Ok(text), |reason| Err(ShellError::new(reason).into()))
    }

    /// Decides what the screen shows of the lines after this one.
    fn hide_long_secret(&mut self, line: &str, usual: &mut Option<HiddenInput>) {
        match (ends_in_quotes(line, usual.is_some()), usual.take()) {
            (true, None) => {
                let unseen = self.unseen_after(line);
                *usual = Some(std::mem::replace(&mut self.console.unseen, unseen));
            }
            (true, kept) => {
                *usual = kept;
                self.hide_private_key(line);
            }
            (false, Some(kept)) => self.console.unseen = kept,
            (false, None) => {}
        }
    }
}
