//! Plans a flip: the members of one site become the voters, and the others become learners.

use super::successor::{DeviceBacklog, DeviceGap, LAG_MAX, Shortfall, compare};
use crate::state::alarms::tracker::DatedAlarm;
use crate::state::alarms::{APPLICATION_AWAITED, APPLICATION_MISSING, UNATTENDED};
use crate::state::view::{ClusterState, MemberState};
use std::collections::BTreeSet;

/// The members of a flip. A step that was done by an earlier attempt changes nothing.
#[derive(Debug, PartialEq, Eq)]
pub struct FlipPlan {
    pub voters: Vec<String>,
    /// Those that are away come first, because the majority does not need them. The leader comes
    /// last, so that it can hand over only to the new site.
    pub learners: Vec<String>,
}

impl FlipPlan {
    /// # Errors
    /// Returns the reason why the members of the site cannot become the voters now.
    pub fn new(cluster: &ClusterState, site: &str) -> Result<Self, String> {
        if cluster.pair_in_force().is_some() {
            return Err("both cards of a pair need their votes: use transfer-leadership".to_owned());
        }

        let leading = cluster.members.iter().filter(|member| !member.is_witness);
        let sites = BTreeSet::from_iter(leading.filter_map(MemberState::site));
        let (voters, mut learners): (Vec<_>, Vec<_>) =
            cluster.members.iter().partition(|member| member.site() == Some(site));
        if let Some(member) = learners.iter().find(|member| member.info.is_none() && !member.voter)
        {
            return Err(format!(
                "this node has not heard the site of {}: wait until that member runs, or remove it",
                member.name
            ));
        }
        if sites.is_empty() {
            return Err("no member has the setting cluster.site".to_owned());
        }
        if !sites.contains(site) {
            return Err(format!(
                "no member at {site} can lead: choose {}",
                Vec::from_iter(sites).join(" or ")
            ));
        }

        // A repeated flip must be able to finish without a member that is a voter already.
        let ready = voters.iter().filter(|member| obstacle(member).is_none()).count();
        for member in voters.iter().filter(|member| !member.voter || 2 * ready <= voters.len()) {
            if let Some(obstacle) = obstacle(member) {
                return Err(format!("{} {obstacle}", member.name));
            }
        }

        // A witness at a third site serves both sites.
        learners.retain(|member| {
            !member.is_witness || member.site().is_some_and(|site| sites.contains(site))
        });
        learners
            .sort_by_key(|member| (cluster.leader.as_ref() == Some(&member.name), member.active));

        let names =
            |members: Vec<&MemberState>| members.iter().map(|member| member.name.clone()).collect();
        Ok(Self { voters: names(voters), learners: names(learners) })
    }

    /// Returns why the site could not serve clients after the flip. `own` are the alarms of this node.
    pub fn why_not_ready(
        &self,
        cluster: &ClusterState,
        site: &str,
        own: &[DatedAlarm],
    ) -> Option<String> {
        let own = own.iter().map(|it| (&cluster.node_name, it.alarm.id, &it.alarm.resource));
        let others = cluster.member_alarms.iter().map(|(name, it)| (name, &*it.id, &it.resource));
        let alarms =
            Vec::from_iter(own.chain(others).filter(|(name, ..)| self.voters.contains(name)));

        let is_missing = |id: &str| [APPLICATION_MISSING, APPLICATION_AWAITED].contains(&id);
        if let Some((member, _, application)) = alarms.iter().find(|(_, id, _)| is_missing(id)) {
            return Some(format!("the application {application} does not work on {member}"));
        }

        let can_hold = |member: &MemberState| {
            let is_unfit =
                alarms.iter().any(|(name, id, _)| **name == member.name && *id == UNATTENDED);
            self.voters.contains(&member.name)
                && member.active
                && member.has_addresses()
                && !is_unfit
        };
        (cluster.uses_addresses() && !cluster.members.iter().any(can_hold))
            .then(|| format!("no member at {site} can hold the virtual IP"))
    }

