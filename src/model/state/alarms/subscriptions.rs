//! The alarms about configured subscriptions.

use super::AlarmSeverity::{Info, Major, Minor};
use super::NodeAlarm;

const RESOURCE: &str = "subscriptions";
/// The errors that an alarm names. The state in `/subscriptions` has all of them.
const NAMED_MAX: usize = 8;

/// The reasons why subscriptions and receivers get no messages. Each begins with the subscription.
#[derive(Debug, Clone, Default)]
pub struct SubscriptionErrors {
    pub invalid: Vec<String>,
    pub receiver_errors: Vec<String>,
    /// The receivers that got a message which some collectors truncate.
    pub long_messages: Vec<String>,
}

impl SubscriptionErrors {
    /// Returns one alarm for each kind of error that exists.
    pub fn alarms(&self) -> impl Iterator<Item = NodeAlarm> {
        let invalid = Major.alarm(
            "subscription-invalid",
            RESOURCE,
            "A subscription is configured, but sends nothing.",
            "Correct it or delete it. If you change it, it continues with your rights.",
        );
        let failed = Minor.alarm(
            "receiver-failed",
            RESOURCE,
            "A receiver of a configured subscription gets no messages.",
            "Check the receiver and its configuration. The agent tries again by itself.",
        );
        let long = Info.alarm(
            "message-too-long",
            RESOURCE,
            "A UDP-notif message was longer than 64 KiB. It was sent whole, but pmacct truncates it.",
            "For such a collector, divide the data among several subscriptions with narrower filters.",
        );

        let kinds = [
            (invalid, &self.invalid),
            (failed, &self.receiver_errors),
            (long, &self.long_messages),
        ];
        kinds.into_iter().filter(|(_, errors)| !errors.is_empty()).map(|(alarm, errors)| {
            let named = Vec::from_iter(errors.iter().take(NAMED_MAX).map(String::as_str));
            NodeAlarm { detail: Some(named.join("; ")), ..alarm }
        })
    }
}
