//! The data that a GET asks for (RFC 8040, 4.3 and 4.8).

use super::fields::{Field, parse_fields};
use super::page::ListPage;
use crate::restconf::error::HttpError;
use crate::restconf::query::Query;
use crate::restconf::uri::{DataResource, ResourceStore, last_node, whole_list};
use quorate_model::request::edit::path_edit::key_path;
use quorate_model::request::filter::Filter;
use quorate_model::request::filter::subtree::SubtreeBuilder;
use quorate_model::request::operations::Datastore;
use quorate_model::state::operational::page_window::PageWindow;
use quorate_model::state::read::{Consistency, DataSource, Read};
use quorate_model::yang::path::{InstancePath, InstanceStep};
use quorate_model::yang::schema::Schema;
use quorate_model::yang::xpath::{Narrowing, Origins, RetrievalMode};
use std::num::NonZero;

const CONTENTS: [(&str, Content); 3] =
    [("config", Content::Config), ("nonconfig", Content::Nonconfig), ("all", Content::All)];

const MODES: [(&str, RetrievalMode); 4] = [
    ("explicit", RetrievalMode::Explicit),
    ("report-all", RetrievalMode::ReportAll),
    ("report-all-tagged", RetrievalMode::ReportAllTagged),
    ("trim", RetrievalMode::Trim),
];

const CONSISTENCIES: [(&str, Consistency); 2] =
    [("leased", Consistency::Leased), ("linearizable", Consistency::Linearizable)];

/// A target, and the parts of it that are wanted.
#[derive(Debug, Clone)]
pub struct DataSelection {
    pub path: InstancePath,
    pub source: DataSource,
    pub consistency: Option<Consistency>,
    pub page: Option<ListPage>,
    /// The number of entries for each list below the target.
    pub sublist_limit: Option<usize>,
    /// A text to find. The reply then has the matches instead of the data.
    pub search: Option<String>,
    mode: RetrievalMode,
    narrowing: Narrowing,
    fields: Vec<Field>,
}

/// The parameter `content` (RFC 8040, 4.8.1).
#[derive(Clone, Copy, PartialEq, Eq)]
enum Content {
    Config,
    Nonconfig,
    All,
}

impl DataSelection {
    /// Takes the parameters of a GET.
    pub fn parse(
        schema: &Schema,
        resource: DataResource,
        query: &mut Query,
    ) -> Result<Self, HttpError> {
        let DataResource { store, path } = resource;
        let node = last_node(&path);

        let content = query.one_of("content", &CONTENTS)?.unwrap_or(Content::All);
        let source = data_source(store, content, query)?;
        let config = match content {
            Content::Config if source.has_state() => Some(true),
            Content::Nonconfig => Some(false),
            Content::Config | Content::All => None,
        };

        let is_value = node.is_some_and(|node| schema.type_of(node).is_some());
        let mode = match query.one_of("with-defaults", &MODES)? {
            Some(mode) => mode,
            // A leaf that is the target has its default (RFC 8040, 3.5.4), but not below `/ds`
            // (RFC 8527, 3.2).
            None if is_value && store == ResourceStore::Unified => RetrievalMode::ReportAll,
            None => RetrievalMode::default(),
        };

        let fields = match query.text("fields") {
            Some(text) => parse_fields(schema, node, &text)
                .map_err(|error| HttpError::invalid(format!("fields is not valid: {error}")))?,
            None => Vec::new(),
        };
        let depth = match query.depth()? {
            // The datastore is a level too, unless `fields` selects the first ones.
            Some(depth) if node.is_none() && fields.is_empty() => Some(depth - 1),
            depth => depth,
        };
        let narrowing = Narrowing { config, depth, origins: None };

        let consistency = query.one_of("consistency", &CONSISTENCIES)?;
        let page = match whole_list(schema, &path) {
            Some(list) => ListPage::parse(schema, list, query)?,
            None => None,
        };

        // The second read of a page, which selects the parts of its entries, would sort them again.
        let is_natural = page.as_ref().is_some_and(|page| page.is_natural);
        if is_natural && (!fields.is_empty() || depth.is_some() || mode != RetrievalMode::Explicit)
        {
            return Err(HttpError::invalid(
                "order cannot be used with fields, depth or with-defaults",
            ));
        }

        let sublist_limit = query.number("sublist-limit")?.map(NonZero::<usize>::get);
        let search = query.text("search");
        Ok(Self { path, source, consistency, page, sublist_limit, search, mode, narrowing, fields })
    }

