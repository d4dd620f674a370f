//! Rewrites modules for libyang.
//!
//! libyang 2.2.8 rejects some valid texts, and crashes on others. This module rewrites them without
//! changing their meaning or their line breaks, so that errors of libyang name the right line:
//!
//! - Comments are replaced by spaces, because libyang rejects a comment between `+` and the next
//!   string.
//! - In YANG version 1, a backslash in double quotes that does not begin an escape sequence stands
//!   for itself. Such a backslash is doubled.
//! - In `key "prefix:name"`, the prefix of the module itself is removed.
//! - The extensions of RFC 8341 are removed from `grouping` and `uses`, because libyang crashes on
//!   them at the top level. `compile/expansion.rs` reads them from the original text.
//! - `status` is removed, because libyang refuses a child that is less obsolete than its parent.
//!   `compile/expansion.rs` reads it, too.
//! - `input` and `output` without nodes are removed.
//! - Some patterns are replaced (`rewrite/patterns.rs`).
//! - Nested negations in `if-feature` are separated (`rewrite/negations.rs`).
//! - `include` statements of submodules are removed. Instead, the module includes all submodules,
//!   also those that only another submodule includes (YANG version 1). libyang searches for
//!   definitions in the module and in everything that the module includes, so nothing is lost. If a
//!   submodule is first included by another submodule, libyang never resolves the extensions in it,
//!   and crashes.

use super::crashes::CrashSigns;
use super::lexer::{Lexer, TokenKind, YangToken, string_value};
use super::{negations, patterns};
use std::ops::Range;

/// The text of a module or submodule, with the statements that are relevant here.
pub(in crate::yang::libyang) struct ModuleText<'t> {
    text: &'t str,
    /// True if the text is a submodule.
    pub(in crate::yang::libyang) is_submodule: bool,
    /// The module that a submodule belongs to.
    pub(in crate::yang::libyang) belongs_to: Option<String>,
    /// The names of the features, in the order of the text.
    pub(in crate::yang::libyang) features: Vec<String>,
    /// The included submodules, in the order of the text.
    pub(in crate::yang::libyang) includes: Vec<Include>,
    pub(in crate::yang::libyang) is_yang_1_1: bool,
    pub(in crate::yang::libyang) signs: CrashSigns,
    /// The prefix of the module itself.
    prefix: String,
    edits: Vec<TextEdit>,
    /// The position after the last `include`, where further ones can be inserted.
    after_include: Option<usize>,
}

/// An `include` statement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::yang::libyang) struct Include {
    pub(in crate::yang::libyang) name: String,
    pub(in crate::yang::libyang) revision: Option<String>,
}

/// A part of the text that is replaced.
struct TextEdit {
    range: Range<usize>,
    replacement: Replacement,
}

#[derive(PartialEq, Eq)]
enum Replacement {
    /// Replace the text by spaces and keep the line breaks.
    Blank,
    /// Remove the text.
    Nothing,
    /// Insert a second backslash, but only in YANG version 1.
    Backslash,
    /// Write this text instead.
    Text(String),
}

impl<'t> ModuleText<'t> {
    /// Parses a text. Returns `None` if it is not well-formed. libyang then gets the original text,
    /// because it reports better errors.
    pub(in crate::yang::libyang) fn read(text: &'t str) -> Option<Self> {
        let mut module = Self {
            text,
            is_submodule: false,
            belongs_to: None,
            features: Vec::new(),
            includes: Vec::new(),
            is_yang_1_1: false,
            signs: CrashSigns::default(),
            prefix: String::new(),
            edits: Vec::new(),
            after_include: None,
        };
        let mut lexer = Lexer::new(text);
        // The keyword and the start position of each open statement.
        let mut open: Vec<(&str, usize)> = Vec::new();
        while let Some(token) = module.next(&mut lexer)? {
            if token.kind == TokenKind::Close {
                let (keyword, start) = open.pop()?;
                module.end_statement(keyword, &open, start..token.range.end);
                continue;
            }
            let keyword =
                text.get(token.range.clone()).filter(|_| token.kind == TokenKind::Word)?;
            let (argument, end) = module.argument(&mut lexer)?;
            module.statement(keyword, &open, &argument);
            let statement = token.range.start..end.range.end;
            if end.kind == TokenKind::Open {
                open.push((keyword, statement.start));
            } else {
                module.end_statement(keyword, &open, statement);
            }
        }
        open.is_empty().then_some(module)
    }

