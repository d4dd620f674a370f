//! Converts the errors of libyang, and says how a compilation can go on after them.

use super::statements::{LocatedStatement, StatementIndex};
use crate::base::text::line_at;
use crate::yang::libyang::CompileError;
use crate::yang::libyang::bindings::context::LibyangError;
use crate::yang::libyang::rewrite::outline::TextPatch;
use crate::yang::libyang::rewrite::outline::local_name;
use crate::yang::libyang::sources::ServedText;
use crate::yang::libyang::sources::Sources;

/// The origin of a text, and a patch for it.
pub(in crate::yang::libyang) type TextRepair = (String, TextPatch);

/// An error in the modules.
pub(in crate::yang::libyang) struct ModelError {
    pub(in crate::yang::libyang) error: CompileError,
    /// The warning and the repair, if other tools accept the text.
    pub(in crate::yang::libyang) tolerated: Option<(CompileError, TextRepair)>,
    /// Takes the faulty statement out, so that the next error can be found.
    pub(in crate::yang::libyang) removal: Option<TextRepair>,
    /// The module that was being loaded.
    pub(in crate::yang::libyang) requested: Option<String>,
    /// The messages of all errors of libyang.
    pub(in crate::yang::libyang) messages: Vec<String>,
}

impl From<CompileError> for Box<ModelError> {
    fn from(error: CompileError) -> Self {
        Box::new(ModelError {
            error,
            tolerated: None,
            removal: None,
            requested: None,
            messages: Vec::new(),
        })
    }
}

impl ModelError {
    /// Converts a list of errors into one that describes the cause.
    ///
    /// For a syntax error, libyang gives the line in the text that it read last. For a semantic error, it
    /// gives a schema path, which begins with the module. If a module cannot be found, the first error says
    /// only that loading it failed. A later error names the module whose parsing failed because of this.
    pub(in crate::yang::libyang) fn from_libyang(
        errors: &[LibyangError],
        sources: &Sources,
        requested: Option<&str>,
    ) -> Box<Self> {
        let unrepaired = |error| {
            Box::new(Self {
                error,
                tolerated: None,
                removal: None,
                requested: requested.map(str::to_owned),
                messages: errors.iter().map(|failure| failure.message.clone()).collect(),
            })
        };
        let (None, Some(first)) = (sources.unreadable(), errors.first()) else {
            let reason = || {
                requested
                    .and_then(|name| sources.missing(name))
                    .unwrap_or("libyang reported no reason".to_owned())
            };
            return unrepaired(
                sources.unreadable().unwrap_or_else(|| CompileError::without_location(&reason())),
            );
        };
        let (message, path) = (first.message.trim_end_matches('.'), first.schema_path.as_deref());
        let index = StatementIndex::new(sources);
        if let Some((name, reason)) =
            missing_module(message).and_then(|name| Some((name, sources.missing(name)?)))
        {
            let import = index.with(name).rfind(|it| matches!(&*it.keyword, "import" | "include"));
            return unrepaired(import.map_or_else(
                || CompileError::without_location(&reason),
                |it| it.finding(&reason),
            ));
        }
        if let (Some(source), Ok(line @ 1..)) = (sources.served.last(), usize::try_from(first.line))
        {
            let cause = cause_in_line(&index, source, line, message);
            return Box::new(Self {
                tolerated: cause.and_then(|it| tolerated(&index, it, message)),
                removal: cause.and_then(|it| removal(&index, it)),
                ..*unrepaired(CompileError::at(&source.origin, line, message))
            });
        }
        let parsed = errors
            .iter()
            .find_map(|it| Some(it.message.strip_prefix("Parsing module \"")?.split_once('"')?.0));
        let module = path.and_then(module_at).or(parsed);
        let reason =
            path.map_or_else(|| message.to_owned(), |path| format!("{message} (at {path})"));
        let cause = path
            .and_then(|it| index.cause_at(it, message))
            .or_else(|| index.cause_in(module.or(requested), message));
        let file = || {
            module
                .or(requested)
                .and_then(|name| sources.latest(name))
                .or(sources.served.last())
                .map(|it| it.origin.clone())
        };
        let error = cause.map_or_else(
            || CompileError { file: file(), ..CompileError::without_location(&reason) },
            |it| it.finding(&reason),
        );
        Box::new(Self {
            tolerated: cause
                .and_then(|it| tolerated(&index, it, message))
                .or_else(|| without_extension(&index, cause, module, &reason)),
            removal: cause.and_then(|it| removal(&index, it)),
            ..*unrepaired(CompileError { module: module.map(str::to_owned), ..error })
        })
    }
}

/// Returns the module of the last node in a schema path. Statements in braces have only prefixes.
fn module_at(path: &str) -> Option<&str> {
    let nodes = path.split('{').next()?;
    nodes.rsplit('/').find_map(|step| Some(step.split_once(':')?.0))
}

