// Checks a run's settings against a prepared directory, and decides whether its matrices can be reused.
#include "load/prepared_source.hpp"

#include <algorithm>
#include <cmath>
#include <tuple>
#include <utility>
#include <vector>

#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "data/build/repeats.hpp"
#include "load/value_meaning.hpp"
#include "table/text/times.hpp"

namespace concerto {
namespace {

bool is_same_split(const SplitConfig& one, const SplitConfig& other) {
  return one.test == other.test && one.period == other.period && one.by == other.by && one.seed == other.seed;
}

/// Throws Error{kBadInput} if `data` changes a setting that was fixed when the directory was prepared. Parsing settings
/// are fixed because the text is not parsed again. Value filters can change only if the directory has the stored lines
/// with all their values.
void reject_changed_fixed_settings(const PreparedSource& source, const DataConfig& data) {
  const auto is_text = [](const std::string& file) { return !file.empty() && !Dataset::is_prepared(file); };
  const bool may_describe_other_file = is_text(data.test) || is_text(data.validation_file);
  const bool has_values = source.record.use_values && source.files->header().has_values;
  const DataConfig defaults;
  const auto compare = [&](std::string_view key, SettingStage stage, const auto& given, const auto& stored,
                           const auto& unset) {
    if (given == stored || given == unset || stage == SettingStage::kValues) return;
    if (stage == SettingStage::kParsing && may_describe_other_file) return;
    const bool can_filter = key == "data.min_count" || (has_values && !source.has_separate_test());
    if (stage == SettingStage::kSelecting && !source.record.lacks_lines && can_filter) return;
    throw Error(
        ErrorCode::kBadInput,
        fmt::format(
            "{} is a prepared directory, so this setting cannot be changed; pass it to `concerto prepare` instead",
            data.train),
        std::string(key));
  };
  for_each_stored_setting(compare, data, source.record.settings, defaults);
}

/// Returns whether values of 0 or less were dropped as implicit feedback.
bool has_netted(const DataRecord& record) {
  return record.counts.returned + record.counts.only_seen > 0;
}

/// Returns whether the lines of a directory have values of 0 or less.
bool has_returns(const DataRecord& record) {
  const std::vector<float>& extremes = record.summary.extremes;
  return has_netted(record) || record.counts.not_positive > 0 || (!extremes.empty() && extremes.front() <= 0.0F);
}

/// Returns the description that the matrices of the directory were built with.
DataSpec stored_spec(const PreparedSource& source) {
  const DataRecord& record = source.record;
  const prepared::Header& header = source.files->header();
  DataSpec spec = dataset_options(record.settings, {.is_implicit = record.is_implicit,
                                                    .use_values = record.use_values,
                                                    .nets_returns = has_netted(record),
                                                    .keeps_repeats = record.keeps_repeats,
                                                    .keep_times = header.has_times,
                                                    .is_for_any_run = true});
  spec.duplicates = header.merging.duplicates;
  return spec;
}

std::string text_of(const auto&... values) {
  return fmt::format("{}", std::tuple(values...));
}

/// Describes what `spec` makes of a repeated pair, as far as `run` can tell the difference.
std::string merging_of(const DataSpec& spec, const DataSpec& run, const PreparedSource& source) {
  const DataRecord& record = source.record;
  const std::string_view rule = duplicates_name(spec.duplicates);
  // Timestamps order the values of a pair that is not merged.
  if (spec.duplicates == Duplicates::kKeep || spec.duplicates == Duplicates::kError)
    return text_of(rule, run.use_values && record.has_read_times && source.files->header().has_times &&
                             (spec.keep_times || spec.wants_times));
  if (run.use_values) return text_of(rule, spec.keeps_newest());
  // Without values, only the set of pairs matters. But if only the newest line of each pair is kept, filters, splits
  // and `model.auto` never see the older lines.
  return text_of(spec.keeps_newest() && record.has_read_times &&
                 (record.dropped() + record.counts.held_out > 0 || run.is_automatic));
}

/// One setting of a description, in a form that is equal whenever the matrices would be.
struct Effect {
  const char* key;
  std::string setting;
  bool is_needed = true;  ///< False if a run can do without it when memory is short.
};

/// Returns whether `data` and `spec` could cap or refuse other values than the directory has capped.
bool caps_other_values(const DataConfig& data, const DataSpec& spec, const DataRecord& record) {
  if (record.counts.late > 0 && data.outliers == "error") return true;
  if (!spec.use_values || !record.use_values || record.lacks_lines) return false;
  if (record.counts.capped > record.counts.late)
    return data.outliers != "cap" || spec.is_implicit != record.is_implicit;
  return data.outliers != "keep" && (record.settings.outliers == "keep" || (record.is_implicit && !spec.is_implicit));
}

/// Lists what the settings `data` and `spec` do to the lines of the directory, as far as `run` can tell.
std::vector<Effect> effects_of(const DataConfig& data, const DataSpec& spec, const DataSpec& run,
                               const PreparedSource& source) {
  const DataRecord& record = source.record;
  const prepared::Header& header = source.files->header();
  const bool were_kept = header.merging.duplicates == Duplicates::kKeep;
  // The counts miss duplicates among dropped lines and across the training and test sets, so assume that there are some
  // in these cases. Without the lines, duplicates stay as they are unless a rule is named, so that checkpoints can be
  // resumed.
  const bool may_repeat = record.lacks_lines
                              ? were_kept && run.names_duplicates
                              : found_duplicate_pairs(record.counts) || record.summary.has_repeats ||
                                    record.dropped() > 0 || ((were_kept || record.keeps_repeats) && header.has_test);
  const bool has_marks = drops_marks(spec, record.read_as) && !spec.is_for_any_run &&
                         limits_without_marks(record.summary.levels) != limits_without_marks({});
  const bool lacks_input = source.needs_input_lines(spec) && !record.lacks_lines && !source.has_input_lines();
  const bool skips_lines = (record.has_missing_values && spec.use_values) ||
                           (record.has_undated_lines && spec.key_requiring_times != nullptr);
  const bool has_spare_times = source.has_times() && !header.has_times;
  return {{"data.split", text_of(header.has_test || spec.splits.test)},
          {"data.validation",
           text_of(spec.splits.validation || (spec.trains_on_validation && !data.validation_file.empty()))},
          {"model.half_life", text_of(spec.half_life_seconds)},
          {"data.event_store", data.event_store},
          {"data.duplicates", may_repeat ? merging_of(spec, run, source) : "",
           run.names_duplicates || (run.use_values && !were_kept)},
          {"model.values", text_of(has_returns(record) && spec.nets_returns && header.merging.events.empty())},
          {"data.missing", text_of(skips_lines && !spec.is_for_any_run)},
          {"data.columns.time", text_of(has_spare_times && (spec.keep_times || spec.wants_times)),
           run.keep_times || run.is_automatic},
          {"data.min_count", text_of(spec.min_item_entries)},
          {"data.max_value", text_of(spec.max_value.value_or(HUGE_VAL))},
          {"data.min_value", text_of(spec.min_value.value_or(-HUGE_VAL), has_marks)},
          {"output.keep_seen", text_of(lacks_input), false},
          {"data.outliers", text_of(caps_other_values(data, spec, record)), false},
          {"model.repeats", text_of(spec.keeps_repeats && record.dropped() + record.counts.held_out > 0), false}};
}

/// Drops the lines and columns that a run with these `options` would not have read from the original file.
void keep_wanted_lines(const PreparedSource& source, const ReadOptions& options, RawRatings& raw) {
  const DataRecord& record = source.record;
  const bool skips_undated = record.has_undated_lines && options.keep_times && !options.may_lack_times;
  const bool skips_unrated = record.has_missing_values && !options.may_lack_values;
  if (skips_undated || skips_unrated) {
    std::vector<Part> parts(raw.size(), Part::kTrain);
    for (std::size_t line = 0; line < parts.size(); ++line) {
      if ((skips_undated && data::is_missing_time(raw.times[line])) ||
          (skips_unrated && raw.values[line] == prepared::kMissingValue))
        parts[line] = Part::kDropped;
    }
    keep_training_part(raw, parts);
  }
  if (!options.keep_times) raw.times = std::vector<std::int64_t>();
  if (!record.use_values && !has_returns(record) && !record.settings.min_value && !record.settings.max_value &&
      source.files->header().merging.events.empty())
    raw.values = std::vector<float>();
}

/// Checks the settings against a directory that does not store the input lines that were dropped or merged.
void check_lost_lines(const prepared::Header& header, const DataConfig& data, const DataSpec& rules, const Log& log) {
  if (rules.keep_left_out) {
    const std::string line =
        data.train +
        " does not store the lines that `concerto prepare` dropped, so they do not count as seen; prepare it again";
    header.merging.events.empty() ? log.info(line) : log.warn(line);
  }
  if (header.merging.merged == 0) return;
  if (rules.is_implicit &&
      (splits_by_time(data) || (rules.is_automatic && header.has_times) || (rules.keeps_repeats && header.has_test)))
    log.warn(data.train +
             " has merged its repeated pairs, so a held-out set cannot tell first interactions from repeats; prepare "
             "it again");
  if (header.merging.duplicates == Duplicates::kSum && rules.use_values && rules.half_life_seconds > 0.0)
    throw Error(ErrorCode::kBadInput,
                data.train + " is a prepared directory in which counts of different ages were summed; prepare it again",
                "model.half_life");
}

}  // namespace

PreparedSource::PreparedSource(const std::filesystem::path& directory, ThreadPool& pool,
                               prepared::RemoteRangeReader elsewhere)
    : files(std::make_shared<const PreparedDirectory>(directory, pool, std::move(elsewhere))),
      record(read_record(*files)) {}

void PreparedSource::complete_settings(Config& config) const {
  const auto is_open = [&config](const char* key) { return std::ranges::count(config.named, key) == 0; };
  DataConfig& data = config.data;
  DataConfig stored = record.settings;
  if (stored.duplicates == "keep" || stored.duplicates == "error")
    stored.duplicates.clear();  // "keep" and "error" merge nothing, so the run may use any rule.
  const DataConfig defaults;
  if (is_open("data.duplicates") && !stored.duplicates.empty() &&
      data.duplicates == duplicates_name(parse_duplicates("", config.model.objective == "implicit")))
    data.duplicates.clear();
  const auto complete = [&](const char* key, SettingStage, auto& given, const auto& prepared, const auto& unset) {
    if (given == unset && is_open(key)) given = prepared;
  };
  for_each_stored_setting(complete, data, stored, defaults);
  if (record.lacks_lines || !data.test.empty()) return;
  if (has_separate_test() && !data.splits_test()) data.test = data.train;
  // Without features, a validation set of new users or items could not be scored.
  if (!stored.split ||
      (stored.split->by.starts_with("new") && data.splits_validation() && !data.split && !expects_cold_ids(data)))
    return;
  if (!data.split) data.split = stored.split;
  if (is_open("data.split.by")) data.split->by = stored.split->by;
}

DataSpec PreparedSource::spec_of_run(const DataConfig& data, const DataSpec& rules) const {
  DataSpec spec = dataset_options(data, rules);
  spec.has_amounts = may_hold_amounts(record.read_as);
  return spec;
}

bool PreparedSource::needs_input_lines(const DataSpec& run) const {
  return run.keep_left_out && run.needs_lines(record.has_read_times, has_returns(record));
}

bool PreparedSource::has_input_lines() const {
  return files->has_file(std::string(prepared::kInputPart) + ".offsets");
}

bool PreparedSource::has_times() const {
  return files->header().has_times || (record.has_read_times && !record.is_lossless());
}

bool PreparedSource::has_values() const {
  const ColumnNames& columns = record.read_as.columns;
  return files->header().has_values && (columns.user.empty() || !columns.value.empty());
}

void PreparedSource::check(const DataConfig& data, const DataSpec& rules, const Log& log) const {
  const prepared::Header& header = files->header();
  reject_changed_fixed_settings(*this, data);
  const DataSpec run = dataset_options(data, rules);
  const auto refuse = [&](const char* key, const char* why) {
    throw Error(ErrorCode::kBadInput, fmt::format("{} is a prepared directory {}", data.train, why), key);
  };
  if (const std::string& events = header.merging.events; EventWeights(events) != EventWeights(data.events)) {
    const std::string why =
        events.empty()
            ? "without event weights; prepare it again with --events"
            : fmt::format("of weighted events; pass --events '{}', or prepare it again to change the weights", events);
    refuse("data.events", why.c_str());
  }
  if (data.splits_test() && header.has_test &&
      !is_same_split(data.split.value_or(SplitConfig{}), record.settings.split.value_or(SplitConfig{})))
    refuse("data.split", "that already has a test set; remove data.split");
  constexpr const char* kLacksTimes = "without timestamps; prepare it again with --keep-times";
  if (!has_times() && (splits_by_time(data) || rules.key_requiring_times != nullptr))
    refuse(splits_by_time(data) ? "data.split" : rules.key_requiring_times, kLacksTimes);
  if (record.has_undated_lines && (splits_by_time(data) || rules.key_requiring_times != nullptr) &&
      data.missing != "skip")
    refuse("data.missing", "in which some timestamps are missing; prepare it again with --missing skip");
  if (!has_times() && !record.read_as.columns.time.empty()) {
    const bool has_surely_repeats = found_duplicate_pairs(record.counts) || record.summary.has_repeats;
    const bool joins_file = rules.trains_on_validation && !data.validation_file.empty();
    if (run.keeps_newest() && (joins_file || (has_surely_repeats && merging_of(run, run, *this) !=
                                                                        merging_of(stored_spec(*this), run, *this))))
      log.warn(
          fmt::format("duplicate user-item pairs keep the last line instead of the newest one, because {} is a "
                      "prepared directory {}",
                      data.train, kLacksTimes));
    if (rules.wants_times)
      log.warn(
          fmt::format("the timestamps are ignored, because {} is a prepared directory {}", data.train, kLacksTimes));
  }
  for (const std::string& line : record.reading_warnings) log.warn(line);
  if (record.lacks_lines) check_lost_lines(header, data, rules, log);
  if (record.lacks_lines || has_separate_test()) {
    for (const PreparedPart part : {PreparedPart::kTraining, PreparedPart::kTest})
      require_same_merging(*this, part, data.train, run.duplicates, rules.use_values);
  }
  if (rules.nets_returns && record.counts.not_positive > 0 && !record.use_values && record.is_lossless())
    refuse("model.values", "in which values of 0 or less count as positive; prepare it again");
  if (rules.is_automatic && has_times() && record.settings.splits_test() && data.split && data.split->by == "random")
    log.warn(data.train +
             " has a random test set, so model.auto validates at random and ignores the timestamps; to split by time, "
             "prepare it again with --auto");
  if (rules.need_values && !(rules.is_implicit ? header.has_values : has_values())) {
    throw Error(ErrorCode::kBadInput,
                "the directory was prepared without values, but this run needs them; to train on implicit feedback "
                "without values, pass --objective implicit",
                data.train);
  }
  if (rules.need_values && !has_values() && header.merging.events.empty())
    log.warn(data.train + " was prepared from data without values, so the weight of a pair is its number of lines");
  if (rules.use_values && !header.has_values && (record.lacks_lines || !record.use_values)) {
    log.warn(data.train +
             " has no values, so model.alpha takes every count as 1; if the original data has counts, prepare it again "
             "with --values weight");
  }
}

std::string PreparedSource::name_with_reason(const DataConfig& data, const DataSpec& rules) const {
  const char* const key = rebuild_reason(data, rules);
  return key == nullptr ? data.train : fmt::format("{} (which is built again because of {})", data.train, key);
}

const char* PreparedSource::rebuild_reason(const DataConfig& data, const DataSpec& rules, bool only_needs) const {
  const DataSpec run = spec_of_run(data, rules);
  const std::vector<Effect> stored = effects_of(record.settings, stored_spec(*this), run, *this);
  const std::vector<Effect> wanted = effects_of(data, run, run, *this);
  for (std::size_t k = 0; k < wanted.size(); ++k) {
    if (wanted[k].setting != stored[k].setting && (wanted[k].is_needed || !only_needs)) return wanted[k].key;
  }
  return nullptr;
}

prepared::StoredLines PreparedSource::lines(const ReadOptions& options, data::Share share, bool only_training) const {
  prepared::StoredLines own = only_training || record.is_lossless()
                                  ? prepared::lines_of_matrix(files, false, share)
                                  : prepared::open_lines(*files, prepared::kSourceLines, share);
  RawRatings& about = own.metadata;
  about.format = record.format;
  about.read_as = record.read_as;
  // If a matrix file was prepared with `ids = "labels"`, its ids are the file's own numbers, which may exceed its
  // shape. The shape is then left unset.
  if (!only_training && !(record.is_lossless() && record.settings.ids == "labels")) {
    about.shape_users = std::max(about.shape_users, record.shape_users);
    about.shape_items = std::max(about.shape_items, record.shape_items);
  }
  own.for_each_batch = [this, options, all = own.for_each_batch](const prepared::StoredLines::VisitBatch& visit) {
    all([&](RawRatings batch) {
      keep_wanted_lines(*this, options, batch);
      visit(std::move(batch));
    });
  };
  return own;
}

RawRatings PreparedSource::load_interactions(const std::string& name, const FileRules& rules, ThreadPool& pool) const {
  if (rules.reading.need_values && !files->header().has_values)
    throw Error(ErrorCode::kBadInput, "values are required, but the directory was prepared without them", name);
  const bool drops_same = has_filters_of(rules.building) && record.counts.of_rare_items == 0;
  const bool has_all = !record.is_lossless() && !record.settings.splits_test() && (rules.only_pairs || drops_same);
  if (!has_all && record.counts.only_seen > 0)
    rules.log.warn(name + ": the events of weight 0 do not count as seen here; pass the original file instead");
  ReadOptions options = rules.reading;
  options.keep_times = options.may_lack_times = true;
  RawRatings raw = lines(options, {}, !has_all).read_all();
  if (record.has_missing_values) drop_unused_labels(raw, pool);
  if (has_all && rules.building.keeps_newest() && !raw.values.empty() && !raw.times.empty()) keep_newest(raw, pool);
  if (!rules.reading.keep_times) raw.times = std::vector<std::int64_t>();
  raw.read_as = {};
  return raw;
}

bool PreparedSource::has_filters_of(const DataSpec& options) const {
  return record.settings.min_value == options.min_value && record.settings.max_value == options.max_value &&
         files->header().merging.events.empty() == options.events.empty();
}

/// The rule for duplicates matters only if some were merged, and if the run uses their values or their number.
void require_same_merging(const PreparedSource& source, PreparedPart part, const std::string& name, Duplicates wanted,
                          bool uses_values) {
  const MergeFacts& stored = source.files->header().merging;
  const EntryIndex merged = part == PreparedPart::kTest
                                ? source.record.test_facts.merged + source.record.counts.held_out_merged
                                : stored.merged;
  const bool only_pairs_count = !uses_values && wanted != Duplicates::kKeep && wanted != Duplicates::kError;
  if (merged == 0 || stored.duplicates == wanted || only_pairs_count) return;
  throw Error(ErrorCode::kBadInput,
              fmt::format("{} was prepared with duplicates = \"{}\", which merged {} interactions; prepare it again "
                          "with --duplicates {}",
                          name, duplicates_name(stored.duplicates), merged, duplicates_name(wanted)),
              "data.duplicates");
}

}  // namespace concerto
