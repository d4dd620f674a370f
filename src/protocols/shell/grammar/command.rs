//! The grammar of the commands.

use super::names::Reach;
use super::own_commands::{Expanded, OwnCommands};
use super::parser::{Keyword, WordParser, WordResult};
use super::pipe_grammar::piped;
use super::words::{Word, is_dangerous, line_of};
use crate::limits::COMMIT_COMMENT_BYTES_MAX;
use crate::shell::junos::{self, TerminalSetting};
use crate::shell::output::pipes::Pipes;
use crate::shell::output::reports::StateReport;
use quorate_model::datastore::edit::{EditOperation, Insert};
use quorate_model::request::edit::path_edit::creation;
use quorate_model::request::edit::path_edit::{PathEdit, key_of};
use quorate_model::request::operations::{RevisionName, TransactionKind};
use quorate_model::yang::build::order;
use quorate_model::yang::path::{InstancePath, InstanceStep, Selector};
use quorate_model::yang::schema::{NodeId, OrderedBy, Schema};

/// The time of `commit confirmed` without one, as in RFC 6241, 8.4.5.1.
const CONFIRM_TIMEOUT_S: u32 = 600;

/// A command of the user.
#[derive(Debug)]
pub enum ShellCommand {
    Print(OutputSource, Pipes),
    Configure {
        is_exclusive: bool,
        /// The member whose view is changed, if it is not this one.
        member: Option<String>,
    },
    /// Ends the configuration mode, or else the session.
    Exit,
    Help,
    Change(Vec<PathEdit>),
    Copy(EntryCopy),
    /// Makes later paths begin here.
    Level(InstancePath),
    Update,
    Discard,
    Rollback(RevisionName),
    /// Loads the following text, which has so many bytes, or else ends with a dot.
    Load(LoadMode, LoadedPart, Option<usize>),
    Commit(TransactionKind, Option<String>),
    /// Leaves the configuration mode after this commit.
    AndQuit(Box<ShellCommand>),
    /// Leaves the configuration mode, and keeps the changes for the next `configure`.
    Suspend,
    Terminal(TerminalSetting),
}

/// The source of the lines that a command prints.
#[derive(Debug, Clone)]
pub enum OutputSource {
    Running(InstancePath),
    Candidate(InstancePath),
    State(InstancePath),
    Operational(InstancePath),
    Schema(Option<NodeId>),
    /// The status of the cluster.
    Cluster,
    Report(StateReport),
    /// The differences of the candidate from its base, or from this revision.
    Changes(Option<u64>),
    /// The changes that made this revision.
    Revision(u64),
    /// The output of the operation at this path, with this input.
    Request(InstancePath, Vec<PathEdit>),
    Alarms,
    Log,
    /// The recent events of this stream, or of the default one.
    PastEvents(Option<String>),
    LiveEvents(Option<String>),
    Version,
    OnMember(Box<MemberCommand>),
}

/// A `copy` or a `rename`.
#[derive(Debug)]
pub struct EntryCopy {
    /// The path of an entry of a list.
    pub from: InstancePath,
    /// The keys of the new entry.
    pub to: Selector,
    pub is_rename: bool,
}

/// A command for another member.
#[derive(Debug, Clone)]
pub struct MemberCommand {
    pub member: String,
    /// The command as a text, for that member.
    pub line: String,
    /// The same as this member understands it.
    pub printed: OutputSource,
    pub pipes: Pipes,
}

impl OutputSource {
    /// Returns whether the lines come from an operation, on any member.
    pub fn is_operation(&self) -> bool {
        match self {
            Self::OnMember(command) => command.printed.is_operation(),
            other => matches!(other, Self::Request(..)),
        }
    }

    /// Returns the path of the shown data, if it shows data.
    pub(in crate::shell) fn path(&self) -> Option<&InstancePath> {
        match self {
            Self::Running(path)
            | Self::Candidate(path)
            | Self::State(path)
            | Self::Operational(path) => Some(path),
            _ => None,
        }
    }
}

/// The effect of the text of a `load`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoadMode {
    Merge,
    Replace,
    /// The text is the whole configuration.
    Override,
    /// The text consists of `set`, `delete` and `insert` commands.
    Commands,
}

/// The data that a `load` takes from its text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoadedPart {
    All,
    Shared,
    /// The text is a partial export that was merged. The candidate must not delete what it may lack.
    Nothing,
}

