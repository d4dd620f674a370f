//! The requests that the agent makes on its own behalf, without a client session.

use crate::agent::context::AgentContext;
use crate::agent::core::Phase;
use crate::agent::errors;
use crate::agent::event::{Answer, ReplyTo};
use crate::agent::peers::Peers;
use crate::agent::request::leader_request;
use crate::agent::request::leader_request::RequestContent;
use crate::agent::request::origin::NewRequest;
use crate::agent::session::SessionRole;
use crate::logging;
use crate::replication::entry::{AgentTask, Toggle};
use crate::replication::message::Control;
use crate::replication::state::Token;
use quorate_model::base::ids::{Digest, Incarnation, Revision};
use quorate_model::base::limits::JOIN_TOKEN_MAX_S;
use quorate_model::base::time::WallTime;
use quorate_model::datastore::edit::Edit;
use smol_str::SmolStr;
use std::sync::Arc;

impl SessionRole {
    /// Submits a membership request, for which no client waits.
    pub(in crate::agent) fn submit_control(&mut self, ctx: &mut AgentContext, body: Control) {
        let content = RequestContent::Control(Box::new(body));
        self.submit(ctx, NewRequest::for_task(ctx.now, AgentTask::Membership, content));
    }

    /// Requests the commit of the initial configuration, if running is empty.
    pub(in crate::agent) fn submit_initial_configuration(&mut self, ctx: &mut AgentContext) {
        let Some(edit) = ctx.parameters.initial_config.take() else { return };
        if ctx.state.revision.0 != 0 {
            logging::info!("running is not empty: the initial configuration is ignored");
            return;
        }

        let mut new_request = NewRequest::for_task(
            ctx.now,
            AgentTask::InitialConfiguration,
            RequestContent::from_change(leader_request::RequestedChange::Initial(edit.into())),
        );
        new_request.comment = Some("initial configuration".to_owned());
        self.submit(ctx, new_request);
    }

    /// Handles the first configuration from an application. The leader ignores it if another one came first.
    pub(in crate::agent) fn handle_first_configuration(
        &mut self,
        ctx: &mut AgentContext,
        reply: ReplyTo,
        user: SmolStr,
        edit: Edit,
    ) {
        let answer = if ctx.state.revision != Revision(0) {
            Answer::Output(Vec::new())
        } else if !ctx.parameters.awaits_configuration {
            let message = "this agent does not wait for a first configuration: set first-configuration in [applications]";
            Answer::Errors(vec![errors::not_supported(message)])
        } else if ctx.phase != Phase::Starting {
            Answer::Refused(
                "it is not known yet whether the cluster has a configuration".to_owned(),
            )
        } else {
            let content =
                RequestContent::from_change(leader_request::RequestedChange::Initial(edit.into()));
            let mut new_request =
                NewRequest::for_task(ctx.now, AgentTask::InitialConfiguration, content);
            (new_request.reply, new_request.identity.user) = (Some(reply), user);
            new_request.comment = Some("first configuration".to_owned());
            return self.submit(ctx, new_request);
        };
        ctx.answer(reply, answer);
    }

    /// Requests that a cluster which is about to be founded gets the host keys of this node.
    pub(in crate::agent) fn submit_first_host_keys(&mut self, ctx: &mut AgentContext) {
        let keys = &ctx.parameters.host_keys;
        if ctx.state.cluster_identity.is_none() && !keys.private.is_empty() {
            let content = RequestContent::Control(Box::new(Control::HostKeys(Arc::clone(keys))));
            self.submit(ctx, NewRequest::for_task(ctx.now, AgentTask::Membership, content));
        }
    }

    /// Submits this member's setting `leads`, if the log has another value.
    pub(in crate::agent) fn submit_leads_setting(&mut self, ctx: &mut AgentContext) {
        let leads = ctx.parameters.may_lead;
        let is_report = |content: &RequestContent| matches!(content, RequestContent::Control(body) if matches!(**body, Control::Toggle(Toggle::Leads(_))));
        if ctx.state.role_of(ctx.parameters.incarnation).is_witness == leads
            && ctx.phase == Phase::Ready
            && !self.has_pending(is_report)
        {
            let content = RequestContent::Control(Box::new(Control::Toggle(Toggle::Leads(leads))));
            self.submit(ctx, NewRequest::for_task(ctx.now, AgentTask::Membership, content));
        }
    }

    /// Handles the request of a quarantined member to be removed. If this node leads, it adds the
    /// join token of the member to the log, and then removes the member. The token comes first, so
    /// that it is in the log when the member learns of its removal.
    pub(in crate::agent) fn replace_member(
        &mut self,
        ctx: &mut AgentContext,
        from: Incarnation,
        token: Digest,
    ) {
        let why =
            "it is quarantined, because its disk, or that of another member, is an older copy";
        Peers::record_refusal(&mut ctx.core, from, why.to_owned());
        let Some(head) = ctx.head.state() else { return };
        if head.member(from).is_none() || from == ctx.parameters.incarnation {
            return;
        }

        if !head.tokens.iter().any(|known| known.digest == token) {
            logging::warn!(
                member = %from,
                "removing a quarantined member, so that it can join again"
            );
            // The token is valid for a long time, because there may be no leader for some time when
            // the member wants to join.
            let ms = u64::from(JOIN_TOKEN_MAX_S).saturating_mul(1000);
            let expires = WallTime(ctx.now.wall.0.saturating_add(ms));
            let is_learner = head.role_of(from).stays_learner;
            let body = Control::token(
                Token { replaces: Some(from), ..Token::new(token, expires) },
                is_learner,
            );
            self.submit_control(ctx, body);
        }
        self.submit_removal(ctx, from);
    }

    /// Requests the removal of a member, unless such a request is already pending.
    pub(in crate::agent) fn submit_removal(&mut self, ctx: &mut AgentContext, member: Incarnation) {
        let body = Control::Remove(member);
        let is_pending = self.has_pending(
            |content| matches!(content, RequestContent::Control(pending) if **pending == body),
        );
        if !is_pending {
            self.submit_control(ctx, body);
        }
    }
}
