//! Parses `<create-subscription>` (RFC 5277, 2.1.1).

use super::filter::{self, FilterTarget};
use super::rpc::{RpcFault, RpcInput};
use crate::base::limits::SUBSCRIPTION_BYTES_MAX;
use crate::base::time::EventTime;
use crate::management::access::operation_node;
use crate::management::error::{ErrorTag, ErrorType, RequestError};
use crate::management::filter::event::EventFilter;
use crate::management::input::OperationInput;
use crate::management::input::{invalid_value, missing_element, unknown_element};
use crate::management::notification::{MODULE, NAMESPACE, OPERATION, STREAM, Subscribe, bad_time};
use crate::xml::trim;
use crate::yang::path::{InstancePath, Selector};
use crate::yang::types::date_time::microseconds;

impl RpcInput<'_, '_> {
    /// Parses the operation up to its end.
    pub(super) fn create_subscription(&mut self) -> Result<Subscribe, RpcFault> {
        let (mut filter, mut start, mut stop) = (None, None, None);
        let begin = self.reader.position();
        self.parameters(OPERATION, NAMESPACE, &mut |input, name| {
            match name {
                "stream" => input.stream()?,
                "filter" => filter = Some(input.event_filter()?),
                "startTime" => start = Some(input.time(name)?),
                "stopTime" => stop = Some(input.time(name)?),
                _ => return Err(unknown_element(name).into()),
            }
            Ok(())
        })?;
        if self.reader.position().saturating_sub(begin) > SUBSCRIPTION_BYTES_MAX {
            let message = format!("{OPERATION} has more than {SUBSCRIPTION_BYTES_MAX} bytes");
            return Err(RequestError::new(ErrorType::Protocol, ErrorTag::TooBig, message).into());
        }
        match (start, stop) {
            (None, Some(_)) => Err(missing_element("startTime").into()),
            (Some(start), Some(stop)) if stop < start => {
                Err(bad_time("stopTime", "stopTime is earlier than startTime".to_owned()).into())
            }
            _ => Ok(Subscribe { filter, start, stop }),
        }
    }

    fn stream(&mut self) -> Result<(), RpcFault> {
        if trim(&self.text("stream")?) == STREAM {
            return Ok(());
        }
        let rpc = operation_node(self.schema, MODULE, OPERATION);
        let leaf = self.schema.child(rpc, None, "stream").found();
        let nodes = rpc.into_iter().chain(leaf);
        let path = nodes.fold(InstancePath::default(), |path, it| path.child(it, Selector::None));
        let error = invalid_value(format!("the only stream is {STREAM}")).at(path);
        Err(RequestError { error_type: ErrorType::Application, ..error }.into())
    }

    fn time(&mut self, name: &str) -> Result<EventTime, RpcFault> {
        let time = microseconds(trim(&self.text(name)?)).map(EventTime);
        let message = || format!("{name} must be a date and time such as 2026-12-24T18:00:00Z");
        time.ok_or_else(|| bad_time(name, message()).into())
    }

    fn event_filter(&mut self) -> Result<EventFilter, RpcFault> {
        Ok(match self.xpath_of_filter()? {
            Some(expression) => EventFilter::Xpath(expression),
            None => EventFilter::Subtree(filter::subtree(
                self.reader,
                self.schema,
                FilterTarget::Events,
            )?),
        })
    }
}
