//! A semaphore that serves users round-robin, so that a user with many requests does not delay the
//! others. The requests of one user are served in the order in which they arrived.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::oneshot;

/// The permits, and the requests that wait for one.
#[derive(Debug, Clone)]
pub(crate) struct FairQueue(Arc<FairQueueInner>);

#[derive(Debug)]
struct FairQueueInner {
    /// The number of requests of one user that can wait.
    waiting_max: usize,
    state: Mutex<QueueState>,
}

#[derive(Debug)]
struct QueueState {
    /// Invariant: no request waits while a permit is free.
    free: usize,
    /// The users with waiting requests, and these requests. The first user is served next.
    users: VecDeque<(Arc<str>, VecDeque<oneshot::Sender<QueuePermit>>)>,
}

/// A permit that is in use. When it is dropped, the next request gets the permit.
#[derive(Debug)]
pub(crate) struct QueuePermit(Arc<FairQueueInner>);

/// Too many requests of the same user are waiting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct QueueFull;

impl FairQueue {
    /// Creates a queue for `permits` permits. At most `waiting_max` requests of each user can wait.
    pub(crate) fn new(permits: usize, waiting_max: usize) -> Self {
        let state = Mutex::new(QueueState { free: permits, users: VecDeque::new() });
        Self(Arc::new(FairQueueInner { waiting_max, state }))
    }

    /// Waits for a permit. If the future is dropped, the request no longer waits.
    ///
    /// # Errors
    /// If too many requests of this user are waiting.
    pub(crate) async fn acquire(&self, user: &Arc<str>) -> Result<QueuePermit, QueueFull> {
        let permit = {
            let mut state = self.0.state();
            if state.free > 0 {
                state.free -= 1;
                return Ok(QueuePermit(Arc::clone(&self.0)));
            }
            let (sender, permit) = oneshot::channel();
            state.add(user, sender, self.0.waiting_max)?;
            permit
        };
        // This does not fail, because the sender is only dropped after it has sent a permit.
        permit.await.map_err(|_gone| QueueFull)
    }
}

impl FairQueueInner {
    fn state(&self) -> MutexGuard<'_, QueueState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl QueueState {
    fn add(
        &mut self,
        user: &Arc<str>,
        request: oneshot::Sender<QueuePermit>,
        waiting_max: usize,
    ) -> Result<(), QueueFull> {
        let Some((_, requests)) = self.users.iter_mut().find(|(name, _)| name == user) else {
            self.users.push_back((Arc::clone(user), VecDeque::from([request])));
            return Ok(());
        };
        requests.retain(|request| !request.is_closed());
        if requests.len() >= waiting_max {
            return Err(QueueFull);
        }
        requests.push_back(request);
        Ok(())
    }

    /// Removes and returns the next request that still waits, and moves its user to the back.
    fn next(&mut self) -> Option<oneshot::Sender<QueuePermit>> {
        while let Some((user, mut requests)) = self.users.pop_front() {
            while let Some(request) = requests.pop_front() {
                if request.is_closed() {
                    continue;
                }
                if !requests.is_empty() {
                    self.users.push_back((user, requests));
                }
                return Some(request);
            }
        }
        None
    }
}

impl Drop for QueuePermit {
    fn drop(&mut self) {
        let next = {
            let mut state = self.0.state();
            let next = state.next();
            if next.is_none() {
                state.free += 1;
            }
            next
        };
        if let Some(request) = next {
            // If the request was cancelled a moment ago, `send` returns the permit. It is then
            // dropped, and the next request gets it.
            drop(request.send(Self(Arc::clone(&self.0))));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{FairQueue, QueueFull, QueuePermit};
    use std::future::Future;
    use std::pin::Pin;
    use std::sync::Arc;
    use std::task::{Context, Poll, Waker};

    type Entering = Pin<Box<dyn Future<Output = Result<QueuePermit, QueueFull>>>>;

    /// Returns a request that waits for its permit.
    fn enter(queue: &FairQueue, user: &str) -> Entering {
        let (queue, user) = (queue.clone(), Arc::<str>::from(user));
        let mut request: Entering = Box::pin(async move { queue.acquire(&user).await });
        assert!(permit(&mut request).is_none());
        request
    }

    fn permit(request: &mut Entering) -> Option<Result<QueuePermit, QueueFull>> {
        match request.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(permit) => Some(permit),
            Poll::Pending => None,
        }
    }

    async fn with_one_taken(waiting_max: usize) -> (FairQueue, QueuePermit) {
        let queue = FairQueue::new(1, waiting_max);
        let permit = queue.acquire(&"first".into()).await.unwrap();
        (queue, permit)
    }

    #[tokio::test]
    async fn users_take_turns_and_each_is_served_in_order() {
        let (queue, mut taken) = with_one_taken(9).await;
        let users = ["a", "a", "a", "b", "c", "b"];
        let mut requests: Vec<_> = users.iter().map(|user| Some(enter(&queue, user))).collect();
        let mut served = Vec::new();
        while served.len() < users.len() {
            drop(taken);
            let ready = |request: &mut Option<Entering>| request.as_mut().and_then(permit);
            let mut now = requests.iter_mut().enumerate();
            let (at, permit) = now.find_map(|(at, one)| Some((at, ready(one)?))).unwrap();
            requests[at] = None;
            served.push(at);
            taken = permit.unwrap();
        }
        assert_eq!(served, [0, 3, 4, 1, 5, 2]);
    }

    #[tokio::test]
    async fn the_waiting_requests_of_one_user_are_limited() {
        let (queue, taken) = with_one_taken(2).await;
        let mut waiting = [enter(&queue, "a"), enter(&queue, "a")];
        assert_eq!(queue.acquire(&"a".into()).await.err(), Some(QueueFull));
        let other = enter(&queue, "b");
        // A cancelled request makes space for another one.
        let [_, last] = &mut waiting;
        *last = other;
        let mut again = enter(&queue, "a");
        drop((taken, waiting));
        assert!(matches!(permit(&mut again), Some(Ok(_))), "no other request waits");
    }

    #[tokio::test]
    async fn permit_of_a_cancelled_request_is_not_lost() {
        let (queue, taken) = with_one_taken(9).await;
        let (cancelled, mut next) = (enter(&queue, "a"), enter(&queue, "a"));
        drop(taken);
        drop(cancelled);
        let second = permit(&mut next).unwrap().unwrap();
        drop(second);
        assert!(queue.acquire(&"b".into()).await.is_ok());
    }
}
