//! Separates nested negations in `if-feature`, as in `not (not a or b)`.
//!
//! libyang 2.2.8 drops two `not` in a row when it counts the operators, even with a parenthesis between
//! them, and then writes outside its array. So the inner one gets an alternative that is never true:
//! `not (a and not a or not a or b)`.

/// White space that surrounds each insertion.
const MARK: &str = "\t\n\t";

/// Returns the expression for libyang, if it needs another one.
pub(super) fn separated(expression: &str) -> Option<String> {
    if !expression.contains('(') {
        return None;
    }
    let expression = expression.replace(|sign: char| sign.is_ascii_whitespace(), " ");
    let feature = expression.split([' ', '(', ')']).find(|word| !matches!(*word, "" | "not"))?;
    let never = format!("{MARK}{feature} and not {feature} or{MARK}");

    let mut written = String::new();
    let (mut follows_not, mut follows_parenthesis) = (false, false);
    for piece in expression.split_inclusive([' ', '(']) {
        let is_not = piece == "not ";
        if is_not && follows_not && follows_parenthesis {
            written.push_str(&never);
        }
        written.push_str(piece);
        match piece {
            " " => {}
            "(" => follows_parenthesis = true,
            _ => (follows_not, follows_parenthesis) = (is_not, false),
        }
    }
    (written != expression).then_some(written)
}

/// Returns a message of libyang with the expression as the module has it.
pub(in crate::yang::libyang) fn restored(message: &str) -> String {
    if !message.contains("of if-feature") {
        return message.to_owned();
    }
    message.split(MARK).step_by(2).collect()
}
