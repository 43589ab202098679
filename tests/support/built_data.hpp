// Builds data sets in memory, and writes and reads prepared directories that have no record, in one call each.
#pragma once

#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "data/build/builder.hpp"
#include "data/partition.hpp"
#include "data/prepared/stored_lines.hpp"

namespace concerto {

struct BuiltDataset {
  Dataset train;
  std::optional<HeldOut> test;
  std::optional<HeldOut> validation;
  BuildCounts counts;
  std::optional<double> reference_time;
};

inline BuiltDataset build_dataset(RawRatings raw, DataSpec spec, const std::optional<SplitOptions>& test,
                                  const std::optional<SplitOptions>& validation, ThreadPool& pool) {
  const builder::Workspace space(pool);
  spec.splits = {test, validation};
  builder::Built built = builder::build({{std::move(raw), space}}, std::move(spec), space).value();
  return {std::move(built.train).value(), std::move(built.test), std::move(built.validation), std::move(built.counts),
          built.reference_time};
}

/// Gives `writer` a training set, and a test set unless that is null.
inline void write_sets(prepared::Writer& writer, const Dataset& train, const HeldOut* test) {
  const auto all_of = [](const IdMap& ids) { return prepared::RowLayout{ids.size(), chunk_rows(ids.size())}; };
  writer.set_rows(all_of(train.users()), all_of(train.items()));
  train.users().write_image(false, writer.sink("users.ids"));
  train.items().write_image(false, writer.sink("items.ids"));
  writer.by_user().append(0, train.by_user(), train.times());
  writer.by_item().append(0, train.by_item());
  if (test == nullptr) return;
  prepared::HeldOutWriter& files = writer.held_out_writer(prepared::kTestPart);
  files.known.append(0, test->known.view());
  files.append_unknown(*test);
  files.unknown_users = test->unknown_users;
}

inline void write_prepared(const Dataset& train, const std::filesystem::path& directory, const HeldOut* test,
                           const MergeFacts& merging) {
  prepared::Writer writer(directory, {});
  write_sets(writer, train, test);
  writer.commit(merging);
}

struct MappedData {
  Dataset dataset;
  std::optional<HeldOut> held_out;
};

/// Maps a directory and reads its test set, which verifies both.
inline MappedData map_whole(const std::filesystem::path& directory, ThreadPool& pool) {
  Dataset::Opened opened = Dataset::map(directory, pool);
  const RowRange users{0, opened.dataset.users().size()};
  MappedData whole{std::move(opened.dataset), std::nullopt};
  if (!opened.held_out.is_there()) return whole;
  whole.held_out.emplace(opened.held_out.of_users({&users, 1}, true)).unknown_users =
      opened.held_out.facts().unknown_users;
  return whole;
}

inline RawRatings read_prepared(const std::filesystem::path& directory, ThreadPool& pool) {
  return prepared::lines_of_matrix(std::make_shared<const PreparedDirectory>(directory, pool)).read_all();
}

}  // namespace concerto
