// The pipeline: threads take chunks in turn, parse them at the same time, and append their entries in file order.
//
// Order makes everything deterministic: whatever a chunk has to say (entries, a bad line, an id that turns a column
// into labels) counts only when all chunks before it are in. An id that no number column can hold makes the file be
// read again with that column as labels, because what was read before may be text too ("007"). The shares of several
// workers follow one another in the same way.
#include "table/parser/text_reader.hpp"

#include <algorithm>
#include <array>
#include <atomic>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/progress/long_step.hpp"
#include "table/input/text_table.hpp"
#include "table/parser/text_layout.hpp"
#include "table/parser/text_parser.hpp"
#include "table/text/times.hpp"

namespace concerto::data {
namespace {

void check_columns(const TextLayout& layout, const ReadOptions& options, const std::string& file) {
  const bool may_be_set = !layout.is_index && layout.format != FileFormat::kAdjacency;
  const auto refuse = [&](const char* role, unsigned field, const char* otherwise = "") {
    if (layout.read_as.is_frame)
      throw Error(ErrorCode::kBadInput,
                  fmt::format(R"(no {0} column found; select it with columns={{"{0}": NAME}})", role), file);
    const std::string remedy =
        fmt::format("; if the file has one, specify it with data.columns.{0} or --columns {0}=COLUMN", role);
    throw Error(ErrorCode::kBadInput, fmt::format("no {} column found{}{}", role, may_be_set ? remedy : "", otherwise),
                layout.read_as.is_parquet ? file : place(file, layout.skip_lines + 1, field));
  };
  if (!options.events.empty() && !options.may_lack_events && !layout.places.has_events) refuse("event", 0);
  if (options.events.empty() && layout.places.has_events) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("the event types have no weights; give them with {}",
                            layout.read_as.is_frame ? "events={TYPE: WEIGHT, ...}"
                                                    : "--events (data.events), such as view=1,purchase=10"),
                file);
  }
  if (options.need_values && !layout.has_values()) {
    refuse("value", 3,
           "; to train on implicit feedback without values, pass --objective implicit and no --min-value, --max-value "
           "or model.values");
  }
  if (options.keep_times && layout.places.time == kNoColumn) refuse("time", 4);
}

ParseRules rules_of(const TextLayout& layout, const ReadOptions& options) {
  ParseRules rules;
  rules.layout = layout;
  rules.keep_times = options.keep_times;
  const bool keeps_words = layout.read_as.is_frame && options.missing == MissingEntries::kError;
  rules.missing = keeps_words ? MissingEntries::kKeep : options.missing;
  rules.may_lack_times = options.may_lack_times;
  if (options.may_lack_values) rules.missing_value = options.missing_value;
  rules.events = options.events;
  const bool has_shape = layout.format == FileFormat::kMatrixMarket;
  const std::array<std::uint64_t, 2> declared = {options.declared_users, options.declared_items};
  const std::array<RowIndex, 2> shape = {layout.shape_users, layout.shape_items};
  for (std::size_t side = 0; side < 2; ++side) {
    rules.is_declared[side] = has_shape || declared[side] != 0;
    if (has_shape) rules.limit[side] = shape[side];
    if (declared[side] != 0) {
      rules.limit[side] = static_cast<std::uint32_t>(std::min<std::uint64_t>(rules.limit[side], declared[side]));
    }
  }
  return rules;
}

// One reading of the file under fixed rules.
class TextPass {
 public:
  TextPass(const Table& table, const ParseRules& rules, const ReadOptions& options, EntrySink& sink)
      : table_(table),
        sink_(sink),

        rules_(rules) {
    if (team_.index() == 0) {
      facts_.lines = rules.layout.skip_lines;
      facts_.skipped = rules.layout.skipped_lines;
    }
    rows_ = begin_pass(table, rules.layout, options, sink.row_groups_ahead(), team_.share());
    sink_.begin(rules);
  }

