// Parses the requests that write to the event store. Invalid input throws Refusal, in which case nothing is written.
#pragma once

#include "serve/views/view.hpp"

namespace concerto::serve {

struct WriteRequest {
  EventWrite write;
  bool is_strong = true;
  bool is_of_known_user = false;  ///< For an erasure, whether the model knows the user.
};

/// Returns the spelling under which an id is saved in the event store. This is the model's spelling if it knows the id.
[[nodiscard]] std::string stored_id(const IdMap& ids, std::string_view id);

/// Parses a request to /interactions. Rejects events that an update of the catalog's model could not use. `now` is in
/// microseconds since 1970.
[[nodiscard]] WriteRequest parse_interactions(std::string_view parameters, std::string_view body,
                                              std::size_t most_events, const Catalog& catalog, std::int64_t now);
/// Parses a request to erase a user. `user` is the last segment of the URL path, still percent-encoded.
[[nodiscard]] WriteRequest parse_erasure(std::string_view user, std::string_view parameters, const Catalog& catalog);
/// Parses a request to merge a visitor into a user. The caller must still set `Merge::model` to the position of the
/// view's model in the event store.
[[nodiscard]] WriteRequest parse_merge(std::string_view parameters, std::string_view body,
                                       const std::shared_ptr<const View>& view);

}  // namespace concerto::serve
