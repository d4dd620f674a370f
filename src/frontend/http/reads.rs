//! GET and HEAD of data (RFC 8040, 4.3).

use super::exchange::{Exchange, HttpReply, reply_encoding};
use super::preconditions::Preconditions;
use crate::base::limits::SHORT_FILTER_ELEMENTS;
use crate::document::patch::resource_path;
use crate::management::compare::provenance_at;
use crate::management::instances::{content_at, instance_steps, part_of};
use crate::management::path_edit::{key_of, key_path};
use crate::management::read::{DataSource, ReadOutput};
use crate::management::request::ViewScope;
use crate::restconf::fault::HttpFault;
use crate::restconf::print::{BodyPieces, ShownData};
use crate::restconf::query::Query;
use crate::restconf::selection::{CutPage, DataSelection, ListPage};
use crate::restconf::uri::{DataResource, is_whole_list};
use crate::service::read::reads::{Answered, ReadOptions};
use crate::service::write::resources::ResourceVersion;
use crate::yang::path::{InstancePath, InstanceStep};
use crate::yang::schema::{NodeId, NodeKind};
use crate::yang::tree::{Child, Container};
use crate::yang::xpath::Origins;
use std::sync::Arc;

/// The result of one read.
struct FoundData {
    shown: ShownData,
    /// The data of the target, unless that is the datastore or missing.
    target: Option<Child>,
    version: Option<ResourceVersion>,
    headers: Vec<(&'static str, String)>,
}

impl Exchange<'_> {
    pub(super) async fn read(
        &self,
        resource: DataResource,
        mut query: Query,
    ) -> Result<HttpReply, HttpFault> {
        let (schema, encoding) = (self.session.schema(), reply_encoding(self.head)?);
        let (selection, scope) =
            (DataSelection::parse(schema, resource, &mut query)?, query.scope()?);
        query.finish()?;
        let node = selection.path.0.last().map(|it| it.node);
        let is_operational = matches!(selection.source, DataSource::Operational(_));
        let has_state = is_operational
            || selection.source.has_state() && node.is_none_or(|it| schema.has_state(it));
        if let Some(member) =
            scope.member.as_ref().filter(|it| has_state && !self.session.is_on_member(it))
        {
            return self.relay(member).await;
        }
        let FoundData { shown, target, version, headers } = match selection.page.clone().zip(node) {
            Some((page, node)) => Box::pin(self.page(&selection, &scope, page, node)).await?,
            None => self.find(&selection, &scope, None).await?,
        };
        let content = match (node, target) {
            (None, _) => BodyPieces::wrapped(schema, encoding, None, shown),
            (Some(node), Some(data)) => BodyPieces::of_node(schema, encoding, (node, data), shown)?,
            (Some(node), None) => BodyPieces::of_node(
                schema,
                encoding,
                (node, Box::pin(self.bare(&selection, &scope, node)).await?),
                shown,
            )?,
        };
        let conditions = Preconditions::of(self.head);
        version.iter().try_for_each(|it| conditions.check_unchanged(it))?;
        // The version says nothing about state.
        let is_known = !has_state && version.is_some_and(|it| conditions.is_known(&it, encoding));
        let reply =
            if is_known { HttpReply::empty(304) } else { HttpReply::data(200, encoding, content) };
        Ok(headers
            .into_iter()
            .fold(reply.with_version(version, encoding), |reply, (name, value)| {
                reply.with(name, value)
            }))
    }

