//! The query parameters of a request (RFC 8040, 4.8).

use super::fault::HttpFault;
use super::uri::decoded;
use crate::base::time::EventTime;
use crate::management::filter::event::EventFilter;
use crate::management::filter::xpath::expression_by_module_names;
use crate::management::notification::Subscribe;
use crate::management::request::ViewScope;
use crate::yang::schema::Schema;
use crate::yang::types::date_time::microseconds;
use std::collections::BTreeMap;
use std::str::FromStr;

/// The parameters that nobody has taken yet.
#[derive(Debug, Default)]
pub(crate) struct Query(BTreeMap<String, String>);

impl Query {
    /// Parses the text after `?`.
    ///
    /// # Errors
    /// A parameter is repeated, or its encoding is wrong.
    pub(crate) fn parse(text: &str) -> Result<Self, HttpFault> {
        let mut all = BTreeMap::new();
        for pair in text.split('&').filter(|it| !it.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            // Libraries write a space as a plus sign, and people write time zones as they are.
            let value =
                if name.ends_with("-time") { value.to_owned() } else { value.replace('+', " ") };
            // Ansible writes `field`.
            let name = decoded(if name == "field" { "fields" } else { name })?;
            if all.insert(name.to_string(), decoded(&value)?.into()).is_some() {
                return Err(HttpFault::invalid(format!("the parameter {name} is repeated")));
            }
        }
        Ok(Self(all))
    }

    /// Takes a parameter.
    pub(crate) fn text(&mut self, name: &str) -> Option<String> {
        self.0.remove(name)
    }

    /// Takes a parameter whose valid values `expected` describes.
    pub(super) fn parsed<T>(
        &mut self,
        name: &str,
        expected: &str,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Result<Option<T>, HttpFault> {
        self.text(name)
            .map(|text| {
                parse(&text).ok_or_else(|| HttpFault::invalid(format!("{name} must be {expected}")))
            })
            .transpose()
    }

    pub(super) fn number<T: FromStr>(&mut self, name: &str) -> Result<Option<T>, HttpFault> {
        self.parsed(name, "a positive number", |text| text.parse().ok())
    }

    pub(super) fn flag(&mut self, name: &str) -> Result<bool, HttpFault> {
        Ok(self.parsed(name, "without a value", |text| text.is_empty().then_some(()))?.is_some())
    }

    pub(super) fn one_of<T: Copy>(
        &mut self,
        name: &str,
        choices: &[(&str, T)],
    ) -> Result<Option<T>, HttpFault> {
        let Some(text) = self.text(name) else { return Ok(None) };
        let wrong = || {
            HttpFault::invalid(format!(
                "{name} must be {}",
                Vec::from_iter(choices.iter().map(|it| it.0)).join(" or ")
            ))
        };
        choices.iter().find(|it| it.0 == text).map(|it| Some(it.1)).ok_or_else(wrong)
    }

    /// Takes `member` and `scope`.
    pub(crate) fn scope(&mut self) -> Result<ViewScope, HttpFault> {
        Ok(ViewScope {
            member: self.text("member").map(Into::into),
            is_local: self.one_of("scope", &[("local", ())])?.is_some(),
        })
    }

    /// Returns the subscription to a stream that these parameters describe.
    pub(crate) fn subscription(
        mut self,
        schema: &Schema,
        stream: String,
    ) -> Result<Subscribe, HttpFault> {
        let mut time = |name| {
            self.parsed(name, "a date and time such as 2026-12-24T18:00:00Z", |it| {
                microseconds(it).map(EventTime)
            })
        };
        let (start, stop) = (time("start-time")?, time("stop-time")?);
        if stop.is_some_and(|stop| start.is_none_or(|start| stop <= start)) {
            return Err(HttpFault::invalid("stop-time needs an earlier start-time"));
        }
        let filter =
            self.text("filter").map(|text| expression_by_module_names(schema, &text)).transpose();
        let filter =
            filter.map_err(|error| HttpFault::invalid(error.to_string()))?.map(EventFilter::Xpath);
        self.finish().map(|()| Subscribe { stream: Some(stream), filter, start, stop })
    }

    /// Checks that all parameters were taken.
    pub(crate) fn finish(self) -> Result<(), HttpFault> {
        let unexpected = |name| {
            HttpFault::invalid(format!("this method and this resource have no parameter {name}"))
        };
        self.0.into_keys().next().map_or(Ok(()), |name| Err(unexpected(name)))
    }
}
