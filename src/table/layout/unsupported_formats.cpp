// The signatures of unsupported file formats, and the commands that convert them.
#include "table/layout/unsupported_formats.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/shell_quote.hpp"
#include "table/layout/column_names.hpp"
#include "table/text/parse_number.hpp"
#include "table/text/text_fields.hpp"

namespace concerto::data {
namespace {

using namespace std::string_view_literals;

struct FileSignature {
  std::string_view begins;
  const char* what;
  // A shell command, or a Python program (if it starts with "import") that takes the input and output paths.
  std::string_view command;
};
constexpr std::string_view kFromWorkbook =
    "import pandas, sys; pandas.read_excel(sys.argv[1], dtype=str).to_csv(sys.argv[2], index=False)";
constexpr std::string_view kFromFeather =
    "import pandas, sys; pandas.read_feather(sys.argv[1]).to_csv(sys.argv[2], index=False)";
constexpr std::array kFileSignatures = {
    FileSignature{"PAR1"sv, "this Parquet file is compressed as a whole, or lies among text files; convert it with",
                  "import pandas, sys; pandas.read_parquet(sys.argv[1]).to_csv(sys.argv[2], index=False)"},
    FileSignature{"ORC"sv, "this is an ORC file; convert it with",
                  "import pandas, sys; pandas.read_orc(sys.argv[1]).to_csv(sys.argv[2], index=False)"},
    FileSignature{"ARROW1\0"sv, "this is an Arrow or Feather file; convert it with", kFromFeather},
    FileSignature{"FEA1"sv, "this is a Feather file; convert it with", kFromFeather},
    FileSignature{"\xff\xff\xff\xff"sv, "this is an Arrow stream; convert it with",
                  "import pyarrow.ipc, sys; "
                  "pyarrow.ipc.open_stream(sys.argv[1]).read_pandas().to_csv(sys.argv[2], index=False)"},
    FileSignature{"Obj\x01"sv, "this is an Avro file; convert it with", "fastavro FILE > FILE.jsonl"},
    FileSignature{"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1"sv, "this is a legacy Excel workbook (.xls); convert it with",
                  kFromWorkbook},
    FileSignature{"7z\xbc\xaf\x27\x1c"sv, "this is a 7z archive; extract it with", "7z x FILE"},
    FileSignature{"Rar!\x1a\x07"sv, "this is a RAR archive; extract it with", "unar FILE"},
    FileSignature{"\x04\x22\x4d\x18"sv, "file is compressed with lz4; decompress it with", "lz4 -d FILE FILE.csv"},
    FileSignature{"\x1f\x9d"sv, "file is compressed with Unix compress (.Z); decompress it with",
                  "gzip -dc FILE > FILE.csv"},
    FileSignature{"\x89HDF\r\n\x1a\n"sv, "this is an HDF5 file; convert it with",
                  "import pandas, sys; pandas.read_hdf(sys.argv[1]).to_csv(sys.argv[2], index=False)"},
    FileSignature{"MATLAB 5.0 MAT-file"sv, "this is a MATLAB file; convert it with",
                  "python3 -c 'import scipy.io, scipy.sparse, sys; scipy.sparse.save_npz(sys.argv[2], "
                  "scipy.sparse.csr_matrix(next(v "
                  "for k, v in scipy.io.loadmat(sys.argv[1]).items() if k[0] != \"_\")))' FILE FILE.npz"},
    FileSignature{
        "RDX"sv, "this is an RData file; convert it with",
        "Rscript -e 'a <- commandArgs(TRUE); write.csv(get(load(a[1])[1]), a[2], row.names = FALSE)' FILE FILE.csv"},
    FileSignature{
        "X\n\0\0\0"sv, "this is an RDS file; convert it with",
        "Rscript -e 'a <- commandArgs(TRUE); write.csv(readRDS(a[1]), a[2], row.names = FALSE)' FILE FILE.csv"},
};
constexpr std::string_view kFromPickle =
    "import pandas, sys; pandas.DataFrame(pandas.read_pickle(sys.argv[1])).to_csv(sys.argv[2], index=False)";
constexpr std::string_view kFromXml =
    "import pandas, sys; pandas.read_xml(sys.argv[1]).to_csv(sys.argv[2], index=False)";
constexpr std::string_view kFromTriples =
    R"(import numpy, sys; numpy.savetxt(sys.argv[2], numpy.load(sys.argv[1]), fmt="%.16g", delimiter=","))";
constexpr std::string_view kFromMatrix =
    "python3 -c 'import numpy, scipy.sparse, sys; scipy.sparse.save_npz(sys.argv[2], "
    "scipy.sparse.csr_matrix(numpy.load(sys.argv[1])))' FILE FILE.npz";
constexpr std::string_view kFromAnnData =
    "python3 -c 'import anndata, scipy.sparse, sys; scipy.sparse.save_npz(sys.argv[2], "
    "scipy.sparse.csr_matrix(anndata.read_h5ad(sys.argv[1]).X))' FILE FILE.npz";

/// Returns the table name at the start of `definition`, which is the SQL text after "CREATE TABLE ".
std::string name_of_table(std::string_view definition) {
  if (definition.starts_with("IF NOT EXISTS ")) definition.remove_prefix(14);
  if (definition.starts_with('"')) return std::string(definition.substr(1, definition.find('"', 1) - 1));
  return std::string(definition.substr(0, definition.find_first_of(" (\t\r\n")));
}

/// Returns whether a table definition `name (column type, ...)` has a user column and an item column.
bool has_user_and_item_columns(std::string_view definition) {
  const std::size_t open = std::min(definition.find('('), definition.size());
  std::string_view columns = definition.substr(open).substr(0, definition.substr(open).find(')'));
  Fields names;
  while (!columns.empty()) {
    columns.remove_prefix(1);  // Skip the "(" or ",".
    const std::string_view column = columns.substr(0, columns.find(','));
    columns.remove_prefix(column.size());
    const std::size_t begin = std::min(column.find_first_not_of(" \t\r\n\"`["), column.size());
    names.push_back(column.substr(begin, column.find_first_of(" \t\r\n\"`]", begin) - begin));
  }
  return has_user_and_item_names(names);
}

/// Returns the name of the table in an SQLite file that has user and item columns. Falls back to the first table that
/// is found, and then to "ratings".
std::string find_sqlite_table(std::string_view head) {
  constexpr std::string_view kCreate = "CREATE TABLE ";
  std::string first;
  for (std::size_t at = head.find(kCreate); at != std::string_view::npos; at = head.find(kCreate, at + 1)) {
    const std::string_view definition = head.substr(at + kCreate.size());
    if (has_user_and_item_columns(definition)) return name_of_table(definition);
    if (first.empty()) first = name_of_table(definition);
  }
  return first.empty() ? "ratings" : first;
}

void reject_numpy_array(std::string_view head, const std::filesystem::path& file) {
  const std::size_t shape = head.find("'shape': (");
  const std::string_view sizes = shape == std::string_view::npos ? "" : head.substr(shape + 10, 40);
  const std::string_view columns = sizes.substr(std::min(sizes.find(' ') + 1, sizes.size()));
  const bool is_table = columns.starts_with("2)") || columns.starts_with("3)") || columns.starts_with("4)");
  reject_with_command(file, "this is a NumPy array; convert it with", is_table ? kFromTriples : kFromMatrix);
}

void reject_html_and_xml(std::string_view text, const std::string& file) {
  const bool is_html = starts_with_ignoring_case(text, "<!doctype html") || starts_with_ignoring_case(text, "<html") ||
                       (text.starts_with('<') && in_lower_case(text.substr(0, 4096)).contains("<html"));
  if (is_html) {
    throw Error(ErrorCode::kBadInput,
                "this is an HTML page, not data (perhaps a sign-in or error page); download the file again", file);
  }
  if (!starts_with_ignoring_case(text, "<?xml")) return;
  reject_with_command(file, "this is an XML file; convert it with", kFromXml);
}

/// Rejects LIBSVM lines such as `1 3:0.5 7:1`, and libFM lines such as `4 17:1 9001:1`, in which the columns 17 and
/// 9001 are a user and an item.
void reject_libsvm_lines(std::string_view text, const std::string& file) {
  constexpr std::size_t kEnough = 20;
  std::size_t lines = 0;
  std::size_t lines_of_pairs = 0;
  Fields fields;
  while (lines < kEnough && !text.empty()) {
    if (lines > 0 && !text.contains('\n')) break;  // The last line may be truncated.
    split_fields(take_first_line(text), Delimiter::kSpace, fields);
    if (fields.empty()) continue;
    const auto is_feature = [](std::string_view field) {
      const std::size_t colon = field.find(':');
      return colon != std::string_view::npos && (is_digits(field.substr(0, colon)) || field.starts_with("qid:")) &&
             parse_float(field.substr(colon + 1)).kind != NumberKind::kNotANumber;
    };
    if (parse_float(fields[0]).kind == NumberKind::kNotANumber || fields.size() < 2 ||
        !std::all_of(fields.begin() + 1, fields.end(), is_feature)) {
      return;
    }
    ++lines;
    lines_of_pairs += fields.size() == 3 && fields[1].ends_with(":1") && fields[2].ends_with(":1") ? 1 : 0;
  }
  if (lines == 0) return;
  reject_with_command(
      file, "file has index:value lines (LIBSVM or libFM format); convert it with",
      lines_of_pairs == lines
          ? R"(awk '{split($2, u, ":"); split($3, i, ":"); print u[1], i[1], $1}' FILE > FILE.txt)"
          : R"(awk '{for (n = 2; n <= NF; ++n) if (split($n, f, ":") && f[1] != "qid") print NR, f[1], f[2]}' FILE > FILE.txt)");
}

/// Rejects SQL dumps, and output of SQL clients in formats that cannot be read as a table.
void reject_database_output(std::string_view text, const std::string& file) {
  constexpr const char* kExport = "export the table as CSV or tab-separated text";
  const auto refuse = [&](const char* what) {
    throw Error(ErrorCode::kBadInput, fmt::format("{} {}", what, kExport), file);
  };
  std::string_view statement = text;
  bool has_title = false;
  while (statement.starts_with("--") || statement.starts_with("/*") || statement.starts_with('\n') ||
         statement.starts_with('\r')) {
    const std::string_view line = take_first_line(statement);
    has_title = has_title || line.starts_with("-- MySQL dump") || line.starts_with("-- MariaDB dump") ||
                line.starts_with("-- PostgreSQL database");
  }
  const std::string_view first = statement.substr(0, statement.find('\n'));
  const bool is_copy = first.starts_with("COPY ") && first.contains(" FROM stdin");
  if (has_title || is_copy || starts_with_ignoring_case(first, "create table ") ||
      starts_with_ignoring_case(first, "insert into ") || first.starts_with("DROP TABLE ") ||
      first.starts_with("PRAGMA foreign_keys") || first.starts_with("BEGIN TRANSACTION;") ||
      first.starts_with("SET statement_timeout")) {
    refuse("this is an SQL dump; load it into a database and");
  }
  if (text.starts_with("-[ RECORD 1 ]") || text.starts_with("*************************** 1. row")) {
    refuse("this is the output of an SQL client with each column on its own line;");
  }
  if (text.starts_with("\xe2\x94\x8c\xe2\x94\x80") || text.starts_with("\xe2\x95\xad\xe2\x94\x80")) {
    refuse("this is a table that an SQL client drew with box characters, which may leave out rows;");
  }
}

/// Returns whether `head` starts with plain ASCII text. This keeps a header such as "ORCID,paper" from being mistaken
/// for an ORC file.
bool is_like_text(std::string_view head) {
  constexpr std::size_t kEnough = 64;
  const std::string_view begin = head.substr(0, kEnough);
  return begin.size() > 4 && std::ranges::all_of(begin, [](char character) {
           const auto code = static_cast<unsigned char>(character);
           return (code >= 0x20 && code < 0x7f) || (code >= '\t' && code <= '\r');
         });
}

}  // namespace

void reject_with_command(const std::filesystem::path& file, const std::string& what, std::string_view command) {
  constexpr std::string_view kFile = "FILE";
  const std::string program = fmt::format("python3 -c '{}' FILE FILE.csv", command);
  if (command.starts_with("import ")) command = program;
  const std::string word = shell_quote_path(file.string());
  std::string line;
  for (std::size_t at = command.find(kFile); at != std::string_view::npos; at = command.find(kFile)) {
    line.append(command.substr(0, at)).append(word);
    command.remove_prefix(at + kFile.size());
  }
  line.append(command);
  throw Error(ErrorCode::kBadInput, fmt::format("{}: {}", what, line), file.string());
}

void reject_non_numpy_archive(std::string_view head, const std::filesystem::path& file) {
  // The first member's header has 30 bytes, with the length of the name in bytes 26 and 27. The name follows it.
  constexpr std::size_t kHeaderBytes = 30;
  if (!head.starts_with("PK\x03\x04") || head.size() < kHeaderBytes) return;
  const std::size_t length =
      static_cast<unsigned char>(head[26]) + (std::size_t{static_cast<unsigned char>(head[27])} << 8U);
  if (head.size() < kHeaderBytes + length) return;
  const std::string_view name = head.substr(kHeaderBytes, length);
  if (name.ends_with(".npy")) return;
  const bool is_excel = head.contains("xl/");
  const bool is_open_document = name == "mimetype" && head.contains("opendocument.spreadsheet");
  if (is_excel || name == "[Content_Types].xml")
    reject_with_command(file, "this is an Excel workbook (.xlsx); convert it with", kFromWorkbook);
  if (is_open_document)
    reject_with_command(file, "this is an OpenDocument spreadsheet (.ods); convert it with", kFromWorkbook);
  reject_with_command(file, fmt::format("this is a zip archive that contains {}; extract it with", quote(name)),
                      "unzip FILE");
}

void reject_binary_format(std::string_view head, const std::filesystem::path& file, bool is_part) {
  for (const FileSignature& kind : kFileSignatures) {
    if (!head.starts_with(kind.begins) || (kind.begins.size() <= 4 && is_like_text(head))) continue;
    if (file.extension() == ".h5ad")
      reject_with_command(file, "this is an AnnData file; convert it with", kFromAnnData);
    // Suggest converting the whole folder, because pandas reads all parts of a Parquet table at once.
    reject_with_command(is_part && kind.begins == "PAR1" ? file.parent_path() : file, kind.what, kind.command);
  }
  if (head.starts_with("PK\x03\x04")) {
    reject_non_numpy_archive(head, file);
    throw Error(ErrorCode::kBadInput, "file is a zip archive (.npz), not text", file.string());
  }
  if (head.starts_with("SQLite format 3\0"sv)) {
    reject_with_command(
        file, "this is an SQLite database; export the table with",
        fmt::format("sqlite3 -header -csv FILE 'SELECT * FROM \"{}\"' > FILE.csv", find_sqlite_table(head)));
  }
  if (head.starts_with("\x93NUMPY")) reject_numpy_array(head, file);
  if (head.size() > 2 && head[0] == '\x80' && head[1] >= 2 && head[1] <= 5) {
    reject_with_command(
        file, "this is a Python pickle, which can run arbitrary code when loaded; if you trust it, convert it with",
        kFromPickle);
  }
  constexpr std::size_t kTarMark = 257;
  if (head.size() > kTarMark && head.substr(kTarMark).starts_with("ustar")) {
    reject_with_command(file, "this is a tar archive; extract it with", "tar -xf FILE");
  }
  const auto refuse = [&](const char* what) { throw Error(ErrorCode::kBadInput, what, file.string()); };
  if (head.starts_with("%PDF-")) refuse("this is a PDF document, not data; look for the data in a text format");
  if (head.starts_with("MATLAB 7.3 MAT-file")) {
    refuse("this is a MATLAB 7.3 file; save it in MATLAB with save(..., '-v7'), which can be converted");
  }
}

void reject_unsupported_text(std::string_view sample, const std::string& file) {
  std::string_view text = without_byte_order_mark(sample);
  text.remove_prefix(std::min(text.find_first_not_of(" \t\r\n"), text.size()));
  reject_html_and_xml(text, file);
  if (text.starts_with("version https://git-lfs")) {
    reject_with_command(file, "this is a Git LFS pointer, not the data itself; download the data with",
                        "git lfs pull --include FILE");
  }
  if (text.starts_with("{\"") || text.starts_with("[{")) {
    throw Error(ErrorCode::kBadInput, "file is JSON, not a delimited table; use format \"auto\" to read JSON lines",
                file);
  }
  reject_database_output(text, file);
  std::string_view first = text;
  // Skip comment lines.
  while (first.starts_with('%')) take_first_line(first);
  first.remove_prefix(std::min(first.find_first_not_of(" \t\r\n"), first.size()));
  if (starts_with_ignoring_case(first, "@relation")) {
    reject_with_command(file, "this is an ARFF file; convert it with", "sed '1,/^@data/Id' FILE > FILE.csv");
  }
  reject_libsvm_lines(text, file);
  const std::size_t zero = sample.find('\0');
  if (zero == std::string_view::npos) return;
  const auto line = std::count(sample.begin(), sample.begin() + static_cast<std::ptrdiff_t>(zero), '\n') + 1;
  throw Error(ErrorCode::kBadInput,
              "not a text file: found a zero byte; for UTF-16 without a byte order mark, pass --encoding utf-16le "
              "(data.encoding)",
              place(file, static_cast<std::uint64_t>(line), 0));
}

}  // namespace concerto::data
