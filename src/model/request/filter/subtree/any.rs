//! Subtree filters inside anydata and anyxml (RFC 6241, 6.2). The XML reader limits the depth of the
//! recursions.

use crate::base::steps::{Steps, Stopped};
use crate::yang::any_content::AnyElement;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{ChildRef, ContainerRef};
use std::ops::Range;

/// The bytes of content whose parsing counts as one step.
const BYTES_PER_STEP: usize = 4;
/// Filter elements in these namespaces match in any namespace, as outside of anydata.
const WILDCARDS: [&str; 3] = [
    "",
    "urn:ietf:params:xml:ns:netconf:base:1.0",
    crate::request::events::notification::NAMESPACE,
];

/// Returns the part of the content `xml` that any of `filters` selects, or `None` if there is none.
pub(super) fn select(
    schema: &Schema,
    xml: &str,
    filters: &[&AnyElement],
    steps: &Steps<'_>,
) -> Result<Option<String>, Stopped> {
    steps.take_count(xml.len() / BYTES_PER_STEP)?;
    let Some((data, document)) = AnyElement::from_stored(schema, xml) else { return Ok(None) };
    let mut parts = Vec::new();
    if select_in(&data, filters, &mut parts, steps)? {
        return Ok(Some(xml.to_owned()));
    }
    Ok((!parts.is_empty()).then(|| parts.into_iter().filter_map(|it| document.get(it)).collect()))
}

/// Returns true if all of `data` is selected. Otherwise, adds the selected parts of its content.
fn select_in(
    data: &AnyElement,
    filters: &[&AnyElement],
    parts: &mut Vec<Range<usize>>,
    steps: &Steps<'_>,
) -> Result<bool, Stopped> {
    let mut inside = Vec::new();
    for filter in filters {
        steps.take_count(filter.children.len().saturating_mul(data.children.len() + 1))?;
        let mut conditions = filter.children.iter().filter(|it| is_content_match(it));
        if conditions.all(|it| data.children.iter().any(|child| matches(it, child))) {
            if filter.children.iter().all(is_content_match) {
                return Ok(true);
            }
            inside.extend(&filter.children);
        }
    }
    for child in &data.children {
        let filters: Vec<_> = inside.iter().copied().filter(|it| matches(it, child)).collect();
        let [start, end] = child.tags.clone();
        let mut inner = Vec::new();
        if select_in(child, &filters, &mut inner, steps)? {
            parts.push(start.start..end.end);
        } else if !inner.is_empty() {
            parts.extend([start].into_iter().chain(inner).chain([end]));
        }
    }
    Ok(false)
}

/// Returns whether the child `id` contains only this text.
pub(super) fn has_text(parent: ContainerRef<'_>, id: NodeId, wanted: &[u8]) -> bool {
    matches!(parent.get(id), Some(ChildRef::Any(xml)) if str::trim_ascii(xml).as_bytes() == wanted)
}

fn is_content_match(filter: &AnyElement) -> bool {
    filter.children.is_empty() && filter.has_text()
}

/// Returns whether an element has the name, the attributes and the value of a filter element.
fn matches(filter: &AnyElement, data: &AnyElement) -> bool {
    let has_value = || {
        str::trim_ascii(&filter.text) == str::trim_ascii(&data.text)
            || filter.value.is_some() && filter.value == data.value
    };
    filter.name == data.name
        && (filter.namespace == data.namespace || WILDCARDS.contains(&&*filter.namespace))
        && filter.attributes.iter().all(|attribute| data.attributes.contains(attribute))
        && (!filter.has_text() || filter.children.is_empty() && has_value())
}

/// Returns whether the filter element has a content match at any depth.
pub(super) fn names_values(filter: &AnyElement) -> bool {
    is_content_match(filter) || filter.children.iter().any(names_values)
}
