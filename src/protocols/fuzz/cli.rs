//! Fuzzes the lines of the command line: completion, commands, a product's own commands, `load`, and
//! the text of operations. The changes are committed, and no output has a control character.

use super::device::Device;
use crate::shell::ShellError;
use crate::shell::editor::secrets::secrets_in;
use crate::shell::grammar::command::{self, LoadMode, OutputSource, ShellCommand};
use crate::shell::grammar::complete::Completing;
use crate::shell::grammar::load::{self, Loaded};
use crate::shell::grammar::own_commands::OwnCommands;
use crate::shell::grammar::request::call_of;
use crate::shell::grammar::words::split;
use crate::shell::output::pipes::Pipes;
use crate::shell::output::plain_text::{LongValues, PlainText, with_long_values};
use crate::shell::output::show::data_lines;
use crate::shell::output::table::table_lines;
use quorate_model::datastore::apply::{apply_edit, tree_of};
use quorate_model::fuzz::{Chance, FuzzTarget, run};
use quorate_model::request::edit::path_edit::{PathEdit, combined};
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::tree::Tree;

/// The lines of an input that are carried out. The text of a `load` can have more.
const LINES_MAX: usize = 8;

/// A line `WORDS => RUN` defines a command, as `[[commands]]` in the settings does.
const CORPUS: [&str; 14] = [
    "show configuration c port a | display set | match \"i[a-z]+\" | last 3 | count",
    "show configuration c port | display table\nshow state c | display json | no-more",
    "request ping host \"a\\tb\" count 3\non n2 show configuration c | display xml",
    "ping $host => request ping host $host\nping \"a b\"",
    "show port $name => show configuration c port $name\nshow port a | display braces",
    "configure\nset c text \"a \\\"b\\\" \\\\ #;{}\\n\u{e9}\"\nset c tag [ z \"/* w\" ]\ncommit",
    "configure\nedit c port e\nset id 9\nset peer a\nup\nshow\ncommit confirmed 5",
    "configure\ndelete c port b\nset c on false\ninsert c tag y before x",
    "configure\nset c fixed host -5\nset c fixed flags \"up down\"\nset c port a kind slow",
    "configure\nload merge\n/* a */\nc {\n  port d { id 4; mtu 70; }\n  # b\n  tag [ u v ];\n}",
    "configure\nload set\nset c limit least 800\ndelete c main",
    "configure\nload override\n{\"m:c\": {\"text\": \"a\\u2028\", \"auto\": [null]}}",
    "configure\nload replace\n<c xmlns=\"urn:m\"><tag>a</tag><tag/></c>",
    "configure\ncopy c port a to d\nrollback 1\nrun show version",
];
const TOKENS: [&str; 24] = [
    " ", "\n", "\r", "\t", "\"", "\\", ";", " | ", "{", "}", "[ ", " ]", "#", "/*", "*", "$host",
    "c ", "port a ", "run ", "on n2 ", "\x1b", "\u{9b}", "\u{202e}", "\u{6f22}",
];

/// The state of a session.
struct Shell<'a> {
    device: &'a Device,
    own: OwnCommands,
    /// `None` outside the configuration mode.
    level: Option<InstancePath>,
    candidate: Tree,
}

