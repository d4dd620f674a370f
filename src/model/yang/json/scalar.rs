//! The JSON values that stand for the value of a leaf (RFC 7951, 6).

use super::parse::canonical;
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::schema::{NodeId, Schema, Type, TypeId};
use crate::yang::tree::Text;
use crate::yang::types::short_values::parse_value;
use std::borrow::Cow;

/// No number of YANG has more digits on one side of its point.
const DIGITS_MAX: usize = 20;

/// The JSON types of the values of leafs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum JsonType {
    String,
    Number,
    Boolean,
    /// `[null]`
    Empty,
}

/// Returns the canonical form of a value of the leaf or leaf-list `node`. `json` is valid JSON.
///
/// # Errors
/// The type of the node does not have this value.
pub(super) fn scalar_of(schema: &Schema, node: NodeId, json: &str) -> Result<Text, DataError> {
    let (given, mut text) = text_of(json)?;
    if given == JsonType::Number
        && let Some(plain) = plain_number(&text)
        && schema.type_of(node).is_some_and(|own| has_member(schema, own, given, &|_| true))
    {
        text = plain.into();
    }

    let value = canonical(schema, node, &text)?;
    let Some(own) = schema.type_of(node) else { return Ok(value) };
    if given != JsonType::Empty && !is_union(schema, own) {
        return Ok(value);
    }
    let accepts = |id| schema.is_value(node, id, &text);
    if given != JsonType::String && !has_member(schema, own, given, &accepts) {
        return Err(invalid("the type does not have this value with this JSON type"));
    }
    Ok(value)
}

/// As `scalar_of`, but `{}` may stand for `[null]`, and a name needs its module only if several fit.
pub(super) fn lenient_scalar_of(
    schema: &Schema,
    node: NodeId,
    json: &str,
) -> Result<Text, DataError> {
    scalar_of(schema, node, json).or_else(|error| {
        if json.strip_prefix('{').is_some_and(|rest| rest.trim_ascii() == "}") {
            return scalar_of(schema, node, "[null]").or(Err(error));
        }
        match text_of(json) {
            Ok((JsonType::String, text)) if canonical(schema, node, &text).is_err() => {
                parse_value(schema, node, &text)
            }
            _ => Err(error),
        }
    })
}

/// Returns a number without an exponent, and zero without a sign, which a union would take for a
/// string. Returns `None` if the number stays as it is.
fn plain_number(number: &str) -> Option<String> {
    let plain = without_exponent(number);
    if plain.as_deref().unwrap_or(number) == "-0" { Some("0".to_owned()) } else { plain }
}

/// Moves the point of a number by its exponent, without rounding. Returns `None` if there is no
/// exponent, or if no type could hold the result.
fn without_exponent(number: &str) -> Option<String> {
    let (mantissa, exponent) = number.split_once(['e', 'E'])?;
    let (sign, mantissa) = mantissa.strip_prefix('-').map_or(("", mantissa), |rest| ("-", rest));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));

    let zeros = "0".repeat(DIGITS_MAX);
    let digits = [&zeros, whole, fraction, &zeros].concat();
    let point = (DIGITS_MAX + whole.len()).checked_add_signed(exponent.parse().ok()?)?;
    let (whole, fraction) = digits.split_at_checked(point)?;

    let plain =
        format!("{sign}{:0>1}.{}", whole.trim_start_matches('0'), fraction.trim_end_matches('0'));
    Some(plain.trim_end_matches('.').to_owned())
}

/// Returns the type and the text. A number keeps its digits, which `f64` would round.
fn text_of(json: &str) -> Result<(JsonType, Cow<'_, str>), DataError> {
    let of_serde = |error: serde_json::Error| invalid(&error.to_string());
    Ok(match json.as_bytes() {
        [b'"', inner @ .., b'"'] if !inner.contains(&b'\\') => {
            (JsonType::String, json.get(1..=inner.len()).unwrap_or_default().into())
        }
        [b'"', ..] => {
            (JsonType::String, serde_json::from_str::<String>(json).map_err(of_serde)?.into())
        }
        [b't' | b'f', ..] => (JsonType::Boolean, json.into()),
        [b'-' | b'0'..=b'9', ..] => (JsonType::Number, json.into()),
        _ if serde_json::from_str::<[(); 1]>(json).is_ok() => (JsonType::Empty, "".into()),
        _ => return Err(invalid("a value must be a string, a number, a boolean or [null]")),
    })
}

