//! The response to Capabilities (3.2).

use super::proto::{CapabilityResponse, Encoding, ModelData};
use quorate_model::yang::libyang::header_arguments;
use quorate_model::yang::schema::{Module, Schema};

/// Returns the models and the encodings. That takes time with large models.
pub fn capabilities(schema: &Schema) -> CapabilityResponse {
    let implemented = schema.modules.iter().filter(|module| module.implemented);
    let encodings = [Encoding::Json, Encoding::JsonIetf, Encoding::Proto, Encoding::Ascii];

    CapabilityResponse {
        supported_models: implemented.map(model_data).collect(),
        supported_encodings: encodings.map(i32::from).into(),
        g_nmi_version: "0.10.0".to_owned(),
        extension: Vec::new(),
    }
}

fn model_data(module: &Module) -> ModelData {
    let [organization, version] =
        header_arguments(&module.source.text(), ["organization", "openconfig-version"]);

    // In the source, the organization often takes several lines.
    let organization = organization.unwrap_or_default();
    let words: Vec<_> = organization.split_whitespace().collect();

    ModelData {
        name: module.name.to_string(),
        organization: words.join(" "),
        version: version.unwrap_or_else(|| module.revision.to_string()),
    }
}
