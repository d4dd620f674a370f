//! Shows the progress of a long command in one line on a terminal.
//!
//! The line belongs to the thread that has started it. On any other thread, such as those of an
//! agent, the functions that report a step do nothing.

use super::{clock, lock};
use crate::limits::{PROGRESS_DELAY_MS, PROGRESS_INTERVAL_MS};
use quorate_model::base::time::Timestamp;
use rustix::process::getpgrp;
use rustix::termios::{tcgetpgrp, tcgetwinsize};
use std::cell::RefCell;
use std::io::{self, IsTerminal, Read, Write};
use std::os::fd::AsFd;
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// Erases from the cursor to the end of the row (ECMA-48, 8.3.41).
const ERASE_REST: &str = "\x1b[K";
/// The width of a terminal that does not know its own, such as a serial console.
const DEFAULT_COLUMNS: u16 = 80;

thread_local! {
    /// The line that this thread has started.
    static LINE: RefCell<Option<Arc<Mutex<LineState>>>> = const { RefCell::new(None) };
}

/// A line on standard error with the current step. It is erased when this value is dropped.
///
/// Until then, all output must go through `SharedOutput`.
#[must_use]
pub(crate) struct ProgressLine {
    drawer: Option<JoinHandle<()>>,
}

impl ProgressLine {
    /// Begins with this step. Shows nothing unless standard error is a terminal that can erase.
    pub(crate) fn start(step: &str) -> Self {
        let is_dumb = std::env::var_os("TERM").is_some_and(|name| name == "dumb");
        if is_dumb || !io::stderr().is_terminal() {
            return Self { drawer: None };
        }

        let began = clock::now();
        let line = Arc::new(Mutex::new(LineState {
            step: Step { text: step.to_owned(), bytes: None },
            began,
            visible_from: Some(began.plus_ms(PROGRESS_DELAY_MS)),
            is_drawn: false,
            has_ended: false,
        }));
        LINE.set(Some(Arc::clone(&line)));

        // The command also works without this thread.
        let drawer = thread::Builder::new().spawn(move || draw_until_end(&line)).ok();
        Self { drawer }
    }
}

impl Drop for ProgressLine {
    fn drop(&mut self) {
        end();

        if let Some(drawer) = self.drawer.take() {
            drawer.thread().unpark();
            // A panic of that thread is printed already.
            drop(drawer.join());
        }
    }
}

/// Returns whether this thread has a line, so that it is worth asking for an amount.
pub(crate) fn is_active() -> bool {
    LINE.with_borrow(Option::is_some)
}

/// Begins the next step.
pub(crate) fn step(text: &str) {
    update(|line| line.step = Step { text: text.to_owned(), bytes: None });
}

/// Begins a step that shows the bytes that `count` reports, and their `total` if it is known.
pub(crate) fn counted_step(text: &str, total: Option<u64>) {
    let bytes = Some(ByteCount { done: 0, total });
    update(|line| line.step = Step { text: text.to_owned(), bytes });
}

/// Adds bytes to the current step, if it counts them.
pub(crate) fn count(length: usize) {
    update(|line| {
        if let Some(bytes) = &mut line.step.bytes {
            bytes.done = bytes.done.saturating_add(u64::try_from(length).unwrap_or(u64::MAX));
        }
    });
}

/// Returns an amount of bytes for people. It is rounded down.
pub(crate) fn size_text(bytes: u64) -> String {
    match bytes {
        0..1024 => format!("{bytes} bytes"),
        1024..1_048_576 => format!("{} KiB", bytes >> 10),
        _ => format!("{}.{} MiB", bytes >> 20, (bytes.saturating_mul(10) >> 20) % 10),
    }
}

fn update(change: impl FnOnce(&mut LineState)) {
    LINE.with_borrow(|line| {
        if let Some(line) = line {
            change(&mut lock(line));
        }
    });
}

fn end() {
    update(|line| {
        line.hide();
        line.has_ended = true;
    });
    LINE.set(None);
}

