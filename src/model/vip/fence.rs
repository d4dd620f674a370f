//! The messages with which an agent has `quorate attend` run the fence (PROTOCOL P3).

use crate::base::ids::Boot;
use crate::base::limits::FENCE_FAILURE_CHARS_MAX;
use serde::{Deserialize, Serialize};

/// Identifies one run of the fence, so that a late result never counts for another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceId {
    pub boot: Boot,
    pub attempt: u64,
}

/// The command to run the fence once. Each answer repeats it while the agent waits for the result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceCommand {
    pub id: FenceId,
    pub partner: String,
    /// True if this card was the last leader. A slow fence can use it to let that card win.
    pub was_active: bool,
    #[serde(default)]
    pub program: PartnerProgram,
}

/// The two programs that concern the partner. They are ordered, run and reported alike.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum PartnerProgram {
    #[default]
    Fence,
    /// It succeeds only if the partner is removed, or stays off (PROTOCOL P10).
    AbsenceCheck,
}

/// The part of a report that says that this card may start alone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AbsenceReport {
    /// The time that a slow partner gets for its start.
    pub wait_ms: u64,
    pub check: FenceReport,
}

impl PartnerProgram {
    /// Returns its name for people.
    pub fn name(self) -> &'static str {
        match self {
            Self::Fence => "the fence",
            Self::AbsenceCheck => "the absence check",
        }
    }
}

/// The part of a report that says that there is a fence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceReport {
    /// The time after which `quorate attend` ends the program, and reports a failure.
    pub timeout_ms: u64,
    pub last: Option<FenceResult>,
}

/// The end of one run of the fence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceResult {
    pub id: FenceId,
    /// The error is one line for people.
    pub outcome: Result<(), String>,
}

/// Returns a text as one short line that is safe for logs, terminals and XML.
pub fn failure_line(text: &str) -> String {
    let separates = |character: char| !character.is_ascii_graphic() && !character.is_alphanumeric();
    let words: Vec<&str> = text.split(separates).filter(|word| !word.is_empty()).collect();
    words.join(" ").chars().take(FENCE_FAILURE_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_is_one_short_line() {
        assert_eq!(failure_line("\nno\r\n\tGerät\0\u{202e}\u{ffff}<1>\n"), "no Gerät <1>");
        assert_eq!(failure_line(&"ä".repeat(1_000)), "ä".repeat(FENCE_FAILURE_CHARS_MAX));
    }
}
