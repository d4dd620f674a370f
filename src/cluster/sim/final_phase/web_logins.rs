//! Sign-outs and new keys for cookies, through any member, while members crash (S44).

use crate::agent::event::{Answer, SessionEvent};
use crate::replication::limits::SIGN_OUTS;
use crate::replication::state::web_logins::WebLoginChange;
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::workload::plans::Action;
use crate::sim::world::World;
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::cluster::web_logins::{
    CookieKeyState, CookieSecret, WebLoginId, WebLogins,
};
use quorate_model::base::time::WallTime;

impl World {
    /// Lets one user sign out more often than the table has room for.
    pub(in crate::sim) fn end_web_logins(&mut self) -> Result<(), Violation> {
        let n = self.any_node();
        self.run_plan(n, vec![Action::Policy(Policy::Synchronous)])?;
        self.converge()?;

        let secret = CookieSecret([1; 16]);
        let has_key = |logins: &WebLogins| logins.key == CookieKeyState::Random(secret);
        self.change_logins(WebLoginChange::ReplaceKey(secret), has_key)?;
        self.change_logins(WebLoginChange::RenewKey(CookieSecret([2; 16])), has_key)?;

        let has_epoch = |logins: &WebLogins| logins.epochs.contains_key("gone");
        self.change_logins(WebLoginChange::EndAllOf("gone".to_owned()), has_epoch)?;

        let other = WebLoginId::new("other", 0, WallTime(0));
        let mut ended = Vec::new();
        for round in 0..SIGN_OUTS.per_user_max + 4 {
            if round == SIGN_OUTS.per_user_max {
                let n = self.any_node();
                self.crash_and_recover(n)?;
                self.converge()?;
            }

            let since = WallTime(self.rng.below(100));
            let login = WebLoginId::new("busy", self.rng.next().into(), since);
            ended.push(login);
            self.change_logins(WebLoginChange::SignOut(login), |logins| {
                has_key(logins)
                    && has_epoch(logins)
                    && ended.iter().all(|login| logins.sign_outs.contains(login))
                    && !logins.sign_outs.contains(&other)
            })?;
        }
        Ok(())
    }

    /// Makes a change through any member, and checks the members that answer reads at the moment of its ok.
    fn change_logins(
        &mut self,
        change: WebLoginChange,
        is_right: impl Fn(&WebLogins) -> bool,
    ) -> Result<(), Violation> {
        let origin = self.any_node();
        let answer = self.manager_request(origin, SessionEvent::Logins(change.clone()))?;
        ensure("V4", answer == Answer::Ok, || format!("{change:?} at {origin}: {answer:?}"))?;

        for n in self.members() {
            let now = self.nodes[n].clock.now(self.time);
            let Some(process) =
                self.nodes[n].process.as_ref().filter(|process| process.may_read(now))
            else {
                continue;
            };
            ensure("S44", is_right(&process.agent.inspect().state.web_logins), || {
                format!("{n} has the wrong logins after {change:?}")
            })?;
        }
        Ok(())
    }
}
