//! The requests Get (3.3) and Subscribe (3.5).

use super::gnmi_ext::Extension;
use super::gnmi_ext::extension::Ext;
use super::path::{ResolvedPath, divided_nodes};
use super::proto::get_request::DataType;
use super::proto::subscribe_request::Request;
use super::proto::subscription_list::Mode;
use super::proto::{
    Encoding, GetRequest, ModelData, Path, SubscribeRequest, Subscription, SubscriptionMode,
};
use super::quoted_keys::QuotedKey;
use super::status::{at_path, decoded};
use super::values::{ALL_LEVELS, Style};
use crate::limits::{PROVIDER_PERIOD_MS_MIN, PUSH_PERIOD_MS_MIN, SESSION_SUBSCRIPTIONS_MAX};
use crate::push::selection::Selection;
use quorate_model::base::steps::Steps;
use quorate_model::request::edit::path_edit::key_of;
use quorate_model::request::filter::Filter;
use quorate_model::request::instances::{content_at, part_of};
use quorate_model::request::operations::Datastore;
use quorate_model::state::read::{DataSource, Read};
use quorate_model::yang::build::rooted;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use quorate_model::yang::xpath::{Origins, RetrievalMode};
use std::collections::BTreeSet;
use std::sync::Arc;
use tonic::Status;

/// The period at which TARGET_DEFINED polls providers, unless the client has an interval.
const TARGET_DEFINED_MS: u64 = 10_000;

/// One path of a request.
pub struct Query {
    pub selection: Arc<Selection>,
    pub(super) path: ResolvedPath,
    pub(super) style: Style,
    /// Queries with the same selection and format have the same responses.
    pub format: String,
    /// Set if `selection` also has the data of the other paths of a Get.
    joint: Option<JointPart>,
}

/// The part of a joint selection that one path means.
struct JointPart {
    instance: InstancePath,
    kind: DataType,
}

/// The first request of a Subscribe.
pub struct Subscriptions {
    pub mode: Mode,
    pub updates_only: bool,
    pub all: Vec<(Arc<Query>, Streaming)>,
}

/// Says when the updates of one path are sent in the mode STREAM (3.5.1.5.2).
#[derive(Clone, Copy, Default)]
pub struct Streaming {
    /// True if changes are sent at once. Then the period applies only to polled state.
    pub is_on_change: bool,
    pub period_ms: u64,
    /// True if each sample has the values that have not changed, too.
    pub repeats: bool,
    pub heartbeat_ms: Option<u64>,
}

impl Query {
    pub(super) fn new(
        schema: &Schema,
        path: ResolvedPath,
        style: Style,
        kind: DataType,
    ) -> Arc<Self> {
        let name = format!("{:?}{:?}", path.patterns, path.tops);
        let selection = selection_of(schema, kind, path.filter(schema), &name);

        let Path { origin, target, .. } = &path.prefix;
        let format = format!("{origin:?}{target:?}{style:?}{:?}", path.divided);
        Arc::new(Self { selection, path, style, format, joint: None })
    }

    /// Returns the queries of a Get. If each path names one instance, they share one selection.
    fn for_paths(
        schema: &Schema,
        paths: Vec<ResolvedPath>,
        style: &Style,
        kind: DataType,
    ) -> Vec<Arc<Self>> {
        let instance = |path: &ResolvedPath| path.only_instance().filter(|it| !it.0.is_empty());
        let instances: Option<Vec<_>> = paths.iter().map(instance).collect();
        let Some(instances) = instances.filter(|all| all.len() > 1) else {
            return paths
                .into_iter()
                .map(|path| Self::new(schema, path, style.clone(), kind))
                .collect();
        };

        let name = format!("{:?}", Vec::from_iter(paths.iter().map(|path| &path.text)));
        let joint = selection_of(schema, kind, ResolvedPath::filter_for_all(schema, &paths), &name);
        let query = |(path, instance)| Self {
            selection: Arc::clone(&joint),
            path,
            style: style.clone(),
            format: String::new(),
            joint: Some(JointPart { instance, kind }),
        };
        paths.into_iter().zip(instances).map(query).map(Arc::new).collect()
    }

    /// Returns whether its selection also has the data of other paths.
    pub fn is_joint(&self) -> bool {
        self.joint.is_some()
    }

