//! Lets an `augment` use a grouping in whose nodes its target lies (RFC 7950, 7.12).
//!
//! libyang 2.2.8 compiles the augment while it expands that grouping, and so takes the second use
//! for a recursion. After this error, each augment that uses the grouping gets a copy of its own.

use super::lexer::{Lexer, TokenKind};
use super::outline::{OutlineStatement, TextPatch, head, local_name, patched};
use crate::base::text::line_at;
use crate::yang::libyang::sources::Sources;
use smol_str::SmolStr;
use std::collections::{BTreeMap, BTreeSet};

/// The errors that are answered with copies. Each needs another compilation.
const ROUNDS_MAX: usize = 64;
/// The copies for one error.
const COPIES_MAX: usize = 10_000;

/// The module and the name of a grouping. Groupings of one name in different scopes count as one.
type GroupingName = (SmolStr, SmolStr);

/// The name of a text, and the line, the target and the number of an augment in that line. Unlike a
/// position, this stays the same when the text is patched.
type AugmentName = (SmolStr, usize, SmolStr, usize);

/// The groupings that each of the groupings uses, at any depth.
type UsedGroupings = BTreeMap<GroupingName, BTreeSet<GroupingName>>;

/// The copies that the texts get.
#[derive(Default)]
pub(in crate::yang::libyang) struct GroupingCopies {
    /// For each error, the augments with the groupings that they use as copies.
    rounds: Vec<Vec<(AugmentName, BTreeSet<GroupingName>)>>,
}

/// Plans the copies for an error of libyang. Returns false if they would not help.
pub(in crate::yang::libyang) fn plan(sources: &mut Sources, message: &str) -> bool {
    let blamed = message.strip_prefix("Grouping \"").and_then(|it| it.split_once("\" references"));
    let Some((blamed, _)) = blamed.filter(|_| sources.copies.rounds.len() < ROUNDS_MAX) else {
        return false;
    };

    let mut used = UsedGroupings::new();
    let mut augments = Vec::new();
    for source in &sources.served {
        let text = sources.copies.apply(patched(&source.text, sources.patches_of(&source.origin)));
        let module = outline(&text);
        for grouping in module.flattened().filter(|it| it.keyword == "grouping") {
            used.entry(name_of(&module, grouping)).or_default().extend(uses_in(&module, grouping));
        }
        for (name, augment) in augments_of(&text, &module) {
            augments.push((name, Vec::from_iter(own_uses(augment).map(|it| name_of(&module, it)))));
        }
    }

    let is_blamed = |name: &&GroupingName| name.1 == blamed;
    let is_circular =
        |name: &GroupingName| reached(&used, used.get(name).into_iter().flatten()).contains(name);
    if used.keys().filter(is_blamed).any(is_circular) {
        return false;
    }

    let mut users = UsedGroupings::new();
    for (user, names) in &used {
        for name in names {
            users.entry(name.clone()).or_default().insert(user.clone());
        }
    }
    let on_the_way = reached(&users, used.keys().filter(is_blamed));

    let mut round = Vec::new();
    for (augment, uses) in augments {
        let copied = &reached(&used, &uses) & &on_the_way;
        round.extend((!copied.is_empty()).then_some((augment, copied)));
    }

    let count: usize = round.iter().map(|(_, copied)| copied.len()).sum();
    let helps = (1..=COPIES_MAX).contains(&count);
    sources.copies.rounds.extend(helps.then_some(round));
    helps
}

impl GroupingCopies {
    /// Returns a text with its copies. Each line keeps its number.
    pub(in crate::yang::libyang) fn apply(&self, mut text: String) -> String {
        for (number, round) in self.rounds.iter().enumerate() {
            let module = outline(&text);
            let augments = BTreeMap::from_iter(augments_of(&text, &module));
            let groupings =
                Vec::from_iter(module.flattened().filter(|it| it.keyword == "grouping"));

            let mut patches = Vec::new();
            for (place, (augment, copied)) in round.iter().enumerate() {
                let copy = CopyFor {
                    text: &text,
                    module: &module,
                    copied,
                    ending: format!("--copy-{number}-{place}"),
                };
                let uses = augments.get(augment).into_iter().flat_map(|it| own_uses(it));
                patches.extend(uses.filter_map(|it| copy.renaming(it)));
                patches.extend(groupings.iter().filter_map(|it| copy.patch_for(it)));
            }
            text = patched(&text, patches);
        }
        text
    }
}