/// Returns the statement with an error of syntax.
fn cause_in_line<'i, 's>(
    index: &'i StatementIndex<'s>,
    source: &ServedText,
    line: usize,
    message: &str,
) -> Option<&'i LocatedStatement<'s>> {
    let end: usize = source.text.split_inclusive('\n').take(line).map(str::len).sum();
    let begun =
        || index.all.iter().filter(|it| it.source.origin == source.origin && it.range.start < end);
    let is_here = |it: &&LocatedStatement<'_>| line_at(&source.text, it.range.end) >= line;
    let is_named =
        |it: &&LocatedStatement<'_>| message.contains(&format!("\"{}\"", local_name(&it.keyword)));
    begun()
        .rev()
        .filter(is_named)
        .take(1)
        .find(is_here)
        .or_else(|| index.outwards(begun().next_back()?).find(is_here))
}

pub(in crate::yang::libyang) fn replaced(
    statement: &LocatedStatement<'_>,
    text: &str,
) -> TextRepair {
    (statement.source.origin.clone(), (statement.range.clone(), text.to_owned()))
}

pub(in crate::yang::libyang) fn removal<'s>(
    index: &StatementIndex<'s>,
    cause: &LocatedStatement<'s>,
) -> Option<TextRepair> {
    if let Some(type_) = index.outwards(cause).find(|it| it.keyword == "type") {
        return Some(replaced(type_, "type string;"));
    }
    let parent = index.outwards(cause).nth(1)?;
    match &*cause.keyword {
        "import" | "include" | "prefix" | "namespace" | "belongs-to" => None,
        "key" | "deviate" => Some(replaced(parent, "")),
        "leaf" if index.children(cause).all(|it| it.keyword != "type") => {
            Some(replaced(cause, &format!("leaf {} {{ type string; }}", cause.argument)))
        }
        // Without its type, a leaf would be another error.
        _ if parent.keyword == "leaf" && index.children(parent).all(|it| it.keyword != "type") => {
            removal(index, parent)
        }
        _ => Some(replaced(cause, "")),
    }
}

/// Returns a warning and a repair for an error that pyang or ConfD do not see.
fn tolerated<'s>(
    index: &StatementIndex<'s>,
    cause: &LocatedStatement<'s>,
    message: &str,
) -> Option<(CompileError, TextRepair)> {
    if let Some(action) = index.outwards(cause).find(|it| it.keyword.ends_with(":action")) {
        return Some((
            cause.finding(&format!("the action {} is left out: {message}", action.argument)),
            replaced(action, ""),
        ));
    }
    if message.starts_with("When condition cyclic dependency") {
        let when = index.children(cause).chain([cause]).find(|it| it.keyword == "when")?;
        let warning =
            when.finding("this when depends on itself through other nodes, which RFC 7950 forbids");
        return Some((
            warning,
            replaced(when, &crate::yang::libyang::rewrite::when_cycles::hidden(&when.argument)),
        ));
    }
    // RFC 6020 leaves open to which module a name without a prefix in a typedef belongs.
    let module = index.outwards(cause).last()?;
    let is_open = cause.keyword == "path"
        && index.outwards(cause).any(|it| it.keyword == "typedef")
        && !index.children(module).any(|it| it.keyword == "yang-version" && it.argument == "1.1");
    let owner = index.children(module).find(|it| it.keyword == "belongs-to").unwrap_or(module);
    let prefix = &index.children(owner).find(|it| it.keyword == "prefix")?.argument;
    let written: String = cause.argument.split_whitespace().collect();
    let is_bare = |it: &str| {
        it.starts_with(|c: char| c.is_alphabetic() || c == '_') && !it.contains([':', '('])
    };
    let path: String = written
        .split_inclusive(['/', '[', ']', '='])
        .map(|it| if is_bare(it) { format!("{prefix}:{it}") } else { it.to_owned() })
        .collect();
    let warning = cause.finding(&format!(
        "the path of this typedef has names without a prefix; it is read as \"{path}\""
    ));
    (is_open && path != written && message.starts_with("Not found node"))
        .then(|| (warning, replaced(cause, &format!("path '{path}';"))))
}

/// libyang compiles data structures (RFC 8040 and RFC 8791), which the agent does not use, and its paths do not
/// always say that an error is in one. It also refuses a mount point in the form of a draft.
fn without_extension<'s>(
    index: &StatementIndex<'s>,
    cause: Option<&LocatedStatement<'s>>,
    module: Option<&str>,
    reason: &str,
) -> Option<(CompileError, TextRepair)> {
    let is_structure = |it: &&LocatedStatement<'_>| {
        [":yang-data", ":structure", ":augment-structure"]
            .iter()
            .any(|name| it.keyword.ends_with(name))
    };
    let mount_point =
        cause.filter(|it| it.keyword.ends_with(":mount-point") && reason.starts_with("Ext plugin"));
    let extension = mount_point.or_else(|| {
        index.all.iter().filter(is_structure).find(|it| Some(&*it.source.name) == module)
    })?;
    Some((
        extension.finding(&format!("{} is left out: {reason}", extension.keyword)),
        replaced(extension, ""),
    ))
}

/// Returns the name from `Loading "x" module failed` or `... "x" submodule ...`.
fn missing_module(message: &str) -> Option<&str> {
    message
        .split('"')
        .nth(1)
        .filter(|_| message.contains("failed") || message.contains("not found"))
}
