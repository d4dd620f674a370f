//! Remembers where the cluster has the passwords of `logins.users`. A member that starts without this
//! setting protects them even before it has heard from the others.

use crate::limits::ALARM_POLL_MS;
use crate::runtime::clock;
use crate::runtime::files::plain_files::PlainFiles;
use crate::runtime::tasks::spawn_blocking;
use crate::service::SessionService;
use quorate_model::yang::schema::Schema;
use std::path::{Path, PathBuf};

const FILE: &str = "password-leaf";
const FILE_BYTES_MAX: usize = 64 << 10;

fn saved_path(data_dir: &Path) -> String {
    let bytes = PlainFiles(data_dir.to_owned()).read(FILE, FILE_BYTES_MAX).unwrap_or_default();
    String::from_utf8(bytes).unwrap_or_default()
}

/// Lets a member of a cluster protect the leaf that it knew last.
pub(crate) fn load(data_dir: &Path, schema: &Schema) {
    schema.set_passwords_of_members(saved_path(data_dir).lines(), false);
}

impl SessionService {
    /// Keeps the file up to date until the shutdown.
    pub(crate) async fn remember_password_leaf(self, data_dir: PathBuf) {
        let schema = &self.server.schema;
        let mut shutdown = self.shutdown();
        let mut saved = saved_path(&data_dir);
        loop {
            let leaf = schema.foreign_password().or(schema.secrets.of_logins.first().copied());
            let path = leaf.map(|leaf| schema.path_names(leaf)).unwrap_or_default();
            if path != saved {
                let files = PlainFiles(data_dir.clone());
                let save = move || {
                    files
                        .replace([FILE, &format!("{FILE}.tmp")], |out| {
                            out.write_all(path.as_bytes())
                        })
                        .map(|()| path)
                };
                // After an error, the next round tries again.
                saved = spawn_blocking(save).await.ok().and_then(Result::ok).unwrap_or(saved);
            }

            tokio::select! {
                () = clock::sleep_until_multiple(ALARM_POLL_MS) => {}
                () = shutdown.requested() => return,
            }
        }
    }
}
