//! The data that a GET asks for (RFC 8040, 4.3 and 4.8).

use super::fault::HttpFault;
use super::query::Query;
use super::uri::{DataResource, ResourceStore, child_named, is_whole_list, selector_of};
use crate::management::filter::Filter;
use crate::management::filter::subtree::SubtreeBuilder;
use crate::management::path_edit::key_of;
use crate::management::read::{Consistency, DataSource, Read};
use crate::management::request::Datastore;
use crate::yang::path::{InstancePath, InstanceStep, Selector};
use crate::yang::schema::{NodeId, OrderedBy, Schema};
use crate::yang::tree::{Child, Entries, EntriesBuilder, Key, Seed};
use crate::yang::xpath::{Narrowing, Origins, RetrievalMode};
use std::num::NonZero;

const MODES: [(&str, RetrievalMode); 4] = [
    ("explicit", RetrievalMode::Explicit),
    ("report-all", RetrievalMode::ReportAll),
    ("report-all-tagged", RetrievalMode::ReportAllTagged),
    ("trim", RetrievalMode::Trim),
];

/// A target, and the parts of it that are wanted.
#[derive(Debug, Clone)]
pub(crate) struct DataSelection {
    pub(crate) path: InstancePath,
    pub(crate) source: DataSource,
    pub(crate) consistency: Option<Consistency>,
    pub(crate) page: Option<ListPage>,
    mode: RetrievalMode,
    narrowing: Narrowing,
    fields: Vec<Field>,
}

/// A node that `fields` names, with its wanted children. Without any, it is wanted as a whole.
#[derive(Debug, Clone)]
struct Field(NodeId, Vec<Field>);

/// A part of a list.
#[derive(Debug, Clone)]
pub(crate) struct ListPage {
    after: Option<Key>,
    pub(crate) offset: usize,
    pub(crate) limit: usize,
}

/// The entries of a page.
pub(crate) struct CutPage {
    pub(crate) entries: Child,
    /// The number of entries in the whole list.
    pub(crate) count: usize,
    pub(crate) has_more: bool,
}

impl DataSelection {
    /// Takes the parameters of a GET.
    pub(crate) fn parse(
        schema: &Schema,
        DataResource { store, path }: DataResource,
        query: &mut Query,
    ) -> Result<Self, HttpFault> {
        let node = path.0.last().map(|it| it.node);
        let config = query
            .one_of(
                "content",
                &[("config", Some(true)), ("nonconfig", Some(false)), ("all", None)],
            )?
            .flatten();
        let source = match store {
            ResourceStore::Unified => DataSource::Unified { has_state: config != Some(true) },
            ResourceStore::Conventional(datastore) => DataSource::Configuration(datastore),
            ResourceStore::Intended => DataSource::Configuration(Datastore::Running),
            ResourceStore::Operational if query.flag("with-origin")? => {
                DataSource::Operational(Origins::Shown)
            }
            ResourceStore::Operational => DataSource::Operational(Origins::Hidden),
        };
        // A leaf that is the target has its default (RFC 8040, 3.5.4), but not below `/ds` (RFC 8527, 3.2).
        let has_defaults =
            store == ResourceStore::Unified && node.is_some_and(|it| schema.type_of(it).is_some());
        let mode = query
            .one_of("with-defaults", &MODES)?
            .or(has_defaults.then_some(RetrievalMode::ReportAll))
            .unwrap_or_default();
        let fields = query.text("fields").map(|text| all_fields(schema, node, &text)).transpose();
        let fields = fields
            .map_err(|why| HttpFault::invalid(format!("fields is not valid: {why}")))?
            .unwrap_or_default();
        // The datastore is a level too, unless `fields` selects the first ones.
        let depth = depth(query)?.map(|it| it - u16::from(node.is_none() && fields.is_empty()));
        let narrowing = Narrowing {
            config: config.filter(|it| !it || source.has_state()),
            depth,
            origins: None,
        };
        let consistency = query.one_of(
            "consistency",
            &[("leased", Consistency::Leased), ("linearizable", Consistency::Linearizable)],
        )?;
        let list = path.0.last().filter(|it| is_whole_list(schema, it));
        let page = list.map_or(Ok(None), |it| ListPage::parse(schema, it.node, query))?;
        Ok(Self { path, source, consistency, page, mode, narrowing, fields })
    }

    /// Returns the read for the target. If that is a list, `entries` can name the wanted ones.
    pub(crate) fn read(&self, schema: &Schema, entries: Option<&[InstanceStep]>) -> Read {
        let is_nothing = self.narrowing.depth == Some(0);
        let mut builder = SubtreeBuilder::new(schema);
        match self.path.0.split_last() {
            None => add_fields(&mut builder, &self.fields),
            Some((target, parents)) => {
                parents.iter().for_each(|step| enter(schema, &mut builder, step));
                for step in entries.unwrap_or(std::slice::from_ref(target)) {
                    enter(schema, &mut builder, step);
                    add_fields(&mut builder, &self.fields);
                    builder.end();
                }
            }
        }
        while builder.end() {}
        let has_filter = is_nothing || !self.path.0.is_empty() || !self.fields.is_empty();
        let narrowing = if is_nothing { Narrowing::default() } else { self.narrowing };
        Read::GetData {
            source: self.source,
            filter: has_filter.then(|| Filter::Subtree(builder.finish())),
            mode: self.mode,
            narrowing,
        }
    }