/// Reads the rest of a command. The path is the level of the configuration mode.
type ReadRest<T> = fn(&mut WordParser<'_>, &InstancePath) -> WordResult<T>;

const SET: Keyword<ReadRest<ShellCommand>> =
    Keyword("set", "Set a value, or create an entry.", set);
const DELETE: Keyword<ReadRest<ShellCommand>> =
    Keyword("delete", "Delete a value or a subtree.", delete);
const INSERT: Keyword<ReadRest<ShellCommand>> =
    Keyword("insert", "Move an entry of a list that the user orders.", insert);
const REQUEST: Keyword<ReadRest<ShellCommand>> =
    Keyword("request", "Run an RPC or action.", request);
const SHOW: Keyword<ReadRest<ShellCommand>> =
    Keyword("show", "Show the configuration, the state or the cluster.", show);
const MONITOR: Keyword<ReadRest<ShellCommand>> =
    Keyword("monitor", "Show events as they happen, until Ctrl-C.", monitor);
const ON: Keyword<ReadRest<ShellCommand>> =
    Keyword("on", "Run a command on another member.", on_member);
const HELP: Keyword<ReadRest<ShellCommand>> =
    Keyword("help", "List the commands.", |_, _| Ok(ShellCommand::Help));

const OPERATIONAL: &[Keyword<ReadRest<ShellCommand>>] = &[
    Keyword("configure", "Enter configuration mode.", configure),
    Keyword("exit", "End the session.", |_, _| Ok(ShellCommand::Exit)),
    HELP,
    MONITOR,
    ON,
    Keyword("quit", "The same as exit.", |_, _| Ok(ShellCommand::Exit)),
    REQUEST,
    SHOW,
];

const CONFIGURING: &[Keyword<ReadRest<ShellCommand>>] = &[
    Keyword("commit", "Make the changes take effect on all members.", commit),
    Keyword("compare", "Show the changes.", compare),
    Keyword("copy", "Create an entry with the content of another one.", |parser, level| {
        copy(parser, level, false)
    }),
    DELETE,
    Keyword("discard", "Throw the changes away.", |_, _| Ok(ShellCommand::Discard)),
    Keyword("edit", "Move to a level of the hierarchy.", edit),
    Keyword("exit", "Leave the configuration mode.", |parser, _| {
        Ok(if parser.unlisted("configuration-mode") {
            ShellCommand::Suspend
        } else {
            ShellCommand::Exit
        })
    }),
    HELP,
    INSERT,
    Keyword("load", "Read changes from the following lines.", load),
    Keyword("quit", "The same as exit.", |_, _| Ok(ShellCommand::Exit)),
    Keyword("rename", "Rename a list entry.", |parser, level| copy(parser, level, true)),
    Keyword("rollback", "Load an earlier configuration.", rollback),
    Keyword("run", "Carry out a command of the other mode.", |parser, _| {
        parser.keyword(&[MONITOR, ON, REQUEST, SHOW])?(parser, &InstancePath::default())
    }),
    SET,
    Keyword("show", "Show the configuration with the changes.", show_candidate),
    Keyword("top", "Move to the top of the hierarchy.", |_, _| {
        Ok(ShellCommand::Level(InstancePath::default()))
    }),
    Keyword("up", "Move up one level.", up),
    Keyword("update", "Merge other sessions' commits, and keep the changes.", |_, _| {
        Ok(ShellCommand::Update)
    }),
];

/// Parses the words of one command. `level` is `None` outside the configuration mode.
pub fn parse(
    schema: &Schema,
    own: &OwnCommands,
    level: Option<&InstancePath>,
    words: &[Word],
) -> WordResult<ShellCommand> {
    let Expanded { words, error, .. } = own.expand(schema, level, words);
    error.map_or_else(|| read(&mut WordParser::new(schema, &words), level), Err)
}

pub(in crate::shell) fn read(
    parser: &mut WordParser<'_>,
    level: Option<&InstancePath>,
) -> WordResult<ShellCommand> {
    if level.is_none() && parser.unlisted("set") {
        return junos::setting(parser).map(ShellCommand::Terminal);
    }
    let rest = parser.keyword(if level.is_some() { CONFIGURING } else { OPERATIONAL })?;
    let mut command = rest(parser, level.unwrap_or(&InstancePath::default()))?;
    if matches!(command, ShellCommand::Commit(..)) && parser.unlisted("and-quit") {
        command = ShellCommand::AndQuit(Box::new(command));
    }
    parser.finish().map(|()| command)
}

/// Parses a command of `load set`.
pub(in crate::shell) fn parse_change(
    schema: &Schema,
    level: &InstancePath,
    words: &[Word],
) -> WordResult<Vec<PathEdit>> {
    let parser = &mut WordParser::new(schema, words);
    let command = parser.keyword(&[DELETE, INSERT, SET])?(parser, level)?;
    parser.finish()?;
    Ok(if let ShellCommand::Change(edits) = command { edits } else { Vec::new() })
}

fn configure(parser: &mut WordParser<'_>, _: &InstancePath) -> WordResult<ShellCommand> {
    // Every candidate is private.
    parser.unlisted("private");
    let exclusive = [Keyword("exclusive", "Also keep all others from committing.", ())];
    let is_exclusive = parser.maybe_keyword(&exclusive)?.is_some();

    let on = [Keyword("on", "Change the node-local data of another member.", ())];
    let member = parser.maybe_keyword(&on)?.map(|()| member_name(parser)).transpose()?;
    Ok(ShellCommand::Configure { is_exclusive, member })
}

fn member_name(parser: &mut WordParser<'_>) -> WordResult<String> {
    parser.free("<member>", "A name from `show cluster`.", |name| Some(name.to_owned()))
}

fn on_member(parser: &mut WordParser<'_>, top: &InstancePath) -> WordResult<ShellCommand> {
    let member = member_name(parser)?;
    let words = parser.unread();
    let ShellCommand::Print(printed, pipes) = parser.keyword(&[REQUEST, SHOW])?(parser, top)?
    else {
        unreachable!("these commands print")
    };

    // The text of an operation is filtered here, as it arrives.
    let (words, there, here) = if printed.is_operation() {
        (words.split(|word| word.is("|")).next().unwrap_or_default(), Pipes::default(), pipes)
    } else {
        (words, pipes.clone(), pipes.only_paging())
    };
    let command = MemberCommand { member, line: line_of(words), printed, pipes: there };
    Ok(ShellCommand::Print(OutputSource::OnMember(Box::new(command)), here))
}

fn monitor(parser: &mut WordParser<'_>, _: &InstancePath) -> WordResult<ShellCommand> {
    parser.keyword(&[Keyword("events", "The notifications of this node.", ())])?;
    let stream = stream_name(parser);
    piped(parser, OutputSource::LiveEvents(stream))
}

fn stream_name(parser: &mut WordParser<'_>) -> Option<String> {
    parser.maybe_free("<stream>", "The name of a stream. Default: NETCONF.", |name| {
        Some(name.to_owned())
    })
}

fn show(parser: &mut WordParser<'_>, top: &InstancePath) -> WordResult<ShellCommand> {
    let keywords: [Keyword<ReadRest<OutputSource>>; 12] = [
        Keyword("alarms", "The alarms of the device and of the agent.", |_, _| {
            Ok(OutputSource::Alarms)
        }),
        Keyword("applications", "The applications, and what they have not applied.", |_, _| {
            Ok(OutputSource::Report(StateReport::Applications))
        }),
        Keyword("cluster", "The members, the leader and the alarms.", |_, _| {
            Ok(OutputSource::Cluster)
        }),
        Keyword("configuration", "The running configuration.", |parser, top| {
            parser.path(top, Reach::Configuration).map(OutputSource::Running)
        }),
        Keyword("events", "The notifications of the last hour.", |parser, _| {
            Ok(OutputSource::PastEvents(stream_name(parser)))
        }),
        Keyword("history", "The last commits.", |parser, _| {
            let revision =
                parser.maybe_free("<revision>", "Show what this commit changed.", |it| {
                    it.parse().ok()
                });
            Ok(revision.map_or(OutputSource::Report(StateReport::History), OutputSource::Revision))
        }),
        Keyword("log", "The last lines of the log of this node.", |_, _| Ok(OutputSource::Log)),
        Keyword("operational", "The state, with the configuration in use.", |parser, top| {
            parser.path(top, Reach::Everything).map(OutputSource::Operational)
        }),
        Keyword("schema", "The nodes of the models.", schema_node),
        Keyword("sessions", "The sessions of this node.", |_, _| {
            Ok(OutputSource::Report(StateReport::Sessions))
        }),
        Keyword("state", "The state, together with the configuration.", |parser, top| {
            parser.path(top, Reach::Everything).map(OutputSource::State)
        }),
        Keyword("version", "The version of the software.", |_, _| Ok(OutputSource::Version)),
    ];
    let printed = parser.keyword(&keywords)?(parser, top)?;
    piped(parser, printed)
}

fn schema_node(parser: &mut WordParser<'_>, _: &InstancePath) -> WordResult<OutputSource> {
    let mut node = None;
    while let Some(child) = parser.node(node, Reach::Everything)? {
        node = Some(child);
    }
    Ok(OutputSource::Schema(node))
}

fn show_candidate(parser: &mut WordParser<'_>, level: &InstancePath) -> WordResult<ShellCommand> {
    let path = parser.path(level, Reach::Configuration)?;
    piped(parser, OutputSource::Candidate(path))
}

fn compare(parser: &mut WordParser<'_>, _: &InstancePath) -> WordResult<ShellCommand> {
    let revision =
        parser.maybe_free("<revision>", "Compare with this revision.", |it| it.parse().ok());
    piped(parser, OutputSource::Changes(revision))
}

fn request(parser: &mut WordParser<'_>, _: &InstancePath) -> WordResult<ShellCommand> {
    let operation = parser.operation()?;
    let input = parser.assignments(&operation, Reach::Everything)?;
    piped(parser, OutputSource::Request(operation, input))
}

fn set(parser: &mut WordParser<'_>, level: &InstancePath) -> WordResult<ShellCommand> {
    let edits = parser.assignments(level, Reach::Configuration)?;
    let schema = parser.schema;
    if edits.last().is_none_or(|edit| schema.node(edit.target.node).is_non_presence_container()) {
        return Err(parser.error("the path must end with a value or an entry"));
    }
    Ok(ShellCommand::Change(edits))
}

fn delete(parser: &mut WordParser<'_>, level: &InstancePath) -> WordResult<ShellCommand> {
    let path = parser.longer_path(level)?;
    Ok(ShellCommand::Change(PathEdit::at(path, EditOperation::Delete, None).into_iter().collect()))
}

fn insert(parser: &mut WordParser<'_>, level: &InstancePath) -> WordResult<ShellCommand> {
    let (schema, mut path) = (parser.schema, level.clone());
    while parser.step(&mut path, Reach::Configuration)? {
        let mut parent = path.clone();
        let is_movable = |step: &mut InstanceStep| {
            order(schema, step.node) == OrderedBy::User && step.selector != Selector::None
        };
        let Some(InstanceStep { node, .. }) = parent.0.pop_if(is_movable) else { continue };
        let other = |parser: &mut WordParser<'_>| {
            // The name of the list may be repeated, as in Junos.
            parser.skip_before_keys(node);
            let step = InstanceStep { node, selector: parser.selector(&parent, node)? };
            key_of(schema, &step).ok_or_else(|| parser.error("the other entry is missing"))
        };
        let insert = if parser.sign("after", "Move it behind another entry.") {
            Insert::After(other(parser)?)
        } else if parser.sign("before", "Move it in front of another entry.") {
            Insert::Before(other(parser)?)
        } else if parser.sign("first", "Move it to the beginning.") {
            Insert::First
        } else if parser.sign("last", "Move it to the end.") {
            Insert::Last
        } else {
            continue;
        };
        let edit = creation(schema, path, EditOperation::Merge);
        return Ok(ShellCommand::Change(
            edit.map(|edit| PathEdit { insert: Some(insert), ..edit }).into_iter().collect(),
        ));
    }
    Err(parser.error(
        "expected an entry of a list that the user orders, and then after, before, first or last",
    ))
}

