//! The request `attach`, with which an application says what it takes part in.

use super::changes::losses::LossReport;
use super::message::{invalid, parameters, printable};
use super::upgrade::trial::Trial;
use crate::limits::{
    APPLICATION_DEADLINE_MS_MAX, APPLICATION_MERGE_MS_MAX, APPLICATION_NAME_BYTES_MAX,
    APPLICATION_PATHS_MAX, REPORTED_PATHS_BYTES_MAX,
};
use quorate_model::base::cluster::validators::ValidatorOptions;
use quorate_model::base::limits::PARTICIPANT_DEADLINE_MS;
use quorate_model::request::error::RequestError;
use quorate_model::request::keyed_path::{KeyedPath, PathKeys, is_data};
use quorate_model::yang::schema::{NodeId, NodeKind, OrderedBy, Schema};
use quorate_model::yang::tree::Key;
use quorate_model::yang::tree::{ChildRef, Tree};
use quorate_model::yang::xpath::Influences;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// The oldest version of the protocol.
const PROTOCOL: u64 = 1;
/// From this version on, the deletions of all subscriptions come before the other changes.
const DELETIONS_FIRST: u64 = 2;
/// From this version on, a failed entry comes again only with a repair, or with a change of that entry.
const FAILURES_WAIT: u64 = 3;

/// The part of an application in the changes of running.
///
/// Invariant: there are phases if and only if there are subscriptions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Attach {
    pub(crate) name: String,
    /// The version of the protocol that both sides know.
    pub(crate) protocol: u64,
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
    /// True if it gets no `prepare` before its last one has ended.
    pub(crate) is_serial: bool,
    /// True if changes go on without it while it is away.
    is_advisory: bool,
    /// The pause after each `commit`, in which revisions are merged. With 0, each revision comes alone.
    pub(crate) merge_ms: u64,
    /// Whether it wants periodic repairs, if it has said so.
    pub(crate) wants_retries: Option<bool>,
    pub(crate) leftovers: Leftovers,
    /// The name of its memory of the applied entries, if it has one.
    pub(crate) instance: Option<String>,
    /// The entries that its hardware has lost while it was not connected.
    pub(crate) lost: Option<LossReport>,
    /// True if the application offers state or operations, or follows subscribers.
    pub(crate) has_offers: bool,
    pub(crate) checks_logins: bool,
    /// The paths and streams whose notifications it gets.
    pub(crate) notifications: Vec<String>,
    /// The paths and streams about whose subscribers it is told.
    pub(crate) subscribers: Vec<String>,
    /// True if it gets hooks only while its member is active.
    pub(crate) is_active_only: bool,
    /// Set if its subscriptions are nodes of the offered models.
    pub(crate) trial: Option<Trial>,
}

/// The way in which a device loses the nodes that were deleted while its application was away.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Leftovers {
    /// The application has not said. The agent sends each deletion once, and an alarm names those that fail.
    #[default]
    #[serde(skip)]
    Try,
    /// It does not, so an alarm names them.
    Report,
    /// The agent sends these deletions with a full sync.
    Send,
    /// The application removes all that a full sync does not contain.
    Sweep,
    /// The device is empty whenever the process starts.
    None,
}

/// A step of a change in which an application can take part.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ChangePhase {
    Amend,
    Validate,
    Prepare,
    Commit,
}

/// A part of the configuration that an application follows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Subscription {
    /// The path as the application wrote it.
    pub(crate) text: String,
    /// Its index in the application's list, if `without_later_paths` has shortened that list.
    pub(super) index: Option<usize>,
    /// The schema nodes from the top. There are none for the whole configuration.
    pub(crate) path: Vec<NodeId>,
    pub(super) keys: PathKeys,
    /// The entries that the keys name, by their lists, if no other entry can influence them.
    entries: BTreeMap<NodeId, Key>,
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
    phases: Vec<GivenPhase>,
    #[serde(default)]
    subscriptions: Vec<SubscriptionParameters>,
    #[serde(default)]
    priority: i32,
    #[serde(default)]
    after: Vec<String>,
    deadline_ms: Option<u64>,
    wait: Option<bool>,
    #[serde(default)]
    pipeline: bool,
    #[serde(default)]
    serial: bool,
    #[serde(default)]
    advisory: bool,
    #[serde(default)]
    merge_ms: u64,
    retry: Option<bool>,
    #[serde(default)]
    leftovers: Leftovers,
    instance: Option<String>,
    lost: Option<LossReport>,
    #[serde(default)]
    providers: Vec<IgnoredAny>,
    #[serde(default)]
    operations: Vec<IgnoredAny>,
    #[serde(default)]
    states: Vec<IgnoredAny>,
    #[serde(default, rename = "replicated-states")]
    replicated_states: Vec<IgnoredAny>,
    #[serde(default)]
    logins: bool,
    #[serde(default)]
    notifications: Vec<String>,
    #[serde(default)]
    subscribers: Vec<String>,
}

