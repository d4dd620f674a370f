//! The applications of all members that lack the change of a client, and the commands for them.

use super::active_only::AwaitedActiveOnly;
use super::members::{ApplicationsQuery, ApplicationsReply};
use crate::app_host::delivery::receipts::{Laggard, Receipt, WaitLimit};
use crate::app_protocol::message::{invalid, printable};
use crate::limits::{CONFIRMED_REVISIONS_MAX, OUTCOME_REPORT_MS, OUTCOME_WATCH_MS, RETRY_WAIT_MS};
use crate::runtime::tasks::spawn;
use crate::service::SessionService;
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::ids::Revision;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::state::view::ClusterView;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// The applications that have not applied a change, although the ok has waited for them.
///
/// Invariant: there is at least one.
#[derive(Debug, Clone)]
pub(crate) struct Unapplied {
    /// Each with its member. Those of the client's member come first.
    laggards: Vec<(String, Laggard)>,
    /// The member of the client, if there are others.
    own_member: Option<String>,
}

/// The effect of a request on running.
pub(in crate::service) enum ChangeEffect {
    /// It has made a revision. The receipts are those of this member.
    Revision(Option<Revision>, Vec<Receipt>),
    /// The view of this member had the change already. It may still have made this revision.
    Repetition(Option<Revision>),
    /// It has only confirmed a commit.
    Confirmation,
}

/// The applications that a request waits for, and for how long.
pub(in crate::service) struct Wait {
    pub(in crate::service) is_for_all_members: bool,
    pub(in crate::service) limit: WaitLimit,
}

/// The applications of another member that a query concerns.
#[derive(Default)]
struct QueriedMember {
    awaited: Vec<String>,
    wait_ms: u64,
}

impl Unapplied {
    /// Returns the names of the applications, separated by spaces.
    pub(crate) fn applications(&self) -> String {
        once_each(self.laggards.iter().map(|(_, it)| &*it.application))
    }

    /// Returns the members of these applications, if the node is part of a cluster.
    pub(crate) fn members(&self) -> Option<String> {
        self.own_member
            .as_ref()
            .map(|_| once_each(self.laggards.iter().map(|(member, _)| &**member)))
    }

    /// Returns the applications with their members, for people.
    pub(crate) fn locations(&self) -> String {
        if self.own_member.is_none() {
            return self.applications();
        }
        let locations =
            self.laggards.iter().map(|(member, it)| format!("{} on {member}", it.application));
        locations.collect::<Vec<_>>().join(", ")
    }

    /// Returns their own words, if they have given any.
    pub(crate) fn reason(&self) -> Option<String> {
        let is_other = |member: &String| self.own_member.as_ref().is_some_and(|own| own != member);
        let names_members = self.laggards.iter().any(|(member, _)| is_other(member));

        let reason = |(member, it): &(String, Laggard)| match names_members {
            true => Some(format!("{member}: {}", it.reason.as_ref()?)),
            false => it.reason.clone(),
        };
        let reasons: Vec<String> = self.laggards.iter().filter_map(reason).collect();
        (!reasons.is_empty()).then(|| printable(&reasons.join("; ")))
    }

    /// Returns all of that in one phrase.
    pub(crate) fn summary(&self) -> String {
        let reason = match &*self.laggards {
            [(_, only)] => only.reason.as_deref().map(printable),
            _ => self.reason(),
        };
        let reason = reason.map(|reason| format!(": {reason}")).unwrap_or_default();
        format!("not applied by {}{reason}", self.locations())
    }

    /// Returns the header fields of RESTCONF and gNMI.
    #[cfg(feature = "http")]
    pub(crate) fn header_fields(&self) -> impl Iterator<Item = (&'static str, String)> + use<> {
        let fields = [
            ("quorate-unapplied", Some(self.applications())),
            ("quorate-unapplied-member", self.members()),
            ("quorate-unapplied-reason", self.reason()),
        ];
        fields.into_iter().filter_map(|(name, value)| Some((name, value?)))
    }