fn copy(
    parser: &mut WordParser<'_>,
    level: &InstancePath,
    is_rename: bool,
) -> WordResult<ShellCommand> {
    let mut from = level.clone();
    while parser.step(&mut from, Reach::Configuration)? {
        let mut parent = from.clone();
        let Some(InstanceStep { node, selector: Selector::Keys(_) }) = parent.0.pop() else {
            continue;
        };
        if !parser.sign("to", "The keys of the new entry follow.") {
            continue;
        }

        // The name of the list may be repeated, as in Junos.
        parser.skip_before_keys(node);
        return match parser.selector(&parent, node)? {
            Selector::None => Err(parser.error("the keys of the new entry are missing")),
            to => Ok(ShellCommand::Copy(EntryCopy { from, to, is_rename })),
        };
    }
    Err(parser.error("expected an entry of a list, and then `to` and the new keys"))
}

fn edit(parser: &mut WordParser<'_>, level: &InstancePath) -> WordResult<ShellCommand> {
    let path = parser.longer_path(level)?;
    if !parser.leads_on(&path) {
        return Err(parser.error("the path must end with a container or an entry"));
    }
    Ok(ShellCommand::Level(path))
}

fn up(_: &mut WordParser<'_>, level: &InstancePath) -> WordResult<ShellCommand> {
    let mut level = level.clone();
    level.0.pop();
    Ok(ShellCommand::Level(level))
}

