//! Prints the types for C, and the tables that describe them.
//!
//! Each function and table has the name of its type or place and one more word, so no two collide.

use super::c_functions::PlaceFunctions;
use super::names::{C_WORDS, Name};
use super::plan::{Content, Enumeration, Occurrence, Plan, Record};
use super::text::{emit, filled, quoted};
use crate::app_protocol::generated_types::Shape;

const USAGE: &str = "A pointer is NULL if its node is absent. The arguments of a callback are valid until \
    it returns. quorate.h explains the phases of a change, the options, and the results.";

pub(super) fn header(plan: &Plan) -> String {
    let guard = format!("QUORATE_GENERATED_{}_H", plan.name.to_uppercase());
    let mut code = String::new();
    comment(&mut code, "", &format!("{}\n\n{USAGE}", plan.heading));
    emit!(code, "#ifndef {guard}\n#define {guard}\n");
    emit!(code, "#include <quorate.h>\n#include <stdbool.h>\n#include <stdint.h>\n");
    emit!(code, "#ifdef __cplusplus\nextern \"C\" {{\n#endif");

    plan.enumerations.iter().for_each(|values| enumeration(&mut code, &plan.name, values));
    plan.records.iter().for_each(|it| record(&mut code, &plan.name, it));
    plan.places.iter().for_each(|it| PlaceFunctions::new(&plan.name, it).declare(&mut code));

    emit!(code, "\n#ifdef __cplusplus\n}}\n#endif\n#endif");
    code
}

pub(super) fn source(plan: &Plan) -> String {
    let mut code = String::new();
    comment(&mut code, "", &plan.heading);
    emit!(code, "#include \"{}.h\"\n\n#include <quorate_typed.h>", plan.name);

    plan.enumerations.iter().for_each(|it| enumeration_table(&mut code, &plan.name, it));
    plan.records.iter().for_each(|it| record_table(&mut code, &plan.name, it));
    plan.places.iter().for_each(|it| PlaceFunctions::new(&plan.name, it).define(&mut code));
    code
}

/// Returns the name of a type or place with the prefix of the file.
pub(super) fn tag(prefix: &str, name: &Name) -> String {
    format!("{prefix}_{}", name.snake())
}

fn enumeration(code: &mut String, prefix: &str, enumeration: &Enumeration) {
    let tag = tag(prefix, &enumeration.name);
    let names = enumeration.values.iter().map(|value| &value.0);
    code.push('\n');
    comment(code, "", &enumeration.description);

    if enumeration.is_bits {
        let members = names.map(|name| format!("    bool {};\n", name.member(C_WORDS)));
        return structure(code, &tag, &members.collect::<String>());
    }

    emit!(code, "enum {tag} {{");
    let mut remark = " /* A value of a later revision, or of another module. */";
    for constant in &enumeration.constants_in_c {
        emit!(code, "    {}_{},{remark}", prefix.to_uppercase(), constant.upper());
        remark = "";
    }
    emit!(code, "}};\nconst char *{tag}_name(enum {tag} value);");
}

fn record(code: &mut String, prefix: &str, record: &Record) {
    let mut members = String::new();
    for field in &record.fields {
        let single = type_of(prefix, &field.content);
        let type_ = match (field.occurrence, &field.content) {
            (Occurrence::Many, Content::Scalar(Shape::Text)) => format!("{single}const *"),
            (_, Content::Scalar(Shape::Text)) => single,
            (Occurrence::Always, _) => single + " ",
            (Occurrence::Optional | Occurrence::Many, _) => format!("const {single} *"),
        };

        let mut description = field.description.clone();
        if let Content::Scalar(Shape::Decimal(digits)) = field.content {
            description += &format!(" The value 1 means 0.{:0>1$}.", 1, usize::from(digits));
        }
        comment(&mut members, "    ", &description);
        emit!(members, "    {type_}{};", field.name_in_c.member(C_WORDS));
        field.count_in_c.iter().for_each(|count| emit!(members, "    size_t {};", count.snake()));
    }

    code.push('\n');
    comment(code, "", &record.description);
    structure(code, &tag(prefix, &record.name), &members);
}

fn structure(code: &mut String, tag: &str, members: &str) {
    // C has no empty structures.
    let members = if members.is_empty() { "    char unused;\n" } else { members };
    emit!(code, "struct {tag} {{\n{members}}};");
}