    pub(crate) fn includes(&self, member: &str) -> bool {
        self.laggards.iter().any(|(other, _)| other == member)
    }

    /// Removes the reasons, because they can contain any data that an application has seen.
    pub(in crate::service) fn conceal_reasons(&mut self) {
        self.laggards.iter_mut().for_each(|(_, it)| it.reason = None);
    }

    /// Returns the error of `retry-application`.
    pub(in crate::service) fn into_error(self) -> RequestError {
        let message = format!("the configuration is still {}", self.summary());
        RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message)
    }
}

fn once_each<'a>(names: impl Iterator<Item = &'a str>) -> String {
    let mut seen = BTreeSet::new();
    names.filter(|name| seen.insert(*name)).collect::<Vec<_>>().join(" ")
}

impl SessionService {
    /// Returns whether an application of any member can matter for the reply to a change.
    pub(in crate::service) fn has_applications(&self) -> bool {
        self.applications.has_any() || self.agent.view().has_member_applications
    }

    /// Waits until the applications have applied a change, each up to its deadline. Returns those that
    /// have not. A repetition gives those that have failed another try.
    pub(in crate::service) async fn await_applications(
        &self,
        effect: ChangeEffect,
        wait: &Wait,
    ) -> Option<Unapplied> {
        match effect {
            ChangeEffect::Revision(revision, receipts) => {
                let own = self.applications.await_receipts(receipts, &wait.limit);
                self.gather(revision.map(ApplicationsQuery::Outcome), wait, own).await
            }
            ChangeEffect::Repetition(made) => self.repeat(made, wait).await,
            ChangeEffect::Confirmation
                if self.may_wait() && self.has_applied_confirmed(wait).await =>
            {
                None
            }
            ChangeEffect::Confirmation => self.repeat(None, wait).await,
        }
    }

    async fn repeat(&self, made: Option<Revision>, wait: &Wait) -> Option<Unapplied> {
        let own = self.applications.repeat(&wait.limit);
        self.gather(Some(ApplicationsQuery::Repetition(made)), wait, own).await
    }

    /// Returns false if no ok waits for an application of any member.
    fn may_wait(&self) -> bool {
        self.applications.has_awaited() || self.agent.view().has_member_applications
    }

    /// Returns whether each change of the last confirmed commit is known to be applied.
    async fn has_applied_confirmed(&self, wait: &Wait) -> bool {
        let cluster = self.cluster();
        let starts = cluster.history.iter().filter(|it| it.confirmed == Some("started"));
        let Some(first) = starts.map(|it| it.revision).max() else { return false };
        if cluster.revision.saturating_sub(first) >= CONFIRMED_REVISIONS_MAX {
            return false;
        }

        for revision in (first..=cluster.revision).map(Revision) {
            let (query, own) = (
                ApplicationsQuery::Outcome(revision),
                self.await_revision_within(revision, &wait.limit),
            );
            if self.gather(Some(query), wait, own).await.is_some() {
                return false;
            }
        }
        true
    }

    /// Asks the other members while this one finds its `own` laggards.
    async fn gather(
        &self,
        query: Option<ApplicationsQuery>,
        wait: &Wait,
        own: impl Future<Output = Vec<Laggard>>,
    ) -> Option<Unapplied> {
        let Some(query) = query.filter(|_| wait.is_for_all_members) else {
            return self.unapplied(own.await, Vec::new());
        };

        let began = Instant::now();
        let mut active_only = self.awaited_active_only();
        if !active_only.is_empty() && self.cluster().policy == Policy::Majority {
            active_only.clear();
        }

        let mut others = JoinSet::new();
        for (member, queried) in self.members_to_query(&query, &active_only) {
            others.spawn(self.clone().laggards_of(
                member,
                queried,
                query.clone(),
                wait.limit.clone(),
            ));
        }
        let (mut own, mut others) = (own.await, others.join_all().await);
        if active_only.is_empty() {
            return self.unapplied(own, others);
        }

        // Only the answer of the active member counts for these.
        for laggards in others.iter_mut().map(|(_, it)| it).chain([&mut own]) {
            laggards.retain(|it| !active_only.contains_key(&it.application));
        }
        others.push(
            Box::pin(self.laggards_of_active(&query, &active_only, began, &wait.limit)).await,
        );
        self.unapplied(own, others)
    }

