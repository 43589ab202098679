// Implements `SpilledPreparation`, which runs the steps of an on-disk preparation in order: reading, selection and
// assembly.
#include <algorithm>
#include <utility>

#include "base/check.hpp"
#include "base/system/pages.hpp"
#include "data/build/split.hpp"
#include "data/prepared/part_joining.hpp"
#include "data/prepared/stored_lines.hpp"
#include "data/spill/assembly.hpp"
#include "data/spill/spill.hpp"
#include "data/spill/stored_source.hpp"
#include "io/storage/storage.hpp"
#include "table/text/times.hpp"

namespace concerto {
namespace {

/// Returns the folder for temporary files, which is the parent of a local `directory`. Symbolic links are resolved,
/// because their target is the disk that has space for the data.
std::filesystem::path spill_folder_for(const std::filesystem::path& directory) {
  if (storage::is_remote(directory)) return storage::folder_beside(directory);
  const std::filesystem::path real = std::filesystem::weakly_canonical(std::filesystem::absolute(directory));
  return (real.has_filename() ? real : real.parent_path()).parent_path();
}

void write_spilled_lines(const spill::SpilledRatings& file, prepared::LinesWriter out, const spill::Workspace& space) {
  for (const Side side : {Side::kUsers, Side::kItems}) {
    out.begin_labels(file.column(side), file.labels(side).size());
    file.labels(side).for_each([&out](std::uint32_t, std::string_view label) { out.add_label(label); });
  }
  const spill::EntryFile& entries = file.entries;
  const auto write = [&](const auto& column) {
    out.begin_array(column.exists() ? entries.size : 0);
    space.for_each_batch(entries.size,
                         [&](EntryIndex begin, EntryIndex end) { out.add_numbers(column.read(begin, end)); });
  };
  write(entries.users);
  write(entries.items);
  write(entries.values);
  write(entries.times);
}

}  // namespace

struct SpilledPreparation::State {
  std::filesystem::path directory;
  spill::Workspace space;
  std::unique_ptr<spill::SpilledRatings> training;
  std::unique_ptr<spill::SpilledRatings> test;
  MakeTest make_test;
  bool returns_labels;
  spill::JobPreparation* job;
  std::unique_ptr<spill::SpilledRatings> validation{};

