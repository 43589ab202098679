// Reading ratings from files. The readers parse in parallel and report the first bad line of the file, whatever the
// number of threads.
//
// Formats (format = "auto" recognizes each): text, one entry a line, with columns that the names of a header tell
// apart, or else their order `user item [value [time]]`; adjacency lines `user item item ...`; MatrixMarket coordinate
// files; lines of JSON objects, whose fields are found as columns are; LIBMF text (`user item value`, indices from 0);
// SciPy sparse `.npz` in CSR form. Each text form may be compressed (.gz, .zst, .bz2, .xz), a folder of part files, and
// in UTF-8 or an encoding that is marked or named. Parquet tables follow the rules of text with a header.
// A path may also be a tree of Hive partitions, a glob, or an s3:// address.
#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/data/id_map.hpp"
#include "concerto/data/input.hpp"
#include "concerto/data/ratings.hpp"

#include "base/thread_pool.hpp"

namespace concerto {

enum class FileFormat { kAuto, kText, kAdjacency, kMatrixMarket, kLibmf, kNpz, kJsonLines, kParquet };

enum class HeaderLine { kAuto, kYes, kNo };

/// What becomes of lines whose user, item, value or kept time is missing: empty, "NULL", "nan", "#N/A" and the like;
/// and of rows of totals and units.
enum class MissingEntries {
  kError,
  kSkip,  ///< They are left out and counted, and so are lines that cannot be read.
  kKeep,  ///< An error, but for ids: any word is one.
};

/// What decides the meaning of a date such as 03/04/2021. An order is a value of data.date_order, or empty.
struct DateHints {
  std::string order{};          ///< The order that the user has set.
  std::string earlier_order{};  ///< The order of the log that the file continues. The file's own dates overrule it.
  std::optional<double> end_of_log{};  ///< The time in seconds at which that log ends.
};

struct ReadOptions {
  FileFormat format = FileFormat::kAuto;
  bool keep_times = false;           ///< Keep the column of times (Error{kBadInput} where the file has none).
  bool need_values = false;          ///< Error{kBadInput} where the file has no value column.
  std::uint64_t declared_users = 0;  ///< 0: not declared. An index id at or above it is an error.
  std::uint64_t declared_items = 0;
  std::size_t chunk_bytes = std::size_t{1} << 18U;  ///< How much text a thread parses at a time; no effect on results.
  /// Text: columns that are empty here are found by their names or their places. Error{kBadInput} for one that is not
  /// there.
  ColumnNames columns;
  std::string separator;  ///< text: ",", ";", "|", "::", "\t", " ", or a word such as "tab"; empty: recognized
  HeaderLine header = HeaderLine::kAuto;
  /// kAuto: lines of plain ids are adjacency lines even if all have one length, as those of the files beside this one.
  bool expects_adjacency = false;
  std::string encoding;         ///< text: a name that iconv knows (Error{kBadInput} for others); empty: UTF-8
  bool prefers_utf8 = false;    ///< `encoding` is that of text that is not UTF-8
  bool may_lack_times = false;  ///< an entry whose kept time is missing is older than all others
  MissingEntries missing = MissingEntries::kError;  ///< text
  bool may_lack_values = false;  ///< text: a missing value counts as 1, for models that ignore values
  bool forces_indices = false;   ///< integer ids will be row numbers, however sparse; for predictions of memory
  EventWeights events{};         ///< If there are any, the value of each line is the weight of its event type.
  bool may_lack_events = false;  ///< Whether a file without event types is accepted although `events` is set.
  std::string item_separator{};  ///< What joins the items in a cell: "|", ";", "," or "none". Empty: detected.
  DateHints dates{};
  float missing_value = 1.0F;  ///< What stands for a missing value if `may_lack_values` is set.
};

/// One column of ids as read, before rows are assigned: numbers where every id is a 32-bit non-negative integer below
/// kNoRow, else positions in `labels`. "15.0" is 15. "007" is text, but 7 where the number of ids is declared. LIBMF,
/// MatrixMarket and npz files have indices only, here always counted from 0; anything else in them is an error.
struct IdColumn {
  std::vector<std::uint32_t> values;
  bool is_label = false;
  std::vector<std::string> labels;  ///< distinct, ascending byte order; values index into it
  /// Of rows or columns of a matrix: the number that the file gives the first one, whose value here is 0.
  std::optional<std::uint32_t> first_index;

