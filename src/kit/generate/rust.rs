//! Prints a module for Rust.

use super::names::RUST_WORDS;
use super::plan::{Content, Enumeration, Field, Occurrence, Place, Plan, Record, Role};
use super::text::{emit, filled};
use crate::app_protocol::generated_types::Shape;

const PRELUDE: &str = r#"#![allow(dead_code, reason = "an application uses only a part of the models")]
#![allow(clippy::enum_variant_names, clippy::upper_case_acronyms, reason = "the models have these names")]

use quorate_client::typed;
"#;

pub(super) fn module(plan: &Plan) -> String {
    let mut code = String::new();
    filled(&plan.heading)
        .iter()
        .for_each(|line| emit!(code, "{}", format!("//! {line}").trim_end()));
    code.push_str(PRELUDE);

    plan.places.iter().for_each(|it| place(&mut code, it));
    plan.records.iter().for_each(|it| record(&mut code, it));
    plan.enumerations.iter().for_each(|it| enumeration(&mut code, it));
    code
}

fn place(code: &mut String, place: &Place) {
    let mut parameters = match place.role {
        Role::State if place.is_list => format!("Vec<{}>", place.content.camel()),
        Role::State => format!("Option<{}>", place.content.camel()),
        _ => place.content.camel(),
    };
    parameters.extend(place.further_records().map(|name| format!(", {}", name.camel())));

    let class = place.class();
    emit!(code, "\n/// The {} `{}`.", class.to_lowercase(), place.path);
    emit!(code, "pub const {}: typed::{class}<{parameters}> =", place.name.upper());
    emit!(code, "    typed::{class}::at({:?});", place.path);
}

fn record(code: &mut String, Record { name, description, fields }: &Record) {
    emit!(code, "\nquorate_client::record! {{");
    comment(code, "    ", description);
    emit!(code, "    pub struct {} {{", name.camel());

    for Field { name, json_name, description, content, occurrence, default, .. } in fields {
        let type_ = match occurrence {
            Occurrence::Always => type_of(content),
            Occurrence::Optional => format!("Option<{}>", type_of(content)),
            Occurrence::Many => format!("Vec<{}>", type_of(content)),
        };
        let default = default.as_ref().map(|text| format!(" or {text:?}")).unwrap_or_default();

        comment(code, "        ", description);
        emit!(code, "        pub {}: {type_} = {json_name:?}{default},", name.member(RUST_WORDS));
    }
    emit!(code, "    }}\n}}");
}

fn enumeration(
    code: &mut String,
    Enumeration { name, description, is_bits, values, .. }: &Enumeration,
) {
    let (macro_name, keyword) = if *is_bits { ("bits", "struct") } else { ("names", "enum") };
    emit!(code, "\nquorate_client::{macro_name}! {{");
    comment(code, "    ", description);
    emit!(code, "    pub {keyword} {} {{", name.camel());

    for (name, text) in values {
        match is_bits {
            true => emit!(code, "        pub {}: bool = {text:?},", name.member(RUST_WORDS)),
            false => emit!(code, "        {} = {text:?},", name.camel()),
        }
    }
    emit!(code, "    }}\n}}");
}

fn type_of(content: &Content) -> String {
    match content {
        Content::Names(name) | Content::Bits(name) | Content::Record(name) => name.camel(),
        Content::Scalar(Shape::Boolean) => "bool".to_owned(),
        Content::Scalar(Shape::Empty) => "typed::Empty".to_owned(),
        Content::Scalar(Shape::Int(bits)) => format!("i{bits}"),
        Content::Scalar(Shape::Uint(bits)) => format!("u{bits}"),
        Content::Scalar(Shape::Decimal(digits)) => format!("typed::Decimal<{digits}>"),
        Content::Scalar(_) => "String".to_owned(),
    }
}

/// Adds a description. It stays text in Markdown, so it has no link, list or example to run.
fn comment(code: &mut String, indentation: &str, description: &str) {
    for line in filled(description) {
        let mut escaped = String::new();
        for character in line.chars() {
            let begins_block =
                "-+#>=.)".contains(character) && escaped.chars().all(|it| it.is_ascii_digit());
            if begins_block || "\\`*[<~".contains(character) {
                escaped.push('\\');
            }
            escaped.push(character);
        }
        emit!(code, "{}", format!("{indentation}/// {escaped}").trim_end());
    }
}
