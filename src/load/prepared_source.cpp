// Checks a run's settings against a prepared directory, and decides whether its matrices can be reused.
#include "load/prepared_source.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/build/repeats.hpp"
#include "data/partition.hpp"

namespace concerto {
namespace {

bool is_same_split(const SplitConfig& one, const SplitConfig& other) {
  return one.test == other.test && one.period == other.period && one.by == other.by && one.seed == other.seed;
}

bool keeps_newest_value(const std::string& duplicates, bool is_implicit, bool use_values) {
  return use_values && (duplicates == "last" || (duplicates.empty() && !is_implicit));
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
    if (stage == SettingStage::kSelecting && source.has_record && can_filter) return;
    throw Error(
        ErrorCode::kBadInput,
        fmt::format(
            "{} is a prepared directory, so this setting cannot be changed; pass it to `concerto prepare` instead",
            data.train),
        std::string(key));
  };
  for_each_stored_setting(compare, data, source.record.settings, defaults);
}

/// Returns true if the run would merge duplicate pairs differently from the directory, should there be any.
bool merges_differently(const PreparedSource& source, const DataConfig& data, const ReadingRules& rules) {
  const DataRecord& record = source.record;
  const prepared::Header& header = source.files->header();
  const Duplicates stored = header.merging.duplicates;
  const Duplicates wanted = parse_duplicates(data.duplicates, rules.is_implicit);
  // Neither side merges duplicates. But a directory with timestamps orders the values of a repeated pair differently
  // from a run that reads no timestamps.
  if (stored == Duplicates::kKeep && wanted == stored)
    return source.has_record && rules.use_values && header.has_times && !rules.keep_times && !rules.wants_times;
  // In a directory without a `DataRecord`, duplicates stay unmerged unless `data.duplicates` is set, so that existing
  // checkpoints can be resumed.
  if (stored == Duplicates::kKeep) return source.has_record || rules.names_duplicates;
  if (!source.has_record) return false;
  if (wanted == Duplicates::kKeep || wanted == Duplicates::kError) return true;
  const bool kept_newest = keeps_newest_value(record.settings.duplicates, record.is_implicit, record.use_values);
  if (rules.use_values)
    return wanted != stored || kept_newest != keeps_newest_value(data.duplicates, rules.is_implicit, true);
  // Without values, only the set of pairs matters. But if the directory kept only the newest line of each pair, its
  // filters and splits never saw the older lines, and `model.auto` would not see them either.
  return kept_newest && record.has_read_times && (record.dropped() + record.counts.held_out > 0 || rules.is_automatic);
}

/// Returns true if the run might cap outliers differently from the directory. The outlier test is stricter for ratings
/// than for counts.
bool caps_differently(const DataRecord& record, const DataConfig& data, const ReadingRules& rules) {
  if (record.counts.late > 0 && data.outliers == "error") return true;
  if (!rules.use_values || !record.use_values) return false;
  if (record.counts.capped > record.counts.late)
    return data.outliers != "cap" || rules.is_implicit != record.is_implicit;
  return data.outliers != "keep" && (record.settings.outliers == "keep" || (record.is_implicit && !rules.is_implicit));
}

/// Checks the settings against a directory without a `DataRecord`. Such a directory does not store the input lines that
/// were dropped or merged.
void check_lost_lines(const prepared::Header& header, const DataConfig& data, const ReadingRules& rules,
                      const Log& log) {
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
      has_record(files->has_file(prepared::kRecordName)),
      record(has_record ? read_record(*files) : DataRecord()) {}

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
  if (!has_record || !data.test.empty()) return;
  if (has_separate_test() && !data.splits_test()) data.test = data.train;
  // Without features, a validation set of new users or items could not be scored.
  if (!stored.split ||
      (stored.split->by.starts_with("new") && data.splits_validation() && !data.split && !expects_cold_ids(data)))
    return;
  if (!data.split) data.split = stored.split;
  if (is_open("data.split.by")) data.split->by = stored.split->by;
}

bool PreparedSource::has_times() const {
  return files->header().has_times || (record.has_read_times && !record.is_lossless());
}

bool PreparedSource::has_values() const {
  const ColumnNames& columns = record.read_as.columns;
  return files->header().has_values && (columns.user.empty() || !columns.value.empty());
}

bool PreparedSource::has_repeats() const {
  const prepared::Header& header = files->header();
  const bool were_kept = header.merging.duplicates == Duplicates::kKeep;
  // The counts miss duplicates among dropped lines and across the training and test sets, so assume that there are some
  // in these cases.
  if (has_record)
    return found_duplicate_pairs(record.counts) || record.summary.has_repeats || record.dropped() > 0 ||
           ((were_kept || record.keeps_repeats) && header.has_test);
  const PreparedDirectory::Matrix matrix = files->by_user();
  prepared::TrainingSummary summary;
  for (const RowRange batch : cut_batches(header.users, 8 * (1 + header.entries / std::max(header.users, 1U)))) {
    if (!summary.has_repeats) summary.add(batch.begin, files->local_rows(matrix, std::span(&batch, 1), false).view());
  }
  return summary.has_repeats;
}

void PreparedSource::check(const DataConfig& data, const ReadingRules& rules, const Log& log) const {
  const prepared::Header& header = files->header();
  reject_changed_fixed_settings(*this, data);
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
    if (keeps_newest_value(data.duplicates, rules.is_implicit, rules.use_values) &&
        (joins_file || (has_surely_repeats && merges_differently(*this, data, rules))))
      log.warn(
          fmt::format("duplicate user-item pairs keep the last line instead of the newest one, because {} is a "
                      "prepared directory {}",
                      data.train, kLacksTimes));
    if (rules.wants_times)
      log.warn(
          fmt::format("the timestamps are ignored, because {} is a prepared directory {}", data.train, kLacksTimes));
  }
  for (const std::string& line : record.reading_warnings) log.warn(line);
  if (!has_record) check_lost_lines(header, data, rules, log);
  const Duplicates wanted = parse_duplicates(data.duplicates, rules.is_implicit);
  if (!has_record || has_separate_test()) {
    for (const PreparedPart part : {PreparedPart::kTraining, PreparedPart::kTest})
      require_same_merging(*this, part, data.train, wanted, rules.use_values);
  }
  if (record.is_implicit && !rules.is_implicit && header.has_values)
    log.warn(data.train +
             " was prepared as implicit feedback, but this run takes its values for ratings; if they are not, pass "
             "--objective implicit");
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
  if (rules.use_values && !header.has_values && !(has_record && record.use_values)) {
    log.warn(data.train +
             " has no values, so model.alpha takes every count as 1; if the original data has counts, prepare it again "
             "with --values weight");
  }
}