    /// Returns the next token, and marks the comments before it, which `write` replaces by spaces.
    fn next(&mut self, lexer: &mut Lexer<'t>) -> Option<Option<YangToken>> {
        while let Some(comment) = lexer.skip_to_token()? {
            self.edits.push(TextEdit { range: comment, replacement: Replacement::Blank });
        }
        let token = lexer.token()?;
        if let Some(token) = token.as_ref().filter(|token| token.kind == TokenKind::DoubleQuoted) {
            self.find_backslashes(token.range.clone());
        }
        Some(token)
    }

    /// Returns the strings of an argument, and the token after it, which is `;` or `{`.
    fn argument(&mut self, lexer: &mut Lexer<'t>) -> Option<(Vec<Range<usize>>, YangToken)> {
        let mut strings = Vec::new();
        loop {
            let token = self.next(lexer)??;
            match token.kind {
                TokenKind::Semicolon | TokenKind::Open => return Some((strings, token)),
                TokenKind::Plus => {}
                TokenKind::Word | TokenKind::SingleQuoted | TokenKind::DoubleQuoted => {
                    strings.push(token.range)
                }
                TokenKind::Close => return None,
            }
        }
    }

    /// Marks the backslashes that stand for themselves in YANG version 1 (RFC 6020, 6.1.3).
    fn find_backslashes(&mut self, string: Range<usize>) {
        let Some(bytes) = self.text.as_bytes().get(string.clone()) else { return };
        let mut pairs = (string.start..).zip(bytes.iter().zip(bytes.iter().skip(1)));
        while let Some((at, (first, second))) = pairs.next() {
            if *first != b'\\' {
                continue;
            }
            if matches!(second, b'n' | b't' | b'"' | b'\\') {
                pairs.next();
            } else {
                self.edits.push(TextEdit { range: at..at, replacement: Replacement::Backslash });
            }
        }
    }

    /// Records what a statement says about the module, and the edits that the statement needs.
    fn statement(&mut self, keyword: &str, open: &[(&str, usize)], argument: &[Range<usize>]) {
        let around = open.last().map(|(keyword, _)| *keyword);
        match (keyword, open.len(), around) {
            ("submodule", 0, _) => self.is_submodule = true,
            ("yang-version", 1, _) => self.is_yang_1_1 = self.value(argument) == "1.1",
            ("prefix", 1, _) | ("prefix", 2, Some("belongs-to")) => {
                self.prefix = self.value(argument);
            }
            ("belongs-to", 1, _) => self.belongs_to = Some(self.value(argument)),
            ("feature", 1, _) => self.features.push(self.value(argument)),
            ("include", 1, _) => {
                let name = self.value(argument);
                self.includes.push(Include { name, revision: None });
            }
            ("revision-date", 2, Some("include")) => {
                let date = self.value(argument);
                if let Some(include) = self.includes.last_mut() {
                    include.revision = Some(date);
                }
            }
            ("deviation", 1, _) => {
                let target = self.value(argument);
                let target = target.trim_end();
                self.signs.deviates_parameters |=
                    target.ends_with("input") || target.ends_with("output");
            }
            (_, _, Some("grouping" | "uses")) if keyword.contains(':') => {
                self.signs.has_extended_grouping |= !keyword.contains(":default-deny-");
            }
            ("key", ..) => {
                argument.iter().for_each(|string| self.drop_own_prefix(string.clone()));
            }
            ("pattern", ..) => {
                self.replace_pattern(argument);
            }
            ("if-feature", ..) => {
                let expression = String::from_iter(self.strings(argument).map(string_value));
                if let Some(separated) = negations::separated(&expression) {
                    self.replace_argument(argument, &separated);
                }
            }
            ("modifier", _, Some("pattern")) if self.value(argument) == "invert-match" => {
                let start = open.last().map_or(0, |(_, start)| *start);
                let of_pattern = self.edits.iter_mut().filter(|edit| edit.range.start > start);
                for edit in of_pattern {
                    if let Replacement::Text(stand_in) = &mut edit.replacement {
                        *stand_in = patterns::inverted(stand_in);
                    }
                }
            }
            _ => {}
        }
    }

