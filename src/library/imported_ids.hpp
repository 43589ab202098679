// Collects the id of each row of factors that were trained elsewhere, for `concerto import` and for Python.
#pragma once

#include <string>
#include <string_view>

#include "concerto/library/ratings.hpp"

#include "data/table/cells.hpp"

namespace concerto {

/// The ids are stored as numbers if all are small integers, as in training data, and otherwise as names. They keep
/// their spelling.
class ImportedIds {
 public:
  /// Files do not distinguish numbers from strings of digits. Set `keeps_type` for a typed table of the calling
  /// program, so that such strings stay strings.
  explicit ImportedIds(bool keeps_type = false) : keeps_type_(keeps_type) {}

  void add(std::string_view text);
  /// Adds the id in one cell. Throws Error{kBadInput}, naming `where`, for a missing id and for a floating-point number
  /// that is not an exact integer.
  void add(const data::Cells& cells, std::size_t row, const std::string& where);

  [[nodiscard]] const IdArray& array() const noexcept { return ids_; }
  [[nodiscard]] bool operator==(const ImportedIds& other) const {
    return ids_.values == other.ids_.values && ids_.names == other.ids_.names;
  }

 private:
  void add_number(std::int64_t number);
  void add_name(std::string name);

  bool keeps_type_;
  IdArray ids_;
};

}  // namespace concerto
