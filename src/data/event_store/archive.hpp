// A directory with the events that were pruned from stores, from which training reads them back.
//
// The file STORE-AFTER-LAST-TIME.tsv has the events of a range of positions. It is written before they are pruned, and
// counts only if the store has pruned exactly that far, so an interrupted prune counts no event twice.
#pragma once

#include <string>

#include "concerto/base/file.hpp"

#include "data/event_store/event_store.hpp"

namespace concerto {

/// Writes the file for the positions in (after, last]. The ids are encrypted if those of the store are.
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
                                const VisitEvent& visit);

}  // namespace concerto
