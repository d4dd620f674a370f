//! Hides from libyang a `when` that depends on itself through other nodes. RFC 7950 forbids that, but
//! RFC 6020 does not.

/// The beginning of an expression that only has another one as a literal, with its prefixes.
const HIDING: &str = "true() or '\u{10FF00}";
/// Characters for private use that stand for those which cannot be in that literal.
const STAND_INS: [(&str, &str); 3] =
    [("'", "\u{10FF01}"), ("\"", "\u{10FF02}"), ("\\", "\u{10FF03}")];

/// Returns the statement `when` for libyang, in one line.
pub(in crate::yang::libyang) fn hidden(expression: &str) -> String {
    let line = expression.replace(['\n', '\r'], " ");
    let literal = STAND_INS.iter().fold(line, |text, (plain, other)| text.replace(plain, other));
    format!("when \"{HIDING}{literal}'\";")
}

/// Returns the expression as the module has it, from the one that libyang has read.
pub(in crate::yang::libyang) fn original(expression: Box<str>) -> Box<str> {
    let Some(literal) = expression.strip_prefix(HIDING).and_then(|it| it.strip_suffix('\'')) else {
        return expression;
    };
    let restore = |text: String, (plain, other): &(&str, &str)| text.replace(other, plain);
    STAND_INS.iter().fold(literal.to_owned(), restore).into()
}
