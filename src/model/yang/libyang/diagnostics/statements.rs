//! Finds the statement that a message is about. libyang names a line only for errors of syntax. For the others,
//! it gives a schema path and quotes some words, so this is the statement that agrees best with them.

use crate::base::text::line_at;
use crate::yang::libyang::CompileError;
use crate::yang::libyang::rewrite::outline::{OutlineStatement, defines_node, local_name};
use crate::yang::libyang::sources::{ServedText, Sources};
use smol_str::SmolStr;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The statements of all texts that libyang has received, except those that were repaired.
pub(in crate::yang::libyang) struct StatementIndex<'s> {
    /// In the order of the texts.
    pub(in crate::yang::libyang) all: Vec<LocatedStatement<'s>>,
    /// Positions in `all`, by the argument without white space.
    by_argument: BTreeMap<SmolStr, Vec<usize>>,
}

/// A statement with its place.
pub(in crate::yang::libyang) struct LocatedStatement<'s> {
    pub(in crate::yang::libyang) source: &'s ServedText,
    pub(in crate::yang::libyang) keyword: SmolStr,
    pub(in crate::yang::libyang) argument: SmolStr,
    pub(in crate::yang::libyang) range: Range<usize>,
    parent: Option<usize>,
    children: Vec<usize>,
}

impl LocatedStatement<'_> {
    pub(in crate::yang::libyang) fn finding(&self, reason: &str) -> CompileError {
        CompileError::at(&self.source.origin, line_at(&self.source.text, self.range.start), reason)
    }
}

fn squeezed(text: &str) -> SmolStr {
    text.split_whitespace().collect()
}

impl<'s> StatementIndex<'s> {
    pub(in crate::yang::libyang) fn new(sources: &'s Sources) -> Self {
        let (mut all, mut by_argument) =
            (Vec::<LocatedStatement<'s>>::new(), BTreeMap::<_, Vec<_>>::new());
        for source in &sources.served {
            let repairs = sources.repairs.get(&source.origin).map_or(&[][..], Vec::as_slice);
            let mut open =
                Vec::from_iter(OutlineStatement::parse_all(&source.text).map(|it| (it, None)));
            while let Some((OutlineStatement { keyword, argument, children, range }, parent)) =
                open.pop()
            {
                if repairs.iter().any(|it| it.0 == range) {
                    continue;
                }
                let at = all.len();
                parent
                    .and_then(|it: usize| all.get_mut(it))
                    .into_iter()
                    .for_each(|it| it.children.push(at));
                by_argument.entry(squeezed(&argument)).or_default().push(at);
                open.extend(children.into_iter().rev().map(|it| (it, Some(at))));
                all.push(LocatedStatement {
                    source,
                    keyword,
                    argument,
                    range,
                    parent,
                    children: Vec::new(),
                });
            }
        }
        Self { all, by_argument }
    }

    /// Returns the statements with this argument.
    pub(in crate::yang::libyang) fn with(
        &self,
        argument: &str,
    ) -> impl DoubleEndedIterator<Item = &LocatedStatement<'s>> + use<'_, 's> {
        self.by_argument
            .get(&squeezed(argument))
            .into_iter()
            .flatten()
            .filter_map(|at| self.all.get(*at))
    }

