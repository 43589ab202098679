// Holds the model and the input files that the commands `recommend`, `similar` and `audience` compute their lists from.
#pragma once

#include <optional>
#include <vector>

#include "cli/commands/commands.hpp"
#include "machine/engine.hpp"
#include "recommend/request/list_resolver.hpp"

namespace concerto {

/// Returns the paths that the command reads, including `another`. Throws Error{kBadInput} for an invalid argument.
[[nodiscard]] std::vector<NamedPath> checked_inputs(const ItemListArguments& arguments, const NamedPath& another = {});

class ListSession {
 public:
  /// Opens the model. The arguments and the log must outlive the session.
  ListSession(const ItemListArguments& arguments, bool include_seen, const Log& log);

  /// Reads the files named in the arguments, starts the backend, and fills `inputs`.
  void read_files();
  // Call `read_files` before using these two accessors.
  [[nodiscard]] ModelFactors& source() { return source_.value(); }
  [[nodiscard]] ThreadPool& pool() { return engine_.value().pool(); }

  const ListRules rules;
  Catalog catalog;
  IdFiles files;
  ListQuery query;
  ListInputs inputs;

 private:
  const ItemListArguments& arguments_;
  const Log& log_;
  std::optional<Engine> engine_;
  std::optional<ModelFactors> source_;
  std::optional<FoldedUsers> histories_;
  std::optional<RecentByUser> recent_;
};

}  // namespace concerto
