//! Single steps of the roles, which tests take without the input that leads to them.

use crate::agent::Agent;
use crate::agent::leader::proposals::propose;
use crate::agent::member::overload::Measurement;
use crate::agent::peers::Peers;
use crate::agent::request::validation::ValidationRequest;
use crate::agent::tracking::head::ProposalError;
use crate::raft::ReadyNumber;
use crate::replication::entry::Body;
use quorate_model::base::ids::{Incarnation, LogIndex, Revision};
use quorate_model::base::time::Now;
use quorate_model::state::view::OwnDataState;

impl Agent {
    pub(super) fn measured(&mut self, measured: Measurement) {
        self.member.record_measurement(&mut self.ctx, measured);
    }

    pub(super) fn prepare_to_end(&mut self) {
        self.member.prepare_to_stop();
    }

    pub(super) fn peer_refused(&mut self, now: Now, peer: Incarnation, why: String) {
        self.ctx.now = now;
        Peers::record_refusal(&mut self.ctx.core, peer, why);
    }

    pub(super) fn member_validation_requested(
        &mut self,
        now: Now,
        leader: Incarnation,
        request: ValidationRequest,
    ) {
        self.ctx.now = now;
        self.member.begin_validation(&mut self.ctx, leader, request);
    }

    pub(super) fn propose(&mut self, body: Body) -> Result<LogIndex, ProposalError> {
        propose(&mut self.ctx, body)
    }

    pub(super) fn long_write(&self) -> Option<ReadyNumber> {
        self.member.long_write()
    }

    pub(super) fn own_data_state(&self) -> OwnDataState {
        self.member.local_data_state(&self.ctx)
    }

    pub(super) fn before_unconfirmed(&self) -> Option<Revision> {
        self.member.fallback_revision(&self.ctx)
    }
}
