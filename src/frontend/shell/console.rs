//! The input and the output of a command line, with or without a terminal.

use super::script_decoder::ScriptDecoder;
use crate::frontend::end_reason::{SessionEndReason, write_all};
use crate::limits::{SHELL_LOAD_BYTES_MAX, SHELL_PASTE_PAUSE_MS};
use crate::runtime::network::admission::MemoryAccount;
use crate::service::ClientSession;
use quorate_model::base::text::screen::ScreenSize;
use quorate_model::base::text::{LONE_RETURN, decode_request};
use quorate_model::yang::path::InstancePath;
use quorate_protocols::limits::{REPLY_CHUNK_BYTES, SHELL_LINE_BYTES_MAX};
use quorate_protocols::shell::editor::keys::{KeyDecoder, TerminalKey};
use quorate_protocols::shell::editor::line::{LineEditor, width};
use quorate_protocols::shell::editor::secrets::secrets_in;
use quorate_protocols::shell::grammar::words::printable;
use quorate_protocols::shell::output::pipes::Pipes;
use quorate_protocols::shell::output::show::Lines;
use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::task::yield_now;
use tokio::time::timeout;

/// Bytes that are read at once.
const READ_BYTES: usize = 4 << 10;

/// Bytes of lines that are made and filtered before other sessions get a turn.
const BATCH_BYTES: usize = 32 << 10;

const CTRL_C: u8 = 3;

const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J";

/// The sequences that enable and disable bracketed paste.
const PASTE_MARKS_ON: &str = "\x1b[?2004h";
const PASTE_MARKS_OFF: &str = "\x1b[?2004l";

/// The connection of a command line.
pub(super) struct Console<'a> {
    session: &'a ClientSession,
    reader: Box<dyn AsyncRead + Unpin + Send>,
    writer: Box<dyn AsyncWrite + Unpin + Send>,
    /// The account for the edits of the session, and for the text of a `load`.
    pub(super) memory: MemoryAccount,
    input: VecDeque<u8>,
    /// True if the last input was a Ctrl-C alone. So it was typed, even if a paste has lost its end.
    has_typed_cancel: bool,
    /// Turns the input into UTF-8, from the first line of a script on.
    script: Option<ScriptDecoder>,
    /// True if the client has stopped sending.
    pub(super) has_ended: bool,
    /// The number of lines that a script has sent.
    pub(super) lines_read: u64,
    output: String,
    /// `None` for a script.
    pub(super) screen: Option<ScreenSize>,
    /// The screen of a user whose command another member has relayed.
    pub(super) screen_elsewhere: Option<ScreenSize>,
    keys: KeyDecoder,
    pub(super) editor: LineEditor,
    pub(super) unseen: HiddenInput,
}

/// The part of a line that appears as stars.
pub(super) enum HiddenInput {
    /// Programs that drive a terminal wait for the echo of their command.
    Nothing,
    /// The values of secret leafs, in a command at this level.
    Secrets(Option<InstancePath>),
    Everything,
}

/// The end of the wait for a line.
pub(super) enum Typed {
    Line(String),
    /// The line is too long, or no text. This is the reason.
    Unusable(String),
    Tab,
    Help,
    Cancel,
    End,
}

impl<'a> Console<'a> {
    pub(super) fn new(
        session: &'a ClientSession,
        reader: Box<dyn AsyncRead + Unpin + Send>,
        writer: Box<dyn AsyncWrite + Unpin + Send>,
        memory: MemoryAccount,
        screen: Option<ScreenSize>,
    ) -> Self {
        let (input, keys, editor) = Default::default();
        let output = screen.map_or("", |_| PASTE_MARKS_ON).to_owned();
        Self {
            session,
            reader,
            writer,
            memory,
            input,
            has_typed_cancel: false,
            script: None,
            has_ended: false,
            lines_read: 0,
            output,
            screen,
            screen_elsewhere: None,
            keys,
            editor,
            unseen: HiddenInput::Nothing,
        }
    }