/// The copies for one augment, in one text.
struct CopyFor<'a> {
    text: &'a str,
    module: &'a OutlineStatement,
    copied: &'a BTreeSet<GroupingName>,
    /// The end of their names.
    ending: String,
}

impl CopyFor<'_> {
    /// Returns the patch that makes a `uses` or `grouping` name the copy, if there is one.
    fn renaming(&self, statement: &OutlineStatement) -> Option<TextPatch> {
        let OutlineStatement { keyword, argument, .. } = statement;
        let is_copied = matches!(&**keyword, "uses" | "grouping")
            && self.copied.contains(&name_of(self.module, statement));
        is_copied
            .then(|| (head(self.text, statement), format!("{keyword} {argument}{} ", self.ending)))
    }

    /// Returns the patch that puts the copy of a grouping behind it, if it has one.
    fn patch_for(&self, grouping: &OutlineStatement) -> Option<TextPatch> {
        self.renaming(grouping)?;

        let (start, end) = (grouping.range.start, grouping.range.end);
        let renamings = grouping.flattened().filter_map(|it| self.renaming(it));
        let inside = renamings.map(|(range, name)| (range.start - start..range.end - start, name));
        Some((end..end, in_one_line(&patched(self.text.get(start..end)?, inside.collect()))?))
    }
}

fn outline(text: &str) -> OutlineStatement {
    OutlineStatement::parse_all(text).unwrap_or_default()
}

/// Returns the grouping that a `uses` or a `grouping` names.
fn name_of(module: &OutlineStatement, statement: &OutlineStatement) -> GroupingName {
    (module.module_of(&statement.argument).into(), local_name(&statement.argument).into())
}

/// Returns the groupings that a grouping uses, without those of the groupings that it only defines.
fn uses_in(module: &OutlineStatement, grouping: &OutlineStatement) -> Vec<GroupingName> {
    uses_outside(grouping, &["grouping"]).map(|it| name_of(module, it)).collect()
}

/// Returns the `uses` statements of an augment, without those of the augments in it.
fn own_uses(augment: &OutlineStatement) -> impl Iterator<Item = &OutlineStatement> {
    uses_outside(augment, &["augment"])
}

fn uses_outside<'a>(
    statement: &'a OutlineStatement,
    skipped: &'a [&str],
) -> impl Iterator<Item = &'a OutlineStatement> {
    let mut open = vec![statement];
    let all = std::iter::from_fn(move || {
        let next = open.pop()?;
        open.extend(next.children.iter().filter(|it| !skipped.contains(&&*it.keyword)));
        Some(next)
    });
    all.filter(|it| it.keyword == "uses")
}

fn augments_of<'a>(
    text: &str,
    module: &'a OutlineStatement,
) -> Vec<(AugmentName, &'a OutlineStatement)> {
    let mut counts: BTreeMap<_, usize> = BTreeMap::new();
    let mut augments = Vec::new();
    for augment in module.flattened().filter(|it| it.keyword == "augment") {
        let line = line_at(text, augment.range.start);
        let count = counts.entry((line, &augment.argument)).or_default();
        *count += 1;
        augments.push(((module.argument.clone(), line, augment.argument.clone(), *count), augment));
    }
    augments
}

/// Returns the `first` groupings, and all to which the `links` lead from them.
fn reached<'a>(
    links: &'a UsedGroupings,
    first: impl IntoIterator<Item = &'a GroupingName>,
) -> BTreeSet<GroupingName> {
    let mut open = Vec::from_iter(first);
    let mut found = BTreeSet::new();
    while let Some(name) = open.pop() {
        if found.insert(name.clone()) {
            open.extend(links.get(name).into_iter().flatten());
        }
    }
    found
}

/// Returns statements without their comments and line breaks.
fn in_one_line(text: &str) -> Option<String> {
    let mut lexer = Lexer::new(text);
    let mut line = String::new();
    loop {
        while lexer.skip_to_token()?.is_some() {}
        let Some(token) = lexer.token()? else { return Some(line) };
        let word = text.get(token.range)?.replace('\r', "");

        line.push(' ');
        if token.kind == TokenKind::SingleQuoted {
            line += &word.replace('\n', "' + \"\\n\" + '");
        } else {
            line += &Vec::from_iter(word.split('\n').map(str::trim)).join("\\n");
        }
    }
}
