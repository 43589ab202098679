// Implements `Ratings`, which collects interactions from files, from arrays and from single calls.
#include <algorithm>
#include <atomic>
#include <cmath>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "api/entries.hpp"
#include "base/thread_pool.hpp"
#include "config/paths.hpp"
#include "data/build/split.hpp"
#include "data/spellings.hpp"
#include "load/reading_rules.hpp"
#include "load/value_meaning.hpp"
#include "table/parser/value_scan.hpp"
#include "table/text/ids.hpp"
#include "table/text/times.hpp"
#include "table/typed/table.hpp"

namespace concerto {
namespace {

IdColumn to_id_column(IdArray ids, const char* what) {
  const std::size_t limit = ids.names.empty() ? (ids.count > 0 ? ids.count : kNoRow) : ids.names.size();
  if (!std::ranges::all_of(ids.values, [&](std::uint32_t value) { return value < limit; })) {
    throw Error(ErrorCode::kBadInput, fmt::format("an id is out of range; ids must be less than {}", limit), what);
  }
  IdColumn column;
  column.values = std::move(ids.values);
  column.is_label = !ids.names.empty();
  if (ids.count > 0) column.first_index = 0;
  if (!column.is_label) return column;
  data::rename_labels(column, std::move(ids.names));
  if (column.labels.front().empty()) throw Error(ErrorCode::kBadInput, "an id is empty", what);
  if (column.labels.size() < limit) throw Error(ErrorCode::kBadInput, "the id names contain a duplicate", what);
  return column;
}

}  // namespace

void IdCollector::add(std::string_view id) {
  const auto next = static_cast<std::uint32_t>(numbers_.size());
  values_.push_back(numbers_.try_emplace(std::string(id), next).first->second);
}

IdColumn IdCollector::column() const {
  std::vector<std::string> names(numbers_.size());
  for (const auto& [id, number] : numbers_) names[number] = id;
  return to_id_column({values_, std::move(names), 0}, "ids");
}

std::uint64_t Ratings::Entries::next_version() noexcept {
  static std::atomic<std::uint64_t> last = 0;
  return ++last;
}

RawRatings Ratings::Entries::copy_all() const {
  return Entries(*this).release_all();
}

RawRatings Ratings::Entries::release_all() {
  if (values.empty()) return std::move(read);
  RawRatings added;
  added.users = users.column();
  added.items = items.column();
  added.values = std::move(values);
  added.lines = added.values.size();
  if (read.size() == 0) return added;
  append(read, std::move(added));
  read.first_never_held_out = RawRatings{}.first_never_held_out;
  return std::move(read);
}

Ratings::Ratings() : entries_(std::make_unique<Entries>()) {}
Ratings::~Ratings() = default;
Ratings::Ratings(Ratings&&) noexcept = default;
Ratings& Ratings::operator=(Ratings&&) noexcept = default;

UsedColumns used_columns(const Config& config) {
  const DataSpec rules = reading_rules(config);
  const DataSpec options = dataset_options(config.data, rules);
  return {rules.use_values || options.filters_values(), options.updates_need_times() ||
                                                            rules.key_requiring_times != nullptr || rules.wants_times ||
                                                            splits_by_time(config.data)};
}

void Ratings::Entries::read_file(const std::filesystem::path& file, ReadOptions options, bool wants_times,
                                 ThreadPool& pool) {
  origin.name = data::RegisteredTable::name_at(file).value_or(file.string());
  const ReadAs found = recognize(file, options);
  if (!found.is_frame || found.is_parquet) origin.file = origin.name;
  origin.readership = note_inputs({{"", file}});
  options.keep_times = (wants_times || may_hold_amounts(found)) && !found.columns.time.empty();
  try {
    read = read_ratings(file, options, pool);
  } catch (const Error& error) {
    if (!options.keep_times || error.code() != ErrorCode::kBadInput) throw;
    options.keep_times = false;
    read = read_ratings(file, options, pool);
    origin.time_error = error;
  }
}

config::ValueKind Ratings::Entries::value_kind(Config config) const {
  data::ValueVariety variety;
  variety.add(read.values);
  variety.add(values);
  config.data.train = origin.file;
  return is_prepared() ? detect_value_kind(config) : kind_of_values(read.read_as.columns.value, variety);
}

bool Ratings::Entries::is_prepared() const {
  return values.empty() && !origin.file.empty() && Dataset::is_prepared(origin.file);
}

bool Ratings::Entries::has_test_set(ThreadPool& pool) const {
  return is_prepared() && Dataset::open(origin.file, pool).held_out.is_there();
}

Ratings Ratings::read(const std::filesystem::path& file, const DataConfig& layout, std::uint32_t threads) {
  require_data(file, "Ratings::read");
  ThreadPool pool(threads);
  Ratings ratings;
  ReadOptions options = layout_options(layout);
  options.may_lack_times = true;
  ratings.entries_->read_file(file, options, true, pool);
  return ratings;
}

Ratings Ratings::read_for(const std::filesystem::path& file, const Config& config) {
  require_data(file, "Ratings::read");
  ThreadPool pool(config.compute.threads);
  ReadOptions options = read_options(config.data, reading_rules(config.model));
  options.need_values = false;  // train() reports missing values, with a message for library users.
  const bool needs_times = splits_by_time(config.data) || reading_rules(config).key_requiring_times != nullptr;
  options.may_lack_times = !needs_times || options.missing != MissingEntries::kSkip;
  Ratings ratings;
  const bool may_infer = std::ranges::count(config.named, "model.objective") == 0;
  ratings.entries_->read_file(file, options, may_infer || used_columns(config).times, pool);
  RawRatings& read = ratings.entries_->read;
  RatingsOrigin& origin = ratings.entries_->origin;
  if (read.format == FileFormat::kNpz || read.format == FileFormat::kMatrixMarket)
    origin.user_id_type = origin.item_id_type = IdType::kPosition;
  if (read.read_as.is_frame) {
    const auto type_of = [](const IdColumn& ids, bool has_numbers) {
      const auto is_whole = [](const std::string& label) { return !data::whole_number(label).empty(); };
      return has_numbers && std::ranges::all_of(ids.labels, is_whole) ? IdType::kInteger : IdType::kString;
    };
    origin.user_id_type = type_of(read.users, read.read_as.has_integer_users);
    origin.item_id_type = type_of(read.items, read.read_as.has_integer_items);
    if (!is_integer(origin.item_id_type)) origin.item_labels = read.items.labels;
    origin.user_spellings = data::normalize_ids(read.users);
    origin.item_spellings = data::normalize_ids(read.items);
  }
  return ratings;
}

void Ratings::set_times(const TimeColumn& times) {
  Entries& own = *entries_;
  own.version = Entries::next_version();
  own.origin.time_error.reset();
  try {
    own.read.times = read_times(times, own.name_or("times"));
  } catch (const Error& error) {
    own.read.times.clear();
    own.origin.time_error = error;
    return;
  }
  if (own.read.times.size() == own.read.size()) return;
  own.read.times.clear();
  throw Error(ErrorCode::kBadInput, "the length differs from the length of users", "times");
}

void Ratings::set_time_error(std::string message) {
  entries_->version = Entries::next_version();
  entries_->read.times.clear();
  entries_->origin.time_error = Error(ErrorCode::kBadInput, std::move(message));
}

void Ratings::set_name(std::string name) {
  entries_->origin.name = std::move(name);
}

Ratings Ratings::from(IdArray users, IdArray items, std::vector<float> values, std::vector<std::int64_t> times) {
  const std::size_t entries = users.values.size();
  const auto refuse = [](const char* what, const char* why) { throw Error(ErrorCode::kBadInput, why, what); };
  if (items.values.size() != entries) refuse("items", "the length differs from the length of users");
  if (!values.empty() && values.size() != entries) refuse("values", "the length differs from the length of users");
  if (!times.empty() && times.size() != entries) refuse("times", "the length differs from the length of users");
  if (!std::ranges::all_of(values, [](float value) { return std::isfinite(value); })) {
    refuse("values", "a value is NaN or infinite");
  }
  Ratings ratings;
  RawRatings& read = ratings.entries_->read;
  ratings.entries_->origin.user_id_type = users.type;
  ratings.entries_->origin.item_id_type = items.type;
  read.shape_users = users.count;
  read.shape_items = items.count;
  read.users = to_id_column(std::move(users), "users");
  read.items = to_id_column(std::move(items), "items");
  read.values = std::move(values);
  read.times = std::move(times);
  read.lines = entries;
  return ratings;
}

void Ratings::add(std::string_view user, std::string_view item, float value) {
  const auto refuse = [](const char* why) { throw Error(ErrorCode::kBadInput, why, "Ratings::add"); };
  if (user.empty() || item.empty()) refuse("an id is empty");
  if (!std::isfinite(value)) refuse("the value is NaN or infinite");
  if (value != 1.0F && entries_->read.size() > 0 && entries_->read.values.empty()) {
    refuse("the value must be 1 because the existing interactions have no values");
  }
  entries_->version = Entries::next_version();
  entries_->users.add(user);
  entries_->items.add(item);
  entries_->values.push_back(value);
}

std::vector<bool> Ratings::held_out(const SplitConfig& split) const {
  DataConfig config;
  config.split = split;
  const RawRatings raw = entries_->copy_all();
  if (!config.splits_test()) throw Error(ErrorCode::kBadInput, "the fraction must be greater than 0", "data.split");
  if (splits_by_time(config)) {
    if (entries_->origin.time_error) throw Error(*entries_->origin.time_error);
    if (raw.times.empty() || std::ranges::any_of(raw.times, data::is_missing_time)) {
      throw Error(ErrorCode::kBadInput,
                  "every interaction needs a timestamp; select the time column, or drop the others",
                  entries_->name_or("ratings"));
    }
  }
  ThreadPool pool(1);
  std::vector<bool> is_held_out;
  is_held_out.reserve(raw.size());
  for (const Part part : assign_parts(raw, held_out_splits(config).test.value(), Part::kTest, pool))
    is_held_out.push_back(part == Part::kTest);
  return is_held_out;
}

IdType Ratings::id_type(Side side) const noexcept {
  return side == Side::kUsers ? entries_->origin.user_id_type : entries_->origin.item_id_type;
}

const std::string& Ratings::warning() const noexcept {
  return entries_->read.read_as.warning;
}

const ReadAs& Ratings::read_as() const noexcept {
  return entries_->read.read_as;
}

std::size_t Ratings::size() const noexcept {
  return entries_->read.size() + entries_->values.size();
}

}  // namespace concerto