    /// Returns its own data among those of a joint selection, if there are any.
    pub fn part_in(&self, schema: &Schema, selected: &Tree) -> Option<Tree> {
        let (last, above) = self.joint.as_ref()?.instance.0.split_last()?;
        let parent = content_at(schema, selected.root.as_ref(), above)?;
        let part = part_of(schema, parent, last.node, key_of(schema, last).as_ref())?;
        Some(Tree { root: rooted(schema, selected.seed, above, last.node, part), ..*selected })
    }

    /// Returns the query with a selection of only its own data.
    pub fn alone(self: Arc<Self>, schema: &Schema) -> Arc<Self> {
        match &self.joint {
            Some(joint) => Self::new(schema, self.path.clone(), self.style.clone(), joint.kind),
            None => self,
        }
    }

    /// Returns its path as the client has written it.
    pub fn path(&self) -> &str {
        &self.path.text
    }

    /// Returns the keys that may be quoted by mistake.
    pub fn quoted_keys(&self, schema: &Schema) -> Vec<QuotedKey> {
        let kind = if self.selection.read.has_state() { DataType::All } else { DataType::Config };
        self.path.quoted_keys(schema, kind)
    }

    /// Parses a Get.
    pub fn from_get(
        schema: &Schema,
        bytes: &[u8],
        steps: &Steps<'_>,
    ) -> Result<Vec<Arc<Self>>, Status> {
        let mut request: GetRequest = decoded(bytes)?;
        let style = parse_style(schema, request.encoding, &request.use_models, &request.extension)?;
        let kind: DataType = parse_enum("type", request.r#type)?;

        // A request without paths reads the data at its prefix.
        if request.path.is_empty() {
            request.path.push(Path::default());
        }
        check_count(request.path.len())?;

        let resolve = |path| ResolvedPath::new(schema, request.prefix.as_ref(), Some(path), steps);
        let paths = request.path.iter().map(resolve).collect::<Result<_, _>>()?;
        Ok(Self::for_paths(schema, paths, &style, kind))
    }

    /// Returns the status for a Get that finds no data.
    pub fn not_found(&self, is_incomplete: bool) -> Status {
        if is_incomplete {
            let reason = "its provider has failed, see `quorate applications`";
            Status::unavailable(at_path(&self.path.text, reason))
        } else {
            Status::not_found(at_path(&self.path.text, "there are no such data"))
        }
    }
}

/// Returns the selection of this kind of data. Equal filters have equal names.
fn selection_of(
    schema: &Schema,
    kind: DataType,
    filter: Option<Filter>,
    name: &str,
) -> Arc<Selection> {
    let source = if kind == DataType::Config {
        DataSource::Configuration(Datastore::Running)
    } else {
        DataSource::Operational(Origins::Hidden)
    };
    let mut selection = Selection::new(schema, source, filter, &format!("{kind:?}{name}"));

    if let Read::GetData { mode, narrowing, .. } = &mut selection.read {
        match kind {
            DataType::All => {}
            // The other kinds read operational, which has the default values anyway.
            DataType::Config => *mode = RetrievalMode::ReportAll,
            DataType::State | DataType::Operational => narrowing.config = Some(false),
        }
    }
    Arc::new(selection)
}

impl Subscriptions {
    /// Parses the first request.
    pub fn parse(schema: &Schema, bytes: &[u8], steps: &Steps<'_>) -> Result<Self, Status> {
        let SubscribeRequest { request, extension } = decoded(bytes)?;
        let Some(Request::Subscribe(list)) = request else {
            return Err(Status::invalid_argument("the first request must have the subscriptions"));
        };

        let style = parse_style(schema, list.encoding, &list.use_models, &extension)?;
        let mode: Mode = parse_enum("mode", list.mode)?;
        check_count(list.subscription.len())?;

        let prefix = list.prefix.as_ref();
        let mut paths = Vec::new();
        for subscription in &list.subscription {
            paths.push(ResolvedPath::new(schema, prefix, subscription.path.as_ref(), steps)?);
        }

        let divided = divided_nodes(schema, &paths);
        let mut all = Vec::new();
        for (subscription, path) in list.subscription.iter().zip(paths) {
            let path = ResolvedPath { divided: divided.clone(), ..path };
            let streaming = match mode {
                Mode::Stream => Streaming::from_subscription(subscription)?,
                Mode::Once | Mode::Poll => Streaming::default(),
            };
            all.push((Query::new(schema, path, style.clone(), DataType::All), streaming));
        }
        Ok(Self { mode, updates_only: list.updates_only, all })
    }