fn type_of(prefix: &str, content: &Content) -> String {
    match content {
        Content::Names(name) => format!("enum {}", tag(prefix, name)),
        Content::Bits(name) | Content::Record(name) => format!("struct {}", tag(prefix, name)),
        Content::Scalar(Shape::Boolean | Shape::Empty) => "bool".to_owned(),
        Content::Scalar(Shape::Int(bits)) => format!("int{bits}_t"),
        Content::Scalar(Shape::Uint(bits)) => format!("uint{bits}_t"),
        Content::Scalar(Shape::Decimal(_)) => "int64_t".to_owned(),
        Content::Scalar(_) => "const char *".to_owned(),
    }
}

fn enumeration_table(code: &mut String, prefix: &str, enumeration: &Enumeration) {
    let tag = tag(prefix, &enumeration.name);
    emit!(code, "\nstatic const quorate_node {tag}_nodes[] = {{");
    for (name, text) in &enumeration.values {
        let offset = format!(", .offset = offsetof(struct {tag}, {})", name.member(C_WORDS));
        emit!(
            code,
            "    {{.name = {}{}}},",
            string(text),
            if enumeration.is_bits { &offset } else { "" }
        );
    }
    if enumeration.is_bits {
        return end_table(code, &tag, "BITS", "struct");
    }

    end_table(code, &tag, "NAMES", "enum");
    emit!(code, "\nconst char *{tag}_name(enum {tag} value)");
    emit!(code, "{{\n    return quorate_typed_name(&{tag}_type, value);\n}}");
}

fn record_table(code: &mut String, prefix: &str, record: &Record) {
    let tag = tag(prefix, &record.name);
    let offset = |member: String| format!("offsetof(struct {tag}, {member})");

    emit!(code, "\nstatic const quorate_node {tag}_nodes[] = {{");
    for field in &record.fields {
        let occurrence = match field.occurrence {
            Occurrence::Always => "ALWAYS",
            Occurrence::Optional => "OPTIONAL",
            Occurrence::Many => "MANY",
        };
        let type_ = table_of(prefix, &field.content);
        let count = field.count_in_c.as_ref().map(Name::snake).map_or("0".to_owned(), offset);
        let default = field.default.as_deref().map_or("NULL".to_owned(), string);

        emit!(code, "    {{\"{}\", {type_}, QUORATE_{occurrence},", field.json_name);
        emit!(code, "     {}, {count}, {default}}},", offset(field.name_in_c.member(C_WORDS)));
    }
    end_table(code, &tag, "RECORD", "struct");
}

fn end_table(code: &mut String, tag: &str, kind: &str, keyword: &str) {
    emit!(code, "    {{.name = NULL}},\n}};\nstatic const quorate_type {tag}_type = {{");
    emit!(code, "    QUORATE_{kind}, sizeof({keyword} {tag}), 0, {tag}_nodes,\n}};");
}

fn table_of(prefix: &str, content: &Content) -> String {
    let (kind, digits) = match content {
        Content::Names(name) | Content::Bits(name) | Content::Record(name) => {
            return format!("&{}_type", tag(prefix, name));
        }
        Content::Scalar(Shape::Boolean) => ("BOOLEAN", 0),
        Content::Scalar(Shape::Empty) => ("EMPTY", 0),
        Content::Scalar(Shape::Int(_)) => ("INT", 0),
        Content::Scalar(Shape::Uint(_)) => ("UINT", 0),
        Content::Scalar(Shape::Decimal(digits)) => ("DECIMAL", *digits),
        Content::Scalar(_) => ("TEXT", 0),
    };
    format!("QUORATE_SCALAR(QUORATE_{kind}, {}, {digits})", type_of(prefix, content))
}

/// Two question marks could begin a trigraph.
fn string(text: &str) -> String {
    let octal = |it: char| it.to_string().bytes().map(|byte| format!("\\{byte:03o}")).collect();
    quoted(text, octal).replace('?', "\\?")
}

fn comment(code: &mut String, indentation: &str, description: &str) {
    let harmless = description.replace("*/", "* /").replace("/*", "/ *").replace("??/", "?? /");
    let lines = filled(&harmless);
    for (number, line) in (1..).zip(&lines) {
        let opening = if number == 1 { "/*" } else { " *" };
        let closing = if number == lines.len() { " */" } else { "" };
        emit!(code, "{}", format!("{indentation}{opening} {line}{closing}").trim_end());
    }
}
