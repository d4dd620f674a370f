//! Records everything that the agent gets (`quorate run --record FILE`), so that a bug in the
//! field can be repeated with `tools/dev/simulate --replay FILE`.

use crate::limits::RECORDING_BYTES_MAX;
use anyhow::Context;
use quorate_cluster::agent::Agent;
use quorate_cluster::agent::effects::Effects;
use quorate_cluster::agent::evaluation::Outcome;
use quorate_cluster::agent::evaluation::queue::EvaluationId;
use quorate_cluster::agent::input::SnapshotContent;
use quorate_cluster::agent::input::{AgentInit, Input};
use quorate_cluster::agent::recording::{self, EffectsSummary, Record, RecordingError};
use quorate_cluster::raft::LogPosition;
use quorate_model::base::ids::Incarnation;
use quorate_model::base::steps::Stopped;
use quorate_model::base::time::Now;
use quorate_model::yang::schema::Schema;
use std::fs::File;
use std::io::{BufWriter, ErrorKind, Write};
use std::ops::Deref;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;

/// The agent, and the recording of its inputs if there is one. All inputs pass through here.
pub(super) struct RecordedAgent {
    agent: Agent,
    schema: Arc<Schema>,
    recorder: Option<Recorder>,
}

/// Gives read access only, so that no input can miss the recording.
impl Deref for RecordedAgent {
    type Target = Agent;

    fn deref(&self) -> &Agent {
        &self.agent
    }
}

impl RecordedAgent {
    /// Creates the agent, and the recording if `file` names one.
    pub(super) fn new(start: AgentInit, file: Option<&Path>) -> anyhow::Result<Self> {
        let recorder = match file {
            Some(file) => Recorder::create(file, &start, RECORDING_BYTES_MAX)
                .with_context(|| format!("cannot record to {}", file.display()))?,
            None => None,
        };
        Ok(Self { schema: Arc::clone(&start.schema), agent: Agent::new(start)?, recorder })
    }

    pub(super) fn take_in(&mut self, now: Now, input: Input) {
        self.record(|schema| Ok(Record::from_input(now, &input, schema)));
        self.agent.handle_input(now, input);
    }

    pub(super) fn evaluated(
        &mut self,
        now: Now,
        id: EvaluationId,
        outcome: Result<Outcome, Stopped>,
    ) {
        self.record(|_| Ok(Record::Evaluated { now, id, was_stopped: outcome.is_err() }));
        self.agent.on_evaluation_done(now, id, outcome);
    }

    pub(super) fn snapshot_arrived(
        &mut self,
        now: Now,
        from: Incarnation,
        SnapshotContent { meta, state }: SnapshotContent,
        frame: &[u8],
    ) {
        self.record(|schema| {
            let (meta, frame) = (meta.clone(), frame.to_vec());
            let state = recording::encode_state(&state, schema)?;
            Ok(Record::SnapshotArrived { now, from, meta, state, frame })
        });
        self.agent.on_snapshot_received(now, from, SnapshotContent { meta, state }, frame);
    }

    pub(super) fn take_effects(&mut self, now: Now) -> Effects {
        self.record(|_| Ok(Record::TakeEffects(now)));
        if let Some(recorder) = &mut self.recorder {
            recorder.flush();
        }
        let effects = self.agent.take_effects(now);
        self.record(|_| Ok(Record::Effects(EffectsSummary::from_effects(&effects))));
        effects
    }

    /// Returns the last commit index if it is not on the disk yet. After this call, the agent must
    /// get no inputs.
    pub(super) fn unwritten_commit_index(&mut self) -> Option<LogPosition> {
        self.agent.take_unwritten_commit_index()
    }

    /// Adds a record. A recording that cannot continue ends here, but the agent goes on.
    fn record<'r>(&mut self, record: impl FnOnce(&Schema) -> Result<Record<'r>, RecordingError>) {
        if let Some(recorder) = &mut self.recorder
            && let Err(error) = record(&self.schema)
                .and_then(|record| record.encode())
                .map_err(anyhow::Error::from)
                .and_then(|bytes| recorder.write(&bytes))
        {
            tracing::warn!("the recording has ended, the agent continues: {error:#}");
            self.recorder = None;
        }
    }
}

/// A recording that is being written.
struct Recorder {
    file: BufWriter<File>,
    /// The number of bytes that still fit.
    left: usize,
}

