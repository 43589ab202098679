// Answers which configuration keys each loss and solver supports, using `kSupportTable`.
#include "config/losses.hpp"

#include <utility>

#include <fmt/format.h>

#include "keys/keys.hpp"

namespace concerto::config {

std::vector<std::string_view> keys_unsupported_by(std::string_view loss) {
  std::vector<std::string_view> keys;
  for (const SettingSupport& row : kSupportTable) {
    const auto accepts = [&](const SolverInfo& solver) {
      return solver.loss == loss && row.for_solver(solver.kind) != Support::kNo;
    };
    if (loss != "auto" && row.value.empty() && std::ranges::none_of(kSolverTable, accepts)) keys.push_back(row.key);
  }
  return keys;
}

bool is_in_use(const SettingSupport& row, Config config) {
  const Key key = key_of(config, row.key);
  return row.value.empty() ? !has_default(key) : value_of(key) == Json(row.value);
}

std::string solvers_that_support(const SettingSupport& row) {
  std::string text;
  std::string_view last_key;
  for (const SolverInfo& solver : kSolverTable) {
    if (row.for_solver(solver.kind) != Support::kYes) continue;
    if (!text.empty()) text += " or ";
    if (std::exchange(last_key, solver.key) != solver.key) text += fmt::format("{} = ", solver.key);
    text += fmt::format(R"("{}")", solver.name);
  }
  return text;
}

}  // namespace concerto::config
