// Translates the arguments of `recommend`, `similar` and `audience` into a `Recommender` and its options.
#pragma once

#include <vector>

#include "api/recommender_state.hpp"
#include "cli/commands/commands.hpp"

namespace concerto {

/// Returns the paths that the command reads, including `another`. Throws Error{kBadInput} for an invalid argument.
[[nodiscard]] std::vector<NamedPath> checked_inputs(const ItemListArguments& arguments, const NamedPath& another = {});

class ListSession {
 public:
  /// Opens the model. The arguments must outlive the session.
  ListSession(const ItemListArguments& arguments, bool include_seen, const Log& log);

  /// Reads the other files that the arguments name.
  void read_files();
  /// Passes the lists to `visit`. Call `read_files` first.
  void visit_lists(Side side, ListSubjects subjects, const VisitLists& visit);

  const ListRules rules;
  const Recommender recommender;
  Recommender::State& state = recommender.state();
  const Catalog& catalog = state.catalog.value();
  IdFiles files;
  RecommendOptions options;
  Recommender::State::QueryWithInputs question;

 private:
  const ItemListArguments& arguments_;
  FoldedUsers histories_;
};

}  // namespace concerto
