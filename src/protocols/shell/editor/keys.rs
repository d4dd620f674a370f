//! Decodes the bytes of a terminal into keys: UTF-8, and the control sequences of ECMA-48. Both can
//! arrive in chunks.

use quorate_model::base::text::screen::ScreenSize;

const ESCAPE: u8 = 0x1b;

/// The bytes of a control sequence that are kept. No known sequence is longer.
const SEQUENCE_BYTES_MAX: usize = 24;

/// A key, by its meaning.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TerminalKey {
    Character(char),
    Enter,
    Tab,
    /// Ctrl-C.
    Cancel,
    /// Ctrl-D.
    EndOrDelete,
    Move(Motion),
    /// Deletes the text that the motion passes.
    Erase(Motion),
    Yank,
    Older,
    Newer,
    Search,
    ClearScreen,
    Resize(ScreenSize),
}

/// A movement of the cursor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Motion {
    Left,
    Right,
    WordLeft,
    WordRight,
    Home,
    End,
}

/// The state between two bytes.
#[derive(Debug, Default)]
pub struct KeyDecoder {
    /// The beginning of a character or of a sequence.
    unfinished: Vec<u8>,
    follows_return: bool,
    /// True between the two sequences around pasted text. All of that text is ordinary characters.
    pub is_pasting: bool,
    /// Bytes that looked like a part of a sequence or a character at first. Push them again before all others.
    pub unread: Vec<u8>,
}

impl KeyDecoder {
    /// Takes a byte, and returns the key that it completes.
    pub fn push(&mut self, byte: u8) -> Option<TerminalKey> {
        let follows_return = std::mem::replace(&mut self.follows_return, byte == b'\r');
        if self.is_pasting && self.unfinished.first() == Some(&ESCAPE) {
            return self.after_pasted_escape(byte);
        }

        if byte < b' ' || byte == 0x7f && self.unfinished != [ESCAPE] {
            // Half a character must not vanish from the line.
            if self.unfinished.first().is_some_and(|first| *first != ESCAPE) {
                self.unfinished.clear();
                self.unread = vec![byte];
                return Some(TerminalKey::Character(char::REPLACEMENT_CHARACTER));
            }

            self.unfinished.clear();
            self.unfinished.extend((byte == ESCAPE).then_some(byte));
            if self.is_pasting && !matches!(byte, b'\r' | b'\n' | ESCAPE) {
                return Some(TerminalKey::Character(byte.into()));
            }
            return control_key(byte).filter(|_| byte != b'\n' || !follows_return);
        }

        let mut bytes = std::mem::take(&mut self.unfinished);
        bytes.truncate(SEQUENCE_BYTES_MAX);
        bytes.push(byte);
        match *bytes {
            [ESCAPE, b'[' | b'O'] | [ESCAPE, b'[', .., b' '..=b'?'] => {}
            [ESCAPE, ref sequence @ ..] => return self.sequence_key(sequence),
            _ => match std::str::from_utf8(&bytes) {
                Ok(text) => return text.chars().next().map(TerminalKey::Character),
                Err(error) if error.error_len().is_none() => {}
                Err(_) => return Some(TerminalKey::Character(char::REPLACEMENT_CHARACTER)),
            },
        }
        self.unfinished = bytes;
        None
    }

    /// Only the marks of a paste and a new size are sequences here. Otherwise the escape is a character.
    fn after_pasted_escape(&mut self, byte: u8) -> Option<TerminalKey> {
        let mut sequence = self.unfinished.split_off(1);
        sequence.push(byte);

        let is_of_size = sequence.starts_with(b"[8;")
            && sequence.len() <= SEQUENCE_BYTES_MAX
            && matches!(byte, b'0'..=b'9' | b';' | b't');
        let known: [&[u8]; 3] = [b"[200~", b"[201~", b"[8;"];
        if !is_of_size && !known.iter().any(|it| it.starts_with(&sequence)) {
            self.unfinished.clear();
            self.follows_return = false;
            self.unread = sequence;
            return Some(TerminalKey::Character(ESCAPE.into()));
        }

        if matches!(byte, b'~' | b't') {
            self.unfinished.clear();
            return self.sequence_key(&sequence);
        }
        self.unfinished.extend(sequence);
        None
    }

    /// Returns the key of the bytes after an escape character.
    fn sequence_key(&mut self, sequence: &[u8]) -> Option<TerminalKey> {
        use TerminalKey::{Erase, Move};
        Some(match std::str::from_utf8(sequence).ok()? {
            "[A" | "OA" => TerminalKey::Older,
            "[B" | "OB" => TerminalKey::Newer,
            "[C" | "OC" => Move(Motion::Right),
            "[D" | "OD" => Move(Motion::Left),
            "[H" | "OH" | "[1~" | "[7~" => Move(Motion::Home),
            "[F" | "OF" | "[4~" | "[8~" => Move(Motion::End),
            "[1;5C" | "[1;3C" | "f" => Move(Motion::WordRight),
            "[1;5D" | "[1;3D" | "b" => Move(Motion::WordLeft),
            "[3~" => Erase(Motion::Right),
            "d" => Erase(Motion::WordRight),
            "\x7f" => Erase(Motion::WordLeft),
            mark @ ("[200~" | "[201~") => {
                self.is_pasting = mark == "[200~";
                return None;
            }
            other => {
                let (rows, columns) =
                    other.strip_prefix("[8;")?.strip_suffix('t')?.split_once(';')?;
                TerminalKey::Resize(ScreenSize::new(rows.parse().ok()?, columns.parse().ok()?))
            }
        })
    }
}

/// Returns the meaning of a control character, as in Emacs.
fn control_key(byte: u8) -> Option<TerminalKey> {
    use TerminalKey::{Erase, Move};
    Some(match byte ^ 0x40 {
        b'A' => Move(Motion::Home),
        b'B' => Move(Motion::Left),
        b'C' => TerminalKey::Cancel,
        b'D' => TerminalKey::EndOrDelete,
        b'E' => Move(Motion::End),
        b'F' => Move(Motion::Right),
        b'H' | b'?' => Erase(Motion::Left),
        b'I' => TerminalKey::Tab,
        b'J' | b'M' => TerminalKey::Enter,
        b'K' => Erase(Motion::End),
        b'L' => TerminalKey::ClearScreen,
        b'N' => TerminalKey::Newer,
        b'P' => TerminalKey::Older,
        b'R' => TerminalKey::Search,
        b'U' => Erase(Motion::Home),
        b'W' => Erase(Motion::WordLeft),
        b'Y' => TerminalKey::Yank,
        _ => return None,
    })
}
