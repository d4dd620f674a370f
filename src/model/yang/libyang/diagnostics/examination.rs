//! Finds all that the author of modules should know about them.

use super::errors::ModelError;
use super::statements::StatementIndex;
use crate::base::text::line_at;
use crate::yang::libyang::rewrite::outline::{OutlineStatement, local_name};
use crate::yang::libyang::sources::Sources;
use crate::yang::libyang::{CompileError, CompileOptions, confd, modules};
use crate::yang::schema::TELEMETRY_ATOMIC;
use crate::yang::schema::mounts;
use crate::yang::schema::{ACCESS_CONTROL, Schema};
use crate::yang::secrets::{HASHED_VALUE, OPENCONFIG_EXTENSIONS};
use crate::yang::validate::costly_constraints::{
    FlaggedConstraint, growing_constraints, misspelt_constraints,
};
use std::collections::{BTreeMap, BTreeSet};

/// libyang stops at an error, so each one needs another compilation. The search ends after this many, or when
/// they have read this many bytes.
const ROUNDS_MAX: usize = 300;
const BYTES_MAX: usize = 256 << 20;

/// The findings about modules without errors.
pub struct Examination {
    pub schema: Schema,
    /// The constraints whose cost grows with the configuration.
    pub growing: BTreeSet<CompileError>,
    /// The first use of each extension that has no effect.
    pub ignored: Vec<CompileError>,
}

/// Compiles the modules. After an error, it goes on without the faulty statement or module.
///
/// # Errors
/// All errors, in the order in which they were found.
pub fn examine(mut options: CompileOptions) -> Result<Examination, Vec<CompileError>> {
    let (mut sources, mut errors, mut bytes) = (Sources::new(&options), Vec::new(), 0);
    for _ in 0..ROUNDS_MAX {
        let ModelError { error, removal, requested, .. } =
            match modules::load(&options, &mut sources)
                .map(|it| crate::yang::libyang::convert(it, &sources, &options))
            {
                Ok(Ok((mut schema, more))) if errors.is_empty() && more.is_empty() => {
                    let index = StatementIndex::new(&sources);
                    let [growing, misspelt] =
                        [growing_constraints(&schema), misspelt_constraints(&schema)]
                            .map(|it| located(&schema, &index, it));
                    schema.warnings.extend(misspelt);
                    return Ok(Examination {
                        growing,
                        ignored: ignored(&sources, &options),
                        schema,
                    });
                }
                Ok(Ok((_, more))) => return Err([errors, more].concat()),
                Ok(Err(error)) => return Err([errors, vec![error]].concat()),
                Err(failure) => *failure,
            };
        let module = requested
            .or(error.module.clone())
            .filter(|name| modules::modules_to_implement(&options).contains_key(&**name));
        if !errors.iter().any(|it: &CompileError| {
            it.reason == error.reason && (it.module.is_some() || *it == error)
        }) {
            errors.push(error);
        }
        bytes += sources.served.iter().map(|it| it.text.len()).sum::<usize>();
        match (removal, module) {
            (None, None) => return Err(errors),
            _ if bytes > BYTES_MAX => break,
            (Some((origin, patch)), _) => sources.repairs.entry(origin).or_default().push(patch),
            (None, Some(name)) => {
                options.features.retain(|it| it.0 != name);
                options
                    .mounts
                    .iter_mut()
                    .map(|it| &mut it.modules)
                    .chain([&mut options.modules])
                    .for_each(|all| all.retain(|it| it.0 != name));
            }
        }
    }
    errors.push(CompileError::without_location("there may be more errors: correct these first"));
    Err(errors)
}

/// Returns the modules that keep the others from being compiled, each with its first error.
pub fn unusable_modules(mut options: CompileOptions) -> Vec<(String, CompileError)> {
    let mut unusable = Vec::new();
    let mut sources = Sources::new(&options);

    while unusable.len() < ROUNDS_MAX
        && let Err(error) = modules::load(&options, &mut sources)
        && let Some(name) = error.requested.or(error.error.module.clone())
        && modules::modules_to_implement(&options).contains_key(&*name)
    {
        options.features.retain(|it| it.0 != name);
        options.modules.retain(|it| it.0 != name);
        unusable.push((name, error.error));
    }
    unusable
}

/// A statement in a grouping is named once, with its first node.
fn located(
    schema: &Schema,
    index: &StatementIndex<'_>,
    constraints: Vec<FlaggedConstraint<'_>>,
) -> BTreeSet<CompileError> {
    let mut found = BTreeMap::new();
    for FlaggedConstraint { node, keyword, expression, reason } in constraints {
        let path = schema.path_names(node);
        let statement = index.nearest(
            if expression.is_empty() { &schema.node(node).name } else { expression },
            &path,
        );
        found
            .entry(statement.map(|it| (&it.source.origin, it.range.start)).ok_or(node))
            .or_insert_with(|| {
                let reason = format!("{keyword} of {path}: {reason}");
                statement.map_or_else(
                    || CompileError::without_location(&reason),
                    |it| it.finding(&reason),
                )
            });
    }
    found.into_values().collect()
}

fn ignored(sources: &Sources, options: &CompileOptions) -> Vec<CompileError> {
    let mut found = BTreeMap::new();
    // A text in memory belongs to the agent.
    for source in sources.served.iter().filter(|it| it.origin != it.name) {
        let Some(module) = OutlineStatement::parse_all(&source.text)
            .filter(|it| it.module_of("") != confd::MODULE)
        else {
            continue;
        };
        for statement in module.flattened().filter(|it| it.keyword.contains(':')) {
            let (owner, name) =
                (module.module_of(&statement.keyword), local_name(&statement.keyword));
            let name = match owner {
                ACCESS_CONTROL | "quorate-extensions" | "quorate-layout" => continue,
                OPENCONFIG_EXTENSIONS if [HASHED_VALUE, TELEMETRY_ATOMIC].contains(&name) => {
                    continue;
                }
                confd::MODULE if confd::HONOURED.contains(&name) => continue,
                mounts::MODULE
                    if options.mounts.iter().any(|it| it.label == statement.argument) =>
                {
                    continue;
                }
                mounts::MODULE => {
                    format!("{owner}:{name} {} without a mount in the settings", statement.argument)
                }
                _ => format!("{owner}:{name}"),
            };
            found.entry(name).or_insert((source, statement.range.start, 0_usize)).2 += 1;
        }
    }
    let notes = found.into_iter().map(|(name, (source, start, count))| {
        let more = if count > 1 { format!(" ({count} uses)") } else { String::new() };
        CompileError::at(
            &source.origin,
            line_at(&source.text, start),
            &format!("the extension {name} has no effect{more}"),
        )
    });
    notes.collect()
}