  std::unique_ptr<spill::SpilledRatings>& file(Input input) {
    if (input == Input::kValidation) return validation;
    return input == Input::kTraining ? training : test;
  }
};

SpilledPreparation::SpilledPreparation(const std::filesystem::path& directory, const SpillOptions& options,
                                       ThreadPool& pool)
    : state_(std::make_unique<State>(State{
          directory, {spill_folder_for(directory), options, pool}, {}, {}, {}, options.returns_labels, options.job})) {
  (void)remove_abandoned(directory);  // Its disk space may be needed.
}

SpilledPreparation::~SpilledPreparation() = default;

const RawRatings& SpilledPreparation::read(Input input, const std::filesystem::path& path, const ReadOptions& options) {
  auto& own = state_->file(input);
  const auto& other = input == Input::kTraining ? state_->test : state_->training;
  own.reset();
  release_freed_memory();
  const data::Team& team = state_->space.team();
  spill::JobPreparation* const job = input == Input::kTraining ? state_->job : nullptr;
  team.run_together([&] {
    own = std::make_unique<spill::SpilledRatings>(
        job != nullptr && job->stored ? spill::read_spilled(job->stored(options), other.get(), state_->space)
                                      : spill::read_spilled(path, options, other.get(), state_->space));
  });
  if (job != nullptr)
    job->largest_share = static_cast<double>(team.max(own->parsed)) / static_cast<double>(team.sum(own->entries.size));
  if (job != nullptr && job->amend) team.run_together([&] { job->amend(*own, state_->space); });
  release_freed_memory();
  if (state_->returns_labels) {
    own->user_labels.for_each([&](std::uint32_t, std::string_view id) { own->metadata.users.labels.emplace_back(id); });
    own->item_labels.for_each([&](std::uint32_t, std::string_view id) { own->metadata.items.labels.emplace_back(id); });
  }
  return own->metadata;
}

bool SpilledPreparation::has_repeats(Input input) {
  const auto& own = state_->file(input);
  CONCERTO_CHECK(own != nullptr, "the input was read");
  const spill::Buckets users = spill::bucket_by_user(own->entries, state_->space);
  bool has_some = false;
  for (std::size_t bucket = 0; bucket < users.size() && !has_some; ++bucket)
    has_some = concerto::has_repeats(spill::as_ratings(users.read(bucket)), state_->space.pool());
  return state_->space.team().any(has_some);
}

void SpilledPreparation::take_test_from(MakeTest make) {
  state_->make_test = std::move(make);
}

std::optional<PreparedFacts> SpilledPreparation::write(const DatasetOptions& options,
                                                       const std::optional<SplitOptions>& split, bool stops_at_repeat) {
  const auto training = std::move(state_->training);
  const auto test = std::move(state_->test);
  const auto validation = std::move(state_->validation);
  CONCERTO_CHECK(training != nullptr, "the input was read");
  CONCERTO_CHECK(options.half_life_seconds == 0.0 || state_->job != nullptr, "weights of age are not prepared");
  CONCERTO_CHECK(!split || (!test && !state_->make_test), "one test part");
  const data::Team& team = state_->space.team();
  if (!test && state_->make_test) {
    // The `make_test` callback needs id maps in memory. They take a row, a 64-bit word, an offset and a rank for each
    // id, plus the text of the labels.
    const std::uint64_t text = team.sum(training->user_labels.text_bytes()) + training->item_labels.text_bytes();
    state_->space.plan_memory(training->tables + spill::IdMemory{0, 24 * training->tables.ids * team.size() + text},
                              team.sum(training->entries.size));
  }
  spill::JobPreparation alone;
  spill::JobPreparation& job = state_->job != nullptr ? *state_->job : alone;
  job.results = {};
  const std::filesystem::path& directory = state_->directory;
  prepared::Writer writer(team.size() > 1 ? prepared::part_folder(directory, team.index()) : directory,
                          state_->space.key());
  if (job.stores_source) {
    write_spilled_lines(*training, prepared::LinesWriter(writer.file(prepared::kSourceLines)), state_->space);
    spill::times_of(training->entries, state_->space).for_each([&job](std::span<const std::int64_t> times) {
      job.results.has_undated_lines |= std::ranges::any_of(times, data::is_missing_time);
    });
    const spill::EntryFile& entries = training->entries;
    state_->space.for_each_batch(entries.values.exists() ? entries.size : 0, [&](EntryIndex begin, EntryIndex end) {
      job.results.has_missing_values |=
          std::ranges::count(entries.values.read(begin, end), prepared::kMissingValue) > 0;
    });
  }
  DatasetOptions building = options;
  if (state_->job == nullptr) building.keep_left_out = false;
  std::vector<spill::HeldOutSplit> splits;
  if (split) splits.push_back({Part::kTest, *split});
  if (job.validation) splits.push_back({Part::kValidation, *job.validation});

  DatasetOptions selecting = building;
  selecting.by_time = options.by_time && !stops_at_repeat;
  spill::Selection selected = spill::select_entries(*training, selecting, splits, state_->space);
  require_training_part(team.sum(selected.kept.size), selected.counts, options);
  if (split) require_held_out_part(team.sum(selected.test.size), Part::kTest);
  if (job.validation) require_held_out_part(team.sum(selected.validation.size), Part::kValidation);

  spill::Assembly assembly(writer, *training, std::move(selected), validation.get(), building, job, state_->space);
  if (test) {
    assembly.add_test(std::move(*test));
  } else if (state_->make_test) {
    assembly.add_test(state_->make_test);
  }
  if (!assembly.write(stops_at_repeat)) return std::nullopt;
  const prepared::BuildResults& results = job.results;
  if (job.complete && job.writes_directory()) job.complete(writer);
  const prepared::Header& header = writer.commit({options.duplicates, results.counts.merged_duplicates, options.events},
                                                 [this] { state_->space.throw_if_stopped(); });
  if (team.size() > 1) prepared::join_parts(directory, header, job.homes, state_->space.key(), team);
  const prepared::TrainingSummary& summary = results.summary;
  return PreparedFacts{
      summary.users,   summary.items,
      summary.entries, summary.extremes,
      results.counts,  split || test || state_->make_test ? std::optional(results.test_facts) : std::nullopt};
}

}  // namespace concerto
