// See input_lines.hpp.
#include "data/input_lines.hpp"

#include <memory>

#include "data/build/split.hpp"

namespace concerto {

InputLines::InputLines(CompressedMatrix matrix, std::vector<std::int64_t> ticks, RawRatings without_rows)
    : others(std::move(without_rows)) {
  const auto memory = std::make_shared<const std::pair<CompressedMatrix, std::vector<std::int64_t>>>(std::move(matrix),
                                                                                                     std::move(ticks));
  by_user = {memory->first.view(), memory};
  times = memory->second;
}

void InputLines::keep_others(const std::function<bool(Side, const std::string&)>& is_kept) {
  std::vector<Part> parts;
  parts.reserve(others.size());
  for (EntryIndex k = 0; k < others.size(); ++k) {
    const bool stays = is_kept(Side::kUsers, others.users.text(others.users.values[k])) &&
                       is_kept(Side::kItems, others.items.text(others.items.values[k]));
    parts.push_back(stays ? Part::kTrain : Part::kDropped);
  }
  keep_training_part(others, parts);
  ThreadPool alone(1);
  drop_unused_labels(others, alone);
}

}  // namespace concerto
