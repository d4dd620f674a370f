//! Applies a unified diff, so that the build does not need the program `patch`.

use std::error::Error;
use std::path::Path;

/// Changes the files below `directory`. Each hunk must match exactly, at the line that it names.
pub(crate) fn apply(diff: &str, directory: &Path) -> Result<(), Box<dyn Error>> {
    for section in diff.split("\n--- a/").skip(1) {
        let name = section.lines().next().ok_or("the patch lacks the name of a file")?;
        let file = directory.join(name);
        let text = std::fs::read_to_string(&file).map_err(|error| format!("{name}: {error}"))?;
        let mut lines: Vec<&str> = text.lines().collect();

        // From the end, so that no hunk moves the lines of another.
        let hunks: Vec<&str> = section.split("\n@@ -").skip(1).collect();
        for hunk in hunks.into_iter().rev() {
            let start: usize = hunk.split([',', ' ']).next().unwrap_or_default().parse()?;
            let old = side(hunk, '-');
            let range = start.saturating_sub(1)..start.saturating_sub(1) + old.len();
            if lines.get(range.clone()) != Some(old.as_slice()) {
                return Err(format!("the patch does not match line {start} of {name}").into());
            }
            lines.splice(range, side(hunk, '+'));
        }

        std::fs::write(file, lines.join("\n") + "\n")?;
    }
    Ok(())
}

/// Returns the lines of a hunk before (`-`) or after (`+`) the change.
fn side(hunk: &str, sign: char) -> Vec<&str> {
    hunk.lines().skip(1).filter_map(|line| line.strip_prefix([' ', sign])).collect()
}
