//! The request `attach`, with which an application says what it takes part in.

use super::message::{invalid, parameters, printable};
use crate::base::limits::{
    APPLICATION_DEADLINE_MS_MAX, APPLICATION_NAME_BYTES_MAX, APPLICATION_PATHS_MAX,
    PARTICIPANT_DEADLINE_MS,
};
use crate::management::error::RequestError;
use crate::yang::path_text::parse_schema_path;
use crate::yang::schema::{NodeId, NodeKind, Schema};
use crate::yang::tree::{ChildRef, Container, Tree};
use crate::yang::xpath::Influences;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;

/// The version of the protocol.
const PROTOCOL: u64 = 1;

/// The part of an application in the changes of running.
///
/// Invariant: there are phases if and only if there are subscriptions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Attach {
    pub(crate) name: String,
    pub(crate) phases: Vec<ChangePhase>,
    pub(crate) subscriptions: Vec<Subscription>,
    pub(crate) priority: i32,
    /// The applications that get each commit before this one.
    pub(crate) after: Vec<String>,
    pub(crate) deadline_ms: u64,
    /// True if the ok of a client waits for the answer to `commit`.
    pub(crate) is_awaited: bool,
    /// True if it handles requests with changes in their order, also if several come at once.
    pub(crate) has_pipeline: bool,
    /// True if the application offers state or operations.
    pub(crate) has_offers: bool,
}

/// A step of a change in which an application can take part.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ChangePhase {
    Validate,
    Prepare,
    Commit,
}

/// A part of the configuration that an application follows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Subscription {
    /// The path as the application wrote it.
    pub(crate) text: String,
    /// The schema nodes from the top. There are none for the whole configuration.
    pub(crate) path: Vec<NodeId>,
    pub(crate) form: ChangeForm,
    /// Empty until `Attach::find_influences` is called.
    pub(super) influences: Influences,
}

/// The form in which an application gets a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ChangeForm {
    /// Each list entry or container that differs, as a whole.
    Entries,
    /// Each node that differs.
    Items,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct AttachParameters {
    protocol: u64,
    application: String,
    #[serde(default)]
    phases: Vec<ChangePhase>,
    #[serde(default)]
    subscriptions: Vec<SubscriptionParameters>,
    #[serde(default)]
    priority: i32,
    #[serde(default)]
    after: Vec<String>,
    deadline_ms: Option<u64>,
    #[serde(default)]
    wait: bool,
    #[serde(default)]
    pipeline: bool,
    #[serde(default)]
    providers: Vec<IgnoredAny>,
    #[serde(default)]
    operations: Vec<IgnoredAny>,
    #[serde(default)]
    states: Vec<IgnoredAny>,
}

#[derive(Deserialize)]
struct SubscriptionParameters {
    path: String,
    form: Option<ChangeForm>,
}

impl ChangePhase {
    /// Returns the method of the request.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Validate => "validate",
            Self::Prepare => "prepare",
            Self::Commit => "commit",
        }
    }
}

impl Attach {
    /// Parses the parameters. Subscriptions without phases have the phase `commit`.
    ///
    /// # Errors
    /// A parameter is wrong, or a path does not exist. The message names it.
    pub(crate) fn parse(schema: &Schema, params: &str) -> Result<Self, RequestError> {
        let given: AttachParameters = parameters(params)?;
        let offers = given.providers.len() + given.operations.len() + given.states.len();
        let deadline_ms = given.deadline_ms.unwrap_or(PARTICIPANT_DEADLINE_MS);
        let mut phases = given.phases;
        if phases.is_empty() && !given.subscriptions.is_empty() {
            phases.push(ChangePhase::Commit);
        }
        given
            .after
            .iter()
            .chain([&given.application])
            .try_for_each(|name| check_name(name))
            .map_err(invalid)?;
        let fault = if given.protocol < PROTOCOL {
            format!("protocol must be at least {PROTOCOL}")
        } else if offers + given.subscriptions.len() > APPLICATION_PATHS_MAX {
            format!("an application can have at most {APPLICATION_PATHS_MAX} paths")
        } else if !(1..=APPLICATION_DEADLINE_MS_MAX).contains(&deadline_ms) {
            format!("deadline-ms must be from 1 to {APPLICATION_DEADLINE_MS_MAX}")
        } else if !phases.is_empty() && given.subscriptions.is_empty() {
            "phases need a subscription: the path / stands for everything".to_owned()
        } else if given.wait && !phases.contains(&ChangePhase::Commit) {
            "wait needs the phase commit".to_owned()
        } else if !given.after.is_empty() && !phases.contains(&ChangePhase::Commit) {
            "after needs the phase commit".to_owned()
        } else if given.after.len() > APPLICATION_PATHS_MAX {
            format!("after can have at most {APPLICATION_PATHS_MAX} names")
        } else {
            let subscriptions = given.subscriptions.into_iter();
            return Ok(Self {
                name: given.application,
                phases,
                subscriptions: subscriptions
                    .map(|it| Subscription::of(schema, it).map_err(invalid))
                    .collect::<Result<_, _>>()?,
                priority: given.priority,
                after: given.after,
                deadline_ms,
                is_awaited: given.wait,
                has_pipeline: given.pipeline,
                has_offers: offers > 0,
            });
        };
        Err(invalid(fault))
    }

