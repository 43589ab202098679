// Opens tables by their paths.
#include "data/table/table.hpp"

#include <map>
#include <mutex>
#include <numeric>

#include <fmt/format.h>

#include "data/table/frame.hpp"
#include "data/table/parquet_table.hpp"
#include "data/text/sample.hpp"

namespace concerto::data {
namespace {

struct Loan {
  std::string name;
  LentTable::Open open;
};

struct Loans {
  std::mutex mutex;
  std::map<std::string, Loan> by_path;
};

Loans& loans() {
  static Loans all;
  return all;
}

std::optional<Loan> loan_at(const std::filesystem::path& path) {
  const std::scoped_lock lock(loans().mutex);
  const auto found = loans().by_path.find(path.string());
  return found == loans().by_path.end() ? std::nullopt : std::optional(found->second);
}

}  // namespace

std::vector<std::size_t> Table::all_columns() const {
  std::vector<std::size_t> all(columns.size());
  std::iota(all.begin(), all.end(), 0);
  return all;
}

std::vector<std::vector<std::string>> Table::first_rows(std::vector<std::size_t> wanted) const {
  // Only one batch is read, because later parts may lack a column that turns out not to be needed.
  const std::unique_ptr<TableRows> pass = rows({std::move(wanted), kSampleLines});
  const BatchLoader load = pass->reserve();
  const RowBatch batch = load ? load() : RowBatch();
  std::vector<std::vector<std::string>> sample(batch.rows);
  for (std::size_t row = 0; row < batch.rows; ++row) {
    for (const Cells& column : batch.columns) sample[row].push_back(column.written(row));
  }
  return sample;
}

std::unique_ptr<Table> open_table(const std::filesystem::path& path) {
  if (const std::optional<Loan> loan = loan_at(path)) return loan->open();
  if (path.extension() == kStoredFrameExtension) return std::make_unique<Frame>(Frame::load(path));
  std::vector<PartFile> files = list_part_files(path);
  return are_parquet(files) ? std::make_unique<ParquetTable>(std::move(files)) : nullptr;
}

LentTable::LentTable(const std::string& name, Open open) {
  const std::string label = name.find('/') == std::string::npos ? name : "table";
  const Loan loan{name, std::move(open)};
  const std::scoped_lock lock(loans().mutex);
  path_ = fmt::format("<{}>", label);
  for (int copy = 2; !loans().by_path.emplace(path_, loan).second; ++copy) path_ = fmt::format("<{} {}>", label, copy);
}

LentTable::~LentTable() {
  const std::scoped_lock lock(loans().mutex);
  loans().by_path.erase(path_);
}

std::optional<std::string> LentTable::name_at(const std::filesystem::path& path) {
  const std::optional<Loan> loan = loan_at(path);
  return loan ? std::optional(loan->name) : std::nullopt;
}

}  // namespace concerto::data
