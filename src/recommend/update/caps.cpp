// See caps.hpp.
#include "recommend/update/caps.hpp"

#include <algorithm>
#include <array>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/outliers/saturation.hpp"
#include "recommend/histories.hpp"

namespace concerto {
namespace {

constexpr std::size_t kCapCount = 4;
constexpr std::size_t kEnoughValues = 100;  ///< Fewer do not show what is ordinary.

DataSpec capping_rules(const Model& model) {
  DataSpec rules = entry_rules(model, std::nullopt);
  const std::string& action = model.config->data.outliers;
  rules.outliers = action == "keep"    ? OutlierAction::kKeep
                   : action == "error" ? OutlierAction::kError
                                       : OutlierAction::kCap;
  rules.is_implicit = model.objective.is_implicit();
  return rules;
}

}  // namespace

data::OrdinaryRange value_caps(Model& model, std::span<const float> earlier, const UpdateData& data, const Log& log) {
  const DataSpec rules = capping_rules(model);
  std::vector<float>& caps = model.trained.value_caps;
  if (!data::ValueCapping::is_enabled(rules) || model.config->data.outliers.empty()) return {};
  if (caps.size() != kCapCount) {
    if (earlier.size() < kEnoughValues) return {};
    data::ValueSurvey survey(earlier.size(), !rules.is_implicit);
    for (const float value : earlier) {
      if (rules.accepts(value)) survey.add(value);
    }
    const data::OrdinaryRange found = survey.range();
    caps = {found.low, found.high, found.floor, found.ceiling};
  }
  const data::OrdinaryRange range{caps[0], caps[1], false, caps[2], caps[3]};
  const std::vector<float>& values = data.added.values;
  const auto is_outlier = [&](float value) { return rules.accepts(value) && range.capped(value) != value; };
  const auto example = std::ranges::find_if(values, is_outlier);
  if (example == values.end()) return range;
  const std::string fact = fmt::format("the value {} lies far outside all others, which range from {} to {}", *example,
                                       range.low, range.high);
  if (rules.outliers == OutlierAction::kError) throw Error(ErrorCode::kBadInput, fact + "; correct it", data.name);
  const auto count = std::ranges::count_if(std::span(values).first(values.size() - data.events), is_outlier);
  if (static_cast<std::size_t>(count) > std::max<std::size_t>(3, earlier.size() / 100))
    throw Error(
        ErrorCode::kBadInput,
        fmt::format("{}, and so do {} more; use the scale of the training data, or train again", fact, count - 1),
        data.name);
  log.warn(fmt::format("{}: {}; such values are capped", data.name, fact));
  return range;
}

void cap_sums(Model& model, const CompressedRows& before, CompressedMatrix& all, const UpdateData& data,
              const Log& log) {
  const DataSpec rules = capping_rules(model);
  if (!data::PairWeightCapping::is_enabled(rules)) return;
  std::vector<float>& caps = model.trained.sum_caps;
  if (caps.size() != kCapCount) {
    data::PairWeightCapping training(rules);
    // The range of the sums stands in for that of the lines. Aged weights say nothing about the smallest line.
    training.survey_lines(std::array{model.reference_time ? 1.0F : model.lowest_value, model.highest_value});
    training.survey_sums(before);
    (void)training.detect_extremes();
    caps = training.limits();
  }
  data::PairWeightCapping capping(rules);
  capping.survey_lines(data.added.values);
  capping.reuse_limits(std::span<const float, kCapCount>(caps), before);
  BuildCounts counts;
  const auto id_text = [&](Side side, RowIndex row) {
    return (side == Side::kUsers ? model.user_ids : model.item_ids).text(row);
  };
  capping.report(capping.cap(all.view(), all.values), id_text, counts);
  for (const std::string& line : counts.outliers) log.warn(fmt::format("{}: {}", data.name, line));
}

}  // namespace concerto
