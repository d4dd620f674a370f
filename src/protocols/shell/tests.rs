//! Tests of the parts that need no agent. `netconf-tests/shell` has the others.

use super::editor::keys::{KeyDecoder, Motion, TerminalKey};
use super::editor::line::{LineEditor, width};
use super::grammar::words::{is_dangerous, quoted, split};
use super::output::pipes::{LineFilter, Pipes};
use super::output::show::Lines;
use crate::limits::{
    SHELL_HISTORY_BYTES_MAX, SHELL_HISTORY_LINES_MAX, SHELL_LAST_BYTES_MAX, SHELL_LINE_BYTES_MAX,
    SHELL_SEARCHED_BYTES_MAX,
};
use proptest::prelude::*;

fn keys(bytes: &[u8]) -> Vec<TerminalKey> {
    let mut decoder = KeyDecoder::default();
    let mut input = Vec::from_iter(bytes.iter().rev().copied());
    let mut keys = Vec::new();
    while let Some(byte) = input.pop() {
        keys.extend(decoder.push(byte));
        input.extend(decoder.unread.drain(..).rev());
    }
    keys
}

proptest! {
    #[test]
    fn any_text_can_be_written_as_one_harmless_word(text in r##"([\\"#;|{}? \t\n\x1bu]|.){0,12}"##) {
        let word = quoted(&text);
        prop_assert!(!word.contains(is_dangerous));
        let words = split(&word).unwrap();
        prop_assert!(words.len() == 1 && words[0].text == text && !words[0].is_separator());
    }

    #[test]
    fn pasted_text_has_no_keys(text in "([\x00-\x09\x0b\x0c\x0e-\x1f\x7f]|\x1b\\[(D|20|3~)|[a\"漢]){0,20}") {
        let mut expected = Vec::from_iter(text.chars().map(TerminalKey::Character));
        expected.push(TerminalKey::Cancel);
        prop_assert_eq!(keys(format!("\x1b[200~{text}\x1b[201~\x03").as_bytes()), expected);
    }

    #[test]
    fn a_driver_gets_each_character_once(text in "[a \t\"漢\u{200b}]{0,60}", columns in 4_usize..30) {
        let mut editor = LineEditor::default();
        editor.echo_plainly();
        let mut echo = String::new();
        for character in text.chars() {
            editor.edit(TerminalKey::Character(character));
            editor.draw("admin@node> ", columns, &[], &mut echo);
        }

        editor.leave_row("admin@node> ", &[], &mut echo);
        prop_assert_eq!(echo, format!("admin@node> {text}\r\n"));
    }

    #[test]
    fn no_keys_make_the_line_wider_than_the_screen(typed in "([\x01-\x1b\x7f]|\x1b\\[[A-D]|[ a漢\u{301}\u{9b}]|.){0,80}", columns in 4_usize..30) {
        let mut editor = LineEditor::default();
        editor.remember("an earlier line that is wider than any of these screens");
        for key in keys(typed.as_bytes()) {
            let mut row = String::new();
            editor.edit(key);
            editor.forget_row();
            editor.draw("admin@node> ", columns, &[], &mut row);
            let shown = row.split('\x1b').next().unwrap();
            prop_assert!(width(shown) < columns && !shown.contains(is_dangerous), "{row:?}");
        }
    }
}

#[test]
fn unknown_sequences_are_dropped_whatever_their_length() {
    let bytes = format!("\x1b[{}Z\x1b[D\r\n", "1;".repeat(10_000));
    assert_eq!(keys(bytes.as_bytes()), [TerminalKey::Move(Motion::Left), TerminalKey::Enter]);
}

#[test]
fn a_line_that_has_lost_characters_is_not_carried_out() {
    let mut editor = LineEditor::default();
    for (bytes, fits) in [(SHELL_LINE_BYTES_MAX + 1, false), (SHELL_LINE_BYTES_MAX, true)] {
        (0..bytes).for_each(|_| editor.edit(TerminalKey::Character('x')));
        assert_eq!(editor.take().is_some(), fits);
    }
}

#[test]
fn the_history_forgets_its_oldest_lines() {
    for (digits, kept) in [(4, SHELL_HISTORY_LINES_MAX), (1024, SHELL_HISTORY_BYTES_MAX / 1024)] {
        let mut editor = LineEditor::default();
        (0..2000).for_each(|number| editor.remember(&format!("{number:0digits$}")));
        (0..2000).for_each(|_| editor.edit(TerminalKey::Older));
        assert_eq!(editor.before_cursor().parse(), Ok(2000 - kept));
    }
}

fn filtered(filter: LineFilter, lines: Vec<String>) -> Vec<String> {
    let (mut pipes, mut lines): (_, Lines) =
        (Pipes { filters: vec![filter], ..Pipes::default() }, Box::new(lines.into_iter()));
    pipes.take(&mut lines, usize::MAX).0
}

#[test]
fn last_keeps_only_so_many_bytes() {
    assert_eq!(
        filtered(LineFilter::last(100), vec!["x".repeat(SHELL_LAST_BYTES_MAX / 4); 10]).len(),
        4
    );
}

#[test]
fn a_pattern_is_searched_only_at_the_beginning_of_a_long_line() {
    let lines = [1, 0].map(|less| "x".repeat(SHELL_SEARCHED_BYTES_MAX - less) + "y").to_vec();
    assert_eq!(filtered(LineFilter::matching("y", true).unwrap(), lines.clone()), lines[..1]);
}

#[test]
fn a_pattern_that_is_costly_to_parse_is_refused() {
    let is_accepted = |pattern: String| LineFilter::matching(&pattern, true).is_some();
    assert!(is_accepted(r"\d".repeat(100)));
    assert!(is_accepted(format!("(?u)[{}&&a]", r"\pL".repeat(32))));
    assert!(!is_accepted(format!("(?u)[{}&&a]", r"\pL".repeat(33))));
    assert!(!is_accepted(format!("[{}]", "a".repeat(8 << 10))));
}

#[test]
fn the_input_of_a_request_can_leave_a_container_but_not_contradict_itself() {
    use super::grammar::command::{OutputSource, ShellCommand, parse};
    let module =
        "module m { namespace urn:m; prefix m; rpc ping { input { leaf count { type uint8; }
        container opt { leaf ttl { type uint8; } } list hop { key n; leaf n { type uint8; } }
        choice c { leaf a { type empty; } leaf b { type empty; } } } } }";
    let schema = quorate_model::yang::libyang::compile_for_test(&[("m", module)]);
    let input = |line| {
        let Ok(ShellCommand::Print(OutputSource::Request(path, edits), _)) =
            parse(&schema, &Default::default(), None, &split(line).unwrap())
        else {
            panic!("{line}")
        };
        let call = super::grammar::request::call_of(&schema, &path, edits).ok()?;
        Some(quorate_model::yang::json::print::object_text(
            &schema,
            Some(call.operation),
            call.input.ok()?.as_ref(),
        ))
    };
    let expected = r#"{"count":2,"opt":{"ttl":3},"hop":[{"n":1},{"n":2}]}"#;
    assert_eq!(input("request ping opt ttl 3 hop 1 hop 2 count 2").unwrap(), expected);
    assert_eq!(input("request ping count 1 count 2"), None);
    assert_eq!(input("request ping a b"), None);
}
