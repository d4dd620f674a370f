//! The query parameters of a request (RFC 8040, 4.8).

use super::error::HttpError;
use super::uri::decoded;
use quorate_model::base::time::EventTime;
use quorate_model::request::events::notification::Subscribe;
use quorate_model::request::filter::event::EventFilter;
use quorate_model::request::filter::xpath::expression_by_module_names;
use quorate_model::request::operations::ViewScope;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::types::date_time::microseconds;
use std::collections::BTreeMap;
use std::str::FromStr;

/// The parameters of a request. A handler takes those that it knows, and then calls
/// [`Query::finish`] to refuse the rest.
#[derive(Debug, Default)]
pub struct Query {
    remaining: BTreeMap<String, String>,
}

impl Query {
    /// Parses the text after `?`.
    ///
    /// # Errors
    /// A parameter is repeated, or its encoding is wrong.
    pub fn parse(text: &str) -> Result<Self, HttpError> {
        let mut remaining = BTreeMap::new();
        for pair in text.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));

            // Libraries write a space as a plus sign, and people write time zones as they are.
            let value =
                if name.ends_with("-time") { value.to_owned() } else { value.replace('+', " ") };
            // Ansible writes `field`.
            let name = if name == "field" { "fields" } else { name };

            let name = decoded(name)?;
            let value = decoded(&value)?.into_owned();
            if remaining.insert(name.to_string(), value).is_some() {
                return Err(HttpError::invalid(format!("the parameter {name} is repeated")));
            }
        }
        Ok(Self { remaining })
    }

    /// Takes a parameter.
    pub fn text(&mut self, name: &str) -> Option<String> {
        self.remaining.remove(name)
    }

    /// Takes a parameter whose valid values `expected` describes.
    pub(super) fn parsed<T>(
        &mut self,
        name: &str,
        expected: &str,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Result<Option<T>, HttpError> {
        let Some(text) = self.text(name) else { return Ok(None) };
        match parse(&text) {
            Some(value) => Ok(Some(value)),
            None => Err(HttpError::invalid(format!("{name} must be {expected}"))),
        }
    }

    /// Takes a parameter whose value is a number.
    pub fn number<T: FromStr>(&mut self, name: &str) -> Result<Option<T>, HttpError> {
        self.parsed(name, "a positive number", |text| text.parse().ok())
    }

    /// Takes a parameter that has no value, and returns whether it is present.
    pub fn flag(&mut self, name: &str) -> Result<bool, HttpError> {
        match self.text(name).as_deref() {
            None => Ok(false),
            Some("") => Ok(true),
            Some(_) => Err(HttpError::invalid(format!("{name} must be without a value"))),
        }
    }

    /// Takes a parameter whose value is a keyword, and returns the meaning of that keyword.
    pub fn one_of<T: Copy>(
        &mut self,
        name: &str,
        choices: &[(&str, T)],
    ) -> Result<Option<T>, HttpError> {
        let Some(text) = self.text(name) else { return Ok(None) };
        if let Some((_, meaning)) = choices.iter().find(|(keyword, _)| *keyword == text) {
            return Ok(Some(*meaning));
        }

        let keywords: Vec<_> = choices.iter().map(|(keyword, _)| *keyword).collect();
        Err(HttpError::invalid(format!("{name} must be {}", keywords.join(" or "))))
    }

    fn time(&mut self, name: &str) -> Result<Option<EventTime>, HttpError> {
        let expected = "a date and time such as 2026-12-24T18:00:00Z";
        self.parsed(name, expected, |text| microseconds(text).map(EventTime))
    }

    /// Takes `depth`. Returns `None` if the depth is unbounded, which is the default.
    pub(super) fn depth(&mut self) -> Result<Option<u16>, HttpError> {
        match self.text("depth").as_deref() {
            None | Some("unbounded") => Ok(None),
            Some(text) => match text.parse::<u16>() {
                Ok(depth @ 1..) => Ok(Some(depth)),
                _ => Err(HttpError::invalid("depth must be unbounded, or 1 to 65535")),
            },
        }
    }

    /// Takes `member` and `scope`.
    pub fn scope(&mut self) -> Result<ViewScope, HttpError> {
        Ok(ViewScope {
            member: self.text("member").map(Into::into),
            is_local: self.one_of("scope", &[("local", ())])?.is_some(),
        })
    }

    /// Returns the subscription to a stream that these parameters describe.
    pub fn subscription(mut self, schema: &Schema, stream: String) -> Result<Subscribe, HttpError> {
        let start = self.time("start-time")?;
        let stop = self.time("stop-time")?;
        // RFC 8040, 4.8.8.
        if let Some(stop) = stop
            && start.is_none_or(|start| stop <= start)
        {
            return Err(HttpError::invalid("stop-time needs an earlier start-time"));
        }

        let filter = match self.text("filter") {
            Some(text) => {
                let expression = expression_by_module_names(schema, &text)
                    .map_err(|error| HttpError::invalid(error.to_string()))?;
                Some(EventFilter::Xpath(expression))
            }
            None => None,
        };

        self.finish()?;
        Ok(Subscribe { stream: Some(stream), filter, start, stop })
    }

    /// Checks that all parameters were taken.
    pub fn finish(self) -> Result<(), HttpError> {
        if let Some(name) = self.remaining.keys().next() {
            let message = format!("this method and this resource have no parameter {name}");
            return Err(HttpError::invalid(message));
        }
        Ok(())
    }
}
