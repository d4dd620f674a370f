//! Decides for which events the hooks run.

use super::HelperAnswer;
use crate::base::time::Timestamp;

/// Milliseconds without a leader until hooks hear of it. An election takes less.
const NO_MAJORITY_MS: u64 = 2_000;

/// The value of `QUORATE_EVENT`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HookEvent {
    Ready,
    Leader,
    Follower,
    NoMajority,
    Stopped,
}

impl HookEvent {
    pub fn name(self) -> &'static str {
        match self {
            Self::Ready => "ready",
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::NoMajority => "no-majority",
            Self::Stopped => "stopped",
        }
    }
}

/// The events whose hooks have not run yet.
///
/// Invariant: at most `Ready` and one other event wait. A later state replaces a waiting one, so that
/// slow hooks never run for outdated states.
#[derive(Debug, Default)]
pub struct HookQueue {
    state: Option<HookEvent>,
    leaderless_since: Option<Timestamp>,
    /// The last answer of the agent.
    last_answer: HelperAnswer,
    waiting: Vec<HookEvent>,
}

impl HookQueue {
    /// Takes the state of the node. `last_answer` is `None` if the agent does not answer.
    pub fn observe(&mut self, now: Timestamp, last_answer: Option<&HelperAnswer>, holds: bool) {
        let last_answer = last_answer.filter(|last_answer| last_answer.serves);
        let has_leader = last_answer.is_none_or(|last_answer| last_answer.leader.is_some());
        self.leaderless_since = (!has_leader).then(|| self.leaderless_since.unwrap_or(now));
        let state = match self.leaderless_since {
            _ if holds => HookEvent::Leader,
            _ if last_answer.is_none() => HookEvent::Stopped,
            Some(since) if now.ms_since(since) >= NO_MAJORITY_MS => HookEvent::NoMajority,
            Some(_) | None => HookEvent::Follower,
        };
        last_answer.into_iter().for_each(|last_answer| self.last_answer.clone_from(last_answer));
        let before = self.state.replace(state);
        if before == Some(state) {
            return;
        }
        self.waiting.retain(|event| *event == HookEvent::Ready && state != HookEvent::Stopped);
        if state != HookEvent::Stopped && before.is_none_or(|it| it == HookEvent::Stopped) {
            self.waiting.push(HookEvent::Ready);
        }
        self.waiting.push(state);
    }

    /// Takes the next event, with the environment of its hooks.
    pub fn take(&mut self) -> Option<(HookEvent, [(&'static str, String); 5])> {
        let event = (!self.waiting.is_empty()).then(|| self.waiting.remove(0))?;
        let HelperAnswer { node, leader, term, revision, .. } = &self.last_answer;
        let leader = leader.clone().filter(|_| event != HookEvent::Stopped);
        let environment = [
            ("QUORATE_EVENT", event.name().to_owned()),
            ("QUORATE_NODE", node.clone()),
            ("QUORATE_LEADER", leader.unwrap_or_default()),
            ("QUORATE_TERM", term.to_string()),
            ("QUORATE_REVISION", revision.to_string()),
        ];
        Some((event, environment))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer_with(leader: Option<&str>) -> HelperAnswer {
        HelperAnswer { serves: true, leader: leader.map(str::to_owned), ..HelperAnswer::default() }
    }

    fn taken(queue: &mut HookQueue) -> Vec<&'static str> {
        std::iter::from_fn(|| queue.take()).map(|(event, _)| event.name()).collect()
    }

    #[test]
    fn each_change_of_the_state_is_an_event() {
        let (mut queue, led, alone) =
            (HookQueue::default(), answer_with(Some("n1")), answer_with(None));
        for (ms, last_answer, holds, events) in [
            (0, None, false, &["stopped"][..]),
            (1, Some(&led), false, &["ready", "follower"]),
            (2, Some(&led), true, &["leader"]),
            (3, Some(&led), true, &[]),
            (4, Some(&alone), false, &["follower"]),
            (2_004, Some(&alone), false, &["no-majority"]),
            (2_005, None, false, &["stopped"]),
        ] {
            queue.observe(Timestamp(ms), last_answer, holds);
            assert_eq!(taken(&mut queue), events, "at {ms} ms");
        }
    }

    #[test]
    fn slow_hooks_get_only_the_last_state() {
        let mut queue = HookQueue::default();
        for ms in 0..1_000 {
            queue.observe(Timestamp(ms), Some(&answer_with(Some("n1"))), ms % 2 == 1);
        }
        assert_eq!(taken(&mut queue), ["ready", "leader"]);
    }
}