/// An element of `phases`. An active-only application also says here what it is.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum GivenPhase {
    Amend,
    Validate,
    Prepare,
    Commit,
    ActiveOnly,
}

#[derive(Deserialize)]
struct SubscriptionParameters {
    path: String,
    form: Option<ChangeForm>,
    index: Option<usize>,
}

impl GivenPhase {
    fn change_phase(self) -> Option<ChangePhase> {
        match self {
            Self::Amend => Some(ChangePhase::Amend),
            Self::Validate => Some(ChangePhase::Validate),
            Self::Prepare => Some(ChangePhase::Prepare),
            Self::Commit => Some(ChangePhase::Commit),
            Self::ActiveOnly => None,
        }
    }
}

impl ChangePhase {
    /// Returns the method of the request.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Amend => "amend",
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
        let states = given.states.len() + given.replicated_states.len();
        let offers =
            given.providers.len() + given.operations.len() + given.subscribers.len() + states;
        let deadline_ms = given.deadline_ms.unwrap_or(PARTICIPANT_DEADLINE_MS);
        let is_active_only = given.phases.contains(&GivenPhase::ActiveOnly);
        let mut phases = Vec::from_iter(given.phases.iter().filter_map(|it| it.change_phase()));
        if phases.is_empty() && !given.subscriptions.is_empty() {
            phases.push(ChangePhase::Commit);
        }
        for name in given.after.iter().chain([&given.application]) {
            check_name(name).map_err(invalid)?;
        }