    /// Records the end of a statement with this range inside the statements `open`.
    fn end_statement(&mut self, keyword: &str, open: &[(&str, usize)], range: Range<usize>) {
        let holds_only = |words: &[&str]| {
            let rest = self.text.get(range.start + keyword.len()..range.end).unwrap_or_default();
            words.contains(
                &rest.trim_matches(|it: char| it.is_whitespace() || "\"';{}".contains(it)),
            )
        };
        if keyword.contains(":default-deny-")
            && matches!(open.last(), Some(("grouping" | "uses", _)))
            || keyword == "status" && holds_only(&["current", "deprecated", "obsolete"])
            || matches!(keyword, "input" | "output") && holds_only(&[""])
        {
            return self.edits.push(TextEdit { range, replacement: Replacement::Blank });
        }
        if keyword != "include" || open.len() != 1 {
            return;
        }
        self.after_include = Some(range.end);
        if self.is_submodule {
            self.edits.push(TextEdit { range, replacement: Replacement::Blank });
        }
    }

    /// Returns the argument of a statement without quotes. Only for names and dates.
    fn value(&self, argument: &[Range<usize>]) -> String {
        self.strings(argument).map(|string| string.trim_matches(['"', '\''])).collect()
    }

    /// Returns the strings of an argument with their quotes.
    fn strings(&self, argument: &[Range<usize>]) -> impl Iterator<Item = &'t str> {
        argument.iter().filter_map(|string| self.text.get(string.clone()))
    }

    /// Marks the prefix of the module itself for removal, before each name in the argument of
    /// `key`.
    fn drop_own_prefix(&mut self, string: Range<usize>) {
        let Some(text) = self.text.get(string.clone()) else { return };
        let prefix = format!("{}:", self.prefix);
        if prefix.len() == 1 {
            return;
        }
        for (at, _) in text.match_indices(&prefix) {
            let before = text.get(..at).and_then(|before| before.chars().next_back());
            let is_first =
                before.is_none_or(|before| before.is_whitespace() || matches!(before, '"' | '\''));
            // Without a name after it, the prefix is an error, which libyang reports.
            let name = text.get(at.saturating_add(prefix.len())..).unwrap_or_default();
            if is_first && name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') {
                let start = string.start.saturating_add(at);
                let range = start..start.saturating_add(prefix.len());
                self.edits.push(TextEdit { range, replacement: Replacement::Nothing });
            }
        }
    }

    /// Replaces the argument of `pattern` if libyang cannot read it. Strings with line breaks are
    /// left alone, because RFC 7950, 6.1.3, removes white space from them.
    fn replace_pattern(&mut self, argument: &[Range<usize>]) {
        if self.strings(argument).any(|string| string.starts_with('"') && string.contains('\n')) {
            return;
        }
        let pattern = String::from_iter(self.strings(argument).map(string_value));
        if let Some(stand_in) = patterns::stand_in(&pattern) {
            self.replace_argument(argument, &stand_in);
        }
    }

    /// Replaces an argument by a value without backslashes, and keeps its line breaks.
    fn replace_argument(&mut self, argument: &[Range<usize>], value: &str) {
        let (Some(first), Some(last)) = (argument.first(), argument.last()) else { return };
        let range = first.start..last.end;
        let breaks = self.text.get(range.clone()).unwrap_or_default().matches('\n').count();
        let text = format!("{}{}", quoted(value), "\n".repeat(breaks));
        self.edits.push(TextEdit { range, replacement: Replacement::Text(text) });
    }

    /// Returns the text for libyang, which also includes the submodules `more`.
    pub(in crate::yang::libyang) fn write(mut self, more: &[Include]) -> String {
        self.edits.retain(|edit| edit.replacement != Replacement::Backslash || !self.is_yang_1_1);
        // The edits must be in order, so that `parts` can skip those inside a longer one.
        self.edits.sort_by_key(|edit| edit.range.start);
        let split = self.after_include.filter(|_| !more.is_empty()).unwrap_or(0);
        let mut written = self.parts(0..split);
        for Include { name, revision } in more {
            match revision {
                Some(date) => {
                    written.push_str(&format!(" include {name} {{ revision-date {date}; }}"));
                }
                None => written.push_str(&format!(" include {name};")),
            }
        }
        written.push_str(&self.parts(split..self.text.len()));
        written
    }

    /// Returns a range of the text with its edits.
    fn parts(&self, range: Range<usize>) -> String {
        let mut written = String::with_capacity(range.len());
        let mut at = range.start;
        let copy = |written: &mut String, range: Range<usize>| {
            written.push_str(self.text.get(range).unwrap_or_default());
        };
        let inside =
            |edit: &&TextEdit| edit.range.start >= range.start && edit.range.end <= range.end;
        for edit in self.edits.iter().filter(inside) {
            if edit.range.start < at {
                continue;
            }
            copy(&mut written, at..edit.range.start);
            at = edit.range.end;
            match &edit.replacement {
                Replacement::Nothing => {}
                Replacement::Backslash => written.push('\\'),
                Replacement::Text(text) => written.push_str(text),
                Replacement::Blank => {
                    let bytes = self.text.as_bytes().get(edit.range.clone()).unwrap_or_default();
                    written.extend(bytes.iter().map(|byte| match byte {
                        b'\n' => '\n',
                        b'\t' => '\t',
                        _ => ' ',
                    }));
                }
            }
        }
        copy(&mut written, at..range.end);
        written
    }
}