  /// True when the file was read; false when it must be read again under the rules that `widen` gives.
  bool run(ThreadPool& pool) {
    pool.run_on_all([this](unsigned) { work(); });
    if (!has_every_share_ended()) return false;
    add_up_shares();
    for (std::size_t side = 0; side < 2; ++side) {
      are_numbers_[side] = rules_.missing == MissingEntries::kSkip && facts_.no_number[side] && !facts_.saw_text[side];
    }
    return !are_numbers_[0] && !are_numbers_[1];
  }

  void widen(ParseRules& rules) const {
    rules.layout.has_line_breaks = rules.layout.has_line_breaks || facts_.saw_line_break;
    for (std::size_t side = 0; side < 2; ++side) {
      rules.are_numbers[side] = rules.are_numbers[side] || are_numbers_[side];
      if (!missing_word_[side].empty()) rules.missing_words[side].push_back(missing_word_[side]);
      rules.is_label[side] = (rules.is_label[side] || facts_.needs_labels[side]) && !are_numbers_[side];
    }
  }

  /// Entries, with those that were left out.
  [[nodiscard]] std::uint64_t size() const noexcept {
    return entries_ + facts_.skipped + facts_.skipped_events + facts_.bad_dates;
  }

  /// Returns nothing if the file must be read again under the rules that `widen` gives.
  std::optional<RawRatings> finish();

 private:
  void work();
  [[nodiscard]] bool has_every_share_ended();
  void add_up_shares();
  /// Throws at the first id of the side that is no number. `message` may replace the description of that id.
  void reject_word(std::size_t side, const std::string& message = {}) const;
  void parse(TextParser& parser, const TableChunk& chunk);
  bool take_chunk(TableChunk& chunk, std::uint64_t& sequence, std::exception_ptr& failure);
  void append(const TextParser& parser, double progress);

  void check_busiest_word(const IdColumn& column, std::size_t side);
  void refuse_many_unreadable() const;
  /// Returns a sentence on the lines with unreadable dates, if there are any. Throws if they are too many to skip.
  [[nodiscard]] std::string describe_bad_dates() const;
  void refuse_cut_number(std::string_view cut) const;
  /// Throws the error for a problem whose line is counted within this pass.
  [[noreturn]] void reject(const LineProblem& problem) const;
  [[nodiscard]] std::string location_of(const LineProblem& problem) const;

  const Table& table_;
  std::unique_ptr<TableRows> rows_;
  EntrySink& sink_;
  const std::string file_ = table_.name;
  const ParseRules& rules_;
  const Team team_ = sink_.team();
  LongStep step_{"reading " + file_};

  std::mutex source_mutex_;  // guards the next two, and reading from the input
  std::uint64_t taken_ = 0;
  bool is_exhausted_ = false;

  std::mutex order_mutex_;  // guards the rest
  std::condition_variable turn_;
  std::uint64_t appended_ = 0;
  std::atomic<bool> is_stopped_ = false;  // also read outside the lock, as a hint
  std::exception_ptr failure_;
  std::array<bool, 2> are_numbers_ = {false, false};  // once all is read: "None" was a missing id
  std::array<std::string, 2> missing_word_;           // the most frequent id, if it marks lines to be skipped
  ParseFacts facts_;                                  // of the appended chunks
  EntryIndex entries_ = 0;
  std::array<std::size_t, 2> share_with_no_number_{};  // Only that member knows the place.
};

std::string TextPass::location_of(const LineProblem& problem) const {
  std::string where = rows_->format_location(problem.line);
  // The fields of JSON lines may have another order in each part.
  const FileFormat format = rules_.layout.format;
  const bool is_named = format == FileFormat::kParquet || (format == FileFormat::kJsonLines && table_.files.size() > 1);
  if (problem.field > 0) {
    where += is_named ? ": column " + quote(table_.columns[problem.field - 1].name)
                      : fmt::format(": field {}", problem.field);
  }
  return where;
}

void TextPass::reject(const LineProblem& problem) const {
  throw Error(ErrorCode::kBadInput, problem.message, location_of(problem));
}