  /// The id that `value`, one of `values`, stands for.
  [[nodiscard]] std::string text(std::uint32_t value) const;
  /// `first_index` as `known` has it. Rows of a matrix are those of the matrix that was trained on, whatever number
  /// either file gives the first one.
  [[nodiscard]] std::optional<std::uint32_t> first_index_in(const IdMap& known) const noexcept;
};

/// What a file says, in its own ids and its own order.
struct RawRatings {
  IdColumn users;
  IdColumn items;
  std::vector<float> values;        ///< empty: the file has no values
  std::vector<std::int64_t> times;  ///< empty unless kept; in seconds, or the milli- or microseconds that they need
  RowIndex shape_users = 0;         ///< from MatrixMarket and npz headers, else 0
  RowIndex shape_items = 0;
  std::uint64_t lines = 0;
  std::uint64_t bytes = 0;  ///< uncompressed
  FileFormat format = FileFormat::kText;
  ReadAs read_as;
  /// No split holds out this entry or those behind it; see append.
  EntryIndex first_never_held_out = std::numeric_limits<EntryIndex>::max();
  [[nodiscard]] EntryIndex size() const noexcept { return users.values.size(); }
};

/// Reads a whole file. Errors name file, line and field: Error{kBadInput} for what the file says (too few columns, not
/// a number, NaN or infinity, an id that overflows, no entries at all, columns that cannot be told apart),
/// Error{kCorrupt} for a truncated or damaged compressed file or .npz, Error{kIo} for the rest. Memory: 12 bytes an
/// entry (8 without values) plus fixed buffers.
[[nodiscard]] RawRatings read_ratings(const std::filesystem::path& path, const ReadOptions& options, ThreadPool& pool);

/// Adds the entries of another file behind those of `ratings`, as if one file had all; but no split holds out any of
/// them. Ids are the same whose texts are. Values, and times, are gone where one of the two has none.
void append(RawRatings& ratings, RawRatings more);

/// "" for a folder of part files, as Spark writes them, which `read_ratings` reads like one file; else why it is none.
[[nodiscard]] std::string why_no_parts(const std::filesystem::path& folder);

/// Whether nothing has this name, and it has wildcards that may select part files.
[[nodiscard]] bool is_glob(const std::filesystem::path& path);

/// The stored size of a file or of all its parts, and a checksum of their names, sizes and times.
struct InputStamp {
  std::uint64_t bytes = 0;
  std::uint64_t digest = 0;
};
[[nodiscard]] InputStamp stamp_of_input(const std::filesystem::path& path);

/// Entries of a file or a folder of part files, from sizes and first lines, and rather too few: for predictions of
/// memory.
[[nodiscard]] std::uint64_t estimate_entries(const std::filesystem::path& path);

/// How `read_ratings` would understand a file, from its beginning: the same errors where it has not the columns, the
/// separator or the header that `options` ask for.
[[nodiscard]] ReadAs recognize(const std::filesystem::path& path, const ReadOptions& options);

/// Converts a column to RawRatings::times, exactly as `read_ratings` converts the same column of a file. A missing time
/// is older than all others. Throws Error{kBadInput} at `where` for a time that cannot be read.
[[nodiscard]] std::vector<std::int64_t> read_times(const TimeColumn& column, const std::string& where);

/// The text names of formats: "auto", "text", "adjacency", "matrix_market", "libmf", "npz", "json_lines", "parquet".
[[nodiscard]] const std::vector<std::string>& file_format_names();

}  // namespace concerto
