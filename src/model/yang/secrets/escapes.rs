//! Finds a value in a text that has quoted it with backslashes, as Python, JSON and Rust do.

use std::ops::Range;

/// Returns the places of a value with escapes. Backslashes are skipped, because a text can be quoted twice.
pub(super) fn escaped_spans(value: &str, text: &str) -> Vec<Range<usize>> {
    let needs_escape = |it: char| !it.is_ascii() || it.is_control() || r#"\'"/"#.contains(it);
    if !value.contains(needs_escape) || !text.contains('\\') {
        return Vec::new();
    }

    let characters = value.chars().filter(|it| *it != '\\');
    let end_behind = |start: usize| {
        let rest = characters.clone().try_fold(text.get(start..)?, |rest, character| {
            behind(rest.trim_start_matches('\\'), character)
        })?;
        Some(text.len() - rest.len())
    };

    let starts = text.char_indices().filter(|(_, it)| *it != '\\').map(|(start, _)| start);
    let spans = starts.filter_map(|start| Some(start..end_behind(start)?));
    spans.filter(|span| !span.is_empty()).collect()
}

/// Returns the rest of a text that begins with this character, or with its escape behind the backslash.
fn behind(text: &str, character: char) -> Option<&str> {
    let letter = match character {
        '\n' => 'n',
        '\r' => 'r',
        '\t' => 't',
        _ => character,
    };
    let is_printable = character.is_ascii() && !character.is_control();

    match text.strip_prefix([character, letter]) {
        None if !is_printable && text.starts_with(['u', 'U', 'x']) => {
            numeric_escapes(character).iter().find_map(|it| text.strip_prefix(it.as_str()))
        }
        rest => rest,
    }
}

fn numeric_escapes(character: char) -> [String; 5] {
    let code = u32::from(character);
    let (mut units, mut bytes) = ([0; 2], [0; 4]);
    let units = character.encode_utf16(&mut units).iter().map(|it| format!("u{it:04x}"));
    let bytes = character.encode_utf8(&mut bytes).bytes().map(|it| format!("x{it:02x}"));

    [
        Vec::from_iter(units).join("\\"),
        Vec::from_iter(bytes).join("\\"),
        format!("x{code:02x}"),
        format!("U{code:08x}"),
        format!("u{{{code:x}}}"),
    ]
}