/// The first share that has stopped decides for all, because a later one may have begun within a quoted field.
bool TextPass::has_every_share_ended() {
  const std::size_t first = team_.min(is_stopped_ ? team_.index() : team_.size());
  if (first == team_.size()) return true;
  if (failure_ && first == team_.index()) std::rethrow_exception(failure_);
  const auto causes =
      team_.gather(std::array{facts_.saw_line_break, facts_.needs_labels[0], facts_.needs_labels[1]})[first];
  facts_.saw_line_break = causes[0];
  facts_.needs_labels = {causes[1], causes[2]};
  return false;
}

void TextPass::add_up_shares() {
  team_.add_up(
      {&facts_.lines, &facts_.skipped, &facts_.skipped_events, &facts_.unreadable, &facts_.bad_dates, &entries_});
  for (std::size_t side = 0; side < 2; ++side) {
    if (!rules_.is_label[side]) continue;
    const auto seen =
        team_.gather(std::array{facts_.saw_text[side], facts_.saw_decimal[side], facts_.no_number[side].has_value()});
    share_with_no_number_[side] = team_.size();
    for (std::size_t member = 0; member < seen.size(); ++member) {
      const auto [text, decimal, no_number] = seen[member];
      facts_.saw_text[side] |= text;
      facts_.saw_decimal[side] |= decimal;
      if (no_number) share_with_no_number_[side] = std::min(share_with_no_number_[side], member);
    }
    if (share_with_no_number_[side] < team_.size() && !facts_.no_number[side]) facts_.no_number[side].emplace();
  }
}

void TextPass::reject_word(std::size_t side, const std::string& message) const {
  team_.run_together([&] {
    if (team_.index() != share_with_no_number_[side]) return;
    const LineProblem& problem = *facts_.no_number[side];
    reject({problem.line, problem.field, message.empty() ? problem.message : message});
  });
}

bool TextPass::take_chunk(TableChunk& chunk, std::uint64_t& sequence, std::exception_ptr& failure) {
  const std::lock_guard lock(source_mutex_);
  if (is_exhausted_ || is_stopped_) return false;
  try {
    if (table_.frame) table_.frame->before_batch();
    if (!rows_->next(chunk)) {
      is_exhausted_ = true;
      return false;
    }
  } catch (...) {
    failure = std::current_exception();
    is_exhausted_ = true;
  }
  sequence = taken_++;
  return true;
}

void TextPass::parse(TextParser& parser, const TableChunk& chunk) {
  parser.parse(chunk);
  if (!parser.facts().problem) sink_.number_labels(parser);
}

void TextPass::work() {
  TextParser parser(rules_);
  TableChunk chunk;
  std::uint64_t sequence = 0;
  std::exception_ptr failure;
  while (take_chunk(chunk, sequence, failure)) {
    try {
      if (!failure) parse(parser, chunk);
    } catch (...) {
      failure = std::current_exception();
    }
    std::unique_lock lock(order_mutex_);
    turn_.wait(lock, [&] { return is_stopped_ || appended_ == sequence; });
    if (is_stopped_) return;
    try {
      if (failure) std::rethrow_exception(failure);
      append(parser, chunk.progress);
    } catch (...) {
      failure_ = std::current_exception();
      is_stopped_ = true;
    }
    ++appended_;
    lock.unlock();
    turn_.notify_all();
    sink_.prepare_next_append();
  }
}

