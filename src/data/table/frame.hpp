// A table in the memory of the calling program, which hands over the cells that the engine asks for.
#pragma once

#include "data/table/table.hpp"

namespace concerto::data {

inline constexpr std::string_view kStoredFrameExtension = ".concerto-frame";

class Frame final : public Table {
 public:
  /// Returns some rows of a column. Several threads may call it at once.
  using ReadCells = std::function<Cells(std::size_t column, std::size_t first, std::size_t count)>;

  Frame(std::string table_name, const std::vector<std::string>& names, std::size_t length, ReadCells read,
        FrameRoles roles = {});

  [[nodiscard]] std::unique_ptr<TableRows> rows(TablePass pass) const override;

  /// Writes a temporary file for worker processes, which only the same version can read.
  void store(const std::filesystem::path& path) const;
  /// Throws Error{kCorrupt} if the file is damaged.
  [[nodiscard]] static Frame load(const std::filesystem::path& path);

 private:
  class Rows;

  std::size_t length_;
  ReadCells read_;
};

}  // namespace concerto::data