    /// Returns the statement and those around it.
    pub(in crate::yang::libyang) fn outwards<'i>(
        &'i self,
        start: &'i LocatedStatement<'s>,
    ) -> impl Iterator<Item = &'i LocatedStatement<'s>> {
        std::iter::successors(Some(start), |it| self.all.get(it.parent?))
    }

    pub(in crate::yang::libyang) fn children<'i>(
        &'i self,
        parent: &'i LocatedStatement<'s>,
    ) -> impl Iterator<Item = &'i LocatedStatement<'s>> {
        parent.children.iter().filter_map(|at| self.all.get(*at))
    }

    /// Returns a message at the first statement with this argument whose keyword has this ending.
    pub(in crate::yang::libyang) fn finding_at(
        &self,
        keyword: &str,
        argument: &str,
        reason: &str,
    ) -> CompileError {
        self.with(argument)
            .find(|it| it.keyword.ends_with(keyword))
            .map_or_else(|| CompileError::without_location(reason), |it| it.finding(reason))
    }

    /// Returns the statement with this argument that stands nearest to the node at a schema path.
    pub(in crate::yang::libyang) fn nearest(
        &self,
        argument: &str,
        path: &str,
    ) -> Option<&LocatedStatement<'s>> {
        let steps = steps(path);
        self.with(argument).rev().max_by_key(|it| self.agreement(it, path, &steps))
    }

    /// Returns the cause of an error at a schema path of libyang, such as `/m:a/{uses='g'}/b`.
    pub(in crate::yang::libyang) fn cause_at(
        &self,
        path: &str,
        message: &str,
    ) -> Option<&LocatedStatement<'s>> {
        let steps = steps(path);
        let (keyword, name) = steps.iter().rfind(|(keyword, name)| {
            *keyword != Some("extension") && self.with(name).next().is_some()
        })?;
        let is_named = |it: &&LocatedStatement<'_>| {
            keyword.map_or_else(
                || defines_node(local_name(&it.keyword)) || it.keyword == "identity",
                |word| it.keyword == word,
            )
        };
        let amends = self.all.iter().filter(|it| {
            matches!(&*it.keyword, "refine" | "deviation")
                && it.argument.rsplit(['/', ':']).next() == Some(name)
        });
        let related = self.modules_behind(path);
        let causes = amends.chain(self.with(name).filter(is_named)).map(|node| {
            let best = self
                .details(node)
                .into_iter()
                .map(|it| (mention(it, message), it))
                .filter(|it| it.0 > 0)
                .max_by_key(|it| it.0);
            let (score, cause) = best.unwrap_or((0, node));
            let is_possible = self.may_stand_at(node, path, &related);
            ((is_possible, score, self.agreement(node, path, &steps)), cause)
        });
        causes.max_by_key(|it| it.0).map(|it| it.1)
    }

    /// Returns the modules that a schema path names, and all that they import at any depth.
    fn modules_behind(&self, path: &str) -> BTreeSet<&str> {
        let mut imports = BTreeMap::<_, Vec<_>>::new();
        for import in self.all.iter().filter(|statement| statement.keyword == "import") {
            imports.entry(self.module_of(import, "")).or_default().push(&*import.argument);
        }

        let roots = self.all.iter().filter(|statement| statement.parent.is_none());
        let names = roots.map(|root| &*root.argument);
        let mut open = Vec::from_iter(names.filter(|name| names_module(path, name)));
        let mut found = BTreeSet::new();
        while let Some(module) = open.pop() {
            if found.insert(module) {
                open.extend(imports.get(module).into_iter().flatten());
            }
        }
        found
    }

    /// Returns whether the statements around a node allow it to be the one at a schema path.
    /// Only the groupings of the `related` modules can be used there.
    fn may_stand_at(
        &self,
        node: &LocatedStatement<'s>,
        path: &str,
        related: &BTreeSet<&str>,
    ) -> bool {
        let steps = steps(path);
        let is_step = |name: &str| steps.iter().any(|(_, step)| *step == local_name(name.trim()));

        for outer in self.outwards(node) {
            match &*outer.keyword {
                "grouping" => return related.contains(self.module_of(outer, "")),
                "augment" | "deviation" => {
                    let mut names = outer.argument.split('/').filter(|name| !name.is_empty());
                    return path.contains(&*outer.argument) || names.all(is_step);
                }
                keyword if defines_node(keyword) && !is_step(&outer.argument) => return false,
                _ => {}
            }
        }
        names_module(path, self.module_of(node, ""))
    }

    /// Returns the module that defines a name in this statement. Without a prefix, it is its own.
    fn module_of<'i>(&'i self, statement: &'i LocatedStatement<'s>, name: &str) -> &'i str {
        let root = self.outwards(statement).last().unwrap_or(statement);
        let import = name.split_once(':').and_then(|(prefix, _)| {
            let declares = |inner: &LocatedStatement<'_>| {
                inner.keyword == "prefix" && inner.argument == prefix
            };
            self.children(root)
                .find(|top| top.keyword == "import" && self.children(top).any(declares))
        });
        let owner = || self.children(root).find(|top| top.keyword == "belongs-to");
        &import.or_else(owner).unwrap_or(root).argument
    }

    /// Returns the cause of an error without a path, in a module or its submodules.
    pub(in crate::yang::libyang) fn cause_in(
        &self,
        module: Option<&str>,
        message: &str,
    ) -> Option<&LocatedStatement<'s>> {
        let owned: Vec<&str> = module
            .into_iter()
            .flat_map(|it| self.with(it))
            .filter(|it| matches!(&*it.keyword, "module" | "belongs-to"))
            .map(|it| &*it.source.name)
            .collect();
        let inside = self.all.iter().filter(|it| {
            it.parent.is_some() && (module.is_none() || owned.contains(&&*it.source.name))
        });
        inside
            .map(|it| (mention(it, message), it))
            .filter(|it| it.0 > 2)
            .max_by_key(|it| it.0)
            .map(|it| it.1)
    }

    /// Returns how well the place of a statement agrees with a schema path.
    fn agreement(
        &self,
        statement: &LocatedStatement<'s>,
        path: &str,
        steps: &[(Option<&str>, &str)],
    ) -> usize {
        let is_on_path = |it: &&LocatedStatement<'_>| {
            steps.iter().any(|(_, name)| local_name(name) == local_name(&it.argument))
        };
        2 * self.outwards(statement).filter(is_on_path).count()
            + usize::from(names_module(path, &statement.source.name))
    }

    /// Returns the statements in a node except for other nodes, and those in the typedefs that it uses.
    fn details<'i>(&'i self, node: &'i LocatedStatement<'s>) -> Vec<&'i LocatedStatement<'s>> {
        const DETAILS_MAX: usize = 10_000;
        let (mut open, mut found) = (vec![node], Vec::new());
        // A `when` of these is reported at the nodes that they bring.
        let bringing = self
            .outwards(node)
            .nth(1)
            .into_iter()
            .flat_map(|it| self.with(&it.argument))
            .filter(|statement| matches!(&*statement.keyword, "uses" | "augment"))
            .filter(|outer| self.module_of(outer, "") == self.module_of(node, ""));
        found.extend(bringing.flat_map(|it| self.children(it)).filter(|it| it.keyword == "when"));
        while let Some(statement) = open.pop().filter(|_| found.len() < DETAILS_MAX) {
            let inner = || {
                self.children(statement)
                    .filter(|it| !defines_node(local_name(&it.keyword)) && it.keyword != "grouping")
            };
            found.extend(inner());
            open.extend(inner());
            open.extend(
                self.with(local_name(&statement.argument))
                    .filter(|inner| statement.keyword == "type" && inner.keyword == "typedef")
                    .filter(|typedef| {
                        self.module_of(typedef, "")
                            == self.module_of(statement, &statement.argument)
                    }),
            );
        }
        found
    }
}

