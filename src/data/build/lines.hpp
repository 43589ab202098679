// The input of the builder: interactions with the ids of their file. In a team, a worker has the interactions that it
// parsed until a step needs all those of a user together. It has the labels of only the ids that it owns.
#pragma once

#include <array>
#include <filesystem>
#include <string>
#include <vector>

#include "data/build/exchange.hpp"
#include "data/pair_hash.hpp"
#include "data/prepared/stored_lines.hpp"

namespace concerto::builder {

struct Lines {
  /// Takes over lines that are in memory. In a team, only the first worker may have interactions and labels.
  Lines(RawRatings raw, const Workspace& space);
  /// Moves the lines of a single process into a `RawRatings`.
  [[nodiscard]] RawRatings release() &&;

  [[nodiscard]] IdColumn& column(Side side) noexcept { return side == Side::kUsers ? metadata.users : metadata.items; }
  [[nodiscard]] const IdColumn& column(Side side) const noexcept {
    return side == Side::kUsers ? metadata.users : metadata.items;
  }
  /// Returns the sorted labels that this worker owns, which are the equivalent of `IdColumn::labels`.
  [[nodiscard]] LabelColumn& labels(Side side) noexcept { return own_labels[side == Side::kUsers ? 0 : 1]; }
  [[nodiscard]] const LabelColumn& labels(Side side) const noexcept { return own_labels[side == Side::kUsers ? 0 : 1]; }
  [[nodiscard]] IdBorders& borders(Side side) noexcept { return id_borders[side == Side::kUsers ? 0 : 1]; }
  [[nodiscard]] const IdBorders& borders(Side side) const noexcept { return id_borders[side == Side::kUsers ? 0 : 1]; }
  /// Returns the numbers that stand for `labels(side)` in the interactions.
  [[nodiscard]] RowRange label_numbers(Side side) const;

  // All workers must call the remaining functions together.

  /// Returns the ids that some numbers in the interactions stand for. It is fastest for ascending numbers.
  [[nodiscard]] std::vector<std::string> id_texts(Side side, const std::vector<std::uint32_t>& numbers) const;
  [[nodiscard]] std::string id_text(Side side, std::uint32_t number) const { return id_texts(side, {number}).front(); }
  /// Returns the number of each label, or `kNoRow` if the file does not have it.
  [[nodiscard]] std::vector<std::uint32_t> find_labels(Side side, const std::vector<std::string>& wanted) const;
  /// Returns the ids that `some` interactions of this file name, for `hashes` and `NamedIds::rows_in`.
  [[nodiscard]] NamedIds named_in(const EntryColumns& some, Side side) const;
  [[nodiscard]] data::ColumnHashes hashes(Side side, const NamedIds& named) const;
  /// Returns this worker's own ids among those that occur in the file, and perhaps further labels.
  [[nodiscard]] IdRanks own_ids(Side side) const;
  /// Moves `some` interactions of this file to the owners of their users.
  void send_to_user_owners(EntryColumns& some) const { send_to_owners(some, Side::kUsers, id_borders[0], *workspace); }

  const Workspace* workspace;
  RawRatings metadata;  ///< Everything except the interactions and the labels.
  EntryColumns entries;
  std::array<LabelColumn, 2> own_labels;
  std::array<IdBorders, 2> id_borders{};
  IdMemory tables{};
  EntryIndex parsed = 0;  ///< The number of interactions that this worker parsed from its share of the input.
};

/// Returns whether a file can be read within a budget. This is false for ZIP archives such as .npz, and for the binary
/// files that pass in-memory data to workers.
[[nodiscard]] bool can_be_spilled(const std::filesystem::path& path, FileFormat format);

/// Reads a file, of which each worker parses a share. If `space` is limited, the memory is planned for it together with
/// `other`, which is a file that was read earlier or null. A file that fails `can_be_spilled` is read in memory
/// whatever the budget, and a team may read it only as a held-out file. Throws the errors of `read_ratings`, and
/// `MemoryShortage`.
[[nodiscard]] Lines read_lines(const std::filesystem::path& path, ReadOptions options, Workspace& space,
                               Lines* other = nullptr);

/// Reads lines that need no parsing, of which `source` is this worker's share.
[[nodiscard]] Lines read_lines(const prepared::StoredLines& source, Workspace& space);

/// Returns the lines that the first worker passes. Those of the other workers are ignored.
[[nodiscard]] Lines lines_of_first_worker(RawRatings raw, const Workspace& space);

/// Appends `more`, whose interactions may be on any worker, as if one file had all. Ids are the same if their texts
/// are. Values and times are dropped unless both have them. `RawRatings::first_never_held_out` then marks the added
/// lines. All workers must call this together.
void append_lines(Lines& file, Lines more, Workspace& space);

/// Returns whether a user-item pair occurs more than once on any worker.
[[nodiscard]] bool has_repeats(Lines& file);

}  // namespace concerto::builder