fn is_union(schema: &Schema, id: TypeId) -> bool {
    let info = schema.type_info(id);
    matches!(info, Type::Union(_))
        || matches!(info, Type::Leafref { target_type, .. } if is_union(schema, *target_type))
}

/// Returns whether the type, or a member of it, has the JSON type and accepts a value (RFC 7951,
/// 6.10). The schema has no circular types.
fn has_member(
    schema: &Schema,
    id: TypeId,
    given: JsonType,
    accepts: &dyn Fn(TypeId) -> bool,
) -> bool {
    let (info, has) = (schema.type_info(id), |id: &TypeId| has_member(schema, *id, given, accepts));
    if let Type::Union(members) = info {
        members.iter().any(has)
    } else if let Type::Leafref { target_type, .. } = info {
        has(target_type)
    } else {
        json_type(info) == given && accepts(id)
    }
}

/// Numbers of 64 bits and decimals count as numbers, although they may also be strings.
fn json_type(info: &Type) -> JsonType {
    if matches!(info, Type::Int { .. } | Type::Uint { .. } | Type::Decimal64 { .. }) {
        JsonType::Number
    } else if matches!(info, Type::Boolean) {
        JsonType::Boolean
    } else if matches!(info, Type::Empty) {
        JsonType::Empty
    } else {
        JsonType::String
    }
}

fn invalid(message: &str) -> DataError {
    DataError::new(DataErrorKind::InvalidValue, message)
}

#[cfg(test)]
mod tests {
    use super::scalar_of;
    use crate::yang::libyang::compile_for_test;

    #[track_caller]
    fn check(type_statement: &str, cases: &[(&str, Option<&str>)]) {
        let leaf = format!("leaf l {{ type {type_statement} }}");
        let module = format!("module m {{ yang-version 1.1; namespace m; prefix m; {leaf} }}");
        let schema = compile_for_test(&[("m", &module)]);
        for (json, expected) in cases {
            assert_eq!(
                scalar_of(&schema, schema.top[0], json).ok().as_deref(),
                *expected,
                "{json}"
            );
        }
    }

    #[test]
    #[ignore = "slow"]
    fn a_union_respects_the_json_type() {
        let union = "union { type uint16; type string; }";
        check(union, &[("13", Some("13")), ("13.5", None), ("true", None), ("[null]", None)]);
        check(union, &[("\"13.5\"", Some("13.5")), ("\"7\"", Some("7")), ("\"007\"", Some("007"))]);
        let union = "union { type empty; type boolean; type uint64; }";
        check(union, &[("[ null ]", Some("")), ("true", Some("true")), ("\"07\"", Some("7"))]);
    }

    #[test]
    fn a_number_is_not_rounded() {
        let exact = "1234567890.123456789";
        check("decimal64 { fraction-digits 9; }", &[(exact, Some(exact)), ("1e-2", Some("0.01"))]);
        check("int64;", &[("9007199254740993.4", None), ("1e400", None)]);
        check(
            "int64;",
            &[("-9.007199254740993E+15", Some("-9007199254740993")), ("0e0", Some("0"))],
        );
        check("string;", &[("4711e12", Some("4711e12")), ("1e400", Some("1e400"))]);
    }

    #[test]
    fn a_string_is_decoded_and_is_not_an_array() {
        let cases = [(r#""a\u00e4\"""#, Some("aä\"")), ("\"\"", Some("")), (r#""\ud800""#, None)];
        check("string;", &cases);
        check("string;", &[("[null]", None), ("[]", None), ("{}", None), ("null", None)]);
    }
}
