//! Decides about a module with bytes that are not UTF-8. Published modules often have some in descriptions.

use super::outline::{OutlineStatement, local_name};
use crate::base::text::line_at;
use crate::yang::libyang::CompileError;

/// The statements that only people read. `info` is the help text of ConfD.
const DESCRIPTIVE: [&str; 5] = ["contact", "description", "info", "organization", "reference"];

/// Returns the warning for a text in which such bytes were replaced, the first one at `line`.
///
/// # Errors
/// One of them is in a name, a default, a pattern or another statement with an effect.
pub(in crate::yang::libyang) fn check_stray_bytes(
    origin: &str,
    text: &str,
    line: usize,
) -> Result<CompileError, CompileError> {
    let has_effect = |keyword: &str, _| !DESCRIPTIVE.contains(&local_name(keyword));
    let is_damaged = |statement: &&OutlineStatement| {
        [&statement.keyword, &statement.argument]
            .iter()
            .any(|word| word.contains(char::REPLACEMENT_CHARACTER))
    };

    // libyang reports a text that is malformed.
    let module = OutlineStatement::read(text, &has_effect).unwrap_or_default();
    if let Some(statement) = module.flattened().find(is_damaged) {
        let reason = "this is not valid UTF-8; save the file as UTF-8";
        return Err(CompileError::at(origin, line_at(text, statement.range.start), reason));
    }

    let reason = "replaced bytes that are not valid UTF-8; save the file as UTF-8. A node that has read \
                  them as Windows-1252 keeps its schema-id only with: iconv -f WINDOWS-1252 -t UTF-8";
    Ok(CompileError::at(origin, line, reason))
}
