// A parser's cache for a dictionary-encoded column of string ids. With it, each string is validated and looked up once
// instead of once per row.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "table/labels/label_list.hpp"
#include "table/labels/label_table.hpp"
#include "table/typed/cells.hpp"

namespace concerto::data {

class DictionaryLabelCache {
 public:
  /// The flag that marks an id in a chunk as a dictionary code rather than a position in the chunk's `LabelList`.
  static constexpr std::uint32_t kCoded = std::uint32_t{1} << 31U;

  /// Switches to the dictionary of `cells`, and clears the cache if it differs from the previous one. A chunk must use
  /// only one dictionary.
  void set_dictionary(const Cells& cells);

  /// Writes the dictionary codes of the rows from `first` on to `ids`, each with the bit `kCoded` set, and returns how
  /// many it wrote. Stops at a null or at a label that fails `is_plain`. A label that has passed is not checked again.
  template <class IsPlain>
  std::size_t read_codes(const Cells& cells, std::size_t first, std::span<std::uint32_t> ids, const IsPlain& is_plain) {
    for (std::size_t k = 0; k < ids.size(); ++k) {
      const std::int32_t code = cells.code(first + k);
      if (code < 0) return k;
      if (has_passed_[code] == 0 && !is_plain(cells.dictionary()[code])) return k;
      has_passed_[code] = 1;
      ids[k] = kCoded | static_cast<std::uint32_t>(code);
    }
    return ids.size();
  }

  /// Returns the label of `id`, which is either a dictionary code with the bit `kCoded` set or a position in `labels`.
  [[nodiscard]] std::string_view text(std::uint32_t id, const LabelList& labels) const {
    return id < kCoded ? labels.texts()[id] : std::string_view(cells_.dictionary()[id - kCoded]);
  }
  /// Replaces each id with the number of its label in `table`. On input, an id is either a dictionary code with the bit
  /// `kCoded` set or a position in `labels`.
  void assign_numbers(std::span<std::uint32_t> ids, LabelList& labels, LabelTable& table);

 private:
  Cells cells_;  // Keeps the dictionary alive, so that no other dictionary can reuse its address.
  // For each dictionary code, whether its label has passed the `is_plain` test of `read_codes`.
  std::vector<std::uint8_t> has_passed_;
  // For each dictionary code, the number of its label in the `LabelTable`, or `kNoRow`.
  std::vector<std::uint32_t> by_code_;
  std::vector<std::uint32_t> by_position_;
  std::uint64_t generation_ = 0;  // The generation of the `LabelTable` for which `by_code_` is valid.
};

}  // namespace concerto::data
