//! The statements of a module as a tree. Modules can be large, so each user keeps only those that it needs.

use super::lexer::{Lexer, TokenKind, string_value};
use crate::base::limits::DEPTH_MAX;
use std::ops::Range;

/// A statement of a module.
#[derive(Default)]
pub(in crate::yang::libyang) struct OutlineStatement {
    pub(in crate::yang::libyang) keyword: smol_str::SmolStr,
    pub(in crate::yang::libyang) argument: smol_str::SmolStr,
    pub(in crate::yang::libyang) children: Vec<OutlineStatement>,
    /// The place of the whole statement in the text.
    pub(in crate::yang::libyang) range: Range<usize>,
}

/// Returns whether a statement with this keyword defines a schema node with a name.
pub(in crate::yang::libyang) fn defines_node(keyword: &str) -> bool {
    matches!(keyword, "container" | "leaf" | "leaf-list" | "list" | "anydata" | "anyxml")
        || matches!(keyword, "choice" | "case" | "rpc" | "action" | "notification")
}

fn is_kept(keyword: &str) -> bool {
    defines_node(keyword)
        || matches!(keyword, "module" | "submodule" | "import" | "prefix" | "revision-date")
        || matches!(keyword, "grouping" | "uses" | "refine" | "augment" | "input" | "output")
        || matches!(keyword, "deviation" | "deviate" | "if-feature")
        || matches!(keyword, "status" | "unique")
        || keyword.contains(":default-deny-")
        || keyword.ends_with(":initially-local")
        || keyword
            .split_once(':')
            .is_some_and(|(_, name)| crate::yang::libyang::confd::HONOURED.contains(&name))
}

impl OutlineStatement {
    /// Returns the statements that define the schema tree, unless the text is malformed or too deep.
    pub(in crate::yang::libyang) fn parse_schema_statements(text: &str) -> Option<Self> {
        Self::read(text, &|keyword, _| is_kept(keyword))
    }

    /// Returns all statements except documentation.
    pub(in crate::yang::libyang) fn parse_all(text: &str) -> Option<Self> {
        Self::read(text, &|keyword, _| !matches!(keyword, "description" | "reference" | "contact"))
    }

    /// Returns the statements whose keyword and depth pass `keeps`. The module has depth 0.
    pub(in crate::yang::libyang) fn read(
        text: &str,
        keeps: &dyn Fn(&str, usize) -> bool,
    ) -> Option<Self> {
        let mut lexer = Lexer::new(text);
        let mut open = vec![Self::default()];
        let mut words = Vec::new();
        loop {
            while lexer.skip_to_token()?.is_some() {}
            let Some(token) = lexer.token()? else {
                return open.pop().filter(|_| open.is_empty())?.children.pop();
            };
            match token.kind {
                TokenKind::Word | TokenKind::SingleQuoted | TokenKind::DoubleQuoted => {
                    words.push(token.range.clone())
                }
                TokenKind::Open | TokenKind::Semicolon if open.len() > 2 * DEPTH_MAX => {
                    return None;
                }
                TokenKind::Open | TokenKind::Semicolon => {
                    let range = words.first()?.clone();
                    let keyword = text.get(range.clone()).filter(|it| keeps(it, open.len() - 1));
                    let argument = words
                        .drain(..)
                        .skip(1)
                        .filter_map(|it| keyword.and(text.get(it)))
                        .map(string_value)
                        .collect::<String>();
                    open.push(Self {
                        keyword: keyword.unwrap_or_default().into(),
                        argument: argument.into(),
                        children: Vec::new(),
                        range,
                    });
                }
                // A semicolon is missing.
                TokenKind::Close if !words.is_empty() => return None,
                TokenKind::Plus | TokenKind::Close => {}
            }
            if matches!(token.kind, TokenKind::Semicolon | TokenKind::Close) {
                let mut complete = open.pop()?;
                complete.range.end = token.range.end;
                complete.children.shrink_to_fit();
                open.last_mut()?
                    .children
                    .extend(Some(complete).filter(|it| !it.keyword.is_empty()));
            }
        }
    }

    /// Returns the statement and all that are in it, in the order of the text.
    pub(in crate::yang::libyang) fn flattened(&self) -> impl Iterator<Item = &Self> {
        let mut open = vec![self];
        std::iter::from_fn(move || open.pop().inspect(|it| open.extend(it.children.iter().rev())))
    }