    async fn find(
        &self,
        selection: &DataSelection,
        scope: &ViewScope,
        entries: Option<Vec<InstanceStep>>,
    ) -> Result<FoundData, HttpFault> {
        let (schema, path) = (self.session.schema(), &selection.path);
        let is_configuration = path.0.last().map(|it| schema.node(it.node).config);
        // The version of a list would have to be that of its first entry (RFC 8040, 4.3), which would mislead caches.
        let has_version = is_configuration != Some(false)
            && !path.0.last().is_some_and(|it| is_whole_list(schema, it))
            && !matches!(selection.source, DataSource::Operational(_));
        let options = ReadOptions {
            consistency: selection.consistency,
            scope: scope.clone(),
            web_origin: (is_configuration != Some(true)).then(|| self.origin()),
            resource: has_version.then(|| key_path(schema, path)),
            ..ReadOptions::default()
        };
        let read = match entries {
            Some(entries) => {
                let (selection, schema) = (selection.clone(), Arc::clone(schema));
                self.session.work(move || selection.read(&schema, Some(&entries))).await
            }
            None => selection.read(schema, None),
        };
        let Answered { output, cluster, incomplete, version, .. } =
            self.session.read(read, options).await?;
        let ReadOutput::Data(tree, late, origins, provenance) = output else {
            unreachable!("this read returns data")
        };
        let origin = (origins == Origins::Shown)
            .then(|| provenance_at(schema, &provenance, &path.0).0.origin);
        let target = path.0.split_last().and_then(|(step, parents)| {
            let parent = content_at(schema, &tree.root, parents)?;
            // The filter has chosen the entry of a list. The list itself stays, because the defaults refer to it.
            part_of(
                schema,
                parent,
                step.node,
                key_of(schema, step).filter(|_| schema.type_of(step.node).is_some()).as_ref(),
            )
        });
        let mut headers = vec![("quorate-revision", cluster.revision.to_string())];
        headers
            .extend((!incomplete.is_empty()).then(|| ("quorate-incomplete", incomplete.join(" "))));
        Ok(FoundData {
            shown: ShownData { content: tree.root, late, origin },
            target,
            version,
            headers,
        })
    }

    /// Returns a target in which nothing was found, if it exists all the same.
    async fn bare(
        &self,
        selection: &DataSelection,
        scope: &ViewScope,
        node: NodeId,
    ) -> Result<Child, HttpFault> {
        let (facts, existence) =
            (self.session.schema().node(node), selection.existence(self.session.schema()));
        let can_exist = matches!(facts.kind, NodeKind::Container { .. })
            && (facts.config || selection.source.has_state());
        let exists = can_exist
            && self.session.may_read(&selection.path).await
            && (existence.path.0.is_empty()
                || self.find(&existence, scope, None).await?.target.is_some());
        exists
            .then(|| Child::Container(Container::default()))
            .ok_or_else(|| HttpFault::not_found("the resource does not exist"))
    }

    async fn page(
        &self,
        selection: &DataSelection,
        scope: &ViewScope,
        page: ListPage,
        node: NodeId,
    ) -> Result<FoundData, HttpFault> {
        let (schema, plain) = (
            Arc::clone(self.session.schema()),
            selection.with_whole_entries(self.session.schema()),
        );
        let mut found = self.find(plain.as_ref().unwrap_or(selection), scope, None).await?;
        let (Some(list), end) = (found.target.clone(), page.offset.saturating_add(page.limit))
        else {
            return Ok(found);
        };
        let cut = move || {
            page.cut(&list).map(|it| {
                (Vec::from_iter(instance_steps(&schema, node, Some(it.entries.clone()))), it)
            })
        };
        let (steps, CutPage { entries, count, has_more }) =
            if end <= SHORT_FILTER_ELEMENTS { cut() } else { self.session.work(cut).await }?;
        let next =
            steps.last().filter(|_| has_more).map(|last| ("link", self.next_page(last, end)));
        if plain.is_some() && !steps.is_empty() {
            found = self.find(selection, scope, Some(steps)).await?;
        } else {
            if let (Some(Child::List(whole)), Child::List(part)) = (&found.target, &entries) {
                found.shown.late.pass_on(whole, part);
            }
            found.target = Some(entries);
        }
        found.headers.extend(next.into_iter().chain([("quorate-count", count.to_string())]));
        Ok(found)
    }

    /// Returns the link to the page after the entry `last`, which is the one before position `end`.
    fn next_page(&self, last: &InstanceStep, end: usize) -> String {
        let (schema, uri) = (self.session.schema(), &self.head.uri);
        let step = resource_path(schema, &InstancePath(vec![last.clone()]));
        let keys = step.split_once('=').filter(|_| !schema.keys(last.node).is_empty());
        let start = keys.map_or(format!("offset={end}"), |(_, keys)| {
            format!("after={}", keys.replace('%', "%25"))
        });
        let is_replaced =
            |it: &str| it.starts_with("offset=") || keys.is_some() && it.starts_with("after=");
        let others = uri.query().unwrap_or_default().split('&').filter(|it| !is_replaced(it));
        format!("<{}?{}&{start}>; rel=\"next\"", uri.path(), Vec::from_iter(others).join("&"))
    }
}
