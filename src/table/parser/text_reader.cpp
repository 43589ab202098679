// The pipeline: threads take chunks in turn, parse them at the same time, and append their entries in file order.
//
// Order makes everything deterministic: whatever a chunk has to say (entries, a bad line, an id that turns a column
// into labels) counts only when all chunks before it are in. An id that no number column can hold makes the file be
// read again with that column as labels, because what was read before may be text too ("007"). The shares of several
// workers follow one another in the same way.
#include "table/parser/text_reader.hpp"

#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <exception>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/progress/long_step.hpp"
#include "io/storage/listing_cache.hpp"
#include "table/bytes/encoding.hpp"
#include "table/bytes/text_input.hpp"
#include "table/parser/chunk_input.hpp"
#include "table/parser/line_chunks.hpp"
#include "table/parser/part_columns.hpp"
#include "table/parser/text_layout.hpp"
#include "table/parser/text_parser.hpp"

namespace concerto::data {
namespace {

void check_columns(const TextLayout& layout, const ReadOptions& options, const ChunkInput& input) {
  const bool may_be_set = layout.format == FileFormat::kText;
  const auto refuse = [&](const char* role, unsigned field, const char* otherwise = "") {
    if (layout.read_as.is_frame)
      throw Error(ErrorCode::kBadInput,
                  fmt::format(R"(no {0} column found; select it with columns={{"{0}": NAME}})", role), input.file());
    const std::string remedy =
        fmt::format("; if the file has one, specify it with data.columns.{0} or --columns {0}=COLUMN", role);
    throw Error(ErrorCode::kBadInput, fmt::format("no {} column found{}{}", role, may_be_set ? remedy : "", otherwise),
                layout.read_as.is_parquet ? input.file() : place(input.file(), layout.skip_lines + 1, field));
  };
  if (!options.events.empty() && !options.may_lack_events && !layout.places.has_events) refuse("event", 0);
  if (options.events.empty() && layout.places.has_events) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("the event types have no weights; give them with {}",
                            layout.read_as.is_frame ? "events={TYPE: WEIGHT, ...}"
                                                    : "--events (data.events), such as view=1,purchase=10"),
                input.file());
  }
  if (options.need_values && !layout.has_values()) {
    if (const std::string& hint = layout.read_as.event_hint; !hint.empty()) {
      throw Error(ErrorCode::kBadInput,
                  "no value column found; " + hint + "; for implicit feedback, pass --objective implicit",
                  input.file());
    }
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
  TextPass(ChunkInput& input, const ParseRules& rules, const ReadOptions& options, EntrySink& sink)
      : input_(input),
        sink_(sink),
        file_(input.file()),
        rules_(rules),
        lines_(team_.index() == 0 ? rules.layout.skip_lines : 0),
        skipped_(team_.index() == 0 ? rules.layout.skipped_lines : 0) {
    input_.begin(rules.layout, options, sink.row_groups_ahead(), team_.share());
    sink_.begin(rules);
  }

  /// True when the file was read; false when it must be read again under the rules that `widen` gives.
  bool run(ThreadPool& pool) {
    pool.run_on_all([this](unsigned) { work(); });
    if (!has_every_share_ended()) return false;
    add_up_shares();
    for (std::size_t side = 0; side < 2; ++side) {
      are_numbers_[side] = rules_.missing == MissingEntries::kSkip && no_number_[side] && !saw_text_[side];
    }
    return !are_numbers_[0] && !are_numbers_[1];
  }

  void widen(ParseRules& rules) const {
    rules.layout.has_line_breaks = rules.layout.has_line_breaks || needs_line_breaks_;
    for (std::size_t side = 0; side < 2; ++side) {
      rules.are_numbers[side] = rules.are_numbers[side] || are_numbers_[side];
      if (!missing_word_[side].empty()) rules.missing_words[side].push_back(missing_word_[side]);
      rules.is_label[side] = (rules.is_label[side] || needs_labels_[side]) && !are_numbers_[side];
    }
  }

  /// Entries, with those that were left out.
  [[nodiscard]] std::uint64_t size() const noexcept { return entries_ + skipped_ + skipped_events_; }

  /// Returns nothing if the file must be read again under the rules that `widen` gives.
  std::optional<RawRatings> finish();

 private:
  void work();
  [[nodiscard]] bool has_every_share_ended();
  void add_up_shares();
  /// Throws at the first id of the side that is no number. `message` may replace the description of that id.
  void reject_word(std::size_t side, const std::string& message = {}) const;
  void parse(TextParser& parser, const TextChunk& chunk);
  bool take_chunk(TextChunk& chunk, std::uint64_t& sequence, std::exception_ptr& failure);
  void append(const TextParser& parser, double progress);
  void note_labels(const TextParser& parser, std::size_t side);
  void check_busiest_word(const IdColumn& column, std::size_t side);
  void refuse_many_unreadable() const;
  void refuse_cut_number(std::string_view cut) const;
  [[nodiscard]] Error problem_error(const LineProblem& problem) const {
    return {ErrorCode::kBadInput, problem.message, input_.format_location(lines_ + problem.line, problem.field)};
  }

  ChunkInput& input_;
  EntrySink& sink_;
  const std::string file_;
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
  std::array<bool, 2> needs_labels_ = {false, false};
  std::array<bool, 2> are_numbers_ = {false, false};  // once all is read: "None" was a missing id
  std::array<std::string, 2> missing_word_;           // the most frequent id, if it marks lines to be skipped
  bool needs_line_breaks_ = false;
  std::uint64_t lines_;
  std::uint64_t skipped_;
  std::uint64_t skipped_events_ = 0;
  std::uint64_t unreadable_ = 0;
  std::optional<Error> first_unreadable_;  // in this share
  EntryIndex entries_ = 0;
  std::array<bool, 2> saw_strings_ = {false, false};
  std::array<bool, 2> saw_text_ = {false, false};
  std::array<bool, 2> saw_decimal_ = {false, false};
  std::array<std::optional<LineProblem>, 2> no_number_;
  std::array<std::size_t, 2> share_with_no_number_{};  // Only that member knows the place.
};

/// The first share that has stopped decides for all, because a later one may have begun within a quoted field.
bool TextPass::has_every_share_ended() {
  const std::size_t first = team_.min(is_stopped_ ? team_.index() : team_.size());
  if (first == team_.size()) return true;
  bool is_not_utf8 = false;
  try {
    if (failure_ && first == team_.index()) std::rethrow_exception(failure_);
  } catch (const NotUtf8&) {
    is_not_utf8 = true;
  }
  const auto causes =
      team_.gather(std::array{is_not_utf8, needs_line_breaks_, needs_labels_[0], needs_labels_[1]})[first];
  if (causes[0]) throw NotUtf8();
  needs_line_breaks_ = causes[1];
  needs_labels_ = {causes[2], causes[3]};
  return false;
}

void TextPass::add_up_shares() {
  for (std::uint64_t* count : {&lines_, &skipped_, &skipped_events_, &unreadable_, &entries_})
    *count = team_.sum(*count);
  for (std::size_t side = 0; side < 2; ++side) {
    if (!rules_.is_label[side]) continue;
    saw_text_[side] = team_.any(saw_text_[side]);
    saw_decimal_[side] = team_.any(saw_decimal_[side]);
    share_with_no_number_[side] = team_.min(no_number_[side] ? team_.index() : team_.size());
    if (share_with_no_number_[side] < team_.size() && !no_number_[side]) no_number_[side].emplace();
  }
}

void TextPass::reject_word(std::size_t side, const std::string& message) const {
  team_.run_together([&] {
    if (team_.index() != share_with_no_number_[side]) return;
    const LineProblem& problem = *no_number_[side];
    throw Error(ErrorCode::kBadInput, message.empty() ? problem.message : message,
                input_.format_location(problem.line, problem.field));
  });
}

bool TextPass::take_chunk(TextChunk& chunk, std::uint64_t& sequence, std::exception_ptr& failure) {
  const std::lock_guard lock(source_mutex_);
  if (is_exhausted_ || is_stopped_) return false;
  try {
    if (!input_.next(chunk)) {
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

void TextPass::parse(TextParser& parser, const TextChunk& chunk) {
  parser.parse(chunk);
  if (!parser.problem()) sink_.number_labels(parser);
}

void TextPass::work() {
  TextParser parser(rules_);
  TextChunk chunk;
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

void TextPass::note_labels(const TextParser& parser, std::size_t side) {
  saw_strings_[side] = saw_strings_[side] || parser.saw_strings(side);
  if (!rules_.is_label[side]) return;
  saw_text_[side] = saw_text_[side] || parser.saw_text(side);
  saw_decimal_[side] = saw_decimal_[side] || parser.saw_decimal(side);
  if (!no_number_[side] && parser.no_number(side)) {
    no_number_[side] = parser.no_number(side);
    no_number_[side]->line += lines_;
  }
}

void TextPass::append(const TextParser& parser, double progress) {
  if (parser.problem()) throw problem_error(*parser.problem());
  for (std::size_t side = 0; side < 2; ++side) needs_labels_[side] = parser.needs_labels(side);
  needs_line_breaks_ = parser.saw_line_break();
  if (needs_labels_[0] || needs_labels_[1] || needs_line_breaks_) {
    is_stopped_ = true;
    return;
  }
  sink_.append(parser, progress);
  step_.set_progress(progress);
  for (std::size_t side = 0; side < 2; ++side) note_labels(parser, side);
  if (!first_unreadable_ && parser.first_unreadable()) first_unreadable_ = problem_error(*parser.first_unreadable());
  unreadable_ += parser.unreadable();
  entries_ += parser.size();
  lines_ += parser.lines();
  skipped_ += parser.skipped();
  skipped_events_ += parser.skipped_events();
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
  if (unreadable_ == 0 || (unreadable_ < size() && unreadable_ <= std::max(kAlwaysSkipped, size() / 10))) return;
  team_.run_together([&] {
    if (!first_unreadable_) return;
    throw Error(
        ErrorCode::kBadInput,
        fmt::format(
            "{}; {} of {} lines cannot be read, which is too many to skip; correct them, or choose other columns",
            first_unreadable_->message(), unreadable_, size()),
        first_unreadable_->where());
  });
}

std::optional<RawRatings> TextPass::finish() {
  refuse_many_unreadable();
  const TextLayout& layout = rules_.layout;
  for (std::size_t side = 0; side < 2; ++side) {
    if (!saw_text_[side] && no_number_[side]) reject_word(side);
  }
  if (layout.declared_entries && *layout.declared_entries != entries_) {
    const bool is_short = entries_ < *layout.declared_entries;
    throw Error(is_short ? ErrorCode::kCorrupt : ErrorCode::kBadInput,
                "the size line declares " + std::to_string(*layout.declared_entries) + " entries, but the file has " +
                    std::to_string(entries_),
                file_);
  }
  if (entries_ == 0 && skipped_events_ > 0)
    throw Error(ErrorCode::kBadInput, "all events are skipped; check the types in --events (data.events)", file_);
  if (entries_ == 0) throw Error(ErrorCode::kBadInput, "file contains no interactions", file_);
  sink_.end();
  RawRatings ratings;
  const std::array<IdColumn*, 2> columns = {&ratings.users, &ratings.items};
  for (std::size_t side = 0; side < 2; ++side) {
    if (!rules_.is_label[side]) continue;
    IdColumn& column = *columns[side];
    column.is_label = true;
    refuse_cut_number(sink_.sort_labels(side, saw_decimal_[side], column));
    if (no_number_[side]) check_busiest_word(column, side);
  }
  if (!missing_word_[0].empty() || !missing_word_[1].empty()) return std::nullopt;
  if (layout.is_index) ratings.users.first_index = ratings.items.first_index = layout.index_base;
  if (layout.mirror_sign != 0) sink_.mirror_triangle(layout.mirror_sign, file_);
  ratings.shape_users = layout.shape_users;
  ratings.shape_items = layout.shape_items;
  ratings.lines = lines_;
  ratings.bytes = team_.sum(input_.bytes());
  ratings.format = input_.format(layout);
  ratings.read_as = layout.read_as;
  ratings.read_as.has_integer_users = layout.read_as.is_frame && !saw_strings_[0];
  ratings.read_as.has_integer_items = layout.read_as.is_frame && !saw_strings_[1];
  ratings.read_as.skipped_lines = skipped_;
  ratings.read_as.skipped_events = skipped_events_;
  return ratings;
}

RawRatings read_input(ChunkInput& input, const ReadOptions& options, EntrySink& sink, ThreadPool& pool) {
  const TextLayout layout = input.layout(options, true);
  check_columns(layout, options, input);
  ParseRules rules = rules_of(layout, options);
  for (;;) {
    ParseRules wider = rules;
    {
      TextPass pass(input, rules, options, sink);
      const bool is_read = pass.run(pool);
      const auto presumed = rules.layout.presumed_entries;
      const bool has_size = !presumed || *presumed == pass.size();
      if (is_read && has_size) {
        if (std::optional<RawRatings> ratings = pass.finish()) return std::move(*ratings);
      }
      pass.widen(wider);
      if (is_read && !has_size) wider = rules_of(input.layout(options, false), options);  // the first line is an entry
    }
    rules = wider;
  }
}

/// `read(input)`, once more from the beginning where the text turns out not to be UTF-8.
template <class Read>
auto in_one_encoding(const std::filesystem::path& path, const ReadOptions& options, const Read& read) {
  const storage::ListingCache listings;
  if (const std::unique_ptr<Table> table = open_table(path)) return read(*make_table_chunk_input(*table));
  const std::vector<PartFile> files = list_part_files(path);
  if (options.format == FileFormat::kParquet)
    throw Error(ErrorCode::kBadInput, "not a Parquet file; remove the format setting to detect the format",
                path.string());
  TextInput input(path, files, options);
  try {
    return input.with_encoding_fallback([&] { return read(*make_text_chunk_input(input, files)); });
  } catch (const Error& error) {  // Different headers cause various errors, none of which names the column.
    if (error.code() == ErrorCode::kBadInput && files.size() > 1) require_same_columns(files, options);
    throw;
  }
}

}  // namespace

ReadAs recognize_text(const std::filesystem::path& path, const ReadOptions& options) {
  return in_one_encoding(path, options, [&](ChunkInput& input) { return input.layout(options, true); }).read_as;
}

RawRatings read_text(const std::filesystem::path& path, const ReadOptions& options, EntrySink& sink, ThreadPool& pool) {
  return in_one_encoding(path, options, [&](ChunkInput& input) { return read_input(input, options, sink, pool); });
}

}  // namespace concerto::data
