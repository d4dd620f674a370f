//! Decides which data are node-local (PROTOCOL D2, D6).

use super::transactions::nobody_blocks;
use crate::agent::asked::LeaderRequest;
use crate::agent::{Agent, fault};
use crate::base::level::LOCAL_DATA;
use crate::base::time::Now;
use crate::datastore::layout::{Layout, LayoutPaths};
use crate::management::error::RequestError;
use crate::replication::entry::{Author, Body, LayoutChange, Task};
use crate::replication::state::State;
use smol_str::SmolStr;

impl Agent {
    /// Returns the change for the log, or `None` if the request would change nothing.
    pub(super) fn layout_change(
        &self,
        asked: &LeaderRequest,
        change: LayoutChange,
    ) -> Result<Option<LayoutChange>, RequestError> {
        let head = self.head.state().ok_or_else(fault::no_leader)?;
        // The end of an unconfirmed commit would restore the earlier layout.
        nobody_blocks(head, asked.session())?;
        match change {
            LayoutChange::Paths(paths) => {
                Ok(self.changed_layout(head, &paths)?.map(LayoutChange::Paths))
            }
            LayoutChange::Forget(name) if head.member_named(&name).is_some() => {
                Err(fault::invalid_value(format!(
                    "{name} is a member, so its node-local data are in use"
                )))
            }
            LayoutChange::Forget(name) if head.has_view(&name) => {
                Ok(Some(LayoutChange::Forget(name)))
            }
            LayoutChange::Forget(name) => {
                Err(fault::invalid_value(format!("the cluster has no node-local data of {name}")))
            }
        }
    }

    fn changed_layout(
        &self,
        head: &State,
        changes: &LayoutPaths,
    ) -> Result<Option<LayoutPaths>, RequestError> {
        let layout = Layout::changed(&self.schema, head.running.layout(), changes)
            .map_err(fault::invalid_value)?;
        let paths = layout.paths().clone();
        if paths == head.running.layout_paths() {
            return Ok(None);
        }
        // A member that is away may be using provisional data.
        if let Some(member) = self.absent_member(head) {
            let why = if self.peers.has_diverged(member.incarnation) {
                "has other data than the leader"
            } else {
                "is not connected"
            };
            let message = format!(
                "the layout can change only while all members are there, but {} {why}",
                member.name
            );
            return Err(fault::resource_denied("quorate:member-unreachable", message));
        }
        head.running
            .with_layout(&self.schema, layout, &head.member_names())
            .map_err(fault::operation_failed)?;
        Ok(Some(paths))
    }

    /// Makes the nodes node-local that the YANG modules mark, once in each term. This only copies data,
    /// so it does not wait for members.
    pub(super) fn adopt_marks(&mut self, now: Now) {
        let Some(head) = self.head.state().filter(|_| !self.leader.decisions.has_marks) else {
            return;
        };
        let is_up = head
            .member(self.parameters.incarnation)
            .is_some_and(|it| it.boot == self.parameters.boot);
        if !is_up || head.level < LOCAL_DATA || head.confirmed.is_some() {
            return;
        }
        let current = head.running.layout_paths();
        let paths = Layout::fitted(&self.schema, &current).paths().clone();
        self.leader.decisions.has_marks = paths == current || {
            let request =
                self.request_head(Author::Agent(Task::Membership), SmolStr::default(), now.wall);
            self.propose(Body::Layout { request, change: LayoutChange::Paths(paths) }).is_ok()
        };
    }
}
