//! The text that a handler sends while its operation runs.

use crate::limits::PROGRESS_BYTES_MAX;
use crate::runtime::lock;
use sha2::{Digest, Sha256};
use std::sync::Mutex;
use tokio::sync::Notify;

const GAP: &str = "\n[Some text is missing here, because it came faster than it was read.]\n";

/// The text on its way to one client. Adding to it never waits, so a slow client does not hold up
/// the other messages of the application.
#[derive(Default)]
pub(crate) struct Progress {
    text: Mutex<ProgressText>,
    added: Notify,
}

#[derive(Default)]
struct ProgressText {
    waiting: String,
    /// True if `waiting` ends with the note about missing text.
    is_full: bool,
    /// The digest of all text so far, without white space and control characters.
    digest: Sha256,
}

impl Progress {
    /// Adds a chunk of text, or a note if the buffer is full.
    pub(crate) fn add(&self, chunk: &str) {
        let mut text = lock(&self.text);
        if text.is_full || chunk.is_empty() {
            return;
        }

        text.is_full = text.waiting.len() + chunk.len() > PROGRESS_BYTES_MAX;
        let chunk = if text.is_full { GAP } else { chunk };
        text.waiting.push_str(chunk);
        digest_words(&mut text.digest, chunk);
        self.added.notify_one();
    }

    /// Returns whether there is no text to take.
    pub(crate) fn is_empty(&self) -> bool {
        lock(&self.text).waiting.is_empty()
    }

    /// Waits until there is text to take.
    pub(crate) async fn arrived(&self) {
        while self.is_empty() {
            self.added.notified().await;
        }
    }

    /// Takes the text that waits.
    pub(crate) fn take(&self) -> String {
        let mut text = lock(&self.text);
        text.is_full = false;
        std::mem::take(&mut text.waiting)
    }

    /// Returns whether `whole` says the same as all chunks so far. Handlers repeat their text in
    /// the output, for the clients that get only the reply.
    pub(crate) fn is_repeated_by(&self, whole: &str) -> bool {
        let mut digest = Sha256::new();
        digest_words(&mut digest, whole);
        !whole.trim().is_empty() && digest.finalize() == lock(&self.text).digest.clone().finalize()
    }
}

fn digest_words(digest: &mut Sha256, text: &str) {
    // In the output, U+FFFD stands for each character that XML forbids.
    let is_gap = |character: char| {
        character.is_whitespace() || matches!(character, ..' ' | '\u{FFFD}'..='\u{FFFF}')
    };
    text.split(is_gap).for_each(|word| digest.update(word));
}

#[cfg(test)]
mod tests {
    use super::{GAP, PROGRESS_BYTES_MAX, Progress};

    #[test]
    fn a_repaired_output_repeats_coloured_text() {
        let progress = Progress::default();
        progress.add("memory \u{1b}[32mpassed\u{ffff}\n");
        assert!(progress.is_repeated_by("memory \u{fffd}[32mpassed\u{fffd}"));
        assert!(!progress.is_repeated_by("memory \u{fffd}[31mfailed"));
    }

    #[test]
    fn text_beyond_the_limit_is_replaced_by_one_note() {
        let (progress, half) = (Progress::default(), "x".repeat(PROGRESS_BYTES_MAX / 2));
        (0..5).for_each(|_| progress.add(&half));
        assert!(progress.take() == half.repeat(2) + GAP);

        progress.add("later");
        assert_eq!(progress.take(), "later");
        assert!(!progress.is_repeated_by(&(half.repeat(5) + "later")));
    }
}
