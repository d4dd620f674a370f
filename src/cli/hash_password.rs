//! `quorate hash-password`: prints a password hash for the configuration file.

use crate::service::auth::hashing;
use anyhow::{Context, bail, ensure};
use clap::Args;
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};
use std::io::{self, BufRead, IsTerminal, Write};
use std::process::ExitCode;

/// The character of Ctrl-C, which the terminal passes on like any other while signals are off.
const INTERRUPT: char = '\u{3}';

const AFTER_HELP: &str = "\
On a terminal, the command asks for the password twice. Otherwise it reads the password from the
first line of standard input. The password is never an argument, because every user of the machine
can see arguments.

Examples:
  quorate hash-password
  printf '%s\\n' \"$PASSWORD\" | quorate hash-password";

/// Print the hash of a password, for the setting password-hash.
#[derive(Debug, Args)]
#[command(after_long_help = AFTER_HELP)]
pub(super) struct HashPasswordArguments {}

impl HashPasswordArguments {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let Self {} = self;
        let password = if io::stdin().is_terminal() {
            let password = read_password("Password: ")?;
            ensure!(read_password("Again: ")? == password, "the two passwords differ");
            password
        } else {
            read_line(&mut io::stdin().lock())?
        };
        ensure!(!password.is_empty(), "the password is empty");
        let hash = hashing::new_hash(&password)?;
        writeln!(io::stdout(), "{}", hash.as_str())?;
        Ok(ExitCode::SUCCESS)
    }
}

/// A terminal that does not show the input. Dropping the value restores the terminal.
struct HiddenInput(Termios);

impl HiddenInput {
    fn new() -> io::Result<Self> {
        let before = tcgetattr(io::stdin())?;
        let mut hidden = before.clone();
        // Ctrl-C sends no signal, so that it cannot end the process before the terminal is
        // restored.
        hidden.local_modes.remove(LocalModes::ECHO | LocalModes::ISIG);
        tcsetattr(io::stdin(), OptionalActions::Flush, &hidden)?;
        Ok(Self(before))
    }
}

impl Drop for HiddenInput {
    fn drop(&mut self) {
        // This fails only if the terminal is closed.
        let _ = tcsetattr(io::stdin(), OptionalActions::Flush, &self.0);
    }
}

fn read_password(prompt: &str) -> anyhow::Result<String> {
    let hidden = HiddenInput::new().context("cannot hide the password on this terminal")?;
    io::stderr().write_all(prompt.as_bytes())?;
    let line = read_line(&mut io::stdin().lock());
    drop(hidden);
    io::stderr().write_all(b"\n")?;
    let line = line?;
    if line.contains(INTERRUPT) {
        bail!("interrupted");
    }
    Ok(line)
}

/// Returns the next line without its line ending.
fn read_line(input: &mut impl BufRead) -> anyhow::Result<String> {
    let mut line = String::new();
    input.read_line(&mut line).context("cannot read the password")?;
    let line = line.strip_suffix('\n').unwrap_or(&line);
    Ok(line.strip_suffix('\r').unwrap_or(line).to_owned())
}

#[cfg(test)]
mod tests {
    use super::read_line;

    #[test]
    fn a_password_is_a_line_without_its_line_ending() {
        for (text, password) in [
            ("secret", "secret"),
            ("se cret \n", "se cret "),
            ("secret\r\nmore\n", "secret"),
            ("", ""),
        ] {
            assert_eq!(read_line(&mut text.as_bytes()).unwrap(), password);
        }
        assert!(read_line(&mut &b"\xff\n"[..]).is_err());
    }
}