void TextPass::append(const TextParser& parser, double progress) {
  const ParseFacts& chunk = parser.facts();
  const auto keep_first = [this](std::optional<LineProblem>& first, const std::optional<LineProblem>& own) {
    if (!first && own) first = {facts_.lines + own->line, own->field, own->message};
  };
  keep_first(facts_.problem, chunk.problem);
  if (facts_.problem) reject(*facts_.problem);
  facts_.needs_labels = chunk.needs_labels;
  facts_.saw_line_break = chunk.saw_line_break;
  if (chunk.needs_labels[0] || chunk.needs_labels[1] || chunk.saw_line_break) {
    is_stopped_ = true;
    return;
  }
  sink_.append(parser, progress);
  step_.set_progress(progress);
  for (std::size_t side = 0; side < 2; ++side) {
    facts_.saw_strings[side] |= chunk.saw_strings[side] && parser.size() > 0;
    facts_.saw_text[side] |= chunk.saw_text[side];
    facts_.saw_decimal[side] |= chunk.saw_decimal[side];
    keep_first(facts_.no_number[side], chunk.no_number[side]);
  }
  keep_first(facts_.first_unreadable, chunk.first_unreadable);
  facts_.unreadable += chunk.unreadable;
  keep_first(facts_.first_bad_date, chunk.first_bad_date);
  facts_.bad_dates += chunk.bad_dates;
  entries_ += parser.size();
  facts_.lines += chunk.lines;
  facts_.skipped += chunk.skipped;
  facts_.skipped_events += chunk.skipped_events;
}

void TextPass::check_busiest_word(const IdColumn& column, std::size_t side) {
  const std::string word = sink_.dominant_missing_word(side, column);
  if (word.empty()) return;
  if (rules_.missing == MissingEntries::kSkip) {
    // A word that is still there after it was skipped is written with odd spaces, and reading again would not end.
    const std::vector<std::string>& skipped = rules_.missing_words[side];
    if (std::ranges::find(skipped, word) == skipped.end()) missing_word_[side] = word;
    return;
  }
  const char* name = side == 0 ? "user" : "item";
  reject_word(side,
              fmt::format("the most frequent {0} id is {1}, which looks like a missing value; to skip such lines, use "
                          "data.missing = \"skip\" or --missing skip; to treat {1} as an id, use \"keep\"",
                          name, quote(word)));
}

void TextPass::refuse_cut_number(std::string_view cut) const {
  if (cut.empty()) return;
  throw Error(ErrorCode::kBadInput,
              fmt::format("{} looks like a long id that a spreadsheet or another program rounded, so distinct ids may "
                          "have become equal; export the column again as text",
                          quote(cut)),
              file_);
}

/// So many bad lines point to a wrong column or an unknown format, and skipping them would hide that.
void TextPass::refuse_many_unreadable() const {
  constexpr std::uint64_t kAlwaysSkipped = 10;
  if (facts_.unreadable == 0 ||
      (facts_.unreadable < size() && facts_.unreadable <= std::max(kAlwaysSkipped, size() / 10)))
    return;
  team_.run_together([&] {
    if (!facts_.first_unreadable) return;
    LineProblem problem = *facts_.first_unreadable;
    problem.message +=
        fmt::format("; {} of {} lines cannot be read, which is too many to skip; correct them, or choose other columns",
                    facts_.unreadable, size());
    reject(problem);
  });
}

std::string TextPass::describe_bad_dates() const {
  if (facts_.bad_dates == 0) return {};
  const std::string share = fmt::format("{} of {} lines", facts_.bad_dates, size());
  std::string sentence;
  team_.run_together([&] {
    if (!facts_.first_bad_date) return;
    LineProblem problem = *facts_.first_bad_date;
    sentence = fmt::format("{}: {}; skipped {} with such a date", location_of(problem), problem.message, share);
    if (are_few_bad_dates(facts_.bad_dates, size())) return;
    problem.message +=
        fmt::format(R"(; {} have such a date; correct them, or ignore all times with data.columns.time = "none" )"
                    R"((--columns time=none), or skip up to a tenth with data.missing = "skip" or --missing skip)",
                    share);
    reject(problem);
  });
  return team_.gather(sentence)[team_.min(sentence.empty() ? team_.size() : team_.index())];
}