    /// Adds a line to the output. No character of it can control the terminal.
    pub(super) fn print(&mut self, line: &str) {
        self.output += &printable(line);
        self.output += if self.screen.is_some() { "\r\n" } else { "\n" };
    }

    /// Adds a text whose last line can go on later. No character of it can control the terminal.
    pub(super) fn print_chunk(&mut self, text: &str) {
        let mut lines = text.split('\n');
        let unfinished = lines.next_back().unwrap_or_default();
        lines.for_each(|line| self.print(line));
        self.output += &printable(unfinished);
    }

    /// Gives the terminal its usual state back, and sends the last output, followed by `trailer`.
    pub(super) async fn close(&mut self, trailer: &str) -> Result<(), SessionEndReason> {
        self.output.extend([self.screen.map_or("", |_| PASTE_MARKS_OFF), trailer]);
        self.flush().await
    }

    pub(super) async fn flush(&mut self) -> Result<(), SessionEndReason> {
        let (output, limit) =
            (std::mem::take(&mut self.output), self.session.service().limits().write_stall_timeout);
        write_all(&mut self.writer, output.as_bytes(), limit).await?;
        Ok(timeout(limit, self.writer.flush())
            .await
            .map_err(|_elapsed| SessionEndReason::WriteStall)??)
    }

    pub(super) async fn flush_if_full(&mut self) -> Result<(), SessionEndReason> {
        if self.output.len() >= REPLY_CHUNK_BYTES { self.flush().await } else { Ok(()) }
    }

    /// Waits for more input. Dropping the future loses nothing.
    async fn receive(&mut self) -> Result<(), SessionEndReason> {
        let mut buffer = Vec::with_capacity(READ_BYTES);
        self.has_ended = self.reader.read_buf(&mut buffer).await? == 0;
        self.has_typed_cancel = buffer == [CTRL_C];
        self.add_input(&buffer);
        // The input of a killed client may be cut. Only an empty write tells at once whether a local one
        // is still there. SSH has different messages for the two cases.
        if self.has_ended
            && let Err(error) = self.writer.write(&[]).await
            && error.kind() == io::ErrorKind::BrokenPipe
        {
            return Err(error.into());
        }
        Ok(())
    }

    fn add_input(&mut self, bytes: &[u8]) {
        match &mut self.script {
            Some(script) => script.decode(bytes, self.has_ended, &mut self.input),
            None => self.input.extend(bytes),
        }
    }

    /// Returns the next byte, or `None` at the end of the input.
    async fn next_byte(&mut self) -> Result<Option<u8>, SessionEndReason> {
        // The bytes that have come may be only a part of a character.
        while self.input.is_empty() && !self.has_ended {
            self.flush().await?;
            yield_now().await;
            let (mut shutdown, shortage) =
                (self.session.service().shutdown(), self.memory.shortage());
            let limit = self.session.service().limits().idle_timeout.unwrap_or(Duration::MAX);
            tokio::select! {
                biased;
                () = shutdown.requested() => return Err(SessionEndReason::Shutdown),
                () = shortage.wait() => return Err(SessionEndReason::Memory),
                received = timeout(limit, self.receive()) => received.map_err(|_elapsed| SessionEndReason::IdleTimeout)??,
            }
        }
        Ok(self.input.pop_front())
    }

    /// Returns the key that a byte completes, and notes a new size of the terminal.
    fn decode(&mut self, byte: u8) -> Option<TerminalKey> {
        if self.has_typed_cancel && self.input.is_empty() {
            self.keys.is_pasting = false;
        }

        let key = self.keys.push(byte)?;
        for unread in self.keys.unread.drain(..).rev() {
            self.input.push_front(unread);
        }
        if let TerminalKey::Resize(size) = key {
            self.screen = Some(size);
        }
        Some(key)
    }

