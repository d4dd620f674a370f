//! An application whose generated code is for the offered models. It follows a converted copy of running
//! until the switch (PROTOCOL K6).

use crate::app_protocol::attach::{Attach, ChangePhase, may_touch};
use quorate_model::request::error::RequestError;
use quorate_model::request::keyed_path::KeyedPath;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::Tree;
use std::collections::BTreeMap;
use std::sync::Arc;

/// How the subscriptions of such an application map to the served models.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Trial {
    /// Names the nodes of its code that replace served ones.
    pub(crate) replaced: String,
    /// For each subscription, the innermost node around it that the served models have. Empty for the root.
    served: Vec<Vec<NodeId>>,
    /// The same as texts, if it would check changes.
    pub(crate) checked: Vec<String>,
}

impl Trial {
    /// Returns false if a change of running leaves the data alone from which its copy is made.
    pub(crate) fn may_be_concerned(&self, before: &Tree, after: &Tree) -> bool {
        self.served.iter().any(|path| may_touch(path, &BTreeMap::new(), before, after))
    }
}

impl Attach {
    /// Parses the parameters, and returns the models in which the application gets its changes. `replaced`
    /// is set if its code is for the offered ones.
    ///
    /// # Errors
    /// A parameter is wrong, or those models lack a path.
    pub(crate) fn with_its_models(
        served: &Arc<Schema>,
        params: &str,
        replaced: Option<String>,
    ) -> Result<(Self, Arc<Schema>), RequestError> {
        let Some((offered, replaced)) = served.offered.get().zip(replaced) else {
            return Ok((Self::parse(served, params)?, Arc::clone(served)));
        };
        Ok((Self::parse_on_trial([served, offered], params, replaced)?, Arc::clone(offered)))
    }

    /// An application on trial only gets commits.
    fn parse_on_trial(
        [served, offered]: [&Schema; 2],
        params: &str,
        replaced: String,
    ) -> Result<Self, RequestError> {
        let mut attach = Self::parse(offered, params)?;
        let served_part = |path: &[NodeId]| {
            let texts = path.iter().rev().map(|node| offered.path_names(*node));
            let mut found = texts.filter_map(|text| {
                let node = KeyedPath::parse(served, &text).ok()??.node;
                Some((served.path_to(Some(node)), text))
            });
            found.next().unwrap_or_else(|| (Vec::new(), "/".to_owned()))
        };
        let (served, mut checked): (Vec<_>, Vec<_>) =
            attach.subscriptions.iter().map(|it| served_part(&it.path)).unzip();

        if !attach.is_validator() {
            checked.clear();
        }
        attach.phases.retain(|phase| *phase == ChangePhase::Commit);
        attach.trial = Some(Trial { replaced, served, checked });
        Ok(attach)
    }
}