    /// Returns the gaps of the new voters, if none has applied what the leader has. `own` is the device of
    /// this node.
    pub fn gaps(
        &self,
        cluster: &ClusterState,
        own: &DeviceBacklog,
    ) -> Option<Vec<(String, DeviceGap)>> {
        let device = |name: &str| {
            let reports = cluster.member_applications.iter().filter(|(member, _)| member == name);
            let reported = || DeviceBacklog::from_reports(reports.map(|(_, it)| it));
            if name == cluster.node_name { own.clone() } else { reported() }
        };
        let leader = device(cluster.leader.as_ref()?);

        let may_lead =
            |it: &&MemberState| self.voters.contains(&it.name) && it.active && !it.is_witness;
        let gap =
            |it: &MemberState| match compare((&device(&it.name)).into(), (&leader).into()).loses {
                Shortfall::Device(gap) => Some((it.name.clone(), gap)),
                Shortfall::None | Shortfall::Unproven | Shortfall::Log => None,
            };
        let gaps: Vec<_> =
            cluster.members.iter().filter(may_lead).map(gap).collect::<Option<_>>()?;
        (!gaps.is_empty()).then_some(gaps)
    }

    /// Returns the virtual addresses of the cluster, if no member of the site has any.
    pub fn left_addresses(&self, cluster: &ClusterState) -> Option<String> {
        let mut site = cluster.members.iter().filter(|member| self.voters.contains(&member.name));
        cluster.reported_addresses().filter(|_| !site.any(MemberState::has_addresses)).cloned()
    }

    /// Returns whether all members of the site are voters.
    pub fn has_voters(&self, cluster: &ClusterState) -> bool {
        cluster.outgoing_voters.is_empty() && self.voters.iter().all(|name| is_voter(cluster, name))
    }

    pub fn is_done(&self, cluster: &ClusterState) -> bool {
        self.has_voters(cluster)
            && !self.learners.iter().any(|name| is_voter(cluster, name))
            && cluster.leader.as_ref().is_some_and(|leader| self.voters.contains(leader))
    }
}

fn is_voter(cluster: &ClusterState, name: &str) -> bool {
    cluster.members.iter().any(|member| member.name == name && member.voter)
}

fn obstacle(member: &MemberState) -> Option<&'static str> {
    // Only the leader knows the progress. It does not promote a member that is behind.
    let lags = member.progress.as_ref().is_some_and(|progress| progress.lag > LAG_MAX);
    if !member.active {
        Some("is not reachable")
    } else if member.disk_full {
        Some("has a full disk")
    } else if lags || member.info.as_ref().is_none_or(|info| !info.is_caught_up) {
        Some("has not caught up")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::cluster::member_report::ReportedAlarm;
    use crate::state::view::member_info::MemberInfo;

    /// The first letter of a name is the site.
    fn plan(change: impl Fn(&mut [MemberState])) -> Result<String, String> {
        let mut members = ["a1", "a2", "a3", "b1", "b2", "b3", "w"].map(|name| MemberState {
            name: name.to_owned(),
            voter: !name.starts_with('b'),
            is_witness: name == "w",
            active: true,
            info: Some(MemberInfo {
                site: name.get(..1).map(str::to_owned),
                is_caught_up: true,
                ..MemberInfo::default()
            }),
            ..MemberState::default()
        });
        change(&mut members);

        let cluster = ClusterState {
            members: members.into(),
            leader: Some("a1".to_owned()),
            ..ClusterState::default()
        };
        FlipPlan::new(&cluster, "b").map(|plan| plan.learners.join(" "))
    }

    #[test]
    fn absent_voters_go_first_and_the_leader_last() {
        assert_eq!(plan(|all| all[2].active = false).unwrap(), "a3 a2 a1");
    }

    #[test]
    fn a_site_needs_its_required_applications() {
        let plan = FlipPlan { voters: vec!["b1".to_owned()], learners: vec!["a1".to_owned()] };
        let lack = |member: &str| {
            let (id, resource) = (APPLICATION_MISSING.to_owned(), "driver".to_owned());
            let alarm = ReportedAlarm { id, resource, ..ReportedAlarm::default() };
            let member_alarms = vec![(member.to_owned(), alarm)];
            plan.why_not_ready(&ClusterState { member_alarms, ..ClusterState::default() }, "b", &[])
        };

        assert_eq!(lack("b1").unwrap(), "the application driver does not work on b1");
        assert_eq!(lack("a1"), None);
    }

    #[test]
    fn a_member_of_the_site_may_be_absent_only_with_its_vote() {
        let lose = |member: &mut MemberState| (member.active, member.voter) = (false, true);

        assert_eq!(plan(|all| all[3].active = false).unwrap_err(), "b1 is not reachable");
        assert!(plan(|all| all[3].info = None).unwrap_err().contains("site of b1"));
        assert_eq!(plan(|all| lose(&mut all[3])).unwrap(), "a2 a3 a1");
        assert_eq!(
            plan(|all| all[3..5].iter_mut().for_each(lose)).unwrap_err(),
            "b1 is not reachable"
        );
    }
}