impl Recorder {
    /// Begins a recording of at most `bytes_max` bytes. It takes at most a quarter of the free space,
    /// which the agent may need for its data. An existing file is kept, because it may show the crash
    /// after which the agent was started again. Then there is no new recording.
    fn create(path: &Path, start: &AgentInit, bytes_max: usize) -> anyhow::Result<Option<Self>> {
        let file = match File::options().write(true).create_new(true).mode(0o600).open(path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                tracing::warn!(
                    file = %path.display(),
                    "not recording: the file exists, and may show why the agent ended. Move it away \
                     and restart the agent to record again"
                );
                return Ok(None);
            }
            file => file?,
        };
        let space = rustix::fs::fstatvfs(&file)?;
        let quarter = usize::try_from(space.f_bavail.saturating_mul(space.f_frsize) / 4)?;
        let mut recorder = Self { file: BufWriter::new(file), left: bytes_max.min(quarter) };
        if let Err(error) = recorder.write(&recording::encode_start(start)?) {
            tracing::warn!(
                file = %path.display(),
                "not recording: the data of this node do not fit into a quarter of the free space, \
                 or of the disk: {error:#}"
            );
            std::fs::remove_file(path)?;
            return Ok(None);
        }
        tracing::warn!(
            file = %path.display(),
            "recording all requests and messages; the file contains the configuration and keys"
        );
        Ok(Some(recorder))
    }

    fn write(&mut self, bytes: &[u8]) -> anyhow::Result<()> {
        let left = self.left.checked_sub(bytes.len());
        self.left = left.context("it has reached its maximum size")?;
        Ok(self.file.write_all(bytes)?)
    }

    /// Passes all records to the system, which keeps them if the process crashes.
    fn flush(&mut self) {
        if let Err(error) = self.file.flush() {
            // The next write fails, too, and ends the recording.
            tracing::debug!(%error, "could not write the recording");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{AgentInit, Input, Now, RecordedAgent, Recorder};
    use quorate_cluster::agent::event::{Client, ReplyTo, SessionEvent};
    use quorate_cluster::replay::{Replayed, replay};
    use quorate_model::base::time::{Timestamp, WallTime};
    use quorate_model::state::test_server::schema;
    use quorate_model::state::view::Transport;
    use std::os::unix::fs::PermissionsExt;
    use std::sync::Arc;

    /// Lets an agent start, and opens a session.
    fn run(agent: &mut RecordedAgent) {
        let client = Client {
            identity: quorate_model::base::identity::Identity::for_user("ann"),
            transport: Transport::Ssh,
            source_host: None,
            login_time: WallTime(1),
            admin: false,
            counters: Arc::default(),
        };
        let open = Input::Session(ReplyTo(1), SessionEvent::Open(client));
        for (ms, input) in (0..).zip([Input::Start, open, Input::Tick]) {
            let now = Now { monotonic: Timestamp(1_000 + 500 * ms), wall: WallTime(1) };
            agent.take_in(now, input);
            while let Some(last) = agent.take_effects(now).persist.last() {
                agent.take_in(now, Input::Persisted(last.number));
            }
        }
    }

    #[test]
    fn a_recording_can_be_repeated_also_without_its_last_bytes() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("recording");
        let start = || AgentInit::for_test(&schema(), 1, &[1]);
        run(&mut RecordedAgent::new(start(), Some(&file)).unwrap());
        let mut recording = std::fs::read(&file).unwrap();
        let all = replay(&recording, None).unwrap();
        assert!(all.records > 10 && all.time_ms == 1_000, "{all:?}");
        recording.pop();
        let records = all.records - 1;
        assert_eq!(replay(&recording, None), Ok(Replayed { records, ..all }));
        assert!(replay(b"quorate 0.0.1 recording 1", None).unwrap_err().contains("this version"));
    }

    #[test]
    fn a_recording_has_a_limit_and_never_replaces_another() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("recording");
        let start = AgentInit::for_test(&schema(), 1, &[1]);
        let mut recorder = Recorder::create(&file, &start, 1 << 20).unwrap().unwrap();
        let mode = std::fs::metadata(&file).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        assert!(recorder.write(&vec![0; 1 << 19]).is_ok());
        let full = recorder.write(&vec![0; 1 << 19]).unwrap_err();
        assert!(full.to_string().contains("maximum size"), "{full}");
        drop(recorder);
        let length = std::fs::metadata(&file).unwrap().len();
        assert!(length <= 1 << 20);
        assert!(Recorder::create(&file, &start, 1 << 20).unwrap().is_none());
        assert_eq!(std::fs::metadata(&file).unwrap().len(), length);
    }
}
