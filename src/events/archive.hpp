// An archive is the directory of the events that were pruned from an event store. README.md describes its files.
#pragma once

#include <string>

#include "concerto/base/file.hpp"

#include "base/checksum.hpp"
#include "events/event_store.hpp"

namespace concerto {

/// Returns the form in which a store records the path of an archive or a reader.
[[nodiscard]] std::string recorded_path(const std::string& path);

/// The archive of a store, which may have none.
struct Archive {
  /// Uses the directory `given`, or if that is empty, the one that the store names.
  Archive(EventStore& of, const std::string& given);

  /// Makes the store name this directory.
  void record() const;
  /// Visits, in order, the pruned events after `known` up to `last`, except those of erased users. Throws Error if any
  /// would be left out: if a file is missing or damaged, if the archive is another store's, or if it has events that
  /// the store has lost. A reader at position 0 does without the events that were forgotten on purpose.
  void read(const EventCursor& known, EventPosition last, const EventVisitor& visit) const;
  /// Records that the events whose files are missing are forgotten on purpose.
  void forget_missing() const;
  /// Removes the lines of erased users, and adds a checksum to the files without one. This reads all files, unless
  /// nothing was erased or pruned since the last call.
  void purge() const;
  /// Creates the directory, and returns the path of a file for the positions after `state.pruned` up to `last`.
  [[nodiscard]] std::string new_file(const EventState& state, EventPosition last) const;

  EventStore& store;
  std::string directory;  ///< Empty if there is no archive. Then only `read` and `purge` may be called.
};

/// Writes an archive file. The ids are encrypted if the store encrypts them.
class ArchiveWriter {
 public:
  ArchiveWriter(const std::string& path, const Archive& archive);

  void add(const StoredEvent& event);
  void commit();

 private:
  void flush();

  const IdCipher& cipher_;
  StagedFile file_;
  std::string lines_;
  ChecksumStream checksum_;
};

}  // namespace concerto
