//! The size of a terminal.

use serde::{Deserialize, Serialize};

/// The size of a terminal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScreenSize {
    pub rows: u16,
    pub columns: u16,
}

impl ScreenSize {
    /// Returns a size. A client that does not know a number sends 0.
    pub fn new(rows: u32, columns: u32) -> Self {
        let fit = |number| u16::try_from(number).unwrap_or(u16::MAX);
        Self { rows: fit(rows), columns: fit(columns) }
    }

    /// Returns the number of rows, if it is known.
    pub fn rows(self) -> Option<usize> {
        Some(usize::from(self.rows)).filter(|rows| *rows > 0)
    }

    pub fn columns(self) -> usize {
        if self.columns == 0 { 80 } else { usize::from(self.columns) }
    }

    /// Returns the sequence that tells the command line of this new size, among its other input.
    pub fn sequence(self) -> String {
        format!("\x1b[8;{};{}t", self.rows, self.columns)
    }
}
