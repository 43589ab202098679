// The factors that the asks of a query are about: of known users or items, or folded in from histories.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "serve/views/query.hpp"
#include "serve/views/view.hpp"

namespace concerto::serve {

/// Lists of ids as rows, each looked up once however many asks share it.
class ItemLookup {
 public:
  struct Found {
    std::vector<RowIndex> rows;  ///< ascending, each once
    std::size_t unknown = 0;
  };
  explicit ItemLookup(const Catalog& catalog) : catalog_(catalog) {}
  /// None of null.
  [[nodiscard]] const Found& of(const Ids& ids);

 private:
  const Catalog& catalog_;
  std::map<const void*, Found> found_;
};

struct Subject {
  std::optional<Refusal> problem{};  ///< then it has no factors
  std::vector<RowIndex> met{};       ///< items that no list has for it, ascending
  std::size_t unknown_items = 0;     ///< of its history
};

struct Subjects {
  std::vector<Subject> list;  ///< by ask
  FactorTable factors;        ///< likewise
};

/// `backend` is this thread's.
[[nodiscard]] Subjects subjects_of(const Query& query, const View& view, Backend& backend, Deadline deadline);

}  // namespace concerto::serve
