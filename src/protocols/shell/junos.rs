//! The commands and phrases that programs written for Junos rely on, such as netmiko and Ansible. A session
//! gets these phrases after its first `set cli`.

use super::ShellError;
use super::grammar::parser::{Keyword, WordParser, WordResult};
use quorate_model::base::text::screen::ScreenSize;
use quorate_model::request::operations::TransactionKind;

/// The answer to `configure`.
pub const ENTERING: &str = "Entering configuration mode";

/// The line before the message about a wrong command. scrapli sees a failure only by such phrases.
pub const SYNTAX_ERROR: &str = "syntax error.";

/// The answer to the deletion of something absent. A playbook must work a second time.
pub const NOT_FOUND: &str = "warning: statement not found";

/// A setting of `set cli`.
#[derive(Debug, Clone, Copy)]
pub enum TerminalSetting {
    Columns(u16),
    /// The rows of a page. With 0, the output does not wait.
    Rows(u16),
    /// A space completes no word. That is always so.
    PlainSpace,
    /// No line has the time. That is always so.
    NoTimestamp,
}

impl TerminalSetting {
    /// Changes the size of a terminal, and returns the answer.
    pub fn apply(self, screen: &mut Option<ScreenSize>) -> String {
        match self {
            Self::Columns(columns) => {
                *screen = screen.map(|size| ScreenSize { columns, ..size });
                format!("Screen width set to {columns}")
            }
            Self::Rows(rows) => {
                *screen = screen.map(|size| ScreenSize { rows, ..size });
                format!("Screen length set to {rows}")
            }
            Self::PlainSpace => "Disabling complete-on-space".to_owned(),
            Self::NoTimestamp => "CLI timestamp disabled".to_owned(),
        }
    }
}

/// Reads the words after `set` outside the configuration mode.
pub(super) fn setting(parser: &mut WordParser<'_>) -> WordResult<TerminalSetting> {
    if !parser.unlisted("cli") {
        return Err(ShellError::new("enter `configure` first"));
    }
    if parser.unlisted("timestamp") {
        let setting = Keyword("disable", "No line has the time.", TerminalSetting::NoTimestamp);
        let setting = parser.keyword(&[setting])?;
        return parser.finish().map(|()| setting);
    }
    let sized = parser.keyword::<Option<fn(u16) -> TerminalSetting>>(&[
        Keyword("complete-on-space", "Can only be off.", None),
        Keyword("screen-length", "The rows of a page, or 0.", Some(TerminalSetting::Rows)),
        Keyword("screen-width", "The columns.", Some(TerminalSetting::Columns)),
    ])?;
    let setting = match sized {
        Some(sized) => sized(parser.free("<size>", "A number.", |it| it.parse().ok())?),
        None => {
            parser.keyword(&[Keyword("off", "Only Tab completes.", TerminalSetting::PlainSpace)])?
        }
    };
    parser.finish().map(|()| setting)
}

/// Returns the lines after a successful `commit`.
pub fn success(kind: TransactionKind) -> Vec<String> {
    let complete = "commit complete".to_owned();
    match kind {
        TransactionKind::Check | TransactionKind::Validate => {
            vec!["configuration check succeeds".to_owned()]
        }
        TransactionKind::Commit | TransactionKind::Cancel => vec![complete],
        TransactionKind::Confirmed { timeout_s } => {
            vec![
                format!(
                    "commit confirmed will be automatically rolled back in {timeout_s} seconds"
                ),
                complete,
            ]
        }
    }
}