    /// Waits for a line. Tab and `?` are special only if `completes` is true.
    pub(super) async fn read_line(
        &mut self,
        prompt: &str,
        completes: bool,
    ) -> Result<Typed, SessionEndReason> {
        self.flush_if_full().await?;
        if self.screen.is_none() {
            return self.script_line(SHELL_LINE_BYTES_MAX, 0).await;
        }
        Ok(self
            .edit_line(prompt, completes)
            .await?
            .unwrap_or_else(|| too_long(SHELL_LINE_BYTES_MAX)))
    }

    /// Waits for a line of a `load`. A script can have its whole text in one line. The session holds
    /// `held` bytes already.
    pub(super) async fn read_text_line(&mut self, held: usize) -> Result<Typed, SessionEndReason> {
        if self.screen.is_some() {
            self.read_line("", false).await
        } else {
            self.script_line(SHELL_LOAD_BYTES_MAX, held).await
        }
    }

    async fn script_line(&mut self, limit: usize, held: usize) -> Result<Typed, SessionEndReason> {
        if self.script.is_none() {
            self.script = Some(ScriptDecoder::new());
            let received = Vec::from(std::mem::take(&mut self.input));
            self.add_input(&received);
        }

        let mut line = Vec::new();
        self.lines_read += 1;
        loop {
            let byte = match self.input.pop_front() {
                Some(byte) => Some(byte),
                None => self.next_byte().await?,
            };
            match byte {
                None if line.is_empty() => return Ok(Typed::End),
                None | Some(b'\n') => break,
                Some(_) if line.len() == limit => return Ok(too_long(limit)),
                Some(byte) => line.push(byte),
            }
            if line.len() > SHELL_LINE_BYTES_MAX && self.input.is_empty() {
                self.memory.set_usage(held + line.len(), false);
            }
        }

        Ok(match decode_request(&line) {
            Ok(text) if text.trim_end().contains('\r') => Typed::Unusable(LONE_RETURN.to_owned()),
            Ok(text) => Typed::Line(text.strip_suffix('\r').unwrap_or(&text).to_owned()),
            Err(error) => Typed::Unusable(error.reason.into_owned()),
        })
    }

    /// Returns the next `count` bytes, or fewer at the end of the input. The session holds `held` bytes
    /// already.
    pub(super) async fn read_bytes(
        &mut self,
        count: usize,
        held: usize,
    ) -> Result<Vec<u8>, SessionEndReason> {
        let mut bytes = Vec::new();
        while bytes.len() < count
            && let Some(first) = self.next_byte().await?
        {
            bytes.push(first);
            let length = self.input.len().min(count - bytes.len());
            bytes.extend_from_slice(self.input.make_contiguous().split_at(length).0);
            self.input.drain(..length);
            self.memory.set_usage(held + bytes.len(), false);
        }
        Ok(bytes)
    }

    /// Waits for a line on a terminal. Returns `None` if the line is too long.
    async fn edit_line(
        &mut self,
        prompt: &str,
        completes: bool,
    ) -> Result<Option<Typed>, SessionEndReason> {
        loop {
            let columns = self.columns();
            if self.input.is_empty() {
                self.editor.draw(prompt, columns, &self.secrets(), &mut self.output);
            }
            let Some(byte) = self.next_byte().await? else { return Ok(Some(Typed::End)) };
            let Some(key) = self.decode(byte) else { continue };
            let asks = completes && !self.keys.is_pasting;
            if asks && key == TerminalKey::Tab && self.editor.takes_help() {
                return Ok(Some(Typed::Tab));
            } else if asks && key == TerminalKey::Character('?') && self.editor.takes_help() {
                return Ok(Some(Typed::Help));
            } else if key == TerminalKey::Enter {
                self.leave_row(prompt);
                return Ok(self.editor.take().map(typed_line));
            }
            let is_end = key == TerminalKey::EndOrDelete && self.editor.is_empty();
            if !is_end && key != TerminalKey::Cancel {
                self.edit(key);
                // Such a key can scan the whole line, and a short input has thousands of them.
                if !matches!(key, TerminalKey::Character(_)) {
                    yield_now().await;
                }
                continue;
            }
            self.leave_row(prompt);
            self.editor.take();
            self.keys.is_pasting = false;
            return Ok(Some(if is_end { Typed::End } else { Typed::Cancel }));
        }
    }

