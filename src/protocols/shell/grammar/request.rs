//! The command `request`.

use crate::shell::output::data_lines::DataLines;
use crate::shell::output::pipes::DataFormat;
use crate::shell::output::show::Lines;
use quorate_model::base::steps::Steps;
use quorate_model::request::call::Call;
use quorate_model::request::edit::path_edit::PathEdit;
use quorate_model::request::error::RequestError;
use quorate_model::request::instances::{Instances, content_at};
use quorate_model::state::input::{bad_element, missing_element};
use quorate_model::yang::build::{ParsedSiblings, rooted};
use quorate_model::yang::error::DataError;
use quorate_model::yang::path::{InstancePath, Selector};
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{Child, Container, ContainerRef, Seed};
use std::sync::Arc;

/// Returns the operation at `path` with this input.
///
/// # Errors
/// The input is wrong.
pub fn call_of(
    schema: &Schema,
    path: &InstancePath,
    input: Vec<PathEdit>,
) -> Result<Call, RequestError> {
    let seed = Seed::default();
    let (last, above) = path.0.split_last().ok_or_else(|| missing_element("operation"))?;
    let mut root: Option<Container> = None;
    for PathEdit { parent, target, value, .. } in input {
        let inside = parent.0.get(path.0.len()..);
        let earlier = root
            .as_ref()
            .zip(inside)
            .and_then(|(root, steps)| content_at(schema, root.as_ref(), steps)?.leaf(target.node));
        if matches!((earlier, &value), (Some(earlier), Some(Child::Leaf(text))) if text != earlier)
        {
            let name = &schema.node(target.node).name;
            return Err(bad_element(name, format!("{name} is given twice")));
        }
        let part =
            value.zip(inside).map(|(value, steps)| rooted(schema, seed, steps, target.node, value));
        root = Container::union(root, part, &Steps::only(u64::MAX)).unwrap_or_default();
    }
    let input = root.unwrap_or_default();
    let input = check_cases(schema, path, input.as_ref())
        .map(|()| input)
        .map_err(|error| Box::new(error.into()));
    Ok(Call { instance: InstancePath(above.to_vec()), operation: last.node, input })
}

/// Returns whether the name of an operation says that it stops or resets something.
pub fn is_disruptive(schema: &Schema, operation: NodeId) -> bool {
    const WORDS: [&str; 8] =
        ["factory", "halt", "poweroff", "power-off", "reboot", "restart", "shutdown", "shut-down"];
    let name = format!("-{}-", schema.node(operation).name.to_lowercase().replace('_', "-"));
    WORDS.iter().any(|word| name.contains(&format!("-{word}-")))
}

/// Checks that no siblings belong to different cases. The recursion is as deep as the schema.
fn check_cases(
    schema: &Schema,
    path: &InstancePath,
    content: ContainerRef<'_>,
) -> Result<(), DataError> {
    let mut siblings = ParsedSiblings::default();
    for (node, child) in content.iter() {
        siblings.put(schema, node, child.to_owned()).map_err(|error| error.below(path))?;
    }
    Instances::from_children(content.iter()).try_for_each(|child| match &child.data {
        Child::Container(inner) => {
            check_cases(schema, &path.child(child.node, Selector::None), inner.as_ref())
        }
        _ => Ok(()),
    })
}

/// Returns the lines for the output of an operation of the device.
pub fn output_lines(schema: &Arc<Schema>, output: ContainerRef<'_>) -> Lines {
    Box::new(DataLines::new(schema, DataFormat::Braces, String::new(), output))
}