impl Shell<'_> {
    /// Carries out the lines. Returns `None` at the first error.
    fn run(&mut self, text: &str, chance: &mut Chance) -> Option<()> {
        let mut rest = text;
        for _ in 0..LINES_MAX {
            let (line, after) = rest.split_once('\n').unwrap_or((rest, ""));
            rest = after;
            if let Some((words, run)) = line.split_once("=>") {
                self.own.add(words, "A command of the product.", run).ok()?;
                self.own.problems(&self.device.schema).for_each(drop);
                continue;
            }

            self.complete(line.get(..chance.below(line.len() + 1)).unwrap_or(line));
            if line.is_empty() {
                continue;
            }
            match self.parse(line).ok()? {
                ShellCommand::Load(mode, ..) => return self.load(mode, rest),
                ShellCommand::Configure { .. } => self.level = Some(InstancePath::default()),
                ShellCommand::Level(level) => self.level = Some(level),
                ShellCommand::Change(edits) => self.change(edits)?,
                ShellCommand::Print(source, pipes) => self.print(source, pipes)?,
                _ => {}
            }
        }
        Some(())
    }

    fn parse(&self, line: &str) -> Result<ShellCommand, ShellError> {
        let (schema, level) = (&self.device.schema, self.level.as_ref());
        for secret in secrets_in(schema, &self.own, level, line) {
            assert!(line.get(secret).is_some());
        }

        let parsed = command::parse(schema, &self.own, level, &split(line)?);
        parsed.inspect_err(|error| assert!(error.at.is_none_or(|at| line.is_char_boundary(at))))
    }

    fn complete(&self, line: &str) {
        let (schema, level) = (&self.device.schema, self.level.as_ref());
        let Ok(completing) = Completing::new(schema, &self.own, level, line) else { return };
        let completions =
            completing.completions(schema, self.candidate.root.as_ref(), &[], &Default::default());

        completing.insertion(&completions).iter().for_each(|word| assert_harmless(word));
        completions.lines(80).iter().for_each(|line| assert_harmless(line));
    }

    fn change(&mut self, edits: Vec<PathEdit>) -> Option<()> {
        let edit = combined(&self.device.schema, edits).ok()?;
        self.candidate = apply_edit(&self.device.schema, &self.candidate, &edit).ok()?.tree;
        Some(())
    }

    fn load(&mut self, mode: LoadMode, text: &str) -> Option<()> {
        let schema = &self.device.schema;
        let loaded = load::parse(schema, &self.candidate, self.level.as_ref()?, mode, text);
        self.candidate = match loaded.ok()? {
            Loaded::Sequence(edits) => return self.change(edits),
            Loaded::Edit(edit) if mode == LoadMode::Override => {
                tree_of(schema, self.candidate.seed, &edit).ok()?
            }
            Loaded::Edit(edit) => apply_edit(schema, &self.candidate, &edit).ok()?.tree,
        };
        Some(())
    }

    fn print(&self, source: OutputSource, mut pipes: Pipes) -> Option<()> {
        let (schema, root) = (&self.device.schema, self.candidate.root.as_ref());
        let path = match source {
            OutputSource::Running(path)
            | OutputSource::Candidate(path)
            | OutputSource::State(path)
            | OutputSource::Operational(path) => path,
            OutputSource::Request(path, input) => {
                return call_of(schema, &path, input).ok().map(drop);
            }
            _ => return Some(()),
        };

        let lines = match &pipes.table {
            Some(columns) => table_lines(schema, root, &path, columns, 80),
            None => data_lines(schema, root, &path, pipes.format),
        };
        let mut lines = with_long_values(lines, LongValues::Named, |_| false);
        pipes.take(&mut lines, usize::MAX).0.iter().for_each(|line| assert_harmless(line));
        Some(())
    }
}

#[track_caller]
fn assert_harmless(line: &str) {
    assert!(!line.contains(char::is_control), "{line:?}");
}

/// The text of an operation does not depend on how it is divided into chunks.
fn check_plain_text(text: &str, chance: &mut Chance) {
    let whole = PlainText::default().convert(text);
    whole.split('\n').for_each(assert_harmless);

    let (first, second) = text.split_at_checked(chance.below(text.len())).unwrap_or((text, ""));
    let mut stream = PlainText::default();
    assert_eq!([stream.convert(first), stream.convert(second)].concat(), whole);
}

#[test]
#[ignore = "slow"]
fn cli_lines() {
    let device = &Device::new();
    let check = |input: &[u8], chance: &mut Chance| {
        let text = String::from_utf8_lossy(input);
        check_plain_text(&text, chance);

        let candidate = device.running.clone();
        let mut shell = Shell { device, own: OwnCommands::default(), level: None, candidate };
        let is_accepted = shell.run(&text, chance).is_some();
        let is_valid = shell.candidate == device.running || device.commit(&shell.candidate).is_ok();
        is_accepted && is_valid
    };

    let (name, corpus) = ("cli_lines", CORPUS.map(Vec::from).to_vec());
    run(&FuzzTarget { name, corpus, tokens: &TOKENS, cpu_ms_max: 5_000, check: &check });
}