fn rollback(parser: &mut WordParser<'_>, _: &InstancePath) -> WordResult<ShellCommand> {
    if parser
        .maybe_keyword(&[Keyword("revision", "Return to a revision of `show history`.", ())])?
        .is_some()
    {
        let number =
            parser.free("<revision>", "The number of the revision.", |it| it.parse().ok())?;
        return Ok(ShellCommand::Rollback(RevisionName::Number(number)));
    }
    Ok(
        match parser.maybe_free(
            "<commits>",
            "Go back by so many commits. 0 discards the changes.",
            |it| it.parse().ok(),
        ) {
            None | Some(0) => ShellCommand::Discard,
            Some(commits) => ShellCommand::Rollback(RevisionName::Back(commits)),
        },
    )
}

fn load(parser: &mut WordParser<'_>, _: &InstancePath) -> WordResult<ShellCommand> {
    let mode = parser.keyword(&[
        Keyword("merge", "Add text with braces, JSON or XML.", LoadMode::Merge),
        Keyword("override", "Replace the whole configuration by such text.", LoadMode::Override),
        Keyword("replace", "Replace only the outermost nodes of the text.", LoadMode::Replace),
        Keyword(
            "set",
            "Carry out set, delete and insert commands, all or none.",
            LoadMode::Commands,
        ),
    ])?;
    let shared = Keyword("shared", "Leave the node-local data as they are.", LoadedPart::Shared);
    let part = match mode == LoadMode::Override && parser.unlisted("check") {
        true => LoadedPart::Nothing,
        false => parser.maybe_keyword(&[shared])?.unwrap_or(LoadedPart::All),
    };
    parser.maybe_keyword(&[Keyword(
        "terminal",
        "Has no effect: the text is always typed or pasted.",
        (),
    )])?;
    let bytes = parser
        .unlisted("bytes")
        .then(|| parser.free("<count>", "The length of the text.", |it| it.parse().ok()));
    Ok(ShellCommand::Load(mode, part, bytes.transpose()?))
}

