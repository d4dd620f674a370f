//! Rewrites forms that vendors publish, and whose meaning is clear.

use super::quoted;
use crate::yang::libyang::rewrite::outline::{OutlineStatement, TextPatch};

pub(super) fn patches(_origin: &str, text: &str) -> Vec<TextPatch> {
    let may_concern = text.contains(".[") || text.contains('^');
    let module = may_concern.then(|| OutlineStatement::parse_all(text)).flatten();

    let mut patches = Vec::new();
    for statement in module.iter().flat_map(OutlineStatement::flattened) {
        let argument = match &*statement.keyword {
            "pattern" => without_anchors(&statement.argument),
            "must" | "when" => with_axes(&statement.argument),
            _ => continue,
        };
        if argument != statement.argument {
            let OutlineStatement { keyword, children, range, .. } = statement;
            let (end, sign) =
                children.first().map_or((range.end, ";"), |child| (child.range.start, " { "));
            patches.push((range.start..end, format!("{keyword} {}{sign}", quoted(&argument))));
        }
    }
    patches
}

/// Drops `^` and `$` around the alternatives of a pattern that begins with `^`. In YANG, they are letters.
fn without_anchors(pattern: &str) -> String {
    if !pattern.trim_start_matches('(').starts_with('^') {
        return pattern.to_owned();
    }

    let mut plain = String::new();
    let mut is_in_class = false;
    let mut signs = pattern.chars().peekable();
    while let Some(sign) = signs.next() {
        match sign {
            '\\' => plain.extend([Some(sign), signs.next()].into_iter().flatten()),
            '^' if !is_in_class && (plain.is_empty() || plain.ends_with(['(', '|'])) => {}
            '$' if !is_in_class && matches!(signs.peek(), None | Some(')' | '|')) => {}
            _ => plain.push(sign),
        }
        is_in_class = sign == '[' || is_in_class && sign != ']';
    }
    plain
}

/// Spells out `..` and `.` in front of a predicate, which XPath 1.0 allows only in the long form.
fn with_axes(expression: &str) -> String {
    let mut long = String::new();
    let mut quote = None;
    for sign in expression.chars() {
        if sign == '[' && quote.is_none() && long.ends_with('.') {
            let axis = if long.ends_with("..") { "parent" } else { "self" };
            long = format!("{}{axis}::node()", long.trim_end_matches('.'));
        }

        if quote == Some(sign) {
            quote = None;
        } else if matches!(sign, '\'' | '"') {
            quote = quote.or(Some(sign));
        }
        long.push(sign);
    }
    long
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_anchors_are_dropped() {
        assert_eq!(without_anchors(r"^[^$|]\$$|(^b$)"), r"[^$|]\$|(b)");
        assert_eq!(without_anchors("$0$.*|a$"), "$0$.*|a$");
    }

    #[test]
    fn literals_keep_their_dots() {
        assert_eq!(with_axes("../..[a='.[']/.[b]"), "../parent::node()[a='.[']/self::node()[b]");
    }
}
