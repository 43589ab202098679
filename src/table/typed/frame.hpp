// A table that lives in the memory of the calling program, which supplies cells on request through a callback.
#pragma once

#include "table/typed/table.hpp"

namespace concerto::data {

inline constexpr std::string_view kStoredFrameExtension = ".concerto-frame";

class Frame final : public Table {
 public:
  /// A function that returns `count` cells of a column, starting at row `first`. Several threads may call it at once.
  using ReadCells = std::function<Cells(std::size_t column, std::size_t first, std::size_t count)>;

  Frame(std::string table_name, const std::vector<std::string>& names, std::size_t length, ReadCells read,
        FrameRoles roles = {});

  [[nodiscard]] std::unique_ptr<TableRows> rows(TablePass pass) const override;

  /// Writes the frame to a temporary file for worker processes. Only the same version of Concerto can read the file.
  void store(const std::filesystem::path& path) const;
  /// Loads a file that `store` has written. Throws Error{kCorrupt} if the file is damaged.
  [[nodiscard]] static Frame load(const std::filesystem::path& path);

 private:
  class Rows;

  std::size_t length_;
  ReadCells read_;
};

}  // namespace concerto::data