fn commit(parser: &mut WordParser<'_>, _: &InstancePath) -> WordResult<ShellCommand> {
    let (mut kind, mut comment) = (TransactionKind::Commit, None);
    loop {
        let is_plain = kind == TransactionKind::Commit;
        let confirmed = TransactionKind::Confirmed { timeout_s: CONFIRM_TIMEOUT_S };
        let keywords = [
            (
                is_plain && comment.is_none(),
                Keyword(
                    "cancel",
                    "Undo the commit that waits for confirmation.",
                    Some(TransactionKind::Cancel),
                ),
            ),
            (
                is_plain && comment.is_none(),
                Keyword("check", "Only check the changes.", Some(TransactionKind::Check)),
            ),
            (comment.is_none(), Keyword("comment", "Add a text to the history.", None)),
            (
                is_plain,
                Keyword(
                    "confirmed",
                    "Undo the commit unless another one follows in time.",
                    Some(confirmed),
                ),
            ),
        ];
        let keywords: Vec<_> =
            keywords.into_iter().filter_map(|(fits, it)| fits.then_some(it)).collect();
        match parser.maybe_keyword(&keywords)? {
            None => return Ok(ShellCommand::Commit(kind, comment)),
            Some(None) => {
                let is_allowed = |text: &&str| {
                    (1..=COMMIT_COMMENT_BYTES_MAX).contains(&text.len())
                        && !text.contains(|it| {
                            is_dangerous(it) || matches!(it, '\u{fffe}' | '\u{ffff}')
                        })
                };
                comment =
                    Some(parser.free("<text>", "One line with 1 to 1024 bytes.", |text| {
                        Some(text).filter(is_allowed).map(str::to_owned)
                    })?);
            }
            Some(Some(TransactionKind::Confirmed { timeout_s })) => {
                let given = parser.maybe_free(
                    "<time>",
                    "Minutes, or a time such as 30s or 2h. Default: 10.",
                    seconds,
                );
                kind = TransactionKind::Confirmed { timeout_s: given.unwrap_or(timeout_s) };
            }
            Some(Some(other)) => return Ok(ShellCommand::Commit(other, None)),
        }
    }
}

/// Parses a time that is not 0. Without a unit, it is in minutes.
fn seconds(text: &str) -> Option<u32> {
    let units = [("s", 1), ("m", 60), ("h", 3600), ("", 60)];
    let (number, factor) =
        units.into_iter().find_map(|(unit, factor)| Some((text.strip_suffix(unit)?, factor)))?;
    number.parse::<u32>().ok()?.checked_mul(factor).filter(|seconds| *seconds > 0)
}
