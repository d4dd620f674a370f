//! Passes the replicated state of a dead member to an application of this one (PROTOCOL E4).

use super::{CopyStore, announce};
use crate::agent::errors;
use crate::agent::event::ReplyTo;
use crate::agent::sharing::{ShareAnswer, ShareContext, outcome_unknown};
use crate::replication::message::shared::{CopyName, Serial};
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::state::view::state_copies::StateCopy;
use smol_str::SmolStr;
use std::sync::Arc;

impl CopyStore {
    /// Returns the state of an application of `member`.
    ///
    /// # Errors
    /// The member runs or has no such state.
    pub(in crate::agent::sharing) fn find_orphan(
        &self,
        ctx: &ShareContext<'_>,
        member: &str,
        application: SmolStr,
    ) -> Result<ShareAnswer, RequestError> {
        ctx.check_data()?;
        let writer = ctx.state.member_named(member);
        let writer = writer.ok_or_else(|| errors::no_member(member, ctx.state))?.incarnation;
        if writer == ctx.own_id || ctx.connected.contains(&writer) {
            let message = format!("{member} runs, so its state cannot be adopted");
            return Err(RequestError::new(ErrorType::Application, ErrorTag::InUse, message));
        }

        let name = (writer, application);
        let copy = self.published.get(&name).filter(|copy| !copy.is_adopted());
        let Some((copy, serial)) = copy.zip(self.serials.get(&name)) else {
            let message =
                format!("{member} has no state of this application, or it is already adopted");
            return Err(RequestError::new(ErrorType::Application, ErrorTag::DataMissing, message));
        };
        Ok(ShareAnswer::Orphan(name, *serial, Arc::clone(&copy.bytes)))
    }

    /// Replaces a version by the mark that it is adopted, and answers when a majority holds the mark.
    pub(in crate::agent::sharing) fn mark_adopted(
        &mut self,
        ctx: &mut ShareContext<'_>,
        reply: ReplyTo,
        name: CopyName,
        version: Serial,
    ) {
        let mark = Serial { number: version.number.saturating_add(1), ..version };
        if self.serials.get(&name).is_none_or(|held| *held > mark) {
            let message = "this application has got the state, but that of the other member has \
                           changed in the meantime, and stays";
            return ctx.refuse(reply, outcome_unknown(message.to_owned()));
        }

        self.store(ctx, name.clone(), mark, StateCopy::new(Vec::new(), ctx.now, 0));
        announce(ctx, &name, mark);
        self.confirmations.wait(ctx, reply, name, mark);
    }
}
