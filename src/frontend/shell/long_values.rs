//! A quoted value that goes on in further lines, such as a pasted certificate.

use super::console::{HiddenInput, Typed, too_long};
use super::{ShellResult, ShellSession};
use quorate_protocols::limits::SHELL_LINE_BYTES_MAX;
use quorate_protocols::shell::ShellError;
use quorate_protocols::shell::grammar::words::{LINE_BREAK, ends_in_quotes};

const CONTINUATION_PROMPT: &str = "\"> ";

impl ShellSession<'_> {
    /// Reads on while a quote is open, and returns all as one line. `None` means Ctrl-C.
    pub(super) async fn with_further_lines(&mut self, line: String) -> ShellResult<Option<String>> {
        // After a mistake, a driver would wait for its prompt in vain.
        let is_mistake = self.speaks_junos && !line.contains("-----BEGIN ");
        if !ends_in_quotes(&line, false) || is_mistake {
            return Ok(Some(line));
        }

        self.console.unseen = self.unseen_after(&line);
        let prompt = if self.console.screen.is_some() { CONTINUATION_PROMPT } else { "" };

        let mut joined = line;
        loop {
            let typed = match self.console.read_line(prompt, false).await? {
                Typed::Line(next) if joined.len() + next.len() > SHELL_LINE_BYTES_MAX => {
                    too_long(SHELL_LINE_BYTES_MAX)
                }
                typed => typed,
            };

            match typed {
                Typed::Line(next) => {
                    joined.extend([LINE_BREAK, &next]);
                    self.hide_private_key(&next);
                    if !ends_in_quotes(&next, true) {
                        return Ok(Some(joined));
                    }
                }
                Typed::Unusable(reason) => return Err(ShellError::new(reason).into()),
                // The command reports the missing quote.
                Typed::End => return Ok(Some(joined)),
                Typed::Cancel | Typed::Tab | Typed::Help => return Ok(None),
            }
        }
    }

    /// Returns what must not be shown of the lines that continue the last value of this one.
    pub(super) fn unseen_after(&self, line: &str) -> HiddenInput {
        let is_secret = self.console.secrets_in(line).iter().any(|it| it.end == line.len());
        if is_secret || self.has_person() && begins_private_key(line) {
            HiddenInput::Everything
        } else {
            HiddenInput::Nothing
        }
    }

    /// Hides the rest of a value if this line of it begins a private key.
    pub(super) fn hide_private_key(&mut self, line: &str) {
        if self.has_person() && begins_private_key(line) {
            self.console.unseen = HiddenInput::Everything;
        }
    }
}

fn begins_private_key(line: &str) -> bool {
    line.contains("-----BEGIN ") && line.contains("PRIVATE KEY")
}