/// Returns a text without backslashes as a string in double quotes.
fn quoted(text: &str) -> String {
    let text = text.replace('"', "\\\"").replace('\n', "\\n").replace('\t', "\\t");
    format!("\"{text}\"")
}

/// Returns a text as libyang receives it, or `None` if it is not well-formed.
#[cfg(test)]
pub(crate) fn rewritten(text: &str) -> Option<String> {
    // The fuzz target covers all readers of modules.
    drop(super::outline::OutlineStatement::parse_schema_statements(text));
    drop(super::outline::newest_revision(text));
    drop(super::outline::patched(
        text,
        crate::yang::libyang::sources::adaptation("m", text).patches,
    ));
    ModuleText::read(text).map(|module| module.write(&[]))
}

#[cfg(test)]
mod tests {
    use super::{Include, ModuleText};

    #[track_caller]
    fn check(text: &str, expected: &str) {
        let module = ModuleText::read(text).expect("a well-formed module");
        assert_eq!(module.write(&[]), expected);
    }

    #[test]
    fn ordinary_modules_are_not_changed() {
        for text in [
            "module m { namespace \"urn:m\"; prefix m; leaf l { type string; } }",
            "module m {\n  description\n    'a // b' + \"c /* d */ \\\" }\";\n}\n",
            "submodule s { belongs-to m { prefix m; } }",
        ] {
            check(text, text);
        }
    }