    /// Checks a later request.
    pub fn check_poll(&self, bytes: &[u8]) -> Result<(), Status> {
        match decoded::<SubscribeRequest>(bytes)?.request {
            Some(Request::Poll(_)) if self.mode == Mode::Poll => Ok(()),
            _ => Err(Status::invalid_argument(
                "only polls can follow the subscriptions, and only in the mode POLL",
            )),
        }
    }
}

impl Streaming {
    fn from_subscription(subscription: &Subscription) -> Result<Self, Status> {
        let mode: SubscriptionMode = parse_enum("mode", subscription.mode)?;

        // Only SAMPLE refuses an interval. The other modes take it as a hint for polled state.
        let interval = parse_interval_ms("sample_interval", subscription.sample_interval);
        let period_ms = match (mode, interval) {
            (SubscriptionMode::Sample, interval) => interval?.unwrap_or(PROVIDER_PERIOD_MS_MIN),
            (_, Ok(Some(interval_ms))) => interval_ms.max(PROVIDER_PERIOD_MS_MIN),
            (SubscriptionMode::OnChange, _) => PROVIDER_PERIOD_MS_MIN,
            (SubscriptionMode::TargetDefined, _) => TARGET_DEFINED_MS,
        };

        let is_on_change = mode != SubscriptionMode::Sample;
        Ok(Self {
            is_on_change,
            period_ms,
            repeats: !is_on_change && !subscription.suppress_redundant,
            heartbeat_ms: parse_interval_ms("heartbeat_interval", subscription.heartbeat_interval)?,
        })
    }
}

/// Returns the milliseconds of the field `name`, or `None` if it is not set.
fn parse_interval_ms(name: &str, nanoseconds: u64) -> Result<Option<u64>, Status> {
    if nanoseconds == 0 {
        return Ok(None);
    }

    let milliseconds = nanoseconds / 1_000_000;
    if milliseconds < PUSH_PERIOD_MS_MIN {
        let message = format!("{name} is in nanoseconds, and at least {PUSH_PERIOD_MS_MIN} ms");
        return Err(Status::invalid_argument(message));
    }
    Ok(Some(milliseconds))
}

fn parse_enum<T: TryFrom<i32>>(name: &str, number: i32) -> Result<T, Status> {
    T::try_from(number)
        .map_err(|_unknown| Status::invalid_argument(format!("the {name} {number} is unknown")))
}

fn check_count(paths: usize) -> Result<(), Status> {
    match paths {
        0 => Err(Status::invalid_argument("the list of subscriptions is empty")),
        1..=SESSION_SUBSCRIPTIONS_MAX => Ok(()),
        _ => Err(Status::resource_exhausted(format!(
            "a request has at most {SESSION_SUBSCRIPTIONS_MAX} paths: use wildcards"
        ))),
    }
}

fn parse_style(
    schema: &Schema,
    encoding: i32,
    models: &[ModelData],
    extensions: &[Extension],
) -> Result<Style, Status> {
    let encoding = match Encoding::try_from(encoding) {
        Ok(Encoding::Bytes) | Err(_) => {
            let message = "unsupported encoding: use JSON, JSON_IETF, PROTO or ASCII";
            return Err(Status::unimplemented(message));
        }
        Ok(encoding) => encoding,
    };

    let mut modules = BTreeSet::new();
    for model in models {
        let Some(module) = schema.module_by_name(&model.name) else {
            return Err(Status::unimplemented(format!("the model {} is not served", model.name)));
        };
        modules.insert(module);
    }

    let mut levels = ALL_LEVELS;
    for extension in extensions.iter().filter_map(|extension| extension.ext.as_ref()) {
        let Ext::Depth(depth) = extension else {
            return Err(Status::unimplemented("the only extension of Get and Subscribe is depth"));
        };
        levels = if depth.level == 0 { ALL_LEVELS } else { depth.level };
    }

    Ok(Style { encoding, modules, levels })
}
