//! Tasks with an owner that waits for their end.

use std::any::Any;
use std::future::Future;
use std::pin::Pin;
use tokio::sync::mpsc;
use tokio::task::{JoinError, JoinHandle};

/// Starts tasks.
#[derive(Debug, Clone)]
pub(crate) struct Tasks(mpsc::Sender<()>);

/// The tasks that were started, for their owner.
#[derive(Debug)]
pub(crate) struct RunningTasks(mpsc::Receiver<()>);

/// Returns a pair: the first part starts tasks, and the second part waits for them.
pub(crate) fn channel() -> (Tasks, RunningTasks) {
    let (sender, receiver) = mpsc::channel(1);
    (Tasks(sender), RunningTasks(receiver))
}

impl Tasks {
    /// Runs `future` as a task of its own. A panic in it ends only this task.
    pub(crate) fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        let alive = self.0.clone();
        // Dropping the handle detaches the task and does not abort it. The owner notices the end of
        // the task when `alive` is dropped.
        drop(tokio::spawn(boxed(async move {
            future.await;
            drop(alive);
        })));
    }
}

/// Hides the type of a future that becomes a task. Each type adds about 15 kB of tokio's code to the program.
pub(crate) fn boxed(
    future: impl Future<Output = ()> + Send + 'static,
) -> Pin<Box<dyn Future<Output = ()> + Send>> {
    Box::pin(future)
}

/// Spawns a task like `tokio::spawn`, but with one type of task for all callers. The task also runs
/// if the result is dropped.
pub(crate) fn spawn<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
    work: F,
) -> impl Future<Output = Result<T, JoinError>> + use<T, F> {
    let work = Box::pin(work);
    let work: Pin<Box<dyn Future<Output = AnyOutput> + Send>> = Box::pin(async move {
        let output: AnyOutput = Box::new(work.await);
        output
    });
    output_of(tokio::spawn(work))
}

/// Runs blocking work on tokio's pool, with one type of task for all callers.
pub(crate) fn spawn_blocking<T: Send + 'static, F: FnOnce() -> T + Send + 'static>(
    work: F,
) -> impl Future<Output = Result<T, JoinError>> + use<T, F> {
    let work: Box<dyn FnOnce() -> AnyOutput + Send> = Box::new(|| Box::new(work()));
    output_of(tokio::task::spawn_blocking(work))
}

/// The output of a task, with its type hidden.
type AnyOutput = Box<dyn Any + Send>;

async fn output_of<T: 'static>(task: JoinHandle<AnyOutput>) -> Result<T, JoinError> {
    match task.await?.downcast() {
        Ok(output) => Ok(*output),
        Err(_other) => unreachable!("the task has boxed a value of this type"),
    }
}

impl RunningTasks {
    /// Waits until all tasks have ended and no `Tasks` is left that could start another one.
    pub(crate) async fn ended(mut self) {
        while self.0.recv().await.is_some() {}
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    #[tokio::test]
    async fn a_task_gives_its_output_and_also_runs_if_nobody_waits_for_it() {
        let (sender, received) = oneshot::channel();
        drop(super::spawn(async move { sender.send(7) }));
        assert_eq!(super::spawn(received).await.unwrap(), Ok(7));
    }

    #[tokio::test]
    async fn the_owner_waits_for_the_last_task_and_survives_a_panic() {
        let (tasks, running) = super::channel();
        let (release, released) = oneshot::channel::<()>();
        let (done, mut is_done) = oneshot::channel();
        tasks.spawn(async move {
            released.await.unwrap();
            done.send(()).unwrap();
        });
        tasks.spawn(async { panic!("on purpose") });
        drop(tasks);
        release.send(()).unwrap();
        running.ended().await;
        is_done.try_recv().unwrap();
    }
}
