//! The validators that this node remembers, because changes must not pass them while they are away.

use super::registry::Registry;
use crate::runtime::handle::AgentHandle;
use crate::runtime::lock;
use quorate_cluster::agent::OwnValidators;
use quorate_model::base::cluster::validators::ValidatorOptions;

impl Registry {
    /// Returns the validators for the start of the agent.
    pub(crate) fn validators(&self) -> OwnValidators {
        lock(&self.state).validators.clone()
    }

    /// Forgets the validators with these names, and remembers none of them again.
    pub(crate) fn retire(&self, names: &[String]) {
        let mut state = lock(&self.state);
        state.validators.retired_validators = names.iter().cloned().collect();
        state.validators.registered.retain(|name, _| !names.contains(name));
        state.known.retain(|name, known| !names.contains(name) || !known.is_removable());
    }

    /// Returns whether the node lists an application with this name.
    pub(crate) fn lists(&self, name: &str) -> bool {
        lock(&self.state).known.contains_key(name)
    }

    /// Remembers a validator, or forgets one without options. Returns whether anything has changed.
    pub(crate) fn set_validator(&self, name: &str, options: Option<&ValidatorOptions>) -> bool {
        let validators = &mut lock(&self.state).validators;
        match options.filter(|_| !validators.retired_validators.contains(name)) {
            Some(options) => {
                validators.registered.insert(name.to_owned(), options.clone()).as_ref()
                    != Some(options)
            }
            None => validators.registered.remove(name).is_some(),
        }
    }

    /// Records the releases that only the memory of the agent has.
    pub(crate) fn copy_released_validators(&self, agent: &AgentHandle) {
        // The lock comes first, so that an older view cannot replace a newer one.
        let mut state = lock(&self.state);
        state.validators.released_validators.clone_from(&agent.view().released_validators);
    }
}
