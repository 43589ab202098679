// An archive is a directory of the events that were pruned from event stores. Training can read them back from there.
//
// The file STORE-AFTER-LAST-TIME.tsv holds the events at the positions in (AFTER, LAST]. It is written before they are
// pruned, and is used only if the store was actually pruned that far. An interrupted prune therefore never causes an
// event to be counted twice.
#pragma once

#include <string>

#include "concerto/base/file.hpp"

#include "data/event_store/event_store.hpp"

namespace concerto {

/// Writes the archive file for the positions in (after, last]. The ids are encrypted if the store encrypts them.
class ArchiveWriter {
 public:
  ArchiveWriter(const std::string& directory, const EventStore& store, EventPosition after, EventPosition last);

  void add(const StoredEvent& event);
  void commit();

 private:
  const IdCipher& cipher_;
  StagedFile file_;
  std::string lines_;
};

/// Visits the archived events up to `pruned` in order. Returns false if the directory lacks some of them. Throws
/// Error{kCorrupt} for a damaged file.
[[nodiscard]] bool read_archive(const std::string& directory, const EventStore& store, EventPosition pruned,
                                const EventVisitor& visit);

}  // namespace concerto