std::optional<RawRatings> TextPass::finish() {
  refuse_many_unreadable();
  const std::string bad_dates = describe_bad_dates();
  const TextLayout& layout = rules_.layout;
  for (std::size_t side = 0; side < 2; ++side) {
    if (!facts_.saw_text[side] && facts_.no_number[side]) reject_word(side);
  }
  if (layout.declared_entries && *layout.declared_entries != entries_) {
    const bool is_short = entries_ < *layout.declared_entries;
    throw Error(is_short ? ErrorCode::kCorrupt : ErrorCode::kBadInput,
                "the size line declares " + std::to_string(*layout.declared_entries) + " entries, but the file has " +
                    std::to_string(entries_),
                file_);
  }
  if (entries_ == 0 && facts_.skipped_events > 0)
    throw Error(ErrorCode::kBadInput, "all events are skipped; check the types in --events (data.events)", file_);
  if (entries_ == 0) throw Error(ErrorCode::kBadInput, "file contains no interactions", file_);
  sink_.end();
  RawRatings ratings;
  const std::array<IdColumn*, 2> columns = {&ratings.users, &ratings.items};
  for (std::size_t side = 0; side < 2; ++side) {
    if (!rules_.is_label[side]) continue;
    IdColumn& column = *columns[side];
    column.is_label = true;
    refuse_cut_number(sink_.sort_labels(side, facts_.saw_decimal[side], column));
    if (facts_.no_number[side]) check_busiest_word(column, side);
  }
  if (!missing_word_[0].empty() || !missing_word_[1].empty()) return std::nullopt;
  if (layout.is_index) ratings.users.first_index = ratings.items.first_index = layout.index_base;
  if (layout.mirror_sign != 0) sink_.mirror_triangle(layout.mirror_sign, file_);
  ratings.shape_users = layout.shape_users;
  ratings.shape_items = layout.shape_items;
  ratings.lines = facts_.lines;
  ratings.bytes = team_.sum(rows_->bytes());
  ratings.format = layout.format;
  ratings.read_as = layout.read_as;
  ratings.read_as.has_integer_users = layout.read_as.is_frame && !facts_.saw_strings[0];
  ratings.read_as.has_integer_items = layout.read_as.is_frame && !facts_.saw_strings[1];
  ratings.read_as.skipped_lines = facts_.skipped + facts_.bad_dates;
  if (!bad_dates.empty()) ratings.read_as.warning = bad_dates;
  ratings.read_as.skipped_events = facts_.skipped_events;
  return ratings;
}

RawRatings read_interactions(Table& table, const ReadOptions& options, EntrySink& sink, ThreadPool& pool) {
  const TextLayout layout = detect_layout(table, options);
  check_columns(layout, options, table.name);
  ParseRules rules = rules_of(layout, options);
  for (;;) {
    ParseRules wider = rules;
    {
      TextPass pass(table, rules, options, sink);
      const bool is_read = pass.run(pool);
      const auto presumed = rules.layout.presumed_entries;
      const bool has_size = !presumed || *presumed == pass.size();
      if (is_read && has_size) {
        if (std::optional<RawRatings> ratings = pass.finish()) return std::move(*ratings);
      }
      pass.widen(wider);
      if (is_read && !has_size) {
        dynamic_cast<TextTable&>(table).keep_first_line();
        wider = rules_of(detect_layout(table, options), options);
      }
    }
    rules = wider;
  }
}

/// Returns `read(table)` for the table of interactions at `path`.
template <class Read>
auto read_log(const std::filesystem::path& path, const ReadOptions& options, const Read& read) {
  return read_table(path, {options}, [&](Table& table) {
    try {
      return read(table);
    } catch (const Error& error) {  // Different headers cause various errors, none of which names the column.
      if (error.code() == ErrorCode::kBadInput) require_same_columns(table, options);
      throw;
    }
  });
}

}  // namespace

ReadAs recognize_text(const std::filesystem::path& path, const ReadOptions& options) {
  return read_log(path, options, [&](Table& table) { return detect_layout(table, options); }).read_as;
}

RawRatings read_text(const std::filesystem::path& path, const ReadOptions& options, EntrySink& sink, ThreadPool& pool) {
  return read_log(path, options, [&](Table& table) { return read_interactions(table, options, sink, pool); });
}

}  // namespace concerto::data
