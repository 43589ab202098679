// What one parser remembers about the dictionary of a column of ids, so that each of its texts is checked and looked up
// once instead of once for each row.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "data/labels/label_list.hpp"
#include "data/labels/label_table.hpp"
#include "data/table/cells.hpp"

namespace concerto::data {

class CodedLabels {
 public:
  /// Marks an id of a chunk as a code in the dictionary, rather than a position in the chunk's LabelList.
  static constexpr std::uint32_t kCoded = std::uint32_t{1} << 31U;

  /// Forgets everything unless the cells have the same dictionary as before. A chunk must use only one.
  void use(const Cells& cells);

  /// Takes rows until a label fails `is_plain`, which is not asked again about a label that has passed. Returns their
  /// number.
  template <class IsPlain>
  std::size_t take(const Cells& cells, std::size_t first, std::span<std::uint32_t> ids, const IsPlain& is_plain) {
    for (std::size_t k = 0; k < ids.size(); ++k) {
      const std::int32_t code = cells.code(first + k);
      if (code < 0) return k;
      if (has_passed_[code] == 0 && !is_plain(cells.dictionary()[code])) return k;
      has_passed_[code] = 1;
      ids[k] = kCoded | static_cast<std::uint32_t>(code);
    }
    return ids.size();
  }

  /// Returns the label of an id of either kind.
  [[nodiscard]] std::string_view text(std::uint32_t id, const LabelList& labels) const {
    return id < kCoded ? labels.texts()[id] : std::string_view(cells_.dictionary()[id - kCoded]);
  }
  /// Replaces each id, of either kind, by the number of its label in `table`.
  void number(std::span<std::uint32_t> ids, LabelList& labels, LabelTable& table);

 private:
  Cells cells_;                           // They keep the dictionary alive, so that no other gets its address.
  std::vector<std::uint8_t> has_passed_;  // by code
  std::vector<std::uint32_t> by_code_;    // The number in the table, or kNoRow.
  std::vector<std::uint32_t> by_position_;
  std::uint64_t generation_ = 0;  // of the table
};

}  // namespace concerto::data