    /// Returns whether the application does more than a user does.
    pub(crate) fn takes_part(&self) -> bool {
        self.has_offers || !self.subscriptions.is_empty()
    }

    /// Finds the data that decide about the defaults in its subscriptions. That takes time with large
    /// models, so it is done only for an application that is admitted.
    pub(crate) fn find_influences(&mut self, schema: &Schema) {
        for Subscription { path, influences, .. } in &mut self.subscriptions {
            *influences = Influences::of(schema, path);
        }
    }

    /// Returns the paths whose changes concern the application. An empty one is the whole configuration.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &Vec<NodeId>> {
        let influences = self.subscriptions.iter().flat_map(|it| it.influences.outside());
        self.subscriptions.iter().map(|it| &it.path).chain(influences)
    }

    /// Returns whether the application has this phase.
    pub(crate) fn has(&self, phase: ChangePhase) -> bool {
        self.phases.contains(&phase)
    }
}

/// Checks the name of an application.
///
/// # Errors
/// The text says which names are allowed.
pub(crate) fn check_name(name: &str) -> Result<(), String> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if (1..=APPLICATION_NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_allowed) {
        return Ok(());
    }
    Err(format!(
        "the name of an application must have 1 to {APPLICATION_NAME_BYTES_MAX} letters, digits, \
         `.`, `_` or `-`"
    ))
}

/// Returns the schema nodes of a path into the configuration.
///
/// # Errors
/// The text says why the path names no such node.
pub(crate) fn configuration_path(schema: &Schema, text: &str) -> Result<Vec<NodeId>, String> {
    let path = if text == "/" { Some(Vec::new()) } else { parse_schema_path(schema, text) };
    let text = printable(text);
    match path {
        Some(path) if path.iter().all(|node| schema.node(*node).config) => Ok(path),
        Some(_) => Err(format!("{text} is state data, not configuration")),
        None if text.contains('[') => Err(format!("{text} must be a path without keys")),
        None => Err(format!("{text} is not a data node of the models")),
    }
}

/// Returns the result of a successful `attach`.
pub(crate) fn welcome(schema: &Schema, node: &str) -> String {
    let implemented = schema.modules.iter().filter(|module| module.implemented);
    let modules: Vec<_> =
        implemented.map(|it| json!({ "name": it.name, "revision": it.revision })).collect();
    let agent = env!("CARGO_PKG_VERSION");
    json!({ "protocol": PROTOCOL, "agent": agent, "node": node, "modules": modules }).to_string()
}

impl Subscription {
    fn of(schema: &Schema, given: SubscriptionParameters) -> Result<Self, String> {
        let path = configuration_path(schema, &given.path)?;
        let is_list = path.last().is_some_and(|node| schema.node(*node).list().is_some());
        let is_container =
            |node: &NodeId| matches!(schema.node(*node).kind, NodeKind::Container { .. });
        let form = match given.form {
            Some(ChangeForm::Entries) if !is_list && !path.last().is_some_and(is_container) => {
                return Err(format!(
                    "{} is not a list or container, so its form must be items",
                    given.path
                ));
            }
            Some(form) => form,
            None if is_list => ChangeForm::Entries,
            None => ChangeForm::Items,
        };
        Ok(Self { text: given.path, path, form, influences: Influences::default() })
    }
}

/// Returns false if a change certainly changes nothing at or below a schema path. It compares only
/// pointers, and does not look into lists, so its time does not depend on the change.
pub(crate) fn may_touch(path: &[NodeId], before: &Tree, after: &Tree) -> bool {
    let mut sides: (&Container, &Container) = (&before.root, &after.root);
    for node in path {
        sides = match (sides.0.get(*node), sides.1.get(*node)) {
            (None, None) => return false,
            (Some(ChildRef::Container(old)), Some(ChildRef::Container(new))) => (old, new),
            (Some(ChildRef::List(old)), Some(ChildRef::List(new))) => return !old.known_equal(new),
            (Some(ChildRef::Leaf(old)), Some(ChildRef::Leaf(new))) => return old != new,
            (Some(ChildRef::LeafList(old)), Some(ChildRef::LeafList(new))) => {
                return !old.known_equal(new);
            }
            _ => return true,
        };
    }
    !sides.0.known_equal(sides.1)
}
