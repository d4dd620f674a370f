//! Checks the settings that `conf/fence-reset-line` and `conf/slot-is-empty` have for their presence line.

/// Warns if these scripts will not read that line. It runs no program, because an absence check may
/// switch the partner off.
pub(super) fn warn_if_unstated() {
    let variable = |name| std::env::var(name).unwrap_or_default();
    let line = variable("FENCE_PRESENT_LINE");
    let has_line = |name| variable(name).split([',', ' ']).any(|listed| listed == line);

    if !line.is_empty() && has_line("FENCE_ACTIVE_LOW") == has_line("FENCE_ACTIVE_HIGH") {
        tracing::warn!(
            line,
            "the polarity of FENCE_PRESENT_LINE is not stated, so the fence always resets, and \
             slot-is-empty fails: list the line in either FENCE_ACTIVE_LOW or FENCE_ACTIVE_HIGH"
        );
    }
}
