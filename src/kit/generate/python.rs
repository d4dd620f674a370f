//! Prints a module for Python.

use super::names::{Name, PYTHON_WORDS};
use super::plan::{Content, Enumeration, Field, Occurrence, Place, Plan, Record, Role};
use super::text::{emit, filled, quoted};
use crate::app_protocol::generated_types::Shape;

pub(super) fn module(plan: &Plan) -> String {
    let mut body = String::new();
    plan.enumerations.iter().for_each(|it| enumeration(&mut body, it));
    plan.records.iter().for_each(|it| record(&mut body, plan, it));
    body.push('\n');
    plan.places.iter().for_each(|it| place(&mut body, it));

    let mut code = String::new();
    docstring(&mut code, "", &plan.heading);
    code.push('\n');
    if body.contains("Iterable[") {
        emit!(code, "from collections.abc import Iterable");
    }
    let field = if body.contains(" = field(") { ", field" } else { "" };
    emit!(code, "from dataclasses import dataclass{field}");
    if body.contains("typed.decimal(") {
        emit!(code, "from decimal import Decimal");
    }
    emit!(code, "\nimport quorate_typed as typed");
    code + &body
}

fn enumeration(
    code: &mut String,
    Enumeration { name, description, is_bits, values, .. }: &Enumeration,
) {
    if !is_bits {
        emit!(code, "\n\nclass {}(typed.Names):", name.camel());
        docstring(code, "    ", description);
        code.push('\n');
        values
            .iter()
            .for_each(|(name, text)| emit!(code, "    {} = {}", name.upper(), string(text)));
        return;
    }

    emit!(code, "\n\n@dataclass(kw_only=True, frozen=True)\nclass {}(typed.Bits):", name.camel());
    docstring(code, "    ", description);
    code.push('\n');
    values.iter().for_each(|(name, _)| emit!(code, "    {}: bool = False", attribute(name)));

    emit!(code, "\n    NAMES = {{");
    for (name, text) in values {
        emit!(code, "        \"{}\": {},", attribute(name), string(text));
    }
    emit!(code, "    }}");
}

fn record(code: &mut String, plan: &Plan, Record { name, description, fields }: &Record) {
    emit!(code, "\n\n@dataclass(kw_only=True, slots=True)\nclass {}(typed.Record):", name.camel());
    docstring(code, "    ", description);
    if fields.is_empty() {
        return;
    }

    code.push('\n');
    for field in fields {
        emit!(code, "    {}: {}", attribute(&field.name), annotation(plan, field));
        docstring(code, "    ", &field.description);
    }

    emit!(code, "\n    NODES = {{");
    for Field { name, json_name, content, occurrence, .. } in fields {
        let (_, single) = type_and_codec(content);
        let codec = match occurrence {
            Occurrence::Always => single,
            Occurrence::Optional => format!("typed.optional({single})"),
            Occurrence::Many => format!("typed.many({single})"),
        };
        emit!(code, "        \"{}\": (\"{json_name}\", {codec}),", attribute(name));
    }
    emit!(code, "    }}");
}

/// Returns the type of a field, with its initial value.
fn annotation(plan: &Plan, field: &Field) -> String {
    let (single, _) = type_and_codec(&field.content);
    match (field.occurrence, &field.content, &field.default) {
        (Occurrence::Many, ..) => format!("list[{single}] = field(default_factory=list)"),
        (Occurrence::Optional, ..) => format!("{single} | None = None"),
        (_, Content::Record(_), _) => format!("{single} = field(default_factory={single})"),
        (_, Content::Scalar(Shape::Empty), _) => format!("{single} = False"),
        (_, content, Some(default)) => format!("{single} = {}", literal(plan, content, default)),
        (_, _, None) => single,
    }
}

fn literal(plan: &Plan, content: &Content, text: &str) -> String {
    match content {
        Content::Scalar(Shape::Boolean) => Name::from_text(text).camel(),
        Content::Scalar(Shape::Int(_) | Shape::Uint(_)) => text.to_owned(),
        Content::Scalar(Shape::Decimal(_)) => format!("Decimal(\"{text}\")"),
        Content::Scalar(_) => string(text),
        Content::Names(class) | Content::Bits(class) | Content::Record(class) => {
            let names = plan.enumerations.iter().filter(|it| it.name == *class && !it.is_bits);
            match names.flat_map(|it| &it.values).find(|value| value.1 == text) {
                Some((member, _)) => format!("{}.{}", class.camel(), member.upper()),
                None => format!("{}.from_json({})", class.camel(), string(text)),
            }
        }
    }
}

fn type_and_codec(content: &Content) -> (String, String) {
    let (name, codec) = match content {
        Content::Names(name) | Content::Bits(name) | Content::Record(name) => {
            return (name.camel(), name.camel());
        }
        Content::Scalar(Shape::Boolean) => ("bool", "BOOLEAN".to_owned()),
        Content::Scalar(Shape::Empty) => ("bool", "EMPTY".to_owned()),
        Content::Scalar(Shape::Int(bits)) => ("int", format!("signed({bits})")),
        Content::Scalar(Shape::Uint(bits)) => ("int", format!("unsigned({bits})")),
        Content::Scalar(Shape::Decimal(digits)) => ("Decimal", format!("decimal({digits})")),
        Content::Scalar(_) => ("str", "TEXT".to_owned()),
    };
    (name.to_owned(), format!("typed.{codec}"))
}

fn place(code: &mut String, place: &Place) {
    let content = place.content.camel();
    let further: String = place.further_records().map(|it| format!(", {}", it.camel())).collect();
    let parameters = match (&place.role, &place.keys) {
        (Role::Configuration, None) => format!("{content}, None"),
        (Role::State, _) if place.is_list => format!("Iterable[{content}]{further}"),
        _ => format!("{content}{further}"),
    };
    let nested =
        if place.keys.is_some() && place.role != Role::Configuration { "Nested" } else { "" };

    emit!(code, "\n{} = typed.{nested}{}[{parameters}](", place.name.constant(), place.class());
    emit!(code, "    \"{}\", {content}{further}\n)", place.path);
}

fn attribute(name: &Name) -> String {
    name.member(PYTHON_WORDS)
}

fn string(text: &str) -> String {
    quoted(text, |character| format!("\\u{:04x}", u32::from(character)))
}

fn docstring(code: &mut String, indentation: &str, description: &str) {
    let lines = filled(&description.replace('\\', "\\\\").replace("\"\"", "\\\"\\\""));
    match &*lines {
        [] => {}
        [only] if !only.ends_with('"') => emit!(code, "{indentation}\"\"\"{only}\"\"\""),
        [first, rest @ ..] => {
            emit!(code, "{indentation}\"\"\"{first}");
            rest.iter()
                .for_each(|line| emit!(code, "{}", format!("{indentation}{line}").trim_end()));
            emit!(code, "{indentation}\"\"\"");
        }
    }
}
