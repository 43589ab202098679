// The input of the builder: interactions with the ids of their file, divided among the workers by user.
#pragma once

#include <filesystem>
#include <string>

#include "data/build/exchange.hpp"
#include "data/pair_hash.hpp"
#include "data/prepared/stored_lines.hpp"

namespace concerto::builder {

struct Lines {
  /// Takes over lines that are in memory. In a team, they must be those of this worker's users.
  Lines(RawRatings raw, const Workspace& space);
  /// Moves the lines of a single process into a `RawRatings`.
  [[nodiscard]] RawRatings release() &&;

  [[nodiscard]] IdColumn& column(Side side) noexcept { return side == Side::kUsers ? metadata.users : metadata.items; }
  [[nodiscard]] const IdColumn& column(Side side) const noexcept {
    return side == Side::kUsers ? metadata.users : metadata.items;
  }
  [[nodiscard]] LabelColumn& labels(Side side) noexcept { return side == Side::kUsers ? user_labels : item_labels; }
  [[nodiscard]] const LabelColumn& labels(Side side) const noexcept {
    return side == Side::kUsers ? user_labels : item_labels;
  }
  /// Returns the id that a number in `entries` stands for.
  [[nodiscard]] std::string id_text(Side side, std::uint32_t value) const;
  [[nodiscard]] data::ColumnHashes hashes(Side side) const;

  RawRatings metadata;      ///< Everything except the interactions and the labels.
  EntryColumns entries;     ///< All interactions of this worker's users.
  LabelColumn user_labels;  ///< The equivalent of `IdColumn::labels`, for this worker's users only.
  LabelColumn item_labels;  ///< The labels of all items, on every worker.
  IdMemory tables{};
  IdBorders borders{};    ///< How the users are divided among the workers.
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

/// Returns held-out lines that every worker has read in full. Only the first worker keeps the interactions.
[[nodiscard]] Lines lines_of_first_worker(RawRatings raw, const Workspace& space);

/// Appends `more`, whose interactions may be on any worker, as if one file had all. Ids are the same if their texts
/// are. Values and times are dropped unless both have them. `RawRatings::first_never_held_out` then marks the added
/// lines. All workers must call this together.
void append_lines(Lines& file, Lines more, Workspace& space);

/// Returns whether a user-item pair occurs more than once on any worker.
[[nodiscard]] bool has_repeats(EntryColumns& entries, const Workspace& space);

}  // namespace concerto::builder
