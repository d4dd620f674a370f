//! Converts YIN to YANG (RFC 7950, 13). Statements keep their lines, so that errors name the right one.

use crate::xml::element::XmlElement;

const NAMESPACE: &str = "urn:ietf:params:xml:ns:yang:yin:1";

/// Returns the YANG text of a module, or the line and the reason of an error.
pub(crate) fn yang_of_yin(yin: &str) -> Result<String, (usize, String)> {
    let root = XmlElement::read(yin)?;
    if root.namespace != NAMESPACE {
        return Err((root.line, format!("the root element is not in the namespace {NAMESPACE}")));
    }
    let mut yang = String::new();
    write(&root, 0, &mut 1, &mut yang);
    Ok(yang + "\n")
}

fn write(element: &XmlElement, depth: usize, line: &mut usize, yang: &mut String) {
    let breaks = element.line.saturating_sub(*line);
    yang.extend([
        "\n".repeat(breaks),
        " ".repeat(if breaks > 0 { 2 * depth } else { depth.min(1) }),
    ]);
    *line += breaks;
    let is_extension = element.namespace != NAMESPACE;
    if is_extension {
        yang.extend([&element.prefix, ":"]);
    }
    yang.push_str(&element.name);
    // With `yin-element`, the first child is the argument.
    let is_argument = |it: &&XmlElement| {
        let has_text = !it.text.trim().is_empty() || matches!(&*it.name, "text" | "value");
        has_text && it.namespace == element.namespace && it.attribute.is_none()
    };
    let inner = element.children.first().filter(is_argument).map(|it| &it.text);
    if let Some(argument) = element.attribute.as_ref().or(inner) {
        *line += argument.matches('\n').count();
        yang.extend([" '", &argument.replace('\'', "' + \"'\" + '"), "'"]);
    }
    let children = element.children.get(usize::from(inner.is_some())..).unwrap_or_default();
    yang.push_str(if children.is_empty() { ";" } else { " {" });
    children.iter().for_each(|child| write(child, depth + 1, line, yang));
    yang.push_str(if children.is_empty() { "" } else { " }" });
}