    /// Returns the members that have an application with `wait`, or one that a repetition repairs. With
    /// the policy `majority`, an ok waits for no other member.
    fn members_to_query(
        &self,
        query: &ApplicationsQuery,
        active_only: &AwaitedActiveOnly,
    ) -> BTreeMap<String, QueriedMember> {
        let mut members: BTreeMap<String, QueriedMember> = BTreeMap::new();
        if !self.agent.view().has_member_applications {
            return members;
        }

        let cluster = self.cluster();
        let all = cluster.member_applications.iter().filter(|(it, _)| !is_down(&cluster, it));
        for (member, it) in all.filter(|(_, it)| !active_only.contains_key(&it.name)) {
            let wait_ms = it.wait_ms.filter(|_| cluster.policy != Policy::Majority);
            if wait_ms.is_some()
                || it.has_failed && matches!(query, ApplicationsQuery::Repetition(_))
            {
                let queried = members.entry(member.clone()).or_default();
                queried.awaited.extend(wait_ms.map(|_| it.name.clone()));
                queried.wait_ms = queried.wait_ms.max(wait_ms.unwrap_or(0));
            }
        }
        members
    }

    async fn laggards_of(
        self,
        member: String,
        queried: QueriedMember,
        query: ApplicationsQuery,
        limit: WaitLimit,
    ) -> (String, Vec<Laggard>) {
        let wait_max = Duration::from_millis(queried.wait_ms.saturating_add(OUTCOME_REPORT_MS));
        let until = limit.cut(Instant::now() + wait_max);
        let answer = tokio::select! {
            biased;
            answer = timeout_at(until, self.query_shared(&member, &query)) => answer.ok(),
            Some(()) = self.sees_down(&member, wait_max) => None,
        };

        let laggards = match answer {
            Some(Ok(ApplicationsReply { laggards, .. })) => laggards,
            Some(Err(_)) | None => queried.awaited.into_iter().map(silent).collect(),
        };
        (member, laggards)
    }

    /// Waits until the log says that a member has ended.
    async fn sees_down(&self, member: &str, within: Duration) -> Option<()> {
        // Most answers come sooner, and need no look at each new view.
        sleep(Duration::from_millis(OUTCOME_WATCH_MS)).await;
        self.agent.wait_for_view(within, |view| is_down(&view.cluster, member).then_some(())).await
    }

    /// Starts a repair of an application on one member, or on all connected ones. Returns those on which
    /// the device still lacks a change after it.
    ///
    /// # Errors
    /// No such member has the application, or the one member cannot be asked.
    pub(in crate::service) async fn retry_application(
        &self,
        name: &str,
        member: Option<&str>,
    ) -> Result<Option<Unapplied>, RequestError> {
        let cluster = self.cluster();
        let others = cluster.members.iter().filter(|it| it.connected).map(|it| &*it.name);
        let all = BTreeSet::from_iter(others.chain([&*cluster.node_name]));
        let queried = member.map_or_else(|| all.clone(), |one| [one].into());

        let mut answers = JoinSet::new();
        for member in queried {
            let (service, member, query) =
                (self.clone(), member.to_owned(), ApplicationsQuery::Retry(name.to_owned()));
            answers.spawn(async move { (service.command(&member, query).await, member) });
        }

        let (mut laggards, mut is_known) = (Vec::new(), false);
        for (answer, queried) in answers.join_all().await {
            match answer {
                Ok(reply) => {
                    is_known |= !reply.is_unknown;
                    laggards.push((queried, reply.laggards));
                }
                Err(error) if member.is_some() => return Err(error),
                Err(_) => laggards.push((queried, vec![silent(name.to_owned())])),
            }
        }
        if !is_known {
            return Err(unknown(name, member));
        }

        // A member that does not hear of it only keeps its doubts about the others.
        for member in all {
            let (service, member) = (self.clone(), member.to_owned());
            drop(spawn(async move { service.command(&member, ApplicationsQuery::Retried).await }));
        }
        Ok(self.unapplied(Vec::new(), laggards))
    }