    #[test]
    fn comments_are_replaced_by_spaces_and_line_breaks() {
        check(
            "module m { // a\n /* b\n c */prefix m; }",
            "module m {     \n     \n     prefix m; }",
        );
        check("module m { d \"a\" + // é\n \"b\"; }", "module m { d \"a\" +      \n \"b\"; }");
        check("module m { d a/*b*/; }//", "module m { d a     ; }  ");
    }

    #[test]
    fn backslashes_are_doubled_only_in_yang_1() {
        check(
            r#"module m { p "\d\\d\n\"\."; q '\d'; }"#,
            r#"module m { p "\\d\\d\n\"\\."; q '\d'; }"#,
        );
        let newer = r#"module m { yang-version 1.1; p "\d"; }"#;
        check(newer, newer);
        check(
            r#"module m { yang-version "1"; p "\d"; }"#,
            r#"module m { yang-version "1"; p "\\d"; }"#,
        );
    }

    #[test]
    fn patterns_that_libyang_cannot_read_are_replaced() {
        let module = |pattern: &str| format!("module m {{ a {{ pattern {pattern}; b c; }} }}");
        let stand_in = super::patterns::stand_in(r#"\i\c"*"#).unwrap();
        let stand_in = stand_in.replace('"', "\\\"");
        for text in [r#"'\i\c"*'"#, r#""\\i" + '\c' + "\"*""#, r#""\i\c\"*""#] {
            check(&module(text), &module(&format!("\"{stand_in}\"")));
        }
        check(&module("'\\i\\c'\n + '\"*'"), &module(&format!("\"{stand_in}\"\n")));
        for text in [r"'\\\d'", "a"] {
            check(&module(text), &module(text));
        }
    }

    #[test]
    fn key_arguments_lose_the_prefix_of_their_module() {
        check(
            "module m { prefix k; list l { key \"k:a b k:c\"; } list n { key k:a; } }",
            "module m { prefix k; list l { key \"a b c\"; } list n { key a; } }",
        );
        let other = "module m { prefix k; list l { key \"o:a kk:b\"; unique k:a; } }";
        check(other, other);
        for broken in ["key k:;", "key k:\";", "key \"k: a\";"] {
            let broken = format!("module m {{ prefix k; list l {{ {broken} }} }}");
            check(&broken, &broken);
        }
        check(
            "submodule s { belongs-to m { prefix k; } list l { key k:a; } }",
            "submodule s { belongs-to m { prefix k; } list l { key a; } }",
        );
    }

    #[test]
    fn a_module_includes_the_submodules_of_its_submodules() {
        let include = |name: &str, date: Option<&str>| Include {
            name: name.to_owned(),
            revision: date.map(str::to_owned),
        };
        let outer = "submodule s { belongs-to m { prefix m; } \
                     include t { revision-date 2020-01-01; // x\n } include u; }";
        let submodule = ModuleText::read(outer).unwrap();
        assert!(submodule.is_submodule);
        let (t, u) = (include("t", Some("2020-01-01")), include("u", None));
        assert_eq!(submodule.includes, [t.clone(), u.clone()]);
        let written = submodule.write(&[]);
        assert!(!written.contains("include") && written.lines().count() == 2, "{written}");
        let module =
            ModuleText::read("module m { prefix m; include s; /**/ leaf l { type string; } }")
                .unwrap();
        assert_eq!(
            module.write(&[t, u]),
            "module m { prefix m; include s; \
             include t { revision-date 2020-01-01; } include u;      \
             leaf l { type string; } }"
        );
    }

    #[test]
    fn malformed_texts_are_not_rewritten() {
        for text in [
            "module m {",
            "module m { } }",
            "module m { a \"b; }",
            "module m { a 'b; }",
            "module m { /* }",
            "module m { \"a\" b; }",
            "module m { a b }",
            "\"",
            "\\",
            "m",
        ] {
            assert!(ModuleText::read(text).is_none(), "{text}");
        }
    }
}
