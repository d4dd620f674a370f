//! The statements of a module that define its schema tree, without any details.

use super::reader::{Lexer, TokenKind};
use crate::base::limits::DEPTH_MAX;

/// A statement of a module.
#[derive(Default)]
pub(super) struct OutlineStatement {
    pub(super) keyword: smol_str::SmolStr,
    pub(super) argument: smol_str::SmolStr,
    pub(super) children: Vec<OutlineStatement>,
}

/// Returns whether a statement with this keyword defines a schema node with a name.
pub(super) fn defines_node(keyword: &str) -> bool {
    matches!(keyword, "container" | "leaf" | "leaf-list" | "list" | "anydata" | "anyxml")
        || matches!(keyword, "choice" | "case" | "rpc" | "action" | "notification")
}

fn is_kept(keyword: &str) -> bool {
    defines_node(keyword)
        || matches!(keyword, "module" | "submodule" | "import" | "prefix" | "revision-date")
        || matches!(keyword, "grouping" | "uses" | "refine" | "augment" | "input" | "output")
        || matches!(keyword, "deviation" | "deviate" | "if-feature")
        || keyword.contains(":default-deny-")
}

impl OutlineStatement {
    /// Returns the statement `module` or `submodule`, unless the text is malformed or too deep.
    pub(super) fn of(text: &str) -> Option<Self> {
        let mut lexer = Lexer::new(text);
        let mut open = vec![Self::default()];
        let mut words = Vec::new();
        loop {
            while lexer.skip_to_token()?.is_some() {}
            let Some(token) = lexer.token()? else { return open.pop()?.children.pop() };
            match token.kind {
                TokenKind::Word | TokenKind::SingleQuoted | TokenKind::DoubleQuoted => {
                    words.push(text.get(token.range)?.trim_matches(['"', '\'']));
                }
                TokenKind::Open | TokenKind::Semicolon if open.len() > 2 * DEPTH_MAX => {
                    return None;
                }
                TokenKind::Open | TokenKind::Semicolon => {
                    let mut words = words.drain(..);
                    let keyword = words.next()?;
                    let argument = words.filter(|_| is_kept(keyword)).collect();
                    open.push(Self { keyword: keyword.into(), argument, children: Vec::new() });
                }
                TokenKind::Plus | TokenKind::Close => {}
            }
            if matches!(token.kind, TokenKind::Semicolon | TokenKind::Close) {
                let complete = open.pop().filter(|it| is_kept(&it.keyword));
                open.last_mut()?.children.extend(complete);
            }
        }
    }

    /// Returns the substatements with this keyword.
    pub(super) fn all(&self, keyword: &'static str) -> impl Iterator<Item = &Self> {
        self.children.iter().filter(move |child| child.keyword == keyword)
    }
}