    /// Ends the alarms of an application that no repair can end, on one member.
    ///
    /// # Errors
    /// That member does not have the application, or cannot be asked.
    pub(in crate::service) async fn forget_on(
        &self,
        name: &str,
        member: Option<&str>,
    ) -> Result<(), RequestError> {
        let own = self.cluster().node_name.clone();
        let reply = self
            .command(member.unwrap_or(&own), ApplicationsQuery::Forget(name.to_owned()))
            .await?;
        if reply.is_unknown { Err(unknown(name, member)) } else { Ok(()) }
    }

    async fn command(
        &self,
        member: &str,
        query: ApplicationsQuery,
    ) -> Result<ApplicationsReply, RequestError> {
        if self.cluster().node_name == member {
            return Ok(self.answer_query(query).await);
        }

        let wait_max = Duration::from_millis(RETRY_WAIT_MS + OUTCOME_REPORT_MS);
        timeout(wait_max, self.query_applications(member, &query)).await.unwrap_or_else(|_late| {
            let message = format!("{member} has not answered in time");
            Err(RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message))
        })
    }

    fn unapplied(
        &self,
        own: Vec<Laggard>,
        mut others: Vec<(String, Vec<Laggard>)>,
    ) -> Option<Unapplied> {
        if own.is_empty() && others.iter().all(|(_, laggards)| laggards.is_empty()) {
            return None;
        }

        let cluster = self.cluster();
        others.push((cluster.node_name.clone(), own));
        others.sort_by_key(|(member, _)| (*member != cluster.node_name, member.clone()));
        let each = |(member, all): (String, Vec<Laggard>)| {
            all.into_iter().map(move |it| (member.clone(), it))
        };
        Some(Unapplied {
            laggards: others.into_iter().flat_map(each).collect(),
            own_member: (cluster.members.len() > 1).then(|| cluster.node_name.clone()),
        })
    }
}

fn is_down(cluster: &ClusterView, member: &str) -> bool {
    cluster.members.iter().any(|it| it.name == member && it.is_down)
}

fn silent(application: String) -> Laggard {
    Laggard { application, reason: Some("the member has not answered".to_owned()) }
}

fn unknown(application: &str, member: Option<&str>) -> RequestError {
    let location = member.map(|member| format!(" on {}", printable(member))).unwrap_or_default();
    invalid(format!("there is no application {}{location}", printable(application)))
}

#[cfg(test)]
mod tests {
    use super::{Laggard, Unapplied};

    fn reason_on_n1(members: &[&str]) -> String {
        let laggard = || Laggard { application: "proxy".into(), reason: Some("full".into()) };
        let laggards = members.iter().map(|it| ((*it).to_owned(), laggard())).collect();
        Unapplied { laggards, own_member: Some("n1".into()) }.reason().unwrap()
    }

    #[test]
    fn each_reason_names_its_member_unless_only_the_own_has_failed() {
        assert_eq!(reason_on_n1(&["n1"]), "full");
        assert_eq!(reason_on_n1(&["n3"]), "n3: full");
        assert_eq!(reason_on_n1(&["n1", "n3"]), "n1: full; n3: full");
    }
}
