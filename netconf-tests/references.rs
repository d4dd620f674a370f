//! Generates the references of the manual, and compares them with the committed pages. With
//! `QUORATE_TEST_UPDATE=1`, the tests write the pages.

use crate::support::agent::root;
use regex::Regex;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::process::Command;

/// The lines of a page around its generated part.
const BEGIN: &str = "<!-- generated: QUORATE_TEST_UPDATE=1 tools/test the_reference_of -->\n";
const END: &str = "\n<!-- end of the generated part -->";

/// The labels of metrics that always have the same values.
const FIXED_LABELS: [&str; 5] = ["cause", "outcome", "reason", "role", "transport"];

pub(crate) fn check(page: &str, generated: &str) {
    let path = root().join("src/docs").join(page);
    let text = fs::read_to_string(&path).unwrap();
    let (head, rest) = text.split_once(BEGIN).unwrap();
    let (committed, foot) = rest.split_once(END).unwrap();

    if std::env::var_os("QUORATE_TEST_UPDATE").is_some() {
        fs::write(path, [head, BEGIN, generated, END, foot].concat()).unwrap();
    } else {
        assert!(committed == generated, "{page} is outdated. Run the command in its line {BEGIN}");
    }
}

#[test]
fn the_reference_of_commands_is_current() {
    let programs = [
        commands(env!("CARGO_BIN_EXE_quorate"), "quorate"),
        commands(env!("CARGO_BIN_EXE_quorate-linux"), "quorate-linux"),
        commands(env!("CARGO_BIN_EXE_quorate-pam"), "quorate-pam"),
    ];
    check("commands.md", &programs.concat());
}

/// Returns a section with the help of a command, and one for each of its subcommands.
fn commands(program: &str, command: &str) -> String {
    let arguments = command.split(' ').skip(1);
    let output = Command::new(program).args(arguments).arg("--help").env_clear().output().unwrap();
    assert!(output.status.success(), "{command}");

    let help = String::from_utf8(output.stdout).unwrap();
    let noise = Regex::new(r"(?m)\n\n  -h, --help\n.*| +$").unwrap();
    let mut text = format!("\n## {command}\n\n```text\n{}```\n", noise.replace_all(&help, ""));

    let list = help.lines().skip_while(|line| *line != "Commands:").skip(1);
    for line in list.take_while(|line| !line.is_empty()) {
        let name = line.split_whitespace().next().unwrap();
        if name != "help" && !line.starts_with("   ") {
            text += &commands(program, &format!("{command} {name}"));
        }
    }
    text
}

#[test]
fn the_reference_of_the_chart_has_all_settings() {
    let sample = fs::read_to_string(root().join("conf/quorate.toml")).unwrap();
    let header = Regex::new(r"^#?\[+([a-z.-]+)\]+$").unwrap();
    let assignment = Regex::new(r"^#?([a-z0-9-]+) = (.)").unwrap();

    let mut types = "# The types of the settings. Generated: QUORATE_TEST_UPDATE=1 tools/test the_reference_of\n"
        .to_owned();
    let mut prefix = String::new();
    for paragraph in sample.split("\n\n") {
        for line in paragraph.lines() {
            if let Some(found) = header.captures(line) {
                types += &format!("{}: table\n", &found[1]);
                prefix = format!("{}.", &found[1]);
            } else if let Some(found) = assignment.captures(line) {
                let kind = match &found[2] {
                    "\"" if paragraph.contains("\"off\"") => "text or off",
                    "\"" => "text",
                    "[" if &found[1] == "revocation-lists" => "text",
                    "[" => "list",
                    "t" | "f" => "boolean",
                    _ => "number",
                };
                types += &format!("{prefix}{}: {kind}\n", &found[1]);
            }
        }
    }

    let path = root().join("conf/chart/settings.yaml");
    if std::env::var_os("QUORATE_TEST_UPDATE").is_some() {
        fs::write(&path, &types).unwrap();
    }
    assert_eq!(fs::read_to_string(path).unwrap(), types);
}

/// The unit tests of `daemon::configuration` compare the sample file with the program.
#[test]
fn the_reference_of_settings_is_current() {
    let sample = fs::read_to_string(root().join("conf/quorate.toml")).unwrap();
    let (_, settings) = sample.split_once("\n\n").unwrap();
    let mut prefix = String::new();
    let paragraphs: String = settings.split("\n\n").map(|it| setting(it, &mut prefix)).collect();

    check("settings.md", &format!("\n## General\n{paragraphs}"));
}

