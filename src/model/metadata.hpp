// Converts the provenance and the metrics of a model from and to the JSON of manifests and reports.
#pragma once

#include "concerto/model/model.hpp"

#include "base/json.hpp"

namespace concerto {

/// Leaves out the fields that are unset or zero.
[[nodiscard]] Json provenance_json(const Provenance& provenance);
/// Does the opposite for a JSON object. A field with an unknown name or type goes to `Provenance::other_fields`.
[[nodiscard]] Provenance parse_provenance(Json json);

/// Returns an object such as {"recall@20": 0.3}.
[[nodiscard]] Json metrics_json(const NamedMetrics& metrics);

}  // namespace concerto
