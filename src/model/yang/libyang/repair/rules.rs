//! The errors of libyang that name their statements, or that have a better repair than a removal.

use super::{ExplainedRepair, quoted};
use crate::base::text::line_at;
use crate::yang::libyang::CompileError;
use crate::yang::libyang::diagnostics::errors::{ModelError, removal, replaced};
use crate::yang::libyang::diagnostics::statements::{LocatedStatement, StatementIndex};
use crate::yang::libyang::rewrite::outline::{OutlineStatement, local_name};
use crate::yang::libyang::sources::Sources;
use std::cell::LazyCell;

pub(super) fn repairs(error: &ModelError, sources: &Sources) -> Vec<ExplainedRepair> {
    let index = LazyCell::new(|| StatementIndex::new(sources));
    let (_, path) =
        error.error.reason.trim_end_matches(')').rsplit_once(" (at ").unwrap_or_default();

    let mut repairs = Vec::new();
    for message in &error.messages {
        let names = Vec::from_iter(message.split('"').skip(1).step_by(2));
        let change = |statement: &LocatedStatement<'_>, text: &str| {
            (statement.finding(message), replaced(statement, text))
        };
        let remove = |statement| change(statement, "");

        match *names {
            [target, module]
                if message.contains(" target node ") && message.contains("from module") =>
            {
                let is_it =
                    |it: &&LocatedStatement<'_>| matches!(&*it.keyword, "augment" | "deviation");
                repairs.extend(
                    index
                        .with(target)
                        .filter(is_it)
                        .filter(|it| module_of(&index, it) == module)
                        .map(remove),
                );
            }
            ["default", deleted, present] if local_name(deleted) == local_name(present) => {
                let is_deleted =
                    |it: &_| index.outwards(it).nth(1).is_some_and(|it| it.argument == "delete");
                let found = nearest_to_error(
                    &index,
                    error,
                    index.with(deleted).filter(|it| is_deleted(*it)),
                );
                repairs
                    .extend(found.map(|it| change(it, &format!("default {};", quoted(present)))));
            }
            [name, ..]
                if sources.missing(name).is_some() || message.contains("already implemented") =>
            {
                let name = name.split('@').next().unwrap_or(name);
                repairs.extend(repair_imports(
                    &index,
                    name,
                    sources.missing(name).is_some(),
                    message,
                ));
            }
            [name] if message.contains("without any (or all disabled) valid values") => {
                let leaf = index.nearest(name, path);
                let types = leaf
                    .into_iter()
                    .flat_map(|it| index.children(it))
                    .filter(|it| it.keyword == "type");
                repairs.extend(types.map(|it| change(it, "type string;")));
            }
            [] if message.starts_with("Leaf-list default values") => {
                let lists = index.with(path.rsplit(['/', ':']).next().unwrap_or_default());
                let parts =
                    lists.filter(|it| it.keyword == "leaf-list").flat_map(|it| index.children(it));
                repairs.extend(parts.filter(|it| it.keyword == "default").map(remove));
            }
            _ => {}
        }
    }
    repairs
}

/// Takes out the includes of missing submodules that libyang has not complained about.
pub(super) fn repair_missing_includes(sources: &Sources) -> Vec<ExplainedRepair> {
    let mut repairs = Vec::new();
    for source in sources.served.iter().filter(|source| source.text.contains("belongs-to")) {
        let header =
            OutlineStatement::read(&source.text, &|_, depth| depth < 2).unwrap_or_default();
        for include in header.all("include").filter(|it| sources.latest(&it.argument).is_none()) {
            let line = line_at(&source.text, include.range.start);
            let note = CompileError::at(
                &source.origin,
                line,
                &format!("{} was not found", include.argument),
            );
            repairs.push((note, (source.origin.clone(), (include.range.clone(), String::new()))));
        }
    }
    repairs
}

/// Lets the imports of a module take any revision. If there is none, they go, with all their uses.
fn repair_imports(
    index: &StatementIndex<'_>,
    name: &str,
    is_missing: bool,
    message: &str,
) -> Vec<ExplainedRepair> {
    let mut repairs = Vec::new();
    for statement in index.with(name).filter(|it| matches!(&*it.keyword, "import" | "include")) {
        if let Some(date) = index.children(statement).find(|it| it.keyword == "revision-date") {
            repairs.push((date.finding(message), replaced(date, "")));
        } else if is_missing {
            let note = statement.finding(&format!("{name} was not found, so its uses are ignored"));
            let uses = uses_of(index, statement).filter_map(|it| removal(index, it));
            repairs
                .extend(uses.chain([replaced(statement, "")]).map(|repair| (note.clone(), repair)));
        }
    }
    repairs
}

/// Returns the statements that use the prefix of an import.
fn uses_of<'i, 's>(
    index: &'i StatementIndex<'s>,
    import: &'i LocatedStatement<'s>,
) -> impl Iterator<Item = &'i LocatedStatement<'s>> {
    let prefix = index
        .children(import)
        .find(|it| it.keyword == "prefix")
        .map(|it| format!("{}:", it.argument));
    let has_prefix = move |text: &str| {
        let mut names = text.split(|sign: char| !sign.is_alphanumeric() && !"-_.:".contains(sign));
        prefix.as_ref().is_some_and(|prefix| names.any(|name| name.starts_with(prefix)))
    };
    let in_text = index.all.iter().filter(move |it| std::ptr::eq(it.source, import.source));
    in_text.filter(move |it| has_prefix(&it.keyword) || has_prefix(&it.argument))
}

fn module_of<'i, 's>(
    index: &'i StatementIndex<'s>,
    statement: &'i LocatedStatement<'s>,
) -> &'i str {
    let top = index.outwards(statement).last().unwrap_or(statement);
    &index.children(top).find(|it| it.keyword == "belongs-to").unwrap_or(top).argument
}

/// Returns the statement in the deviation that the error names.
fn nearest_to_error<'i, 's>(
    index: &'i StatementIndex<'s>,
    error: &ModelError,
    mut statements: impl Iterator<Item = &'i LocatedStatement<'s>>,
) -> Option<&'i LocatedStatement<'s>> {
    let is_named = |it: &LocatedStatement<'_>| {
        it.keyword == "deviation" && error.error.reason.contains(&format!("'{}'", it.argument))
    };
    statements.find(|statement| index.outwards(statement).any(is_named))
}
