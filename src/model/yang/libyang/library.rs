//! Reads the YANG library of another server (RFC 8525 or RFC 7895), as XML or JSON, in any wrapper, or its `<hello>`.

use super::rewrite::outline::local_name;
use super::{CompileError, catalog};
use crate::xml::element::XmlElement;
use serde_json::Value;
use std::path::Path;

/// A module or submodule in a library.
#[derive(Debug, PartialEq, Eq)]
pub struct ListedModule {
    pub name: String,
    pub revision: Option<String>,
    pub is_implemented: bool,
    pub features: Vec<String>,
}

/// Returns the modules of all module sets in a file.
pub fn read_library(path: &Path) -> Result<Vec<ListedModule>, CompileError> {
    let text = catalog::read_text(path)?;
    library_in(&text)
        .map_err(|(line, reason)| CompileError::at(&path.display().to_string(), line, &reason))
}

/// Returns the modules in the text of a file, which can be the record of a session.
///
/// # Errors
/// The line and the reason.
pub fn library_in(text: &str) -> Result<Vec<ListedModule>, (usize, String)> {
    // The record of a session may be no XML as a whole, but begins with the hellos.
    let of_hello = || {
        text.split("]]>]]>")
            .take(2)
            .find_map(|part| parse_library(part.get(part.find('<')?..)?).ok())
    };
    parse_library(text).or_else(|error| of_hello().ok_or(error))
}

/// Returns the modules in one document. An error has the line and the reason.
pub(crate) fn parse_library(text: &str) -> Result<Vec<ListedModule>, (usize, String)> {
    let root = if text.trim_start().starts_with('{') {
        element_from_json(
            "",
            &serde_json::from_str(text).map_err(|error| (error.line(), error.to_string()))?,
        )
    } else {
        // There can be several elements at the top.
        let content = text
            .split_once("?>")
            .filter(|_| text.trim_start().starts_with("<?xml"))
            .map_or(text, |it| it.1);
        XmlElement::read(&format!("<file>{}</file>", content.replace("]]>]]>", "")))?
    };
    let sets: Vec<_> = match highest(&root, "yang-library") {
        Some(library) => library.all("module-set").collect(),
        None => Vec::from_iter(highest(&root, "modules-state")),
    };
    let modules =
        sets.into_iter().flat_map(|set| set.all("import-only-module").chain(set.all("module")));
    let listed = modules.flat_map(|it| it.all("submodule").chain([it])).filter_map(|entry| {
        let texts =
            |name| entry.all(name).map(|it| it.text.trim().to_owned()).filter(|it| !it.is_empty());
        let is_implemented =
            entry.name == "module" && texts("conformance-type").all(|it| it != "import");
        Some(ListedModule {
            name: texts("name").next()?,
            revision: texts("revision").next(),
            is_implemented,
            features: texts("feature").collect(),
        })
    });
    let hello = highest(&root, "capabilities").filter(|_| highest(&root, "hello").is_some());
    let announced = hello
        .iter()
        .flat_map(|all| all.all("capability"))
        .flat_map(|it| modules_in_capability(&it.text));
    [Vec::from_iter(listed), Vec::from_iter(announced)]
        .into_iter()
        .find(|it| !it.is_empty())
        .ok_or_else(|| (1, "there is no yang-library or modules-state with modules".to_owned()))
}

/// Returns the module in a capability of a `<hello>`, after those that deviate it (RFC 6020, 5.6.4).
fn modules_in_capability(uri: &str) -> Vec<ListedModule> {
    let values = |name: &str| {
        let list = uri
            .trim()
            .split(['?', '&'])
            .find_map(|part| part.strip_prefix(name)?.strip_prefix('='));
        Vec::from_iter(list.unwrap_or_default().split_terminator(',').map(str::to_owned))
    };
    let plain =
        |name| ListedModule { name, revision: None, is_implemented: true, features: Vec::new() };
    let whole = |name| ListedModule {
        revision: values("revision").pop(),
        features: values("features"),
        ..plain(name)
    };
    values("deviations").into_iter().map(plain).chain(values("module").pop().map(whole)).collect()
}

/// Returns the element with this name that is nearest to the root. Deeper ones describe mounted schemas.
fn highest<'e>(root: &'e XmlElement, name: &str) -> Option<&'e XmlElement> {
    let mut open = std::collections::VecDeque::from([root]);
    std::iter::from_fn(|| open.pop_front().inspect(|it| open.extend(&it.children)))
        .find(|it| it.name == name)
}

/// The parser of JSON limits the depth.
fn element_from_json(name: &str, value: &Value) -> XmlElement {
    let members = value.as_object().into_iter().flatten();
    let children = members.flat_map(|(name, value)| {
        value
            .as_array()
            .map_or(std::slice::from_ref(value), Vec::as_slice)
            .iter()
            .map(|it| element_from_json(name, it))
    });
    XmlElement {
        name: local_name(name).to_owned(),
        text: value.as_str().unwrap_or_default().to_owned(),
        children: children.collect(),
        ..XmlElement::default()
    }
}
