//! The response to Capabilities (3.2).

use super::proto::{CapabilityResponse, Encoding, ModelData};
use crate::yang::libyang::header_arguments;
use crate::yang::schema::{Module, Schema};

/// Returns the models and the encodings. That takes time with large models.
pub(crate) fn capabilities(schema: &Schema) -> CapabilityResponse {
    let model = |module: &Module| {
        let [organization, version] =
            header_arguments(&module.source, ["organization", "openconfig-version"]);
        ModelData {
            name: module.name.to_string(),
            organization: Vec::from_iter(organization.unwrap_or_default().split_whitespace())
                .join(" "),
            version: version.unwrap_or_else(|| module.revision.to_string()),
        }
    };
    CapabilityResponse {
        supported_models: schema.modules.iter().filter(|it| it.implemented).map(model).collect(),
        supported_encodings: [Encoding::Json, Encoding::JsonIetf, Encoding::Proto, Encoding::Ascii]
            .map(i32::from)
            .into(),
        g_nmi_version: "0.10.0".to_owned(),
        extension: Vec::new(),
    }
}
