//! Reads the two datastores of a `<compare>` (RFC 9144), from the same revision.

use crate::app_host::pages::RequestedPages;
use crate::service::ClientSession;
use crate::service::read::consistency::ReadView;
use quorate_model::request::access::NMDA_MODULE;
use quorate_model::request::error::RequestError;
use quorate_model::state::compare::{self, Compare, ComparedSide};
use quorate_model::state::read::ReadOutput;
use quorate_model::yang::tree::Tree;
use std::sync::Arc;

/// The data that a `<compare>` compares.
pub(crate) struct ComparedData {
    /// The source and the target.
    pub(crate) sides: [ComparedSide; 2],
    /// The paths of the providers whose state is missing.
    pub(crate) incomplete: Vec<String>,
    /// True if the data may lack acknowledged changes.
    pub(crate) is_stale: bool,
}

impl ClientSession {
    /// Reads the source and the target of a comparison.
    pub(crate) async fn compared(
        &self,
        compare: &Compare,
        private: Option<Tree>,
    ) -> Result<ComparedData, RequestError> {
        let record = self.record("compare");
        let result = self.read_sides(compare, private).await;
        record.finish(&result);
        result
    }

    async fn read_sides(
        &self,
        compare: &Compare,
        private: Option<Tree>,
    ) -> Result<ComparedData, RequestError> {
        let ReadView { view, is_stale } =
            self.view_to_read(Some(self.service.limits.reads.consistency)).await?;
        let access = self.authorize(&view, compare::MODULE, "compare").await?;
        // The differences reveal the same data as a read.
        let access = self.also_permits(access, NMDA_MODULE, "get-data")?;

        let mut sides = <[ComparedSide; 2]>::default();
        let mut incomplete = Vec::new();
        for (side, read) in sides.iter_mut().zip(compare.reads()) {
            let Some(datastore) = read.datastore() else { continue };
            let view = self.view_with(Arc::clone(&view), datastore, private.clone()).await?;
            let whole = view.datastore(datastore).cloned().unwrap_or_default();
            let configured = self.readable(&access, datastore, whole).await?;

            let is_operational = read.has_state();
            let answered =
                self.answer(access.clone(), read, view, &RequestedPages::default()).await?;
            incomplete.extend(answered.incomplete);
            if let ReadOutput::Data(selected, _, _, provenance) = answered.output {
                *side = ComparedSide {
                    selected,
                    configured,
                    provenance: is_operational.then_some(provenance),
                };
            }
        }

        incomplete.dedup();
        Ok(ComparedData { sides, incomplete, is_stale })
    }
}