fn draw_until_end(line: &Mutex<LineState>) {
    while !lock(line).has_ended {
        lock(line).draw(clock::now());
        thread::park_timeout(Duration::from_millis(PROGRESS_INTERVAL_MS));
    }
}

/// The state that a command shares with the thread that draws its line.
struct LineState {
    step: Step,
    began: Timestamp,
    /// `None` while the cursor may be behind other output, and after the end.
    visible_from: Option<Timestamp>,
    is_drawn: bool,
    has_ended: bool,
}

impl LineState {
    fn draw(&mut self, now: Timestamp) {
        if self.visible_from.is_none_or(|from| now < from) {
            return;
        }
        if is_in_background() {
            // The row belongs to the shell now.
            self.is_drawn = false;
            return;
        }

        let columns = tcgetwinsize(io::stderr()).map_or(0, |size| size.ws_col);
        let columns = if columns == 0 { DEFAULT_COLUMNS } else { columns };
        // Some terminals begin a new row as soon as the last column is filled.
        let text = self.step.line(now.ms_since(self.began) / 1000, usize::from(columns - 1));

        replace_row(&text);
        self.is_drawn = true;
    }

    fn hide(&mut self) {
        self.visible_from = None;
        if std::mem::take(&mut self.is_drawn) && !is_in_background() {
            replace_row("");
        }
    }
}

fn is_in_background() -> bool {
    tcgetpgrp(io::stderr()).is_ok_and(|foreground| foreground != getpgrp())
}

fn replace_row(text: &str) {
    // A terminal that has gone must not end the command.
    drop(io::stderr().write_all(format!("\r{text}{ERASE_REST}").as_bytes()));
}

/// A part of the work of a command.
struct Step {
    text: String,
    bytes: Option<ByteCount>,
}

/// The bytes that a step has processed.
struct ByteCount {
    done: u64,
    total: Option<u64>,
}

impl Step {
    /// Returns at most `columns` characters. The text is shortened before the figures are.
    fn line(&self, elapsed_s: u64, columns: usize) -> String {
        let amount = match self.bytes {
            Some(ByteCount { done, total: Some(total) }) => {
                format!(", {} of {}", size_text(done), size_text(total))
            }
            Some(ByteCount { done: done @ 1.., total: None }) => format!(", {}", size_text(done)),
            Some(_) | None => String::new(),
        };
        let figures = format!("{amount} ({elapsed_s} s)");

        // Each character must take one column, also in a name that a user has typed.
        let plain = |it: char| if it == ' ' || it.is_ascii_graphic() { it } else { '?' };
        let text = self.text.chars().map(plain).take(columns.saturating_sub(figures.len()));
        text.chain(figures.chars()).take(columns).collect()
    }
}

/// A reader or a writer whose bytes count for the current step.
pub(crate) struct Counted<T>(pub(crate) T);

impl<T: Read> Read for Counted<T> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).inspect(|length| count(*length))
    }
}

impl<T: Write> Write for Counted<T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes).inspect(|length| count(*length))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// An output that may reach the terminal of the line. It keeps the two apart.
pub(crate) struct SharedOutput<W>(pub(crate) W);

impl<W: Write + AsFd> Write for SharedOutput<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !is_active() || bytes.is_empty() || is_regular_file(&self.0) {
            return self.0.write(bytes);
        }
        if !self.0.as_fd().is_terminal() {
            // The reader of a pipe can print the data at any later time.
            end();
            return self.0.write(bytes);
        }

        update(LineState::hide);
        self.0.write_all(bytes)?;
        self.0.flush()?;

        if bytes.ends_with(b"\n") {
            update(|line| line.visible_from = Some(clock::now().plus_ms(PROGRESS_DELAY_MS)));
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

fn is_regular_file(output: impl AsFd) -> bool {
    let status = rustix::fs::fstat(output);
    status.is_ok_and(|it| rustix::fs::FileType::from_raw_mode(it.st_mode).is_file())
}