    /// Returns the selection of the same list with whole entries, if this one changes entries that have keys. Whole entries are
    /// not copied, so the keys of a page can be found at no cost.
    pub(crate) fn with_whole_entries(&self, schema: &Schema) -> Option<Self> {
        let changes = !self.fields.is_empty()
            || self.narrowing.depth.is_some()
            || self.mode != RetrievalMode::Explicit;
        let has_keys = self.path.0.last().is_some_and(|it| !schema.keys(it.node).is_empty());
        let narrowing = Narrowing { depth: None, ..self.narrowing };
        (changes && has_keys).then(|| Self {
            fields: Vec::new(),
            narrowing,
            mode: RetrievalMode::Explicit,
            ..self.clone()
        })
    }

    /// Returns the selection that shows whether the target exists, although nothing in it was found. A container without
    /// `presence` exists as long as its parent does.
    pub(crate) fn existence(&self, schema: &Schema) -> Self {
        let mut path = self.path.clone();
        while path.0.pop_if(|it| schema.node(it.node).is_non_presence_container()).is_some() {}
        let narrowing =
            Narrowing { depth: Some((!path.0.is_empty()).into()), ..Narrowing::default() };
        Self { path, fields: Vec::new(), narrowing, page: None, ..self.clone() }
    }
}

/// Takes the parameter `depth`.
pub(crate) fn depth(query: &mut Query) -> Result<Option<u16>, HttpFault> {
    let parse = |text: &str| {
        if text == "unbounded" {
            Some(None)
        } else {
            text.parse().ok().map(|it: NonZero<u16>| Some(it.get()))
        }
    };
    Ok(query.parsed("depth", "unbounded, or 1 to 65535", parse)?.flatten())
}

fn enter(schema: &Schema, builder: &mut SubtreeBuilder<'_>, step: &InstanceStep) {
    builder.start(vec![step.node]);
    let Selector::Keys(values) = &step.selector else { return };
    for (key, value) in schema.keys(step.node).iter().zip(values) {
        builder.start(vec![*key]);
        builder.value(vec![(*key, value.clone())]);
        builder.end();
    }
}

/// The recursion here and below is as deep as the schema.
fn add_fields(builder: &mut SubtreeBuilder<'_>, fields: &[Field]) {
    for Field(node, children) in fields {
        builder.start(vec![*node]);
        add_fields(builder, children);
        builder.end();
    }
}

fn all_fields(
    schema: &Schema,
    parent: Option<NodeId>,
    mut text: &str,
) -> Result<Vec<Field>, String> {
    let fields = siblings(schema, parent, &mut text)?;
    if text.is_empty() { Ok(fields) } else { Err(format!("{text} is not expected")) }
}

fn siblings(
    schema: &Schema,
    parent: Option<NodeId>,
    text: &mut &str,
) -> Result<Vec<Field>, String> {
    let mut all = vec![field(schema, parent, text)?];
    while skip(text, ';') || skip(text, ',') {
        all.push(field(schema, parent, text)?);
    }
    Ok(all)
}

fn field(schema: &Schema, parent: Option<NodeId>, text: &mut &str) -> Result<Field, String> {
    let name;
    (name, *text) = text.split_at(text.find(['/', '(', ')', ';', ',']).unwrap_or(text.len()));
    let node = child_named(schema, parent, name)?;
    if skip(text, '/') {
        return Ok(Field(node, vec![field(schema, Some(node), text)?]));
    }
    if !skip(text, '(') {
        return Ok(Field(node, Vec::new()));
    }
    let children = siblings(schema, Some(node), text)?;
    skip(text, ')')
        .then_some(Field(node, children))
        .ok_or_else(|| "a parenthesis is not closed".to_owned())
}

fn skip(text: &mut &str, sign: char) -> bool {
    text.strip_prefix(sign).map(|rest| *text = rest).is_some()
}

impl ListPage {
    fn parse(schema: &Schema, node: NodeId, query: &mut Query) -> Result<Option<Self>, HttpFault> {
        let after = query.text("after").map(|keys| selector_of(schema, node, &keys)).transpose()?;
        let after = after.and_then(|selector| key_of(schema, &InstanceStep { node, selector }));
        let (offset, limit) =
            (query.number("offset")?, query.number("limit")?.map(NonZero::<usize>::get));
        let is_wanted = after.is_some() || offset.or(limit).is_some();
        Ok(is_wanted.then(|| Self {
            after,
            offset: offset.unwrap_or(0),
            limit: limit.unwrap_or(usize::MAX),
        }))
    }

    /// Returns this page of a list or leaf-list. The time grows with `offset` and `limit`.
    pub(crate) fn cut(&self, list: &Child) -> Result<CutPage, HttpFault> {
        match list {
            Child::List(all) => self.cut_entries(all, Child::List),
            Child::LeafList(all) => self.cut_entries(all, Child::LeafList),
            Child::Leaf(_) | Child::Container(_) | Child::Any(_) => {
                unreachable!("only lists have pages")
            }
        }
    }

    fn cut_entries<V: Clone>(
        &self,
        all: &Entries<V>,
        wrap: fn(Entries<V>) -> Child,
    ) -> Result<CutPage, HttpFault> {
        if all.order() == OrderedBy::User
            && self.after.as_ref().is_some_and(|it| all.get(it).is_none())
        {
            return Err(HttpFault::invalid(
                "the entry in after no longer exists: begin with the first page",
            ));
        }
        let mut rest = self
            .after
            .as_ref()
            .map_or_else(|| all.iter(), |key| all.iter_after(key))
            .skip(self.offset);
        let mut page = EntriesBuilder::new(all.order(), Seed::default());
        rest.by_ref()
            .take(self.limit)
            .for_each(|(key, value)| _ = page.push(key.clone(), value.clone()));
        Ok(CutPage {
            entries: wrap(page.finish()),
            count: all.len(),
            has_more: rest.next().is_some(),
        })
    }
}