fn names_module(path: &str, module: &str) -> bool {
    path.contains(&format!("/{module}:"))
}

/// Returns how clearly a message speaks of a statement.
fn mention(statement: &LocatedStatement<'_>, message: &str) -> usize {
    let LocatedStatement { keyword, argument, .. } = statement;
    let quoted = || message.split(['"', '(', ')']).skip(1).step_by(2).filter(|it| !it.is_empty());
    let is_whole = quoted().any(|it| it == argument || it == keyword && it.contains(':'))
        || argument.len() > 8 && message.contains(&**argument);
    let is_part = quoted().any(|it| {
        argument
            .split(|c: char| !c.is_alphanumeric() && c != '-' && c != '_')
            .any(|word| word == it)
            || keyword.split_once(':').is_some_and(|(a, b)| a == it || b == it)
    });
    let alias = match &**keyword {
        "must" | "when" => "XPath",
        "path" => "leafref",
        "pattern" => "Regular",
        other => other,
    };
    let is_kind = message
        .split([' ', ',', '"'])
        .any(|word| word.eq_ignore_ascii_case(keyword) || word == alias);
    // Many messages speak of the type that another statement violates.
    usize::from(is_kind) * if keyword == "type" { 1 } else { 2 }
        + if is_whole { 5 } else { 3 * usize::from(is_part) }
}

/// Splits a schema path into names, and statements with their keyword.
fn steps(mut path: &str) -> Vec<(Option<&str>, &str)> {
    let mut steps = Vec::new();
    while let Some(rest) = path.strip_prefix('/') {
        let (name, after) = rest.split_at(rest.find(['/', '{']).unwrap_or(rest.len()));
        let statement = after
            .strip_prefix('{')
            .and_then(|it| it.split_once("'}"))
            .and_then(|(it, after)| Some((it.split_once("='")?, after)));
        steps.push(statement.map_or((None, local_name(name)), |((keyword, argument), _)| {
            (Some(keyword), argument)
        }));
        path = statement.map_or(after, |it| it.1);
    }
    steps
}
