//! The grammar of the pipes at the end of a command.

use super::command::{OutputSource, ShellCommand};
use super::parser::{Keyword, WordParser, WordResult};
use crate::limits::{SHELL_LAST_LINES_MAX, SHELL_PIPES_MAX};
use crate::shell::output::pipes::{DataFormat, LineFilter, Pipes};
use crate::shell::output::table::{column_named, listed_node};

/// The pause of `repeat` without a number.
const REPEAT_S: u16 = 2;

/// The word after a `|`.
#[derive(Clone, Copy)]
enum PipeName {
    Compare,
    Count,
    Display,
    Last,
    Match { keeps: bool },
    NoMore,
    Repeat,
}

/// Reads the pipes, and returns the command that prints through them.
pub(in crate::shell) fn piped(
    parser: &mut WordParser<'_>,
    mut printed: OutputSource,
) -> WordResult<ShellCommand> {
    let mut pipes = Pipes::default();
    if let OutputSource::Operational(path) = &printed {
        pipes.table = listed_node(parser.schema, path).map(|_| Vec::new());
    }

    while parser.sign("|", "Filter or convert the output.") {
        if pipes.filters.len() == SHELL_PIPES_MAX {
            return Err(
                parser.error(format!("a command can have at most {SHELL_PIPES_MAX} filters"))
            );
        }

        match parser.keyword(&pipe_names(&printed, &pipes))? {
            PipeName::Compare => {
                // Ansible writes this for `compare` after a `rollback`.
                if parser.unlisted("rollback") {
                    parser.free("<commits>", "Only 0.", |text| (text == "0").then_some(()))?;
                }
                printed = OutputSource::Changes(None);
            }
            PipeName::Count => pipes.filters.push(LineFilter::count()),
            PipeName::Display => display(parser, &printed, &mut pipes)?,
            PipeName::Last => {
                let is_allowed = |lines: &usize| (1..=SHELL_LAST_LINES_MAX).contains(lines);
                let lines = parser.free("<lines>", "A number from 1 to 10000.", |text| {
                    text.parse().ok().filter(is_allowed)
                })?;
                pipes.filters.push(LineFilter::last(lines));
            }
            PipeName::Match { keeps } => {
                let help = "A regular expression of moderate size.";
                let filter =
                    parser.free("<pattern>", help, |text| LineFilter::matching(text, keeps))?;
                pipes.filters.push(filter);
            }
            PipeName::NoMore => pipes.is_unpaged = true,
            PipeName::Repeat => {
                let seconds = parser.maybe_free("<seconds>", "The pause. Default: 2.", |text| {
                    text.parse().ok().filter(|seconds| *seconds > 0)
                });
                pipes.repeat_s = Some(seconds.unwrap_or(REPEAT_S));
            }
        }
    }
    Ok(ShellCommand::Print(printed, pipes))
}

/// Returns the pipes that make sense for an output.
fn pipe_names(printed: &OutputSource, pipes: &Pipes) -> Vec<Keyword<PipeName>> {
    let mut names = vec![
        Keyword(
            "except",
            "Leave out the lines that match a pattern.",
            PipeName::Match { keeps: false },
        ),
        Keyword(
            "match",
            "Show only the lines that match a pattern.",
            PipeName::Match { keeps: true },
        ),
    ];
    if matches!(printed, OutputSource::LiveEvents(_)) {
        return names;
    }

    names.push(Keyword("count", "Count the lines.", PipeName::Count));
    names.push(Keyword("last", "Show only the last lines.", PipeName::Last));
    names.push(Keyword("no-more", "Do not wait after each page.", PipeName::NoMore));
    if printed.path().is_some()
        || matches!(
            printed,
            OutputSource::Changes(_) | OutputSource::Revision(_) | OutputSource::Cluster
        )
    {
        names.push(Keyword("display", "Use another format.", PipeName::Display));
    }
    if !matches!(printed, OutputSource::Request(..)) {
        names.push(Keyword("repeat", "Show it again and again, until Ctrl-C.", PipeName::Repeat));
    }

    let is_whole_candidate = matches!(printed, OutputSource::Candidate(path) if path.0.is_empty());
    if is_whole_candidate && pipes.format == DataFormat::Braces {
        names.push(Keyword("compare", "Show only the changes.", PipeName::Compare));
    }
    names.sort_unstable_by_key(|keyword| keyword.0);
    names
}

fn display(
    parser: &mut WordParser<'_>,
    printed: &OutputSource,
    pipes: &mut Pipes,
) -> WordResult<()> {
    // Oxidized asks for the statements that Junos hides. No node is hidden in that way here.
    if printed.path().is_some() && parser.unlisted("omit") {
        return Ok(());
    }

    let mut formats = vec![match printed {
        OutputSource::Cluster => Keyword("json", "The whole status.", Some(DataFormat::Json)),
        _ => Keyword("set", "Commands that create these data.", Some(DataFormat::Commands)),
    }];
    if let Some(path) = printed.path() {
        formats.push(Keyword("json", "JSON, as in RFC 7951.", Some(DataFormat::Json)));
        formats.push(Keyword("xml", "XML, as in NETCONF.", Some(DataFormat::Xml)));
        formats.push(Keyword("braces", "Nested text.", Some(DataFormat::Braces)));
        if listed_node(parser.schema, path).is_some() {
            formats.push(Keyword("table", "One line for each entry.", None));
        }
    }

    pipes.table = None;
    match parser.keyword(&formats)? {
        Some(format) => pipes.format = format,
        None => pipes.table = Some(columns(parser, printed)?),
    }
    Ok(())
}

fn columns(parser: &mut WordParser<'_>, printed: &OutputSource) -> WordResult<Vec<String>> {
    let schema = parser.schema;
    let list = printed.path().and_then(|path| listed_node(schema, path));
    let is_column = |name: &&str| list.and_then(|it| column_named(schema, it, name)).is_some();

    let help = "A column: a leaf, or its path in the entry.";
    let mut names = Vec::new();
    while let Some(name) =
        parser.maybe_free("<leaf>", help, |text| Some(text).filter(is_column).map(str::to_owned))
    {
        if !names.contains(&name) {
            names.push(name);
        }
    }

    match parser.unread().first().filter(|word| !word.is_separator()) {
        Some(word) => Err(parser.error(format!("the entries have no leaf \"{}\"", word.text))),
        None => Ok(names),
    }
}