/// Returns a paragraph of the sample file as Markdown. `prefix` names the last table.
fn setting(paragraph: &str, prefix: &mut String) -> String {
    if paragraph.starts_with('[') {
        let (table, rest) = paragraph.split_once('\n').unwrap();
        *prefix = format!("{}.", table.trim_matches(['[', ']']));
        return format!("\n## `{table}`\n{}", setting(rest, prefix));
    }

    let is_explanation = |line: &&str| *line == "#" || line.starts_with("# ");
    let explanation = Vec::from_iter(paragraph.lines().take_while(is_explanation));
    let code = Vec::from_iter(paragraph.lines().skip(explanation.len()));

    let prose = prose(&explanation);
    let Some(first) = code.first() else { return format!("\n{prose}\n") };

    let (heading, key) = if first.starts_with("#[") {
        (
            format!("## `{}`", first.trim_start_matches('#')),
            first.trim_matches(['#', '[', ']']).to_owned(),
        )
    } else {
        let names = code.iter().filter_map(|line| line.trim_start_matches('#').split(' ').next());
        let names = Vec::from_iter(names);
        (format!("### {prefix}{}", names.join(", ")), format!("{prefix}{}", names[0]))
    };
    format!(
        "\n{heading}\n\n{prose}\n\n```toml\n{}\n```\n\nIn a cluster: {}.\n",
        code.join("\n"),
        class(&key)
    )
}

fn class(key: &str) -> &'static str {
    let classes: BTreeMap<String, Vec<String>> =
        toml::from_str(include_str!("../src/daemon/configuration/classes.toml")).unwrap();
    let (class, _) =
        classes.iter().find(|(_, keys)| keys.iter().any(|name| name == key)).expect(key);
    match &**class {
        "equal" | "equal-in-all-versions" => "must be equal",
        "models" => "must result in equal models",
        "noted" => "should be equal",
        "noted-if-off" => "local, but should be used on all members or none",
        "local" => "local",
        other => panic!("unknown class {other}"),
    }
}

/// Returns comment lines as Markdown. The explanations of single values become a list.
fn prose(comments: &[&str]) -> String {
    let value = Regex::new(r#"^#(?:   ("[^"]+"|true|false) +| ("[^"]+"): )"#).unwrap();
    let mut text = String::new();
    let mut was_indented = false;
    for line in comments {
        let is_indented = line.starts_with("#  ");
        if line.starts_with("# Flag ") || was_indented && !is_indented {
            text.push('\n');
        }
        was_indented = is_indented;

        text += value.replace(line, "- `$1$2`: ").trim_start_matches(['#', ' ']);
        text.push('\n');
    }
    escaped(text.trim_end())
}

/// Returns a plain text as Markdown, in which only its backticks have a meaning.
fn escaped(text: &str) -> String {
    let mut parts = Vec::from_iter(text.split('`').map(str::to_owned));
    for prose in parts.iter_mut().step_by(2) {
        *prose = prose.replace('*', "\\*").replace('<', "\\<");
    }
    parts.join("`")
}

/// Returns a table of the metrics in an answer to `/metrics`.
pub(crate) fn metrics_table(answer: &str) -> String {
    let family = Regex::new(r"# HELP (\S+) (.*)\n# TYPE \S+ (.*)\n((?:\w.*\n)*)").unwrap();
    let mut rows = BTreeSet::new();
    for found in family.captures_iter(answer) {
        let (_, [name, help, kind, samples]) = found.extract();
        assert!(!samples.is_empty(), "{name} has no value, so its labels are unknown");
        rows.insert(format!("| `{name}` | {kind} | {} | {help} |\n", labels(samples)));
    }

    format!(
        "\n| metric | type | labels | meaning |\n|---|---|---|---|\n{}",
        String::from_iter(rows)
    )
}

fn labels(samples: &str) -> String {
    let mut labels = BTreeMap::<&str, Vec<&str>>::new();
    for found in Regex::new(r#"(\w+)="([^"]*)""#).unwrap().captures_iter(samples) {
        let (_, [label, value]) = found.extract();
        labels.entry(label).or_default().push(value);
    }

    let described = labels.iter().map(|(label, values)| {
        if FIXED_LABELS.contains(label) {
            format!("`{label}`: {}", values.join(", "))
        } else {
            format!("`{label}`")
        }
    });
    Vec::from_iter(described).join(", ")
}