        let commits = phases.contains(&ChangePhase::Commit);
        let is_awaited = given.wait.unwrap_or(commits && given.merge_ms == 0);
        let error = if given.protocol < PROTOCOL {
            format!("protocol must be at least {PROTOCOL}")
        } else if offers + given.subscriptions.len() + given.notifications.len()
            > APPLICATION_PATHS_MAX
        {
            format!("an application can have at most {APPLICATION_PATHS_MAX} paths")
        } else if !(1..=APPLICATION_DEADLINE_MS_MAX).contains(&deadline_ms) {
            format!("deadline-ms must be from 1 to {APPLICATION_DEADLINE_MS_MAX}")
        } else if !phases.is_empty() && given.subscriptions.is_empty() {
            "phases need a subscription: the path / stands for everything".to_owned()
        } else if is_awaited && !commits {
            "wait needs the phase commit".to_owned()
        } else if !given.after.is_empty() && !commits {
            "after needs the phase commit".to_owned()
        } else if is_active_only && (given.leftovers != Leftovers::Sweep || !commits) {
            "an active-only application needs the phase commit, and a sweep".to_owned()
        } else if given.merge_ms > APPLICATION_MERGE_MS_MAX {
            format!("merge-ms must be at most {APPLICATION_MERGE_MS_MAX}")
        } else if given.merge_ms > 0 && (is_awaited || phases != [ChangePhase::Commit]) {
            "merge-ms is for an application with only the phase commit, and without wait".to_owned()
        } else if given.after.len() > APPLICATION_PATHS_MAX {
            format!("after can have at most {APPLICATION_PATHS_MAX} names")
        } else {
            let subscriptions = given.subscriptions.into_iter();
            return Ok(Self {
                name: given.application,
                protocol: given.protocol.min(FAILURES_WAIT),
                phases,
                subscriptions: subscriptions
                    .map(|it| Subscription::parse(schema, it).map_err(invalid))
                    .collect::<Result<_, _>>()?,
                priority: given.priority,
                after: given.after,
                deadline_ms,
                is_awaited,
                has_pipeline: given.pipeline,
                is_serial: given.serial,
                is_advisory: given.advisory,
                merge_ms: given.merge_ms,
                wants_retries: given.retry,
                leftovers: given.leftovers,
                instance: given.instance.as_deref().map(printable),
                lost: given.lost,
                has_offers: offers > 0,
                checks_logins: given.logins,
                notifications: given.notifications,
                subscribers: given.subscribers,
                is_active_only,
                trial: None,
            });
        };
        Err(invalid(error))
    }

    /// Returns whether the application does more than a user does.
    pub(crate) fn takes_part(&self) -> bool {
        self.has_offers || self.checks_logins || !self.subscriptions.is_empty()
    }

    /// Finds the data that decide about the defaults in its subscriptions. That takes time with large
    /// models, so it is done only for an application that is admitted.
    pub(crate) fn find_influences(&mut self, schema: &Schema) {
        for Subscription { path, influences, keys, entries, .. } in &mut self.subscriptions {
            *influences = Influences::for_path(schema, path);
            let lists = path.iter().filter(|list| !influences.cross_entries_of(**list));
            *entries = lists.filter_map(|list| Some((*list, keys.entry(schema, *list)?))).collect();
        }
    }

    /// Returns false if a change certainly does not concern the application.
    pub(crate) fn may_be_concerned(&self, before: &Tree, after: &Tree) -> bool {
        self.subscriptions.iter().any(|it| {
            may_touch(&it.path, &it.entries, before, after)
                || it
                    .influences
                    .outside()
                    .iter()
                    .any(|path| may_touch(path, &BTreeMap::new(), before, after))
        })
    }

    /// Returns whether it follows only some entries of a list.
    pub(crate) fn has_keys(&self) -> bool {
        self.subscriptions.iter().any(|it| !it.keys.0.is_empty())
    }

    /// Returns the paths whose changes concern the application. An empty one is the whole configuration.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &Vec<NodeId>> {
        let influences = self.subscriptions.iter().flat_map(|it| it.influences.outside());
        self.subscriptions.iter().map(|it| &it.path).chain(influences)
    }

    /// Returns whether the deletions of all subscriptions come first, the last subscription's foremost.
    pub(crate) fn deletes_backwards(&self) -> bool {
        self.protocol >= DELETIONS_FIRST
    }

    /// Returns whether its failed entries wait for a repair, so that other commits do not repeat them.
    pub(super) fn lets_failures_wait(&self) -> bool {
        self.protocol >= FAILURES_WAIT
    }

    /// Returns the same registration with the newest version of the protocol.
    pub(super) fn with_newest_protocol(self) -> Self {
        Self { protocol: FAILURES_WAIT, ..self }
    }

    /// Returns whether the application is asked about changes.
    pub(crate) fn is_validator(&self) -> bool {
        self.phases.iter().any(|phase| *phase != ChangePhase::Commit)
    }

    /// Returns the options with which it blocks changes while it is away, if it does.
    pub(crate) fn validator_options(&self) -> Option<ValidatorOptions> {
        let served = self.trial.as_ref().map_or(&[][..], |trial| &trial.checked);
        if self.is_advisory || !self.is_validator() && served.is_empty() {
            return None;
        }

        // On trial, its own paths count from the switch of models on.
        let own = self.subscriptions.iter().map(|subscription| &subscription.text);
        let mut paths = BTreeSet::from_iter(own.chain(served).cloned());
        if paths.iter().map(String::len).sum::<usize>() > REPORTED_PATHS_BYTES_MAX {
            paths = ["/".to_owned()].into();
        }

        let (paths, amends) = (paths.into_iter().collect(), self.has(ChangePhase::Amend));
        Some(ValidatorOptions { paths, deadline_ms: self.deadline_ms, amends })
    }

    /// Returns the parameters that a node remembers across a restart.
    pub(crate) fn remembered(&self) -> serde_json::Value {
        let subscription = |it: &Subscription| {
            let form = if it.form == ChangeForm::Items { "items" } else { "entries" };
            json!({ "path": it.text, "form": form })
        };
        let phases = self.phases.iter().map(|phase| phase.name());
        let mut params = json!({
            "protocol": self.protocol,
            "application": self.name,
            "phases": Vec::from_iter(phases.chain(self.is_active_only.then_some("active-only"))),
            "subscriptions": Vec::from_iter(self.subscriptions.iter().map(subscription)),
            "deadline-ms": self.deadline_ms,
            "wait": self.is_awaited,
        });

        if let Some(members) = params.as_object_mut() {
            let leftovers = (self.leftovers != Leftovers::Try).then(|| json!(self.leftovers));
            members.extend(leftovers.map(|it| ("leftovers".to_owned(), it)));
            members.extend(self.wants_retries.map(|it| ("retry".to_owned(), it.into())));
        }
        params
    }

    /// Parses what `remembered` has returned, without the subscriptions that these models lack.
    /// Returns `None` if none is left.
    pub(crate) fn from_remembered(schema: &Schema, mut params: serde_json::Value) -> Option<Self> {
        let fits = |it: &serde_json::Value| {
            SubscriptionParameters::deserialize(it)
                .is_ok_and(|it| Subscription::parse(schema, it).is_ok())
        };
        params.get_mut("subscriptions")?.as_array_mut()?.retain(fits);
        Self::parse(schema, &params.to_string()).ok()
    }

    /// Returns whether the application has this phase.
    pub(crate) fn has(&self, phase: ChangePhase) -> bool {
        self.phases.contains(&phase)
    }
}