    fn edit(&mut self, key: TerminalKey) {
        if let TerminalKey::Resize(size) = key {
            self.editor.erase_row(size.columns(), &mut self.output);
        } else if key == TerminalKey::ClearScreen {
            self.clear_screen();
        } else {
            self.editor.edit(if key == TerminalKey::Tab {
                TerminalKey::Character('\t')
            } else {
                key
            });
        }
    }

    /// Lets further output begin below the line that is being typed.
    pub(super) fn leave_row(&mut self, prompt: &str) {
        self.editor.leave_row(prompt, &self.secrets(), &mut self.output);
    }

    fn secrets(&self) -> Vec<Range<usize>> {
        self.secrets_in(self.editor.text())
    }

    /// Returns the bytes of a line that appear as stars.
    pub(super) fn secrets_in(&self, line: &str) -> Vec<Range<usize>> {
        match &self.unseen {
            HiddenInput::Nothing => Vec::new(),
            HiddenInput::Secrets(level) => {
                let own = &self.session.service().product().commands;
                secrets_in(self.session.schema(), own, level.as_ref(), line)
            }
            HiddenInput::Everything => Vec::from_iter(std::iter::once(0..line.len())),
        }
    }

    /// Returns whether the input ends at once, as that from a pipe does. Then nobody can answer a question.
    pub(super) async fn ends_now(&mut self) -> Result<bool, SessionEndReason> {
        let pause = Duration::from_millis(SHELL_PASTE_PAUSE_MS);
        if !self.has_ended {
            timeout(pause, self.receive()).await.unwrap_or(Ok(()))?;
        }
        Ok(self.has_ended && self.input.iter().all(u8::is_ascii_whitespace))
    }

    /// Returns the first word of the next line, if that line was pasted or sent ahead.
    pub(super) fn word_ahead(&self) -> Option<String> {
        let ahead = String::from_utf8_lossy(&Vec::from(self.input.clone())).into_owned();
        let (line, _) = ahead.trim_start().split_once(['\r', '\n'])?;
        line.split(' ').next().map(str::to_owned)
    }

    /// Returns whether the output appears on a screen, here or at another member.
    pub(super) fn has_screen(&self) -> bool {
        self.columns() < usize::from(u16::MAX)
    }

    pub(super) fn columns(&self) -> usize {
        self.screen.or(self.screen_elsewhere).map_or(usize::from(u16::MAX), ScreenSize::columns)
    }

    /// Drops the rest of pasted text, and returns whether it had a command. Not every terminal marks such
    /// text, so all input counts that comes without a pause.
    pub(super) async fn skip_paste(&mut self) -> Result<bool, SessionEndReason> {
        self.flush().await?;
        let mut had_text = false;
        loop {
            let pause = Duration::from_millis(if self.keys.is_pasting {
                u64::MAX
            } else {
                SHELL_PASTE_PAUSE_MS
            });
            let Some(byte) = timeout(pause, self.next_byte()).await.unwrap_or(Ok(None))? else {
                break;
            };
            let key = self.decode(byte);
            had_text |= matches!(key, Some(TerminalKey::Character(it)) if !it.is_whitespace());
        }
        Ok(had_text)
    }

    /// Completes when the user has pressed Ctrl-C, and drops the input up to there.
    pub(super) async fn cancelled(&mut self) -> Result<(), SessionEndReason> {
        while self.screen.is_some() {
            let at = match self.keys.is_pasting {
                true => self.input.len().checked_sub(1).filter(|_| self.has_typed_cancel),
                false => self.input.iter().position(|byte| *byte == CTRL_C),
            };
            if let Some(at) = at {
                self.input.drain(..=at);
                self.keys.is_pasting = false;
                return Ok(());
            }
            if self.has_ended || self.input.len() >= READ_BYTES {
                break;
            }
            self.receive().await?;
        }
        std::future::pending().await
    }

