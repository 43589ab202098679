// The model and the files from which `recommend`, `similar` and `audience` make their lists.
#pragma once

#include <optional>
#include <vector>

#include "app/commands/commands.hpp"
#include "recommend/request/list_resolver.hpp"
#include "setup/engine.hpp"

namespace concerto {

/// Returns the paths that the command reads, including `another`. Throws Error{kBadInput} for an invalid argument.
[[nodiscard]] std::vector<NamedPath> checked_inputs(const ItemListArguments& arguments, const NamedPath& another = {});

class ListSession {
 public:
  /// Opens the model. The arguments and the log must outlive the session.
  ListSession(const ItemListArguments& arguments, bool include_seen, const Log& log);

  /// Reads the files of the arguments, starts the backend, and fills `inputs`.
  void read_files();
  // These two need `read_files` first.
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
