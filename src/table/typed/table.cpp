// Reads the batches of typed tables as text, and keeps the registered tables.
#include "table/typed/table.hpp"

#include <map>
#include <mutex>
#include <numeric>

#include <fmt/format.h>

#include "table/layout/sample.hpp"

namespace concerto::data {
namespace {

struct TableRegistration {
  std::string name;
  RegisteredTable::Open open;
};

struct TableRegistry {
  std::mutex mutex;
  std::map<std::string, TableRegistration> by_path;
};

TableRegistry& table_registry() {
  static TableRegistry all;
  return all;
}

std::optional<TableRegistration> find_table_registration(const std::filesystem::path& path) {
  const std::scoped_lock lock(table_registry().mutex);
  const auto found = table_registry().by_path.find(path.string());
  return found == table_registry().by_path.end() ? std::nullopt : std::optional(found->second);
}

}  // namespace

void TableRows::for_each(const RowVisitor& visit) {
  std::uint64_t number = 0;
  for (TableChunk chunk; next(chunk);) {
    const RowBatch batch = chunk.load_batch();
    std::vector<std::string> texts(batch.columns.size());
    Fields cells(texts.size());
    for (std::size_t row = 0; row < batch.rows; ++row) {
      for (const std::size_t column : pass_.columns) cells[column] = texts[column] = batch.columns[column].to_text(row);
      visit(cells, number++);
    }
  }
}

std::vector<std::size_t> Table::all_columns() const {
  std::vector<std::size_t> all(columns.size());
  std::iota(all.begin(), all.end(), 0);
  return all;
}

std::vector<std::vector<std::string>> Table::first_rows(std::vector<std::size_t> wanted) const {
  // Only one batch is read, because later parts may lack a column that turns out not to be needed.
  const std::unique_ptr<TableRows> pass = rows({std::move(wanted), kSampleLines});
  TableChunk chunk;
  const RowBatch batch = pass->next(chunk) ? chunk.load_batch() : RowBatch();
  std::vector<std::vector<std::string>> sample(batch.rows);
  for (std::size_t row = 0; row < batch.rows; ++row) {
    for (const Cells& column : batch.columns) sample[row].push_back(column.to_text(row));
  }
  return sample;
}

std::unique_ptr<Table> RegisteredTable::open_at(const std::filesystem::path& path) {
  const std::optional<TableRegistration> loan = find_table_registration(path);
  return loan ? loan->open() : nullptr;
}

RegisteredTable::RegisteredTable(const std::string& name, Open open) {
  const std::string label = name.contains('/') ? "table" : name;
  const TableRegistration loan{name, std::move(open)};
  const std::scoped_lock lock(table_registry().mutex);
  path_ = fmt::format("<{}>", label);
  for (int copy = 2; !table_registry().by_path.emplace(path_, loan).second; ++copy)
    path_ = fmt::format("<{} {}>", label, copy);
}

RegisteredTable::~RegisteredTable() {
  const std::scoped_lock lock(table_registry().mutex);
  table_registry().by_path.erase(path_);
}

std::optional<std::string> RegisteredTable::name_at(const std::filesystem::path& path) {
  const std::optional<TableRegistration> loan = find_table_registration(path);
  return loan ? std::optional(loan->name) : std::nullopt;
}

}  // namespace concerto::data