/// Returns the parameter `application`.
///
/// # Errors
/// It is missing, or no valid name.
pub(crate) fn name_in(params: &str) -> Result<String, RequestError> {
    #[derive(Deserialize)]
    struct NameParameters {
        application: String,
    }
    let NameParameters { application } = parameters(params)?;
    check_name(&application).map_err(invalid)?;
    Ok(application)
}

/// Returns whether the parameters have a subscription, even one that the models lack.
pub(crate) fn has_subscriptions(params: &str) -> bool {
    #[derive(Deserialize)]
    struct SubscriptionList {
        subscriptions: Vec<IgnoredAny>,
    }
    parameters(params).is_ok_and(|it: SubscriptionList| !it.subscriptions.is_empty())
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
    let (path, keys) = keyed_configuration(schema, text)?;
    keys.0
        .is_empty()
        .then_some(path)
        .ok_or_else(|| format!("{} must be a path without keys", printable(text)))
}

pub(super) fn keyed_configuration(
    schema: &Schema,
    text: &str,
) -> Result<(Vec<NodeId>, PathKeys), String> {
    let path = KeyedPath::parse(schema, text).map_err(|why| printable(&why))?;
    match path.filter(|it| is_data(schema, it.node)) {
        Some(path) if schema.node(path.node).config => {
            Ok((schema.path_to(Some(path.node)), path.keys))
        }
        Some(_) => Err(format!("{} is state data, not configuration", printable(text))),
        None if text == "/" => Ok(Default::default()),
        None => Err(format!("{} is not a data node of the models", printable(text))),
    }
}

/// Returns the result of the request `has-node`.
///
/// # Errors
/// The parameters have no path.
pub(crate) fn has_node(schema: &Schema, params: &str) -> Result<String, RequestError> {
    #[derive(Deserialize)]
    struct NodeParameters {
        path: String,
    }
    let NodeParameters { path } = parameters(params)?;
    let exists = KeyedPath::parse(schema, &path).is_ok_and(|found| found.is_some());
    Ok(json!({ "exists": exists }).to_string())
}

/// Returns the result of a successful `attach`.
pub(crate) fn welcome(schema: &Schema, node: &str, protocol: u64) -> String {
    let implemented = schema.modules.iter().filter(|module| module.implemented);
    let modules: Vec<_> = implemented
        .map(|it| json!({ "name": it.name, "revision": it.revision, "features": Vec::from_iter(schema.announced_features(it)) }))
        .collect();
    let agent = env!("CARGO_PKG_VERSION");
    json!({ "protocol": protocol, "agent": agent, "node": node, "modules": modules }).to_string()
}

impl Subscription {
    fn parse(schema: &Schema, given: SubscriptionParameters) -> Result<Self, String> {
        let (path, keys) = keyed_configuration(schema, &given.path)?;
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
        Ok(Self {
            text: given.path,
            index: given.index,
            path,
            keys,
            entries: BTreeMap::new(),
            form,
            influences: Influences::default(),
        })
    }
}

/// Returns false if a change certainly changes nothing at or below a schema path. It compares only
/// pointers, and looks only into these `entries` of lists, so its time does not depend on the change.
pub(super) fn may_touch(
    path: &[NodeId],
    entries: &BTreeMap<NodeId, Key>,
    before: &Tree,
    after: &Tree,
) -> bool {
    let mut before_after = [Some(before.root.as_ref()), Some(after.root.as_ref())];
    for node in path {
        let children = before_after.map(|side| side?.get(*node));
        let [old, new] = before_after.map(|side| side?.list(*node));
        // A moved entry is the same as before, so only the list shows the change.
        let key = entries
            .get(node)
            .filter(|_| old.or(new).is_some_and(|it| it.order() != OrderedBy::User));
        before_after = match (children, key) {
            ([None, None], _) => {
                return before_after[0].is_some() != before_after[1].is_some()
                    && !entries.contains_key(node);
            }
            (_, Some(key)) => [old, new].map(|list| list?.get(key)),
            ([Some(ChildRef::List(old)), Some(ChildRef::List(new))], _) => {
                return !old.known_equal(new);
            }
            ([Some(ChildRef::Leaf(old)), Some(ChildRef::Leaf(new))], _) => return old != new,
            ([Some(ChildRef::LeafList(old)), Some(ChildRef::LeafList(new))], _) => {
                return !old.known_equal(new);
            }
            ([None | Some(ChildRef::Container(_)), None | Some(ChildRef::Container(_))], _) => {
                before_after.map(|side| side?.container(*node))
            }
            _ => return true,
        };
    }
    match before_after {
        [Some(old), Some(new)] => !old.known_equal(new),
        [old, new] => old.or(new).is_some(),
    }
}
