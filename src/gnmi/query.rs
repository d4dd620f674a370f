//! The requests Get (3.3) and Subscribe (3.5).

use super::gnmi_ext::Extension;
use super::gnmi_ext::extension::Ext;
use super::path::ResolvedPath;
use super::proto::get_request::DataType;
use super::proto::subscribe_request::Request;
use super::proto::subscription_list::Mode;
use super::proto::{
    Encoding, GetRequest, ModelData, Path, SubscribeRequest, Subscription, SubscriptionMode,
};
use super::quoted_keys::QuotedKey;
use super::status::{at_path, decoded};
use super::values::Style;
use crate::base::limits::{PUSH_PERIOD_MS_MIN, SESSION_SUBSCRIPTIONS_MAX};
use crate::base::steps::Steps;
use crate::management::read::{DataSource, Read};
use crate::management::request::Datastore;
use crate::push::selection::Selection;
use crate::yang::schema::Schema;
use crate::yang::xpath::{Origins, RetrievalMode};
use std::sync::Arc;
use tonic::{Code, Status};

/// The period at which TARGET_DEFINED asks providers, unless the client has an interval.
const TARGET_DEFINED_MS: u64 = 10_000;

/// One path of a request.
pub(crate) struct Query {
    pub(crate) selection: Arc<Selection>,
    pub(super) path: ResolvedPath,
    pub(super) style: Style,
    /// Queries with the same selection and format have the same responses.
    pub(crate) format: String,
}

/// The first request of a Subscribe.
pub(crate) struct Subscriptions {
    pub(crate) mode: Mode,
    pub(crate) updates_only: bool,
    pub(crate) all: Vec<(Arc<Query>, Streaming)>,
}

/// The occasions for the updates of one path.
#[derive(Clone, Copy, Default)]
pub(crate) struct Streaming {
    /// If true, only the state that nobody announces is sampled.
    pub(crate) is_on_change: bool,
    pub(crate) period_ms: u64,
    /// True if each sample has the values that have not changed, too.
    pub(crate) repeats: bool,
    pub(crate) heartbeat_ms: Option<u64>,
}

impl Query {
    pub(super) fn new(
        schema: &Schema,
        path: ResolvedPath,
        style: Style,
        kind: DataType,
    ) -> Arc<Self> {
        let source = if kind == DataType::Config {
            DataSource::Configuration(Datastore::Running)
        } else {
            DataSource::Operational(Origins::Hidden)
        };
        let mut selection = Selection::new(
            schema,
            source,
            path.filter(schema),
            &format!("{kind:?}{:?}{:?}", path.patterns, path.tops),
        );
        if let Read::GetData { mode, narrowing, .. } = &mut selection.read {
            match kind {
                DataType::All => {}
                DataType::Config => *mode = RetrievalMode::ReportAll,
                DataType::State | DataType::Operational => narrowing.config = Some(false),
            }
        }
        Arc::new(Self {
            selection: selection.into(),
            format: format!("{:?}{style:?}", (&path.prefix.origin, &path.prefix.target)),
            path,
            style,
        })
    }

    /// Returns its path as the client has written it.
    pub(crate) fn path(&self) -> &str {
        &self.path.text
    }

    /// Returns the keys that may be quoted by mistake.
    pub(crate) fn quoted_keys(&self, schema: &Schema) -> Vec<QuotedKey> {
        let kind = if self.selection.read.has_state() { DataType::All } else { DataType::Config };
        self.path.quoted_keys(schema, kind)
    }

