//! Fuzzes the keys of a terminal. The edited line observes its limit, and its row fits on the screen
//! and has no control character.

use crate::limits::SHELL_LINE_BYTES_MAX;
use crate::shell::editor::keys::{KeyDecoder, TerminalKey};
use crate::shell::editor::line::{LineEditor, width};
use quorate_model::fuzz::{Chance, FuzzTarget, run};

/// The row is drawn about so many times for one input.
const DRAWS: usize = 16;
/// A key that moves or erases can pass the whole line. An input ends when its keys could have passed
/// so many bytes.
const PASSED_BYTES_MAX: usize = 1 << 20;

const CORPUS: [&str; 5] = [
    "show configuration\x1b[D\x1b[D\x7fx\x01\x1b[3~\x05\r\n",
    "set c text \"\u{6f22}e\u{301}\"\x17\x19\x1bb\x1bd\x1bf\x0b\x15\x19\r",
    "one\rtwo\r\x1b[A\x1bOA\x1b[B\x10\x0e\r",
    "first line\r\x12fi\x12\x7f\x1b[1;5C\r",
    "\x1b[200~a\tb?\n\x1b[201~\x03\x0c\x04?\t\r",
];
const TOKENS: [&str; 16] = [
    "\x1b",
    "\x1b[",
    "\x1b[A",
    "\x1b[D",
    "\x1b[200~",
    "1;",
    "\r",
    "\x01",
    "\x12",
    "\x17",
    "\x19",
    "\x7f",
    "\"",
    "\u{301}",
    "\u{6f22}",
    "\u{9b}",
];

fn check_row(editor: &mut LineEditor, chance: &mut Chance) {
    let columns = 4 + chance.below(100);
    let start = chance.below(editor.text().len());
    let secret = start..start + chance.below(8);

    let mut row = String::new();
    editor.forget_row();
    editor.draw("admin@node> ", columns, &[secret], &mut row);

    // Only sequences that move the cursor or erase may follow the text.
    let mut parts = row.split("\x1b[");
    let shown = parts.next().unwrap();
    assert!(width(shown) < columns && !shown.contains(char::is_control), "{row:?}");
    assert!(
        parts.all(|it| matches!(it.trim_start_matches(char::is_numeric), "D" | "K")),
        "{row:?}"
    );
}

fn check(input: &[u8], chance: &mut Chance) -> bool {
    let mut decoder = KeyDecoder::default();
    let mut editor = LineEditor::default();
    let mut has_line = false;
    let mut passed_bytes = 0;

    for chunk in input.chunks(1 + input.len() / DRAWS) {
        for key in chunk.iter().filter_map(|byte| decoder.push(*byte)) {
            if !matches!(key, TerminalKey::Character(_)) {
                passed_bytes += editor.text().len();
            }
            if passed_bytes > PASSED_BYTES_MAX {
                return has_line;
            }

            editor.edit(key);
            assert!(editor.text().len() <= SHELL_LINE_BYTES_MAX);

            if key == TerminalKey::Enter
                && let Some(line) = editor.take()
            {
                editor.remember(&line);
                has_line = true;
            }
        }
        editor.takes_help();
        check_row(&mut editor, chance);
    }
    has_line
}

#[test]
#[ignore = "slow"]
fn terminal_keys() {
    let (name, corpus) = ("terminal_keys", CORPUS.map(Vec::from).to_vec());
    run(&FuzzTarget { name, corpus, tokens: &TOKENS, cpu_ms_max: 5_000, check: &check });
}
