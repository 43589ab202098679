// See coded_labels.hpp.
#include "table/parser/coded_labels.hpp"

#include <algorithm>
#include <utility>

#include "concerto/base/ids.hpp"

namespace concerto::data {

void DictionaryLabelCache::set_dictionary(const Cells& cells) {
  const std::span<const std::string_view> dictionary = cells.dictionary();
  if (dictionary.data() == cells_.dictionary().data() && dictionary.size() == by_code_.size()) return;
  cells_ = cells;
  has_passed_.assign(dictionary.size(), 0);
  by_code_.assign(dictionary.size(), kNoRow);
}

void DictionaryLabelCache::assign_numbers(std::span<std::uint32_t> ids, LabelList& labels, LabelTable& table) {
  if (std::exchange(generation_, table.generation()) != table.generation()) std::ranges::fill(by_code_, kNoRow);
  const std::size_t first_new = labels.size();
  std::vector<std::uint32_t> new_codes;
  for (const std::uint32_t id : by_code_.empty() ? ids.first(0) : ids) {
    if (id < kCoded || by_code_[id - kCoded] != kNoRow) continue;
    // Any value other than `kNoRow` marks the code as added.
    by_code_[id - kCoded] = labels.insert_view(cells_.dictionary()[id - kCoded]);
    new_codes.push_back(id - kCoded);
  }
  by_position_.resize(labels.size());
  table.insert(labels.texts(), by_position_.data());
  for (std::size_t k = 0; k < new_codes.size(); ++k) by_code_[new_codes[k]] = by_position_[first_new + k];
  for (std::uint32_t& id : ids) id = id < kCoded ? by_position_[id] : by_code_[id - kCoded];
}

}  // namespace concerto::data
