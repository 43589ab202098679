// See prepared_source.hpp.
#include "setup/data/prepared_source.hpp"

#include <fmt/format.h>

#include "concerto/base/error.hpp"

namespace concerto {
namespace {

/// What was decided when the directory was made cannot be asked for again.
void refuse_reading_options(const DataConfig& data) {
  const auto refuse = [&](const char* key) {
    throw Error(
        ErrorCode::kBadInput,
        fmt::format(
            "{} is a prepared directory, so this setting cannot be changed; pass it to `concerto prepare` instead",
            data.train),
        key);
  };
  if (data.min_value) refuse("data.min_value");
  if (data.max_value) refuse("data.max_value");
  if (data.ids != "auto") refuse("data.ids");
  if (data.min_count > 1) refuse("data.min_count");
  if (data.users != 0) refuse("data.users");
  if (data.items != 0) refuse("data.items");
  const auto is_text = [](const std::string& file) { return !file.empty() && !Dataset::is_prepared(file); };
  if (is_text(data.test) || is_text(data.validation_file)) return;  // the rest may be said of these
  if (data.format != "auto") refuse("data.format");
  if (!data.separator.empty()) refuse("data.separator");
  if (data.header != "auto") refuse("data.header");
  if (!data.encoding.empty()) refuse("data.encoding");
  if (data.missing != "error") refuse("data.missing");
  const ColumnsConfig& columns = data.columns;
  if (!(columns.user + columns.item + columns.value + columns.time + columns.event).empty()) refuse("data.columns");
}

/// Entries merged by another rule than this run's are other data. The rule matters only where it took entries away and
/// their values, or their number, are looked at.
void refuse_other_merging(const MergeFacts& merging, const std::string& path, Duplicates wanted, bool uses_values) {
  const bool counts_alone = !uses_values && wanted != Duplicates::kKeep;
  if (merging.merged == 0 || merging.duplicates == wanted || counts_alone) return;
  throw Error(ErrorCode::kBadInput,
              fmt::format("{} was prepared with duplicates = \"{}\", which merged {} interactions; prepare it again "
                          "with --duplicates {}",
                          path, duplicates_name(merging.duplicates), merging.merged, duplicates_name(wanted)),
              "data.duplicates");
}

}  // namespace

bool is_built_again(const DataConfig& data, const ReadingRules& rules) {
  const bool changes_validation = rules.trains_on_validation ? !data.validation_file.empty() : data.splits_validation();
  return data.splits_test() || changes_validation || rules.half_life_seconds > 0.0 || !data.event_store.empty();
}

Dataset::Opened open_prepared(const DataConfig& data, const ReadingRules& rules, ThreadPool& pool, const Log& log) {
  refuse_reading_options(data);
  Dataset::Opened prepared = Dataset::open(data.train, pool);
  const auto refuse = [&](const char* key, const char* why) {
    throw Error(ErrorCode::kBadInput, fmt::format("{} is a prepared directory {}", data.train, why), key);
  };
  if (const std::string& events = prepared.merging.events; EventWeights(events) != EventWeights(data.events)) {
    const std::string why =
        events.empty()
            ? "without event weights; prepare it again with --events"
            : fmt::format("of weighted events; pass --events '{}', or prepare it again to change the weights", events);
    refuse("data.events", why.c_str());
  }
  if (data.splits_test() && prepared.held_out.is_there())
    refuse("data.split", "that already has a test set; remove data.split");
  if (!prepared.has_times && (splits_by_time(data) || rules.key_of_times != nullptr))
    refuse(splits_by_time(data) ? "data.split" : rules.key_of_times,
           "without timestamps; prepare it again with --keep-times");
  if (prepared.merging.merged > 0 && rules.is_implicit &&
      (splits_by_time(data) || (rules.is_automatic && prepared.has_times) ||
       (rules.keeps_repeats && prepared.held_out.is_there()))) {
    log.warn(data.train +
             " has merged its repeated pairs, so a held-out set cannot tell first interactions from repeats; train on "
             "the original file, or prepare it again with --duplicates keep");
  }
  const bool has_sums = prepared.merging.merged > 0 && prepared.merging.duplicates == Duplicates::kSum;
  if (has_sums && rules.use_values && rules.half_life_seconds > 0.0)
    refuse("model.half_life", "in which counts of different ages were summed; prepare it again with --duplicates keep");
  refuse_other_merging(prepared.merging, data.train, parse_duplicates(data.duplicates, rules.is_implicit),
                       rules.use_values);
  if (rules.need_values && !prepared.dataset.has_values()) {
    throw Error(ErrorCode::kBadInput,
                "the directory was prepared without values, but this run needs them; to train on implicit feedback "
                "without values, pass --objective implicit",
                data.train);
  }
  if (rules.use_values && !prepared.dataset.has_values()) {
    log.warn(data.train +
             " has no values, so model.alpha takes every count as 1; if the original data has counts, prepare it again "
             "with --values weight");
  }
  return prepared;
}

void require_same_merging(const std::filesystem::path& path, Duplicates wanted, bool uses_values, ThreadPool& pool) {
  if (Dataset::is_prepared(path))
    refuse_other_merging(Dataset::open(path, pool).merging, path.string(), wanted, uses_values);
}

}  // namespace concerto