    /// Returns the read for the target. If that is a list, `entries` can name the wanted ones.
    pub fn read(&self, schema: &Schema, entries: Option<&[InstanceStep]>) -> Read {
        // The depth 0 is a datastore without its children. An empty subtree filter selects that.
        let selects_nothing = self.narrowing.depth == Some(0);
        let narrowing = if selects_nothing { Narrowing::default() } else { self.narrowing };

        let has_filter = selects_nothing || !self.path.0.is_empty() || !self.fields.is_empty();
        let filter = has_filter.then(|| self.filter(schema, entries));
        Read::GetData { source: self.source, filter, mode: self.mode, narrowing }
    }

    fn filter(&self, schema: &Schema, entries: Option<&[InstanceStep]>) -> Filter {
        let mut builder = SubtreeBuilder::new(schema);
        match self.path.0.split_last() {
            None => add_fields(&mut builder, &self.fields),
            Some((target, parents)) => {
                for step in parents {
                    builder.start_step(step);
                }
                for step in entries.unwrap_or(std::slice::from_ref(target)) {
                    builder.start_step(step);
                    add_fields(&mut builder, &self.fields);
                    builder.end();
                }
            }
        }

        // The elements of the parents are still open.
        while builder.end() {}
        Filter::Subtree(builder.finish())
    }

    /// Returns the selection of the same list with whole entries, if this one changes entries that
    /// have keys. Whole entries are not copied, so the keys of a page can be found at no cost.
    pub fn with_whole_entries(&self, schema: &Schema) -> Option<Self> {
        let changes_entries = !self.fields.is_empty()
            || self.narrowing.depth.is_some()
            || self.mode != RetrievalMode::Explicit;
        let list = last_node(&self.path)?;
        if !changes_entries || schema.keys(list).is_empty() {
            return None;
        }

        let narrowing = Narrowing { depth: None, ..self.narrowing };
        Some(Self { fields: Vec::new(), narrowing, mode: RetrievalMode::Explicit, ..self.clone() })
    }

    /// Returns the place of the page, if the reply has each configured entry in it.
    pub fn page_window(&self, schema: &Schema) -> Option<PageWindow> {
        let page = self.page.as_ref().filter(|_| self.search.is_none())?;
        (self.narrowing.config != Some(false)).then(|| page.window(key_path(schema, &self.path)))
    }

    /// Returns the selection that shows whether the target exists, although nothing in it was
    /// found.
    pub fn existence(&self, schema: &Schema) -> Self {
        // A container without `presence` exists as long as its parent does.
        let mut path = self.path.clone();
        while last_node(&path).is_some_and(|node| schema.node(node).is_non_presence_container()) {
            path.0.pop();
        }

        let depth = if path.0.is_empty() { 0 } else { 1 };
        let narrowing = Narrowing { depth: Some(depth), ..Narrowing::default() };
        Self { path, fields: Vec::new(), narrowing, page: None, ..self.clone() }
    }
}

/// Returns the source of a read. Only the operational datastore takes `with-origin`.
fn data_source(
    store: ResourceStore,
    content: Content,
    query: &mut Query,
) -> Result<DataSource, HttpError> {
    Ok(match store {
        ResourceStore::Unified => DataSource::Unified { has_state: content != Content::Config },
        ResourceStore::Conventional(datastore) => DataSource::Configuration(datastore),
        ResourceStore::Intended => DataSource::Configuration(Datastore::Running),
        ResourceStore::Operational => {
            let origins = if query.flag("with-origin")? { Origins::Shown } else { Origins::Hidden };
            DataSource::Operational(origins)
        }
    })
}

/// The recursion is as deep as the schema.
fn add_fields(builder: &mut SubtreeBuilder<'_>, fields: &[Field]) {
    for field in fields {
        builder.start(vec![field.node]);
        add_fields(builder, &field.children);
        builder.end();
    }
}