    /// Returns the argument of the first substatement with this keyword.
    pub(in crate::yang::libyang) fn first(&self, keyword: &'static str) -> Option<&str> {
        self.all(keyword).next().map(|it| &*it.argument)
    }

    /// Returns the `import` of a module or submodule that declares the prefix of `name`.
    pub(in crate::yang::libyang) fn import_of(&self, name: &str) -> Option<&Self> {
        let (prefix, _) = name.split_once(':')?;
        self.all("import").find(|it| it.first("prefix") == Some(prefix))
    }

    /// Returns the name of the module that defines `name`, which stands in this module or submodule.
    pub(in crate::yang::libyang) fn module_of(&self, name: &str) -> &str {
        self.import_of(name)
            .map_or_else(|| self.first("belongs-to").unwrap_or(&self.argument), |it| &it.argument)
    }

    /// Returns the substatements with this keyword.
    pub(in crate::yang::libyang) fn all(
        &self,
        keyword: &'static str,
    ) -> impl Iterator<Item = &Self> {
        self.children.iter().filter(move |child| child.keyword == keyword)
    }
}

/// Returns a name without its prefix.
pub(in crate::yang::libyang) fn local_name(name: &str) -> &str {
    name.split_once(':').map_or(name, |(_, local)| local)
}

/// Returns the name of a module or submodule. It reads only the first two words.
pub(in crate::yang::libyang) fn module_name(text: &str) -> Option<String> {
    let mut lexer = Lexer::new(text);
    let mut word = || {
        while lexer.skip_to_token()?.is_some() {}
        text.get(lexer.token()??.range)
    };
    word().filter(|keyword| matches!(*keyword, "module" | "submodule"))?;
    Some(string_value(word()?).into_owned())
}

/// Returns the newest revision of a module, or an empty text. It reads only up to the first definition.
pub(in crate::yang::libyang) fn newest_revision(text: &str) -> String {
    let (mut lexer, mut depth, mut keyword, mut newest) =
        (Lexer::new(text), 0, None, String::new());
    loop {
        while lexer.skip_to_token().flatten().is_some() {}
        let Some(token) = lexer.token().flatten() else { return newest };
        let word = text.get(token.range).unwrap_or_default();
        match (word, keyword) {
            ("{", _) => (depth, keyword) = (depth + 1, None),
            ("}", _) => (depth, keyword) = (depth - 1, None),
            (";", _) => keyword = None,
            ("typedef" | "grouping" | "container" | "augment", None) if depth == 1 => {
                return newest;
            }
            (_, None) => keyword = Some(word),
            (_, Some("revision"))
                if depth == 1 && word.contains(|it: char| it.is_ascii_digit()) =>
            {
                newest = newest.max(string_value(word).into_owned())
            }
            (_, Some(_)) => {}
        }
    }
}

/// A range of a text, and its replacement without line breaks.
pub(in crate::yang::libyang) type TextPatch = (Range<usize>, String);

/// Returns the text with the patches. Each line keeps its number, and a patch inside another one is dropped.
pub(in crate::yang::libyang) fn patched(text: &str, mut patches: Vec<TextPatch>) -> String {
    patches
        .sort_by_key(|(range, _)| (range.start, !range.is_empty(), std::cmp::Reverse(range.end)));
    let (mut written, mut at) = (String::with_capacity(text.len()), 0);
    for (range, replacement) in patches {
        let Some(before) = text.get(at..range.start) else { continue };
        at = range.end;
        written.extend([before, &replacement]);
        written.extend(text.get(range).unwrap_or_default().matches('\n'));
    }
    written + text.get(at..).unwrap_or_default()
}

/// Returns the patch that adds a substatement.
pub(in crate::yang::libyang) fn appended(
    text: &str,
    parent: &OutlineStatement,
    statement: &str,
) -> TextPatch {
    let last = parent.range.end - 1..parent.range.end;
    let opening = if text.get(last.clone()) == Some(";") { " {" } else { "" };
    (last, format!("{opening} {statement} }}"))
}

/// Returns the range of the keyword and the argument of a statement.
pub(in crate::yang::libyang) fn head(text: &str, statement: &OutlineStatement) -> Range<usize> {
    let Range { start, end } = statement.range;
    let mut lexer = Lexer::new(text.get(start..end).unwrap_or_default());
    loop {
        while lexer.skip_to_token().flatten().is_some() {}
        let Some(token) = lexer.token().flatten() else { return start..end };
        if matches!(token.kind, TokenKind::Open | TokenKind::Semicolon) {
            return start..start + token.range.start;
        }
    }
}