std::string PreparedSource::name_with_reason(const DataConfig& data, const ReadingRules& rules) const {
  const char* const key = rebuild_reason(data, rules);
  return key == nullptr ? data.train : fmt::format("{} (which is built again because of {})", data.train, key);
}

const char* PreparedSource::rebuild_reason(const DataConfig& data, const ReadingRules& rules, bool only_needs) const {
  const prepared::Header& header = files->header();
  if (data.splits_test() && !header.has_test) return "data.split";
  if (rules.trains_on_validation ? !data.validation_file.empty() : data.splits_validation()) return "data.validation";
  if (rules.half_life_seconds > 0.0) return "model.half_life";
  if (!data.event_store.empty()) return "data.event_store";
  const bool needs_rule =
      rules.names_duplicates || (rules.use_values && header.merging.duplicates != Duplicates::kKeep);
  if ((needs_rule || !only_needs) && merges_differently(*this, data, rules) && has_repeats()) return "data.duplicates";
  if (!has_record) return nullptr;
  const bool has_negative = !record.summary.extremes.empty() && record.summary.extremes.front() < 0.0F;
  if (rules.nets_returns ? has_negative : record.counts.returned > 0) return "model.values";
  if (record.has_missing_values && rules.use_values) return "data.missing";
  if (record.has_undated_lines && rules.key_requiring_times != nullptr) return "data.missing";
  if ((rules.keep_times || (rules.wants_times && !only_needs)) && has_times() && !header.has_times)
    return "data.columns.time";
  const char* key = nullptr;
  const auto compare = [&key](const char* filter, SettingStage stage, const auto& given, const auto& stored) {
    if (stage == SettingStage::kSelecting && given != stored) key = filter;
  };
  for_each_stored_setting(compare, data, record.settings);
  if (key != nullptr || only_needs) return key;
  if (caps_differently(record, data, rules)) return "data.outliers";
  const bool hides_some = record.counts.held_out > 0 || record.dropped() > 0;
  return rules.keeps_repeats != record.keeps_repeats && hides_some ? "model.repeats" : nullptr;
}

RawRatings PreparedSource::load_interactions(const std::string& name, const FileRules& rules, ThreadPool& pool) const {
  if (rules.reading.need_values && !files->header().has_values)
    throw Error(ErrorCode::kBadInput, "values are required, but the directory was prepared without them", name);
  const bool drops_same = has_filters_of(rules.building) && record.counts.of_rare_items == 0;
  const bool has_all = record.dropped() > 0 && !record.settings.splits_test() && (rules.only_pairs || drops_same);
  if (!has_all && record.counts.only_seen > 0)
    rules.log.warn(name + ": the events of weight 0 do not count as seen here; pass the original file instead");
  ReadOptions options = rules.reading;
  options.keep_times = options.may_lack_times = true;
  RawRatings raw = raw_interactions(options, !has_all);
  if (has_all && is_newest_kept(raw, rules.building)) keep_newest(raw, pool);
  if (!rules.reading.keep_times) raw.times = std::vector<std::int64_t>();
  raw.read_as = {};
  return raw;
}

bool PreparedSource::has_filters_of(const DatasetOptions& options) const {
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
