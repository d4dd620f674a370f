//! The differences between two configurations as the lines of `compare`.

use super::data_lines::DataLines;
use super::pipes::DataFormat;
use super::show::{Lines, command_prefix};
use crate::shell::grammar::names::{name, path_text, step_text};
use quorate_model::request::edit::changes::{ChangeKind, TreeChange};
use quorate_model::request::instances::{Instances, step_of};
use quorate_model::yang::build::rooted;
use quorate_model::yang::path::InstanceStep;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{Child, Seed};
use std::iter::once;
use std::sync::Arc;

fn lines_of(change: TreeChange, schema: &Arc<Schema>, format: DataFormat) -> Lines {
    let TreeChange { parent, node, kind } = change;
    let (has_braces, command) =
        (format == DataFormat::Braces, |it| command_prefix(schema, it, &parent));
    let lines = |prefix: String, data: Option<Child>| {
        let content = data.map(|data| rooted(schema, Seed::default(), &[], node, data));
        DataLines::new(schema, format, prefix, content.unwrap_or_default().as_ref())
    };
    let text = |selector| step_text(schema, &InstanceStep { node, selector });
    match kind {
        ChangeKind::Data { old, new } if has_braces => {
            Box::new(lines("-  ".to_owned(), old).chain(lines("+  ".to_owned(), new)))
        }
        ChangeKind::Data { old, new: None } => {
            let (schema, prefix) = (Arc::clone(schema), command("delete"));
            let instances = Instances::from_children(old.iter().map(|data| (node, data.as_ref())));
            Box::new(
                instances
                    .map(move |it| prefix.clone() + &step_text(&schema, &step_of(&schema, it))),
            )
        }
        ChangeKind::Data { new, .. } => Box::new(lines(command("set"), new)),
        ChangeKind::Moved { entry, after } => {
            let list = name(schema, node);
            let position =
                after.map_or("first".to_owned(), |after| text(after).replacen(&*list, "after", 1));
            let prefix = if has_braces { "!  ".to_owned() } else { command("insert") };
            Box::new(once(format!("{prefix}{} {position}", text(entry))))
        }
    }
}

/// Returns the lines of `compare`: with braces below the path of each parent, or as commands.
pub fn change_lines(schema: &Arc<Schema>, changes: Vec<TreeChange>, format: DataFormat) -> Lines {
    let (schema, mut last_parent) = (Arc::clone(schema), None);
    Box::new(changes.into_iter().flat_map(move |change| {
        let is_new = last_parent.replace(change.parent.clone()).as_ref() != Some(&change.parent);
        let heading = (is_new && format == DataFormat::Braces).then(|| {
            match &*path_text(&schema, &change.parent) {
                "" => "[top]".to_owned(),
                path => format!("[{path}]"),
            }
        });
        heading.into_iter().chain(lines_of(change, &schema, format))
    }))
}
