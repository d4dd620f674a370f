//! Parses `<create-subscription>` (RFC 5277, 2.1.1).

use super::rpc::{RpcInput, RpcParseError};
use crate::limits::SUBSCRIPTION_BYTES_MAX;
use quorate_model::base::time::EventTime;
use quorate_model::document::filter::{self, FilterTarget};
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::events::notification::{NAMESPACE, OPERATION, Subscribe, bad_time};
use quorate_model::request::filter::event::EventFilter;
use quorate_model::state::input::OperationInput;
use quorate_model::state::input::{missing_element, unknown_element};
use quorate_model::xml::trim;
use quorate_model::yang::types::date_time::microseconds;

impl RpcInput<'_, '_> {
    /// Parses the operation up to its end.
    pub(super) fn create_subscription(&mut self) -> Result<Subscribe, RpcParseError> {
        let (mut stream, mut filter, mut start, mut stop) = (None, None, None, None);
        let begin = self.reader.position();
        self.parameters(OPERATION, NAMESPACE, &mut |input, name| {
            match name {
                "stream" => stream = Some(trim(&input.text(name)?).to_owned()),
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
            _ => Ok(Subscribe { stream, filter, start, stop }),
        }
    }

    fn time(&mut self, name: &str) -> Result<EventTime, RpcParseError> {
        let time = microseconds(trim(&self.text(name)?)).map(EventTime);
        let message = || format!("{name} must be a date and time such as 2026-12-24T18:00:00Z");
        time.ok_or_else(|| bad_time(name, message()).into())
    }

    fn event_filter(&mut self) -> Result<EventFilter, RpcParseError> {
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
