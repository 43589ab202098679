// Collects the id of each row of factors that were trained elsewhere, for `concerto import` and for Python.
#pragma once

#include <string>
#include <string_view>

#include "concerto/library/ratings.hpp"

#include "table/typed/cells.hpp"

namespace concerto {

/// The ids are stored as numbers if all are small integers, as in training data, and otherwise as names. They keep
/// their spelling.
class ImportedIds {
 public:
  /// With `keeps_type`, a string of digits stays a string instead of becoming a number. Set it for a typed table from
  /// the calling program, but not for a file, which does not distinguish the two.
  explicit ImportedIds(bool keeps_type = false) : keeps_type_(keeps_type) {}

  void add(std::string_view text);
  /// Adds the id in one cell. Throws Error{kBadInput} for a missing id and for a floating-point number that is not an
  /// exact integer, with `where` as the location of the error.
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
