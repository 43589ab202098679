// Formats model manifests, version lists and version differences as JSON.
#include "cli/output/model_json.hpp"

#include <nlohmann/json.hpp>

namespace concerto {
namespace {

using Json = nlohmann::ordered_json;

Json changes_json(const std::vector<JsonChange>& changes) {
  Json json = Json::object();
  for (const JsonChange& one : changes) json[one.name] = {{"from", Json::parse(one.from)}, {"to", Json::parse(one.to)}};
  return json;
}

Json id_changes_json(const IdChanges& ids) {
  return {{"kept", ids.kept},
          {"gained", ids.gained.count},
          {"lost", ids.lost.count},
          {"gained_ids", ids.gained.first},
          {"lost_ids", ids.lost.first}};
}

}  // namespace

std::string model_to_json(const Model& model, const std::string& manifest, const std::string& tag) {
  Json json = Json::parse(manifest);
  json.erase("files");
  json.erase("manifest_checksum");
  json["users"] = model.user_ids.used();
  json["items"] = model.item_ids.used();
  if (!tag.empty()) json["tag"] = tag;
  return json.dump(-1, ' ', false, Json::error_handler_t::replace);
}

std::string versions_to_json(const VersionList& list) {
  Json json{{"current", list.current ? Json(*list.current) : Json(nullptr)}, {"versions", Json::array()}};
  if (!list.problem.empty()) json["problem"] = list.problem;
  for (const VersionFacts& version : list.versions) {
    Json one{{"name", version.name},
             {"current", version.name == list.current},
             {"bytes", version.bytes},
             {"trained", Json::parse(version.trained_json)},
             {"metrics", Json::parse(version.metrics_json)},
             {"config", Json::parse(version.config_json)}};
    if (!version.problem.empty()) one["problem"] = version.problem;
    json["versions"].push_back(one);
  }
  return json.dump(-1, ' ', false, Json::error_handler_t::replace);
}

std::string difference_to_json(const VersionDifference& difference) {
  const Json json{{"from", difference.from},
                  {"to", difference.to},
                  {"settings", changes_json(difference.settings)},
                  {"trained", changes_json(difference.trained)},
                  {"metrics", changes_json(difference.metrics)},
                  {"users", id_changes_json(difference.users)},
                  {"items", id_changes_json(difference.items)}};
  return json.dump(-1, ' ', false, Json::error_handler_t::replace);
}

}  // namespace concerto