    /// Parses a Get.
    pub(crate) fn of_get(
        schema: &Schema,
        bytes: &[u8],
        steps: &Steps<'_>,
    ) -> Result<Vec<Arc<Self>>, Status> {
        let GetRequest { prefix, mut path, r#type, encoding, use_models, extension } =
            decoded(bytes)?;
        let (style, kind) =
            (style(schema, encoding, &use_models, &extension)?, known("type", r#type)?);
        path.extend(path.is_empty().then(Path::default));
        check_count(path.len())?;
        path.iter()
            .map(|it| {
                Ok(Self::new(
                    schema,
                    ResolvedPath::new(schema, prefix.as_ref(), Some(it), steps)?,
                    style.clone(),
                    kind,
                ))
            })
            .collect()
    }

    /// Returns the status for a Get that finds no data.
    pub(crate) fn not_found(&self, is_incomplete: bool) -> Status {
        let (code, reason) = match is_incomplete {
            true => (Code::Unavailable, "its provider has failed, see `quorate applications`"),
            false => (Code::NotFound, "there are no such data"),
        };
        Status::new(code, at_path(&self.path.text, reason))
    }
}

impl Subscriptions {
    /// Parses the first request.
    pub(crate) fn parse(schema: &Schema, bytes: &[u8], steps: &Steps<'_>) -> Result<Self, Status> {
        let SubscribeRequest { request: Some(Request::Subscribe(list)), extension } =
            decoded(bytes)?
        else {
            return Err(Status::invalid_argument("the first request must have the subscriptions"));
        };
        let (style, mode) = (
            style(schema, list.encoding, &list.use_models, &extension)?,
            known("mode", list.mode)?,
        );
        check_count(list.subscription.len())?;
        let one = |it: &Subscription| {
            let path = ResolvedPath::new(schema, list.prefix.as_ref(), it.path.as_ref(), steps)?;
            let streaming =
                if mode == Mode::Stream { Streaming::of(it)? } else { Streaming::default() };
            Ok((Query::new(schema, path, style.clone(), DataType::All), streaming))
        };
        Ok(Self {
            mode,
            updates_only: list.updates_only,
            all: list.subscription.iter().map(one).collect::<Result<_, Status>>()?,
        })
    }

    /// Checks a later request.
    pub(crate) fn check_poll(&self, bytes: &[u8]) -> Result<(), Status> {
        match decoded::<SubscribeRequest>(bytes)?.request {
            Some(Request::Poll(_)) if self.mode == Mode::Poll => Ok(()),
            _ => Err(Status::invalid_argument(
                "only polls can follow the subscriptions, and only in the mode POLL",
            )),
        }
    }
}

impl Streaming {
    fn of(wish: &Subscription) -> Result<Self, Status> {
        let (mode, [least, usual]) = (known("mode", wish.mode)?, PUSH_PERIOD_MS_MIN);
        let interval = |name, nanoseconds: u64| match nanoseconds / 1_000_000 {
            _ if nanoseconds == 0 => Ok(None),
            ms if ms < least => Err(Status::invalid_argument(format!(
                "{name} is in nanoseconds, and at least {least} ms"
            ))),
            ms => Ok(Some(ms)),
        };
        let period_ms = match (mode, interval("sample_interval", wish.sample_interval)) {
            (SubscriptionMode::Sample, stated) => stated?.unwrap_or(usual),
            (_, Ok(Some(ms))) => ms.max(usual),
            (SubscriptionMode::OnChange, _) => usual,
            (SubscriptionMode::TargetDefined, _) => TARGET_DEFINED_MS,
        };
        let is_on_change = mode != SubscriptionMode::Sample;
        Ok(Self {
            is_on_change,
            period_ms,
            repeats: !is_on_change && !wish.suppress_redundant,
            heartbeat_ms: interval("heartbeat_interval", wish.heartbeat_interval)?,
        })
    }
}

fn known<T: TryFrom<i32>>(name: &str, number: i32) -> Result<T, Status> {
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

fn style(
    schema: &Schema,
    encoding: i32,
    models: &[ModelData],
    extensions: &[Extension],
) -> Result<Style, Status> {
    let encoding = Encoding::try_from(encoding).ok().filter(|it| *it != Encoding::Bytes);
    let encoding = encoding.ok_or_else(|| {
        Status::unimplemented("unsupported encoding: use JSON, JSON_IETF, PROTO or ASCII")
    })?;
    let module = |it: &ModelData| {
        schema
            .module_by_name(&it.name)
            .ok_or_else(|| Status::unimplemented(format!("the model {} is not served", it.name)))
    };
    let mut style = Style {
        encoding,
        modules: models.iter().map(module).collect::<Result<_, _>>()?,
        levels: u32::MAX,
    };
    for extension in extensions.iter().filter_map(|it| it.ext.as_ref()) {
        match extension {
            Ext::Depth(depth) => {
                style.levels = if depth.level == 0 { u32::MAX } else { depth.level }
            }
            _ => {
                return Err(Status::unimplemented(
                    "the only extension of Get and Subscribe is depth",
                ));
            }
        }
    }
    Ok(style)
}