    /// Waits for `work`. Returns `None` if the user presses Ctrl-C first.
    pub(super) async fn unless_cancelled<T>(
        &mut self,
        work: impl Future<Output = T>,
    ) -> Result<Option<T>, SessionEndReason> {
        self.flush().await?;
        let mut shutdown = self.session.service().shutdown();
        tokio::select! {
            biased;
            () = shutdown.requested() => Err(SessionEndReason::Shutdown),
            cancelled = self.cancelled() => cancelled.map(|()| None),
            result = work => Ok(Some(result)),
        }
    }

    /// Lets the next output begin at the top of an empty screen.
    pub(super) fn clear_screen(&mut self) {
        self.output += CLEAR_SCREEN;
        self.editor.forget_row();
    }

    /// Prints the lines that pass the pipes, page by page. The user can end this at any time, and then
    /// the result is false.
    pub(super) async fn page(
        &mut self,
        mut lines: Lines,
        mut pipes: Pipes,
    ) -> Result<bool, SessionEndReason> {
        let mut rows = 0;
        loop {
            let is_costly = pipes.has_pattern();
            let batch = move || (pipes.take(&mut lines, BATCH_BYTES), lines, pipes);
            let (passed, has_ended);
            ((passed, has_ended), lines, pipes) =
                if is_costly { self.session.work(batch).await } else { batch() };
            let is_paged = !pipes.is_unpaged && self.screen.is_some();
            self.output.reserve(passed.iter().map(|line| line.len() + "\r\n".len()).sum());
            for line in passed {
                if is_paged && !self.pause_if_screen_is_full(&line, &mut rows).await? {
                    return Ok(false);
                }
                self.print(&line);
            }
            if has_ended {
                return Ok(true);
            }
            self.flush().await?;
            tokio::select! {
                biased;
                cancelled = self.cancelled() => return cancelled.map(|()| false),
                () = yield_now() => {}
            }
        }
    }

    /// Waits for a key if the line does not fit below the `rows` that are new on the screen. Returns
    /// false if the user wants no more.
    pub(super) async fn pause_if_screen_is_full(
        &mut self,
        line: &str,
        rows: &mut usize,
    ) -> Result<bool, SessionEndReason> {
        let Some(page) = self.screen.and_then(ScreenSize::rows) else { return Ok(true) };
        let needed = width(&printable(line)).div_ceil(self.columns()).max(1);
        // Commands that were pasted or typed ahead must not be taken for answers.
        let is_ahead = self.keys.is_pasting
            || self.input.iter().skip(1).any(|byte| matches!(byte, b'\r' | b'\n'));
        if *rows > 0 && *rows + needed >= page && !is_ahead {
            self.output += "--More--".get(..self.columns() - 1).unwrap_or("--More--");
            let answer = loop {
                let Some(byte) = self.next_byte().await? else { break None };
                match self.decode(byte) {
                    Some(TerminalKey::Character(' ')) => break Some(0),
                    Some(TerminalKey::Enter | TerminalKey::Newer) => break Some(page),
                    Some(
                        TerminalKey::Character('q' | 'Q')
                        | TerminalKey::Cancel
                        | TerminalKey::EndOrDelete,
                    ) => break None,
                    Some(_) | None => {}
                }
            };
            self.output += "\r\x1b[K";
            let Some(used) = answer else { return Ok(false) };
            *rows = used;
        }
        *rows += needed;
        Ok(true)
    }
}

pub(super) fn too_long(limit: usize) -> Typed {
    Typed::Unusable(format!("a line can have at most {limit} bytes"))
}

fn typed_line(line: String) -> Typed {
    if line.contains(char::REPLACEMENT_CHARACTER) {
        return Typed::Unusable("this is not valid UTF-8; set your terminal to UTF-8".to_owned());
    }
    Typed::Line(line)
}
